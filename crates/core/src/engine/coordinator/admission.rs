//! Publishes invites, and the grants that admit devices by ticket, pairing code or trusted network.

use super::Parts;
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, PairReply, RefuseReason, Reply, Response};
use crate::engine::replica::member_commands::NewMember;
use crate::ids::DeviceId;
use crate::ledger::{EventKind, Invite, Item, Person};

impl Parts {
    pub(super) fn create_invite(
        &mut self,
        invite: Invite,
        secret: [u8; 32],
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        let group = self.global.replica.check_invite(&invite)?;
        self.joining.is_meant_to_be_here(cx);
        self.publish(EventKind::Admin, vec![Item::Invite(invite)], cx);
        Ok(Reply::Invited { group, secret })
    }

    /// Makes a device a member, unless it is one or was refused, and returns the events that prove its membership.
    pub(super) fn admit(
        &mut self,
        device: DeviceId,
        member: Result<NewMember, RefuseReason>,
        cx: &mut Context<'_>,
    ) -> Response {
        match member.and_then(|member| self.joining.admission_grant(device, member, &self.global, cx)) {
            Ok(Some(grant)) => self.publish(EventKind::Admin, vec![grant], cx),
            Ok(None) => {}
            Err(reason) => return Response::Refused(reason),
        }
        Response::Accepted {
            events: self.global.replica.chain_of(&device, cx.store()),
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
        let (device, member) =
            self.joining
                .approved_member((device, code), (role, person), &self.global, cx)?;
        let name = member.name.clone();
        // The device receives the result when it next repeats its nonce.
        self.admit(device, Ok(member), cx);
        let role = self
            .global
            .replica
            .group
            .as_ref()
            .and_then(|group| group.role(&device))
            .unwrap_or(role);
        Ok(Reply::Pair(PairReply::Approved { device, name, role }))
    }
}
