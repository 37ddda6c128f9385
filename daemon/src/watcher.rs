//! The watcher: hints of changes, as soon as the kernel reports them. The scan is authoritative.
//!
//! `notify` watches each directory by itself; the scanner names them as it walks ([`FileWatcher::watch`]).
//! Its handler only puts names into a coalescing set (`watcher/coalesce.rs` has their delays), from which
//! [`Hints::next`] takes. The daemon's own directory and paths outside the folder are dropped.
//!
//! When the kernel drops events, or too many paths wait, [`Hint::Overflow`] asks for a full scan. When it gives no more
//! watches, or no inotify instance at all, [`FileWatcher::degraded`] names the limit to raise; full scans carry on,
//! more often ([`FileWatcher::is_complete`]), and each of them asks the kernel once more. Nothing here survives a
//! crash; the scan at the start finds what was missed.

mod bursts;
mod catching_up;
mod coalesce;
mod events;
mod evidence;
mod former_paths;
mod hints;
mod new_dirs;
mod open_files;
mod polling;
mod recent;
mod replacing;
mod truncated;
mod watches;

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use notify::Event;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::BootInstant;
use p2p_sync_platform::watch::{DirWatcher, Mark};
use tokio::sync::Notify;

use self::catching_up::CatchingUp;
use self::coalesce::Coalescer;
pub(crate) use self::coalesce::GONE_DELAY;
use self::recent::Recent;

/// Something that may have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hint {
    /// These paths, sorted; at most 4096.
    Paths(Vec<RelPath>),
    /// Anything: hints were lost.
    Overflow,
    /// What had changed when [`FileWatcher::catch_up`] was called was hinted at, or [waits](FileWatcher::waiting) to be.
    CaughtUp,
}

/// Watches one folder; stops when it is dropped.
#[derive(Debug, Clone)]
pub struct FileWatcher {
    root: PathBuf,
    shared: Arc<Shared>,
    /// `None` while the kernel gives none.
    watcher: Arc<Mutex<Option<DirWatcher>>>,
    mark: Arc<Option<Mark>>,
}

/// The receiving end of a [`FileWatcher`].
#[derive(Debug)]
pub struct Hints {
    shared: Arc<Shared>,
    root: PathBuf,
    /// Until when changes gather after the last hint.
    gathering: Option<Instant>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Notify,
    /// Signals a change of `State::drains`.
    drained: Condvar,
}

#[derive(Debug, Default)]
struct State {
    coalescer: Coalescer,
    truncations: truncated::Truncations,
    catching_up: CatchingUp,
    burst: Option<bursts::Burst>,
    /// The path of the watcher's own mark.
    mark: Option<PathBuf>,
    /// How often a mode change of the mark was reported.
    drains: u64,
    /// Files that vanished, with the time until which they may be in the middle of a save.
    gaps: Recent<BootInstant>,
    /// Entries that were moved away, with the time until which only the scan for that hint may report them missing.
    moved: Recent<BootInstant>,
    former_paths: Recent<Vec<RelPath>>,
    /// The paths that an entry with former paths has left.
    passed: Recent<()>,
    /// When files that were open for writing were last closed.
    closed: Recent<Duration>,
    evidence: evidence::Evidence,
    new_dirs: new_dirs::NewDirs,
    /// The time of each path's last hint.
    hinted: Recent<SystemTime>,
    /// Watched directories, relative to the folder.
    watched: BTreeMap<PathBuf, Watch>,
    /// Directories, by inode, that the kernel gave no watch for, with the number of the full scan that found so.
    refused: HashMap<u64, u64>,
    /// Full scans begun.
    scans: u64,
    /// The kernel gave no more watches; it is asked again by the next full scan.
    exhausted: bool,
    /// Why there is no inotify instance.
    missing: Option<String>,
    /// Directories whose parent went elsewhere: the kernel still watches them under their old name.
    stale: Vec<PathBuf>,
}

#[derive(Debug)]
struct Watch {
    ino: u64,
    /// The last full scan during or after which the directory was found.
    scan: u64,
}

impl FileWatcher {
    /// Starts to watch `root`, in which nothing is watched until [`watch`](Self::watch) names a directory. Where the
    /// kernel gives no inotify instance, there are no hints until a later scan gets one.
    #[must_use]
    pub fn start(root: &Path) -> (Self, Hints) {
        let shared = Arc::<Shared>::default();
        let watcher = Self {
            root: root.to_owned(),
            shared: Arc::clone(&shared),
            watcher: Arc::default(),
            mark: Arc::new(Mark::new()),
        };
        watcher.connect();
        polling::start(&shared, root);
        let hints = Hints {
            shared,
            root: root.to_owned(),
            gathering: None,
        };
        (watcher, hints)
    }

    /// Asks the kernel for an inotify instance if there is none.
    fn connect(&self) {
        let mut watcher = self.watcher.lock().unwrap_or_else(PoisonError::into_inner);
        if watcher.is_some() {
            return;
        }
        let (into, base) = (Arc::clone(&self.shared), self.root.clone());
        let handler = move |event: notify::Result<Event>| into.take(event, &base);
        let mut made = DirWatcher::new(handler);
        let mark = self.mark.as_ref().as_ref().map(|mark| &mark.path);
        let mark = mark.filter(|path| {
            let made = made.as_mut();
            made.is_ok_and(|watcher| watcher.watch(path).is_ok())
        });
        let mut state = self.shared.lock();
        state.mark = mark.cloned();
        state.missing = made.as_ref().err().map(ToString::to_string);
        *watcher = made.ok();
    }

    /// Asks for [`Hint::CaughtUp`]. Returns whether there will be one: nothing is hinted at where nothing is watched.
    #[must_use]
    pub fn catch_up(&self) -> bool {
        let mark = {
            let mut state = self.shared.lock();
            let mark = state.mark.clone();
            if mark.is_some() {
                state.catching_up.begin(Instant::now());
            }
            mark
        };
        let Some(mark) = mark else { return false };
        // If it fails, the wait ends by itself.
        drop(File::options().write(true).open(mark));
        self.shared.changed.notify_one();
        true
    }

    /// Stops postponing the paths that wait to be hinted at, because a caller waits for them.
    pub(crate) fn hurry(&self) {
        self.shared.lock().coalescer.hurry(Instant::now());
    }

    /// Returns whether one of those paths still waits.
    pub(crate) fn is_hurrying(&self) -> bool {
        self.shared.lock().coalescer.is_hurrying()
    }

    /// Returns how many paths wait to be hinted at; lost hints count as one.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.shared.lock().coalescer.waiting()
    }

    /// Returns whether a program is still writing a new or truncated file, as far as the kernel reported; there is a hint once it is
    /// complete.
    #[must_use]
    pub fn is_unfinished(&self, path: &RelPath) -> bool {
        self.shared.lock().coalescer.is_unfinished(path, Instant::now())
    }

    /// Blocks until all events that the kernel has queued so far are processed.
    pub(crate) fn drain(&self) {
        drop(self.drained());
    }

    /// Returns when a writer last closed a file, as time since boot.
    pub(crate) fn closed_at(&self, path: &RelPath) -> Option<Duration> {
        self.shared.lock().closed.get(path).copied()
    }

    /// Returns how many directories are watched.
    #[must_use]
    pub fn watched(&self) -> usize {
        self.shared.lock().watched.len()
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
