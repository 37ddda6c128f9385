//! Processes, mostly through `/proc`.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::{fs, io};

use rustix::fs::Mode;
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, umask, waitid};
use rustix::thread::UnshareFlags;

/// The signal that ends a process whose file exceeds the size limit, unless it is caught.
pub const FILE_TOO_LARGE_SIGNAL: i32 = Signal::XFSZ.as_raw();
/// The unit of start times in `/proc/PID/stat`, in milliseconds.
const TICK_MS: u64 = 10;
/// The place of the start time there, counted from the state, which follows the program's name.
const STARTED: usize = 19;

/// Returns the name of this machine.
#[must_use]
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns a file or directory that this process has open at or below a directory.
#[must_use]
pub fn open_file_below(dir: &Path) -> Option<PathBuf> {
    let descriptors = fs::read_dir("/proc/self/fd").ok()?.flatten();
    descriptors
        .flat_map(|entry| fs::read_link(entry.path()))
        .find(|path| path.starts_with(dir))
}

/// Returns the former path of a current directory that was deleted.
pub fn deleted_current_dir() -> io::Result<PathBuf> {
    fs::read_link("/proc/self/cwd")
}

/// Returns whether this process ignores SIGHUP, as under `nohup`.
#[must_use]
pub fn is_hangup_ignored() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    // The lowest bit is signal 1.
    ignored.is_some_and(|mask| mask & 1 == 1)
}

/// Sets the nice value of this thread alone.
pub fn set_thread_priority(nice: i32) -> Result<(), Errno> {
    rustix::process::setpriority_process(Some(rustix::thread::gettid()), nice)
}

/// Sets the umask; returns the previous one.
pub fn set_umask(mask: u32) -> u32 {
    umask(Mode::from_bits_retain(mask)).bits()
}

/// Gives this thread a umask of its own. A system call filter may forbid that.
pub fn unshare_umask() -> Result<(), Errno> {
    #[expect(
        deprecated,
        reason = "what it does to open files is unsafe, which this does not ask for"
    )]
    let unshare = rustix::thread::unshare;
    unshare(UnshareFlags::FS)
}

/// Waits until a child exits, but does not reap it, so that its id is not reused yet.
pub fn wait_for_exit(child: &Child) -> Result<(), Errno> {
    let exit = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    retry_on_intr(|| waitid(WaitId::Pid(Pid::from_child(child)), exit)).map(drop)
}

/// Kills the process group that the child with this [id](Child::id) leads.
pub fn kill_group(leader: u32) -> Result<(), Errno> {
    let leader = i32::try_from(leader).ok().and_then(Pid::from_raw);
    kill_process_group(leader.ok_or(Errno::SRCH)?, Signal::KILL)
}

/// Returns whether another process has the file with this name, device and inode open. Processes of other users are visible
/// only to root.
#[must_use]
pub fn is_open_elsewhere(name: &[u8], file: (u64, u64)) -> bool {
    other_descriptors().any(|link| {
        // The name is compared first, because `stat` can hang on an unrelated network file system.
        fs::read_link(&link).is_ok_and(|target| target.file_name() == Some(OsStr::from_bytes(name)))
            && fs::metadata(&link).is_ok_and(|found| (found.dev(), found.ino()) == file)
    })
}

/// Returns the entries below a directory that are open for writing, relative to it. Processes of other users are visible only to
/// root.
#[must_use]
pub fn open_for_writing(dir: &Path) -> Vec<PathBuf> {
    open_with(dir, Mode::WUSR, other_descriptors())
}

/// Like [`open_for_writing`], and also for reading or as a memory mapping.
#[must_use]
pub fn open_below(dir: &Path) -> Vec<PathBuf> {
    let links = other_descriptors().chain(links_of_others("map_files"));
    open_with(dir, Mode::RUSR | Mode::WUSR, links)
}

