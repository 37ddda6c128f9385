//! Errors, with their hints and exit codes.

use p2p_sync_proto::reason;
use serde::Serialize;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::text::to_json;

/// Exit codes, after sysexits.h.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Ok = 0,
    /// The answer is no, or the daemon refused.
    No = 1,
    Usage = 64,
    Data = 65,
    NoInput = 66,
    Unavailable = 69,
    Software = 70,
    CantCreate = 73,
    TempFail = 75,
    Protocol = 76,
    NoPerm = 77,
}

/// Where to find why a daemon ended.
pub(crate) const SEE_LOG: &str = "check the log (add --user for a user service): journalctl -u p2p-sync";

const ADD_VAULT: &str = "add one: syncctl vault add DIR";

/// A command that did not succeed.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    /// A stable identifier in capitals.
    pub(crate) reason: String,
    pub(crate) message: String,
    /// The next step; one line for each alternative.
    pub(crate) hint: Option<String>,
    /// The gRPC code, if the daemon answered.
    pub(crate) grpc: Option<Code>,
}

impl Failure {
    pub(crate) fn new(exit: Exit, reason: &str, message: impl Into<String>) -> Self {
        Self {
            exit,
            reason: reason.to_owned(),
            message: message.into(),
            hint: None,
            grpc: None,
        }
    }

    /// The daemon closed a response stream early.
    pub(crate) fn stream_ended() -> Self {
        Self::new(
            Exit::Unavailable,
            "STREAM_ENDED",
            "Lost the connection to the daemon",
        )
        .hint("check that it is running: syncctl status")
    }

    pub(crate) fn no_vault() -> Self {
        Self::new(
            Exit::No,
            reason::NO_VAULT,
            "This folder has no vault on this device",
        )
        .hint(ADD_VAULT)
    }

    pub(crate) fn hint(self, hint: impl Into<String>) -> Self {
        Self {
            hint: Some(hint.into()),
            ..self
        }
    }

    /// Returns the error as one line of JSON.
    pub(crate) fn to_json(&self) -> String {
        #[derive(Serialize)]
        struct FailureJson<'a> {
            schema: &'static str,
            reason: &'a str,
            grpc: Option<String>,
            exit: u8,
            message: &'a str,
            hint: Option<&'a str>,
        }
        let json = FailureJson {
            schema: "p2psync.error/1",
            reason: &self.reason,
            grpc: self.grpc.map(grpc_name),
            exit: self.exit as u8,
            message: &self.message,
            hint: self.hint.as_deref(),
        };
        to_json(&json).unwrap_or_else(|_| self.message.clone())
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        // What the daemon answers has no source; the connection's own errors have one.
        if std::error::Error::source(&status).is_some() {
            return Self {
                grpc: Some(status.code()),
                ..Self::new(
                    Exit::Unavailable,
                    "CONNECTION_LOST",
                    "The daemon closed the connection without responding",
                )
            }
            .hint(SEE_LOG);
        }
        let info = status
            .get_details_error_info()
            .filter(|i| i.domain == reason::DOMAIN);
        let reason = info.map_or_else(|| grpc_name(status.code()), |i| i.reason);
        let (exit, hint) = judge(&reason, status.code());
        let message = match status.message() {
            "" if status.code() == Code::Unimplemented => {
                "The daemon does not support this command".to_owned()
            }
            "" => grpc_name(status.code()),
            text => text.to_owned(),
        };
        Self {
            exit,
            reason,
            message,
            hint: hint.map(str::to_owned),
            grpc: Some(status.code()),
        }
    }
}

/// Why a command ended early.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The reader has seen enough; that is success.
    ReaderGone,
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<Status> for Stop {
    fn from(status: Status) -> Self {
        Self::Failed(status.into())
    }
}

