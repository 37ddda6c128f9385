//! Damage beneath the file system, which changes no timestamp.

use p2p_sync_core::rel_path::RelPath;

use super::files::Op;
use super::{Disk, Kind};

impl Disk {
    /// Flips the bit that makes the first letter of a file a capital.
    pub fn rot(&self, path: &RelPath) {
        if let Some(inode) = self.lstat(path)
            && let Kind::File(mut bytes) = inode.kind
            && let Some(first) = bytes.first_mut()
        {
            *first ^= 0x20;
            self.state().apply(Op::Write {
                ino: inode.ino,
                at: 0,
                bytes,
                mtime_ns: inode.mtime_ns,
                ctime_ns: inode.ctime_ns,
            });
            self.sync(path);
        }
    }

    /// Makes reads of a file fail with `EIO`, or succeed again.
    pub fn set_unreadable(&self, path: &RelPath, is_unreadable: bool) {
        let Some(inode) = self.lstat(path) else { return };
        let unreadable = &mut self.state().unreadable;
        if is_unreadable {
            unreadable.insert(inode.ino);
        } else {
            unreadable.remove(&inode.ino);
        }
    }
}
