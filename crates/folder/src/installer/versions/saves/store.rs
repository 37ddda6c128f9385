//! Writes the index of the saves, counts their disk space, and removes copies.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::sync::MutexGuard;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_platform::fs::OFlags;

use super::bundle;
use super::copy::new_name;
use super::large::Running;
use super::table::{Form, Save, recipe_name, stored_forms};
use super::{DIR, Saves};
use crate::free_space::size_of;
use crate::installer::versions::chunks::{CHUNKS, ChunkStore, Recipe};
use crate::installer::versions::inventory::if_present;
use crate::installer::versions::{INDEX, is_linked, lock};
use crate::vfs::Handle;
use crate::work_dir::make_dir;

/// The suffix of a file that is being written.
pub(super) const NEW: &str = ".new";
/// The number of outdated records that the index may have beyond one for each save.
const SPARE_RECORDS: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Store {
    /// The open index, and the number of its records. `None` if it must be written again.
    index: Option<(Handle, usize)>,
    /// Whether the chunks have been counted.
    is_counted: bool,
    /// The number of references to each chunk, and its allocated bytes; 0 if it is missing.
    chunks: BTreeMap<ContentHash, (u64, u64)>,
    /// Chunks without a reference. A failed copy leaves them for the next save of its file.
    unused: BTreeSet<ContentHash>,
    pub(super) unsynced: BTreeSet<ContentHash>,
    chunk_bytes: u64,
    /// The removed copies whose bytes are still in their bundles.
    pub(super) thinned: BTreeMap<u64, BTreeSet<ContentHash>>,
    /// The large copies in progress.
    pub(super) running: BTreeMap<ContentHash, Running>,
    /// For each of those, the later saves that may lack a copy because of it. Its thread tries them again when it ends.
    pub(super) deferred: BTreeMap<ContentHash, Vec<ContentHash>>,
}

/// Exclusive access to the directory.
pub(super) struct Writer<'a> {
    pub(super) saves: &'a Saves,
    pub(super) dir: Handle,
    pub(super) store: MutexGuard<'a, Store>,
    /// The allocated bytes of the small copies that are not durable yet.
    pub(super) staged_bytes: u64,
    /// The sum of their lengths.
    pub(super) staged_size: u64,
    /// The saves whose copies this writer has evicted.
    pub(super) displaced: Vec<ContentHash>,
}

impl Saves {
    pub(super) fn writer(&self) -> io::Result<Writer<'_>> {
        let store = lock(&self.store);
        let mut writer = Writer {
            saves: self,
            dir: make_dir(&self.versions.get(), DIR.as_bytes())?,
            store,
            staged_bytes: 0,
            staged_size: 0,
            displaced: Vec::new(),
        };
        // The directory may have been emptied by hand.
        if writer
            .store
            .index
            .as_ref()
            .is_some_and(|(index, _)| !is_linked(index))
        {
            let forms = stored_forms(&writer.dir)?;
            self.table().set_forms(&writer.dir, forms);
            writer.store.is_counted = false;
        }
        if !writer.store.is_counted {
            writer.recount()?;
        }
        Ok(writer)
    }

    /// Cancels the large copies, and makes the next writer count the chunks again. After a failed `fsync`, the new ones must not
    /// be used.
    pub(super) fn reset(&self, store: &mut Store) {
        for content in store.running.keys() {
            self.table().update(content, |save| save.form = Form::Missing);
        }
        *store = Store {
            thinned: std::mem::take(&mut store.thinned),
            ..Store::default()
        };
    }

    /// Makes the changed records durable, and removes the copies that are no longer needed.
    pub fn flush(&self) {
        let is_due = !self.table().changed.is_empty();
        if is_due && let Err(error) = self.writer().and_then(|mut writer| writer.flush()) {
            tracing::debug!(%error, "Cannot write the index of own saves");
        }
    }
}

