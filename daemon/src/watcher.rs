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

mod catching_up;
mod coalesce;
mod open_files;
mod polling;
mod recent;
mod replacing;

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use notify::event::{AccessKind, AccessMode, CreateKind, ModifyKind, RemoveKind, RenameMode};
use notify::{Config, ErrorKind, Event, EventKind, EventKindMask, INotifyWatcher, RecursiveMode, Watcher};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::BootInstant;
use tokio::sync::Notify;

use self::catching_up::{CatchingUp, Mark};
pub(crate) use self::coalesce::GONE_DELAY;
use self::coalesce::{Coalescer, Due, Kind, RENAME_DELAY};
use self::open_files::Filled;
use self::recent::Recent;

/// What the kernel is to report. Without opens: each would wake a thread, and a backup or a search would overflow its queue.
const REPORTED: EventKindMask = EventKindMask::CORE.union(EventKindMask::ACCESS_CLOSE);
/// The shortest time between two hints at paths: a stream of changes wakes its reader once for many of them.
const GATHER: Duration = Duration::from_millis(3);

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
    inotify: Arc<Mutex<Option<INotifyWatcher>>>,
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
    catching_up: CatchingUp,
    /// The path of the watcher's own mark.
    mark: Option<PathBuf>,
    /// How often a mode change of the mark was reported.
    drains: u64,
    /// Files that vanished, with the time until which they may be in the middle of a save.
    gaps: Recent<BootInstant>,
    /// The time of each path's last hint.
    hinted: Recent<SystemTime>,
    /// Watched directories, relative to the folder.
    watched: HashMap<PathBuf, Watch>,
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
            inotify: Arc::default(),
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
        let mut inotify = self.inotify.lock().unwrap_or_else(PoisonError::into_inner);
        if inotify.is_some() {
            return;
        }
        let (into, base) = (Arc::clone(&self.shared), self.root.clone());
        let handler = move |event: notify::Result<Event>| into.take(event, &base);
        let config = Config::default()
            .with_follow_symlinks(false)
            .with_event_kinds(REPORTED);
        let mut made = INotifyWatcher::new(handler, config);
        let mark = self.mark.as_ref().as_ref().map(|mark| &mark.path);
        let mark = mark.filter(|path| {
            let made = made.as_mut();
            made.is_ok_and(|inotify| inotify.watch(path, RecursiveMode::NonRecursive).is_ok())
        });
        let mut state = self.shared.lock();
        state.mark = mark.cloned();
        state.missing = made.as_ref().err().map(ToString::to_string);
        *inotify = made.ok();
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

    /// Notes that a full scan begins, which asks anew for what the kernel refused.
    pub fn scan_begins(&self) {
        self.connect();
        let mut state = self.shared.lock();
        state.scans += 1;
        state.exhausted = false;
    }

    /// Notes that a full scan has named every directory there is, and ends the watches of all others, such as
    /// newly ignored ones.
    pub fn scan_ended(&self) {
        let mut state = self.shared.lock();
        let now = state.scans;
        state.refused.retain(|_, scan| *scan == now);
        let mut unused = std::mem::take(&mut state.stale);
        unused.extend(
            state
                .watched
                .extract_if(|_, watch| watch.scan != now)
                .map(|(dir, _)| dir),
        );
        // `unwatch` waits for notify's thread, which takes this lock for each event.
        drop(state);
        if let Some(inotify) = self
            .inotify
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .as_mut()
        {
            for dir in unused {
                let _already_gone = inotify.unwatch(&self.root.join(dir));
            }
        }
    }

    /// Watches a directory, relative to the folder, and returns whether it was not watched before. Known ones cost
    /// nothing; safe to call for each directory of each scan.
    pub fn watch(&self, dir: &Path, ino: u64) -> bool {
        let Some(stale) = self.shared.lock().claim(dir, ino) else {
            return false;
        };
        let path = if dir.as_os_str().is_empty() {
            self.root.clone()
        } else {
            self.root.join(dir)
        };
        let result = {
            let mut inotify = self.inotify.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(inotify) = inotify.as_mut() else {
                self.shared.lock().watched.remove(dir);
                return false;
            };
            for old in stale {
                // An old name left in notify's tables would end the watch of the new one when it goes.
                let _ = inotify.unwatch(&self.root.join(old));
            }
            inotify.watch(&path, RecursiveMode::NonRecursive)
        };
        let mut state = self.shared.lock();
        let Err(error) = result else {
            state.refused.remove(&ino);
            return true;
        };
        state.watched.remove(dir);
        if matches!(error.kind, ErrorKind::MaxFilesWatch) {
            state.exhausted = true;
            state.refuse(ino);
        } else {
            // Removed meanwhile, or unreadable: the scan reports it.
            tracing::debug!(%error, "Cannot watch a directory");
        }
        false
    }

    /// Returns whether each directory that scans have found is watched.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let state = self.shared.lock();
        state.missing.is_none() && state.refused.is_empty()
    }

    /// Returns, for people, why changes are not noticed at once; `None` if they are.
    #[must_use]
    pub fn degraded(&self) -> Option<String> {
        let state = self.shared.lock();
        if let Some(why) = &state.missing {
            return Some(format!(
                "Cannot watch the folder ({why}), so it is scanned periodically; raise \
                 fs.inotify.max_user_instances or the daemon's open file limit"
            ));
        }
        if state.refused.is_empty() {
            return None;
        }
        let needed = state.watched.len() + state.refused.len();
        Some(format!(
            "Only {} of {needed} directories are watched and the rest are scanned periodically; raise \
             fs.inotify.max_user_watches by at least {}",
            state.watched.len(),
            state.refused.len(),
        ))
    }

    /// Returns how many paths wait to be hinted at; lost hints count as one.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.shared.lock().coalescer.waiting()
    }

    /// Returns whether a program is still writing a new file, as far as the kernel reported; there is a hint once it is
    /// complete.
    #[must_use]
    pub fn is_unfinished(&self, path: &RelPath) -> bool {
        self.shared.lock().coalescer.is_unfinished(path, Instant::now())
    }

    /// Returns how many directories are watched.
    #[must_use]
    pub fn watched(&self) -> usize {
        self.shared.lock().watched.len()
    }
}

