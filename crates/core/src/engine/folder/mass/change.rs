//! One deletion or rewrite, and its inverse.

use std::collections::{BTreeMap, BTreeSet};

use super::excuse::Excuse;
use super::window::elapsed_ms;
use crate::engine::context::Store;
use crate::engine::io::{RestoreFailure, RestoreOutcome, RestoreReport};
use crate::fold::{PathState, Version};
use crate::ids::{ContentHash, Dot};
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::{Entry, Node};

/// Two writes of a file within this time are steps of one operation.
const STEP_MS: u64 = 1_000;
/// The same if the first write left the file empty: a scan fell between the truncation and the write.
const FILL_MS: u64 = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::engine) enum LossKind {
    Deletion,
    Rewrite,
}

/// A version that replaced an existing entry, and the versions with which its author continued it.
#[derive(Debug, Clone)]
pub(in crate::engine) struct Replacement {
    pub(super) kind: LossKind,
    pub(super) first: Dot,
    pub(super) last: Dot,
    /// The time and event at which the content was lost.
    pub(super) hlc: Hlc,
    pub(super) seq: u64,
    /// The path at which it was lost, if `first` only moved it there.
    pub(super) lost_at: Option<RelPath>,
    /// The replaced entry.
    pub(super) before: Entry,
    /// The path of the replaced entry; the change itself may follow a rename.
    pub(super) before_path: RelPath,
    /// The time at which the replaced entry was written.
    pub(super) before_hlc: Hlc,
    /// Whether the same burst had created the replaced entry.
    pub(super) was_new: bool,
    /// Whether `last` has no content.
    pub(super) is_void: bool,
    /// The last entry that the change wrote, even if it was moved away since.
    pub(super) written: Option<Node>,
    pub(super) excuse: Option<Excuse>,
    /// Whether the file returned to an earlier content, and lost one that is not dispensable. Set only for listings.
    pub(super) is_revert: bool,
    /// Whether `last` may be a user's work: a later save, or a file that was moved here.
    pub(super) keep_both: bool,
    /// The time of the last later save, if nothing else made it `keep_both`.
    pub(super) saved_again: Option<Hlc>,
    /// Whether a conflict copy of the path was deleted as well.
    pub(super) lost_copy: bool,
    /// Whether its author has moved its directory away since. Later files at the path are unrelated to it.
    pub(super) has_left: bool,
    /// The first of the changes shortly before whose result this one replaced.
    pub(super) earlier: Option<Box<Self>>,
}

/// The present effect of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// The change still determines its path.
    Current,
    /// The replaced content was written again.
    Reverted,
    /// Other work on the path takes precedence.
    Superseded,
}

impl Replacement {
    /// Returns the change by which a version replaced the entry `before`, which was at `path`.
    pub(super) fn new(
        version: &Version,
        (path, before): (&RelPath, &Version),
        excuse: Option<Excuse>,
    ) -> Option<Self> {
        Some(Self {
            kind: version.node().map_or(LossKind::Deletion, |_| LossKind::Rewrite),
            first: version.dot,
            last: version.dot,
            hlc: version.hlc,
            seq: version.dot.seq,
            lost_at: None,
            before: before.entry.clone()?,
            before_path: path.clone(),
            before_hlc: before.hlc,
            was_new: false,
            is_void: version.entry.as_ref().and_then(content_of).is_none(),
            written: version.node().cloned(),
            excuse,
            is_revert: false,
            keep_both: false,
            saved_again: None,
            lost_copy: false,
            has_left: false,
            earlier: None,
        })
    }

    /// Records that the author replaced, deleted or moved away the result of this change.
    pub(super) fn continue_with(&mut self, version: &Version, moved_here: bool, moved_away: bool) {
        if let Some(node) = version.node() {
            let is_later = !self.is_step(version.hlc);
            let was_moved = moved_here || (self.keep_both && self.saved_again.is_none());
            self.saved_again = (is_later && !was_moved).then_some(version.hlc);
            self.keep_both |= moved_here || is_later;
            self.written = Some(node.clone());
        } else if !moved_away {
            self.set_keep_both(false);
        }
        (self.last, self.is_void) = (version.dot, version.entry.as_ref().and_then(content_of).is_none());
    }

