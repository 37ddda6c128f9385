//! The mass-delete guard: a large number of unobserved deletions is published only after confirmation.
//!
//! Entries that a full scan finds missing vanished unobserved: the daemon was down, the watcher lost hints, or the folder is not
//! the same one any more, as after an unmount. Such deletions wait for the end of the scan. Those that are renames are published,
//! since the same entry was found elsewhere. If the others are many, and more than half of the entries in the folder, they are
//! **held**: nothing is published for them, and nothing is installed at their paths, until the user answers or the files come
//! back; a report of the watcher ends no hold.
//! Once some are held, all deletions that scans find are held until the answer, however few they are by then. So
//! are all that the first scan after a [gap](super::gap) finds.
//!
//! A directory is held together with its entries: if its deletion were published while they are still wanted, it would be created
//! again.
//!
//! Confirming scans the folder once more and publishes only what is still missing then. Restoring forgets that the files were
//! installed here, so that they are wanted and fetched like any others.
//!
//! A crash loses the paths, which the first scan of the next run finds again; the fact that some were held is stored.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::gap::Gap;
use super::{Change, Local};
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{CommandError, FoundBy, Observed, Output, Reply};
use crate::engine::merge::Merge;
use crate::engine::replica::Replica;
use crate::fold::Version;
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};
use crate::tree::{Entry, Fingerprint, Installed, Node};

/// Setting: present while held deletions wait for an answer.
pub(in crate::engine::folder) const DELETIONS_HELD: &str = "deletions_held";
/// The maximum number of new entries of one scan that are considered as targets of renames; beyond it, renames are not
/// recognised, and count as deletions.
const MAX_ARRIVED: usize = 1 << 20;

/// Identifies a renamed entry: by its content or, where that is not distinctive, also by its inode.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    Node(Node),
    Inode(u64, Node),
}

impl Mark {
    fn of(entry: &Entry, fingerprint: &Fingerprint) -> Self {
        match &entry.node {
            Node::Dir | Node::Link { .. } | Node::File { size: 0, .. } => {
                Self::Inode(fingerprint.ino, entry.node.clone())
            }
            node @ Node::File { .. } => Self::Node(node.clone()),
        }
    }
}

/// The state of the guard. `found` and `held` contain installed paths only, so they are bounded by the size of the folder.
#[derive(Debug, Default)]
pub(super) struct Guard {
    /// The number of deletions that is always allowed; `None` allows all.
    limit: Option<usize>,
    /// Whether held deletions wait for an answer; durable.
    unanswered: bool,
    /// Durable.
    pub(super) gap: Option<Gap>,
    /// Paths that the current scan found missing, and when it looked.
    found: BTreeMap<RelPath, BootInstant>,
    /// The number of entries in the folder when the current scan sent its first report.
    before: Option<u64>,
    /// Entries that appeared since then.
    arrived: BTreeMap<RelPath, Mark>,
    held: BTreeSet<RelPath>,
    /// The held paths that the group has moved, by new path.
    moved: BTreeMap<RelPath, RelPath>,
    /// Held deletions at paths where an install may have written since: whether the entry is missing is not known yet.
    unsettled: BTreeSet<RelPath>,
    /// Held deletions that the user confirmed, until a scan has found them again.
    confirmed: BTreeSet<RelPath>,
    /// Files and links that replaced a directory whose entries are found missing or held.
    in_place: BTreeMap<RelPath, Change>,
}

impl Guard {
    pub(super) fn new(limit: Option<usize>, unanswered: bool) -> Self {
        Self {
            limit,
            unanswered: unanswered && limit.is_some(),
            ..Self::default()
        }
    }

    /// Restores the stored gap. Its question stays open even if the guard is disabled.
    pub(super) fn recover_gap(&mut self, settings: &BTreeMap<String, Vec<u8>>) {
        self.gap = Gap::recover(settings);
        self.unanswered |= self.gap.is_some() && settings.contains_key(DELETIONS_HELD);
    }

