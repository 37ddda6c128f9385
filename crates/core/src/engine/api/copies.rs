//! Checks whether other devices have this device's files, and whether they have news for it.

use std::collections::BTreeSet;

use crate::engine::SyncEngine;
use crate::engine::folder::follow::hidden::HiddenEdit;
use crate::engine::folder::publish::lost::LostChanges;
use crate::engine::folder::revived::{self, RevivedDir};
use crate::engine::io::{CommandId, CopyReport, FileAt, FolderState, StateView, UnseenRemoval};
use crate::ids::DeviceId;
use crate::rel_path::RelPath;

impl SyncEngine {
    /// Returns what a check has found so far; `None` once it has ended.
    #[must_use]
    pub fn copy_progress(&self, id: CommandId) -> Option<&CopyReport> {
        self.parts.peers.check_progress(id)
    }

    /// Returns the paths that a connected member lacks, if it has reported to have everything else that is known here.
    #[must_use]
    pub fn paths_lacked_by(&self, device: &DeviceId) -> Option<&BTreeSet<RelPath>> {
        let peers = &self.parts.peers;
        peers.get(device)?.receipt.as_ref()?.paths_at(peers.digest?)
    }

    /// Returns whether the folder's state is scanning or syncing; cheaper than [`status`](Self::status).
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        let state = (self.parts.peers).folder_state(false, &self.parts.global, &self.parts.folder);
        matches!(state, FolderState::Scanning | FolderState::Syncing)
    }

    /// Returns the synced file at a path and its size, unless a newer version of the group is about to replace it.
    #[must_use]
    pub fn synced_file(&self, path: &RelPath, view: &dyn StateView) -> Option<(FileAt, u64)> {
        self.parts.folder.file_to_keep(path, self.store(view))
    }
}

impl UnseenRemoval {
    /// Returns this device's removals that are missing from the last event of a member.
    #[must_use]
    pub fn of(engine: &SyncEngine) -> Vec<Self> {
        let replica = &engine.parts.global.replica;
        let Some(group) = &replica.group else {
            return Vec::new();
        };
        let former = group
            .devices()
            .filter(|it| !group.is_member(it) && !group.is_unlisted(it) && **it != replica.me);
        let removal = |device: &DeviceId| {
            let mut ends = group.grants(device).iter().flat_map(|grant| &grant.ended_by);
            let dot = *ends.rfind(|dot| replica.is_own(dot.device))?;
            let has_it = |it: &DeviceId| {
                replica
                    .logs_of(it.short())
                    .any(|log| log.has_seen(dot.device, dot.seq))
            };
            let members = group.members().map(|(member, ..)| *member);
            let by: Vec<DeviceId> = members.filter(|it| *it != replica.me && !has_it(it)).collect();
            let name = replica.display_name(device);
            (!by.is_empty()).then_some(Self { name, dot, by })
        };
        former.filter_map(removal).collect()
    }
}

impl LostChanges {
    /// Returns the changes that a device has cancelled because no member has their content.
    #[must_use]
    pub const fn of(engine: &SyncEngine) -> Option<&Self> {
        engine.parts.folder.lost.as_ref()
    }
}

impl RevivedDir {
    /// Returns those that were noticed since the start and still lack entries, parents first.
    pub fn all<'a>(
        engine: &'a SyncEngine,
        view: &'a dyn StateView,
    ) -> impl Iterator<Item = (&'a RelPath, &'a Self)> {
        let is_open = move |(dir, _): &(&RelPath, _)| revived::deletion(dir, engine.store(view)).is_some();
        engine.parts.folder.revived.iter().filter(is_open)
    }
}

impl HiddenEdit {
    /// Returns the edits that have recently followed a move into a hidden directory, if a device made either.
    #[must_use]
    pub fn all(engine: &SyncEngine, wall_ms: u64, view: &dyn StateView) -> Vec<Self> {
        engine
            .parts
            .folder
            .followers
            .hidden_edits(wall_ms, engine.store(view))
    }
}
