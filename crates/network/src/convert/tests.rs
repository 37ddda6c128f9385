use std::sync::Arc;

use p2p_sync_core::engine::{
    FileAt, GossipMessage, Head, Lacks, MAX_PRESENT_BYTES, Redeem, RefuseReason, Request, Response,
};
use p2p_sync_core::ids::{ContentHash, DeviceId, EventId, GroupId, ShortId};
use p2p_sync_core::ledger::{MAX_BODY, SignedEvent};
use p2p_sync_core::merkle;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::peer::v1 as wire;

use super::events::{events_from_wire, events_to_wire};
use super::ledger::{devices_from_wire, head_to_wire, heads_from_wire};
use super::refusal::refused_from_wire;
use super::*;

#[test]
fn every_ledger_message_is_read_back() {
    let requests = [
        Request::Heads { digest: [1; 32] },
        Request::Lacking {
            digest: [1; 32],
            lacks: Lacks {
                paths: 3,
                bytes: 1 << 40,
                here: 7,
            },
        },
        Request::Pull {
            have: vec![head(1), head(2)],
            max_bytes: 77,
        },
        Request::Push {
            events: vec![event(3)],
        },
        Request::InSync {
            digest: [2; 32],
            leaves_out: true,
        },
        Request::Holds {
            digest: [1; 32],
            files: vec![FileAt {
                path: RelPath::parse("a/b").unwrap(),
                content: ContentHash::new([4; 32]),
            }],
        },
    ];
    for request in requests {
        assert!(!request.is_join());
        let message = ledger_request_to_wire(request.clone()).unwrap();
        assert_eq!(ledger_request_from_wire(message), Ok(request.clone()));
        assert!(join_request_to_wire(request).is_err());
    }
    let heads = vec![head(1), head(5)];
    let events = vec![event(1), event(2)];
    let responses = [
        Response::Same,
        Response::Heads(heads),
        Response::Events {
            events,
            more: true,
            forked: vec![short(1), short(2)],
        },
        Response::Ack,
        Response::Holds(vec![true, false]),
        Response::Refused(RefuseReason::NotMember),
    ];
    for response in responses {
        let message = ledger_response_to_wire(response.clone()).unwrap();
        assert_eq!(ledger_response_from_wire(message), Ok(response));
    }
}

#[test]
fn every_join_message_is_read_back() {
    let redeem = Redeem {
        group: GroupId::new([1; 32]),
        invite: [2; 32],
        name: "laptop".to_owned(),
        nonce_sig: [3; 64],
        grant_sig: [4; 64],
    };
    let requests = [
        Request::JoinHello,
        Request::JoinRedeem(Box::new(redeem)),
        Request::JoinTrustLan {
            name: "desk".to_owned(),
        },
        Request::Present {
            events: vec![event(9)],
        },
    ];
    for request in requests {
        assert!(request.is_join());
        let message = join_request_to_wire(request.clone()).unwrap();
        assert_eq!(join_request_from_wire(message), Ok(request.clone()));
        assert!(ledger_request_to_wire(request).is_err());
    }
    let mut responses = vec![
        Response::Challenge { nonce: [5; 32] },
        Response::Accepted {
            events: vec![event(1)],
        },
        Response::Removed {
            events: vec![event(2)],
        },
        Response::Ack,
    ];
    responses.extend(REASONS.map(Response::Refused));
    for response in responses {
        let message = join_response_to_wire(response.clone()).unwrap();
        assert_eq!(join_response_from_wire(message), Ok(response));
    }
}

#[test]
fn gossip_is_read_back_and_its_id_is_checked() {
    let gossip = announced(b"header");
    let message = gossip_to_wire(gossip.clone());
    assert_eq!(gossip_from_wire(message), Ok(gossip));
    let GossipMessage::EventAnnounced {
        author,
        seq,
        id,
        signature,
        ..
    } = announced(b"one");
    let forged = GossipMessage::EventAnnounced {
        author,
        seq,
        id,
        header: Arc::from(&b"other"[..]),
        signature,
    };
    let read = gossip_from_wire(gossip_to_wire(forged));
    assert_eq!(read, Err(ConvertError::WrongEventId));
}

