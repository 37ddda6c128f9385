//! Ledger queries for the repair of a git repository.

mod deleted;
mod stacks;
mod worktrees;

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::SyncEngine;
use crate::engine::folder::connections::Connections;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::StateView;
use crate::engine::lineage::{former_versions, original};
use crate::file_set::git::GitDir;
use crate::file_set::git::repair::{FileHistory, INDEX, PACKED_REFS};
use crate::fold::Version;
use crate::ids::{ContentHash, DeviceId, Dot};
use crate::rel_path::{OWN_DIR, RelPath};
use crate::tree::Installed;

/// The number of events searched for proof that one version knew another. Without proof they count as concurrent, which at worst
/// keeps a ref too many.
const MAX_SEARCHED: usize = 4096;
/// The number of versions of a ref for which that search is made.
const MAX_CANDIDATES: usize = 16;
/// A running daemon publishes a write within this time. A longer delay at worst keeps a ref too many.
const PUBLISH_DELAY_MS: u64 = 10_000;

/// The history of a git directory as a device knows it.
impl FileHistory for (&GitDir, &dyn StateView, DeviceId) {
    fn existed(&self, name: &str) -> bool {
        let (dir, view, _) = *self;
        dir.file(name)
            .is_some_and(|path| view.has_history(&path) || !former_versions(view, &path).is_empty())
    }

    fn beside_index(&self, index: ContentHash, name: &str) -> Option<ContentHash> {
        let (dir, view, _) = *self;
        let content = |version: &Version| version.node()?.content();
        let path = dir.file(INDEX)?;
        let indexes = view.versions_of(&path);
        let newest = indexes
            .iter()
            .filter(|version| content(version) == Some(index))
            .max_by_key(|version| version.order())?;
        // The repository may have had another path when the index was written.
        let (path, written) = original(view, &path, newest);
        let (indexes, written) = (view.versions_of(&path), &written);
        let dir = GitDir::containing(&path, |entry| view.has_history(entry))?;
        let is_own = |version: &Version| version.dot.device == written.dot.device;
        // An event can be received without being installed. The first index that the author did not build on marks that point.
        let bases: BTreeSet<_> = indexes
            .iter()
            .filter(|version| is_own(version))
            .flat_map(|version| &version.base)
            .collect();
        let others = || indexes.iter().filter(|version| !is_own(version));
        let installed = others()
            .filter(|version| bases.contains(&version.dot))
            .map(|version| version.hlc)
            .max();
        let missed = others()
            .map(|version| version.hlc)
            .filter(|hlc| Some(*hlc) > installed)
            .min();
        let until = missed.map_or(written.hlc, |missed| missed.min(written.hlc));
        let mut versions = view.versions_of(&dir.file(name)?);
        versions.retain(|version| is_own(version) || version.hlc < until);
        versions.sort_by_key(Version::order);
        let known = versions
            .iter()
            .rev()
            .take(MAX_CANDIDATES)
            .find(|version| knew(view, written, version))?;
        content(known)
    }

