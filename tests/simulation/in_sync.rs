//! The conditions under which a device reports that it is in sync.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, CommandError, Fact, FolderState, Input, Request};
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::store::MemoryStore;

use crate::test_group::{File, TestGroup};

fn report(peers: &mut TestGroup, index: usize, name: &str) {
    let file = File { ino: 1, content: 1 };
    peers.report(index, &[(RelPath::parse(name).expect("well-formed"), Some(file))]);
}

fn state(peers: &TestGroup, index: usize) -> FolderState {
    peers.devices[index].engine.status().state
}

fn has(peers: &TestGroup, index: usize, name: &str) -> bool {
    let rows = &peers.devices[index].store.durable().installed;
    rows.keys().any(|path| path.to_string() == name)
}

#[test]
fn a_joiner_is_in_sync_once_it_has_what_the_group_has_and_not_before() {
    let mut peers = TestGroup::new(2, false);
    report(&mut peers, 0, "plan");
    peers.pass(1_000);
    assert_eq!(state(&peers, 1), FolderState::InSync, "It is alone");
    let ticket = peers.invite(0, Role::Editor);
    peers.command(1, Command::Join { ticket });
    assert_eq!(state(&peers, 1), FolderState::Starting, "Nobody was reached yet");
    let heals_at = peers.now_ms() + 5_000;
    let clock = peers.clock();
    peers.loses_question = Box::new(move |_, _, asked| {
        matches!(asked, Request::Heads { .. } | Request::Pull { .. }) && clock.get() < heals_at
    });
    peers.connect(0, 1);
    for _ in 0..100 {
        peers.pass(100);
        let says = state(&peers, 1) == FolderState::InSync;
        assert!(!says || has(&peers, 1, "plan"), "In sync without the file");
    }
    assert_eq!(state(&peers, 1), FolderState::InSync);
}

#[test]
fn after_a_start_a_device_is_in_sync_once_the_members_were_heard() {
    let mut peers = TestGroup::pair();
    peers.restart(1);
    report(&mut peers, 0, "new");
    peers.pass(1_000);
    assert_eq!(state(&peers, 1), FolderState::Syncing);
    peers.holds_fetches = true;
    peers.connect(0, 1);
    peers.pass(20_000);
    assert_eq!(state(&peers, 1), FolderState::Syncing, "The file is not there");
    peers.holds_fetches = false;
    peers.restart(1);
    peers.connect(0, 1);
    peers.pass(1_000);
    assert_eq!(
        state(&peers, 1),
        FolderState::InSync,
        "Nobody is left to wait for"
    );
    assert!(has(&peers, 1, "new"));
}

#[test]
fn a_device_that_is_alone_is_in_sync_at_once_and_one_whose_members_are_off_soon() {
    let mut peers = TestGroup::new(1, false);
    peers.restart(0);
    assert_eq!(state(&peers, 0), FolderState::InSync);
    let mut peers = TestGroup::pair();
    peers.restart(1);
    peers.pass(2_900);
    assert_eq!(state(&peers, 1), FolderState::Syncing);
    peers.pass(100);
    assert_eq!(state(&peers, 1), FolderState::InSync);
}

#[test]
fn a_member_that_connects_is_heard_first_but_not_waited_for_without_end() {
    let mut peers = TestGroup::pair();
    peers.disconnect(0, 1);
    assert_eq!(state(&peers, 1), FolderState::InSync);
    peers.is_silent = true;
    peers.loses_question = Box::new(|_, _, _| true);
    peers.connect(0, 1);
    peers.pass(9_900);
    assert_eq!(state(&peers, 1), FolderState::Syncing);
    peers.pass(100);
    assert_eq!(state(&peers, 1), FolderState::InSync);
}

#[test]
fn who_was_turned_away_is_not_in_sync_until_its_user_has_decided() {
    let refuse = |peers: &mut TestGroup| {
        peers.tell(0, Input::Fact(Fact::TicketRefused(Some(CommandError::BadTicket))));
        assert_eq!(state(peers, 0), FolderState::Starting);
    };
    let mut peers = TestGroup::new(2, false);
    refuse(&mut peers);
    peers.command(0, Command::Leave);
    assert_eq!(state(&peers, 0), FolderState::InSync, "Its user stays alone");
    refuse(&mut peers);
    let ticket = peers.invite(1, Role::Editor);
    peers.connect(0, 1);
    peers.command(0, Command::Join { ticket });
    peers.pass(10_000);
    assert_eq!(state(&peers, 0), FolderState::InSync, "It has joined after all");
    assert_eq!(peers.devices[0].engine.status().refused, None);
}

#[test]
fn a_new_device_remembers_whose_folder_it_found_until_its_user_has_decided() {
    let former = GroupId::new([7; 32]);
    let found = |peers: &TestGroup| peers.devices[0].engine.status().former_group;
    let mut peers = TestGroup::new(1, false);
    peers.devices[0].store = MemoryStore::default();
    peers.restart_after_finding(0, former);
    peers.restart(0);
    assert_eq!(found(&peers), Some(former));
    assert_ne!(peers.devices[0].group(), Some(former));
    peers.invite(0, Role::Editor);
    assert_eq!(found(&peers), None);
    peers.restart(0);
    assert_eq!(found(&peers), None);
}
