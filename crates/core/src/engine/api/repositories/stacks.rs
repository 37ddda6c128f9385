//! Ledger queries for repositories in the reftable format.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::io::StateView;
use crate::engine::lineage::former_versions;
use crate::file_set::git::GitDir;
use crate::file_set::git::reftable::top_index;
use crate::fold::Version;
use crate::ids::Dot;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Node};

impl GitDir {
    /// Returns the entry of a table, also if a compaction has deleted it. Tables are immutable, so any version will do.
    #[must_use]
    pub fn table_entry(&self, view: &dyn StateView, name: &str) -> Option<Entry> {
        let path = self.file(name)?;
        let file = |versions: Vec<Version>| {
            let mut entries = versions.into_iter().rev().filter_map(|version| version.entry);
            entries.find(|entry| entry.node.content().is_some())
        };
        file(view.versions_of(&path)).or_else(|| former_versions(view, &path).into_values().find_map(file))
    }

    /// Returns the last update index of the newest list from which all concurrent versions of a list of tables descend. `tables`
    /// has every path that the list's directory ever had.
    #[must_use]
    pub fn fork_index(&self, view: &dyn StateView, list: &str, tables: &[RelPath]) -> Option<u64> {
        let path = self.file(list)?;
        let (state, versions) = (view.path_state(&path)?, view.versions_of(&path));
        let versions: BTreeMap<Dot, &Version> =
            versions.iter().map(|version| (version.dot, version)).collect();
        let heads = state.heads.iter().chain(&state.fenced);
        let lines: Vec<_> = heads
            .filter(|head| head.entry.is_some())
            .map(|head| ancestors(head, &versions))
            .collect();
        let (first, others) = lines.split_first()?;
        let others: Vec<BTreeSet<_>> = others
            .iter()
            .map(|line| line.iter().filter_map(|node| node.content()).collect())
            .collect();
        let is_common = |node: &&&Node| {
            let content = node.content();
            content.is_some_and(|content| others.iter().all(|line| line.contains(&content)))
        };
        let ancestor = first.iter().find(is_common)?;
        let names = tables
            .iter()
            .filter_map(|path| std::str::from_utf8(path.file_name()).ok());
        top_index(ancestor.content()?, ancestor.size(), &names.collect::<Vec<_>>())
    }
}

/// Returns a version's content and those that it was made from, newest first. The line ends at a version that replaces different
/// contents: it resolves a conflict, and need not contain all of them.
fn ancestors<'v>(head: &'v Version, versions: &BTreeMap<Dot, &'v Version>) -> Vec<&'v Node> {
    let parent = |version: &&'v Version| {
        let mut bases = version.base.iter().map(|dot| versions.get(dot).copied());
        let first = bases.next()??;
        let is_same = |other: Option<&Version>| other.is_some_and(|other| other.node() == first.node());
        bases.all(is_same).then_some(first)
    };
    let line = std::iter::successors(Some(head), parent).take(versions.len() + 1);
    line.map_while(Version::node).collect()
}
