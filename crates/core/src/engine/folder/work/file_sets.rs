//! Installs the members of a file set in an order that keeps the set usable, and keeps companions out of the folder.
//!
//! Refs and indexes wait for the objects of their repository. So do removals of objects, whose replacement may be a pack that is
//! still being fetched. The removal of a ref waits for the ref table into which it may have been packed. In the reftable
//! format, a list waits for its tables, and the removal of a table waits for the list that no longer names it.

use std::collections::{BTreeMap, BTreeSet};

use super::{Need, Work};
use crate::engine::context::Store;
use crate::file_set::Role;
use crate::file_set::git::GitDir;
use crate::rel_path::RelPath;

/// Paths that wait for other members of their set.
#[derive(Debug, Default)]
pub(in crate::engine::folder) struct SetOrder {
    /// By the path at or below which they wait for installs: one of those installs, and the waiting paths.
    waiting: BTreeMap<RelPath, (RelPath, BTreeSet<RelPath>)>,
    /// Paths with no install outstanding at or below them, as found in this round of scheduling.
    complete: BTreeSet<RelPath>,
}

impl SetOrder {
    /// Suspends a path if other members of its set must be installed first; returns whether it did.
    pub(in crate::engine::folder) fn hold(
        &mut self,
        path: &RelPath,
        work: &mut Work,
        store: Store<'_>,
    ) -> bool {
        let Some((dir, role)) = GitDir::member(path, |entry| store.is_live(entry)) else {
            return false;
        };
        let (objects, shallow) = (dir.file("objects"), dir.file("shallow"));
        let prerequisites = match (role, work.removes(path)) {
            (Role::Ref, true) => vec![dir.file("packed-refs")],
            (Role::StackTable, true) => vec![path.with_file_name(b"tables.list").ok()],
            (Role::Object, true) | (Role::Boundary, _) | (Role::Index | Role::Log, false) => vec![objects],
            (Role::Ref | Role::RefTable, false) => vec![objects, shallow],
            (Role::StackList, false) => vec![objects, shallow, path.parent()],
            _ => return false,
        };
        let mut prerequisites = prerequisites.into_iter().flatten();
        prerequisites.any(|first| self.waits_for(path, first, work, store))
    }

    /// Suspends a path if an install at or below `first` is outstanding; returns whether it did.
    fn waits_for(&mut self, path: &RelPath, first: RelPath, work: &mut Work, store: Store<'_>) -> bool {
        if self.complete.contains(&first) {
            return false;
        }
        if let Some((_, waiting)) = self.waiting.get_mut(&first) {
            waiting.insert(path.clone());
        } else if let Some(missing) = missing_in(work, &first, store) {
            self.waiting
                .insert(first, (missing, BTreeSet::from([path.clone()])));
        } else {
            self.complete.insert(first);
            return false;
        }
        work.hold_back(path);
        true
    }

    /// Resumes the paths whose prerequisites are installed.
    pub(in crate::engine::folder) fn release(&mut self, work: &mut Work, store: Store<'_>) {
        self.complete.clear();
        for (first, (missing, waiting)) in std::mem::take(&mut self.waiting) {
            let missing = Some(missing).filter(|missing| lacks_content(work, missing));
            match missing.or_else(|| missing_in(work, &first, store)) {
                Some(missing) => drop(self.waiting.insert(first, (missing, waiting))),
                None => waiting.iter().for_each(|path| work.resume(path)),
            }
        }
    }
}

fn lacks_content(work: &Work, path: &RelPath) -> bool {
    matches!(work.need(path), Some(Need::Put { content: Some(_), .. }))
}

/// Returns a path at or below `first` whose content is still to be installed. Entries below it that replace another are left
/// out: they are no new objects, and may themselves wait for a removal.
fn missing_in(work: &Work, first: &RelPath, store: Store<'_>) -> Option<RelPath> {
    if lacks_content(work, first) && first.file_name() != b"objects" {
        return Some(first.clone());
    }
    let mut paths = work.states_below(first).map(|(path, _)| path);
    paths.find(|path| {
        lacks_content(work, path) && store.installed(path).is_none() && path.file_name() != b"tables.list"
    })
}
