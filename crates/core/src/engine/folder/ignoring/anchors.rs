//! Keeps anchored ignore patterns in force when their directory is renamed: after `mv site shop`, `/site/.env` also applies as
//! `/shop/.env`, for as long as the original pattern exists.
//!
//! Other devices learn of the rename from its event. The renaming device cannot wait for that, since the scanner reports
//! `shop/.env` as a new file first. It recognises the directory by its inode, which is reported before the entries.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::departures::{Departures, REAPPEARS_WITHIN, SWAPPED_WITHIN};
use super::{Ignoring, inferred};
use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, infallible};
use crate::engine::context::Context;
use crate::engine::folder::births::Births;
use crate::engine::folder::dir_inodes;
use crate::engine::io::LocalChange;
use crate::ids::ShortId;
use crate::ignore::{IgnoreRules, MovedPattern};
use crate::ledger::{DirMove, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// Setting: the patterns that followed a rename. CBOR: `[1, [[origin tstr, text tstr], …]]`.
const MOVED_PATTERNS: &str = "moved_patterns";
const FORMAT: u64 = 1;
/// Setting: [`Anchors::inodes`], encoded by [`dir_inodes`].
const ANCHOR_INODES: &str = "anchor_inodes";
/// The maximum number of moved patterns, and of renames that wait for the group's rules. The oldest give way.
const MAX_MOVED: usize = 1000;

/// The state of anchored patterns.
#[derive(Debug, Default)]
pub(in crate::engine) struct Anchors {
    pub(in crate::engine) moved: Vec<MovedPattern>,
    /// The directories that patterns name, by their last known inodes. They are stored, because a directory that is ignored,
    /// excluded or deleted by the group has no row, and can still hold ignored files and be renamed while the daemon is stopped.
    inodes: BTreeMap<u64, RelPath>,
    departed: Departures,
    /// Renames that arrived before the content of the group's rules.
    pub(super) early: VecDeque<(RelPath, RelPath)>,
}

impl Anchors {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let moved = settings.get(MOVED_PATTERNS).and_then(|bytes| decode(bytes).ok());
        Self {
            moved: moved.unwrap_or_default(),
            inodes: dir_inodes::read(settings, ANCHOR_INODES).unwrap_or_default(),
            departed: Departures::recover(settings),
            early: VecDeque::new(),
        }
    }

    pub(in crate::engine) fn save(&self, cx: &mut Context<'_>) {
        cx.pending.set_setting(
            MOVED_PATTERNS,
            (!self.moved.is_empty()).then(|| encode(&self.moved)),
        );
        dir_inodes::write(&self.inodes, ANCHOR_INODES, cx);
        self.departed.save(cx);
    }

    fn inode(&self, anchor: &RelPath) -> Option<u64> {
        let mut known = self.inodes.iter();
        known.find_map(|(ino, dir)| (dir == anchor).then_some(*ino))
    }

    fn set_inode(&mut self, anchor: &RelPath, ino: Option<u64>, cx: &mut Context<'_>) {
        if self.inode(anchor) != ino {
            self.inodes.retain(|_, dir| dir != anchor);
            self.inodes.extend(ino.map(|ino| (ino, anchor.clone())));
            dir_inodes::write(&self.inodes, ANCHOR_INODES, cx);
        }
    }

    /// Returns the rules with the moved patterns, and forgets those whose origin is gone.
    pub(super) fn extend(
        &mut self,
        rules: Arc<dyn IgnoreRules>,
        cx: &mut Context<'_>,
    ) -> Arc<dyn IgnoreRules> {
        let rules = rules.with_moved(&self.moved).unwrap_or(rules);
        let known = self.inodes.len();
        self.inodes.retain(|_, dir| rules.anchors().contains(dir));
        if self.moved != rules.moved() || self.inodes.len() != known {
            self.moved = rules.moved().to_vec();
            self.save(cx);
        }
        rules
    }
}

impl Ignoring {
    /// Makes anchored patterns follow the renames in an applied event of `log`; `recorded` are its authorized moves.
    pub(in crate::engine) fn follow_event(
        &mut self,
        event: &VerifiedEvent,
        log: ShortId,
        recorded: &[DirMove],
        cx: &mut Context<'_>,
    ) {
        for moved in recorded {
            self.follow_rename(&moved.from, &moved.to, cx);
        }
        if recorded.is_empty() {
            for (from, to) in inferred::renames(event, log, cx.store()) {
                self.follow_rename(&from, &to, cx);
            }
        }
    }

    /// Extends the patterns that are anchored in a directory to its new name.
    pub(in crate::engine::folder) fn follow_rename(
        &mut self,
        from: &RelPath,
        to: &RelPath,
        cx: &mut Context<'_>,
    ) {
        if self.lacks_group_rules() {
            if self.anchors.early.len() == MAX_MOVED {
                self.anchors.early.pop_front();
            }
            self.anchors.early.push_back((from.clone(), to.clone()));
        }
        let added = self.rules.after_rename(from, to);
        if !added.is_empty() {
            let moved = &mut self.anchors.moved;
            moved.extend(added);
            moved.drain(..moved.len().saturating_sub(MAX_MOVED));
            self.anchors.save(cx);
            self.set_rules(Arc::clone(&self.rules), cx);
        }
    }

    /// Applies the renames that waited for the group's rules.
    pub(super) fn follow_early_renames(&mut self, cx: &mut Context<'_>) {
        for (from, to) in std::mem::take(&mut self.anchors.early) {
            self.follow_rename(&from, &to, cx);
        }
    }

