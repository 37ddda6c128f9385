//! Reads old versions, plain or packed. This needs neither the daemon nor its database.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::FileExt;

use super::chunks::{CHUNKS, ChunkStore, MAX_CHUNK, PackedFile, Recipe, damaged};
use super::saves::{Saves, content_at};
use super::{Kept, KeptFile, day_and_name, day_text, kept_file, lock, recipe_name, versions_path};

impl Kept {
    /// Opens the old versions of a folder for [`list`](Self::list) and [`copy_to`](Self::copy_to), without writing anything.
    ///
    /// # Errors
    /// If the folder has no readable directory of old versions.
    pub fn inspect(folder: &Path) -> io::Result<Self> {
        let path = versions_path(folder);
        let dir = crate::vfs::Handle::from(File::open(&path)?).into();
        let kept = Self::new(path, dir);
        let root = crate::vfs::Root::open(folder).map_err(io::Error::other)?;
        kept.saves
            .get_or_init(|| Saves::read(root, kept.dir.clone()).into());
        Ok(kept)
    }

    /// Returns all versions on disk, oldest first, including those that are missing from an index.
    ///
    /// # Errors
    /// If a directory cannot be read.
    pub fn list(&self) -> io::Result<Vec<KeptFile>> {
        let items = self.items()?.into_iter();
        let mut files: Vec<_> = items
            .filter_map(|item| kept_file(item.day, item.record))
            .collect();
        files.extend(self.saves().into_iter().flat_map(|saves| saves.replaced(None)));
        files.sort_by_key(|file| file.kept_at_ms);
        Ok(files)
    }

    /// Opens the version at a [`place`](KeptFile::place) and returns it with its length. A slot that
    /// [`with_content`](Self::with_content) returned is followed to its version.
    ///
    /// # Errors
    /// `NotFound` if it was removed.
    pub fn open_version(&self, place: &RelPath) -> io::Result<(Box<dyn FileExt + Send + Sync>, u64)> {
        if let Some((saves, content)) = self.saves().zip(content_at(place)) {
            return saves.open_copy(&content);
        }
        let (day, name) = day_and_name(place).or_else(|error| self.follow_slot(place).ok_or(error))?;
        let dir = self.dir.get().open_dir(day_text(day))?;
        let relinking = lock(&self.relinking);
        let plain = dir.open_file(&name);
        drop(relinking);
        if !matches!(plain, Err(Errno::NOENT)) {
            let file = plain?;
            let size = file.stat()?.size;
            return Ok((Box::new(file), size));
        }
        let recipe = Recipe::read(&dir.open_file(recipe_name(&name))?)?;
        let file = PackedFile::new(ChunkStore(self.dir.get().open_dir(CHUNKS)?), recipe);
        let size = file.size;
        Ok((Box::new(file), size))
    }

    /// Writes the bytes of a version to `out` and returns their hash.
    ///
    /// # Errors
    /// If reading or writing fails; `InvalidData` if the bytes do not match the recorded hash.
    pub fn copy_to(&self, file: &KeptFile, out: &mut dyn Write) -> io::Result<ContentHash> {
        let (source, size) = self.open_version(&file.place)?;
        let mut hasher = blake3::Hasher::new();
        let mut buffer = vec![0; MAX_CHUNK];
        for at in (0..size).step_by(MAX_CHUNK) {
            let bytes = &mut buffer[..(size - at).min(MAX_CHUNK as u64) as usize];
            source.read_exact_at(bytes, at)?;
            hasher.update(bytes);
            out.write_all(bytes)?;
        }
        let content = ContentHash::new(*hasher.finalize().as_bytes());
        if file.content.is_some_and(|recorded| recorded != content) {
            return Err(damaged());
        }
        Ok(content)
    }
}
