//! A map that is stored in pages, so that a change rewrites only the rows that were added at about the same time.

use std::collections::{BTreeMap, BTreeSet};

/// The number of rows that are added to a page before the next one is used. The last page is followed by the first.
const PAGE_ROWS: usize = 32;
/// The number of vanished rows that a table keeps. Those that were seen longest ago give way.
const MAX_VANISHED: usize = 10_000;

#[derive(Debug)]
pub(super) struct Table<K, V> {
    rows: BTreeMap<K, Row<V>>,
    added: usize,
    /// The number of full scans so far, plus one. Loaded rows were seen at 0.
    clock: u64,
    /// The pages that differ from the stored ones.
    pub(super) dirty: BTreeSet<u8>,
}

#[derive(Debug)]
pub(super) struct Row<V> {
    pub(super) value: V,
    pub(super) page: u8,
    seen: u64,
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self {
            rows: BTreeMap::new(),
            added: 0,
            clock: 1,
            dirty: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone, V: PartialEq + Clone> Table<K, V> {
    pub(super) const fn rows(&self) -> &BTreeMap<K, Row<V>> {
        &self.rows
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        self.rows.get(key).map(|row| &row.value)
    }

    /// Adds a row that no scan has seen, unless its key has one.
    pub(super) fn add(&mut self, key: K, value: V) -> &mut Row<V> {
        self.rows.entry(key).or_insert_with(|| {
            let page = (self.added / PAGE_ROWS).to_le_bytes()[0];
            self.added += 1;
            self.dirty.insert(page);
            Row { value, page, seen: 0 }
        })
    }

    /// Adds or replaces a row that a scan has just seen.
    pub(super) fn see(&mut self, key: K, value: V) {
        let clock = self.clock;
        let row = self.add(key, value.clone());
        let changed = (row.value != value).then_some(row.page);
        (row.value, row.seen) = (value, clock);
        self.dirty.extend(changed);
    }

    /// Marks the page of a row as changed, and returns its value.
    pub(super) fn touch(&mut self, key: &K) -> Option<&mut V> {
        let row = self.rows.get_mut(key)?;
        self.dirty.insert(row.page);
        Some(&mut row.value)
    }

    pub(super) fn remove(&mut self, key: &K) {
        self.dirty.extend(self.rows.remove(key).map(|row| row.page));
    }

    pub(super) fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        self.rows.retain(|key, row| {
            let old = row.value.clone();
            let is_kept = keeps(key, &mut row.value);
            self.dirty
                .extend((!is_kept || old != row.value).then_some(row.page));
            is_kept
        });
    }

    /// Returns whether a row was seen since the last full scan ended.
    pub(super) fn was_seen(&self, key: &K) -> bool {
        self.rows.get(key).is_some_and(|row| row.seen == self.clock)
    }

    /// Counts a full scan, and bounds the rows that it did not see.
    pub(super) fn end_scan(&mut self) {
        let vanished = self.rows.iter().filter(|(_, row)| row.seen < self.clock);
        let mut vanished: Vec<_> = vanished.map(|(key, row)| (row.seen, key.clone())).collect();
        vanished.sort_unstable();
        vanished.truncate(vanished.len().saturating_sub(MAX_VANISHED));
        vanished.iter().for_each(|(_, key)| self.remove(key));
        self.clock += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_vanished_rows_give_way() {
        let mut table = Table::default();
        for scan in 0..3 {
            (0..10_000).for_each(|key| table.see(scan * 10_000 + key, ()));
            table.end_scan();
        }
        assert!(table.rows.keys().copied().eq(10_000..30_000));
    }
}