    /// Returns to the first result of this change if the file has it again, because later changes were undone.
    pub(super) fn rewind(&mut self, path: &RelPath, store: Store<'_>) {
        let first = store.version(path, self.first).and_then(|first| first.entry);
        let heads = first
            .zip(store.path_state(path))
            .map(|(first, state)| state.heads_with(Some(&first.node)));
        if let Some(head) = heads
            .and_then(|mut heads| heads.pop())
            .filter(|head| *head != self.last)
        {
            (self.last, self.keep_both) = (head, false);
        }
    }

    /// Combines this change with an earlier one whose result it replaced, unless that may be a user's work.
    pub(super) fn after_earlier(self, earlier: &Self) -> Self {
        if earlier.keep_both {
            return self;
        }
        Self {
            last: self.last,
            written: self.written,
            keep_both: self.keep_both,
            ..earlier.clone()
        }
    }

    /// Sets whether the result may be a user's work, regardless of later saves.
    pub(super) const fn set_keep_both(&mut self, keep_both: bool) {
        (self.keep_both, self.saved_again) = (keep_both, None);
    }

    /// Returns whether a write at this time is a step of the same operation.
    pub(super) fn is_step(&self, hlc: Hlc) -> bool {
        let is_truncated = matches!(self.written, Some(Node::File { size: 0, .. }));
        elapsed_ms(self.hlc, hlc) <= if is_truncated { FILL_MS } else { STEP_MS }
    }

    /// Returns whether a version is the result of this change, perhaps with another mode or time.
    pub(super) fn led_to(&self, version: &Version) -> bool {
        version.dot == self.last || version.origins.iter().any(|origin| origin.dot == self.last)
    }

    /// Returns the change's effect. `is_mass` tells whether another version of the path is itself part of a mass change.
    pub(super) fn effect(&self, path: &RelPath, is_mass: impl Fn(Dot) -> bool, store: Store<'_>) -> Effect {
        let state = store.path_state(path).unwrap_or_default();
        let is_before = |version: &Version| version.node() == Some(&self.before.node);
        if state.heads.iter().any(is_before) {
            return Effect::Reverted;
        }
        // A deletion has no version at its directory's new path.
        if self.kind == LossKind::Deletion && self.has_left && *path != self.before_path {
            let mut versions = store.versions_of(path).into_values();
            let was_restored = versions.any(|version| version.hlc >= self.hlc && is_before(&version));
            return if was_restored {
                Effect::Reverted
            } else {
                Effect::Current
            };
        }
        let is_head = state.heads.iter().any(|head| self.led_to(head));
        if is_head && state.heads.len() == 1 && !self.keep_both {
            return Effect::Current;
        }
        let versions = store.versions_of(path);
        let writes = || {
            versions
                .values()
                .filter(|version| version.origins.is_empty() && !version.standing.fenced)
        };
        if writes().any(|version| version.hlc > self.hlc && is_before(version)) {
            return Effect::Reverted;
        }
        // A concurrent deletion or move does not remove a rewritten file.
        let is_rewritten = state
            .heads
            .iter()
            .any(|head| self.led_to(head) && head.entry.is_some());
        let is_rival = |version: &Version| {
            (version.entry.is_some() || !is_rewritten)
                && self.is_rival(version, &versions)
                && !is_mass(version.dot)
        };
        if is_head && (!writes().any(is_rival) || self.beaten_edit(&state, &is_mass).is_some()) {
            Effect::Current
        } else {
            Effect::Superseded
        }
    }

    /// Returns another device's edit that has lost a conflict against this rewrite. An undo makes that edit the file.
    pub(super) fn beaten_edit(&self, state: &PathState, is_mass: impl Fn(Dot) -> bool) -> Option<Entry> {
        let winner = state.winner().filter(|winner| self.led_to(winner))?;
        let is_edit = |head: &&Version| {
            head.dot.device != self.first.device
                && !head.base.is_empty()
                && head
                    .node()
                    .is_some_and(|node| !node.is_dir() && Some(node) != winner.node())
                && !is_mass(head.dot)
        };
        let edits = state.heads.iter().filter(|_| !self.keep_both).filter(is_edit);
        edits.max_by_key(|edit| edit.order())?.entry.clone()
    }

    /// Returns whether another device has edited the entry that this change replaced.
    pub(super) fn has_rival_edit(&self, path: &RelPath, store: Store<'_>) -> bool {
        let versions = store.versions_of(path);
        versions.values().any(|version| {
            let is_edit = version.node().is_some_and(|node| *node != self.before.node);
            is_edit && !version.standing.fenced && self.is_rival(version, &versions)
        })
    }

