//! Detects programs that have a file locked or open.
//!
//! Record locks are taken on the open file description (OFD). They conflict with the POSIX locks of other programs, but unlike
//! those they survive when another thread of the daemon closes the same file. Without lock support, a file counts as unlocked.

use std::ffi::OsStr;
use std::fs;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc::{self, c_int, c_short, off_t};
use rustix::fs::{FlockOperation, inotify};

use crate::vfs::{Handle, Stat};

/// A range of bytes as start and length; length 0 has no end.
pub(crate) type Range = (off_t, off_t);
/// The whole file.
pub(crate) const WHOLE: Range = (0, 0);

/// The kind of a record lock.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lock {
    Shared,
    Exclusive,
}

impl Lock {
    const fn on(self, (l_start, l_len): Range) -> libc::flock {
        let kind = match self {
            Self::Shared => libc::F_RDLCK,
            Self::Exclusive => libc::F_WRLCK,
        };
        libc::flock {
            l_type: kind as c_short,
            l_whence: libc::SEEK_SET as c_short,
            l_start,
            l_len,
            l_pid: 0,
        }
    }

    /// Returns whether another program's lock excludes this one, without taking it.
    pub(crate) fn is_blocked(self, file: &Handle, range: Range) -> bool {
        let mut lock = self.on(range);
        let answered = file
            .kernel()
            .is_some_and(|fd| fcntl(fd, FcntlArg::F_OFD_GETLK(&mut lock)).is_ok());
        answered && c_int::from(lock.l_type) != libc::F_UNLCK
    }

    /// Takes the lock until the file is closed; returns `false` if another program's lock excludes it.
    pub(crate) fn try_take(self, file: &Handle, range: Range) -> bool {
        let taken = file
            .kernel()
            .map(|fd| fcntl(fd, FcntlArg::F_OFD_SETLK(&self.on(range))));
        !matches!(taken, Some(Err(Errno::EAGAIN | Errno::EACCES)))
    }
}

/// A file that no other program has locked with `fcntl` or `flock`. None can lock it for writing until this is dropped.
#[derive(Debug)]
pub(crate) struct Claimed(Handle);

impl Claimed {
    /// Claims an open file; `None` if it is locked. If it is open for writing, readers are locked out as well.
    pub(crate) fn new(file: Handle) -> Option<Self> {
        if Lock::Exclusive.is_blocked(&file, WHOLE) {
            return None;
        }
        let claimed = Self(file);
        let file = claimed.file();
        let flocked = file
            .kernel()
            .map(|fd| rustix::fs::flock(fd, FlockOperation::NonBlockingLockExclusive));
        let is_free = flocked != Some(Err(rustix::io::Errno::WOULDBLOCK))
            && Lock::Shared.try_take(file, WHOLE)
            && Lock::Exclusive.try_take(file, WHOLE);
        is_free.then_some(claimed)
    }

    pub(crate) const fn file(&self) -> &Handle {
        &self.0
    }
}

impl Drop for Claimed {
    /// Closing is not enough: a child process that is just being started shares the description until its `exec`.
    fn drop(&mut self) {
        if let Some(fd) = self.0.kernel() {
            let unlock = libc::flock {
                l_type: libc::F_UNLCK as c_short,
                ..Lock::Shared.on(WHOLE)
            };
            let _ = fcntl(fd, FcntlArg::F_OFD_SETLK(&unlock));
            let _ = rustix::fs::flock(fd, FlockOperation::Unlock);
        }
    }
}

/// Returns whether another process has the file with this name and status open. Processes of other users are visible only to
/// root.
pub(crate) fn is_open_elsewhere(name: &[u8], stat: &Stat) -> bool {
    let is_other = |process: &fs::DirEntry| {
        let id = process.file_name().to_str().and_then(|id| id.parse::<u32>().ok());
        id.is_some_and(|id| id != std::process::id())
    };
    let processes = fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .filter(is_other);
    let descriptors = processes.flat_map(|process| {
        fs::read_dir(process.path().join("fd"))
            .into_iter()
            .flatten()
            .flatten()
    });
    descriptors.map(|descriptor| descriptor.path()).any(|link| {
        // The name is compared first, because `stat` can hang on an unrelated network file system.
        fs::read_link(&link).is_ok_and(|target| target.file_name() == Some(OsStr::from_bytes(name)))
            && fs::metadata(&link).is_ok_and(|file| (file.dev(), file.ino()) == (stat.dev, stat.ino))
    })
}

/// Notices programs that open a file during or after [`is_open_elsewhere`].
#[derive(Debug)]
pub(crate) struct OpenWatch(OwnedFd);

impl OpenWatch {
    /// Starts watching; `None` if inotify is not available.
    pub(crate) fn new(file: &Handle) -> Option<Self> {
        let link = format!("/proc/self/fd/{}", file.kernel()?.as_raw_fd());
        let watch = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK).ok()?;
        inotify::add_watch(&watch, link, inotify::WatchFlags::OPEN).ok()?;
        Some(Self(watch))
    }

    pub(crate) fn was_opened(&self) -> bool {
        rustix::io::ioctl_fionread(&self.0).is_ok_and(|bytes| bytes > 0)
    }
}
