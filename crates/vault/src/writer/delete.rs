//! Deletes packs, for a prune, a purge, or because the user gives one up.
//!
//! **A pack is deleted only after a reading that follows its retirement, and if each chunk to keep has a verified copy in a pack that
//! this reading did not show retired.** That copy's pack can only be retired later, so whoever deletes it saves the chunk in turn.

use std::collections::{BTreeSet, HashSet};

use p2p_sync_core::content::ChunkHash;
use p2p_sync_core::ids::EventId;
use p2p_sync_core::rel_path::RelPath;

use super::log::Batch;
use super::merge::GRACE_MS;
use super::retention::history;
use super::{COPIES, Source, Step, Writer};
use crate::Error;
use crate::index::{State, Stored};
use crate::object::Sealer;
use crate::pack::PackInfo;
use crate::record::{self, Mark};
use crate::storage::{Kind, ObjectId};

pub(super) const UNDELETABLE: &str = "The storage forbids deletion";
/// A purge needs one round to retire packs, one to delete them, and one to find none. Other devices may copy a chunk meanwhile.
const MAX_ROUNDS: usize = 6;

/// A version that is lost with an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Loss {
    /// Its path.
    pub path: RelPath,
    /// When it was saved, in milliseconds since 1970.
    pub date_ms: u64,
    /// Whether a current file has its content.
    pub is_current: bool,
}

pub(super) fn refused<T>(why: impl Into<String>) -> Result<T, Error> {
    Err(Error::Refused(why.into()))
}

fn irreparable<T>(id: ObjectId) -> Result<T, Error> {
    refused(format!(
        "An object is damaged; a vault check with --forget {id} gives it up"
    ))
}

impl Writer {
    /// Erases the contents of the due purges after a reading, and returns those purges. Chunks that other versions share stay.
    ///
    /// # Errors
    /// Any [`Error`]. The next call continues where this one ended.
    pub fn purge(&mut self, source: &dyn Source) -> Result<BTreeSet<EventId>, Error> {
        let result = self.try_purge(source);
        self.finish(result)
    }

    /// Returns whether earlier purges must be repeated, since the storage may be another disk or an older copy.
    #[must_use]
    pub fn must_repeat_purges(&self) -> bool {
        self.index.has_unchecked_purges().unwrap_or(true)
    }

    fn try_purge(&mut self, source: &dyn Source) -> Result<BTreeSet<EventId>, Error> {
        for _ in 0..MAX_ROUNDS {
            self.read_news(source)?;
            self.check_readable(source)?;
            self.describe_packs(source)?;
            let (erasure, mut staying) = (source.erasure()?, self.current_contents(source)?);
            let versions = history(source)?
                .into_values()
                .flat_map(|it| it.all)
                .map(|it| it.content);
            let (mut purged, others): (Vec<_>, Vec<_>) =
                versions.partition(|(hash, _)| erasure.erased.contains(hash));
            let due = HashSet::<_>::from_iter(self.index.add_purged(erasure.due.values().flatten())?);
            purged.retain(|(hash, _)| due.contains(hash));
            staying.extend(others);
            let doomed = &self.chunks_in(source, purged)? - &self.chunks_in(source, staying)?;
            let packs = self.packs_with_any(&doomed, false)?;
            let ids = |is_retired| {
                Vec::from_iter(
                    packs
                        .iter()
                        .filter(|it| it.retired_ms.is_some() == is_retired)
                        .map(|it| it.id),
                )
            };
            let (retired, fresh) = (ids(true), ids(false));
            if packs.is_empty() {
                self.erase_versions(&doomed)?;
                self.index.set("is_purged", true)?;
                return Ok(erasure.due.into_keys().collect());
            }
            self.check_deletable(source)?;
            // Without the wait of a prune, other writers may still rely on any chunk.
            let is_kept = &|hash: &ChunkHash| !doomed.contains(hash);
            if !fresh.is_empty() {
                self.evacuate(source, &fresh, is_kept, true)?;
                self.retire(source, &fresh)?;
            } else if self.awaits_upload(&packs, is_kept)? {
                return refused(
                    "The drive gets an hour to upload the files that were stored together with the purged versions",
                );
            } else if let Some(id) = self.delete_retired(source, &retired, is_kept)?.pop()
                // Another device may have deleted it first.
                && self.storage.list(Kind::Pack)?.iter().any(|(listed, _)| *listed == id)
            {
                return irreparable(id);
            } else {
                self.list(&[Kind::Pack])?;
                self.index.compare_packs(false)?;
            }
        }
        refused("Other devices keep changing the vault")
    }

