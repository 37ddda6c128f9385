//! Commands about members and about leaving a group, and their results.

use std::fmt;

use super::error::CommandError;
use crate::access::{GrantFlags, Role, Scopes};
use crate::ids::{DeviceId, Dot, GroupId, ShortId};
use crate::ledger::Person;

/// A command about members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembersCommand {
    /// List the current and former members.
    List,
    /// List the invites.
    ListInvites,
    /// Change a member's role and rights.
    ChangeRole {
        /// The member.
        device: DeviceId,
        /// The new role, scopes and flags.
        wanted: Membership,
        /// Whether lost rights also end for those of the member's events that are unknown here, even if it has not seen the
        /// change.
        at_once: bool,
    },
    /// End memberships.
    Remove {
        /// The devices to remove.
        devices: Vec<DeviceId>,
        /// What happens to their changes, and to the devices that they admitted.
        how: Removal,
    },
    /// End an invite.
    CancelInvite {
        /// Its public key.
        key: [u8; 32],
    },
    /// Set whose device a member is.
    SetPerson {
        /// The device.
        device: DeviceId,
        /// The person; `None`: no particular one.
        person: Option<Person>,
    },
    /// Rename this device.
    Rename {
        /// The name.
        name: String,
    },
    /// Return the secret of the recovery key, if it is stored here.
    ShowRecovery,
    /// Erase the secret, after its words were written down.
    ForgetRecovery,
    /// Make this device an owner, with the recovery key.
    UseRecovery {
        /// Its secret.
        secret: RecoverySecret,
    },
}

/// The result of a [`MembersCommand`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembersReply {
    /// The current and former members, in order of their ids.
    Members(Vec<MemberReport>),
    /// The invites, in order of their keys.
    Invites(Vec<InviteReport>),
    /// These devices are no longer members.
    Removed {
        /// The removed devices.
        devices: Vec<DeviceId>,
        /// Devices whose removals were published again, because the original ones were in events that no longer count.
        again: Vec<DeviceId>,
    },
    /// The secret of the recovery key.
    Recovery(RecoverySecret),
}

/// One device that is or was a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberReport {
    /// The member.
    pub device: DeviceId,
    /// Its name; empty if unknown.
    pub name: String,
    /// The person whose device it is, if known.
    pub person: Option<Person>,
    /// Its role; `None`: it is no longer a member.
    pub role: Option<Role>,
    /// The scopes in which it may write.
    pub scopes: Scopes,
    /// Its further rights.
    pub flags: GrantFlags,
    /// The device that granted its role; `None`: it founded the group.
    pub granted_by: Option<DeviceId>,
    /// The newest Revoke that ended one of its grants.
    pub ended_by: Option<Dot>,
    /// The device that ended its membership; `None` for a member.
    pub removed_by: Option<DeviceId>,
    /// The reason given for its removal; empty for a member.
    pub reason: String,
    /// Events in its log.
    pub events: u64,
}

/// A removal by this device that some members may not have received. They still sync with the removed device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnseenRemoval {
    /// The removed device's name.
    pub name: String,
    /// The Revoke.
    pub dot: Dot,
    /// The members whose events do not show that they have it.
    pub by: Vec<DeviceId>,
}

/// One invite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InviteReport {
    /// Its public key.
    pub key: [u8; 32],
    /// The role it gives.
    pub role: Role,
    /// The scopes that it grants.
    pub scopes: Scopes,
    /// The person whose device it admits, if given.
    pub person: Option<Person>,
    /// The device that created it.
    pub by: DeviceId,
    /// When it expires, in milliseconds since 1970.
    pub expires_ms: Option<u64>,
    /// How often it may be redeemed.
    pub max_uses: u32,
    /// How often it was redeemed.
    pub uses: u32,
    /// Whether this device could admit a device with it: the invite was not cancelled, and this device's role suffices.
    pub is_open: bool,
}

/// The role and rights that a device is to have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// Its role.
    pub role: Role,
    /// The scopes in which it may write.
    pub scopes: Scopes,
    /// Its further rights.
    pub flags: GrantFlags,
}

/// How a device is removed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Removal {
    /// The position in its log from which events no longer count; `None`: all events known here continue to count.
    pub cut: Option<Cut>,
    /// Whether devices that only it admitted are removed too.
    pub with_admitted: bool,
    /// The reason, for display.
    pub reason: String,
}

/// The position in a device's log from which events no longer count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// The event with this number, on each branch.
    Number(u64),
    /// One event. Branches that do not contain it continue to count entirely.
    Event {
        /// The log in which it is stored.
        log: ShortId,
        /// Its number.
        seq: u64,
    },
}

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

/// What a device handed over when it left.
#[derive(Debug, Clone, PartialEq, Eq)]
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
    /// Why some of this device's files may have no intact copy elsewhere; `None` if members have verified all.
    pub unverified: Option<String>,
}

impl LeaveReport {
    pub(in crate::engine) const fn new(group: GroupId) -> Self {
        Self {
            group,
            confirmed_by: None,
            is_still_listed: false,
            new_owner: None,
            new_voters: Vec::new(),
            released_locks: 0,
            unverified: None,
        }
    }
}

/// Why a device has not left its group. Devices are given by name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LeaveError {
    /// The command was refused before anything was checked.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The group would have no owner.
    #[error(
        "Cannot leave: this device is the group's only owner. Choose the next owner ({})",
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
    #[error("Cannot leave: no other member is online, and this device {0}. Bring a member online")]
    Alone(&'static str),
    /// Local changes wait to be published.
    #[error("Cannot leave: this device has unpublished changes")]
    Unpublished,
    /// Local changes wait while sync is paused.
    #[error("Cannot leave: sync is paused with unpublished changes")]
    Paused,
    /// No connected member has downloaded everything, and none is making progress.
    #[error(
        "Cannot leave: no other member has all of this device's changes yet. Check the status on {}",
        .0.join(", ")
    )]
    Undelivered(Vec<String>),
    /// No connected member has some files; the text names them.
    #[error("Cannot leave: this device may have the only copy of {0}")]
    OnlyCopy(String),
    /// Without this device, the connected voters are not a majority.
    #[error(
        "Cannot leave: this device is a lock voter, and too few others are online to replace it. Bring {} online",
        .0.join(", ")
    )]
    VotersOffline(Vec<String>),
    /// The voters cannot be changed from this device, or the attempt failed.
    #[error("Cannot leave: this device is a lock voter and could not be replaced")]
    StillVoter,
    /// The departure is in the ledger, but no member is known to have it.
    #[error(
        "This device recorded its departure and stopped syncing, but no member has confirmed that yet. Bring one online"
    )]
    Unconfirmed,
    /// Some files could not be read, so that no member has them; the text names them.
    #[error("Cannot leave: {0}. Give the daemon access to them, or ignore them")]
    Unread(String),
}
