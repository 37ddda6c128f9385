//! The scanner: finds the differences between the folder on disk and the engine's index. Its result is authoritative; events of
//! the watcher are only hints.
//!
//! A scan walks the folder and compares the `lstat` of each entry with the fingerprint in the index, with one index query per
//! directory. Only files that differ are read and hashed, and the result counts only if the file is the same before and after.
//! The files of a renamed directory keep their fingerprints, so they are not read. A file that changed a moment ago may change
//! again within the same tick of the kernel's clock: its fingerprint is made so that it never matches, and its path is listed in
//! [`ScanReport::retry`], so that it is hashed again.
//!
//! A path is reported as deleted only if the folder is verified to be the right one and the path to be absent; a path that cannot
//! be examined is a problem, not a deletion. Deletions are verified twice, and reported after the additions of the same scan (up
//! to `HELD_MAX` of them), so that both ends of a rename are seen together. An entry that may have been moved is searched
//! for first (`scanner/walk/search.rs`).
//!
//! Files and directories are synced to disk before their changes are reported (`scanner/durable.rs`), so that a power cut cannot
//! take from this device what it has already published.
//!
//! The watcher reports a change to a file with several hard links only under the name that was used. The scanner therefore also
//! examines the other names in the index.
//!
//! Ignored paths are never reported as changed or deleted; they are only [sighted](Scanner::with_sightings). The
//! daemon's own directory is skipped except for the conflict copies in it that the index contains.
//!
//! The scanner has no persistent state: after a crash, the next scan starts from the beginning.

mod durable;
mod hash;
mod observe;
mod originals;
mod problems;
mod walk;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use p2p_sync_core::engine::{FoundBy, LocalChange};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::{IgnoreRules as _, Sighting};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::BootInstant;
use p2p_sync_core::tree::{Fingerprint, Installed};

use self::durable::Disk;
pub use self::problems::is_unread;
use self::walk::{TOGETHER, Walk};
use crate::checksums::Checksums;
use crate::file_set::snapshots::Snapshots;
use crate::free_space::SharedReserve;
use crate::ignore_rules::Rules;
use crate::in_use::InUse;
use crate::lock_files::Conventions;
pub use crate::vfs::Modes;
use crate::vfs::{PathError, Root};
use crate::volume::Volume;

/// Deletions that are held back until the end of a scan, about 100 bytes each. A renamed directory with up to this many files is
/// reported completely, additions first. Further deletions are reported during the scan.
const HELD_MAX: usize = 262_144;

/// The entries that the engine believes to be on disk.
pub trait InstalledIndex: Send + Sync {
    /// Returns the expected entry at a path.
    fn installed(&self, path: &RelPath) -> Option<Installed>;
    /// Returns the expected entries at these paths, in their order, all at one moment.
    fn installed_at(&self, paths: &[&RelPath]) -> Vec<Option<Installed>> {
        paths.iter().map(|path| self.installed(path)).collect()
    }
    /// Returns the expected entries directly in a directory (`None`: the folder), sorted by path. A path has `None` if no entry
    /// is expected at the path itself but some are below it.
    fn children(&self, dir: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)>;
    /// Returns all expected entries below a directory, sorted by path.
    fn below(&self, dir: &RelPath) -> Vec<(RelPath, Installed)>;
    /// Returns the paths at which this same file is expected, by content and inode.
    fn same_file(&self, installed: &Installed) -> Vec<RelPath>;
    /// Returns whether a path in the daemon's own directory is that of a wanted conflict copy.
    fn is_hidden_copy(&self, _path: &RelPath) -> bool {
        false
    }
    /// Returns the content of the file that is expected, at any path, with exactly this fingerprint.
    fn content_with(&self, _fingerprint: &Fingerprint) -> Option<ContentHash> {
        None
    }
}

