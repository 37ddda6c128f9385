//! The control socket: bound after crash recovery, and served once all other services have started.

use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tracing::{error, warn};

use super::{DaemonError, Options};
use crate::config::paths::SocketPlace;
use crate::control::{Access, ControlService, ControlSocket, refuse_waiting};
use crate::sync::api::{Backend, LoopRequest};
use crate::sync::event_loop::EventLoop;

/// Returns the socket of a daemon without a device; `None` if none is wanted.
pub(super) fn bind(options: &Options) -> Result<Option<ControlSocket>, DaemonError> {
    let place = options.socket.as_ref();
    place.map(|place| bind_place(place, &access(options))).transpose()
}

/// Binds the socket, or takes the one that systemd passed.
pub(crate) fn bind_place(place: &SocketPlace, access: &Access) -> Result<ControlSocket, DaemonError> {
    let Some(passed) = ControlSocket::from_systemd()? else {
        return Ok(ControlSocket::bind(place, access)?);
    };
    if let Err(error) = passed.open_to(access) {
        let error = p2p_sync_folder::error_chain(&error);
        warn!(error, "A group in [control] has no access to the systemd socket");
    }
    Ok(passed)
}

pub(super) fn access(options: &Options) -> Access {
    let (all, readers) = (&options.control_group, &options.control_read_only_group);
    Access::current(all.clone(), readers.clone())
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

pub(super) fn service(
    backend: Backend,
    event_loop: &EventLoop,
    requests: mpsc::Sender<LoopRequest>,
    options: &Options,
) -> ControlService {
    ControlService::new(backend, access(options))
        .with_health(event_loop.health())
        .with_samba(event_loop.documents().samba)
        .with_merges(event_loop.merge_backend())
        .with_versions(event_loop.versions_backend())
        .with_vault(event_loop.vault())
        .with_requests(requests)
}

/// Serves the socket until the daemon stops.
pub(super) fn serve(
    socket: ControlSocket,
    service: ControlService,
    mut stopping: watch::Receiver<bool>,
) -> JoinHandle<()> {
    tokio::spawn(async move {
        let shutdown = async move { drop(stopping.changed().await) };
        if let Err(error) = service.serve(socket, shutdown).await {
            error!(error = %p2p_sync_folder::error_chain(&error), "The control socket failed");
        }
    })
}
