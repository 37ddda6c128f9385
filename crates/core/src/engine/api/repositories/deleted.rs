//! Decides when a deleted git directory is restored: if another device changed a ref that the deletion did not cover. Like an
//! edit of a deleted file, the commit wins, and it needs the rest of its repository. Also finds the worktrees that another
//! device has pruned.

use std::cmp::Reverse;

use crate::engine::io::StateView;
use crate::engine::lineage::{former_versions, item, original};
use crate::file_set::Role;
use crate::file_set::git::{GitDir, MERGE_MARKS, role_of, split_worktree};
use crate::fold::Version;
use crate::ids::DeviceId;
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::tree::Entry;

/// Deletions by one device within this time of that of `HEAD` belong to the same operation.
const ONE_DELETION_MS: u64 = 60_000;
/// A restore is due while one of these is missing. They are written last, so an interrupted restore is resumed.
const WRITTEN_LAST: [&str; 2] = ["config", "HEAD"];
/// The number of versions of a file that are tried; the newest may have existed only on the device that deleted it.
const MAX_VERSIONS: usize = 16;

impl GitDir {
    /// Returns the paths to restore, in order, each with its entries from the newest back. `paths` lists every path that the
    /// directory ever had, in byte order; it is not read unless the directory was deleted.
    pub fn files_to_restore(
        &self,
        view: &dyn StateView,
        paths: impl Iterator<Item = RelPath>,
    ) -> Vec<(RelPath, Vec<Entry>)> {
        let Some(deletion) = self.deletion(view) else {
            return Vec::new();
        };
        let (mut files, mut has_new_ref) = (Vec::new(), false);
        for path in paths {
            let (Some(name), Some(state)) = (self.name_of(&path), view.path_state(&path)) else {
                continue;
            };
            let role = role_of(name.as_bytes());
            if let Some(winner) = state.winner().filter(|winner| winner.entry.is_some()) {
                has_new_ref |= matches!(role, Role::Ref | Role::RefTable | Role::StackList)
                    && !name.starts_with("refs/remotes/")
                    && original(view, &path, winner).1.dot.device != deletion.dot.device
                    && winner.node().is_some_and(|node| !node.is_dir());
                continue;
            }
            // A file that the other device removed too, such as a ref that it packed, stays removed.
            let is_part = |head: &Version| is_same_operation(head, &deletion);
            let is_transient = matches!(role, Role::Companion | Role::Derived)
                || MERGE_MARKS.iter().any(|mark| name.starts_with(mark));
            let is_deleted =
                WRITTEN_LAST.contains(&name) || (!state.heads.is_empty() && state.heads.iter().all(is_part));
            if is_deleted && !is_transient {
                files.push(path);
            }
        }
        if !has_new_ref {
            return Vec::new();
        }
        files.sort_by_key(|path| {
            WRITTEN_LAST
                .iter()
                .position(|last| self.name_of(path) == Some(*last))
        });
        files
            .into_iter()
            .map(|path| (path.clone(), entries(view, &path)))
            .collect()
    }

    /// Returns the files of each linked worktree that another device removed, like [`Self::files_to_restore`]. The last is
    /// `gitdir`, which tells where the worktree is. `paths` lists every path that `worktrees` ever had, in byte order.
    #[must_use]
    pub fn pruned_worktrees(
        &self,
        view: &dyn StateView,
        me: DeviceId,
        paths: &[RelPath],
    ) -> Vec<Vec<(RelPath, Vec<Entry>)>> {
        let is_link = |path: &&RelPath| {
            self.name_of(path)
                .is_some_and(|name| split_worktree(name).1 == "gitdir")
        };
        let pruned = paths.iter().filter(is_link).filter_map(|link| {
            let (dir, state) = (link.parent()?, view.path_state(link)?);
            let deletion = state.winner().filter(|winner| winner.entry.is_none())?;
            if deletion.dot.device == me.short() || !is_plain(view, deletion) {
                return None;
            }
            let was_pruned = |path: &&RelPath| {
                let is_transient =
                    |name: &str| matches!(role_of(name.as_bytes()), Role::Companion | Role::Derived);
                *path != link
                    && path.is_within(&dir)
                    && !self.name_of(path).is_some_and(is_transient)
                    && deletions(view, path).any(|other| is_same_operation(&other, deletion))
            };
            let files = paths.iter().filter(was_pruned).chain([link]);
            Some(files.map(|path| (path.clone(), entries(view, path))).collect())
        });
        pruned.collect()
    }

    /// Returns the deletion of `HEAD`, if the whole directory was deleted and has not been restored. A move is not a deletion.
    fn deletion(&self, view: &dyn StateView) -> Option<Version> {
        let is_missing = |name: &str| {
            let state = self.file(name).and_then(|path| view.path_state(&path));
            state.is_some_and(|state| state.winner().is_some_and(|winner| winner.entry.is_none()))
        };
        let path = self.file("HEAD")?;
        let head = deletions(view, &path).max_by_key(Version::order)?;
        if !is_plain(view, &head) || !WRITTEN_LAST.into_iter().any(is_missing) {
            return None;
        }
        // A deletion that is repeated after a concurrent rename spares `refs`, which holds the new ref.
        let was_deleted_as = |former: &RelPath| {
            let is_own = |deletion: &Version| deletion.dot.device == head.dot.device;
            let refs = former.parent().and_then(|dir| dir.join(b"refs").ok());
            deletions(view, former).any(|deletion| is_own(&deletion) && is_plain(view, &deletion))
                && refs.is_some_and(|refs| deletions(view, &refs).any(|deletion| is_own(&deletion)))
        };
        // While `refs` exists, the remaining refs may be those of a deletion in progress, unless an interrupted restore wrote it.
        let refs = self.file("refs")?;
        let was_restored = || {
            let puts = view
                .versions_of(&path)
                .into_iter()
                .filter(|put| put.entry.is_some());
            let last_put = puts.map(|put| put.order()).max();
            view.versions_of(&refs).iter().any(|version| {
                version.entry.is_none()
                    && is_same_operation(version, &head)
                    && Some(version.order()) > last_put
            })
        };
        let is_whole = deletions(view, &refs).next().is_some()
            || was_restored()
            || former_versions(view, &path).keys().any(was_deleted_as);
        is_whole.then_some(head)
    }
}

fn is_same_operation(one: &Version, other: &Version) -> bool {
    one.dot.device == other.dot.device && one.hlc.wall_ms().abs_diff(other.hlc.wall_ms()) <= ONE_DELETION_MS
}

/// Returns the heads of a path that delete it.
fn deletions(view: &dyn StateView, path: &RelPath) -> impl Iterator<Item = Version> + use<> {
    let heads = view.path_state(path).unwrap_or_default().heads;
    heads.into_iter().filter(|head| head.entry.is_none())
}

/// Returns whether a deletion is not the old end of a move.
fn is_plain(view: &dyn StateView, deletion: &Version) -> bool {
    matches!(item(view, deletion.dot), Some(Item::Del { moved_to: None, .. }))
}

fn entries(view: &dyn StateView, path: &RelPath) -> Vec<Entry> {
    let mut versions = view.versions_of(path);
    versions.retain(|version| !version.standing.fenced);
    versions.sort_by_key(|version| Reverse(version.order()));
    versions
        .into_iter()
        .filter_map(|version| version.entry)
        .take(MAX_VERSIONS)
        .collect()
}
