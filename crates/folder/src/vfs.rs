//! The calls by which installer, scanner and journal access the folder's disk, including its clock and randomness.
//!
//! They are answered by the kernel or by another [`FileSystem`]: the simulator runs the same code on disks that lose power, have
//! unusual properties, and let other programs act between any two calls.

mod bytes;
mod listings;
mod root;
pub(crate) mod times;

use std::fs::File;
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime};

use p2p_sync_core::time::Now;
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::{AsFd, BorrowedFd, OwnedFd};
use p2p_sync_platform::fs::{self, AtFlags, Mode, OFlags, RenameFlags};

pub(crate) use self::root::{MOUNTED, is_listed, is_locked, lacks_resources, lstat_at};
pub use self::root::{Modes, PathError, ROOT_ID, ROOT_ID_LEN, Root, is_dir_fingerprint};
use crate::clock;

/// Flags added to every open: links are not followed, and descriptors are not inherited by other programs.
const ALWAYS: OFlags = OFlags::NOFOLLOW.union(OFlags::CLOEXEC);
/// The mode of files that the daemon creates for itself.
const OWN_FILE: Mode = Mode::RUSR.union(Mode::WUSR);

/// The fields of `stat` that are used here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stat {
    /// The device number of the file system.
    pub dev: u64,
    /// The inode number.
    pub ino: u64,
    /// The number of hard links.
    pub links: u64,
    /// File type and permissions, as in `st_mode`.
    pub mode: u32,
    /// The length in bytes.
    pub size: u64,
    /// The modification time in nanoseconds since 1970.
    pub mtime_ns: i64,
    /// The change time in nanoseconds since 1970.
    pub ctime_ns: i64,
}

/// A replacement for the kernel's file system. Open files and directories are identified by numbers. Each method works like the
/// system call named in its error section; names are single components, and links are never followed.
pub trait FileSystem: std::fmt::Debug + Send + Sync {
    /// Opens a name in a directory; `.` is the directory itself. A new file is readable and writable by its owner.
    ///
    /// # Errors
    /// As `openat`.
    fn open(&self, dir: u64, name: &[u8], flags: OFlags) -> Result<u64, Errno>;
    /// Closes an open file.
    fn close(&self, file: u64);
    /// Returns the status of an open file.
    ///
    /// # Errors
    /// As `fstat`.
    fn stat(&self, file: u64) -> Result<Stat, Errno>;
    /// Returns the status of the entry with a name.
    ///
    /// # Errors
    /// As `fstatat`.
    fn stat_at(&self, dir: u64, name: &[u8]) -> Result<Stat, Errno>;
    /// Returns the names in a directory, without `.` and `..`.
    ///
    /// # Errors
    /// As `getdents`.
    fn names(&self, dir: u64) -> Result<Vec<Vec<u8>>, Errno>;
    /// Reads from an offset.
    ///
    /// # Errors
    /// As `pread`.
    fn read(&self, file: u64, at: u64, buffer: &mut [u8]) -> Result<usize, Errno>;
    /// Writes at an offset, or at the end of a file that was opened for appending.
    ///
    /// # Errors
    /// As `pwrite`.
    fn write(&self, file: u64, at: u64, bytes: &[u8]) -> Result<usize, Errno>;
    /// Truncates a file, or extends it with zeros.
    ///
    /// # Errors
    /// As `ftruncate`.
    fn truncate(&self, file: u64, len: u64) -> Result<(), Errno>;
    /// Makes a file, or the names in a directory, durable.
    ///
    /// # Errors
    /// As `fsync`.
    fn sync(&self, file: u64) -> Result<(), Errno>;
    /// Makes the whole file system durable.
    ///
    /// # Errors
    /// As `syncfs`.
    fn sync_all(&self) -> Result<(), Errno>;
    /// Creates a directory.
    ///
    /// # Errors
    /// As `mkdirat`.
    fn make_dir(&self, dir: u64, name: &[u8], mode: Mode) -> Result<(), Errno>;
    /// Creates a symbolic link.
    ///
    /// # Errors
    /// As `symlinkat`.
    fn make_link(&self, dir: u64, name: &[u8], target: &[u8]) -> Result<(), Errno>;
    /// Returns the target of a link.
    ///
    /// # Errors
    /// As `readlinkat`.
    fn read_link(&self, dir: u64, name: &[u8]) -> Result<Vec<u8>, Errno>;
    /// Renames an entry.
    ///
    /// # Errors
    /// As `renameat2`.
    fn rename(&self, from: (u64, &[u8]), to: (u64, &[u8]), flags: RenameFlags) -> Result<(), Errno>;
    /// Creates a hard link.
    ///
    /// # Errors
    /// As `linkat`.
    fn add_name(&self, from: (u64, &[u8]), to: (u64, &[u8])) -> Result<(), Errno>;
    /// Removes a name.
    ///
    /// # Errors
    /// As `unlinkat`.
    fn remove(&self, dir: u64, name: &[u8], flags: AtFlags) -> Result<(), Errno>;
    /// Sets the permissions.
    ///
    /// # Errors
    /// As `fchmod`.
    fn set_mode(&self, file: u64, mode: Mode) -> Result<(), Errno>;
    /// Sets the modification time in nanoseconds since 1970; with a name, that of the link there.
    ///
    /// # Errors
    /// As `utimensat`.
    fn set_time(&self, file: u64, link: Option<&[u8]>, mtime_ns: i64) -> Result<(), Errno>;
    /// Returns the creation time of the entry with a name in nanoseconds since 1970, if the file system records it.
    fn birth_ns_at(&self, _dir: u64, _name: &[u8]) -> Option<i64> {
        None
    }
    /// Returns the type number of the file system, as in `statfs`.
    fn kind(&self) -> u32;
    /// Returns the current time.
    fn now(&self) -> Now;
    /// Fills a buffer with random bytes.
    fn random(&self, buffer: &mut [u8]);
}

