//! Compares the index with the storage, and reads the objects that are new or due for verification.

use p2p_sync_core::engine::VaultAccess;
use p2p_sync_core::ids::{DeviceId, EventId};

use super::import::PAGE;
use super::{Depth, Source, Step, Writer, digest};
use crate::index::{State, Stored, Trust};
use crate::object::{self, Cipher, Header};
use crate::pack::PackInfo;
use crate::record::{self, Record, Signed};
use crate::storage::{Kind, ObjectId};
use crate::{DAY_MS, Error, Invalid, keys, lock};

/// How often packs are read back to find bit rot, and how many at most.
const SAMPLE_MS: u64 = 7 * DAY_MS;
const SAMPLE_BYTES: u64 = 1 << 30;
const SAMPLE_PACKS: usize = 256;

/// What was read from an object, or else the object's state.
type Read<T> = Result<T, State>;

impl From<Invalid> for State {
    fn from(_: Invalid) -> Self {
        Self::Damaged
    }
}

impl Writer {
    pub(super) fn list(&self, kinds: &[Kind]) -> Result<(), Error> {
        for kind in kinds {
            let listing = self.storage.list(*kind)?;
            self.index.together(
                || match self.index.take_listing(*kind, &listing, self.observed_ms)? {
                    true => self.distrust(),
                    false => Ok(()),
                },
            )?;
        }
        Ok(())
    }

    /// Makes the next survey read the whole log again.
    fn distrust(&self) -> Result<(), Error> {
        self.index.set("trust", None::<i64>)
    }

    /// Reads the new key and log objects, or all of them if anything is lost or the writers have changed.
    pub(super) fn survey_log(&mut self, source: &dyn Source, depth: Depth) -> Result<(), Error> {
        // A device that lacks events of its own knows no members yet, but must import.
        let access = match source.access() {
            Err(Error::Folder(_)) => VaultAccess::default(),
            access => access?,
        };
        let trust = digest(
            access.writers.iter().map(DeviceId::as_bytes),
            (access.removals.iter().map(EventId::as_bytes))
                .chain(access.known.iter().map(DeviceId::as_bytes)),
        );
        if depth > Depth::Listing || self.is_ledger_replaced(source)? {
            self.distrust()?;
        }
        self.index.retry_provisional_keys()?;
        let mut has_relisted = false;
        loop {
            // Only the known records show whether a vanished object was merged.
            if self.index.get("trust")? != Some(trust) && !self.index.has_vanished()? {
                self.cursor = None;
                self.index.together(|| {
                    self.index.forget_log()?;
                    self.index.set("trust", trust)?;
                    self.index.set("position", None::<i64>)?;
                    self.index.set("verified", self.now_ms.cast_signed())
                })?;
            }
            while self.read_keys(source, &access)? {
                self.index.retry_locked()?;
            }
            // Another device may have deleted merged objects since the listing.
            if self.read_logs(source, &access)? && !std::mem::replace(&mut has_relisted, true) {
                self.list(&Kind::LISTING_ORDER)?;
                continue;
            }
            self.index.together(|| {
                if self.index.judge_vanished()? {
                    self.distrust()
                } else {
                    Ok(())
                }
            })?;
            if self.index.get("trust")? == Some(trust) {
                return Ok(());
            }
        }
    }

    pub(super) fn survey_packs(&mut self, source: &dyn Source, depth: Depth) -> Result<(), Error> {
        self.index.compare_packs(depth > Depth::Listing)?;
        self.index.date_retirements(self.observed_ms)?;
        let sample = self.weekly_sample()?;
        let mut packs = self.index.packs_to_verify(depth == Depth::Data)?;
        packs.extend(self.suspects()?.into_iter().chain(sample.iter().copied()));
        packs.sort();
        packs.dedup();
        self.verify_packs(source, &packs)?;
        lock(&self.problems).retain(|id, _| packs.binary_search_by_key(id, |it| it.0).is_err());
        if let Some((last, _)) = sample.last() {
            self.index.set("sampled", self.observed_ms.cast_signed())?;
            self.index.set("sampled_to", last.name)?;
        }
        Ok(())
    }

