//! The whole service over a real socket, with a fake event loop behind it.

mod callers;
mod clients;
mod conflicts;
mod hanging;
mod ledger;
mod members;
mod quarantine;
mod versions;

use std::path::{Path, PathBuf};

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{CommandError, FolderState, JoinChoice, Notification};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::control_service_client::ControlServiceClient;
use p2p_sync_proto::v1::watch_response::Change;
use tempfile::TempDir;
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::task::JoinHandle;
use tonic::Code;
use tonic::service::Routes;
use tonic::transport::{Channel, Endpoint};

use super::*;
use crate::config::paths::SocketPlace;
use crate::sync::api::history::{HistoryPage, Pick, RestoreStep, VersionPart};
use crate::sync::api::{ControlCommand, ControlError, Joined, JournalSummary, StatusSnapshot};
use p2p_sync_daemon_transfer::bandwidth::Report as LimitsReport;

impl ControlService {
    /// Returns services whose event loop is the test.
    pub(in crate::control) fn fake(backend: Backend) -> Self {
        Self {
            backend,
            health: Health::new("/srv/sync".into(), "/srv/state".into(), &[], Reserve::Bytes(0)),
            requests: None,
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

/// Answers commands the way the event loop would.
async fn event_loop(mut commands: mpsc::Receiver<ControlCommand>) {
    while let Some(command) = commands.recv().await {
        match command {
            ControlCommand::Refresh { reply } => drop(reply.send(Ok(()))),
            ControlCommand::CreateInvite {
                role: Role::Admin,
                reply,
                ..
            } => {
                let _ = reply.send(Err(CommandError::NotAllowed.into()));
            }
            ControlCommand::CreateInvite { reply, .. } => {
                let _ = reply.send(Ok(ticket()));
            }
            ControlCommand::Join {
                ticket,
                choice,
                reply,
            } => {
                assert_eq!(choice, Some(JoinChoice::KeepBoth));
                let _ = reply.send(Ok(Joined {
                    group: ticket.group,
                    role: Role::Editor,
                }));
            }
            ControlCommand::ResolveJoin { reply, .. } => {
                let _ = reply.send(Err(ControlError::Command(CommandError::Busy)));
            }
            ControlCommand::Rescan { path, reply } => {
                assert_eq!(path, RelPath::parse("docs").ok());
                let _ = reply.send(Ok(()));
            }
            ControlCommand::ConfirmDeletes { reply, .. } => {
                let _ = reply.send(Err(ControlError::Command(CommandError::Busy)));
            }
            ControlCommand::ReviewChanges {
                device,
                restore,
                reply,
            } => {
                assert_eq!((device, restore), (DeviceId::new([2; 32]), true));
                let _ = reply.send(Ok(()));
            }
            ControlCommand::SetPaused { reply, .. } => {
                let _ = reply.send(Ok(()));
            }
            ControlCommand::Leave { reply } => {
                let _ = reply.send(Ok(GroupId::new([9; 32])));
            }
            ControlCommand::Why { reply, .. } => {
                let _ = reply.send(Err(ControlError::TimedOut));
            }
            ControlCommand::IgnoreRules { reply } => drop(reply.send(Err(ControlError::NotReady))),
            ControlCommand::Limits { reply, .. } => drop(reply.send(Ok(LimitsReport::default()))),
            ControlCommand::Members { command, reply } => drop(reply.send(members::answer(command))),
            // Dropped, as when the daemon stops in between.
            ControlCommand::ConnectPeer { .. } | ControlCommand::Pairing(_) | ControlCommand::Lock { .. } => {
            }
            ControlCommand::GetJournal { reply } => {
                let summary = JournalSummary {
                    in_use: vec!["a".into()],
                    ..JournalSummary::default()
                };
                let _ = reply.send(Ok(summary));
            }
            ControlCommand::GetHistory {
                path, limit, reply, ..
            } => {
                assert_eq!((path.as_bytes(), limit), (&b"docs/a"[..], 100));
                let versions = vec![versions::version()];
                let _ = reply.send(Ok(HistoryPage { versions, more: true }));
            }
            ControlCommand::ReadVersion { pick, parts, .. } => {
                let _ = match pick {
                    Pick::Id(id) => parts.send(Err(ControlError::NoVersion(id))).await,
                    _ => parts.send(Ok(VersionPart::Data(b"bytes".to_vec()))).await,
                };
            }
            ControlCommand::Quarantine(command) => quarantine::answer(command),
            ControlCommand::Conflict(command) => conflicts::answer(command),
            ControlCommand::Choice(command) => panic!("{command:?}"),
            ControlCommand::Ledger(command) => ledger::answer(command).await,
            ControlCommand::Restore { path, pick, steps } => {
                assert_eq!((path, pick), (None, Pick::Before(std::time::UNIX_EPOCH)));
                let done = RestoreStep {
                    done: true,
                    restored: 7,
                    ..RestoreStep::default()
                };
                let _ = steps.send(Ok(done)).await;
            }
        }
    }
}

fn start(reach: impl Fn(u32, u32) -> Reach + Send + Sync + 'static) -> Running {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("control.sock");
    let socket =
        ControlSocket::bind(&SocketPlace::Named(path.clone()), &Access::current(None, None)).unwrap();
    let snapshot = StatusSnapshot::starting("atlas".into(), "/srv/sync".into(), std::time::UNIX_EPOCH);
    let (status, status_reader) = latest::channel(Arc::new(snapshot));
    let (commands, inbox) = mpsc::channel(4);
    let (notifications, _) = broadcast::channel(4);
    let backend = Backend {
        commands,
        status: status_reader,
        notifications: notifications.clone(),
    };
    let (end_streams, stopping) = latest::channel(false);
    let served = ControlService::fake(backend).into_served(stopping);
    let router = Router::new(Routes::default(), move |_| {
        std::future::ready(Ok(served.clone())).boxed()
    });
    let (stop, stopped) = oneshot::channel();
    let shutdown = async move {
        let _ = stopped.await;
        end_streams.send_replace(true);
    };
    tokio::spawn(event_loop(inbox));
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
async fn commands_reach_the_event_loop_and_their_answers_come_back() {
    let running = start(|_, _| Reach::Everything);
    let mut client = client(&running).await;
    let invite = client
        .create_invite(v1::CreateInviteRequest::default())
        .await
        .unwrap()
        .into_inner();
    assert_eq!(Ticket::parse(&invite.ticket), Ok(ticket()));
    assert_eq!((invite.role(), invite.max_uses), (v1::Role::Editor, 1));
    let request = v1::JoinRequest {
        ticket: invite.ticket,
        choice: 1,
        dry_run: false,
    };
    let joined = client.join(request).await.unwrap().into_inner();
    assert_eq!(
        (joined.group_id, joined.role),
        ("07".repeat(32), v1::Role::Editor.into())
    );
    client
        .rescan(v1::RescanRequest {
            path: b"docs".to_vec(),
        })
        .await
        .unwrap();
    let journal = client
        .get_journal(v1::GetJournalRequest {})
        .await
        .unwrap()
        .into_inner();
    assert_eq!(journal.in_use_paths, [b"a"]);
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
