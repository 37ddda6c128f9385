//! This device's replica of the group's ledger: the logs of all authors, their forks, and the members' roles.

pub(super) mod accept;
pub(super) mod append;
mod causal_order;
pub(super) mod dir_moves;
mod effects;
pub(super) mod forks;
pub(super) mod group;
pub(super) mod heads;
pub(super) mod locks;
pub(super) mod member_commands;
pub(super) mod members;
pub(super) mod proofs;
pub(super) mod rebuild;
pub(super) mod recovery_keys;
pub(super) mod rollback;
pub(super) mod upgrade;
pub(super) mod vault;
pub(super) mod verdict;
pub(super) mod versions;

use std::collections::{BTreeMap, BTreeSet};

use ed25519_dalek::SigningKey;

use self::forks::Forks;
use self::group::Group;
use self::rebuild::LogSizes;
use self::upgrade::Upgrades;
use self::vault::VaultSetting;
use crate::access::Role;
use crate::engine::io::{EngineConfig, FolderMode, OwnLogSize, Recovered};
use crate::ids::{DeviceId, ShortId};
use crate::ledger::LogState;
use crate::rel_path::RelPath;
use crate::signature;

/// Setting: the evaluated group.
pub(super) const GROUP: &str = "group";
/// Setting: present until the folder has been compared with the group's ledger: after a join, or when the state was bound to
/// another folder ([`COMPARE_NOW`]).
pub const COMPARE: &str = "joining";
/// The value of [`COMPARE`] when the ledger need not be completed first; otherwise it is empty. Bytes that follow are disregarded.
pub const COMPARE_NOW: &[u8] = &[1];
/// Setting: devices that proved their membership before their Grant arrived in the ledger, 32 bytes each.
pub(super) const PRESENTED: &str = "presented";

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
    pub(super) rebuild: Option<LogSizes>,
    /// Devices that presented a valid admission which the ledger does not contain yet.
    pub(super) presented: BTreeSet<DeviceId>,
    pub(super) upgrades: Upgrades,
    pub(super) mode: FolderMode,
    pub(super) vault: Option<VaultSetting>,
}

impl Replica {
    /// Takes up the durable state.
    pub(super) fn recover(config: &EngineConfig, recovered: &Recovered) -> Self {
        let key = signature::key_pair(&config.secret);
        let me = DeviceId::new(key.verifying_key().to_bytes());
        let mut group = recovered
            .settings
            .get(GROUP)
            .and_then(|bytes| Group::from_bytes(bytes).ok());
        if let Some(group) = &mut group {
            let forks = recovered.logs.values();
            group.add_forks(forks.filter_map(|log| Some((log.name, log.fork()?))));
        }
        Self {
            me,
            key,
            group,
            forks: Forks::among(&recovered.logs),
            presented: presented(&recovered.settings),
            upgrades: Upgrades::recover(&recovered.settings),
            mode: FolderMode::default(),
            vault: VaultSetting::recover(&recovered.settings),
            logs: recovered.logs.clone(),
            expected_log: OwnLogSize::default(),
            rebuild: rebuild::recover(&recovered.settings),
        }
    }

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

    /// Returns whether this device may publish changes of a path.
    pub(super) fn may_write(&self, path: &RelPath) -> bool {
        let group = self.group.as_ref();
        self.mode.sends() && group.is_some_and(|group| group.writable(&self.me).covers(path))
    }

    /// Returns the size of the longest branch of a device's log.
    pub(super) fn log_size(&self, device: DeviceId) -> u64 {
        let logs = self.logs.values().filter(|log| log.author == device);
        logs.map(LogState::size).max().unwrap_or_default()
    }
}

/// Returns the devices that may use the members' protocols: members, and devices that presented a valid admission which the
/// ledger does not contain yet.
pub(super) fn member_set(group: &Group, presented: &BTreeSet<DeviceId>, me: &DeviceId) -> BTreeSet<DeviceId> {
    let members = group
        .members()
        .map(|(device, ..)| *device)
        .chain(presented.iter().copied());
    members.filter(|device| device != me).collect()
}

/// Returns the stored devices that had presented an admission which the ledger did not contain yet.
fn presented(settings: &BTreeMap<String, Vec<u8>>) -> BTreeSet<DeviceId> {
    let bytes = settings.get(PRESENTED).map_or(&[][..], Vec::as_slice);
    bytes.as_chunks().0.iter().copied().map(DeviceId::new).collect()
}
