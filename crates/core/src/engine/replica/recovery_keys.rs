//! The group's recovery keys (docs/internals/roles.md, "Recovery keys").
//!
//! The Genesis names the original key. A replacement key is an owner that is granted under a reserved name and records its
//! departure in each of its events. **Every release therefore agrees on its authority**, and it never counts as a member.

use ed25519_dalek::SigningKey;

use super::Replica;
use super::group::Group;
use super::group::departures::departure_item;
use crate::access::{GrantFlags, Role, Scopes, dominates};
use crate::engine::context::{Context, Store};
use crate::engine::io::{CommandError, RecoverySecret};
use crate::ids::{DeviceId, Dot};
use crate::ledger::annotation::WrittenDown;
use crate::ledger::{Grant, GrantVia, Item, Keep, Revoke};

/// The name in a replacement key's Grant.
const KEY_NAME: &str = "recovery phrase";

/// What the ledger shows about the group's recovery phrases.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveryStatus {
    /// Whether a phrase was created by a current owner, or has been used and so is known to have a backup.
    pub is_covered: bool,
    /// The valid replacement keys whose creators were removed or demoted without them, as an older release does.
    pub orphans: Vec<DeviceId>,
    /// The public keys of all valid phrases.
    pub keys: Vec<DeviceId>,
}

pub(in crate::engine) fn new_secret(cx: &mut Context<'_>) -> RecoverySecret {
    RecoverySecret::new(cx.random.bytes32())
}

pub(in crate::engine) fn key_pair(secret: &RecoverySecret) -> (SigningKey, DeviceId) {
    let key = SigningKey::from_bytes(secret.as_bytes());
    let id = DeviceId::new(key.verifying_key().to_bytes());
    (key, id)
}

fn owner_grant(device: DeviceId, name: &str) -> Item {
    Item::Grant(Grant {
        device,
        role: Role::Owner,
        name: name.to_owned(),
        via: GrantVia::Author,
        scopes: Scopes::whole(),
        flags: GrantFlags::default(),
        person: None,
    })
}

impl Group {
    /// Returns the creator of a replacement key; `None` for a device, whose first role is never owner unless it is the founder.
    pub(super) fn key_creator(&self, key: &DeviceId) -> Option<DeviceId> {
        match self.grants(key) {
            [only] if only.role == Role::Owner && self.name_of(key) == KEY_NAME => {
                self.device(only.place?.device)
            }
            _ => None,
        }
    }

    /// Returns the valid replacement keys, each with its creator.
    pub(super) fn replacement_keys(&self) -> impl Iterator<Item = (DeviceId, DeviceId)> {
        let valid = self.devices().filter(|key| self.has_authority(key));
        valid.filter_map(|key| Some((*key, self.key_creator(key)?)))
    }

    /// Returns the valid keys, the original first, each with its creator.
    pub(super) fn recovery_keys(&self) -> impl Iterator<Item = (DeviceId, DeviceId)> {
        self.recovery()
            .zip(self.founder())
            .into_iter()
            .chain(self.replacement_keys())
    }

    /// Returns whether a key's creator has recorded that its phrase was written down. The events are read each time, because
    /// a release that did not know the record may have stored them.
    fn is_written_down(&self, (key, creator): (DeviceId, DeviceId), store: Store<'_>) -> bool {
        let own = self
            .admin_events()
            .filter(|it| it.author == creator && it.role_changes.is_empty());
        own.filter_map(|it| {
            store.event_of(Dot {
                device: it.log,
                seq: it.seq,
                item: 0,
            })
        })
        .any(|event| event.annotations().contains(&WrittenDown(key)))
    }

    fn is_orphan(&self, key: &DeviceId) -> bool {
        let is_owner = |creator| {
            self.grants(&creator)
                .iter()
                .any(|grant| grant.role == Role::Owner && grant.is_current())
        };
        self.has_authority(key) && self.key_creator(key).is_some_and(|creator| !is_owner(creator))
    }

    /// Returns whether the founder is the only device that ever had a role; recovery keys do not count.
    pub(in crate::engine) fn was_never_shared(&self) -> bool {
        self.devices().filter(|id| !self.is_unlisted(id)).count() == 1
    }

    /// Returns whether lists of members omit this id. They show an orphan, so that it can be removed.
    pub(in crate::engine) fn is_unlisted(&self, id: &DeviceId) -> bool {
        self.recovery() == Some(*id)
            || self.key_creator(id).is_some() && !self.is_member(id) && !self.is_orphan(id)
    }
}

/// The recovery keys in a replica.
pub(in crate::engine) struct RecoveryKeys<'a>(pub(in crate::engine) &'a Replica);

