//! Reads and writes the bytes of an open file.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::sync::atomic::Ordering;

use p2p_sync_platform::ext::FileExt;

use super::{Handle, Inner, Opened};

impl Handle {
    /// Returns the allocated bytes of an entry of this directory; 0 if it is gone.
    pub(crate) fn allocated_at(&self, name: &[u8]) -> u64 {
        let Some(dir) = self.kernel() else {
            return self.stat_at(name).map_or(0, |stat| stat.size);
        };
        p2p_sync_platform::fs::stat_at(dir, name).map_or(0, |status| status.allocated)
    }
}

impl Read for &Handle {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &self.0 {
            Inner::Kernel(file) => (&*file).read(buffer),
            Inner::Other(Opened { disk, file, at }) => {
                let count = disk.read(*file, at.load(Ordering::Relaxed), buffer)?;
                at.fetch_add(count as u64, Ordering::Relaxed);
                Ok(count)
            }
        }
    }
}

impl Write for &Handle {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &self.0 {
            Inner::Kernel(file) => (&*file).write(bytes),
            Inner::Other(Opened { disk, file, at }) => {
                let count = disk.write(*file, at.load(Ordering::Relaxed), bytes)?;
                at.fetch_add(count as u64, Ordering::Relaxed);
                Ok(count)
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl FileExt for Handle {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        match &self.0 {
            Inner::Kernel(file) => file.read_at(buffer, at),
            Inner::Other(Opened { disk, file, .. }) => Ok(disk.read(*file, at, buffer)?),
        }
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<usize> {
        match &self.0 {
            Inner::Kernel(file) => file.write_at(bytes, at),
            Inner::Other(Opened { disk, file, .. }) => Ok(disk.write(*file, at, bytes)?),
        }
    }
}

impl Seek for &Handle {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let (at, to) = match (&self.0, to) {
            (Inner::Kernel(file), to) => return (&*file).seek(to),
            (Inner::Other(Opened { at, .. }), SeekFrom::Start(to)) => (at, to),
            (Inner::Other(Opened { at, .. }), SeekFrom::Current(by)) => {
                (at, at.load(Ordering::Relaxed).saturating_add_signed(by))
            }
            (Inner::Other(Opened { at, .. }), SeekFrom::End(by)) => {
                (at, self.stat()?.size.saturating_add_signed(by))
            }
        };
        at.store(to, Ordering::Relaxed);
        Ok(to)
    }
}
