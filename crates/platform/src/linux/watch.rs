//! inotify.

use std::collections::BTreeSet;
use std::fs::File;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

use notify::{Config, Event, EventKindMask, INotifyWatcher, RecursiveMode, Watcher as _};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::Errno;

/// The setting that limits the number of [`DirWatcher`]s, for messages.
pub const INSTANCE_LIMIT: &str = "fs.inotify.max_user_instances";
/// The setting that limits the number of watched directories, for messages.
pub const WATCH_LIMIT: &str = "fs.inotify.max_user_watches";

/// What the kernel is to report. Without opens: each would wake a thread, and a backup or a search would overflow its queue.
const REPORTED: EventKindMask = EventKindMask::CORE.union(EventKindMask::ACCESS_CLOSE);

/// Reports changes in individual directories, in order across all of them, including the close of a written file.
#[derive(Debug)]
pub struct DirWatcher(INotifyWatcher);

impl DirWatcher {
    /// Starts a thread that passes events to `handler`.
    pub fn new(handler: impl FnMut(notify::Result<Event>) + Send + 'static) -> notify::Result<Self> {
        let config = Config::default()
            .with_follow_symlinks(false)
            .with_event_kinds(REPORTED);
        INotifyWatcher::new(handler, config).map(Self)
    }

    /// Watches a file or the entries of a directory, but not its subdirectories.
    pub fn watch(&mut self, path: &Path) -> notify::Result<()> {
        self.0.watch(path, RecursiveMode::NonRecursive)
    }

    /// Ends a watch. Waits for the thread that calls the handler.
    pub fn unwatch(&mut self, path: &Path) -> notify::Result<()> {
        self.0.unwatch(path)
    }
}

/// A private file that a [`DirWatcher`] can watch. Once an event for it arrives, all earlier events have arrived too.
#[derive(Debug)]
pub struct Mark {
    _file: File,
    /// The path by which it is watched and opened.
    pub path: PathBuf,
}

impl Mark {
    /// Creates the file in memory; `None` if the system refuses.
    #[must_use]
    pub fn new() -> Option<Self> {
        let file = File::from(memfd_create("p2p-sync-mark", MemfdFlags::CLOEXEC).ok()?);
        let path = PathBuf::from(super::path_of(&file));
        Some(Self { _file: file, path })
    }
}

/// Notices that any program opens a file.
#[derive(Debug)]
pub struct OpenWatch(OwnedFd);

impl OpenWatch {
    /// Starts watching; `None` if the system refuses.
    pub fn new(file: impl AsFd) -> Option<Self> {
        let watch = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;
        inotify::add_watch(&watch, super::path_of(&file), WatchFlags::OPEN).ok()?;
        Some(Self(watch))
    }

    /// Returns whether the file was opened since the watch started.
    #[must_use]
    pub fn was_opened(&self) -> bool {
        rustix::io::ioctl_fionread(&self.0).is_ok_and(|bytes| bytes > 0)
    }
}

/// Like [`OpenWatch`], for many files.
#[derive(Debug)]
pub struct OpenWatchSet {
    watch: OwnedFd,
    opened: BTreeSet<i32>,
}

/// The watch number of the event that reports lost events.
const OVERFLOW: i32 = -1;

impl OpenWatchSet {
    /// Creates an empty set.
    pub fn new() -> Result<Self, Errno> {
        let watch = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        Ok(Self {
            watch,
            opened: BTreeSet::new(),
        })
    }

    /// Adds a file; returns its number.
    pub fn add(&self, file: impl AsFd) -> Result<i32, Errno> {
        inotify::add_watch(
            &self.watch,
            super::path_of(&file),
            WatchFlags::OPEN | WatchFlags::ONESHOT,
        )
    }

    /// Adds a file whose opens count only until it is closed unchanged; returns its number. The kernel merges equal events, so one
    /// close undoes all earlier opens.
    pub fn add_until_closed(&self, file: impl AsFd) -> Result<i32, Errno> {
        inotify::add_watch(
            &self.watch,
            super::path_of(&file),
            WatchFlags::OPEN | WatchFlags::CLOSE_NOWRITE,
        )
    }

    /// Returns whether the file with this number was opened since it was added. After lost events, all count as opened.
    pub fn was_opened(&mut self, number: i32) -> bool {
        let mut buffer = [MaybeUninit::uninit(); 1024];
        let mut events = inotify::Reader::new(&self.watch, &mut buffer);
        while let Ok(event) = events.next() {
            match event.events().contains(ReadFlags::CLOSE_NOWRITE) {
                true => self.opened.remove(&event.wd()),
                false => self.opened.insert(event.wd()),
            };
        }
        self.opened.contains(&number) || self.opened.contains(&OVERFLOW)
    }
}

/// Notices that a directory is released: it was removed, and the last file that was open in it is closed.
#[derive(Debug)]
pub struct ReleaseWatch(OwnedFd);

impl ReleaseWatch {
    /// Creates a watch without directories.
    pub fn new() -> Result<Self, Errno> {
        inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).map(Self)
    }

    /// Adds a directory; returns its number.
    pub fn add(&self, dir: &Path) -> Result<i32, Errno> {
        inotify::add_watch(&self.0, dir, WatchFlags::DELETE_SELF)
    }

    /// Returns the numbers of the directories released since the last call, without waiting.
    #[must_use]
    pub fn released(&self) -> Vec<i32> {
        let mut released = Vec::new();
        let mut buffer = [MaybeUninit::uninit(); 1024];
        let mut events = inotify::Reader::new(&self.0, &mut buffer);
        while let Ok(event) = events.next() {
            if event.events().contains(ReadFlags::DELETE_SELF) {
                released.push(event.wd());
            }
        }
        released
    }
}
