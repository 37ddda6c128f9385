//! Computes a merge, or its undo, from the ledger and the bytes of the versions.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_texts::{is_text, merge};

use super::ancestor::{Ancestor, common_ancestor};
use super::record::{authors_of, parents_of};
use super::{MergeChange, MergeError, MergePlan, MergeRecord, MergeStep};
use crate::engine::io::StateView;
use crate::engine::io::merge_rules::{GROUP_IGNORE_FILE, MergeRules, Method};
use crate::engine::replica::versions::conflicting;
use crate::file_set::git::GitDir;
use crate::fold::Version;
use crate::ids::{ContentHash, Dot, ShortId};
use crate::ledger::annotation::merge_note::{MergeKind, MergeNote};
use crate::rel_path::RelPath;
use crate::tree::{Entry, Node};

/// The largest version that is merged by lines, which takes quadratic time at worst.
const MAX_TEXT: u64 = 256 << 10;
/// The largest version that is passed to a program; all versions are in memory at once.
const MAX_PROGRAM_INPUT: u64 = 16 << 20;

impl MergePlan {
    /// Plans the merge of all versions of a conflict. Roles and locks are checked when the result is written.
    ///
    /// # Errors
    /// If the rules, the sizes or the history do not allow a merge.
    pub fn new(view: &dyn StateView, path: &RelPath, rules: &MergeRules) -> Result<Self, MergeError> {
        let in_git_dir = GitDir::containing(path, |other| view.has_history(other)).is_some();
        let method = rules
            .method(path)
            .filter(|_| !in_git_dir)
            .ok_or(MergeError::UnsupportedKind)?;
        if let Some(plan) = Self::dropping_empty(view, path) {
            return Ok(plan);
        }
        if method == Method::DropEmpty {
            return Err(MergeError::UnsupportedKind);
        }
        let plan = Self::of_copies(view, path, method, |_| true)?;
        let by_lines = method.program().is_none();
        let lacks_ancestor = |step: &MergeStep| match method {
            Method::Lines(_) => step.base.is_none(),
            Method::Program(_) | Method::Patterns | Method::DropEmpty => step.is_ambiguous,
        };
        if plan.steps.iter().any(lacks_ancestor) {
            return Err(MergeError::NoAncestor);
        }
        let limit = if by_lines { MAX_TEXT } else { MAX_PROGRAM_INPUT };
        if plan.contents().values().any(|size| *size > limit) {
            return Err(MergeError::TooLarge);
        }
        Ok(plan)
    }

    /// Plans the merge of a new, empty file with the best written one. Emptying a file that both sides had is an edit instead.
    fn dropping_empty(view: &dyn StateView, path: &RelPath) -> Option<Self> {
        let state = view.path_state(path)?;
        let versions = conflicting(&state);
        let (file, copies) = versions.split_first()?;
        let copy = copies
            .iter()
            .find(|copy| is_empty_file(copy) != is_empty_file(file))?;
        let plan = Self::of_copies(view, path, Method::DropEmpty, |dot| dot == copy.dot).ok()?;
        let is_new = |step: &MergeStep| !step.is_ambiguous && step.base.is_none();
        plan.steps.iter().all(is_new).then_some(plan)
    }

    /// Returns the change if its contents are those of one of the versions, so that nothing needs to be read.
    #[must_use]
    pub fn known_change(&self) -> Option<MergeChange> {
        let mut entries = self.steps.iter().map(|step| &step.theirs).chain([&self.file]);
        let written = entries.find(|entry| self.method == Method::DropEmpty && entry.node.size() > 0)?;
        Some(MergeChange {
            note: self.note.clone(),
            node: written.node.clone(),
            mode: written.mode,
        })
    }

    fn of_copies(
        view: &dyn StateView,
        path: &RelPath,
        method: Method,
        is_chosen: impl Fn(Dot) -> bool,
    ) -> Result<Self, MergeError> {
        let state = view.path_state(path).unwrap_or_default();
        let versions = conflicting(&state);
        let (file, copies) = versions.split_first().ok_or(MergeError::NoConflict)?;
        let (mut parents, mut authors) = (vec![file.dot], authors_of(view, file));
        let (mut ours, mut steps) = (state.heads_with(file.node()), Vec::new());
        for copy in copies.iter().filter(|copy| is_chosen(copy.dot)) {
            if parents.len() == MergeNote::MAX_PARENTS {
                return Err(MergeError::TooLarge);
            }
            let theirs = state.heads_with(copy.node());
            let (base, is_ambiguous) = match common_ancestor(view, path, &ours, &theirs) {
                Ancestor::Found(version) => (file_entry(&version).ok(), false),
                Ancestor::Unrelated => (None, false),
                Ancestor::Ambiguous => (None, true),
            };
            steps.push(MergeStep {
                theirs: file_entry(copy)?,
                base,
                is_ambiguous,
            });
            ours.extend(theirs);
            parents.push(copy.dot);
            authors.extend(authors_of(view, copy));
        }
        let mut seen = BTreeSet::new();
        authors.retain(|author| seen.insert(*author));
        authors.truncate(MergeNote::MAX_PARENTS);
        let kind = method.program().map_or(MergeKind::Lines, |_| MergeKind::Program);
        let note = MergeNote {
            path: path.clone(),
            kind,
            parents,
            authors,
        };
        Ok(Self {
            method,
            note,
            file: file_entry(file)?,
            steps,
        })
    }

