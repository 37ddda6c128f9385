//! The walk of a single scan, with an explicit stack; `walk/portion.rs` reports what it found.

mod deletions;
mod file_sets;
mod hidden_copies;
mod overlong;
mod portion;
mod renumbered;
mod search;
mod sightings;
mod unwatched;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use p2p_sync_core::engine::{FoundBy, LocalChange};
use p2p_sync_core::ignore::{IgnoreRules as _, Sighting};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::BootInstant;
use p2p_sync_core::tree::{Fingerprint, Installed, Node};
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::OsStrExt;
use p2p_sync_platform::fs::FileType;

use self::renumbered::Lookalikes;
use self::unwatched::Unwatched;
use super::observe::{date_of, observe};
use super::problems::{OTHER_FILE_SYSTEM, SPECIAL};
use super::{Below, HELD_MAX, ScanError, ScanReport, Scanner};
use crate::vfs::{MOUNTED, PathError, Stat, is_locked, lacks_resources, lstat_at, times};

/// The maximum number of changes reported at once.
const PORTION: usize = 512;
/// Bytes of files to hash after which a portion is reported (a single larger file is hashed alone).
const PORTION_BYTES: u64 = 4 << 20;
/// The longest time that a change waits to be reported.
const PORTION_TIME: Duration = Duration::from_secs(2);
/// The maximum number of paths that are compared with one reading of the index.
pub(super) const TOGETHER: usize = 256;
/// The maximum number of problems in a report.
const PROBLEMS_MAX: usize = 1000;
/// The maximum number of lock files in a report: more documents than anybody has open.
const LOCK_FILES_MAX: usize = 1000;

enum Found {
    Ready(LocalChange),
    /// A file to be hashed.
    Hash(RelPath, Option<Installed>),
}

pub(super) struct Walk<'a> {
    scanner: &'a Scanner,
    stop: &'a AtomicBool,
    found_by: FoundBy,
    emit: &'a mut dyn FnMut(Vec<LocalChange>),
    stack: Vec<Option<RelPath>>,
    found: Vec<Found>,
    found_bytes: u64,
    found_at: Instant,
    held: Vec<RelPath>,
    /// Dates of directories, reported after the contents of the directories.
    dates: Vec<LocalChange>,
    /// Other hard links of changed files, if they are to be examined.
    other_names: Option<BTreeSet<RelPath>>,
    /// Whether files named by the caller are read even if they look unchanged.
    reads_unchanged: bool,
    /// Files that only their inode numbers distinguish; filled on first use.
    lookalikes: Option<Lookalikes>,
    sightings: Vec<Sighting>,
    arrivals: search::Arrivals,
    unwatched: Option<Unwatched>,
    /// Whether a file changed without a new time. The next full scan checks again, in case the report is lost.
    has_hidden_write: bool,
    /// The time from which on the current entries have been examined.
    seen_at: BootInstant,
    report: ScanReport,
}

impl<'a> Walk<'a> {
    pub(super) fn new(
        scanner: &'a Scanner,
        found_by: FoundBy,
        stop: &'a AtomicBool,
        emit: &'a mut dyn FnMut(Vec<LocalChange>),
    ) -> Result<Self, ScanError> {
        scanner.root.forget_listings();
        let walk = Self {
            scanner,
            stop,
            found_by,
            emit,
            stack: Vec::new(),
            found: Vec::new(),
            found_bytes: 0,
            found_at: scanner.root.instant(),
            held: Vec::new(),
            dates: Vec::new(),
            other_names: None,
            reads_unchanged: !scanner.root.volume().notes_changes,
            lookalikes: None,
            sightings: Vec::new(),
            arrivals: search::Arrivals::default(),
            unwatched: (found_by == FoundBy::Scan)
                .then(|| Unwatched::until_now(&scanner.root))
                .flatten(),
            has_hidden_write: false,
            seen_at: scanner.now(),
            report: ScanReport::default(),
        };
        walk.check_root()?;
        Ok(walk)
    }

