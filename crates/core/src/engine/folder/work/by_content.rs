//! An index from contents to paths that is small enough for a join with millions of files.

use std::collections::BTreeSet;

use crate::ids::ContentHash;
use crate::rel_path::RelPath;

/// Paths by a 64-bit digest of their content: 24 bytes each, where a set per content would take about 250.
///
/// Different contents can share a digest, so the caller must check each candidate.
#[derive(Debug, Default)]
pub(super) struct ByContent {
    /// `None` occurs only as the lower bound of a search.
    entries: BTreeSet<(u64, Option<RelPath>)>,
}

impl ByContent {
    pub(super) fn insert(&mut self, content: &ContentHash, path: &RelPath) {
        self.entries.insert((digest(content), Some(path.clone())));
    }

    pub(super) fn remove(&mut self, content: &ContentHash, path: &RelPath) {
        self.entries.remove(&(digest(content), Some(path.clone())));
    }

    /// Returns the paths that may have this content, in order.
    pub(super) fn candidates(&self, content: &ContentHash) -> impl Iterator<Item = &RelPath> + use<'_> {
        let key = digest(content);
        let entries = self.entries.range((key, None)..);
        let entries = entries.take_while(move |(other, _)| *other == key);
        entries.filter_map(|(_, path)| path.as_ref())
    }
}

fn digest(content: &ContentHash) -> u64 {
    let (words, _) = content.as_bytes().as_chunks::<8>();
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    words.fold(0, |digest, word| digest.rotate_left(1) ^ word)
}

#[cfg(test)]
mod tests {
    use super::super::{Need, Work};
    use super::*;

    #[test]
    fn contents_with_the_same_digest_are_told_apart() {
        let content = |at: usize, byte: u8| {
            let mut bytes = [0; 32];
            bytes[at] = byte;
            ContentHash::new(bytes)
        };
        let (one, other) = (content(16, 1), content(24, 2));
        assert_eq!(digest(&one), digest(&other));
        let paths = ["a", "b", "c"].map(|name| RelPath::parse(name).unwrap());
        let mut work = Work::default();
        for (path, content) in paths.iter().zip([one, other, one]).rev() {
            let content = Some(content);
            work.set(path, Some(Need::Put { bytes: 1, content }));
        }
        work.unpack_takers(&one);
        work.unpack_takers(&other);
        assert!(work.paths_lacking(&one).eq([&paths[0], &paths[2]]));
        assert!(work.paths_lacking(&other).eq([&paths[1]]));
        work.set(&paths[1], None);
        assert!(work.is_wanted(&one) && !work.is_wanted(&other));
    }
}
