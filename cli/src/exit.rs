//! Errors, with their hints and exit codes.

use p2p_sync_proto::action::{advice, elsewhere, here, on_device, see};
use p2p_sync_proto::reason;
use p2p_sync_proto::v1::{Action, Explanation};
use serde::Serialize;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::text::program::{self, SYNCCTL};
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
        .hint(format!("check that it is running: {SYNCCTL} status"))
    }

    pub(crate) fn no_vault() -> Self {
        Self::new(
            Exit::No,
            reason::NO_VAULT,
            "This folder has no vault on this device",
        )
        .hint(format!("add one: {SYNCCTL} vault add DIR"))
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
        let (exit, actions) = judge(&reason, status.code());
        let folder = program::selected();
        let hints: Vec<_> = actions.iter().map(|it| it.line(folder.as_deref())).collect();
        let message = match status.message() {
            "" if status.code() == Code::Unimplemented => {
                "The daemon does not support this command".to_owned()
            }
            "" => grpc_name(status.code()),
            _ => Explanation::of(&status).text(folder.as_deref()),
        };
        Self {
            exit,
            reason,
            message,
            hint: (!hints.is_empty()).then(|| hints.join("\n")),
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

/// Chooses the exit code and the hints: by the daemon's reason, else by the gRPC code.
fn judge(reason: &str, code: Code) -> (Exit, Vec<Action>) {
    match reason {
        reason::NO_SUCH_FOLDER => (Exit::NoInput, vec![on_device("list folders", "folder list")]),
        reason::FOLDER_AMBIGUOUS => (Exit::Usage, vec![advice("choose one with --folder NAME")]),
        reason::NO_SUCH_MEMBER => (Exit::NoInput, vec![here("list members", "member list")]),
        reason::NO_SUCH_INVITE => (Exit::NoInput, vec![here("list invites", "invite list")]),
        reason::CANNOT_LEAVE => (
            Exit::No,
            vec![here("to leave without a handover", "leave --force")],
        ),
        reason::BUSY => (Exit::TempFail, vec![advice("try again in a moment")]),
        reason::STATE_OLD => (Exit::TempFail, vec![here("for details", "status")]),
        reason::FOLDER_FAILED | reason::NOT_READ => (Exit::No, vec![here("for details", "status")]),
        reason::TIMEOUT => (Exit::TempFail, vec![here("check the daemon", "status")]),
        reason::CANNOT_RUN => (
            Exit::Unavailable,
            vec![
                advice("fix the problem, then run: sudo systemctl restart p2p-sync"),
                advice("check the log: journalctl -u p2p-sync -n 20"),
            ],
        ),
        reason::STOPPING => (
            Exit::Unavailable,
            vec![here("check whether it has restarted", "status")],
        ),
        reason::BAD_ADDRESS => (
            Exit::Usage,
            vec![
                advice("use HOST or HOST:PORT, such as 192.0.2.7 or nas.example.org:22010"),
                elsewhere("to find the address, run on the other device", "status"),
            ],
        ),
        reason::NO_RECOVERY => (
            Exit::No,
            vec![advice(
                "only the device that created the group has it, until it is backed up",
            )],
        ),
        reason::WRONG_RECOVERY => (
            Exit::Data,
            vec![advice("check that the recovery phrase belongs to this group")],
        ),
        reason::AMBIGUOUS => (Exit::Usage, vec![advice("type more digits of the ID")]),
        reason::BAD_PATH | reason::INVALID_ARGUMENT => (Exit::Usage, vec![on_device("see", "--help")]),

        _ => [
            by_permission_reason,
            by_joining_reason,
            by_lock_reason,
            by_history_reason,
            by_vault_reason,
        ]
        .iter()
        .find_map(|table| table(reason))
        .unwrap_or_else(|| by_code(code)),
    }
}

fn by_permission_reason(reason: &str) -> Option<(Exit, Vec<Action>)> {
    Some(match reason {
        reason::ROLE_TOO_LOW => (
            Exit::NoPerm,
            vec![here("use a device with the required role", "member list")],
        ),
        reason::OUTRANKED => (
            Exit::NoPerm,
            vec![here(
                "run this on a more senior owner; list owners",
                "member list",
            )],
        ),
        reason::CALLER_NOT_PERMITTED => (
            Exit::NoPerm,
            vec![advice(
                "use sudo, or log in again after: sudo usermod -aG p2p-sync $USER",
            )],
        ),
        reason::CALLER_READS_ONLY => (
            Exit::NoPerm,
            vec![advice(
                "use sudo, or join the Unix group configured as [control] group",
            )],
        ),
        _ => return None,
    })
}

fn by_joining_reason(reason: &str) -> Option<(Exit, Vec<Action>)> {
    let new_ticket = vec![elsewhere(
        "create a new ticket on the inviting device",
        "invite create",
    )];
    Some(match reason {
        reason::BAD_TICKET => (
            Exit::Data,
            vec![elsewhere("copy the whole ticket printed by", "invite create")],
        ),
        reason::INVITE_UNKNOWN | reason::INVITE_EXPIRED | reason::INVITE_USED_UP => (Exit::Data, new_ticket),
        reason::INVITER_MAY_NOT_ADMIT => (Exit::NoPerm, new_ticket),
        reason::INVITER_UNREACHABLE => (
            Exit::TempFail,
            vec![
                elsewhere("check that the inviting device is online; run there", "status"),
                advice("across networks, do one of these there and create a new ticket:"),
                elsewhere("- forward its port, and use", "invite create --address HOST:PORT"),
                advice("- have its router forward the port: [network] map_port = true"),
                advice("- use a relay: [network] relays = [\"ADDRESS\"]"),
            ],
        ),
        reason::NO_SUCH_NAME => (
            Exit::No,
            vec![elsewhere("list devices on the local network", "join lan:")],
        ),
        reason::NAME_AMBIGUOUS => (Exit::No, vec![here("use a device ID from", "join lan:")]),
        reason::JOIN_TURNED_DOWN => (Exit::No, vec![here("send a new request", "join lan:NAME")]),
        reason::NOT_APPROVED => (Exit::TempFail, vec![here("send a new request", "join lan:NAME")]),
        reason::NO_SUCH_REQUEST => (Exit::No, vec![here("list join requests", "approve")]),
        reason::WRONG_CODE => (
            Exit::No,
            vec![advice("enter the code shown on the joining device")],
        ),
        reason::NO_GROUP => (Exit::No, vec![here("join a group", "join TICKET")]),
        reason::NO_ADDRESS => (
            Exit::TempFail,
            vec![here("check this device's addresses", "status")],
        ),
        reason::ALREADY_IN_GROUP => (
            Exit::No,
            vec![
                on_device("to sync it as a further folder", "join TICKET --path DIR"),
                here("to switch groups, leave this one first", "leave"),
            ],
        ),
        _ => return None,
    })
}

fn by_lock_reason(reason: &str) -> Option<(Exit, Vec<Action>)> {
    Some(match reason {
        reason::LOCKED => (
            Exit::No,
            vec![
                here("wait for the lock", "lock --wait 10m PATH"),
                here("or break it as an admin", "unlock --force --reason TEXT PATH"),
            ],
        ),
        reason::NO_SUCH_LOCK => (Exit::No, vec![here("list locks", "locks")]),
        reason::NO_QUORUM => (
            Exit::TempFail,
            vec![
                here("to lock once the voter is back", "lock --wait 1d PATH"),
                elsewhere(
                    "then an owner can move the vote to a device that stays on",
                    "voters set DEVICE",
                ),
                here("to see which voters are online", "voters list"),
            ],
        ),
        reason::VOTER_UNREACHABLE => (
            Exit::TempFail,
            vec![here("check which devices are online", "peers")],
        ),
        reason::TOO_MANY_LOCKS => (
            Exit::No,
            vec![here("release some, or lock their directory instead", "locks")],
        ),
        reason::SAME_VOTERS => (Exit::No, vec![here("list the lock voters", "voters list")]),
        reason::VOTER_UNFIT => (
            Exit::TempFail,
            vec![here(
                "an owner can choose other lock voters",
                "voters set DEVICE...",
            )],
        ),
        reason::BEHIND => (
            Exit::TempFail,
            vec![here("try again after", "wait --for in-sync")],
        ),
        _ => return None,
    })
}

fn by_history_reason(reason: &str) -> Option<(Exit, Vec<Action>)> {
    Some(match reason {
        reason::NO_SUCH_EVENT => (Exit::NoInput, vec![here("list events", "log")]),
        reason::NOT_PROVABLE => (
            Exit::No,
            vec![here(
                "unauthorized changes cannot be proven; check roles",
                "log --all",
            )],
        ),
        reason::LEDGER_DAMAGED => (
            Exit::Data,
            vec![here("locate the damage", "ledger verify --full")],
        ),
        reason::NO_SUCH_VERSION => (Exit::No, vec![here("list versions", "history PATH")]),
        reason::PATH_IGNORED => (
            Exit::No,
            vec![
                here("check the ignore patterns", "ignore test PATH"),
                here("list excluded directories", "choose"),
            ],
        ),
        reason::NO_ROOM => (
            Exit::No,
            vec![
                here("choose a smaller part", "ls"),
                here("or free space", "exclude PATH"),
            ],
        ),
        reason::BYTES_NOT_AT_HAND => (
            Exit::No,
            vec![here(
                "connect a device that has this version, then retry; see",
                "peers",
            )],
        ),
        _ => return None,
    })
}

fn by_vault_reason(reason: &str) -> Option<(Exit, Vec<Action>)> {
    Some(match reason {
        reason::NO_VAULT => (Exit::No, vec![here("add one", "vault add DIR")]),
        reason::HAS_VAULT => (Exit::No, vec![here("stop using that one first", "vault remove")]),
        reason::VAULT_OFFLINE => (
            Exit::TempFail,
            vec![advice("connect its disk or the network, then try again")],
        ),
        reason::VAULT_KEPT => (Exit::No, vec![see("vault status")]),
        reason::VAULT_FAILED => (Exit::No, vec![advice("fix the cause, then try again")]),
        _ => return None,
    })
}

fn by_code(code: Code) -> (Exit, Vec<Action>) {
    match code {
        Code::Ok => (Exit::Ok, Vec::new()),
        Code::PermissionDenied | Code::Unauthenticated => (Exit::NoPerm, Vec::new()),
        Code::Unavailable => (
            Exit::Unavailable,
            vec![here("check that the daemon is running", "status")],
        ),
        Code::DeadlineExceeded | Code::Cancelled => {
            (Exit::TempFail, vec![advice("allow more time: --timeout 60s")])
        }
        Code::Aborted | Code::ResourceExhausted => (Exit::TempFail, vec![advice("try again in a moment")]),
        Code::InvalidArgument | Code::OutOfRange => (Exit::Usage, Vec::new()),
        Code::DataLoss => (Exit::Data, Vec::new()),
        Code::Unimplemented => (
            Exit::Protocol,
            vec![advice("the daemon is older than syncctl; restart or upgrade it")],
        ),
        Code::NotFound | Code::AlreadyExists | Code::FailedPrecondition => (Exit::No, Vec::new()),
        Code::Internal | Code::Unknown => (Exit::Software, Vec::new()),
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
