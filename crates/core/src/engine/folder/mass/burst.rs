//! The contents that a stretch of one log removed from the tree. A burst reads only the ledger, never this device's folder or clock.

mod later_saves;
pub(super) mod reverts;
mod selection;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use self::later_saves::Evaluated;
use self::selection::select;
use super::Env;
use super::change::{LossKind, Replacement, content_of};
use super::excuse::{Excuse, Excuses};
use super::window::{PAUSE_MS, WINDOW_MS, elapsed_ms};
use crate::engine::context::Store;
use crate::fold::Version;
use crate::ids::{ContentHash, Dot, ShortId};
use crate::ledger::{DirMove, Item, Put, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::Node;

/// Larger bursts are evaluated only when they have grown by an eighth, which keeps the total cost linear.
const EVALUATE_EACH: usize = 1_000;
/// The number of recent writes that are remembered.
const MAX_WRITES: usize = 1 << 15;

/// A file that the log wrote recently and has not replaced since.
#[derive(Debug)]
struct Written {
    content: ContentHash,
    hlc: Hlc,
    /// Whether the device created the content at this path. A merge contains other devices' work.
    is_new: bool,
    /// The path that the file was moved from, and the deletion there. Moves after a [disguise](is_disguise) do not count.
    source: Option<(RelPath, Dot)>,
}

/// A sliding window over a log, which stops sliding once it contains a mass change.
#[derive(Debug, Default)]
pub(in crate::engine) struct Burst {
    /// Whether every change counts, as for a listing.
    pub(super) counts_all: bool,
    pub(super) changes: BTreeMap<RelPath, Replacement>,
    /// The paths of the changes that form a mass change.
    pub(super) selected: BTreeSet<RelPath>,
    /// The time and event of the last selected change.
    pub(super) last_selected: Option<(Hlc, u64)>,
    /// The paths that changed since the last evaluation.
    pub(super) unevaluated: BTreeSet<RelPath>,
    /// Set while nothing has happened since the last evaluation that could change its result.
    pub(super) evaluated: Option<Evaluated>,
    /// The paths of `changes`, with the time and number of their event, oldest first; the same for `written`.
    change_order: VecDeque<(Hlc, u64, RelPath)>,
    write_order: VecDeque<(Hlc, u64, RelPath)>,
    written: BTreeMap<RelPath, Written>,
    /// The contents that the held changes of this and of earlier bursts wrote. They are nobody's work.
    pub(super) tainted: BTreeSet<ContentHash>,
    last_event: Hlc,
    /// The directory moves of the last event that had any.
    last_moves: Vec<DirMove>,
}

impl Burst {
    pub(super) fn counting_all() -> Self {
        Self {
            counts_all: true,
            ..Self::default()
        }
    }

    /// Records the time of the next event; returns whether it follows a pause.
    pub(super) fn pauses_at(&mut self, now: Hlc) -> bool {
        elapsed_ms(std::mem::replace(&mut self.last_event, now), now) > PAUSE_MS
    }

    /// Returns the number of changes if an evaluation is outstanding, and otherwise 0.
    pub(super) fn deferred(&self) -> u32 {
        u32::try_from(self.changes.len()).unwrap_or(u32::MAX) * u32::from(!self.unevaluated.is_empty())
    }

    /// Returns the event from which a replay rebuilds this burst.
    pub(super) fn start(&self) -> Option<u64> {
        let fronts = [self.change_order.front(), self.write_order.front()];
        fronts.into_iter().flatten().map(|(_, seq, _)| *seq).min()
    }

    /// Drops everything older than the window.
    pub(super) fn slide(&mut self, now: Hlc, window_ms: u64) {
        let is_old = |(hlc, ..): &mut (Hlc, u64, RelPath)| elapsed_ms(*hlc, now) > window_ms;
        while let Some((hlc, _, path)) = self.change_order.pop_front_if(is_old) {
            if self.changes.get(&path).is_some_and(|change| change.hlc == hlc) {
                self.changes.remove(&path);
                self.evaluated = None;
            }
        }
        self.forget_writes(
            self.write_order
                .partition_point(|(hlc, ..)| elapsed_ms(*hlc, now) > window_ms),
        );
    }

    fn forget_writes(&mut self, count: usize) {
        for (hlc, _, path) in self.write_order.drain(..count) {
            if self.written.get(&path).is_some_and(|written| written.hlc == hlc) {
                self.written.remove(&path);
            }
        }
    }

    /// Returns whether the log created a file's content within the window.
    pub(super) fn has_created(&self, path: &RelPath) -> bool {
        self.written.get(path).is_some_and(|written| written.is_new)
    }

    pub(super) fn selection(&self) -> impl Iterator<Item = &Replacement> {
        self.selected.iter().filter_map(|path| self.changes.get(path))
    }

    /// Returns whether an event changes a selected file again after it was restored, which makes it a new operation.
    pub(super) fn is_repeated_by(&self, event: &VerifiedEvent, log: ShortId, store: Store<'_>) -> bool {
        let mut again = items(event, log).filter(|(_, path, _)| self.selected.contains(*path));
        again.any(|(dot, path, _)| {
            let mut base = store
                .write_with_base(path, dot)
                .into_iter()
                .flat_map(|(_, base)| base);
            base.any(|version| version.node() == self.changes.get(path).map(|change| &change.before.node))
        })
    }

    /// Returns whether an event goes on to replace, delete or move a result of the selected changes, other than as a further
    /// step of the same operation or in files that a tool can recreate.
    pub(super) fn is_followed_by(&self, event: &VerifiedEvent, log: ShortId, env: Env<'_>) -> bool {
        let mut excuses = None;
        items(event, log).any(|(dot, path, _)| {
            let change = self.changes.get(path).filter(|_| self.selected.contains(path));
            let Some(change) = change.filter(|change| !change.is_step(event.header.hlc)) else {
                return false;
            };
            env.store
                .write_with_base(path, dot)
                .is_some_and(|(version, base)| {
                    let excuses = excuses.get_or_insert_with(|| Excuses::new(event, env));
                    let result = base
                        .iter()
                        .find(|base| base.entry.is_some() && change.led_to(base));
                    result.is_some_and(|result| {
                        excuses.find(path, result, &version) != Some(Excuse::Dispensable)
                    })
                })
        })
    }

    /// Adds an event that has been applied to the fold; returns whether an evaluation is cheap enough to do now.
    pub(super) fn add(&mut self, event: &VerifiedEvent, log: ShortId, env: Env<'_>) -> bool {
        let (hlc, seq, excuses) = (event.header.hlc, event.header.seq, &mut Excuses::new(event, env));
        let discards = items(event, log).filter(|(.., item)| matches!(item, Item::Discard { .. }));
        let discarded: BTreeSet<&RelPath> = discards.map(|(_, path, _)| path).collect();
        let merges: BTreeSet<u32> = event.merge_notes().into_iter().map(|(put, _)| put).collect();
        let (is_restore, dir_moves) = (event.restore().is_some(), event.dir_moves());
        let is_in_moved_dir = |path: &RelPath| dir_moves.iter().any(|moved| path.is_within(&moved.from));
        let sources = sources(event, log, &dir_moves);
        let successors: BTreeSet<Dot> = sources.values().map(|(dot, _)| *dot).collect();
        let is_touch = |item: &Item| matches!(item, Item::Put(put) if put.flags.metadata);
        let replaced = items(event, log).filter(|(.., item)| !is_touch(item));
        let old: BTreeMap<_, _> = replaced
            .filter_map(|(_, path, _)| self.written.remove_entry(path))
            .collect();
        let puts = items(event, log).filter_map(|(dot, _, item)| match item {
            Item::Put(put) => Some((dot, put)),
            _ => None,
        });
        let puts: Vec<_> = puts.collect();
        // Programs replace a file by renaming a new one over it.
        let is_temporary = |from: &RelPath, put: &Put| {
            let is_new = |new: &Written| new.is_new && Some(new.content) == content_of(&put.entry);
            from.parent() == put.path.parent()
                && old
                    .get(from)
                    .is_some_and(|new| is_new(new) && elapsed_ms(new.hlc, hlc) <= PAUSE_MS)
        };
        for (dot, put) in puts.iter().copied() {
            let path = &put.path;
            if let Some(&(del, from)) = sources.get(path).filter(|_| put.base.is_empty()) {
                self.add_moved_rewrite((dot, put), (del, from), excuses);
            } else if !put.base.is_empty() && !successors.contains(&dot) {
                // Together with a Discard, a Put resolves a conflict.
                let is_lossless = is_restore || discarded.contains(path) || merges.contains(&dot.item);
                let moved_here = put
                    .moved_from
                    .as_ref()
                    .is_some_and(|from| !is_temporary(from, put));
                self.add_change((path, dot), (is_lossless, moved_here), old.get(path), excuses);
            } else if put.base.is_empty() && !is_restore {
                self.add_late_end((dot, put), hlc, excuses);
            }
        }
        for (dot, path, item) in items(event, log) {
            let Item::Del { moved_to, .. } = item else {
                continue;
            };
            if moved_to.is_none() || self.changes.contains_key(path) {
                self.add_change((path, dot), (moved_to.is_some(), false), old.get(path), excuses);
            }
            let change = self.changes.get_mut(path).filter(|change| change.last == dot);
            // A file that is overwritten and then renamed is published either in two steps or as one deletion.
            if let Some(change) = change.filter(|_| !is_in_moved_dir(path)) {
                change.kind = LossKind::Deletion;
                change.set_keep_both(false);
                self.unevaluated.insert(path.clone());
            } else if self
                .changes
                .get(path)
                .is_some_and(|change| change.before.node.is_dir())
            {
                self.changes.remove(path);
            }
        }
        if !dir_moves.is_empty() {
            let ended: BTreeSet<&RelPath> = sources.values().map(|(_, from)| *from).collect();
            for (path, change) in self.changes.iter_mut().filter(|(path, _)| is_in_moved_dir(path)) {
                change.has_left |= change.kind == LossKind::Deletion || ended.contains(path);
            }
            self.last_moves.clone_from(&dir_moves);
        }
        for (dot, put) in puts.iter().filter(|(_, put)| !put.flags.metadata) {
            let has_content = |path: &RelPath| {
                self.changes
                    .get(path)
                    .is_some_and(|change| change.before.node == put.entry.node)
            };
            let content = content_of(&put.entry).filter(|_| !has_content(&put.path));
            let mut source = None;
            if let Some(from) = &put.moved_from {
                // The deletion at the old path may have been published earlier.
                let cancelled = has_content(from).then(|| self.changes.remove(from)).flatten();
                self.unevaluated.extend(cancelled.as_ref().map(|_| from.clone()));
                let del = cancelled
                    .map(|change| change.first)
                    .or_else(|| Some(sources.get(&put.path)?.0));
                let first = old
                    .get(from)
                    .and_then(|old| old.source.clone())
                    .filter(|(first, _)| is_disguise(first, from))
                    .or_else(|| Some((from.clone(), del?)));
                source = first.filter(|_| !is_in_moved_dir(from) && !is_temporary(from, put));
            }
            if let Some(content) = content {
                let is_new =
                    !merges.contains(&dot.item) && put.moved_from.iter().all(|from| is_temporary(from, put));
                self.written.insert(
                    put.path.clone(),
                    Written {
                        content,
                        hlc,
                        is_new,
                        source,
                    },
                );
                self.write_order.push_back((hlc, seq, put.path.clone()));
                // It may be a copy of a lost content.
                self.unevaluated
                    .extend(self.last_selected.map(|_| put.path.clone()));
            }
        }
        self.forget_writes(self.write_order.len().saturating_sub(MAX_WRITES));
        for path in discarded {
            self.changes
                .entry(path.clone())
                .and_modify(|change| change.lost_copy = true);
        }
        self.pass_over_saves(hlc, env);
        self.changes.len() <= EVALUATE_EACH || self.has_grown()
    }

    pub(super) fn has_grown(&self) -> bool {
        self.unevaluated.len() >= self.changes.len() / 8
    }

    /// Records a version that replaces another. A lossless one, such as a move away, can only continue an earlier change.
    fn add_change(
        &mut self,
        (path, dot): (&RelPath, Dot),
        (is_lossless, moved_here): (bool, bool),
        old: Option<&Written>,
        excuses: &mut Excuses<'_>,
    ) {
        let Some((version, base)) = excuses.env.store.write_with_base(path, dot) else {
            return;
        };
        let entries = || base.iter().filter(|version| version.entry.is_some());
        let replaced = entries().max_by_key(|version| version.order());
        let is_merge = entries().any(|other| other.node() != replaced.and_then(Version::node));
        if version.entry.is_some() && (is_lossless || is_merge) {
            return;
        }
        let replaced = replaced.filter(|before| !is_lossless && !excuses.is_cancelled(before, &version));
        let source = old.and_then(|old| old.source.as_ref());
        let is_traced = replaced.zip(source).is_some_and(|(before, source)| {
            // A file belongs where it last was, unless the move there was a step of its destruction.
            let mut is_guarded = |path| excuses.find(path, before, &version) != Some(Excuse::Dispensable);
            let is_displaced = is_disguise(&source.0, path)
                || moved_here
                || self.changes.contains_key(path)
                || (!is_guarded(path) && is_guarded(&source.0));
            is_displaced && self.add_traced(source, (path, before), &version, excuses)
        });
        let is_selected = self.selected.contains(path);
        let is_revert = self.counts_all
            && !is_lossless
            && !excuses.is_rewind
            && excuses.env.store.is_revert(path, &version);
        if let Some(change) = self.changes.get_mut(path) {
            change.has_left &= version.entry.is_none() || version.node() != change.written.as_ref();
            let is_result = |base: &Version| change.led_to(base) && base.node() != Some(&change.before.node);
            let is_second_write = change.is_step(version.hlc) && version.entry.is_some() && !change.keep_both;
            if change.has_left && is_selected {
                return;
            } else if !change.has_left
                && base.iter().any(is_result)
                && (is_second_write || is_lossless || change.is_void || is_selected || is_traced)
            {
                // The file may have been scanned while it was empty or missing.
                if is_revert
                    && change.is_step(version.hlc)
                    && change.excuse != Some(Excuse::Dispensable)
                    && version.node() != Some(&change.before.node)
                {
                    change.is_revert = true;
                    self.unevaluated.insert(path.clone());
                }
                change.continue_with(&version, moved_here, is_lossless);
                return self.unevaluated.extend(change.saved_again.map(|_| path.clone()));
            }
        }
        if let Some(before) = replaced.filter(|_| !is_traced) {
            // A counted change stays counted if its result is rewritten.
            let is_counted = (self.changes.get(path))
                .is_some_and(|change| change.excuse.is_none() && change.led_to(before))
                || before
                    .node()
                    .and_then(Node::content)
                    .is_some_and(|it| self.tainted.contains(&it));
            let excuse = excuses.find(path, before, &version);
            let change = Replacement::new(&version, (path, before), excuse.filter(|_| !is_counted));
            self.insert(
                path,
                change.map(|change| Replacement {
                    keep_both: moved_here,
                    is_revert: is_revert && excuse != Some(Excuse::Dispensable),
                    was_new: old.is_some_and(|old| old.is_new),
                    ..change
                }),
            );
        }
    }

    /// Records the loss of a file that was moved first as a deletion at its former path, unless that is in use again.
    fn add_traced(
        &mut self,
        (from, del): &(RelPath, Dot),
        (path, before): (&RelPath, &Version),
        version: &Version,
        excuses: &mut Excuses<'_>,
    ) -> bool {
        if self.changes.get(from).is_some_and(|earlier| earlier.last == *del) {
            return false;
        }
        let versions = excuses.env.store.versions_of(from).into_values();
        let last = versions
            .filter(|other| other.hlc <= version.hlc)
            .max_by_key(Version::order);
        let end = last.and_then(|last| excuses.env.store.write_with_base(from, last.dot));
        let change = end
            .filter(|(end, _)| end.dot == *del && end.entry.is_none())
            .and_then(|(end, base)| {
                let original = base.iter().find(|base| base.node() == before.node())?;
                let change = Replacement::new(&end, (from, original), excuses.find(from, original, version))?;
                Some(Replacement {
                    hlc: version.hlc,
                    seq: version.dot.seq,
                    lost_at: Some(path.clone()),
                    ..change
                })
            });
        self.unevaluated.insert(path.clone());
        self.insert(from, change)
    }

    /// Records a moved file whose content is not the one that left the old path: it was rewritten before the move was published.
    fn add_moved_rewrite(
        &mut self,
        (dot, put): (Dot, &Put),
        (del, from): (Dot, &RelPath),
        excuses: &mut Excuses<'_>,
    ) -> Option<()> {
        let (_, base) = excuses.env.store.write_with_base(from, del)?;
        if base.iter().any(|before| before.node() == Some(&put.entry.node)) {
            return None;
        }
        let (version, _) = excuses.env.store.write_with_base(&put.path, dot)?;
        if let Some(change) = self.changes.get_mut(from)
            && self.selected.contains(from)
            && base.iter().any(|before| change.led_to(before))
            && put.path.parent() != from.parent()
        {
            change.continue_with(
                &Version {
                    dot: change.last,
                    ..version
                },
                false,
                false,
            );
            return None;
        }
        let files = base
            .iter()
            .filter(|before| before.node().is_some_and(|node| !node.is_dir()));
        let before = files.max_by_key(|before| before.order())?;
        let excuse = excuses.find(from, before, &version);
        self.insert(&put.path, Replacement::new(&version, (from, before), excuse))
            .then_some(())
    }

    /// Turns a deletion from a moved directory into a rewrite if the file appears at its new path without a pause. The
    /// scanner leaves a file out of a move if it changes while it is read.
    fn add_late_end(&mut self, (dot, put): (Dot, &Put), hlc: Hlc, excuses: &mut Excuses<'_>) -> Option<()> {
        if put.moved_from.is_some() || put.entry.node.is_dir() {
            return None;
        }
        let from = (self.last_moves.iter()).find_map(|moved| put.path.rebased(&moved.to, &moved.from))?;
        let deletion = self.changes.get(&from).filter(|change| {
            change.kind == LossKind::Deletion
                && change.has_left
                && elapsed_ms(change.hlc, hlc) <= PAUSE_MS
                && !self.selected.contains(&from)
        })?;
        self.add_moved_rewrite((dot, put), (deletion.last, &from), excuses)?;
        self.changes.remove(&from);
        self.unevaluated.insert(from);
        Some(())
    }

    fn insert(&mut self, path: &RelPath, change: Option<Replacement>) -> bool {
        let Some(mut change) = change else { return false };
        let earlier = self.changes.remove(path).filter(|earlier| {
            let is_result = earlier.written.as_ref() == Some(&change.before.node) && !earlier.has_left;
            is_result
                && elapsed_ms(earlier.hlc, change.hlc) <= WINDOW_MS
                && (self.counts_all || earlier.excuse.is_none())
        });
        change.earlier = earlier.map(|mut it| it.earlier.take().unwrap_or_else(|| Box::new(it)));
        self.change_order
            .push_back((change.hlc, change.seq, path.clone()));
        self.changes.insert(path.clone(), change);
        self.unevaluated.insert(path.clone());
        true
    }

    /// Selects the mass change again; returns whether there was one before or is one now.
    pub(super) fn evaluate(&mut self, env: Env<'_>) -> bool {
        let (limit, had_some) = (env.limit, !self.selected.is_empty());
        let is_small = |burst: &Self| burst.changes.len() <= limit && !had_some && !burst.has_many_reverts();
        if std::mem::take(&mut self.unevaluated).is_empty() || is_small(self) {
            return false;
        }
        // So many files that each changed in several steps were changed by a program, and its first step lost the content.
        let stepwise: Vec<_> = self
            .changes
            .values_mut()
            .filter(|it| it.earlier.is_some())
            .collect();
        let is_program = stepwise.len() > limit;
        for change in stepwise.into_iter().filter(|_| is_program) {
            if let Some(earlier) = &change.earlier {
                (change.first, change.before_hlc) = (earlier.first, earlier.before_hlc);
                (change.before, change.before_path) = (earlier.before.clone(), earlier.before_path.clone());
            }
        }
        let copied = self.find_copies();
        // Another pass of a program over as many files is undone with the first; a user's later saves are not.
        let saved = self
            .changes
            .values_mut()
            .filter_map(|change| Some((change.saved_again?, change)));
        let mut saved: Vec<_> = saved.collect();
        saved.sort_by_key(|(hlc, _)| *hlc);
        let pause_ms = if self.counts_all { WINDOW_MS } else { PAUSE_MS };
        for run in saved.chunk_by_mut(|a, b| elapsed_ms(a.0, b.0) <= pause_ms) {
            let is_pass = run.len() > limit;
            run.iter_mut().for_each(|(_, change)| change.keep_both = !is_pass);
        }
        let writes = self.written.values().map(|written| written.hlc).collect();
        let (selected, spare_rewrites) = select(self, &copied, &writes, env);
        self.selected = selected;
        match self.select_reverts(limit) {
            Some(reverts) => self.selected = reverts,
            None => self.evaluated = Some(Evaluated::new(self, spare_rewrites)),
        }
        self.last_selected = self.selection().map(|change| (change.hlc, change.seq)).max();
        let results = self.selection().filter(|_| !self.counts_all);
        let results: Vec<_> = results
            .filter_map(|change| change.written.as_ref()?.content())
            .collect();
        self.tainted.extend(results);
        had_some || !self.selected.is_empty()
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
            self.changes
                .entry(target.clone())
                .and_modify(|change| change.set_keep_both(true));
        }
        sources
    }
}

/// Returns whether a move changes a file's extension, as ransomware does and sorting files does not.
fn is_disguise(from: &RelPath, to: &RelPath) -> bool {
    let [from, to] = [from, to].map(|path| {
        let name = path.file_name();
        &name[name.iter().rposition(|byte| *byte == b'.').unwrap_or(name.len())..]
    });
    !from.eq_ignore_ascii_case(to)
}

/// Returns the items that end the files which an event moves, with their paths, by new path. Such an item is a deletion, or the
/// Put of another file if a new directory has taken the place of a moved one.
fn sources<'e>(
    event: &'e VerifiedEvent,
    log: ShortId,
    moves: &[DirMove],
) -> BTreeMap<RelPath, (Dot, &'e RelPath)> {
    let new_path = |path: &RelPath| moves.iter().find_map(|it| path.rebased(&it.from, &it.to));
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
fn items(event: &VerifiedEvent, device: ShortId) -> impl Iterator<Item = (Dot, &RelPath, &Item)> {
    let seq = event.header.seq;
    let dots = (0..).map(move |item| Dot { device, seq, item });
    let numbered = event.body.items.iter().zip(dots);
    numbered.filter_map(|(item, dot)| Some((dot, item.path()?, item)))
}
