//! Orders the uploads and records of an update, so that any part of it is of use.
//!
//! **No file is replaced or deleted in the vault's tree before the uploads that follow that change have been tried.** Edited files
//! go first, then the events up to the first deletion, then new files, the other events, and last old versions.
//! The events that wait for a long upload are first logged as upcoming, so that an export finds the files that are stored.

use std::collections::HashSet;

use p2p_sync_core::content::ChunkHash;
use p2p_sync_core::ids::EventId;
use p2p_sync_core::ledger::{EventKind, Item};

use super::log::Batch;
use super::{COPIES, Content, File, Source, Writer, each_event, retention};
use crate::pack::TARGET_SIZE;
use crate::record::Record;
use crate::{DAY_MS, Error};

/// The events with numbers greater than the first, and at most the second.
type Events = (u64, u64);

/// What is known after the storage was full.
#[derive(Debug)]
pub(super) struct Shortage {
    /// Contents of at least this size are not tried.
    size: u64,
    /// The observed time at which that ends.
    until_ms: u64,
    pub(super) cause: String,
}

fn fits_one_pack<'f>(files: impl IntoIterator<Item = &'f File>) -> bool {
    let total = files
        .into_iter()
        .fold(0_u64, |total, it| total.saturating_add(it.size));
    total <= TARGET_SIZE as u64
}

fn contents<'f>(files: impl IntoIterator<Item = &'f File>) -> Vec<Content> {
    let mut seen = HashSet::new();
    files
        .into_iter()
        .map(File::bytes)
        .filter(|it| seen.insert(*it))
        .collect()
}

impl Writer {
    /// Makes the next update try the contents again that did not fit.
    pub fn expect_space(&mut self) {
        self.shortage = None;
    }

    /// Uploads and logs the current files and old versions that the vault lacks. Returns the current ones that did not fit.
    pub(super) fn store_all(
        &mut self,
        source: &dyn Source,
        events: Events,
        files: &[File],
        old: &[File],
    ) -> Result<Vec<Content>, Error> {
        self.shortage.take_if(|it| it.until_ms <= self.observed_ms);
        // There is no earlier tree to keep whole, and this way an interrupted first backup is of some use.
        let is_first = !self.index.has_event(EventId::new(*self.group.as_bytes()))?;
        if is_first {
            self.announce(source, events, &contents(files))?;
        }
        let all = contents(files.iter().chain(old));
        if fits_one_pack(files.iter().chain(old)) && self.shortage.is_none() {
            match self.upload(source, &all) {
                Err(error) if error.lack_of_space().is_some() => {}
                result => {
                    return result
                        .and_then(|()| self.record(source, events, &all))
                        .map(|()| Vec::new());
                }
            }
        }
        self.index.add_due(old, false)?;
        let (edited, before_deletions) = retention::edits(source, events)?;
        let (edited, new): (Vec<_>, Vec<_>) = files.iter().partition(|it| edited.contains(&it.path));
        if !is_first && !fits_one_pack(files) {
            let is_short = fits_one_pack(edited.iter().copied());
            let waiting = if is_short { before_deletions } else { events.0 };
            self.log_upcoming(source, (waiting, events.1), &contents(files))?;
        }
        let mut unfit = self.store(source, &contents(edited))?;
        if !is_first && unfit.is_empty() && !fits_one_pack(new.iter().copied()) {
            self.announce(source, (events.0, before_deletions), &contents(files))?;
        }
        unfit.extend(self.store(source, &contents(new))?);
        self.record(
            source,
            (events.0, last_useful(source, events, &unfit)?),
            &contents(files),
        )?;
        if unfit.is_empty() {
            let skipped: HashSet<_> = self.store(source, &contents(old))?.into_iter().collect();
            self.record(source, (0, 0), &contents(old))?;
            self.index
                .add_due(old.iter().filter(|it| skipped.contains(&it.bytes())), true)?;
        }
        Ok(unfit)
    }

    /// Logs events and manifests before their chunks, so that a reader can use each pack as soon as it is stored.
    fn announce(&self, source: &dyn Source, events: Events, contents: &[Content]) -> Result<(), Error> {
        let mut batch = Batch::new(COPIES);
        self.log_contents(source, contents, &mut batch)?;
        self.log_events(source, events, Record::Events, &mut batch)?;
        self.flush(source, &mut batch)
    }

    /// Logs manifests, and as upcoming those events that no earlier attempt has logged so.
    fn log_upcoming(
        &self,
        source: &dyn Source,
        (after, last): Events,
        contents: &[Content],
    ) -> Result<(), Error> {
        let after = after.max(self.index.get("upcoming")?.map_or(0, i64::cast_unsigned));
        if after >= last {
            return Ok(());
        }
        let mut batch = Batch::new(COPIES);
        self.log_contents(source, contents, &mut batch)?;
        self.log_events(source, (after, last), Record::Upcoming, &mut batch)?;
        self.flush(source, &mut batch)?;
        self.index.set("upcoming", last.cast_signed())
    }

