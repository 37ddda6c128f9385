//! Checks the commands that change the membership, and returns the items to publish.

use std::collections::BTreeSet;

use super::Replica;
use super::group::Group;
use super::recovery_keys::RecoveryKeys;
use crate::access::{GrantFlags, LiveGrant, Role, Scopes};
use crate::engine::context::Store;
use crate::engine::io::NextStep;
use crate::engine::io::{CommandError, Membership, Removal};
use crate::ids::{DeviceId, GroupId};
use crate::ledger::{Grant, GrantVia, Invite, Item, Keep, Person, Revoke};

/// The maximum number of Revokes that are reissued because a removal would undo them.
const MAX_REISSUED: usize = 256;

/// A removal that has been evaluated but not published.
pub(in crate::engine) struct PlannedRemoval {
    pub(in crate::engine) removed: BTreeSet<DeviceId>,
    /// The devices whose earlier removal must be repeated.
    pub(in crate::engine) reissued: Vec<DeviceId>,
    pub(in crate::engine) items: Vec<Item>,
    /// The group after the removal.
    pub(in crate::engine) outcome: Group,
}

/// What a new member's Grant contains.
#[derive(Debug)]
pub(in crate::engine) struct NewMember {
    pub(in crate::engine) role: Role,
    /// The name that it sent.
    pub(in crate::engine) name: String,
    pub(in crate::engine) via: GrantVia,
    /// The person whose device it is, if given; for a device that redeems an invite, taken from the invite.
    pub(in crate::engine) person: Option<Person>,
}

