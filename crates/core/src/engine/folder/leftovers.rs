//! Leftovers: files that a comparison found in the folder although the group has deleted them.
//!
//! **A leftover is neither removed nor published until a user answers.** The folder may be an old copy, or its user may have brought
//! the files; nothing on the disk tells which.
//!
//! Its installed row names no version, and its need is stored, so a restart finds it again.

use std::collections::BTreeSet;

use super::Folder;
use super::purges::Purges;
use super::run_state::Phase;
use super::work::Work;
use crate::engine::context::path_map::any_below;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::CommandError;
use crate::engine::io::NextStep;
use crate::file_set::git::GitDir;
use crate::fold::names::origin_by_name;
use crate::ids::Dot;
use crate::rel_path::RelPath;
use crate::tree::{Installed, Node};

/// Why a leftover, or a file that would replace its directory, is not in sync.
pub const LEFTOVER: &str = "deleted in the group, but found here; keep or discard it";

#[derive(Debug, Default)]
pub(in crate::engine) struct Leftovers {
    pub(in crate::engine) files: BTreeSet<RelPath>,
    /// The deleted directories. They share the fate of the files, and are removed unasked if there are none.
    dirs: BTreeSet<RelPath>,
}

/// Returns the versions that have deleted the entry at a path, and whether each has moved it.
fn ends(path: &RelPath, store: Store<'_>) -> impl Iterator<Item = (Dot, bool)> {
    let heads = store.path_state(path).unwrap_or_default().heads_with(None);
    heads
        .into_iter()
        .map(move |dot| (dot, store.moved_to(dot).is_some()))
}

/// Returns the path of which a file was a conflict copy, judged by its name and content.
pub(super) fn origin_of_old_copy(path: &RelPath, node: &Node, store: Store<'_>) -> Option<RelPath> {
    origin_by_name(path).filter(|origin| node.size() > 0 && !store.versions_with(origin, node).is_empty())
}

/// Returns whether the group has deleted this entry, rather than moved it. What git has deleted from a repository that still exists
/// does not count.
pub(super) fn was_deleted(path: &RelPath, node: &Node, store: Store<'_>) -> bool {
    let is_deleted = match origin_of_old_copy(path, node, store) {
        Some(origin) => ends(&origin, store).all(|(_, is_moved)| !is_moved),
        None => {
            ends(path, store).any(|(_, is_moved)| !is_moved) && !store.versions_with(path, node).is_empty()
        }
    };
    let head = GitDir::containing(path, |it| store.is_live(it)).and_then(|dir| dir.file("HEAD"));
    is_deleted && !path.is_own() && head.is_none_or(|head| !store.is_live(&head))
}

impl Leftovers {
    /// Records whether a path is a leftover; `doomed` is its row if the group has nothing there.
    pub(super) fn note(
        &mut self,
        path: &RelPath,
        doomed: Option<&Installed>,
        work: &mut Work,
        store: Store<'_>,
    ) {
        let found = doomed.filter(|row| row.dots.is_empty() && was_deleted(path, &row.entry.node, store));
        let was_file = self.files.remove(path);
        self.dirs.remove(path);
        match found {
            Some(row) if row.entry.node.is_dir() => drop(self.dirs.insert(path.clone())),
            Some(_) => drop(self.files.insert(path.clone())),
            None => {}
        }
        if was_file && !self.files.contains(path) {
            let dirs = self.dirs.iter().filter(|_| self.files.is_empty()).cloned();
            let waiting = path.ancestors().chain(dirs).chain([path.clone()]);
            waiting.for_each(|path| work.set_lingering(&path, false));
        }
    }

    pub(super) fn contains(&self, path: &RelPath) -> bool {
        self.files.contains(path) || (!self.files.is_empty() && self.dirs.contains(path))
    }

    pub(super) fn is_any_below(&self, dir: &RelPath) -> bool {
        any_below(&self.files, dir)
    }
}

/// Carries out a user's answer.
pub(in crate::engine) struct Answer<'a> {
    pub(in crate::engine) folder: &'a mut Folder,
    pub(in crate::engine) global: &'a GlobalState,
}

impl Answer<'_> {
    /// Returns the entries that the answer applies to. Keeping omits what was purged or withdrawn, or may not be written.
    pub(in crate::engine) fn paths(
        &self,
        keep: bool,
        purges: &Purges,
        store: Store<'_>,
    ) -> Result<BTreeSet<RelPath>, CommandError> {
        let (folder, Leftovers { files, dirs }) = (&*self.folder, &self.folder.leftovers);
        if files.is_empty() {
            return Err(CommandError::Invalid("No leftovers await an answer"));
        } else if folder.state.phase != Phase::Running || folder.state.is_suspended() {
            return Err(CommandError::Blocked(
                "Cannot decide while sync is paused or starting",
                NextStep::Status,
            ));
        } else if !keep {
            return Ok(files | dirs);
        }
        let purged = purges.contents(store);
        let may_return = |path: &&RelPath| {
            let is_private = store.installed(path).is_none_or(|row| {
                let node = &row.entry.node;
                node.content().is_some_and(|it| purged.contains(&it))
                    || store.withdrawal_of(path, node).is_some()
            });
            let is_changed = folder.unpublished.is_waiting(path) || folder.renames.covers(path);
            !is_private && !is_changed && self.global.replica.may_write(path)
        };
        let mut paths: BTreeSet<RelPath> = files.iter().filter(may_return).cloned().collect();
        // The name of a directory may be as private as its files.
        let is_needed = |dir: &&RelPath| any_below(&paths, dir) || !any_below(files, dir);
        let dirs: Vec<_> = dirs
            .iter()
            .filter(is_needed)
            .filter(may_return)
            .cloned()
            .collect();
        paths.extend(dirs);
        Ok(paths)
    }

    /// Returns the next event that publishes leftovers again.
    pub(in crate::engine) fn draft(&mut self, paths: &mut BTreeSet<RelPath>, cx: &mut Context<'_>) -> Draft {
        let mut draft = Draft {
            seq: self.global.replica.own_log().size(),
            ..Draft::default()
        };
        while !draft.is_full()
            && let Some(path) = paths.pop_first()
        {
            if let Some(have) = cx.store().installed(&path) {
                let base = ends(&path, cx.store()).map(|(dot, _)| dot).collect();
                let row = (self.global).put_again(&path, have, Some(base), &mut draft, cx.store());
                self.folder.record_installed(&path, Some(row), cx);
            }
        }
        draft
    }

    /// Records a leftover as the old version that it is, so that it is removed like any deleted file.
    pub(in crate::engine) fn discard(&mut self, path: &RelPath, cx: &mut Context<'_>) {
        let row = cx.store().installed(path).map(|row| {
            let copy_of = origin_of_old_copy(path, &row.entry.node, cx.store());
            let dots = (cx.store()).versions_with(copy_of.as_ref().unwrap_or(path), &row.entry.node);
            Installed { dots, copy_of, ..row }
        });
        self.folder.work.set_lingering(path, false);
        self.folder.replace_row(path, row, self.global, cx);
    }
}
