//! The directories that were listed last. They answer lookups, and name the files to read ahead.

use std::collections::VecDeque;
use std::num::NonZero;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use p2p_sync_proto::v1;

use crate::inodes::InodeTarget;
use crate::siblings::Siblings;

/// The listings that are kept, which are searched linearly.
const MAX_LISTINGS: usize = 1024;
/// The memory of their entries. The newest listing is kept even if it is larger.
const MAX_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub(super) struct Listing {
    /// The directory's inode.
    pub(super) dir: u64,
    /// What that inode showed then.
    pub(super) place: InodeTarget,
    /// Sorted by name.
    pub(super) entries: Vec<v1::TreeEntry>,
    /// When it was requested.
    pub(super) asked: Instant,
    /// A tree mark from before that.
    pub(super) tree_mark: Option<NonZero<u64>>,
    /// `None` until a file is read.
    pub(super) siblings: Mutex<Option<Siblings>>,
}

impl Listing {
    pub(super) fn position(&self, name: &[u8]) -> Option<usize> {
        self.entries.binary_search_by_key(&name, |entry| &entry.name).ok()
    }

    fn bytes(&self) -> usize {
        let bytes = |it: &v1::TreeEntry| size_of_val(it) + it.name.len() + it.content.len() + it.target.len();
        self.entries.iter().map(bytes).sum()
    }
}

/// The newest listing of each directory.
#[derive(Debug, Default)]
pub(super) struct Listings {
    /// Most recently used last.
    kept: VecDeque<Arc<Listing>>,
    bytes: usize,
}

impl Listings {
    pub(super) fn get(&mut self, dir: u64) -> Option<Arc<Listing>> {
        let listing = self.take(dir)?;
        self.kept.push_back(Arc::clone(&listing));
        Some(listing)
    }

    pub(super) fn insert(&mut self, listing: Arc<Listing>) {
        self.bytes -= self.take(listing.dir).map_or(0, |old| old.bytes());
        self.bytes += listing.bytes();
        while (self.kept.len() >= MAX_LISTINGS || self.bytes > MAX_BYTES)
            && let Some(oldest) = self.kept.pop_front()
        {
            self.bytes -= oldest.bytes();
        }
        self.kept.push_back(listing);
    }

    fn take(&mut self, dir: u64) -> Option<Arc<Listing>> {
        let at = self.kept.iter().rposition(|listing| listing.dir == dir)?;
        self.kept.remove(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(dir: u64, bytes: usize) -> Arc<Listing> {
        Arc::new(Listing {
            dir,
            place: InodeTarget::Root,
            entries: vec![crate::inodes::directory(&vec![0; bytes])],
            asked: Instant::now(),
            tree_mark: None,
            siblings: Mutex::default(),
        })
    }

    #[test]
    fn the_least_recently_used_listings_leave_at_either_limit() {
        let mut listings = Listings::default();
        for dir in 0..2000 {
            listings.insert(listing(dir, 1));
            assert!(listings.get(0).is_some());
        }
        assert!(listings.kept.len() == MAX_LISTINGS && listings.get(1).is_none());
        listings.insert(listing(1, MAX_BYTES));
        assert!(listings.kept.len() == 1 && listings.get(1).is_some());
        listings.insert(listing(1, 1));
        assert_eq!(listings.bytes, listing(1, 1).bytes());
    }
}
