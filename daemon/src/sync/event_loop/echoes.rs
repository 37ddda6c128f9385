//! Defers watcher hints caused by the daemon's own installs, which look like a user's changes.
//!
//! The scanner compares the folder with the store. Before an install is recorded, it would read the new file,
//! report it as a local change, and have to rescan it. So hints for that path wait until the install is
//! recorded. The scan then finds any change that a user made meanwhile.

use std::collections::{BTreeSet, VecDeque};

use p2p_sync_core::engine::{BatchNo, InstallAction, InstallJob};
use p2p_sync_core::rel_path::RelPath;

/// The paths of a group of installs.
#[derive(Debug)]
struct Group {
    paths: BTreeSet<RelPath>,
    /// The batch that records the group; `None` while it is being installed.
    recorded_in: Option<BatchNo>,
}

/// The hints that wait, and for what.
#[derive(Debug, Default)]
pub(super) struct Echoes {
    /// Groups that are not recorded durably, oldest first.
    groups: VecDeque<Group>,
    waiting: BTreeSet<RelPath>,
}

impl Echoes {
    /// Records that a group of installs begins.
    pub(super) fn begin(&mut self, jobs: &[InstallJob]) {
        let mut paths = BTreeSet::new();
        for job in jobs {
            paths.insert(job.path.clone());
            if let InstallAction::Move { from, .. } = &job.action {
                paths.insert(from.clone());
            }
        }
        self.groups.push_back(Group {
            paths,
            recorded_in: None,
        });
    }

    /// Records that the oldest group under way was installed, and which batch records it.
    pub(super) fn installed(&mut self, recorded_in: BatchNo) {
        if let Some(group) = self.groups.iter_mut().find(|group| group.recorded_in.is_none()) {
            group.recorded_in = Some(recorded_in);
        }
    }

    /// Keeps those of the hinted paths that have to wait, and returns the others.
    pub(super) fn keep(&mut self, mut hinted: Vec<RelPath>) -> Vec<RelPath> {
        if !self.groups.is_empty() {
            let groups = &self.groups;
            self.waiting
                .extend(hinted.extract_if(.., |path| is_changing(groups, path)));
        }
        hinted
    }

    /// Returns whether any hint waits.
    pub(super) fn is_any_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Records that all batches up to this one are durable; returns the paths that need not wait any more.
    pub(super) fn durable(&mut self, through: BatchNo) -> Vec<RelPath> {
        let recorded = |group: &Group| group.recorded_in.is_some_and(|no| no <= through);
        let before = self.groups.len();
        self.groups.retain(|group| !recorded(group));
        if self.groups.len() == before {
            return Vec::new();
        }
        let groups = &self.groups;
        self.waiting
            .extract_if(.., |path| !is_changing(groups, path))
            .collect()
    }
}

/// Returns whether an install changes a path, or may have made the directory there.
fn is_changing(groups: &VecDeque<Group>, path: &RelPath) -> bool {
    let first_below = path.join(b"\x01").ok();
    groups.iter().any(|group| {
        let next = || group.paths.range(first_below.clone()?..).next();
        group.paths.contains(path) || next().is_some_and(|next| next.is_below(path))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(names: &[&str]) -> Vec<RelPath> {
        names.iter().map(|name| RelPath::parse(*name).unwrap()).collect()
    }

    fn removals(names: &[&str]) -> Vec<InstallJob> {
        let job = |path| InstallJob {
            path,
            expect: None,
            action: InstallAction::Remove,
        };
        paths(names).into_iter().map(job).collect()
    }

    #[test]
    fn a_hint_at_an_install_waits_until_it_is_recorded() {
        let mut echoes = Echoes::default();
        assert_eq!(echoes.keep(paths(&["a"])), paths(&["a"]));
        echoes.begin(&removals(&["a", "d/e/f"]));
        let hinted = paths(&["a", "b", "d", "d/e", "d/e/f", "d/e/g", "d-e"]);
        assert_eq!(echoes.keep(hinted), paths(&["b", "d/e/g", "d-e"]));
        assert!(echoes.is_any_waiting());
        assert_eq!(echoes.durable(BatchNo(7)), []);
        echoes.installed(BatchNo(8));
        assert_eq!(echoes.durable(BatchNo(7)), []);
        assert_eq!(echoes.durable(BatchNo(8)), paths(&["a", "d", "d/e", "d/e/f"]));
        assert!(!echoes.is_any_waiting());
        assert_eq!(echoes.keep(paths(&["a"])), paths(&["a"]));
    }

    #[test]
    fn a_path_of_two_groups_waits_for_both() {
        let mut echoes = Echoes::default();
        echoes.begin(&removals(&["a", "b"]));
        echoes.begin(&removals(&["b"]));
        assert_eq!(echoes.keep(paths(&["a", "b"])), []);
        echoes.installed(BatchNo(1));
        assert_eq!(echoes.durable(BatchNo(1)), paths(&["a"]));
        echoes.installed(BatchNo(2));
        assert_eq!(echoes.durable(BatchNo(2)), paths(&["b"]));
    }
}
