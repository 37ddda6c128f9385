//! Which paths a device excludes: the nearest rule at or above a path decides.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::ShortId;
use crate::ignore::GROUP_FILE;
use crate::rel_path::RelPath;

/// A set of files and directories that follows renames.
#[derive(Debug, Clone, Default)]
pub(super) struct PathSet {
    pub(super) paths: BTreeSet<RelPath>,
    /// Old names of the paths, each with the log and number of the event that renamed it.
    pub(super) renamed: BTreeMap<RelPath, (ShortId, u64)>,
    /// Directories from which files were just moved, each with their new directory and the log and number of the event.
    pub(super) suspected: BTreeMap<RelPath, (RelPath, (ShortId, u64))>,
}

impl PathSet {
    /// Returns whether the path is new.
    pub(super) fn insert(&mut self, path: &RelPath) -> bool {
        self.renamed.remove(path);
        self.paths.insert(path.clone())
    }

    pub(super) fn remove(&mut self, path: &RelPath) {
        self.paths.remove(path);
        self.renamed.remove(path);
    }
}

/// Returns whether a path is one of a set or lies below one.
pub(super) fn covers(set: &BTreeSet<RelPath>, path: &RelPath) -> bool {
    !set.is_empty() && (set.contains(path) || path.ancestors().any(|dir| set.contains(&dir)))
}

pub(super) fn has_below(set: &BTreeSet<RelPath>, dir: &RelPath) -> bool {
    let mut near = (set.range(dir..)).take_while(|path| path.as_bytes().starts_with(dir.as_bytes()));
    near.any(|path| path.is_below(dir))
}

/// The files and directories that a device excludes and includes.
#[derive(Debug, Clone, Default)]
pub struct SelectionRules {
    pub(super) excluded: PathSet,
    pub(super) included: PathSet,
    pub(super) is_opt_in: bool,
}

/// What an exclusion has changed, so that it can be withdrawn.
#[derive(Debug, Default)]
pub(super) struct RuleChange {
    excluded: Vec<RelPath>,
    unpinned: Vec<RelPath>,
    began_opt_in: bool,
}

impl SelectionRules {
    /// Returns the paths that are excluded by name.
    #[must_use]
    pub const fn excluded(&self) -> &BTreeSet<RelPath> {
        &self.excluded.paths
    }

    /// Returns the paths that are included although they lie within an exclusion.
    #[must_use]
    pub const fn included(&self) -> &BTreeSet<RelPath> {
        &self.included.paths
    }

    /// Returns whether the folder itself is excluded.
    #[must_use]
    pub const fn is_opt_in(&self) -> bool {
        self.is_opt_in
    }

    /// Returns whether nothing is excluded.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.excluded().is_empty() && !self.is_opt_in
    }

    /// Returns whether a path is excluded. The directories above an inclusion are not, nor is the group's ignore file.
    #[must_use]
    pub fn excludes(&self, path: &RelPath) -> bool {
        self.lies_in_exclusion(path) && !has_below(self.included(), path)
    }

    /// Returns whether a path is excluded, or is a directory of which only the inclusions are synced.
    #[must_use]
    pub fn lies_in_exclusion(&self, path: &RelPath) -> bool {
        !self.is_empty()
            && self.is_nearest_excluding(Some(path.clone()))
            && path.as_bytes() != GROUP_FILE.as_bytes()
    }

    /// Returns whether anything at or below a path is excluded.
    #[must_use]
    pub fn excludes_any(&self, path: &RelPath) -> bool {
        has_below(self.excluded(), path) || self.lies_in_exclusion(path)
    }

    /// `None` is the folder.
    fn is_nearest_excluding(&self, path: Option<RelPath>) -> bool {
        let verdict = |path: RelPath| match self.excluded().contains(&path) {
            true => Some(true),
            false => self.included().contains(&path).then_some(false),
        };
        let nearest = std::iter::successors(path, RelPath::parent).find_map(verdict);
        nearest.unwrap_or(self.is_opt_in)
    }

    /// Excludes the folder itself.
    pub const fn opt_in(&mut self) {
        self.is_opt_in = true;
    }

    /// Includes these paths, or ends opt-in mode if there are none. Exclusions below them stay.
    pub fn include(&mut self, paths: &[RelPath]) {
        self.is_opt_in &= !paths.is_empty();
        for path in paths {
            self.excluded.remove(path);
            self.included.insert(path);
        }
        let needless = (self.included().iter()).filter(|path| !self.is_nearest_excluding(path.parent()));
        for path in needless.cloned().collect::<Vec<_>>() {
            self.included.remove(&path);
        }
    }

    /// Excludes these paths, or the whole folder if there are none, and ends the inclusions within. A directory gets a rule even
    /// inside an exclusion, so that it stays out when its parent is included. A file does not.
    pub(super) fn exclude(&mut self, paths: &[RelPath], is_dir: impl Fn(&RelPath) -> bool) -> RuleChange {
        let is_within = |it: &&RelPath| paths.is_empty() || paths.iter().any(|path| it.is_within(path));
        let mut change = RuleChange {
            unpinned: self.included().iter().filter(is_within).cloned().collect(),
            began_opt_in: paths.is_empty() && !self.is_opt_in,
            ..RuleChange::default()
        };
        self.is_opt_in |= paths.is_empty();
        change.unpinned.iter().for_each(|path| self.included.remove(path));
        for path in paths {
            if (is_dir(path) || !self.excludes(path)) && self.excluded.insert(path) {
                change.excluded.push(path.clone());
            }
        }
        change
    }

    pub(super) fn withdraw(&mut self, change: &RuleChange) {
        change.excluded.iter().for_each(|path| self.excluded.remove(path));
        self.included.paths.extend(change.unpinned.iter().cloned());
        self.is_opt_in &= !change.began_opt_in;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(names: &str) -> Vec<RelPath> {
        let names = names.split_whitespace();
        names.map(|name| RelPath::parse(name).unwrap()).collect()
    }

    #[track_caller]
    fn check(rules: &SelectionRules, excluded: &str, synced: &str) {
        assert!(paths(excluded).iter().all(|path| rules.excludes(path)));
        assert!(!paths(synced).iter().any(|path| rules.excludes(path)));
    }

    #[test]
    fn the_nearest_rule_decides_and_a_withdrawn_exclusion_changes_nothing() {
        let mut rules = SelectionRules::default();
        rules.exclude(&paths("a a/b/c/d"), |_| true);
        rules.include(&paths("a/b/c a/b/c/d/e"));
        let (excluded, synced) = ("a/x a/b/x a/b/c/d/x", "x a a/b a/b/c/x a/b/c/d/e/x");
        check(&rules, excluded, synced);
        for again in ["a/b", ""] {
            let change = rules.exclude(&paths(again), |_| true);
            check(&rules, "a a/b/c/x a/b/c/d/e/x", GROUP_FILE);
            rules.withdraw(&change);
            check(&rules, excluded, synced);
        }
        rules.include(&paths("a"));
        check(&rules, "a/b/c/d/x", "a/x a/b/x a/b/c/d/e/x");
        assert_eq!(Vec::from_iter(rules.included().clone()), paths("a/b/c/d/e"));
    }

    #[test]
    fn freeing_a_file_inside_an_exclusion_adds_no_rule() {
        let mut rules = SelectionRules::default();
        rules.exclude(&[], |_| true);
        rules.include(&paths("pinned dir"));
        rules.exclude(&paths("pinned fetched dir/file"), |_| false);
        assert_eq!(Vec::from_iter(rules.excluded().clone()), paths("dir/file"));
        check(&rules, "pinned fetched dir/file", "dir/other");
    }
}