    /// Returns whether another device's version replaces the same entry as this change.
    fn is_rival(&self, version: &Version, versions: &BTreeMap<Dot, Version>) -> bool {
        let mut base = version.base.iter().filter_map(|dot| versions.get(dot));
        version.dot.device != self.first.device
            && version.hlc > self.before_hlc
            && base.any(|base| base.node() == Some(&self.before.node))
    }

    /// Returns whether the replaced entry is still authorized. The removal of its author may have undone it since.
    pub(super) fn is_before_valid(&self, store: Store<'_>) -> bool {
        let versions = store.versions_of(&self.before_path);
        versions
            .values()
            .any(|version| version.node() == Some(&self.before.node))
    }

    /// Returns the path to which the replaced content was moved.
    pub(super) fn moved_to(&self, path: &RelPath, store: Store<'_>) -> Option<RelPath> {
        let deletions = store.path_state(path)?.heads_with(None);
        deletions.into_iter().find_map(|dot| match store.item_at(dot)? {
            Item::Del { moved_to, .. } => {
                moved_to.filter(|to| !store.versions_with(to, &self.before.node).is_empty())
            }
            _ => None,
        })
    }

    pub(super) fn report_restored(&self, path: &RelPath, report: &mut RestoreReport) {
        let outcome = match self.kind {
            _ if self.keep_both => RestoreOutcome::KeptBoth,
            LossKind::Deletion => RestoreOutcome::Undeleted,
            LossKind::Rewrite => RestoreOutcome::Reverted,
        };
        let copy = self
            .lost_copy
            .then_some(RestoreOutcome::Failed(RestoreFailure::ConflictCopy));
        report.extend([outcome].into_iter().chain(copy).map(|it| (path.clone(), it)));
    }

    /// Returns the item that undoes a change whose effect is [`Effect::Current`].
    ///
    /// A file that replaces nothing is written like a joiner's file, which loses every conflict. An edit made on an offline
    /// device therefore keeps the path.
    pub(super) fn inverse(&self, path: &RelPath, store: Store<'_>) -> Put {
        let is_plain_deletion = self.kind == LossKind::Deletion && self.first == self.last;
        let import = self.keep_both || (is_plain_deletion && !self.before.node.is_dir());
        let state = store.path_state(path).unwrap_or_default();
        let replaced = state.heads.iter().filter(|head| !import && self.led_to(head));
        Put {
            path: path.clone(),
            entry: self.before.clone(),
            base: replaced.map(|head| head.dot).collect(),
            flags: PutFlags {
                import,
                metadata: false,
            },
            moved_from: None,
        }
    }

    /// Like [`Self::inverse`], but with the newest earlier version if the replaced content is gone; `None` if all are.
    pub(super) fn available_inverse(
        &self,
        path: &RelPath,
        gone: &BTreeSet<ContentHash>,
        store: Store<'_>,
    ) -> Option<Put> {
        let is_gone = |entry: &Entry| content_of(entry).is_some_and(|content| gone.contains(&content));
        let mut put = self.inverse(path, store);
        if is_gone(&self.before) {
            // An empty version is usually the file before its first write.
            let is_file =
                |entry: &Entry| entry.node.content().is_some() && entry.node.size() > 0 && !is_gone(entry);
            let versions = store.versions_of(&self.before_path).into_values();
            let earlier = versions
                .filter(|it| it.hlc < self.before_hlc && !it.standing.fenced && it.entry.iter().any(is_file));
            // Newer work stays the file, and so needs no substitute.
            put.entry = earlier
                .max_by_key(Version::order)
                .filter(|_| !self.keep_both)?
                .entry?;
            // It must replace the change: any content but the replaced one would leave that pending.
            let heads = &store.path_state(path).unwrap_or_default().heads;
            put.base = heads
                .iter()
                .filter(|head| self.led_to(head))
                .map(|head| head.dot)
                .collect();
            put.flags.import = false;
        }
        Some(put)
    }
}

/// Returns the content of a file that is not empty.
pub(super) fn content_of(entry: &Entry) -> Option<ContentHash> {
    entry.node.content().filter(|_| entry.node.size() > 0)
}
