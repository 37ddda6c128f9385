//! Finds changes for which inotify has no event.
//!
//! * A mount or unmount inside the folder replaces a whole tree. It causes a full scan, which updates the watches and passes
//!   missing files through the delete guard.
//! * A write through a memory mapping only updates the file's times, so recently changed files are checked with `lstat`.
//!
//! One thread serves all folders. It reads only the mount table and leaves the rest to temporary threads, so that a folder on a
//! hung disk delays no other (I42).

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use p2p_sync_platform::ext::{MetadataExt as _, OsStrExt as _};
use p2p_sync_platform::mounts::{MountTable, Mounts};

use super::Shared;
use super::coalesce::Kind;

/// The time between two checks of recently changed files.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long a file is checked after its last change.
const RECENT: Duration = Duration::from_secs(15 * 60);
/// The pause after reading the mount table, which changes constantly on a container host.
const PAUSE: Duration = Duration::from_millis(100);

/// The watched folders; `None` until the thread has started.
static FOLDERS: Mutex<Option<Vec<Polled>>> = Mutex::new(None);

struct Polled {
    shared: Weak<Shared>,
    root: PathBuf,
    mounts: Option<Vec<Vec<u8>>>,
    /// The last check of recently changed files.
    check: Option<JoinHandle<()>>,
}

/// Polls a folder until its watcher is dropped.
pub(super) fn start(shared: &Arc<Shared>, root: &Path) {
    let mut folders = FOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
    if folders.is_none() {
        let table = MountTable::open();
        if let Err(error) = spawn(move || run(&table)) {
            tracing::warn!(%error, "Cannot start a thread; only full scans will find unmounts and memory-mapped writes");
            return;
        }
    }
    folders.get_or_insert_default().push(Polled {
        shared: Arc::downgrade(shared),
        root: root.to_owned(),
        // Read before the first scan, so that no change falls between the two.
        mounts: MountTable::open().read().map(|table| table.below(root)),
        check: None,
    });
}

fn spawn(work: impl FnOnce() + Send + 'static) -> std::io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("poll".to_owned()).spawn(work)
}

fn run(table: &MountTable) {
    let mut checked = Instant::now();
    loop {
        let has_timed_out = !table.wait(INTERVAL.saturating_sub(checked.elapsed()));
        let is_due = checked.elapsed() >= INTERVAL;
        if is_due {
            checked = Instant::now();
        }
        let mut folders = FOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
        let mounts = table.read();
        folders
            .get_or_insert_default()
            .retain_mut(|folder| folder.poll(mounts.as_ref(), is_due));
        drop(folders);
        if !has_timed_out {
            std::thread::sleep(PAUSE);
        }
    }
}

impl Polled {
    /// Returns whether the watcher still exists. Work that gets no thread is repeated by the next call.
    fn poll(&mut self, table: Option<&Mounts>, is_check_due: bool) -> bool {
        let Some(shared) = self.shared.upgrade() else {
            return false;
        };
        let current = table.map(|table| table.below(&self.root));
        if current.is_some() && current != self.mounts {
            let shared = Arc::clone(&shared);
            let rescan = move || {
                shared.lock().coalescer.overflow(Instant::now());
                shared.changed.notify_one();
            };
            if spawn(rescan).is_ok() {
                self.mounts = current;
            }
        }
        if is_check_due && self.check.as_ref().is_none_or(JoinHandle::is_finished) {
            let is_idle = shared
                .state
                .try_lock()
                .is_ok_and(|mut state| state.hinted.retain(is_recent).is_empty());
            let root = self.root.clone();
            self.check = if is_idle {
                None
            } else {
                spawn(move || check_recent_files(&shared, &root)).ok()
            };
        }
        true
    }
}

fn is_recent(at: &SystemTime) -> bool {
    at.elapsed().is_ok_and(|age| age < RECENT)
}

/// Hints at files that changed after their last hint. The scanner itself covers a change in the same clock tick.
fn check_recent_files(shared: &Shared, root: &Path) {
    let paths = shared.lock().hinted.retain(is_recent);
    for path in paths {
        let changed = change_time(&root.join(OsStr::from_bytes(path.as_bytes())));
        // A time in the future would cause a hint at every check.
        let Some(changed) = changed.filter(|at| *at <= SystemTime::now()) else {
            continue;
        };
        let mut state = shared.lock();
        if state.hinted.get(&path).is_some_and(|at| changed > *at) && !state.coalescer.is_pending(&path) {
            state.coalescer.hint(path, Kind::Touched, Instant::now());
            shared.changed.notify_one();
        }
    }
}

fn change_time(file: &Path) -> Option<SystemTime> {
    let meta = file.symlink_metadata().ok().filter(std::fs::Metadata::is_file)?;
    let since = Duration::new(meta.ctime().try_into().ok()?, meta.ctime_nsec().try_into().ok()?);
    SystemTime::UNIX_EPOCH.checked_add(since)
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::rel_path::RelPath;

    use super::*;

    #[test]
    fn a_recent_file_that_changed_without_an_event_is_hinted_at() {
        let (dir, shared) = (tempfile::tempdir().unwrap(), Shared::default());
        for (name, age, expected) in [
            ("same", Duration::ZERO, false),
            ("changed", INTERVAL, true),
            ("old", RECENT, false),
        ] {
            std::fs::write(dir.path().join(name), name).unwrap();
            let path = RelPath::parse(name).unwrap();
            shared.lock().hinted.insert(path.clone(), SystemTime::now() - age);
            check_recent_files(&shared, dir.path());
            assert_eq!(shared.lock().coalescer.is_pending(&path), expected, "{name}");
        }
    }
}
