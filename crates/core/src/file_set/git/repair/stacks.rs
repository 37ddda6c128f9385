//! Repairs a repository whose refs are in the reftable format.
//!
//! Any two concurrent changes of refs conflict there, because each replaces `tables.list`. The versions of the stack are first merged
//! three-way: a record that is no newer than their common ancestor is unchanged. What remains is presented to the repair as
//! `HEAD`, `packed-refs` and reflogs, and its writes to those are encoded as one new table.

use std::collections::{BTreeMap, BTreeSet};

use super::super::formats::{object_id, read_table, symbolic, write_table};
use super::super::reftable::{Budget, LogEntry, Ref, Stack, TABLES_LIST, Value, read_list};
use super::super::{MERGE_MARKS, role_of, split_worktree};
use super::{FileHistory, HEAD, PACKED_REFS, RepairError, Repository, Versions};
use crate::file_set::Role;
use crate::ids::ContentHash;

const STASH: &str = "refs/stash";

/// The merged versions of one stack.
#[derive(Debug, Clone)]
pub(super) struct Merged {
    /// The winner first, each with the hash of its list.
    versions: Vec<(ContentHash, Stack)>,
    /// The values that each ref was given concurrently; the preferred one first.
    refs: BTreeMap<String, Vec<Value>>,
    /// Oldest first.
    logs: BTreeMap<String, Vec<LogEntry>>,
    /// The target of each annotated tag in any version.
    peeled: BTreeMap<String, String>,
}

/// Identifies an entry across versions. `git stash drop` rewrites the old ids, and merges change the indexes.
fn identity(entry: &LogEntry) -> (&str, &[u8]) {
    (&entry.new, &entry.rest)
}

/// Returns whether these stacks can all descend from one that ended at this index. A repository that was replaced does not.
fn may_have_forked(stacks: &[&Stack], fork: u64) -> bool {
    let mut unchanged = BTreeMap::new();
    let records = stacks.iter().flat_map(|stack| &stack.refs);
    stacks.iter().all(|stack| stack.top_index >= fork)
        && records
            .filter(|(_, record)| record.index <= fork)
            .all(|(name, record)| *unchanged.entry(name).or_insert(record) == record)
}

fn merge_refs(stacks: &[&Stack], fork: u64) -> BTreeMap<String, Vec<Value>> {
    let mut refs: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for (name, record) in stacks.iter().flat_map(|stack| &stack.refs) {
        let is_untouched = |stack: &&Stack| stack.refs.get(name) == Some(record);
        if record.index > fork || stacks.iter().all(is_untouched) {
            let values = refs.entry(name.clone()).or_default();
            if !values.contains(&record.value) {
                values.push(record.value.clone());
            }
        }
    }
    refs
}

fn merge_log(stacks: &[&Stack], name: &str, fork: u64) -> Vec<LogEntry> {
    let entries = stacks.iter().filter_map(|stack| stack.logs.get(name));
    let mut holders: BTreeMap<_, usize> = BTreeMap::new();
    for log in entries.clone() {
        for entry in log.values().map(identity).collect::<BTreeSet<_>>() {
            *holders.entry(entry).or_default() += 1;
        }
    }
    let (mut merged, mut new, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (number, log) in entries.enumerate() {
        for (index, entry) in log {
            if holders.get(&identity(entry)) == Some(&stacks.len()) {
                merged.extend((number == 0).then(|| entry.clone()));
            } else if *index > fork && seen.insert(identity(entry)) {
                new.push(entry.clone());
            }
        }
    }
    new.sort_by_key(|entry| entry.time);
    merged.extend(new);
    merged
}

/// Makes `refs/stash` name the newest stash that no device has dropped. A drop moves the ref to an older entry, which
/// is not new work and may itself have been dropped elsewhere.
fn settle_stash(refs: &mut BTreeMap<String, Vec<Value>>, stacks: &[&Stack], fork: u64) {
    let (mut values, log) = (
        refs.remove(STASH).unwrap_or_default(),
        merge_log(stacks, STASH, fork),
    );
    let logs = || stacks.iter().filter_map(|stack| stack.logs.get(STASH));
    values.retain(|value| {
        let is_it = |entry: &LogEntry| packed_id(STASH, value) == Some(&entry.new);
        let holders = logs().filter(|log| log.values().any(is_it)).count();
        holders == 0 || (holders < stacks.len() && log.iter().any(is_it))
    });
    if values.is_empty() {
        // An entry with null ids only marks that the log exists.
        let newest = log.iter().rev().find_map(|entry| object_id(entry.new.as_bytes()));
        values.extend(newest.map(|id| Value::Direct(id.to_owned(), None)));
    }
    refs.extend((!values.is_empty()).then(|| (STASH.to_owned(), values)));
}

fn ref_text(value: &Value) -> Vec<u8> {
    match value {
        Value::Direct(id, _) => format!("{id}\n"),
        Value::Symbolic(target) => format!("ref: {target}\n"),
    }
    .into_bytes()
}

/// The repair reads only the ids of a reflog.
fn log_text<'a>(entries: impl IntoIterator<Item = &'a LogEntry>) -> Vec<u8> {
    let lines = entries
        .into_iter()
        .map(|entry| format!("{} {} -\n", entry.old, entry.new));
    lines.collect::<String>().into_bytes()
}

