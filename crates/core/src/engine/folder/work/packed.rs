//! A map from paths to small contents that takes about 45 bytes per path.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::Range;

use crate::ids::ContentHash;
use crate::rel_path::RelPath;

/// A block is split in two when it has more records than this.
const MAX_RECORDS: usize = 64;

/// A content and its size.
pub(super) type Content = (ContentHash, u32);

/// Blocks by their smallest possible path. Each holds the paths up to the next block's key, as unordered records:
/// `shared u16 | len u16 | size u32 | content | suffix`. A path is the first `shared` bytes of the key, then the suffix.
#[derive(Debug, Default)]
pub(super) struct Packed {
    blocks: BTreeMap<RelPath, Vec<u8>>,
    len: usize,
}

struct PackedRow<'b> {
    range: Range<usize>,
    shared: usize,
    suffix: &'b [u8],
    content: Content,
}

impl PackedRow<'_> {
    fn path(&self, key: &RelPath) -> Option<RelPath> {
        RelPath::parse([&key.as_bytes()[..self.shared], self.suffix].concat()).ok()
    }
}

fn records(block: &[u8]) -> impl Iterator<Item = PackedRow<'_>> {
    let mut start = 0;
    std::iter::from_fn(move || {
        let (&[a, b, c, d, size @ ..], rest) = block[start..].split_first_chunk::<8>()?;
        let (hash, rest) = rest.split_first_chunk()?;
        let (suffix, rest) = rest.split_at(u16::from_le_bytes([c, d]).into());
        let end = block.len() - rest.len();
        Some(PackedRow {
            range: std::mem::replace(&mut start, end)..end,
            shared: u16::from_le_bytes([a, b]).into(),
            suffix,
            content: (ContentHash::new(*hash), u32::from_le_bytes(size)),
        })
    })
}

/// Splits a path into the length of its common prefix with a key, and the rest.
fn split<'p>(key: &RelPath, path: &'p RelPath) -> (usize, &'p [u8]) {
    let pairs = key.as_bytes().iter().zip(path.as_bytes());
    let shared = pairs.take_while(|(a, b)| a == b).count();
    (shared, &path.as_bytes()[shared..])
}

fn append(block: &mut Vec<u8>, key: &RelPath, path: &RelPath, (hash, size): Content) {
    const _: () = assert!(RelPath::MAX_LEN <= u16::MAX as usize);
    let (shared, suffix) = split(key, path);
    let lengths = [shared, suffix.len()].map(|len| (len as u16).to_le_bytes());
    let fields = [
        lengths.as_flattened(),
        &size.to_le_bytes(),
        hash.as_bytes(),
        suffix,
    ];
    block.reserve_exact(fields.iter().map(|field| field.len()).sum());
    fields.iter().for_each(|field| block.extend_from_slice(field));
}

/// Returns the entries of a block in path order.
fn unpack(key: &RelPath, block: &[u8]) -> Vec<(RelPath, Content)> {
    let entries = records(block).filter_map(|record| Some((record.path(key)?, record.content)));
    let mut entries: Vec<_> = entries.collect();
    entries.sort_unstable();
    entries
}

impl Packed {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    fn find(&self, path: &RelPath) -> Option<(&RelPath, PackedRow<'_>)> {
        let (key, block) = self.blocks.range(..=path).next_back()?;
        let wanted = split(key, path);
        let record = records(block).find(|record| (record.shared, record.suffix) == wanted)?;
        Some((key, record))
    }

    pub(super) fn get(&self, path: &RelPath) -> Option<Content> {
        self.find(path).map(|(_, record)| record.content)
    }

    /// Adds a path that is not in the map.
    pub(super) fn insert(&mut self, path: &RelPath, content: Content) {
        self.len += 1;
        let Some((key, block)) = self.blocks.range_mut(..=path).next_back() else {
            return append(self.blocks.entry(path.clone()).or_default(), path, path, content);
        };
        append(block, key, path, content);
        if records(block).count() > MAX_RECORDS {
            let (key, entries) = (key.clone(), unpack(key, block));
            self.blocks.remove(&key);
            for half in entries.chunks(entries.len().div_ceil(2)) {
                let key = &half[0].0;
                let block = self.blocks.entry(key.clone()).or_default();
                half.iter()
                    .for_each(|(path, content)| append(block, key, path, *content));
            }
        }
    }