impl Hints {
    /// Waits for the next hint.
    ///
    /// # Cancel safety
    /// Nothing is lost if the future is dropped.
    pub async fn next(&mut self) -> Hint {
        if let Some(until) = self.gathering {
            tokio::time::sleep_until(until.into()).await;
            self.gathering = None;
        }
        loop {
            let notified = self.shared.changed.notified();
            let due = {
                let mut state = self.shared.lock();
                if state.catching_up.take_over(Instant::now()) {
                    return Hint::CaughtUp;
                }
                let due = state.coalescer.poll(Instant::now());
                if let Some(Due::Paths(paths)) = &due {
                    let now = SystemTime::now();
                    paths
                        .iter()
                        .for_each(|path| state.hinted.insert(path.clone(), now));
                }
                due.ok_or_else(|| {
                    let deadlines = [state.coalescer.deadline(), state.catching_up.until];
                    deadlines.into_iter().flatten().min()
                })
            };
            match due {
                Ok(Due::Paths(paths)) => {
                    self.gathering = Some(Instant::now() + GATHER);
                    return Hint::Paths(paths);
                }
                Ok(Due::Overflow) => return Hint::Overflow,
                Ok(Due::Look(files)) => self.look_for_holes(files).await,
                Err(Some(at)) => {
                    let _ = tokio::time::timeout_at(at.into(), notified).await;
                }
                Err(None) => notified.await,
            }
        }
    }