#[test]
fn malformed_messages_are_refused() {
    let empty = wire::LedgerRequest { kind: None };
    assert!(matches!(
        ledger_request_from_wire(empty),
        Err(ConvertError::UnknownKind { .. })
    ));
    let mut unsorted = wire::PullRequest {
        have: vec![head_to_wire(head(2)), head_to_wire(head(1))],
        max_bytes: 1,
    };
    assert_eq!(
        pull(unsorted.clone()),
        Err(ConvertError::Unsorted { field: "have" })
    );
    unsorted.have = vec![head_to_wire(head(1)); 2];
    assert!(pull(unsorted.clone()).is_err(), "a log named twice");
    unsorted.have = vec![wire::Head {
        device: vec![0; 7],
        ..head_to_wire(head(1))
    }];
    assert!(matches!(pull(unsorted), Err(ConvertError::Id(_))));
    let reason = wire::Refused { reason: 99 };
    assert!(refused_from_wire(reason).is_err());
}

#[test]
fn lists_of_logs_and_events_over_their_bounds_are_refused() {
    let logs = |count: usize| (0..count as u64).map(|n| ShortId::new(n.to_be_bytes()));
    let heads = |count| logs(count).map(|device| head_to_wire(Head { device, ..head(0) }));
    assert!(heads_from_wire("heads", heads(MAX_LOGS).collect()).is_ok());
    assert!(heads_from_wire("heads", heads(MAX_LOGS + 1).collect()).is_err());
    let forked = |count| {
        logs(count)
            .map(|device| device.as_bytes().to_vec())
            .collect::<Vec<_>>()
    };
    assert!(devices_from_wire("forked", &forked(MAX_LOGS)).is_ok());
    assert!(devices_from_wire("forked", &forked(MAX_LOGS + 1)).is_err());
    let events = vec![event(1); MAX_EVENTS + 1];
    assert!(events_from_wire(events_to_wire(&events), usize::MAX).is_err());
    assert!(events_from_wire(events_to_wire(&events[1..]), usize::MAX).is_ok());
}

#[test]
fn messages_over_their_bounds_are_refused() {
    let mut large = event(1);
    large.body = Arc::from(vec![0; MAX_BODY + 1]);
    let wired = events_to_wire(&[large]);
    assert!(matches!(
        events_from_wire(wired, usize::MAX),
        Err(ConvertError::TooLarge { field: "body", .. })
    ));
    let mut body = event(1);
    body.body = Arc::from(vec![0; MAX_PRESENT_BYTES]);
    let present = Request::Present { events: vec![body] };
    let message = join_request_to_wire(present).unwrap();
    assert!(matches!(
        join_request_from_wire(message),
        Err(ConvertError::TooLarge { .. })
    ));
    assert!(bounded_name("x".repeat(MAX_NAME_BYTES + 1)).is_err());
}

const REASONS: [RefuseReason; 8] = [
    RefuseReason::NotMember,
    RefuseReason::OtherGroup,
    RefuseReason::BadInvite,
    RefuseReason::Expired,
    RefuseReason::UsedUp,
    RefuseReason::MayNotAdmit,
    RefuseReason::Busy,
    RefuseReason::NotAsked,
];

fn pull(pull: wire::PullRequest) -> Result<Request, ConvertError> {
    ledger_request_from_wire(wire::LedgerRequest {
        kind: Some(wire::ledger_request::Kind::Pull(pull)),
    })
}

fn short(byte: u8) -> ShortId {
    ShortId::new([byte; 8])
}

fn head(byte: u8) -> Head {
    Head {
        device: short(byte),
        size: 12,
        id16: [byte; 16],
    }
}

fn event(byte: u8) -> SignedEvent {
    SignedEvent {
        header: Arc::from([byte; 120].as_slice()),
        signature: [byte; 64],
        body: Arc::from([byte; 30].as_slice()),
    }
}

fn announced(header: &[u8]) -> GossipMessage {
    GossipMessage::EventAnnounced {
        author: DeviceId::new([1; 32]),
        seq: 4,
        id: EventId::new(merkle::leaf_hash(header)),
        header: Arc::from(header),
        signature: [6; 64],
    }
}
