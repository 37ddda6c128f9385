//! Publishes a rename whole or not at all (docs/internals/moves.md).
//!
//! The scanner reports a renamed directory as new entries and missing ones. Once a rename is detected (`detect`), the reports
//! at both ends are set aside until all have arrived. They are then published together, with a [`DirMove`]. If a lock forbids
//! the rename (`obstacle`), it is *held*: its reports are dropped, nothing is installed at either end, and both ends are
//! scanned again when the lock has ended. If the role forbids it, the source is restored.
//!
//! Nothing here is durable: after a crash, the first scan finds the rename again.

mod copies;
mod detect;
pub(in crate::engine) mod obstacle;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::obstacle::{Obstacle, waits_for};
use super::{Change, Local};
use crate::engine::context::path_map::below;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::io::{LookNo, Output};
use crate::engine::merge::Merge;
use crate::engine::merge::draft::{Draft, MovedCopy};
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::uninstalled_events;
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// How long after its last report a rename is published although some of its old entries were not reported missing.
const QUIET: Duration = Duration::from_secs(2);
/// The same while the old path itself has not been scanned: the scanner may be hashing a large file.
const QUIET_MAX: Duration = Duration::from_mins(5);
/// The maximum number of reports that are set aside. A larger rename is published in parts.
const MAX_PARKED: usize = 1 << 18;

/// Renames that are not published yet.
#[derive(Debug, Default)]
pub(in crate::engine) struct Renames {
    /// By old path.
    open: BTreeMap<RelPath, Rename>,
    /// The old paths of `open`, by new path.
    sources: BTreeMap<RelPath, RelPath>,
    /// The reports at both ends of the open renames.
    pub(in crate::engine) parked: BTreeMap<RelPath, Change>,
    /// Paths that were reported since the last detection.
    pub(super) reported: Vec<RelPath>,
    /// Recently reported directories, by inode.
    new_dirs: BTreeMap<u64, RelPath>,
    /// Directories that may appear at a new path, by inode: those of recent installs, and those that have left their paths.
    old_dirs: BTreeMap<u64, RelPath>,
    /// The move that each queued change is a part of.
    pub(in crate::engine) parts: BTreeMap<RelPath, DirMove>,
    /// The conflict copies among the queued changes, by new path.
    pub(in crate::engine) copies: BTreeMap<RelPath, MovedCopy>,
    pub(in crate::engine) last_report_at: BootInstant,
    /// Until when the open renames wait for leases to end.
    pub(in crate::engine) recalled_until: Option<BootInstant>,
    /// When to check the open renames again, if no input arrives.
    pub(in crate::engine) deadline: Option<BootInstant>,
    /// The [`Merge::rights_version`] at which the held renames were last checked.
    checked_at: u64,
}

#[derive(Debug, Clone)]
pub(in crate::engine) struct Rename {
    pub(in crate::engine) to: RelPath,
    /// The inode of the directory; `None` for a file.
    dir: Option<u64>,
    /// The last installed path below the old path that is known to be reported.
    cursor: Option<RelPath>,
    /// The look at an old path that was not reported.
    look: Option<LookNo>,
    /// Why the rename is held.
    held: Option<String>,
}

impl Renames {
    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns the open renames that have a path at or below one of their ends, innermost first.
    fn covering(&self, path: &RelPath) -> impl Iterator<Item = (&RelPath, &Rename)> + use<'_> {
        let first = (!self.is_empty()).then(|| path.clone());
        std::iter::successors(first, RelPath::parent).flat_map(|end| {
            let by_target = self
                .sources
                .get(&end)
                .and_then(|from| self.open.get_key_value(from));
            self.open.get_key_value(&end).into_iter().chain(by_target)
        })
    }

    /// Returns whether a path is part of a rename that is not published yet.
    pub(in crate::engine) fn covers(&self, path: &RelPath) -> bool {
        self.covering(path).next().is_some()
    }

    /// Returns why the rename that a path is part of is held.
    pub(super) fn why_held(&self, path: &RelPath) -> Option<&String> {
        self.covering(path).find_map(|(_, rename)| rename.held.as_ref())
    }

    /// Returns the new paths of the held renames, with the reasons.
    pub(super) fn held(&self) -> impl Iterator<Item = (&RelPath, &String)> {
        self.open
            .values()
            .filter_map(|rename| Some((&rename.to, rename.held.as_ref()?)))
    }

    /// Records in a draft the move that a change is part of.
    pub(in crate::engine) fn annotate(&mut self, path: &RelPath, draft: &mut Draft) {
        if let Some(moved) = self.parts.remove(path)
            && draft.dir_moves.insert(moved.clone())
        {
            draft.annotate(&moved);
        }
    }

    fn insert(&mut self, from: RelPath, to: RelPath, dir: Option<u64>) -> &mut Rename {
        self.sources.insert(to.clone(), from.clone());
        let rename = Rename {
            to,
            dir,
            cursor: None,
            look: None,
            held: None,
        };
        self.open.entry(from).insert_entry(rename).into_mut()
    }

    pub(in crate::engine) fn remove(&mut self, from: &RelPath) -> Option<Rename> {
        let rename = self.open.remove(from)?;
        self.sources.remove(&rename.to);
        Some(rename)
    }

    pub(in crate::engine) fn gathering(&self) -> Vec<(RelPath, Rename)> {
        let open = self.open.iter().filter(|(_, rename)| rename.held.is_none());
        open.map(|(from, rename)| (from.clone(), rename.clone()))
            .collect()
    }

    fn drop_reports(&mut self, ends: [&RelPath; 2]) {
        for path in ends.map(|end| within(&self.parked, end)).concat() {
            self.parked.remove(&path);
        }
    }
}

