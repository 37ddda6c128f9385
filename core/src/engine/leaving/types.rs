//! The outcome of leaving a group.

use crate::engine::CommandError;
use crate::ids::{DeviceId, GroupId};

/// What a device handed over when it left.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaveReport {
    /// The new group, whose only member is this device.
    pub group: GroupId,
    /// The name of the member that confirmed the departure.
    pub confirmed_by: Option<String>,
    /// Whether the other devices still consider this one a member, because it could not tell them.
    pub is_still_listed: bool,
    /// The name of the device that was made an owner.
    pub new_owner: Option<String>,
    /// The names of the lock voters, if this device appointed them to replace itself.
    pub new_voters: Vec<String>,
    /// The number of explicit locks that were released.
    pub released_locks: u64,
    /// The name of the member that has this device's changes, if it excludes or ignores directories.
    pub partial_copy_on: Option<String>,
}

impl LeaveReport {
    pub(super) const fn new(group: GroupId) -> Self {
        Self {
            group,
            confirmed_by: None,
            is_still_listed: false,
            new_owner: None,
            new_voters: Vec::new(),
            released_locks: 0,
            partial_copy_on: None,
        }
    }
}

/// Why a device has not left its group. Devices are given by name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaveError {
    /// The command was refused before anything was checked.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The group would have no owner.
    #[error(
        "Cannot leave: this device is the group's only owner. Choose the next owner ({}): syncctl leave --to DEVICE",
        .members.join(", ")
    )]
    OnlyOwner {
        /// The other members.
        members: Vec<String>,
    },
    /// The device that is to become an owner is not connected.
    #[error("Cannot leave: {0} must be online to become the owner")]
    SuccessorOffline(String),
    /// No member is connected, and the group needs something from this device.
    #[error(
        "Cannot leave: no other member is online, and this device {0}. Bring a member online; see: syncctl peers"
    )]
    Alone(&'static str),
    /// Local changes wait to be published.
    #[error("Cannot leave: this device has unpublished changes; see: syncctl status")]
    Unpublished,
    /// Local changes wait while sync is paused.
    #[error("Cannot leave: sync is paused with unpublished changes; run: syncctl resume")]
    Paused,
    /// No connected member has downloaded everything, and none is making progress.
    #[error(
        "Cannot leave: no other member has all of this device's changes yet. Check syncctl status on {}",
        .0.join(", ")
    )]
    Undelivered(Vec<String>),
    /// Without this device, the connected voters are not a majority.
    #[error(
        "Cannot leave: this device is a lock voter, and too few others are online to replace it. Bring {} online",
        .0.join(", ")
    )]
    VotersOffline(Vec<String>),
    /// The voters cannot be changed from this device, or the attempt failed.
    #[error(
        "Cannot leave: this device is a lock voter and could not be replaced. First choose other voters as an owner: \
         syncctl voters set DEVICE..."
    )]
    StillVoter,
    /// The departure is in the ledger, but no member is known to have it.
    #[error(
        "This device recorded its departure and stopped syncing, but no member has confirmed that yet. Bring one online and \
         run again: syncctl leave"
    )]
    Unconfirmed,
}

/// Proof that a member has this device's events and the contents that they name.
#[derive(Debug, Clone, Copy)]
pub(super) struct Delivery {
    /// The size of this device's log.
    pub(super) size: u64,
    /// The member, if it leaves out directories.
    pub(super) partial: Option<DeviceId>,
}
