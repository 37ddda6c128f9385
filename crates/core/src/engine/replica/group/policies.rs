//! The owners' rules on how locks are used at and below paths.
//!
//! A rule applies to its path and to everything below it, except where a more specific rule applies. Of several rules for one
//! path the newest counts, in the order in which admin events are evaluated. A write is checked against the rules that its
//! author had seen.

use super::Group;
use crate::access::{History, Role};
use crate::ids::Dot;
use crate::ledger::{Item, Policy};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// An owner's rule for a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Rule {
    /// The item that set it.
    pub(in crate::engine) dot: Dot,
    /// Its event's clock.
    pub(in crate::engine) hlc: Hlc,
    /// The path; `None`: the whole folder.
    pub(in crate::engine) path: Option<RelPath>,
    pub(in crate::engine) policy: Policy,
}

impl Rule {
    fn covers(&self, path: &RelPath) -> bool {
        let at = self.path.as_ref();
        at.is_none_or(|at| at == path || path.is_below(at))
    }
}

impl Group {
    /// Returns the valid rules, in the order in which admin events are evaluated.
    pub(in crate::engine) fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// Returns the newest policy for exactly this path; `None`: there is none.
    pub(in crate::engine) fn policy_set_at(&self, path: Option<&RelPath>) -> Option<Policy> {
        let last = self.rules.iter().rfind(|rule| rule.path.as_ref() == path);
        last.map(|rule| rule.policy)
    }

    /// Returns the policy that applies to a path for a device that had seen these rules.
    pub(in crate::engine::replica) fn policy_at(
        &self,
        path: &RelPath,
        seen: impl Fn(&Rule) -> bool,
    ) -> Policy {
        let covering = self.rules.iter().filter(|rule| rule.covers(path) && seen(rule));
        // Of several rules for one path, `max_by_key` returns the last.
        let nearest = covering.max_by_key(|rule| rule.path.as_ref().map(|path| path.as_bytes().len()));
        nearest.map(|rule| rule.policy).unwrap_or_default()
    }

    pub(super) fn find_rules(&self) -> Vec<Rule> {
        let events = self.history.iter().flat_map(History::events);
        let items = events.flat_map(|event| self.items_of(event).map(move |(dot, item)| (event, dot, item)));
        let rules = items.filter_map(|(event, dot, item)| match item {
            Item::Policy { path, policy } if self.may_rule(dot) => Some(Rule {
                dot,
                hlc: event.hlc,
                path: path.clone(),
                policy: *policy,
            }),
            _ => None,
        });
        rules.collect()
    }

    /// Returns whether the author of an admin event may set rules for locks in it.
    pub(super) fn may_rule(&self, dot: Dot) -> bool {
        let Some(author) = self.device(dot.device) else {
            return false;
        };
        let mut acting = self.rights.live_at(&author, dot.device, (dot.seq, dot.item));
        acting.any(|grant| grant.role == Role::Owner)
    }
}
