//! The status and enforcement of locks, the users who cause them, and the choice and recovery of voters.

use std::collections::BTreeSet;

use crate::access::Role;
use crate::engine::SyncEngine;
use crate::engine::io::StateView;
use crate::engine::locks::status::{Break, BrokenLock, LockStatus, VoterStatus};
use crate::fold::Fences;
use crate::ids::DeviceId;
use crate::ledger::Policy;
use crate::lock::quorum;
use crate::rel_path::RelPath;

/// How long a broken lock is reported after this device learned of it: over a weekend.
const REPORT_MS: u64 = 3 * 24 * 3_600_000;

impl SyncEngine {
    /// Returns the files of a shared folder that are read-only until their new versions are installed.
    #[must_use]
    pub const fn outdated_files(&self) -> &BTreeSet<RelPath> {
        self.parts.folder.outdated.read_only()
    }

    /// If a conflict copy is a save by this device that another's explicit lock has fenced, returns the name of the holder.
    #[must_use]
    pub fn fenced_by(&self, copy: &RelPath, view: &dyn StateView) -> Option<String> {
        let (global, store) = (&self.parts.global, self.store(view));
        let want = global.want(copy, store)?;
        let (path, dot) = want
            .copy_of
            .zip(want.dot)
            .filter(|(_, dot)| global.replica.is_own(dot.device))?;
        let state = store.path_state(&path)?;
        state.fenced.iter().find(|save| save.dot == dot)?;
        let fences = global
            .locks
            .above(&path)
            .into_iter()
            .chain([&state.fences])
            .flat_map(Fences::as_slice);
        let lock = store.read_grant(fences.max_by_key(|fence| fence.token)?.grant)?;
        (lock.item.durable && lock.holder != global.replica.me).then(|| global.holder_name(&lock).to_owned())
    }

    /// Returns whether this device published the version that is installed at a path, other than by undoing a mass change.
    #[must_use]
    pub fn has_written(&self, path: &RelPath, view: &dyn StateView) -> bool {
        let (replica, store) = (&self.parts.global.replica, self.store(view));
        store.installed(path).is_some_and(|row| {
            row.dots
                .iter()
                .any(|dot| replica.is_own(dot.device) && !store.is_restored(*dot))
        })
    }

    /// Returns the state of locking at this time, in milliseconds since 1970.
    #[must_use]
    pub fn lock_status(&self, wall_ms: u64) -> LockStatus {
        let (parts, replica) = (&self.parts, &self.parts.global.replica);
        let Some(group) = &replica.group else {
            return LockStatus::default();
        };
        let voter = |device: DeviceId| VoterStatus {
            device,
            name: replica.display_name(&device),
            is_member: group.is_member(&device),
            is_online: parts.peers.is_online(&device, &parts.global),
        };
        let voters: Vec<VoterStatus> = parts.global.electorate().voters.into_iter().map(voter).collect();
        let needed = quorum(voters.len());
        let could_lock = parts.folder.state.may_hold(&parts.global).is_ok()
            && replica.my_role().is_some_and(Role::may_write)
            && parts.peers.connect_deadline.is_none();
        let recent = (parts.breaks.0.iter()).filter(|broken| wall_ms.abs_diff(broken.learned_ms) < REPORT_MS);
        let report = |broken: &Break| BrokenLock {
            resource: broken.resource.clone(),
            by: replica.display_name(&broken.by),
            reason: broken.reason.clone(),
        };
        LockStatus {
            is_automatic: group.has_automatic_voters(),
            is_required: group
                .rules()
                .iter()
                .any(|rule| group.policy_set_at(rule.path.as_ref()) == Some(Policy::Required)),
            lacks_quorum: could_lock && voters.iter().filter(|voter| voter.is_online).count() < needed,
            voters,
            needed,
            broken: recent.map(report).collect(),
        }
    }

    /// If this device is a lock voter that is recovering its state, returns the names of the offline members that it waits for.
    #[must_use]
    pub fn voter_recovery(&self) -> Option<Vec<String>> {
        let unheard = self
            .parts
            .voting
            .recovery
            .as_ref()?
            .unheard(&self.parts.global.replica);
        let offline = unheard.filter(|(device, _)| self.parts.peers.get(device).is_none());
        Some(offline.map(|(_, name)| name.to_owned()).collect())
    }
}
