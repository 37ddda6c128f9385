//! Carries the versions that a move left behind to the new path (docs/internals/moves.md).
//!
//! While one device renames a file or directory, another may edit the file or add one to the directory. The fold keeps such a
//! version at the old path. It is moved by an ordinary event, so devices of earlier releases get the same result. The device
//! that made the move publishes this event, or the one that has locked the file; if neither does, the version's author.
//!
//! A path that may hold such a version has a stored need, so the next start checks it again.

mod carry;
pub(super) mod deletions;
pub(in crate::engine) mod hidden;
mod late_saves;
mod outdated;
pub(super) mod route;

use std::collections::{BTreeMap, BTreeSet};

use self::route::{MAX_EVENTS_APART, MoveTarget};
use super::ignoring::Ignoring;
use super::mass::MassChanges;
use super::own_events::{CARRY, SourceCheck};
use super::pace::Pace;
use super::renames::Renames;
use super::run_state::RunState;
use super::selection::Selection;
use super::unpublished::Unpublished;
use super::work::Work;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::LookNo;
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::{DirMoves, uninstalled_events};
use crate::fold::PathState;
use crate::ids::Dot;
use crate::ledger::{Item, LogState, Put, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Node;

/// The maximum number of entries in [`Followers::moved`].
const MAX_NOTED: usize = 4_096;

/// Paths at which a move may have left versions behind.
#[derive(Debug, Default)]
pub(in crate::engine) struct Followers {
    /// The newest item of this device that moved a file.
    newest_move: Option<Dot>,
    /// The number of the event with a directory move that this device is writing.
    drafted_move: Option<u64>,
    /// The events that were not installed in a renamed directory when the rename was complete, by old path. While it waits for
    /// a lease, they may be installed in a new directory of that name.
    uninstalled: BTreeMap<RelPath, BTreeSet<Dot>>,
    /// Paths to check once they need nothing else.
    unchecked: BTreeSet<RelPath>,
    /// Paths with concurrent deletions, one of which may be a move.
    deleted: BTreeSet<RelPath>,
    /// Paths with a new conflict, whose winner may be a [late save](late_saves).
    conflicts: BTreeSet<RelPath>,
    /// Paths with a version to carry, and since when.
    ready: BTreeMap<RelPath, BootInstant>,
    /// Paths with a version that waits for a local change at either end, with its new path.
    deferred: BTreeMap<RelPath, RelPath>,
    /// Paths with a version that a lock keeps in place, with the reason to report.
    blocked: BTreeMap<RelPath, String>,
    /// The [`GlobalState::rights_version`] at which `blocked` was last checked.
    checked_at: u64,
    /// The earliest time for the next attempt to carry.
    not_before: BootInstant,
    /// Whether anything was moved since the locks were last checked.
    has_moved: bool,
    /// The targets of moves that this device recorded only at the new path.
    moved: BTreeMap<RelPath, MoveTarget>,
    /// Whether the queue has changes in moved directories that were made while the daemon was stopped or paused.
    has_late_changes: bool,
    /// Newest first.
    hidden: Vec<hidden::HiddenEdit>,
    sources: SourceCheck<CARRY>,
}

/// The other parts that following reads.
#[derive(Clone, Copy)]
pub(in crate::engine) struct FollowDeps<'a> {
    pub(super) state: &'a RunState,
    pub(super) pace: &'a Pace,
    pub(super) unpublished: &'a Unpublished,
    pub(super) renames: &'a Renames,
    pub(super) dir_moves: &'a DirMoves,
    pub(super) work: &'a Work,
    pub(super) ignoring: &'a Ignoring,
    pub(super) selection: &'a Selection,
    pub(super) mass: &'a MassChanges,
}

impl Followers {
    pub(in crate::engine) fn looked(&mut self, no: LookNo) {
        self.sources.looked(no);
    }

    /// Returns whether no version is left to carry, except those that status names as blocked.
    pub(super) fn is_idle(&self) -> bool {
        self.ready.is_empty() && self.deferred.is_empty()
    }

    /// Returns the paths with a version that a lock keeps in place, with the reasons.
    pub(in crate::engine) const fn blocked(&self) -> &BTreeMap<RelPath, String> {
        &self.blocked
    }

    /// Notes that another directory has taken the old path of a rename that is about to be published.
    pub(super) fn note_reused(&mut self, from: &RelPath, replica: &Replica, store: Store<'_>) {
        self.uninstalled
            .insert(from.clone(), uninstalled_events(from, replica, store));
    }

    /// Notes the event with local changes that this device is about to publish.
    pub(super) fn note_draft(&mut self, draft: &Draft) {
        self.drafted_move = (!draft.dir_moves.is_empty()).then_some(draft.seq);
    }

    /// Marks a path to be checked when its need is next updated.
    pub(super) fn expect_edit(&mut self, path: &RelPath) {
        self.unchecked.insert(path.clone());
    }

    pub(super) const fn has_late_changes(&self) -> bool {
        self.has_late_changes
    }

    pub(super) const fn end_late_changes(&mut self) {
        self.has_late_changes = false;
    }

    /// Notes whether a start or the end of a pause has left changes to publish in directories that were moved.
    pub(super) fn find_late_changes(&mut self, unpublished: &Unpublished, dir_moves: &DirMoves) {
        self.has_late_changes = unpublished.queue().keys().any(|path| dir_moves.covers(path));
    }

