//! File locks that keep a second daemon out.

use std::fs::File;
use std::io;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

/// Holds the lock of a file while it lives. The kernel drops it when the process ends, however that ends.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    /// Locks a file for this process; returns `None` if it is locked already.
    ///
    /// # Errors
    /// If the file system has no locks.
    pub fn acquire(file: File) -> io::Result<Option<Self>> {
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Some(Self(file))),
            Err(Errno::WOULDBLOCK) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }
}

impl Drop for FileLock {
    /// Closing the file is not enough: a program that is being started has the descriptor, too, until its first instruction.
    fn drop(&mut self) {
        // Nothing can be done about an error, and the end of the process unlocks as well.
        let _ = flock(&self.0, FlockOperation::Unlock);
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
