//! Makes one repository of concurrent work, after the fold has chosen a winner for each of its files.
//!
//! **Every commit that a ref named on any device stays reachable from a ref, and the index reverts no commit.** The result is a
//! function of the versions and the commit graph, so devices that repair at the same time write the same bytes.

mod stacks;

use std::collections::{BTreeMap, BTreeSet};

use self::stacks::{Merged, StackHistory};
use super::formats::{merge_logs, object_id, read_log, read_table, symbolic, write_table};
use super::names::unescape;
use super::{role_of, split_worktree};
use crate::file_set::Role;
use crate::ids::ContentHash;

/// The name of the ref table.
pub const PACKED_REFS: &str = "packed-refs";
/// The name of the index.
pub const INDEX: &str = "index";
/// The name of the list of commits whose parents a shallow clone lacks.
pub const SHALLOW: &str = "shallow";
const HEAD: &str = "HEAD";
/// A rescue ref is named `<ref>-conflict-<the first digits of its id>`.
const RESCUE_MARK: &str = "-conflict-";
const RESCUE_DIGITS: usize = 8;

/// Paths of the work tree, each with the id of a blob (the null id if the path is absent).
pub type FileStates = BTreeSet<(Vec<u8>, Vec<u8>)>;

/// Why a repository cannot be repaired.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RepairError {
    /// A version of this file is not in git's format.
    #[error("{0} or its conflict copy is not in git's format")]
    Malformed(String),
    /// The objects could not be read.
    #[error("{0}")]
    Objects(String),
    /// The refs and reflogs would take too much memory.
    #[error("its refs and reflogs need more than 256 MiB of memory")]
    TooLarge,
}

/// Read access to a repository's objects. Every method fails with [`RepairError::Objects`] if one is missing.
pub trait Objects {
    /// Returns whether the commit `old` is in the history of `new`.
    fn is_ancestor(&self, old: &str, new: &str) -> Result<bool, RepairError>;
    /// Returns the entries in which an index differs from a commit.
    fn staged(&self, index: &[u8], commit: &str) -> Result<FileStates, RepairError>;
    /// Returns the states of files before and after the recent commits that lead to these.
    fn history(&self, commits: &[&str]) -> Result<FileStates, RepairError>;
    /// Returns an index with the tree of a commit.
    fn index_of(&self, commit: &str) -> Result<Vec<u8>, RepairError>;
}

/// The concurrent versions of one file.
#[derive(Debug, Clone, Default)]
pub struct Versions {
    /// The bytes at the path; `None` if a directory has taken it.
    pub current: Option<Vec<u8>>,
    /// The bytes of its conflict copies.
    pub losers: Vec<Vec<u8>>,
    /// The bytes of the copies that were written against a user's lock. They never take effect, but their commits are rescued.
    pub fenced: Vec<Vec<u8>>,
}

impl Versions {
    fn all(&self) -> impl Iterator<Item = &[u8]> {
        self.current.iter().chain(&self.losers).map(Vec::as_slice)
    }
}

/// The files of a git directory, by their names in it.
#[derive(Debug, Clone, Default)]
pub struct Repository {
    /// Refs, the ref table, lists of tables, indexes, reflogs and the shallow boundary.
    pub files: BTreeMap<String, Versions>,
    /// Whether a merge, cherry-pick or rebase is in progress, whose index rightly has files of other branches.
    pub is_merging: bool,
    /// The worktrees of which that is true, as [`split_worktree`] names them.
    pub merging: BTreeSet<String>,
    /// The stacks of a repository in the reftable format, by worktree.
    stacks: BTreeMap<String, Merged>,
}

/// The ledger's knowledge of a repository's files.
pub trait FileHistory {
    /// Returns whether a file ever existed. A rescue ref that its user deleted is not made again.
    fn existed(&self, name: &str) -> bool;
    /// Returns whether a loose ref was written without knowledge of the ref table, whose entry it hides.
    fn raced_with_table(&self, name: &str) -> bool;
    /// Returns the content that a file had on the device that wrote a version of the index; `None` if absent or unknown.
    fn beside_index(&self, _index: ContentHash, _name: &str) -> Option<ContentHash> {
        None
    }
}

