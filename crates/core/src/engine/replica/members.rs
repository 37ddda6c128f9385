//! Queries about the members, trial evaluation of role changes, and storing the group.

use std::collections::BTreeSet;

use super::group::{Group, GroupEffects, KnownInvite};
use super::{GROUP, Replica};
use crate::access::{LiveGrant, LogPoint, Role};
use crate::engine::context::{Context, Store};
use crate::engine::io::{CommandError, Cut, InviteReport, LeaveError, MemberReport, Notification};
use crate::ids::{DeviceId, Dot};
use crate::ledger::annotation::Capabilities;
use crate::ledger::{Annotation as _, Header, Item, LogHead, LogState, Person};
use crate::merkle::Peaks;

impl Replica {
    /// Returns the group as it would be if this device published these items now.
    pub(super) fn imagine(&self, items: &[Item], store: Store<'_>) -> Group {
        let log = self.next_own_log();
        let group = self.group.as_ref().map(|group| {
            group.imagine(&log, items, |device, head| {
                self.find_head(device, head, &log, store)
            })
        });
        group.unwrap_or_else(|| Group::new(crate::ids::GroupId::new([0; 32])))
    }

    /// Returns this device's log with its next event; only the position and the past of that event are valid.
    pub(in crate::engine) fn next_own_log(&self) -> LogState {
        let own = self.own_log();
        let others = self.logs.iter().filter(|(log, _)| **log != own.name);
        LogState {
            peaks: Peaks::unknown(own.size() + 1),
            seen: others.map(|(short, log)| (*short, log.size())).collect(),
            ..own
        }
    }