/// Chooses exit code and hint: by the daemon's reason, else by the gRPC code.
fn judge(reason: &str, code: Code) -> (Exit, Option<&'static str>) {
    let new_ticket = Some("create a new ticket on the inviting device: syncctl invite create");
    match reason {
        reason::BAD_TICKET => (
            Exit::Data,
            Some("copy the whole ticket printed by: syncctl invite create"),
        ),
        reason::INVITE_UNKNOWN | reason::INVITE_EXPIRED | reason::INVITE_USED_UP => (Exit::Data, new_ticket),
        reason::INVITER_MAY_NOT_ADMIT => (Exit::NoPerm, new_ticket),
        reason::INVITER_UNREACHABLE => (
            Exit::TempFail,
            Some(
                "check that the inviting device is online; run there: syncctl status\n\
                 across networks, do one of these there and create a new ticket:\n\
                 - forward its port, and use: syncctl invite create --address HOST:PORT\n\
                 - have its router forward the port: [network] map_port = true\n\
                 - use a relay: [network] relays = [\"ADDRESS\"]",
            ),
        ),
        reason::NO_SUCH_NAME => (
            Exit::No,
            Some("list devices on the local network: syncctl join lan:"),
        ),
        reason::NAME_AMBIGUOUS => (Exit::No, Some("use a device ID from: syncctl join lan:")),
        reason::JOIN_TURNED_DOWN => (Exit::No, Some("send a new request: syncctl join lan:NAME")),
        reason::NOT_APPROVED => (Exit::TempFail, Some("send a new request: syncctl join lan:NAME")),
        reason::NO_SUCH_REQUEST => (Exit::No, Some("list join requests: syncctl approve")),
        reason::WRONG_CODE => (Exit::No, Some("enter the code shown on the joining device")),
        reason::NO_GROUP => (Exit::No, Some("join a group: syncctl join TICKET")),
        reason::NO_ADDRESS => (
            Exit::TempFail,
            Some("check this device's addresses: syncctl status"),
        ),
        reason::ROLE_TOO_LOW => (
            Exit::NoPerm,
            Some("use a device with the required role: syncctl member list"),
        ),
        reason::OUTRANKED => (
            Exit::NoPerm,
            Some("run this on a more senior owner; list owners: syncctl member list"),
        ),
        reason::NO_SUCH_FOLDER => (Exit::NoInput, Some("list folders: syncctl folder list")),
        reason::FOLDER_AMBIGUOUS => (Exit::Usage, Some("choose one with --folder NAME")),
        reason::NO_SUCH_MEMBER => (Exit::NoInput, Some("list members: syncctl member list")),
        reason::NO_SUCH_INVITE => (Exit::NoInput, Some("list invites: syncctl invite list")),
        reason::ALREADY_IN_GROUP => (
            Exit::No,
            Some(
                "to sync it as a further folder: syncctl join TICKET --path DIR\nto switch groups, leave this one first: syncctl leave",
            ),
        ),
        reason::LOCKED => (
            Exit::No,
            Some(
                "wait for the lock: syncctl lock --wait 10m PATH\nor break it as an admin: syncctl unlock --force --reason TEXT PATH",
            ),
        ),
        reason::NO_SUCH_LOCK => (Exit::No, Some("list locks: syncctl locks")),
        reason::NO_QUORUM => (
            Exit::TempFail,
            Some(
                "to lock once the voter is back: syncctl lock --wait 1d PATH\nthen an owner can move the vote to a device that stays on: syncctl voters set DEVICE\nto see which voters are online: syncctl voters list",
            ),
        ),
        reason::VOTER_UNREACHABLE => (
            Exit::TempFail,
            Some("check which devices are online: syncctl peers"),
        ),
        reason::TOO_MANY_LOCKS => (
            Exit::No,
            Some("release some, or lock their directory instead: syncctl locks"),
        ),
        reason::CANNOT_LEAVE => (
            Exit::No,
            Some("to leave without a handover: syncctl leave --force"),
        ),
        reason::SAME_VOTERS => (Exit::No, Some("list the lock voters: syncctl voters list")),
        reason::VOTER_UNFIT => (
            Exit::TempFail,
            Some("an owner can choose other lock voters: syncctl voters set DEVICE..."),
        ),
        reason::BEHIND => (
            Exit::TempFail,
            Some("try again after: syncctl wait --for in-sync"),
        ),
        reason::NO_SUCH_EVENT => (Exit::NoInput, Some("list events: syncctl log")),
        reason::NOT_PROVABLE => (
            Exit::No,
            Some("unauthorized changes cannot be proven; check roles: syncctl log --all"),
        ),
        reason::LEDGER_DAMAGED => (
            Exit::Data,
            Some("locate the damage: syncctl ledger verify --full"),
        ),
        reason::NO_SUCH_VERSION => (Exit::No, Some("list versions: syncctl history PATH")),
        reason::PATH_IGNORED => (
            Exit::No,
            Some(
                "check the ignore patterns: syncctl ignore test PATH\nlist excluded directories: syncctl choose",
            ),
        ),
        reason::BYTES_NOT_AT_HAND => (
            Exit::No,
            Some("connect a device that has this version, then retry; see: syncctl peers"),
        ),
        reason::BUSY => (Exit::TempFail, Some("try again in a moment")),
        reason::STATE_OLD => (Exit::TempFail, Some("for details: syncctl status")),
        reason::FOLDER_FAILED | reason::NOT_READ => (Exit::No, Some("for details: syncctl status")),
        reason::TIMEOUT => (Exit::TempFail, Some("check the daemon: syncctl status")),
        reason::CANNOT_RUN => (
            Exit::Unavailable,
            Some(
                "fix the problem, then run: sudo systemctl restart p2p-sync\ncheck the log: journalctl -u p2p-sync -n 20",
            ),
        ),
        reason::STOPPING => (
            Exit::Unavailable,
            Some("check whether it has restarted: syncctl status"),
        ),
        reason::CALLER_NOT_PERMITTED => (
            Exit::NoPerm,
            Some("use sudo, or log in again after: sudo usermod -aG p2p-sync $USER"),
        ),
        reason::CALLER_READS_ONLY => (
            Exit::NoPerm,
            Some("use sudo, or join the Unix group configured as [control] group"),
        ),
        reason::BAD_ADDRESS => (
            Exit::Usage,
            Some(
                "use HOST or HOST:PORT, such as 192.0.2.7 or nas.example.org:22010\nto find the address, run on the other device: syncctl status",
            ),
        ),
        reason::NO_RECOVERY => (
            Exit::No,
            Some("only the device that created the group has it, until it is backed up"),
        ),
        reason::WRONG_RECOVERY => (
            Exit::Data,
            Some("check that the recovery phrase belongs to this group"),
        ),
        reason::AMBIGUOUS => (Exit::Usage, Some("type more digits of the ID")),
        reason::BAD_PATH | reason::INVALID_ARGUMENT => (Exit::Usage, Some("see: syncctl --help")),
        _ => by_vault_reason(reason).unwrap_or_else(|| by_code(code)),
    }
}