    /// Returns the packs that are taken to be sound, although a download from them has failed.
    pub(super) fn suspects(&self) -> Result<Vec<(ObjectId, u64)>, Error> {
        let mut problems = lock(&self.problems);
        let mut packs = if problems.is_empty() {
            Vec::new()
        } else {
            self.index.intact_packs()?
        };
        packs.retain(|(id, _)| problems.contains_key(id));
        problems.retain(|id, _| packs.iter().any(|it| it.0 == *id));
        Ok(packs)
    }

    /// Returns the next packs to read back, if the last sample is a week ago.
    fn weekly_sample(&self) -> Result<Vec<(ObjectId, u64)>, Error> {
        let now = self.observed_ms.cast_signed();
        let last = self.index.get("sampled")?.unwrap_or(now);
        if now - last < SAMPLE_MS.cast_signed() {
            return self.index.set("sampled", last).map(|()| Vec::new());
        }
        let (mut packs, after) = (self.index.intact_packs()?, self.index.get("sampled_to")?);
        let done = packs.partition_point(|(id, _)| Some(id.name) <= after);
        packs.rotate_left(done);
        let mut total = 0;
        let is_within = |(_, size): &(ObjectId, u64)| {
            total += size;
            total <= SAMPLE_BYTES
        };
        Ok(packs
            .into_iter()
            .take(SAMPLE_PACKS)
            .take_while(is_within)
            .collect())
    }