    /// Drops the reports of the current scan; held deletions stay held.
    pub(super) fn forget_seen(&mut self) {
        self.found.clear();
        self.before = None;
        self.arrived.clear();
        self.in_place.clear();
    }

    /// Drops everything that belongs to the group that was left.
    pub(super) fn clear(&mut self) {
        *self = Self::new(self.limit, false);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty() && self.held.is_empty() && self.confirmed.is_empty() && self.in_place.is_empty()
    }

    /// Returns whether a full scan has reported something and has not ended.
    pub(super) const fn is_scanning(&self) -> bool {
        self.before.is_some()
    }

    /// Returns whether the deletion of a path waits here.
    pub(super) fn covers(&self, path: &RelPath) -> bool {
        let waits = self.held.contains(path) || self.confirmed.contains(path);
        self.found.contains_key(path) || waits || self.unsettled.contains(path)
    }

    /// Removes a path that has an entry again, or whose deletion no longer waits.
    fn release(&mut self, path: &RelPath) {
        self.found.remove(path);
        self.held.remove(path);
        self.unsettled.remove(path);
        self.confirmed.remove(path);
        self.in_place.remove(path);
    }

    /// Returns whether the deletion of a path, or of something below it, waits here.
    pub(super) fn covers_at_or_below(&self, path: &RelPath) -> bool {
        self.covers(path) || self.covers_below(path)
    }

    /// Returns whether the deletion of something below a path waits here.
    fn covers_below(&self, dir: &RelPath) -> bool {
        let after = (Bound::Excluded(dir.clone()), Bound::Unbounded);
        let found = self.found.range(after.clone()).map(|(path, _)| path);
        is_any_below(found, dir)
            || is_any_below(self.held.range(after.clone()), dir)
            || is_any_below(self.confirmed.range(after), dir)
    }
}

/// Returns whether any of these paths, which are sorted and come after `dir`, is below it.
fn is_any_below<'a>(mut paths: impl Iterator<Item = &'a RelPath>, dir: &RelPath) -> bool {
    let (_, end) = dir.below_range();
    // Names like `dir!` sort between `dir` and its entries.
    let next = paths.find(|path| path.is_below(dir) || path.as_bytes() >= &end[..]);
    next.is_some_and(|path| path.is_below(dir))
}

impl Local {
    /// Returns whether a deletion at a path is held.
    pub(in crate::engine::folder) fn holds_deletion(&self, path: &RelPath) -> bool {
        self.guard.held.contains(path)
    }

    /// Returns the number of held deletions.
    pub(in crate::engine) fn deletions_held(&self) -> usize {
        self.guard.held.len()
    }

    /// Returns the paths whose deletions are held.
    pub(in crate::engine) const fn held_deletions(&self) -> &BTreeSet<RelPath> {
        &self.guard.held
    }
}

impl Folder {
    /// Retains a deletion that was not observed as it happened, and changes that depend on one; returns any other change.
    pub(super) fn guarded(
        &mut self,
        path: &RelPath,
        change: Change,
        found_by: FoundBy,
        store: Store<'_>,
    ) -> Option<Change> {
        if found_by == FoundBy::Scan {
            self.local.guard.before.get_or_insert(self.installed_count);
        }
        if self.local.guard.limit.is_none() && self.local.guard.gap.is_none() {
            return Some(change);
        }
        let Some(after) = &change.after else {
            // What went while it was ignored is never published as a deletion, so it needs no guarding.
            let row = store.installed(path);
            if row.as_ref().is_some_and(Installed::is_set_aside) {
                self.local.guard.release(path);
                return Some(change);
            }
            let change = self.guarded_deletion(path, change, found_by);
            if let (None, Some(row)) = (&change, row) {
                self.note_missing(path, &row);
            }
            return change;
        };
        self.local.guard.release(path);
        self.note_arrival(path, after, change.seen_at, store);
        let guard = &mut self.local.guard;
        if !after.entry.node.is_dir() && guard.covers_below(path) {
            guard.in_place.insert(path.clone(), change);
            return None;
        }
        Some(change)
    }

