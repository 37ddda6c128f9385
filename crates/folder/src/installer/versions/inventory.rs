//! Lists the versions on disk with the blocks that they use, and removes versions and unused chunks.
//!
//! Reference counts are never stored: they are computed from the recipes, so a crash cannot leave them wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use p2p_sync_platform::Errno;

use super::chunks::{CHUNKS, ChunkStore, Recipe};
use super::index::Record;
use super::{INDEX, Kept, day_start_ms, day_text, plain_name, prefix, recipe_name};
use crate::vfs::{Handle, Stat, lstat_at};

/// A version on disk.
#[derive(Debug, Clone)]
pub(super) struct Item {
    pub(super) day: u32,
    /// Describes the file as it is now.
    pub(super) record: Record,
    /// The record's offset in the index; `None` if it is not there, or the file was written to since.
    pub(super) offset: Option<u64>,
    pub(super) is_packed: bool,
    /// The allocated bytes of the plain file or the recipe.
    pub(super) disk: u64,
}

impl Record {
    pub(super) fn matches(&self, stat: &Stat) -> bool {
        (self.size, self.mtime_ns) == (stat.size, stat.mtime_ns)
    }
}

/// The number of references to each chunk and its allocated bytes, by the prefix of its hash. A collision of prefixes can only
/// keep an unused chunk.
#[derive(Debug, Clone, Default)]
pub(super) struct References(BTreeMap<u64, (u32, u32)>);

impl References {
    pub(super) fn contains(&self, key: u64) -> bool {
        self.0.contains_key(&key)
    }

    pub(super) fn add(&mut self, key: u64) {
        self.0.entry(key).or_default().0 += 1;
    }

    /// Returns the disk space of the items that were counted.
    pub(super) fn total(&self, items: &[Item]) -> u64 {
        let chunks = self.0.values().map(|(_, disk)| u64::from(*disk));
        chunks.chain(items.iter().map(|item| item.disk)).sum()
    }

    /// Drops an item's references and returns the disk space that its removal frees.
    pub(super) fn release(&mut self, kept: &Kept, item: &Item) -> io::Result<u64> {
        let mut freed = item.disk;
        for key in kept.chunks_of(item)? {
            if let Some((count, disk)) = self.0.get_mut(&key) {
                *count -= 1;
                if *count == 0 {
                    freed += u64::from(*disk);
                    self.0.remove(&key);
                }
            }
        }
        Ok(freed)
    }
}

impl Kept {
    /// Returns all versions, oldest first.
    pub(super) fn items(&self) -> io::Result<Vec<Item>> {
        let mut items = Vec::new();
        for day in self.days()? {
            let Some(dir) = if_present(self.dir.get().open_dir(day_text(day)))? else {
                continue;
            };
            // Names are listed first, because a record is written before its file arrives.
            let names: BTreeSet<Vec<u8>> = dir.names()?.into_iter().map(plain_name).collect();
            let mut records = self.records(day)?;
            for name in names.into_iter().filter(|name| name != INDEX) {
                let indexed = records.remove(&name);
                items.extend(read_item(&dir, day, name, indexed)?);
            }
        }
        items.sort_by_key(|item| (item.record.kept_at_ms, item.offset));
        Ok(items)
    }

    fn chunks_of(&self, item: &Item) -> io::Result<BTreeSet<u64>> {
        if !item.is_packed {
            return Ok(BTreeSet::new());
        }
        let dir = self.dir.get().open_dir(day_text(item.day));
        let Some(file) = if_present(dir.and_then(|dir| dir.open_file(recipe_name(&item.record.name))))?
        else {
            return Ok(BTreeSet::new());
        };
        Ok(Recipe::read(&file)?
            .chunks
            .iter()
            .map(|(hash, _)| prefix(hash))
            .collect())
    }

    /// Counts the references of `items`, and passes every other chunk to `unused`.
    fn count(
        &self,
        items: &[Item],
        unused: impl Fn(&Handle, &str) -> Result<(), Errno>,
    ) -> io::Result<References> {
        let mut references = References::default();
        for item in items {
            self.chunks_of(item)?
                .into_iter()
                .for_each(|key| references.add(key));
        }
        if let Some(store) = if_present(self.dir.get().open_dir(CHUNKS))? {
            ChunkStore(store).for_each(|dir, hash| {
                let name = hash.to_hex();
                match references.0.get_mut(&prefix(&hash)) {
                    Some((_, disk)) => *disk = dir.allocated_at(name.as_bytes()) as u32,
                    None => unused(dir, &name)?,
                }
                Ok(())
            })?;
        }
        Ok(references)
    }

    pub(super) fn references(&self, items: &[Item]) -> io::Result<References> {
        self.count(items, |_, _| Ok(()))
    }

    /// Lists all versions and removes the chunks that none of them uses. The caller holds the maintenance lock.
    pub(super) fn collect_garbage(&self) -> io::Result<(Vec<Item>, References)> {
        let items = self.items()?;
        let references = self.count(&items, |dir, name| dir.remove(name))?;
        Ok((items, references))
    }

    /// Durably removes versions, but not their chunks. A failure does not stop the others.
    pub(super) fn remove_items(&self, items: &[&Item]) -> io::Result<()> {
        let mut result = Ok(());
        for of_day in items.chunk_by(|a, b| a.day == b.day) {
            let dir = self.dir.get().open_dir(day_text(of_day[0].day))?;
            for Item {
                day, record, offset, ..
            } in of_day.iter().copied()
            {
                let removed = if_present(dir.remove(recipe_name(&record.name)))
                    .and_then(|_| if_present(dir.remove(&record.name)));
                if let Err(error) = removed {
                    result = Err(error);
                    continue;
                }
                let mut state = self.state();
                state.pinned.remove(&(*day, record.name.clone()));
                if let Some((content, offset)) = record.content.zip(*offset) {
                    state.contents.remove(&(prefix(&content), *day, offset));
                }
            }
            dir.sync_if_it_can()?;
        }
        result
    }
}

/// If a crash has left both the plain file and the recipe of a version, the plain file counts.
pub(super) fn read_item(
    dir: &Handle,
    day: u32,
    name: Vec<u8>,
    indexed: Option<(u64, Record)>,
) -> io::Result<Option<Item>> {
    let plain = lstat_at(dir, &name)?;
    let on_disk = if plain.is_some() {
        name.clone()
    } else {
        recipe_name(&name)
    };
    let (mut offset, mut record) = indexed.unzip();
    if plain.is_none() {
        let Some(file) = if_present(dir.open_file(&on_disk))? else {
            return Ok(None);
        };
        if record.is_none() {
            record = Recipe::read(&file)?.record;
        }
    }
    let mut record = record.unwrap_or_else(|| Record {
        name: Vec::new(),
        path: None,
        kept_at_ms: day_start_ms(day),
        size: 0,
        mtime_ns: 0,
        mode: plain.map_or(0o100_600, |stat| stat.mode),
        content: None,
    });
    record.name = name;
    if let Some(stat) = plain.filter(|stat| !record.matches(stat)) {
        (record.size, record.mtime_ns, record.content, offset) = (stat.size, stat.mtime_ns, None, None);
    }
    Ok(Some(Item {
        day,
        record,
        offset,
        is_packed: plain.is_none(),
        disk: dir.allocated_at(&on_disk),
    }))
}

pub(super) fn if_present<T>(result: Result<T, Errno>) -> io::Result<Option<T>> {
    match result {
        Err(Errno::NOENT) => Ok(None),
        other => Ok(Some(other?)),
    }
}
