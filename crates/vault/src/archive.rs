//! Reads a vault with nothing but a secret key. It trusts no writer: contents are verified here, and events by the caller.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, Mutex};

use ed25519_dalek::SigningKey;
use p2p_sync_core::ids::{ContentHash, GroupId};
use p2p_sync_core::ledger::{Header as EventHeader, SignedEvent};
use zstd::bulk::Decompressor;

use crate::index::Index;
use crate::keys::{self, DataKey, KeyId};
use crate::object::{self, Cipher, Header};
use crate::pack::{Chunk, PackInfo};
use crate::record::{self, Record};
use crate::storage::{Kind, ObjectId, Storage};
use crate::{Error, Invalid, lock};

/// Why an object could not be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unusable {
    /// It is missing, oversized, unreadable or fails verification.
    Damaged,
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

/// One group's vault, opened for reading.
pub struct Archive {
    storage: Arc<dyn Storage>,
    group: GroupId,
    keys: HashMap<KeyId, DataKey>,
    index: Mutex<Index>,
    unusable: Mutex<BTreeMap<ObjectId, Unusable>>,
}

impl std::fmt::Debug for Archive {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Archive({:?})", self.group)
    }
}

impl Archive {
    /// Reads the keys and the log of the group's directory with this name. Also returns the events, each after those that it has
    /// seen. If the secret key opens nothing, it returns the number of damaged key objects instead.
    ///
    /// # Errors
    /// If the storage fails.
    pub fn open(
        storage: Arc<dyn Storage>,
        name: &str,
        secret: &[u8; 32],
    ) -> Result<Result<(Self, Vec<SignedEvent>), usize>, Error> {
        let [logs, key_objects, packs] = Kind::LISTING_ORDER.map(|kind| storage.list(kind));
        let mut archive = Self {
            storage,
            group: GroupId::new([0; 32]),
            keys: HashMap::new(),
            index: Mutex::new(Index::in_memory()?),
            unusable: Mutex::default(),
        };
        let secret = SigningKey::from_bytes(secret);
        for (id, size) in key_objects? {
            // The log objects show whether a key is needed.
            let read = archive
                .fetch(id, size)?
                .and_then(|(bytes, header)| archive.add_keys(&bytes, header, name, &secret));
            archive.note(id, read);
        }
        if archive.keys.is_empty() {
            return Ok(Err(lock(&archive.unusable).len()));
        }
        let events = archive.read_logs(&logs?)?;
        archive.read_undescribed(&packs?)?;
        Ok(Ok((archive, events)))
    }

    /// Returns the group.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// Returns the objects that could not be used so far, except those that a writer has replaced.
    #[must_use]
    pub fn unusable(&self) -> Vec<(ObjectId, Unusable)> {
        let (index, mut all) = (lock(&self.index), Vec::from_iter(lock(&self.unusable).clone()));
        all.retain(|(id, _)| !index.is_replaced(id.name).unwrap_or(false));
        all
    }

    fn note<T>(&self, id: ObjectId, read: Result<T, Unusable>) -> Option<T> {
        read.map_err(|why| lock(&self.unusable).insert(id, why)).ok()
    }

    /// An object that does not match its name is reported, and still tried: its parts are authenticated one by one.
    fn fetch(&self, id: ObjectId, size: u64) -> Result<Result<(Vec<u8>, Header), Unusable>, Error> {
        let bytes = object::fetch(&*self.storage, id, size)?.unwrap_or_default();
        let is_intact = ObjectId::of(id.kind, &bytes) == id;
        let header = match Header::read(&bytes, id.kind) {
            Ok(Some(header)) if is_intact || id.kind == Kind::Key || self.cipher(header).is_ok() => header,
            Ok(None) if is_intact => return Ok(Err(Unusable::Newer)),
            _ => return Ok(Err(Unusable::Damaged)),
        };
        self.note(id, is_intact.then_some(()).ok_or(Unusable::Damaged));
        Ok(Ok((bytes, header)))
    }

    fn cipher(&self, header: Header) -> Result<Cipher, Unusable> {
        let key = self.keys.get(&header.key_id()).ok_or(Unusable::NoKey)?;
        Ok(Cipher::new(key, self.group, header))
    }