    /// Returns whether anything was moved since the last call.
    pub(in crate::engine) fn take_has_moved(&mut self) -> bool {
        std::mem::take(&mut self.has_moved)
    }

    /// Notes edits of files by an author who had not received this device's newest rename. The author's log already ends with the
    /// event.
    pub(super) fn note_edits(&mut self, event: &VerifiedEvent, log: &LogState, replica: &Replica) {
        if event.header.author == replica.me {
            self.note_own_moves(event, log);
            return;
        }
        let knows = |at: Dot| log.has_seen(at.device, at.seq);
        if self.newest_move.is_none_or(knows) {
            return;
        }
        for item in &event.body.items {
            if let Item::Put(put) = item
                && matches!(put.entry.node, Node::File { .. })
                && !put.base.is_empty()
                && !put.flags.metadata
                && put.moved_from.is_none()
            {
                self.unchecked.insert(put.path.clone());
            }
        }
    }

    fn note_own_moves(&mut self, event: &VerifiedEvent, log: &LogState) {
        for (item, number) in event.body.items.iter().zip(0..) {
            let dot = Dot {
                device: log.name,
                seq: event.header.seq,
                item: number,
            };
            if let Item::Put(put) = item
                && let Some(from) = came_from(put)
            {
                let target = MoveTarget {
                    path: put.path.clone(),
                    put: dot,
                    node: put.entry.node.clone(),
                };
                if self.moved.len() >= MAX_NOTED {
                    self.moved.clear();
                }
                self.moved.insert(from.clone(), target);
                self.newest_move = Some(dot);
                self.has_moved = true;
            }
        }
    }

    /// Notes a path that has an entry after an item was applied, if a move may have left it behind.
    pub(super) fn note_edit(
        &mut self,
        log: &LogState,
        item: &Item,
        path: &RelPath,
        state: &PathState,
        deps: FollowDeps<'_>,
        store: Store<'_>,
    ) {
        if matches!(item, Item::Del { .. }) {
            self.note_deletion(path, state, deps.state.phase);
        }
        // A deletion under another device's lock has no effect, so it is not among the heads.
        let is_move = matches!(item, Item::Del { moved_to, .. } if moved_to.is_some());
        let was_deleted = is_move || state.heads.iter().any(|head| head.entry.is_none());
        let is_there = state.standing().any(|version| version.entry.is_some());
        // An edit that was published late is based on the moved file, although its author has received the move.
        let moves = deps.dir_moves;
        let is_contested = state.standing().count() > 1;
        if is_there && (was_deleted || is_contested || moves.may_apply(path, log, store)) {
            self.unchecked.insert(path.clone());
        }
    }

    /// Records the directory moves of an applied event; returns their old paths.
    pub(super) fn record_moves(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        dir_moves: &mut DirMoves,
        replica: &Replica,
        cx: &mut Context<'_>,
    ) -> Vec<RelPath> {
        let is_drafted =
            event.header.author == replica.me && self.drafted_move.take() == Some(event.header.seq);
        dir_moves.record(
            event,
            log,
            is_drafted.then_some(&mut self.uninstalled),
            replica,
            cx,
        )
    }

    /// Checks everything that remains in the directories that an applied event has moved.
    pub(super) fn check_moved_dirs(
        &mut self,
        dirs: Vec<RelPath>,
        event: &VerifiedEvent,
        log: &LogState,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        for from in dirs {
            self.has_moved = true;
            for path in cx.store().live_within(&from) {
                // Most of what remains of a large move is in its next events.
                let is_left_behind = if event.header.author == global.replica.me {
                    !deps.unpublished.is_waiting(&path)
                } else {
                    let state = cx.store().path_state(&path).unwrap_or_default();
                    state
                        .standing()
                        .any(|version| !log.has_seen(version.dot.device, version.dot.seq))
                };
                if !is_left_behind && global.open_fences(&path, cx.store()).is_empty() {
                    continue;
                }
                self.unchecked.insert(path.clone());
                self.check(&path, !deps.work.needs(&path), deps, global, cx);
            }
        }
    }

    /// Restores the state after a start: any event of this device may have moved a file, and any path with an unfinished need may
    /// hold an edit. If this device has deleted such a path, the events before that may have the new end of its move.
    pub(super) fn recover_edits(&mut self, paths: &[RelPath], replica: &Replica, store: Store<'_>) {
        let own = replica.own_log();
        let states = paths.iter().filter_map(|path| store.path_state(path));
        let left = states.filter(|state| state.standing().any(|version| version.entry.is_some()));
        let deletions = left
            .flat_map(|state| state.heads_with(None))
            .filter(|dot| dot.device == own.name);
        let near = deletions.flat_map(|dot| dot.seq.saturating_sub(MAX_EVENTS_APART)..=dot.seq);
        for seq in near.collect::<BTreeSet<_>>() {
            if let Some(event) = store
                .event(own.name, seq)
                .and_then(|it| it.event.read_stored().ok())
            {
                self.note_own_moves(&event, &own);
            }
        }
        self.newest_move = own.size().checked_sub(1).map(|seq| Dot {
            device: own.name,
            seq,
            item: 0,
        });
        self.unchecked.extend(paths.iter().cloned());
        self.has_moved = true;
    }
}

/// Returns the previous path of a file; a conflict copy that became the file has none.
pub(super) fn came_from(put: &Put) -> Option<&RelPath> {
    put.moved_from.as_ref().filter(|from| **from != put.path)
}
