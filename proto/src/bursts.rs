//! Splits a device's events into bursts, the unit of `undo` and of a row in the log.
//!
//! The rule needs only two consecutive events, so the daemon and its clients agree, wherever their listings begin. Only
//! the daemon knows [`Activity::is_repeated`] and compares whole runs of events, and so may split a row.
//! An undo then takes back too little rather than too much.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::v1::event_item::What;
use crate::v1::{EventItem, OtherItem, VersionKind};
use crate::words::{escape, number};

/// The longest pause within a burst.
pub const MAX_GAP_MS: u64 = 10_000;
/// The longest pause between different kinds of changes that one command makes.
const MAX_COMMAND_GAP_MS: u64 = 2_000;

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

/// The file changes of one event, or of a burst.
#[derive(Debug, Default)]
pub struct Activity {
    seq: u64,
    time_ms: u64,
    /// The tag that marks it as a way back.
    mark: Option<u64>,
    kinds: BTreeSet<Kind>,
    /// The changed files, and the directories that were removed or renamed.
    paths: BTreeSet<Vec<u8>>,
    /// The files that it edits.
    edited: BTreeSet<Vec<u8>>,
    /// The first path with the most harmful kind of change.
    example: Option<(Reverse<Kind>, Vec<u8>)>,
    /// Whether it only saves a file again that was saved moments ago, as programs do with their state.
    pub is_repeated: bool,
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
        let items = items.into_iter().filter(|item| !item.void);
        let items: Vec<&What> = items.filter_map(|item| item.what.as_ref()).collect();
        // A merge is not its author's work, and has an undo of its own.
        let has_merge = items
            .iter()
            .any(|it| matches!(it, What::Put(put) if put.merge.is_some()));
        for what in items {
            let (kind, path, from) = match what {
                What::Put(put) if put.merge.is_some() => continue,
                What::Put(put) if put.kind() == VersionKind::Directory => {
                    of_dirs.extend((!put.is_metadata).then(|| put.path.clone()));
                    continue;
                }
                What::Put(put) if !put.moved_from.is_empty() => {
                    (Kind::Move, &put.path, Some(&put.moved_from))
                }
                What::Put(put) if put.base.is_empty() => (Kind::Add, &put.path, None),
                What::Put(put) => (Kind::Edit, &put.path, None),
                What::Del(del) if del.moved_to.is_empty() => (Kind::Delete, &del.path, None),
                What::Del(del) => (Kind::Move, &del.moved_to, Some(&del.path)),
                What::DirMove(moved) => (Kind::Move, &moved.to, Some(&moved.from)),
                What::Discard(discard) if !has_merge => (Kind::Delete, &discard.path, None),
                What::Other(other)
                    if [TAG_RESTORE, TAG_REWIND, TAG_REWIND_CONTINUED].contains(&other.tag) =>
                {
                    this.mark = Some(other.tag);
                    continue;
                }
                _ => continue,
            };
            this.kinds.insert(kind);
            this.edited.extend((kind == Kind::Edit).then(|| path.clone()));
            this.example = this
                .example
                .take()
                .into_iter()
                .chain([(Reverse(kind), path.clone())])
                .min();
            this.paths.extend([path].into_iter().chain(from).cloned());
        }
        if this.kinds.is_empty() && !of_dirs.is_empty() {
            (this.kinds, this.paths) = ([Kind::Add].into(), of_dirs);
        }
        (!this.kinds.is_empty() || this.mark.is_some_and(|tag| tag != TAG_RESTORE)).then_some(this)
    }

    /// Returns its files, if it only edits them.
    #[must_use]
    pub fn only_edits(&self) -> Option<&BTreeSet<Vec<u8>>> {
        (self.kinds == [Kind::Edit].into()).then_some(&self.paths)
    }

    /// Returns whether a rewind or restore made it.
    #[must_use]
    pub const fn is_way_back(&self) -> bool {
        self.mark.is_some()
    }

    /// Returns whether it edits one file, and nothing else.
    #[must_use]
    pub fn is_one_edit(&self) -> bool {
        self.only_edits().is_some_and(|paths| paths.len() == 1)
    }

    /// Returns whether it changes something at or below a path.
    #[must_use]
    pub fn touches(&self, top: &[u8]) -> bool {
        self.paths
            .iter()
            .any(|path| matches!(path.strip_prefix(top), Some([] | [b'/', ..])))
    }

    /// Returns whether both make one kind of change. A rewind or restore counts as one kind.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        self.mark.is_some() || !self.kinds.is_disjoint(&other.kinds)
    }

    /// Returns whether they change different files, as the parts of one command do.
    #[must_use]
    pub fn is_apart_from(&self, other: &Self) -> bool {
        self.paths.is_disjoint(&other.paths)
    }

    /// Adds the changes of another event of its burst.
    pub fn extend(&mut self, other: &Self) {
        self.kinds.extend(&other.kinds);
        self.example = self.example.iter().chain(&other.example).min().cloned();
        self.paths.extend(other.paths.iter().cloned());
        self.edited.extend(other.edited.iter().cloned());
    }

    /// Returns a text such as `added, deleted: diary and 20 more`.
    #[must_use]
    pub fn summary(&self) -> String {
        let verbs: Vec<&str> = self
            .kinds
            .iter()
            .map(|kind| ["added", "changed", "moved", "deleted"][*kind as usize])
            .collect();
        let first = self.example.as_ref().map(|(_, path)| path).or(self.paths.first());
        let first = first.map(|path| escape(path)).unwrap_or_default();
        match self.paths.len() as u64 {
            0 | 1 => format!("{}: {first}", verbs.join(", ")),
            count => format!("{}: {first} and {} more", verbs.join(", "), number(count - 1)),
        }
    }

    /// Returns whether it belongs to the same burst as its neighbour in the log.
    #[must_use]
    pub fn joins(&self, other: &Self) -> bool {
        let (earlier, later) = if self.seq < other.seq {
            (self, other)
        } else {
            (other, self)
        };
        let gap_ms = earlier.time_ms.abs_diff(later.time_ms);
        let is_close = gap_ms <= MAX_GAP_MS;
        match (earlier.mark, later.mark) {
            (Some(TAG_REWIND | TAG_REWIND_CONTINUED), Some(TAG_REWIND_CONTINUED)) => true,
            (Some(TAG_RESTORE), Some(TAG_RESTORE)) => is_close,
            (None, None) => {
                // A slow scan puts a command's edits into one event with its other changes. One edit may be a program's log.
                let is_next_command = gap_ms > MAX_COMMAND_GAP_MS && later.edited.len() > 1;
                let has_edits = is_next_command || later.only_edits().is_some();
                let is_saved_again =
                    later.is_repeated || (has_edits && later.edited.is_subset(&earlier.paths));
                let is_one_command =
                    gap_ms <= MAX_COMMAND_GAP_MS && !earlier.is_repeated && earlier.is_apart_from(later);
                is_close && !is_saved_again && (is_one_command || earlier.is_like(later))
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
    fn a_burst_is_one_command_or_one_kind_of_work_without_a_pause() {
        for (earlier, gap_ms, later, joins) in [
            ("-a", 10_000, "-b", true),
            ("-a", 10_001, "-b", false),
            ("+a -b", 1, "+c", true),
            ("=a", 1, "=b", true),
            ("=a =b", 1, "=a", false),
            ("+a +b", 2_001, "=a =b +c", false),
            ("+a +b", 2_000, "=a =b +c", true),
            ("+a =log", 2_001, "+b =log", true),
            ("+a +b", 2_001, "=a =c +d", true),
            ("+a", 1, "-a", false),
            ("+a =b", 2_000, "-c", true),
            ("+a =b", 2_001, "-c", false),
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
