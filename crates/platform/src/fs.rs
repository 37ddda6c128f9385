//! Files and directories. Names are bytes relative to an open directory, and links are not followed unless stated.
//!
//! The flag types, [`RawStat`] and [`Errno`](crate::Errno) are `rustix`'s on Linux, because released signatures of
//! `p2p_sync_folder` contain them.

mod write_behind;

pub use self::write_behind::WriteBehind;
pub use crate::sys::attributes::{
    Access, access, copy_access_lists, copy_attributes, copy_labels, set_group, set_owner,
};
pub use crate::sys::fs::{
    AtFlags, Mode, OFlags, RawStat, RenameFlags, birth, birth_ns_at, clone_file, entries, evict, hard_link,
    is_encrypted, make_dir, make_link, next_data, next_hole, open_at, open_beneath, open_dir, open_for_owner,
    open_unfollowed, punch_hole, raw_stat_at, read_link, remove, rename, set_link_time, set_mode, set_time,
    stat, stat_at, stat_path, status_of, sync, sync_data, sync_file_system, truncate,
};
pub use crate::sys::volume::{kind, space, space_at, traits};

/// The type of a directory entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileType {
    /// A regular file.
    RegularFile,
    /// A directory.
    Directory,
    /// A symbolic link.
    Symlink,
    /// A socket, FIFO or device.
    Special,
}

impl FileType {
    /// Returns the type in a [`Status::mode`].
    #[must_use]
    pub const fn from_raw_mode(mode: u32) -> Self {
        match mode & 0o170_000 {
            0o100_000 => Self::RegularFile,
            0o040_000 => Self::Directory,
            0o120_000 => Self::Symlink,
            _ => Self::Special,
        }
    }
}

/// The status of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Status {
    /// Identifies the file system.
    pub dev: u64,
    /// Identifies the file on its file system.
    pub ino: u64,
    /// The number of hard links.
    pub links: u64,
    /// Type and permissions, with the bit values of Unix; they are stored in fingerprints.
    pub mode: u32,
    /// The length in bytes.
    pub size: u64,
    /// The bytes allocated on disk.
    pub allocated: u64,
    /// The modification time in nanoseconds since 1970.
    pub mtime_ns: i64,
    /// The change time in nanoseconds since 1970.
    pub ctime_ns: i64,
}

/// An entry of a directory listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirEntry {
    /// The name as it is stored.
    pub name: Vec<u8>,
    /// `None` if the file system does not list types.
    pub file_type: Option<FileType>,
}

/// The inode and creation time of a file, which together identify it even if inodes are reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Birth {
    /// The inode number.
    pub ino: u64,
    /// Seconds since 1970.
    pub secs: i64,
    /// Nanoseconds within that second.
    pub nanos: u32,
}

/// The capacity of a file system, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Its size; 0 if it reports none.
    pub total: u64,
    /// Unused space, including any that is reserved for root.
    pub free: u64,
    /// Unused space that any user may fill.
    pub available: u64,
    /// Whether it is mounted read-only.
    pub is_read_only: bool,
    /// Whether it has no room for another file, whatever its size.
    pub is_out_of_inodes: bool,
}

/// The properties that follow from the type of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Traits {
    /// Files can change without this kernel: on a server, by another machine, or beneath the mount.
    pub is_shared: bool,
    /// Setting the time of a link does not affect its target.
    pub has_link_times: bool,
    /// A file keeps its inode number for its whole life.
    pub keeps_inodes: bool,
    /// [`ReleaseWatch`](crate::watch::ReleaseWatch) accounts for every open file.
    pub tracks_open_files: bool,
    /// A synced file may not have reached its server yet.
    pub uploads_late: bool,
}
