//! Reads the refs, index and reflogs of a git directory, with their conflict copies.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::file_set::Role;
use p2p_sync_core::file_set::git::config::unknown_feature;
use p2p_sync_core::file_set::git::repair::Repository;
use p2p_sync_core::file_set::git::{GitDir, MERGE_MARKS, names, role_of, split_worktree};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Installed;
use p2p_sync_folder::installer::Installer;
use p2p_sync_folder::vfs::Root;

use super::{CheckError, MAX_BYTES, UserLocks};
use p2p_sync_daemon_store::StoreView;

/// A path with its installed entry.
pub(super) type Row = (RelPath, Installed);

/// Returns whether a file contains names of refs, which the repair takes and returns escaped.
pub(super) fn names_refs(name: &str) -> bool {
    matches!(role_of(name.as_bytes()), Role::Ref | Role::RefTable)
}

/// Returns whether a repair settles a file's conflicts. A losing `gitdir` would bring its worktree back after a prune.
fn is_repaired(name: &str) -> bool {
    role_of(name.as_bytes()) != Role::Plain || split_worktree(name).1 == "gitdir"
}

/// The installed files of a git directory, by their names in it.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// Everything but objects.
    pub(super) files: BTreeMap<String, Row>,
    /// The conflict copies that a repair makes redundant.
    pub(super) copies: Vec<(String, Row)>,
    /// The paths of the copies that were written against a user's lock, which has ended.
    pub(super) fenced: BTreeSet<RelPath>,
    /// The objects that exist only as such copies.
    pub(super) fenced_objects: Vec<(String, Row)>,
    /// Whether it is a partial clone, which lacks objects by design.
    pub(super) is_partial: bool,
    /// The paths of `config` and its conflict copies.
    configs: Vec<RelPath>,
}

impl Survey {
    pub(super) fn of(dir: &GitDir, view: &StoreView, locks: &UserLocks) -> Self {
        let mut survey = Self::default();
        // After a deletion, this directory may exist only for the objects in it.
        let mut paths = Vec::from_iter(dir.file("objects"));
        view.for_each_live(dir.path(), |path, _| {
            survey.is_partial |= path.as_bytes().ends_with(b".promisor");
            if dir
                .escaped_name_of(path)
                .is_some_and(|name| role_of(name.as_bytes()) != Role::Object)
            {
                paths.push(path.clone());
            }
        });
        let row = |path: &RelPath| {
            Some((
                path.clone(),
                view.installed(path).filter(|row| !row.is_set_aside())?,
            ))
        };
        for path in &paths {
            let Some(name) = dir.escaped_name_of(path) else {
                continue;
            };
            survey.files.extend(row(path).map(|row| (name, row)));
        }
        if let Some(config) = dir.file("config") {
            let copies = view.path_state(&config).unwrap_or_default().shown;
            survey.configs = copies.into_iter().map(|(copy, _)| copy).chain([config]).collect();
        }
        let may_rescue = !locks.is_held && survey.files.contains_key("HEAD");
        let mut after = dir.path().cloned();
        while let Some(path) = view.paths_with_copies(after.as_ref(), 1).pop() {
            if dir
                .path()
                .is_some_and(|dir| !path.as_bytes().starts_with(dir.as_bytes()))
            {
                break;
            }
            let state = view.path_state(&path).unwrap_or_default();
            // A write against a user's lock never takes effect by itself.
            let is_fenced = !state.fenced.is_empty()
                && (view.was_locked_by_hand(&path) || locks.dirs.iter().any(|dir| path.is_below(dir)));
            // The only copy of an object is never redundant.
            let is_object = dir
                .escaped_name_of(&path)
                .is_some_and(|name| role_of(name.as_bytes()) == Role::Object);
            let is_only_copy = is_object && row(&path).is_none();
            let stays = if is_fenced { !may_rescue } else { is_only_copy };
            if let Some(name) = dir
                .escaped_name_of(&path)
                .filter(|name| is_repaired(name) && !stays)
            {
                let copies = state.shown.iter().filter_map(|(copy, _)| row(copy));
                let fenced = state
                    .shown
                    .iter()
                    .filter(|(_, dot)| is_fenced && state.fenced.iter().any(|version| version.dot == *dot));
                survey.fenced.extend(fenced.map(|(copy, _)| copy.clone()));
                let list = if is_only_copy {
                    &mut survey.fenced_objects
                } else {
                    &mut survey.copies
                };
                list.extend(
                    copies
                        .filter(|(_, row)| row.entry.node.content().is_some())
                        .map(|row| (name.clone(), row)),
                );
            }
            after = Some(path);
        }
        survey
    }

