//! Binds a control socket, and answers its callers if the daemon cannot start.

use tracing::warn;

use super::DaemonError;
use crate::config::paths::SocketPlace;
use crate::control::{Access, ControlSocket, refuse_waiting};

/// Binds the socket, or takes the one that systemd passed.
pub(crate) fn bind_socket(place: &SocketPlace, access: &Access) -> Result<ControlSocket, DaemonError> {
    let Some(passed) = ControlSocket::from_systemd()? else {
        return Ok(ControlSocket::bind(place, access)?);
    };
    if let Err(error) = passed.open_to(access) {
        let error = p2p_sync_folder::error_chain(&error);
        warn!(error, "A group in [control] has no access to the systemd socket");
    }
    Ok(passed)
}

/// Answers all waiting callers of the socket that systemd passed with the reason why the daemon cannot run; without
/// such a socket it does nothing. Blocks until they have received it, two seconds at most; not to be called from a
/// runtime.
pub(crate) fn refuse_callers(why: &str) {
    let Ok(Some(socket)) = ControlSocket::from_systemd() else {
        return;
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    if let Err(error) = runtime.and_then(|runtime| runtime.block_on(refuse_waiting(&socket, why))) {
        warn!(%error, "Cannot reply to clients waiting on the control socket");
    }
}
