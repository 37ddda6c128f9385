//! Carries the versions that a move left behind to the new path (docs/internals/moves.md).
//!
//! While one device renames a file or directory, another may edit the file or add one to the directory. The fold keeps such a
//! version at the old path. It is moved by an ordinary event, so devices of earlier releases get the same result. The device
//! that made the move publishes this event, or the one that has locked the file; if neither does, the version's author.
//!
//! A path that may hold such a version has a stored need, so the next start checks it again.

pub(in crate::engine) mod carry;
mod deletions;
mod route;

use std::collections::{BTreeMap, BTreeSet};

use self::route::Target;
use super::Local;
use super::joiner::has_inode_elsewhere;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::io::Observed;
use crate::engine::merge::draft::Draft;
use crate::engine::merge::{IMPLIED_DIR, Merge};
use crate::engine::replica::Replica;
use crate::fold::PathState;
use crate::ids::Dot;
use crate::ledger::{Item, LogState, Put, PutFlags, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Installed, Node};

/// The maximum number of entries in [`Followers::moved`].
const MAX_NOTED: usize = 4_096;

/// Paths at which a move may have left versions behind.
#[derive(Debug, Default)]
pub(in crate::engine) struct Followers {
    /// The newest item of this device that moved a file.
    newest_move: Option<Dot>,
    /// The number of the event with a directory move that this device is writing.
    pub(super) drafted_move: Option<u64>,
    /// The events that were not installed in a renamed directory when the rename was complete, by old path. While it waits for
    /// a lease, they may be installed in a new directory of that name.
    pub(super) uninstalled: BTreeMap<RelPath, BTreeSet<Dot>>,
    /// Paths to check once they need nothing else.
    unchecked: BTreeSet<RelPath>,
    /// Paths with concurrent deletions, one of which may be a move.
    deleted: BTreeSet<RelPath>,
    /// Paths with a version to carry, and since when.
    pub(in crate::engine) ready: BTreeMap<RelPath, BootInstant>,
    /// Paths with a version that waits for a local change at either end, with its new path.
    deferred: BTreeMap<RelPath, RelPath>,
    /// Paths with a version that a lock keeps in place, with the reason to report.
    blocked: BTreeMap<RelPath, String>,
    /// The [`Merge::rights_version`] at which `blocked` was last checked.
    checked_at: u64,
    /// The earliest time for the next attempt to carry.
    pub(in crate::engine) not_before: BootInstant,
    /// Whether anything was moved since the locks were last checked.
    pub(in crate::engine) has_moved: bool,
    /// The targets of moves that this device recorded only at the new path.
    pub(in crate::engine) moved: BTreeMap<RelPath, Target>,
}

impl Followers {
    /// Returns whether no version is left to carry, except those that status names as blocked.
    pub(super) fn is_idle(&self) -> bool {
        self.ready.is_empty() && self.deferred.is_empty()
    }

    /// Returns whether a version is ready to be carried.
    fn is_any_ready(&self) -> bool {
        !self.ready.is_empty()
    }
}

impl Local {
    /// Returns the moves that are incomplete because of a lock, with the reasons.
    pub(in crate::engine) fn stuck_moves(&self) -> impl Iterator<Item = (RelPath, String)> {
        let stuck = self.renames.held().chain(&self.followers.blocked);
        stuck.map(|(path, reason)| (path.clone(), reason.clone()))
    }

    /// Returns why the move of a path is incomplete.
    pub(in crate::engine::folder) fn why_not_moved(&self, path: &RelPath) -> Option<&String> {
        self.renames
            .why_held(path)
            .or_else(|| self.followers.blocked.get(path))
    }

    /// Returns whether an unpublished change keeps a version from being carried to its new path.
    fn defers_carry(&self, path: &RelPath, to: &RelPath) -> bool {
        // A held deletion is not known to be the user's intention yet.
        self.is_waiting(path) || self.renames.covers(path) || self.guard.covers(path) || self.guard.covers(to)
    }

    /// Notes whether a start or the end of a pause has left changes to publish in directories that were moved.
    pub(in crate::engine::folder) fn find_late_changes(&mut self) {
        self.has_late_changes = self.queue.keys().any(|path| self.dir_moves.covers(path));
    }

