//! Reads verified chunks. It trusts no record, and tries every location of a chunk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use p2p_sync_core::content::{CHUNK_SIZE, ChunkHash, chunk_len};
use p2p_sync_core::ids::{ContentHash, GroupId};
use zstd::bulk::Decompressor;

use crate::index::{Index, Place};
use crate::object::{Cipher, Header};
use crate::pack::Chunk;
use crate::storage::{Kind, ObjectId, Storage};
use crate::{Error, Invalid, lock};

/// Chunks of one pack share a request if at most this lies between them, up to a total size.
const MAX_GAP: u32 = 256 << 10;
const MAX_RANGE: u32 = 8 << 20;
/// The manifests that are kept, since verifying one takes time in proportion to its file.
const MAX_MANIFESTS: usize = 16;

/// A content's hash and size.
pub(crate) type ContentRef = (ContentHash, u64);

pub(crate) type Problems = Arc<Mutex<BTreeMap<ObjectId, Unusable>>>;

/// Why an object could not be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unusable {
    /// It is missing, oversized, unreadable or fails verification.
    Damaged,
    /// The provider must first restore it from an archive.
    Archived,
    /// The secret key does not open it.
    NoKey,
    /// It needs a later release.
    Newer,
}

impl From<Invalid> for Unusable {
    fn from(_: Invalid) -> Self {
        Self::Damaged
    }
}

/// The contents in one group's vault. Several threads may read at once.
pub struct Reader {
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) group: GroupId,
    pub(crate) index: Mutex<Index>,
    pub(crate) unusable: Problems,
    manifests: Mutex<VecDeque<(ContentRef, Arc<[ChunkHash]>)>>,
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Reader({:?})", self.group)
    }
}

/// A requested chunk.
struct Wanted {
    number: usize,
    chunk: Chunk,
    len: u64,
    /// Never empty.
    places: Vec<Place>,
}

impl Reader {
    pub(crate) fn new(storage: Arc<dyn Storage>, group: GroupId, index: Index, unusable: Problems) -> Self {
        Self {
            storage,
            group,
            index: Mutex::new(index),
            unusable,
            manifests: Mutex::default(),
        }
    }

    /// Returns the hashes of a content's chunks; `None` if it needs a manifest that the vault lacks.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn chunks_of(&self, content: ContentRef) -> Result<Option<Arc<[ChunkHash]>>, Error> {
        if let Some((_, hashes)) = lock(&self.manifests).iter().find(|(known, _)| *known == content) {
            return Ok(Some(hashes.clone()));
        }
        let hashes = lock(&self.index)
            .chunks_of(content.0, content.1)?
            .map(Arc::<[_]>::from);
        if let Some(hashes) = hashes.clone().filter(|_| content.1 > CHUNK_SIZE) {
            let mut manifests = lock(&self.manifests);
            manifests.truncate(MAX_MANIFESTS - 1);
            manifests.push_front((content, hashes));
        }
        Ok(hashes)
    }

    /// Returns whether the last listing had a pack for each chunk of a content. It reads nothing from the storage.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn has(&self, content: ContentRef) -> Result<bool, Error> {
        let Some(hashes) = self.chunks_of(content)? else {
            return Ok(false);
        };
        hashes
            .iter()
            .try_fold(true, |has, hash| Ok(has && lock(&self.index).is_listed(hash)?))
    }

    /// Returns chunks, each given by its content and index; `None` for those that are missing or damaged.
    ///
    /// # Errors
    /// If the storage or the index fails.
    pub fn read(&self, chunks: &[(ContentRef, u64)]) -> Result<Vec<Option<Vec<u8>>>, Error> {
        let mut wanted = Vec::new();
        for (number, &(content, index)) in chunks.iter().enumerate() {
            let hashes = self.chunks_of(content)?.unwrap_or_default();
            if let Some(hash) = hashes.get(index as usize) {
                let (chunk, len) = (
                    Chunk::new(*hash, index as usize, hashes.len()),
                    chunk_len(content.1, index),
                );
                let places = lock(&self.index).places(hash)?;
                wanted.extend((!places.is_empty()).then_some(Wanted {
                    number,
                    chunk,
                    len,
                    places,
                }));
            }
        }
        wanted.sort_by_key(|it| (it.places[0].pack, it.places[0].offset));
        let (mut found, context, mut rest) = (
            vec![None; chunks.len()],
            &mut Decompressor::default(),
            &wanted[..],
        );
        while let Some(first) = rest.first().map(|it| it.places[0]) {
            let (start, mut end) = (first.offset, first.offset);
            let neighbours = rest.iter().map(|it| it.places[0]).take_while(|it| {
                let is_near = it.pack == first.pack
                    && it.offset <= end.saturating_add(MAX_GAP)
                    && end - start < MAX_RANGE;
                end = if is_near { end.max(it.offset + it.len) } else { end };
                is_near
            });
            let together;
            (together, rest) = rest.split_at(neighbours.count());
            let range = self.get(&first, end - start)?;
            for it in together {
                let Place { offset, len, .. } = it.places[0];
                let sealed = range
                    .as_ref()
                    .map(|range| range[(offset - start) as usize..][..len as usize].to_vec());
                found[it.number] = self.open(it, sealed, context)?;
            }
        }
        Ok(found)
    }

    fn get(&self, from: &Place, len: u32) -> Result<Option<Vec<u8>>, Error> {
        self.storage
            .get(Kind::Pack.named(from.pack), from.offset.into(), len as usize)
    }

    /// Tries each place of a chunk. `sealed` has the bytes at the first, unless some part of their range was unreadable.
    fn open(
        &self,
        wanted: &Wanted,
        mut sealed: Option<Vec<u8>>,
        context: &mut Decompressor<'_>,
    ) -> Result<Option<Vec<u8>>, Error> {
        for place in &wanted.places {
            let sealed = sealed
                .take()
                .map_or_else(|| self.get(place, place.len), |it| Ok(Some(it)))?;
            let read = self.cipher(place.header)?.and_then(|cipher| {
                Ok(wanted
                    .chunk
                    .open(&cipher, place.offset.into(), &mut sealed.ok_or(Invalid)?, context)?)
            });
            if let Some(bytes) = self.note(Kind::Pack.named(place.pack), read) {
                return Ok(Some(bytes).filter(|bytes| bytes.len() as u64 == wanted.len));
            }
        }
        Ok(None)
    }

    pub(crate) fn cipher(&self, header: Header) -> Result<Result<Cipher, Unusable>, Error> {
        let key = lock(&self.index).key(header.key_id())?.ok_or(Unusable::NoKey);
        Ok(key.map(|(key, _)| Cipher::new(&key, self.group, header)))
    }

    pub(crate) fn note<T>(&self, id: ObjectId, read: Result<T, Unusable>) -> Option<T> {
        read.map_err(|why| lock(&self.unusable).insert(id, why)).ok()
    }
}