/// A repair in progress.
struct Repair<'a> {
    objects: &'a dyn Objects,
    history: &'a dyn FileHistory,
    /// The resulting id of each ref that is not symbolic.
    values: BTreeMap<&'a str, &'a str>,
    /// Those of them that are files.
    loose: BTreeSet<&'a str>,
    /// Refs that were fast-forwarded or had a version rescued.
    changed: BTreeSet<&'a str>,
    /// Refs whose names cannot exist any more, each with the ref that has its commit now, and that ref's id.
    replaced: BTreeMap<&'a str, (String, &'a str)>,
    writes: Vec<(String, Vec<u8>)>,
}

impl Repository {
    /// Returns the files to write, in order. Afterwards the conflict copies of all [`files`](Self::files) can be discarded.
    ///
    /// # Errors
    /// [`RepairError`]; the conflicts must then stay.
    pub fn repair(
        &self,
        objects: &dyn Objects,
        history: &dyn FileHistory,
    ) -> Result<Vec<(String, Vec<u8>)>, RepairError> {
        match self.stacks.get("") {
            Some(merged) => {
                let history = StackHistory {
                    merged,
                    ledger: history,
                };
                self.encode_stacks(self.repair_files(objects, &history)?)
            }
            None => self.repair_files(objects, history),
        }
    }

    fn repair_files(
        &self,
        objects: &dyn Objects,
        history: &dyn FileHistory,
    ) -> Result<Vec<(String, Vec<u8>)>, RepairError> {
        let mut repair = Repair {
            objects,
            history,
            values: BTreeMap::new(),
            loose: BTreeSet::new(),
            changed: BTreeSet::new(),
            replaced: BTreeMap::new(),
            writes: Vec::new(),
        };
        repair
            .writes
            .extend(self.shallow().map(|lines| (SHALLOW.to_owned(), lines)));
        for (name, versions) in self.with_role(Role::Ref) {
            repair.loose_ref(name, versions)?;
        }
        if let Some(versions) = self.files.get(PACKED_REFS) {
            repair.table(versions)?;
        }
        for head in self.files.keys().filter(|name| is_head(name)) {
            self.repair_worktree(head, &mut repair)?;
        }
        for (name, id) in self.fenced_refs() {
            repair.rescue(name, &[id])?;
        }
        for (name, log) in self
            .with_role(Role::Log)
            .filter(|(_, log)| log.current.is_some() && !log.losers.is_empty())
        {
            let (worktree, rest) = split_worktree(name);
            let owner = format!("{worktree}{}", rest.strip_prefix("logs/").unwrap_or(rest));
            let current = repair.values.get(self.target(&owner));
            repair
                .writes
                .push((name.to_owned(), merge_logs(log.all(), current.copied())));
        }
        repair
            .writes
            .retain(|(name, bytes)| self.current(name) != Some(bytes));
        Ok(repair.writes)
    }

