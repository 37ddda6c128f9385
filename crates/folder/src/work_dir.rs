//! A directory in `.p2p-sync` that is kept open. Clean-up tools delete empty directories, and a descriptor of a deleted one accepts
//! no new file, so each use checks that the directory still has its name. Internal.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::BorrowedFd;
use p2p_sync_platform::fs::Mode;

use crate::vfs::Handle;

/// An open directory that is created again if it was deleted.
#[derive(Debug)]
pub struct WorkDir {
    /// Its parent and name; `None` if it cannot be deleted, or is only read.
    home: Option<(Arc<Handle>, &'static str)>,
    /// The directory and its inode number, which no other directory can get while this one is open.
    open: Mutex<(Arc<Handle>, u64)>,
}

/// Opens a directory of the daemon, and creates it if it is missing.
///
/// # Errors
/// If it cannot be created or opened.
pub fn make_dir(dir: &Handle, name: &[u8]) -> io::Result<Handle> {
    match dir.make_dir(name, Mode::RWXU) {
        Ok(()) | Err(Errno::EXIST) => Ok(dir.open_dir(name)?),
        Err(e) => Err(e.into()),
    }
}

impl WorkDir {
    /// Opens a directory, and creates it if it is missing.
    ///
    /// # Errors
    /// If it cannot be created or opened.
    pub fn open(parent: &Arc<Handle>, name: &'static str) -> io::Result<Self> {
        let dir = make_dir(parent, name.as_bytes())?;
        if dir.kernel().is_none() {
            return Ok(dir.into());
        }
        let ino = dir.stat()?.ino;
        Ok(Self {
            home: Some((Arc::clone(parent), name)),
            open: Mutex::new((Arc::new(dir), ino)),
        })
    }

    /// Returns the directory. If it is gone and cannot be created, as when `.p2p-sync` is gone too, using it fails.
    pub(crate) fn get(&self) -> Arc<Handle> {
        let lock = || self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let (dir, ino) = lock().clone();
        let Some((parent, name)) = &self.home else {
            return dir;
        };
        let is_gone = match parent.stat_at(name.as_bytes()) {
            Ok(stat) => stat.ino != ino,
            Err(error) => error == Errno::NOENT,
        };
        let reopen = || {
            let new = make_dir(parent, name.as_bytes()).ok()?;
            // A user's file may be moved there next.
            parent.sync_if_it_can().ok()?;
            let (ino, new) = (new.stat().ok()?.ino, Arc::new(new));
            *lock() = (Arc::clone(&new), ino);
            Some(new)
        };
        is_gone.then(reopen).flatten().unwrap_or(dir)
    }

    /// Calls `act` with the directory's descriptor.
    ///
    /// # Errors
    /// That of `act`; `NOTSUP` on a simulated disk.
    pub fn with_fd<T, E: From<Errno>>(
        &self,
        act: impl FnOnce(BorrowedFd<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        act(self.get().kernel().ok_or(Errno::NOTSUP)?)
    }
}

impl From<Handle> for WorkDir {
    fn from(dir: Handle) -> Self {
        Self {
            home: None,
            open: Mutex::new((Arc::new(dir), 0)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn all_users_get_the_same_new_directory_unless_its_parent_is_gone() {
        let top = tempfile::tempdir().unwrap();
        let (own, tmp) = (top.path().join("own"), top.path().join("own/tmp"));
        fs::create_dir(&own).unwrap();
        let parent = Arc::new(Handle::from(fs::File::open(&own).unwrap()));
        let [first, second] = [(); 2].map(|()| WorkDir::open(&parent, "tmp").unwrap());
        fs::remove_dir(&tmp).unwrap();
        make_dir(&first.get(), b"a").unwrap();
        assert_eq!(second.get().names().unwrap(), [b"a"]);
        fs::rename(&tmp, top.path().join("trash")).unwrap();
        make_dir(&second.get(), b"b").unwrap();
        assert_eq!(first.get().names().unwrap(), [b"b"]);
        assert!(tmp.join("b").exists());
        fs::remove_dir_all(&own).unwrap();
        assert!(make_dir(&first.get(), b"c").is_err() && !own.exists());
    }
}