impl Writer<'_> {
    /// Counts the references to chunks, and removes what a crash has left.
    fn recount(&mut self) -> io::Result<()> {
        self.saves.reset(&mut self.store);
        for name in self.dir.names()? {
            if name.ends_with(NEW.as_bytes()) {
                self.dir.remove(name)?;
            } else if let Some(bundle) = bundle::parse_name(&name) {
                self.store.thinned.entry(bundle).or_default();
            }
        }
        let packed = self
            .saves
            .table()
            .select(|_, save| matches!(save.form, Form::Packed(_)));
        for (content, _) in packed {
            for chunk in self.chunks_of(&content)? {
                self.retain_chunk(chunk);
            }
        }
        if let Some(chunks) = if_present(self.dir.open_dir(CHUNKS))? {
            ChunkStore(chunks).for_each(|dir, chunk| {
                match self.store.chunks.contains_key(&chunk) {
                    true => self.set_chunk_size(chunk, dir.allocated_at(chunk.to_hex().as_bytes())),
                    false => dir.remove(chunk.to_hex())?,
                }
                Ok(())
            })?;
        }
        self.store.is_counted = true;
        Ok(())
    }

    fn chunks_of(&self, content: &ContentHash) -> io::Result<Vec<ContentHash>> {
        if let Some(running) = self.store.running.get(content) {
            return Ok(running.chunks.clone());
        }
        let Some(file) = if_present(self.dir.open_file(recipe_name(content)))? else {
            return Ok(Vec::new());
        };
        Ok(Recipe::read(&file)?
            .chunks
            .into_iter()
            .map(|(chunk, _)| chunk)
            .collect())
    }

    /// Adds a reference to a chunk, and returns whether the chunk is stored.
    pub(super) fn retain_chunk(&mut self, chunk: ContentHash) -> bool {
        self.store.unused.remove(&chunk);
        self.store.chunks.entry(chunk).or_default().0 += 1;
        self.has_chunk(&chunk)
    }

    pub(super) fn has_chunk(&self, chunk: &ContentHash) -> bool {
        self.store.chunks.get(chunk).is_some_and(|(_, disk)| *disk > 0)
    }

    pub(super) fn set_chunk_size(&mut self, chunk: ContentHash, disk: u64) {
        self.store.chunks.entry(chunk).or_default().1 = disk.max(1);
        self.store.chunk_bytes += disk.max(1);
    }

    pub(super) fn release_chunk(&mut self, chunk: ContentHash) {
        if let Some((references, _)) = self.store.chunks.get_mut(&chunk) {
            *references = references.saturating_sub(1);
            if *references == 0 {
                self.store.unused.insert(chunk);
            }
        }
    }

    fn remove_unused(&mut self, chunk: ContentHash) -> io::Result<()> {
        if self.store.unused.remove(&chunk) {
            self.store.unsynced.remove(&chunk);
            self.store.chunk_bytes -= self.store.chunks.remove(&chunk).map_or(0, |(_, disk)| disk);
            let (name, chunks) = (chunk.to_hex(), self.dir.open_dir(CHUNKS));
            if_present(chunks.and_then(|chunks| chunks.open_dir(&name[..1])?.remove(&name)))?;
        }
        Ok(())
    }

    pub(super) fn remove_all_unused(&mut self) -> io::Result<()> {
        self.thin_bundles()?;
        for running in self.store.running.values_mut() {
            running.may_leave_chunks = false;
        }
        let unused = self.store.unused.clone();
        unused.into_iter().try_for_each(|chunk| self.remove_unused(chunk))
    }

    /// Returns the allocated bytes of all durable and all large copies.
    pub(super) fn used(&self) -> u64 {
        self.saves.table().bytes() + self.store.chunk_bytes
    }

    /// Returns the bytes that removing these copies would free.
    pub(super) fn space_of(&self, saves: &[(ContentHash, Save)]) -> io::Result<u64> {
        let (mut released, mut bytes) = (BTreeMap::new(), 0);
        for (content, save) in saves {
            bytes += save.form.disk();
            for chunk in self.chunks_of(content)? {
                *released.entry(chunk).or_insert(0) += 1;
            }
        }
        let freed = |(chunk, count)| {
            self.store
                .chunks
                .get(&chunk)
                .filter(|it| it.0 == count)
                .map(|it| it.1)
        };
        Ok(bytes + released.into_iter().filter_map(freed).sum::<u64>())
    }

    /// Removes or cancels a copy, but not its record. The bytes of a bundled one stay until [`Self::thin_bundles`].
    pub(super) fn remove_copy(&mut self, content: &ContentHash, form: Form) -> io::Result<()> {
        if !form.is_stored() {
            return Ok(());
        }
        let name = form.name(content).unwrap_or_else(|| new_name(content));
        let chunks = match form {
            Form::Packed(_) | Form::Copying { .. } => self.chunks_of(content)?,
            _ => Vec::new(),
        };
        match form {
            Form::Bundled(span) => drop(
                self.store
                    .thinned
                    .entry(span.bundle)
                    .or_default()
                    .insert(*content),
            ),
            _ => drop(if_present(self.dir.remove(name))?),
        }
        self.store.running.remove(content);
        self.saves
            .table()
            .update(content, |save| save.form = Form::Missing);
        chunks.into_iter().try_for_each(|chunk| {
            self.release_chunk(chunk);
            self.remove_unused(chunk)
        })
    }

    /// Removes a chunk without a reference; returns whether there was one.
    pub(super) fn remove_an_unused_chunk(&mut self) -> io::Result<bool> {
        let chunk = self.store.unused.first().copied();
        chunk.map_or(Ok(false), |chunk| self.remove_unused(chunk).map(|()| true))
    }

    pub(super) fn unused_bytes(&self) -> u64 {
        let unused = self.store.unused.iter();
        unused
            .filter_map(|chunk| Some(self.store.chunks.get(chunk)?.1))
            .sum()
    }

    /// Returns how much of the disk's reserve would be used with `bytes` more.
    pub(super) fn disk_excess(&self, bytes: u64) -> u64 {
        let unwritten = |content| {
            let reserved = self.saves.table().get(content).map_or(0, |save| save.form.disk());
            reserved.saturating_sub(self.dir.allocated_at(new_name(content).as_bytes()))
        };
        let bytes = bytes.saturating_add(self.store.running.keys().map(unwritten).sum());
        let reserve = self.saves.reserve.get();
        let disk = self.dir.kernel().and_then(size_of);
        disk.map_or(0, |(total, free)| {
            bytes.saturating_add(reserve.of(total)).saturating_sub(free)
        })
    }

    /// Returns by how much the copies would exceed their budget, or use the disk's reserve, with `bytes` more.
    pub(super) fn excess(&self, bytes: u64) -> u64 {
        let of_budget = (self.used() + self.staged_bytes + bytes).saturating_sub(self.saves.budget);
        of_budget.max(self.disk_excess(bytes))
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        let (mut bytes, mut table) = (Vec::new(), self.saves.table());
        let changed = std::mem::take(&mut table.changed).into_iter();
        let changed: Vec<_> = changed
            .filter_map(|it| Some((it, table.get(&it)?.clone())))
            .collect();
        drop(table);
        let mut index = self.store.index.take();
        for (content, save) in &changed {
            save.to_record(*content).append_to(&mut bytes);
            // Copies go first, so that a full disk cannot keep them.
            if save.is_obsolete() {
                self.remove_copy(content, save.form)?;
                let mut table = self.saves.table();
                table.changed.remove(content);
                table.set(*content, None);
            }
        }
        self.thin_bundles()?;
        let left = self.saves.table().iter().len();
        index.take_if(|(_, records)| *records + changed.len() > 2 * left + SPARE_RECORDS);
        self.store.index = Some(match index {
            Some(index) if changed.is_empty() => index,
            Some((file, records)) => {
                (&file).write_all(&bytes)?;
                file.sync_if_it_can()?;
                (file, records + changed.len())
            }
            None => self.write_index()?,
        });
        Ok(())
    }

    fn write_index(&self) -> io::Result<(Handle, usize)> {
        let saves = self.saves.table().select(|_, _| true);
        let mut bytes = Vec::new();
        for (content, save) in &saves {
            save.to_record(*content).append_to(&mut bytes);
        }
        let new = [INDEX, NEW.as_bytes()].concat();
        let file = self
            .dir
            .open(&new, OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)?;
        (&file).write_all(&bytes)?;
        file.sync_if_it_can()?;
        self.dir.rename(&new, &self.dir, INDEX)?;
        self.dir.sync_if_it_can()?;
        self.saves.versions.get().sync_if_it_can()?;
        Ok((file, saves.len()))
    }
}