    /// Returns whether the copies of the chunks to keep from these retired packs may not have left this machine yet.
    fn awaits_upload(&self, packs: &[Stored], is_kept: &dyn Fn(&ChunkHash) -> bool) -> Result<bool, Error> {
        let is_recent = |it: &&Stored| it.retired_ms.is_some_and(|ms| self.observed_ms < ms + GRACE_MS);
        for pack in packs.iter().filter(is_recent) {
            if self
                .best_descriptions(pack.id)?
                .iter()
                .flat_map(PackInfo::entries)
                .any(|it| is_kept(&it.chunk.hash))
            {
                return Ok(self.storage.uploads_late());
            }
        }
        Ok(false)
    }

    /// Erases what the storage keeps of the deleted packs that had one of these chunks, including those of earlier prunes.
    fn erase_versions(&self, chunks: &HashSet<ChunkHash>) -> Result<(), Error> {
        let mut numbers = BTreeSet::new();
        for hash in chunks {
            numbers.extend(self.index.packs_with(hash)?);
        }
        for no in numbers {
            let id = self.index.pack(no)?.id();
            if self.index.is_given_up(id.name)? && !self.storage.erase(id)? {
                return refused(
                    "The bucket keeps versions of deleted objects, and its object lock or the access key forbids deleting them",
                );
            }
        }
        Ok(())
    }

    /// Gives up a damaged or missing object after an update, unless `is_dry_run`. Returns the versions that only a pack had, or `None`
    /// for another object, whose loss is unknown.
    ///
    /// # Errors
    /// Any [`Error`]; [`Error::Refused`] if no faulty object has this path.
    pub fn forget(
        &mut self,
        source: &dyn Source,
        path: &str,
        is_dry_run: bool,
    ) -> Result<Option<Vec<Loss>>, Error> {
        let result = self.try_forget(source, path, is_dry_run);
        self.finish(result)
    }

    fn try_forget(
        &mut self,
        source: &dyn Source,
        path: &str,
        is_dry_run: bool,
    ) -> Result<Option<Vec<Loss>>, Error> {
        self.check_authority(source)?;
        let mut faults = self.index.faults()?.into_iter();
        let Some((id, is_missing, _)) = faults.find(|(id, ..)| path.ends_with(&id.to_string())) else {
            return refused("No damaged or missing object has this path; a vault check lists them");
        };
        // It may be readable again.
        self.evacuate(source, &[id], &|_| true, false)?;
        let losses = (id.kind == Kind::Pack)
            .then(|| self.losses(source, id))
            .transpose()?;
        if !is_dry_run {
            self.retire(source, &Vec::from_iter((id.kind == Kind::Pack).then_some(id)))?;
            if is_missing {
                self.index.forget_object(id)?;
            } else if !self.try_delete(id)? {
                return refused(UNDELETABLE);
            }
        }
        Ok(losses)
    }

    fn losses(&self, source: &dyn Source, id: ObjectId) -> Result<Vec<Loss>, Error> {
        let (mut lost, mut losses) = (HashSet::new(), Vec::new());
        for pack in self.best_descriptions(id)? {
            for hash in pack.entries().map(|it| it.chunk.hash) {
                lost.extend((!self.has_chunk(&hash)?).then_some(hash));
            }
        }
        let current = self.current_contents(source)?;
        for (path, versions) in history(source)? {
            for version in versions.all {
                if !self.chunks_in(source, [version.content])?.is_disjoint(&lost) {
                    losses.push(Loss {
                        path: path.clone(),
                        date_ms: version.date_ms,
                        is_current: current.contains(&version.content),
                    });
                }
            }
        }
        losses.sort();
        Ok(losses)
    }

    /// Fails unless this device is an admin, or no other member writes to the vault.
    pub(super) fn check_authority(&self, source: &dyn Source) -> Result<(), Error> {
        let (access, writers) = (source.access()?, self.index.writers()?);
        let is_shared = writers
            .iter()
            .any(|(id, _)| *id != self.me() && access.members.contains(id));
        match is_shared && !access.admins.contains(&self.me()) {
            true => refused("Other members use this vault, so only an admin's device deletes from it"),
            false => Ok(()),
        }
    }