    /// Returns the file's path.
    #[must_use]
    pub const fn path(&self) -> &RelPath {
        &self.note.path
    }

    /// Returns the number of the program to run for each step; `None` for a merge by lines.
    #[must_use]
    pub const fn program(&self) -> Option<usize> {
        self.method.program()
    }

    /// Returns the versions to merge, the file first.
    #[must_use]
    pub fn parents(&self) -> &[Dot] {
        &self.note.parents
    }

    /// Returns the version that the first step merges into.
    #[must_use]
    pub const fn file(&self) -> &Entry {
        &self.file
    }

    /// Returns the steps in order.
    #[must_use]
    pub fn steps(&self) -> &[MergeStep] {
        &self.steps
    }

    /// Returns the contents to read, with their sizes.
    #[must_use]
    pub fn contents(&self) -> BTreeMap<ContentHash, u64> {
        let entries = self
            .steps
            .iter()
            .flat_map(|step| step.base.iter().chain([&step.theirs]));
        let nodes = entries.chain([&self.file]).map(|entry| &entry.node);
        nodes
            .filter_map(|node| Some((node.content()?, node.size())))
            .collect()
    }

    /// Merges the versions line by line.
    ///
    /// # Errors
    /// If a content is missing or binary, changes overlap, or the format's parser does not confirm the result.
    pub fn merge_lines(&self, contents: &BTreeMap<ContentHash, Vec<u8>>) -> Result<Vec<u8>, MergeError> {
        if let Some(content) = self.known_change().and_then(|change| change.node.content()) {
            return contents.get(&content).cloned().ok_or(MergeError::Unavailable);
        }
        let text = |entry: &Entry| {
            let bytes = entry.node.content().and_then(|content| contents.get(&content));
            let bytes = bytes.ok_or(MergeError::Unavailable)?;
            is_text(bytes)
                .then_some(bytes.as_slice())
                .ok_or(MergeError::UnsupportedKind)
        };
        self.steps
            .iter()
            .try_fold(text(&self.file)?.to_vec(), |ours, step| {
                let base = step.base.as_ref().ok_or(MergeError::NoAncestor).and_then(text);
                let theirs = text(&step.theirs)?;
                if self.method == Method::Patterns {
                    return merge_patterns(base.unwrap_or_default(), &ours, theirs);
                }
                let base = base?;
                let merged = merge(Some(base), ("", &ours), ("", theirs));
                match self.method {
                    _ if merged.touching > 0 => Err(MergeError::Overlap),
                    Method::Lines(Some(format))
                        if !format.confirms_merge(base, &ours, theirs, &merged.text) =>
                    {
                        Err(MergeError::Rejected)
                    }
                    _ => Ok(merged.text),
                }
            })
    }

    /// Returns the change that makes `merged` the file.
    #[must_use]
    pub fn change(&self, merged: &[u8]) -> MergeChange {
        let mode = self.steps.iter().fold(self.file.mode, |ours, step| {
            merge_modes(step.base.as_ref().map(|base| base.mode), ours, step.theirs.mode)
        });
        let node = Node::File {
            content: ContentHash::of(merged),
            size: merged.len() as u64,
        };
        MergeChange {
            note: self.note.clone(),
            node,
            mode: self.known_change().map_or(mode, |change| change.mode),
        }
    }
}

impl MergeChange {
    /// Returns the change for a user's merge of the file with these conflict copies. Without copies, the conflict remains
    /// and is no longer merged automatically.
    ///
    /// # Errors
    /// If the versions are not conflicting regular files, or are too many.
    pub fn manual(
        view: &dyn StateView,
        path: &RelPath,
        copies: &[Dot],
        merged: &[u8],
    ) -> Result<Self, MergeError> {
        let mut plan = MergePlan::of_copies(view, path, Method::Lines(None), |dot| copies.contains(&dot))?;
        plan.note.kind = if plan.steps.is_empty() {
            MergeKind::Partial
        } else {
            MergeKind::Manual
        };
        Ok(plan.change(merged))
    }

    /// Returns the file's path.
    #[must_use]
    pub const fn path(&self) -> &RelPath {
        &self.note.path
    }

    /// Returns the new contents' hash and size.
    #[must_use]
    pub const fn node(&self) -> &Node {
        &self.node
    }
}