    fn add_keys(
        &mut self,
        object: &[u8],
        header: Header,
        name: &str,
        secret: &SigningKey,
    ) -> Result<(), Unusable> {
        if !self.keys.contains_key(&header.key_id()) {
            let Some((key, group)) = keys::unwrap(object, header, secret)? else {
                return Ok(());
            };
            if keys::directory_name(group) != name {
                return Err(Unusable::Damaged);
            }
            self.group = group;
            self.keys.insert(key.id(), key);
        }
        let (_, older) = keys::open_body(object, &self.cipher(header)?, self.group)?;
        self.keys.extend(older.into_iter().map(|key| (key.id(), key)));
        Ok(())
    }

    fn read_logs(&self, logs: &[(ObjectId, u64)]) -> Result<Vec<SignedEvent>, Error> {
        let (index, mut seen, mut events) = (lock(&self.index), HashSet::new(), Vec::new());
        for &(id, size) in logs {
            let payload = self
                .fetch(id, size)?
                .and_then(|(bytes, header)| Ok(self.cipher(header)?.payload(&bytes)?));
            let records = payload.and_then(|payload| Ok(record::decode_payload(&payload)?));
            for signed in self.note(id, records).unwrap_or_default() {
                if seen.contains(&signed.id()) {
                    continue;
                }
                match self.note(id, signed.open(self.group).map_err(Unusable::from)) {
                    Some(Record::Events(some)) => events.extend(some),
                    Some(record) => index.together(|| index.add_record(&record, signed.writer, true))?,
                    None => break,
                }
                seen.insert(signed.id());
            }
        }
        // The hybrid clock respects causality. Equal headers may come with different bodies, of which one is genuine.
        events.sort_by_cached_key(|event| {
            (
                EventHeader::from_bytes(&event.header).ok().map(|it| it.hlc),
                event.id(),
            )
        });
        events.dedup();
        Ok(events)
    }

    /// Reads the lists in the packs whose records are lost or were never written. Nothing is known to need the unreadable ones.
    fn read_undescribed(&self, packs: &[(ObjectId, u64)]) -> Result<(), Error> {
        let index = lock(&self.index);
        for &(id, size) in packs {
            if index.descriptions(id.name)?.is_empty()
                && let Some(bytes) = object::fetch(&*self.storage, id, size)?
                && let Ok(Some(header)) = Header::read(&bytes, Kind::Pack)
                && let Ok(cipher) = self.cipher(header)
                && let Ok(pack) = cipher
                    .payload(&bytes)
                    .and_then(|it| PackInfo::new(id.name, size as u32, header, it))
            {
                index.together(|| index.add_pack(&pack))?;
            }
        }
        Ok(())
    }

    /// Passes the verified chunks of a content to `sink`, in order. Returns `false` if one is missing or damaged.
    pub(crate) fn read(
        &self,
        (content, size): (ContentHash, u64),
        context: &mut Decompressor<'_>,
        mut sink: impl FnMut(&[u8]) -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let Some(hashes) = lock(&self.index).chunks_of(content, size)? else {
            return Ok(false);
        };
        for (index, hash) in hashes.iter().enumerate() {
            match self.read_chunk(Chunk::new(*hash, index, hashes.len()), context)? {
                Some(bytes)
                    if bytes.len() as u64 == p2p_sync_core::content::chunk_len(size, index as u64) =>
                {
                    sink(&bytes)?;
                }
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    fn read_chunk(&self, chunk: Chunk, context: &mut Decompressor<'_>) -> Result<Option<Vec<u8>>, Error> {
        let locations = lock(&self.index).locations(&chunk.hash)?;
        for location in locations {
            let (id, offset) = (Kind::Pack.named(location.pack), location.offset.into());
            let sealed = self.storage.get(id, offset, location.len as usize)?;
            let read = (self.cipher(location.header))
                .and_then(|cipher| Ok(chunk.open(&cipher, offset, &mut sealed.ok_or(Invalid)?, context)?));
            if let Some(bytes) = self.note(id, read) {
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }
}
