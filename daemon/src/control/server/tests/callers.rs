//! Tests which callers are authorized, and the errors that others get.

use std::sync::Arc;

use p2p_sync_proto::v1;
use tonic::Code;
use tonic::transport::Channel;
use tonic_types::StatusExt as _;

use super::{Caller, Reach, channel, client, start};

/// Checks that a caller without rights is refused by the services that manage the group, too.
async fn refuses_group_changes(channel: Channel) {
    let mut members = v1::member_service_client::MemberServiceClient::new(channel.clone());
    let mut recovery = v1::recovery_service_client::RecoveryServiceClient::new(channel.clone());
    let mut invites = v1::invite_service_client::InviteServiceClient::new(channel);
    for refused in [
        members
            .remove_member(v1::RemoveMemberRequest::default())
            .await
            .unwrap_err(),
        recovery
            .show_recovery(v1::ShowRecoveryRequest {})
            .await
            .unwrap_err(),
        invites
            .revoke_invite(v1::RevokeInviteRequest::default())
            .await
            .unwrap_err(),
    ] {
        assert_eq!(refused.code(), Code::PermissionDenied);
    }
}

#[tokio::test]
async fn refusals_carry_a_code_and_a_reason() {
    let running = start(|_, _| Reach::Everything);
    let mut client = client(&running).await;
    let check = |status: tonic::Status, code: Code, reason: &str| {
        let info = status.get_details_error_info().unwrap();
        assert_eq!((status.code(), info.reason.as_str()), (code, reason));
    };
    let request = v1::JoinRequest {
        ticket: "p2ps1aaaa".into(),
        ..Default::default()
    };
    check(
        client.join(request).await.unwrap_err(),
        Code::InvalidArgument,
        "BAD_TICKET",
    );
    check(
        client.join(v1::JoinRequest::default()).await.unwrap_err(),
        Code::InvalidArgument,
        "BAD_TICKET",
    );
    check(
        client.restore(v1::RestoreRequest::default()).await.unwrap_err(),
        Code::InvalidArgument,
        "INVALID_ARGUMENT",
    );
    let request = v1::RescanRequest {
        path: b"../x".to_vec(),
    };
    check(
        client.rescan(request).await.unwrap_err(),
        Code::InvalidArgument,
        "BAD_PATH",
    );
    let request = v1::ConnectPeerRequest { address: "x".into() };
    check(
        client.connect_peer(request).await.unwrap_err(),
        Code::InvalidArgument,
        "BAD_ADDRESS",
    );
    let request = v1::ConnectPeerRequest {
        address: "/ip4/127.0.0.1/tcp/1".into(),
    };
    check(
        client.connect_peer(request).await.unwrap_err(),
        Code::Unavailable,
        "STOPPING",
    );
}

#[tokio::test]
async fn a_failed_folder_is_not_serving_and_refuses_calls_with_the_reason() {
    let running = start(|_, _| Reach::Everything);
    let mut health = tonic_health::pb::health_client::HealthClient::new(channel(&running.path).await);
    let mut watch = health
        .watch(tonic_health::pb::HealthCheckRequest::default())
        .await
        .unwrap()
        .into_inner();
    assert_eq!(watch.message().await.unwrap().unwrap().status, 1);
    running
        .status
        .send_modify(|status| Arc::make_mut(status).failure = Some("The store failed".into()));
    assert_eq!(watch.message().await.unwrap().unwrap().status, 2);
    let request = v1::ConnectPeerRequest {
        address: "/ip4/127.0.0.1/tcp/1".into(),
    };
    let mut client = client(&running).await;
    let history = v1::GetHistoryRequest {
        path: b"a".to_vec(),
        ..Default::default()
    };
    for refused in [
        client.connect_peer(request).await.unwrap_err(),
        client.get_history(history).await.unwrap_err(),
    ] {
        assert_eq!(
            (refused.code(), refused.message()),
            (Code::FailedPrecondition, "The store failed")
        );
    }
    running
        .status
        .send_modify(|status| Arc::make_mut(status).failure = None);
    assert_eq!(watch.message().await.unwrap().unwrap().status, 1);
}

#[tokio::test]
async fn a_foreign_caller_is_refused_by_every_service() {
    let running = start(|_, _| Reach::Nothing);
    let refused = client(&running)
        .await
        .get_status(v1::GetStatusRequest {})
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    let info = refused.get_details_error_info().unwrap();
    assert_eq!(info.reason, "CALLER_NOT_PERMITTED");
    let mut health = tonic_health::pb::health_client::HealthClient::new(channel(&running.path).await);
    let request = tonic_health::pb::HealthCheckRequest::default();
    assert_eq!(
        health.check(request).await.unwrap_err().code(),
        Code::PermissionDenied
    );
    refuses_group_changes(channel(&running.path).await).await;
}

#[tokio::test]
async fn a_caller_that_may_only_look_is_answered_and_changes_nothing() {
    let running = start(|_, _| Reach::Reads);
    let mut client = client(&running).await;
    client.get_status(v1::GetStatusRequest {}).await.unwrap();
    let mut health = tonic_health::pb::health_client::HealthClient::new(channel(&running.path).await);
    let request = tonic_health::pb::HealthCheckRequest::default();
    health.check(request).await.unwrap();
    let refused = client.pause(v1::PauseRequest {}).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    assert!(
        refused
            .message()
            .starts_with("Permission denied: Pause needs write access"),
        "{refused}"
    );
    let info = refused.get_details_error_info().unwrap();
    assert_eq!(info.reason, "CALLER_READS_ONLY");
    refuses_group_changes(channel(&running.path).await).await;
}

#[tokio::test]
async fn a_caller_that_may_only_read_gets_no_link_to_the_web_ui() {
    let running = start(|_, _| Reach::Reads);
    let mut client = v1::page_service_client::PageServiceClient::new(channel(&running.path).await);
    let refused = client.open_page(v1::OpenPageRequest {}).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn a_client_of_the_socket_cannot_pass_for_a_web_session() {
    let running = start(|_, _| Reach::Reads);
    let mut request = tonic::Request::new(v1::PauseRequest {});
    request.extensions_mut().insert(Caller::of_session(0));
    let refused = client(&running).await.pause(request).await.unwrap_err();
    assert_eq!(
        refused.get_details_error_info().unwrap().reason,
        "CALLER_READS_ONLY"
    );
}
