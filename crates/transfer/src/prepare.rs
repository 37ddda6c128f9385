//! Finds content locally: complete temporary files, identical files in the folder, and partial downloads from
//! an earlier run. Runs on blocking threads.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::content::{CHUNK_SIZE, Manifest, ManifestHasher};
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::FileExt;

use super::ContentIndex;
use super::disk::{CHUNK, DiskError, Folder, TempKind};
use super::local_copy::LocalCopy;
use super::part::{Bitmap, Part};
use super::places::Places;

/// Smaller contents are downloaded faster than they are looked up in other folders.
const MIN_BORROWED: u64 = 4 << 10;

/// What was found of a content.
#[derive(Debug)]
pub(super) enum Found {
    /// All of it, in the temporary directory.
    Complete,
    /// Nothing of a content of at most one chunk.
    Nothing,
    /// A content of more than one chunk whose chunk hashes are not known.
    NoManifest,
    /// A part that lacks chunks.
    Part(Arc<Part>, Bitmap),
    /// The disk failed.
    Disk(String),
}

/// The outcome for one content, and files of the folder that differ from the index.
#[derive(Debug)]
pub(super) struct Prepared {
    pub(super) content: ContentHash,
    pub(super) found: Found,
    pub(super) stale: Vec<RelPath>,
}

/// Looks for contents on this device.
pub(super) struct Preparer<'a> {
    pub(super) folder: &'a Arc<Folder>,
    pub(super) index: &'a dyn ContentIndex,
    /// Grows when something is read: of most small contents nothing is found.
    buffer: Vec<u8>,
    stale: Vec<RelPath>,
    places: Places,
    /// The largest small content for which there was disk space. Each write checks again.
    largest_fit: Option<u64>,
}

impl<'a> Preparer<'a> {
    pub(super) fn new(folder: &'a Arc<Folder>, index: &'a dyn ContentIndex) -> Self {
        Self {
            folder,
            index,
            buffer: Vec::new(),
            stale: Vec::new(),
            places: Places::default(),
            largest_fit: None,
        }
    }

    /// Looks up together where contents are installed that are prepared next.
    pub(super) fn look_up(&mut self, contents: Vec<ContentHash>) {
        self.places.look_up(self.index, contents);
    }

    /// Gets what can be had of a content; what was had until it is cancelled. `bases` are older versions of it.
    pub(super) fn prepare(
        &mut self,
        content: ContentHash,
        size: u64,
        bases: &[ContentHash],
        cancelled: &AtomicBool,
    ) -> Prepared {
        let found = if size <= CHUNK_SIZE {
            self.small(&content, size)
        } else {
            self.large(&content, size, bases, cancelled)
        };
        Prepared {
            content,
            found: found.unwrap_or_else(|e| Found::Disk(e.text())),
            stale: std::mem::take(&mut self.stale),
        }
    }

    /// Goes on with a content whose manifest was fetched from `sender`.
    pub(super) fn resume(
        &mut self,
        manifest: Manifest,
        sender: DeviceId,
        bases: &[ContentHash],
        cancelled: &AtomicBool,
    ) -> Prepared {
        let content = manifest.content();
        self.index.put_manifest(manifest.clone());
        Prepared {
            content,
            found: self
                .part(manifest, Some(sender), bases, cancelled)
                .unwrap_or_else(|e| Found::Disk(e.text())),
            stale: std::mem::take(&mut self.stale),
        }
    }

    fn small(&mut self, content: &ContentHash, size: u64) -> Result<Found, DiskError> {
        if self.adopt_complete(content, size)? {
            return Ok(Found::Complete);
        }
        if size == 0 && *content == ContentHash::of(b"") {
            self.folder.store_small(content, b"")?;
            return Ok(Found::Complete);
        }
        for (path, _) in self.places.take(self.index, content) {
            let bytes = match self.folder.open_user(&path) {
                Ok((file, actual)) if actual == size => read_all(&file, size, &mut self.buffer),
                Ok(_) => None,
                Err(e) if e.kind() == io::ErrorKind::PermissionDenied => continue,
                Err(_) => None,
            };
            match bytes.filter(|bytes| ContentHash::of(bytes) == *content) {
                Some(bytes) => {
                    self.folder.store_small(content, bytes)?;
                    return Ok(Found::Complete);
                }
                None => self.stale.push(path),
            }
        }
        if let Found::Complete = self.small_from_versions(content, size)? {
            return Ok(Found::Complete);
        }
        if size >= MIN_BORROWED
            && let Some(file) = self.index.open_elsewhere(content, None)
            && let Some(bytes) = read_all(&*file, size, &mut self.buffer)
            && ContentHash::of(bytes) == *content
        {
            self.folder.store_small(content, bytes)?;
            return Ok(Found::Complete);
        }
        if self.largest_fit < Some(size) {
            self.folder.check_room(size)?;
            self.largest_fit = Some(size);
        }
        Ok(Found::Nothing)
    }