/// Receives the directories that a scan finds, to watch them.
pub trait DirWatch: Send + Sync {
    /// Watches a directory, given relative to the folder (empty for the folder itself) with its inode, before it is read. Returns
    /// whether it was not watched before, so that earlier changes in it may have been missed.
    fn watch(&self, dir: &Path, ino: u64) -> bool;
    /// Is not called: ignored directories are not watched.
    fn watch_ignored(&self, _dir: &Path, _ino: u64) {}
    /// Called at the start of a scan that reports every directory.
    fn scan_begins(&self);
    /// Called when that scan has reported them all.
    fn scan_ended(&self);
    /// Returns whether the watches cover the whole folder, so that every change causes a hint.
    fn is_complete(&self) -> bool;
    /// Is not called: the engine finds a moved file by its inode.
    fn moved_away(&self) -> Vec<RelPath> {
        Vec::new()
    }
    /// Returns where each of these entries has been since this was last asked, oldest first.
    fn take_former_paths(&self, paths: &[&RelPath]) -> Vec<Vec<RelPath>> {
        vec![Vec::new(); paths.len()]
    }
    /// Like [`Self::take_former_paths`], for entries that may have moved on since they were read; those get `None`. `is_there`
    /// says whether the entry with an index is still at its path.
    fn trace(&self, paths: &[&RelPath], _is_there: &dyn Fn(usize) -> bool) -> Vec<Option<Vec<RelPath>>> {
        self.take_former_paths(paths).into_iter().map(Some).collect()
    }
    /// Returns those of some missing paths whose entries may have been moved rather than deleted.
    fn may_have_moved<'p>(&self, missing: &'p [RelPath]) -> Vec<&'p RelPath> {
        missing.iter().collect()
    }
}

/// Why a scan failed.
#[derive(Debug, thiserror::Error)]
pub enum ScanError {
    /// A file operation failed.
    #[error(transparent)]
    Io(#[from] PathError),
    /// The folder is not the one that was opened, or has moved, so nothing found in it is valid.
    #[error("The folder was moved, replaced or unmounted")]
    RootChanged,
    /// Like [`Self::RootChanged`], but the former directory has lost its id: it was deleted, not moved or unmounted.
    #[error("The folder was moved, replaced or unmounted")]
    RootDeleted,
    /// The folder is in its place, but the daemon's own directory is missing.
    #[error(
        "The directory .p2p-sync was deleted. Restart p2p-sync to recreate it, or confirm the folder's location to resume"
    )]
    OwnDirGone,
    /// A backup that includes the daemon's own directory was copied over the folder.
    #[error("A backup was restored into the folder")]
    Restored,
}

/// The result of a scan apart from the changes.
#[derive(Debug, Default)]
pub struct ScanReport {
    /// Paths to scan again after at least 50 ms: they changed while they were read, or too shortly before.
    pub retry: Vec<RelPath>,
    /// Paths that cannot be synced or examined, with the reason.
    pub problems: Vec<(RelPath, String)>,
    /// Ignored files that say that a document is open (see [`lock_files`](crate::lock_files)).
    pub lock_files: Vec<RelPath>,
    /// The number of entries examined.
    pub files: u64,
    /// Whether some entries could not be examined for lack of file descriptors or memory. No hint will follow once these are
    /// available again.
    pub lacks: bool,
    /// Whether the scan was stopped before its end.
    pub stopped: bool,
}

/// Whether to descend into unchanged directories.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Below {
    /// Descend only into directories that are new, replaced or have a new mode; for hints of the watcher.
    Changed,
    /// Descend into all directories.
    All,
}

type SightingSink = Box<dyn Fn(Vec<Sighting>) + Send + Sync>;

/// Finds changes in one folder.
pub struct Scanner {
    root: Root,
    root_id: String,
    index: Arc<dyn InstalledIndex>,
    modes: Modes,
    watch: Arc<dyn DirWatch>,
    rules: Arc<Rules>,
    disk: Disk,
    in_use: InUse,
    checksums: Checksums,
    snapshots: Mutex<Snapshots>,
    /// Recently reported files with their fingerprints at that time; the index may not contain them yet.
    reported: BTreeMap<RelPath, Fingerprint>,
    /// The entries that the last scans reported at new paths, by inode; the index may not contain them yet.
    arrived: Mutex<BTreeMap<u64, RelPath>>,
    /// The directories that were found to have entries beyond the limits of a path.
    overlong: Mutex<BTreeSet<RelPath>>,
    originals: originals::Originals,
    reports_births: bool,
    conventions: Conventions,
    sightings: Option<SightingSink>,
    is_restored: Box<dyn Fn() -> bool + Send + Sync>,
}