fn by_vault_reason(reason: &str) -> Option<(Exit, Option<&'static str>)> {
    let (exit, hint) = match reason {
        reason::NO_VAULT => (Exit::No, ADD_VAULT),
        reason::HAS_VAULT => (Exit::No, "stop using that one first: syncctl vault remove"),
        reason::VAULT_OFFLINE => (Exit::TempFail, "connect its disk or the network, then try again"),
        reason::VAULT_KEPT => (Exit::No, "see: syncctl vault status"),
        reason::VAULT_FAILED => (Exit::No, "fix the cause, then try again"),
        _ => return None,
    };
    Some((exit, Some(hint)))
}

fn by_code(code: Code) -> (Exit, Option<&'static str>) {
    match code {
        Code::Ok => (Exit::Ok, None),
        Code::PermissionDenied | Code::Unauthenticated => (Exit::NoPerm, None),
        Code::Unavailable => (
            Exit::Unavailable,
            Some("check that the daemon is running: syncctl status"),
        ),
        Code::DeadlineExceeded | Code::Cancelled => (Exit::TempFail, Some("allow more time: --timeout 60s")),
        Code::Aborted | Code::ResourceExhausted => (Exit::TempFail, Some("try again in a moment")),
        Code::InvalidArgument | Code::OutOfRange => (Exit::Usage, None),
        Code::DataLoss => (Exit::Data, None),
        Code::Unimplemented => (
            Exit::Protocol,
            Some("the daemon is older than syncctl; restart or upgrade it"),
        ),
        Code::NotFound | Code::AlreadyExists | Code::FailedPrecondition => (Exit::No, None),
        Code::Internal | Code::Unknown => (Exit::Software, None),
    }
}