/// Returns the id of a ref that `packed-refs` can express.
fn packed_id<'v>(name: &str, value: &'v Value) -> Option<&'v str> {
    match value {
        Value::Direct(id, _) if name.starts_with("refs/") => Some(id),
        _ => None,
    }
}

impl Merged {
    /// Returns `packed-refs` with the preferred id of each ref, and losers with the others.
    fn packed(&self) -> Versions {
        let mut tables: Vec<BTreeMap<&str, &str>> = vec![BTreeMap::new()];
        for (name, values) in &self.refs {
            for (rank, id) in values
                .iter()
                .filter_map(|value| packed_id(name, value))
                .enumerate()
            {
                tables.resize(tables.len().max(rank + 1), BTreeMap::new());
                tables[rank].insert(name, id);
            }
        }
        let mut tables = tables.iter().map(write_table);
        Versions {
            current: tables.next(),
            losers: tables.collect(),
            fenced: Vec::new(),
        }
    }

    fn direct(&self, id: &str) -> Value {
        Value::Direct(id.to_owned(), self.peeled.get(id).cloned())
    }

    /// Returns the stack with these refs and the merged reflogs; `None` if the winner has just those. A record keeps its index
    /// only if the winner has it, so a later merge sees every other one as changed.
    fn with_refs(&self, refs: BTreeMap<String, Value>) -> Option<Stack> {
        let (_, winner) = self.versions.first()?;
        let fresh = self
            .versions
            .iter()
            .map(|(_, stack)| stack.top_index)
            .max()?
            .saturating_add(1);
        let mut stack = Stack {
            is_sha256: winner.is_sha256,
            top_index: fresh,
            ..Stack::default()
        };
        for (name, entries) in self.logs.iter().filter(|(name, _)| refs.contains_key(*name)) {
            let mut entries = entries.clone();
            // `git stash` expects the ref's own entry last.
            if let Some(Value::Direct(id, _)) = refs.get(name)
                && let Some(at) = entries.iter().rposition(|entry| entry.new == *id)
            {
                entries[at..].rotate_left(1);
            }
            let (mut known, mut next) = (winner.logs.get(name).into_iter().flatten(), fresh..=u64::MAX);
            for entry in entries {
                let kept = known.find(|(_, known)| **known == entry).map(|(index, _)| *index);
                let index = kept.or_else(|| next.next())?;
                stack.top_index = stack.top_index.max(index);
                stack.logs.entry(name.clone()).or_default().insert(index, entry);
            }
        }
        for (name, value) in refs {
            let kept = winner.refs.get(&name).filter(|known| known.value == value);
            let index = kept.map_or(fresh, |known| known.index);
            stack.refs.insert(name, Ref { index, value });
        }
        let logs = winner.logs.iter().filter(|(_, log)| !log.is_empty());
        (stack.refs != winner.refs || !logs.eq(&stack.logs)).then_some(stack)
    }
}

impl Repository {
    /// Returns whether some refs are in the reftable format and others in files, as after a migration on one device.
    #[must_use]
    pub fn has_two_ref_formats(&self) -> bool {
        self.stacks.is_empty() && self.files.contains_key(TABLES_LIST) && self.refs().next().is_some()
    }