    /// Returns a feature that any version of the configuration enables, and that the repair does not know.
    fn unknown_feature(&self, installer: &Installer) -> Option<String> {
        let mut configs = self.configs.iter();
        configs.find_map(|path| unknown_feature(&installer.read_up_to(path, MAX_BYTES).ok()?))
    }

    /// Returns the names of the linked worktrees that several devices have added.
    pub(super) fn shared_worktrees(&self, dir: &GitDir, view: &StoreView) -> Vec<String> {
        let files = self.files.keys().map(|name| split_worktree(name));
        let shared =
            files.filter(|(worktree, name)| *name == "gitdir" && dir.is_worktree_shared(view, worktree));
        shared
            .filter_map(|(worktree, _)| Some(worktree.split('/').nth(1)?.to_owned()))
            .collect()
    }

    /// Returns the branches on disk that are not synced, with their paths.
    pub(super) fn local_branches(&self, dir: &GitDir, installer: &Installer) -> Vec<(String, RelPath)> {
        let Ok(root) = Root::open(installer.folder()) else {
            return Vec::new();
        };
        let (mut open, mut found) = (Vec::from_iter(dir.file("refs/heads")), Vec::new());
        while let Some(path) = open.pop() {
            if let Ok(names) = root.open_dir(Some(&path)).and_then(|dir| dir.names()) {
                open.extend(names.iter().filter_map(|name| path.join(name).ok()));
            } else if let Some(name) = dir.escaped_name_of(&path)
&& role_of(name.as_bytes()) == Role::Ref
&& !self.files.contains_key(&name)
// No ref has these names; editors, file managers and older releases leave such files.
&& !name.contains("/.") && !name.contains([' ', '~'])
&& installer.is_taken(&path)
            {
                found.push((name, path.clone()));
            }
        }
        found
    }

    /// Reads the files that a repair depends on; each must be as the ledger has it.
    pub(super) fn read(&self, installer: &Installer) -> Result<Repository, CheckError> {
        if let Some(feature) = self.unknown_feature(installer) {
            return Err(CheckError::Unsupported(format!(
                "it uses {}",
                feature.escape_debug()
            )));
        }
        let mut repository = Repository::default();
        let names = self.files.keys().map(|name| split_worktree(name));
        let marks = names.filter(|(_, name)| MERGE_MARKS.contains(name));
        repository.merging = marks.map(|(worktree, _)| worktree.to_owned()).collect();
        let copies = self.copies.iter().map(|(name, row)| (name, row));
        let mut total = 0;
        for (name, (path, row)) in self.files.iter().chain(copies) {
            let is_read = matches!(
                role_of(name.as_bytes()),
                Role::Ref | Role::RefTable | Role::StackList | Role::Boundary | Role::Index | Role::Log
            );
            let Some(content) = row.entry.node.content() else {
                continue;
            };
            if (is_read || row.copy_of.is_some()) && !installer.stands(path, &row.fingerprint) {
                return Err(CheckError::Changing);
            }
            if !is_read {
                continue;
            }
            total += row.entry.node.size();
            if total > MAX_BYTES {
                return Err(CheckError::Failed(
                    "its index, refs and reflogs are too large".to_owned(),
                ));
            }
            let bytes = installer
                .read_up_to(path, MAX_BYTES)
                .ok()
                .filter(|bytes| ContentHash::of(bytes) == content);
            let mut bytes = bytes.ok_or(CheckError::Changing)?;
            if names_refs(name) {
                bytes = names::escape(&bytes).into_bytes();
            }
            let versions = repository.files.entry(name.clone()).or_default();
            match row.copy_of {
                Some(_) if self.fenced.contains(path) => versions.fenced.push(bytes),
                Some(_) => versions.losers.push(bytes),
                None => versions.current = Some(bytes),
            }
        }
        if repository.has_two_ref_formats() {
            return Err(CheckError::Unsupported(
                "it has refs both in files and in the reftable format".to_owned(),
            ));
        }
        Ok(repository)
    }
}
