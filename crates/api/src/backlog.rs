//! The changes that other members have not confirmed.
//!
//! A member may need fewer: it may have synced with a third one since, or exclude a directory.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;

#[derive(Debug)]
pub struct BacklogQuery {
    /// A member's id in hexadecimal; `None` for all.
    pub member: Option<String>,
    /// How many changes to name; the rest is counted.
    pub named: usize,
}

#[derive(Debug, Default)]
pub struct Backlogs {
    /// By device id in hexadecimal. A member that has confirmed every event has no entry.
    pub members: BTreeMap<String, Backlog>,
    /// What no member has confirmed.
    pub unsent: Backlog,
}

/// Counts each path at most once, by the net effect of its unconfirmed versions.
#[derive(Debug, Clone, Default)]
pub struct Backlog {
    pub files: u64,
    pub bytes: u64,
    pub deletions: u64,
    pub directories: u64,
    pub links: u64,
    pub renames: u64,
    pub attributes: u64,
    /// After an unfinished sync, the paths and bytes that remain: the member's last report, plus the later changes.
    pub remaining: Option<(u64, u64)>,
    /// The newest changes, the oldest of them first.
    pub newest: BTreeSet<(Hlc, RelPath, Change)>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    File {
        size: u64,
    },
    Directory,
    Link,
    Deletion,
    Rename {
        from: RelPath,
    },
    /// Only the permissions or the modification time.
    Attributes,
}

impl Backlog {
    #[must_use]
    pub const fn paths(&self) -> u64 {
        self.files + self.deletions + self.directories + self.links + self.renames + self.attributes
    }

    /// Returns the best estimate of the paths and bytes that remain.
    #[must_use]
    pub fn estimate(&self) -> (u64, u64) {
        self.remaining.unwrap_or((self.paths(), self.bytes))
    }

    pub fn reduce_to(&mut self, paths: u64, bytes: u64) {
        let before = self.estimate();
        // A member that downloads nothing, such as a send-only one, reports no bytes.
        if paths < before.0 || (1..before.1).contains(&bytes) {
            self.remaining = Some((paths.min(before.0), bytes.min(before.1)));
        }
    }

    pub fn add(&mut self, path: &RelPath, time: Hlc, change: Change, named: usize) {
        let count = match change {
            Change::File { size } => {
                self.bytes = self.bytes.saturating_add(size);
                &mut self.files
            }
            Change::Directory => &mut self.directories,
            Change::Link => &mut self.links,
            Change::Deletion => &mut self.deletions,
            Change::Rename { .. } => &mut self.renames,
            Change::Attributes => &mut self.attributes,
        };
        *count += 1;
        if named == 0 {
            return;
        }
        self.newest.insert((time, path.clone(), change));
        if self.newest.len() > named {
            self.newest.pop_first();
        }
    }
}
