//! The gRPC server: connections, caller identification, health, reflection and shutdown.

mod listener;
mod refusing;
mod router;

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use p2p_sync_daemon_web::{Pages, Site};
use p2p_sync_proto::conflict::MAX_CONTENT;
use p2p_sync_proto::v1::availability_service_server::AvailabilityServiceServer;
use p2p_sync_proto::v1::choose_service_server::ChooseServiceServer;
use p2p_sync_proto::v1::conflict_service_server::ConflictServiceServer;
use p2p_sync_proto::v1::control_service_server::ControlServiceServer;
use p2p_sync_proto::v1::doctor_service_server::DoctorServiceServer;
use p2p_sync_proto::v1::guard_service_server::GuardServiceServer;
use p2p_sync_proto::v1::ignore_match_service_server::IgnoreMatchServiceServer;
use p2p_sync_proto::v1::ignore_service_server::IgnoreServiceServer;
use p2p_sync_proto::v1::invite_service_server::InviteServiceServer;
use p2p_sync_proto::v1::ledger_service_server::LedgerServiceServer;
use p2p_sync_proto::v1::limit_service_server::LimitServiceServer;
use p2p_sync_proto::v1::lock_service_server::LockServiceServer;
use p2p_sync_proto::v1::member_service_server::MemberServiceServer;
use p2p_sync_proto::v1::merge_service_server::MergeServiceServer;
use p2p_sync_proto::v1::overview_service_server::OverviewServiceServer;
use p2p_sync_proto::v1::own_save_service_server::OwnSaveServiceServer;
use p2p_sync_proto::v1::page_service_server::PageServiceServer;
use p2p_sync_proto::v1::progress_service_server::ProgressServiceServer;
use p2p_sync_proto::v1::quarantine_service_server::QuarantineServiceServer;
use p2p_sync_proto::v1::recorded_file_service_server::RecordedFileServiceServer;
use p2p_sync_proto::v1::recovery_renewal_service_server::RecoveryRenewalServiceServer;
use p2p_sync_proto::v1::recovery_service_server::RecoveryServiceServer;
use p2p_sync_proto::v1::rewind_service_server::RewindServiceServer;
use p2p_sync_proto::v1::samba_service_server::SambaServiceServer;
use p2p_sync_proto::v1::scrub_service_server::ScrubServiceServer;
use p2p_sync_proto::v1::selection_service_server::SelectionServiceServer;
use p2p_sync_proto::v1::transfer_service_server::TransferServiceServer;
use p2p_sync_proto::v1::tree_service_server::TreeServiceServer;
use p2p_sync_proto::v1::undo_service_server::UndoServiceServer;
use p2p_sync_proto::v1::version_service_server::VersionServiceServer;
use p2p_sync_proto::v1::wait_service_server::WaitServiceServer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch as latest};
use tokio_stream::Stream;
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use self::listener::Listener;
use super::ControlSocket;
use super::authority::FixAuthority;
use super::caller::{Access, Caller, CheckLayer, Reach};
use super::deadline::DeadlineLayer;
use super::ignoring::matches::MatchCounter;
use super::service::Rpcs;
use crate::sync::api::{Backend, LoopRequest, MergeBackend, StatusSnapshot, VersionsBackend};
use crate::sync::health::Health;
use crate::sync::samba::Samba;
pub use refusing::refuse_waiting;
pub(crate) use router::{Router, Served, Target};

/// Connections at a time; further ones wait in the socket's queue. Each holds a few kilobytes and a descriptor.
const MAX_CONNECTIONS: usize = 64;
/// Calls at a time on one connection.
const MAX_STREAMS: u32 = 64;
/// How long a stopping daemon waits for calls under way before it cuts them.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// Bytes of a request that may have the content of a file: that, and tonic's usual limit for the rest.
const MAX_SETTLING: usize = MAX_CONTENT + (4 << 20);