impl RecoveryKeys<'_> {
    pub(in crate::engine) fn status(&self) -> Option<RecoveryStatus> {
        let group = self.0.group.as_ref()?;
        let is_in_use = |key: DeviceId| {
            let mut grants = group
                .members()
                .flat_map(|(device, ..)| group.current_grants(device));
            grants.any(|grant| grant.place.is_some_and(|dot| dot.device == key.short()))
        };
        group.founder()?;
        let keys = Vec::from_iter(group.recovery_keys());
        Some(RecoveryStatus {
            keys: keys.iter().map(|(key, _)| *key).collect(),
            is_covered: keys
                .iter()
                .any(|(key, creator)| group.role(creator) == Some(Role::Owner) || is_in_use(*key)),
            orphans: group
                .devices()
                .copied()
                .filter(|key| group.is_orphan(key))
                .collect(),
        })
    }

    /// Returns this device's keys whose phrases are written down, but not recorded so. `stored` is the secret that it still has.
    /// It erases a valid one only when the user has written it down, or when it leaves the group.
    pub(in crate::engine) fn unrecorded(
        &self,
        stored: Option<&RecoverySecret>,
        store: Store<'_>,
    ) -> Vec<DeviceId> {
        let Some(group) = &self.0.group else {
            return Vec::new();
        };
        let unread = stored.map(|secret| key_pair(secret).1);
        let own = group.recovery_keys().filter(|(key, creator)| {
            *creator == self.0.me && Some(*key) != unread && !group.has_ever_left(creator)
        });
        own.filter(|it| !group.is_written_down(*it, store))
            .map(|(key, _)| key)
            .collect()
    }

    /// Returns the device that has yet to record a phrase as written down; `None` if a user is known to have one. A replacement
    /// suggests that the original is lost, so that one then counts only if it has been used.
    pub(super) fn awaited_creator(&self, unrecorded: &[DeviceId], store: Store<'_>) -> Option<DeviceId> {
        let group = self.0.group.as_ref()?;
        let keys = Vec::from_iter(group.recovery_keys());
        let mut grants = group
            .devices()
            .flat_map(|device| group.grants(device))
            .filter_map(|it| it.place);
        let was_used = grants.any(|dot| keys.iter().any(|(key, _)| key.short() == dot.device));
        let latest = &keys[usize::from(keys.len() > 1)..];
        let is_known = was_used
            || latest
                .iter()
                .any(|it| unrecorded.contains(&it.0) || group.is_written_down(*it, store));
        latest.first().filter(|_| !is_known).map(|(_, creator)| *creator)
    }

    pub(in crate::engine) fn is_revoked(&self, secret: &RecoverySecret) -> bool {
        let (_, key) = key_pair(secret);
        self.0
            .group
            .as_ref()
            .is_some_and(|group| group.was_granted(&key) && !group.has_authority(&key))
    }

    /// Returns the Revokes of the replacement keys that this device outranks and whose creators are selected.
    pub(super) fn key_revocations(
        &self,
        group: &Group,
        is_selected: impl Fn(&DeviceId) -> bool,
        store: Store<'_>,
    ) -> Vec<Item> {
        let outranks = |key: &DeviceId| {
            let mut own = group.current_grants(&self.0.me);
            own.any(|own| group.grants(key).iter().all(|grant| dominates(own, grant)))
        };
        let keys = group
            .replacement_keys()
            .filter(|(key, creator)| is_selected(creator) && outranks(key));
        keys.map(|(device, _)| {
            Item::Revoke(Revoke {
                device,
                keep: Keep::Heads(self.0.heads_of(&device, None, store)),
                reason: String::new(),
            })
        })
        .collect()
    }

    /// Returns the items that add a replacement key and revoke this device's earlier ones.
    pub(in crate::engine) fn key_replacement(
        &self,
        group: &Group,
        key: DeviceId,
        store: Store<'_>,
    ) -> Result<Vec<Item>, CommandError> {
        if !group.may_give(&self.0.me, Role::Owner, &Scopes::whole()) {
            return Err(CommandError::NotAllowed);
        }
        let mut items = self.key_revocations(group, |creator| *creator == self.0.me, store);
        items.push(owner_grant(key, KEY_NAME));
        Ok(items)
    }

    /// Returns a recovery key, and the items by which it makes this device an owner. One that never had a role needs a `new_name`.
    pub(in crate::engine) fn recovery_grant(
        &self,
        secret: &RecoverySecret,
        new_name: Option<&str>,
    ) -> Result<(SigningKey, Vec<Item>), CommandError> {
        let group = self.0.group.as_ref().ok_or(CommandError::NoGroup)?;
        if self.0.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        let (key, id) = key_pair(secret);
        // Before its first event has arrived, another would fork its log.
        let is_replacement =
            group.replacement_keys().any(|(key, _)| key == id) && group.departure(&id).is_some();
        if group.recovery() != Some(id) && !is_replacement {
            return Err(CommandError::WrongRecovery);
        }
        let name = group.has_log_of(&self.0.me).then(|| group.name_of(&self.0.me));
        let name = name.or(new_name).ok_or(CommandError::NotAllowed)?;
        let mut items = vec![owner_grant(self.0.me, name)];
        items.extend(is_replacement.then(|| departure_item(id)));
        Ok((key, items))
    }
}
