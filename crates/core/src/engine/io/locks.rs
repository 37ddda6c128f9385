//! Commands about locks and voters, and their results.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::ids::{DeviceId, Dot};
use crate::ledger::Policy;
use crate::lock::{Resource, Token};
use crate::rel_path::RelPath;

/// The note of a lock on a document that a local program has open.
pub(in crate::engine) const NOTE: &str = "[open in an office program]";
/// The note of a lock on a file that a file server's client has open, and its start if the user is known.
const CLIENT_NOTE: &str = "[opened through Samba]";
const USER_NOTE: &str = "[opened through Samba by ";

pub(in crate::engine) fn client_note(user: Option<&str>) -> String {
    user.map_or_else(|| CLIENT_NOTE.to_owned(), |user| format!("{USER_NOTE}{user}]"))
}

fn user_in(note: &str) -> Option<&str> {
    note.strip_prefix(USER_NOTE)?.strip_suffix(']')
}

/// Returns whether a note is reserved for the locks of open documents.
pub(in crate::engine) fn is_document_note(note: &str) -> bool {
    [NOTE, CLIENT_NOTE].contains(&note) || user_in(note).is_some()
}

/// A command about locks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockCommand {
    /// Acquire a lock for this device.
    Acquire {
        /// The file or directory to lock.
        resource: Resource,
        /// When to release it, in milliseconds since 1970; `None`: when the user does.
        until_ms: Option<u64>,
        /// The purpose, for display; at most 1024 bytes.
        note: String,
        /// How long to wait while another device holds it, or too few voters can be reached.
        wait: Duration,
    },
    /// Lock a document that an office program of this device has open, unless the policy there is `off` or nobody else may write
    /// there. If this device already holds a lock on it, that one is returned, even if its user requested it.
    DocumentOpened {
        /// The document.
        path: RelPath,
        /// When to release the lock if the document was not closed before, in milliseconds since 1970.
        until_ms: u64,
    },
    /// Release the lock that [`Self::DocumentOpened`] acquired.
    DocumentClosed {
        /// The document.
        path: RelPath,
    },
    /// Release a lock of this device.
    Release {
        /// The file or directory to release.
        resource: Resource,
    },
    /// Break another device's lock.
    Break {
        /// The file or directory whose lock ends.
        resource: Resource,
        /// The reason, for display; at most 1024 bytes.
        reason: String,
    },
    /// List the locks that are held.
    List,
    /// Choose the voters, which grant locks.
    SetVoters {
        /// The new voters: one, three or five.
        voters: Vec<DeviceId>,
        /// Whether to replace the previous voters without their consent.
        is_forced: bool,
    },
    /// List the voters.
    ListVoters,
    /// Set the policy for locks.
    SetPolicy {
        /// The path; the policy also applies below it, except where another one is set. `None`: the whole folder.
        path: Option<RelPath>,
        /// The new policy.
        policy: Policy,
    },
    /// List the policies.
    ListPolicies,
}

/// The result of a [`LockCommand`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockReply {
    /// The lock is held.
    Held(LockReport),
    /// The lock has ended.
    Ended {
        /// The lock as it was.
        lock: LockReport,
        /// Whether a majority of the voters have released it; otherwise they will when they receive its end.
        by_majority: bool,
    },
    /// The voters.
    Voters(VotersReport),
    /// The policies that owners set, by path; the whole folder comes first.
    Policies(BTreeMap<Option<RelPath>, Policy>),
    /// The locks that are held, in order of their resources.
    List {
        /// The open locks.
        locks: Vec<LockReport>,
        /// The voters.
        voters: Vec<VoterReport>,
    },
}

/// A lock that is held.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockReport {
    /// The item that granted it.
    pub place: Dot,
    /// The locked resources, in order.
    pub resources: Vec<Resource>,
    /// The device that holds the lock.
    pub holder: DeviceId,
    /// Its token.
    pub token: Token,
    /// Whether it lasts until it is released or broken.
    pub durable: bool,
    /// When it began, in milliseconds since 1970 by its holder's clock.
    pub since_ms: u64,
    /// When its holder intends to release it, in milliseconds since 1970.
    pub until_ms: Option<u64>,
    /// Its purpose.
    pub note: String,
    /// Whether this device holds it.
    pub is_own: bool,
    /// Whether this device holds it, and a majority of the voters confirmed that in this run.
    pub is_confirmed: bool,
}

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

impl LockReport {
    /// Returns whether the lock was acquired by [`DocumentOpened`](LockCommand::DocumentOpened).
    #[must_use]
    pub fn is_of_document(&self) -> bool {
        self.durable && is_document_note(&self.note)
    }

    /// Returns the file server's user for whom the lock was acquired, if any.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        user_in(&self.note)
    }
}
