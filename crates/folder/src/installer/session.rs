//! State shared by the installs of one group: open directories, and the entries to make durable at the end.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::LazyLock;

use p2p_sync_core::engine::InstallContext;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::Mode;
use p2p_sync_platform::process::open_for_writing;

use super::served::Served;
use super::{Installer, meta, slots};
use crate::vfs::{Handle, Root};

/// The maximum number of directories held open; well below the usual limit of 1024 descriptors.
const DIRS_OPEN: usize = 64;
/// The number of entries from which on one `syncfs` is cheaper than an fsync for each.
const SYNCFS_FROM: usize = 24;
/// The number of threads that fsync at the same time; the disk merges their flushes.
const SYNC_THREADS: usize = 8;
/// The error for a recorded directory that is no longer at its path.
pub(super) const DIR_CHANGED: Errno = Errno::STALE;

pub(super) struct Session<'a> {
    root: &'a Root,
    installer: &'a Installer,
    pub(super) context: &'a InstallContext,
    pub(super) served: Served,
    /// Directories that have the restrictions of their origins.
    restricted: BTreeSet<RelPath>,
    dirs: BTreeMap<Option<RelPath>, Rc<Handle>>,
    touched_dirs: BTreeSet<Option<RelPath>>,
    touched_files: BTreeSet<RelPath>,
    made: Vec<(RelPath, Fingerprint)>,
    /// The entries that other programs have open for writing, once that was needed.
    written: OnceCell<Vec<PathBuf>>,
}

/// Whether to create missing directories.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Missing {
    /// Always, since a user's data needs a place.
    Make,
    /// Only those that are not recorded.
    MakeNew,
    Fail,
}

impl<'a> Session<'a> {
    pub(super) fn new(installer: &'a Installer) -> Self {
        static NONE: LazyLock<InstallContext> = LazyLock::new(InstallContext::default);
        Self::with_context(installer, &NONE)
    }

    pub(super) fn with_context(installer: &'a Installer, context: &'a InstallContext) -> Self {
        installer.root.forget_listings();
        Self {
            root: &installer.root,
            installer,
            context,
            served: Served::default(),
            restricted: BTreeSet::new(),
            dirs: BTreeMap::new(),
            touched_dirs: BTreeSet::new(),
            touched_files: BTreeSet::new(),
            made: Vec::new(),
            written: OnceCell::new(),
        }
    }

    /// Returns whether a path is one of [`InstallContext::moved_saves`], and its program is not done with it.
    pub(super) fn has_writer(&self, path: &RelPath) -> bool {
        let written = || self.written.get_or_init(|| open_for_writing(self.root.path()));
        self.context.moved_saves.contains(path)
            && self.root.dir().kernel().is_some()
            && (written().iter()).any(|open| open.as_os_str().as_encoded_bytes() == path.as_bytes())
    }

    /// Returns the directories that were created since the last call.
    pub(super) fn take_made(&mut self) -> Vec<(RelPath, Fingerprint)> {
        std::mem::take(&mut self.made)
    }

    /// Returns the parent directory of `path`.
    pub(super) fn parent(&mut self, path: &RelPath, missing: Missing) -> io::Result<Rc<Handle>> {
        self.dir(path.parent(), missing)
    }

    /// Makes sure that the existing directories above a path are as restricted as those that they continue.
    pub(super) fn restrict_above(&mut self, path: &RelPath) -> io::Result<()> {
        if self.context.origins.is_empty() {
            return Ok(());
        }
        for above in path.ancestors() {
            if let Some(origin) = self.installer.origin(&above, self.context)
                && !self.restricted.contains(&above)
                && let Ok(dir) = self.dir(Some(above.clone()), Missing::Fail)
            {
                self.installer.restrict_dir(origin, &dir, &above)?;
                self.restricted.insert(above);
            }
        }
        Ok(())
    }

    /// Fails if the file system would refuse or alter the name of a new entry.
    pub(super) fn check_name(&self, path: &RelPath) -> io::Result<()> {
        self.installer.names.check(self.root, path.file_name())
    }

    /// Records that an entry in the parent directory of `path` was changed.
    pub(super) fn touch(&mut self, path: &RelPath) {
        self.root.forget_spelling(path);
        self.touched_dirs.insert(path.parent());
    }

    /// Records that the mode or times of a file or directory were changed.
    pub(super) fn touch_itself(&mut self, path: &RelPath) {
        self.touched_files.insert(path.clone());
    }

    /// Closes all open directories, because one may have been removed or created.
    pub(super) fn forget_dirs(&mut self) {
        self.dirs.clear();
    }

    fn dir(&mut self, dir: Option<RelPath>, missing: Missing) -> io::Result<Rc<Handle>> {
        if let Some(fd) = self.dirs.get(&dir) {
            return Ok(Rc::clone(fd));
        }
        let recorded = dir
            .as_ref()
            .filter(|_| missing != Missing::Make)
            .and_then(|dir| self.context.dirs.get(dir));
        let fd = match (self.root.open_dir(dir.as_ref()), &dir) {
            (Err(e), Some(path)) if missing != Missing::Fail && e.kind() == io::ErrorKind::NotFound => {
                if recorded.is_some() {
                    return Err(DIR_CHANGED.into());
                }
                self.make_dir(path, missing)?
            }
            (fd, _) => fd?,
        };
        if let Some(ino) = recorded.filter(|ino| **ino != 0 && self.root.volume().keeps_inodes)
            && fd.stat()?.ino != *ino
        {
            return Err(DIR_CHANGED.into());
        }
        let fd = Rc::new(fd);
        if self.dirs.len() >= DIRS_OPEN {
            self.dirs.clear();
        }
        self.dirs.insert(dir, Rc::clone(&fd));
        Ok(fd)
    }