    /// Returns whether anything was moved since the last call.
    pub(in crate::engine) fn take_has_moved(&mut self) -> bool {
        std::mem::take(&mut self.followers.has_moved)
    }
}

impl Folder {
    /// Returns whether installs wait for late changes to be published. Once a move is applied to the disk, nothing shows that
    /// these were made before it.
    pub(in crate::engine) fn waits_for_late_changes(&mut self) -> bool {
        self.local.has_late_changes = self.local.has_late_changes && self.has_publishable();
        self.local.has_late_changes
    }

    /// Notes edits of files by an author who had not received this device's newest rename. The author's log already ends with the
    /// event.
    pub(in crate::engine) fn note_edits(&mut self, event: &VerifiedEvent, log: &LogState, replica: &Replica) {
        let followers = &mut self.local.followers;
        if event.header.author == replica.me {
            for (item, number) in event.body.items.iter().zip(0..) {
                let place = Dot {
                    device: log.name,
                    seq: event.header.seq,
                    item: number,
                };
                if let Item::Put(put) = item
                    && let Some(from) = came_from(put)
                {
                    let target = Target {
                        path: put.path.clone(),
                        put: place,
                        node: put.entry.node.clone(),
                    };
                    if followers.moved.len() >= MAX_NOTED {
                        followers.moved.clear();
                    }
                    followers.moved.insert(from.clone(), target);
                    followers.newest_move = Some(place);
                    followers.has_moved = true;
                }
            }
            return;
        }
        let knows = |at: Dot| log.has_seen(at.device, at.seq);
        if followers.newest_move.is_none_or(knows) {
            return;
        }
        for item in &event.body.items {
            if let Item::Put(put) = item
                && matches!(put.entry.node, Node::File { .. })
                && !put.base.is_empty()
                && !put.flags.metadata
                && put.moved_from.is_none()
            {
                followers.unchecked.insert(put.path.clone());
            }
        }
    }

    /// Notes a path that has an entry after an item was applied, if a move may have left it behind.
    pub(in crate::engine) fn note_edit(
        &mut self,
        log: &LogState,
        item: &Item,
        path: &RelPath,
        state: &PathState,
        store: Store<'_>,
    ) {
        if matches!(item, Item::Del { .. }) {
            self.note_deletion(path, state);
        }
        // A deletion under another device's lock has no effect, so it is not among the heads.
        let is_move = matches!(item, Item::Del { moved_to, .. } if moved_to.is_some());
        let was_deleted = is_move || state.heads.iter().any(|head| head.entry.is_none());
        let is_there = state.standing().any(|version| version.entry.is_some());
        // An edit that was published late is based on the moved file, although its author has received the move.
        let moves = &self.local.dir_moves;
        let is_contested = state.standing().count() > 1;
        if is_there && (was_deleted || is_contested || moves.may_apply(path, log, store)) {
            self.local.followers.unchecked.insert(path.clone());
        }
    }

    /// Records the directory moves of an applied event, and checks everything that remains at their old paths.
    pub(in crate::engine) fn apply_dir_moves(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        self.queue_dir_renames(event, log, merge, cx);
        let followers = &mut self.local.followers;
        let is_drafted = event.header.author == merge.replica.me
            && followers.drafted_move.take() == Some(event.header.seq);
        let drafted = is_drafted.then_some(&mut followers.uninstalled);
        for from in self
            .local
            .dir_moves
            .record(event, log, drafted, &merge.replica, cx)
        {
            self.local.followers.has_moved = true;
            for path in cx.store().live_within(&from) {
                // Most of what remains of a large move is in its next events.
                let is_left_behind = if event.header.author == merge.replica.me {
                    !self.local.is_waiting(&path)
                } else {
                    let state = cx.store().path_state(&path).unwrap_or_default();
                    state
                        .standing()
                        .any(|version| !log.has_seen(version.dot.device, version.dot.seq))
                };
                if !is_left_behind && merge.open_fences(&path, cx.store()).is_empty() {
                    continue;
                }
                self.local.followers.unchecked.insert(path.clone());
                self.look_after_edit(&path, !self.work.needs(&path), merge, cx);
            }
        }
    }