    /// Makes the `HEAD` and the index of one worktree match the repaired refs.
    fn repair_worktree<'a>(&'a self, head: &'a str, repair: &mut Repair<'a>) -> Result<(), RepairError> {
        let (branch, (worktree, _)) = (self.target(head), split_worktree(head));
        if !repair.values.contains_key(branch)
            && let Some((successor, id)) = repair.replaced.remove(branch)
        {
            // `HEAD` would otherwise be on a branch that git can neither read nor create.
            repair
                .writes
                .push((head.to_owned(), format!("ref: {successor}\n").into_bytes()));
            repair.values.insert(branch, id);
            repair.changed.insert(branch);
        }
        let name = format!("{worktree}{INDEX}");
        if let (Some(index), Some(id)) = (self.files.get(&name), repair.values.get(branch)) {
            let has_switched = self.files.get(head).is_some_and(|head| !head.losers.is_empty());
            let head_changed = has_switched || repair.changed.contains(branch);
            let chosen = self.choose_index(worktree, index, id, head_changed, repair)?;
            repair.writes.extend(chosen.map(|bytes| (name, bytes)));
        }
        Ok(())
    }

    /// Returns the `shallow` file that all versions of the refs need: the lines of all its versions.
    #[must_use]
    pub fn shallow(&self) -> Option<Vec<u8>> {
        let versions = self.files.get(SHALLOW)?;
        if versions.losers.is_empty() && versions.fenced.is_empty() {
            return versions.current.clone();
        }
        let all = versions.all().chain(versions.fenced.iter().map(Vec::as_slice));
        let ids: BTreeSet<&str> = all.flat_map(boundary_commits).collect();
        Some(
            ids.iter()
                .flat_map(|id| [id, "\n"])
                .collect::<String>()
                .into_bytes(),
        )
    }

    /// Returns the objects that any version of a ref or reflog names; all must be complete.
    #[must_use]
    pub fn roots(&self) -> BTreeSet<&str> {
        let entries = self
            .with_role(Role::Log)
            .flat_map(|(_, log)| log.all())
            .flat_map(read_log);
        let logged = entries
            .flat_map(|entry| [entry.old, entry.new])
            .filter_map(object_id);
        // git does not keep the objects of a packed entry that a loose ref overrides.
        let is_visible = |(name, id): &(&str, &str)| {
            let loose = self.files.get(*name);
            loose.is_none_or(|loose| loose.all().any(|bytes| object_id(bytes) == Some(*id)))
        };
        self.refs()
            .filter(is_visible)
            .chain(self.fenced_refs())
            .map(|(_, id)| id)
            .chain(logged)
            .collect()
    }

    /// Returns the refs that repairs have made, and that their user has not deleted or renamed yet.
    #[must_use]
    pub fn rescue_refs(&self) -> BTreeSet<&str> {
        let is_rescue = |(name, id): &(&str, &str)| {
            !name.starts_with("refs/remotes/")
                && name
                    .strip_suffix(&id[..RESCUE_DIGITS])
                    .is_some_and(|name| name.ends_with(RESCUE_MARK))
        };
        self.refs().filter(is_rescue).map(|(name, _)| name).collect()
    }

    /// Adds a ref that exists only on this device, so that its objects are kept.
    pub fn add_local_ref(&mut self, name: &str, bytes: Vec<u8>) {
        self.files.entry(name.to_owned()).or_default().current = Some(bytes);
    }

    /// Returns the bytes at a file's path.
    #[must_use]
    pub fn current(&self, name: &str) -> Option<&[u8]> {
        self.files.get(name)?.current.as_deref()
    }

    /// Returns the name and id of every version of every ref.
    fn refs(&self) -> impl Iterator<Item = (&str, &str)> {
        let loose = self
            .with_role(Role::Ref)
            .flat_map(|(name, versions)| versions.all().filter_map(object_id).map(move |id| (name, id)));
        let tables = self.files.get(PACKED_REFS).into_iter().flat_map(Versions::all);
        loose.chain(tables.filter_map(read_table).flatten())
    }

    /// Returns the name and id of each ref and stash that a fenced version has, and the current version lacks.
    fn fenced_refs(&self) -> Vec<(&str, &str)> {
        let mut found = Vec::new();
        for (name, versions) in &self.files {
            for bytes in &versions.fenced {
                let current = refs_in(name, self.current(name).unwrap_or_default());
                found.extend(refs_in(name, bytes).difference(&current).copied());
            }
        }
        found
    }

    fn with_role(&self, role: Role) -> impl Iterator<Item = (&str, &Versions)> {
        let files = self
            .files
            .iter()
            .map(|(name, versions)| (name.as_str(), versions));
        files.filter(move |(name, _)| role_of(name.as_bytes()) == role)
    }

    fn target<'a>(&'a self, name: &'a str) -> &'a str {
        self.current(name).and_then(symbolic).unwrap_or(name)
    }

    /// Returns the commits that `HEAD` has left, such as by a reset or an amend. A reflog that does not end at `head` is skipped:
    /// it may have arrived before its branch.
    fn former_heads(&self, worktree: &str, head: &str) -> Vec<&str> {
        let logs = self
            .files
            .get(&format!("{worktree}logs/HEAD"))
            .into_iter()
            .flat_map(Versions::all);
        let logs = logs.filter(|log| {
            read_log(log)
                .last()
                .is_some_and(|entry| entry.new == head.as_bytes())
        });
        logs.flat_map(read_log)
            .filter_map(|entry| object_id(entry.old))
            .collect()
    }

    /// Returns whether the ledger shows that an index was written on another commit than `head`. Unlike git's own history, this
    /// survives an expired reflog.
    fn was_on_other_commit(&self, index: &[u8], head: &str, history: &dyn FileHistory) -> bool {
        let index = ContentHash::of(index);
        let line = |text: &str| ContentHash::of(&unescape(format!("{text}\n")));
        let Some(then) = history.beside_index(index, HEAD) else {
            return false;
        };
        let Some((branch, _)) = self
            .refs()
            .find(|(name, _)| line(&format!("ref: {name}")) == then)
        else {
            return then != line(head);
        };
        if let Some(loose) = history.beside_index(index, branch) {
            return loose != line(head);
        }
        // A table that has been replaced cannot be read. Unstaging is the safe side: the changes stay in the work tree.
        let then = history.beside_index(index, PACKED_REFS);
        let mut tables = self.files.get(PACKED_REFS).into_iter().flat_map(Versions::all);
        let table = tables
            .find(|table| Some(ContentHash::of(&unescape(table))) == then)
            .and_then(read_table);
        table.is_none_or(|table| table.get(branch) != Some(&head))
    }

    /// Returns the index that goes with the commit `head`; `None` if the current one stays.
    ///
    /// An index that stages a file state from the history was made for another commit. Of the others, one with staged work is
    /// preferred.
    fn choose_index(
        &self,
        worktree: &str,
        index: &Versions,
        head: &str,
        head_changed: bool,
        &Repair { objects, history, .. }: &Repair<'_>,
    ) -> Result<Option<Vec<u8>>, RepairError> {
        let is_merging = self.merging.contains(worktree) || (self.is_merging && worktree.is_empty());
        // A lock may have fenced the index of a commit, but not its branch.
        let head_changed = head_changed || !index.fenced.is_empty();
        if index.losers.is_empty() && !head_changed {
            return Ok(None);
        }
        let staged = index.all().map(|bytes| Ok((objects.staged(bytes, head)?, bytes)));
        let mut staged = staged.collect::<Result<Vec<_>, RepairError>>()?;
        if !head_changed && staged.windows(2).all(|pair| pair[0].0 == pair[1].0) {
            return Ok(None);
        }
        let mut committed = objects.history(&[head])?;
        if !is_merging {
            let branches = self
                .refs()
                .filter(|(name, _)| is_head(name) || name.starts_with("refs/heads/"));
            committed.extend(objects.history(&branches.map(|(_, id)| id).collect::<Vec<_>>())?);
        }
        let abandoned = self.former_heads(worktree, head);
        if !is_merging && !abandoned.is_empty() {
            committed.extend(objects.history(&abandoned)?);
        }
        staged.retain(|(states, _)| states.is_disjoint(&committed));
        staged.retain(|(states, bytes)| {
            // The ledger is asked only about the main index.
            states.is_empty()
                || is_merging
                || !worktree.is_empty()
                || !self.was_on_other_commit(bytes, head, history)
        });
        match staged.iter().min_by_key(|(states, _)| states.is_empty()) {
            Some((_, bytes)) => Ok(Some(bytes.to_vec())),
            None => objects.index_of(head).map(Some),
        }
    }
}

