//! The recovery key: the group's most senior owner, which is not a device.
//!
//! The founding device creates the key, and stores its secret until the words were written down. With the words, any device
//! of the group can be made an owner, by an event in the recovery key's own log: when all owners are lost, or one was stolen.
//! That owner is senior to all others. Two devices that use the words independently would both write event 0 of that log, and
//! each would refuse the other's; so the words must be used on one device only.

use std::fmt;

use ed25519_dalek::SigningKey;

use crate::access::{GrantFlags, Role, Scopes};
use crate::engine::joining::Joining;
use crate::engine::joining::RECOVERY;
use crate::engine::{CommandError, Context, MembersReply, Parts, Phase, Reply};
use crate::ids::DeviceId;
use crate::ledger::{EventKind, Grant, GrantVia, Item};

/// The secret half of a group's recovery key.
#[derive(Clone, PartialEq, Eq)]
pub struct RecoverySecret([u8; 32]);

impl RecoverySecret {
    /// Creates a secret from its bytes.
    #[must_use]
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Creates a secret from a slice; `None` if it does not have 32 bytes.
    #[must_use]
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// Returns the bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for RecoverySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecoverySecret(..)")
    }
}

impl Joining {
    /// Returns the secret of the recovery key.
    pub(super) fn show_recovery(&self) -> Result<Reply, CommandError> {
        let secret = self.recovery.clone().ok_or(CommandError::NoRecovery)?;
        Ok(Reply::Members(MembersReply::Recovery(secret)))
    }

    /// Erases the secret of the recovery key.
    pub(super) fn forget_recovery(&mut self, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        if self.recovery.take().is_none() {
            return Err(CommandError::NoRecovery);
        }
        cx.pending.set_setting(RECOVERY, None);
        Ok(Reply::Done)
    }
}

impl Parts {
    /// Makes this device an owner, with the recovery key. This also makes a removed device a member again.
    pub(super) fn use_recovery(
        &mut self,
        secret: &RecoverySecret,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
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
            self.admitted_again(cx);
        }
        Ok(Reply::Done)
    }
}
