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

use std::collections::BTreeSet;

use ed25519_dalek::SigningKey;

use super::Parts;
use crate::access::{GrantFlags, LiveGrant, Role, Scopes};
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::io::{
    CommandError, MembersCommand, MembersReply, Membership, RecoverySecret, Removal, Reply,
};
use crate::engine::membership::members::{add_admitted, former_revoke, readmitted};
use crate::ids::DeviceId;
use crate::ledger::{EventKind, Grant, GrantVia, Item, Keep, MAX_NAME, MAX_REASON, Person, Revoke};

/// The maximum number of Revokes that are reissued because a removal would undo them.
const MAX_REISSUED: usize = 256;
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
        if !group.is_member(&device) {
            return Err(CommandError::NoMember);
        }
        let exceeds = |grant: &LiveGrant| {
            let flags = GrantFlags::bits(grant.flags) & !wanted.flags.bits() != 0;
            grant.role > wanted.role || flags || !grant.scopes.within(&wanted.scopes)
        };
        let lowers = group.current_grants(&device).any(exceeds);
        let mut items = Vec::new();
        if lowers {
            let keep = if at_once {
                Keep::Heads(self.merge.replica.heads_of(&device, None, cx.store()))
            } else {
                Keep::UntilSeen
            };
            items.push(Item::Revoke(Revoke {
                device,
                keep,
                reason: String::new(),
            }));
        }
        items.push(Item::Grant(Grant {
            device,
            role: wanted.role,
            name: group.name_of(&device).to_owned(),
            via: GrantVia::Author,
            scopes: wanted.scopes.clone(),
            flags: wanted.flags,
            person: None,
        }));
        let outcome = self.merge.replica.imagine(&items, cx.store());
        let mut current = outcome.current_grants(&device);
        if outcome.role(&device) != Some(wanted.role) || current.any(exceeds) {
            return Err(CommandError::Outranked);
        }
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
        let mut removed: BTreeSet<DeviceId> = devices.iter().copied().collect();
        if removed.iter().any(|device| !group.has_log_of(device)) {
            return Err(CommandError::NoMember);
        }
        if how.with_admitted {
            add_admitted(group, &mut removed);
        }
        if removed.contains(&self.merge.replica.me) {
            return Err(CommandError::Invalid(
                "A device cannot remove itself; run: syncctl leave",
            ));
        }
        let before: BTreeSet<DeviceId> = group.members().map(|(device, ..)| *device).collect();
        let revoke = |device: &DeviceId| {
            Item::Revoke(Revoke {
                device: *device,
                keep: Keep::Heads(self.merge.replica.heads_of(device, how.cut, cx.store())),
                reason: how.reason.clone(),
            })
        };
        let mut items: Vec<Item> = removed.iter().map(revoke).collect();
        let mut reissued = Vec::new();
        let mut outcome = self.merge.replica.imagine(&items, cx.store());
        // Revokes in the events of a device that no longer count have no effect any more, so the devices that it had removed
        // would become members again.
        while let Some(back) = readmitted(&outcome, &before)
            && reissued.len() < MAX_REISSUED
        {
            let known = self
                .merge
                .replica
                .group
                .as_ref()
                .and_then(|group| former_revoke(group, &back));
            let Some(again) = known else { break };
            items.push(Item::Revoke(again));
            reissued.push(back);
            outcome = self.merge.replica.imagine(&items, cx.store());
        }
        // Removing a device that has left already is meant to end its key's authority.
        let remains = |device: &DeviceId| {
            outcome.is_member(device) || !before.contains(device) && outcome.has_authority(device)
        };
        if removed.iter().any(remains) || reissued.iter().any(|device| outcome.is_member(device)) {
            return Err(CommandError::Outranked);
        }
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
        let role = group.invite(&key).ok_or(CommandError::NoInvite)?.invite.role;
        let items = vec![Item::Cancel { key }];
        let mine = group.role(&self.merge.replica.me);
        if !mine.is_some_and(|mine| mine.may_give(role)) {
            return Err(if mine >= Some(Role::Admin) {
                CommandError::Outranked
            } else {
                CommandError::NotAllowed
            });
        }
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
        if !group.is_member(&device) {
            return Err(CommandError::NoMember);
        }
        if group.person_of(&device) == person.as_ref() {
            return Ok(Reply::Done);
        }
        let items = vec![Item::Person {
            device,
            person: person.clone(),
        }];
        if self.merge.replica.imagine(&items, cx.store()).person_of(&device) != person.as_ref() {
            return Err(CommandError::Outranked);
        }
        self.publish(EventKind::Admin, items, cx);
        Ok(Reply::Done)
    }

    /// Makes this device an owner, with the recovery key. This also makes a removed device a member again.
    fn use_recovery(&mut self, secret: &RecoverySecret, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if self.merge.replica.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        let key = SigningKey::from_bytes(secret.as_bytes());
        if group.recovery() != Some(DeviceId::new(key.verifying_key().to_bytes())) {
            return Err(CommandError::WrongRecovery);
        }
        if !group.has_log_of(&self.merge.replica.me) {
            return Err(CommandError::NotAllowed);
        }
        let grant = Grant {
            device: self.merge.replica.me,
            role: Role::Owner,
            name: group.name_of(&self.merge.replica.me).to_owned(),
            via: GrantVia::Author,
            scopes: Scopes::whole(),
            flags: GrantFlags::default(),
            person: None,
        };
        self.publish_as(&key, EventKind::Admin, vec![Item::Grant(grant)], Vec::new(), cx);
        // If the removal is known only from events that other devices sent, nothing in this device's ledger ends it.
        if self.folder.phase == Phase::Removed {
            self.joining.admitted_again(&self.merge, &mut self.folder, cx);
        }
        Ok(Reply::Done)
    }
}
