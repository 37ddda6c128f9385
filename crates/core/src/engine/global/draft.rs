//! An event under construction.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::context::Context;
use crate::engine::io::{Notification, Observed};
use crate::engine::replica::dir_moves::late::Unapplied;
use crate::ids::{Dot, ShortId};
use crate::ledger::{Annotation, Byline, DirMove, Item, MAX_ITEMS, Put, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::{Installed, Node};

/// The maximum bytes of items in one event; leaves room below the body's limit for one more item of the largest size.
const MAX_ITEM_BYTES: usize = 900 << 10;

/// Returns whether an event is so large that its author may have had more changes than it could hold.
pub(in crate::engine) fn was_full(event: &VerifiedEvent) -> bool {
    let items = &event.body.items;
    let bytes = || items.iter().map(|item| item.to_bytes().len() + 3).sum::<usize>();
    items.len() >= MAX_ITEMS - MAX_ITEMS / 16 || bytes() >= MAX_ITEM_BYTES - MAX_ITEM_BYTES / 16
}

/// An event in the making.
#[derive(Debug, Default)]
pub(in crate::engine) struct Draft {
    pub(in crate::engine) items: Vec<Item>,
    /// Encoded annotations, which follow the items.
    pub(in crate::engine) annotations: Vec<Vec<u8>>,
    /// Versions to discard. They are added last, when it is known which are still on disk.
    pub(in crate::engine) discards: Vec<(RelPath, Vec<Dot>)>,
    /// Versions that were found on disk.
    pub(in crate::engine) found: BTreeSet<(RelPath, Dot)>,
    pub(in crate::engine) bytes: usize,
    /// Paths that already have a Put or Del in this event.
    pub(in crate::engine) written: BTreeSet<RelPath>,
    pub(in crate::engine) seq: u64,
    /// Files that vanished, by inode and node: possible sources of renames.
    pub(in crate::engine) vanished: BTreeMap<(u64, Node), RelPath>,
    /// Paths whose needs have to be updated after publishing.
    pub(in crate::engine) adopted: Vec<RelPath>,
    /// The new paths of renamed files, by old path.
    pub(in crate::engine) moved: BTreeMap<RelPath, RelPath>,
    /// The contents that the files of a renamed directory have at their new paths, by old path. They may have been edited too.
    pub(in crate::engine) moved_nodes: BTreeMap<RelPath, Node>,
    /// The rows that renamed files had at their old paths.
    pub(in crate::engine) moved_rows: BTreeMap<RelPath, Installed>,
    /// The name for the byline, if the files were written by another device and are only moved.
    pub(in crate::engine) author: Option<String>,
    /// The directory moves among the annotations.
    pub(in crate::engine) dir_moves: BTreeSet<DirMove>,
    /// Other devices' moves that had not reached the changed directories.
    pub(in crate::engine) unapplied: Unapplied,
    /// Conflict copies to publish after this event.
    pub(in crate::engine) moved_copies: Vec<MovedCopy>,
}

impl Draft {
    /// Distributes items over as few drafts as possible, each of which starts as `empty()`.
    pub(in crate::engine) fn split(items: impl Iterator<Item = Item>, empty: impl Fn() -> Self) -> Vec<Self> {
        let (mut items, mut drafts) = (items.peekable(), Vec::new());
        while items.peek().is_some() {
            let mut draft = empty();
            while !draft.is_full()
                && let Some(item) = items.next()
            {
                draft.add(item);
            }
            drafts.push(draft);
        }
        drafts
    }

    /// Reports the paths that the event changes.
    pub(in crate::engine) fn notify_paths(&self, cx: &mut Context<'_>) {
        for item in &self.items {
            if let Item::Put(Put { path, .. }) | Item::Del { path, .. } = item {
                let removed = matches!(item, Item::Del { .. });
                cx.notify(Notification::PathPublished {
                    path: path.clone(),
                    removed,
                });
            }
        }
    }

    /// Returns whether a new file is one that vanished from another path.
    pub(in crate::engine) fn was_moved(&self, after: &Observed) -> bool {
        self.vanished
            .contains_key(&(after.fingerprint.ino, after.entry.node.clone()))
    }

    pub(in crate::engine) fn is_full(&self) -> bool {
        // A change adds at most three items, and the other end of a rename comes with it. The last one is the byline.
        self.items.len() + self.annotations.len() + self.discards.len() + 8 > MAX_ITEMS
            || self.bytes >= MAX_ITEM_BYTES
    }

    pub(in crate::engine) fn next_dot(&self, device: ShortId) -> Dot {
        Dot {
            device,
            seq: self.seq,
            item: u32::try_from(self.items.len()).unwrap_or(u32::MAX),
        }
    }

    /// Adds the discards of versions that are no longer anywhere on disk.
    ///
    /// Versions that a Put of this event is based on are left out: if a conflict copy was moved back to its path, the Put is a
    /// touch of the copy's version, and would be discarded with it. So are those of `moved_copies`: the event that publishes them
    /// discards them, because a role change may invalidate that event and not this one.
    pub(in crate::engine) fn finish(&mut self) {
        for (path, mut drop) in std::mem::take(&mut self.discards) {
            let put = self.items.iter().find_map(|item| match item {
                Item::Put(put) if put.path == path => Some(put.base.as_slice()),
                _ => None,
            });
            let base = put.unwrap_or_default();
            let is_moved = |dot: &Dot| {
                let mut rows = self.moved_copies.iter().map(|copy| &copy.row);
                rows.any(|row| row.copy_of.as_ref() == Some(&path) && row.dots.contains(dot))
            };
            drop.retain(|dot| {
                !base.contains(dot) && !self.found.contains(&(path.clone(), *dot)) && !is_moved(dot)
            });
            if !drop.is_empty() {
                self.add(Item::Discard { path, drop });
            }
        }
    }

    /// Adds who made the event and by which clock, if it has files, whose conflict copies are named after that.
    pub(in crate::engine) fn sign(&mut self, name: &str, utc_offset: i16) {
        let is_file = |item: &Item| matches!(item, Item::Put(put) if !put.entry.node.is_dir());
        if self.items.iter().any(is_file) {
            let name = self.author.take().unwrap_or_else(|| name.to_owned());
            self.add(Item::Byline(Byline { name, utc_offset }));
        }
    }

    pub(in crate::engine) fn annotate(&mut self, annotation: &impl Annotation) {
        let encoded = annotation.encode();
        self.bytes += encoded.len() + 3;
        self.annotations.push(encoded);
    }

    pub(in crate::engine) fn add(&mut self, item: Item) {
        self.bytes += item.to_bytes().len() + 3;
        self.items.push(item);
    }
}

/// A conflict copy that was moved together with its file.
#[derive(Debug)]
pub(in crate::engine) struct MovedCopy {
    /// The new path of the copy.
    pub(in crate::engine) path: RelPath,
    /// The new path of the file.
    pub(in crate::engine) origin: RelPath,
    /// The row of the copy at its old path.
    pub(in crate::engine) row: Installed,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ContentHash;
    use crate::ledger::{Put, PutFlags};
    use crate::tree::Entry;

    #[test]
    fn versions_that_a_put_of_the_same_event_is_based_on_are_not_discarded() {
        let path = |text| RelPath::parse(text).expect("well-formed");
        let dot = |seq| Dot {
            device: ShortId::new([1; 8]),
            seq,
            item: 0,
        };
        let node = Node::File {
            content: ContentHash::new([2; 32]),
            size: 3,
        };
        let mut draft = Draft::default();
        draft.add(Item::Put(Put {
            path: path("moved back"),
            entry: Entry {
                node,
                mode: 0o644,
                mtime_ns: 1,
            },
            base: vec![dot(1)],
            flags: PutFlags::default(),
            moved_from: None,
        }));
        draft.discards = vec![
            (path("moved back"), vec![dot(1), dot(2)]),
            (path("deleted"), vec![dot(1)]),
        ];
        draft.finish();
        let discarded = [("moved back", dot(2)), ("deleted", dot(1))].map(|(name, dot)| Item::Discard {
            path: path(name),
            drop: vec![dot],
        });
        assert_eq!(draft.items[1..], discarded);
    }
}
