//! The chunk store, and the recipes that list the chunks of a packed version.
//!
//! A chunk is one zstd frame in `chunks/<first digit>/<hash>`, named after the BLAKE3 hash of its uncompressed bytes. A recipe is
//!
//! ```text
//! magic   "p2psver1"
//! record  as in the index, so that a packed version does not depend on the index
//! chunks  until the end of the file: hash (32 bytes), uncompressed length (u32, little-endian)
//! ```

use std::collections::BTreeSet;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::sync::{Mutex, PoisonError};

use p2p_sync_core::delta::Grain;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_platform::ext::FileExt;
use p2p_sync_platform::fs::OFlags;

use super::index::{Record, Records};
use crate::vfs::Handle;
use crate::work_dir::make_dir;

/// The directory of the chunk store.
pub(super) const CHUNKS: &str = "chunks";
/// Larger files stay plain, because a recipe is read into memory.
pub(super) const MAX_PACKED: u64 = 64 << 30;
pub(super) const MAX_CHUNK: usize = Grain::Coarse.max_len();
/// Above this number of chunks, one `syncfs` ahead of the `fsync` calls saves time.
const MANY_CHUNKS: usize = 256;
const MAGIC: &[u8; 8] = b"p2psver1";
const ENTRY: usize = 36;
const MAX_RECIPE: u64 = (MAX_PACKED / Grain::Coarse.min_len() as u64 + 1024) * ENTRY as u64;

/// A packed version.
#[derive(Debug)]
pub(super) struct Recipe {
    pub(super) record: Option<Record>,
    pub(super) chunks: Vec<(ContentHash, u32)>,
}

impl Recipe {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        if let Some(record) = &self.record {
            record.append_to(&mut bytes);
        }
        for (hash, len) in &self.chunks {
            bytes.extend_from_slice(hash.as_bytes());
            bytes.extend_from_slice(&len.to_le_bytes());
        }
        bytes
    }

    /// Reads as much of a recipe as is intact. Damage shows when the chunks are read.
    pub(super) fn read(mut file: &Handle) -> io::Result<Self> {
        let record = Records::from(file, MAGIC.len() as u64)
            .next()
            .map(|(_, record)| record);
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(MAGIC.len() as u64))?;
        file.take(MAX_RECIPE).read_to_end(&mut bytes)?;
        let record_len = bytes
            .first_chunk()
            .map_or(0, |len| u32::from_le_bytes(*len) as usize);
        let entries = bytes.get(record_len.saturating_add(8)..).unwrap_or_default();
        let chunks = entries.as_chunks::<ENTRY>().0.iter().filter_map(|entry| {
            Some((
                ContentHash::new(*entry.first_chunk()?),
                u32::from_le_bytes(*entry.last_chunk()?),
            ))
        });
        Ok(Self {
            record,
            chunks: chunks.collect(),
        })
    }
}

/// The directory of chunks.
#[derive(Debug)]
pub(super) struct ChunkStore(pub(super) Handle);

impl ChunkStore {
    pub(super) fn open(&self, hash: &ContentHash) -> io::Result<Handle> {
        let name = hash.to_hex();
        Ok(self.0.open_dir(&name[..1])?.open_file(&name)?)
    }

    /// Returns the verified bytes of a chunk; `InvalidData` if it is damaged.
    pub(super) fn read(&self, hash: &ContentHash) -> io::Result<Vec<u8>> {
        let mut frame = Vec::with_capacity(MAX_CHUNK);
        io::Read::take(&self.open(hash)?, 2 * MAX_CHUNK as u64).read_to_end(&mut frame)?;
        let bytes = zstd::bulk::decompress(&frame, MAX_CHUNK).ok();
        bytes
            .filter(|bytes| ContentHash::of(bytes) == *hash)
            .ok_or_else(damaged)
    }

    /// Writes a missing or damaged chunk. It is not durable yet.
    pub(super) fn write(&self, hash: &ContentHash, frame: &[u8]) -> io::Result<()> {
        let name = hash.to_hex();
        let dir = make_dir(&self.0, &name.as_bytes()[..1])?;
        let file = dir.open(&name, OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)?;
        (&file).write_all(frame)
    }

    /// Makes written chunks durable.
    pub(super) fn sync(&self, chunks: &BTreeSet<ContentHash>) -> io::Result<()> {
        if chunks.len() > MANY_CHUNKS {
            self.0.sync_all()?;
        }
        for hash in chunks {
            self.open(hash)?.sync_if_it_can()?;
        }
        let digits: BTreeSet<u8> = chunks.iter().map(|hash| hash.as_bytes()[0] >> 4).collect();
        for digit in digits {
            self.0.open_dir(format!("{digit:x}"))?.sync_if_it_can()?;
        }
        Ok(self.0.sync_if_it_can()?)
    }

    /// Calls `visit` with the directory and hash of every chunk.
    pub(super) fn for_each(
        &self,
        mut visit: impl FnMut(&Handle, ContentHash) -> io::Result<()>,
    ) -> io::Result<()> {
        for digit in self.0.names()?.iter().filter(|name| name.len() == 1) {
            let dir = self.0.open_dir(digit)?;
            for name in dir.names()? {
                if let Ok(hash) = ContentHash::from_hex(&String::from_utf8_lossy(&name)) {
                    visit(&dir, hash)?;
                }
            }
        }
        Ok(())
    }
}

pub(super) fn damaged() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "the old version does not match its hash",
    )
}

/// Random access to a packed version.
#[derive(Debug)]
pub(super) struct PackedFile {
    store: ChunkStore,
    /// Each chunk with its offset.
    chunks: Vec<(u64, ContentHash)>,
    pub(super) size: u64,
    /// The chunk that was read last.
    cached: Mutex<(Option<ContentHash>, Vec<u8>)>,
}

impl PackedFile {
    pub(super) fn new(store: ChunkStore, recipe: Recipe) -> Self {
        let (mut chunks, mut size) = (Vec::with_capacity(recipe.chunks.len()), 0);
        for (hash, len) in recipe.chunks {
            chunks.push((size, hash));
            size += u64::from(len);
        }
        Self {
            store,
            chunks,
            size,
            cached: Mutex::default(),
        }
    }
}

impl FileExt for PackedFile {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        if at >= self.size {
            return Ok(0);
        }
        let (start, hash) = self.chunks[self.chunks.partition_point(|(start, _)| *start <= at) - 1];
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.0 != Some(hash) {
            *cached = (Some(hash), self.store.read(&hash)?);
        }
        let rest = cached.1.get((at - start) as usize..);
        rest.filter(|rest| !rest.is_empty())
            .ok_or_else(damaged)?
            .read(buffer)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
