//! This device's side of a check for copies: which of its files need a copy elsewhere, and which it has for others.

use super::{Folder, taken_back};
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::scrub::ScrubId;
use crate::engine::io::{Cause, CopyState, FileAt};
use crate::fold::Version;
use crate::rel_path::RelPath;
use crate::tree::{Installed, Node};

impl Folder {
    /// Returns the synced file at a path and its size, unless a newer version of the group is about to replace it.
    pub(in crate::engine) fn file_to_keep(&self, path: &RelPath, store: Store<'_>) -> Option<(FileAt, u64)> {
        let have = store.installed(path)?;
        // A held mass change may never be accepted, and then this file is the one that counts.
        let is_outdated = self.work.needs(path) && !self.mass.is_waiting(path);
        let is_ignored = have.is_set_aside() || self.ignoring.is_ignored(path, None, Some(&have));
        let content = have
            .entry
            .node
            .content()
            .filter(|_| !is_outdated && !is_ignored)?;
        let path = path.clone();
        Some((FileAt { path, content }, have.entry.node.size()))
    }

    /// Returns the row of a file if, by the records, it is here and stays as it is; otherwise the reason.
    pub(in crate::engine) fn own_copy(
        &self,
        file: &FileAt,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Result<Installed, CopyState> {
        let (path, have) = (&file.path, cx.store().installed(&file.path));
        let want = have.is_none().then(|| global.want(path, cx.store())).flatten();
        let origin = want.as_ref().and_then(|want| want.copy_of.as_ref());
        let is_excluded =
            self.selection.excludes(path) || origin.is_some_and(|it| self.selection.excludes(it));
        let withdrawn = || {
            let versions = cx.view.versions_of(path);
            let mut nodes = versions.iter().filter_map(Version::node);
            let node = nodes.find(|it| it.content() == Some(file.content))?;
            taken_back::is_withdrawn(path, node, global, cx.store()).then(|| node.clone())
        };
        // The device that withdrew a file asks whether it is gone. An earlier version counts too, unless the path stays shared.
        let remains = |node: &Node| {
            (have.as_ref()).is_some_and(|have| have.entry.node == *node || !cx.store().is_live(path))
        };
        if is_excluded || self.ignoring.is_ignored(path, want.as_ref(), have.as_ref()) {
            return Err(match withdrawn() {
                Some(node) if !remains(&node) => CopyState::Missing,
                _ => CopyState::LeftOut,
            });
        }
        let is_held =
            self.state.is_suspended() || !global.replica.mode.receives() || self.mass.is_waiting(path);
        // A version that a send-only folder lacks never arrives.
        let has_version = (have.as_ref()).is_some_and(|have| have.entry.node.content() == Some(file.content));
        let never_arrives = !has_version && !global.replica.mode.receives() && withdrawn().is_none();
        if never_arrives || is_held && withdrawn().as_ref().is_some_and(remains) {
            return Err(CopyState::LeftOut);
        }
        if self.scrub.awaits_repair(path) && self.work.needs(path) {
            return Err(CopyState::Damaged);
        }
        let is_it = |have: &Installed| has_version && !have.is_set_aside();
        let stays =
            !self.work.is_busy(path) && self.cause_of(path, cx.now, global, cx.store()) == Cause::InSync;
        have.filter(|have| is_it(have) && stays).ok_or(CopyState::Missing)
    }

    /// Starts a scrub job for those of these files that are here; `None` if there are none.
    pub(in crate::engine) fn hash_own_copies(
        &mut self,
        files: &[FileAt],
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Option<ScrubId> {
        let row = |file: &FileAt| Some((file.path.clone(), self.own_copy(file, global, cx).ok()?));
        let files: Vec<_> = files.iter().filter_map(row).collect();
        (!files.is_empty()).then(|| self.scrub.hash(files))
    }
}
