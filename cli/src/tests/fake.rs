//! A daemon that always gives the same answers.

use std::pin::Pin;

use p2p_sync_proto::v1::control_service_server::ControlService;
use p2p_sync_proto::{reason, v1};
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Code, Request, Response, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

pub(crate) fn sample_status() -> v1::Status {
    v1::Status {
        version: "0.4.0".into(),
        device: Some(v1::Device {
            id: "0a0a0a0a0a0a".into(),
            name: "atlas".into(),
            peer_id: "12D3Koo".into(),
            person: "Anna".into(),
        }),
        group_id: "0707070707".into(),
        role: v1::Role::Owner.into(),
        started_at: Some(prost_types::Timestamp {
            seconds: 1_000_000,
            nanos: 0,
        }),
        folder: Some(v1::FolderStatus {
            path: b"/srv/sync".to_vec(),
            state: v1::FolderState::Syncing.into(),
            files_total: 12_480,
            files_needed: 2,
            bytes_needed: 1_572_864,
            conflicts: 1,
            deletions_held: 0,
            mass_changes: Vec::new(),
            ..Default::default()
        }),
        peers: Some(v1::PeerCounts {
            total: 2,
            connected: 1,
        }),
        warnings: vec![v1::Warning {
            explanation: None,
            code: "CONFLICTS".into(),
            message: "1 conflict".into(),
        }],
        listen_addresses: vec!["/ip4/192.0.2.7/tcp/22010/p2p/12D3Koo".into()],
        events: 40,
        bytes_in: 5,
        bytes_out: 6,
        limits: None,
        merges: Vec::new(),
    }
}

pub(crate) fn sample_peers() -> Vec<v1::Peer> {
    let device = |id: &str, name: &str| {
        Some(v1::Device {
            id: id.repeat(6),
            name: name.into(),
            ..Default::default()
        })
    };
    let peer = |device, role: v1::Role, state: v1::PeerState, address: &str, in_sync| v1::Peer {
        device,
        role: role.into(),
        state: state.into(),
        address: address.into(),
        in_sync,
        near: false,
        health: None,
    };
    vec![
        peer(
            device("0a", "atlas").map(|device| v1::Device {
                person: "Anna".into(),
                ..device
            }),
            v1::Role::Owner,
            v1::PeerState::ThisDevice,
            "",
            true,
        ),
        peer(
            device("0b", "lap\x1b[0mtop"),
            v1::Role::Editor,
            v1::PeerState::Connected,
            "/ip4/192.0.2.8/tcp/1",
            false,
        ),
        peer(
            device("0c", ""),
            v1::Role::Unspecified,
            v1::PeerState::Stranger,
            "",
            false,
        ),
    ]
}

pub(crate) fn sample_version() -> v1::PathVersion {
    v1::PathVersion {
        id: "0a0a0a0a-1-0".into(),
        author: sample_status().device,
        time: Some(prost_types::Timestamp { seconds: 5, nanos: 0 }),
        kind: v1::VersionKind::File.into(),
        size: 5,
        content: vec![0xab; 32],
        mode: 0o640,
        mtime_ns: 1_500_000_000_123_456_789,
        at_hand: v1::AtHand::Versions.into(),
        ..Default::default()
    }
}

pub(crate) fn sample_lan_device() -> v1::LanDevice {
    v1::LanDevice {
        device: Some(v1::Device {
            id: "0b0b0b0b0b0b".into(),
            name: "anna\x1b".into(),
            ..Default::default()
        }),
        group_id: "0707070707".into(),
        group_name: "photos".into(),
    }
}

/// A daemon that always says the same.
pub(super) struct Fake;

pub(super) fn refusal(code: Code, reason: &str) -> Status {
    let details = ErrorDetails::with_error_info(reason, reason::DOMAIN, std::collections::HashMap::new());
    Status::with_error_details(code, "The fake refuses", details)
}

#[tonic::async_trait]
impl ControlService for Fake {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<v1::WatchResponse, Status>> + Send>>;
    type ReadVersionStream = Pin<Box<dyn Stream<Item = Result<v1::ReadVersionResponse, Status>> + Send>>;
    type JoinByNameStream = Pin<Box<dyn Stream<Item = Result<v1::JoinByNameResponse, Status>> + Send>>;
    type RestoreStream = Pin<Box<dyn Stream<Item = Result<v1::RestoreResponse, Status>> + Send>>;

