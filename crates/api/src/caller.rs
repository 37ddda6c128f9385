//! The identity and rights of a caller.

use tonic::Status;

use crate::status::with_reason;

/// The rights of a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// No calls.
    Nothing,
    /// Calls that only read.
    Reads,
    /// All calls.
    Everything,
}

/// A connection's other end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Caller {
    /// Its user.
    pub uid: u32,
    /// Its process; `None` if it lies in another namespace.
    pub pid: Option<i32>,
    /// Its rights.
    pub reach: Reach,
}

impl Caller {
    /// Returns the caller of a web UI session. Only a user who may make every call can start one.
    pub const fn of_session(uid: u32) -> Self {
        Self {
            uid,
            pid: None,
            reach: Reach::Everything,
        }
    }
}

/// The user id of a web UI session that `[web] add_folders` restricts. No real user has it.
pub const RESTRICTED_SESSION: u32 = u32::MAX;

/// Refuses callers other than root and the daemon's user. A member of the socket's group must not be able to share that user's
/// other files.
pub fn require_own_user<T>(request: &tonic::Request<T>, action: &str) -> Result<(), Status> {
    let is_own = |caller: &Caller| caller.uid == 0 || caller.uid == p2p_sync_platform::users::user_id();
    if request.extensions().get::<Caller>().is_some_and(is_own) {
        return Ok(());
    }
    let message = match request.extensions().get::<Caller>().map(|caller| caller.uid) {
        Some(RESTRICTED_SESSION) => {
            format!("[web] add_folders is off, so this session may not {action}; use syncctl")
        }
        _ => format!("Only root and the daemon's own user may {action}; use sudo"),
    };
    Err(with_reason(
        tonic::Code::PermissionDenied,
        p2p_sync_proto::reason::CALLER_NOT_OWNER,
        message,
    ))
}
