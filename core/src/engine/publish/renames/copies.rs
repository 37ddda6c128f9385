//! Keeps the conflict copies in a renamed directory conflict copies.
//!
//! An event has one version of a path, so the losing versions follow in events of their own, which are stored in the same batch.
//! They are imports, which cannot win.

use super::Renames;
use crate::engine::publish::Draft;
use crate::engine::{Context, Folder, Observed, Parts, Replica, Store};
use crate::ids::Dot;
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// A conflict copy that was moved together with its file.
#[derive(Debug)]
pub(in crate::engine::publish) struct MovedCopy {
    /// The new path of the copy.
    path: RelPath,
    /// The new path of the file.
    origin: RelPath,
    /// The row of the copy at its old path.
    row: Installed,
}

impl Renames {
    /// Leaves a new file to [`Parts::publish_moved_copies`] if it is an unchanged conflict copy; returns whether it is.
    pub(in crate::engine::publish) fn defer_copy(
        &mut self,
        path: &RelPath,
        after: &Observed,
        draft: &mut Draft,
    ) -> bool {
        let copy = self.copies.remove(path);
        let Some(mut copy) = copy.filter(|copy| copy.row.entry.node == after.entry.node) else {
            return false;
        };
        (copy.row.entry, copy.row.fingerprint) = (after.entry.clone(), after.fingerprint);
        draft.moved_copies.push(copy);
        true
    }
}

impl Replica {
    /// Returns the name of a version's author. That of a carried version is in its byline.
    pub(in crate::engine::publish) fn author_name(&self, dot: Dot, store: Store<'_>) -> Option<String> {
        let event = store.event(dot.device, dot.seq)?.event.read_stored().ok()?;
        let byline = event.body.items.into_iter().find_map(|item| match item {
            Item::Byline(byline) => Some(byline.name),
            _ => None,
        });
        byline.or_else(|| Some(self.group.as_ref()?.name_of(&event.header.author).to_owned()))
    }
}

impl Folder {
    /// Notes the conflict copies among the old paths of a renamed directory.
    pub(super) fn note_moved_copies(
        &mut self,
        old_paths: &[RelPath],
        from: &RelPath,
        to: &RelPath,
        store: Store<'_>,
    ) {
        let moved = |old: &RelPath| {
            let row = store.installed(old)?;
            let (origin, path) = (row.copy_of.as_ref()?.rebased(from, to)?, old.rebased(from, to)?);
            let is_synced = !self.is_ignored(&origin, None, None) && !self.selection.excludes(&origin);
            (is_synced && self.local.seen_at(&origin).is_some())
                .then(|| (path.clone(), MovedCopy { path, origin, row }))
        };
        let copies: Vec<_> = old_paths.iter().filter_map(moved).collect();
        self.local.renames.copies.extend(copies);
    }
}

impl Parts {
    /// Publishes moved conflict copies as versions of their files. An install then gives each copy its new name.
    pub(in crate::engine::publish) fn publish_moved_copies(
        &mut self,
        copies: Vec<MovedCopy>,
        cx: &mut Context<'_>,
    ) {
        let author = |copy: &MovedCopy| {
            self.merge
                .replica
                .author_name(*copy.row.dots.first()?, cx.store())
        };
        let mut rest: Vec<_> = copies.into_iter().map(|copy| (author(&copy), copy)).collect();
        while let Some((author, _)) = rest.first() {
            let log = self.merge.replica.own_log();
            let mut draft = Draft {
                seq: log.size(),
                author: author.clone(),
                ..Draft::default()
            };
            let mut paths = Vec::new();
            for (author, mut copy) in std::mem::take(&mut rest) {
                if author != draft.author || draft.is_full() || !draft.written.insert(copy.origin.clone()) {
                    rest.push((author, copy));
                    continue;
                }
                copy.row.dots = vec![draft.next_dot(log.name)];
                draft.add(Item::Put(Put {
                    moved_from: copy.row.copy_of.replace(copy.origin.clone()),
                    path: copy.origin,
                    entry: copy.row.entry.clone(),
                    base: Vec::new(),
                    flags: PutFlags {
                        import: true,
                        metadata: false,
                    },
                }));
                self.folder.record_installed(&copy.path, Some(copy.row), cx);
                paths.push(copy.path);
            }
            self.publish_draft(draft, cx);
            for path in paths {
                self.folder.update_need(&path, &self.merge, cx);
            }
        }
    }
}