    /// Looks among what was replaced; what is not there any more, or was written to, is no reason to scan.
    fn small_from_versions(&mut self, content: &ContentHash, size: u64) -> Result<Found, DiskError> {
        for path in self.index.kept(content) {
            let opened = LocalCopy::kept(self.folder, self.index, &path)
                .ok()
                .filter(|(_, actual)| *actual == size);
            let bytes = opened.and_then(|(file, _)| read_all(file.reader(), size, &mut self.buffer));
            if let Some(bytes) = bytes.filter(|bytes| ContentHash::of(bytes) == *content) {
                self.folder.store_small(content, bytes)?;
                return Ok(Found::Complete);
            }
        }
        Ok(Found::Nothing)
    }

    fn large(
        &mut self,
        content: &ContentHash,
        size: u64,
        bases: &[ContentHash],
        cancelled: &AtomicBool,
    ) -> Result<Found, DiskError> {
        if self.adopt_complete(content, size)? {
            return Ok(Found::Complete);
        }
        let known = self.index.manifest(content).filter(|known| known.size() == size);
        let manifest = match known {
            Some(manifest) => Some(manifest),
            None => self.manifest_from_file(content, size, cancelled),
        };
        match manifest {
            Some(manifest) => self.part(manifest, None, bases, cancelled),
            None => Ok(Found::NoManifest),
        }
    }

