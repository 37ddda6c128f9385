//! Paths that somebody is waiting for. The mark belongs to the path's need, and ends with it.

use super::ready::Class;
use super::{Need, NeedStage, Work, bytes_of};
use crate::rel_path::RelPath;

/// The work that remains at and below a path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Remaining {
    /// The number of paths that are still to be installed.
    pub files: u64,
    /// The total size of their contents.
    pub bytes: u64,
    /// If all of them are stuck: the first, with the reason.
    pub stuck: Option<(RelPath, String)>,
}

impl Work {
    pub(in crate::engine::folder) fn is_urgent(&self, path: &RelPath) -> bool {
        self.needs.get(path).is_some_and(|state| state.is_urgent)
    }

    /// Marks the need of a path as urgent. If it had no source, the members are asked again.
    pub(in crate::engine) fn prioritize(&mut self, path: &RelPath) {
        let Some(state) = self.state_mut(path).filter(|state| !state.is_urgent) else {
            return;
        };
        state.is_urgent = true;
        let (
            Need::Put {
                content: Some(content),
                ..
            },
            stage,
        ) = (state.need, state.stage)
        else {
            return;
        };
        self.fetching.promote(&content);
        if stage == NeedStage::Fetching {
            self.fetching.promote_outdated(path, &content);
        } else if stage == NeedStage::Parked && self.unsourced.contains(path) {
            self.make_ready(path);
        } else if stage == NeedStage::Ready && !self.ready_puts.contains(Class::Local, path) {
            self.ready_puts.insert(Class::Urgent, path.clone());
        }
    }

    /// Like [`Work::prioritize`], for a path and everything below it.
    pub(in crate::engine) fn prioritize_below(&mut self, path: &RelPath) {
        let lower = self.states_below(path).filter(|(_, state)| !state.is_urgent);
        let lower: Vec<RelPath> = lower.map(|(path, _)| path).collect();
        self.prioritize(path);
        lower.iter().for_each(|path| self.prioritize(path));
    }

    pub(in crate::engine) fn remaining(&self, path: &RelPath) -> Remaining {
        let at = self.state(path).map(|state| (path.clone(), state));
        let needs = at.into_iter().chain(self.states_below(path));
        let (mut remaining, mut all_stuck) = (Remaining::default(), true);
        for (path, state) in needs.filter(|(_, state)| matches!(state.need, Need::Put { .. })) {
            remaining.files += 1;
            remaining.bytes = remaining.bytes.saturating_add(bytes_of(state.need));
            let reason = self
                .reasons
                .get(&path)
                .filter(|_| state.stage == NeedStage::Parked);
            all_stuck &= reason.is_some();
            if remaining.stuck.is_none() {
                remaining.stuck = reason.map(|reason| (path, reason.to_string()));
            }
        }
        remaining.stuck.take_if(|_| !all_stuck);
        remaining
    }
}
