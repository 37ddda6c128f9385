//! Decides which devices this one admits (by ticket, by pairing code, or on a trusted network), and renames this one.

use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, JoinRequest, Redeem, RefuseReason};
use crate::engine::membership::Joining;
use crate::engine::peers::Peers;
use crate::engine::replica::member_commands::NewMember;
use crate::ids::DeviceId;
use crate::ledger::{GrantVia, Item, MAX_NAME, Person};

impl Joining {
    /// Checks a device's proof that it holds an invite.
    pub(in crate::engine) fn invited_member(
        &mut self,
        from: DeviceId,
        redeem: &Redeem,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Result<NewMember, RefuseReason> {
        let role = self.check_redeem(from, redeem, cx.now, global)?;
        let via = GrantVia::Invite {
            key: redeem.invite,
            sig: redeem.grant_sig,
        };
        Ok(NewMember {
            role,
            name: redeem.name.clone(),
            via,
            person: None,
        })
    }

    /// Checks a request for admission from the local network.
    pub(in crate::engine) fn trusted_member(
        &self,
        from: DeviceId,
        name: String,
        global: &GlobalState,
        peers: &Peers,
    ) -> Result<NewMember, RefuseReason> {
        let local = peers.get(&from).is_some_and(|peer| peer.local);
        let may = global
            .replica
            .my_role()
            .is_some_and(|mine| mine.may_give(Role::Editor));
        let known = global
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&from));
        if self.gives_way(&from, global) {
            Err(RefuseReason::Busy)
        } else if self.trust_lan && local && (may || known) {
            Ok(NewMember {
                role: Role::Editor,
                name,
                via: GrantVia::Author,
                person: None,
            })
        } else {
            Err(RefuseReason::MayNotAdmit)
        }
    }

    /// Checks the digits that the user has compared, and returns the device that displays them.
    pub(in crate::engine) fn approved_member(
        &mut self,
        (device, code): (&str, &str),
        (role, person): (Role, Option<Person>),
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Result<(DeviceId, NewMember), CommandError> {
        global.replica.check_approval(role)?;
        let request = self
            .requests
            .approve(device, code, cx.now)
            .map_err(CommandError::Pair)?;
        let JoinRequest { device, name, .. } = request;
        Ok((
            device,
            NewMember {
                role,
                name,
                via: GrantVia::Author,
                person,
            },
        ))
    }

    /// Returns the grant that makes a device a member; `None` if it is one.
    pub(in crate::engine) fn admission_grant(
        &mut self,
        device: DeviceId,
        member: NewMember,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<Option<Item>, RefuseReason> {
        if global
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&device))
        {
            return Ok(None);
        }
        if global.replica.own_events_missing() > 0 {
            return Err(RefuseReason::Busy);
        }
        let grant = global.replica.grant_for(device, member);
        self.is_meant_to_be_here(cx);
        Ok(Some(grant))
    }

    /// Renames this device; returns the item that tells the others.
    pub(in crate::engine) fn rename_device(
        &mut self,
        name: &str,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) -> Result<Item, CommandError> {
        let group = folder.state.group_to_change(global)?;
        if name.is_empty() || name.len() > MAX_NAME || name.chars().any(char::is_control) {
            return Err(CommandError::Invalid(
                "The name must be 1 to 256 bytes long, without control characters",
            ));
        }
        if !group.is_member(&global.replica.me) {
            return Err(CommandError::NotAllowed);
        }
        name.clone_into(&mut self.name);
        self.is_renamed = true;
        self.keep_name(cx);
        Ok(Item::Name(name.to_owned()))
    }
}
