//! Detects programs that have a file locked or open. Without lock support, a file counts as unlocked.

use p2p_sync_platform::locks::{self, LockKind};
pub(crate) use p2p_sync_platform::locks::{Range, WHOLE};
use p2p_sync_platform::{process, watch};

use crate::vfs::{Handle, Stat};

/// The kind of a record lock.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lock {
    Shared,
    Exclusive,
}

impl Lock {
    const fn kind(self) -> LockKind {
        match self {
            Self::Shared => LockKind::Shared,
            Self::Exclusive => LockKind::Exclusive,
        }
    }

    /// Returns whether another program's lock excludes this one, without taking it.
    pub(crate) fn is_blocked(self, file: &Handle, range: Range) -> bool {
        file.kernel()
            .is_some_and(|fd| locks::is_range_blocked(fd, self.kind(), range))
    }

    /// Takes the lock until the file is closed; returns `false` if another program's lock excludes it.
    pub(crate) fn try_take(self, file: &Handle, range: Range) -> bool {
        file.kernel()
            .is_none_or(|fd| locks::try_lock_range(fd, self.kind(), range))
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
        let is_free = file.kernel().map(locks::try_lock) != Some(Ok(false))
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
            locks::unlock_ranges(fd);
            let _ = locks::unlock(fd);
        }
    }
}

/// Returns whether another process has the file with this name and status open. Processes of other users are visible only to
/// root.
pub(crate) fn is_open_elsewhere(name: &[u8], stat: &Stat) -> bool {
    process::is_open_elsewhere(name, (stat.dev, stat.ino))
}

/// Notices programs that open a file during or after [`is_open_elsewhere`].
#[derive(Debug)]
pub(crate) struct OpenWatch(watch::OpenWatch);

impl OpenWatch {
    /// Starts watching; `None` if the system cannot.
    pub(crate) fn new(file: &Handle) -> Option<Self> {
        watch::OpenWatch::new(file.kernel()?).map(Self)
    }

    pub(crate) fn was_opened(&self) -> bool {
        self.0.was_opened()
    }
}