    /// Returns the heads of a device's log on each branch: the newest, or the last before the cut.
    pub(super) fn heads_of(&self, device: &DeviceId, cut: Option<Cut>, store: Store<'_>) -> Vec<LogHead> {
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
    pub(in crate::engine) fn member_reports(&self) -> Vec<MemberReport> {
        let Some(group) = &self.group else {
            return Vec::new();
        };
        let devices = group.devices().filter(|device| !group.is_unlisted(device));
        devices
            .map(|device| {
                let grants = group.grants(device);
                let current: Vec<&LiveGrant> = group.current_grants(device).collect();
                let strongest = current.iter().max_by_key(|grant| grant.role);
                let by = strongest.and_then(|grant| grant.place).map(|dot| dot.device);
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
    pub(in crate::engine) fn invite_reports(&self) -> Vec<InviteReport> {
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

    /// Returns the person whose device it is, if known.
    pub(in crate::engine) fn person_of(&self, device: &DeviceId) -> Option<&Person> {
        self.group.as_ref()?.person_of(device)
    }

    /// Returns whether this device's ledger contains its own departure.
    pub(in crate::engine) fn has_departed(&self) -> bool {
        (self.group.as_ref()).is_some_and(|group| group.departure(&self.me).is_some())
    }

    /// Returns the device that must become an owner: the chosen one, or the only other member if the group has no other owner.
    pub(in crate::engine) fn successor(
        &self,
        group: &Group,
        chosen: Option<DeviceId>,
    ) -> Result<Option<DeviceId>, LeaveError> {
        let me = self.me;
        let is_owner = |device: &DeviceId| group.role(device) == Some(Role::Owner);
        let members = group.members().map(|(device, ..)| *device);
        let others: Vec<DeviceId> = members.filter(|device| *device != me).collect();
        match (chosen, others.as_slice()) {
            (Some(device), _) if device == me => {
                Err(CommandError::Invalid("The next owner must be another device").into())
            }
            (Some(device), _) if !others.contains(&device) => Err(CommandError::NoMember.into()),
            (Some(_), _) if !is_owner(&me) => Err(CommandError::NotAllowed.into()),
            (Some(device), _) => Ok(Some(device).filter(|device| !is_owner(device))),
            (None, _) if !is_owner(&me) || others.iter().any(is_owner) => Ok(None),
            (None, [only]) => Ok(Some(*only)),
            (None, _) => Err(LeaveError::OnlyOwner {
                members: self.display_names(&others),
            }),
        }
    }

    pub(in crate::engine) fn display_names(&self, devices: &[DeviceId]) -> Vec<String> {
        let name = |device| self.display_name(device);
        devices.iter().map(name).collect()
    }

    /// Returns a device's name, or the beginning of its id if it has none.
    pub(in crate::engine) fn display_name(&self, device: &DeviceId) -> String {
        match self.group.as_ref().map(|group| group.name_of(device)) {
            None | Some("") => device.short().to_string(),
            Some(name) => name.to_owned(),
        }
    }

    /// Returns whether a member can be trusted with a vote: it may write, its key is on one machine, and its release recovers a
    /// lost voter state.
    pub(in crate::engine) fn is_suitable(&self, group: &Group, device: &DeviceId) -> bool {
        group.role(device).is_some_and(Role::may_write)
            && !self.forks.forked(device.short())
            && self.members_lacking(Capabilities::TAG).all(|old| old != *device)
    }

    /// Returns the name with which the group was founded.
    pub(in crate::engine) fn group_name(&self, store: Store<'_>) -> Option<String> {
        let group = self.group.as_ref()?;
        let founder = group.founder()?;
        let genesis = store.event(founder.short(), 0)?;
        let items = genesis.event.read_stored().ok()?.body.items;
        items.into_iter().find_map(|item| match item {
            Item::Genesis(genesis) => Some(genesis.name),
            _ => None,
        })
    }

    /// Returns the position of a head in a device's log, if the author of `log` had received it.
    pub(in crate::engine) fn find_head(
        &self,
        device: &DeviceId,
        head: &LogHead,
        log: &LogState,
        store: Store<'_>,
    ) -> Option<LogPoint> {
        let last = head.size.checked_sub(1)?;
        let is_it = |other: &&LogState| {
            if !log.has_seen(self.holder(other.name, last), last) {
                return false;
            }
            let next = || {
                let next = self.event_at(other.name, head.size, store)?;
                Some(Header::from_bytes(&next.event.header).ok()?.prev_root)
            };
            let root = if other.size() == head.size {
                Some(other.peaks.root())
            } else {
                next()
            };
            root == Some(head.root)
        };
        let Some(found) = self.logs_of(device.short()).find(is_it) else {
            return self.head_not_taken(device, head, log);
        };
        Some(LogPoint {
            log: self.holder(found.name, last),
            size: head.size,
        })
    }

    /// Returns the position of a head beyond the accepted part of a removed device's log. A device that received another
    /// Revoke first cannot look it up. If the head were ignored, the same Revoke would retain less here than on other
    /// devices.
    fn head_not_taken(&self, device: &DeviceId, head: &LogHead, log: &LogState) -> Option<LogPoint> {
        let short = device.short();
        let last = head.size.checked_sub(1)?;
        // The limit may have changed with the previous event: then events that were refused until now must still be fetched.
        let taken = self.logs_of(short).any(|of| of.size() >= head.size);
        (!taken && log.has_seen(short, last)).then_some(LogPoint {
            log: short,
            size: head.size,
        })
    }

    pub(in crate::engine) fn keep_group(&self, cx: &mut Context<'_>) {
        let bytes = self.group.as_ref().map(Group::to_bytes);
        cx.pending.set_setting(GROUP, bytes);
    }
}

/// Returns the reason that a Revoke contains.
fn reason_of(group: &Group, end: Dot) -> String {
    match group.item(end) {
        Some(Item::Revoke(revoke)) => revoke.reason.clone(),
        _ => String::new(),
    }
}

/// Notifies the user of the members that a change added and removed.
pub(in crate::engine) fn notify_member_changes(group: &Group, change: &GroupEffects, cx: &mut Context<'_>) {
    let mut notifications = Vec::new();
    let is_device = |id: &&DeviceId| group.key_creator(id).is_none();
    for device in change.added.iter().filter(is_device) {
        let name = group.name_of(device).to_owned();
        if let Some(role) = group.role(device)
            && group.members().any(|(member, ..)| member == device)
        {
            notifications.push(Notification::MemberAdded {
                device: *device,
                name,
                role,
            });
        }
    }
    for device in change.removed.iter().filter(is_device) {
        notifications.push(Notification::MemberRemoved {
            device: *device,
            name: group.name_of(device).to_owned(),
        });
    }
    notifications
        .into_iter()
        .for_each(|notification| cx.notify(notification));
}