/// The undo of a merge. The parents become ordinary files rather than a conflict, which older releases would merge again.
#[derive(Debug, Clone)]
pub struct Unmerge {
    /// The file's present name.
    pub path: RelPath,
    /// The parents to write beside the file first, each with its author.
    pub separate: Vec<(ShortId, Entry)>,
    /// Puts the first parent back. `None` if the file has changed since the merge; all parents are then in `separate`.
    pub restore: Option<MergeChange>,
}

impl Unmerge {
    /// Plans the undo of a merge from [`merges_of`](crate::engine::merging::merges_of).
    ///
    /// # Errors
    /// If the merge is already undone or is of the ignore rules, or a parent has lost its authorization.
    pub fn new(view: &dyn StateView, record: &MergeRecord) -> Result<Self, MergeError> {
        if record.is_undone || !record.note.kind.is_merge() {
            return Err(MergeError::AlreadyUndone);
        }
        let path = &record.note.path;
        if path.as_bytes() == GROUP_IGNORE_FILE {
            return Err(MergeError::DropsIgnoreRules);
        }
        let merged = view.version(path, record.dot).ok_or(MergeError::Unavailable)?;
        let mut separate = Vec::new();
        for parent in parents_of(view, &merged, &record.note).ok_or(MergeError::Unavailable)? {
            let author = authors_of(view, &parent).first().copied();
            separate.push((author.unwrap_or(parent.dot.device), file_entry(&parent)?));
        }
        let path = record.current_path(view);
        let state = view.path_state(&path).unwrap_or_default();
        let unchanged = state.winner().filter(|file| file.node() == merged.node());
        let restore = unchanged.map(|file| {
            let (_, Entry { node, mode, .. }) = separate.remove(0);
            let note = MergeNote {
                path: path.clone(),
                kind: MergeKind::Undo,
                parents: vec![file.dot],
                authors: record.note.authors.clone(),
            };
            MergeChange { note, node, mode }
        });
        Ok(Self {
            path,
            separate,
            restore,
        })
    }
}

pub(in crate::engine) fn is_empty_file(version: &Version) -> bool {
    matches!(version.node(), Some(Node::File { size: 0, .. }))
}

fn file_entry(version: &Version) -> Result<Entry, MergeError> {
    let entry = version.entry.clone();
    entry
        .filter(|entry| entry.node.content().is_some())
        .ok_or(MergeError::NoConflict)
}

/// Keeps every ignore pattern that neither side removed. Negated patterns depend on their order and are not merged.
fn merge_patterns(base: &[u8], ours: &[u8], theirs: &[u8]) -> Result<Vec<u8>, MergeError> {
    let texts =
        [base, ours, theirs].map(|bytes| Some(str::from_utf8(bytes).ok()?.trim_start_matches('\u{feff}')));
    let [Some(base), Some(ours), Some(theirs)] = texts else {
        return Err(MergeError::UnsupportedKind);
    };
    if ours
        .lines()
        .chain(theirs.lines())
        .any(|line| line.starts_with('!'))
    {
        return Err(MergeError::Overlap);
    }
    let [in_base, in_ours, in_theirs] =
        [base, ours, theirs].map(|text| text.lines().collect::<BTreeSet<_>>());
    let kept = ours
        .lines()
        .filter(|line| in_theirs.contains(line) || !in_base.contains(line));
    let added = theirs
        .lines()
        .filter(|line| !in_ours.contains(line) && !in_base.contains(line));
    Ok(kept
        .chain(added)
        .flat_map(|line| [line, "\n"])
        .collect::<String>()
        .into_bytes())
}

/// Applies the permission bits that either side changed. Without an ancestor, the owner keeps every right, and others keep
/// only those that both sides grant.
const fn merge_modes(base: Option<u32>, ours: u32, theirs: u32) -> u32 {
    match base {
        Some(base) => base ^ ((ours ^ base) | (theirs ^ base)),
        None => (ours & theirs) | ((ours | theirs) & 0o700),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignore_patterns_merge_as_a_set_unless_one_is_negated() {
        assert_eq!(
            merge_patterns(b"a\nb\nc\n", b"b\nc\nx", b"a\nc\ny\nx\n"),
            Ok(b"c\nx\ny\n".to_vec())
        );
        assert_eq!(merge_patterns(b"", b"x\n", b"y\n"), Ok(b"x\ny\n".to_vec()));
        assert_eq!(merge_patterns(b"", b"x\n", b"!x\n"), Err(MergeError::Overlap));
    }

    #[test]
    fn modes_merge_bit_by_bit() {
        assert_eq!(merge_modes(Some(0o644), 0o644, 0o755), 0o755);
        assert_eq!(merge_modes(Some(0o644), 0o600, 0o744), 0o700);
        assert_eq!(merge_modes(None, 0o755, 0o640), 0o740);
    }
}