    /// Fails if this device cannot know which chunks are needed.
    pub(super) fn check_readable(&self, source: &dyn Source) -> Result<(), Error> {
        match self.index.unreadable_log()? {
            Some((id, true)) => irreparable(id),
            Some(_) => refused("The vault has changes that this device cannot read"),
            None if source.erasure()?.is_frozen => refused("A mass change awaits an answer"),
            None => Ok(()),
        }
    }

    /// Deletes an empty log object, so that nothing is copied in vain. If that is refused, the next call tries the same one.
    pub(super) fn check_deletable(&self, source: &dyn Source) -> Result<(), Error> {
        let id = if let Some(name) = self.index.get("probe")? {
            Kind::Log.named(name)
        } else {
            let sealer = Sealer::new(Kind::Log, &self.key(source)?, self.group, 0)?;
            let bytes = sealer.finish(&record::encode_payload(&[]))?;
            let id = ObjectId::of(Kind::Log, &bytes);
            self.storage.put(id, &bytes)?;
            self.index.add_object(id, bytes.len(), None, self.observed_ms)?;
            id
        };
        let is_deleted = self.try_delete(id)?;
        self.index.set("probe", (!is_deleted).then_some(id.name))?;
        if is_deleted { Ok(()) } else { refused(UNDELETABLE) }
    }

    /// Returns whether the storage allowed it.
    pub(super) fn try_delete(&self, id: ObjectId) -> Result<bool, Error> {
        let is_deleted = self.storage.delete(id)?;
        if is_deleted {
            self.index.together(|| self.index.forget_object(id))?;
        } else if self.index.get::<i64>("refused")?.is_none() {
            tracing::warn!("The vault's storage forbids deletion, so it cannot be pruned or purged");
        }
        self.index
            .set("refused", (!is_deleted).then_some(self.observed_ms.cast_signed()))
            .map(|()| is_deleted)
    }

    /// Describes the new packs, and then retires these.
    pub(super) fn retire(&mut self, source: &dyn Source, packs: &[ObjectId]) -> Result<(), Error> {
        let mut batch = Batch::new(COPIES);
        self.log_contents(source, &[], &mut batch)?;
        self.mark(source, Mark::Retired, packs.iter().map(|id| id.name), &mut batch)?;
        self.flush(source, &mut batch)?;
        self.index.date_retirements(self.observed_ms)?;
        self.cursor = None;
        Ok(())
    }

    /// Deletes packs that were retired before the last reading. Returns those that stay, because a chunk to keep is unreadable.
    pub(super) fn delete_retired(
        &mut self,
        source: &dyn Source,
        packs: &[ObjectId],
        is_kept: &dyn Fn(&ChunkHash) -> bool,
    ) -> Result<Vec<ObjectId>, Error> {
        let mut kept = HashSet::new();
        for id in packs {
            for pack in self.best_descriptions(*id)? {
                kept.extend(pack.entries().map(|it| it.chunk.hash).filter(is_kept));
            }
        }
        let copies = self
            .packs_with_any(&kept, true)?
            .into_iter()
            .map(|it| (it.id, it.size));
        self.verify_packs(source, &Vec::from_iter(copies))?;
        let unsaved = self.evacuate(source, packs, is_kept, false)?;
        self.retire(source, &[])?;
        for &id in packs {
            source.progress(Step::Checking, 0, 0)?;
            if unsaved.contains(&id) {
                self.index.set_state(id, State::Damaged)?;
            } else if !self.try_delete(id)? {
                return refused(UNDELETABLE);
            }
        }
        Ok(unsaved)
    }

    /// Returns the packs that are present and have one of these chunks.
    fn packs_with_any(
        &self,
        chunks: &HashSet<ChunkHash>,
        must_be_usable: bool,
    ) -> Result<Vec<Stored>, Error> {
        let (mut numbers, mut found) = (HashSet::new(), Vec::new());
        for hash in chunks {
            let packs = self.index.packs_with(hash)?.into_iter();
            numbers.extend(packs.filter(|no| !must_be_usable || self.usable.contains(no)));
        }
        for pack in self.index.stored_packs()? {
            if self
                .index
                .descriptions(pack.id.name)?
                .iter()
                .any(|(no, _)| numbers.contains(no))
            {
                found.push(pack);
            }
        }
        Ok(found)
    }
}