    /// Logs the new packs, the manifests of those contents that are stored, and then the events.
    fn record(&self, source: &dyn Source, events: Events, contents: &[Content]) -> Result<(), Error> {
        let mut stored = Vec::new();
        for content in contents
            .iter()
            .filter(|it| it.size > p2p_sync_core::content::CHUNK_SIZE)
        {
            stored.extend(self.uploaded_chunks(source, *content)?.map(|_| *content));
        }
        self.announce(source, events, &stored)
    }

    /// Returns the chunks of a content if all are stored, even without their manifest.
    fn uploaded_chunks(
        &self,
        source: &dyn Source,
        content: Content,
    ) -> Result<Option<Vec<ChunkHash>>, Error> {
        let chunks = Vec::from_iter(self.chunks_in(source, [(content.hash, content.size)])?);
        let is_stored = (content.size == 0 || !chunks.is_empty()) && self.has_chunks(&chunks)?;
        Ok(is_stored.then_some(chunks))
    }

    /// Uploads contents, and returns those that did not fit. If the storage is full, the smaller ones get their turn.
    fn store(&mut self, source: &dyn Source, contents: &[Content]) -> Result<Vec<Content>, Error> {
        let limit = self.shortage.as_ref().map_or(u64::MAX, |it| it.size);
        let mut rest = Vec::from_iter(contents.iter().copied().filter(|it| it.size < limit));
        if let Some(cause) = self.try_upload(source, &mut rest)? {
            rest.sort_by_key(|it| it.size);
            // Not everything fits, so the largest need not be tried again.
            let mut size = rest.pop().map_or(limit, |it| it.size);
            // Large files go one by one, since the next could take the space for the end of the last.
            let are_alike = |a: &Content, b: &Content| {
                a.size.checked_ilog2() == b.size.checked_ilog2() && b.size < TARGET_SIZE as u64
            };
            for group in rest.chunk_by(are_alike) {
                if self.try_upload(source, &mut group.to_vec())?.is_some() {
                    size = group[0].size;
                    break;
                }
            }
            let until_ms = self.observed_ms + DAY_MS;
            self.shortage = Some(Shortage {
                size,
                until_ms,
                cause,
            });
        }
        let (mut unfit, limit) = (Vec::new(), self.shortage.as_ref().map_or(u64::MAX, |it| it.size));
        for content in contents.iter().filter(|it| it.size >= limit) {
            unfit.extend(
                self.uploaded_chunks(source, *content)?
                    .is_none()
                    .then_some(*content),
            );
        }
        Ok(unfit)
    }

    /// If the storage is full, returns the cause and leaves the unfinished contents in the list. It then deletes the new packs that
    /// have only parts of those. No record names them yet, so no writer relies on them.
    fn try_upload(
        &mut self,
        source: &dyn Source,
        contents: &mut Vec<Content>,
    ) -> Result<Option<String>, Error> {
        let before = self.usable.clone();
        let cause = match self.upload(source, contents) {
            Ok(()) => return Ok(None),
            Err(error) => error.lack_of_space().ok_or(error)?,
        };
        let mut needed = HashSet::new();
        for content in std::mem::take(contents) {
            match self.uploaded_chunks(source, content)? {
                Some(chunks) => needed.extend(chunks),
                None => contents.push(content),
            }
        }
        for no in &self.usable - &before {
            let pack = self.index.pack(no)?;
            if !pack.entries().any(|it| needed.contains(&it.chunk.hash)) && self.try_delete(pack.id())? {
                self.usable.remove(&no);
                self.storage.erase(pack.id())?;
            }
        }
        Ok(Some(cause))
    }
}

/// Returns the last event that adds anything to the vault without the contents that did not fit.
fn last_useful(source: &dyn Source, events: Events, unfit: &[Content]) -> Result<u64, Error> {
    if unfit.is_empty() {
        return Ok(events.1);
    }
    let (mut last, unfit) = (events.0, HashSet::<_>::from_iter(unfit.iter().map(|it| it.hash)));
    each_event(source, events, |arrival, event| {
        let is_stored = |item: &Item| matches!(item, Item::Put(put) if put.entry.node.content().is_some_and(|it| !unfit.contains(&it)));
        if event
            .read_stored()
            .is_ok_and(|it| it.header.kind != EventKind::Work || it.body.items.iter().any(is_stored))
        {
            last = arrival;
        }
        Ok(())
    })?;
    Ok(last)
}