    /// Returns whether the content is complete under its final name; takes a wrong one away.
    fn adopt_complete(&self, content: &ContentHash, size: u64) -> Result<bool, DiskError> {
        match self.folder.open_temp(content, TempKind::Complete) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
            _ if self.folder.holds(content, size) => Ok(true),
            _ => {
                self.folder.remove_temp(content, TempKind::Complete)?;
                Ok(false)
            }
        }
    }

    /// Hashes an equal file of the folder whose manifest the store does not have.
    fn manifest_from_file(
        &mut self,
        content: &ContentHash,
        size: u64,
        cancelled: &AtomicBool,
    ) -> Option<Manifest> {
        for (path, _) in self.index.files(content) {
            let hashed = match self.folder.open_user(&path) {
                Ok((file, actual)) if actual == size => self.hash(&file, size, cancelled),
                _ => None,
            };
            if cancelled.load(Ordering::Relaxed) {
                return None;
            }
            match hashed.filter(|manifest| manifest.content() == *content && manifest.size() == size) {
                Some(manifest) => {
                    self.index.put_manifest(manifest.clone());
                    return Some(manifest);
                }
                None => self.stale.push(path),
            }
        }
        self.manifest_from_versions(content, size, cancelled)
    }

    fn manifest_from_versions(
        &mut self,
        content: &ContentHash,
        size: u64,
        cancelled: &AtomicBool,
    ) -> Option<Manifest> {
        for path in self.index.kept(content) {
            let opened = LocalCopy::kept(self.folder, self.index, &path)
                .ok()
                .filter(|(_, actual)| *actual == size);
            let hashed = opened.and_then(|(file, _)| self.hash(file.reader(), size, cancelled));
            if let Some(manifest) = hashed.filter(|m| m.content() == *content && m.size() == size) {
                self.index.put_manifest(manifest.clone());
                return Some(manifest);
            }
        }
        None
    }

    fn hash(&mut self, file: &dyn FileExt, size: u64, cancelled: &AtomicBool) -> Option<Manifest> {
        let mut hasher = ManifestHasher::new();
        let mut offset = 0;
        while offset < size && !cancelled.load(Ordering::Relaxed) {
            let len = usize::try_from((size - offset).min(CHUNK_SIZE)).ok()?;
            self.buffer.resize(len, 0);
            let bytes = &mut self.buffer[..];
            file.read_exact_at(bytes, offset).ok()?;
            hasher.update(bytes);
            offset += len as u64;
        }
        Some(hasher.finish())
    }

    fn part(
        &mut self,
        manifest: Manifest,
        sender: Option<DeviceId>,
        bases: &[ContentHash],
        cancelled: &AtomicBool,
    ) -> Result<Found, DiskError> {
        let (content, size) = (manifest.content(), manifest.size());
        self.buffer.resize(CHUNK, 0);
        let (mut part, mut have) =
            Part::open(self.folder, self.index, manifest, &mut self.buffer, cancelled)?;
        for (path, _) in self.index.files(&content) {
            if have.is_full() || cancelled.load(Ordering::Relaxed) {
                break;
            }
            let clean = match self.folder.open_user(&path) {
                Ok((file, actual)) if actual == size => {
                    part.take_from(&LocalCopy::File(file), &mut have, &mut self.buffer, cancelled)?
                }
                Ok(_) => false,
                Err(e) => e.kind() == io::ErrorKind::PermissionDenied,
            };
            if !clean {
                self.stale.push(path);
            }
        }
        let kept = if have.is_full() {
            Vec::new()
        } else {
            self.index.kept(&content)
        };
        for path in kept {
            if let Ok((file, actual)) = LocalCopy::kept(self.folder, self.index, &path)
                && actual == size
                && !have.is_full()
                && !cancelled.load(Ordering::Relaxed)
            {
                part.take_from(&file, &mut have, &mut self.buffer, cancelled)?;
            }
        }
        for base in bases.iter().filter(|base| **base != content) {
            self.take_from_base(base, &mut part, &mut have, cancelled)?;
        }
        if !have.is_full()
            && let Some(file) = self.index.open_elsewhere(&content, sender)
        {
            part.take_from(&LocalCopy::Packed(file), &mut have, &mut self.buffer, cancelled)?;
        }
        part.take_holes(&mut have, cancelled)?;
        if have.is_full() {
            part.finish(self.index)?;
            return Ok(Found::Complete);
        }
        part.save(self.index, have.as_bytes().to_vec());
        part.reserve_room(&have)?;
        Ok(Found::Part(Arc::new(part), have))
    }

    /// Takes the chunks that an older version has at the same places. A file of it that was written to since is no reason to
    /// scan: the watcher saw that.
    fn take_from_base(
        &mut self,
        base: &ContentHash,
        part: &mut Part,
        have: &mut Bitmap,
        cancelled: &AtomicBool,
    ) -> Result<(), DiskError> {
        let Some(manifest) = self.index.manifest(base) else {
            return Ok(());
        };
        for opened in open_copies(self.folder, self.index, base) {
            let equal = part.equal_chunks(&manifest, have);
            if equal.is_empty() || cancelled.load(Ordering::Relaxed) {
                break;
            }
            if let Ok((file, _)) = opened {
                part.take_chunks(&file, &equal, have, &mut self.buffer, cancelled)?;
            }
        }
        Ok(())
    }
}

/// Opens the files that have this content, or had it until a moment ago, one after the other. What is read there has to be
/// checked.
pub(super) fn open_copies(
    folder: &Folder,
    index: &dyn ContentIndex,
    content: &ContentHash,
) -> impl Iterator<Item = io::Result<(LocalCopy, u64)>> {
    let temporary = [TempKind::Complete, TempKind::Part].into_iter();
    let temporary = temporary.map(|kind| folder.open_temp(content, kind));
    let installed = index
        .files(content)
        .into_iter()
        .map(|(path, _)| folder.open_user(&path));
    let files = temporary.chain(installed).map(|opened| opened.map(LocalCopy::of));
    let kept = std::iter::once_with(|| index.kept(content)).flatten();
    files.chain(kept.map(move |place| LocalCopy::kept(folder, index, &place)))
}

fn read_all<'a>(file: &dyn FileExt, size: u64, buffer: &'a mut Vec<u8>) -> Option<&'a [u8]> {
    buffer.resize(usize::try_from(size).ok().filter(|len| *len <= CHUNK)?, 0);
    file.read_exact_at(buffer, 0).ok()?;
    Some(buffer)
}