/// An open file or directory.
#[derive(Debug)]
pub struct Handle(Inner);

#[derive(Debug)]
enum Inner {
    Kernel(File),
    Other(Opened),
}

/// An open file of another file system.
#[derive(Debug)]
struct Opened {
    disk: Arc<dyn FileSystem>,
    file: u64,
    /// Where the next read or write begins.
    at: AtomicU64,
}

impl Drop for Opened {
    fn drop(&mut self) {
        self.disk.close(self.file);
    }
}

impl From<OwnedFd> for Handle {
    fn from(fd: OwnedFd) -> Self {
        Self(Inner::Kernel(File::from(fd)))
    }
}

impl From<File> for Handle {
    fn from(file: File) -> Self {
        Self(Inner::Kernel(file))
    }
}

impl Handle {
    /// Wraps an open file of a file system other than the kernel's.
    #[must_use]
    pub fn of(disk: Arc<dyn FileSystem>, file: u64) -> Self {
        let at = AtomicU64::new(0);
        Self(Inner::Other(Opened { disk, file, at }))
    }

    /// Returns the kernel's descriptor, for operations that only the kernel has; `None` for other file systems.
    pub(crate) fn kernel(&self) -> Option<BorrowedFd<'_>> {
        match &self.0 {
            Inner::Kernel(file) => Some(file.as_fd()),
            Inner::Other(_) => None,
        }
    }

    /// Returns the file as a [`File`] of the kernel.
    ///
    /// # Errors
    /// If it belongs to another file system.
    pub(crate) fn into_file(self) -> io::Result<File> {
        match self.0 {
            Inner::Kernel(file) => Ok(file),
            Inner::Other(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Opens a name in this directory.
    pub(crate) fn open(&self, name: impl AsRef<[u8]>, flags: OFlags) -> Result<Self, Errno> {
        match &self.0 {
            Inner::Kernel(dir) => Ok(fs::open_at(dir, name, flags | ALWAYS, OWN_FILE)?.into()),
            Inner::Other(Opened { disk, file, .. }) => {
                let opened = disk.open(*file, name.as_ref(), flags | ALWAYS)?;
                Ok(Self::of(Arc::clone(disk), opened))
            }
        }
    }

    /// Opens a directory in this one.
    pub(crate) fn open_dir(&self, name: impl AsRef<[u8]>) -> Result<Self, Errno> {
        self.open(name, OFlags::RDONLY | OFlags::DIRECTORY)
    }

    /// Opens a file in this directory for reading; never blocks on a fifo.
    pub(crate) fn open_file(&self, name: impl AsRef<[u8]>) -> Result<Self, Errno> {
        self.open(name, OFlags::RDONLY | OFlags::NONBLOCK)
    }

    /// Opens a file for reading that was opened with `O_PATH` and has this mode, even if its owner has no read permission yet.
    pub(crate) fn open_for_owner(&self, mode: Mode) -> Result<Self, Errno> {
        let pinned = self.kernel().ok_or(Errno::ACCESS)?;
        Ok(fs::open_for_owner(pinned, mode)?.into())
    }

    /// Opens the same file or directory again.
    pub(crate) fn again(&self) -> io::Result<Self> {
        match &self.0 {
            Inner::Kernel(file) => Ok(file.try_clone()?.into()),
            Inner::Other(_) => Ok(self.open(".", OFlags::RDONLY)?),
        }
    }

    pub(crate) fn stat(&self) -> Result<Stat, Errno> {
        match &self.0 {
            Inner::Kernel(file) => Ok(read_stat(&fs::stat(file)?)),
            Inner::Other(Opened { disk, file, .. }) => disk.stat(*file),
        }
    }

    pub(crate) fn stat_at(&self, name: &[u8]) -> Result<Stat, Errno> {
        match &self.0 {
            Inner::Kernel(dir) => Ok(read_stat(&fs::stat_at(dir, name)?)),
            Inner::Other(Opened { disk, file, .. }) => disk.stat_at(*file, name),
        }
    }

    pub(crate) fn birth_ns_at(&self, name: &[u8]) -> Option<i64> {
        match &self.0 {
            Inner::Kernel(dir) => fs::birth_ns_at(dir.as_fd(), name),
            Inner::Other(Opened { disk, file, .. }) => disk.birth_ns_at(*file, name),
        }
    }

    /// Returns the names in this directory, without `.` and `..`.
    ///
    /// # Errors
    /// As `getdents`.
    pub fn names(&self) -> io::Result<Vec<Vec<u8>>> {
        let dir = match &self.0 {
            Inner::Kernel(dir) => dir,
            Inner::Other(Opened { disk, file, .. }) => return Ok(disk.names(*file)?),
        };
        fs::entries(dir)?.map(|entry| Ok(entry?.name)).collect()
    }

    pub(crate) fn truncate(&self, len: u64) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(file) => fs::truncate(file, len),
            Inner::Other(Opened { disk, file, .. }) => disk.truncate(*file, len),
        }
    }

    /// Makes the file, or the names in the directory, durable.
    pub(crate) fn sync(&self) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(file) => fs::sync(file),
            Inner::Other(Opened { disk, file, .. }) => disk.sync(*file),
        }
    }

    /// Like [`sync`](Self::sync), but succeeds on file systems that do not support it.
    pub(crate) fn sync_if_it_can(&self) -> Result<(), Errno> {
        match self.sync() {
            Err(Errno::INVAL | Errno::NOTSUP | Errno::NOSYS) => Ok(()),
            other => other,
        }
    }

    /// Makes the contents of the file durable.
    pub(crate) fn sync_data(&self) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(file) => fs::sync_data(file),
            Inner::Other(Opened { disk, file, .. }) => disk.sync(*file),
        }
    }

    /// Makes the whole file system durable.
    pub(crate) fn sync_all(&self) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(file) => fs::sync_file_system(file),
            Inner::Other(Opened { disk, .. }) => disk.sync_all(),
        }
    }

    pub(crate) fn make_dir(&self, name: &[u8], mode: Mode) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(dir) => fs::make_dir(dir, name, mode),
            Inner::Other(Opened { disk, file, .. }) => disk.make_dir(*file, name, mode),
        }
    }

    pub(crate) fn make_link(&self, name: &[u8], target: &[u8]) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(dir) => fs::make_link(dir, name, target),
            Inner::Other(Opened { disk, file, .. }) => disk.make_link(*file, name, target),
        }
    }

    pub(crate) fn read_link(&self, name: &[u8]) -> Result<Vec<u8>, Errno> {
        match &self.0 {
            Inner::Kernel(dir) => fs::read_link(dir, name),
            Inner::Other(Opened { disk, file, .. }) => disk.read_link(*file, name),
        }
    }

    /// Renames an entry of this directory, and replaces an entry with the new name.
    pub(crate) fn rename(
        &self,
        name: impl AsRef<[u8]>,
        to: &Self,
        new: impl AsRef<[u8]>,
    ) -> Result<(), Errno> {
        self.rename_with(name, to, new, RenameFlags::empty())
    }

    pub(crate) fn rename_with(
        &self,
        name: impl AsRef<[u8]>,
        to: &Self,
        new: impl AsRef<[u8]>,
        flags: RenameFlags,
    ) -> Result<(), Errno> {
        let (name, new) = (name.as_ref(), new.as_ref());
        match (&self.0, &to.0) {
            (Inner::Kernel(from), Inner::Kernel(to)) => fs::rename(from, name, to, new, flags),
            (Inner::Other(Opened { disk, file: from, .. }), Inner::Other(Opened { file: to, .. })) => {
                disk.rename((*from, name), (*to, new), flags)
            }
            _ => Err(Errno::XDEV),
        }
    }

    /// Creates a hard link to an entry of this directory.
    pub(crate) fn add_name(&self, name: &[u8], to: &Self, new: &[u8]) -> Result<(), Errno> {
        match (&self.0, &to.0) {
            (Inner::Kernel(from), Inner::Kernel(to)) => fs::hard_link(from, name, to, new),
            (Inner::Other(Opened { disk, file: from, .. }), Inner::Other(Opened { file: to, .. })) => {
                disk.add_name((*from, name), (*to, new))
            }
            _ => Err(Errno::XDEV),
        }
    }

    /// Removes a file or link of this directory.
    pub(crate) fn remove(&self, name: impl AsRef<[u8]>) -> Result<(), Errno> {
        self.remove_with(name.as_ref(), AtFlags::empty())
    }

    /// Removes an empty directory from this one.
    pub(crate) fn remove_dir(&self, name: impl AsRef<[u8]>) -> Result<(), Errno> {
        self.remove_with(name.as_ref(), AtFlags::REMOVEDIR)
    }

    fn remove_with(&self, name: &[u8], flags: AtFlags) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(dir) => fs::remove(dir, name, flags),
            Inner::Other(Opened { disk, file, .. }) => disk.remove(*file, name, flags),
        }
    }

    pub(crate) fn set_mode(&self, mode: Mode) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(file) => fs::set_mode(file, mode),
            Inner::Other(Opened { disk, file, .. }) => disk.set_mode(*file, mode),
        }
    }

    /// Sets the modification time in nanoseconds since 1970.
    pub(crate) fn set_time(&self, mtime_ns: i64) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(file) => fs::set_time(file, mtime_ns),
            Inner::Other(Opened { disk, file, .. }) => disk.set_time(*file, None, mtime_ns),
        }
    }

    /// Sets the modification time of a link in this directory.
    pub(crate) fn set_link_time(&self, name: &[u8], mtime_ns: i64) -> Result<(), Errno> {
        match &self.0 {
            Inner::Kernel(dir) => fs::set_link_time(dir, name, mtime_ns),
            Inner::Other(Opened { disk, file, .. }) => disk.set_time(*file, Some(name), mtime_ns),
        }
    }

    /// Returns the type number of the file system, as in `statfs`; 0 if it is not available.
    pub(crate) fn kind(&self) -> u32 {
        match &self.0 {
            Inner::Kernel(file) => fs::kind(file),
            Inner::Other(Opened { disk, .. }) => disk.kind(),
        }
    }

    /// Returns how many threads to use, at most `most`. On simulated disks it is one, so that the order of calls is
    /// deterministic.
    pub(crate) const fn threads(&self, most: usize) -> usize {
        match &self.0 {
            Inner::Kernel(_) => most,
            Inner::Other(_) => 1,
        }
    }

    /// Returns the current time.
    pub(crate) fn now(&self) -> Now {
        match &self.0 {
            Inner::Kernel(_) => clock::now(),
            Inner::Other(Opened { disk, .. }) => disk.now(),
        }
    }

    /// Returns the wall clock, which is also the source of file times.
    pub(crate) fn wall(&self) -> SystemTime {
        match &self.0 {
            Inner::Kernel(_) => SystemTime::now(),
            Inner::Other(Opened { disk, .. }) => {
                SystemTime::UNIX_EPOCH + Duration::from_millis(disk.now().wall_ms)
            }
        }
    }

    /// Returns the monotonic clock.
    pub(crate) fn instant(&self) -> Instant {
        static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
        match &self.0 {
            Inner::Kernel(_) => Instant::now(),
            Inner::Other(Opened { disk, .. }) => *BEGAN + Duration::from_millis(disk.now().boot.as_millis()),
        }
    }

    pub(crate) fn random(&self, buffer: &mut [u8]) -> Result<(), getrandom::Error> {
        match &self.0 {
            Inner::Kernel(_) => getrandom::fill(buffer),
            Inner::Other(Opened { disk, .. }) => {
                disk.random(buffer);
                Ok(())
            }
        }
    }
}