impl std::fmt::Debug for Scanner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scanner")
            .field("root", &self.root)
            .finish_non_exhaustive()
    }
}

impl Scanner {
    /// Opens a folder that the installer has prepared.
    ///
    /// # Errors
    /// [`ScanError::Io`] if it or its root id cannot be read.
    pub fn new(
        root: &Path,
        index: Arc<dyn InstalledIndex>,
        modes: Modes,
        watch: Arc<dyn DirWatch>,
        rules: Arc<Rules>,
    ) -> Result<Self, ScanError> {
        Self::on(Root::open(root)?, index, modes, watch, rules)
    }

    /// Like [`new`](Self::new), for a folder that is already open.
    ///
    /// # Errors
    /// [`ScanError::Io`] if its root id cannot be read.
    pub fn on(
        root: Root,
        index: Arc<dyn InstalledIndex>,
        modes: Modes,
        watch: Arc<dyn DirWatch>,
        rules: Arc<Rules>,
    ) -> Result<Self, ScanError> {
        let root_id = root.read_root_id()?;
        Ok(Self {
            root,
            root_id,
            index,
            modes,
            watch,
            rules,
            disk: Disk::default(),
            in_use: InUse::default(),
            checksums: Checksums::default(),
            snapshots: Mutex::default(),
            reported: BTreeMap::new(),
            arrived: Mutex::default(),
            overlong: Mutex::default(),
            originals: originals::Originals::default(),
            reports_births: false,
            conventions: Conventions::default(),
            sightings: None,
            is_restored: Box::new(|| false),
        })
    }

    /// Sets the list in which the scanner registers the files that it is reading.
    #[must_use]
    pub fn with_in_use(self, in_use: InUse) -> Self {
        Self { in_use, ..self }
    }

    /// Sets where the checksums of the chunks of large files are kept.
    #[must_use]
    pub fn with_checksums(self, checksums: Checksums) -> Self {
        Self { checksums, ..self }
    }

    /// Sets the detected properties of the folder's file system.
    #[must_use]
    pub fn with_volume(self, volume: Volume) -> Self {
        let root = self.root.with_volume(volume);
        Self { root, ..self }
    }

    /// Reports the creation time of each new directory in [`Fingerprint::ctime_ns`], if the file system has one. The engine
    /// uses it to tell a reused inode from a renamed directory, and does not store it.
    #[must_use]
    pub fn with_birth_times(self) -> Self {
        Self {
            reports_births: true,
            ..self
        }
    }

    /// Sets which names count for [`ScanReport::lock_files`].
    #[must_use]
    pub fn with_conventions(self, conventions: Conventions) -> Self {
        Self { conventions, ..self }
    }

    /// Passes the topmost ignored entries, the directories on which patterns depend, and the entries of each portion of changes to `send`,
    /// before that portion. They are for [`Input::Sightings`](p2p_sync_core::engine::Input::Sightings).
    #[must_use]
    pub fn with_sightings(self, send: impl Fn(Vec<Sighting>) + Send + Sync + 'static) -> Self {
        Self {
            sightings: Some(Box::new(send)),
            ..self
        }
    }

    /// Makes scans fail once `is_restored` says that a backup was copied over the folder. Internal.
    #[must_use]
    pub fn with_restore_check(self, is_restored: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self {
            is_restored: Box::new(is_restored),
            ..self
        }
    }

    /// Returns whether the index has an entry at a path.
    #[must_use]
    pub fn is_recorded(&self, path: &RelPath) -> bool {
        self.index.installed(path).is_some()
    }

    /// Sets how much disk space snapshots of databases must leave free.
    #[must_use]
    pub fn with_reserve(self, reserve: impl Into<SharedReserve>) -> Self {
        self.snapshots().reserve = reserve.into();
        self
    }

    /// Removes the snapshots of databases that are no longer in use; to be called about once a minute.
    pub fn expire_snapshots(&self) {
        self.snapshots().expire(&self.root, |path| {
            self.index.installed(path)?.entry.node.content()
        });
    }

