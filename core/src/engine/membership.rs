//! Commands about members: granting and revoking roles, names, and queries; `recovery` contains the uses of the recovery key.
//!
//! The items of a command are first evaluated as all devices will evaluate them, and published only if they have the wanted
//! outcome.

mod naming;
mod persons;
mod recovery;

use std::collections::BTreeSet;

pub(super) use self::naming::renamed;
pub use self::recovery::RecoverySecret;
use super::group::{Group, KnownInvite};
use super::{CommandError, Context, Parts, Phase, Replica, Reply, Store};
use crate::access::{GrantFlags, LiveGrant, Role, Scopes};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{
    EventKind, Grant, GrantVia, Header, Item, Keep, LogHead, LogState, MAX_REASON, Person, Revoke,
};
use crate::merkle::Peaks;

/// The maximum number of Revokes that are reissued because a removal would undo them.
const MAX_REISSUED: usize = 256;
/// The maximum number of locks that one event breaks: with reasons of full length, they fit.
const MAX_BROKEN: usize = 256;

/// A command about members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembersCommand {
    /// List the current and former members.
    List,
    /// List the invites.
    ListInvites,
    /// Change a member's role and rights.
    ChangeRole {
        /// The member.
        device: DeviceId,
        /// The new role, scopes and flags.
        wanted: Membership,
        /// Whether lost rights also end for those of the member's events that are unknown here, even if it has not seen the
        /// change.
        at_once: bool,
    },
    /// End memberships.
    Remove {
        /// The devices to remove.
        devices: Vec<DeviceId>,
        /// What happens to their changes, and to the devices that they admitted.
        how: Removal,
    },
    /// End an invite.
    CancelInvite {
        /// Its public key.
        key: [u8; 32],
    },
    /// Set whose device a member is.
    SetPerson {
        /// The device.
        device: DeviceId,
        /// The person; `None`: no particular one.
        person: Option<Person>,
    },
    /// Rename this device.
    Rename {
        /// The name.
        name: String,
    },
    /// Return the secret of the recovery key, if it is stored here.
    ShowRecovery,
    /// Erase the secret, after its words were written down.
    ForgetRecovery,
    /// Make this device an owner, with the recovery key.
    UseRecovery {
        /// Its secret.
        secret: RecoverySecret,
    },
}

/// The result of a [`MembersCommand`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembersReply {
    /// The current and former members, in order of their ids.
    Members(Vec<MemberReport>),
    /// The invites, in order of their keys.
    Invites(Vec<InviteReport>),
    /// These devices are no longer members.
    Removed {
        /// The removed devices.
        devices: Vec<DeviceId>,
        /// Devices whose removals were published again, because the original ones were in events that no longer count.
        again: Vec<DeviceId>,
    },
    /// The secret of the recovery key.
    Recovery(RecoverySecret),
}

/// One device that is or was a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberReport {
    /// The member.
    pub device: DeviceId,
    /// Its name; empty if unknown.
    pub name: String,
    /// The person whose device it is, if known.
    pub person: Option<Person>,
    /// Its role; `None`: it is no longer a member.
    pub role: Option<Role>,
    /// The scopes in which it may write.
    pub scopes: Scopes,
    /// Its further rights.
    pub flags: GrantFlags,
    /// The device that granted its role; `None`: it founded the group.
    pub granted_by: Option<DeviceId>,
    /// The newest Revoke that ended one of its grants.
    pub ended_by: Option<Dot>,
    /// The device that ended its membership; `None` for a member.
    pub removed_by: Option<DeviceId>,
    /// The reason given for its removal; empty for a member.
    pub reason: String,
    /// Events in its log.
    pub events: u64,
}

/// One invite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InviteReport {
    /// Its public key.
    pub key: [u8; 32],
    /// The role it gives.
    pub role: Role,
    /// The scopes that it grants.
    pub scopes: Scopes,
    /// The person whose device it admits, if given.
    pub person: Option<Person>,
    /// The device that created it.
    pub by: DeviceId,
    /// When it expires, in milliseconds since 1970.
    pub expires_ms: Option<u64>,
    /// How often it may be redeemed.
    pub max_uses: u32,
    /// How often it was redeemed.
    pub uses: u32,
    /// Whether this device could admit a device with it: the invite was not cancelled, and this device's role suffices.
    pub is_open: bool,
}

/// The role and rights that a device is to have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// Its role.
    pub role: Role,
    /// The scopes in which it may write.
    pub scopes: Scopes,
    /// Its further rights.
    pub flags: GrantFlags,
}

/// How a device is removed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Removal {
    /// The position in its log from which events no longer count; `None`: all events known here continue to count.
    pub cut: Option<Cut>,
    /// Whether devices that only it admitted are removed too.
    pub with_admitted: bool,
    /// The reason, for display.
    pub reason: String,
}

/// The position in a device's log from which events no longer count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// The event with this number, on each branch.
    Number(u64),
    /// One event. Branches that do not contain it continue to count entirely.
    Event {
        /// The log in which it is stored.
        log: ShortId,
        /// Its number.
        seq: u64,
    },
}

impl Replica {
    /// Returns the group as it would be if this device published these items now.
    fn imagine(&self, items: &[Item], store: Store<'_>) -> Group {
        let log = self.next_own_log();
        let group = self.group.as_ref().map(|group| {
            group.imagine(&log, items, |device, head| {
                self.find_head(device, head, &log, store)
            })
        });
        group.unwrap_or_else(|| Group::new(crate::ids::GroupId::new([0; 32])))
    }

