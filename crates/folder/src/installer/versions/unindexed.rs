//! Versions whose index record could not be written, usually because the disk is full.
//!
//! The record is retried, and the version's install stays open in the journal until it is written. So the original path survives
//! a restart: recovery finds the version by the install's name and queues the record again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;

use super::index::Record;
use super::inventory::if_present;
use super::{Kept, day_and_name, day_start_ms, day_text};
use crate::journal::Tx;

/// The time between two attempts.
const RETRY: Duration = Duration::from_secs(2);
/// The maximum number of queued records; further versions can be found only by their content.
const MAX_RECORDS: usize = 16_384;

/// The records that are still to be written.
#[derive(Debug, Default)]
pub(super) struct Unindexed {
    /// With their day, by install.
    records: BTreeMap<Tx, Vec<(u32, Record)>>,
    /// Installs that stay open only for their records.
    deferred: BTreeSet<Tx>,
    retry_at: Option<Instant>,
}

impl Unindexed {
    pub(super) fn add(&mut self, tx: Tx, day: u32, record: Record) {
        if self.records.len() < MAX_RECORDS {
            let records = self.records.entry(tx).or_default();
            records.retain(|(_, known)| known.name != record.name);
            records.push((day, record));
        }
    }
}

impl Kept {
    /// Queues the record of a version that recovery found, in case the index lacks it.
    pub(in crate::installer) fn note_recovered(
        &self,
        tx: Tx,
        place: &RelPath,
        path: &RelPath,
        file: &Fingerprint,
    ) -> io::Result<()> {
        let (day, name) = day_and_name(place)?;
        // The move to the versions was the last change of the inode.
        let moved_ms = u64::try_from(file.ctime_ns / 1_000_000).unwrap_or_default();
        let record = Record {
            name,
            path: Some(path.clone()),
            kept_at_ms: moved_ms.max(day_start_ms(day)),
            size: file.size,
            mtime_ns: file.mtime_ns,
            mode: file.mode,
            content: None,
        };
        self.state().unindexed.add(tx, day, record);
        Ok(())
    }

    /// Removes the installs from `done` whose versions lack a record. [`Self::retry_index`] returns them later.
    pub(in crate::installer) fn defer_unindexed(&self, done: &mut Vec<Tx>) {
        let unindexed = &mut self.state().unindexed;
        let waiting = done.extract_if(.., |tx| unindexed.records.contains_key(tx));
        unindexed.deferred.extend(waiting);
    }

    /// Writes the queued records if an attempt is due; returns the deferred installs that can be closed now.
    pub(in crate::installer) fn retry_index(&self, now: Instant) -> Vec<Tx> {
        let state = self.state();
        if state.unindexed.records.is_empty() || state.unindexed.retry_at.is_some_and(|at| now < at) {
            return Vec::new();
        }
        let queued = state.unindexed.records.clone();
        drop(state);
        let result = self.index_missing(queued.values().flatten());
        let unindexed = &mut self.state().unindexed;
        unindexed.retry_at = result.is_err().then(|| now + RETRY);
        if let Err(error) = result {
            tracing::debug!(%error, "Still cannot write to the index of old versions");
            return Vec::new();
        }
        unindexed.records.retain(|tx, _| !queued.contains_key(tx));
        let written = queued.into_keys();
        written.filter(|tx| unindexed.deferred.remove(tx)).collect()
    }

    pub(in crate::installer) fn has_unindexed(&self) -> bool {
        !self.state().unindexed.records.is_empty()
    }

    fn index_missing<'r>(&self, records: impl Iterator<Item = &'r (u32, Record)>) -> io::Result<()> {
        let mut days: BTreeMap<u32, Vec<Record>> = BTreeMap::new();
        for (day, record) in records {
            days.entry(*day).or_default().push(record.clone());
        }
        for (day, mut records) in days {
            let Some(dir) = if_present(self.dir.get().open_dir(day_text(day)))? else {
                continue;
            };
            let known = self.records(day)?;
            records.retain(|record| known.get(&record.name).is_none_or(|(_, it)| it.path.is_none()));
            if !records.is_empty() {
                self.append(day, &dir, &records)?;
                self.sync()?;
            }
        }
        Ok(())
    }
}
