//! Directories that have left a path which an anchored pattern names, and may appear at another one.
//!
//! A directory can stay out of sight for any time, in an ignored directory or outside the folder, so the list is stored.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, infallible};
use crate::engine::context::Context;
use crate::engine::folder::births::{Births, last_change_ns, now_ns};
use crate::engine::io::{FoundBy, LocalChange};
use crate::ledger::read_path;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// Setting: [`Departures`]. CBOR: `[1, [[inode uint, anchor bstr, existed_ns int] …]]`.
const DEPARTED_ANCHORS: &str = "departed_anchors";
const FORMAT: u64 = 1;
/// The maximum number of departures. The oldest give way.
const MAX_DEPARTED: usize = 1000;
/// How long the watcher may take to report a vanished directory under its new name, if birth times are not available. File
/// systems reuse inode numbers, so this is short. A full scan recognizes the directory at any later time.
pub(super) const REAPPEARS_WITHIN: Duration = Duration::from_secs(10);
/// The same if another directory took its place: the scanner reads all of that one first.
pub(super) const SWAPPED_WITHIN: Duration = Duration::from_secs(60);

/// The departed directories, by inode.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Departures(BTreeMap<u64, Departure>);

#[derive(Debug, PartialEq, Eq)]
struct Departure {
    anchor: RelPath,
    /// Until when a report of the watcher counts without a birth time. Not stored.
    until: BootInstant,
    /// A time before which the directory was created, in nanoseconds since 1970.
    existed_ns: i64,
}

impl Departures {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = settings.get(DEPARTED_ANCHORS);
        stored
            .and_then(|bytes| Self::from_bytes(bytes).ok())
            .unwrap_or_default()
    }

    pub(super) fn save(&self, cx: &mut Context<'_>) {
        let bytes = (!self.0.is_empty()).then(|| self.to_bytes());
        cx.pending.set_setting(DEPARTED_ANCHORS, bytes);
    }

    pub(super) fn contains(&self, ino: u64) -> bool {
        self.0.contains_key(&ino)
    }

    /// Returns whether the watcher may still report the new path of a directory.
    pub(super) fn is_recent(&self, ino: u64, now: BootInstant) -> bool {
        self.0.get(&ino).is_some_and(|departure| now <= departure.until)
    }

    pub(super) fn insert(&mut self, ino: u64, anchor: &RelPath, within: Duration, cx: &mut Context<'_>) {
        if self.0.len() >= MAX_DEPARTED
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, departure)| departure.existed_ns)
        {
            self.0.remove(&oldest);
        }
        let departure = Departure {
            anchor: anchor.clone(),
            until: cx.now.boot.after(within),
            existed_ns: last_change_ns(anchor, cx.store()).unwrap_or_else(|| now_ns(cx.now)),
        };
        self.0.insert(ino, departure);
        self.save(cx);
    }

    /// Forgets the inode of a reported directory. Returns its former path, unless the inode was reused.
    pub(super) fn arrive(
        &mut self,
        ino: u64,
        change: &LocalChange,
        births: &Births,
        cx: &mut Context<'_>,
    ) -> Option<RelPath> {
        let departure = self.0.remove(&ino)?;
        self.save(cx);
        let was_missed = || change.found_by == FoundBy::Scan && cx.store().installed(&change.path).is_none();
        let is_same = births
            .existed_at(ino, departure.existed_ns)
            .unwrap_or_else(|| cx.now.boot <= departure.until || was_missed());
        is_same.then_some(departure.anchor)
    }

    fn to_bytes(&self) -> Vec<u8> {
        encoding::to_vec(|e| {
            infallible(e.array(2));
            infallible(e.u64(FORMAT));
            infallible(e.array(self.0.len() as u64));
            for (ino, departure) in &self.0 {
                infallible(e.array(3));
                infallible(e.u64(*ino));
                infallible(e.bytes(departure.anchor.as_bytes()));
                infallible(e.i64(departure.existed_ns));
            }
        })
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let d = &mut Decoder::new(bytes);
        array_of(d, 2)?;
        if d.u64()? != FORMAT {
            return Err(ShapeError::new());
        }
        let mut departures = BTreeMap::new();
        for _ in 0..array_len(d)? {
            array_of(d, 3)?;
            let ino = d.u64()?;
            let departure = Departure {
                anchor: read_path(d)?,
                until: BootInstant::default(),
                existed_ns: d.i64()?,
            };
            departures.insert(ino, departure);
        }
        Ok(Self(departures))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_stable() {
        let bytes = b"\x82\x01\x81\x83\x07\x43a/b\x09";
        let departures = Departures::from_bytes(bytes).unwrap();
        assert_eq!(
            (departures.0[&7].anchor.as_bytes(), departures.0[&7].existed_ns),
            (&b"a/b"[..], 9)
        );
        assert_eq!(departures.to_bytes(), bytes);
        assert!(Departures::from_bytes(&bytes[..8]).is_err());
    }
}
