//! The mass-delete guard: a large number of unobserved deletions is published only after confirmation.
//!
//! Entries that a full scan finds missing vanished unobserved: the daemon was down, the watcher lost hints, or the folder is not
//! the same one any more, as after an unmount. Such deletions wait for the end of the scan. Those that are renames are published,
//! since the same entry was found elsewhere. If the others are many, and more than half of the entries in the folder, they are
//! **held**: nothing is published for them, and nothing is installed at their paths, until the user answers or the files come
//! back; a report of the watcher ends no hold.
//! Once some are held, all deletions that scans find are held until the answer, however few they are by then. So
//! are all that the first scan after a [gap](super::gap) finds, and those of a [first sync](super::first_sync).
//!
//! The other deletions of a start are held without a question until a member confirms that this device's log is current. If it is
//! not, the folder was restored together with its state, and that counts as a gap.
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

use super::change::Change;
use super::gap::{GAP, Gap};
use super::waiting::take_unchecked;
use super::{Unpublished, WaitsFor};
use crate::engine::context::{Context, Store};
use crate::engine::folder::run_state::{Phase, RunState};
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, FoundBy, Observed, Output};
use crate::fold::Version;
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};
use crate::tree::{Entry, Fingerprint, Installed, Node};

/// Setting: present while held deletions wait for an answer.
const DELETIONS_HELD: &str = "deletions_held";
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
pub(in crate::engine) struct DeletionGuard {
    /// The number of deletions that is always allowed; `None` allows all.
    limit: Option<usize>,
    /// Whether held deletions wait for an answer; durable.
    unanswered: bool,
    /// Whether no member has said since the start whether this device's log is current.
    is_unchecked: bool,
    /// The time without syncing whose missing entries are not dealt with yet; durable.
    gap: Option<Gap>,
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
}

/// The other parts that the guard uses.
pub(in crate::engine::folder) struct GuardDeps<'a> {
    pub(in crate::engine::folder) state: &'a RunState,
    pub(in crate::engine::folder) work: &'a mut Work,
    pub(in crate::engine::folder) installed_count: u64,
}

impl DeletionGuard {
    pub(super) fn recover(limit: Option<usize>, settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let gap = Gap::recover(settings);
        // The question after a gap stays open even if the guard is disabled.
        let unanswered = settings.contains_key(DELETIONS_HELD) && (limit.is_some() || gap.is_some());
        Self {
            limit,
            unanswered,
            is_unchecked: true,
            gap,
            ..Self::default()
        }
    }

    /// Returns the paths whose deletions are held.
    pub(in crate::engine) const fn held(&self) -> &BTreeSet<RelPath> {
        &self.held
    }

    /// Returns the number of held deletions that wait for the user.
    pub(in crate::engine) fn asked(&self) -> usize {
        if self.unanswered { self.held.len() } else { 0 }
    }

    /// Returns whether deletions wait for a member to confirm this device's log.
    pub(in crate::engine) fn awaits_member(&self) -> bool {
        !self.unanswered && !self.held.is_empty()
    }

    pub(in crate::engine::folder) fn holds(&self, path: &RelPath) -> bool {
        self.held.contains(path)
    }

    /// Returns whether the user has asked for the missing entries by joining again.
    pub(in crate::engine::folder) fn wants_download(&self) -> bool {
        self.gap == Some(Gap::Download)
    }

    /// Drops the reports of the current scan; held deletions stay held.
    pub(super) fn forget_scan(&mut self) {
        self.found.clear();
        self.before = None;
        self.arrived.clear();
    }

    /// Drops everything that belongs to the group that was left.
    pub(super) fn clear(&mut self) {
        *self = Self {
            limit: self.limit,
            ..Self::default()
        };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty() && self.asked() == 0 && self.confirmed.is_empty()
    }

    /// Returns whether a full scan has reported something and has not ended.
    pub(in crate::engine::folder) const fn is_scanning(&self) -> bool {
        self.before.is_some()
    }