    /// Publishes the directories at or above a new entry that reuse the old path of a moved one. Without a version of their
    /// own, their entries would follow the move.
    pub(super) fn publish_reused_dirs(
        &self,
        path: &RelPath,
        after: &Observed,
        draft: &mut Draft,
        merge: &Merge,
        store: Store<'_>,
    ) {
        let is_joining = self.state.is_joining();
        let mut dirs = self.local.dir_moves.vacated(path, store);
        dirs.extend(
            draft
                .dir_moves
                .iter()
                .map(|moved| &moved.from)
                .find(|from| *from == path)
                .cloned(),
        );
        for dir in dirs {
            let row = store.installed(&dir);
            let is_new = if dir == *path {
                // If the directory is not implied by its entries, it is published like any other.
                let is_implied = merge.want(path, store).is_some_and(|want| want.dot.is_none());
                is_implied
                    && after.entry.node.is_dir()
                    && row.is_none_or(|row| {
                        row.is_set_aside() || ![0, after.fingerprint.ino].contains(&row.fingerprint.ino)
                    })
            } else {
                !self.local.is_waiting(&dir)
                    && if is_joining {
                        has_inode_elsewhere(path, after, store)
                            || (!store.has_history(path) && !self.is_old_copy_of_moved(&dir, store))
                    } else {
                        row.is_none()
                    }
            };
            if is_new
                && !draft.is_full()
                && merge.replica.may_write(&dir)
                && draft.written.insert(dir.clone())
            {
                let entry = match store.installed(&dir).filter(|row| row.entry.node.is_dir()) {
                    _ if dir == *path => after.entry.clone(),
                    row => row.map_or(IMPLIED_DIR, |row| row.entry),
                };
                draft.add(Item::Put(Put {
                    path: dir,
                    entry,
                    base: Vec::new(),
                    flags: PutFlags::default(),
                    moved_from: None,
                }));
            }
        }
    }

    /// Checks the paths again from which this device's event moved files: their deletion may have been published before.
    pub(in crate::engine) fn look_behind_moves(
        &mut self,
        event: &VerifiedEvent,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        if event.header.author != merge.replica.me {
            return;
        }
        for item in &event.body.items {
            if let Item::Put(put) = item
                && let Some(from) = came_from(put)
                && cx.store().is_live(from)
            {
                self.local.followers.unchecked.insert(from.clone());
                self.update_need(from, merge, cx);
            }
        }
    }

    /// Restores the state after a start: any event of this device may have moved a file, and any path with an unfinished need may
    /// hold an edit.
    pub(in crate::engine::folder) fn recover_edits(&mut self, paths: &[RelPath], replica: &Replica) {
        let own = replica.own_log();
        self.local.followers.newest_move = own.size().checked_sub(1).map(|seq| Dot {
            device: own.name,
            seq,
            item: 0,
        });
        self.local.followers.unchecked.extend(paths.iter().cloned());
        self.local.followers.has_moved = true;
    }

    /// Returns the deletions at a path by devices that moved a file from there to the same path as this device's user did: a file
    /// that the user puts in its place is a different file, and no edit of it.
    pub(super) fn moves_shared(
        &self,
        have: Option<&Installed>,
        after: &Observed,
        state: &PathState,
        store: Store<'_>,
    ) -> Vec<Dot> {
        let Some(have) = have.filter(|have| have.fingerprint.ino != after.fingerprint.ino) else {
            return Vec::new();
        };
        let is_there = |to: &RelPath| {
            let installed = store.installed(to).map(|there| there.fingerprint.ino);
            let seen = self.local.seen_at(to).map(|there| there.fingerprint.ino);
            seen.or(installed) == Some(have.fingerprint.ino)
        };
        let deletions = state.heads.iter().filter(|head| head.entry.is_none());
        let is_shared = |dot: &Dot| {
            let item = store.item_at(*dot);
            matches!(item, Some(Item::Del { moved_to: Some(to), .. }) if is_there(&to))
        };
        deletions.map(|head| head.dot).filter(is_shared).collect()
    }
}

/// Returns the previous path of a file; a conflict copy that became the file has none.
fn came_from(put: &Put) -> Option<&RelPath> {
    put.moved_from.as_ref().filter(|from| **from != put.path)
}
