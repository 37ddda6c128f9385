//! Finds the items of an event that its author's rights do not allow, so that they can be reported.
//!
//! The effective items are evaluated elsewhere; this module only finds the others. It is used when an event is applied, and
//! when a user reads the ledger.

use std::collections::BTreeSet;

use super::Group;
use super::departures::is_departure;
use crate::access::{LiveGrant, Role};
use crate::ids::{Dot, ShortId};
use crate::ledger::{EventKind, Grant, Invite, Item, VerifiedEvent};
use crate::rel_path::RelPath;

impl Group {
    /// Returns the numbers of the items of an applied event that have no effect: because its author lacked the rights, or
    /// because events of its kind cannot contain them.
    pub(in crate::engine::replica) fn unauthorized_items(
        &self,
        event: &VerifiedEvent,
        log: ShortId,
    ) -> Vec<u32> {
        let (author, seq) = (&event.header.author, event.header.seq);
        let writable = self.writable_at(author, log, seq);
        let mut written = BTreeSet::new();
        let mut is_unauthorized = |i: u32, item| match event.header.kind {
            EventKind::Work => match Item::path(item) {
                Some(path) => !writable.covers(path) || is_second(&mut written, path, item),
                None if matches!(item, Item::Reviewed { .. }) => {
                    !self.role_at(author, log, seq).is_some_and(Role::may_write)
                }
                // Items about locks are checked by the engine (`unauthorized_locks`).
                None => !matches!(item, Item::Byline(_) | Item::Unknown { .. }) && !item.is_of_lock(),
            },
            EventKind::Genesis | EventKind::Admin => {
                let dot = Dot {
                    device: log,
                    seq,
                    item: i,
                };
                let is_late = matches!(item, Item::Genesis(_)) && event.header.kind == EventKind::Admin;
                item.path().is_some() || is_late || self.is_unauthorized(event, dot, item)
            }
            EventKind::Unknown(_) => false,
        };
        let items = (0..).zip(&event.body.items);
        items
            .filter_map(|(i, item)| is_unauthorized(i, item).then_some(i))
            .collect()
    }

    /// Returns whether an item of an applied admin event has no effect because its author lacked the rights.
    pub(super) fn is_denied(&self, event: &VerifiedEvent, log: ShortId) -> bool {
        let dot = |item| Dot {
            device: log,
            seq: event.header.seq,
            item,
        };
        let is_owner = || self.role_at(&event.header.author, log, event.header.seq) == Some(Role::Owner);
        (0..).zip(&event.body.items).any(|(i, item)| {
            // If two owners choose voters concurrently, one choice has no effect, but neither owner exceeded its rights.
            let is_second = matches!(item, Item::Voters(_)) && is_owner();
            !is_second && self.is_unauthorized(event, dot(i), item)
        })
    }

    fn is_unauthorized(&self, event: &VerifiedEvent, dot: Dot, item: &Item) -> bool {
        let author = &event.header.author;
        let acting = || self.rights.live_at(author, dot.device, (dot.seq, dot.item));
        match item {
            Item::Grant(grant) => !self.is_valid(grant, dot),
            Item::Invite(invite) => !acting().any(|by| may_invite(by, invite)),
            Item::Cancel { key } => {
                let role = self.invite(key).map_or(Role::Viewer, |known| known.invite.role);
                !acting().any(|by| by.role.may_give(role))
            }
            Item::Revoke(_) if is_departure(author, item) => false,
            Item::Revoke(revoke) => {
                let held = self.grants(&revoke.device);
                let ends = held.iter().any(|grant| grant.ended_by.contains(&dot));
                // A Revoke of a device without any valid grant is authorized if its author may revoke any grants at all.
                !ends && (!held.is_empty() || !acting().any(|by| by.role.may_give(Role::Viewer)))
            }
            Item::Person { device, .. } => {
                let history = self.history.as_ref();
                let known = history.and_then(|history| history.event(event.header.hlc, event.id));
                !known.is_some_and(|known| self.may_tag(known, dot, device))
            }
            Item::Voters(_) => !self.is_followed(dot),
            Item::Policy { .. } => !self.may_rule(dot),
            // Only Work events can contain these items.
            Item::LockGrant(_) | Item::LockEnd(_) | Item::LockBreak(_) => true,
            Item::Genesis(_)
            | Item::Name(_)
            | Item::Put(_)
            | Item::Del { .. }
            | Item::Discard { .. }
            | Item::Reviewed { .. }
            | Item::Byline(_)
            | Item::Unknown { .. } => false,
        }
    }

    pub(super) fn is_valid(&self, grant: &Grant, dot: Dot) -> bool {
        let mut valid = self.rights.grants(&grant.device).iter();
        valid.any(|valid| valid.place == Some(dot))
    }
}

/// Returns whether the holder of a grant may create an invite.
fn may_invite(by: &LiveGrant, invite: &Invite) -> bool {
    invite.role != Role::Owner && by.role.may_give(invite.role) && invite.scopes.within(&by.scopes)
}

/// Returns whether an item writes a path that an earlier one of its event wrote.
fn is_second<'a>(written: &mut BTreeSet<&'a RelPath>, path: &'a RelPath, item: &Item) -> bool {
    !matches!(item, Item::Discard { .. }) && !written.insert(path)
}