    pub(super) fn remove(&mut self, path: &RelPath) -> Option<Content> {
        let (key, PackedRow { range, content, .. }) = self.find(path)?;
        let key = key.clone();
        let block = self.blocks.get_mut(&key)?;
        block.drain(range);
        if block.is_empty() {
            self.blocks.remove(&key);
        }
        self.len -= 1;
        Some(content)
    }

    /// Removes and returns a few neighbouring entries: from the first block after `cursor`, or else from the first of all.
    pub(super) fn take_block(&mut self, cursor: Option<&RelPath>) -> Vec<(RelPath, Content)> {
        let next = cursor.and_then(|cursor| {
            self.blocks
                .range::<RelPath, _>((Excluded(cursor), Unbounded))
                .next()
        });
        let key = next
            .or_else(|| self.blocks.first_key_value())
            .map(|(key, _)| key.clone());
        let block = key.and_then(|key| self.blocks.remove_entry(&key));
        let entries = block.map(|(key, block)| unpack(&key, &block)).unwrap_or_default();
        self.len -= entries.len();
        entries
    }

    /// Returns all entries in path order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (RelPath, Content)> {
        self.blocks.iter().flat_map(|(key, block)| unpack(key, block))
    }

    /// Returns the entries below a directory in path order.
    pub(super) fn below<'m>(&'m self, dir: &'m RelPath) -> impl Iterator<Item = (RelPath, Content)> {
        let first = self.blocks.range(..=dir).next_back().map_or(dir, |(key, _)| key);
        // Names like `dir!` sort between `dir` and its entries.
        let is_in_range = |key: &RelPath| match key.as_bytes().strip_prefix(dir.as_bytes()) {
            Some(rest) => rest.first().is_none_or(|byte| *byte <= b'/'),
            None => *key < *dir,
        };
        let blocks = self
            .blocks
            .range(first..)
            .take_while(move |(key, _)| is_in_range(key));
        let entries = blocks.flat_map(|(key, block)| unpack(key, block));
        entries.filter(|(path, _)| path.is_below(dir))
    }

    /// Returns the paths with a content. This reads every record.
    pub(super) fn paths_with(&self, hash: &ContentHash) -> Vec<RelPath> {
        let paths = self.blocks.iter().flat_map(|(key, block)| {
            let equal = records(block).filter(|record| record.content.0 == *hash);
            equal.filter_map(|record| record.path(key))
        });
        paths.collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn content(number: u8) -> Content {
        (ContentHash::new([number; 32]), number.into())
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn it_behaves_like_a_tree_map(steps in prop::collection::vec(("[a!0]{1,2}(/[ab!0]{1,3}){0,2}", 0..40_u8), 0..900)) {
            let (mut packed, mut model) = (Packed::default(), BTreeMap::<RelPath, Content>::new());
            for (path, number) in steps {
                let path = RelPath::parse(path).unwrap();
                prop_assert_eq!(packed.get(&path), model.get(&path).copied());
                prop_assert_eq!(packed.remove(&path), model.remove(&path));
                prop_assert!(packed.below(&path).eq(model.clone().into_iter().filter(|(other, _)| other.is_below(&path))));
                if number > 4 {
                    packed.insert(&path, content(number));
                    model.insert(path, content(number));
                }
            }
            let mut equal = packed.paths_with(&content(7).0);
            equal.sort();
            prop_assert!(equal.iter().eq(model.iter().filter(|(_, other)| **other == content(7)).map(|(path, _)| path)));
            prop_assert_eq!(packed.len(), model.len());
            prop_assert!(packed.iter().eq(model.clone()));
            let cursor = RelPath::parse("0a").unwrap();
            while packed.len() > 0 {
                for (path, content) in packed.take_block(Some(&cursor)) {
                    prop_assert_eq!(model.remove(&path), Some(content));
                }
            }
            prop_assert!(model.is_empty());
        }
    }

    #[test]
    fn a_path_takes_little_more_than_its_content_hash() {
        let mut packed = Packed::default();
        for number in 0..10_000 {
            let path = RelPath::parse(format!("projects/library/source/{}/{number}.rs", number / 100));
            packed.insert(&path.unwrap(), content(1));
        }
        let bytes: usize = packed.blocks.values().map(Vec::capacity).sum();
        assert!(
            bytes < 50 * 10_000 && packed.blocks.len() < 10_000 / 30,
            "{bytes}"
        );
    }
}
