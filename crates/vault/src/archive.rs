//! Opens a vault with nothing but a secret key. It trusts no writer: contents are verified here, and events by the caller.

use std::collections::HashSet;
use std::sync::Arc;

use ed25519_dalek::SigningKey;
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::ledger::{Header as EventHeader, SignedEvent};

use crate::index::{Index, Trust};
use crate::keys;
use crate::object::{self, Cipher, Header};
use crate::pack::PackInfo;
use crate::reader::{ContentRef, Reader, Unusable};
use crate::record::{self, Record};
use crate::storage::{Kind, ObjectId, Storage};
use crate::writer::retention::files_of;
use crate::{Error, lock};

/// One group's vault, opened for reading.
#[derive(Debug)]
pub struct Archive {
    pub(crate) reader: Reader,
    /// The packs that no record describes.
    pub(crate) undescribed: Vec<PackInfo>,
    orphans: Vec<(ObjectId, u64)>,
    upcoming: Vec<SignedEvent>,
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
        let (logs, key_objects) = (storage.list(Kind::Log)?, storage.list(Kind::Key)?);
        let mut archive = Self {
            reader: Reader::new(
                storage,
                GroupId::new([0; 32]),
                Index::in_memory()?,
                Arc::default(),
            ),
            undescribed: Vec::new(),
            orphans: Vec::new(),
            upcoming: Vec::new(),
        };
        let secret = SigningKey::from_bytes(secret);
        for (id, size) in key_objects {
            // The log objects show whether a key is needed.
            let read = match archive.fetch(id, size)? {
                Ok((bytes, header)) => archive.add_keys(&bytes, header, name, &secret)?,
                Err(why) => Err(why),
            };
            archive.reader.note(id, read);
        }
        if lock(&archive.reader.index).keys()?.is_empty() {
            return Ok(Err(lock(&archive.reader.unusable).len()));
        }
        let events = archive.read_logs(&logs)?;
        archive.read_undescribed()?;
        archive.find_orphans(&events)?;
        Ok(Ok((archive, events)))
    }

    /// Returns the group.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.reader.group
    }

    /// Returns the objects that could not be used so far, except those that a writer has replaced or retired.
    #[must_use]
    pub fn unusable(&self) -> Vec<(ObjectId, Unusable)> {
        let mut all = Vec::from_iter(lock(&self.reader.unusable).clone());
        all.retain(|(id, _)| !lock(&self.reader.index).is_given_up(id.name).unwrap_or(false));
        let archived = self.reader.storage.archived();
        all.iter_mut()
            .filter(|(id, _)| archived.contains(id))
            .for_each(|(_, why)| *why = Unusable::Archived);
        all
    }

    /// Returns the packs with chunks that no event refers to, and their number. The newest events are lost, or were never stored.
    #[must_use]
    pub fn orphans(&self) -> &[(ObjectId, u64)] {
        &self.orphans
    }

    /// Returns the events that a writer has held back for an upload, and never logged.
    #[must_use]
    pub fn upcoming(&self) -> &[SignedEvent] {
        &self.upcoming
    }

    /// Returns whether each chunk of a content is in a pack that no writer has given up. It reads nothing from the storage.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn has(&self, content: ContentRef) -> Result<bool, Error> {
        let Some(hashes) = self.reader.chunks_of(content)? else {
            return Ok(false);
        };
        let index = lock(&self.reader.index);
        hashes.iter().try_fold(true, |has, hash| {
            let best = index.places(hash)?.into_iter().next();
            Ok(has && !best.map_or(Ok(true), |it| index.is_given_up(it.pack))?)
        })
    }

    fn find_orphans(&mut self, events: &[SignedEvent]) -> Result<(), Error> {
        let chunks = self.undescribed.iter().flat_map(PackInfo::entries);
        let mut unnamed = HashSet::<_>::from_iter(chunks.map(|it| it.chunk.hash));
        for file in events
            .iter()
            .filter(|_| !self.undescribed.is_empty())
            .flat_map(files_of)
        {
            for hash in self
                .reader
                .chunks_of((file.content, file.size))?
                .unwrap_or_default()
                .iter()
            {
                unnamed.remove(hash);
            }
        }
        for pack in &self.undescribed {
            let count = pack
                .entries()
                .filter(|it| unnamed.contains(&it.chunk.hash))
                .count();
            self.orphans
                .extend((count > 0).then_some((pack.id(), count as u64)));
        }
        Ok(())
    }

    /// An object that does not match its name is reported, and still tried: its parts are authenticated one by one.
    fn fetch(&self, id: ObjectId, size: u64) -> Result<Result<(Vec<u8>, Header), Unusable>, Error> {
        let bytes = object::fetch(&*self.reader.storage, id, size)?.unwrap_or_default();
        let is_intact = ObjectId::of(id.kind, &bytes) == id;
        let header = match Header::read(&bytes, id.kind) {
            Ok(Some(header)) if is_intact || id.kind == Kind::Key || self.reader.cipher(header)?.is_ok() => {
                header
            }
            Ok(None) if is_intact => return Ok(Err(Unusable::Newer)),
            _ => return Ok(Err(Unusable::Damaged)),
        };
        self.reader
            .note(id, is_intact.then_some(()).ok_or(Unusable::Damaged));
        Ok(Ok((bytes, header)))
    }

    fn add_keys(
        &mut self,
        object: &[u8],
        header: Header,
        name: &str,
        secret: &SigningKey,
    ) -> Result<Result<(), Unusable>, Error> {
        let index = lock(&self.reader.index);
        let key = match index.key(header.key_id())? {
            Some((key, _)) => key,
            None => match keys::unwrap(object, header, secret) {
                Ok(None) => return Ok(Ok(())),
                Ok(Some((key, group))) if keys::directory_name(group) == name => {
                    self.reader.group = group;
                    key
                }
                _ => return Ok(Err(Unusable::Damaged)),
            },
        };
        index.add_key(&key, true)?;
        let group = self.reader.group;
        let Ok((_, older, _)) = keys::open_body(object, &Cipher::new(&key, group, header), group) else {
            return Ok(Err(Unusable::Damaged));
        };
        older
            .iter()
            .try_for_each(|key| index.add_key(key, true).map(drop))
            .map(Ok)
    }

    fn read_logs(&mut self, logs: &[(ObjectId, u64)]) -> Result<Vec<SignedEvent>, Error> {
        let (reader, mut seen, mut events) = (&self.reader, HashSet::new(), Vec::new());
        for &(id, size) in logs {
            let payload = match self.fetch(id, size)? {
                Ok((bytes, header)) => reader.cipher(header)?.and_then(|it| Ok(it.payload(&bytes)?)),
                Err(why) => Err(why),
            };
            let records = payload.and_then(|payload| Ok(record::decode_payload(&payload)?));
            for signed in reader.note(id, records).unwrap_or_default() {
                if seen.contains(&signed.id()) {
                    continue;
                }
                let index = lock(&reader.index);
                match reader.note(id, signed.open(reader.group).map_err(Unusable::from)) {
                    Some(Record::Events(some)) => events.extend(some),
                    Some(Record::Upcoming(some)) => self.upcoming.extend(some),
                    Some(record) => {
                        index.together(|| index.add_record(&record, signed.writer, Trust::Writer))?;
                    }
                    None => break,
                }
                seen.insert(signed.id());
            }
        }
        if !lock(&reader.unusable).is_empty() {
            // A writer may have deleted merged objects meanwhile. Those that replace them were in the first listing.
            let listed: HashSet<_> = reader
                .storage
                .list(Kind::Log)?
                .into_iter()
                .map(|(id, _)| id)
                .collect();
            lock(&reader.unusable).retain(|id, _| id.kind != Kind::Log || listed.contains(id));
        }
        // The hybrid clock respects causality. Equal headers may come with different bodies, of which one is genuine.
        events.sort_by_cached_key(|event| {
            (
                EventHeader::from_bytes(&event.header).ok().map(|it| it.hlc),
                event.id(),
            )
        });
        events.dedup();
        let logged = HashSet::<_>::from_iter(events.iter().map(SignedEvent::id));
        self.upcoming.retain(|it| !logged.contains(&it.id()));
        Ok(events)
    }

    /// Reads the lists in the packs whose records are lost or were never written. Nothing is known to need the unreadable ones.
    fn read_undescribed(&mut self) -> Result<(), Error> {
        let Reader { storage, index, .. } = &self.reader;
        for (id, size) in storage.list(Kind::Pack)? {
            let is_described = !lock(index).descriptions(id.name)?.is_empty();
            if !is_described
                && let Some(bytes) = object::fetch(&**storage, id, size)?
                && let Ok(Some(header)) = Header::read(&bytes, Kind::Pack)
                && let Ok(cipher) = self.reader.cipher(header)?
                && let Ok(pack) = cipher
                    .payload(&bytes)
                    .and_then(|it| PackInfo::new(id.name, size as u32, header, it))
            {
                let index = lock(index);
                index.together(|| index.add_pack(&pack))?;
                self.undescribed.push(pack);
            }
        }
        Ok(())
    }
}