/// Returns the paths in a map that are `dir` or below it.
fn within<V>(map: &BTreeMap<RelPath, V>, dir: &RelPath) -> Vec<RelPath> {
    let entries = map.get_key_value(dir).into_iter().chain(below(map, dir));
    entries.map(|(path, _)| path.clone()).collect()
}

impl Local {
    /// Detects the queued renames again whose new path was just reported missing: the directory has moved on while its first
    /// rename waited for a lease.
    fn recall_overtaken(&mut self) {
        let Renames { reported, parts, .. } = &mut self.renames;
        let is_gone = |path: &RelPath| self.queue.get(path).is_some_and(|change| change.after.is_none());
        let overtaken = reported.iter().filter_map(|path| {
            let moved = parts.get(path)?;
            (moved.to == *path && is_gone(path) && is_gone(&moved.from)).then(|| moved.clone())
        });
        for moved in overtaken.collect::<BTreeSet<_>>() {
            parts.retain(|_, part| *part != moved);
            reported.extend(within(&self.queue, &moved.from));
        }
    }

    /// Holds an open rename, and the moves of files into its directory: their old paths would otherwise be published as deleted.
    fn hold(&mut self, from: &RelPath, to: &RelPath, reason: String, store: Store<'_>) {
        // A file that comes from another renamed directory is not paired.
        let parked = self.renames.parked.iter();
        let gone = parked.filter(|(path, change)| change.after.is_none() && !path.is_within(from));
        let gone: BTreeMap<u64, RelPath> = gone
            .filter_map(|(path, _)| Some((store.installed(path)?.fingerprint.ino, path.clone())))
            .collect();
        for path in within(&self.renames.parked, to) {
            let file = self.seen_at(&path).filter(|after| !after.entry.node.is_dir());
            let source = (self.moves.source(&path)).or_else(|| gone.get(&file?.fingerprint.ino));
            let is_new =
                |source: &&RelPath| !source.is_within(from) && !self.renames.open.contains_key(*source);
            if let Some(source) = source.filter(|source| path != *to && is_new(source)).cloned() {
                self.renames.insert(source.clone(), path, None).held = Some(waits_for(&source, from));
                self.take_report(&source);
                self.renames.parked.remove(&source);
            }
        }
        self.renames.drop_reports([from, to]);
        if let Some(rename) = self.renames.open.get_mut(from) {
            (rename.held, rename.cursor, rename.look) = (Some(reason), None, None);
        }
    }

    /// Sets the report of a path aside, or drops it if its rename is held.
    fn park(&mut self, path: &RelPath, now: BootInstant) {
        let Some(change) = self.take_report(path) else {
            return;
        };
        if self.renames.why_held(path).is_none() {
            self.renames.last_report_at = now;
            self.renames.parked.insert(path.clone(), change);
        }
    }
}

impl Folder {
    /// Returns whether every installed entry at or below the old path of a rename has been reported.
    fn is_gathered(&mut self, from: &RelPath, store: Store<'_>) -> bool {
        let Renames { open, parked, .. } = &mut self.local.renames;
        let Some(rename) = open.get_mut(from) else {
            return true;
        };
        let is_reported = |path: &RelPath| {
            parked.contains_key(path) || store.installed(path).is_none_or(|row| row.is_set_aside())
        };
        while let Some(next) = store.ask(|view| view.next_installed_below(Some(from), rename.cursor.as_ref()))
        {
            if !is_reported(&next) {
                return false;
            }
            rename.cursor = Some(next);
        }
        is_reported(from)
    }

    /// Returns until when to wait for more reports of a rename; `None` if all have arrived.
    pub(in crate::engine) fn gathers_until(
        &mut self,
        from: &RelPath,
        rename: &Rename,
        cx: &mut Context<'_>,
    ) -> Option<BootInstant> {
        if self.local.renames.parked.len() >= MAX_PARKED || self.is_gathered(from, cx.store()) {
            return None;
        }
        let [quiet, latest] = [QUIET, QUIET_MAX].map(|wait| self.local.renames.last_report_at.after(wait));
        // A scan reports deletions last.
        if self.local.guard.is_scanning() {
            return Some(latest);
        }
        if cx.now.boot < quiet || rename.dir.is_none() || self.dir_inode(from, cx.store()) != rename.dir {
            return Some(quiet);
        }
        // A directory that was moved back is never reported, so only the end of a look shows that nothing more will come.
        let Local { renames, recheck, .. } = &mut self.local;
        let look = &mut renames.open.get_mut(from)?.look;
        let no = *look.get_or_insert_with(|| recheck.look(vec![from.clone()], cx));
        Some(if recheck.awaits(no) { latest } else { quiet })
    }