    pub(super) const fn scanner(&self) -> &'a Scanner {
        self.scanner
    }

    /// Pushes a directory onto the stack of directories to read.
    pub(super) fn enter(&mut self, dir: Option<RelPath>) {
        self.stack.push(dir);
    }

    /// Enables collecting the other hard links of changed files.
    pub(super) fn follow_links(&mut self) {
        self.other_names = Some(BTreeSet::new());
    }

    /// Enables reading files named by the caller even if they look unchanged.
    pub(super) const fn read_unchanged(&mut self) {
        self.reads_unchanged = true;
    }

    /// Examines the other hard links of the changed files.
    pub(super) fn other_names(&mut self) -> Result<(), ScanError> {
        for path in self.other_names.take().into_iter().flatten() {
            self.look_at(&path, Below::Changed)?;
        }
        Ok(())
    }

    fn note_other_names(&mut self, path: &RelPath, stat: &Stat, installed: Option<&Installed>) {
        let (Some(names), Some(installed)) = (&mut self.other_names, installed) else {
            return;
        };
        if stat.links > 1 && !names.contains(path) {
            names.extend(self.scanner.index.same_file(installed));
        }
        names.remove(path);
    }

    /// Reads all directories on the stack.
    pub(super) fn run(&mut self, below: Below) -> Result<(), ScanError> {
        while self.step(below)? {}
        Ok(())
    }

    /// Reads the next directory on the stack; returns `false` if there was none.
    pub(super) fn step(&mut self, below: Below) -> Result<bool, ScanError> {
        if self.stopped() {
            self.stack.clear();
        }
        let Some(dir) = self.stack.pop() else {
            return Ok(false);
        };
        if let Err(e) = self.read_dir(dir.as_ref(), below) {
            self.dir_failed(dir.as_ref(), &e)?;
        }
        self.flush_if_due()?;
        Ok(true)
    }

    /// Examines the first of these paths, and what is below them; returns how many, at least one.
    pub(super) fn look_at_some(&mut self, paths: &[(RelPath, Below)]) -> Result<usize, ScanError> {
        let seen_at = self.scanner.now();
        let names: Vec<&RelPath> = paths.iter().map(|(path, _)| path).collect();
        let installed = self.scanner.index.installed_at(&names);
        for (at, ((path, below), installed)) in paths.iter().zip(installed).enumerate() {
            self.seen_at = seen_at;
            self.compare(path, installed, *below)?;
            if !self.stack.is_empty() {
                // By the end of a long walk, the index may have changed.
                self.run(*below)?;
                return Ok(at + 1);
            }
        }
        Ok(paths.len())
    }

    /// Examines a single path.
    pub(super) fn look_at(&mut self, path: &RelPath, below: Below) -> Result<(), ScanError> {
        // The time is taken before the index is read: the engine then knows that later updates of the index were not seen here.
        self.seen_at = self.scanner.now();
        let installed = self.scanner.index.installed(path);
        self.compare(path, installed, below)
    }

    /// Compares what is at a path with what the index had there at `seen_at`.
    fn compare(
        &mut self,
        path: &RelPath,
        installed: Option<Installed>,
        below: Below,
    ) -> Result<(), ScanError> {
        if self.stopped() {
            return Ok(());
        }
        if path.is_own() {
            return self.hidden_copy(path, installed);
        }
        if self.companion(path, installed.as_ref()) {
            return self.flush_if_due();
        }
        let is_as_known = |stat: &Stat| {
            let fingerprint = installed.as_ref().map(|installed| installed.fingerprint);
            !stat.is_dir() && fingerprint == Some(stat.fingerprint())
        };
        match self.scanner.root.lstat(path) {
            // The usual case after an install; ignored or not, the file itself has nothing to report.
            Ok(Some(stat)) if !self.reads_unchanged && is_as_known(&stat) => {
                self.report.files += 1;
                self.check_log_of(path, stat.size);
            }
            Ok(Some(stat)) if self.is_below_ignored(path, stat.is_dir()) => self.sight_ignored(path),
            Ok(Some(stat)) => {
                if installed.is_none() && !stat.is_dir() {
                    self.push_deletions_below(path, true);
                }
                let fingerprint = stat.fingerprint();
                let looks_unchanged = installed
                    .as_ref()
                    .is_some_and(|installed| installed.fingerprint == fingerprint);
                if self.reads_unchanged && looks_unchanged && is_file(&stat) {
                    self.report.files += 1;
                    self.push(Found::Hash(path.clone(), installed), fingerprint.size);
                } else {
                    self.entry(path.clone(), &stat, installed, below);
                }
            }
            Ok(None) if self.is_below_ignored(path, was_dir(installed.as_ref())) => {}
            // The index may not contain a recently reported path yet, but the engine does.
            Ok(None) => self.hold_deletion(path.clone(), true),
            Err(e) => self.problem(path.clone(), &e),
        }
        self.flush_if_due()
    }

    /// Reports a path as deleted if it is absent. The walk of an ancestor that the index did not contain yet reports only what
    /// exists, because the index could not list what is missing.
    pub(super) fn look_if_absent(&mut self, path: &RelPath) {
        let absent = matches!(self.scanner.root.lstat(path), Ok(None));
        if absent && !self.stopped() && !self.is_below_ignored(path, false) {
            self.hold_deletion(path.clone(), true);
        }
    }

    /// Reports the remaining changes, deletions last.
    pub(super) fn finish(mut self) -> Result<ScanReport, ScanError> {
        if self.stopped() {
            self.report.stopped = true;
            self.found.clear();
            return Ok(self.report);
        }
        self.find_moved()?;
        self.release_held()?;
        self.release_dates()?;
        self.flush()?;
        if let Some(period) = self
            .unwatched
            .as_ref()
            .filter(|_| !self.has_hidden_write && !self.stopped())
        {
            period.close(&self.scanner.root);
        }
        self.report.retry.sort();
        self.report.retry.dedup();
        Ok(self.report)
    }

    fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    fn is_below_ignored(&self, path: &RelPath, is_dir: bool) -> bool {
        self.scanner.rules.is_ignored(path, is_dir)
    }

    fn check_root(&self) -> Result<(), ScanError> {
        self.scanner.check_root()
    }

    fn watch(&self, dir: Option<&RelPath>, ino: u64) -> bool {
        self.scanner.watch.watch(dir_path(dir), ino)
    }

    fn dir_failed(&mut self, dir: Option<&RelPath>, e: &io::Error) -> Result<(), ScanError> {
        let Some(dir) = dir else {
            let source = io::Error::new(e.kind(), e.to_string());
            return Err(PathError::of("read", self.scanner.root.path())(source).into());
        };
        if matches!(
            Errno::from_io_error(e),
            Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
        ) {
            // The directory was replaced after its entry was read.
            self.report.retry.push(dir.clone());
        } else {
            self.problem(dir.clone(), e);
        }
        Ok(())
    }

    fn read_dir(&mut self, dir: Option<&RelPath>, below: Below) -> io::Result<()> {
        self.seen_at = self.scanner.now();
        let fd = self.scanner.root.open_dir(dir)?;
        if is_locked(&fd) {
            // In a locked (encrypted) directory, the listed names are not the real ones.
            return Err(Errno::NOKEY.into());
        }
        // The watch is set before the directory is read, so that no change falls between the two.
        self.watch(dir, fd.stat()?.ino);
        let mut names = fd.names()?;
        names.sort_unstable();
        let mut known: BTreeMap<_, _> = self.scanner.index.children(dir).into_iter().collect();
        let mut subdirs = self.stack.len();
        for name in names {
            let path = match dir {
                Some(dir) => dir.join(&name),
                None => RelPath::parse(name),
            };
            let Ok(path) = path else {
                if let Some(dir) = dir {
                    self.note_overlong(dir);
                }
                continue;
            };
            let believed = known.remove(&path);
            if path.is_own() || self.companion(&path, believed.as_ref().and_then(Option::as_ref)) {
                continue;
            }
            // The name comes from the directory listing, so its spelling is exact.
            match lstat_at(&fd, path.file_name()) {
                Ok(Some(stat)) if self.scanner.rules.matches(&path, stat.is_dir()) => {
                    self.pass_by(path);
                }
                Ok(Some(stat)) => {
                    if matches!(believed, Some(None)) && !stat.is_dir() {
                        self.push_deletions_below(&path, true);
                    }
                    self.entry(path, &stat, believed.flatten(), below);
                }
                Ok(None) => known.extend(believed.map(|believed| (path, believed))),
                Err(e) => self.problem(path, &e),
            }
            if self.stopped() {
                return Ok(());
            }
        }
        known.retain(|path, installed| !self.companion(path, installed.as_ref()));
        for (path, installed) in known {
            let was_dir = installed.is_none_or(|installed| installed.entry.node.is_dir());
            if path.is_own() || self.scanner.rules.matches(&path, was_dir) {
                continue;
            }
            match self.scanner.root.look_at(&fd, &path) {
                Ok(None) => self.hold_deletion(path, true),
                // An install has just created it again. By name, its missing entries would pass the mass-delete guard.
                Ok(Some(stat)) if stat.is_dir() && was_dir && self.found_by == FoundBy::Scan => {
                    self.stack.push(Some(path.clone()));
                    self.report.retry.push(path);
                }
                Ok(Some(_)) => {
                    // The same holds if a file has just taken its place.
                    self.push_deletions_below(&path, was_dir && self.found_by == FoundBy::Scan);
                    self.report.retry.push(path);
                }
                Err(e) => self.problem(path, &e),
            }
        }
        // The stack is last in, first out.
        subdirs = subdirs.min(self.stack.len());
        self.stack[subdirs..].reverse();
        Ok(())
    }

    /// Notes an ignored entry.
    fn pass_by(&mut self, path: RelPath) {
        self.sight_ignored(&path);
        if self.scanner.conventions.is_lock_file(&path) && self.report.lock_files.len() < LOCK_FILES_MAX {
            self.report.lock_files.push(path);
        }
    }

    /// Returns whether this is a full scan and the file is unchanged since it was last reported.
    fn was_reported(&self, path: &RelPath, fingerprint: &Fingerprint) -> bool {
        self.found_by == FoundBy::Scan && self.scanner.reported.get(path) == Some(fingerprint)
    }

    /// Compares an entry with the index.
    fn entry(&mut self, path: RelPath, stat: &Stat, installed: Option<Installed>, below: Below) {
        self.report.files += 1;
        let fingerprint = stat.fingerprint();
        let changed = installed.as_ref().is_none_or(|i| i.fingerprint != fingerprint);
        let is_arrival = installed.as_ref().is_none_or(|i| i.fingerprint.ino != stat.ino);
        if is_arrival {
            self.arrivals.insert(stat.ino, &path);
        }
        let was_dir = was_dir(installed.as_ref());
        let period = self
            .unwatched
            .as_mut()
            .filter(|_| is_file(stat) && installed.is_some() && !was_dir);
        let must_read = period.is_some_and(|period| period.must_read(&fingerprint));
        match stat.file_type() {
            FileType::Directory => {
                if !self.scanner.root.same_device(stat) {
                    return self.name_problem(path, OTHER_FILE_SYSTEM);
                }
                if self.scanner.rules.is_anchor(&path) {
                    self.sight(&path);
                }
                let date = self.date_of(stat, installed.as_ref());
                if changed || date.is_some() {
                    let mut after =
                        observe(Node::Dir, fingerprint, installed.as_ref(), self.scanner.habits());
                    if is_arrival {
                        after.fingerprint.ctime_ns = self.scanner.birth_ns(&path).unwrap_or_default();
                    }
                    let mut change = LocalChange {
                        path: path.clone(),
                        seen_at: self.seen_at,
                        after: Some(after),
                        found_by: self.found_by,
                    };
                    if changed {
                        self.push(Found::Ready(change.clone()), 0);
                    }
                    if let (Some(date), Some(after)) = (date, &mut change.after) {
                        after.entry.mtime_ns = date;
                        self.dates.push(change);
                    }
                }
                // With another mode it may have become readable or unreadable.
                let same_dir = installed.as_ref().is_some_and(|i| {
                    was_dir && i.fingerprint.ino == fingerprint.ino && i.fingerprint.mode == fingerprint.mode
                });
                // A directory made by an install is in the index, but changes in it may have been missed before it was watched.
                let newly_watched = self.watch(Some(&path), fingerprint.ino);
                if below == Below::All || !same_dir || newly_watched {
                    self.stack.push(Some(path));
                }
            }
            _ if must_read => self.push(Found::Hash(path, installed), fingerprint.size),
            _ if !changed || self.was_reported(&path, &fingerprint) => {}
            FileType::RegularFile if self.is_renumbered(&path, fingerprint, installed.as_ref()) => {}
            FileType::RegularFile => {
                self.push_deletions_below(&path, was_dir);
                self.note_other_names(&path, stat, installed.as_ref());
                self.push(Found::Hash(path, installed), fingerprint.size);
            }
            FileType::Symlink => {
                self.push_deletions_below(&path, was_dir);
                self.link(path, fingerprint, installed.as_ref());
            }
            _ => {
                self.push_deletions_below(&path, was_dir);
                self.name_problem(path, SPECIAL);
            }
        }
    }

    fn link(&mut self, path: RelPath, fingerprint: Fingerprint, installed: Option<&Installed>) {
        let target = self
            .scanner
            .root
            .open_parent(&path)
            .and_then(|dir| Ok(dir.read_link(path.file_name())?));
        match target {
            Ok(target) if target.len() <= Node::MAX_TARGET => {
                let after = observe(
                    Node::Link { target },
                    fingerprint,
                    installed,
                    self.scanner.habits(),
                );
                self.push(
                    Found::Ready(LocalChange {
                        path,
                        seen_at: self.seen_at,
                        after: Some(after),
                        found_by: self.found_by,
                    }),
                    0,
                );
            }
            Ok(_) => self.name_problem(path, "The link target is longer than 4096 bytes"),
            Err(_) => self.report.retry.push(path),
        }
    }

    fn push(&mut self, found: Found, bytes: u64) {
        if self.found.is_empty() {
            self.found_at = self.scanner.root.instant();
        }
        self.found_bytes = self.found_bytes.saturating_add(bytes);
        self.found.push(found);
    }

    fn problem(&mut self, path: RelPath, e: &io::Error) {
        self.report.lacks |= lacks_resources(e);
        if e.kind() == io::ErrorKind::CrossesDevices {
            self.name_problem(path, MOUNTED);
        } else {
            self.name_problem(path, &e.to_string());
        }
    }

    fn name_problem(&mut self, path: RelPath, why: &str) {
        if self.report.problems.len() < PROBLEMS_MAX {
            self.report.problems.push((path, why.to_owned()));
        }
    }

    /// Returns the date of a directory if it should be reported.
    fn date_of(&self, stat: &Stat, installed: Option<&Installed>) -> Option<i64> {
        let root = &self.scanner.root;
        date_of(stat, installed, root.volume(), times::now_ns(root))
    }

    fn release_dates(&mut self) -> Result<(), ScanError> {
        for change in std::mem::take(&mut self.dates) {
            self.push(Found::Ready(change), 0);
            if self.found.len() >= PORTION {
                self.flush()?;
            }
        }
        Ok(())
    }

    fn flush_if_due(&mut self) -> Result<(), ScanError> {
        if self.held.len() > HELD_MAX {
            self.release_held()?;
        }
        if self.dates.len() > HELD_MAX {
            self.release_dates()?;
        }
        let due = self.found.len().max(self.sightings.len()) >= PORTION
            || self.found_bytes >= PORTION_BYTES
            || !self.found.is_empty() && self.scanner.root.instant() - self.found_at >= PORTION_TIME;
        if due { self.flush() } else { Ok(()) }
    }
}

fn dir_path(dir: Option<&RelPath>) -> &Path {
    Path::new(OsStr::from_bytes(dir.map_or(&[], RelPath::as_bytes)))
}

fn is_file(stat: &Stat) -> bool {
    stat.file_type() == FileType::RegularFile
}

fn was_dir(installed: Option<&Installed>) -> bool {
    installed.is_some_and(|installed| installed.entry.node.is_dir())
}
