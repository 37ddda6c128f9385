//! Turns changes on disk into events.
//!
//! Changes wait in a queue, one for each path, until this device's last event is durable and 50 ms old; then as many as fit
//! become one event. A change is interpreted at that moment, against what is recorded as installed, so a report that is outdated
//! by then has no effect. Both ends of a rename go into one event (`moves`).

mod behind;
mod claim;
mod dates;
mod draft;
mod follow;
mod gone;
mod guard;
mod hidden;
mod joiner;
mod local_only;
mod mass;
mod meaning;
mod moves;
mod overriding;
mod reject;
mod renames;
mod replaced;
mod screen;
mod vanished;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::dates::Dates;
pub(super) use self::draft::Draft;
use self::follow::Followers;
pub(super) use self::follow::{DirMoves, is_trash};
use self::gone::MAX_RECORDED;
pub(super) use self::guard::DELETIONS_HELD;
use self::guard::Guard;
pub(super) use self::joiner::JOIN_COUNTS;
pub use self::local_only::LOCAL_ONLY;
pub(super) use self::mass::MassChanges;
pub use self::mass::{MassCounts, RestoreFailure, RestoreOutcome, RestoreReport};
use self::moves::Moves;
pub use self::overriding::{OverrideOutcome, OverrideReport};
use self::renames::Renames;
pub(super) use self::screen::Suspects;
use self::vanished::Vanished;
use super::times::Times;
use super::{
    BatchNo, Context, Folder, JoinCounts, LocalChange, Notification, Observed, Output, Parts, Phase,
};
use crate::ledger::{EventKind, Item, Put};
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Entry, Fingerprint, Installed, Node};

/// The minimum time between two events of this device: at most 20 per second.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(50);

/// Local changes that are not published yet.
#[derive(Debug, Default)]
pub(super) struct Local {
    queue: BTreeMap<RelPath, Change>,
    /// The minutes by which local time is ahead of UTC.
    pub(super) utc_offset: i16,
    moves: Moves,
    pub(super) renames: Renames,
    pub(super) dir_moves: DirMoves,
    vanished: Vanished,
    dates: Dates,
    /// Files of unknown origin, until the scan is over or the user has chosen.
    held: BTreeMap<RelPath, Observed>,
    /// Whether files that were `held` may still be waiting to be published.
    releasing: bool,
    /// Those of them at whose paths an install is in progress.
    behind_installs: BTreeMap<RelPath, Change>,
    guard: Guard,
    /// Paths with an installed entry, and when the engine learned that the store contains it: a scanner that looked earlier may
    /// not have found it there.
    recorded: Times<MAX_RECORDED>,
    /// The joiner's files, counted by kind; those that differ are in `held`.
    counts: JoinCounts,
    published_at: Option<BootInstant>,
    published_in: BatchNo,
    /// All batches up to this one are durable.
    persisted: BatchNo,
    /// Files that this device may not publish, at paths where the group has nothing.
    refused: BTreeMap<RelPath, Fingerprint>,
    /// Those of them that the next full scan has yet to report.
    unconfirmed: BTreeSet<RelPath>,
    /// New files that a program is still writing.
    pub(super) unfinished: BTreeSet<RelPath>,
    followers: Followers,
}

#[derive(Debug, Clone)]
pub(super) struct Change {
    after: Option<Observed>,
    /// When the scanner looked; `None` if the change was held back, and nothing was installed in the meantime.
    seen_at: Option<BootInstant>,
    import: bool,
    /// Whether nothing changed on disk, and the installed entry is to be published again (`claim`).
    claims: bool,
}

impl Local {
    /// Creates the queue. `delete_guard` is as in [`EngineConfig`](super::EngineConfig), `held` is true if deletions of an
    /// earlier run still wait for an answer, and `counts` is the stored [`JOIN_COUNTS`] of that run.
    pub(super) fn new(delete_guard: Option<usize>, held: bool, counts: Option<&Vec<u8>>) -> Self {
        Self {
            counts: counts.map(|bytes| joiner::read_counts(bytes)).unwrap_or_default(),
            guard: Guard::new(delete_guard, held),
            ..Self::default()
        }
    }

    pub(super) fn with_dir_moves(self, dir_moves: DirMoves) -> Self {
        Self { dir_moves, ..self }
    }

