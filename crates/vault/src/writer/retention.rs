//! Decides which contents a prune keeps.
//!
//! **A version's age counts from when this device uploaded or found its replacement, in observed time.** The dates of events only
//! select the trees of month ends, so no clock can make a version expire early.

use std::collections::{HashMap, HashSet};

use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};
use p2p_sync_core::content::ChunkHash;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::ledger::{EventKind, Item, Put, SignedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;

use super::{File, Source, Writer, each_event};
use crate::reader::ContentRef;
use crate::{DAY_MS, Error, HOUR_MS};

/// 30 days and a year, each with two days for steps of the clock.
const RECENT_MS: u64 = 32 * DAY_MS;
const YEAR_MS: u64 = 368 * DAY_MS;
/// A month ends somewhere between this long before and after its end in UTC.
const ZONES_MS: (u64, u64) = (15 * HOUR_MS, 12 * HOUR_MS);

/// An event's number in order of arrival, and its date.
#[derive(Debug, Clone, Copy, Default)]
struct Stamp(u64, u64);

impl Stamp {
    fn later(self, other: Self) -> Self {
        Self(self.0.max(other.0), self.1.max(other.1))
    }
}

/// A version of a file that has any bytes.
#[derive(Debug)]
pub(super) struct Version {
    pub(super) content: ContentRef,
    pub(super) date_ms: u64,
    dot: Dot,
    hlc: Hlc,
    /// The latest of the events that replace it.
    end: Option<Stamp>,
}

/// The versions of one path, in order of arrival.
#[derive(Debug, Default)]
pub(super) struct Versions {
    pub(super) all: Vec<Version>,
    /// The positions of those that nothing has replaced.
    open: Vec<usize>,
    /// The latest event that may have changed which of them stand.
    last: Stamp,
}

impl Versions {
    /// As in the fold, this also replaces the concurrent versions that have the same content.
    fn replace(&mut self, dot: Dot, stamp: Stamp) {
        let Some(named) = self.all.iter_mut().rfind(|it| it.dot == dot) else {
            return;
        };
        named.end = Some(named.end.unwrap_or_default().later(stamp));
        let content = named.content;
        for index in self
            .open
            .extract_if(.., |index| self.all[*index].content == content)
            .collect::<Vec<_>>()
        {
            self.all[index].end.get_or_insert(stamp);
        }
    }
}

fn content_of(put: &Put) -> Option<ContentRef> {
    let node = &put.entry.node;
    node.content().zip(Some(node.size()).filter(|size| *size > 0))
}

/// Returns the versions with any bytes that an event names.
pub(crate) fn files_of(event: &SignedEvent) -> impl Iterator<Item = File> + use<> {
    let items = event.read_stored().map(|it| it.body.items).unwrap_or_default();
    items.into_iter().filter_map(|item| match item {
        Item::Put(put) => content_of(&put).map(|(content, size)| File {
            path: put.path,
            content,
            size,
        }),
        _ => None,
    })
}

/// Returns the paths at which some events replace or move a file, and the number before that of the first one that deletes anything.
pub(super) fn edits(source: &dyn Source, events: (u64, u64)) -> Result<(HashSet<RelPath>, u64), Error> {
    let (mut paths, mut last) = (HashSet::new(), events.1);
    each_event(source, events, |arrival, event| {
        for item in event.read_stored().map(|it| it.body.items).unwrap_or_default() {
            match item {
                Item::Put(put) if !put.base.is_empty() || put.moved_from.is_some() => {
                    paths.insert(put.path);
                }
                Item::Del { moved_to: None, .. } | Item::Discard { .. } => last = last.min(arrival - 1),
                _ => {}
            }
        }
        Ok(())
    })?;
    Ok((paths, last))
}

/// Returns the versions of all paths, whether or not their authors had the right to write them.
pub(super) fn history(source: &dyn Source) -> Result<HashMap<RelPath, Versions>, Error> {
    let last = source.position(None)?.0.map_or(0, |(arrival, _)| arrival);
    let (dates, mut paths, mut roles) = (source.dates()?, HashMap::<_, Versions>::new(), Stamp::default());
    each_event(source, (0, last), |arrival, event| {
        let damaged = || Error::Folder("The ledger cannot be read".to_owned());
        let stamp = Stamp(arrival, *dates.get(&arrival).ok_or_else(damaged)?);
        let (header, items) = event
            .read_stored()
            .map(|it| (it.header, it.body.items))
            .map_err(|_| damaged())?;
        if header.kind != EventKind::Work {
            roles = roles.later(stamp);
        }
        for (item, index) in items.into_iter().zip(0..) {
            let (content, path, named) = match item {
                Item::Put(put) => (content_of(&put), put.path, put.base),
                Item::Del {
                    path, base: named, ..
                }
                | Item::Discard { path, drop: named } => (None, path, named),
                _ => continue,
            };
            let versions = paths.entry(path).or_default();
            named.into_iter().for_each(|dot| versions.replace(dot, stamp));
            versions.last = versions.last.later(stamp);
            if let Some(content) = content {
                versions.open.push(versions.all.len());
                versions.all.push(Version {
                    content,
                    date_ms: stamp.1,
                    dot: Dot {
                        device: header.author.short(),
                        seq: header.seq,
                        item: index,
                    },
                    hlc: header.hlc,
                    end: None,
                });
            }
        }
        Ok(())
    })?;
    paths.values_mut().for_each(|it| it.last = it.last.later(roles));
    Ok(paths)
}

/// Returns whether a month ends, in any time zone, between two dates.
fn spans_month_end(from_ms: u64, to_ms: u64) -> bool {
    let next = || {
        let time = Timestamp::from_millisecond(from_ms.saturating_sub(ZONES_MS.1).try_into().ok()?).ok()?;
        let month = TimeZone::UTC
            .to_datetime(time)
            .date()
            .first_of_month()
            .checked_add(1.month())
            .ok()?;
        Some(
            TimeZone::UTC
                .to_timestamp(month.into())
                .ok()?
                .as_millisecond()
                .cast_unsigned(),
        )
    };
    next().is_none_or(|end_ms| end_ms - ZONES_MS.0 <= to_ms)
}

impl Writer {
    /// Returns the contents of the current files and conflict copies, and of the events that the ledger has not accepted yet.
    pub(super) fn current_contents(&self, source: &dyn Source) -> Result<HashSet<ContentRef>, Error> {
        let files = source.snapshot(None, &[])?.files;
        let (mut contents, mut after) = (
            HashSet::from_iter(files.iter().map(|it| (it.content, it.size))),
            Vec::new(),
        );
        while let page @ [_, ..] = &self.index.inbox_page(&mut after)?[..] {
            contents.extend(page.iter().flat_map(files_of).map(|it| (it.content, it.size)));
        }
        Ok(contents)
    }

    /// Returns the chunks that a prune keeps.
    pub(super) fn needed_chunks(&self, source: &dyn Source) -> Result<HashSet<ChunkHash>, Error> {
        let (recent, year) = (
            self.last_older_than(source, RECENT_MS)?,
            self.last_older_than(source, YEAR_MS)?,
        );
        let mut contents = self.current_contents(source)?;
        for Versions { mut all, last, .. } in history(source)?.into_values() {
            all.sort_by_key(|it| it.hlc);
            // In place of a version that the vault lacks, an export writes an older one.
            let mut needs_substitute = false;
            for (older, version) in all.iter().enumerate().rev() {
                // A change of roles, or a concurrent version, may have ended it without naming it.
                let Stamp(arrival, date_ms) = version.end.unwrap_or(last);
                let is_kept = contents.contains(&version.content)
                    || arrival > recent
                    || (arrival > year && spans_month_end(version.date_ms, date_ms));
                let is_stored = || self.has_content(version.content.0, version.content.1);
                if is_kept || (needs_substitute && is_stored()?) {
                    contents.insert(version.content);
                    needs_substitute = older > 0 && !is_stored()?;
                }
            }
        }
        self.chunks_in(source, contents)
    }

    /// Returns the number of the last event that the vault had so long ago; 0 if that is unknown.
    fn last_older_than(&self, source: &dyn Source, age_ms: u64) -> Result<u64, Error> {
        let cursor = self.index.checkpoint(self.observed_ms.saturating_sub(age_ms))?;
        let is_in_ledger = source.position(cursor)?.1;
        Ok(cursor.filter(|_| is_in_ledger).map_or(0, |(arrival, _)| arrival))
    }

    pub(super) fn chunks_in(
        &self,
        source: &dyn Source,
        contents: impl IntoIterator<Item = ContentRef>,
    ) -> Result<HashSet<ChunkHash>, Error> {
        let mut chunks = HashSet::new();
        for (hash, size) in contents {
            // An interrupted upload leaves chunks without their manifest.
            let own = || Some(source.manifest(hash)?.chunks().to_vec());
            chunks.extend(
                self.index
                    .chunks_of(hash, size)?
                    .or_else(own)
                    .into_iter()
                    .flatten(),
            );
        }
        Ok(chunks)
    }
}
