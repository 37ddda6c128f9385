//! Entries of the folder: according to the ledger ([`Entry`]) and on this device's disk ([`Fingerprint`], [`Installed`]).

pub(crate) mod stat;

use self::stat::Stat;
use crate::ids::{ContentHash, Dot};
use crate::rel_path::RelPath;

/// The kind and content of an entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Node {
    /// A regular file.
    File {
        /// The hash of its bytes.
        content: ContentHash,
        /// Its length in bytes.
        size: u64,
    },
    /// A directory.
    Dir,
    /// A symbolic link; it is never followed.
    Link {
        /// The target, at most [`Node::MAX_TARGET`] bytes.
        target: Vec<u8>,
    },
}

impl Node {
    /// The maximum length of a link's target in bytes.
    pub const MAX_TARGET: usize = 4096;

    /// Returns the number of bytes to transfer: the size of a file, 0 for other entries.
    #[must_use]
    pub const fn size(&self) -> u64 {
        match self {
            Self::File { size, .. } => *size,
            Self::Dir | Self::Link { .. } => 0,
        }
    }

    /// Returns the content of a file.
    #[must_use]
    pub const fn content(&self) -> Option<ContentHash> {
        match self {
            Self::File { content, .. } => Some(*content),
            Self::Dir | Self::Link { .. } => None,
        }
    }

    /// Returns whether this is a directory.
    #[must_use]
    pub const fn is_dir(&self) -> bool {
        matches!(self, Self::Dir)
    }
}

/// An entry as described by a Put.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The kind and content.
    pub node: Node,
    /// Permission bits, within 0o777. Links have 0o777.
    pub mode: u32,
    /// Modification time in nanoseconds since 1970 UTC. For a directory, the date that was set explicitly, or 0 if none is known;
    /// in [`Installed`], that date as stored by the disk. Later changes to the contents of a directory update the date on each
    /// device, which is not published.
    pub mtime_ns: i64,
}

/// The result of `lstat` for an entry on this device; equal fingerprints mean that the entry is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Fingerprint {
    /// Inode number.
    pub ino: u64,
    /// Length in bytes; 0 for directories, whose sizes carry no information.
    pub size: u64,
    /// Modification time, nanoseconds since 1970; 0 for directories.
    pub mtime_ns: i64,
    /// Change time, nanoseconds since 1970; 0 for directories, where it changes with their contents.
    pub ctime_ns: i64,
    /// File type and permission bits (`st_mode & (S_IFMT | 0o777)`).
    pub mode: u32,
}

/// The entry that the engine expects at a path on this device's disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Installed {
    /// The entry; `mode` is that of the ledger, which the device may be unable to store.
    pub entry: Entry,
    /// The result of `lstat` after it was installed, or when it was hashed.
    pub fingerprint: Fingerprint,
    /// The versions with this content; empty for a directory that exists only because of its contents.
    pub dots: Vec<Dot>,
    /// The original path, if this is a conflict copy; `None` for an entry at its own path.
    pub copy_of: Option<RelPath>,
}

impl Installed {
    /// Returns whether this is the entry from before the path was ignored, which has not been examined since.
    #[must_use]
    pub const fn is_set_aside(&self) -> bool {
        self.fingerprint.stat().mode.is_none()
    }

    /// Returns the row for an ignored path. A file keeps its size and times, to tell damage from an edit later. Its inode is
    /// inverted, so that it matches no file in the detection of moves.
    pub(crate) fn set_aside(self) -> Self {
        let stat = match self.entry.node {
            Node::File { .. } => Stat {
                ino: Some(!self.fingerprint.ino),
                mode: None,
                ..self.fingerprint.stat()
            },
            Node::Dir | Node::Link { .. } => Stat::default(),
        };
        Self {
            fingerprint: stat.into(),
            ..self
        }
    }

    /// Reverses [`Self::set_aside`], assuming that the entry has its recorded mode. `None` for a link.
    pub(crate) fn taken_up(self) -> Option<Self> {
        let (ino, kind) = match self.entry.node {
            Node::File { .. } => (!self.fingerprint.ino, 0o100_000),
            Node::Dir => (0, 0o040_000),
            Node::Link { .. } => return None,
        };
        let fingerprint = Fingerprint {
            ino,
            mode: kind | self.entry.mode,
            ..self.fingerprint
        };
        Some(Self { fingerprint, ..self })
    }

    /// Returns whether this row was set aside, and a file may be the one that it describes. Earlier releases kept no inode, and
    /// a remount may change it.
    pub(crate) fn was_set_aside_for(&self, file: &Fingerprint) -> bool {
        let was = &self.fingerprint;
        self.is_set_aside()
            && (was.stat().ino.is_none_or(|ino| ino == !file.ino) || was.ctime_ns == file.ctime_ns)
    }

    /// Returns the inode by which a store indexes this row: that of a non-empty file that is not ignored.
    #[must_use]
    pub fn file_inode(&self) -> Option<u64> {
        let has_bytes = matches!(self.entry.node, Node::File { size: 1.., .. });
        (has_bytes && !self.is_set_aside()).then_some(self.fingerprint.ino)
    }
}