    pub(super) fn queue_len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        let waits =
            !self.behind_installs.is_empty() || !self.moves.is_empty() || self.followers.is_any_ready();
        self.queue.is_empty()
            && !waits
            && self.renames.is_empty()
            && self.guard.is_empty()
            && self.dates.is_empty()
    }

    pub(super) fn held(&self) -> usize {
        self.held.len()
    }

    pub(super) fn holds(&self, path: &RelPath) -> bool {
        self.held.contains_key(path)
    }

    /// Returns whether a change at a path waits to be published.
    pub(super) fn is_waiting(&self, path: &RelPath) -> bool {
        self.report(path).is_some()
    }

    /// Returns whether a change at a path that a resource covers waits to be published, not counting changes that wait for this
    /// very lock.
    pub(super) fn waits_in(&self, resource: &Resource, needs_it: impl Fn(&RelPath) -> bool) -> bool {
        let path = resource.path();
        let below = || super::below(&self.queue, path).any(|(other, _)| !needs_it(other));
        let behind = |other: &RelPath| resource.covers(other);
        (self.is_waiting(path) && !needs_it(path))
            || (resource.is_subtree()
                && (below() || !self.moves.is_empty() || !self.renames.parked.is_empty()))
            || self.behind_installs.keys().any(behind)
    }

    /// Returns the change that waits to be published at a path.
    pub(super) fn queued(&self, path: &RelPath) -> Option<&Change> {
        self.queue.get(path)
    }

    pub(super) fn queue(&self) -> impl Iterator<Item = (&RelPath, &Change)> {
        self.queue.iter()
    }

    /// Returns when to publish. `allows_publishing` returns whether a path may be published now; its second argument is true if a directory
    /// is there.
    pub(super) fn deadline(
        &self,
        may_publish: bool,
        allows_publishing: impl Fn(&RelPath, bool) -> bool,
    ) -> Option<(BootInstant, &'static str)> {
        let mut queue = self.queue.iter();
        let mut goes = || queue.any(|(path, change)| allows_publishing(path, change.is_dir()));
        let publish = (may_publish && goes()).then(|| self.next_at());
        let publish = publish.map(|at| (at, "publish local changes"));
        let moved = self.moves.deadline();
        let moved = moved.map(|at| (at, "publish files without what they were moved from"));
        let renamed = self.renames.deadline.map(|at| (at, "publish renames"));
        publish.into_iter().chain(moved).chain(renamed).min()
    }

    /// Returns whether a change waits for a program to finish a file: at its path, or above or below it where a file and a
    /// directory replaced each other.
    pub(super) fn is_unfinished(&self, path: &RelPath, is_dir: bool) -> bool {
        if self.unfinished.is_empty() {
            return false;
        }
        let is_it = |path: &RelPath| self.unfinished.contains(path);
        let next = || self.unfinished.range(super::first_below(path)?..).next();
        let is_below = || next().is_some_and(|other| other.is_below(path));
        is_it(path) || path.ancestors().any(|dir| is_it(&dir)) || (!is_dir && is_below())
    }

    pub(super) fn next_at(&self) -> BootInstant {
        self.published_at
            .map_or(BootInstant::default(), |at| at.after(PUBLISH_INTERVAL))
    }

    /// Drops all changes that wait to be published or for the end of a scan; a new scan finds them again.
    pub(super) fn forget_seen(&mut self) {
        self.queue.clear();
        self.moves = Moves::default();
        self.renames = Renames::default();
        self.dates = Dates::default();
        self.guard.forget_seen();
    }

    pub(super) fn clear(&mut self) {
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
    pub(super) const fn after(&self) -> Option<&Observed> {
        self.after.as_ref()
    }

    /// Returns whether a directory is there now.
    fn is_dir(&self) -> bool {
        let after = self.after.as_ref();
        after.is_some_and(|after| matches!(after.entry.node, Node::Dir))
    }

    /// Returns whether this is an unchanged file that a joiner brought.
    pub(super) const fn is_import(&self) -> bool {
        self.import
    }
}

/// Returns the entry found at a path, with the installed mode and time wherever these have not changed on disk since the install:
/// the file system may be unable to store them exactly, and the scanner may have looked before it could know of the install.
pub(super) fn entry_over(have: &Installed, after: &Observed) -> Entry {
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

impl Context<'_> {
    fn keep_manifest(&mut self, after: &Observed) {
        if let Some(manifest) = &after.manifest {
            self.pending.add_manifest(manifest.clone());
        }
    }
}

