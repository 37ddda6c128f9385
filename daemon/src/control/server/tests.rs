//! The whole service over a real socket, for a folder that drops every request. `tests/end_to_end/control_api.rs`
//! has the calls that need an event loop.

mod callers;
mod clients;
mod hanging;

use std::path::{Path, PathBuf};

use p2p_sync_core::engine::{FolderState, Notification};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::control_service_client::ControlServiceClient;
use p2p_sync_proto::v1::watch_response::Change;
use tempfile::TempDir;
use tokio::sync::{broadcast, oneshot};
use tokio::task::JoinHandle;
use tonic::Code;
use tonic::service::Routes;
use tonic::transport::{Channel, Endpoint};

use super::*;
use crate::config::paths::SocketPlace;
use crate::sync::api::StatusSnapshot;

impl ControlService {
    /// Returns the services of a folder that does not run.
    fn fake(handle: LoopHandle, notifications: broadcast::Sender<Notification>) -> Self {
        Self {
            handle,
            notifications,
            health: Health::new("/srv/sync".into(), "/srv/state".into(), &[], Reserve::Bytes(0)),

            run: None,
        }
    }
}

struct Running {
    _dir: TempDir,
    path: PathBuf,
    status: latest::Sender<Arc<StatusSnapshot>>,
    notifications: broadcast::Sender<Notification>,
    stop: oneshot::Sender<()>,
    server: JoinHandle<Result<(), ServeError>>,
}

fn ticket() -> Ticket {
    Ticket::new(
        GroupId::new([7; 32]),
        [8; 32],
        ["/ip4/127.0.0.1/tcp/1".to_owned()],
    )
}

fn start(reach: impl Fn(u32, u32) -> Reach + Send + Sync + 'static) -> Running {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("control.sock");
    let socket =
        ControlSocket::bind(&SocketPlace::Named(path.clone()), &Access::current(None, None)).unwrap();
    let snapshot = StatusSnapshot::starting("atlas".into(), "/srv/sync".into(), std::time::UNIX_EPOCH);
    let (status, status_reader) = latest::channel(Arc::new(snapshot));
    let (handle, _) = LoopHandle::new(status_reader);
    let (notifications, _) = broadcast::channel(4);
    let (end_streams, stopping) = latest::channel(false);
    let served = ControlService::fake(handle, notifications.clone()).into_served(stopping);
    let router = Router::new(Routes::default(), move |_| {
        std::future::ready(Ok(served.clone())).boxed()
    });
    let (stop, stopped) = oneshot::channel();
    let shutdown = async move {
        let _ = stopped.await;
        end_streams.send_replace(true);
    };
    let access = Access::current(None, None);
    let server = tokio::spawn(serve_router(socket, access, reach, router, shutdown));
    Running {
        _dir: dir,
        path,
        status,
        notifications,
        stop,
        server,
    }
}

async fn channel(path: &Path) -> Channel {
    Endpoint::from_shared(format!("unix:{}", path.display()))
        .unwrap()
        .connect()
        .await
        .unwrap()
}

async fn client(running: &Running) -> ControlServiceClient<Channel> {
    ControlServiceClient::new(channel(&running.path).await)
}

#[tokio::test]
async fn reads_are_answered_from_the_snapshot() {
    let running = start(|_, _| Reach::Everything);
    let mut client = client(&running).await;
    running.status.send_modify(|s| {
        let s = Arc::make_mut(s);
        s.engine.state = FolderState::InSync;
        s.engine.files_total = 5;
    });
    let status = client
        .get_status(v1::GetStatusRequest {})
        .await
        .unwrap()
        .into_inner()
        .status
        .unwrap();
    let folder = status.folder.unwrap();
    assert_eq!((folder.state(), folder.files_total), (v1::FolderState::InSync, 5));
    assert_eq!(
        (status.device.unwrap().name.as_str(), folder.path.as_slice()),
        ("atlas", &b"/srv/sync"[..])
    );
    assert!(
        client
            .list_peers(v1::ListPeersRequest {})
            .await
            .unwrap()
            .into_inner()
            .peers
            .is_empty()
    );
}

#[tokio::test]
async fn a_dry_run_only_reads_the_ticket() {
    let running = start(|_, _| Reach::Everything);
    let request = v1::JoinRequest {
        ticket: ticket().to_string(),
        choice: 0,
        dry_run: true,
    };
    let answer = client(&running).await.join(request).await.unwrap().into_inner();
    assert_eq!((answer.group_id, answer.role), ("07".repeat(32), 0));
    assert_eq!(answer.addresses, ["/ip4/127.0.0.1/tcp/1"]);
}

#[tokio::test]
async fn a_watcher_gets_the_status_then_what_happens_and_an_error_at_the_end() {
    let running = start(|_, _| Reach::Everything);
    let mut stream = client(&running)
        .await
        .watch(v1::WatchRequest {})
        .await
        .unwrap()
        .into_inner();
    let first = stream.message().await.unwrap().unwrap();
    assert!(matches!(first.change, Some(Change::Status(_))) && first.seq == 1);
    running
        .notifications
        .send(Notification::PeerConnected {
            device: DeviceId::new([1; 32]),
        })
        .unwrap();
    let second = stream.message().await.unwrap().unwrap();
    assert!(
        matches!(second.change, Some(Change::PeerConnected(_))) && second.seq == 2,
        "{second:?}"
    );
    running
        .status
        .send_modify(|s| Arc::make_mut(s).engine.files_total = 9);
    let Some(Change::Status(status)) = stream.message().await.unwrap().unwrap().change else {
        panic!()
    };
    assert_eq!(status.folder.unwrap().files_total, 9);

    running.stop.send(()).unwrap();
    assert_eq!(stream.message().await.unwrap_err().code(), Code::Unavailable);
    drop(stream);
    running.server.await.unwrap().unwrap();
    assert!(!running.path.exists());
}
