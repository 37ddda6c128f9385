//! This device's replica of the group's ledger: the logs of all authors, their forks, and the members' roles.

use std::collections::{BTreeMap, BTreeSet};

use ed25519_dalek::SigningKey;

use super::OwnLogSize;
use super::forks::Forks;
use super::group::Group;
use super::upgrade::Upgrades;
use crate::access::Role;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::LogState;

/// This device's replica of the ledger.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) me: DeviceId,
    pub(super) key: SigningKey,
    pub(super) group: Option<Group>,
    /// The logs of all authors, including this device's own once it has events.
    pub(super) logs: BTreeMap<ShortId, LogState>,
    /// The logs that forked.
    pub(super) forks: Forks,
    /// The least size that this device's own log must have (`rollback`).
    pub(super) expected_log: OwnLogSize,
    /// The log sizes of a damaged database, until its ledger is complete again (`rebuild`).
    pub(super) rebuild: Option<super::rebuild::LogSizes>,
    /// Devices that presented a valid admission which the ledger does not contain yet.
    pub(super) presented: BTreeSet<DeviceId>,
    pub(super) upgrades: Upgrades,
    pub(super) mode: super::FolderMode,
}

impl Replica {
    /// Returns the number of events in this device's own log.
    pub(super) fn own_seq(&self) -> u64 {
        self.logs.get(&self.me.short()).map_or(0, LogState::size)
    }

    /// Returns the strongest role that the author of event `seq` of a log had when making it, by the rights known here; `None` if
    /// it had none.
    pub(super) fn role_at(&self, log: ShortId, seq: u64) -> Option<Role> {
        let group = self.group.as_ref()?;
        group.role_at(&group.device(log)?, log, seq)
    }

    pub(super) fn my_role(&self) -> Option<Role> {
        self.group.as_ref()?.role(&self.me)
    }
}
