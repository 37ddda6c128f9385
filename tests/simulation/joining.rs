//! Joining when responses are lost, or come from a device that is not up to date.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, CommandError, FolderState, Input, RefuseReason, Reply, Response};

use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

/// Two devices of a local network that trust each other; the first founds the group.
fn neighbours() -> TestGroup {
    let mut peers = TestGroup::new(2, true);
    hear(&mut peers, 0);
    hear(&mut peers, 1);
    peers.connect(0, 1);
    peers.pass(4_000);
    assert!(peers.devices[0].group().is_some() && peers.devices[1].group().is_none());
    peers
}

/// Lets a device hear what the other one tells the local network; nobody says it twice.
fn hear(peers: &mut TestGroup, index: usize) {
    let other = &peers.devices[1 - index];
    let (device, group) = (other.id(), other.announced.flatten());
    peers.tell(index, Input::LanPeer { device, group });
}

fn assert_together(peers: &TestGroup) {
    let group = peers.devices[0].group();
    assert!(group.is_some());
    for device in &peers.devices {
        assert_eq!(device.group(), group);
        assert!(device.engine.status().role.is_some());
    }
}

#[test]
fn a_device_whose_admission_got_lost_asks_again_and_founds_no_group() {
    let mut peers = neighbours();
    let heals_at = peers.now_ms() + 40_000;
    let clock = peers.clock();
    peers.loses_answer = Box::new(move |asker, response| {
        asker == 1 && matches!(response, Response::Accepted { .. }) && clock.get() < heals_at
    });
    hear(&mut peers, 1);
    peers.pass(39_000);
    assert_eq!(peers.devices[1].group(), None);
    peers.pass(10_000);
    assert_together(&peers);
}

#[test]
fn a_device_that_was_admitted_without_knowing_leaves_the_group_that_it_founded_alone() {
    let mut peers = neighbours();
    peers.loses_answer =
        Box::new(|asker, response| asker == 1 && matches!(response, Response::Accepted { .. }));
    hear(&mut peers, 1);
    peers.disconnect(0, 1);
    peers.pass(60_000);
    assert!(peers.devices[1].group().is_some());
    assert_ne!(peers.devices[0].group(), peers.devices[1].group());
    peers.loses_answer = Box::new(|_, _| false);
    peers.connect(0, 1);
    peers.pass(10_000);
    assert_together(&peers);
}

#[test]
fn a_device_that_knows_of_no_group_is_told_by_who_admitted_it() {
    let mut peers = neighbours();
    peers.loses_answer =
        Box::new(|asker, response| asker == 1 && matches!(response, Response::Accepted { .. }));
    hear(&mut peers, 1);
    peers.restart(1);
    peers.loses_answer = Box::new(|_, _| false);
    peers.connect(0, 1);
    peers.pass(2_500);
    assert_together(&peers);
}

#[test]
fn a_device_that_the_first_neighbour_may_not_admit_asks_the_others() {
    let mut peers = TestGroup::new(3, true);
    let tell = |peers: &mut TestGroup, index: usize, other: usize| {
        let (device, group) = (peers.devices[other].id(), peers.devices[other].group());
        peers.tell(index, Input::LanPeer { device, group });
    };
    // The third waits for the first, which is brought into the second's group as one that may admit nobody.
    tell(&mut peers, 2, 0);
    peers.pass(4_000);
    let ticket = peers.invite(1, Role::Editor);
    peers.connect(0, 1);
    peers.command(0, Command::Join { ticket });
    peers.pass(10_000);
    assert_eq!(peers.devices[0].group(), peers.devices[1].group());
    assert_eq!(peers.devices[2].group(), None);
    // What it asks the one that may admit it gets lost for a while.
    let heals_at = peers.now_ms() + 1_000;
    let clock = peers.clock();
    peers.loses_question = Box::new(move |_, asked, _| asked == 1 && clock.get() < heals_at);
    peers.connect(0, 2);
    peers.connect(1, 2);
    tell(&mut peers, 2, 0);
    tell(&mut peers, 2, 1);
    peers.pass(30_000);
    assert_together(&peers);
}