    /// Drops and rescans the deletions that overlap an install, since they could not be published with the rest of their rename.
    /// Returns whether there were any.
    pub(in crate::engine) fn rescan_stale(&mut self, cx: &mut Context<'_>) -> bool {
        let is_stale = |(path, change): &(&RelPath, &Change)| {
            change.after.is_none() && (self.work.is_busy(path) || self.is_outdated(path, change, cx.store()))
        };
        let stale = self.local.renames.parked.iter().filter(is_stale);
        let stale: Vec<RelPath> = stale.map(|(path, _)| path.clone()).collect();
        if stale.is_empty() {
            return false;
        }
        let renames = &mut self.local.renames;
        for path in &stale {
            renames.parked.remove(path);
        }
        renames.open.values_mut().for_each(|rename| rename.cursor = None);
        renames.last_report_at = cx.now.boot;
        renames.deadline = Some(cx.now.boot.after(QUIET));
        let (busy, idle): (Vec<_>, Vec<_>) = stale.into_iter().partition(|path| self.work.is_busy(path));
        busy.into_iter().for_each(|path| self.work.rescan_after(path));
        cx.emit(Output::Rescan(idle));
        true
    }

    /// Rescans the held renames that nothing forbids any more.
    pub(in crate::engine) fn retry_held(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let version = merge.rights_version();
        if std::mem::replace(&mut self.local.renames.checked_at, version) == version {
            return;
        }
        let mut held = Vec::new();
        for (from, rename) in &mut self.local.renames.open {
            held.extend(rename.held.take().map(|_| (from.clone(), rename.to.clone())));
        }
        self.hold_forbidden(&mut held, merge, cx.store());
        if !held.is_empty() {
            self.local.renames.last_report_at = cx.now.boot;
            cx.emit(Output::Rescan(
                held.into_iter().flat_map(|(from, to)| [to, from]).collect(),
            ));
        }
    }

    /// Holds the renames that a lock forbids, and those that overlap a held one; leaves the others in `renames`.
    pub(in crate::engine) fn hold_forbidden(
        &mut self,
        renames: &mut Vec<(RelPath, RelPath)>,
        merge: &Merge,
        store: Store<'_>,
    ) {
        let locks = merge.locks_of_others(store);
        loop {
            let before = renames.len();
            renames.retain(|(from, to)| {
                let Some(Obstacle::Held(reason)) = self.obstacle(from, to, &locks, merge, store) else {
                    return true;
                };
                self.local.hold(from, to, reason, store);
                false
            });
            if renames.len() == before {
                return;
            }
        }
    }

    /// Restores the source of a rename whose target this device may not write. The target stays as a local file.
    pub(in crate::engine) fn restore_source(&mut self, from: &RelPath, merge: &Merge, cx: &mut Context<'_>) {
        for path in within(&self.local.renames.parked, from) {
            if self.local.seen_at(&path).is_none() {
                self.local.renames.parked.remove(&path);
                self.record_installed(&path, None, cx);
                self.update_need(&path, merge, cx);
            }
        }
    }

    /// Pairs the files at both ends of a rename, and marks its changes as parts of it.
    pub(in crate::engine) fn pair_up(
        &mut self,
        from: &RelPath,
        rename: &Rename,
        replica: &Replica,
        store: Store<'_>,
    ) {
        let to = &rename.to;
        let is_dir_move = rename.dir.is_some() && self.dir_inode(from, store) != rename.dir;
        if is_dir_move && self.dir_inode(from, store).is_some() {
            let events = uninstalled_events(from, replica, store);
            self.local.followers.uninstalled.insert(from.clone(), events);
        }
        let old_paths = within(&self.local.renames.parked, from);
        self.note_moved_copies(&old_paths, from, to, store);
        let Renames { parked, parts, .. } = &mut self.local.renames;
        for old in &old_paths {
            let is_gone = parked.get(old).is_some_and(|change| change.after.is_none());
            let is_file = |new: &RelPath| {
                parked
                    .get(new)
                    .is_some_and(|change| change.after.is_some() && !change.is_dir())
            };
            if let Some(new) = old.rebased(from, to).filter(|new| is_gone && is_file(new)) {
                self.local.moves.relink(old.clone(), new);
            }
        }
        if is_dir_move {
            let moved = DirMove {
                from: from.clone(),
                to: to.clone(),
            };
            for path in within(parked, to) {
                parts.entry(path).or_insert_with(|| moved.clone());
            }
            parts.extend(old_paths.into_iter().map(|path| (path, moved.clone())));
        }
    }
}
