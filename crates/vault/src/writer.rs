//! Reads a vault, and brings it up to date with a folder (docs/internals/vault.md).
//!
//! **An update stores each object after those that it depends on**, in [stages]. **Everything is sealed under a key that this device generated after the last removal it knows.**

mod delete;
mod import;
mod log;
mod merge;
mod prune;
pub(crate) mod retention;
mod source;
mod stages;
mod survey;
mod upload;

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ed25519_dalek::SigningKey;
use p2p_sync_core::ids::{ContentHash, DeviceId, EventId, GroupId};
use p2p_sync_core::ledger::SignedEvent;
use p2p_sync_core::rel_path::RelPath;

pub use self::delete::Loss;
pub use self::import::Reading;
use self::log::Batch;
pub use self::prune::{Prune, Pruning};
pub use self::source::{Content, Cursor, File, Snapshot, Source};
use crate::index::{Index, PackNo};
use crate::keys::{self, DataKey};
use crate::reader::Problems;
use crate::record::{Mark, Record};
use crate::storage::{Kind, ObjectId, Storage};
use crate::{Archive, Error, Reader, lock};

/// Key objects and records are stored this often.
const COPIES: u32 = 2;
/// The version of the index's tables.
const INDEX_FORMAT: u8 = 3;

/// The long parts of an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Objects are being read.
    Checking,
    /// Contents are being stored.
    Uploading,
}

/// How much of the vault an update verifies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// The presence and size of each object.
    Listing,
    /// Also the bytes of the key and log objects.
    Log,
    /// Also those of the packs.
    Data,
}

/// An object that is damaged or missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The object.
    pub object: ObjectId,
    /// Whether it is missing.
    pub is_missing: bool,
    /// Whether it was found since the last call of [`Writer::set_reported`].
    pub is_unreported: bool,
    /// Its chunks that are stored nowhere else.
    pub lost_chunks: u64,
}

/// The state of a vault after an update.
#[derive(Debug, Clone, Default)]
pub struct Outcome {
    /// The current files that it lacks.
    pub missing: Vec<RelPath>,
    /// [`Snapshot::gap`], or that the vault has objects that this device cannot read, or that nobody may have its phrase.
    pub gap: Option<String>,
    /// The storage's error, if some of the missing files did not fit.
    pub lack_of_space: Option<String>,
    /// The files with an old version that did not fit.
    pub skipped: Vec<RelPath>,
    /// The faults that are unreported, were not fully repaired, or block prunes.
    pub faults: Vec<Fault>,
    /// The number of its objects.
    pub objects: u64,
    /// Their size.
    pub size: u64,
    /// The objects that this device cannot open.
    pub unreadable: u64,
    /// Whether merged objects remain, which an update deletes after an hour.
    pub has_merged: bool,
}

impl Outcome {
    /// Returns whether the vault has every current file.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.gap.is_none()
    }
}

/// What a writer remembers about its updates, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Times {
    /// The start of the last update that left the vault complete.
    pub complete: Option<u64>,
    /// The start of the last one that verified the log.
    pub verified: Option<u64>,
    /// The first of the updates that have found the vault offline since it was last online.
    pub offline: Option<u64>,
}

/// One device's writer for one vault.
pub struct Writer {
    storage: Arc<dyn Storage>,
    index: Index,
    index_path: PathBuf,
    group: GroupId,
    signer: SigningKey,
    /// The packs whose chunks need no upload.
    usable: HashSet<PackNo>,
    /// The last snapshot that was uploaded; `None` if everything must be compared.
    cursor: Option<Cursor>,
    /// The files that it lacked.
    missing: Vec<RelPath>,
    /// The start of this update.
    now_ms: u64,
    /// The same in observed time, by which everything ages.
    observed_ms: u64,
    /// Whether changes were read that no [`Reading`] has reported.
    has_read_news: bool,
    shortage: Option<stages::Shortage>,
    /// When merged log objects may be deleted, and the number of small ones when that was found.
    merged: Option<(u64, usize)>,
    /// The objects that its readers could not use.
    problems: Problems,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Writer({:?})", self.group)
    }
}

