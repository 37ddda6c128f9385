//! Exempts the history in git directories from patterns for the work tree, where `build/` would match the branch `build/fix`.
//!
//! Rules see only paths. Git directories that their name does not give away are therefore listed in `.p2p-sync/git-dirs`, which
//! the daemon's repository checks rebuild.

use std::ffi::OsStr;
use std::io;
use std::path::Path;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::dir_list::DirList;
use super::{Place, Rules, as_path};

pub(super) const GIT_DIRS: DirList = DirList {
    file: ".p2p-sync/git-dirs",
    belongs: |dir| dir.join("HEAD").is_file(),
};

/// Lists a git directory (`None`: the folder itself); returns whether the rules must be read again.
///
/// # Errors
/// Those of the file system.
pub fn register_git_dir(folder: &Path, dir: Option<&RelPath>) -> io::Result<bool> {
    let dir = as_path(dir.map_or(&[][..], RelPath::as_bytes));
    Ok(!has_git_name(dir) && GIT_DIRS.add(folder, dir)?)
}

fn has_git_name(dir: &Path) -> bool {
    dir.as_os_str().as_bytes().ends_with(b".git")
}

/// Returns whether a pattern applies to history: it is built in, negated, or names a git directory or its branches.
pub(super) fn applies_in_git(pattern: &str, place: &Place) -> bool {
    let names_git = |name: &str| has_git_name(Path::new(name.trim_end_matches('*')));
    *place == Place::BuiltIn
        || pattern.starts_with('!')
        || pattern.contains("refs/heads")
        || pattern.split('/').any(names_git)
}

impl Rules {
    /// Returns whether a path is exempt because its git directory is listed. Patterns were never meant for such a path.
    pub(super) fn is_listed_git_history(&self, path: &Path) -> bool {
        self.git_dirs.iter().any(|dir| path.starts_with(dir)) && self.is_synced_git_history(path)
    }

    /// Rules that ignore `HEAD`, such as `*` with `!*/`, ignore the repository; its history must not be published.
    pub(super) fn is_synced_git_history(&self, path: &Path) -> bool {
        let dir = path
            .ancestors()
            .skip(1)
            .find(|dir| has_git_name(dir) || self.git_dirs.contains(*dir));
        dir.is_some_and(|dir| {
            let is_in = |name: &str| path.starts_with(dir.join(name));
            // Bare repositories keep no reflogs, and `site.git/logs` may be anything.
            let is_history = ["objects", "refs", "reftable", "shallow"].into_iter().any(is_in)
                || (dir.ends_with(".git") && is_in("logs"));
            let in_worktree = path.strip_prefix(dir.join("worktrees")).ok();
            let is_worktree_stack =
                in_worktree.and_then(|rest| rest.iter().nth(1)) == Some(OsStr::new("reftable"));
            (is_history || is_worktree_stack) && !self.matcher.matched(dir.join("HEAD"), false).is_ignore()
        })
    }
}
