//! Compares the index with the storage, and reads the objects that are new or due for verification.

use p2p_sync_core::engine::VaultAccess;
use p2p_sync_core::ids::{DeviceId, EventId};
use tracing::warn;

use super::{Depth, Source, Step, Writer, digest};
use crate::index::State;
use crate::object::{self, Cipher, Header};
use crate::pack::PackInfo;
use crate::record::{self, Signed};
use crate::storage::{Kind, ObjectId};
use crate::{Error, Invalid, keys};

/// What was read from an object, or else the object's state.
type Read<T> = Result<T, State>;

impl From<Invalid> for State {
    fn from(_: Invalid) -> Self {
        Self::Damaged
    }
}

impl Writer {
    pub(super) fn survey(&mut self, source: &dyn Source, depth: Depth) -> Result<(), Error> {
        let mut listing = Vec::new();
        for kind in Kind::LISTING_ORDER {
            listing.extend(self.storage.list(kind)?);
        }
        self.index.set("offline", None::<i64>)?;
        let access = source.access()?;
        let trust = digest(
            access.writers.iter().map(DeviceId::as_bytes),
            access.removals.iter().map(EventId::as_bytes),
        );
        let is_whole = self.index.together(|| {
            let has_lost = self.index.take_listing(&listing)?;
            let is_whole = has_lost || depth > Depth::Listing || self.index.get("trust")? != Some(trust);
            if is_whole {
                self.index.forget_log()?;
                self.index.set("trust", trust)?;
            }
            Ok(is_whole)
        })?;
        drop(listing);
        while self.read_keys(source, &access)? {
            self.index.retry_locked()?;
        }
        self.read_logs(source, &access)?;
        if is_whole {
            self.index.set("verified", self.now_ms.cast_signed())?;
        }
        self.index.compare_packs()?;
        self.verify_packs(source, depth == Depth::Data)?;
        let usable = self.index.usable_packs()?.into_iter().collect();
        // Another writer may have found damage.
        if is_whole || !self.usable.is_subset(&usable) {
            self.cursor = None;
        }
        self.usable = usable;
        Ok(())
    }

    /// Passes each object to `read`, which returns its state.
    fn read_each(
        &self,
        source: &dyn Source,
        objects: &[(ObjectId, u64)],
        mut read: impl FnMut(ObjectId, u64) -> Result<State, Error>,
    ) -> Result<(), Error> {
        let total = objects
            .iter()
            .fold(0_u64, |total, (_, size)| total.saturating_add(*size));
        let mut done = 0_u64;
        for &(id, size) in objects {
            source.progress(Step::Checking, done, total)?;
            let state = read(id, size)?;
            if state == State::Damaged && !self.index.is_replaced(id.name)? {
                warn!(object = %id, "An object in the vault is damaged");
            }
            self.index.set_state(id, state)?;
            done = done.saturating_add(size);
        }
        Ok(())
    }

    /// Returns an object that matches its name, with its header.
    fn fetch(&self, id: ObjectId, size: u64) -> Result<Read<(Vec<u8>, Header)>, Error> {
        let bytes =
            object::fetch(&*self.storage, id, size)?.filter(|bytes| ObjectId::of(id.kind, bytes) == id);
        Ok(bytes.ok_or(State::Damaged).and_then(|bytes| {
            let header = Header::read(&bytes, id.kind)?.ok_or(State::Locked)?;
            Ok((bytes, header))
        }))
    }

    pub(super) fn cipher(&self, header: Header) -> Result<Option<Cipher>, Error> {
        Ok(self
            .index
            .key(header.key_id())?
            .map(|key| Cipher::new(&key, self.group, header)))
    }

    /// Returns whether it found new keys.
    ///
    /// This device passes on every key that it has. So it takes none from a writer that knew of a removal which it does not know.
    fn read_keys(&self, source: &dyn Source, access: &VaultAccess) -> Result<bool, Error> {
        let mut has_learned = false;
        self.read_each(source, &self.index.unread(Kind::Key)?, |id, size| {
            let fetched = self.fetch(id, size)?;
            let known = fetched
                .as_ref()
                .map_or(Ok(None), |(_, header)| self.index.key(header.key_id()))?;
            let keys = fetched.and_then(|(bytes, header)| {
                let key = match known {
                    Some(key) => key,
                    None => {
                        keys::unwrap(&bytes, header, &self.signer)?
                            .ok_or(State::Locked)?
                            .0
                    }
                };
                let (removals, mut keys) =
                    keys::open_body(&bytes, &Cipher::new(&key, self.group, header), self.group)?;
                keys.push(key);
                let is_informed = removals.iter().all(|event| access.admin_events.contains(event));
                is_informed.then_some(keys).ok_or(State::Locked)
            });
            for key in keys.iter().flatten() {
                has_learned |= self.index.add_key(key)?;
            }
            Ok(keys.err().unwrap_or(State::Sound))
        })?;
        Ok(has_learned)
    }

    pub(super) fn read_log(&self, id: ObjectId, size: u64) -> Result<Read<Vec<Signed>>, Error> {
        let fetched = self.fetch(id, size)?;
        let cipher = fetched
            .as_ref()
            .map_or(Ok(None), |(_, header)| self.cipher(*header))?;
        Ok(fetched.and_then(|(bytes, _)| {
            Ok(record::decode_payload(
                &cipher.ok_or(State::Locked)?.payload(&bytes)?,
            )?)
        }))
    }

    fn read_logs(&self, source: &dyn Source, access: &VaultAccess) -> Result<(), Error> {
        self.read_each(source, &self.index.unread(Kind::Log)?, |id, size| {
            let open = |signed: Signed| Ok((signed.open(self.group)?, signed.id(), signed.writer));
            let records = self
                .read_log(id, size)?
                .and_then(|all| all.into_iter().map(open).collect::<Read<Vec<_>>>());
            self.index.together(|| {
                for (record, identity, writer) in records.iter().flatten() {
                    let is_trusted = *writer == self.me() || access.writers.contains(writer);
                    if is_trusted && record.is_critical() {
                        return Err(Error::Newer);
                    }
                    self.index.add_copy(*identity, id.name)?;
                    self.index.add_record(record, *writer, is_trusted)?;
                }
                Ok(())
            })?;
            Ok(records.err().unwrap_or(State::Sound))
        })
    }

    fn verify_packs(&self, source: &dyn Source, is_all: bool) -> Result<(), Error> {
        self.read_each(source, &self.index.packs_to_verify(is_all)?, |id, size| {
            let bytes = match self.fetch(id, size)? {
                Ok((bytes, _)) => bytes,
                Err(state) => return Ok(state),
            };
            // A pack that nobody describes may be another writer's upload in progress.
            let mut verdict = None;
            for (no, _) in self.index.descriptions(id.name)? {
                let pack = self.index.pack(no)?;
                let Some(cipher) = self.cipher(pack.header)? else {
                    continue;
                };
                let is_sound = u64::from(pack.size) == size && pack.verify(&cipher, &mut bytes.clone());
                if is_sound {
                    self.index.set_verified(no)?;
                }
                verdict = verdict.max(Some(is_sound));
            }
            Ok(if verdict == Some(false) {
                State::Damaged
            } else {
                State::Sound
            })
        })
    }

    pub(super) fn trusted_descriptions(&self, object: ObjectId) -> Result<Vec<PackInfo>, Error> {
        let all = self.index.descriptions(object.name)?.into_iter();
        let trusted = all.filter(|(_, is_trusted)| *is_trusted && object.kind == Kind::Pack);
        trusted.map(|(no, _)| self.index.pack(no)).collect()
    }
}