fn open_with(dir: &Path, access: Mode, links: impl Iterator<Item = PathBuf>) -> Vec<PathBuf> {
    let Ok(dir) = dir.canonicalize() else {
        return Vec::new();
    };
    let open = links.filter_map(|link| {
        let path = fs::read_link(&link).ok()?.strip_prefix(&dir).ok()?.to_owned();
        access_of(&link)?.intersects(access).then_some(path)
    });
    open.collect()
}

/// Returns the name of a running process.
#[must_use]
pub fn name_of(process: u32) -> Option<String> {
    fs::read_to_string(format!("/proc/{process}/comm")).ok()
}

/// Returns the entries that a process has open for reading or writing, and whether each is open for writing.
pub fn open_files_of(process: u32) -> io::Result<Vec<(PathBuf, bool)>> {
    let mut files = Vec::new();
    for descriptor in fs::read_dir(format!("/proc/{process}/fd"))? {
        let link = descriptor?.path();
        match (fs::read_link(&link), access_of(&link)) {
            (Ok(path), Some(access)) if !access.is_empty() => files.push((path, access.contains(Mode::WUSR))),
            (Err(error), _) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(files)
}

/// The mode of a descriptor's link shows how the file was opened.
fn access_of(link: &Path) -> Option<Mode> {
    Some(Mode::from_raw_mode(fs::symlink_metadata(link).ok()?.mode()))
}

/// Returns the links to the open files of the other visible processes.
fn other_descriptors() -> impl Iterator<Item = PathBuf> {
    links_of_others("fd")
}

fn links_of_others(table: &'static str) -> impl Iterator<Item = PathBuf> {
    let entries = |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().flatten();
    let is_other = |process: &fs::DirEntry| {
        let id = process.file_name().to_str().and_then(|id| id.parse::<u32>().ok());
        id.is_some_and(|id| id != std::process::id())
    };
    entries("/proc".into())
        .filter(is_other)
        .flat_map(move |process| entries(process.path().join(table)))
        .map(|descriptor| descriptor.path())
}

/// A running process.
#[derive(Debug)]
pub struct Process(PathBuf);

impl Process {
    /// Returns the visible processes of a program.
    pub fn named(program: &str) -> impl Iterator<Item = Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().filter_map(Result::ok);
        entries.map(|entry| Self(entry.path())).filter(move |process| {
            fs::read_to_string(process.0.join("comm"))
                .is_ok_and(|name| name.strip_suffix('\n') == Some(program))
        })
    }

    /// Returns its start time in milliseconds since boot.
    #[must_use]
    pub fn started_ms(&self) -> Option<u64> {
        let stat = fs::read_to_string(self.0.join("stat")).ok()?;
        let (_, after_name) = stat.rsplit_once(") ")?;
        let ticks: u64 = after_name.split(' ').nth(STARTED)?.parse().ok()?;
        Some(ticks * TICK_MS)
    }

    /// Returns whether it has the file with this device and inode open.
    #[must_use]
    pub fn has_open(&self, file: (u64, u64)) -> bool {
        let entries = fs::read_dir(self.0.join("fd")).into_iter().flatten();
        let mut open = entries.filter_map(|entry| fs::metadata(entry.ok()?.path()).ok());
        open.any(|found| (found.dev(), found.ino()) == file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_known_by_what_it_has_open_and_when_it_started() {
        let dir = tempfile::tempdir().unwrap();
        let open = fs::File::create(dir.path().join("plan.odt")).unwrap();
        let found = open.metadata().unwrap();
        let (me, file) = (Process("/proc/self".into()), (found.dev(), found.ino()));
        assert!(me.has_open(file));
        drop(open);
        assert!(!me.has_open(file));
        let now_ms = crate::clock::since_boot().as_millis();
        let started_ms = u128::from(me.started_ms().unwrap());
        assert!(started_ms <= now_ms && now_ms - started_ms < 3_600_000);
    }
}