    /// Finds renames of the directories that patterns name among the scanner's reports, before any of these is published.
    /// Removes the reports of ignored directories, which serve only this purpose.
    pub(in crate::engine::folder) fn find_renamed_anchors(
        &mut self,
        changes: &mut Vec<LocalChange>,
        births: &Births,
        cx: &mut Context<'_>,
    ) {
        let rules = Arc::clone(&self.rules);
        let dirs = changes
            .iter()
            .filter_map(|change| Some((dir_inode(change)?, &change.path)));
        let dirs: BTreeMap<u64, &RelPath> = dirs.collect();
        // The scanner reports a directory that a wildcard matches together with its old path.
        let gone = changes.iter().filter(|change| change.after.is_none());
        let sources = rules.anchors().iter().chain(gone.map(|change| &change.path));
        for anchor in sources.filter(|_| !dirs.is_empty()) {
            let found = self.inode_of(anchor, cx).and_then(|ino| dirs.get_key_value(&ino));
            if let Some((ino, to)) = found.filter(|(_, to)| **to != anchor)
                && births.is_same(*ino, anchor, cx.store()) != Some(false)
            {
                self.follow_rename(anchor, to, cx);
            }
        }
        if rules.anchors().is_empty() {
            return;
        }
        for (from, to) in inferred::renames_of_removed(changes, cx.store()) {
            self.follow_rename(&from, &to, cx);
        }
        for change in changes.iter() {
            let from =
                dir_inode(change).and_then(|ino| self.anchors.departed.arrive(ino, change, births, cx));
            if let Some(from) = from {
                self.follow_rename(&from, &change.path, cx);
            }
        }
        for change in changes.iter() {
            if self.rules.anchors().binary_search(&change.path).is_err() {
                continue;
            }
            let (was, is) = (self.inode_of(&change.path, cx), dir_inode(change));
            if let Some(ino) = was.filter(|_| was != is) {
                let within = if is.is_some() {
                    SWAPPED_WITHIN
                } else {
                    REAPPEARS_WITHIN
                };
                self.anchors.departed.insert(ino, &change.path, within, cx);
            }
            self.anchors.set_inode(&change.path, is, cx);
        }
        let is_ignored_anchor = |change: &LocalChange| {
            dir_inode(change).is_some()
                && rules.anchors().binary_search(&change.path).is_ok()
                && rules.is_ignored(&change.path, true)
        };
        changes.retain(|change| !is_ignored_anchor(change));
    }

    /// Remembers the inode of an anchor whose row no longer has it. An install may recreate a directory before its rename is
    /// reported.
    pub(in crate::engine::folder) fn note_replaced_row(
        &mut self,
        path: &RelPath,
        old: &Installed,
        new: Option<&Installed>,
        cx: &mut Context<'_>,
    ) {
        if !old.entry.node.is_dir() || old.is_set_aside() || self.rules.anchors().binary_search(path).is_err()
        {
            return;
        }
        let (ino, now) = (old.fingerprint.ino, cx.now.boot);
        if self.anchors.inodes.get(&ino).is_some_and(|dir| dir != path) {
            // The rename is known, and the directory is tracked under its new name.
            return;
        }
        let departed = &mut self.anchors.departed;
        match new.filter(|new| !new.is_set_aside()) {
            None if !departed.contains(ino) => self.anchors.set_inode(path, Some(ino), cx),
            Some(new) if new.fingerprint.ino != ino && !departed.is_recent(ino, now) => {
                departed.insert(ino, path, REAPPEARS_WITHIN, cx);
            }
            None | Some(_) => {}
        }
    }

    fn inode_of(&self, anchor: &RelPath, cx: &Context<'_>) -> Option<u64> {
        let row = cx
            .store()
            .installed(anchor)
            .filter(|have| have.entry.node.is_dir() && !have.is_set_aside());
        row.map(|have| have.fingerprint.ino)
            .or_else(|| self.anchors.inode(anchor))
    }
}

fn dir_inode(change: &LocalChange) -> Option<u64> {
    let after = change.after.as_ref()?;
    after.entry.node.is_dir().then_some(after.fingerprint.ino)
}

fn encode(moved: &[MovedPattern]) -> Vec<u8> {
    encoding::to_vec(|e| {
        infallible(e.array(2));
        infallible(e.u64(FORMAT));
        infallible(e.array(moved.len() as u64));
        for pattern in moved {
            infallible(e.array(2));
            infallible(e.str(&pattern.origin));
            infallible(e.str(&pattern.text));
        }
    })
}

fn decode(bytes: &[u8]) -> Result<Vec<MovedPattern>, ShapeError> {
    let d = &mut Decoder::new(bytes);
    array_of(d, 2)?;
    if d.u64()? != FORMAT {
        return Err(ShapeError::new());
    }
    let patterns = (0..array_len(d)?).map(|_| {
        array_of(d, 2)?;
        Ok(MovedPattern::new(d.str()?.to_owned(), d.str()?.to_owned()))
    });
    patterns.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let moved = [MovedPattern::new("/a/x".into(), "/b/x".into())];
        let bytes = b"\x82\x01\x81\x82\x64/a/x\x64/b/x";
        assert_eq!(encode(&moved), bytes);
        assert_eq!(decode(bytes).unwrap(), moved);
    }
}
