//! Commands about members: granting and revoking roles, names, persons, and the use of the recovery key.
//!
//! The items of a command are first evaluated as all devices will evaluate them, and published only if they have the wanted
//! outcome.
//!
//! The recovery key is the group's most senior owner, and is not a device. The founding device creates the key, and stores its
//! secret until the words were written down. With the words, any device of the group can be made an owner, by an event in the
//! recovery key's own log: when all owners are lost, or one was stolen.
//! That owner is senior to all others. Two devices that use the words independently would both write event 0 of that log, and
//! each would refuse the other's; so the words must be used on one device only.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::io::{
    CommandError, MembersCommand, MembersReply, Membership, RecoverySecret, Removal, Reply,
};
use crate::engine::replica::member_commands::PlannedRemoval;
use crate::ids::DeviceId;
use crate::ledger::{EventKind, Item, MAX_NAME, MAX_REASON, Person};

/// The maximum number of locks that one event breaks: with reasons of full length, they fit.
const MAX_BROKEN: usize = 256;

impl Parts {
    /// Handles a command about members.
    pub(super) fn members_command(
        &mut self,
        command: MembersCommand,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        match command {
            MembersCommand::List => Ok(Reply::Members(MembersReply::Members(
                self.merge.replica.member_reports(),
            ))),
            MembersCommand::ListInvites => Ok(Reply::Members(MembersReply::Invites(
                self.merge.replica.invite_reports(),
            ))),
            MembersCommand::ChangeRole {
                device,
                wanted,
                at_once,
            } => self.change_role(device, &wanted, at_once, cx),
            MembersCommand::Remove { devices, how } => self.remove_members(&devices, &how, cx),
            MembersCommand::CancelInvite { key } => self.cancel_invite(key, cx),
            MembersCommand::SetPerson { device, person } => self.set_person(device, person, cx),
            MembersCommand::Rename { name } => self.rename(&name, cx),
            MembersCommand::ShowRecovery => self.joining.show_recovery(),
            MembersCommand::ForgetRecovery => self.joining.forget_recovery(cx),
            MembersCommand::UseRecovery { secret } => self.use_recovery(&secret, cx),
        }
    }

    /// Changes a member's role and rights.
    ///
    /// Lost rights end once the member has seen the change, or (`at_once`) for all its events that are not known here.
    fn change_role(
        &mut self,
        device: DeviceId,
        wanted: &Membership,
        at_once: bool,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        let group = self.folder.group_to_manage(&self.merge)?;
        let items = self
            .merge
            .replica
            .role_change(group, device, wanted, at_once, cx.store())?;
        self.publish(EventKind::Admin, items, cx);
        Ok(Reply::Done)
    }

    /// Ends the membership of devices.
    fn remove_members(
        &mut self,
        devices: &[DeviceId],
        how: &Removal,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        if how.reason.len() > MAX_REASON {
            return Err(CommandError::Invalid(
                "The reason is too long (at most 1024 bytes)",
            ));
        }
        let group = self.folder.group_to_manage(&self.merge)?;
        let PlannedRemoval {
            removed,
            reissued,
            items,
            outcome,
        } = self.merge.replica.plan_removal(group, devices, how, cx.store())?;
        let broken = self.merge.breaks_of(&removed, &outcome, &how.reason, cx.store());
        for some in broken.chunks(MAX_BROKEN) {
            self.publish(EventKind::Work, some.to_vec(), cx);
        }
        self.publish(EventKind::Admin, items, cx);
        Ok(Reply::Members(MembersReply::Removed {
            devices: removed.into_iter().collect(),
            again: reissued,
        }))
    }

    /// Ends an invite.
    fn cancel_invite(&mut self, key: [u8; 32], cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let group = self.folder.group_to_change(&self.merge)?;
        let items = self.merge.replica.cancellation(group, key)?;
        self.publish(EventKind::Admin, items, cx);
        Ok(Reply::Done)
    }

    /// Renames this device.
    fn rename(&mut self, name: &str, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let group = self.folder.group_to_change(&self.merge)?;
        if name.is_empty() || name.len() > MAX_NAME || name.chars().any(char::is_control) {
            return Err(CommandError::Invalid(
                "The name must be 1 to 256 bytes long, without control characters",
            ));
        }
        if !group.is_member(&self.merge.replica.me) {
            return Err(CommandError::NotAllowed);
        }
        name.clone_into(&mut self.joining.name);
        self.joining.is_renamed = true;
        self.joining.keep_name(cx);
        self.publish(EventKind::Admin, vec![Item::Name(name.to_owned())], cx);
        Ok(Reply::Done)
    }

    /// Sets whose device a member is. Publishes nothing if that is already known.
    fn set_person(
        &mut self,
        device: DeviceId,
        person: Option<Person>,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        let group = self.folder.group_to_manage(&self.merge)?;
        let Some(items) = self
            .merge
            .replica
            .person_change(group, device, person, cx.store())?
        else {
            return Ok(Reply::Done);
        };
        self.publish(EventKind::Admin, items, cx);
        Ok(Reply::Done)
    }

    /// Makes this device an owner, with the recovery key. This also makes a removed device a member again.
    fn use_recovery(&mut self, secret: &RecoverySecret, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let (key, grant) = self.merge.replica.recovery_grant(secret)?;
        self.publish_as(&key, EventKind::Admin, vec![Item::Grant(grant)], Vec::new(), cx);
        // If the removal is known only from events that other devices sent, nothing in this device's ledger ends it.
        if self.folder.phase == Phase::Removed {
            self.joining.admitted_again(&self.merge, &mut self.folder, cx);
        }
        Ok(Reply::Done)
    }
}
