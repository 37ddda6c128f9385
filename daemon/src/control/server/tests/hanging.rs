//! Tests what the web UI's client gets from a folder whose event loop does not answer.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use futures::FutureExt as _;
use p2p_sync_daemon_api::client::Client;
use p2p_sync_proto::v1;
use tokio::sync::{broadcast, mpsc, watch};

use crate::control::ControlService;
use crate::sync::api::{Backend, ControlCommand, StatusSnapshot};

#[tokio::test]
async fn the_snapshot_needs_no_event_loop_unless_the_caller_waits_for_a_new_one() {
    let (commands, mut received) = mpsc::channel(8);
    let status = StatusSnapshot::starting("anna".to_owned(), "/work".into(), UNIX_EPOCH);
    let backend = Backend {
        commands,
        status: watch::channel(Arc::new(status)).1,
        notifications: broadcast::channel(1).0,
    };
    let served = ControlService::fake(backend).into_served(watch::channel(false).1);
    let client = Client::new(served.routes, 0);
    let name = async |wait| {
        let snapshot = client
            .control()
            .get_snapshot(v1::GetSnapshotRequest { wait })
            .await;
        snapshot
            .unwrap()
            .into_inner()
            .status
            .unwrap()
            .device
            .unwrap()
            .name
    };
    let mut waiting = Box::pin(name(true));
    assert_eq!((&mut waiting).now_or_never(), None);
    let unanswered = received.try_recv();
    assert!(matches!(unanswered, Ok(ControlCommand::Refresh { .. })));

    // Nothing else runs on this thread meanwhile, as if the folder's runtime hung too.
    assert_eq!(name(false).now_or_never().as_deref(), Some("anna"));
    assert_eq!((&mut waiting).now_or_never(), None);
    drop(unanswered);
    assert_eq!(waiting.await, "anna");
}
