//! Checks whether other devices have this device's files, and whether they have news for it.

use std::collections::BTreeSet;

use super::callback::Callback;
use crate::engine::SyncEngine;
use crate::engine::folder::follow::hidden::HiddenEdit;
use crate::engine::folder::publish::lost::LostChanges;
use crate::engine::folder::publish::withdrawing::last_withdrawn;
use crate::engine::folder::revived::{self, RevivedDir};
use crate::engine::io::{CommandId, CopyDepth, CopyReport, FileAt, FolderState, StateView, UnseenRemoval};
use crate::engine::peers::holders::Scope;
use crate::ids::{ContentHash, DeviceId};
use crate::rel_path::RelPath;
use crate::time::Now;

/// Checks of the other devices' copies.
#[derive(Debug)]
pub enum CopiesInput<'a> {
    /// See [`SyncEngine::check_copies`].
    Check {
        id: CommandId,
        path: Option<&'a RelPath>,
        depth: CopyDepth,
    },
    /// Like `Check`, by the members' records, for the synced files at these paths whose content `filter` accepts. Adds those
    /// files to `asked`.
    CheckSaves {
        id: CommandId,
        paths: &'a [RelPath],
        filter: Callback<'a, dyn Fn(&ContentHash) -> bool + 'a>,
        asked: &'a mut Vec<FileAt>,
    },
    /// Asks each connected member about the files that this device last withdrew at up to 100 paths. One that answers
    /// [`LeftOut`](crate::engine::CopyState::LeftOut) may still have one.
    CheckWithdrawn { id: CommandId, paths: &'a [RelPath] },
    /// See [`SyncEngine::cancel_copy_check`].
    Cancel { id: CommandId },
    /// Asks the connected members for events that this device lacks. It is not in sync until they have answered.
    Compare,
}

impl CopiesInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Check { id, path, depth } => engine.with(now, view, |parts, cx| {
                let scope = path.map_or(Scope::Folder(None), |path| {
                    Scope::Poll(parts.folder.file_to_keep(path, cx).into_iter().collect())
                });
                (parts.peers).start_check(id, scope, depth, &parts.global, &parts.folder, cx);
            }),
            Self::CheckSaves {
                id,
                paths,
                filter,
                asked,
            } => engine.with(now, view, |parts, cx| {
                let files = paths
                    .iter()
                    .filter_map(|path| parts.folder.file_to_keep(path, cx));
                let files: Vec<_> = files.filter(|(file, _)| (filter.0)(&file.content)).collect();
                asked.extend(files.iter().map(|(file, _)| file.clone()));
                let scope = Scope::Saves(files);
                (parts.peers).start_check(id, scope, CopyDepth::Records, &parts.global, &parts.folder, cx);
            }),
            Self::CheckWithdrawn { id, paths } => engine.with(now, view, |parts, cx| {
                let files = paths.iter().cloned().filter_map(|path| {
                    let content = last_withdrawn(&path, &parts.global, cx.store())?.content()?;
                    Some((FileAt { path, content }, 0))
                });
                let scope = Scope::Poll(files.collect());
                (parts.peers).start_check(id, scope, CopyDepth::Records, &parts.global, &parts.folder, cx);
            }),
            Self::Cancel { id } => engine.cancel_copy_check(id),
            Self::Compare => engine.with(now, view, |parts, cx| parts.peers.compare_now(&parts.global, cx)),
        }
    }
}

impl SyncEngine {
    /// Starts to check that a connected member has each synced file of this device or, with a `path`, what each of them has of
    /// that file. No reply follows: poll [`take_copy_report`](Self::take_copy_report).
    pub fn check_copies(
        &mut self,
        id: CommandId,
        path: Option<&RelPath>,
        depth: CopyDepth,
        now: Now,
        view: &dyn StateView,
    ) {
        self.handle(CopiesInput::Check { id, path, depth }, now, view);
    }

    /// Returns what a check has found so far; `None` if it was collected or cancelled, or this device has left the group.
    #[must_use]
    pub fn copy_progress(&self, id: CommandId) -> Option<&CopyReport> {
        self.parts.peers.check_progress(id)
    }

    /// Returns the result of a check that has ended, once.
    pub fn take_copy_report(&mut self, id: CommandId) -> Option<CopyReport> {
        self.parts.peers.take_check(id).map(|(_, report)| report)
    }

    /// Returns the paths that a connected member lacks, if it has reported to have everything else that is known here.
    #[must_use]
    pub fn paths_lacked_by(&self, device: &DeviceId) -> Option<&BTreeSet<RelPath>> {
        let peers = &self.parts.peers;
        peers.get(device)?.receipt.as_ref()?.paths_at(peers.digest?)
    }

    /// Abandons a check.
    pub fn cancel_copy_check(&mut self, id: CommandId) {
        self.parts.peers.cancel_check(id);
    }

    /// Returns whether the folder's state is scanning or syncing; cheaper than [`status`](Self::status).
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        let state = (self.parts.peers).folder_state(false, &self.parts.global, &self.parts.folder);
        matches!(state, FolderState::Scanning | FolderState::Syncing)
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

    /// Tells an engine that starts in a new directory when the former one was found deleted, in milliseconds since 1970. The
    /// deletions that led up to that are taken back.
    pub const fn note_lost_folder(engine: &mut SyncEngine, wall_ms: u64) {
        engine.parts.folder.lost_at_ms = Some(wall_ms);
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
