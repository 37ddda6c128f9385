//! Registers a linked worktree again that git pruned on a device where its path does not exist.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::{CheckError, GitRepair};

/// The most bytes of a file that contains one path.
const MAX_LINK: u64 = 8192;
/// The most old versions with the same content that are tried.
const MAX_PLACES: usize = 4;

fn as_path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes.trim_ascii_end()))
}

/// Returns the directory that a worktree's `.git` file names.
fn link_target(link: &Path) -> Option<PathBuf> {
    let meta = fs::symlink_metadata(link).ok()?;
    if link.file_name()? != ".git" || !meta.is_file() || meta.len() > MAX_LINK {
        return None;
    }
    let text = fs::read(link).ok()?;
    Some(link.parent()?.join(as_path(text.strip_prefix(b"gitdir: ")?)))
}

impl GitRepair {
    /// Restores the files of each worktree that another device removed from a repository, and that still exists here. Blocks.
    pub(super) fn restore_worktrees(&self, dir: &GitDir, me: DeviceId) -> Result<(), CheckError> {
        let pruned = self.source.read(|view| {
            let top = dir.file("worktrees");
            let next = |after: Option<&RelPath>| view.next_with_history(Some(top.as_ref()?), after);
            let paths: Vec<_> = std::iter::successors(next(None), |path| next(Some(path))).collect();
            Ok(dir.pruned_worktrees(view, me, &paths))
        })?;
        if !pruned.is_empty() {
            // Waits until the installer has moved the removed files to the old versions.
            self.change_repository(Vec::new())?;
        }
        for files in pruned {
            let is_used = files.last().is_some_and(|(path, entries)| {
                let content = entries.first().and_then(|entry| entry.node.content());
                let places =
                    content.map(|content| self.source.old_versions.with_content(&content, MAX_PLACES));
                let text = places
                    .iter()
                    .flatten()
                    .find_map(|place| self.read_old_version(place, MAX_LINK));
                text.is_some_and(|text| self.is_worktree_here(path, as_path(&text)) == Some(true))
            });
            if is_used {
                tracing::info!(repository = ?dir.path(), "Restoring a git worktree that another device pruned");
                return self.restore_repository_files(&files);
            }
        }
        Ok(())
    }

    /// Returns whether the `.git` file that `worktrees/<id>/gitdir` named exists, and still names that directory.
    fn is_worktree_here(&self, gitdir: &RelPath, link: &Path) -> Option<bool> {
        let folder = self.source.installer.folder().canonicalize().ok()?;
        let own = folder.join(as_path(gitdir.parent()?.as_bytes()));
        let git_dir = own.parent()?.parent()?;
        // A relative path begins in the deleted directory.
        let link = link
            .strip_prefix("../..")
            .map_or_else(|_| link.to_owned(), |rest| git_dir.join(rest));
        let target = link_target(&link)?;
        let is_same = target.file_name() == own.file_name()
            && target.parent()?.parent()?.canonicalize().ok()? == git_dir;
        // After `git worktree remove`, a worktree in the folder may still await its removal here.
        let link = link.canonicalize().ok()?;
        let synced = link.strip_prefix(&folder).ok();
        let synced = synced.and_then(|path| RelPath::parse(path.as_os_str().as_bytes()).ok());
        let state = self
            .source
            .read(|view| Ok(synced.and_then(|path| view.path_state(&path))))
            .ok()?;
        let is_deleted =
            state.is_some_and(|state| state.winner().is_some_and(|winner| winner.entry.is_none()));
        Some(is_same && !is_deleted)
    }
}
