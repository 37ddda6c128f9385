//! Recomputes a path's state from all items that concern it.

use std::collections::BTreeMap;

use super::path::{PathState, Version, WriteOrder, behind};
use crate::ids::Dot;
use crate::tree::Node;

/// An item about a path that satisfies the base rule.
#[derive(Debug, Clone)]
pub enum Operation {
    /// Writes this version.
    Write {
        /// The new version.
        version: Box<Version>,
        /// Whether the path may be changed only under a lock, according to the events that its author had received.
        needs_lock: bool,
    },
    /// Discards these versions, which need not be shown any more.
    Discard(Vec<Dot>),
}

/// A path's state during recomputation, with everything else that is stored about the path.
#[derive(Debug, Default)]
pub struct Rebuilt {
    /// The state.
    pub state: PathState,
    /// All versions, with their origins.
    pub known: BTreeMap<Dot, Version>,
    /// The greatest order of a write that replaced each content.
    pub replaced: BTreeMap<Node, WriteOrder>,
}

impl Rebuilt {
    /// Starts without versions; the parts that do not follow from versions are copied from the old state.
    #[must_use]
    pub fn new(old: &PathState) -> Self {
        Self {
            state: PathState {
                shown: old.shown.clone(),
                fences: old.fences.clone(),
                ..PathState::default()
            },
            ..Self::default()
        }
    }

    /// Applies the next item, in an order that respects what their authors had received.
    pub fn take(&mut self, order: WriteOrder, dot: Dot, item: Operation) {
        let named = |known: &BTreeMap<Dot, Version>, dots: &[Dot]| -> Vec<Version> {
            dots.iter().filter_map(|dot| known.get(dot)).cloned().collect()
        };
        match item {
            Operation::Discard(drop) => self.state.discard(&named(&self.known, &drop)),
            Operation::Write { version, needs_lock } => {
                let mut version = *version;
                let base = named(&self.known, &version.base);
                if needs_lock {
                    version.require_lock(&base);
                }
                version.origins = Version::origins_of(version.entry.as_ref(), &base);
                let replaced_by = version.node().and_then(|node| self.replaced.get(node)).copied();
                self.known.insert(dot, version.clone());
                let behind = behind(&base, |dot| self.known.get(dot).cloned());
                for node in self.state.apply(version, &base, &behind, replaced_by).replaced {
                    let known = self.replaced.entry(node).or_insert(order);
                    *known = order.max(*known);
                }
            }
        }
    }
}

impl PathState {
    /// Folds some versions of a path, whose relation to locks is already known.
    #[must_use]
    pub fn of(mut versions: Vec<Version>) -> Self {
        versions.sort_by_key(|version| (version.order(), version.dot));
        let mut rebuilt = Rebuilt::default();
        for version in versions {
            let (order, dot) = (version.order(), version.dot);
            let (version, needs_lock) = (Box::new(version), false);
            rebuilt.take(order, dot, Operation::Write { version, needs_lock });
        }
        rebuilt.state
    }
}
