//! Leaving a group: the state that is deleted or kept. Peers cannot pull the device back in.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, CommandError, FolderState, Input, OwnLogSize, Reply};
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

/// A pair with a file, which the second device leaves; its folder still holds the file.
fn left() -> TestGroup {
    let mut peers = TestGroup::pair();
    peers.report(0, &[(path("a"), file(1))]);
    peers.pass(10_000);
    let group = peers.devices[0].group();
    peers.devices[1].next_scan = vec![(path("a"), file(1))];
    peers.command(1, Command::Leave);
    let reply = peers.devices[1].replies.pop();
    assert!(matches!(reply, Some(Ok(Reply::Left { .. }))), "{reply:?}");
    peers.pass(10_000);
    assert_ne!(peers.devices[1].group(), group);
    assert_eq!(peers.devices[0].group(), group);
    peers
}

#[test]
fn who_leaves_keeps_the_files_in_a_group_of_his_own() {
    let peers = left();
    let status = peers.devices[1].engine.status();
    assert_eq!(
        (status.role, status.state),
        (Some(Role::Owner), FolderState::InSync)
    );
    let members = status.peers.iter().filter(|peer| peer.role.is_some());
    assert_eq!(members.count(), 1);
    assert_eq!(peers.devices[1].store.durable().installed.len(), 1);
    // Genesis and the file.
    assert_eq!(status.events, 2);
    let removed = peers.devices[1]
        .installs
        .iter()
        .any(|job| job.path == path("a") && job.expect.is_some());
    assert!(!removed, "The file was touched");
}

#[test]
fn what_happens_afterwards_stays_on_either_side() {
    let mut peers = left();
    peers.report(0, &[(path("theirs"), file(2))]);
    peers.report(1, &[(path("mine"), file(3))]);
    peers.pass(300_000);
    let has = |index: usize, name| {
        peers.devices[index]
            .store
            .durable()
            .installed
            .contains_key(&path(name))
    };
    assert!(has(0, "theirs") && has(1, "mine") && !has(0, "mine") && !has(1, "theirs"));
}

#[test]
fn the_others_do_not_ask_again_and_again() {
    let mut peers = left();
    let asked = std::rc::Rc::new(std::cell::Cell::new(0));
    let count = asked.clone();
    peers.loses_question = Box::new(move |_, _, _| {
        count.set(count.get() + 1);
        false
    });
    peers.pass(600_000);
    assert!(asked.get() < 50, "{} questions in ten minutes", asked.get());
}

#[test]
fn who_left_may_join_again_with_a_ticket() {
    let mut peers = left();
    let ticket = peers.invite(0, Role::Editor);
    peers.devices[1].next_scan = vec![(path("a"), file(1))];
    peers.command(1, Command::Join { ticket });
    peers.pass(20_000);
    assert_eq!(peers.devices[0].group(), peers.devices[1].group());
    peers.report(1, &[(path("mine"), file(3))]);
    peers.pass(10_000);
    let rows = &peers.devices[0].store.durable().installed;
    assert!(rows.contains_key(&path("mine")) && rows.len() == 2, "{rows:?}");
}

#[test]
fn a_device_that_joins_again_brings_back_no_resolved_conflict() {
    let mut peers = left();
    peers.report(0, &[(path("a"), file(2))]);
    peers.pass(10_000);
    let (resolved, edited) = (
        path("a (conflict ben, 1 Jan 10.00)"),
        path("a (conflict ben, 2 Jan 10.00)"),
    );
    let ticket = peers.invite(0, Role::Editor);
    peers.devices[1].next_scan = vec![(resolved, file(1)), (edited.clone(), file(3))];
    peers.command(1, Command::Join { ticket });
    peers.pass(20_000);
    assert_eq!(peers.discard_leftovers(1), 1);
    for device in &peers.devices {
        let paths: Vec<_> = device.store.durable().installed.keys().collect();
        assert_eq!(paths, [&path("a"), &edited]);
    }
}

#[test]
fn a_joiners_new_files_follow_a_move_only_from_an_old_copy_of_the_directory() {
    let cases = [(file(2), "e/new"), (file(4), "d/new")];
    for (is_reused, (old, new_path)) in cases.into_iter().flat_map(|case| [(false, case), (true, case)]) {
        let mut peers = left();
        peers.report_dirs_as(0, &[path("d")], 7_000);
        peers.witness(0, &[(path("d/old"), file(2))]);
        peers.pass(10_000);
        peers.report_dirs_as(0, &[path("e")], 7_000);
        peers.witness(
            0,
            &[(path("e/old"), file(2)), (path("d"), None), (path("d/old"), None)],
        );
        peers.pass(10_000);
        if is_reused {
            peers.report_dirs_as(0, &[path("d")], 7_001);
            peers.pass(10_000);
        }
        let ticket = peers.invite(0, Role::Editor);
        peers.devices[1].next_scan = vec![(path("d/new"), file(3)), (path("d/old"), old)];
        peers.command(1, Command::Join { ticket });
        peers.pass(60_000);
        let rows = peers.devices[0].store.durable().installed.keys();
        let found: Vec<_> = rows.filter(|path| path.file_name() == b"new").collect();
        assert_eq!(found, [&path(new_path)], "reused: {is_reused}");
    }
}

#[test]
fn who_leaves_misses_no_events_of_the_old_group() {
    let mut peers = TestGroup::pair();
    let made = peers.devices[1].engine.own_log_size();
    let events = made.events + 3;
    peers.restart_expecting(1, OwnLogSize { events, ..made });
    assert_eq!(peers.devices[1].engine.status().own_events_missing, 3);
    peers.command(1, Command::Leave);
    assert_eq!(peers.devices[1].engine.status().own_events_missing, 0);
    peers.report(1, &[(path("mine"), file(1))]);
    peers.pass(1_000);
    assert!(
        peers.devices[1]
            .store
            .durable()
            .installed
            .contains_key(&path("mine"))
    );
}

#[test]
fn there_must_be_somebody_to_leave() {
    let mut peers = TestGroup::new(1, false);
    peers.command(0, Command::Leave);
    let alone = CommandError::Invalid("Nothing to leave: this device is the only member of its group");
    assert_eq!(peers.devices[0].replies, [Err(alone)]);
}

#[test]
fn a_local_network_that_is_trusted_does_not_draw_it_back() {
    let mut peers = TestGroup::new(2, true);
    let hear = |peers: &mut TestGroup, index: usize| {
        let other = &peers.devices[1 - index];
        let (device, group) = (other.id(), other.announced.flatten());
        peers.tell(index, Input::LanPeer { device, group });
    };
    hear(&mut peers, 0);
    hear(&mut peers, 1);
    peers.connect(0, 1);
    peers.pass(4_000);
    hear(&mut peers, 1);
    peers.pass(10_000);
    let group = peers.devices[0].group();
    assert!(group.is_some() && group == peers.devices[1].group());
    peers.command(1, Command::Leave);
    for restarted in [false, true] {
        if restarted {
            peers.restart(1);
            peers.connect(0, 1);
        }
        hear(&mut peers, 1);
        peers.pass(300_000);
        assert_ne!(peers.devices[1].group(), group);
    }
}