#[test]
fn devices_that_hear_of_each_other_only_after_each_founded_a_group_end_in_one() {
    let mut peers = TestGroup::new(2, true);
    peers.pass(4_000);
    let [first, second] = [0, 1].map(|index: usize| peers.devices[index].group());
    assert!(first.is_some() && second.is_some() && first != second);
    peers.connect(0, 1);
    hear(&mut peers, 0);
    hear(&mut peers, 1);
    peers.pass(20_000);
    assert_together(&peers);
}

#[test]
fn a_device_that_founded_a_group_beside_one_of_several_joins_that_whatever_its_id() {
    for alone in 0..3 {
        let mut peers = TestGroup::new(3, true);
        peers.pass(4_000);
        let others: Vec<usize> = (0..3).filter(|index| *index != alone).collect();
        let ticket = peers.invite(others[0], Role::Admin);
        peers.connect(others[0], others[1]);
        peers.command(others[1], Command::Join { ticket });
        peers.pass(1_000);
        let group = peers.devices[others[0]].group();
        for other in others {
            peers.connect(alone, other);
            let device = peers.devices[other].id();
            peers.tell(alone, Input::LanPeer { device, group });
        }
        peers.pass(20_000);
        assert_together(&peers);
        assert_eq!(peers.devices[alone].group(), group);
    }
}

#[test]
fn two_devices_with_groups_of_their_own_stay_apart() {
    let mut peers = TestGroup::new(2, true);
    peers.pass(30_000);
    let groups = [peers.devices[0].group(), peers.devices[1].group()];
    assert!(groups[0].is_some() && groups[0] != groups[1]);
    hear(&mut peers, 0);
    hear(&mut peers, 1);
    peers.connect(0, 1);
    peers.pass(100_000);
    assert_eq!([peers.devices[0].group(), peers.devices[1].group()], groups);
}

/// The third device has a ticket of the first, and reaches only the second, which has not heard of the invite.
fn unknown_invite() -> TestGroup {
    let mut peers = TestGroup::new(3, false);
    let ticket = peers.invite(0, Role::Admin);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    peers.disconnect(0, 1);
    peers.loses_question = Box::new(|a, b, _| a + b == 1);
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(1, 2);
    peers.command(2, Command::Join { ticket });
    peers.pass(5_000);
    assert_eq!(peers.devices[2].replies, []);
    peers
}

#[test]
fn a_member_that_does_not_know_the_invite_does_not_end_the_join() {
    let mut peers = unknown_invite();
    peers.loses_question = Box::new(|_, _, _| false);
    peers.connect(0, 1);
    peers.pass(5_000);
    assert!(matches!(peers.devices[2].replies[..], [Ok(Reply::Joined { .. })]));
    peers.pass(5_000);
    assert_together(&peers);
}

#[test]
fn an_invite_that_nobody_knows_is_refused_in_the_end() {
    let mut peers = unknown_invite();
    peers.pass(5_000);
    let refused = CommandError::Refused(RefuseReason::BadInvite);
    assert_eq!(peers.devices[2].replies, [Err(refused)]);
}

#[test]
fn the_end_of_a_scan_that_began_before_the_join_does_not_end_the_comparison() {
    let mut peers = TestGroup::new(2, false);
    let file = Some(File { ino: 1, content: 1 });
    peers.report(0, &[(path("same"), file)]);
    peers.pass(10_000);
    let before = peers.devices[1].scan_asked;
    let ticket = peers.invite(0, Role::Editor);
    peers.holds_scans = true;
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    assert!(
        peers.devices[1].scan_asked > before,
        "No scan was asked for since the join"
    );
    peers.tell(1, Input::ScanFinished(before));
    peers.pass(10_000);
    assert_eq!(peers.devices[1].engine.status().state, FolderState::Scanning);
    peers.scan(1, &[(path("same"), file)]);
    peers.pass(10_000);
    assert_eq!(peers.devices[1].engine.status().state, FolderState::InSync);
    assert!(
        peers.devices[1].installs.is_empty() && peers.devices[1].fetched == 0,
        "It got what it had"
    );
}
