//! A barrier that confirms that the watcher has received all earlier changes.
//!
//! inotify delivers events in order across all watches. So a private in-memory file is watched: once its
//! close event arrives, all earlier events have arrived too.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rustix::fs::{MemfdFlags, memfd_create};

/// How long a report may take. A kernel that makes none must not keep callers waiting.
pub(super) const PATIENCE: Duration = Duration::from_millis(500);

/// The file that is opened for writing, and closed.
#[derive(Debug)]
pub(super) struct Mark {
    _file: File,
    pub(super) path: PathBuf,
}

impl Mark {
    pub(super) fn new() -> Option<Self> {
        let file = File::from(memfd_create("p2p-sync-mark", MemfdFlags::CLOEXEC).ok()?);
        let path = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        Some(Self { _file: file, path })
    }
}

#[derive(Debug, Default)]
pub(super) struct CatchingUp {
    /// When the wait is over, while there is one.
    pub(super) until: Option<Instant>,
}

impl CatchingUp {
    pub(super) fn begin(&mut self, now: Instant) {
        self.until = Some(now + PATIENCE);
    }

    /// Notes that the mark was reported.
    pub(super) fn end(&mut self, now: Instant) {
        self.until = self.until.map(|_| now);
    }

    /// Returns whether a wait is over, once.
    pub(super) fn take_over(&mut self, now: Instant) -> bool {
        self.until.take_if(|until| *until <= now).is_some()
    }
}
