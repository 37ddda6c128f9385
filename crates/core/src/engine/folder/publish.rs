//! Turns changes on disk into events.
//!
//! Changes wait in a queue, one for each path, until this device's last event is durable and 50 ms old; then as many as fit
//! become one event. A change is interpreted at that moment, against what is recorded as installed, so a report that is outdated
//! by then has no effect. Both ends of a rename go into one event (`moves`).

mod behind;
mod blocked;
mod claim;
mod dates;
pub(in crate::engine) mod follow;
pub(in crate::engine) mod gap;
mod gone;
pub(super) mod guard;
mod hidden;
pub(super) mod joiner;
pub(in crate::engine) mod local_only;
pub(in crate::engine) mod mass;
mod meaning;
mod moves;
pub(in crate::engine) mod overriding;
mod recheck;
mod reject;
pub(in crate::engine) mod renames;
pub(super) mod screen;
mod vanished;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::dates::Dates;
use self::follow::Followers;
use self::gone::MAX_RECORDED;
use self::guard::Guard;
use self::joiner::read_counts;
use self::moves::Moves;
use self::recheck::Recheck;
use self::renames::Renames;
use self::vanished::Vanished;
use super::Folder;
use super::births::Births;
use crate::engine::context::Context;
use crate::engine::context::path_map::{any_below, below};
use crate::engine::context::times::Times;
use crate::engine::io::{BatchNo, JoinCounts, LocalChange, Observed};
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::engine::replica::dir_moves::DirMoves;
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Entry, Fingerprint, Installed, Node};

/// The minimum time between two events of this device: at most 20 per second.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(50);

/// Local changes that are not published yet.
#[derive(Debug, Default)]
pub(in crate::engine) struct Local {
    pub(in crate::engine) queue: BTreeMap<RelPath, Change>,
    /// The minutes by which local time is ahead of UTC.
    pub(in crate::engine) utc_offset: i16,
    moves: Moves,
    pub(in crate::engine) renames: Renames,
    pub(in crate::engine) recheck: Recheck,
    pub(super) dir_moves: DirMoves,
    pub(in crate::engine) vanished: Vanished,
    pub(super) births: Births,
    dates: Dates,
    /// Files of unknown origin, until the scan is over or the user has chosen.
    pub(in crate::engine) held: BTreeMap<RelPath, Observed>,
    /// Whether files that were `held` may still be waiting to be published.
    pub(in crate::engine) releasing: bool,
    /// Those of them at whose paths an install is in progress.
    behind_installs: BTreeMap<RelPath, Change>,
    guard: Guard,
    /// Paths with an installed entry, and when the engine learned that the store contains it: a scanner that looked earlier may
    /// not have found it there.
    recorded: Times<MAX_RECORDED>,
    /// The joiner's files, counted by kind; those that differ are in `held`.
    pub(in crate::engine) counts: JoinCounts,
    pub(in crate::engine) published_at: Option<BootInstant>,
    /// The earliest time of the next event.
    pub(super) delayed_until: BootInstant,
    pub(in crate::engine) published_in: BatchNo,
    /// All batches up to this one are durable.
    persisted: BatchNo,
    /// Files that this device may not publish, at paths where the group has nothing.
    pub(in crate::engine) refused: BTreeMap<RelPath, Fingerprint>,
    /// Those of them that the next full scan has yet to report.
    unconfirmed: BTreeSet<RelPath>,
    /// New files that a program is still writing.
    pub(in crate::engine) unfinished: BTreeSet<RelPath>,
    pub(in crate::engine) followers: Followers,
    /// Whether the queue has changes in moved directories that were made while the daemon was stopped or paused.
    has_late_changes: bool,
}

#[derive(Debug, Clone)]
pub(in crate::engine) struct Change {
    pub(in crate::engine) after: Option<Observed>,
    /// When the scanner looked; `None` if the change was held back, and nothing was installed in the meantime.
    pub(in crate::engine) seen_at: Option<BootInstant>,
    pub(in crate::engine) import: bool,
    /// Whether nothing changed on disk, and the installed entry is to be published again (`claim`).
    pub(in crate::engine) claims: bool,
}

impl Local {
    /// Creates the queue. `delete_guard` is as in [`EngineConfig`](crate::engine::EngineConfig), `held` is true if deletions of an
    /// earlier run still wait for an answer, and `counts` is the stored `JOIN_COUNTS` of that run.
    pub(in crate::engine) fn new(delete_guard: Option<usize>, held: bool, counts: Option<&Vec<u8>>) -> Self {
        Self {
            counts: counts.map(|bytes| read_counts(bytes)).unwrap_or_default(),
            guard: Guard::new(delete_guard, held),
            ..Self::default()
        }
    }