pub(crate) const fn read_stat(status: &fs::Status) -> Stat {
    Stat {
        dev: status.dev,
        ino: status.ino,
        links: status.links,
        mode: status.mode,
        size: status.size,
        mtime_ns: status.mtime_ns,
        ctime_ns: status.ctime_ns,
    }
}

#[cfg(test)]
mod tests {
    use std::fs::FileTimes;

    use super::*;

    #[test]
    fn a_file_that_gets_a_time_keeps_the_one_of_its_last_access() {
        let dir = tempfile::tempdir().unwrap();
        let at = Handle::from(File::open(dir.path()).unwrap());
        let file = File::create(dir.path().join("file")).unwrap();
        let accessed = SystemTime::UNIX_EPOCH + Duration::new(1_000_000_000, 5);
        file.set_times(FileTimes::new().set_accessed(accessed)).unwrap();
        let set_time: [&dyn Fn(i64) -> Result<(), Errno>; 2] =
            [&|ns| at.open_file("file")?.set_time(ns), &|ns| {
                at.set_link_time(b"file", ns)
            }];
        for (set_time, ns) in set_time.iter().zip([-7, 1_600_000_000_123_456_789]) {
            set_time(ns).unwrap();
            assert_eq!(at.stat_at(b"file").unwrap().mtime_ns, ns);
            assert_eq!(file.metadata().unwrap().accessed().unwrap(), accessed);
        }
    }
}