impl Folder {
    /// Handles changes that the scanner found.
    pub(super) fn local_changes(&mut self, changes: Vec<LocalChange>, cx: &mut Context<'_>) {
        if !self.takes_changes() || self.defer_scan() {
            // The scan that follows finds them again.
            return;
        }
        self.ignoring.find_renamed_anchors(&changes, cx);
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

    /// Returns whether reports of the scanner are processed now, rather than left to the scan that follows.
    pub(super) const fn takes_changes(&self) -> bool {
        !matches!(self.phase, Phase::NoGroup | Phase::CatchingUp | Phase::Removed)
    }

    /// Returns whether this device's last event is durable.
    pub(super) fn may_publish(&self) -> bool {
        self.local.published_in <= self.local.persisted
    }

    /// Removes from the queue the changes that wait for a lock, or for a program to finish a file; returns them.
    fn take_blocked(&mut self) -> BTreeMap<RelPath, Change> {
        if self.leasing.is_idle() && self.local.unfinished.is_empty() {
            return BTreeMap::new();
        }
        let mut queue = std::mem::take(&mut self.local.queue);
        let blocks = |path: &RelPath, change: &mut Change| {
            self.leasing.blocks(path, change.is_dir()) || self.local.is_unfinished(path, change.is_dir())
        };
        let blocked = queue.extract_if(.., blocks).collect();
        self.local.queue = queue;
        blocked
    }
}

impl Parts {
    /// Publishes waiting changes as an event, if one is due.
    pub(super) fn publish_local(&mut self, cx: &mut Context<'_>) {
        self.folder.local.vanished.expire(cx.now.boot);
        self.folder.detect_renames(&self.merge, cx);
        self.release_renames(cx);
        self.folder.local.give_up_waiting(cx.now.boot);
        self.folder.release_behind_installs(cx);
        self.folder.release_dates();
        if self.folder.rests()
            || self.folder.phase == Phase::Removed
            || self.folder.local.queue.is_empty()
            || !self.folder.may_publish()
            || cx.now.boot < self.folder.local.next_at()
        {
            return;
        }
        let mut draft = Draft {
            seq: self.merge.replica.own_log().size(),
            wall_ms: cx.now.wall_ms,
            ..Draft::default()
        };
        let mut outdated = Vec::new();
        let counts = self.folder.local.counts;
        self.folder.find_moves(&mut draft, cx.store());
        let (recorded, mut locked) = self.record_leases(&mut draft, cx.now, cx.store());
        let lapsed = self.ask_leases(&draft, cx);
        lapsed.into_iter().for_each(|item| draft.add(item));
        let mut blocked = self.folder.take_blocked();
        while !draft.is_full() {
            // The changes that a lock was granted for belong in the event that records the lock.
            let next = locked
                .pop_first()
                .and_then(|path| self.folder.local.queue.remove_entry(&path));
            let Some((path, change)) = next.or_else(|| self.folder.local.queue.pop_first()) else {
                break;
            };
            self.folder.leasing.published(&path, cx.now.boot);
            let other = self.folder.local.other_end(&path, &change, &mut draft);
            for (path, change) in std::iter::once((path, change)).chain(other) {
                if self.folder.work.is_busy(&path) && change.import {
                    // A rescan would report the file as an edit.
                    self.folder.local.behind_installs.insert(path, change);
                } else if self.folder.work.is_busy(&path) {
                    self.folder.work.rescan_after(path);
                } else if self.folder.is_outdated(&path, &change, cx.store()) {
                    outdated.push(path);
                } else if !change.claims
                    && self
                        .folder
                        .needs_lock_first(&path, &change, &self.merge, cx.store())
                {
                    self.folder.leasing.bar(&path);
                    blocked.insert(path, change);
                } else if change.claims {
                    self.folder.claim(path, &mut draft, &self.merge, cx);
                } else {
                    self.folder.local.renames.annotate(&path, &mut draft);
                    self.folder.take_change(path, change, &mut draft, &self.merge, cx);
                }
            }
        }
        for (path, change) in blocked {
            self.folder.local.queue.entry(path).or_insert(change);
        }
        draft.finish();
        let adopted = std::mem::take(&mut draft.adopted);
        let copies = std::mem::take(&mut draft.moved_copies);
        if !draft.items.is_empty() {
            self.publish_draft(draft, cx);
        }
        self.publish_moved_copies(copies, cx);
        for lock in recorded {
            self.holding.manager.recorded(lock, cx.now.boot);
        }
        for path in adopted {
            self.folder.update_need(&path, &self.merge, cx);
        }
        if counts != self.folder.local.counts {
            self.folder.keep_join_counts(cx);
        }
        self.note_released(cx);
        if !outdated.is_empty() {
            cx.emit_now(Output::Rescan(outdated));
        }
    }

    fn publish_draft(&mut self, mut draft: Draft, cx: &mut Context<'_>) {
        draft.sign(&self.joining.name, self.folder.local.utc_offset);
        for item in &draft.items {
            if let Item::Put(Put { path, .. }) | Item::Del { path, .. } = item {
                let removed = matches!(item, Item::Del { .. });
                cx.notify(Notification::PathPublished {
                    path: path.clone(),
                    removed,
                });
            }
        }
        self.publish_annotated(EventKind::Work, draft.items, draft.annotations, cx);
        self.folder.local.published_at = Some(cx.now.boot);
        self.folder.local.published_in = cx.pending.open();
    }
}
