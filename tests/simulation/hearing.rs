//! A device learns of its removal or readmission from a few events that peers send, without the full ledger.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, FolderState};
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(number: u64) -> Option<File> {
    Some(File {
        ino: number,
        content: number,
    })
}

/// Founder, another, and an editor, who cannot reach each other.
fn apart(second: Role) -> TestGroup {
    let mut peers = TestGroup::three(
        if second == Role::Owner {
            Role::Admin
        } else {
            second
        },
        Role::Editor,
    );
    if second == Role::Owner {
        peers.change_role(0, 1, Role::Owner, false).expect("an owner");
    }
    peers.pass(10_000);
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        peers.disconnect(one, other);
    }
    peers
}

#[test]
fn who_was_lowered_and_removed_at_once_hears_that_he_is_out() {
    for removed_first in [true, false] {
        let mut peers = apart(Role::Admin);
        for removes in [removed_first, !removed_first] {
            if removes {
                peers.remove(1, 2, None).expect("removed");
            } else {
                peers.change_role(0, 2, Role::Viewer, false).expect("lowered");
            }
            peers.pass(3_000);
        }
        peers.connect(0, 1);
        peers.pass(10_000);
        let device = peers.devices[2].id();
        for index in [0, 1] {
            let peers = peers.devices[index].engine.status().peers;
            let found = peers.into_iter().find(|peer| peer.device == device);
            assert_eq!(found.and_then(|peer| peer.role), None, "on {index}");
        }
        peers.connect(0, 2);
        peers.pass(10_000);
        assert!(
            peers.state(2) == FolderState::Removed,
            "removed first: {removed_first}"
        );
    }
}

#[test]
fn who_was_removed_by_an_owner_whose_removal_was_void_is_a_member_again() {
    for restarts in [false, true] {
        let mut peers = apart(Role::Owner);
        peers.remove(1, 2, None).expect("removed");
        peers.connect(1, 2);
        peers.pass(10_000);
        assert!(peers.state(2) == FolderState::Removed);
        peers.disconnect(1, 2);
        if restarts {
            peers.restart(2);
            assert!(peers.state(2) == FolderState::Removed);
        }
        // The founder had not heard of it, so that it counts no more.
        peers.remove(0, 1, None).expect("removed");
        peers.report(0, &[(path("a"), file(1))]);
        peers.pass(5_000);
        peers.connect(0, 2);
        peers.pass(60_000);
        assert_eq!(peers.role(2), Some(Role::Editor), "restarts: {restarts}");
        assert!(
            peers.state(2) == FolderState::InSync,
            "restarts: {restarts}: {:?}",
            peers.devices[2].engine.status()
        );
        peers.report(2, &[(path("b"), file(2))]);
        peers.pass(10_000);
        for (index, at) in [(0, "b"), (2, "a")] {
            let installed = &peers.devices[index].store.durable().installed;
            assert!(installed.contains_key(&path(at)), "{at} on {index}");
        }
        peers.connect(0, 1);
        peers.pass(10_000);
        assert!(peers.state(1) == FolderState::Removed);
    }
}

#[test]
fn who_took_his_remover_for_removed_hears_that_he_is_out() {
    let mut peers = TestGroup::new(4, false);
    for (index, role) in [(1, Role::Admin), (2, Role::Admin), (3, Role::Editor)] {
        let ticket = peers.invite(0, role);
        peers.connect(0, index);
        peers.command(index, Command::Join { ticket });
        peers.pass(10_000);
    }
    for index in [1, 2] {
        peers.change_role(0, index, Role::Owner, false).expect("an owner");
        peers.pass(10_000);
    }
    for index in 1..4 {
        peers.disconnect(0, index);
    }
    // 2, the junior, removes 3; 1 removes 2, which 3 hears of; the founder, who had heard of neither, removes 1.
    peers.remove(2, 3, None).expect("removed");
    peers.remove(1, 2, None).expect("removed");
    peers.connect(1, 3);
    peers.pass(10_000);
    peers.disconnect(1, 3);
    assert_eq!(peers.role(3), Some(Role::Editor));
    peers.remove(0, 1, None).expect("removed");
    peers.connect(0, 2);
    peers.pass(10_000);
    peers.connect(0, 3);
    peers.pass(10_000);
    assert!(peers.state(3) == FolderState::Removed, "{:?}", peers.role(3));
    assert!(peers.state(2) == FolderState::InSync);
}

#[test]
fn an_old_copy_of_a_removed_devices_store_hears_that_it_is_out() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.report(2, &[(path("a"), file(1))]);
    peers.pass(10_000);
    let old = peers.devices[2].store.durable().clone();
    peers.report(2, &[(path("a"), file(2))]);
    peers.pass(10_000);
    let log = peers.devices[2].engine.own_log_size();
    peers.remove(0, 2, None).expect("removed");
    peers.pass(60_000);
    assert!(peers.state(2) == FolderState::Removed);
    peers.devices[2].store.put_back(old);
    peers.devices[2].next_scan = vec![(path("a"), file(2)), (path("b"), file(3))];
    peers.restart_expecting(2, log);
    peers.connect(1, 2);
    peers.pass(10_000);
    assert!(peers.state(2) == FolderState::Removed);
    // Admitted again it takes its own event back, too.
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 2);
    peers.command(2, Command::Join { ticket });
    peers.pass(120_000);
    let status = peers.devices[2].engine.status();
    assert!(status.state == FolderState::InSync, "{status:?}");
    assert_eq!(status.own_events_missing, 0);
    for (index, device) in peers.devices[..3].iter().enumerate() {
        let installed = &device.store.durable().installed;
        assert!(installed.contains_key(&path("b")), "on {index}");
    }
}
