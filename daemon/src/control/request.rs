//! Pairs each engine command with its reply type.
//!
//! The engine uses one reply type for each family of commands. A [`Request`] extracts the variant that
//! belongs to its command. A mismatched reply is a bug in the daemon, and is handled only in
//! [`own_reply`](crate::sync::api::own_reply).

use p2p_sync_core::engine::{
    InviteReport, LockCommand, LockReply, LockReport, MemberReport, MembersCommand, MembersReply,
    RecoverySecret, Removal, Reply, VoterReport, VotersReport,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ledger::Policy;
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;

/// A command whose reply `R` holds an answer `T`.
pub(super) struct Request<C, R, T> {
    pub(super) command: C,
    /// Takes the answer out of the reply; `None` for the reply to another command.
    pub(super) answer: fn(R) -> Option<T>,
}

impl<C, R, T> Request<C, R, T> {
    const fn new(command: C, answer: fn(R) -> Option<T>) -> Self {
        Self { command, answer }
    }
}

/// A command about members.
pub(super) type MembersRequest<T> = Request<MembersCommand, Reply, T>;
/// A command about locks.
pub(super) type LockRequest<T> = Request<LockCommand, LockReply, T>;

/// The members, and those who were.
pub(super) fn list_members() -> MembersRequest<Vec<MemberReport>> {
    Request::new(MembersCommand::List, |reply| match reply {
        Reply::Members(MembersReply::Members(reports)) => Some(reports),
        _ => None,
    })
}

/// The invites.
pub(super) fn list_invites() -> MembersRequest<Vec<InviteReport>> {
    Request::new(MembersCommand::ListInvites, |reply| match reply {
        Reply::Members(MembersReply::Invites(reports)) => Some(reports),
        _ => None,
    })
}

/// Members that were removed.
pub(super) struct Removed {
    pub(super) devices: Vec<DeviceId>,
    /// Devices whose removal was recorded again, since it went with the events of the others.
    pub(super) again: Vec<DeviceId>,
}

/// Ends memberships.
pub(super) fn remove_members(devices: Vec<DeviceId>, how: Removal) -> MembersRequest<Removed> {
    let command = MembersCommand::Remove { devices, how };
    Request::new(command, |reply| match reply {
        Reply::Members(MembersReply::Removed { devices, again }) => Some(Removed { devices, again }),
        _ => None,
    })
}

/// The secret of the recovery key.
pub(super) fn show_recovery() -> MembersRequest<RecoverySecret> {
    Request::new(MembersCommand::ShowRecovery, |reply| match reply {
        Reply::Members(MembersReply::Recovery(secret)) => Some(secret),
        _ => None,
    })
}

/// A command that is answered once it is done.
pub(super) fn change_members(command: MembersCommand) -> MembersRequest<()> {
    Request::new(command, |reply| matches!(reply, Reply::Done).then_some(()))
}

/// A lock for this device; `command` is [`LockCommand::Acquire`].
pub(super) fn acquire_lock(command: LockCommand) -> LockRequest<LockReport> {
    Request::new(command, |reply| match reply {
        LockReply::Held(lock) => Some(lock),
        _ => None,
    })
}

/// A lock that has ended.
pub(super) struct EndedLock {
    pub(super) lock: LockReport,
    pub(super) by_majority: bool,
}

fn ended(reply: LockReply) -> Option<EndedLock> {
    match reply {
        LockReply::Ended { lock, by_majority } => Some(EndedLock { lock, by_majority }),
        _ => None,
    }
}

/// Releases a lock of this device.
pub(super) fn release_lock(resource: Resource) -> LockRequest<EndedLock> {
    Request::new(LockCommand::Release { resource }, ended)
}

/// Ends the lock of another device.
pub(super) fn break_lock(resource: Resource, reason: String) -> LockRequest<EndedLock> {
    Request::new(LockCommand::Break { resource, reason }, ended)
}

/// The locks that are held, and the voters.
pub(super) fn list_locks() -> LockRequest<(Vec<LockReport>, Vec<VoterReport>)> {
    Request::new(LockCommand::List, |reply| match reply {
        LockReply::List { locks, voters } => Some((locks, voters)),
        _ => None,
    })
}

fn voters(reply: LockReply) -> Option<VotersReport> {
    match reply {
        LockReply::Voters(report) => Some(report),
        _ => None,
    }
}

/// The devices that grant locks.
pub(super) fn list_voters() -> LockRequest<VotersReport> {
    Request::new(LockCommand::ListVoters, voters)
}

/// Chooses the devices that grant locks.
pub(super) fn set_voters(devices: Vec<DeviceId>, is_forced: bool) -> LockRequest<VotersReport> {
    let command = LockCommand::SetVoters {
        voters: devices,
        is_forced,
    };
    Request::new(command, voters)
}

/// The policies for locks, by path; `None` stands for the whole folder.
pub(super) type Policies = std::collections::BTreeMap<Option<RelPath>, Policy>;

fn policies(reply: LockReply) -> Option<Policies> {
    match reply {
        LockReply::Policies(policies) => Some(policies),
        _ => None,
    }
}

/// The rules for locks.
pub(super) fn list_policies() -> LockRequest<Policies> {
    Request::new(LockCommand::ListPolicies, policies)
}

/// Changes the rule for locks at a path.
pub(super) fn set_policy(path: Option<RelPath>, policy: Policy) -> LockRequest<Policies> {
    Request::new(LockCommand::SetPolicy { path, policy }, policies)
}