    fn snapshots(&self) -> MutexGuard<'_, Snapshots> {
        self.snapshots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets which entries were reported at new paths, to free their memory.
    pub fn forget_arrivals(&self) {
        self.arrived().clear();
    }

    fn arrived(&self) -> MutexGuard<'_, BTreeMap<u64, RelPath>> {
        self.arrived.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn overlong(&self) -> MutexGuard<'_, BTreeSet<RelPath>> {
        self.overlong.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes full scans skip files that are unchanged since they were reported, so that none is read twice.
    pub fn set_told(&mut self, reported: BTreeMap<RelPath, Fingerprint>) {
        self.reported = reported;
    }

    /// Replaces the ignore rules from the next scan on.
    pub fn set_rules(&mut self, rules: Arc<Rules>) {
        self.rules = rules;
    }

    /// Checks that the folder is the one that was opened, and still in its place.
    ///
    /// # Errors
    /// [`ScanError::Io`] if this cannot be determined now; any other error says why it is not.
    pub fn check_root(&self) -> Result<(), ScanError> {
        if self.root.is_root(&self.root_id)? {
            if (self.is_restored)() {
                Err(ScanError::Restored)
            } else {
                Ok(())
            }
        } else if self.root.is_bare() {
            Err(ScanError::OwnDirGone)
        } else if (self.root.read_root_id()).is_err_and(|it| it.source.kind() == std::io::ErrorKind::NotFound)
        {
            Err(ScanError::RootDeleted)
        } else {
            Err(ScanError::RootChanged)
        }
    }

    /// Returns whether a path is verifiably absent; `false` if it cannot be examined.
    #[must_use]
    pub fn is_gone(&self, path: &RelPath) -> bool {
        self.root.forget_spelling(path);
        matches!(self.root.lstat(path), Ok(None))
    }