    /// Restores what is stored about moves and a gap.
    pub(super) fn with_stored(mut self, settings: &BTreeMap<String, Vec<u8>>) -> Self {
        self.guard.recover_gap(settings);
        Self {
            dir_moves: DirMoves::recover(settings),
            births: Births::recover(settings),
            ..self
        }
    }

    pub(in crate::engine) fn queue_len(&self) -> usize {
        self.queue.len()
    }

    pub(in crate::engine) fn is_empty(&self) -> bool {
        let waits = !self.behind_installs.is_empty() || !self.moves.is_empty() || !self.followers.is_idle();
        self.queue.is_empty()
            && !waits
            && self.renames.is_empty()
            && self.guard.is_empty()
            && self.dates.is_empty()
    }

    pub(in crate::engine) fn held(&self) -> usize {
        self.held.len()
    }

    pub(in crate::engine) fn holds(&self, path: &RelPath) -> bool {
        self.held.contains_key(path)
    }

    /// Returns whether a change at a path waits to be published.
    pub(super) fn is_waiting(&self, path: &RelPath) -> bool {
        self.report(path).is_some()
    }

    /// Returns whether a change at a path that a resource covers waits to be published, not counting changes that wait for this
    /// very lock.
    pub(in crate::engine) fn waits_in(
        &self,
        resource: &Resource,
        needs_it: impl Fn(&RelPath) -> bool,
    ) -> bool {
        let path = resource.path();
        let below = || below(&self.queue, path).any(|(other, _)| !needs_it(other));
        let behind = |other: &RelPath| resource.covers(other);
        (self.is_waiting(path) && !needs_it(path))
            || (resource.is_subtree()
                && (below() || !self.moves.is_empty() || !self.renames.parked.is_empty()))
            || self.behind_installs.keys().any(behind)
    }

    /// Returns the change that waits to be published at a path.
    pub(in crate::engine) fn queued(&self, path: &RelPath) -> Option<&Change> {
        self.queue.get(path)
    }

    pub(in crate::engine) fn queue(&self) -> impl Iterator<Item = (&RelPath, &Change)> {
        self.queue.iter()
    }

    /// Returns when to publish. `is_ready`: whether a queued change can be published.
    pub(in crate::engine) fn deadline(&self, is_ready: bool) -> Option<(BootInstant, &'static str)> {
        let publish = is_ready.then(|| self.next_at());
        let publish = publish.map(|at| (at, "publish local changes"));
        let moved = self.moves.deadline();
        let moved = moved.map(|at| (at, "publish files without what they were moved from"));
        let renamed = self.renames.deadline.map(|at| (at, "publish renames"));
        publish.into_iter().chain(moved).chain(renamed).min()
    }

    /// Returns whether a change waits for a program to finish a file: at its path, or above or below it where a file and a
    /// directory replaced each other.
    pub(in crate::engine) fn is_unfinished(&self, path: &RelPath, is_dir: bool) -> bool {
        if self.unfinished.is_empty() {
            return false;
        }
        let is_it = |path: &RelPath| self.unfinished.contains(path);
        is_it(path)
            || path.ancestors().any(|dir| is_it(&dir))
            || (!is_dir && any_below(&self.unfinished, path))
    }

    pub(in crate::engine) fn next_at(&self) -> BootInstant {
        self.published_at
            .map_or(BootInstant::default(), |at| at.after(PUBLISH_INTERVAL))
            .max(self.delayed_until)
    }

    /// Delays the next event, unless it was delayed before.
    fn delay(&mut self, until: BootInstant) {
        if self.published_at.unwrap_or_default() >= self.delayed_until {
            self.delayed_until = until;
        }
    }

    /// Drops all changes that wait to be published or for the end of a scan; a new scan finds them again.
    pub(in crate::engine) fn forget_seen(&mut self) {
        self.queue.clear();
        self.moves = Moves::default();
        self.renames = Renames::default();
        self.dates = Dates::default();
        self.guard.forget_seen();
    }

    pub(in crate::engine) fn clear(&mut self) {
        let mut guard = std::mem::take(&mut self.guard);
        guard.clear();
        *self = Self {
            guard,
            // Programs go on writing these files whatever the group is.
            unfinished: std::mem::take(&mut self.unfinished),
            ..Self::default()
        };
    }
}

impl Change {
    /// Returns what the scanner found; `None` if the path is empty.
    pub(in crate::engine) const fn after(&self) -> Option<&Observed> {
        self.after.as_ref()
    }

    /// Returns whether a directory is there now.
    pub(in crate::engine) fn is_dir(&self) -> bool {
        let after = self.after.as_ref();
        after.is_some_and(|after| matches!(after.entry.node, Node::Dir))
    }

    /// Returns whether this is an unchanged file that a joiner brought.
    pub(in crate::engine) const fn is_import(&self) -> bool {
        self.import
    }
}

