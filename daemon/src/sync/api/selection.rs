//! Selective sync requests and responses.

use p2p_sync_core::rel_path::RelPath;

use super::files::Listed;

/// What lies in a directory of the group's folder, whether or not it is held here.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Parts {
    /// The directories in it, in byte order.
    pub dirs: Vec<Part>,
    /// The files directly in it.
    pub loose: Amount,
    /// Bytes that are free on the disk of the folder, if it says so.
    pub free: Option<u64>,
    /// The limit on the excluded files that are kept here.
    pub cache: Option<u64>,
}

/// Whether an entry is on this device, and stays.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Place {
    Pinned,
    Here,
    Partly,
    Elsewhere,
}

/// An entry of the group's folder, with its place.
#[derive(Debug)]
pub(crate) struct Placed {
    pub listed: Listed,
    /// For a directory, the total of its files, if that was asked for.
    pub bytes: Option<u64>,
    pub place: Place,
}

/// One directory, with all that lies below it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    /// The directory.
    pub dir: RelPath,
    /// What is in it.
    pub amount: Amount,
    /// Whether it is held here.
    pub held: Held,
}

/// Files and their bytes, as the ledger knows them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Amount {
    /// Files and links.
    pub files: u64,
    /// Their bytes.
    pub bytes: u64,
}

impl Amount {
    /// Returns the disk space that the files take at most on a file system with blocks of 4 KiB.
    pub(crate) const fn on_disk(self) -> u64 {
        self.bytes.saturating_add(self.files * 4096)
    }

    /// Adds a file.
    pub(crate) const fn add(&mut self, bytes: u64) {
        self.files += 1;
        self.bytes = self.bytes.saturating_add(bytes);
    }
}

/// Whether a directory is held on this device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Held {
    /// All of it, but for what is ignored by other patterns.
    Yes,
    /// Some directories below it are not.
    Partly,
    /// Nothing of it.
    No,
}

/// How far it is to remove directories from this device.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct LeaveStep {
    /// What was removed.
    pub removed: Amount,
    /// Bytes that are free again. What a program still writes to is not.
    pub freed: u64,
    /// What is in the way, if anything: nothing was removed then. At most [`MAX_NAMED`].
    pub obstacles: Vec<Obstacle>,
    /// How many there are.
    pub obstacles_total: u64,
    /// Files that only lie here, and stay. At most [`MAX_NAMED`].
    pub stayed: Vec<RelPath>,
    /// How many there are.
    pub stayed_total: u64,
    /// Whether it is over.
    pub done: bool,
}

/// Paths of one kind that an answer names.
pub(crate) const MAX_NAMED: usize = 100;

/// Why files cannot be removed from this device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Obstacle {
    /// The path it is about.
    pub path: RelPath,
    /// The reason, for display.
    pub reason: &'static str,
}

/// Directories that come back.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct TakenIn {
    /// What is in them.
    pub amount: Amount,
    /// Directories in them that are still not held.
    pub still_out: Vec<RelPath>,
    /// Bytes that are free on the disk of the folder, if it says so.
    pub free: Option<u64>,
}
