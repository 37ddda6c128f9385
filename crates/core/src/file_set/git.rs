//! Recognises git directories, bare ones included, and the roles of their files (`gitrepository-layout(5)`).

pub mod config;
mod formats;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
pub mod names;
pub mod reftable;
pub mod repair;

use super::Role;
use crate::rel_path::RelPath;

/// Files that exist while an operation is waiting for its user.
pub const MERGE_MARKS: [&str; 4] = ["MERGE_HEAD", "CHERRY_PICK_HEAD", "rebase-merge", "rebase-apply"];

/// A git directory: `.git`, a bare repository, or that of a submodule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GitDir(Option<RelPath>);

impl GitDir {
    /// Returns the innermost git directory above a path. `exists` tells whether the folder has an entry at a path.
    pub fn containing(path: &RelPath, exists: impl Fn(&RelPath) -> bool) -> Option<Self> {
        let mut dirs = path.ancestors().map(Some).chain([None]).map(Self);
        dirs.find(|dir| dir.is_real(&exists))
    }

    /// Returns the git directory and role of a path whose role is not [`Role::Plain`]. Calls `exists` only for names that git
    /// uses, so it is cheap enough for every file.
    pub fn member(path: &RelPath, exists: impl Fn(&RelPath) -> bool) -> Option<(Self, Role)> {
        let bytes = path.as_bytes();
        let mut starts = (0..bytes.len())
            .rev()
            .filter(|at| *at == 0 || bytes[at - 1] == b'/');
        starts.find_map(|at| {
            let role = Some(role_of(&bytes[at..])).filter(|role| *role != Role::Plain)?;
            let dir = Self(RelPath::parse(&bytes[..at.saturating_sub(1)]).ok());
            (!path.is_own() && dir.is_real(&exists)).then_some((dir, role))
        })
    }

    /// Returns whether a path could be a [`Role::Companion`] in a git directory; a quick test before [`Self::member`].
    #[must_use]
    pub fn has_companion_name(path: &RelPath) -> bool {
        [&b".lock"[..], b"gc.pid", b"packed-refs.new"]
            .iter()
            .any(|end| path.as_bytes().ends_with(end))
    }

    /// Returns its path; `None` if the synced folder itself is a bare repository.
    #[must_use]
    pub const fn path(&self) -> Option<&RelPath> {
        self.0.as_ref()
    }

    /// Returns the top of its work tree, or its own path if it is bare; `None` is the synced folder.
    pub(crate) fn work_tree(&self) -> Option<RelPath> {
        let dir = self.path()?;
        if dir.file_name() == b".git" {
            dir.parent()
        } else {
            Some(dir.clone())
        }
    }

    /// Returns the path of a file by its [escaped](names) name, such as `refs/heads/main`; `None` if that is not a valid path.
    #[must_use]
    pub fn file(&self, name: &str) -> Option<RelPath> {
        let name = names::unescape(name);
        match &self.0 {
            Some(dir) => RelPath::parse([dir.as_bytes(), b"/", &name].concat()).ok(),
            None => RelPath::parse(name).ok(),
        }
    }

    /// Returns the name of a path relative to it; `None` if the path is outside, or the name is not UTF-8.
    #[must_use]
    pub fn name_of<'p>(&self, path: &'p RelPath) -> Option<&'p str> {
        std::str::from_utf8(self.relative(path)?).ok()
    }

    /// Returns the [escaped](names) name of a path relative to it; `None` if the path is outside.
    #[must_use]
    pub fn escaped_name_of(&self, path: &RelPath) -> Option<String> {
        self.relative(path).map(names::escape)
    }

    fn relative<'p>(&self, path: &'p RelPath) -> Option<&'p [u8]> {
        match &self.0 {
            Some(dir) => path.as_bytes().strip_prefix(dir.as_bytes())?.strip_prefix(b"/"),
            None => Some(path.as_bytes()),
        }
    }

    fn is_real(&self, exists: impl Fn(&RelPath) -> bool) -> bool {
        let has = |name| self.file(name).is_some_and(|path| exists(&path));
        self.path().is_some_and(|dir| dir.file_name() == b".git")
            || ["HEAD", "objects", "refs"].into_iter().all(has)
    }
}

