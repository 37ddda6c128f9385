//! Versions of paths: the history, reading and restoring.

use p2p_sync_core::access::Role;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1;
use tonic::Code;

use super::{Reach, client, start};
use crate::sync::api::history::{AtHand, PathVersion};

pub(super) fn version() -> PathVersion {
    PathVersion {
        id: "07070707-1-0".to_owned(),
        author: Some(DeviceId::new([7; 32]).short()),
        time_ms: 5_000,
        entry: None,
        current: true,
        conflict: false,
        moved: RelPath::parse("docs/b").ok(),
        at_hand: AtHand::NotNeeded,
        seq: Some(1),
        role_then: Some(Role::Admin),
        void: true,
    }
}

#[tokio::test]
async fn versions_are_listed_read_and_restored() {
    let running = start(|_, _| Reach::Everything);
    let mut client = client(&running).await;
    let path = b"docs/a".to_vec();
    let request = v1::GetHistoryRequest {
        path: path.clone(),
        ..Default::default()
    };
    let page = client.get_history(request).await.unwrap().into_inner();
    let version = &page.versions[0];
    assert!(page.more && version.current);
    assert_eq!(version.kind(), v1::VersionKind::Deleted);
    assert_eq!(
        (&version.moved[..], version.time.unwrap().seconds),
        (&b"docs/b"[..], 5)
    );
    assert_eq!(version.author.as_ref().unwrap().id, "07".repeat(8));
    let mut read = async |pick| {
        let request = v1::ReadVersionRequest {
            path: path.clone(),
            pick,
        };
        let mut parts = client.read_version(request).await.unwrap().into_inner();
        parts.message().await
    };
    let part = read(None).await.unwrap().unwrap().part.unwrap();
    assert_eq!(part, v1::read_version_response::Part::Data(b"bytes".to_vec()));
    let unknown = v1::read_version_request::Pick::Version("no".into());
    assert_eq!(read(Some(unknown)).await.unwrap_err().code(), Code::NotFound);
    let before = v1::restore_request::Pick::Before(prost_types::Timestamp::default());
    let request = v1::RestoreRequest {
        path: Vec::new(),
        pick: Some(before),
    };
    let mut steps = client.restore(request.clone()).await.unwrap().into_inner();
    let step = steps.message().await.unwrap().unwrap();
    assert!(step.done && step.restored == 7);
    let everything = v1::RestoreRequest {
        pick: None,
        ..request
    };
    let refused = client.restore(everything).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
}
