//! Every error of the control service as a gRPC status; the one place where codes and reasons are chosen.

use p2p_sync_core::engine::{CommandError, PairError, RefuseReason, VotersError};
use p2p_sync_core::lock::LockError;
use p2p_sync_daemon_api::status::Cause;
pub(crate) use p2p_sync_daemon_api::status::{invalid, not_permitted, refused, with_reason};
use p2p_sync_proto::action::suggest;
use p2p_sync_proto::reason;
use tonic::{Code, Status};

use crate::sync::api::{ControlError, error_text};

impl From<ControlError> for Status {
    fn from(error: ControlError) -> Self {
        from_error(&error)
    }
}

/// Returns the status for a command that was not done.
pub(crate) fn from_error(error: &ControlError) -> Status {
    suggest(with_message(error, error_text(error)), super::actions::of(error))
}

/// Returns the status for a command that was not done, with another message.
pub(super) fn with_message(error: &ControlError, message: impl Into<String>) -> Status {
    let (code, reason) = match error {
        ControlError::Advised(error, _) => return with_message(error, message),
        ControlError::Command(command) => of_command(command),
        ControlError::BadAddress { .. } => (Code::InvalidArgument, reason::BAD_ADDRESS),
        ControlError::Io { .. } | ControlError::Write { .. } => (Code::Internal, reason::IO),
        ControlError::NoVersion(_) => (Code::NotFound, reason::NO_SUCH_VERSION),
        ControlError::MayNotWrite { .. } => (Code::PermissionDenied, reason::ROLE_TOO_LOW),
        ControlError::Ignored { .. } => (Code::FailedPrecondition, reason::PATH_IGNORED),
        ControlError::NoConflict { .. } => (Code::NotFound, reason::NO_CONFLICT),
        ControlError::Changed { .. } => (Code::Aborted, reason::CHANGED_MEANWHILE),
        ControlError::CopyMissing { .. } => (Code::FailedPrecondition, reason::BYTES_NOT_AT_HAND),
        ControlError::NotChanged { .. } => (Code::Internal, reason::IO),
        ControlError::NotMerged { .. } => (Code::FailedPrecondition, reason::NOT_MERGED),
        ControlError::NoRoom { .. } => (Code::FailedPrecondition, reason::NO_ROOM),
        ControlError::NoDirectory { .. } | ControlError::NoEntry(_) => {
            (Code::NotFound, reason::NO_SUCH_DIRECTORY)
        }
        ControlError::TooMany { .. } => (Code::InvalidArgument, reason::INVALID_ARGUMENT),
        ControlError::NotIgnored { .. } => (Code::FailedPrecondition, reason::BAD_PATH),
        ControlError::LeftOutAbove { .. } => (Code::FailedPrecondition, reason::PATH_IGNORED),
        ControlError::NotAtHand => (Code::FailedPrecondition, reason::BYTES_NOT_AT_HAND),
        ControlError::Restoring
        | ControlError::NotReady
        | ControlError::Choosing
        | ControlError::TakenAway
        | ControlError::Changing { .. } => (Code::Aborted, reason::BUSY),
        ControlError::Read(_) | ControlError::Ledger(_) => (Code::Internal, reason::IO),
        ControlError::NoSuchEvent(_) => (Code::NotFound, reason::NO_SUCH_EVENT),
        ControlError::NotProvable(_) => (Code::FailedPrecondition, reason::NOT_PROVABLE),
        ControlError::LedgerDamaged(_) => (Code::DataLoss, reason::LEDGER_DAMAGED),
        ControlError::LedgerBusy(_) => (Code::Aborted, reason::BUSY),
        ControlError::Failed(_) => (Code::FailedPrecondition, reason::FOLDER_FAILED),
        ControlError::Internal(_) => (Code::Internal, reason::INTERNAL),
        ControlError::TimedOut => (Code::DeadlineExceeded, reason::TIMEOUT),
        ControlError::Stopping => (Code::Unavailable, reason::STOPPING),
    };
    let status = with_reason(code, reason, message);
    match error {
        ControlError::Command(CommandError::Refused(RefuseReason::BadInvite)) => {
            Cause::BadInvite.attach(status)
        }
        _ => status,
    }
}

/// Returns the status for a caller that may only read, and asks for more.
pub(super) fn reads_only(call: Option<&str>) -> Status {
    let call = call.unwrap_or("This");
    let message = format!(
        "Permission denied: {call} needs write access, but this user is in the control socket's \
            read-only group"
    );
    with_reason(Code::PermissionDenied, reason::CALLER_READS_ONLY, message)
}

/// Returns the status for callers of a daemon that cannot run.
pub(super) fn cannot_run(why: &str) -> Status {
    let why: Vec<&str> = why.lines().collect();
    let message = format!("The daemon cannot run: {}", why.join("; "));
    with_reason(Code::Unavailable, reason::CANNOT_RUN, message)
}

/// Returns the status for what is named and not there.
pub(super) fn not_found(reason: &'static str, message: impl Into<String>) -> Status {
    with_reason(Code::NotFound, reason, message)
}

