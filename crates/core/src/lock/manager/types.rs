//! Inputs and outputs of a lock manager.

use super::super::claim::{Certificate, Token};
use super::super::resource::Resource;
use super::super::voter::Request;
use crate::ids::{DeviceId, GroupId, ShortId};
use crate::time::BootInstant;
use std::collections::BTreeMap;

/// Identifies a lock that this device requests or holds, within one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockNo(pub u64);

/// Identifies a request to a voter, within one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AskNo(pub u64);

/// The requested lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// The resources, sorted and without duplicates.
    pub resources: Vec<Resource>,
    /// Whether the lock lasts until it is released or broken.
    pub durable: bool,
    /// How long to wait while others hold a conflicting lock; `None` to not wait.
    pub wait_until: Option<BootInstant>,
}

/// The voters to ask, according to the ledger at the time of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Electorate {
    /// The group.
    pub group: GroupId,
    /// The epoch.
    pub epoch: u64,
    /// Its voters.
    pub voters: Vec<DeviceId>,
    /// The greatest known number of a lock in this epoch; 0 if there is none.
    pub highest: u64,
}

/// Why a lock was not obtained.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LockError {
    /// Too few voters were reached.
    #[error("Too few lock voters are online ({reached} of the {needed} needed)")]
    NoQuorum {
        /// The number of voters that answered.
        reached: usize,
        /// The number of voters needed.
        needed: usize,
    },
    /// Another device holds a conflicting lock.
    #[error("The path is locked by another device")]
    Busy {
        /// The device that holds the lock.
        holder: DeviceId,
        /// The token of that lock.
        token: Token,
        /// The locked files and directories.
        resources: Vec<Resource>,
    },
    /// The device's role does not permit it, according to a voter.
    #[error("Permission denied: this device has no write access to the path")]
    Denied,
    /// A voter lost its state, or has no free slots.
    #[error("A lock voter has lost its state or reached its limit of locks")]
    Unfit,
    /// The voters are being replaced.
    #[error("The lock voters are being changed; try again")]
    Sealed,
    /// Other devices repeatedly used greater token numbers first.
    #[error("Other devices requested locks at the same time; try again")]
    Contended,
    /// Events about the resources that the voters have are missing here.
    #[error("A newer version has not been downloaded yet")]
    Behind {
        /// The device that has the missing events.
        device: Option<DeviceId>,
    },
    /// The lock expired or was broken before the voters made it durable.
    #[error("The lock voters did not confirm the lock in time; try again")]
    Lapsed,
    /// The device holds as many explicit locks as voters keep for one holder.
    #[error(
        "This device has reached the limit of {} locks",
        crate::lock::Voter::MAX_DURABLE
    )]
    TooMany,
}

/// An action for the caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockOutput {
    /// Send a request to a voter, which may be this device itself.
    Ask {
        /// The voter to ask.
        voter: DeviceId,
        /// Identifies the request; to be passed back with the answer.
        ask: AskNo,
        /// The request.
        request: Request,
    },
    /// A majority granted the lock. Once all events that the voters have about the resources are present, the lock must be
    /// recorded in the ledger; otherwise it must be released.
    Granted {
        /// The lock.
        lock: LockNo,
        /// The proof of the grant.
        certificate: Certificate,
        /// The logs with events about the resources, and how many of their events the voters have.
        has: BTreeMap<ShortId, u64>,
    },
    /// The lock is held: it is recorded, and if it is durable, a majority keeps it.
    Held {
        /// The lock.
        lock: LockNo,
    },
    /// The lock was not obtained, or was lost.
    Failed {
        /// The lock.
        lock: LockNo,
        /// The reason.
        error: LockError,
    },
    /// The lock was released.
    Released {
        /// The lock.
        lock: LockNo,
        /// Whether a majority of the voters released it; otherwise they will when they receive its end from the ledger.
        by_majority: bool,
    },
}