    /// Reads every version of every stack, and adds its refs and reflogs to the [`files`](Self::files).
    ///
    /// `table` returns the bytes of a table by its name in the git directory. `fork` returns the last update index of the common
    /// ancestor of a list's versions; without one, a ref that was changed or deleted on one side counts as changed on both.
    ///
    /// # Errors
    /// That of `table`, [`RepairError::Malformed`] or [`RepairError::TooLarge`].
    pub fn open_stacks<E: From<RepairError>>(
        &mut self,
        mut table: impl FnMut(&str) -> Result<Vec<u8>, E>,
        fork: impl Fn(&str) -> Option<u64>,
    ) -> Result<(), E> {
        let lists = self.with_role(Role::StackList);
        let lists: Vec<_> = lists
            .map(|(name, list)| (name.to_owned(), list.clone()))
            .collect();
        let mut budget = Budget::default();
        for (name, list) in lists {
            let (worktree, _) = split_worktree(&name);
            let mut read = |bytes: &[u8]| -> Result<_, E> {
                let mut stack = Stack::default();
                for file in read_list(bytes).ok_or_else(|| RepairError::Malformed(name.clone()))? {
                    let file = format!("{worktree}reftable/{file}");
                    match stack.push(&table(&file)?, &mut budget) {
                        Some(()) => {}
                        None if budget.is_exceeded() => return Err(RepairError::TooLarge.into()),
                        None => return Err(RepairError::Malformed(file).into()),
                    }
                }
                Ok((ContentHash::of(bytes), stack))
            };
            let versions = list.all().map(&mut read).collect::<Result<Vec<_>, E>>()?;
            let fenced = list.fenced.iter().map(|bytes| Ok(read(bytes)?.1));
            let fenced = fenced.collect::<Result<Vec<_>, E>>()?;
            let fork = (versions.len() + fenced.len() > 1).then(|| fork(&name));
            self.add_stack(worktree, versions, &fenced, fork.flatten());
        }
        Ok(())
    }

    fn add_stack(
        &mut self,
        worktree: &str,
        versions: Vec<(ContentHash, Stack)>,
        fenced: &[Stack],
        fork: Option<u64>,
    ) {
        let stacks: Vec<&Stack> = versions.iter().map(|(_, stack)| stack).collect();
        let all: Vec<&Stack> = stacks.iter().copied().chain(fenced).collect();
        let fork = fork.filter(|fork| may_have_forked(&all, *fork)).unwrap_or(0);
        let mut refs = merge_refs(&stacks, fork);
        if stacks.len() > 1 {
            settle_stash(&mut refs, &stacks, fork);
        }
        let logs = refs
            .keys()
            .map(|name| (name.clone(), merge_log(&stacks, name, fork)));
        let logs: BTreeMap<_, _> = logs.filter(|(_, log)| !log.is_empty()).collect();
        let records = all.iter().flat_map(|stack| stack.refs.values());
        let peeled = records.filter_map(|record| match &record.value {
            Value::Direct(id, Some(peeled)) => Some((id.clone(), peeled.clone())),
            _ => None,
        });
        let peeled = peeled.collect();
        let merged = Merged {
            versions,
            refs,
            logs,
            peeled,
        };

        let mut heads = merged.refs.get(HEAD).into_iter().flatten().map(ref_text);
        let mut head = Versions {
            current: heads.next(),
            losers: heads.collect(),
            fenced: Vec::new(),
        };
        let mut packed = merged.packed();
        for stack in fenced {
            let changed = || stack.refs.iter().filter(|(_, record)| record.index > fork);
            let ids =
                changed().filter_map(|(name, record)| Some((name.as_str(), packed_id(name, &record.value)?)));
            packed.fenced.push(write_table(&ids.collect()));
            let heads = changed().filter(|(name, _)| *name == HEAD);
            head.fenced
                .extend(heads.map(|(_, record)| ref_text(&record.value)));
            if let Some(stashes) = stack.logs.get(STASH) {
                let log = self.files.entry("logs/refs/stash".to_owned()).or_default();
                log.fenced.push(log_text(stashes.values()));
            }
        }
        self.files.insert(format!("{worktree}{HEAD}"), head);
        if worktree.is_empty() {
            self.files.insert(PACKED_REFS.to_owned(), packed);
        }
        for (name, log) in &merged.logs {
            self.files
                .entry(format!("{worktree}logs/{name}"))
                .or_default()
                .current = Some(log_text(log));
        }
        if MERGE_MARKS.iter().any(|mark| merged.refs.contains_key(*mark)) {
            self.merging.insert(worktree.to_owned());
        }
        self.stacks.insert(worktree.to_owned(), merged);
    }