    fn make_dir(&mut self, path: &RelPath, missing: Missing) -> io::Result<Handle> {
        let parent = self.dir(path.parent(), missing)?;
        let name = path.file_name();
        self.check_name(path)?;
        let mode = if path.is_own() {
            Mode::RWXU
        } else {
            meta::dir_mode(self.installer.modes, 0o755)
        };
        let old = self
            .installer
            .open_origin(self.installer.origin(path, self.context));
        let first_mode = if old.is_some() { Mode::RWXU } else { mode };
        match writable(&parent, || slots::new_dir(&parent, name, first_mode)) {
            Ok(()) => {
                let fd = parent.open_dir(name)?;
                match old {
                    Some(old) => self.installer.carry_dir(&old, &fd, path, None)?,
                    None => meta::set_dir(&fd, mode)?,
                }
                self.touch(path);
                if !path.is_own() {
                    self.made.push((path.clone(), fd.stat()?.fingerprint()));
                }
                Ok(fd)
            }
            Err(Errno::EXIST) => {
                self.root.look_for_room(&parent, name)?;
                Ok(parent.open_dir(name)?)
            }
            Err(e) => Err(e.into()),
        }
    }

    /// Makes all recorded changes durable; returns the entries for which this failed.
    pub(super) fn make_durable(mut self) -> BTreeSet<Option<RelPath>> {
        self.dirs.clear();
        let count = self.touched_dirs.len() + self.touched_files.len();
        if count == 0 || count >= SYNCFS_FROM && self.root.sync_at_once() {
            return BTreeSet::new();
        }
        let files = self.touched_files.iter().map(|f| (Some(f.clone()), true));
        let all: Vec<_> = self
            .touched_dirs
            .iter()
            .map(|d| (d.clone(), false))
            .chain(files)
            .collect();
        let results = in_parallel(self.root, &all, |(path, is_file)| match (path, is_file) {
            (Some(path), true) => sync_opened(self.root.open_file(path), self.root),
            (dir, _) => sync_opened(self.root.open_dir(dir.as_ref()), self.root),
        });
        let failed = all.into_iter().zip(results).filter(|(_, result)| result.is_err());
        failed.map(|((path, _), _)| path).collect()
    }
}

fn sync_opened(file: io::Result<Handle>, root: &Root) -> io::Result<()> {
    match file {
        Ok(file) => Ok(sync(&file, root)?),
        // The entry was removed or is unreadable; syncing the whole file system covers everything written by the daemon.
        Err(_) => Ok(root.dir().sync_all()?),
    }
}

/// Makes an open file durable, by `syncfs` if the file system does not support fsync for it.
pub(super) fn sync(file: &Handle, root: &Root) -> Result<(), Errno> {
    match file.sync() {
        Err(Errno::INVAL | Errno::NOTSUP) => root.dir().sync_all(),
        other => other,
    }
}

/// Makes files durable with `sync_one`: one by one in parallel, or the whole file system at once if there are many.
pub(super) fn sync_many<T: Sync>(
    root: &Root,
    items: &[T],
    sync_one: impl Fn(&T) -> io::Result<()> + Sync,
) -> Vec<io::Result<()>> {
    if items.len() >= SYNCFS_FROM && root.sync_at_once() {
        return items.iter().map(|_| Ok(())).collect();
    }
    in_parallel(root, items, sync_one)
}

fn in_parallel<T: Sync>(
    root: &Root,
    items: &[T],
    work: impl Fn(&T) -> io::Result<()> + Sync,
) -> Vec<io::Result<()>> {
    let threads = root.dir().threads(SYNC_THREADS);
    if items.len() < 2 || threads < 2 {
        return items.iter().map(work).collect();
    }
    let part = items.len().div_ceil(threads);
    let work = &work;
    std::thread::scope(|scope| {
        let parts: Vec<_> = items
            .chunks(part)
            .map(|part| {
                (
                    part.len(),
                    scope.spawn(move || part.iter().map(work).collect::<Vec<_>>()),
                )
            })
            .collect();
        let lost = |len| {
            (0..len)
                .map(|_| Err(io::Error::other("A worker thread panicked")))
                .collect()
        };
        parts
            .into_iter()
            .flat_map(|(len, part)| part.join().unwrap_or_else(|_| lost(len)))
            .collect()
    })
}

/// Performs an operation in a directory. If its owner, which is this user, made it read-only, it is made writable for that
/// instant.
pub(super) fn writable<T>(dir: &Handle, work: impl Fn() -> Result<T, Errno>) -> Result<T, Errno> {
    let refused = match work() {
        Err(e @ (Errno::ACCESS | Errno::PERM)) => e,
        other => return other,
    };
    let mode = Mode::from_raw_mode(dir.stat()?.mode);
    if mode.contains(Mode::RWXU) {
        return Err(refused);
    }
    meta::set_dir_strictly(dir, mode | Mode::RWXU).map_err(|_| refused)?;
    let result = work();
    if let Err(error) = meta::set_dir_strictly(dir, mode) {
        tracing::warn!(%error, "Cannot make a directory read-only again");
    }
    result
}

/// Like [`writable`], for the move of an entry of `dir`. A directory that gets another parent must be writable itself.
pub(super) fn movable<T>(dir: &Handle, name: &[u8], work: impl Fn() -> Result<T, Errno>) -> Result<T, Errno> {
    writable(dir, || match work() {
        Err(Errno::ACCESS) => writable(&dir.open_dir(name).or(Err(Errno::ACCESS))?, &work),
        other => other,
    })
}