    /// Looks how much of new files has been written, which may take a while on a slow disk.
    async fn look_for_holes(&self, files: Vec<RelPath>) {
        let root = self.root.clone();
        let look = move || {
            let look = |path: RelPath| {
                let filled = Filled::of(&root.join(OsStr::from_bytes(path.as_bytes())));
                (path, filled)
            };
            files.into_iter().map(look).collect()
        };
        let Ok(seen) = tokio::task::spawn_blocking(look).await else {
            // The runtime is ending.
            return std::future::pending().await;
        };
        self.shared.lock().coalescer.looked_at(seen, Instant::now());
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the events of notify; runs on its thread.
    fn take(&self, event: notify::Result<Event>, root: &Path) {
        let now = Instant::now();
        let mut state = self.lock();
        let drains = state.drains;
        let news = match event {
            Ok(event) => state.take_event(&event, root, now),
            Err(error) => {
                tracing::debug!(%error, "The watcher failed");
                state.lost(now);
                true
            }
        };
        if state.drains != drains {
            self.drained.notify_all();
        }
        drop(state);
        if news {
            self.changed.notify_one();
        }
    }
}

impl State {
    /// Counts a directory as watched, before the kernel is asked: an event about its removal in between, which ends the
    /// new watch as well, then uncounts it. Returns the names to be forgotten first, `None` if there is nothing to ask.
    fn claim(&mut self, dir: &Path, ino: u64) -> Option<Vec<PathBuf>> {
        let scan = self.scans;
        if let Some(watch) = self.watched.get_mut(dir).filter(|watch| watch.ino == ino) {
            watch.scan = scan;
            return None;
        }
        if self.exhausted {
            self.refuse(ino);
            return None;
        }
        self.watched.insert(dir.to_owned(), Watch { ino, scan });
        Some(std::mem::take(&mut self.stale))
    }

    fn refuse(&mut self, ino: u64) {
        self.refused.insert(ino, self.scans);
    }

    /// Returns whether there is something to be done.
    fn take_event(&mut self, event: &Event, root: &Path, now: Instant) -> bool {
        if event.need_rescan() {
            self.lost(now);
            return true;
        }
        if self.mark.as_ref().is_some_and(|mark| event.paths.contains(mark)) {
            if matches!(event.kind, EventKind::Modify(ModifyKind::Metadata(_))) {
                self.drains += 1;
                return false;
            }
            self.catching_up.end(now);
            return true;
        }
        let paths: Vec<_> = event.paths.iter().filter_map(|p| relative(p, root)).collect();
        let kind = match event.kind {
            EventKind::Access(AccessKind::Close(AccessMode::Write)) => Kind::Closed,
            EventKind::Access(_) => return false,
            EventKind::Create(CreateKind::Folder) => Kind::NewDir,
            EventKind::Create(_) => Kind::NewFile,
            EventKind::Remove(_) | EventKind::Modify(ModifyKind::Name(RenameMode::From)) => {
                for path in &paths {
                    if !self.unwatch(path) && event.kind != EventKind::Remove(RemoveKind::Folder) {
                        self.begin_gap(path, GONE_DELAY);
                    }
                }
                Kind::Gone
            }
            EventKind::Modify(ModifyKind::Name(RenameMode::Both)) => {
                let [from, to] = &paths[..] else { return false };
                if self.gaps.get(from).is_some() {
                    self.begin_gap(from, RENAME_DELAY);
                }
                self.coalescer.renamed(from.clone(), to.clone(), now);
                return true;
            }
            // What is moved here may be a directory, so it counts as one. A scan may have found it here already; that
            // watch is the old name's, and ended with it.
            EventKind::Modify(ModifyKind::Name(_)) => {
                for path in &paths {
                    self.unwatch(path);
                }
                Kind::NewDir
            }
            EventKind::Modify(ModifyKind::Metadata(_)) => Kind::Touched,
            EventKind::Modify(_) | EventKind::Any | EventKind::Other => Kind::Written,
        };
        let news = !paths.is_empty();
        for path in paths {
            self.coalescer.hint(path, kind, now);
        }
        news
    }

    /// A directory that is gone is watched no more, nor is what lies below it; its name may come back with the same
    /// inode. Returns whether the path was a watched directory.
    fn unwatch(&mut self, path: &RelPath) -> bool {
        let dir = Path::new(OsStr::from_bytes(path.as_bytes()));
        let was_watched = self.watched.remove(dir).is_some();
        if was_watched {
            let stale = self.watched.extract_if(|watched, _| watched.starts_with(dir));
            self.stale.extend(stale.map(|(path, _)| path));
        }
        was_watched
    }