    /// Returns this device's log with its next event; only the position and the past of that event are valid.
    pub(super) fn next_own_log(&self) -> LogState {
        let own = self.own_log();
        let others = self.logs.iter().filter(|(log, _)| **log != own.name);
        LogState {
            peaks: Peaks::unknown(own.size() + 1),
            seen: others.map(|(short, log)| (*short, log.size())).collect(),
            ..own
        }
    }

    /// Returns the heads of a device's log on each branch: the newest, or the last before the cut.
    fn heads_of(&self, device: &DeviceId, cut: Option<Cut>, store: Store<'_>) -> Vec<LogHead> {
        let heads = self.logs_of(device.short()).filter_map(|log| {
            let size = match cut {
                Some(Cut::Number(seq)) => seq.min(log.size()),
                Some(Cut::Event { log: holder, seq }) if self.holder(log.name, seq) == holder => {
                    seq.min(log.size())
                }
                Some(Cut::Event { .. }) | None => log.size(),
            };
            let root = if size == log.size() {
                log.peaks.root()
            } else {
                let next = self.event_at(log.name, size, store)?;
                Header::from_bytes(&next.event.header).ok()?.prev_root
            };
            (size > 0).then_some(LogHead { size, root })
        });
        let heads: BTreeSet<LogHead> = heads.collect();
        heads.into_iter().collect()
    }

    /// Returns the current and former members, for display.
    fn member_reports(&self) -> Vec<MemberReport> {
        let Some(group) = &self.group else {
            return Vec::new();
        };
        let devices = group
            .devices()
            .filter(|device| Some(**device) != group.recovery());
        devices
            .map(|device| {
                let grants = group.grants(device);
                let current: Vec<&LiveGrant> = group.current_grants(device).collect();
                let strongest = current.iter().max_by_key(|grant| grant.role);
                let by = strongest.and_then(|grant| grant.place).map(|place| place.device);
                let ended_by = grants
                    .iter()
                    .flat_map(|grant| grant.ended_by.iter().copied())
                    .max();
                let removed = group
                    .departure(device)
                    .or(ended_by)
                    .filter(|_| strongest.is_none());
                MemberReport {
                    device: *device,
                    name: group.name_of(device).to_owned(),
                    person: group.person_of(device).cloned(),
                    role: strongest.map(|grant| grant.role),
                    scopes: strongest.map(|grant| grant.scopes.clone()).unwrap_or_default(),
                    flags: strongest.map(|grant| grant.flags).unwrap_or_default(),
                    granted_by: by.and_then(|short| group.device(short)),
                    ended_by,
                    removed_by: removed.and_then(|end| group.device(end.device)),
                    reason: removed.map(|end| reason_of(group, end)).unwrap_or_default(),
                    events: self
                        .logs_of(device.short())
                        .map(LogState::size)
                        .max()
                        .unwrap_or(0),
                }
            })
            .collect()
    }

    /// Returns the invites, for display.
    fn invite_reports(&self) -> Vec<InviteReport> {
        let Some(group) = &self.group else {
            return Vec::new();
        };
        let log = self.next_own_log();
        let report = |known: &KnownInvite| InviteReport {
            key: known.invite.key,
            role: known.invite.role,
            scopes: known.invite.scopes.clone(),
            person: known.invite.person.clone(),
            by: known.by,
            expires_ms: known.invite.expires_ms,
            max_uses: known.invite.max_uses,
            uses: group.uses(&known.invite.key),
            is_open: group.could_admit(&log, &known.invite.key),
        };
        group.invites().map(report).collect()
    }
}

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
        let group = self.group_to_manage()?;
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
        let group = self.group_to_manage()?;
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
        let group = self.group_to_change()?;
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

    /// Returns the group, if this device may publish anything about it now.
    pub(super) fn group_to_change(&self) -> Result<&Group, CommandError> {
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if self.merge.replica.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        match self.folder.phase {
            Phase::Removed => return Err(CommandError::NotAllowed),
            Phase::CatchingUp => return Err(CommandError::CatchingUp),
            Phase::NoGroup | Phase::Scanning { .. } | Phase::Running => {}
        }
        Ok(group)
    }

    /// Returns the group, if this device may publish anything about other members now.
    fn group_to_manage(&self) -> Result<&Group, CommandError> {
        let group = self.group_to_change()?;
        if group.role(&self.merge.replica.me) < Some(Role::Admin) {
            return Err(CommandError::NotAllowed);
        }
        Ok(group)
    }
}

/// Adds the devices whose grants were all made by devices in this set.
fn add_admitted(group: &Group, removed: &mut BTreeSet<DeviceId>) {
    loop {
        let by_removed = |grant: &LiveGrant| {
            let giver = grant.place.and_then(|place| group.device(place.device));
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

/// Returns the reason that a Revoke contains.
fn reason_of(group: &Group, end: Dot) -> String {
    match group.item(end) {
        Some(Item::Revoke(revoke)) => revoke.reason.clone(),
        _ => String::new(),
    }
}

/// Returns the newest Revoke that ended a device's grants, to be published again.
fn former_revoke(group: &Group, device: &DeviceId) -> Option<Revoke> {
    let ends = group.grants(device).iter().flat_map(|grant| &grant.ended_by);
    match group.item(*ends.max()?)? {
        Item::Revoke(revoke) => Some(revoke.clone()),
        _ => None,
    }
}
