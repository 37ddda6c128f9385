//! The gRPC server: connections, caller identification, health, reflection and shutdown.

mod listener;
mod refusing;
mod registry;
mod router;

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use p2p_sync_core::engine::Notification;
use p2p_sync_daemon_web::FolderUi;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast, watch as latest};
use tokio_stream::Stream;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use self::listener::Listener;
use super::ControlSocket;
use super::authority::FixAuthority;
use super::caller::{Access, Caller, CheckLayer, Reach};
use super::client::{LoopClient, Readers};
use super::deadline::DeadlineLayer;
use super::ignoring::RuleEditor;
use super::locks::LockClient;
use super::samba::SambaRpcs;
use super::service::Rpcs;
use super::undo::UndoRpcs;
use super::vault::VaultRpcs;
use super::waiting::WaitRpcs;
use crate::sync::api::StatusSnapshot;
use crate::sync::handle::LoopHandle;
use crate::sync::health::Health;
use crate::sync::samba::Samba;
use crate::sync::vault::Vault;
pub(crate) use refusing::refuse_waiting;
pub(crate) use router::{Router, Served, Target};

/// Connections at a time; further ones wait in the socket's queue. Each holds a few kilobytes and a descriptor.
const MAX_CONNECTIONS: usize = 64;
/// Calls at a time on one connection.
const MAX_STREAMS: u32 = 64;
/// How long a stopping daemon waits for calls under way before it cuts them.
const DRAIN_TIME: Duration = Duration::from_secs(2);