    fn lost(&mut self, now: Instant) {
        // Among what was lost may be the end of a watched directory.
        self.watched.clear();
        self.coalescer.overflow(now);
    }
}

/// Returns a path of the folder; `None` for the folder itself, the daemon's own directory, and what is no path.
fn relative(path: &Path, root: &Path) -> Option<RelPath> {
    let inside = path.strip_prefix(root).ok()?;
    let path = RelPath::parse(inside.as_os_str().as_bytes()).ok()?;
    (!path.is_own()).then_some(path)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn rel(s: &str) -> RelPath {
        RelPath::parse(s).unwrap()
    }

    async fn until(hints: &mut Hints, path: &str) {
        loop {
            let Hint::Paths(paths) = hints.next().await else {
                continue;
            };
            if paths.contains(&rel(path)) {
                return;
            }
        }
    }

    #[tokio::test]
    async fn changes_in_watched_directories_are_hinted_at() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(".p2p-sync")).unwrap();
        fs::create_dir(dir.path().join("d")).unwrap();
        let (watcher, mut hints) = FileWatcher::start(dir.path());
        watcher.watch(Path::new(""), 1);
        watcher.watch(Path::new("d"), 2);
        watcher.watch(Path::new("d"), 2);
        assert_eq!((watcher.watched(), watcher.degraded()), (2, None));
        fs::write(dir.path().join(".p2p-sync/x"), "own").unwrap();
        fs::write(dir.path().join("d/f"), "f").unwrap();
        until(&mut hints, "d/f").await;
        fs::create_dir(dir.path().join("new")).unwrap();
        until(&mut hints, "new").await;
        fs::rename(dir.path().join("d/f"), dir.path().join("g")).unwrap();
        until(&mut hints, "g").await;
        fs::remove_file(dir.path().join("g")).unwrap();
        until(&mut hints, "g").await;
    }

    #[tokio::test]
    async fn whatever_changed_before_is_known_when_the_watcher_has_caught_up() {
        const COUNT: usize = 300;
        let dir = tempfile::tempdir().unwrap();
        let (watcher, mut hints) = FileWatcher::start(dir.path());
        watcher.watch(Path::new(""), 1);
        for i in 0..COUNT {
            fs::write(dir.path().join(i.to_string()), "f").unwrap();
        }
        assert!(watcher.catch_up());
        // Only the kernel's report may end the wait.
        if let Some(until) = &mut watcher.shared.lock().catching_up.until
            && *until > Instant::now()
        {
            *until += std::time::Duration::from_secs(3600);
        }
        let mut known = std::collections::BTreeSet::new();
        while let Hint::Paths(paths) = hints.next().await {
            known.extend(paths);
        }
        let state = watcher.shared.lock();
        let is_known = |name: &RelPath| known.contains(name) || state.coalescer.is_pending(name);
        for i in 0..COUNT {
            assert!(is_known(&rel(&i.to_string())), "{i}");
        }
        drop(state);
    }

    #[tokio::test]
    async fn reading_files_does_not_overflow_the_queue_of_the_kernel() {
        let dir = tempfile::tempdir().unwrap();
        let files = ["a", "b"].map(|name| dir.path().join(name));
        files.iter().for_each(|file| fs::write(file, "f").unwrap());
        let (watcher, mut hints) = FileWatcher::start(dir.path());
        watcher.watch(Path::new(""), 1);
        {
            // Nothing is taken from the queue meanwhile, which holds 16 384 reports unless it is told otherwise.
            let _busy = watcher.shared.lock();
            for file in files.iter().cycle().take(20_000) {
                File::open(file).unwrap();
            }
        }
        fs::write(&files[0], "changed").unwrap();
        assert_eq!(hints.next().await, Hint::Paths(vec![rel("a")]));
        assert_eq!(watcher.watched(), 1);
    }

    #[tokio::test]
    async fn a_directory_that_is_gone_can_be_watched_again() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("d/e")).unwrap();
        let (watcher, mut hints) = FileWatcher::start(dir.path());
        for (path, ino) in [("", 1), ("d", 2), ("d/e", 3)] {
            watcher.watch(Path::new(path), ino);
        }
        fs::rename(dir.path().join("d"), dir.path().join("moved")).unwrap();
        until(&mut hints, "moved").await;
        assert_eq!(watcher.watched(), 1);
        watcher.watch(Path::new("moved"), 2);
        watcher.watch(Path::new("moved/e"), 3);
        fs::write(dir.path().join("moved/e/f"), "f").unwrap();
        until(&mut hints, "moved/e/f").await;
    }

    #[test]
    fn what_was_refused_is_named_until_a_scan_has_found_every_directory_watched() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a", "b"] {
            fs::create_dir(dir.path().join(name)).unwrap();
        }
        let (watcher, _hints) = FileWatcher::start(dir.path());
        watcher.scan_begins();
        assert!(watcher.watch(Path::new(""), 1));
        // As if the kernel had refused the next one.
        watcher.shared.lock().exhausted = true;
        assert!(!watcher.watch(Path::new("a"), 2) && !watcher.watch(Path::new("b"), 3));
        watcher.scan_ended();
        let why = watcher.degraded().unwrap();
        assert!(
            why.contains("1 of 3") && why.contains("max_user_watches by at least 2"),
            "{why}"
        );
        // A full scan asks again; of the two one has gone meanwhile, which only the scan's end shows.
        watcher.scan_begins();
        assert!(watcher.watch(Path::new("a"), 2) && !watcher.is_complete());
        watcher.scan_ended();
        assert!(watcher.is_complete() && watcher.degraded().is_none());
    }

    #[test]
    fn a_removal_during_the_start_of_a_watch_ends_the_new_watch_too() {
        let mut state = State::default();
        let (root, now, dir) = (Path::new("/folder"), Instant::now(), Path::new("d"));
        let removed = Event::new(EventKind::Remove(RemoveKind::Folder));
        // Created again with another inode before the removal of the first one was reported.
        assert!(state.claim(dir, 1).is_some() && state.claim(dir, 2).is_some());
        assert!(state.claim(dir, 2).is_none());
        state.take_event(&removed.add_path("/folder/d".into()), root, now);
        assert!(state.claim(dir, 2).is_some());
    }

    #[test]
    fn a_directory_scanned_before_its_move_was_reported_is_watched_again() {
        let mut state = State::default();
        let (root, now) = (Path::new("/folder"), Instant::now());
        let name =
            |mode, path: &str| Event::new(EventKind::Modify(ModifyKind::Name(mode))).add_path(path.into());
        for (dir, ino) in [("d", 2), ("d/e", 3), ("moved", 2), ("moved/e", 3)] {
            assert!(state.claim(Path::new(dir), ino).is_some());
        }
        state.take_event(&name(RenameMode::From, "/folder/d"), root, now);
        state.take_event(&name(RenameMode::To, "/folder/moved"), root, now);
        let mut stale = state.claim(Path::new("moved"), 2).unwrap();
        stale.sort();
        assert_eq!(stale, [Path::new("d/e"), Path::new("moved/e")]);
        assert!(state.claim(Path::new("moved/e"), 3).is_some());
    }

    #[test]
    fn opens_own_files_and_foreign_paths_are_no_news() {
        let mut state = State::default();
        let root = Path::new("/folder");
        let event = |kind, path: &str| Event::new(kind).add_path(PathBuf::from(path));
        let open = EventKind::Access(AccessKind::Open(AccessMode::Any));
        let close = EventKind::Access(AccessKind::Close(AccessMode::Write));
        let now = Instant::now();
        assert!(!state.take_event(&event(open, "/folder/f"), root, now));
        assert!(!state.take_event(&event(close, "/folder/.p2p-sync/journal"), root, now));
        assert!(!state.take_event(&event(close, "/folder"), root, now));
        assert!(!state.take_event(&event(close, "/elsewhere/f"), root, now));
        assert!(state.take_event(&event(close, "/folder/f"), root, now));
        assert_eq!(state.coalescer.poll(now), Some(Due::Paths(vec![rel("f")])));
        let lost = Event::new(EventKind::Other).set_flag(notify::event::Flag::Rescan);
        assert!(state.take_event(&lost, root, now));
    }
}