fn of_command(error: &CommandError) -> (Code, &'static str) {
    match error {
        CommandError::NoGroup => (Code::FailedPrecondition, reason::NO_GROUP),
        CommandError::NotAllowed => (Code::PermissionDenied, reason::ROLE_TOO_LOW),
        CommandError::Outranked => (Code::PermissionDenied, reason::OUTRANKED),
        CommandError::NoMember => (Code::NotFound, reason::NO_SUCH_MEMBER),
        CommandError::NoInvite => (Code::NotFound, reason::NO_SUCH_INVITE),
        CommandError::NoRecovery => (Code::FailedPrecondition, reason::NO_RECOVERY),
        CommandError::WrongRecovery => (Code::InvalidArgument, reason::WRONG_RECOVERY),
        CommandError::Invalid(_)
        | CommandError::Blocked(..)
        | CommandError::NotRestored(_)
        | CommandError::Leave(_)
        | CommandError::Selection(_)
        | CommandError::Scrub(_)
        | CommandError::Merge(_) => (Code::InvalidArgument, reason::INVALID_ARGUMENT),
        CommandError::BadTicket => (Code::InvalidArgument, reason::BAD_TICKET),
        CommandError::AlreadyInGroup => (Code::FailedPrecondition, reason::ALREADY_IN_GROUP),
        CommandError::Busy | CommandError::CatchingUp => (Code::Aborted, reason::BUSY),
        CommandError::OwnEventsMissing => (Code::FailedPrecondition, reason::STATE_OLD),
        CommandError::Refused(by) => of_refusal(*by),
        CommandError::Pair(error) => of_pairing(error),
        CommandError::Lock(error) => of_lock(error),
        CommandError::Voters(error) => of_voters(error),
        CommandError::Locked(_) => (Code::FailedPrecondition, reason::LOCKED),
        CommandError::NoLock => (Code::NotFound, reason::NO_SUCH_LOCK),
        CommandError::Unreachable => (Code::DeadlineExceeded, reason::INVITER_UNREACHABLE),
    }
}

const fn of_lock(error: &LockError) -> (Code, &'static str) {
    match error {
        LockError::NoQuorum { .. } => (Code::Unavailable, reason::NO_QUORUM),
        LockError::Busy { .. } => (Code::FailedPrecondition, reason::LOCKED),
        LockError::Denied => (Code::PermissionDenied, reason::ROLE_TOO_LOW),
        LockError::Unfit => (Code::FailedPrecondition, reason::VOTER_UNFIT),
        LockError::TooMany => (Code::ResourceExhausted, reason::TOO_MANY_LOCKS),
        LockError::Behind { .. } => (Code::FailedPrecondition, reason::BEHIND),
        _ => (Code::Aborted, reason::BUSY),
    }
}

const fn of_voters(error: &VotersError) -> (Code, &'static str) {
    match error {
        VotersError::Count => (Code::InvalidArgument, reason::INVALID_ARGUMENT),
        VotersError::Same => (Code::AlreadyExists, reason::SAME_VOTERS),
        VotersError::Unreachable(_) | VotersError::Refused(_) => {
            (Code::Unavailable, reason::VOTER_UNREACHABLE)
        }
        VotersError::TooManyLocks => (Code::FailedPrecondition, reason::LOCKED),
        _ => (Code::Aborted, reason::BUSY),
    }
}

fn of_refusal(by: RefuseReason) -> (Code, &'static str) {
    match by {
        RefuseReason::BadInvite | RefuseReason::OtherGroup => {
            (Code::FailedPrecondition, reason::INVITE_UNKNOWN)
        }
        RefuseReason::Expired => (Code::FailedPrecondition, reason::INVITE_EXPIRED),
        RefuseReason::UsedUp => (Code::FailedPrecondition, reason::INVITE_USED_UP),
        RefuseReason::NotMember | RefuseReason::MayNotAdmit => {
            (Code::FailedPrecondition, reason::INVITER_MAY_NOT_ADMIT)
        }
        RefuseReason::Busy => (Code::Aborted, reason::BUSY),
        RefuseReason::NotAsked => (Code::FailedPrecondition, reason::JOIN_TURNED_DOWN),
    }
}

/// Chooses code and reason for a join or an approval that came to nothing.
const fn of_pairing(error: &PairError) -> (Code, &'static str) {
    match error {
        PairError::NoSuchName { .. } => (Code::NotFound, reason::NO_SUCH_NAME),
        PairError::Ambiguous { .. } => (Code::InvalidArgument, reason::NAME_AMBIGUOUS),
        PairError::MayNotAdmit => (Code::FailedPrecondition, reason::INVITER_MAY_NOT_ADMIT),
        PairError::Busy => (Code::Aborted, reason::BUSY),
        PairError::TurnedDown | PairError::BadAnswer => (Code::FailedPrecondition, reason::JOIN_TURNED_DOWN),
        PairError::TimeIsUp => (Code::DeadlineExceeded, reason::NOT_APPROVED),
        PairError::GivenUp => (Code::Cancelled, reason::NOT_APPROVED),
        PairError::NoSuchRequest | PairError::NotUnique => (Code::NotFound, reason::NO_SUCH_REQUEST),
        PairError::WrongCode { .. } => (Code::PermissionDenied, reason::WRONG_CODE),
    }
}

