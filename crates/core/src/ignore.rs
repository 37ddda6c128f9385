//! Paths that this device ignores.
//!
//! An ignored path is *unknown* to this device: it neither publishes nor removes nor installs the path, regardless of its disk
//! and the ledger. Each device has its own rules.

mod naming;

use std::sync::Arc;

pub use self::naming::Naming;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::tree::Fingerprint;

/// The patterns for all devices, at the top of the folder. This file itself is never ignored.
pub const GROUP_FILE: &str = ".p2psyncignore";
/// The maximum size of a file of patterns in bytes: enough for hand-written patterns, and fast to compile.
pub const FILE_MAX: u64 = 64 << 10;

/// An anchored pattern, rewritten for the new name of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MovedPattern {
    /// The pattern that the user wrote, such as `/site/.env`.
    pub origin: String,
    /// The pattern that applies in addition, such as `/shop/.env`.
    pub text: String,
}

impl MovedPattern {
    /// Creates a moved pattern.
    #[must_use]
    pub const fn new(origin: String, text: String) -> Self {
        Self { origin, text }
    }
}

/// The result of the patterns that only this device's user can change, from the most private to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum OwnVerdict {
    /// They ignore the path.
    Ignored,
    /// None matches.
    Unmatched,
    /// A `!` pattern matches.
    Allowed,
}

/// An entry that the scanner has seen, with the facts by which it is recognised after a rename.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sighting {
    /// Where it was.
    pub path: RelPath,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// Its inode number.
    pub ino: u64,
    /// Its length in bytes.
    pub size: u64,
    /// Its modification time, in nanoseconds since 1970.
    pub mtime_ns: i64,
    /// Its creation time, if the file system records one.
    pub born_ns: Option<i64>,
    /// Whether the file system keeps inode numbers across a mount.
    pub keeps_inodes: bool,
    /// Checksums of the names in a directory that has no creation time.
    pub names: Vec<u32>,
    /// Where the entry is now, if only the watcher saw it at `path`.
    pub renamed_to: Option<RelPath>,
    /// The content of a file that is about to be reported.
    pub content: Option<ContentHash>,
    /// An older ignored or withheld file that has, or just had, the same bytes.
    pub copy_of: Option<RelPath>,
    /// Whether it is a directory with its own `.p2p-sync`.
    pub is_synced_folder: bool,
}

impl Sighting {
    /// Creates a sighting.
    #[must_use]
    pub const fn new(path: RelPath, is_dir: bool, found: Fingerprint, born_ns: Option<i64>) -> Self {
        Self {
            path,
            is_dir,
            ino: found.ino,
            size: found.size,
            mtime_ns: found.mtime_ns,
            born_ns,
            keeps_inodes: true,
            names: Vec::new(),
            renamed_to: None,
            content: None,
            copy_of: None,
            is_synced_folder: false,
        }
    }
}

/// Determines which paths are ignored. For the same path, a value must always return the same result.
pub trait IgnoreRules: std::fmt::Debug + Send + Sync {
    /// Returns whether a path is ignored, either itself or because of an ancestor; `is_dir` is whether it is a directory.
    fn is_ignored(&self, path: &RelPath, is_dir: bool) -> bool;

    /// Returns the result of this device's own patterns alone.
    fn own_verdict(&self, path: &RelPath, is_dir: bool) -> OwnVerdict {
        match self.is_ignored(path, is_dir) {
            true => OwnVerdict::Ignored,
            false => OwnVerdict::Unmatched,
        }
    }

    /// Returns whether an ignored file has a temporary name, so that renaming it publishes it.
    fn is_temporary(&self, _path: &RelPath) -> bool {
        false
    }

    /// Returns how the patterns name an ignored entry.
    fn naming(&self, path: &RelPath, _is_dir: bool) -> Naming {
        match path.parent().is_some_and(|dir| self.is_ignored(&dir, true)) {
            true => Naming::Contents,
            false if self.is_temporary(path) => Naming::Temporary,
            false => Naming::Private,
        }
    }

    /// Returns whether there are patterns besides the built-in ones.
    fn has_user_patterns(&self) -> bool {
        false
    }

    /// Returns whether patterns are missing because they are unusable, exceed a limit or cannot be read.
    fn is_partial(&self) -> bool {
        false
    }

    /// Returns the path of the configuration file from which patterns were read; empty if there is none.
    fn configuration(&self) -> &[u8] {
        &[]
    }

    /// Returns whether entries that were kept back stay unpublished until a user releases them.
    fn withholds(&self) -> bool {
        true
    }

    /// Returns whether a pattern depends on the path of a directory, also through a wildcard.
    fn is_anchor(&self, dir: &RelPath) -> bool {
        self.anchors().contains(dir)
    }

    /// Returns whether this device leaves out whole directories, so that others must not rely on it for all files.
    fn leaves_out(&self) -> bool {
        false
    }

    /// Returns whether a version of [`GROUP_FILE`] applies regardless of what is installed at that path.
    fn has_group_version(&self, _content: &ContentHash) -> bool {
        true
    }

    /// Returns the content of the [`GROUP_FILE`] in the folder, and whether other versions of it apply too.
    fn group_file(&self) -> Option<(ContentHash, bool)> {
        None
    }

    /// Returns the directories in which patterns are anchored, sorted.
    fn anchors(&self) -> &[RelPath] {
        &[]
    }

    /// Returns the patterns to add so that the entries of a renamed directory stay ignored.
    fn after_rename(&self, _from: &RelPath, _to: &RelPath) -> Vec<MovedPattern> {
        Vec::new()
    }

    /// Returns the moved patterns that are in use.
    fn moved(&self) -> &[MovedPattern] {
        &[]
    }

    /// Returns these rules with other moved patterns; `None` if they stay as they are.
    fn with_moved(&self, _moved: &[MovedPattern]) -> Option<Arc<dyn IgnoreRules>> {
        None
    }

    /// Returns an identifier of these rules: rules with the same identifier give the same results. All zeros is that of
    /// [`IgnoreNothing`].
    fn id(&self) -> [u8; 32];
}

/// Rules that ignore nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct IgnoreNothing;

impl IgnoreRules for IgnoreNothing {
    fn is_ignored(&self, _: &RelPath, _: bool) -> bool {
        false
    }

    fn id(&self) -> [u8; 32] {
        [0; 32]
    }
}
