//! Reports whether the folder, or one path, is in sync.

use super::Peers;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::connections::Connections;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::{Cause, FolderState, LockReport, WhyReport};
use crate::engine::replica::versions::{Want, author_of};
use crate::ids::DeviceId;
use crate::rel_path::RelPath;

impl Peers {
    /// Returns the folder's state. With `is_outside`, this device is joining a group or was turned away by its members.
    pub(in crate::engine) fn folder_state(
        &self,
        is_outside: bool,
        global: &GlobalState,
        folder: &Folder,
    ) -> FolderState {
        match folder.state.phase {
            Phase::NoGroup | Phase::CatchingUp => FolderState::Starting,
            Phase::Removed => FolderState::Removed,
            _ if folder.state.paused || folder.state.halted => FolderState::Paused,
            Phase::Scanning { .. } => FolderState::Scanning,
            Phase::Running
                if folder.work.outstanding() > 0
                    || folder.ignoring.is_walking()
                    || !folder.is_all_published()
                    || folder.renames.is_rechecking()
                    || self.is_pulling() =>
            {
                FolderState::Syncing
            }
            Phase::Running if is_outside => FolderState::Starting,
            Phase::Running if self.waits_for_members(global) => FolderState::Syncing,
            Phase::Running => FolderState::InSync,
        }
    }

    /// Returns the reasons why a path is not in sync; `locks` are all locks.
    pub(in crate::engine) fn explain(
        &self,
        path: RelPath,
        mut locks: Vec<LockReport>,
        global: &GlobalState,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> WhyReport {
        let want = global.want(&path, cx.store());
        let have = cx.store().installed(&path);
        let state = cx.store().path_state(&path).unwrap_or_default();
        let author = want.as_ref().and_then(|want| author_of(want.dot));
        let author = author.or_else(|| Some(state.heads.first()?.dot.device));
        let known_author = author.and_then(|short| global.replica.group.as_ref()?.device(short));
        let cause = folder.cause_of(&path, cx.now, global, cx.store());
        let cause = match cause {
            Cause::Fetching { size, .. } => {
                let from = want
                    .as_ref()
                    .map(|want| self.sources(want, global).0)
                    .unwrap_or_default();
                Cause::Fetching { size, from }
            }
            other => other,
        };
        let copies = state.shown.iter().map(|(name, _)| name.clone()).collect();

        locks.retain(|lock| lock.resources.iter().any(|resource| resource.covers(&path)));
        WhyReport {
            locks,
            needs_lock: global.lacks_lock(&path, &state),
            removal: folder.work.removes(&path),
            copy_of: want.as_ref().and_then(|want| want.copy_of.clone()),
            present: have.is_some(),
            paused: folder.state.paused,
            author: known_author,
            behind: self.behind(global),
            cause,
            copies,
            path,
        }
    }
}

impl Connections for Peers {
    fn is_connected(&self, device: &DeviceId) -> bool {
        self.get(device).is_some()
    }

    fn devices(&self) -> impl Iterator<Item = DeviceId> {
        self.connected().map(|(device, _)| *device)
    }

    fn sources(&self, want: &Want, global: &GlobalState) -> (Vec<DeviceId>, usize) {
        let author = global.replica.author_device(want);
        let mut peers: Vec<(bool, bool, DeviceId)> = self
            .connected()
            .filter(|(device, _)| global.replica.is_member(device))
            .map(|(device, peer)| (Some(*device) != author, !peer.in_sync, *device))
            .collect();
        peers.sort();
        let sure = peers
            .iter()
            .filter(|(is_other, is_behind, _)| !is_other || !is_behind);
        let sure = sure.count();
        (peers.into_iter().map(|(.., device)| device).collect(), sure)
    }

    fn is_pulling(&self) -> bool {
        self.vault.is_importing || self.map.values().any(|peer| peer.pulling)
    }

    fn waits_for_members(&self, global: &GlobalState) -> bool {
        let mut connected = self.connected();
        if connected.any(|(_, peer)| peer.answer_deadline.is_some()) {
            return true;
        }
        let mut members = global.replica.group.iter().flat_map(|group| group.members());
        let has_answered = |device: &DeviceId| *device == global.replica.me || self.has_caught_up(device);
        self.connect_deadline.is_some()
            && (self.is_vault_untried(global) || !members.all(|(device, ..)| has_answered(device)))
    }
}
