//! Decides when a deleted git directory is restored: if another device changed a ref that the deletion did not cover. Like an
//! edit of a deleted file, the commit wins, and it needs the rest of its repository. Also finds the worktrees that another
//! device has pruned.

use std::cmp::Reverse;

use super::knew;
use crate::engine::io::StateView;
use crate::engine::lineage::{former_versions, item, original};
use crate::file_set::Role;
use crate::file_set::git::{GitDir, MERGE_MARKS, role_of, split_worktree};
use crate::fold::Version;
use crate::ids::DeviceId;
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::Entry;

/// Deletions by one device within this time of that of `HEAD` belong to the same operation.
const ONE_DELETION_MS: u64 = 60_000;
/// A restore is due while one of these is missing. They are written last, so an interrupted restore is resumed.
const WRITTEN_LAST: [&str; 2] = ["config", "HEAD"];
/// Entries that `git init` creates and no git command removes.
const PERMANENT: [&str; 3] = ["config", "objects/info", "objects/pack"];
/// The number of versions of a file that are tried; the newest may have existed only on the device that deleted it.
const MAX_VERSIONS: usize = 16;

/// The deletion of a git directory.
struct Deletion {
    /// The version that deleted `HEAD`.
    head: Version,
    /// Whether `refs` was deleted too, so that no remaining ref is about to be. That is unknown if an earlier deletion has
    /// already removed `refs` from the ledger, and only the files in it have kept it on disk.
    is_finished: bool,
}

impl GitDir {
    /// Returns whether the git directory has just lost an entry that git never removes. A deletion can arrive in several events,
    /// and objects that were restored between them would outlast it.
    #[must_use]
    pub fn may_be_half_deleted(&self, view: &dyn StateView, wall_ms: u64) -> bool {
        let paths = PERMANENT.into_iter().filter_map(|name| self.file(name));
        let mut winners = paths.filter_map(|path| view.path_state(&path)?.winner().cloned());
        winners.any(|it| it.entry.is_none() && it.hlc.wall_ms().abs_diff(wall_ms) <= ONE_DELETION_MS)
    }

    /// Returns the paths to restore, in order, each with its entries from the newest back. `paths` lists every path that the
    /// directory ever had, in byte order; it is not read unless the directory was deleted.
    pub fn files_to_restore(
        &self,
        view: &dyn StateView,
        paths: impl Iterator<Item = RelPath>,
    ) -> Vec<(RelPath, Vec<Entry>)> {
        let Some(Deletion {
            head: deletion,
            is_finished,
        }) = self.deletion(view)
        else {
            return Vec::new();
        };
        let (mut files, mut has_new_ref) = (Vec::new(), false);
        for path in paths {
            let (Some(name), Some(state)) = (self.escaped_name_of(&path), view.path_state(&path)) else {
                continue;
            };
            let role = role_of(name.as_bytes());
            let is_others_ref = |version: &Version| {
                matches!(role, Role::Ref | Role::RefTable | Role::StackList)
                    && !name.starts_with("refs/remotes/")
                    && original(view, &path, version).1.dot.device != deletion.dot.device
                    && version.node().is_some_and(|node| !node.is_dir())
            };
            // A commit that lost to the deleter's lock is only a conflict copy, which the repair rescues afterwards.
            has_new_ref |= state
                .fenced
                .iter()
                .any(|it| is_others_ref(it) && !knew(view, &deletion, it));
            if let Some(winner) = state.winner().filter(|winner| winner.entry.is_some()) {
                has_new_ref |= is_others_ref(winner) && (is_finished || !knew(view, &deletion, winner));
                continue;
            }
            // A file that the other device removed too, such as a ref that it packed, stays removed.
            let is_part = |head: &Version| is_same_operation(head, &deletion);
            let is_transient = matches!(role, Role::Companion | Role::Derived)
                || MERGE_MARKS.iter().any(|mark| name.starts_with(mark));
            let is_deleted = WRITTEN_LAST.contains(&name.as_str())
                || (!state.heads.is_empty() && state.heads.iter().all(is_part));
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

    /// Returns the deletion of the whole directory, unless it has been restored since. A move is not a deletion.
    fn deletion(&self, view: &dyn StateView) -> Option<Deletion> {
        let written_last = || WRITTEN_LAST.into_iter().filter_map(|name| self.file(name));
        let winners = written_last().filter_map(|path| view.path_state(&path)?.winner().cloned());
        let missing_since = winners.filter(|it| it.entry.is_none()).map(|it| it.hlc).max()?;
        // A deletion that lost against a concurrent write remains a head after the restore.
        let restores = written_last().flat_map(|path| recreations(view, &path));
        let restored = restores.filter(|hlc| *hlc < missing_since).max();
        let is_current = |deletion: &Version| Some(deletion.hlc) > restored;

        let path = self.file("HEAD")?;
        let head = deletions(view, &path).max_by_key(Version::order);
        let head = head.filter(|head| is_current(head) && is_plain(view, head))?;
        let refs = self.deletions_of_refs(view, (&path, &head))?;
        let is_finished = is_current(refs.iter().max_by_key(|it| it.hlc)?);
        Some(Deletion { head, is_finished })
    }

    /// Returns the deletions of `refs` that may belong to that of `HEAD`. Without one, the deletion may be in progress.
    fn deletions_of_refs(
        &self,
        view: &dyn StateView,
        (path, head): (&RelPath, &Version),
    ) -> Option<Vec<Version>> {
        let refs = self.file("refs")?;
        let mut found: Vec<_> = deletions(view, &refs).collect();
        // An interrupted restore may have written `refs` again.
        let puts = view
            .versions_of(path)
            .into_iter()
            .filter(|put| put.entry.is_some());
        let last_put = puts.map(|put| put.order()).max();
        found.extend(view.versions_of(&refs).into_iter().filter(|version| {
            version.entry.is_none() && is_same_operation(version, head) && Some(version.order()) > last_put
        }));
        // A deletion that is repeated after a concurrent rename spares `refs`, which holds the new ref.
        let is_own = |deletion: &Version| deletion.dot.device == head.dot.device;
        for former in former_versions(view, path).keys() {
            if deletions(view, former).any(|deletion| is_own(&deletion) && is_plain(view, &deletion))
                && let Some(refs) = former.parent().and_then(|dir| dir.join(b"refs").ok())
            {
                found.extend(deletions(view, &refs).filter(is_own));
            }
        }
        Some(found)
    }
}

/// Returns the times at which a file was written after its deletion, other than by a move.
fn recreations(view: &dyn StateView, path: &RelPath) -> Vec<Hlc> {
    let (puts, deleted): (Vec<_>, Vec<_>) = view
        .versions_of(path)
        .into_iter()
        .partition(|it| it.entry.is_some());
    let is_recreation = |put: &&Version| {
        deleted.iter().any(|it| put.base.contains(&it.dot)) && original(view, path, put).0 == *path
    };
    puts.iter().filter(is_recreation).map(|put| put.hlc).collect()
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