    /// Returns whether the deletion of a path waits here.
    pub(in crate::engine::folder) fn covers(&self, path: &RelPath) -> bool {
        let waits = self.held.contains(path) || self.confirmed.contains(path);
        self.found.contains_key(path) || waits || self.unsettled.contains(path)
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

    fn set_gap(&mut self, gap: Option<Gap>, cx: &mut Context<'_>) {
        if std::mem::replace(&mut self.gap, gap) != gap {
            cx.pending.set_setting(GAP, gap.map(Gap::encode));
        }
    }

    fn set_unanswered(&mut self, unanswered: bool, cx: &mut Context<'_>) {
        if self.unanswered != unanswered {
            self.unanswered = unanswered;
            cx.pending.set_setting(DELETIONS_HELD, unanswered.then(Vec::new));
        }
    }

    /// Returns whether the wanted entry is installed at a path.
    fn has_arrived(&self, path: &RelPath, store: Store<'_>) -> bool {
        let state = store.path_state(path).unwrap_or_default();
        let is_wanted = |row: Installed| state.winner().and_then(Version::node) == Some(&row.entry.node);
        !self.covers(path) && store.installed(path).is_some_and(is_wanted)
    }

    /// Returns the held deletions of files and links.
    pub(in crate::engine) fn held_files(&self, store: Store<'_>) -> Vec<RelPath> {
        let is_file = |path: &&RelPath| store.installed(path).is_some_and(|row| !row.entry.node.is_dir());
        self.held.iter().filter(is_file).cloned().collect()
    }
}

/// Returns whether any of these paths, which are sorted and come after `dir`, is below it.
fn is_any_below<'a>(mut paths: impl Iterator<Item = &'a RelPath>, dir: &RelPath) -> bool {
    let (_, end) = dir.below_range();
    // Names like `dir!` sort between `dir` and its entries.
    let next = paths.find(|path| path.is_below(dir) || path.as_bytes() >= &end[..]);
    next.is_some_and(|path| path.is_below(dir))
}

impl Unpublished {
    /// Retains a deletion that was not observed as it happened, and changes that depend on one; returns any other change.
    pub(in crate::engine::folder) fn guarded(
        &mut self,
        path: &RelPath,
        change: Change,
        found_by: FoundBy,
        deps: &GuardDeps<'_>,
        store: Store<'_>,
    ) -> Option<Change> {
        if found_by == FoundBy::Scan {
            self.guard.before.get_or_insert(deps.installed_count);
        }
        if self.guard.limit.is_none() && self.guard.gap.is_none() && !self.guard.unanswered {
            return Some(change);
        }
        let Some(after) = &change.after else {
            // An entry that disappeared while it was ignored is never published as deleted.
            let row = store.installed(path);
            if row.as_ref().is_some_and(Installed::is_set_aside) {
                self.release_deletion(path);
                return Some(change);
            }
            return self.guarded_deletion(path, change, found_by, deps.state);
        };
        self.release_deletion(path);
        self.note_arrival(path, after, change.seen_at, deps.work, store);
        if !after.entry.node.is_dir() && self.guard.covers_below(path) {
            self.changes[WaitsFor::DeletionsBelow].insert(path.clone(), change);
            return None;
        }
        Some(change)
    }

    fn guarded_deletion(
        &mut self,
        path: &RelPath,
        change: Change,
        found_by: FoundBy,
        state: &RunState,
    ) -> Option<Change> {
        self.guard.arrived.remove(path);
        self.changes[WaitsFor::DeletionsBelow].remove(path);
        let seen = self.changes[WaitsFor::Event]
            .get(path)
            .is_some_and(|queued| queued.after.is_none());
        let target = self.pairs.target(path);
        let is_first_scan = matches!(state.phase, Phase::Scanning { .. });
        // A hint at a directory also finds what was missing from it before. After a restart, only the end of the first scan
        // tells which paths those are.
        let guard = &self.guard;
        let was_missing =
            guard.held.contains(path) || (is_first_scan && (guard.gap.is_some() || guard.unanswered));
        let is_witnessed = (seen || found_by == FoundBy::Watcher) && !was_missing;
        if target.is_some() || is_witnessed {
            if let Some(target) = target {
                self.guard.arrived.remove(target);
            }
            self.release_deletion(path);
            if self.guard.awaits_member() && self.guard.covers_below(path) {
                // The user has deleted or moved the directory, whatever a member will say about its entries.
                let below = self.guard.held.extract_if(.., |it| it.is_below(path)).collect();
                self.release_waiting(&below, change.seen_at.unwrap_or_default());
            }
            return Some(change);
        } else if found_by != FoundBy::Scan && self.guard.awaits_member() && self.guard.holds(path) {
            return None;
        }
        // No deletion was observed while the daemon was down, however the first scan comes to look at the path.
        if found_by == FoundBy::Look && !is_first_scan && !self.guard.covers_at_or_below(path) {
            return Some(change);
        }
        self.withdraw(path);
        self.guard
            .found
            .insert(path.clone(), change.seen_at.unwrap_or_default());
        None
    }

