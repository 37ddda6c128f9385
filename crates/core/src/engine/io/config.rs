//! The configuration of the engine.

use std::time::Duration;

use super::FolderMode;
use super::merge_rules::MergeRules;
use super::scrub::Timestamps;
use crate::ids::DeviceId;

/// The default of both guards: fewer deletions are easily undone by hand.
pub const DELETE_GUARD: usize = 100;

/// The complete configuration of the engine. The daemon and the simulator name every field, so that neither misses a new one.
#[derive(Debug, Clone)]
pub struct EngineConfig {
    /// The device's Ed25519 secret key.
    pub secret: [u8; 32],
    /// The device's name, for display; cut to 256 bytes.
    pub name: String,
    /// The seed of all randomness in this run; fresh at each start.
    pub seed: [u8; 32],
    /// Whether the folder sends changes, receives them, or both.
    pub mode: FolderMode,
    /// Whether devices of the local network are admitted without asking.
    pub trust_lan: bool,
    /// Whether devices on the local network can learn the names of this device and its group, and ask to join.
    pub lan_pairing: bool,
    /// The public recovery key with which a new group is founded; `None` creates a phrase.
    pub recovery_key: Option<DeviceId>,
    /// The number of deletions found by one scan that are published without confirmation, even if they are more than half of the
    /// folder's entries. `None`: no limit.
    pub delete_guard: Option<usize>,
    /// The same limit for the deletions and rewrites that a device makes within minutes.
    pub mass_guard: Option<usize>,
    /// Whether a file is locked for as long as it is being changed, before the change is published.
    pub automatic_locks: bool,
    /// Whether nothing is downloaded after a join until [`Input::HasRoom`](super::Input::HasRoom).
    pub checks_room: bool,
    /// Whether file modes are synced and kept by the folder's file system.
    pub keeps_modes: bool,
    /// Whether the file system can make the files that other devices have locked read-only.
    pub enforces_locks: bool,
    /// How long a member must have been online in total before this device, as an owner, makes it a lock voter. With `None` it
    /// chooses no voters.
    pub voter_probation: Option<Duration>,
    /// What the file system reveals about writes. With `None` no damage is detected.
    pub timestamps: Option<Timestamps>,
    /// The interval of scheduled scrubs.
    pub scrub_interval: Option<Duration>,
    /// The files that are merged automatically.
    pub merge_rules: MergeRules,
    /// For simulations of mixed groups: advertise, skip and replay items like a release that understands these tags from 24 on.
    pub emulated_release: Option<Vec<u64>>,
}

impl EngineConfig {
    /// Returns a configuration without guards or automatic actions, as for reading or rebuilding a store.
    #[must_use]
    pub fn passive(secret: [u8; 32], seed: [u8; 32], name: String) -> Self {
        Self {
            secret,
            name,
            seed,
            mode: FolderMode::SendReceive,
            trust_lan: false,
            lan_pairing: false,
            recovery_key: None,
            delete_guard: None,
            mass_guard: None,
            automatic_locks: false,
            checks_room: false,
            keeps_modes: true,
            enforces_locks: true,
            voter_probation: None,
            timestamps: None,
            scrub_interval: None,
            merge_rules: MergeRules::default(),
            emulated_release: None,
        }
    }
}
