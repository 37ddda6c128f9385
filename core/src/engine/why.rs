//! Explains to users why a path is not in sync.

use std::time::Duration;

use super::{CommandId, Context, Folder, LockReport, Merge, Output, Parts, Reply, RestoreFailure, Store};
use crate::engine::Peers;
use crate::engine::merge::author_of;
use crate::ids::DeviceId;
use crate::rel_path::RelPath;
use crate::time::Now;

/// The reason why a path does not have its wanted entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// The path is neither in the ledger nor in the scanned part of the folder.
    Unknown,
    /// The path was deleted, in the ledger and here.
    Deleted,
    /// The path has its wanted entry.
    InSync,
    /// There is no group yet, or its ledger is not complete.
    Starting,
    /// A local change is about to be published.
    Publishing,
    /// A local change waits to be published until another device has finished changing the file.
    Leased {
        /// The longest remaining wait.
        retry_in: Duration,
    },
    /// The path was changed here without the required lock.
    NeedsLock,
    /// The path waits for its turn.
    Waiting,
    /// The content is being fetched.
    Fetching {
        /// Bytes of it.
        size: u64,
        /// The connected members that are asked, best first.
        from: Vec<DeviceId>,
    },
    /// No connected member has the content.
    NoSource {
        /// Bytes of it.
        size: u64,
        /// The time until they are asked again.
        retry_in: Option<Duration>,
    },
    /// The content is here, and the path waits for earlier installs.
    Queued,
    /// The path is being installed.
    Installing,
    /// The install failed, or the file changed in the meantime.
    Parked {
        /// The reason, once the path has failed often enough to report it.
        reason: Option<String>,
        /// The time until the next attempt.
        retry_in: Option<Duration>,
    },
    /// The path vanished unobserved, together with many others; the user has to say whether the deletion was intended.
    DeletionHeld,
    /// The file was here before the group was joined and differs from the group's; the user has to choose.
    JoinHeld,
}

/// The state of a path, for `syncctl why`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WhyReport {
    /// The path that was asked about.
    pub path: RelPath,
    /// The reason why it does not have its wanted entry.
    pub cause: Cause,
    /// Whether it is to be removed.
    pub removal: bool,
    /// Whether an entry is recorded as installed there.
    pub present: bool,
    /// Whether the folder is paused.
    pub paused: bool,
    /// The member that wrote the wanted version.
    pub author: Option<DeviceId>,
    /// The locks on it or on a directory above it.
    pub locks: Vec<LockReport>,
    /// Whether its changes only take effect once this device has locked it.
    pub needs_lock: bool,
    /// The names of its conflict copies.
    pub copies: Vec<RelPath>,
    /// The path that this is a conflict copy of.
    pub copy_of: Option<RelPath>,
    /// Connected members that have not confirmed that they have all events known here.
    pub behind: Vec<DeviceId>,
}

/// Why a path keeps its entry that is among the mass changes of a device.
const MASS_HELD: &str =
    "it is part of a mass deletion or rewrite that awaits confirmation: syncctl confirm-deletes";

/// Why a damaged file is not in sync.
const DAMAGED: &str = "damaged on this device and not repaired yet";

impl Folder {
    pub(super) fn cause_of(&self, path: &RelPath, now: Now, merge: &Merge, store: Store<'_>) -> Cause {
        if !self.takes_changes() {
            Cause::Starting
        } else if self.local.holds(path) {
            Cause::JoinHeld
        } else if self.local.holds_deletion(path) {
            Cause::DeletionHeld
        } else if self.mass.is_waiting(path) {
            Cause::Parked {
                reason: Some(MASS_HELD.to_owned()),
                retry_in: None,
            }
        } else if let Some(reason) = self.local.why_not_moved(path) {
            Cause::Parked {
                reason: Some(reason.clone()),
                retry_in: None,
            }
        } else if let Some(retry_in) = self.leasing.waits_for_other(path, now.boot) {
            Cause::Leased { retry_in }
        } else if self.leasing.is_barred(path) {
            Cause::NeedsLock
        } else if self.scrub.findings.pending(path).is_some() && self.work.needs(path) {
            let reason = match self.work.failure(path) {
                Some(RestoreFailure::Disk(why)) => format!("{DAMAGED}: {why}"),
                _ => format!("{DAMAGED}; a device with an intact copy must be online; see: syncctl scrub"),
            };
            Cause::Parked {
                reason: Some(reason),
                retry_in: None,
            }
        } else if self.local.is_waiting(path) {
            Cause::Publishing
        } else if let Some(cause) = self.work.cause(path, now.boot) {
            cause
        } else if self.local.is_local_only(path) {
            let reason = if merge.replica.mode.sends() {
                super::LOCAL_ONLY
            } else {
                super::RECEIVE_ONLY_LOCAL
            };
            Cause::Parked {
                reason: Some(reason.to_owned()),
                retry_in: None,
            }
        } else if store.installed(path).is_some() || merge.want(path, store).is_some() {
            Cause::InSync
        } else if store.has_history(path) {
            Cause::Deleted
        } else {
            Cause::Unknown
        }
    }
}

impl Peers {
    /// Returns the connected members that have not confirmed that they have all events known here.
    pub(super) fn behind(&self, merge: &Merge) -> Vec<DeviceId> {
        let members = self
            .connected()
            .filter(|(device, _)| merge.replica.is_member(device));
        let behind = members.filter(|(_, peer)| !self.holds_all(peer));
        behind.map(|(device, _)| *device).collect()
    }
}

impl Parts {
    /// Replies with the reasons why a path is not in sync.
    pub(super) fn explain(&mut self, id: CommandId, path: RelPath, cx: &mut Context<'_>) {
        let want = self.merge.want(&path, cx.store());
        let have = cx.store().installed(&path);
        let state = cx.store().path_state(&path).unwrap_or_default();
        let author = want.as_ref().and_then(|want| author_of(want.dot));
        let author = author.or_else(|| Some(state.heads.first()?.dot.device));
        let known_author = author.and_then(|short| self.merge.replica.group.as_ref()?.device(short));
        let cause = self.folder.cause_of(&path, cx.now, &self.merge, cx.store());
        let cause = match cause {
            Cause::Fetching { size, .. } => {
                let from = want
                    .as_ref()
                    .map(|want| self.peers.sources(want, &self.merge).0)
                    .unwrap_or_default();
                Cause::Fetching { size, from }
            }
            other => other,
        };
        let copies = state.shown.iter().map(|(name, _)| name.clone()).collect();
        let mut locks = self.holding.reports(cx.now, &self.merge, cx.store());
        locks.retain(|lock| lock.resources.iter().any(|resource| resource.covers(&path)));
        let report = WhyReport {
            locks,
            needs_lock: self.merge.lacks_lock(&path, &state),
            removal: self.folder.work.is_removal(&path),
            copy_of: want.as_ref().and_then(|want| want.copy_of.clone()),
            present: have.is_some(),
            paused: self.folder.paused,
            author: known_author,
            behind: self.peers.behind(&self.merge),
            cause,
            copies,
            path,
        };
        let reply = Ok(Reply::Why(Box::new(report)));
        cx.emit(Output::Reply { id, reply });
    }
}