/// Returns a code as gRPC spells it, `FAILED_PRECONDITION`.
fn grpc_name(code: Code) -> String {
    let mut name = String::new();
    for c in format!("{code:?}").chars() {
        if c.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(c.to_ascii_uppercase());
    }
    name
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use tonic_types::ErrorDetails;

    use super::*;

    fn status(code: Code, reason: &str) -> Status {
        let details = ErrorDetails::with_error_info(reason, reason::DOMAIN, HashMap::new());
        Status::with_error_details(code, "words", details)
    }

    #[test]
    fn reasons_decide_the_exit_code() {
        let check = |code, reason, exit| {
            let failure = Failure::from(status(code, reason));
            assert_eq!((failure.exit, failure.reason.as_str()), (exit, reason));
            assert!(failure.hint.is_some(), "{reason} needs a hint");
        };
        check(Code::InvalidArgument, "BAD_TICKET", Exit::Data);
        check(Code::FailedPrecondition, "INVITE_EXPIRED", Exit::Data);
        check(Code::PermissionDenied, "ROLE_TOO_LOW", Exit::NoPerm);
        check(Code::PermissionDenied, "CALLER_READS_ONLY", Exit::NoPerm);
        check(Code::PermissionDenied, "CALLER_NOT_PERMITTED", Exit::NoPerm);
        check(Code::DeadlineExceeded, "INVITER_UNREACHABLE", Exit::TempFail);
        check(Code::Aborted, "BUSY", Exit::TempFail);
        check(Code::NotFound, "NO_SUCH_VERSION", Exit::No);
        check(Code::FailedPrecondition, "PATH_IGNORED", Exit::No);
        check(Code::FailedPrecondition, "BYTES_NOT_AT_HAND", Exit::No);
        check(Code::FailedPrecondition, "ALREADY_IN_GROUP", Exit::No);
        check(Code::NotFound, "NO_SUCH_EVENT", Exit::NoInput);
        check(Code::FailedPrecondition, "NOT_PROVABLE", Exit::No);
        check(Code::DataLoss, "LEDGER_DAMAGED", Exit::Data);
        check(Code::NotFound, "NO_SUCH_NAME", Exit::No);
        check(Code::InvalidArgument, "NAME_AMBIGUOUS", Exit::No);
        check(Code::FailedPrecondition, "JOIN_TURNED_DOWN", Exit::No);
        check(Code::DeadlineExceeded, "NOT_APPROVED", Exit::TempFail);
        check(Code::NotFound, "NO_SUCH_REQUEST", Exit::No);
        check(Code::PermissionDenied, "WRONG_CODE", Exit::No);
        check(Code::InvalidArgument, "BAD_PATH", Exit::Usage);
        check(Code::Unavailable, "STOPPING", Exit::Unavailable);
        check(Code::Unavailable, "CANNOT_RUN", Exit::Unavailable);
    }

    #[test]
    fn without_a_reason_the_code_decides() {
        let failure = Failure::from(Status::unimplemented(""));
        assert_eq!(
            (failure.exit, failure.reason.as_str()),
            (Exit::Protocol, "UNIMPLEMENTED")
        );
        assert_eq!(Failure::from(Status::unavailable("x")).exit, Exit::Unavailable);
    }

    #[test]
    fn json_errors_have_fixed_keys() {
        let failure = Failure::from(status(Code::FailedPrecondition, "NO_GROUP"));
        assert_eq!(
            failure.to_json(),
            r#"{"schema":"p2psync.error/1","reason":"NO_GROUP","grpc":"FAILED_PRECONDITION","exit":1,"message":"words","hint":"join a group: syncctl join TICKET"}"#
        );
    }
}
