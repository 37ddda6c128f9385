//! The selected changes that still determine their paths: those that await an answer, or those of one listing.

use std::collections::{BTreeMap, BTreeSet};

use super::change::{Effect, LossKind, Replacement, content_of};
use super::relocation::relocate;
use super::tracker::Tracker;
use crate::engine::context::Store;
use crate::engine::global::GlobalState;
use crate::engine::io::{RestoreOutcome, RestoreReport};
use crate::engine::replica::dir_moves::DirMoves;
use crate::ids::{ContentHash, DeviceId, Dot, ShortId};
use crate::rel_path::RelPath;

/// A file with a pending change.
#[derive(Debug)]
pub(in crate::engine) struct Lost {
    pub(super) kind: LossKind,
    pub(super) seq: u64,
    pub(super) content: Option<ContentHash>,
    /// See [`Replacement::lost_at`].
    pub(super) at: Option<RelPath>,
}

#[derive(Debug, Default)]
pub(in crate::engine) struct Losses {
    pub(super) trackers: BTreeMap<ShortId, Tracker>,
    /// No log has an empty map.
    pub(super) pending: BTreeMap<ShortId, BTreeMap<RelPath, Lost>>,
    /// The former contents of the pending files.
    pub(super) contents: BTreeSet<ContentHash>,
}

impl Losses {
    /// Returns whether a version of a path is part of an unanswered mass change.
    fn is_mass(&self, path: &RelPath, dot: Dot) -> bool {
        let tracker = self.trackers.get(&dot.device);
        (tracker.and_then(|tracker| tracker.change(path))).is_some_and(|change| change.first == dot)
    }

    /// Returns a log's pending change of a file or directory, with the entry to restore as `before`.
    pub(super) fn current(&self, log: ShortId, path: &RelPath, store: Store<'_>) -> Option<Replacement> {
        let is_mass = |dot| self.is_mass(path, dot);
        let change = self.trackers.get(&log)?.change(path);
        let mut change = change.filter(|change| change.effect(path, is_mass, store) == Effect::Current)?;
        if let Some(edit) = change.beaten_edit(&store.path_state(path).unwrap_or_default(), is_mass) {
            (change.before, change.before_path) = (edit, path.clone());
        }
        Some(change)
    }

    pub(super) fn trackers_of(
        &self,
        device: DeviceId,
        global: &GlobalState,
    ) -> impl Iterator<Item = (ShortId, &Tracker)> {
        let logs = global
            .replica
            .logs
            .values()
            .filter(move |log| log.author == device);
        logs.filter_map(|log| Some((log.name, self.trackers.get(&log.name)?)))
    }

    pub(super) fn pending_of(
        &self,
        device: DeviceId,
        global: &GlobalState,
    ) -> impl Iterator<Item = (ShortId, &RelPath, &Lost)> {
        self.trackers_of(device, global).flat_map(|(log, _)| {
            let files = self.pending.get(&log).into_iter().flatten();
            files.map(move |(path, lost)| (log, path, lost))
        })
    }

    pub(super) fn update(&mut self, path: &RelPath, store: Store<'_>) {
        for log in self.trackers.keys() {
            let change = self
                .current(*log, path, store)
                .filter(|it| !it.before.node.is_dir());
            let files = self.pending.entry(*log).or_default();
            if let Some(content) = files.remove(path).and_then(|old| old.content) {
                self.contents.remove(&content);
            }
            if let Some(Replacement {
                kind,
                seq,
                before,
                lost_at: at,
                ..
            }) = change
            {
                let content = content_of(&before);
                self.contents.extend(content);
                files.insert(
                    path.clone(),
                    Lost {
                        kind,
                        seq,
                        content,
                        at,
                    },
                );
            }
        }
        self.pending.retain(|_, files| !files.is_empty());
    }

    pub(super) fn rebuild(&mut self, moves: &DirMoves, global: &GlobalState, store: Store<'_>) {
        relocate(&mut self.trackers, moves, &global.replica, store);
        (self.pending, self.contents) = Default::default();
        let paths: Vec<RelPath> = self.trackers.values().flat_map(Tracker::paths).cloned().collect();
        paths.iter().for_each(|path| self.update(path, store));
    }

    /// Lists the files in a device's bursts that a restore does not touch.
    pub(super) fn left_alone(
        &self,
        device: DeviceId,
        global: &GlobalState,
        store: Store<'_>,
    ) -> RestoreReport {
        let mut report = BTreeMap::new();
        for (_, tracker) in self.trackers_of(device, global) {
            let changes = tracker.bursts().flat_map(|burst| &burst.changes);
            for (path, _) in changes.filter(|(_, it)| it.seq >= tracker.answered && !it.before.node.is_dir())
            {
                let outcome = match tracker.change(path) {
                    None if !tracker.relocated.old_paths.contains(path) => RestoreOutcome::Unrelated,
                    Some(change)
                        if change.effect(path, |dot| self.is_mass(path, dot), store)
                            == Effect::Superseded =>
                    {
                        (change.moved_to(path, store))
                            .map_or(RestoreOutcome::Superseded, RestoreOutcome::Moved)
                    }
                    _ => continue,
                };
                report.insert(path.clone(), outcome);
            }
        }
        report.into_iter().collect()
    }
}
