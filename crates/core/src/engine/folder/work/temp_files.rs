//! The fetched contents in the temporary directory. A file is dropped only after it was discarded, and never while it has a user.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::context::Context;
use crate::engine::io::Output;
use crate::ids::ContentHash;

#[derive(Debug, Default)]
pub(in crate::engine) struct TempFiles {
    /// Complete files, each with the number of queued paths and restores that use it.
    users: BTreeMap<ContentHash, usize>,
    /// Durable files that may be the only copy of a published version. An install copies them, because a crash can lose a file
    /// that is being staged.
    durable: BTreeSet<ContentHash>,
    /// Partial or complete files that a later fetch may reuse.
    kept: BTreeSet<ContentHash>,
    /// Files that no path waits for, though installs in progress may read them.
    discarded: BTreeSet<ContentHash>,
}

impl TempFiles {
    pub(in crate::engine) fn has_users(&self, content: &ContentHash) -> bool {
        self.users.contains_key(content)
    }

    /// Keeps a complete file until each of these users has released it.
    pub(in crate::engine::folder) fn add_users(&mut self, content: ContentHash, count: usize) {
        *self.users.entry(content).or_default() += count;
    }

    /// Removes one user of a file; returns whether it was the last.
    pub(in crate::engine::folder) fn release(&mut self, content: &ContentHash) -> bool {
        let Some(count) = self.users.get_mut(content) else {
            return false;
        };
        *count -= 1;
        *count == 0 && self.users.remove(content).is_some()
    }

    /// Returns whether an install must leave a file in place.
    pub(in crate::engine::folder) fn must_copy(&self, content: &ContentHash) -> bool {
        self.durable.contains(content) || self.users.get(content).is_some_and(|count| *count > 1)
    }

    pub(super) fn mark_durable(&mut self, content: ContentHash) {
        self.durable.insert(content);
    }

    /// Discards the durable file of a content, if there is one: the folder now has a copy.
    pub(in crate::engine::folder) fn note_installed(&mut self, content: &ContentHash) {
        self.discarded.extend(self.durable.take(content));
    }

    /// Keeps the remains of a failed fetch or install, until the content is fetched or [`Self::discard_kept`] is called.
    pub(in crate::engine::folder) fn keep(&mut self, content: ContentHash) {
        self.kept.insert(content);
    }

    /// Like [`Self::keep`], and revokes an earlier discard.
    pub(super) fn reclaim(&mut self, content: ContentHash) {
        self.discarded.remove(&content);
        self.keep(content);
    }

    pub(in crate::engine::folder) fn note_fetched(&mut self, content: &ContentHash) {
        self.kept.remove(content);
    }

    /// Marks files for the next [`Self::drop_discarded`].
    pub(in crate::engine::folder) fn discard(&mut self, contents: impl IntoIterator<Item = ContentHash>) {
        self.discarded.extend(contents);
    }

    pub(in crate::engine::folder) fn discard_kept(&mut self) {
        self.discarded.append(&mut self.kept);
    }

    /// Discards the kept files that are not wanted any more.
    pub(in crate::engine::folder) fn discard_unwanted(&mut self, is_wanted: impl Fn(&ContentHash) -> bool) {
        (self.discarded).extend(self.kept.extract_if(.., |content| !is_wanted(content)));
    }

    /// Drops the discarded files. Those that have a user or are needed again stay, and are no longer discarded.
    pub(super) fn drop_discarded(&mut self, is_needed: impl Fn(&ContentHash) -> bool, cx: &mut Context<'_>) {
        let mut unused = std::mem::take(&mut self.discarded);
        unused.retain(|content| !self.has_users(content) && !is_needed(content));
        for content in &unused {
            self.durable.remove(content);
        }
        if !unused.is_empty() {
            cx.emit_now(Output::DropContent(unused.into_iter().collect()));
        }
    }
}
