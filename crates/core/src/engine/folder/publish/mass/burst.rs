//! The deletions and rewrites in a stretch of one log. A burst reads only the ledger, never this device's folder or clock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::change::{Change, Kind, content_of};
use super::selection::select;
use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::fold::Version;
use crate::ids::{ContentHash, Dot, ShortId};
use crate::ledger::{DirMove, Item, Put, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::Node;

/// The time within which the changes of one device count together.
pub(super) const WINDOW_MS: u64 = 10 * 60 * 1_000;
/// After a pause of this length a program is taken to have finished. Until then, even a restored burst continues.
pub(super) const PAUSE_MS: u64 = 10_000;
/// Programs rewrite their own files again and again; a user's file is rarely written twice in this time.
const OWN_WORK_MS: u64 = 24 * 3_600 * 1_000;
/// Larger bursts are evaluated only when they have grown by an eighth, which keeps the total cost linear.
const EVALUATE_EACH: usize = 1_000;
/// The number of recent writes that are remembered to recognise a copy followed by a deletion.
const MAX_WRITES: usize = 1 << 15;
/// The number of events whose directory moves are cached.
const MAX_CACHED: usize = 1_024;

/// A file that the log wrote recently and has not replaced since.
#[derive(Debug)]
struct Written {
    content: ContentHash,
    hlc: Hlc,
    /// Whether the content was created in this burst, rather than moved from an older file.
    is_new: bool,
}

/// Paths with the time and number of their event, oldest first.
type Timeline = VecDeque<(Hlc, u64, RelPath)>;

/// A sliding window over a log, which stops sliding once it contains a mass change.
#[derive(Debug, Default)]
pub(in crate::engine) struct Burst {
    pub(in crate::engine) changes: BTreeMap<RelPath, Change>,
    /// The paths of the changes that form a mass change.
    pub(super) selected: BTreeSet<RelPath>,
    /// The time and event of the last selected change.
    pub(super) last_selected: Option<(Hlc, u64)>,
    /// The paths that changed since the last evaluation.
    pub(super) unevaluated: BTreeSet<RelPath>,
    change_order: Timeline,
    written: BTreeMap<RelPath, Written>,
    write_order: Timeline,
    /// The contents that the selected changes replaced.
    pub(super) lost: BTreeSet<ContentHash>,
    /// Cache of the directory moves in events of this log, and of whether each event is a restore.
    dir_moves: BTreeMap<u64, (Vec<DirMove>, bool)>,
}

impl Burst {
    /// Returns the event from which a replay rebuilds this burst.
    pub(super) fn start(&self) -> Option<u64> {
        let fronts = [self.change_order.front(), self.write_order.front()];
        fronts.into_iter().flatten().map(|(_, seq, _)| *seq).min()
    }

    /// Drops everything older than the window.
    pub(super) fn slide(&mut self, now: Hlc) {
        let is_old = |(hlc, ..): &mut (Hlc, u64, RelPath)| elapsed_ms(*hlc, now) > WINDOW_MS;
        while let Some((hlc, _, path)) = self.change_order.pop_front_if(is_old) {
            if self.changes.get(&path).is_some_and(|change| change.hlc == hlc) {
                self.changes.remove(&path);
            }
        }
        while self.write_order.front_mut().is_some_and(is_old) {
            self.forget_oldest_write();
        }
    }

    fn forget_oldest_write(&mut self) {
        if let Some((hlc, _, path)) = self.write_order.pop_front()
            && self.written.get(&path).is_some_and(|written| written.hlc == hlc)
        {
            self.written.remove(&path);
        }
    }

    /// Returns whether an event changes a selected file again after it was restored, which makes it a new operation.
    pub(super) fn is_repeated_by(&self, event: &VerifiedEvent, log: ShortId, store: Store<'_>) -> bool {
        items(event, log).any(|(dot, path, _)| {
            let change = self.changes.get(path).filter(|_| self.selected.contains(path));
            change.is_some_and(|change| {
                let base = store
                    .write_with_base(path, dot)
                    .map(|(_, base)| base)
                    .unwrap_or_default();
                base.iter()
                    .any(|version| version.node() == Some(&change.before.node))
            })
        })
    }

    /// Adds an event that has been applied to the fold.
    pub(in crate::engine) fn add(&mut self, event: &VerifiedEvent, log: ShortId, store: Store<'_>) {
        let discards = items(event, log).filter(|(.., item)| matches!(item, Item::Discard { .. }));
        let discarded: BTreeSet<&RelPath> = discards.map(|(_, path, _)| path).collect();
        let merges: BTreeSet<u32> = event.merge_notes().into_iter().map(|(put, _)| put).collect();
        let is_restore = event.restore().is_some();
        let dir_moves = event.dir_moves();
        let mut moves = Vec::new();
        let sources = sources(event, log, &dir_moves);
        let successors: BTreeSet<Dot> = sources.values().map(|(dot, _)| *dot).collect();
        // Puts come first: they look up the files that they were moved from.
        for (dot, path, item) in items(event, log) {
            let Item::Put(put) = item else { continue };
            let is_new = self.add_write(put, event);
            // A merge contains other devices' work, so it is no temporary file if it is moved over another one.
            if let Some(written) = self.written.get_mut(path).filter(|_| merges.contains(&dot.item)) {
                written.is_new = false;
            }
            moves.extend(put.moved_from.as_ref().map(|from| (from, &put.entry.node)));
            if let Some(source) = sources.get(path).filter(|_| put.base.is_empty()) {
                self.add_moved_rewrite((dot, put), *source, store);
            } else if !put.base.is_empty() && !successors.contains(&dot) {
                // Together with a Discard, a Put resolves a conflict.
                let is_lossless = is_restore || discarded.contains(path) || merges.contains(&dot.item);
                self.add_change(path, dot, is_lossless, !is_new, store);
            }
        }
        for (dot, path, item) in items(event, log) {
            let Item::Del { moved_to, .. } = item else {
                continue;
            };
            self.written.remove(path);
            if moved_to.is_none() || self.changes.contains_key(path) {
                self.add_change(path, dot, moved_to.is_some(), false, store);
            }
            if dir_moves.iter().any(|moved| path.is_within(&moved.from)) {
                moves.push((path, &Node::Dir));
            } else if let Some(change) = self.changes.get_mut(path).filter(|change| change.last == dot) {
                // A file that is overwritten and then renamed is published either in two steps or as one deletion.
                change.kind = Kind::Deletion;
                change.set_keep_both(false);
                self.unevaluated.insert(path.clone());
            }
        }
        let ended: BTreeSet<&RelPath> = sources.into_values().map(|(_, from)| from).collect();
        self.note_left(&dir_moves, &ended);
        for (from, node) in moves {
            if self
                .changes
                .get(from)
                .is_some_and(|change| change.before.node == *node)
            {
                self.changes.remove(from);
                self.unevaluated.insert(from.clone());
            }
        }
        for path in discarded {
            if let Some(change) = self.changes.get_mut(path) {
                change.lost_copy = true;
            }
        }
    }

    /// Marks the changes that belong to moved directories: the deletions in them, and the rewrites of the files in `ended`.
    fn note_left(&mut self, dir_moves: &[DirMove], ended: &BTreeSet<&RelPath>) {
        for moved in dir_moves {
            let paths: Vec<RelPath> = below(&self.changes, &moved.from)
                .map(|(path, _)| path.clone())
                .collect();
            for path in paths {
                if let Some(change) = self.changes.get_mut(&path) {
                    change.has_left |= change.kind == Kind::Deletion || ended.contains(&path);
                }
            }
        }
    }

    /// Records a written file; returns `false` if it is an older file that was moved.
    fn add_write(&mut self, put: &Put, event: &VerifiedEvent) -> bool {
        let content = content_of(&put.entry);
        // Programs replace a file by renaming a new one over it.
        let is_new = put.moved_from.as_ref().is_none_or(|from| {
            let source = self.written.get(from);
            from.parent() == put.path.parent()
                && source.is_some_and(|source| source.is_new && Some(source.content) == content)
        });
        let is_revert = self
            .changes
            .get(&put.path)
            .is_some_and(|change| change.before.node == put.entry.node);
        match content {
            _ if put.flags.metadata => {}
            Some(content) if !is_revert => {
                let hlc = event.header.hlc;
                self.written
                    .insert(put.path.clone(), Written { content, hlc, is_new });
                self.write_order
                    .push_back((hlc, event.header.seq, put.path.clone()));
                if self.write_order.len() > MAX_WRITES {
                    self.forget_oldest_write();
                }
                if self.lost.contains(&content) {
                    self.unevaluated.insert(put.path.clone());
                }
            }
            _ => drop(self.written.remove(&put.path)),
        }
        is_new
    }

    /// Records a version that replaces another. A lossless one, such as a move away, can only continue an earlier change.
    fn add_change(
        &mut self,
        path: &RelPath,
        dot: Dot,
        is_lossless: bool,
        moved_here: bool,
        store: Store<'_>,
    ) {
        let Some((version, base)) = store.write_with_base(path, dot) else {
            return;
        };
        let entries = || {
            base.iter()
                .filter_map(|version| Some((version, version.entry.as_ref()?)))
        };
        let replaced = entries().max_by_key(|(version, _)| version.order());
        let is_merge =
            entries().any(|(_, entry)| replaced.is_some_and(|(_, other)| other.node != entry.node));
        if version.entry.is_some() && (is_lossless || is_merge) {
            return;
        }
        let after = version.entry.as_ref().and_then(content_of);
        if let Some(change) = self.changes.get_mut(path).filter(|change| change.has_left) {
            change.has_left = version.entry.is_none() || version.node() != change.written.as_ref();
            if change.has_left && self.selected.contains(path) {
                return;
            }
        }
        let earlier = self.changes.get_mut(path).filter(|change| {
            let is_result =
                |version: &Version| change.led_to(version) && version.node() != Some(&change.before.node);
            !change.has_left && base.iter().any(is_result)
        });
        let continues_counted = earlier.as_ref().is_some_and(|change| !change.is_routine);
        if let Some(change) = earlier {
            let is_second_write = change.is_step(version.hlc)
                && version.entry.is_some()
                && !change.is_routine
                && !change.keep_both;
            if is_second_write || is_lossless || change.after.is_none() || self.selected.contains(path) {
                if let Some(node) = version.node() {
                    change.continue_with(node, version.hlc, moved_here);
                    self.unevaluated.extend(change.saved_again.map(|_| path.clone()));
                } else if !is_lossless {
                    change.set_keep_both(false);
                }
                (change.last, change.after) = (dot, after);
                return;
            }
        }
        let Some((before, _)) = replaced.filter(|_| !is_lossless) else {
            return;
        };
        let is_routine = version.entry.is_some()
            && !continues_counted
            && (self.is_own_work(path, before, &version, store) || store.is_revert(path, &version));
        self.begin_change(path, &version, (path, before), is_routine, moved_here);
    }

    /// Records a moved file whose content is not the one that left the old path: it was rewritten before the move was published.
    fn add_moved_rewrite(&mut self, (dot, put): (Dot, &Put), (del, from): (Dot, &RelPath), store: Store<'_>) {
        let Some((end, base)) = store.write_with_base(from, del) else {
            return;
        };
        if base.iter().any(|before| before.node() == Some(&put.entry.node)) {
            return;
        }
        if let Some(change) = self
            .changes
            .get_mut(from)
            .filter(|_| self.selected.contains(from))
            && base.iter().any(|before| change.led_to(before))
            && put.path.parent() != from.parent()
        {
            return change.continue_with(&put.entry.node, end.hlc, false);
        }
        let files = base
            .iter()
            .filter(|before| before.node().is_some_and(|node| !node.is_dir()));
        if let Some(before) = files.max_by_key(|before| before.order())
            && let Some((version, _)) = store.write_with_base(&put.path, dot)
        {
            let is_routine = self.is_own_work(from, before, &version, store);
            self.begin_change(&put.path, &version, (from, before), is_routine, false);
        }
    }

    /// Records that a version replaced the entry `before`, which was at `before_path`.
    fn begin_change(
        &mut self,
        path: &RelPath,
        version: &Version,
        (before_path, before): (&RelPath, &Version),
        is_routine: bool,
        keep_both: bool,
    ) {
        let Some(entry) = &before.entry else { return };
        let change = Change {
            kind: if version.entry.is_some() {
                Kind::Rewrite
            } else {
                Kind::Deletion
            },
            first: version.dot,
            last: version.dot,
            hlc: version.hlc,
            before: entry.clone(),
            before_path: before_path.clone(),
            before_hlc: before.hlc,
            after: version.entry.as_ref().and_then(content_of),
            written: version.node().cloned(),
            is_routine,
            keep_both,
            saved_again: None,
            lost_copy: false,
            has_left: false,
        };
        self.changes.insert(path.clone(), change);
        self.change_order
            .push_back((version.hlc, version.dot.seq, path.clone()));
        if !is_routine || !self.selected.is_empty() {
            self.unevaluated.insert(path.clone());
        }
    }

    /// Returns whether a rewrite replaces its author's recent work. Restoring a file, or moving its directory, is not such work.
    fn is_own_work(&mut self, path: &RelPath, before: &Version, version: &Version, store: Store<'_>) -> bool {
        let Dot { device, seq, .. } = before.dot;
        if device != version.dot.device
            || elapsed_ms(before.hlc, version.hlc) >= OWN_WORK_MS
            || store.is_revert(path, before)
        {
            return false;
        }
        if self.dir_moves.len() >= MAX_CACHED {
            self.dir_moves.clear();
        }
        let read = || {
            let event = store.event_of(before.dot)?;
            Some((event.dir_moves(), event.restore().is_some()))
        };
        let (moves, is_restore) = self
            .dir_moves
            .entry(seq)
            .or_insert_with(|| read().unwrap_or_default());
        !*is_restore && !moves.iter().any(|moved| path.is_below(&moved.to))
    }

    /// Returns whether an evaluation is cheap compared with the changes since the last one.
    pub(super) fn is_due(&self) -> bool {
        self.changes.len() <= EVALUATE_EACH || self.unevaluated.len() >= self.changes.len() / 8
    }

    /// Selects the mass change again; returns whether there was one before or is one now.
    pub(in crate::engine) fn evaluate(&mut self, limit: usize, store: Store<'_>) -> bool {
        let had_some = !self.selected.is_empty();
        if std::mem::take(&mut self.unevaluated).is_empty() || (self.changes.len() <= limit && !had_some) {
            return false;
        }
        let copied = self.find_copies();
        self.find_second_passes(limit);
        let writes = self.written.values().map(|written| written.hlc).collect();
        self.selected = select(&self.changes, &copied, &writes, limit, store);
        let selected = || self.selected.iter().filter_map(|path| self.changes.get(path));
        self.last_selected = selected().map(|change| (change.hlc, change.first.seq)).max();
        self.lost = selected()
            .filter_map(|change| content_of(&change.before))
            .collect();
        had_some || !self.selected.is_empty()
    }

    /// Tells later saves by a user from another pass of a program over as many files, which is undone with the first.
    fn find_second_passes(&mut self, limit: usize) {
        let saved = self.changes.values_mut();
        let mut saved: Vec<_> = saved
            .filter_map(|change| Some((change.saved_again?, change)))
            .collect();
        saved.sort_by_key(|(hlc, _)| *hlc);
        for run in saved.chunk_by_mut(|a, b| elapsed_ms(a.0, b.0) <= PAUSE_MS) {
            let is_pass = run.len() > limit;
            run.iter_mut().for_each(|(_, change)| change.keep_both = !is_pass);
        }
    }

    /// Returns the changed paths whose former content was written elsewhere, and protects those copies from being undone.
    fn find_copies(&mut self) -> BTreeSet<RelPath> {
        let mut copies = BTreeMap::<ContentHash, BTreeSet<(Hlc, &RelPath)>>::new();
        for (path, written) in &self.written {
            copies
                .entry(written.content)
                .or_default()
                .insert((written.hlc, path));
        }
        let pairs = self.changes.iter().filter_map(|(path, change)| {
            let copies = copies.get_mut(&content_of(&change.before)?)?;
            copies.last().filter(|(hlc, _)| *hlc > change.before_hlc)?;
            Some((path.clone(), copies.pop_last()?.1))
        });
        let (sources, targets): (BTreeSet<RelPath>, Vec<&RelPath>) = pairs.unzip();
        for target in targets {
            if let Some(change) = self.changes.get_mut(target) {
                change.set_keep_both(true);
            }
        }
        sources
    }
}

/// Returns the items that end the files which an event moves, with their paths, by new path. Such an item is a deletion, or the
/// Put of another file if a new directory has taken the place of a moved one.
fn sources<'e>(
    event: &'e VerifiedEvent,
    log: ShortId,
    dir_moves: &[DirMove],
) -> BTreeMap<RelPath, (Dot, &'e RelPath)> {
    let new_path = |path: &RelPath| {
        dir_moves
            .iter()
            .find_map(|moved| path.rebased(&moved.from, &moved.to))
    };
    let ends = items(event, log).filter_map(|(dot, path, item)| {
        let to = match item {
            Item::Del { moved_to, .. } => moved_to.clone()?,
            Item::Put(put) if !put.base.is_empty() && !put.entry.node.is_dir() => new_path(path)?,
            _ => return None,
        };
        Some((to, (dot, path)))
    });
    ends.collect()
}

/// Returns the items of an event that have a path.
fn items(event: &VerifiedEvent, log: ShortId) -> impl Iterator<Item = (Dot, &RelPath, &Item)> {
    let seq = event.header.seq;
    let numbered = event.body.items.iter().zip(0..);
    numbered.filter_map(move |(item, number)| {
        Some((
            Dot {
                device: log,
                seq,
                item: number,
            },
            item.path()?,
            item,
        ))
    })
}

pub(super) fn elapsed_ms(from: Hlc, to: Hlc) -> u64 {
    to.wall_ms().saturating_sub(from.wall_ms())
}