impl Writer {
    /// Opens the index, but not the storage. An index that was made with another `identity` is replaced.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn open(
        storage: Arc<dyn Storage>,
        (group, secret): (GroupId, &[u8; 32]),
        (index, identity): (&Path, &[u8]),
    ) -> Result<Self, Error> {
        let signer = SigningKey::from_bytes(secret);
        let identity = [
            &[INDEX_FORMAT][..],
            group.as_bytes(),
            signer.verifying_key().as_bytes(),
            identity,
        ]
        .concat();
        Ok(Self {
            storage,
            index: Index::open(index, &identity)?,
            index_path: index.to_owned(),
            group,
            signer,
            usable: HashSet::new(),
            cursor: None,
            missing: Vec::new(),
            now_ms: 0,
            observed_ms: 0,
            has_read_news: false,
            shortage: None,
            merged: None,
            problems: Problems::default(),
        })
    }

    /// Returns a reader of the contents that this writer knows of, now and later.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn reader(&self) -> Result<Reader, Error> {
        Ok(Reader::new(
            self.storage.clone(),
            self.group,
            Index::connect(&self.index_path)?,
            self.problems.clone(),
        ))
    }

    /// Takes the keys that a recovery phrase has opened, and the packs that no record describes. It writes nothing to the storage.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn learn(&self, archive: &Archive) -> Result<(), Error> {
        let keys = lock(&archive.reader.index).keys()?;
        self.index.together(|| {
            // A reading decides which keys may be passed on.
            keys.iter()
                .try_for_each(|key| self.index.add_key(key, false).map(drop))?;
            archive
                .undescribed
                .iter()
                .try_for_each(|pack| self.index.add_pack(pack).map(drop))?;
            self.index.retry_locked()
        })
    }

    /// Returns since when the vault has lacked a change, given the number of the ledger's last event. It uses no storage.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn behind_since(&self, last_event: u64, now_ms: u64) -> Result<Option<u64>, Error> {
        if self.index.get("complete_to")? == Some(last_event.cast_signed()) {
            return Ok(None);
        }
        let since = self.index.get("behind")?.unwrap_or(now_ms.cast_signed());
        self.index
            .set("behind", since)
            .map(|()| Some(since.cast_unsigned()))
    }

    /// Returns [`Times::complete`] from an index, without the check that opening a writer takes.
    #[must_use]
    pub fn last_complete(index: &Path) -> Option<u64> {
        let index = Index::connect(Some(index).filter(|path| path.exists())?).ok()?;
        index.get("complete").ok()?.map(i64::cast_unsigned)
    }

    /// Returns the times of earlier updates, including those of earlier runs.
    #[must_use]
    pub fn times(&self) -> Times {
        let get = |name| self.index.get(name).ok().flatten().map(i64::cast_unsigned);
        Times {
            complete: get("complete"),
            verified: get("verified"),
            offline: get("offline"),
        }
    }

    /// Notes that the user has seen the faults of the last outcome.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn set_reported(&self) -> Result<(), Error> {
        self.index.set_reported()
    }

    /// Repairs the vault after a reading, and uploads what it lacks. If nothing has changed, it writes nothing there.
    ///
    /// # Errors
    /// Any [`Error`]. The next update continues where this one ended.
    pub fn update(&mut self, source: &dyn Source, reading: &Reading) -> Result<Outcome, Error> {
        let result = self.try_update(source, reading.depth);
        match result.as_ref().map(Outcome::is_complete) {
            Ok(true) => self.index.together(|| {
                self.index.set("complete", self.now_ms.cast_signed())?;
                self.index.set(
                    "complete_to",
                    self.cursor.map(|(arrival, _)| arrival.cast_signed()),
                )?;
                self.index.set("behind", None::<i64>)
            })?,
            Ok(false) => self.index.set("complete_to", None::<i64>)?,
            Err(_) => {}
        }
        self.finish(result)
    }

    fn finish<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        self.index.release_memory();
        if matches!(result, Err(Error::Offline)) {
            self.index.set(
                "offline",
                self.times().offline.unwrap_or(self.now_ms).cast_signed(),
            )?;
        }
        if result.as_ref().is_err_and(|it| !matches!(it, Error::Refused(_))) {
            self.cursor = None;
        }
        result
    }

    fn try_update(&mut self, source: &dyn Source, depth: Depth) -> Result<Outcome, Error> {
        self.storage.clean();
        let mut old_versions = Vec::new();
        let stored = loop {
            let (outcome, relies_on_packs) = self.store_changes(source, depth, &mut old_versions)?;
            // Either a pruner has read the new events, or this finds its retirement.
            if !relies_on_packs || !self.read_news(source)? {
                break outcome;
            }
        };
        let has_merged = self.merge(source, depth)?;
        let [objects, size, unreadable] = self.index.totals()?;
        let mut skipped = Vec::from_iter(self.index.due(true)?.into_iter().map(|it| it.path));
        skipped.dedup();
        let gap = self.unreadable_part()?.map(str::to_owned).or(stored.gap);
        Ok(Outcome {
            gap: gap.or(source.access()?.phrase_gap(self.me())),
            faults: self.faults()?,
            skipped,
            objects,
            size,
            unreadable,
            has_merged,
            ..stored
        })
    }

    fn unreadable_part(&self) -> Result<Option<&'static str>, Error> {
        for id in self.storage.archived() {
            if !self.index.is_given_up(id.name)? {
                return Ok(Some(
                    "the bucket has archived some of its objects; remove that lifecycle rule, and restore them",
                ));
            }
        }
        // If this device was removed, nobody accepts what it has uploaded.
        Ok((self.index.count_locked_logs()? > 0).then_some("this device has no key for some of its changes"))
    }

    /// Saves what it can of the newly found faulty objects, and returns those.
    fn repair(&mut self, source: &dyn Source) -> Result<Vec<ObjectId>, Error> {
        self.key(source)?;
        let faults = self.index.new_faults()?;
        for object in &faults {
            tracing::warn!(%object, "An object in the vault is damaged or missing");
        }
        self.restore_copies(source)?;
        self.evacuate(source, &faults, &|_| true, false)?;
        Ok(faults)
    }

    /// Returns what the vault lacks, and whether the snapshot had any content. `old_versions` collects those of all rounds of an update.
    fn store_changes(
        &mut self,
        source: &dyn Source,
        depth: Depth,
        old_versions: &mut Vec<File>,
    ) -> Result<(Outcome, bool), Error> {
        let faults = self.repair(source)?;
        let since = self.cursor.filter(|_| faults.is_empty());
        let Snapshot {
            cursor,
            since,
            mut files,
            gap,
        } = source.snapshot(since, &self.missing)?;
        let events = (since, cursor.0);
        self.note_position(source)?;
        if depth > Depth::Listing {
            self.index.retry_skipped()?;
        }
        old_versions.extend(self.index.due(false)?);
        self.find_old_versions(
            source,
            events,
            !faults.is_empty() || depth == Depth::Data,
            old_versions,
        )?;
        let relies_on_packs = !files.is_empty() || !old_versions.is_empty();
        let current = HashSet::<_>::from_iter(files.iter().map(File::bytes));
        let mut old = Vec::from_iter(
            old_versions
                .iter()
                .filter(|it| !current.contains(&it.bytes()))
                .cloned(),
        );
        self.drop_stored(&mut files)?;
        self.drop_stored(&mut old)?;
        let is_whole = self.store_all(source, events, &files, &old)?.is_empty();
        let mut batch = Batch::new(COPIES);
        self.mark(
            source,
            Mark::Replaced,
            faults.iter().map(|id| id.name),
            &mut batch,
        )?;
        self.flush(source, &mut batch)?;
        self.drop_stored(&mut files)?;
        self.missing = files.into_iter().map(|file| file.path).collect();
        self.missing.dedup();
        // Otherwise some events may have been held back.
        self.cursor = is_whole.then_some(cursor);
        if is_whole {
            self.index.clear_due()?;
            self.index.add_checkpoint(self.observed_ms, cursor)?;
        }
        let lack_of_space = self
            .shortage
            .as_ref()
            .filter(|_| !is_whole)
            .map(|it| it.cause.clone());
        let outcome = Outcome {
            missing: self.missing.clone(),
            gap,
            lack_of_space,
            ..Outcome::default()
        };
        Ok((outcome, relies_on_packs))
    }

    fn me(&self) -> DeviceId {
        DeviceId::new(self.signer.verifying_key().to_bytes())
    }

    /// Returns the key to seal the next object with, once it is durable for all readers together with every other known key.
    fn key(&self, source: &dyn Source) -> Result<DataKey, Error> {
        let access = source.access()?;
        let recovery_keys = access.recovery_keys.iter().map(|(key, _)| *key);
        let readers: BTreeSet<_> = access.members.iter().copied().chain(recovery_keys).collect();
        let epoch = digest(
            readers.iter().map(DeviceId::as_bytes),
            access.removals.iter().map(EventId::as_bytes),
        );
        let key = match (self.index.get("epoch")?, self.index.get("key")?) {
            (Some::<[u8; 32]>(own), Some(key)) if own == epoch => DataKey(key),
            _ => self.index.together(|| {
                let key = DataKey(crate::random()?);
                self.index.add_key(&key, true)?;
                self.index.set("epoch", epoch)?;
                self.index.set("key", key.0)?;
                Ok(key)
            })?,
        };
        let mut keys = self.index.keys()?;
        keys.retain(|other| *other != key);
        let keyring = digest([&key.0].into_iter(), keys.iter().map(|key| &key.0));
        let lacking = self.index.count_keyrings(keyring)?..COPIES;
        if !lacking.is_empty() {
            let removals = access.removals.into_iter().collect();
            let record = Record::Keys { removals, keys }.sign(&self.signer, self.group, self.now_ms);
            record.open(self.group).map_err(|_| Error::Seal)?;
            for _ in lacking {
                let bytes = keys::seal((&key, self.group), &readers, &record)?;
                let id = ObjectId::of(Kind::Key, &bytes);
                self.storage.put(id, &bytes)?;
                self.index
                    .add_object(id, bytes.len(), Some(keyring), self.observed_ms)?;
            }
        }
        Ok(key)
    }

    fn has_chunk(&self, hash: &[u8; 32]) -> Result<bool, Error> {
        Ok(self
            .index
            .packs_with(hash)?
            .iter()
            .any(|no| self.usable.contains(no)))
    }

    fn has_chunks(&self, hashes: &[[u8; 32]]) -> Result<bool, Error> {
        hashes
            .iter()
            .try_fold(true, |has, hash| Ok(has && self.has_chunk(hash)?))
    }

    fn has_content(&self, content: ContentHash, size: u64) -> Result<bool, Error> {
        self.index
            .chunks_of(content, size)?
            .map_or(Ok(false), |hashes| self.has_chunks(&hashes))
    }

    fn drop_stored(&self, files: &mut Vec<File>) -> Result<(), Error> {
        let has = |file: &File| self.has_content(file.content, file.size);
        let stored: Vec<bool> = self.index.together(|| files.iter().map(has).collect())?;
        let mut stored = stored.into_iter();
        files.retain(|_| stored.next() == Some(false));
        Ok(())
    }

    /// Adds the contents that the events name, unless they are purged. They are tried with their event, and with `is_all` again
    /// unless they were pruned.
    fn find_old_versions(
        &self,
        source: &dyn Source,
        events: (u64, u64),
        is_all: bool,
        found: &mut Vec<File>,
    ) -> Result<(), Error> {
        each_event(source, events, |_, event| {
            // Another device may have uploaded a recent event without its content.
            if events.0 > 0 || !self.index.has_event(event.id())? {
                found.extend(retention::files_of(&event));
            } else if is_all {
                for file in retention::files_of(&event) {
                    let chunks = self.index.chunks_of(file.content, file.size)?.unwrap_or_default();
                    let is_pruned = chunks
                        .iter()
                        .try_fold(false, |is, it| Ok::<_, Error>(is || self.index.is_pruned(it)?))?;
                    found.extend((!is_pruned).then_some(file));
                }
            }
            Ok(())
        })?;
        let purged = source.erasure()?.purged;
        found.retain(|it| !purged.contains(&it.content));
        Ok(())
    }

    fn faults(&self) -> Result<Vec<Fault>, Error> {
        let mut faults = Vec::new();
        for (object, is_missing, is_unreported) in self.index.faults()? {
            let mut lost_chunks = 0;
            for pack in self.trusted_descriptions(object)? {
                for entry in pack.entries() {
                    lost_chunks += u64::from(!self.has_chunk(&entry.chunk.hash)?);
                }
            }
            if is_unreported || lost_chunks > 0 || (object.kind == Kind::Log && !is_missing) {
                faults.push(Fault {
                    object,
                    is_missing,
                    is_unreported,
                    lost_chunks,
                });
            }
        }
        Ok(faults)
    }
}

/// Passes the events whose numbers are greater than `after` and at most `last`.
fn each_event(
    source: &dyn Source,
    (mut after, last): (u64, u64),
    mut each: impl FnMut(u64, SignedEvent) -> Result<(), Error>,
) -> Result<(), Error> {
    while after < last {
        let page = source.events(after)?;
        after = page
            .last()
            .ok_or_else(|| Error::Folder("The ledger was replaced".to_owned()))?
            .0;
        let mut page = page.into_iter().take_while(|(arrival, _)| *arrival <= last);
        page.try_for_each(|(arrival, event)| each(arrival, event))?;
    }
    Ok(())
}

/// Hashes two lists.
fn digest<'a>(
    first: impl ExactSizeIterator<Item = &'a [u8; 32]>,
    second: impl Iterator<Item = &'a [u8; 32]>,
) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&(first.len() as u64).to_be_bytes());
    for part in first.chain(second) {
        hasher.update(part);
    }
    hasher.finalize().into()
}