    async fn get_history(
        &self,
        request: Request<v1::GetHistoryRequest>,
    ) -> Result<Response<v1::GetHistoryResponse>, Status> {
        if request.into_inner().path == b"unknown" {
            return Err(refusal(Code::NotFound, reason::NO_SUCH_VERSION));
        }
        let versions = vec![sample_version()];
        Ok(Response::new(v1::GetHistoryResponse {
            versions,
            more: false,
        }))
    }

    async fn read_version(
        &self,
        request: Request<v1::ReadVersionRequest>,
    ) -> Result<Response<Self::ReadVersionStream>, Status> {
        use v1::read_version_response::Part;
        let cut_short = request.into_inner().path == b"short";
        let data = if cut_short { &b"by"[..] } else { b"bytes" };
        let parts = [Part::Version(sample_version()), Part::Data(data.to_vec())];
        let parts = parts.map(|part| Ok(v1::ReadVersionResponse { part: Some(part) }));
        Ok(Response::new(Box::pin(tokio_stream::iter(parts))))
    }

    async fn restore(
        &self,
        request: Request<v1::RestoreRequest>,
    ) -> Result<Response<Self::RestoreStream>, Status> {
        use v1::restore_request::Pick;
        let request = request.into_inner();
        if request.path == b"secret" {
            return Err(refusal(Code::PermissionDenied, reason::ROLE_TOO_LOW));
        }
        let problem = v1::RestoreProblem {
            path: b"docs/b".to_vec(),
            not_at_hand: true,
            reason: "nobody has it".into(),
        };
        let step = match request.pick {
            Some(Pick::Before(_)) => v1::RestoreResponse {
                restored: 1_200,
                unchanged: 3,
                failed: 1,
                problems: vec![problem],
                done: true,
                ..Default::default()
            },
            _ => v1::RestoreResponse {
                restored: 1,
                version: Some(sample_version()),
                done: true,
                ..Default::default()
            },
        };
        Ok(Response::new(Box::pin(tokio_stream::iter([Ok(step)]))))
    }

    async fn get_status(
        &self,
        _: Request<v1::GetStatusRequest>,
    ) -> Result<Response<v1::GetStatusResponse>, Status> {
        Ok(Response::new(v1::GetStatusResponse {
            status: Some(sample_status()),
        }))
    }

    async fn list_peers(
        &self,
        _: Request<v1::ListPeersRequest>,
    ) -> Result<Response<v1::ListPeersResponse>, Status> {
        Ok(Response::new(v1::ListPeersResponse {
            peers: sample_peers(),
            relays: Vec::new(),
        }))
    }

    /// The sample, which is connected but not in sync; nothing comes after it.
    async fn watch(&self, _: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let change = Some(v1::watch_response::Change::Status(sample_status()));
        let first = v1::WatchResponse {
            seq: 1,
            time: None,
            change,
        };
        Ok(Response::new(Box::pin(
            tokio_stream::once(Ok(first)).chain(tokio_stream::pending()),
        )))
    }

    async fn rescan(
        &self,
        request: Request<v1::RescanRequest>,
    ) -> Result<Response<v1::RescanResponse>, Status> {
        match request.into_inner().path.as_slice() {
            b"long" => Err(Status::not_found("\u{e9}".repeat(8_000))),
            b"" | b"docs" | b"a\xff" => Ok(Response::new(v1::RescanResponse {})),
            _ => Err(refusal(Code::InvalidArgument, reason::BAD_PATH)),
        }
    }

    async fn connect_peer(
        &self,
        _: Request<v1::ConnectPeerRequest>,
    ) -> Result<Response<v1::ConnectPeerResponse>, Status> {
        std::future::pending().await
    }

    async fn create_invite(
        &self,
        request: Request<v1::CreateInviteRequest>,
    ) -> Result<Response<v1::CreateInviteResponse>, Status> {
        let request = request.into_inner();
        if request.role() == v1::Role::Admin {
            return Err(refusal(Code::PermissionDenied, reason::ROLE_TOO_LOW));
        }
        assert_eq!(request.valid_for.map(|d| d.seconds), Some(86_400));
        Ok(Response::new(v1::CreateInviteResponse {
            ticket: "p2ps1abc".into(),
            role: request.role,
            expires_at: None,
            max_uses: request.max_uses,
            addresses: vec!["/ip4/192.0.2.7/tcp/1".into()],
            key: "0505".into(),
            short_ticket: "p2ps1ab".into(),
            ..Default::default()
        }))
    }

    async fn join(&self, request: Request<v1::JoinRequest>) -> Result<Response<v1::JoinResponse>, Status> {
        match request.into_inner().ticket.as_str() {
            "bad" => Err(refusal(Code::InvalidArgument, reason::BAD_TICKET)),
            "away" => Err(refusal(Code::DeadlineExceeded, reason::INVITER_UNREACHABLE)),
            _ => Ok(Response::new(v1::JoinResponse {
                group_id: "0707070707".into(),
                role: v1::Role::Editor.into(),
                addresses: Vec::new(),
                ..Default::default()
            })),
        }
    }

