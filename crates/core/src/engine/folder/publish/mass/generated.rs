//! Recognises files that tools generate or change in bulk: build output, caches and git work trees.

use std::collections::BTreeMap;

use super::change::{Change, Kind};
use crate::engine::context::Store;
use crate::file_set::git::GitDir;
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::Node;

/// Names of directories with generated files.
const DIRECTORIES: [&[u8]; 9] = [
    b"node_modules",
    b"__pycache__",
    b".venv",
    b".gradle",
    b"build",
    b"dist",
    b"obj",
    b"out",
    b"target",
];
/// Files that mark their directory as generated, even if they were deleted with it.
const MARKERS: [&[u8]; 2] = [b"CACHEDIR.TAG", b"pyvenv.cfg"];

/// Classifies the paths of one burst.
pub(super) struct Generated<'s> {
    store: Store<'s>,
    /// The time of the last change; later versions do not affect the result.
    until: Hlc,
    /// Results by directory; `None` is the top of the folder.
    known: BTreeMap<Option<RelPath>, bool>,
}

impl<'s> Generated<'s> {
    pub(super) fn new(changes: &BTreeMap<RelPath, Change>, store: Store<'s>) -> Self {
        // git never rewrites an object, so such a repository is being destroyed and cannot recreate its work tree.
        let rewritten = changes.iter().filter(|(_, change)| change.kind == Kind::Rewrite);
        let damaged = rewritten.filter_map(|(path, _)| git_dir_of_object(path, store));
        Self {
            store,
            until: changes
                .values()
                .map(|change| change.hlc)
                .max()
                .unwrap_or_default(),
            known: damaged
                .flat_map(|git| [git.work_tree(), git.path().cloned()])
                .map(|dir| (dir, false))
                .collect(),
        }
    }

    pub(super) fn covers(&mut self, path: &RelPath) -> bool {
        path.ancestors().map(Some).chain([None]).any(|dir| {
            if let Some(known) = self.known.get(&dir) {
                return *known;
            }
            let is_generated = self.is_generated(dir.as_ref());
            self.known.insert(dir, is_generated);
            is_generated
        })
    }

    fn is_generated(&self, dir: Option<&RelPath>) -> bool {
        let latest = |name: &[u8]| {
            let path = dir
                .map_or_else(|| RelPath::parse(name), |dir| dir.join(name))
                .ok()?;
            let versions = self.store.versions_of(&path).into_values();
            versions
                .filter(|version| version.hlc <= self.until)
                .max_by_key(crate::fold::Version::order)
        };
        // A repository that was renamed is not deleted.
        let is_file = |name| {
            latest(name).is_some_and(|version| match version.node() {
                Some(node) => matches!(node, Node::File { .. }),
                None => self.store.is_move(version.dot),
            })
        };
        let is_output = |dir: &RelPath| {
            DIRECTORIES.contains(&dir.file_name()) || MARKERS.iter().any(|name| latest(name).is_some())
        };
        let is_bare = || is_file(&b"HEAD"[..]) && latest(b"objects").is_some() && latest(b"refs").is_some();
        dir.is_some_and(is_output) || is_bare() || is_file(&b".git/HEAD"[..]) || is_file(&b".git"[..])
    }
}

/// Returns the git directory that a loose object or a pack belongs to.
fn git_dir_of_object(path: &RelPath, store: Store<'_>) -> Option<GitDir> {
    let name = path.file_name();
    let is_object = name.ends_with(b".pack") || (name.len() >= 38 && name.iter().all(u8::is_ascii_hexdigit));
    is_object.then(|| GitDir::containing(path, |entry| store.has_history(entry)))?
}