/// Returns the status for an invalid argument that has no more specific reason.
pub(super) fn bad_argument(message: impl Into<String>) -> Status {
    invalid(reason::INVALID_ARGUMENT, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic_types::StatusExt as _;

    fn check(error: impl Into<ControlError>, code: Code, reason: &str) {
        let status = from_error(&error.into());
        let info = status.get_details_error_info().unwrap();
        assert_eq!(
            (status.code(), info.reason.as_str(), info.domain.as_str()),
            (code, reason, "p2psync")
        );
    }

    #[test]
    fn only_a_refused_invite_has_that_cause() {
        let has_cause = |error: ControlError| Cause::BadInvite.is_in(&from_error(&error));
        assert!(has_cause(CommandError::Refused(RefuseReason::BadInvite).into()));
        assert!(!has_cause(CommandError::Refused(RefuseReason::Expired).into()));
        assert!(!has_cause(ControlError::Failed(
            "/srv/was revoked is missing".to_owned()
        )));
    }

    #[test]
    fn every_error_has_its_code_and_reason() {
        check(CommandError::NoGroup, Code::FailedPrecondition, "NO_GROUP");
        check(CommandError::NotAllowed, Code::PermissionDenied, "ROLE_TOO_LOW");
        check(
            CommandError::Invalid("x"),
            Code::InvalidArgument,
            "INVALID_ARGUMENT",
        );
        check(CommandError::BadTicket, Code::InvalidArgument, "BAD_TICKET");
        check(
            CommandError::AlreadyInGroup,
            Code::FailedPrecondition,
            "ALREADY_IN_GROUP",
        );
        check(CommandError::Busy, Code::Aborted, "BUSY");
        check(
            CommandError::OwnEventsMissing,
            Code::FailedPrecondition,
            "STATE_OLD",
        );
        check(
            CommandError::Unreachable,
            Code::DeadlineExceeded,
            "INVITER_UNREACHABLE",
        );
        check(
            CommandError::Refused(RefuseReason::Expired),
            Code::FailedPrecondition,
            "INVITE_EXPIRED",
        );
        check(
            CommandError::Refused(RefuseReason::UsedUp),
            Code::FailedPrecondition,
            "INVITE_USED_UP",
        );
        check(
            CommandError::Refused(RefuseReason::BadInvite),
            Code::FailedPrecondition,
            "INVITE_UNKNOWN",
        );
        check(
            CommandError::Refused(RefuseReason::MayNotAdmit),
            Code::FailedPrecondition,
            "INVITER_MAY_NOT_ADMIT",
        );
        check(CommandError::Refused(RefuseReason::Busy), Code::Aborted, "BUSY");
        check(
            ControlError::BadAddress { address: "x".into() },
            Code::InvalidArgument,
            "BAD_ADDRESS",
        );
        check(
            ControlError::NoVersion("x".into()),
            Code::NotFound,
            "NO_SUCH_VERSION",
        );
        check(
            ControlError::NotAtHand,
            Code::FailedPrecondition,
            "BYTES_NOT_AT_HAND",
        );
        let path = p2p_sync_core::rel_path::RelPath::parse("a").unwrap();
        let may_not = ControlError::MayNotWrite {
            path: path.clone(),
            role: None,
        };
        check(may_not, Code::PermissionDenied, "ROLE_TOO_LOW");
        check(
            ControlError::Ignored { path },
            Code::FailedPrecondition,
            "PATH_IGNORED",
        );
        check(ControlError::NotReady, Code::Aborted, "BUSY");
        check(
            ControlError::NoSuchEvent("x".into()),
            Code::NotFound,
            "NO_SUCH_EVENT",
        );
        check(
            ControlError::NotProvable("x".into()),
            Code::FailedPrecondition,
            "NOT_PROVABLE",
        );
        check(
            ControlError::LedgerDamaged("x".into()),
            Code::DataLoss,
            "LEDGER_DAMAGED",
        );
        check(ControlError::LedgerBusy("x"), Code::Aborted, "BUSY");
        check(ControlError::Restoring, Code::Aborted, "BUSY");
        check(
            ControlError::Failed("x".into()),
            Code::FailedPrecondition,
            "FOLDER_FAILED",
        );
        check(ControlError::Internal("x"), Code::Internal, "INTERNAL");
        check(ControlError::TimedOut, Code::DeadlineExceeded, "TIMEOUT");
        check(ControlError::Stopping, Code::Unavailable, "STOPPING");
    }

    #[test]
    fn the_message_names_the_cause() {
        let io = ControlError::Io {
            path: "/j".into(),
            source: std::io::Error::other("disk gone"),
        };
        assert_eq!(from_error(&io).message(), "Cannot read /j: disk gone");
        let refused = ControlError::Command(CommandError::Refused(RefuseReason::Expired));
        assert_eq!(
            from_error(&refused).message(),
            "The inviting device rejected the ticket: the invite has expired"
        );
    }
}