/// How long to wait after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The error that ended the service.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The socket cannot be used.
    #[error("Cannot use the control socket")]
    Socket(#[source] io::Error),
    /// The generated descriptors are broken.
    #[error("Cannot serve gRPC reflection")]
    Reflection(#[source] tonic_reflection::server::Error),
    /// The transport failed.
    #[error("The control service failed")]
    Transport(#[source] tonic::transport::Error),
}

/// The control service's task.
#[derive(Debug)]
pub struct ControlService {
    backend: Backend,
    requests: Option<tokio::sync::mpsc::Sender<LoopRequest>>,
    access: Access,
    health: Option<Health>,
    samba: Option<Arc<Samba>>,
    merges: Option<Weak<dyn MergeBackend>>,
    versions: Option<Weak<dyn VersionsBackend>>,
}

impl ControlService {
    /// Makes the service; it serves when [`ControlService::serve`] runs.
    #[must_use]
    pub fn new(backend: Backend, access: Access) -> Self {
        Self {
            backend,
            health: None,
            samba: None,
            merges: None,
            versions: None,
            requests: None,
            access,
        }
    }

    pub(crate) fn with_samba(mut self, samba: Arc<Samba>) -> Self {
        self.samba = Some(samba);
        self
    }

    /// Enables the health of peers, and the checks that need it.
    pub(crate) fn with_health(mut self, health: Health) -> Self {
        self.health = Some(health);
        self
    }

    /// Sets the channel that takes requests to the event loop.
    pub(crate) fn with_requests(self, requests: tokio::sync::mpsc::Sender<LoopRequest>) -> Self {
        Self {
            requests: Some(requests),
            ..self
        }
    }

    /// Enables measuring, pruning and purging old versions.
    pub(crate) fn with_versions(mut self, versions: Weak<dyn VersionsBackend>) -> Self {
        self.versions = Some(versions);
        self
    }

    /// Enables showing and undoing merges.
    pub(crate) fn with_merges(mut self, merges: Weak<dyn MergeBackend>) -> Self {
        self.merges = Some(merges);
        self
    }

    /// Serves until `shutdown` is done, then ends the watchers, waits a moment for calls under way and removes the
    /// socket.
    ///
    /// # Errors
    /// Any [`ServeError`].
    ///
    /// # Cancel safety
    /// Dropping the future closes the connections and removes the socket.
    pub async fn serve(
        self,
        socket: ControlSocket,
        shutdown: impl Future<Output = ()> + Send,
    ) -> Result<(), ServeError> {
        let access = self.access.clone();
        self.serve_callers(socket, move |uid, gid| access.reach(uid, gid), shutdown)
            .await
    }

    async fn serve_callers(
        self,
        socket: ControlSocket,
        reach: impl Fn(u32, u32) -> Reach + Send + Sync + 'static,
        shutdown: impl Future<Output = ()> + Send,
    ) -> Result<(), ServeError> {
        let (stop, stopping) = latest::channel(false);
        let access = self.access.clone();
        let served = self.into_served(stopping.clone());
        let pages = PageServiceServer::new(Pages::of_folder(Arc::clone(&served.site), stopping));
        let router = Router::new(Routes::new(pages), move |_| {
            std::future::ready(Ok(served.clone())).boxed()
        });
        let shutdown = async {
            shutdown.await;
            stop.send_replace(true);
        };
        serve_router(socket, access, reach, router, shutdown).await
    }

    /// Returns the services for a device's socket. They run on the current runtime, and their streams end with `stopping`.
    pub(crate) fn into_served(self, stopping: latest::Receiver<bool>) -> Served {
        let (health_reporter, health) = tonic_health::server::health_reporter();
        let is_failed = self.backend.status.borrow().failure.is_some();
        // No other task has the reporter yet, so this does not wait.
        tokio::task::unconstrained(set_health(&health_reporter, is_failed)).now_or_never();
        tokio::spawn(report_health(health_reporter, self.backend.status.clone()));
        let rpcs = Rpcs {
            backend: self.backend,
            health: self.health,
            samba: self.samba,
            merges: self.merges,
            versions: self.versions,
            requests: self.requests,
            stopping,
        };
        let routes = Routes::new(ControlServiceServer::new(rpcs.clone()))
            .add_service(AvailabilityServiceServer::new(rpcs.clone()))
            .add_service(ChooseServiceServer::new(rpcs.clone()))
            .add_service(ConflictServiceServer::new(rpcs.clone()).max_decoding_message_size(MAX_SETTLING))
            .add_service(DoctorServiceServer::new(rpcs.clone()))
            .add_service(GuardServiceServer::new(rpcs.clone()))
            .add_service(UndoServiceServer::new(rpcs.clone()))
            .add_service(IgnoreServiceServer::new(rpcs.clone()))
            .add_service(LedgerServiceServer::new(rpcs.clone()))
            .add_service(LimitServiceServer::new(rpcs.clone()))
            .add_service(LockServiceServer::new(rpcs.clone()))
            .add_service(MemberServiceServer::new(rpcs.clone()))
            .add_service(MergeServiceServer::new(rpcs.clone()))
            .add_service(InviteServiceServer::new(rpcs.clone()))
            .add_service(ProgressServiceServer::new(rpcs.clone()))
            .add_service(QuarantineServiceServer::new(rpcs.clone()))
            .add_service(RewindServiceServer::new(rpcs.clone()))
            .add_service(SambaServiceServer::new(rpcs.clone()))
            .add_service(ScrubServiceServer::new(rpcs.clone()))
            .add_service(SelectionServiceServer::new(rpcs.clone()))
            .add_service(TransferServiceServer::new(rpcs.clone()))
            .add_service(TreeServiceServer::new(rpcs.clone()))
            .add_service(OwnSaveServiceServer::new(rpcs.clone()))
            .add_service(VersionServiceServer::new(rpcs.clone()))
            .add_service(WaitServiceServer::new(rpcs.clone()))
            .add_service(OverviewServiceServer::new(rpcs.clone()))
            .add_service(RecoveryServiceServer::new(rpcs.clone()))
            .add_service(RecoveryRenewalServiceServer::new(rpcs.clone()))
            .add_service(RecordedFileServiceServer::new(rpcs.clone()))
            .add_service(IgnoreMatchServiceServer::new(MatchCounter(rpcs.clone())))
            .add_service(health);
        let runtime = tokio::runtime::Handle::current();
        Served {
            routes: routes.prepare(),
            health: rpcs.health.clone(),
            site: Arc::new(Site::new(Arc::new(rpcs), runtime.clone())),
            runtime,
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

/// Keeps saying that the daemon serves, but not while the folder has failed.
async fn report_health(reporter: HealthReporter, mut status: latest::Receiver<Arc<StatusSnapshot>>) {
    loop {
        let failed = status.borrow_and_update().failure.is_some();
        set_health(&reporter, failed).await;
        if status.changed().await.is_err() {
            return;
        }
    }
}

async fn set_health(reporter: &HealthReporter, failed: bool) {
    let health = if failed {
        ServingStatus::NotServing
    } else {
        ServingStatus::Serving
    };
    let services = [
        "",
        <ControlServiceServer<Rpcs> as NamedService>::NAME,
        <ChooseServiceServer<Rpcs> as NamedService>::NAME,
        <ConflictServiceServer<Rpcs> as NamedService>::NAME,
        <DoctorServiceServer<Rpcs> as NamedService>::NAME,
        <IgnoreServiceServer<Rpcs> as NamedService>::NAME,
        <LedgerServiceServer<Rpcs> as NamedService>::NAME,
        <LimitServiceServer<Rpcs> as NamedService>::NAME,
        <LockServiceServer<Rpcs> as NamedService>::NAME,
        <MemberServiceServer<Rpcs> as NamedService>::NAME,
        <InviteServiceServer<Rpcs> as NamedService>::NAME,
        <MergeServiceServer<Rpcs> as NamedService>::NAME,
        <PageServiceServer<Pages> as NamedService>::NAME,
        <ProgressServiceServer<Rpcs> as NamedService>::NAME,
        <QuarantineServiceServer<Rpcs> as NamedService>::NAME,
        <GuardServiceServer<Rpcs> as NamedService>::NAME,
        <UndoServiceServer<Rpcs> as NamedService>::NAME,
        <SambaServiceServer<Rpcs> as NamedService>::NAME,
        <ScrubServiceServer<Rpcs> as NamedService>::NAME,
        <SelectionServiceServer<Rpcs> as NamedService>::NAME,
        <TransferServiceServer<Rpcs> as NamedService>::NAME,
        <TreeServiceServer<Rpcs> as NamedService>::NAME,
        <OwnSaveServiceServer<Rpcs> as NamedService>::NAME,
        <VersionServiceServer<Rpcs> as NamedService>::NAME,
        <WaitServiceServer<Rpcs> as NamedService>::NAME,
        <OverviewServiceServer<Rpcs> as NamedService>::NAME,
        <RecoveryServiceServer<Rpcs> as NamedService>::NAME,
        <RecoveryRenewalServiceServer<Rpcs> as NamedService>::NAME,
        <RecordedFileServiceServer<Rpcs> as NamedService>::NAME,
        <IgnoreMatchServiceServer<MatchCounter> as NamedService>::NAME,
    ];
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
