//! This device's name, and the recovery words until they are written down.

use std::collections::BTreeMap;

use super::{Joining, RECOVERY};
use crate::engine::context::{Context, Store};
use crate::engine::io::NextStep;
use crate::engine::io::{CommandError, MembersReply, RecoverySecret, Reply};
use crate::engine::replica::Replica;
use crate::engine::replica::group::Group;
use crate::engine::replica::recovery_keys::RecoveryKeys;
use crate::ids::DeviceId;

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

    /// Stores a new secret, unless that would erase the only copy of another.
    pub(in crate::engine) fn keep_recovery(
        &mut self,
        secret: RecoverySecret,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        if self.recovery.is_some() {
            return Err(CommandError::Blocked(
                "This device already has a recovery phrase",
                NextStep::ShowRecovery,
            ));
        }
        cx.pending.set_setting(RECOVERY, Some(secret.as_bytes().to_vec()));
        self.recovery = Some(secret);
        Ok(())
    }

    /// Erases a revoked secret, so that nobody backs it up and relies on it.
    pub(in crate::engine) fn forget_revoked_recovery(&mut self, replica: &Replica, cx: &mut Context<'_>) {
        if self
            .recovery
            .take_if(|secret| RecoveryKeys(replica).is_revoked(secret))
            .is_some()
        {
            cx.pending.set_setting(RECOVERY, None);
        }
    }

    /// Returns this device's keys whose phrases are written down, but not recorded so in the ledger.
    pub(in crate::engine) fn unrecorded_phrases(&self, replica: &Replica, store: Store<'_>) -> Vec<DeviceId> {
        match self.may_have_lost_recovery {
            true => Vec::new(),
            false => RecoveryKeys(replica).unrecorded(self.recovery.as_ref(), store),
        }
    }

    /// Erases the secret of the recovery key, and returns it.
    pub(in crate::engine) fn forget_recovery(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Result<RecoverySecret, CommandError> {
        let secret = self.recovery.take().ok_or(CommandError::NoRecovery)?;
        cx.pending.set_setting(RECOVERY, None);
        Ok(secret)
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
