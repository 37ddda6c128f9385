//! Passes the vault's events to the ledger, and notices new ones.
//!
//! **An event stays in the inbox until the ledger has it durably.** If the ledger is replaced by an older one, the whole log is
//! read again.

use p2p_sync_core::ids::{DeviceId, EventId};

use super::{Depth, Source, Writer};
use crate::storage::Kind;
use crate::{DAY_MS, Error};

/// The objects on one page of an S3 listing.
pub(super) const PAGE: usize = 1000;

/// The result of reading a vault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading {
    pub(super) depth: Depth,
    /// The events that the ledger has gained.
    pub imported: u64,
    /// Those that wait for an earlier event.
    pub waiting: u64,
    /// The log objects that this device has no key for.
    pub locked: u64,
    /// The other devices that have written to it, each with the time of its last upload; the latest first.
    pub writers: Vec<(DeviceId, u64)>,
    /// The requests that [`Writer::has_news`] takes.
    pub poll_cost: u64,
}

impl Writer {
    /// Verifies the vault, and imports its events. It writes nothing there.
    ///
    /// # Errors
    /// Any [`Error`]. The next reading continues where this one ended.
    pub fn read(&mut self, source: &dyn Source, depth: Depth, now_ms: u64) -> Result<Reading, Error> {
        self.keep_time(now_ms)?;
        self.has_read_news = false;
        let result = self.try_read(source, depth);
        self.finish(result)
    }

    /// Counts the time since the last call or reading towards the ages of versions and packs, up to a day. It uses no storage.
    ///
    /// # Errors
    /// [`Error::Index`].
    pub fn keep_time(&mut self, now_ms: u64) -> Result<(), Error> {
        (self.now_ms, self.observed_ms) = (now_ms, self.index.observe(now_ms)?);
        Ok(())
    }

    /// Returns whether the vault has changed since it was last read or updated.
    ///
    /// # Errors
    /// If the storage or the index fails.
    pub fn has_news(&mut self, now_ms: u64) -> Result<bool, Error> {
        self.now_ms = now_ms;
        let result = self.watched_kinds()?.iter().try_fold(
            self.has_read_news || !self.suspects()?.is_empty(),
            |has_news, kind| {
                Ok(has_news || self.index.present(*kind)? != self.storage.list(*kind)?.into_iter().collect())
            },
        );
        self.finish(result)
    }

    /// Every change adds a log object. Keys and packs matter only while a log object waits for them.
    fn watched_kinds(&self) -> Result<Vec<Kind>, Error> {
        let key = (self.index.count_locked_logs()? > 0).then_some(Kind::Key);
        let pack = self.index.awaits_packs()?.then_some(Kind::Pack);
        Ok([Kind::Log].into_iter().chain(key).chain(pack).collect())
    }

    /// Reads the vault again if another device has written to it, and returns whether a usable pack is no longer usable.
    pub(super) fn read_news(&mut self, source: &dyn Source) -> Result<bool, Error> {
        if self.index.present(Kind::Log)? == self.storage.list(Kind::Log)?.into_iter().collect() {
            return Ok(false);
        }
        let before = self.usable.clone();
        self.has_read_news = true;
        self.try_read(source, Depth::Listing)?;
        Ok(!before.is_subset(&self.usable))
    }

    /// Returns whether the packs must be listed. A list of several pages is read daily, unless the log says that it has changed.
    fn needs_packs(&self) -> Result<bool, Error> {
        let listed = self.index.get("listed")?.map(i64::cast_unsigned);
        let is_recent = listed.is_some_and(|ms| self.observed_ms < ms + DAY_MS);
        Ok(!is_recent || !self.index.has_more_packs(PAGE)? || self.index.awaits_packs()?)
    }

    /// Lists the vault, and reads its keys and its log.
    fn survey(&mut self, source: &dyn Source, depth: Depth) -> Result<(), Error> {
        let lists_packs = depth > Depth::Listing || self.needs_packs()?;
        self.list(if lists_packs {
            &Kind::LISTING_ORDER
        } else {
            &[Kind::Log, Kind::Key]
        })?;
        self.index.set("offline", None::<i64>)?;
        self.survey_log(source, depth)?;
        if !lists_packs {
            if !self.needs_packs()? {
                return Ok(());
            }
            self.list(&[Kind::Pack])?;
            self.survey_log(source, depth)?;
        }
        // A small vault is listed every time, and must not write its index while it is idle.
        let is_long = self.index.has_more_packs(PAGE)?;
        self.index
            .set("listed", is_long.then_some(self.observed_ms.cast_signed()))
    }

    fn try_read(&mut self, source: &dyn Source, depth: Depth) -> Result<Reading, Error> {
        self.survey(source, depth)?;
        let (imported, waiting) = self.import(source)?;
        if imported > 0 {
            // The members may have changed.
            self.survey_log(source, Depth::Listing)?;
        }
        self.note_position(source)?;
        self.survey_packs(source, depth)?;
        let mut poll_cost = 0;
        for kind in self.watched_kinds()? {
            poll_cost += self.index.present(kind)?.len().div_ceil(PAGE).max(1) as u64;
        }
        let mut writers = self.index.writers()?;
        writers.retain(|(writer, _)| *writer != self.me());
        Ok(Reading {
            depth,
            imported,
            waiting,
            locked: self.index.count_locked_logs()?,
            writers,
            poll_cost,
        })
    }

    /// Returns the numbers of imported and of waiting events. A grant can lift the limit that a removal has put on a log, so the
    /// rest is offered again as long as any event is accepted.
    fn import(&self, source: &dyn Source) -> Result<(u64, u64), Error> {
        let trim = || self.index.trim_inbox(|id| source.has_event(id));
        if !trim()?.1 {
            return Ok((0, 0));
        }
        let mut imported = 0;
        loop {
            let (mut after, mut waiting) = (Vec::new(), 0);
            while let page @ [_, ..] = &self.index.inbox_page(&mut after)?[..] {
                waiting += source.import(page)?;
            }
            let (accepted, has_rest) = trim()?;
            imported += accepted;
            if accepted == 0 || !has_rest {
                return source
                    .import(&[])
                    .map(|_| (imported, if has_rest { waiting } else { 0 }));
            }
        }
    }

    /// Records the end of the ledger, whose events need no place in the inbox.
    pub(super) fn note_position(&self, source: &dyn Source) -> Result<(), Error> {
        let last = source.position(None)?.0;
        self.index.set(
            "position",
            last.map(|(arrival, id)| [&id.as_bytes()[..], &arrival.to_be_bytes()].concat()),
        )
    }

    pub(super) fn is_ledger_replaced(&self, source: &dyn Source) -> Result<bool, Error> {
        let cursor = self.index.get::<Vec<u8>>("position")?.and_then(|bytes| {
            let (id, arrival) = bytes.split_first_chunk()?;
            Some((u64::from_be_bytes(arrival.try_into().ok()?), EventId::new(*id)))
        });
        Ok(cursor.is_some() && !source.position(cursor)?.1)
    }
}
