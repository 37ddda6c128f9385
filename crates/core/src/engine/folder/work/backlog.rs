//! Keeps the small files that only wait for their turn in packed form, so that a join with millions of files fits in memory.
//!
//! A path in the backlog is in [`NeedStage::Ready`] and has never been tried. Queries by path include it; any change unpacks it
//! first. The backlog has no index by content, so it is searched before an installed file is removed or replaced.

use super::packed::{Content, Packed};
use super::ready::Class;
use super::{Need, NeedStage, NeedState, Work};
use crate::engine::context::path_map::below;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

/// The number of searches by content after which all paths are unpacked, which indexes them.
const MAX_SEARCHES: u32 = 256;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    paths: Packed,
    /// The path that was unpacked last for its turn, so that new paths cannot starve those that sort later.
    cursor: Option<RelPath>,
    /// Searches by content since nothing was needed.
    searches: u32,
}

fn need_of((hash, size): Content) -> Need {
    Need::Put {
        bytes: size.into(),
        content: Some(hash),
    }
}

impl Backlog {
    pub(super) const fn len(&self) -> usize {
        self.paths.len()
    }
}

impl Work {
    /// Returns the state of a path with a need.
    pub(super) fn state(&self, path: &RelPath) -> Option<NeedState> {
        let packed = || self.backlog.paths.get(path).map(need_of).map(NeedState::new);
        self.needs.get(path).map(|state| **state).or_else(packed)
    }

    pub(super) fn state_mut(&mut self, path: &RelPath) -> Option<&mut NeedState> {
        self.unpack(path);
        self.needs.get_mut(path).map(Box::as_mut)
    }

    /// Returns the paths that need something.
    pub(in crate::engine) fn all_needed(&self) -> impl Iterator<Item = RelPath> {
        let packed = self.backlog.paths.iter().map(|(path, _)| path);
        self.needs.keys().cloned().chain(packed)
    }

    /// Returns the paths below a directory that need something.
    pub(super) fn states_below<'w>(&'w self, dir: &'w RelPath) -> impl Iterator<Item = (RelPath, NeedState)> {
        let packed = self.backlog.paths.below(dir);
        let packed = packed.map(|(path, content)| (path, NeedState::new(need_of(content))));
        let others = below(&self.needs, dir).map(|(path, state)| (path.clone(), **state));
        others.chain(packed)
    }

    /// Packs a path if it waits behind other small files.
    pub(super) fn pack(&mut self, path: &RelPath) {
        let Some(state) = self.needs.get(path) else {
            return;
        };
        // Blocked paths keep looking for those that want their content.
        if let Need::Put {
            bytes,
            content: Some(hash),
        } = state.need
            && let Ok(size) = u32::try_from(bytes)
            && **state == NeedState::new(state.need)
            && self.backlog.searches < MAX_SEARCHES
            && self.blocked.is_empty()
            && self.ready_puts.len(Class::Small) > 1
            && self.ready_puts.take(Class::Small, path)
        {
            self.needs.remove(path);
            self.wanted.remove(&hash, path);
            self.backlog.paths.insert(path, (hash, size));
        }
    }

    pub(super) fn unpack(&mut self, path: &RelPath) {
        if let Some(content) = self.backlog.paths.remove(path) {
            self.add_unpacked(path, content);
        }
    }

    /// Unpacks the paths whose turn is next, if no small file is ready.
    pub(super) fn unpack_next(&mut self) {
        while self.ready_puts.len(Class::Small) == 0 && self.unpack_block() {}
    }

    /// Unpacks the paths that want a content, so that [`Work::paths_lacking`] returns them.
    pub(in crate::engine::folder) fn unpack_takers(&mut self, hash: &ContentHash) {
        if self.backlog.len() == 0 {
            return;
        }
        self.backlog.searches += 1;
        if self.backlog.searches >= MAX_SEARCHES {
            while self.unpack_block() {}
        }
        for path in self.backlog.paths.paths_with(hash) {
            self.unpack(&path);
        }
    }

    /// Returns `false` if the backlog is empty.
    fn unpack_block(&mut self) -> bool {
        let entries = self.backlog.paths.take_block(self.backlog.cursor.as_ref());
        self.backlog.cursor = entries.last().map(|(path, _)| path.clone());
        for (path, content) in &entries {
            self.add_unpacked(path, *content);
        }
        !entries.is_empty()
    }

    fn add_unpacked(&mut self, path: &RelPath, content: Content) {
        let state = NeedState::new(need_of(content));
        self.needs.insert(path.clone(), Box::new(state));
        self.wanted.insert(&content.0, path);
        let class = self.ready_class(path, content.1.into(), Some(content.0));
        self.ready_puts.insert(class, path.clone());
    }
}

impl NeedState {
    pub(super) const fn new(need: Need) -> Self {
        Self {
            need,
            stage: NeedStage::Ready,
            attempts: 0,
            unsourced: 0,
            is_urgent: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const FILES: u16 = 1_000;

    fn path(number: u16) -> RelPath {
        RelPath::parse(format!("d{}/{number}", number % 7)).unwrap()
    }

    fn hash(number: u16) -> ContentHash {
        ContentHash::new(*blake3::hash(&number.to_le_bytes()).as_bytes())
    }

    fn work() -> Work {
        let mut work = Work::default();
        for number in 0..FILES {
            work.set(&path(number), Some(need_of((hash(number), 10))));
        }
        assert_eq!((work.needs.len(), work.outstanding()), (1, FILES.into()));
        work
    }

    #[test]
    fn packed_paths_count_as_needed_and_each_gets_its_turn() {
        let (mut work, dir) = (work(), RelPath::parse("d3").unwrap());
        assert!(work.needs(&path(500)) && work.needs_below(&dir));
        assert_eq!((work.remaining(&dir).files, work.bytes()), (143, 10_000));
        let mut taken = BTreeSet::new();
        while let Some(path) = work.next_put(Class::Small, true) {
            assert!(work.set(&path, None) && taken.insert(path) && work.needs.len() < 100);
        }
        assert!(work.is_empty() && work.bytes() == 0 && taken.len() == usize::from(FILES));
    }

    #[test]
    fn a_packed_path_can_be_urgent_or_the_target_of_a_move() {
        let mut work = work();
        work.prioritize(&path(500));
        assert_eq!(work.next_put(Class::Urgent, true), Some(path(500)));
        for number in 1..FILES / 2 {
            let content = Some(hash(number));
            work.set(&path(FILES + number), Some(Need::Remove { content }));
            assert_eq!(work.next_put(Class::Local, true), Some(path(number)));
        }
    }
}
