//! Files on the disks of a test group.

use p2p_sync_core::engine::Observed;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::tree::{Entry, Fingerprint, Node};

/// A file in a test: its inode, and what is in it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct File {
    pub(crate) ino: u64,
    pub(crate) content: u64,
}

impl File {
    pub(crate) fn observed(self) -> Observed {
        let bytes = self.content.to_be_bytes();
        let size = bytes.len() as u64;
        let content = ContentHash::of(&bytes);
        let node = Node::File { content, size };
        let (mode, mtime_ns) = (0o644, 1);
        Observed {
            entry: Entry { node, mode, mtime_ns },
            fingerprint: Fingerprint {
                ino: self.ino,
                size,
                mtime_ns,
                ctime_ns: mtime_ns,
                mode,
            },
            manifest: None,
        }
    }
}

pub(crate) fn directory(ino: u64) -> Observed {
    let (node, mode, mtime_ns) = (Node::Dir, 0o755, 0);
    Observed {
        entry: Entry { node, mode, mtime_ns },
        fingerprint: Fingerprint {
            ino,
            mode,
            ..Fingerprint::default()
        },
        manifest: None,
    }
}
