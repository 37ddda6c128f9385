//! The order in which copies give way: by what their removal would lose.
//!
//! **A path's newest replaced save that no member holds goes last.** A save counts as in place until a scan, a pass or an eviction
//! finds that it is not, so a copy of that rank is checked on the disk before it is removed. A copy in progress may still fail, so it
//! counts as older than the complete ones of its path.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::table::{Reach, Save};

const FIRST: ContentHash = ContentHash::new([0; 32]);
const LAST: ContentHash = ContentHash::new([0xff; 32]);

/// The kinds of copies, in the order in which they give way. Within a kind the oldest goes first, unless it says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// A member holds the content.
    Held,
    /// The file is still in the folder.
    InPlace,
    /// A later save of the path was replaced too, or the path is ignored.
    Intermediate,
    /// The newest replaced save of its path. The largest goes first.
    Newest,
}

type Key = (Rank, u64, ContentHash);
/// The path, whether the save was replaced, whether its copy is complete, its time, and its content.
type PathKey = (RelPath, bool, bool, u64, ContentHash);

/// An index of the stored saves.
#[derive(Debug, Default)]
pub(super) struct Order {
    ranked: BTreeSet<Key>,
    /// The saves that no member holds and no rule ignores.
    unheld: BTreeSet<PathKey>,
    /// The sum of the lengths of the [`Rank::InPlace`] saves.
    pub(super) in_place_size: u64,
    /// The allocated bytes of the [`Rank::Newest`] saves, without their chunks.
    pub(super) newest_bytes: u64,
}

const fn key(rank: Rank, content: ContentHash, save: &Save) -> Key {
    match rank {
        Rank::Newest => (rank, u64::MAX - save.size, content),
        _ => (rank, save.saved_ms, content),
    }
}

fn unheld_key(content: ContentHash, save: &Save) -> Option<PathKey> {
    let (is_replaced, is_complete) = (save.gone_ms.is_some(), save.form.is_complete());
    (save.form.is_stored() && !save.is_held && save.reach != Reach::Ignored).then(|| {
        (
            save.path.clone(),
            is_replaced,
            is_complete,
            save.saved_ms,
            content,
        )
    })
}

impl Order {
    pub(super) fn len(&self) -> usize {
        self.ranked.len()
    }

    pub(super) fn of_rank(&self, rank: Rank) -> impl Iterator<Item = ContentHash> {
        let keys = self.ranked.range((rank, 0, FIRST)..=(rank, u64::MAX, LAST));
        keys.map(|(.., content)| *content)
    }

    /// Returns a path's replaced or current saves that no member holds, oldest first.
    pub(super) fn unheld_at(
        &self,
        path: &RelPath,
        is_replaced: bool,
    ) -> impl DoubleEndedIterator<Item = ContentHash> {
        let range =
            (path.clone(), is_replaced, false, 0, FIRST)..=(path.clone(), is_replaced, true, u64::MAX, LAST);
        self.unheld.range(range).map(|(.., content)| *content)
    }

    /// Returns a path's oldest complete copy of the rank [`Rank::Intermediate`].
    pub(super) fn intermediate_at(&self, path: &RelPath) -> Option<ContentHash> {
        let range = (path.clone(), true, true, 0, FIRST)..=(path.clone(), true, true, u64::MAX, LAST);
        let mut complete = self.unheld.range(range).map(|(.., content)| *content);
        complete.next_back().and(complete.next())
    }

    pub(super) fn rank(&self, content: &ContentHash, save: &Save) -> Rank {
        match save.gone_ms {
            _ if save.is_held => Rank::Held,
            None => Rank::InPlace,
            Some(_) if self.unheld_at(&save.path, true).next_back() == Some(*content) => Rank::Newest,
            Some(_) => Rank::Intermediate,
        }
    }

    /// Adds or removes a save. `others` has the rest, of which one may change its rank.
    pub(super) fn set(
        &mut self,
        content: ContentHash,
        save: &Save,
        is_added: bool,
        others: &BTreeMap<ContentHash, Save>,
    ) {
        if !save.form.is_stored() {
            return;
        }
        let unheld = unheld_key(content, save);
        let rival = unheld.as_ref().filter(|_| save.gone_ms.is_some()).and_then(|_| {
            let other = self.unheld_at(&save.path, true).rfind(|it| *it != content)?;
            Some((other, others.get(&other)?))
        });
        for (content, save) in rival.into_iter().chain((!is_added).then_some((content, save))) {
            self.count(content, save, false);
        }
        match unheld {
            Some(key) if is_added => self.unheld.insert(key),
            key => key.is_some_and(|key| self.unheld.remove(&key)),
        };
        for (content, save) in rival.into_iter().chain(is_added.then_some((content, save))) {
            self.count(content, save, true);
        }
    }

    fn count(&mut self, content: ContentHash, save: &Save, is_added: bool) {
        let rank = self.rank(&content, save);
        let size = if rank == Rank::InPlace { save.size } else { 0 };
        let bytes = if rank == Rank::Newest { save.form.disk() } else { 0 };
        if is_added {
            self.ranked.insert(key(rank, content, save));
            self.in_place_size += size;
            self.newest_bytes += bytes;
        } else {
            self.ranked.remove(&key(rank, content, save));
            self.in_place_size -= size;
            self.newest_bytes -= bytes;
        }
    }
}
