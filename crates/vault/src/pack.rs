//! Packs: chunks that are compressed and sealed one by one, followed by their list.

use p2p_sync_core::content::{CHUNK_SIZE, ChunkHash, hash_chunk};
use p2p_sync_core::ids::GroupId;
use zstd::bulk::{Compressor, Decompressor};

use crate::keys::DataKey;
use crate::object::{COMPRESSION_LEVEL, Cipher, HEADER_LEN, Header, Sealer, decompress};
use crate::storage::{Kind, Name, ObjectId};
use crate::{Error, Invalid};

/// A pack ends with the first chunk that takes it to this size.
pub(crate) const TARGET_SIZE: usize = 16 << 20;
const MAX_ENTRIES: usize = 32_768;
const ENTRY_LEN: usize = 40;
const MAX_SEALED_CHUNK: u32 = (1 << 20) + (8 << 10);

/// Identifies a chunk, with all that is needed to verify its bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Chunk {
    pub(crate) hash: ChunkHash,
    /// 0 for a whole content; otherwise the chunk's index plus 1.
    pub(crate) position: u32,
}

impl Chunk {
    /// Returns a chunk of a content that has `count` of them.
    pub(crate) const fn new(hash: ChunkHash, index: usize, count: usize) -> Self {
        let position = if count == 1 { 0 } else { index as u32 + 1 };
        Self { hash, position }
    }

    pub(crate) fn index(self) -> u64 {
        u64::from(self.position.saturating_sub(1))
    }

    fn matches(self, bytes: &[u8]) -> bool {
        let size = if self.position == 0 { CHUNK_SIZE } else { u64::MAX };
        !bytes.is_empty() && hash_chunk(size, self.index(), bytes) == self.hash
    }

    /// Decrypts, decompresses and verifies the chunk that is stored at an offset.
    pub(crate) fn open(
        self,
        cipher: &Cipher,
        offset: u64,
        sealed: &mut [u8],
        context: &mut Decompressor<'_>,
    ) -> Result<Vec<u8>, Invalid> {
        let bytes = decompress(context, cipher.open(offset, sealed)?, CHUNK_SIZE as usize)?;
        self.matches(&bytes).then_some(bytes).ok_or(Invalid)
    }
}

/// Where a chunk is in its pack.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) chunk: Chunk,
    pub(crate) offset: u32,
    pub(crate) len: u32,
}

/// A description of a pack, whose entries are within its size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PackInfo {
    pub(crate) name: Name,
    pub(crate) size: u32,
    pub(crate) header: Header,
    pub(crate) entries: Vec<u8>,
}

impl PackInfo {
    pub(crate) fn new(name: Name, size: u32, header: Header, entries: Vec<u8>) -> Result<Self, Invalid> {
        let pack = Self {
            name,
            size,
            header,
            entries,
        };
        let fits = |it: Entry| {
            it.len <= MAX_SEALED_CHUNK && it.offset.checked_add(it.len).is_some_and(|end| end <= size)
        };
        let is_whole =
            pack.entries.len().is_multiple_of(ENTRY_LEN) && pack.entries.len() <= MAX_ENTRIES * ENTRY_LEN;
        let is_valid = is_whole && pack.entries().all(fits);
        is_valid.then_some(pack).ok_or(Invalid)
    }

    pub(crate) const fn id(&self) -> ObjectId {
        Kind::Pack.named(self.name)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = Entry> {
        let entries = self.entries.as_chunks::<ENTRY_LEN>().0.iter();
        entries.scan(HEADER_LEN as u32, |next, bytes| {
            let number = |at: usize| u32::from_be_bytes(std::array::from_fn(|i| bytes[at + i]));
            let (hash, position, len) = (std::array::from_fn(|i| bytes[i]), number(32), number(36));
            let offset = std::mem::replace(next, next.saturating_add(len));
            Some(Entry {
                chunk: Chunk { hash, position },
                offset,
                len,
            })
        })
    }

    /// Returns whether all entries can be read from the pack's bytes, which this overwrites.
    pub(crate) fn verify(&self, cipher: &Cipher, object: &mut [u8]) -> bool {
        let context = &mut Decompressor::default();
        self.entries().all(|Entry { chunk, offset, len }| {
            let sealed = object.get_mut(offset as usize..(offset + len) as usize);
            sealed.is_some_and(|sealed| chunk.open(cipher, offset.into(), sealed, context).is_ok())
        })
    }
}

/// A pack that is being filled.
pub(crate) struct PackBuilder {
    sealer: Sealer,
    entries: Vec<u8>,
    compressor: Compressor<'static>,
    decompressor: Decompressor<'static>,
}

impl PackBuilder {
    pub(crate) fn new(key: &DataKey, group: GroupId) -> Result<Self, Error> {
        Ok(Self {
            // Pages that are never written take no memory.
            sealer: Sealer::new(Kind::Pack, key, group, TARGET_SIZE + (3 << 20))?,
            entries: Vec::new(),
            compressor: Compressor::new(COMPRESSION_LEVEL).map_err(|_| Error::Seal)?,
            decompressor: Decompressor::default(),
        })
    }

    /// Adds a chunk, and checks that it can be read back.
    pub(crate) fn add(&mut self, chunk: Chunk, bytes: &[u8]) -> Result<(), Error> {
        let frame = self.compressor.compress(bytes).map_err(|_| Error::Seal)?;
        let offset = self.sealer.len() as u64;
        let mut sealed = self.sealer.seal(&frame)?.to_vec();
        let len = sealed.len() as u32;
        let opened = chunk.open(&self.sealer.cipher, offset, &mut sealed, &mut self.decompressor);
        opened.map_err(|_| Error::Seal)?;
        self.entries
            .extend([&chunk.hash[..], &chunk.position.to_be_bytes(), &len.to_be_bytes()].concat());
        Ok(())
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.sealer.len() >= TARGET_SIZE || self.entries.len() == MAX_ENTRIES * ENTRY_LEN
    }

    pub(crate) fn finish(self) -> Result<(PackInfo, Vec<u8>), Error> {
        let header = self.sealer.header();
        let bytes = self.sealer.finish(&self.entries)?;
        let name = ObjectId::of(Kind::Pack, &bytes).name;
        let pack = PackInfo::new(name, bytes.len() as u32, header, self.entries);
        Ok((pack.map_err(|_| Error::Seal)?, bytes))
    }
}