/// Returns the entry found at a path, with the installed mode and time wherever these have not changed on disk since the install:
/// the file system may be unable to store them exactly, and the scanner may have looked before it could know of the install.
pub(in crate::engine) fn entry_over(have: &Installed, after: &Observed) -> Entry {
    let mut entry = after.entry.clone();
    if std::mem::discriminant(&entry.node) == std::mem::discriminant(&have.entry.node) {
        if after.fingerprint.mode == have.fingerprint.mode {
            entry.mode = have.entry.mode;
        }
        let is_same_time = match entry.node {
            // The scanner reports the date of a directory only if it has changed.
            Node::Dir => {
                // A new inode alone may be the result of a remount.
                let is_other = after.fingerprint.ino != have.fingerprint.ino && entry.mode != have.entry.mode;
                entry.mtime_ns == 0 && !is_other
            }
            Node::File { .. } | Node::Link { .. } => after.fingerprint.mtime_ns == have.fingerprint.mtime_ns,
        };
        if is_same_time {
            entry.mtime_ns = have.entry.mtime_ns;
        }
    }
    entry
}

impl Folder {
    /// Handles changes that the scanner found.
    pub(super) fn local_changes(&mut self, mut changes: Vec<LocalChange>, cx: &mut Context<'_>) {
        if !self.state.takes_changes() || self.ignoring.defer_scan(&self.state) {
            // The scan that follows finds them again.
            return;
        }
        self.local.births.take_from(&mut changes);
        changes.retain(|change| !self.ignoring.withholds(change, cx));
        for change in changes {
            if self.local.check_local_only(&change) {
                self.work.retry_given_up();
            }
            let LocalChange {
                path,
                seen_at,
                after,
                found_by,
            } = change;
            // A joiner's file that waits to be published is still one when it is reported again.
            let import = self.local.queue.get(&path).is_some_and(|waiting| waiting.import);
            let seen_at = Some(seen_at);
            let change = Change {
                after,
                seen_at,
                import,
                claims: false,
            };
            if change.is_date() {
                self.keep_date(path, change, found_by, cx.store());
                continue;
            }
            let Some(change) = self.guarded(&path, change, found_by, cx.store()) else {
                continue;
            };
            self.look_below(&path, &change, cx.now.boot, cx);
            let from = self.moved_from(&path, &change, cx.store());
            self.local.add(path, change, from, cx.now.boot);
        }
    }

    /// Returns whether this device's last event is durable.
    pub(in crate::engine) fn may_publish(&self) -> bool {
        self.local.published_in <= self.local.persisted
    }

    /// Moves waiting changes into a draft until it is full, those in `locked` first. Returns the paths whose reports are outdated.
    pub(in crate::engine) fn fill_draft(
        &mut self,
        draft: &mut Draft,
        mut locked: BTreeSet<RelPath>,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> Vec<RelPath> {
        let mut outdated = Vec::new();
        let mut blocked = self.take_blocked();
        while !draft.is_full() {
            // The changes that a lock was granted for belong in the event that records the lock.
            let next = locked
                .pop_first()
                .and_then(|path| self.local.queue.remove_entry(&path));
            let Some((path, change)) = next.or_else(|| self.local.queue.pop_first()) else {
                break;
            };
            self.leasing.published(&path, cx.now.boot);
            let other = self.local.other_end(&path, &change, draft);
            for (path, change) in std::iter::once((path, change)).chain(other) {
                if self.work.is_busy(&path) && change.import {
                    // A rescan would report the file as an edit.
                    self.local.behind_installs.insert(path, change);
                } else if self.work.is_busy(&path) || self.may_be_made_by_install(&path, &change, cx.store())
                {
                    self.work.rescan_after(path);
                } else if self.is_outdated(&path, &change, cx.store()) {
                    outdated.push(path);
                } else if !change.claims && self.needs_lock_first(&path, &change, merge, cx.store()) {
                    self.leasing.bar(&path);
                    blocked.insert(path, change);
                } else if change.claims {
                    self.claim(path, draft, merge, cx);
                } else {
                    self.local.renames.annotate(&path, draft);
                    self.take_change(path, change, draft, merge, cx);
                }
            }
        }
        // A file that was moved over another one may wait for a lease; it must still be published as moved.
        for (from, row) in &draft.moved_rows {
            if draft.moved.get(from).is_some_and(|to| blocked.contains_key(to)) {
                self.local.vanished.insert(from, row);
            }
        }
        for (path, change) in blocked {
            self.local.queue.entry(path).or_insert(change);
        }
        draft.finish();
        // Without items there is no event, and the number goes to a later one.
        if !draft.items.is_empty() {
            self.local.dir_moves.note_late(&draft.unapplied, draft.seq);
            self.local.followers.drafted_move = (!draft.dir_moves.is_empty()).then_some(draft.seq);
        }
        outdated
    }
}