    async fn list_lan(
        &self,
        _: Request<v1::ListLanRequest>,
    ) -> Result<Response<v1::ListLanResponse>, Status> {
        let devices = vec![sample_lan_device()];
        Ok(Response::new(v1::ListLanResponse { devices }))
    }

    /// Shows digits; a request to "anna" is approved, all others wait.
    async fn join_by_name(
        &self,
        request: Request<v1::JoinByNameRequest>,
    ) -> Result<Response<Self::JoinByNameStream>, Status> {
        use v1::join_by_name_response::Step;
        let name = request.into_inner().name;
        if name == "nobody" {
            return Err(refusal(Code::NotFound, reason::NO_SUCH_NAME));
        }
        let code = Step::Code(v1::JoinCode {
            asked: Some(sample_lan_device()),
            device: sample_status().device,
            code: "012345".into(),
        });
        let joined = Step::Joined(v1::JoinedByName {
            group_id: "0707070707".into(),
            role: v1::Role::Editor.into(),
        });
        let steps = [code, joined].map(|step| Ok(v1::JoinByNameResponse { step: Some(step) }));
        let steps = tokio_stream::iter(steps);
        if name == "anna" {
            return Ok(Response::new(Box::pin(steps)));
        }
        Ok(Response::new(Box::pin(
            steps.take(1).chain(tokio_stream::pending()),
        )))
    }

    async fn list_join_requests(
        &self,
        _: Request<v1::ListJoinRequestsRequest>,
    ) -> Result<Response<v1::ListJoinRequestsResponse>, Status> {
        let requests = vec![v1::JoinRequested {
            device: sample_lan_device().device,
            code: "012345".into(),
        }];
        Ok(Response::new(v1::ListJoinRequestsResponse { requests }))
    }

    async fn refuse_join(
        &self,
        _: Request<v1::RefuseJoinRequest>,
    ) -> Result<Response<v1::RefuseJoinResponse>, Status> {
        Ok(Response::new(v1::RefuseJoinResponse {}))
    }

    async fn approve_join(
        &self,
        request: Request<v1::ApproveJoinRequest>,
    ) -> Result<Response<v1::ApproveJoinResponse>, Status> {
        let request = request.into_inner();
        if request.code != "012345" {
            return Err(refusal(Code::PermissionDenied, reason::WRONG_CODE));
        }
        Ok(Response::new(v1::ApproveJoinResponse {
            device: sample_lan_device().device,
            role: request.role,
        }))
    }

    async fn get_journal(
        &self,
        _: Request<v1::GetJournalRequest>,
    ) -> Result<Response<v1::GetJournalResponse>, Status> {
        Err(Status::permission_denied("no"))
    }

    async fn confirm_deletes(
        &self,
        _: Request<v1::ConfirmDeletesRequest>,
    ) -> Result<Response<v1::ConfirmDeletesResponse>, Status> {
        Err(refusal(Code::InvalidArgument, reason::INVALID_ARGUMENT))
    }

    async fn why(&self, _: Request<v1::WhyRequest>) -> Result<Response<v1::WhyResponse>, Status> {
        Ok(Response::new(v1::WhyResponse::default()))
    }

    async fn get_path_state(
        &self,
        _: Request<v1::GetPathStateRequest>,
    ) -> Result<Response<v1::GetPathStateResponse>, Status> {
        Err(Status::unimplemented("syncctl does not call this"))
    }

    async fn get_snapshot(
        &self,
        _: Request<v1::GetSnapshotRequest>,
    ) -> Result<Response<v1::GetSnapshotResponse>, Status> {
        Err(Status::unimplemented("syncctl does not call this"))
    }

    async fn pause(&self, _: Request<v1::PauseRequest>) -> Result<Response<v1::PauseResponse>, Status> {
        Ok(Response::new(v1::PauseResponse {}))
    }

    async fn resume(&self, _: Request<v1::ResumeRequest>) -> Result<Response<v1::ResumeResponse>, Status> {
        Ok(Response::new(v1::ResumeResponse {}))
    }

    async fn leave(&self, _: Request<v1::LeaveRequest>) -> Result<Response<v1::LeaveResponse>, Status> {
        Ok(Response::new(v1::LeaveResponse {
            group_id: "0909090909".into(),
            ..Default::default()
        }))
    }
}
