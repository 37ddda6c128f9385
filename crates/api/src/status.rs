//! Builds gRPC statuses with a machine-readable reason.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use p2p_sync_proto::reason;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

/// Tells apart errors that share a released reason. It is the source of their status, so only this process sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The invite is unknown to the other device, or was revoked.
    BadInvite,
    /// A directory may be a copy of a folder, but lacks its identity.
    UnrecognizedDirectory,
}

impl Error for Cause {}

impl fmt::Display for Cause {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{self:?}")
    }
}

impl Cause {
    pub fn attach(self, mut status: Status) -> Status {
        status.set_source(Arc::new(self));
        status
    }

    pub fn is_in(self, status: &Status) -> bool {
        status.source().and_then(|it| it.downcast_ref()) == Some(&self)
    }
}

pub fn with_reason(code: Code, reason: &'static str, message: impl Into<String>) -> Status {
    let details = ErrorDetails::with_error_info(reason, reason::DOMAIN, std::collections::HashMap::new());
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