    fn raced_with_table(&self, name: &str) -> bool {
        let (dir, view, me) = *self;
        let (Some(loose_path), Some(table_path)) = (dir.file(name), dir.file(PACKED_REFS)) else {
            return false;
        };
        let (loose, mut places) = writes(view, &loose_path);
        let tables = view.path_state(&table_path).unwrap_or_default();
        let tables: Vec<_> = tables
            .standing()
            .map(|table| as_written(view, &table_path, table))
            .collect();
        places.extend(tables.iter().map(|(path, table)| (table.dot, path.clone())));
        let had_not = |later: &Version, (path, earlier): (&RelPath, &Version)| {
            let is_late = || {
                places
                    .get(&later.dot)
                    .is_some_and(|path| had_missed_removal(view, path, later))
            };
            !knew_when_writing(view, later, earlier)
                || (later.dot.device != earlier.dot.device && is_late())
                || (later.dot.device == me.short() && was_installed_after(dir, view, (path, earlier), later))
        };
        let is_file = |dot: &Dot| {
            loose
                .iter()
                .any(|version| version.dot == *dot && version.entry.is_some())
        };
        tables.iter().any(|(_, table)| {
            // Of each device's versions, the two next to the table in time are the likeliest to be concurrent with it.
            let (mut before, mut after) = (BTreeMap::new(), BTreeMap::new());
            for version in loose.iter().filter(|version| version.entry.is_some()) {
                if version.order() < table.order() {
                    before.insert(version.dot.device, version);
                } else {
                    after.entry(version.dot.device).or_insert(version);
                }
            }
            // The table's author replaced or removed the same state of the ref, so neither had installed the other's change.
            let has_forked = |version: &&Version| {
                loose.iter().any(|other| {
                    other.dot.device == table.dot.device
                        && other.dot.device != version.dot.device
                        && other.order().max(version.order()) >= table.order()
                        && other
                            .base
                            .iter()
                            .any(|dot| version.base.contains(dot) && is_file(dot))
                        && !version.base.contains(&other.dot)
                        && !other.base.contains(&version.dot)
                })
            };
            // A ref that comes back with its deleted repository is as old as the version that it repeats.
            let is_restored = |version: &&Version| {
                let earlier = loose.iter().filter(|other| other.order() < version.order());
                let last = earlier.clone().rfind(|other| other.entry.is_some());
                let mut deletions = earlier.rev().take_while(|other| other.entry.is_none());
                last.is_some_and(|last| last.node() == version.node())
                    && deletions.any(|deletion| deletion.dot.device != table.dot.device)
            };
            before
                .values()
                .any(|version| had_not(table, (&loose_path, version)))
                || after
                    .values()
                    .any(|version| had_not(version, (&table_path, table)))
                || after.values().any(is_restored)
                || before.values().chain(after.values()).any(has_forked)
        })
    }
}

/// Like [`original`], but also looks behind a write that lost to a lock and was published again when the lock ended. By then
/// its author has seen the holder's events, which git had not.
fn as_written(view: &dyn StateView, path: &RelPath, version: &Version) -> (RelPath, Version) {
    let (path, version) = original(view, path, version);
    let file = |it: &Version| {
        it.entry
            .as_ref()
            .map(|entry| (entry.node.clone(), entry.mtime_ns))
    };
    let is_same_write = |it: &Version| {
        it.standing.fenced
            && it.dot.device == version.dot.device
            && it.dot < version.dot
            && file(it) == file(&version)
    };
    let first = version
        .entry
        .as_ref()
        .and_then(|_| view.versions_of(&path).into_iter().find(is_same_write));
    (path, first.unwrap_or(version))
}

/// Returns the versions in which git wrote or removed a file, under any name, oldest first, and the path of each. A device that
/// merely moves a file has seen more than its author had.
fn writes(view: &dyn StateView, path: &RelPath) -> (Vec<Version>, BTreeMap<Dot, RelPath>) {
    let mut names = former_versions(view, path);
    names.insert(path.clone(), view.versions_of(path));
    let (mut writes, mut places) = (BTreeMap::new(), BTreeMap::new());
    for (name, versions) in &names {
        for (dot, version) in versions.iter().map(|version| as_written(view, name, version)) {
            places.insert(version.dot, dot);
            writes.insert((version.order(), version.dot), version);
        }
    }
    (writes.into_values().collect(), places)
}

/// Returns whether a version was published in a repository that another device had moved or deleted. Its author's disk was
/// then behind the ledger.
fn had_missed_removal(view: &dyn StateView, path: &RelPath, version: &Version) -> bool {
    let head = GitDir::member(path, |entry| view.has_history(entry)).and_then(|(dir, _)| dir.file("HEAD"));
    let heads = head.map(|head| view.versions_of(&head)).unwrap_or_default();
    let before = heads.iter().filter(|head| head.hlc < version.hlc);
    before
        .max_by_key(|head| head.order())
        .is_some_and(|head| head.entry.is_none() && head.dot.device != version.dot.device)
}

/// Returns whether the author of `later` had received `earlier`.
fn knew(view: &dyn StateView, later: &Version, earlier: &Version) -> bool {
    knew_by(view, later, earlier, u64::MAX)
}

/// Like [`knew`], at the time when the file was written. A daemon that was stopped or paused may receive other devices' events
/// before it publishes the file.
fn knew_when_writing(view: &dyn StateView, later: &Version, earlier: &Version) -> bool {
    let written_ms = later.entry.as_ref().map_or(0, |entry| entry.mtime_ns / 1_000_000);
    let until_ms = u64::try_from(written_ms).unwrap_or_default() + PUBLISH_DELAY_MS;
    knew_by(view, later, earlier, until_ms)
}

