//! Keeps anchored ignore patterns in force when their directory is renamed: after `mv site shop`, `/site/.env` also applies as
//! `/shop/.env`, for as long as the original pattern exists.
//!
//! This covers files that are created later; the existing ones are in the record of kept-back entries. Other devices learn of the
//! rename from its event. The renaming device recognises the directory by its inode, which is sighted before its entries.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::{Ignoring, inferred};
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::context::Context;
use crate::ids::ShortId;
use crate::ignore::{IgnoreRules, MovedPattern};
use crate::ledger::{DirMove, VerifiedEvent};
use crate::rel_path::RelPath;

/// Setting: the patterns that followed a rename. CBOR: `[1, [[origin tstr, text tstr], …]]`.
const MOVED_PATTERNS: &str = "moved_patterns";

/// The maximum number of moved patterns, and of renames that wait for the group's rules. The oldest give way.
const MAX_MOVED: usize = 1000;

/// The state of anchored patterns.
#[derive(Debug, Default)]
pub(in crate::engine) struct Anchors {
    pub(in crate::engine) moved: Vec<MovedPattern>,
    /// Renames that arrived before the content of the group's rules.
    pub(super) early: VecDeque<(RelPath, RelPath)>,
}

type Stored = (Format<1>, Vec<MovedPattern>);

codec::fields! { MovedPattern { origin: String, text: String } }

impl Anchors {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let moved = settings.get(MOVED_PATTERNS).and_then(|bytes| decode(bytes).ok());
        Self {
            moved: moved.unwrap_or_default(),
            early: VecDeque::new(),
        }
    }

    pub(super) fn save(&self, cx: &mut Context<'_>) {
        cx.pending.set_setting(
            MOVED_PATTERNS,
            (!self.moved.is_empty()).then(|| encode(&self.moved)),
        );
    }

    /// Returns the rules with the moved patterns, and forgets those whose origin is gone.
    pub(super) fn extend(
        &mut self,
        rules: Arc<dyn IgnoreRules>,
        cx: &mut Context<'_>,
    ) -> Arc<dyn IgnoreRules> {
        let rules = rules.with_moved(&self.moved).unwrap_or(rules);
        if self.moved != rules.moved() {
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
        self.copy_paths(from, to, cx.store());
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

    pub(in crate::engine) fn moved_patterns(&self) -> &[MovedPattern] {
        &self.anchors.moved
    }

    /// Stops applying the moved patterns with these texts.
    pub(in crate::engine) fn drop_moved_patterns(&mut self, texts: &[String], cx: &mut Context<'_>) {
        self.anchors
            .moved
            .retain(|pattern| !texts.contains(&pattern.text));
        self.anchors.save(cx);
        self.set_rules(self.rules(), cx);
    }
}

fn encode(moved: &[MovedPattern]) -> Vec<u8> {
    codec::encode::<Stored>(&(Format, moved.to_vec()))
}

fn decode(bytes: &[u8]) -> Result<Vec<MovedPattern>, ShapeError> {
    Ok(codec::decode::<Stored>(bytes)?.1)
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
