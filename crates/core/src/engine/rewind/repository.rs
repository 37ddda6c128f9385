//! Keeps git directories consistent: an existing one stays as it is, and a deleted one returns whole.
//!
//! Rewinding refs and reflogs would drop later commits. The work tree is rewound like other files.

use std::collections::BTreeMap;

use super::changes::{PathTarget, present};
use super::{Facts, Reason};
use crate::engine::io::StateView;
use crate::file_set::Role;
use crate::file_set::git::{GitDir, role_of};
use crate::fold::{PathState, Version, WriteOrder};
use crate::rel_path::RelPath;

/// Replaces the wanted entries inside git directories. Returns the directories that stay.
pub(super) fn adjust(
    view: &dyn StateView,
    facts: &mut dyn Facts,
    paths: &mut BTreeMap<RelPath, PathTarget>,
) -> BTreeMap<RelPath, Reason> {
    let mut members: BTreeMap<GitDir, Vec<RelPath>> = BTreeMap::new();
    let mut known: BTreeMap<Option<RelPath>, Option<GitDir>> = BTreeMap::new();
    for path in paths.keys() {
        let dir = known
            .entry(path.parent())
            .or_insert_with(|| GitDir::containing(path, |it| view.has_history(it)));
        if let Some(dir) = dir {
            members.entry(dir.clone()).or_default().push(path.clone());
        }
    }
    let mut left = BTreeMap::new();
    for (dir, members) in members {
        let Some(head) = dir.file("HEAD") else { continue };
        let exists = paths
            .get(&head)
            .map_or_else(|| present(view, &head).is_some(), |it| it.now.is_some());
        let reason = match () {
            () if exists => Some(Reason::Repository),
            // Its deletion is held here, so the ledger still has its newest state.
            () if present(view, &head).is_some()
                && paths.get(&head).is_some_and(|it| it.wanted.is_some()) =>
            {
                for path in &members {
                    paths
                        .entry(path.clone())
                        .and_modify(|it| it.wanted = present(view, path));
                }
                None
            }
            () if paths.get(&head).is_none_or(|it| it.wanted.is_none()) => None,
            () => undelete(view, facts, (&dir, &head), &members, paths).err(),
        };
        if let Some(reason) = reason {
            if members.iter().any(|path| paths[path].differs()) {
                left.insert(dir.path().cloned().unwrap_or(head), reason);
            }
            for path in members {
                paths
                    .entry(path)
                    .and_modify(|it| *it = PathTarget::none(it.now.take()));
            }
        }
    }
    left
}

/// Wants the newest state before the deletion whose objects and refs can all be fetched.
fn undelete(
    view: &dyn StateView,
    facts: &mut dyn Facts,
    (dir, head): (&GitDir, &RelPath),
    members: &[RelPath],
    paths: &mut BTreeMap<RelPath, PathTarget>,
) -> Result<(), Reason> {
    // After a rename, only the present name has the latest commits.
    let history = |path: &RelPath| match &paths[path].source {
        Some((source, _)) if !view.has_history(path) => view.versions_of(source),
        _ => view.versions_of(path),
    };
    let histories: Vec<Vec<Version>> = members.iter().map(history).collect();
    let role = |path: &RelPath| role_of(dir.escaped_name_of(path).unwrap_or_default().as_bytes());
    let writes = histories
        .iter()
        .flatten()
        .filter(|it| it.node().is_some_and(|node| !node.is_dir()));
    let last_write = writes.map(Version::order).max();
    // The deletion begins after the last write.
    let mut is_included: Box<dyn Fn(WriteOrder) -> bool> = Box::new(move |order| Some(order) <= last_write);
    let state = loop {
        let winner = |versions: &Vec<Version>| {
            let included = versions.iter().filter(|it| is_included(it.order()));
            PathState::of(included.cloned().collect()).winner().cloned()
        };
        let state: Vec<Option<Version>> = histories.iter().map(winner).collect();
        let mut gone = Vec::new();
        for (path, version) in members.iter().zip(&state) {
            // Another device may have written to it after the deletion.
            gone.extend(
                version
                    .iter()
                    .filter(|it| path == head && it.entry.is_none())
                    .map(Version::order),
            );
            let file = version
                .as_ref()
                .and_then(|it| Some((it.order(), it.node()?.content()?, it.node()?.size())));
            let is_needed = !matches!(role(path), Role::Plain | Role::Derived | Role::Companion);
            if let Some((order, content, size @ 1..)) = file.filter(|_| is_needed) {
                match facts.absence(content, size) {
                    Some(Reason::Gone) => gone.push(order),
                    Some(reason) => return Err(reason),
                    None => {}
                }
            }
        }
        match gone.into_iter().min() {
            Some(first) => is_included = Box::new(move |order| order < first),
            None => break state,
        }
    };
    let has_head = |(path, version): (&RelPath, &Option<Version>)| {
        path == head && version.iter().any(|it| it.entry.is_some())
    };
    if !members.iter().zip(&state).any(has_head) {
        return Err(Reason::Gone);
    }
    for (path, version) in members.iter().zip(state) {
        if let Some(change) = paths.get_mut(path) {
            let entry = version
                .and_then(|it| it.entry)
                .filter(|_| role(path) != Role::Companion);
            (change.wanted, change.left) = (entry.or_else(|| change.now.clone()), None);
        }
    }
    Ok(())
}