    fn guarded_deletion(&mut self, path: &RelPath, change: Change, found_by: FoundBy) -> Option<Change> {
        let local = &mut self.local;
        local.guard.arrived.remove(path);
        local.guard.in_place.remove(path);
        let seen = local.queue.get(path).is_some_and(|queued| queued.after.is_none());
        let target = local.moves.target(path);
        let is_first_scan = matches!(self.state.phase, Phase::Scanning { .. });
        // A hint at a directory also finds what was missing from it before. After a restart, only the end of the first scan
        // tells which paths those are.
        let guard = &local.guard;
        let was_missing =
            guard.held.contains(path) || (is_first_scan && (guard.gap.is_some() || guard.unanswered));
        let is_witnessed = (seen || found_by == FoundBy::Watcher) && !was_missing;
        if target.is_some() || is_witnessed {
            if let Some(target) = target {
                local.guard.arrived.remove(target);
            }
            local.guard.release(path);
            return Some(change);
        }
        // No deletion was observed while the daemon was down, however the first scan comes to look at the path.
        if found_by == FoundBy::Look && !is_first_scan && !local.guard.covers_at_or_below(path) {
            return Some(change);
        }
        local.withdraw(path);
        local
            .guard
            .found
            .insert(path.clone(), change.seen_at.unwrap_or_default());
        None
    }

    /// Remembers a new entry that may be the target of a rename; an entry that an install is writing is none.
    fn note_arrival(
        &mut self,
        path: &RelPath,
        after: &Observed,
        seen_at: Option<BootInstant>,
        store: Store<'_>,
    ) {
        let guard = &self.local.guard;
        if guard.before.is_none() || guard.arrived.len() >= MAX_ARRIVED {
            return;
        }
        if self.work.is_busy(path) || seen_at.is_some_and(|at| self.work.is_outdated(path, at)) {
            return;
        }
        let known = store.installed(path);
        let mark = Mark::of(&after.entry, &after.fingerprint);
        let stays = known.is_some_and(|row| Mark::of(&row.entry, &row.fingerprint) == mark);
        let content = after.entry.node.content().filter(|_| after.entry.node.size() > 0);
        let unknown = content.is_some_and(|content| store.view.path_with_content(&content).is_none());
        if !stays && !unknown {
            self.local.guard.arrived.insert(path.clone(), mark);
        }
    }

