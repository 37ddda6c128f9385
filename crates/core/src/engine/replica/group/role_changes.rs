//! Conversion of items to role changes, and the messages that invite keys sign.

use super::KnownItem;
use crate::access::{GrantChange, Kept, LogPoint, RoleChange};
use crate::ids::{DeviceId, GroupId};
use crate::ledger::{GrantVia, Item, Keep, LogHead, Revoke, grant_message};
use crate::signature;

const NONCE_CONTEXT: &[u8] = b"p2p-sync/join/1\0";

impl KnownItem {
    /// Creates a known item; `find` returns the position of a head in a device's log, if the item's author had received it.
    pub(super) fn new(item: Item, find: impl Fn(&DeviceId, &LogHead) -> Option<LogPoint>) -> Self {
        let points = heads_in(&item)
            .into_iter()
            .filter_map(|(device, head)| Some((head, find(&device, &head)?)))
            .collect();
        Self { item, points }
    }

    /// Returns the role change that the item makes, if any.
    pub(super) fn role_change(&self, group: &GroupId) -> Option<RoleChange> {
        Some(match &self.item {
            Item::Grant(grant) => {
                let invite = match &grant.via {
                    GrantVia::Author => None,
                    GrantVia::Invite { key, sig } => {
                        let signed = signature::holds(key, sig, &grant_message(group, &grant.device));
                        signed.then_some(*key)
                    }
                };
                if invite.is_none() && grant.via != GrantVia::Author {
                    return None;
                }
                RoleChange::Grant(GrantChange {
                    device: grant.device,
                    role: grant.role,
                    scopes: grant.scopes.clone(),
                    flags: grant.flags,
                    invite,
                })
            }
            Item::Invite(invite) => RoleChange::Invite {
                key: invite.key,
                role: invite.role,
                scopes: invite.scopes.clone(),
            },
            Item::Revoke(revoke) => RoleChange::Revoke {
                device: revoke.device,
                keep: match &revoke.keep {
                    Keep::UntilSeen => Kept::UntilSeen,
                    Keep::Heads(_) => Kept::Points(self.points.iter().map(|(_, point)| *point).collect()),
                },
            },
            Item::Cancel { key } => RoleChange::Cancel { key: *key },
            _ => return None,
        })
    }
}

/// Returns the heads of devices' logs that an item contains.
pub(in crate::engine) fn heads_in(item: &Item) -> Vec<(DeviceId, LogHead)> {
    match item {
        Item::Revoke(Revoke {
            device,
            keep: Keep::Heads(heads),
            ..
        }) => heads.iter().map(|head| (*device, *head)).collect(),
        _ => Vec::new(),
    }
}

/// Returns the message that an invite key signs to answer the listener's nonce.
pub(in crate::engine) fn nonce_message(nonce: &[u8; 32], group: &GroupId, device: &DeviceId) -> Vec<u8> {
    [NONCE_CONTEXT, nonce, group.as_bytes(), device.as_bytes()].concat()
}
