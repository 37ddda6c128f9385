//! Publishes invites, and the grants that admit devices by ticket, pairing code or trusted network.

use super::Parts;
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::io::{
    CommandError, InboundId, JoinRequest, PairReply, Redeem, RefuseReason, Reply, Response,
};
use crate::engine::replica::member_commands::NewMember;
use crate::ids::DeviceId;
use crate::ledger::{EventKind, GrantVia, Invite, Item, Person};

impl Parts {
    pub(super) fn create_invite(
        &mut self,
        invite: Invite,
        secret: [u8; 32],
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        let group = self.merge.replica.check_invite(&invite)?;
        self.joining.is_meant_to_be_here(cx);
        self.publish(EventKind::Admin, vec![Item::Invite(invite)], cx);
        Ok(Reply::Invited { group, secret })
    }

    pub(super) fn join_redeem(
        &mut self,
        from: DeviceId,
        id: InboundId,
        redeem: &Redeem,
        cx: &mut Context<'_>,
    ) {
        let response = match self.joining.check_redeem(from, redeem, cx.now, &self.merge) {
            Ok(role) => {
                let via = GrantVia::Invite {
                    key: redeem.invite,
                    sig: redeem.grant_sig,
                };
                let member = NewMember {
                    role,
                    name: redeem.name.clone(),
                    via,
                    person: None,
                };
                self.admit(from, member, cx)
            }
            Err(reason) => Response::Refused(reason),
        };
        cx.respond(id, response);
    }

    pub(super) fn join_trust_lan(
        &mut self,
        from: DeviceId,
        id: InboundId,
        name: String,
        cx: &mut Context<'_>,
    ) {
        let local = self.peers.get(&from).is_some_and(|peer| peer.local);
        let may = self
            .merge
            .replica
            .my_role()
            .is_some_and(|mine| mine.may_give(Role::Editor));
        let known = self
            .merge
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&from));
        let response = if self.joining.gives_way(&from, &self.merge) {
            Response::Refused(RefuseReason::Busy)
        } else if self.joining.trust_lan && local && (may || known) {
            let member = NewMember {
                role: Role::Editor,
                name,
                via: GrantVia::Author,
                person: None,
            };
            self.admit(from, member, cx)
        } else {
            Response::Refused(RefuseReason::MayNotAdmit)
        };
        cx.respond(id, response);
    }

    /// Makes a device a member, unless it is one, and returns the events that prove its membership.
    fn admit(&mut self, device: DeviceId, member: NewMember, cx: &mut Context<'_>) -> Response {
        if !self
            .merge
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&device))
        {
            if self.merge.replica.own_events_missing() > 0 {
                return Response::Refused(RefuseReason::Busy);
            }
            let grant = self.merge.replica.grant_for(device, member);
            self.joining.is_meant_to_be_here(cx);
            self.publish(EventKind::Admin, vec![grant], cx);
        }
        Response::Accepted {
            events: self.merge.replica.chain_of(&device, cx.store()),
        }
    }

    /// Admits the device that displays these digits.
    pub(super) fn approve(
        &mut self,
        device: &str,
        code: &str,
        (role, person): (Role, Option<Person>),
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        self.merge.replica.check_approval(role)?;
        let request = self
            .joining
            .requests
            .approve(device, code, cx.now)
            .map_err(CommandError::Pair)?;
        let JoinRequest { device, name, .. } = request;
        // The device receives the result when it next repeats its nonce.
        let member = NewMember {
            role,
            name: name.clone(),
            via: GrantVia::Author,
            person,
        };
        self.admit(device, member, cx);
        let role = self
            .merge
            .replica
            .group
            .as_ref()
            .and_then(|group| group.role(&device))
            .unwrap_or(role);
        Ok(Reply::Pair(PairReply::Approved { device, name, role }))
    }
}
