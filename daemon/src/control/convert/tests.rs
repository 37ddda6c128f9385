use std::time::SystemTime;

use libp2p::identity::ed25519;
use p2p_sync_core::access::{Role, Scopes};
use p2p_sync_core::engine::{FolderState, Notification, PeerStatus};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_folder::in_use::Purpose;
use p2p_sync_proto::v1;

use super::status::{folder, warnings};
use super::*;
use crate::sync::api::InviteTerms;
use crate::sync::api::{JournalSummary, StatusSnapshot, Warning};

fn snapshot() -> StatusSnapshot {
    let mut snapshot = StatusSnapshot::starting("atlas".into(), "/srv/sync".into(), SystemTime::UNIX_EPOCH);
    let id = |seed| {
        let key = ed25519::SecretKey::try_from_bytes([seed; 32]).unwrap();
        DeviceId::new(ed25519::Keypair::from(key).public().to_bytes())
    };
    let status = |seed, role, connected| PeerStatus {
        device: id(seed),
        name: format!("d{seed}"),
        person: None,
        role,
        connected,
        address: connected.then(|| "/ip4/127.0.0.1/tcp/1".to_owned()),
        near: false,
        in_sync: connected,
        leaves_out: false,
    };
    snapshot.engine.device = Some(id(1));
    snapshot.engine.role = Some(Role::Owner);
    snapshot.engine.group = Some(GroupId::new([5; 32]));
    snapshot.engine.peers = vec![
        status(2, Some(Role::Editor), true),
        status(1, Some(Role::Owner), false),
        status(3, Some(Role::Viewer), false),
        status(4, None, true),
    ];
    snapshot
}

#[test]
fn this_device_comes_first_and_is_not_counted_among_the_others() {
    let snapshot = snapshot();
    let peers = peers(&snapshot);
    let states: Vec<_> = peers.iter().map(v1::Peer::state).collect();
    use v1::PeerState::{Connected, Disconnected, Stranger, ThisDevice};
    assert_eq!(states, [ThisDevice, Connected, Disconnected, Stranger]);
    let device = peers[0].device.as_ref().unwrap();
    assert_eq!(device.name, "atlas");
    assert!(device.peer_id.starts_with("12D3Koo"), "{}", device.peer_id);
    assert_eq!(
        status(&snapshot).peers,
        Some(v1::PeerCounts {
            total: 2,
            connected: 1
        })
    );
}

#[test]
fn a_failure_is_shown_in_place_of_the_state() {
    let mut snapshot = snapshot();
    snapshot.engine.state = FolderState::InSync;
    assert_eq!(folder(&snapshot).state(), v1::FolderState::InSync);
    snapshot.failure = Some("the folder is gone".into());
    let folder = folder(&snapshot);
    assert_eq!(
        (folder.state(), folder.failure.as_str()),
        (v1::FolderState::Failed, "the folder is gone")
    );
}

#[test]
fn what_needs_a_look_becomes_a_warning() {
    let mut snapshot = snapshot();
    snapshot.engine.role = Some(Role::Editor);
    assert!(warnings(&snapshot).is_empty());
    snapshot.engine.role = Some(Role::Owner);
    snapshot.engine.conflicts = 2;
    snapshot.engine.join_held = 3;
    snapshot.engine.deletions_held = 4;
    snapshot.engine.stuck_count = 1;
    snapshot.watcher_degraded = Some("limit reached".into());
    snapshot.warnings = vec![Warning {
        actions: Vec::new(),
        code: "MORE",
        message: "more".into(),
    }];
    let codes: Vec<_> = warnings(&snapshot).into_iter().map(|w| w.code).collect();
    assert_eq!(
        codes,
        [
            "JOIN_HELD",
            "DELETIONS_HELD",
            "CONFLICTS",
            "PATH_STUCK",
            "WATCHER_DEGRADED",
            "LONE_OWNER",
            "MORE"
        ]
    );
}

#[test]
fn invite_terms_have_defaults_and_bounds() {
    let now = SystemTime::UNIX_EPOCH;
    let terms = invite_terms(&v1::CreateInviteRequest::default(), now).unwrap();
    assert_eq!(
        terms,
        InviteTerms {
            role: Role::Editor,
            expires: None,
            max_uses: 1,
            scopes: Scopes::whole(),
            person: None,
        }
    );
    let bad = [
        v1::CreateInviteRequest {
            role: v1::Role::Owner.into(),
            ..Default::default()
        },
        v1::CreateInviteRequest {
            role: 77,
            ..Default::default()
        },
        v1::CreateInviteRequest {
            person: "a\nb".into(),
            ..Default::default()
        },
        v1::CreateInviteRequest {
            max_uses: 1_001,
            ..Default::default()
        },
        v1::CreateInviteRequest {
            valid_for: Some(prost_types::Duration {
                seconds: -1,
                nanos: 0,
            }),
            ..Default::default()
        },
        v1::CreateInviteRequest {
            valid_for: Some(prost_types::Duration { seconds: 0, nanos: 0 }),
            ..Default::default()
        },
    ];
    for request in bad {
        assert_eq!(
            invite_terms(&request, now).unwrap_err().code(),
            tonic::Code::InvalidArgument
        );
    }
}

#[test]
fn paths_and_addresses_are_parsed_at_the_edge() {
    assert_eq!(rel_path(Vec::new()).unwrap(), None);
    assert_eq!(rel_path(b"a\xff".to_vec()).unwrap().unwrap().as_bytes(), b"a\xff");
    for bad in [&b"/a"[..], b"a/../b", b".p2p-sync/journal"] {
        assert!(rel_path(bad.to_vec()).is_err());
    }
    assert_eq!(address("/ip4/127.0.0.1/tcp/1").unwrap(), "/ip4/127.0.0.1/tcp/1");
    assert_eq!(address("127.0.0.1:1").unwrap(), "/ip4/127.0.0.1/tcp/1");
    for bad in ["", "127.0.0.1:x", "/ip4/x/tcp/1", &"/tcp/1".repeat(1_000)] {
        assert!(address(bad).is_err(), "{bad}");
    }
}

#[test]
fn a_notification_carries_the_devices_name() {
    let snapshot = snapshot();
    let id = snapshot.engine.peers[0].device;
    let v1::watch_response::Change::PeerConnected(event) =
        change(Notification::PeerConnected { device: id }, &snapshot)
    else {
        panic!("another change");
    };
    assert_eq!(event.device.unwrap().name, "d2");
}

#[test]
fn a_long_journal_is_cut() {
    let in_use = (0..1_500).map(|i| format!("f{i:04}").into()).rev().collect();
    let both = [Purpose::Hash, Purpose::Lock].into();
    let message = journal(&JournalSummary {
        in_use,
        uses: [("f0001".into(), both)].into(),
        ..JournalSummary::default()
    });
    let uses = [v1::PathUse::Hashed, v1::PathUse::Locked].map(i32::from);
    assert_eq!(message.in_use_for.len(), 1_000);
    assert_eq!(message.in_use_for[1].uses, uses);
    assert_eq!(message.in_use_paths.len(), 1_000);
    assert_eq!(message.in_use_paths[0], b"f0000");
}
