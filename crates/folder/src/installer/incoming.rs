//! Receives a file of a known size into the temporary directory, piece by piece.
//!
//! The file has no content name until it is complete. Dropping an [`Incoming`] removes it, and so does the sweep after a crash.

use std::io::{self, Write as _};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;

use super::{Installer, slots};
use crate::free_space::SharedReserve;
use crate::vfs::Handle;

/// A file that is being received.
#[derive(Debug)]
pub struct Incoming {
    tmp: Handle,
    /// `None` once the file has been renamed.
    name: Option<String>,
    file: Handle,
    hasher: Box<blake3::Hasher>,
    missing: u64,
    reserve: SharedReserve,
}

impl Installer {
    /// Returns the fingerprint of the entry at a path, if there is one.
    ///
    /// # Errors
    /// Unless the parent is a directory that is reached without following a link.
    pub fn examine(&self, path: &RelPath) -> io::Result<Option<Fingerprint>> {
        self.root.open_parent(path)?;
        Ok(self.root.lstat(path)?.map(|stat| stat.fingerprint()))
    }

    /// Starts receiving `size` bytes.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] if they would use the reserve, or the error of the disk.
    pub fn receive(&self, size: u64) -> io::Result<Incoming> {
        let tmp = self.own.tmp.get().again()?;
        let mut random = [0; 8];
        tmp.random(&mut random).map_err(io::Error::other)?;
        let name = format!("incoming-{:016x}", u64::from_le_bytes(random));
        let incoming = Incoming {
            file: slots::create(&tmp, &name)?,
            tmp,
            name: Some(name),
            hasher: Box::default(),
            missing: size,
            reserve: self.reserve.clone(),
        };
        incoming.check_space()?;
        Ok(incoming)
    }
}

impl Incoming {
    /// Appends bytes. Blocks.
    ///
    /// # Errors
    /// `InvalidInput` beyond the announced size, `StorageFull` if the rest no longer fits, or the error of the disk.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let missing = self.missing.checked_sub(bytes.len() as u64);
        let missing = missing.ok_or_else(|| wrong_size("the file is larger than announced"))?;
        self.check_space()?;
        (&self.file).write_all(bytes)?;
        self.hasher.update(bytes);
        self.missing = missing;
        Ok(())
    }

    /// Returns the hash of the bytes so far.
    #[must_use]
    pub fn content(&self) -> ContentHash {
        ContentHash::new(*self.hasher.finalize().as_bytes())
    }

    /// Writes the file to disk, so that its install does not delay others. Blocks.
    ///
    /// # Errors
    /// `InvalidInput` if bytes are missing, or the error of the disk.
    pub fn flush(&self) -> io::Result<()> {
        if self.missing > 0 {
            return Err(wrong_size("the file is incomplete"));
        }
        Ok(self.file.sync_data()?)
    }

    /// Makes the file available to installs as its [`content`](Self::content).
    ///
    /// # Errors
    /// As [`flush`](Self::flush).
    pub fn finish(mut self) -> io::Result<()> {
        self.flush()?;
        // Empty files are installed without a temporary file.
        if let Some(name) = self.name.as_ref().filter(|_| self.hasher.count() > 0) {
            self.tmp.rename(name, &self.tmp, self.content().to_hex())?;
            self.name = None;
        }
        Ok(())
    }

    /// Unlike a download, a refused upload is not retried, so old versions do not give way to it.
    fn check_space(&self) -> io::Result<()> {
        let check = |fd| self.reserve.get().check(fd, self.missing);
        self.file.kernel().map_or(Ok(()), check)
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if let Some(name) = &self.name {
            // The next start sweeps what cannot be removed now.
            let _ = self.tmp.remove(name);
        }
    }
}

fn wrong_size(message: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, message)
}