/// Returns whether another device's version reached this disk only after this device wrote `own`. The ledger cannot show that.
fn was_installed_after(
    dir: &GitDir,
    view: &dyn StateView,
    (path, other): (&RelPath, &Version),
    own: &Version,
) -> bool {
    let written_ns = own.entry.as_ref().map_or(i64::MAX, |entry| entry.mtime_ns);
    let is_later = |row: Installed| row.fingerprint.ctime_ns > written_ns;
    // A lock sets the change times of all files, and so does a backup that makes hard links.
    let was_touched = |name| {
        dir.file(name)
            .and_then(|path| view.installed(&path))
            .is_none_or(is_later)
    };
    other.dot.device != own.dot.device
        && (view.installed(path)).is_some_and(|row| row.dots.contains(&other.dot) && is_later(row))
        && !["HEAD", "config"].into_iter().all(was_touched)
}

/// Returns whether an event up to `later` and up to a time shows that its author had received `earlier`.
fn knew_by(view: &dyn StateView, later: &Version, earlier: &Version, until_ms: u64) -> bool {
    if later.dot.device == earlier.dot.device {
        return true;
    }
    let seqs = (0..=later.dot.seq).rev().take(MAX_SEARCHED);
    let headers = seqs.map_while(|seq| {
        Some(
            view.event(later.dot.device, seq)?
                .event
                .read_stored()
                .ok()?
                .header,
        )
    });
    let mut seen = headers
        .take_while(|header| header.hlc >= earlier.hlc)
        .filter(|header| header.hlc.wall_ms() <= until_ms)
        .flat_map(|header| header.seen);
    seen.any(|seen| seen.device == earlier.dot.device && seen.next_seq > earlier.dot.seq)
}

impl SyncEngine {
    /// Returns the directories that are or were locked, which [`StateView::was_locked_by_hand`] does not know.
    pub fn ever_locked_dirs(&self) -> impl Iterator<Item = &RelPath> {
        self.parts.global.locks.directories()
    }

    /// Returns those of these git directories of which a user's lock covers any part.
    #[must_use]
    pub fn locked_repositories<'d>(
        &self,
        dirs: impl IntoIterator<Item = &'d GitDir>,
        view: &dyn StateView,
    ) -> BTreeSet<GitDir> {
        let mut locks = self.parts.global.held_locks(self.store(view));
        locks.retain(|lock| lock.item.durable);
        let is_locked = |dir: &&GitDir| {
            let mut resources = locks.iter().flat_map(|lock| &lock.item.resources);
            resources.any(|locked| {
                dir.path()
                    .is_none_or(|dir| locked.covers(dir) || locked.path().is_below(dir))
            })
        };
        dirs.into_iter().filter(is_locked).cloned().collect()
    }

    /// Returns whether a git directory and its conflict copies are completely installed and published, so that it can be repaired.
    #[must_use]
    pub fn is_settled(&self, dir: &GitDir) -> bool {
        let folder = &self.parts.folder;
        if folder.state.phase != Phase::Running
            || folder.state.is_suspended()
            || self.parts.peers.is_pulling()
        {
            return false;
        }
        let Some(dir) = dir.path() else {
            return folder.work.is_empty() && folder.is_all_published();
        };
        let copies = RelPath::parse([OWN_DIR, b"/conflicts/", dir.as_bytes()].concat());
        let is_busy = |dir| {
            folder.work.needs_below(dir)
                || folder
                    .unpublished
                    .queue()
                    .iter()
                    .any(|(path, _)| path.is_below(dir))
        };
        !std::iter::once(dir).chain(&copies).any(is_busy)
    }

    /// Returns whether the file at a path was moved there. Such a ref may need objects that were pruned under either name.
    #[must_use]
    pub fn was_moved_here(path: &RelPath, view: &dyn StateView) -> bool {
        let state = view.path_state(path).unwrap_or_default();
        state
            .standing()
            .any(|version| original(view, path, version).0 != *path)
    }

    /// Returns whether a git directory has a conflict with a file of a repository that was moved away from there. It must not
    /// be repaired before that file has followed the move.
    #[must_use]
    pub fn awaits_move(&self, dir: &GitDir, view: &dyn StateView) -> bool {
        let (folder, replica) = (&self.parts.folder, &self.parts.global.replica);
        dir.path().is_some_and(|dir| {
            folder
                .followers
                .router(&folder.dir_moves)
                .has_conflict_to_carry(dir, replica, self.store(view))
        })
    }
}