    /// Remembers a new entry that may be the target of a rename; one that an install is writing cannot be.
    fn note_arrival(
        &mut self,
        path: &RelPath,
        after: &Observed,
        seen_at: Option<BootInstant>,
        work: &Work,
        store: Store<'_>,
    ) {
        let guard = &self.guard;
        if guard.before.is_none() || guard.arrived.len() >= MAX_ARRIVED {
            return;
        }
        if work.is_busy(path) || seen_at.is_some_and(|at| work.installs().is_outdated(path, at)) {
            return;
        }
        let known = store.installed(path);
        let mark = Mark::of(&after.entry, &after.fingerprint);
        let stays = known.is_some_and(|row| Mark::of(&row.entry, &row.fingerprint) == mark);
        let content = after.entry.node.content().filter(|_| after.entry.node.size() > 0);
        let unknown = content.is_some_and(|content| store.view.path_with_content(&content).is_none());
        if !stays && !unknown {
            self.guard.arrived.insert(path.clone(), mark);
        }
    }

    /// Decides, after a full scan, whether the deletions that it found are published or held. Returns the paths whose
    /// needs must be updated.
    pub(in crate::engine::folder) fn judge_deletions(
        &mut self,
        deps: &mut GuardDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> BTreeSet<RelPath> {
        let guard = &mut self.guard;
        let found = std::mem::take(&mut guard.found);
        let before = guard.before.take().unwrap_or(deps.installed_count);
        let arrived = std::mem::take(&mut guard.arrived);
        let confirmed = std::mem::take(&mut guard.confirmed);
        let was_held = std::mem::take(&mut guard.held);
        guard.unsettled.clear();
        guard.moved.clear();
        let (limit, may_write) = (guard.limit, deps.state.writes_anywhere(&global.replica));
        let mut marks: BTreeMap<Mark, u32> = BTreeMap::new();
        for mark in arrived.into_values() {
            *marks.entry(mark).or_default() += 1;
        }
        let (mut sure, mut doubtful, mut unsettled) = (Vec::new(), Vec::new(), Vec::new());
        for (path, seen_at) in found {
            let Some(have) = cx.store().installed(&path) else {
                continue;
            };
            if may_write && is_unsettled(deps.work, &path, seen_at) && !confirmed.contains(&path) {
                unsettled.push((path, seen_at));
            } else if confirmed.contains(&path) || !may_write || take_arrival(&have, &mut marks) {
                sure.push((path, seen_at));
            } else {
                doubtful.push((path, seen_at));
            }
        }
        let count = doubtful.len();
        // Nothing is installed during a first scan, so any further entries are ones that a program created and removed meanwhile.
        let is_first = matches!(deps.state.phase, Phase::Scanning { .. });
        let lost = (count as u64).min(if is_first { before } else { u64::MAX });
        let many = limit.is_some_and(|limit| lost > limit as u64) && lost * 2 > before;
        // While any deletion is unsettled, a question that was asked stays open.
        let any = count > 0 || !unsettled.is_empty();
        // Without other members there are no copies to protect, and none to download.
        let is_shared = global.replica.other_members().next().is_some();
        let hold = (count > 0 && many)
            || (any && (self.guard.unanswered || (self.guard.gap.is_some() && is_shared)));
        if hold {
            // A rescan by name would count as an observed deletion, so these paths are marked as unsettled.
            rescan(deps.work, &unsettled, cx);
            self.guard.unsettled = unsettled.iter().map(|(path, _)| path.clone()).collect();
            doubtful.append(&mut unsettled);
            hold_above(&mut sure, &mut doubtful);
            self.guard.held = doubtful.into_iter().map(|(path, _)| path).collect();
        } else {
            if self.guard.is_unchecked && is_shared {
                // A path with a need has a newer version, which its deletion leaves in place.
                let may_wait =
                    |path: &RelPath| (is_first && !deps.work.needs(path)) || was_held.contains(path);
                self.guard.held = take_unchecked(&sure, &mut doubtful, may_wait, cx.store());
            }
            sure.append(&mut doubtful);
            sure.append(&mut unsettled);
            self.guard.set_gap(None, cx);
        }
        // A device that may not write publishes nothing, which is no answer to the question: it may get the right back.
        if hold || may_write {
            self.guard.set_unanswered(hold, cx);
        }
        for (path, seen_at) in sure {
            self.report_missing_below(&path, Some(seen_at), deps.work, cx);
            self.add(path, Change::seen(None, Some(seen_at)), None, cx.now.boot);
        }
        self.release_in_place(cx.now);
        // A confirmed path that has its entry after all is treated like any other.
        was_held
            .into_iter()
            .chain(confirmed)
            .chain(self.guard.held.clone())
            .collect()
    }

    /// Handles a member's word on whether this device's log is current. Returns the paths whose deletions it releases.
    pub(in crate::engine) fn log_checked(
        &mut self,
        is_current: bool,
        state: &RunState,
        cx: &mut Context<'_>,
    ) -> BTreeSet<RelPath> {
        self.guard.is_unchecked = false;
        let waits = self.guard.awaits_member();
        if !is_current && (waits || state.phase == (Phase::Scanning { joining: false })) {
            self.note_gap(cx);
            self.guard.set_unanswered(self.guard.unanswered || waits, cx);
        }
        if !self.guard.awaits_member() {
            return BTreeSet::new();
        }
        let held = std::mem::take(&mut self.guard.held);
        self.release_waiting(&held, cx.now.boot);
        self.release_in_place(cx.now);
        held
    }

    fn release_waiting(&mut self, paths: &BTreeSet<RelPath>, now: BootInstant) {
        for path in paths {
            self.guard.found.remove(path);
            self.add(path.clone(), Change::seen(None, Some(now)), None, now);
        }
    }

    /// Queues the files that replaced directories, except where deletions of the directory's entries still wait.
    pub(in crate::engine::folder) fn release_in_place(&mut self, now: Now) {
        for (path, change) in std::mem::take(&mut self.changes[WaitsFor::DeletionsBelow]) {
            if self.guard.covers_below(&path) {
                self.changes[WaitsFor::DeletionsBelow].insert(path, change);
            } else {
                self.add(path, change, None, now.boot);
            }
        }
    }

    /// Handles a full scan that failed: the deletions that it found prove nothing.
    pub(in crate::engine) fn scan_failed(&mut self) {
        self.guard.forget_scan();
        // The next scan reports the others again.
        self.changes[WaitsFor::DeletionsBelow].retain(|path, _| self.guard.covers_below(path));
    }

    /// Releases the held deletion of a path that the group does not want any more either, unless the entry turns out to be there
    /// and is still to be removed. The deletion of a conflict copy still waits, since it would also discard a version that may be
    /// wanted elsewhere. So does that of a file that was written under another device's lock and is to become a copy now,
    /// and that of a moved file until it is at its new path: the mover may not have its bytes, and must learn that they are gone.
    ///
    /// Returns whether the installed row of the path is to be dropped.
    pub(in crate::engine::folder) fn forget_held_deletion(
        &mut self,
        path: &RelPath,
        store: Store<'_>,
    ) -> bool {
        if !self.guard.holds(path) {
            return false;
        }
        let have = store.installed(path);
        let state = store.path_state(path).unwrap_or_default();
        let is_wanted = |have: Installed| {
            have.copy_of.is_some() || state.fenced.iter().any(|write| have.dots.contains(&write.dot))
        };
        let deletions = state.heads_with(None).into_iter();
        let targets = deletions.filter_map(|dot| store.moved_to(dot));
        let awaited = targets
            .filter(|_| have.is_some())
            .find(|to| !self.guard.has_arrived(to, store));
        if let Some(to) = awaited {
            self.guard.moved.insert(to, path.clone());
        } else if !have.is_some_and(is_wanted) {
            if self.guard.unsettled.contains(path) {
                // The pending rescan reports what the install left there.
                self.guard.held.remove(path);
            } else {
                self.release_deletion(path);
                return true;
            }
        }
        false
    }

    /// Returns the held path of a file that has returned at this one.
    pub(in crate::engine::folder) fn take_returned(
        &mut self,
        to: &RelPath,
        store: Store<'_>,
    ) -> Option<RelPath> {
        let has_returned = self.guard.moved.contains_key(to) && self.guard.has_arrived(to, store);
        has_returned.then(|| self.guard.moved.remove(to))?
    }

    /// Removes a path that has an entry again, or whose deletion no longer waits.
    fn release_deletion(&mut self, path: &RelPath) {
        self.guard.found.remove(path);
        self.guard.held.remove(path);
        self.guard.unsettled.remove(path);
        self.guard.confirmed.remove(path);
        self.changes[WaitsFor::DeletionsBelow].remove(path);
    }

    /// Holds one more deletion until the user answers.
    pub(in crate::engine::folder) fn hold(&mut self, path: RelPath, cx: &mut Context<'_>) {
        self.guard.held.insert(path);
        self.guard.set_unanswered(true, cx);
    }

    /// Records that the folder has not been synced for some time.
    pub(in crate::engine) fn note_gap(&mut self, cx: &mut Context<'_>) {
        self.guard.set_gap(self.guard.gap.or(Some(Gap::Ask)), cx);
    }

    /// Takes a join of the folder's own group as the answer to the question after a gap.
    pub(in crate::engine::folder) fn note_rejoined(&mut self, cx: &mut Context<'_>) {
        self.guard.set_gap(self.guard.gap.and(Some(Gap::Download)), cx);
    }

    /// Closes the question about the held deletions, and returns their paths. Unless they are to be restored, the next scan
    /// publishes those that it finds again.
    pub(in crate::engine::folder) fn answer(
        &mut self,
        restore: bool,
        cx: &mut Context<'_>,
    ) -> Result<BTreeSet<RelPath>, CommandError> {
        let held = std::mem::take(&mut self.guard.held);
        if held.is_empty() {
            return Err(CommandError::Invalid("No deletions await confirmation"));
        }
        self.guard.set_unanswered(false, cx);
        self.guard.set_gap(None, cx);
        if !restore {
            self.guard.confirmed.clone_from(&held);
            if let Some(first) = &mut self.first_sync {
                first.confirmed.extend(held.iter().cloned());
            }
        }
        Ok(held)
    }

    /// Drops the deletion of a restored path that the current scan has found again.
    pub(in crate::engine::folder) fn forget_missing(&mut self, path: &RelPath) {
        self.guard.found.remove(path);
    }
}

/// Moves directories to the doubtful deletions if anything below them is doubtful.
fn hold_above(sure: &mut Vec<(RelPath, BootInstant)>, doubtful: &mut Vec<(RelPath, BootInstant)>) {
    let above: BTreeSet<RelPath> = doubtful.iter().flat_map(|(path, _)| path.ancestors()).collect();
    doubtful.extend(sure.extract_if(.., |(path, _)| above.contains(path)));
}

/// Returns whether a path was scanned while an install was changing it, so that it has to be scanned again.
fn is_unsettled(work: &Work, path: &RelPath, seen_at: BootInstant) -> bool {
    work.is_busy(path) || work.installs().is_outdated(path, seen_at)
}

/// Requests a rescan of paths; those with an install in progress are rescanned when it has ended.
fn rescan(work: &mut Work, paths: &[(RelPath, BootInstant)], cx: &mut Context<'_>) {
    let (busy, settled): (Vec<RelPath>, Vec<RelPath>) = paths
        .iter()
        .map(|(path, _)| path.clone())
        .partition(|path| work.is_busy(path));
    busy.into_iter()
        .for_each(|path| work.installs_mut().rescan_after(path));
    if !settled.is_empty() {
        cx.emit(Output::Rescan(settled));
    }
}

/// Returns whether a missing entry was renamed, and uses up the new entry that shows it.
fn take_arrival(have: &Installed, marks: &mut BTreeMap<Mark, u32>) -> bool {
    let Some(left) = marks.get_mut(&Mark::of(&have.entry, &have.fingerprint)) else {
        return false;
    };
    let renamed = *left > 0;
    *left = left.saturating_sub(1);
    renamed
}
