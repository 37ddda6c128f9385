//! Finds the kept versions that have a content.

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::{Kept, Tx, place, prefix, slot_path};

impl Kept {
    /// Returns the slots and [places](super::KeptFile::place) that should have this content. The caller must verify the bytes.
    #[must_use]
    pub fn with_content(&self, content: &ContentHash, limit: usize) -> Vec<RelPath> {
        let mut places = self.with_content_if(content, limit, |_| true);
        let saves = self.saves().filter(|_| places.len() < limit);
        places.extend(saves.and_then(|saves| saves.place_of(content, true, |_, _, _| true)));
        places
    }

    /// Like [`Self::with_content`], without own saves and the versions of the paths that `filter` rejects.
    #[must_use]
    pub fn with_content_if(
        &self,
        content: &ContentHash,
        limit: usize,
        filter: impl Fn(&RelPath) -> bool,
    ) -> Vec<RelPath> {
        let state = self.state();
        let slots = state.slots.range((*content, Tx(0))..=(*content, Tx(u64::MAX)));
        let mut places: Vec<RelPath> = slots.filter_map(|(_, tx)| slot_path(*tx)).take(limit).collect();
        let key = prefix(content);
        let range = (key, 0, 0)..=(key, u32::MAX, u64::MAX);
        let found: Vec<(u32, u64)> = state
            .contents
            .range(range)
            .map(|(_, day, at)| (*day, *at))
            .collect();
        drop(state);
        for (day, at) in found.into_iter().rev() {
            if places.len() >= limit {
                break;
            }
            let Ok(Some(record)) = self.read_at(day, at) else {
                continue;
            };
            if record.content == Some(*content)
                && record.path.as_ref().is_none_or(&filter)
                && self.exists(day, &record.name)
            {
                places.extend(place(day, &record.name));
            }
        }
        places
    }
}
