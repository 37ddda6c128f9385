//! Replaces a plain version by deduplicated, compressed chunks.
//!
//! The chunks are made durable first, then the recipe, and only then is the plain file removed. A crash leaves at worst unused
//! chunks, or both forms. Versions from earlier releases are plain files, so this is also their migration.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};

use p2p_sync_core::delta::Grain;
use p2p_sync_core::file_set::Role;
use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_platform::ext::FileExt as _;
use p2p_sync_platform::fs::OFlags;

use super::chunks::{CHUNKS, ChunkStore, MAX_CHUNK, MAX_PACKED, Recipe, damaged};
use super::inventory::{Item, References};
use super::{Kept, day_text, prefix, recipe_name};
use crate::free_space::Reserve;
use crate::work_dir::make_dir;

/// Smaller files stay plain: a recipe and a chunk take a block each.
pub(super) const MIN_PACKED: u64 = 16 << 10;
const LEVEL: i32 = 3;
/// The recipe that is being written.
const NEW_RECIPE: &str = "recipe.new";
/// The number of places at which a file is tested for compressibility.
const SAMPLES: u64 = 4;

impl Item {
    /// Git's objects are compressed already, and git reads them in place during a repair. Reading a mostly sparse file would
    /// cost more than it saves.
    pub(super) fn can_be_packed(&self) -> bool {
        let member = || {
            self.record
                .path
                .as_ref()
                .and_then(|path| GitDir::member(path, |_| true))
        };
        !self.is_packed
            && (MIN_PACKED..=MAX_PACKED).contains(&self.record.size)
            && self.disk >= self.record.size / 64
            && self.record.content.is_some()
            && recipe_name(&self.record.name) != self.record.name
            && !matches!(member(), Some((_, Role::Object)))
    }
}

impl Kept {
    /// Returns whether samples of a version shrink by at least an eighth.
    pub(super) fn is_compressible(&self, item: &Item) -> io::Result<bool> {
        let file = self
            .dir
            .get()
            .open_dir(day_text(item.day))?
            .open_file(&item.record.name)?;
        let (mut sample, mut compressed) = (vec![0; MIN_PACKED as usize], 0);
        for number in 0..SAMPLES {
            file.read_exact_at(&mut sample, (item.record.size - MIN_PACKED) / SAMPLES * number)?;
            compressed += zstd::bulk::compress(&sample, LEVEL)?.len() as u64;
        }
        Ok(compressed < SAMPLES * MIN_PACKED / 8 * 7)
    }

    /// Packs a version that no program has open. `durable` holds the chunks of the existing recipes.
    pub(super) fn pack(
        &self,
        item: &Item,
        durable: &mut References,
        reserve: Reserve,
        stop: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let (dir, name) = (self.dir.get().open_dir(day_text(item.day))?, &item.record.name);
        let file = dir.open_file(name)?;
        let store = ChunkStore(make_dir(&self.dir.get(), CHUNKS.as_bytes())?);
        let mut compressor = zstd::bulk::Compressor::new(LEVEL)?;
        let (mut chunks, mut unsynced) = (Vec::new(), BTreeSet::new());
        let content = split(&file, |bytes| {
            if stop() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let hash = ContentHash::of(bytes);
            chunks.push((hash, bytes.len() as u32));
            // A stored chunk is verified before the good copy is given up for it.
            match store.read(&hash) {
                Ok(_) if durable.contains(prefix(&hash)) => return Ok(()),
                Ok(_) => {}
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData) =>
                {
                    let frame = compressor.compress(bytes)?;
                    self.check_space(reserve, frame.len() as u64)?;
                    store.write(&hash, &frame)?;
                }
                Err(error) => return Err(error),
            }
            unsynced.insert(hash);
            Ok(())
        })?;
        if item.record.content != Some(content) {
            return Err(damaged());
        }
        store.sync(&unsynced)?;
        self.dir.get().sync_if_it_can()?;
        let recipe = Recipe {
            record: Some(item.record.clone()),
            chunks,
        };
        let new = self
            .dir
            .get()
            .open(NEW_RECIPE, OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)?;
        (&new).write_all(&recipe.to_bytes())?;
        new.sync_if_it_can()?;
        self.dir.get().rename(NEW_RECIPE, &dir, recipe_name(name))?;
        dir.sync_if_it_can()?;
        self.dir.get().sync_if_it_can()?;
        if !item.record.matches(&file.stat()?) {
            dir.remove(recipe_name(name))?;
            return Err(damaged());
        }
        unsynced.iter().for_each(|hash| durable.add(prefix(hash)));
        Ok(dir.remove(name)?)
    }

    pub(super) fn check_space(&self, reserve: Reserve, bytes: u64) -> io::Result<()> {
        self.dir
            .get()
            .kernel()
            .map_or(Ok(()), |fd| reserve.check(fd, bytes))
    }
}

/// Passes the content-defined chunks of a file to `each`, and returns the hash of the file.
pub(super) fn split(
    mut file: impl io::Read,
    mut each: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<ContentHash> {
    let mut hasher = blake3::Hasher::new();
    let mut buffer = Vec::with_capacity(5 * MAX_CHUNK);
    loop {
        let read = file
            .by_ref()
            .take(4 * MAX_CHUNK as u64)
            .read_to_end(&mut buffer)?;
        hasher.update(&buffer[buffer.len() - read..]);
        let (mut at, enough) = (0, if read == 0 { 1 } else { MAX_CHUNK });
        while buffer.len() - at >= enough {
            let len = Grain::Coarse.cut(&buffer[at..]);
            each(&buffer[at..at + len])?;
            at += len;
        }
        if read == 0 {
            return Ok(ContentHash::new(*hasher.finalize().as_bytes()));
        }
        buffer.drain(..at);
    }
}
