//! Determines which items of an event take effect, for users who read the ledger.
//!
//! The result follows from the rights known here at the time of the call, in time that depends only on the event and its author's
//! grants. A later Revoke can change it.

use super::Replica;
use crate::access::Role;
use crate::ids::ShortId;
use crate::ledger::{EventKind, Item, VerifiedEvent};

/// Which items of an event take effect.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Verdict {
    /// The strongest role that the author had when making the event; `None` if it had none, or had been removed.
    pub role: Option<Role>,
    /// The positions of the items that have no effect on any device: the author had no right to them, or an event of this kind
    /// cannot contain them.
    pub unauthorized: Vec<u32>,
    /// Whether no item of the event takes effect.
    pub is_unauthorized: bool,
}

impl Replica {
    /// Returns which items of an event take effect; `log` is the local name of its author's log, or of a branch of it.
    pub(in crate::engine) fn verdict(&self, log: ShortId, event: &VerifiedEvent) -> Verdict {
        let Some(group) = &self.group else {
            return Verdict::default();
        };
        let role = group.role_at(&event.header.author, log, event.header.seq);
        let mut unauthorized = group.unauthorized_items(event, log);
        if event.header.kind == EventKind::Work {
            unauthorized.extend(self.unauthorized_locks(log, event));
            unauthorized.sort_unstable();
        }
        // Bylines and annotations only describe the other items.
        let acts = event
            .body
            .items
            .iter()
            .filter(|item| !matches!(item, Item::Byline(_) | Item::Unknown { .. }));
        let is_unauthorized = match acts.count() {
            0 => role.is_none(),
            items => unauthorized.len() == items,
        };
        Verdict {
            role,
            unauthorized,
            is_unauthorized,
        }
    }
}
