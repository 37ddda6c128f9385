//! File locks that keep a second daemon out.

use std::fs::File;
use std::io;

use p2p_sync_platform::locks;

/// Holds the lock of a file while it lives. The kernel drops it when the process ends, however that ends.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    /// Locks a file for this process; returns `None` if it is locked already.
    ///
    /// # Errors
    /// If the file system has no locks.
    pub fn acquire(file: File) -> io::Result<Option<Self>> {
        // A `FileLock` must not be created and dropped, which would unlock.
        Ok(if locks::try_lock(&file)? {
            Some(Self(file))
        } else {
            None
        })
    }
}

impl Drop for FileLock {
    /// Closing the file is not enough: a program that is being started has the descriptor, too, until its first instruction.
    fn drop(&mut self) {
        // Nothing can be done about an error, and the end of the process unlocks as well.
        let _ = locks::unlock(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_of_the_descriptor_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let acquire = || FileLock::acquire(File::create(&path).unwrap()).unwrap();
        let lock = acquire().unwrap();
        let copy = lock.0.try_clone().unwrap();
        assert!(acquire().is_none());
        drop(lock);
        assert!(acquire().is_some());
        drop(copy);
    }
}
