//! Builds gRPC statuses with a machine-readable reason.

use std::collections::HashMap;

use p2p_sync_proto::reason;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

/// Tells apart errors that share a released reason. It is the entry `cause` in the metadata of their `ErrorInfo`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The invite is unknown to the other device, or was revoked.
    BadInvite,
    /// A directory may be a copy of a folder, but lacks its identity.
    UnrecognizedDirectory,
}

impl Cause {
    const KEY: &str = "cause";

    const fn name(self) -> &'static str {
        match self {
            Self::BadInvite => "BAD_INVITE",
            Self::UnrecognizedDirectory => "UNRECOGNIZED_DIRECTORY",
        }
    }

    pub fn attach(self, status: Status) -> Status {
        let mut details = status.get_error_details();
        let Some(mut info) = details.error_info().cloned() else {
            return status;
        };
        info.metadata.insert(Self::KEY.to_owned(), self.name().to_owned());
        details.set_error_info(info.reason, info.domain, info.metadata);
        Status::with_error_details_and_metadata(
            status.code(),
            status.message(),
            details,
            status.metadata().clone(),
        )
    }

    pub fn is_in(self, status: &Status) -> bool {
        let info = status.get_details_error_info();
        info.is_some_and(|info| info.metadata.get(Self::KEY).is_some_and(|it| it == self.name()))
    }
}

pub fn with_reason(code: Code, reason: &'static str, message: impl Into<String>) -> Status {
    let details = ErrorDetails::with_error_info(reason, reason::DOMAIN, HashMap::new());
    Status::with_error_details(code, message, details)
}

/// Returns the status for a caller that may not call.
pub fn not_permitted() -> Status {
    let message = "Only root, the daemon's own user and members of its groups may use the control socket";
    with_reason(Code::PermissionDenied, reason::CALLER_NOT_PERMITTED, message)
}

/// Returns the status for what is not possible as things are.
pub fn refused(reason: &'static str, message: impl Into<String>) -> Status {
    with_reason(Code::FailedPrecondition, reason, message)
}

/// Returns the status for an argument that cannot be read.
pub fn invalid(reason: &'static str, message: impl Into<String>) -> Status {
    with_reason(Code::InvalidArgument, reason, message)
}

/// Returns the status for a call that ended with its folder's run.
pub fn stopping() -> Status {
    with_reason(Code::Unavailable, reason::STOPPING, "The daemon is stopping")
}