    /// Decides, after a full scan, whether the deletions that it found are published or held.
    pub(in crate::engine) fn judge_deletions(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let guard = &mut self.local.guard;
        let found = std::mem::take(&mut guard.found);
        let before = guard.before.take().unwrap_or(self.installed_count);
        let arrived = std::mem::take(&mut guard.arrived);
        let confirmed = std::mem::take(&mut guard.confirmed);
        let was_held = std::mem::take(&mut guard.held);
        guard.unsettled.clear();
        guard.moved.clear();
        let limit = guard.limit;
        let mut marks: BTreeMap<Mark, u32> = BTreeMap::new();
        for mark in arrived.into_values() {
            *marks.entry(mark).or_default() += 1;
        }
        let (mut sure, mut doubtful, mut unsettled) = (Vec::new(), Vec::new(), Vec::new());
        for (path, seen_at) in found {
            let Some(have) = cx.store().installed(&path) else {
                continue;
            };
            if self.state.writes_anywhere(&merge.replica)
                && self.is_unsettled(&path, seen_at)
                && !confirmed.contains(&path)
            {
                unsettled.push((path, seen_at));
            } else if confirmed.contains(&path) || self.is_sure(&have, &mut marks, &merge.replica) {
                sure.push((path, seen_at));
            } else {
                doubtful.push((path, seen_at));
            }
        }
        let count = doubtful.len();
        // Nothing is installed during a first scan, so any further entries are ones that a program created and removed meanwhile.
        let lost = match self.state.phase {
            Phase::Scanning { .. } => before.min(count as u64),
            _ => count as u64,
        };
        let many = limit.is_some_and(|limit| lost > limit as u64) && lost * 2 > before;
        // While any deletion is unsettled, a question that was asked stays open.
        let any = count > 0 || !unsettled.is_empty();
        // Without other members there are no copies to protect, and none to download.
        let is_after_gap = self.local.guard.gap.is_some() && merge.replica.other_members().next().is_some();
        let hold = (count > 0 && many) || (any && (self.local.guard.unanswered || is_after_gap));
        if hold {
            // A rescan by name would count as an observed deletion, so these paths are marked as unsettled.
            self.look_again_at(&unsettled, cx);
            self.local.guard.unsettled = unsettled.iter().map(|(path, _)| path.clone()).collect();
            doubtful.append(&mut unsettled);
            hold_above(&mut sure, &mut doubtful);
            self.local.guard.held = doubtful.into_iter().map(|(path, _)| path).collect();
        } else {
            sure.append(&mut doubtful);
            sure.append(&mut unsettled);
            self.set_gap(None, cx);
        }
        // A device that may not write publishes nothing, which is no answer to the question: it may get the right back.
        if hold || self.state.writes_anywhere(&merge.replica) {
            self.set_unanswered(hold, cx);
        }
        for (path, seen_at) in sure {
            self.report_missing_below(&path, Some(seen_at), cx.now.boot, cx);
            self.local.add(path, deletion(seen_at), None, cx.now.boot);
        }
        self.release_in_place(cx.now);
        // A confirmed path that has its entry after all is treated like any other.
        let touched: BTreeSet<RelPath> = was_held
            .into_iter()
            .chain(confirmed)
            .chain(self.local.guard.held.clone())
            .collect();
        for path in touched {
            self.update_need(&path, merge, cx);
        }
        self.download_after_gap(merge, cx);
    }

    /// Returns whether a path was scanned while an install was changing it, so that it has to be scanned again.
    fn is_unsettled(&self, path: &RelPath, seen_at: BootInstant) -> bool {
        self.work.is_busy(path) || self.work.is_outdated(path, seen_at)
    }

    /// Requests a rescan of paths; those with an install in progress are rescanned when it has ended.
    fn look_again_at(&mut self, paths: &[(RelPath, BootInstant)], cx: &mut Context<'_>) {
        let (busy, settled): (Vec<RelPath>, Vec<RelPath>) = paths
            .iter()
            .map(|(path, _)| path.clone())
            .partition(|path| self.work.is_busy(path));
        busy.into_iter().for_each(|path| self.work.rescan_after(path));
        if !settled.is_empty() {
            cx.emit(Output::Rescan(settled));
        }
    }

    /// Returns whether a deletion needs no guard: it would not be published, or the entry was renamed.
    fn is_sure(&self, have: &Installed, marks: &mut BTreeMap<Mark, u32>, replica: &Replica) -> bool {
        if !self.state.writes_anywhere(replica) {
            return true;
        }
        let Some(left) = marks.get_mut(&Mark::of(&have.entry, &have.fingerprint)) else {
            return false;
        };
        let renamed = *left > 0;
        *left = left.saturating_sub(1);
        renamed
    }

    /// Queues the files that replaced directories, except where deletions of the directory's entries still wait.
    fn release_in_place(&mut self, now: Now) {
        for (path, change) in std::mem::take(&mut self.local.guard.in_place) {
            if self.local.guard.covers_below(&path) {
                self.local.guard.in_place.insert(path, change);
            } else {
                self.local.add(path, change, None, now.boot);
            }
        }
    }

    fn set_unanswered(&mut self, unanswered: bool, cx: &mut Context<'_>) {
        if self.local.guard.unanswered != unanswered {
            self.local.guard.unanswered = unanswered;
            cx.pending.set_setting(DELETIONS_HELD, unanswered.then(Vec::new));
        }
    }

