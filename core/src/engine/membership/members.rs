//! This device's name and recovery words, and the grants that a removal must reissue.

use std::collections::{BTreeMap, BTreeSet};

use super::{Joining, RECOVERY};
use crate::access::LiveGrant;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, MembersReply, Reply};
use crate::engine::replica::group::Group;
use crate::ids::DeviceId;
use crate::ledger::{Item, Revoke};

/// Setting: the name that the user gave this device, which overrides the configured one.
const NAME: &str = "name";

impl Joining {
    /// Stores the name that the user gave this device, so that it survives a restart and a change of groups.
    pub(in crate::engine) fn keep_name(&mut self, cx: &mut Context<'_>) {
        if self.is_renamed {
            let name = self.name.clone().into_bytes();
            cx.pending.set_setting(NAME, Some(name));
        }
    }

    /// Returns the secret of the recovery key.
    pub(in crate::engine) fn show_recovery(&self) -> Result<Reply, CommandError> {
        let secret = self.recovery.clone().ok_or(CommandError::NoRecovery)?;
        Ok(Reply::Members(MembersReply::Recovery(secret)))
    }

    /// Erases the secret of the recovery key.
    pub(in crate::engine) fn forget_recovery(&mut self, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        if self.recovery.take().is_none() {
            return Err(CommandError::NoRecovery);
        }
        cx.pending.set_setting(RECOVERY, None);
        Ok(Reply::Done)
    }
}

/// Adds the devices whose grants were all made by devices in this set.
pub(in crate::engine) fn add_admitted(group: &Group, removed: &mut BTreeSet<DeviceId>) {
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
pub(in crate::engine) fn readmitted(outcome: &Group, before: &BTreeSet<DeviceId>) -> Option<DeviceId> {
    let mut members = outcome.members().map(|(device, ..)| *device);
    members.find(|device| !before.contains(device))
}

/// Returns the newest Revoke that ended a device's grants, to be published again.
pub(in crate::engine) fn former_revoke(group: &Group, device: &DeviceId) -> Option<Revoke> {
    let ends = group.grants(device).iter().flat_map(|grant| &grant.ended_by);
    match group.item(*ends.max()?)? {
        Item::Revoke(revoke) => Some(revoke.clone()),
        _ => None,
    }
}

/// Returns the name that the user gave this device. Earlier releases have no setting for it, and recorded it only in the
/// group.
pub(in crate::engine) fn renamed(
    settings: &BTreeMap<String, Vec<u8>>,
    group: Option<&Group>,
    me: &DeviceId,
) -> Option<String> {
    let stored = settings
        .get(NAME)
        .and_then(|name| String::from_utf8(name.clone()).ok());
    stored.or_else(|| group?.renamed(me).map(str::to_owned))
}
