//! Reports about voters.

use crate::ids::DeviceId;

/// The devices that grant locks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VotersReport {
    /// The number of the set of voters; the set with which the group was founded is 0.
    pub epoch: u64,
    /// The voters, in order.
    pub voters: Vec<VoterReport>,
    /// The owner that chose them; `None`: the group was founded with them.
    pub chosen_by: Option<DeviceId>,
    /// Whether the owner replaced the previous voters without their consent.
    pub is_forced: bool,
}

/// A device that grants locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VoterReport {
    /// The voter.
    pub device: DeviceId,
    /// Whether it can be reached now.
    pub is_reached: bool,
    /// Whether it is a member: a removed device counts as a voter until others are chosen.
    pub is_member: bool,
}

/// Why the voters were not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum VotersError {
    /// There must be one, three or five different voters.
    #[error("Specify one, three or five different devices as lock voters")]
    Count,
    /// These devices already are the voters.
    #[error("These devices are already the lock voters")]
    Same,
    /// A new voter is not connected, or does not answer.
    #[error("One of the new lock voters is offline")]
    Unreachable(DeviceId),
    /// A new voter does not know that this device is an owner.
    #[error("A new lock voter does not know yet that this device is an owner; try again later")]
    Refused(DeviceId),
    /// Another owner is choosing voters, or did so first.
    #[error("Another owner is changing the lock voters; try again later")]
    Contended,
    /// The reports of the previous voters do not fit into an event.
    #[error("Too many locks to transfer to new voters; release some first")]
    TooManyLocks,
}
