//! The group's side of a join: checks the proof of an invite, and the admissions that devices present.

use super::{Joining, MAX_NONCES, MAX_PRESENTED};
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::{InboundId, Redeem, RefuseReason, Response};
use crate::engine::peers::Peers;
use crate::engine::replica::group::role_changes::nonce_message;
use crate::engine::replica::proofs::read_chain;
use crate::ids::DeviceId;
use crate::ledger::{Item, SignedEvent, grant_message};
use crate::signature;
use crate::time::Now;

impl Joining {
    /// A repeated hello gets the same nonce, because the redemption for the first may still be in flight.
    pub(in crate::engine) fn join_hello(&mut self, from: DeviceId, id: InboundId, cx: &mut Context<'_>) {
        let fresh = cx.random.bytes32();
        let nonce = self.take_nonce(&from).unwrap_or(fresh);
        if self.nonces.len() >= MAX_NONCES {
            self.nonces.pop_front();
        }
        self.nonces.push_back((from, nonce));
        cx.respond(id, Response::Challenge { nonce });
    }

    fn take_nonce(&mut self, device: &DeviceId) -> Option<[u8; 32]> {
        let index = self.nonces.iter().position(|(to, _)| to == device)?;
        self.nonces.remove(index).map(|(_, nonce)| nonce)
    }

    pub(in crate::engine) fn check_redeem(
        &mut self,
        from: DeviceId,
        redeem: &Redeem,
        now: Now,
        global: &GlobalState,
    ) -> Result<Role, RefuseReason> {
        let group = global.replica.group.as_ref().ok_or(RefuseReason::Busy)?;
        if group.id != redeem.group {
            return Err(RefuseReason::OtherGroup);
        }
        let nonce = self.take_nonce(&from).ok_or(RefuseReason::Busy)?;
        let live = group.invite(&redeem.invite).ok_or(RefuseReason::BadInvite)?;
        if !signature::holds(
            &redeem.invite,
            &redeem.grant_sig,
            &grant_message(&group.id, &from),
        ) {
            return Err(RefuseReason::BadInvite);
        }
        // The ticket is valid, but the device signed an earlier nonce; it will try again.
        if !signature::holds(
            &redeem.invite,
            &redeem.nonce_sig,
            &nonce_message(&nonce, &group.id, &from),
        ) {
            return Err(RefuseReason::Busy);
        }
        if group.is_member(&from) {
            return Ok(live.invite.role);
        }
        if live.invite.expires_ms.is_some_and(|ms| ms <= now.wall_ms) {
            return Err(RefuseReason::Expired);
        }
        if group.uses(&redeem.invite) >= live.invite.max_uses {
            return Err(RefuseReason::UsedUp);
        }
        if !group.could_admit(&global.replica.next_own_log(), &redeem.invite) {
            let strong = group
                .role(&global.replica.me)
                .is_some_and(|mine| mine >= Role::Admin);
            let reason = if strong {
                RefuseReason::BadInvite
            } else {
                RefuseReason::MayNotAdmit
            };
            return Err(reason);
        }
        Ok(live.invite.role)
    }

    pub(in crate::engine) fn present_received(
        &mut self,
        from: DeviceId,
        id: InboundId,
        events: &[SignedEvent],
        global: &mut GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let Some(group) = &global.replica.group else {
            cx.respond(id, Response::Refused(RefuseReason::Busy));
            self.shown_other_group(from, events, global, peers, cx);
            return;
        };
        if global.replica.is_member(&from) {
            // A removed device's ledger is out of date. Its word would make another removed device a member again.
            let response = if self.is_removed(global) {
                Response::Refused(RefuseReason::Busy)
            } else {
                Response::Accepted { events: Vec::new() }
            };
            cx.respond(id, response);
            return;
        }
        let lets_in = |known| read_chain(group.id, known, events).is_some_and(|shown| shown.is_member(&from));
        let shown = global.replica.contradicts_nothing(events, cx.store()) && lets_in(Some(group));
        // A device that was admitted by a removed one may have no Grant here, and must receive the removal that invalidated
        // its own.
        if !shown && (group.was_granted(&from) || lets_in(None)) {
            let events = global.replica.removal_of(&from, cx.store());
            cx.respond(id, Response::Removed { events });
            return;
        }
        if !shown || global.replica.presented.len() >= MAX_PRESENTED {
            cx.respond(id, Response::Refused(RefuseReason::NotMember));
            if !shown {
                self.shown_other_group(from, events, global, peers, cx);
            }
            return;
        }
        global.replica.presented.insert(from);
        cx.respond(id, Response::Accepted { events: Vec::new() });
        self.enter_group(global, cx);
    }
}

/// Returns the role in a device's newest grant. A chain also contains grants that were ended, but not what ended them.
pub(in crate::engine) fn newest_role(events: &[SignedEvent], device: &DeviceId) -> Option<Role> {
    let read = events.iter().rev().filter_map(|event| event.read_stored().ok());
    let mut items = read.flat_map(|event| event.body.items.into_iter().rev());
    items.find_map(|item| match item {
        Item::Grant(grant) if grant.device == *device => Some(grant.role),
        _ => None,
    })
}
