//! This device's vault, and who may read it (docs/internals/vault.md).
//!
//! **With a vault, events and contents can leave this device while no member is connected.** The setting is durable before the
//! first upload, and turns off the rules that assume otherwise. It outlasts the group, so that a backup never ends unnoticed.
//!
//! The setting `vault` is the CBOR `[1, group bstr32, location bstr, added_ms uint]`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Replica;
use super::recovery_keys::RecoveryKeys;
use crate::access::{Role, RoleChange};
use crate::engine::codec::{self, Format};
use crate::engine::context::{Context, Store};
use crate::engine::io::NextStep;
use crate::engine::io::{CommandError, StateView};
use crate::ids::{ContentHash, DeviceId, EventId, GroupId};

pub(super) const SETTING: &str = "vault";

type Stored = (Format<1>, GroupId, Arc<[u8]>, u64);

pub(in crate::engine) const OTHER_GROUP: CommandError = CommandError::Blocked(
    "The folder is in another group than when its vault was added",
    NextStep::AddVault,
);

/// Where a group is backed up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VaultSetting {
    /// The group for which the vault was added.
    pub group: GroupId,
    /// Only the shell interprets it.
    pub location: Arc<[u8]>,
    /// When it was added, in milliseconds since 1970.
    pub added_ms: u64,
}

impl VaultSetting {
    /// Returns the durable setting.
    pub fn stored(view: &dyn StateView) -> Option<Self> {
        Self::decode(&view.setting(SETTING)?)
    }

    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Option<Self> {
        Self::decode(settings.get(SETTING)?)
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (_, group, location, added_ms) = codec::decode::<Stored>(bytes).ok()?;
        Some(Self {
            group,
            location,
            added_ms,
        })
    }

    fn encode(&self) -> Vec<u8> {
        codec::encode::<Stored>(&(Format, self.group, self.location.clone(), self.added_ms))
    }
}

/// Who may read a group's vault, and whose uploads count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VaultAccess {
    /// The current members.
    pub members: BTreeSet<DeviceId>,
    /// Those of them that may change files.
    pub writers: BTreeSet<DeviceId>,
    /// Those of them that are admins or owners.
    pub admins: BTreeSet<DeviceId>,
    /// All devices that have ever been members.
    pub known: BTreeSet<DeviceId>,
    /// The valid recovery keys, the original first, each with the name of its creator.
    pub recovery_keys: Vec<(DeviceId, String)>,
    /// Unless a phrase is known to be written down: a device that can record that, and its name.
    pub awaits_phrase: Option<(DeviceId, String)>,
    /// The events that may have ended a role: revocations, departures and cancelled invites.
    pub removals: BTreeSet<EventId>,
    /// All known events about roles, whatever their effect.
    pub admin_events: BTreeSet<EventId>,
}

impl VaultAccess {
    /// Returns why a vault might not open after all devices are lost, and the remedy. `me` is the device that asks.
    #[must_use]
    pub fn phrase_gap(&self, me: DeviceId) -> Option<String> {
        Some(match self.awaits_phrase.as_ref()? {
            (creator, _) if !self.members.contains(creator) => {
                "nobody is known to have the recovery phrase; create a new one on an owner".to_owned()
            }
            (creator, _) if *creator == me => {
                "the recovery phrase is not written down; back it up, or if it is gone, create a new one"
                    .to_owned()
            }
            (_, name) => format!(
                "{name} has not recorded that the recovery phrase is written down; upgrade that device, or back it up there"
            ),
        })
    }
}

/// What must be erased from a vault, and whether anything may be.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VaultErasure {
    /// The contents of all known purges, at any stage. They are never uploaded as old versions.
    pub purged: BTreeSet<ContentHash>,
    /// Those of the purges that are carried out on this device.
    pub erased: BTreeSet<ContentHash>,
    /// The purges that are carried out on this device, but not yet in its vault, with their contents.
    pub due: BTreeMap<EventId, BTreeSet<ContentHash>>,
    /// Whether a mass change awaits an answer, so that nothing may be deleted.
    pub is_frozen: bool,
}

impl Replica {
    /// Returns whether the current group is uploaded to a vault.
    pub(in crate::engine) fn has_vault(&self) -> bool {
        (self.vault.as_ref().zip(self.group.as_ref())).is_some_and(|(vault, group)| vault.group == group.id)
    }

    pub(in crate::engine) fn has_vault_of(&self, group: GroupId) -> bool {
        self.has_vault() && self.vault.as_ref().is_some_and(|vault| vault.group == group)
    }

    pub(in crate::engine) fn save_vault(&self, cx: &mut Context<'_>) {
        let value = self.vault.as_ref().map(VaultSetting::encode);
        cx.pending.set_setting(SETTING, value);
    }

    /// `unrecorded` are the keys whose phrases only this device knows to be written down.
    pub(in crate::engine) fn vault_access(
        &self,
        unrecorded: &[DeviceId],
        store: Store<'_>,
    ) -> Option<VaultAccess> {
        let group = self.group.as_ref()?;
        let with_role = |least| {
            let members = group.members().filter(move |(_, role, _)| *role >= least);
            members.map(|(device, ..)| *device).collect()
        };
        group.founder()?;
        let awaited = RecoveryKeys(self).awaited_creator(unrecorded, store);
        let departures = group.devices().filter_map(|device| group.departure(device));
        let removals = group.effective_revokes().into_iter().chain(departures);
        // Cancelling an invite voids the grants that it had not seen.
        let cancels = group.admin_events().filter(|event| {
            (event.role_changes.iter()).any(|(_, change)| matches!(change, RoleChange::Cancel { .. }))
        });
        Some(VaultAccess {
            members: with_role(Role::Viewer),
            writers: with_role(Role::Editor),
            admins: with_role(Role::Admin),
            known: group.devices().copied().collect(),
            recovery_keys: group
                .recovery_keys()
                .map(|(key, creator)| (key, self.display_name(&creator)))
                .collect(),
            awaits_phrase: awaited.map(|creator| (creator, self.display_name(&creator))),
            removals: removals
                .map(|dot| Some(store.event_of(dot)?.id))
                .chain(cancels.map(|event| Some(event.id)))
                .collect::<Option<_>>()?,
            admin_events: group.admin_events().map(|event| event.id).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_stays_readable() {
        let bytes = [&b"\x84\x01\x58\x20"[..], &[7; 32], b"\x44/usb\x05"].concat();
        let setting = VaultSetting::decode(&bytes).unwrap();
        assert_eq!((&*setting.location, setting.added_ms), (&b"/usb"[..], 5));
        assert_eq!((setting.group, setting.encode()), (GroupId::new([7; 32]), bytes));
    }
}