    /// Verifies packs, and determines which ones are usable afterwards.
    pub(super) fn verify_packs(
        &mut self,
        source: &dyn Source,
        packs: &[(ObjectId, u64)],
    ) -> Result<(), Error> {
        self.read_packs(source, packs)?;
        let usable = self.index.usable_packs()?.into_iter().collect();
        // Another writer may have found damage.
        if !self.usable.is_subset(&usable) {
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
            self.index.set_state(id, read(id, size)?)?;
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

    /// Returns the cipher of an object, and whether its key is accepted.
    pub(super) fn cipher(&self, header: Header) -> Result<Option<(Cipher, bool)>, Error> {
        Ok(self
            .index
            .key(header.key_id())?
            .map(|(key, is_accepted)| (Cipher::new(&key, self.group, header), is_accepted)))
    }

    /// Returns whether it found new keys.
    ///
    /// This device passes on every key that it accepts. So it accepts none from a writer that knew of a removal which it does not
    /// know. It still reads with such a key, since the removal may be only in the vault.
    fn read_keys(&self, source: &dyn Source, access: &VaultAccess) -> Result<bool, Error> {
        let mut has_learned = false;
        self.read_each(source, &self.index.unread(Kind::Key)?, |id, size| {
            let fetched = self.fetch(id, size)?;
            let known = fetched
                .as_ref()
                .map_or(Ok(None), |(_, header)| self.index.key(header.key_id()))?;
            let keys = fetched.and_then(|(bytes, header)| {
                let key = match known {
                    Some((key, _)) => key,
                    None => {
                        keys::unwrap(&bytes, header, &self.signer)?
                            .ok_or(State::Locked)?
                            .0
                    }
                };
                let (removals, mut keys, signed) =
                    keys::open_body(&bytes, &Cipher::new(&key, self.group, header), self.group)?;
                keys.push(key);
                let is_informed = removals.iter().all(|event| access.admin_events.contains(event));
                Ok((keys, is_informed, signed))
            });
            let (keys, is_informed, signed) = match keys {
                Ok(read) => read,
                Err(state) => return Ok(state),
            };
            for key in &keys {
                has_learned |= self.index.add_key(key, is_informed)?;
            }
            self.index.add_writer(&signed, self.now_ms)?;
            Ok(if is_informed {
                State::Sound
            } else {
                State::Provisional
            })
        })?;
        Ok(has_learned)
    }

    /// Returns the records of a log object, and whether its key is accepted.
    pub(super) fn read_log(&self, id: ObjectId, size: u64) -> Result<Read<(Vec<Signed>, bool)>, Error> {
        let fetched = self.fetch(id, size)?;
        let cipher = fetched
            .as_ref()
            .map_or(Ok(None), |(_, header)| self.cipher(*header))?;
        Ok(fetched.and_then(|(bytes, _)| {
            let (cipher, is_accepted) = cipher.ok_or(State::Locked)?;
            Ok((record::decode_payload(&cipher.payload(&bytes)?)?, is_accepted))
        }))
    }

    /// Returns whether any of the new log objects is damaged.
    fn read_logs(&self, source: &dyn Source, access: &VaultAccess) -> Result<bool, Error> {
        let mut has_damage = false;
        self.read_each(source, &self.index.unread(Kind::Log)?, |id, size| {
            let open = |signed: Signed| Ok((signed.open(self.group)?, signed));
            let read = (self.read_log(id, size)?).and_then(|(all, is_accepted)| {
                Ok((all.into_iter().map(open).collect::<Read<Vec<_>>>()?, is_accepted))
            });
            let (records, is_accepted) = match read {
                Ok(read) => read,
                Err(state) => {
                    has_damage |= state == State::Damaged;
                    return Ok(state);
                }
            };
            self.index.together(|| {
                for (record, signed) in &records {
                    let trust = match &signed.writer {
                        it if is_accepted && (*it == self.me() || access.writers.contains(it)) => {
                            Trust::Writer
                        }
                        it if access.known.contains(it) => Trust::Known,
                        _ => Trust::Stranger,
                    };
                    if trust == Trust::Writer && record.is_critical() {
                        return Err(Error::Newer);
                    }
                    self.index.add_copy(signed.id(), id.name)?;
                    self.index.add_writer(signed, self.now_ms)?;
                    self.index.add_record(record, signed.writer, trust)?;
                    if let Record::Events(events) = record {
                        for event in events {
                            if !source.has_event(event.id())? {
                                self.index.add_to_inbox(event)?;
                            }
                        }
                    }
                }
                Ok(if is_accepted {
                    State::Sound
                } else {
                    State::Provisional
                })
            })
        })?;
        Ok(has_damage)
    }

    fn read_packs(&self, source: &dyn Source, packs: &[(ObjectId, u64)]) -> Result<(), Error> {
        self.read_each(source, packs, |id, size| {
            let bytes = match self.fetch(id, size)? {
                Ok((bytes, _)) => bytes,
                Err(state) => return Ok(state),
            };
            // A pack that nobody describes may be another writer's upload in progress.
            let mut verdict = None;
            for (no, _) in self.index.descriptions(id.name)? {
                let pack = self.index.pack(no)?;
                let Some((cipher, _)) = self.cipher(pack.header)? else {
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

    /// Reads the lists of chunks in the packs that no record describes. They may hold the only copy of a chunk, or a purged one.
    pub(super) fn describe_packs(&mut self, source: &dyn Source) -> Result<(), Error> {
        if self.index.has_more_packs(PAGE)? {
            self.list(&[Kind::Pack])?;
            self.index.compare_packs(false)?;
        }
        for Stored { id, size, .. } in self.index.stored_packs()? {
            source.progress(Step::Checking, 0, 0)?;
            if self.index.descriptions(id.name)?.is_empty()
                && let Ok((bytes, header)) = self.fetch(id, size)?
                && let Some((cipher, true)) = self.cipher(header)?
                && let Ok(pack) = cipher
                    .payload(&bytes)
                    .and_then(|it| PackInfo::new(id.name, size as u32, header, it))
            {
                self.index
                    .together(|| self.index.set_verified(self.index.add_pack(&pack)?))?;
            }
        }
        self.verify_packs(source, &[])
    }

    /// Returns the trusted descriptions of a pack, or else all others.
    pub(super) fn best_descriptions(&self, object: ObjectId) -> Result<Vec<PackInfo>, Error> {
        let all = self.index.descriptions(object.name)?;
        let best = all.iter().map(|(_, is_trusted)| *is_trusted).max();
        let best = all.iter().filter(|(_, is_trusted)| Some(*is_trusted) == best);
        best.map(|(no, _)| self.index.pack(*no)).collect()
    }

    pub(super) fn trusted_descriptions(&self, object: ObjectId) -> Result<Vec<PackInfo>, Error> {
        let all = self.index.descriptions(object.name)?.into_iter();
        let trusted = all.filter(|(_, is_trusted)| *is_trusted && object.kind == Kind::Pack);
        trusted.map(|(no, _)| self.index.pack(no)).collect()
    }
}