    /// Handles a full scan that failed: the deletions that it found prove nothing.
    pub(in crate::engine) fn scan_failed(&mut self) {
        let guard = &mut self.local.guard;
        guard.found.clear();
        guard.arrived.clear();
        guard.before = None;
        // The next scan reports the others again.
        let in_place = std::mem::take(&mut guard.in_place);
        guard.in_place = in_place
            .into_iter()
            .filter(|(path, _)| guard.covers_below(path))
            .collect();
    }

    /// Releases the held deletion of a path that the group does not want any more either, unless the entry turns out to be there
    /// and is still to be removed. The deletion of a conflict copy still waits, since it would also discard a version that may be
    /// wanted elsewhere. So does that of a file that was written under another device's lock and is to become a copy now,
    /// and that of a moved file until it is at its new path: the mover may not have its bytes, and must learn that they are gone.
    pub(in crate::engine::folder) fn forget_held_deletion(&mut self, path: &RelPath, cx: &mut Context<'_>) {
        if !self.local.holds_deletion(path) {
            return;
        }
        let have = cx.store().installed(path);
        let state = cx.store().path_state(path).unwrap_or_default();
        let is_wanted = |have: Installed| {
            have.copy_of.is_some() || state.fenced.iter().any(|write| have.dots.contains(&write.dot))
        };
        let deletions = state.heads_with(None).into_iter();
        let targets = deletions.filter_map(|dot| cx.store().moved_to(dot));
        let awaited = targets
            .filter(|_| have.is_some())
            .find(|to| !self.has_arrived(to, cx.store()));
        if let Some(to) = awaited {
            self.local.guard.moved.insert(to, path.clone());
        } else if !have.is_some_and(is_wanted) {
            if self.local.guard.unsettled.contains(path) {
                // The pending rescan reports what the install left there.
                self.local.guard.held.remove(path);
            } else {
                self.local.guard.release(path);
                self.record_installed(path, None, cx);
            }
        }
    }

    /// Returns whether the wanted entry is installed at a path.
    fn has_arrived(&self, path: &RelPath, store: Store<'_>) -> bool {
        let state = store.path_state(path).unwrap_or_default();
        let is_wanted = |row: Installed| state.winner().and_then(Version::node) == Some(&row.entry.node);
        !self.local.guard.covers(path) && store.installed(path).is_some_and(is_wanted)
    }

    /// Returns the held path of a file that has returned at this one.
    pub(in crate::engine::folder) fn take_returned(
        &mut self,
        to: &RelPath,
        store: Store<'_>,
    ) -> Option<RelPath> {
        let has_returned = self.local.guard.moved.contains_key(to) && self.has_arrived(to, store);
        has_returned.then(|| self.local.guard.moved.remove(to))?
    }

    /// Handles the user's answer about held deletions.
    pub(in crate::engine) fn confirm_deletes(
        &mut self,
        restore: bool,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        if restore {
            merge.replica.mode.check_receives()?;
        }
        let held = std::mem::take(&mut self.local.guard.held);
        if held.is_empty() {
            Err(CommandError::Invalid("No deletions await confirmation"))
        } else {
            self.set_unanswered(false, cx);
            self.set_gap(None, cx);
            if restore {
                for path in held {
                    self.local.guard.found.remove(&path);
                    self.record_installed(&path, None, cx);
                    self.update_need(&path, merge, cx);
                }
                self.release_in_place(cx.now);
            } else {
                self.mass.note_confirmed(held.clone(), cx.now.boot);
                self.local.guard.confirmed = held;
                self.ask_scan(cx);
            }
            Ok(Reply::Done)
        }
    }
}

/// Moves directories to the doubtful deletions if anything below them is doubtful.
fn hold_above(sure: &mut Vec<(RelPath, BootInstant)>, doubtful: &mut Vec<(RelPath, BootInstant)>) {
    let above: BTreeSet<RelPath> = doubtful.iter().flat_map(|(path, _)| path.ancestors()).collect();
    doubtful.extend(sure.extract_if(.., |(path, _)| above.contains(path)));
}

fn deletion(seen_at: BootInstant) -> Change {
    Change {
        after: None,
        seen_at: Some(seen_at),
        import: false,
        claims: false,
    }
}