/// Returns the commits that a `shallow` file lists.
pub fn boundary_commits(shallow: &[u8]) -> impl Iterator<Item = &str> {
    shallow.split(|byte| *byte == b'\n').filter_map(object_id)
}

fn is_head(name: &str) -> bool {
    split_worktree(name).1 == HEAD
}

fn rescue_name(name: &str, id: &str) -> String {
    let stem = if is_head(name) {
        "refs/heads/detached"
    } else {
        name
    };
    format!("{stem}{RESCUE_MARK}{}", &id[..RESCUE_DIGITS])
}

/// Returns the name and id of each ref and stash in one version of a file.
fn refs_in<'a>(name: &'a str, bytes: &'a [u8]) -> BTreeSet<(&'a str, &'a str)> {
    match role_of(name.as_bytes()) {
        Role::Ref => object_id(bytes).map(|id| (name, id)).into_iter().collect(),
        Role::RefTable => read_table(bytes).into_iter().flatten().collect(),
        Role::Log if name == "logs/refs/stash" => read_log(bytes)
            .filter_map(|entry| Some(("refs/stash", object_id(entry.new)?)))
            .collect(),
        _ => BTreeSet::new(),
    }
}

impl<'a> Repair<'a> {
    fn loose_ref(&mut self, name: &'a str, versions: &'a Versions) -> Result<(), RepairError> {
        if !versions.losers.is_empty()
            && versions
                .all()
                .any(|bytes| object_id(bytes).or(symbolic(bytes)).is_none())
        {
            return Err(RepairError::Malformed(name.to_owned()));
        }
        let losers: Vec<&str> = versions
            .losers
            .iter()
            .filter_map(|bytes| object_id(bytes))
            .collect();
        let Some(current) = versions.current.as_deref().and_then(object_id) else {
            return self.replace(name, name, &losers);
        };
        self.loose.insert(name);
        let value = self.settle(name, current, &losers)?;
        if value != current {
            self.writes
                .push((name.to_owned(), format!("{value}\n").into_bytes()));
        }
        Ok(())
    }

