//! Tests what the web UI's client gets from a folder whose event loop does not answer.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use futures::FutureExt as _;
use p2p_sync_daemon_api::client::Client;
use p2p_sync_proto::v1;
use tokio::sync::{broadcast, watch};

use crate::control::ControlService;
use crate::sync::api::StatusSnapshot;
use crate::sync::handle::LoopHandle;

#[tokio::test]
async fn the_snapshot_needs_no_event_loop_unless_the_caller_waits_for_a_new_one() {
    let status = StatusSnapshot::starting("anna".to_owned(), "/work".into(), UNIX_EPOCH);
    let (handle, mut requests) = LoopHandle::new(watch::channel(Arc::new(status)).1);
    let served = ControlService::fake(handle, broadcast::channel(1).0).into_served(watch::channel(false).1);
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
    let unanswered = requests.recv().now_or_never().flatten().unwrap();

    // Nothing else runs on this thread meanwhile, as if the folder's runtime hung too.
    assert_eq!(name(false).now_or_never().as_deref(), Some("anna"));
    assert_eq!((&mut waiting).now_or_never(), None);
    drop(unanswered);
    assert_eq!(waiting.await, "anna");
}
