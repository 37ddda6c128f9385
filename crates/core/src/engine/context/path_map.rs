//! Maps keyed by path, optimised for lookup.
//!
//! A lookup in a tree ordered by path compares a dozen paths, which are scattered in memory and share long
//! prefixes. These trees are ordered by a hash stored beside the path, and compare paths only if the hashes
//! are equal. Deliberate collisions merely degrade the map to a tree ordered by path.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::rel_path::RelPath;

/// A map whose paths have no order.
#[derive(Debug)]
pub(super) struct PathMap<T>(BTreeMap<(u64, RelPath), T>);

/// A map that also knows the order of its paths.
#[derive(Debug)]
pub(super) struct OrderedPathMap<T> {
    rows: PathMap<T>,
    order: BTreeSet<RelPath>,
}

impl<T> Default for PathMap<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> Default for OrderedPathMap<T> {
    fn default() -> Self {
        Self {
            rows: PathMap::default(),
            order: BTreeSet::new(),
        }
    }
}

impl<T> PathMap<T> {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn get(&self, path: &RelPath) -> Option<&T> {
        self.0.get(&key(path))
    }

    pub(super) fn insert(&mut self, path: &RelPath, row: T) -> Option<T> {
        self.0.insert(key(path), row)
    }

    pub(super) fn remove(&mut self, path: &RelPath) -> Option<T> {
        self.0.remove(&key(path))
    }

    /// Returns the row of a path, which is made if it is not there.
    pub(super) fn get_or_default(&mut self, path: &RelPath) -> &mut T
    where
        T: Default,
    {
        self.0.entry(key(path)).or_default()
    }

    /// Removes the row of a path if it is one of these, and returns it.
    pub(super) fn remove_if(&mut self, path: &RelPath, is_one: impl FnOnce(&mut T) -> bool) -> Option<T> {
        let Entry::Occupied(mut row) = self.0.entry(key(path)) else {
            return None;
        };
        is_one(row.get_mut()).then(|| row.remove())
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

impl<T> OrderedPathMap<T> {
    pub(super) fn get(&self, path: &RelPath) -> Option<&T> {
        self.rows.get(path)
    }

    pub(super) fn insert(&mut self, path: &RelPath, row: T) {
        if self.rows.insert(path, row).is_none() {
            self.order.insert(path.clone());
        }
    }

    /// Removes the row of a path if it is one of these, and returns it.
    pub(super) fn remove_if(&mut self, path: &RelPath, is_one: impl FnOnce(&mut T) -> bool) -> Option<T> {
        let removed = self.rows.remove_if(path, is_one);
        if removed.is_some() {
            self.order.remove(path);
        }
        removed
    }

    /// Returns all paths in order.
    pub(super) fn paths(&self) -> impl Iterator<Item = &RelPath> {
        self.order.iter()
    }

    /// Returns all rows in the order of their paths.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&RelPath, &T)> {
        self.rows_of(self.order.iter())
    }

    /// Returns the rows below a directory in the order of their paths.
    pub(super) fn below<'m>(&'m self, dir: &'m RelPath) -> impl Iterator<Item = (&'m RelPath, &'m T)> {
        let from = (first_below(dir).into_iter()).flat_map(|first| self.order.range(first..));
        self.rows_of(from.take_while(move |path| path.is_below(dir)))
    }

    fn rows_of<'m>(
        &'m self,
        paths: impl Iterator<Item = &'m RelPath>,
    ) -> impl Iterator<Item = (&'m RelPath, &'m T)> {
        paths.filter_map(|path| Some((path, self.rows.get(path)?)))
    }
}

fn key(path: &RelPath) -> (u64, RelPath) {
    (hash(path.as_bytes()), path.clone())
}

/// Mixes eight bytes at a time.
fn hash(bytes: &[u8]) -> u64 {
    /// An odd number without a pattern: the fraction of the golden ratio.
    const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
    let (words, rest) = bytes.as_chunks();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    let words = words.iter().chain([&last]).map(|word| u64::from_le_bytes(*word));
    words.fold(bytes.len() as u64, |hash, word| {
        (hash.rotate_left(23) ^ word).wrapping_mul(FACTOR)
    })
}

/// Returns the first possible path below a path; `None` if the path already has the greatest length or depth.
pub(in crate::engine) fn first_below(path: &RelPath) -> Option<RelPath> {
    path.join(b"\x01").ok()
}

/// Returns whether a set has a path below a directory.
pub(in crate::engine) fn any_below(set: &BTreeSet<RelPath>, dir: &RelPath) -> bool {
    let next = first_below(dir).and_then(|first| set.range(first..).next());
    next.is_some_and(|next| next.is_below(dir))
}

/// Returns the entries of a map whose paths lie below a path.
pub(in crate::engine) fn below<'m, V>(
    map: &'m BTreeMap<RelPath, V>,
    path: &'m RelPath,
) -> impl Iterator<Item = (&'m RelPath, &'m V)> {
    // Most of these maps are empty most of the time.
    let first = if map.is_empty() { None } else { first_below(path) };
    let from = first.into_iter().flat_map(move |first| map.range(first..));
    from.take_while(move |(other, _)| other.is_below(path))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn path() -> impl Strategy<Value = RelPath> {
        "[ab!0]{1,3}(/[ab!0]{1,9}){0,2}".prop_map(|path| RelPath::parse(path).unwrap())
    }

    proptest! {
        #[test]
        fn it_has_the_rows_and_the_order_of_an_ordinary_map(
            steps in proptest::collection::vec((path(), proptest::option::of(0..9_u8)), 0..60),
            dir in path(),
        ) {
            let (mut map, mut model) = (OrderedPathMap::default(), BTreeMap::new());
            for (path, row) in steps {
                match row {
                    Some(row) => {
                        map.insert(&path, row);
                        model.insert(path, row);
                    }
                    None => prop_assert_eq!(map.remove_if(&path, |row| *row > 2), {
                        let is_one = model.get(&path).is_some_and(|row| *row > 2);
                        if is_one { model.remove(&path) } else { None }
                    }),
                }
            }
            prop_assert!(map.iter().eq(model.iter()));
            prop_assert!(map.paths().eq(model.keys()));
            prop_assert!(map.below(&dir).eq(model.iter().filter(|(path, _)| path.is_below(&dir))));
            prop_assert!(model.iter().all(|(path, row)| map.get(path) == Some(row)));
        }
    }

    #[test]
    fn paths_that_differ_have_other_hashes() {
        let mut hashes = BTreeSet::new();
        for dir in [
            "a",
            "b",
            "a/a",
            "photos of a long summer/a",
            "photos of a long summer/b",
        ] {
            hashes.extend((0..20_000).map(|number| hash(format!("{dir}/{number}").as_bytes())));
        }
        assert_eq!(hashes.len(), 100_000);
    }
}