    /// Unites the versions of the ref table, and rescues the entries that a concurrent loose ref hides.
    fn table(&mut self, versions: &'a Versions) -> Result<(), RepairError> {
        let tables: Option<Vec<_>> = versions.all().map(read_table).collect();
        let tables = tables.ok_or_else(|| RepairError::Malformed(PACKED_REFS.to_owned()))?;
        let mut entries: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, id) in tables.iter().flatten() {
            entries.entry(name).or_default().push(id);
        }
        let mut merged = BTreeMap::new();
        for (name, mut ids) in entries {
            ids.dedup();
            let Some(loose) = self.values.get(name).copied() else {
                merged.insert(name, self.settle(name, ids[0], &ids[1..])?);
                continue;
            };
            if ids.len() > 1 || (ids[0] != loose && self.history.raced_with_table(name)) {
                self.rescue(name, &ids)?;
            }
            merged.insert(name, ids[0]);
        }
        self.separate_nested(&mut merged)?;
        if tables.first().is_some_and(|current| *current != merged) {
            self.writes.push((PACKED_REFS.to_owned(), write_table(&merged)));
        }
        Ok(())
    }

    /// Rescues the packed refs that cannot exist beside another ref, as `a` cannot beside `a/b`.
    fn separate_nested(&mut self, table: &mut BTreeMap<&'a str, &'a str>) -> Result<(), RepairError> {
        let parents = |name: &'a str| name.match_indices('/').map(move |(at, _)| &name[..at]);
        for (name, id) in table.clone() {
            if let Some(loose) = parents(name).find(|parent| self.loose.contains(parent)) {
                table.remove(name);
                self.values.remove(name);
                self.replace(name, loose, &[id])?;
            }
        }
        let directories: BTreeSet<&str> = self.values.keys().copied().flat_map(parents).collect();
        for name in directories {
            if let Some(id) = table.remove(name) {
                self.values.remove(name);
                self.replace(name, name, &[id])?;
            }
        }
        Ok(())
    }

    /// Fast-forwards a ref to the losers that descend from it, and rescues the others. Returns its id.
    fn settle(
        &mut self,
        name: &'a str,
        mut value: &'a str,
        losers: &[&'a str],
    ) -> Result<&'a str, RepairError> {
        for loser in losers {
            if *loser != value && self.contains(name, loser, value)? {
                value = loser;
                self.changed.insert(name);
            }
        }
        self.values.insert(name, value);
        self.rescue(name, losers)?;
        Ok(value)
    }

    /// Rescues the ids of a ref that has lost its name, as versions of the ref `stem`.
    fn replace(&mut self, name: &'a str, stem: &'a str, ids: &[&'a str]) -> Result<(), RepairError> {
        self.rescue(stem, ids)?;
        let rescued = ids.iter().map(|id| (rescue_name(stem, id), *id));
        let mut rescued =
            rescued.filter(|(rescue, _)| self.writes.iter().any(|(written, _)| written == rescue));
        let successor = rescued
            .next()
            .or_else(|| Some((stem.to_owned(), *self.values.get(stem)?)));
        self.replaced.extend(successor.map(|successor| (name, successor)));
        Ok(())
    }

    /// Gives each id that the ref does not reach a ref of its own.
    fn rescue(&mut self, name: &'a str, ids: &[&str]) -> Result<(), RepairError> {
        for id in ids {
            let rescue = rescue_name(name, id);
            if self.history.existed(&rescue) || self.writes.iter().any(|(written, _)| *written == rescue) {
                continue;
            }
            if !self
                .values
                .get(name)
                .map_or(Ok(false), |value| self.contains(name, value, id))?
            {
                self.changed.insert(name);
                self.writes.push((rescue, format!("{id}\n").into_bytes()));
            }
        }
        Ok(())
    }

    /// Returns whether a ref with the id `new` makes `old` redundant. Only branches move along their history.
    fn contains(&self, name: &str, new: &str, old: &str) -> Result<bool, RepairError> {
        let is_branch = is_head(name) || name.starts_with("refs/heads/") || name.starts_with("refs/remotes/");
        Ok(new == old || (is_branch && self.objects.is_ancestor(old, new)?))
    }
}

#[cfg(test)]
mod tests;
