//! `flock` for whole files, and record locks for ranges.
//!
//! Record locks are taken on the open file description (OFD). They conflict with the POSIX locks of other programs, but unlike
//! those they survive when another thread of the daemon closes the same file.

use std::os::fd::AsFd;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc::{self, c_int, c_short, off_t};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::locks::{LockKind, Range, WHOLE};

/// Locks a whole file exclusively, and waits for that.
pub fn lock(file: impl AsFd) -> Result<(), Errno> {
    flock(file, FlockOperation::LockExclusive)
}

/// Locks a whole file exclusively; returns `false` if it is locked already.
pub fn try_lock(file: impl AsFd) -> Result<bool, Errno> {
    match flock(file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK) => Ok(false),
        Err(errno) => Err(errno),
    }
}

/// Releases the lock of a whole file.
pub fn unlock(file: impl AsFd) -> Result<(), Errno> {
    flock(file, FlockOperation::Unlock)
}

/// Returns whether another program's lock excludes this one, without taking it; `false` without lock support.
pub fn is_range_blocked(file: impl AsFd, kind: LockKind, range: Range) -> bool {
    let mut lock = record(Some(kind), range);
    fcntl(file, FcntlArg::F_OFD_GETLK(&mut lock)).is_ok() && c_int::from(lock.l_type) != libc::F_UNLCK
}

/// Locks a range until the file is closed; returns `false` only if another program's lock excludes it.
pub fn try_lock_range(file: impl AsFd, kind: LockKind, range: Range) -> bool {
    let taken = fcntl(file, FcntlArg::F_OFD_SETLK(&record(Some(kind), range)));
    !matches!(taken, Err(nix::Error::EAGAIN | nix::Error::EACCES))
}

/// Releases all range locks taken through this open file.
pub fn unlock_ranges(file: impl AsFd) {
    // Closing the file releases them too.
    let _ = fcntl(file, FcntlArg::F_OFD_SETLK(&record(None, WHOLE)));
}

fn record(kind: Option<LockKind>, (start, len): Range) -> libc::flock {
    let kind = match kind {
        Some(LockKind::Shared) => libc::F_RDLCK,
        Some(LockKind::Exclusive) => libc::F_WRLCK,
        None => libc::F_UNLCK,
    };
    libc::flock {
        l_type: kind as c_short,
        l_whence: libc::SEEK_SET as c_short,
        l_start: off_t::from(start),
        l_len: off_t::from(len),
        l_pid: 0,
    }
}