    /// Starts a scan of the whole folder. Changes are passed to `emit` in portions, parents before their children.
    ///
    /// # Errors
    /// [`ScanError`]
    pub fn scan_all<'a>(
        &'a self,
        stop: &'a AtomicBool,
        emit: &'a mut dyn FnMut(Vec<LocalChange>),
    ) -> Result<FullScan<'a>, ScanError> {
        let mut walk = Walk::new(self, FoundBy::Scan, stop, emit)?;
        self.watch.scan_begins();
        walk.enter(None);
        Ok(FullScan(walk))
    }

    /// Returns whether every change in the folder causes a hint, so that full scans find little.
    #[must_use]
    pub fn is_watched(&self) -> bool {
        self.watch.is_complete() && !self.root.volume().is_shared
    }

    /// Reads these files again even if they look unchanged.
    ///
    /// # Errors
    /// [`ScanError`]; changes that were reported before the error stay valid.
    pub fn read_again(
        &self,
        paths: &[RelPath],
        stop: &AtomicBool,
        emit: &mut dyn FnMut(Vec<LocalChange>),
    ) -> Result<ScanReport, ScanError> {
        let mut walk = Walk::new(self, FoundBy::Look, stop, emit)?;
        walk.read_unchanged();
        for path in paths {
            walk.look_at(path, Below::Changed)?;
        }
        walk.finish()
    }

    /// Scans these paths and what is below them. Blocks.
    ///
    /// # Errors
    /// [`ScanError`]; changes that were reported before the error stay valid.
    pub fn scan_paths(
        &self,
        paths: &[RelPath],
        below: Below,
        stop: &AtomicBool,
        emit: &mut dyn FnMut(Vec<LocalChange>),
    ) -> Result<ScanReport, ScanError> {
        let mut walk = Walk::new(self, FoundBy::Look, stop, emit)?;
        let mut starts = BTreeMap::new();
        let mut passed_by = Vec::new();
        let mut unknown = BTreeMap::new();
        for path in paths {
            let is_in_ignored = path.parent().is_some_and(|dir| self.rules.is_ignored(&dir, true));
            let start = if path.is_own() || is_in_ignored {
                path.clone()
            } else {
                self.first_unknown(path, &mut unknown)
            };
            // The index may receive the unknown directory before it is scanned; the path below it must still be examined.
            let below = if start == *path {
                below
            } else {
                passed_by.push(path);
                Below::All
            };
            let known = starts.entry(start).or_insert(below);
            if below == Below::All {
                *known = Below::All;
            }
        }
        self.merge_deleted_trees(&mut starts);
        walk.follow_links();
        let starts: Vec<(RelPath, Below)> = starts.into_iter().collect();
        let (mut rest, mut batch) = (&starts[..], TOGETHER);
        while !rest.is_empty() {
            let examined = walk.look_at_some(&rest[..batch.min(rest.len())])?;
            // A batch ends at a new directory, and its remaining rows are read again.
            (rest, batch) = (&rest[examined..], TOGETHER.min(2 * examined));
        }
        for path in passed_by {
            walk.look_if_absent(path);
        }
        walk.other_names()?;
        walk.finish()
    }

    /// Keeps only the top of each deleted tree, whose scan covers the rest. Otherwise every level would report all below it.
    fn merge_deleted_trees(&self, starts: &mut BTreeMap<RelPath, Below>) {
        let was_dir = |path: &RelPath| {
            self.index
                .installed(path)
                .is_some_and(|row| row.entry.node.is_dir())
        };
        let nested = starts
            .keys()
            .filter_map(|path| Some((path.clone(), path.parent()?)));
        let covered: Vec<_> = nested
            .filter(|(path, parent)| starts.contains_key(parent) && was_dir(path) && self.is_gone(parent))
            .collect();
        for (path, parent) in covered {
            starts.remove(&path);
            // It may be created again before it is scanned.
            starts.entry(parent).and_modify(|below| *below = Below::All);
        }
    }

    fn now(&self) -> BootInstant {
        self.root.dir().now().boot
    }

    fn birth_ns(&self, path: &RelPath) -> Option<i64> {
        let is_usable = self.reports_births && self.root.volume().notes_changes;
        let dir = is_usable.then(|| self.root.open_parent(path).ok())??;
        dir.birth_ns_at(path.file_name())
    }

    /// Returns which modes are synced, and what the file system preserves.
    const fn habits(&self) -> (Modes, Volume) {
        (self.modes, self.root.volume())
    }

    /// Returns whether modes or times on disk are less precise than those in the index.
    fn repeats_new_entries(&self) -> bool {
        let (modes, volume) = self.habits();
        modes != Modes::Full || !volume.keeps_modes
    }

    /// Returns the topmost ancestor of a path that is not in the index, or the path itself; `unknown` remembers which directories
    /// are not in the index.
    fn first_unknown(&self, path: &RelPath, unknown: &mut BTreeMap<RelPath, bool>) -> RelPath {
        let mut first = path.clone();
        for above in path.ancestors() {
            let is_unknown = match unknown.get(&above) {
                Some(is_unknown) => *is_unknown,
                None => {
                    let is_unknown = self.index.installed(&above).is_none();
                    unknown.insert(above.clone(), is_unknown);
                    is_unknown
                }
            };
            if is_unknown {
                first = above;
            }
        }
        first
    }
}

/// A scan of the whole folder, one directory at a time. Every call blocks; after an error, changes that were reported before it
/// stay valid.
pub struct FullScan<'a>(Walk<'a>);

impl std::fmt::Debug for FullScan<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FullScan").finish_non_exhaustive()
    }
}

impl FullScan<'_> {
    /// Scans the next directory; returns `false` if there is none.
    ///
    /// # Errors
    /// [`ScanError`]
    pub fn step(&mut self) -> Result<bool, ScanError> {
        self.0.step(Below::All)
    }

    /// Reports what was found so far, so that anything another scan finds from now on is newer. Deletions wait for the end, where
    /// they are verified again.
    ///
    /// # Errors
    /// [`ScanError`]
    pub fn hand_over(&mut self) -> Result<(), ScanError> {
        self.0.flush()
    }

    /// Scans the remaining directories and reports the remaining changes.
    ///
    /// # Errors
    /// [`ScanError`]
    pub fn finish(mut self) -> Result<ScanReport, ScanError> {
        self.0.run(Below::All)?;
        self.0.hidden_copies()?;
        let scanner = self.0.scanner();
        let report = self.0.finish()?;
        if !report.stopped {
            scanner.watch.scan_ended();
        }
        Ok(report)
    }
}

#[cfg(test)]
mod tests;