/// Splits a name into the directory of a linked worktree, `worktrees/<id>/` or else empty, and the rest.
#[must_use]
pub fn split_worktree(name: &str) -> (&str, &str) {
    let rest = in_worktree(name.as_bytes()).map_or(name.len(), <[u8]>::len);
    name.split_at(name.len() - rest)
}

fn in_worktree(name: &[u8]) -> Option<&[u8]> {
    name.strip_prefix(b"worktrees/")?
        .splitn(2, |byte| *byte == b'/')
        .nth(1)
}

/// Returns the role of a file by its name relative to the git directory.
#[must_use]
pub fn role_of(name: &[u8]) -> Role {
    match in_worktree(name) {
        // Objects are shared, and the refs of one worktree, such as those of a bisection, name no work.
        Some(name)
            if name.starts_with(b"objects/") || name.starts_with(b"refs/") || name == b"packed-refs" =>
        {
            Role::Plain
        }
        name_in_worktree => own_role(name_in_worktree.unwrap_or(name)),
    }
}

fn own_role(name: &[u8]) -> Role {
    if let Some(locked) = name.strip_suffix(b".lock") {
        let is_gits = locked == b"config" || own_role(locked) != Role::Plain;
        return if is_gits { Role::Companion } else { Role::Plain };
    }
    match name {
        b"HEAD" => Role::Ref,
        b"packed-refs" => Role::RefTable,
        b"index" => Role::Index,
        b"logs/HEAD" => Role::Log,
        b"shallow" => Role::Boundary,
        b"reftable/tables.list" => Role::StackList,
        b"gc.pid" | b"packed-refs.new" => Role::Companion,
        b"COMMIT_EDITMSG"
        | b"ORIG_HEAD"
        | b"FETCH_HEAD"
        | b"AUTO_MERGE"
        | b"REBASE_HEAD"
        | b"info/refs"
        | b"objects/info/packs"
        | b"objects/pack/multi-pack-index" => Role::Derived,
        _ if name.starts_with(b"objects/info/commit-graph") => Role::Derived,
        _ if name.starts_with(b"objects/info/") => Role::Plain,
        _ if name.starts_with(b"objects/") => Role::Object,
        _ if name.starts_with(b"refs/") => Role::Ref,
        _ if name.starts_with(b"logs/refs/") => Role::Log,
        _ if name.starts_with(b"reftable/") && name.ends_with(b".ref") => Role::StackTable,
        _ => Role::Plain,
    }
}

/// Returns whether a path is below a directory named `.git`.
pub(crate) fn is_below_dot_git(path: &RelPath) -> bool {
    path.components().any(|component| component == b".git")
}

/// Returns whether git could take a conflict copy beside this path for a ref. The name alone decides, as everywhere in the fold.
pub(crate) fn misreads_copies(path: &RelPath) -> bool {
    let mut pairs = path.components().zip(path.components().skip(1));
    is_below_dot_git(path) || pairs.any(|pair| matches!(pair, (b"refs", b"heads" | b"tags" | b"remotes")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_repository_is_recognised_by_its_entries_whatever_its_name() {
        let exists = |path: &RelPath| matches!(path.as_bytes(), b"hub/HEAD" | b"hub/objects" | b"hub/refs");
        for (path, role) in [
            ("hub/refs/heads/index", Some(Role::Ref)),
            ("hub/refs/heads/main.lock", Some(Role::Companion)),
            ("hub/logs/refs/stash", Some(Role::Log)),
            ("hub/config", None),
            ("hub/reftable/tables.list.lock", Some(Role::Companion)),
            ("hub/worktrees/fix/index", Some(Role::Index)),
            ("hub/worktrees/fix/gitdir", None),
            ("app/.git/index", Some(Role::Index)),
            ("app/Cargo.lock", None),
            ("thesis/refs/knuth.pdf", None),
        ] {
            let member = GitDir::member(&RelPath::parse(path).unwrap(), exists);
            assert_eq!(member.map(|(_, role)| role), role, "{path}");
        }
        assert!(GitDir::containing(&RelPath::parse("hub/config").unwrap(), exists).is_some());
    }
}
