//! Leaving the group, recovery phrases, and the members that need an upgrade.

use crate::engine::SyncEngine;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::CommandId;
use crate::engine::replica::recovery_keys::{RecoveryKeys, RecoveryStatus};
use crate::engine::replica::upgrade::capabilities::UpgradeStatus;
use crate::ids::DeviceId;

impl SyncEngine {
    /// Returns whether this device has recorded its departure but still has the group's state.
    #[must_use]
    pub fn is_leave_unfinished(&self) -> bool {
        self.parts.folder.state.phase == Phase::Removed && self.parts.global.replica.has_departed()
    }

    /// Returns whether [`Command::ResetLedger`](crate::engine::Command::ResetLedger) would succeed.
    #[must_use]
    pub fn can_reset_ledger(&self) -> bool {
        let parts = &self.parts;
        parts.joining.unshared_group(&parts.global, &parts.folder).is_ok()
    }

    /// Returns the state of the group's recovery phrases; `None` without the group's ledger.
    #[must_use]
    pub fn recovery_status(&self) -> Option<RecoveryStatus> {
        let is_current = !matches!(self.parts.folder.state.phase, Phase::CatchingUp | Phase::Removed);
        RecoveryKeys(&self.parts.global.replica)
            .status()
            .filter(|_| is_current)
    }

    /// Returns which members run another release, and whether this device has stopped until it is upgraded.
    #[must_use]
    pub fn upgrade_status(&self) -> UpgradeStatus {
        let replica = &self.parts.global.replica;
        let mut status = UpgradeStatus {
            required_by: replica.upgrade_required_by(),
            ..UpgradeStatus::default()
        };
        if matches!(self.parts.folder.state.phase, Phase::CatchingUp | Phase::Removed) {
            return status;
        }
        let own = &replica.upgrades.supported;
        status
            .older
            .extend(own.0.iter().flat_map(|tag| replica.members_lacking(*tag)));
        status.older.sort_unstable();
        status.older.dedup();
        // A new member advertises in its first event, and before it reports being in sync.
        let peers = &self.parts.peers;
        status.older.retain(|device| {
            !replica.upgrades.newcomers.contains_key(device)
                || replica.logs.contains_key(&device.short())
                || peers.get(device).is_some_and(|peer| peers.holds_all(peer))
        });
        let is_newer = |device: &DeviceId| {
            replica
                .upgrades
                .advertised_by(device)
                .is_some_and(|has| !own.includes(has))
        };
        status.newer.extend(replica.other_members().filter(is_newer));
        status
    }

    /// Returns whether the departure that a command has started is in progress.
    #[must_use]
    pub fn is_departing(&self, id: CommandId) -> bool {
        (self.parts.leaving.attempt.as_ref()).is_some_and(|attempt| attempt.command == id)
    }
}