impl Replica {
    /// Returns the items that give a member the wanted role and rights.
    pub(in crate::engine) fn role_change(
        &self,
        group: &Group,
        device: DeviceId,
        wanted: &Membership,
        at_once: bool,
        store: Store<'_>,
    ) -> Result<Vec<Item>, CommandError> {
        if !group.is_member(&device) {
            return Err(CommandError::NoMember);
        }
        let exceeds = |grant: &LiveGrant| {
            let flags = GrantFlags::bits(grant.flags) & !wanted.flags.bits() != 0;
            grant.role > wanted.role || flags || !grant.scopes.within(&wanted.scopes)
        };
        let lowers = group.current_grants(&device).any(exceeds);
        let is_demoted = |creator: &DeviceId| {
            *creator == device && (wanted.role != Role::Owner || wanted.scopes != Scopes::whole())
        };
        let mut items = RecoveryKeys(self).key_revocations(group, is_demoted, store);
        if lowers {
            let keep = if at_once {
                Keep::Heads(self.heads_of(&device, None, store))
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
        let outcome = self.imagine(&items, store);
        let mut current = outcome.current_grants(&device);
        if outcome.role(&device) != Some(wanted.role) || current.any(exceeds) {
            return Err(CommandError::Outranked);
        }
        Ok(items)
    }

    /// Returns the items that remove devices and end their invites, and their outcome.
    pub(in crate::engine) fn plan_removal(
        &self,
        group: &Group,
        devices: &[DeviceId],
        how: &Removal,
        store: Store<'_>,
    ) -> Result<PlannedRemoval, CommandError> {
        let mut removed: BTreeSet<DeviceId> = devices.iter().copied().collect();
        if removed.iter().any(|device| !group.has_log_of(device)) {
            return Err(CommandError::NoMember);
        }
        if how.with_admitted {
            add_admitted(group, &mut removed);
        }
        if removed.contains(&self.me) {
            return Err(CommandError::Blocked(
                "A device cannot remove itself",
                NextStep::Leave,
            ));
        }
        let before: BTreeSet<DeviceId> = group.members().map(|(device, ..)| *device).collect();
        let revoke = |device: &DeviceId| {
            Item::Revoke(Revoke {
                device: *device,
                keep: Keep::Heads(self.heads_of(device, how.cut, store)),
                reason: how.reason.clone(),
            })
        };
        let mut items: Vec<Item> = removed.iter().map(revoke).collect();
        items.extend(RecoveryKeys(self).key_revocations(group, |creator| removed.contains(creator), store));
        // The invites that these devices created end with their role. They still have the tickets of those that they used.
        let used: BTreeSet<[u8; 32]> = removed
            .iter()
            .flat_map(|it| group.grants(it))
            .filter_map(|it| it.invite)
            .collect();
        let is_open = |key: &[u8; 32]| {
            group
                .invite(key)
                .is_some_and(|it| group.uses(key) < it.invite.max_uses)
                && group.could_admit(&self.next_own_log(), key)
        };
        items.extend(
            used.into_iter()
                .filter(is_open)
                .flat_map(|key| self.cancellation(group, key).unwrap_or_default()),
        );
        let mut reissued = Vec::new();
        let mut outcome = self.imagine(&items, store);
        // Revokes in the events of a device that no longer count have no effect any more, so the devices that it had removed
        // would become members again.
        while let Some(back) = readmitted(&outcome, &before)
            && reissued.len() < MAX_REISSUED
        {
            let known = self.group.as_ref().and_then(|group| former_revoke(group, &back));
            let Some(again) = known else { break };
            items.push(Item::Revoke(again));
            reissued.push(back);
            outcome = self.imagine(&items, store);
        }
        // Removing a device that has left already is meant to end its key's authority.
        let remains = |device: &DeviceId| {
            outcome.is_member(device) || !before.contains(device) && outcome.has_authority(device)
        };
        if removed.iter().any(remains) || reissued.iter().any(|device| outcome.is_member(device)) {
            return Err(CommandError::Outranked);
        }
        Ok(PlannedRemoval {
            removed,
            reissued,
            items,
            outcome,
        })
    }

    /// Returns the items that end an invite.
    pub(in crate::engine) fn cancellation(
        &self,
        group: &Group,
        key: [u8; 32],
    ) -> Result<Vec<Item>, CommandError> {
        let role = group.invite(&key).ok_or(CommandError::NoInvite)?.invite.role;
        let items = vec![Item::Cancel { key }];
        let mine = group.role(&self.me);
        if !mine.is_some_and(|mine| mine.may_give(role)) {
            return Err(if mine >= Some(Role::Admin) {
                CommandError::Outranked
            } else {
                CommandError::NotAllowed
            });
        }
        Ok(items)
    }

    /// Returns the items that assign a member to a person; `None` if it is assigned to that person already.
    pub(in crate::engine) fn person_change(
        &self,
        group: &Group,
        device: DeviceId,
        person: Option<Person>,
        store: Store<'_>,
    ) -> Result<Option<Vec<Item>>, CommandError> {
        if !group.is_member(&device) {
            return Err(CommandError::NoMember);
        }
        if group.person_of(&device) == person.as_ref() {
            return Ok(None);
        }
        let items = vec![Item::Person {
            device,
            person: person.clone(),
        }];
        if self.imagine(&items, store).person_of(&device) != person.as_ref() {
            return Err(CommandError::Outranked);
        }
        Ok(Some(items))
    }

    /// Returns the group's id if this device may create the invite.
    pub(in crate::engine) fn check_invite(&self, invite: &Invite) -> Result<GroupId, CommandError> {
        let group = self.group.as_ref().ok_or(CommandError::NoGroup)?;
        if invite.role == Role::Owner || invite.max_uses == 0 {
            return Err(CommandError::Invalid(
                "An invite needs the role admin, editor or viewer, and at least one use",
            ));
        }
        if !group.may_give(&self.me, invite.role, &invite.scopes) {
            return Err(CommandError::NotAllowed);
        }
        if self.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        Ok(group.id)
    }

    /// Checks that this device may admit a device with this role to the whole folder.
    pub(in crate::engine) fn check_approval(&self, role: Role) -> Result<(), CommandError> {
        let group = self.group.as_ref().ok_or(CommandError::NoGroup)?;
        if role == Role::Owner {
            let why = "The role must be admin, editor or viewer";
            return Err(CommandError::Invalid(why));
        }
        if !group.may_give(&self.me, role, &Scopes::whole()) {
            return Err(CommandError::NotAllowed);
        }
        if self.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        Ok(())
    }

    /// Returns the Grant that admits a device. An invite determines its scopes and its person.
    pub(in crate::engine) fn grant_for(&self, device: DeviceId, member: NewMember) -> Item {
        let NewMember {
            role,
            mut name,
            via,
            mut person,
        } = member;
        while name.len() > crate::ledger::MAX_NAME {
            name.pop();
        }
        let group = self.group.as_ref();
        let scopes = match &via {
            GrantVia::Invite { key, .. } => {
                let invite = group.and_then(|group| Some(&group.invite(key)?.invite));
                person = invite.and_then(|invite| invite.person.clone());
                invite.map(|invite| invite.scopes.clone())
            }
            GrantVia::Author => group.and_then(|group| group.scopes_to_give(&self.me, role)),
        };
        Item::Grant(Grant {
            device,
            role,
            name,
            via,
            scopes: scopes.unwrap_or_default(),
            flags: GrantFlags::default(),
            person,
        })
    }
}

/// Adds the devices whose grants were all made by devices in this set.
fn add_admitted(group: &Group, removed: &mut BTreeSet<DeviceId>) {
    loop {
        let by_removed = |grant: &LiveGrant| {
            let giver = grant.place.and_then(|dot| group.device(dot.device));
            giver.is_some_and(|giver| removed.contains(&giver) && giver != grant.device)
        };
        let more: Vec<DeviceId> = group
            .members()
            .map(|(device, ..)| *device)
            .filter(|device| !removed.contains(device) && group.grants(device).iter().all(by_removed))
            .collect();
        if more.is_empty() {
            return;
        }
        removed.extend(more);
    }
}

/// Returns a device that is a member now and was not before.
fn readmitted(outcome: &Group, before: &BTreeSet<DeviceId>) -> Option<DeviceId> {
    let mut members = outcome.members().map(|(device, ..)| *device);
    members.find(|device| !before.contains(device))
}

/// Returns the newest Revoke that ended a device's grants, to be published again.
fn former_revoke(group: &Group, device: &DeviceId) -> Option<Revoke> {
    let ends = group.grants(device).iter().flat_map(|grant| &grant.ended_by);
    match group.item(*ends.max()?)? {
        Item::Revoke(revoke) => Some(revoke.clone()),
        _ => None,
    }
}
