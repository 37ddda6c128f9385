//! Opens the synced folder's files as real file descriptors, for components that pass them on. All other
//! access goes through [`crate::vfs`].

use std::io;
use std::path::{Path, PathBuf};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::{AsFd, OwnedFd};
use p2p_sync_platform::fs::{FileType, RawStat as Stat, raw_stat_at, status_of};

use crate::vfs::{Handle, Root, read_stat};
pub use crate::vfs::{Modes, PathError, ROOT_ID, ROOT_ID_LEN, is_dir_fingerprint};

/// The synced folder as an open directory.
#[derive(Debug)]
pub struct RootDir {
    root: Root,
    fd: OwnedFd,
}

impl RootDir {
    /// Opens the folder at `path` (which may be reached through links).
    ///
    /// # Errors
    /// [`PathError`] if it is not a directory that can be read.
    pub fn open(path: &Path) -> Result<Self, PathError> {
        let root = Root::open(path)?;
        let fd = root.open_dir(None).and_then(owned);
        Ok(Self {
            fd: fd.map_err(PathError::of("open", path))?,
            root,
        })
    }

    /// Returns the path by which the folder was opened.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.root.path()
    }

    /// Returns the descriptor of the folder itself.
    #[must_use]
    pub const fn fd(&self) -> &OwnedFd {
        &self.fd
    }

    /// Returns the full path of an entry, for messages.
    #[must_use]
    pub fn full(&self, rel: &RelPath) -> PathBuf {
        self.root.full(rel)
    }

    /// Returns whether a directory is on the same file system as the folder.
    #[must_use]
    pub fn same_device(&self, stat: &Stat) -> bool {
        self.root.same_device(&read_stat(&status_of(stat)))
    }

    /// Opens a directory of the folder; `None` is the folder itself.
    ///
    /// # Errors
    /// As `openat2`: ELOOP for a link on the way, EXDEV for another file system.
    pub fn open_dir(&self, dir: Option<&RelPath>) -> io::Result<OwnedFd> {
        owned(self.root.open_dir(dir)?)
    }

    /// Opens the parent directory of `path`.
    ///
    /// # Errors
    /// As [`open_dir`](Self::open_dir).
    pub fn open_parent(&self, path: &RelPath) -> io::Result<OwnedFd> {
        owned(self.root.open_parent(path)?)
    }

    /// Opens a file for reading; never blocks on a fifo and never follows a link.
    ///
    /// # Errors
    /// As `openat2`.
    pub fn open_file(&self, path: &RelPath) -> io::Result<OwnedFd> {
        owned(self.root.open_file(path)?)
    }

    /// Returns the status of the entry at a path. `None` is proof that it is absent: either its parent exists and has no such
    /// name, or an ancestor is absent or is not a directory according to its own `lstat`.
    ///
    /// # Errors
    /// Any error that prevents this proof (EACCES, EIO, ...).
    pub fn lstat(&self, path: &RelPath) -> io::Result<Option<Stat>> {
        match self.root.lstat(path)? {
            Some(_) => lstat_at(self.open_parent(path)?, path.file_name()),
            None => Ok(None),
        }
    }

    /// Reads the root id.
    ///
    /// # Errors
    /// [`PathError`] if it is missing or not 64 characters.
    pub fn read_root_id(&self) -> Result<String, PathError> {
        self.root.read_root_id()
    }

    /// Returns whether the folder is still the one identified by `root_id` and still at the path by which it was opened. It is
    /// not after an unmount, a move of the folder, or a restore over it; then no path may be treated as deleted.
    ///
    /// # Errors
    /// If the check failed for lack of file descriptors or memory, which does not concern the folder itself.
    pub fn is_root(&self, root_id: &str) -> Result<bool, PathError> {
        self.root.is_root(root_id)
    }
}

fn owned(file: Handle) -> io::Result<OwnedFd> {
    Ok(file.into_file()?.into())
}

/// Returns the status of a name in an open directory; `None` if it is absent.
///
/// # Errors
/// As `fstatat`, ENOENT excepted.
pub fn lstat_at(dir: impl AsFd, name: &[u8]) -> io::Result<Option<Stat>> {
    match raw_stat_at(dir, name) {
        Ok(stat) => Ok(Some(stat)),
        Err(Errno::NOENT) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

/// Returns whether this is a directory.
#[must_use]
pub fn is_dir(stat: &Stat) -> bool {
    FileType::from_raw_mode(status_of(stat).mode) == FileType::Directory
}

/// Returns the fingerprint of a result of `lstat`.
#[must_use]
pub fn fingerprint_of(stat: &Stat) -> Fingerprint {
    read_stat(&status_of(stat)).fingerprint()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_descriptors_are_those_of_the_folder() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("file"), "text").unwrap();
        let root = RootDir::open(dir.path()).unwrap();
        let path = RelPath::parse("file").unwrap();
        let stat = root.lstat(&path).unwrap().unwrap();
        let opened = rustix::fs::fstat(root.open_file(&path).unwrap()).unwrap();
        assert_eq!(fingerprint_of(&stat), fingerprint_of(&opened));
        assert!(!is_dir(&stat) && is_dir(&rustix::fs::fstat(root.fd()).unwrap()));
        assert!(root.same_device(&stat));
        assert!(lstat_at(root.fd(), b"other").unwrap().is_none());
    }
}
