//! Splits a device's events into bursts, the unit of `undo` and of a row in the log.
//!
//! The rule needs only two consecutive events, so the daemon and its clients agree, wherever their listings begin. In doubt it
//! splits: an undo then takes back too little rather than too much.

use std::collections::BTreeSet;

use crate::v1::event_item::What;
use crate::v1::{EventItem, OtherItem, VersionKind};

/// The longest pause within a burst.
pub const MAX_GAP_MS: u64 = 10_000;

const TAG_RESTORE: u64 = 27;
/// The tag of the annotation on the first event of a rewind or undo.
pub const TAG_REWIND: u64 = 38;
/// The tag of the annotation on its further events.
pub const TAG_REWIND_CONTINUED: u64 = 39;

/// Returns whether an item marks its event as part of a rewind or undo.
#[must_use]
pub const fn is_mark(item: &EventItem) -> bool {
    matches!(
        &item.what,
        Some(What::Other(OtherItem {
            tag: TAG_REWIND | TAG_REWIND_CONTINUED,
            ..
        }))
    )
}

/// Returns whether it does so for any event but the first. A summary need not show that.
#[must_use]
pub const fn is_continuation(item: &EventItem) -> bool {
    matches!(
        &item.what,
        Some(What::Other(OtherItem {
            tag: TAG_REWIND_CONTINUED,
            ..
        }))
    )
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Add,
    Edit,
    Move,
    Delete,
}

/// The file changes of one event.
#[derive(Debug, Default)]
pub struct Activity {
    seq: u64,
    time_ms: u64,
    /// The tag that marks it as a way back.
    mark: Option<u64>,
    kinds: BTreeSet<Kind>,
    written: BTreeSet<Vec<u8>>,
}

impl Activity {
    /// Returns `None` for an event without such changes, which neither begins nor ends a burst.
    pub fn of<'i>(seq: u64, time_ms: u64, items: impl IntoIterator<Item = &'i EventItem>) -> Option<Self> {
        let (mut this, mut of_dirs) = (
            Self {
                seq,
                time_ms,
                ..Self::default()
            },
            BTreeSet::new(),
        );
        for what in items
            .into_iter()
            .filter(|item| !item.void)
            .filter_map(|item| item.what.as_ref())
        {
            match what {
                // A merge is not its author's work, and has an undo of its own.
                What::Put(put) if put.merge.is_some() => {}
                What::Put(put) if put.kind() == VersionKind::Directory => {
                    of_dirs.extend((!put.is_metadata).then_some(Kind::Add));
                }
                What::Put(put) if put.moved_from.is_empty() => {
                    this.kinds.insert(if put.base.is_empty() {
                        Kind::Add
                    } else {
                        Kind::Edit
                    });
                    this.written.insert(put.path.clone());
                }
                What::Del(del) if del.moved_to.is_empty() => drop(this.kinds.insert(Kind::Delete)),
                What::Put(_) | What::Del(_) | What::DirMove(_) => drop(this.kinds.insert(Kind::Move)),
                What::Other(other)
                    if [TAG_RESTORE, TAG_REWIND, TAG_REWIND_CONTINUED].contains(&other.tag) =>
                {
                    this.mark = Some(other.tag);
                }
                _ => {}
            }
        }
        if this.kinds.is_empty() {
            this.kinds = of_dirs;
        }
        (!this.kinds.is_empty() || this.mark.is_some_and(|tag| tag != TAG_RESTORE)).then_some(this)
    }

    /// Returns whether it belongs to the same burst as its neighbour in the log.
    #[must_use]
    pub fn joins(&self, other: &Self) -> bool {
        let (earlier, later) = if self.seq < other.seq {
            (self, other)
        } else {
            (other, self)
        };
        let is_close = earlier.time_ms.abs_diff(later.time_ms) <= MAX_GAP_MS;
        match (earlier.mark, later.mark) {
            (Some(TAG_REWIND | TAG_REWIND_CONTINUED), Some(TAG_REWIND_CONTINUED)) => true,
            (Some(TAG_RESTORE), Some(TAG_RESTORE)) => is_close,
            (None, None) => {
                let is_saved_again =
                    later.kinds == [Kind::Edit].into() && later.written.is_subset(&earlier.written);
                is_close && !is_saved_again && !earlier.kinds.is_disjoint(&later.kinds)
            }
            _ => false,
        }
    }
}

/// Finds the ends of bursts in a listing of events.
#[derive(Debug, Default)]
pub struct Splitter(Option<Activity>);

impl Splitter {
    /// Takes an event and its successor in the listing, with their items; returns whether they can share a row.
    pub fn continues<'i, I: IntoIterator<Item = &'i EventItem>>(
        &mut self,
        pair: [(&crate::v1::Event, I); 2],
    ) -> bool {
        let time_ms = |event: &crate::v1::Event| {
            let time = event.time.unwrap_or_default();
            time.seconds.unsigned_abs() * 1000 + u64::from(time.nanos.unsigned_abs()) / 1_000_000
        };
        let [(a, _), (b, _)] = &pair;
        let (is_same_author, is_close) = (
            a.author == b.author,
            time_ms(a).abs_diff(time_ms(b)) <= MAX_GAP_MS,
        );
        let [a, b] = pair.map(|(event, items)| Activity::of(event.seq, time_ms(event), items));
        let last = a.or_else(|| self.0.take());
        let continues = is_same_author
            && last
                .as_ref()
                .zip(b.as_ref())
                .map_or(is_close, |(a, b)| a.joins(b));
        self.0 = last.filter(|_| continues);
        continues
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::{DelItem, PutItem};

    /// `+a` adds, `=a` edits and `-a` deletes a file; a number is the tag of an annotation.
    fn event(seq: u64, time_ms: u64, text: &str) -> Activity {
        let item = |word: &str| {
            let path = word.as_bytes()[1..].to_vec();
            let base = Vec::from_iter(word.starts_with('=').then(String::new));
            let what = match word.parse() {
                Ok(tag) => What::Other(OtherItem {
                    tag,
                    ..Default::default()
                }),
                Err(_) if word.starts_with('-') => What::Del(DelItem {
                    path,
                    ..Default::default()
                }),
                Err(_) => What::Put(PutItem {
                    path,
                    base,
                    ..Default::default()
                }),
            };
            EventItem {
                what: Some(what),
                ..Default::default()
            }
        };
        Activity::of(seq, time_ms, &text.split(' ').map(item).collect::<Vec<_>>()).unwrap()
    }

    #[test]
    fn a_burst_is_one_kind_of_work_without_a_pause() {
        for (earlier, gap_ms, later, joins) in [
            ("-a", 10_000, "-b", true),
            ("-a", 10_001, "-b", false),
            ("+a -b", 1, "+c", true),
            ("=a", 1, "=b", true),
            ("=a =b", 1, "=a", false),
            ("+a", 1, "-a", false),
            ("-a", 1, "38 -b", false),
            ("38 -a", 60_000, "39 +b", true),
            ("39 -a", 1, "38 -b", false),
            ("39 -a", 1, "-b", false),
            ("+a", 1, "27 +b", false),
        ] {
            let (a, b) = (event(1, 0, earlier), event(2, gap_ms, later));
            assert_eq!([a.joins(&b), b.joins(&a)], [joins; 2], "{earlier}, {later}");
        }
    }
}