/// How long to wait after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The error that ended the service.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServeError {
    /// The socket cannot be used.
    #[error("Cannot use the control socket")]
    Socket(#[source] io::Error),
    /// The transport failed.
    #[error("The control service failed")]
    Transport(#[source] tonic::transport::Error),
}

/// The inputs of one folder's gRPC services.
#[derive(Debug)]
pub(crate) struct ControlService {
    pub(crate) handle: LoopHandle,
    pub(crate) notifications: broadcast::Sender<Notification>,
    pub(crate) health: Health,
    /// `None` if the folder has failed to start, or is ejected.
    pub(crate) run: Option<RunServices>,
}

/// The services of a running folder that handlers call without the event loop.
#[derive(Debug)]
pub(crate) struct RunServices {
    pub(crate) samba: Arc<Samba>,
    pub(crate) vault: Vault,
    pub(crate) readers: Readers,
}

impl ControlService {
    /// Returns the services for a device's socket. They run on the current runtime, and their streams end with `stopping`.
    pub(crate) fn into_served(self, stopping: latest::Receiver<bool>) -> Served {
        let samba = self.run.as_ref().map(|run| run.samba.clone());
        let rpcs = self.into_rpcs(stopping.clone());
        let samba = SambaRpcs {
            client: rpcs.client.clone(),
            samba,
            stopping,
        };
        let (routes, names) = registry::services(&rpcs, samba);
        let (reporter, health) = tonic_health::server::health_reporter();
        let is_failed = rpcs.client.status().failure.is_some();
        // No other task has the reporter yet, so this does not wait.
        tokio::task::unconstrained(set_health(&reporter, &names, is_failed)).now_or_never();
        tokio::spawn(report_health(reporter, names, rpcs.client.handle.status.clone()));
        let runtime = tokio::runtime::Handle::current();
        let routes = routes.add_service(health).prepare();
        let first = rpcs.snapshot();
        Served {
            health: rpcs.health.clone(),
            ui: Arc::new(FolderUi::new(
                routes.clone(),
                Arc::new(rpcs),
                first,
                runtime.clone(),
            )),
            routes,
            runtime,
        }
    }

    fn into_rpcs(self, stopping: latest::Receiver<bool>) -> Rpcs {
        let Self {
            handle,
            notifications,
            health,
            run,
        } = self;
        let readers = run.as_ref().map(|run| run.readers.clone()).unwrap_or_default();
        let client = LoopClient { handle, readers };
        Rpcs {
            locks: LockClient(client.clone()),
            rules: RuleEditor(client.clone()),
            undo: UndoRpcs(client.clone()),
            waits: WaitRpcs(client.clone()),
            vaults: VaultRpcs {
                client: client.clone(),
                running: run.map(|run| (run.vault, health.clone())),
            },
            health,
            client,
            notifications,
            stopping,
        }
    }
}

/// Serves the folders of a device until `shutdown` is done, then waits a moment for calls in progress and removes the socket.
pub(crate) async fn serve_folders(
    socket: ControlSocket,
    access: Access,
    router: Router,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), ServeError> {
    let rights = access.clone();
    serve_router(
        socket,
        access,
        move |uid, gid| rights.reach(uid, gid),
        router,
        shutdown,
    )
    .await
}

async fn serve_router(
    socket: ControlSocket,
    access: Access,
    reach: impl Fn(u32, u32) -> Reach + Send + Sync + 'static,
    router: Router,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), ServeError> {
    let listener = Listener::new(socket, access).map_err(ServeError::Socket)?;
    let (stop, stopping) = latest::channel(false);
    let server = Server::builder()
        .max_concurrent_streams(MAX_STREAMS)
        .layer(DeadlineLayer)
        .layer(CheckLayer)
        .serve_with_incoming_shutdown(router, incoming(listener, reach), stopped(stopping));
    tokio::pin!(server);
    tokio::select! {
        result = &mut server => return result.map_err(ServeError::Transport),
        () = shutdown => {}
    }
    stop.send_replace(true);
    match tokio::time::timeout(DRAIN_TIME, server).await {
        Ok(result) => result.map_err(ServeError::Transport),
        Err(_) => Ok(()),
    }
}

/// Reports the services as serving, except while the folder has failed.
async fn report_health(
    reporter: HealthReporter,
    services: Vec<&str>,
    mut status: latest::Receiver<Arc<StatusSnapshot>>,
) {
    loop {
        let failed = status.borrow_and_update().failure.is_some();
        set_health(&reporter, &services, failed).await;
        if status.changed().await.is_err() {
            return;
        }
    }
}

async fn set_health(reporter: &HealthReporter, services: &[&str], failed: bool) {
    let health = if failed {
        ServingStatus::NotServing
    } else {
        ServingStatus::Serving
    };
    for service in services {
        reporter.set_service_status(service, health).await;
    }
}

async fn stopped(mut stopping: latest::Receiver<bool>) {
    // An error means that the sender is gone with the whole service: that is a stop, too.
    let _ = stopping.wait_for(|stop| *stop).await;
}

/// Returns the accepted connections, each with the rights of its caller. It never ends and never fails: a connection
/// that cannot be accepted or identified is logged and dropped.
fn incoming(
    listener: Listener,
    reach: impl Fn(u32, u32) -> Reach + Send + Sync + 'static,
) -> impl Stream<Item = io::Result<Connection>> {
    let room = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let reach = Arc::new(reach);
    futures::stream::unfold((listener, room), |(mut listener, room)| async move {
        // The semaphore is never closed.
        let permit = Arc::clone(&room).acquire_owned().await.ok()?;
        let accepted = listener.accept().await;
        if accepted.is_err() {
            // Out of descriptors, as a rule; without a pause this would spin.
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
        Some((accepted.map(|stream| (stream, permit)), (listener, room)))
    })
    .map(move |accepted| {
        let reach = Arc::clone(&reach);
        async move {
            let (stream, permit) = accepted?;
            let caller = identify(&stream, reach).await?;
            Ok(Connection {
                stream: FixAuthority::new(stream),
                caller,
                _permit: permit,
            })
        }
    })
    .buffer_unordered(MAX_CONNECTIONS)
    .filter(|connection: &io::Result<Connection>| {
        if let Err(error) = connection {
            tracing::warn!(%error, "Cannot accept a connection on the control socket");
        }
        std::future::ready(connection.is_ok())
    })
}

async fn identify<R>(stream: &UnixStream, reach: Arc<R>) -> io::Result<Caller>
where
    R: Fn(u32, u32) -> Reach + Send + Sync + 'static,
{
    let peer = stream.peer_cred()?;
    let (uid, gid) = (peer.uid(), peer.gid());
    let reach = tokio::task::spawn_blocking(move || reach(uid, gid))
        .await
        .unwrap_or(Reach::Nothing);
    Ok(Caller {
        uid,
        pid: peer.pid(),
        reach,
    })
}

/// A client's connection.
#[derive(Debug)]
struct Connection {
    stream: FixAuthority<UnixStream>,
    caller: Caller,
    _permit: OwnedSemaphorePermit,
}

impl Connected for Connection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;