    /// Replaces the repair's writes to refs with new tables and lists. The former tables stay, for versions of a list that
    /// have yet to arrive; `git gc` removes them.
    pub(super) fn encode_stacks(
        &self,
        writes: Vec<(String, Vec<u8>)>,
    ) -> Result<Vec<(String, Vec<u8>)>, RepairError> {
        let is_ref = |name: &str| matches!(role_of(name.as_bytes()), Role::Ref | Role::RefTable);
        let (refs, others): (Vec<_>, Vec<_>) = writes.into_iter().partition(|(name, _)| is_ref(name));
        let mut encoded = Vec::new();
        for (worktree, merged) in &self.stacks {
            let own = refs.iter().filter(|(name, _)| split_worktree(name).0 == worktree);
            let mut own: BTreeMap<&str, &[u8]> = own
                .map(|(name, bytes)| (split_worktree(name).1, &bytes[..]))
                .collect();
            if own.is_empty() && merged.versions.len() == 1 {
                continue;
            }
            let list = format!("{worktree}{TABLES_LIST}");
            let malformed = || RepairError::Malformed(list.clone());
            let preferred = merged
                .refs
                .iter()
                .filter_map(|(name, values)| Some((name.clone(), values.first()?.clone())));
            let mut values: BTreeMap<String, Value> = preferred.collect();
            if worktree.is_empty() {
                let table = own.remove(PACKED_REFS).or_else(|| self.current(PACKED_REFS));
                values.retain(|name, value| packed_id(name, value).is_none());
                for (name, id) in table.and_then(read_table).ok_or_else(malformed)? {
                    values.insert(name.to_owned(), merged.direct(id));
                }
            }
            for (name, bytes) in own {
                let target = symbolic(bytes).map(|target| Value::Symbolic(target.to_owned()));
                let value = target.or_else(|| object_id(bytes).map(|id| merged.direct(id)));
                values.insert(name.to_owned(), value.ok_or_else(malformed)?);
            }
            if let Some(stack) = merged.with_refs(values) {
                let (name, table) = stack.to_table().ok_or_else(malformed)?;
                encoded.push((format!("{worktree}reftable/{name}"), table));
                encoded.push((list, format!("{name}\n").into_bytes()));
            }
        }
        // The index comes first: once the list is replaced, a repeated repair no longer sees that the branch has changed.
        Ok([others, encoded].concat())
    }
}

/// Answers for the files that a stack stands for.
pub(super) struct StackHistory<'a> {
    pub(super) merged: &'a Merged,
    pub(super) ledger: &'a dyn FileHistory,
}

impl FileHistory for StackHistory<'_> {
    fn existed(&self, name: &str) -> bool {
        let mut versions = self.merged.versions.iter();
        versions.any(|(_, stack)| stack.refs.contains_key(name))
    }

    fn raced_with_table(&self, _name: &str) -> bool {
        false
    }

    /// Presents `HEAD` as detached at the commit that it resolved to. A list that has been replaced gives no commit.
    fn beside_index(&self, index: ContentHash, _name: &str) -> Option<ContentHash> {
        let list = self.ledger.beside_index(index, TABLES_LIST)?;
        let stack = self.merged.versions.iter().find(|(content, _)| *content == list);
        let head = stack.and_then(|(_, stack)| match &stack.refs.get(HEAD)?.value {
            Value::Symbolic(branch) => stack.refs.get(branch).map(|record| &record.value),
            detached @ Value::Direct(..) => Some(detached),
        });
        Some(ContentHash::of(&head.map(ref_text).unwrap_or_default()))
    }
}
