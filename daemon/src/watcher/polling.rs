//! A thread that finds changes for which inotify has no event.
//!
//! * A mount or unmount inside the folder replaces a whole tree. It causes a full scan, which updates the watches and passes
//!   missing files through the delete guard.
//! * A write through a memory mapping only updates the file's times, so recently changed files are checked with `lstat`.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{Read as _, Seek as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::Shared;
use super::coalesce::Kind;

/// The time between two checks of recently changed files.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long a file is checked after its last change.
const RECENT: Duration = Duration::from_secs(15 * 60);
/// The pause after reading the mount table, which changes constantly on a container host.
const PAUSE: Duration = Duration::from_millis(100);

/// Starts the thread. It ends within [`INTERVAL`] after the watcher is dropped.
pub(super) fn start(shared: &Arc<Shared>, root: &Path) {
    let (shared, root) = (Arc::downgrade(shared), root.to_owned());
    let table = File::open("/proc/self/mountinfo").ok();
    // Read before the first scan, so that no change falls between the two.
    let mut mounts = read_mounts(table.as_ref(), &root);
    let mut checked = Instant::now();
    let run = move || loop {
        let mut fds: Vec<_> = table
            .iter()
            .map(|file| PollFd::new(file, PollFlags::PRI))
            .collect();
        let timeout = Timespec::try_from(INTERVAL.saturating_sub(checked.elapsed())).unwrap_or_default();
        let _interrupted = poll(&mut fds, Some(&timeout));
        let Some(shared) = shared.upgrade() else { return };
        let current = read_mounts(table.as_ref(), &root);
        if current.is_some() && current != mounts {
            mounts = current;
            shared.lock().coalescer.overflow(Instant::now());
            shared.changed.notify_one();
        }
        if checked.elapsed() >= INTERVAL {
            check_recent_files(&shared, &root);
            checked = Instant::now();
        }
        std::thread::sleep(PAUSE);
    };
    if let Err(error) = std::thread::Builder::new().name("poll".to_owned()).spawn(run) {
        tracing::warn!(%error, "Cannot start a thread; only full scans will find unmounts and memory-mapped writes");
    }
}

fn read_mounts(table: Option<&File>, root: &Path) -> Option<Vec<Vec<u8>>> {
    let (mut table, mut text) = (table?, Vec::new());
    table.rewind().ok()?;
    table.read_to_end(&mut text).ok()?;
    Some(mounts_below(&text, root))
}

/// Returns the mount points below `root` in a `mountinfo` table, escaped as they are there.
fn mounts_below(table: &[u8], root: &Path) -> Vec<Vec<u8>> {
    let mut prefix = Vec::new();
    for byte in root.join("").as_os_str().as_bytes() {
        match byte {
            b' ' | b'\t' | b'\n' | b'\\' => prefix.extend(format!("\\{byte:03o}").bytes()),
            _ => prefix.push(*byte),
        }
    }
    let lines = table.split(|byte| *byte == b'\n');
    let points = lines.filter_map(|line| line.split(|byte| *byte == b' ').nth(4));
    points
        .filter(|point| point.starts_with(&prefix))
        .map(<[u8]>::to_vec)
        .collect()
}

/// Hints at files that changed after their last hint. The scanner itself covers a change in the same clock tick.
fn check_recent_files(shared: &Shared, root: &Path) {
    let is_recent = |at: &SystemTime| at.elapsed().is_ok_and(|age| age < RECENT);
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
    fn only_mounts_inside_the_folder_count() {
        let points = ["/", r"/my\040sync", r"/my\040sync2/a", r"/my\040sync/photos"];
        let table = points
            .map(|point| format!("30 1 0:5 / {point} rw - tmpfs none rw\n"))
            .concat();
        assert_eq!(
            mounts_below(table.as_bytes(), Path::new("/my sync")),
            [points[3].as_bytes()]
        );
    }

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
