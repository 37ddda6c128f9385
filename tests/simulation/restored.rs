//! After its store is restored from a backup, a device must recover its own log before appending to it.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, CommandError, FolderState, Request};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::store::Tables;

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

/// A pair in which the owner, 0, made an event after the copy of its store was taken, and that copy.
fn with_old_copy() -> (TestGroup, Tables) {
    let mut peers = TestGroup::pair();
    peers.report(0, &[(path("before"), file(1))]);
    peers.pass(10_000);
    let old = peers.devices[0].store.durable().clone();
    peers.report(0, &[(path("after"), file(2))]);
    peers.pass(10_000);
    (peers, old)
}

fn invite() -> Command {
    Command::CreateInvite {
        role: Role::Editor,
        expires_ms: None,
        max_uses: 1,
        scopes: p2p_sync_core::access::Scopes::whole(),
        person: None,
        secret: [9; 32],
    }
}

fn log_of(peers: &TestGroup, at: usize) -> Vec<[u8; 32]> {
    let author = peers.devices[0].id().short();
    let events = peers.devices[at].store.durable().events.values();
    let own = events.filter(|event| event.author.short() == author);
    own.map(|event| *event.id.as_bytes()).collect()
}

#[test]
fn no_event_is_made_before_the_newest_own_ones_are_back() {
    let (mut peers, old) = with_old_copy();
    let made = peers.devices[0].engine.own_seq();
    let log = peers.devices[0].engine.own_log_size();
    peers.devices[0].store.put_back(old);
    peers.devices[0].next_scan = vec![(path("before"), file(1)), (path("after"), file(2))];
    peers.restart_expecting(0, log);
    peers.report(0, &[(path("new"), file(3))]);
    peers.command(0, invite());
    peers.pass(10_000);
    let reply = peers.devices[0].replies.pop();
    assert_eq!(reply, Some(Err(CommandError::OwnEventsMissing)));
    let status = peers.devices[0].engine.status();
    assert_eq!(
        (status.own_events_missing, status.state),
        (1, FolderState::Starting)
    );
    assert_eq!(peers.devices[0].engine.own_seq(), made - 1);
    peers.connect(0, 1);
    peers.pass(10_000);
    let status = peers.devices[0].engine.status();
    assert_eq!(
        (status.own_events_missing, status.state),
        (0, FolderState::InSync)
    );
    peers.report(0, &[(path("new"), file(3))]);
    peers.pass(10_000);
    assert_eq!(log_of(&peers, 0), log_of(&peers, 1));
    assert_eq!(peers.devices[0].engine.own_seq(), made + 1);
    assert!(
        peers.devices[1]
            .store
            .durable()
            .installed
            .contains_key(&path("new"))
    );
}

#[test]
fn events_that_no_member_has_are_given_up() {
    let (mut peers, old) = with_old_copy();
    peers.disconnect(0, 1);
    peers.report(0, &[(path("never told"), file(4))]);
    peers.pass(10_000);
    let made = peers.devices[0].engine.own_seq();
    let log = peers.devices[0].engine.own_log_size();
    peers.devices[0].store.put_back(old);
    peers.devices[0].next_scan = vec![
        (path("before"), file(1)),
        (path("after"), file(2)),
        (path("never told"), file(4)),
    ];
    peers.restart_expecting(0, log);
    peers.pass(10_000);
    assert_eq!(peers.devices[0].engine.status().own_events_missing, 2);
    peers.connect(0, 1);
    peers.pass(10_000);
    assert_eq!(log_of(&peers, 0), log_of(&peers, 1));
    // The file is published anew, with the number of the event that was given up.
    assert_eq!(peers.devices[0].engine.own_seq(), made);
    assert!(
        peers.devices[1]
            .store
            .durable()
            .installed
            .contains_key(&path("never told"))
    );
}

/// An owner's copy of before he invited anybody: whoever came since knows him, though he does not.
#[test]
fn no_event_is_made_before_those_are_heard_who_came_after_the_copy() {
    let mut peers = TestGroup::new(2, false);
    peers.pass(1_000);
    let old = peers.devices[0].store.durable().clone();
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    let log = peers.devices[0].engine.own_log_size();
    assert_eq!(log.members, 2);
    peers.disconnect(0, 1);
    peers.devices[0].store.put_back(old);
    peers.restart_expecting(0, log);
    peers.report(0, &[(path("new"), file(3))]);
    peers.pass(10_000);
    assert_eq!(peers.devices[0].engine.own_seq(), 1);
    assert_eq!(
        peers.devices[0].engine.status().own_events_missing,
        log.events - 1
    );
    peers.connect(0, 1);
    peers.pass(10_000);
    peers.report(0, &[(path("new"), file(3))]);
    peers.pass(10_000);
    assert_eq!(log_of(&peers, 0), log_of(&peers, 1));
    assert!(
        peers.devices[1]
            .store
            .durable()
            .installed
            .contains_key(&path("new"))
    );
}

/// The owner let a device in, and an old copy of his state does not know: with another ticket he lets it in again.
#[test]
fn who_was_let_in_by_an_event_that_is_lost_joins_with_another_ticket() {
    let mut peers = TestGroup::new(2, false);
    peers.pass(1_000);
    let old = peers.devices[0].store.durable().clone();
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 1);
    // He is let in, and hears nothing of the ledger before that is lost.
    let clock = peers.clock();
    let let_in = clock.get();
    peers.loses_question = Box::new(move |_, _, request| {
        clock.get() < let_in + 20_000 && matches!(request, Request::Pull { .. } | Request::Push { .. })
    });
    peers.command(1, Command::Join { ticket });
    assert_eq!(peers.devices[0].group(), peers.devices[1].group());
    peers.disconnect(0, 1);
    peers.devices[0].store.put_back(old);
    peers.restart(0);
    peers.pass(30_000);
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 1);
    peers.pass(10_000);
    assert_eq!(peers.devices[1].engine.status().role, None);
    peers.command(1, Command::Join { ticket });
    peers.pass(30_000);
    peers.report(0, &[(path("new"), file(3))]);
    peers.pass(10_000);
    assert_eq!(peers.devices[1].engine.status().role, Some(Role::Editor));
    assert!(
        peers.devices[1]
            .store
            .durable()
            .installed
            .contains_key(&path("new"))
    );
}

/// The copy knows of one other member, who has none of the newest events; the one who has them came later.
#[test]
fn who_came_after_the_copy_is_awaited_though_all_that_it_knows_of_were_asked() {
    let mut peers = TestGroup::new(3, false);
    peers.pass(1_000);
    let join = |peers: &mut TestGroup, guest: usize| {
        let ticket = peers.invite(0, Role::Editor);
        peers.connect(0, guest);
        peers.command(guest, Command::Join { ticket });
        peers.pass(10_000);
    };
    join(&mut peers, 1);
    let old = peers.devices[0].store.durable().clone();
    let made = peers.devices[0].engine.own_seq();
    peers.disconnect(0, 1);
    join(&mut peers, 2);
    let log = peers.devices[0].engine.own_log_size();
    assert_eq!(log.members, 3);
    peers.disconnect(0, 2);
    peers.devices[0].store.put_back(old);
    peers.restart_expecting(0, log);
    peers.connect(0, 1);
    peers.pass(60_000);
    assert_eq!(peers.devices[0].engine.own_seq(), made);
    assert_eq!(peers.devices[0].engine.status().state, FolderState::Starting);
    peers.connect(0, 2);
    peers.pass(60_000);
    let status = peers.devices[0].engine.status();
    assert_eq!(
        (status.own_events_missing, status.state),
        (0, FolderState::InSync)
    );
    assert_eq!(log_of(&peers, 0), log_of(&peers, 2));
}

#[test]
fn a_device_that_lost_its_store_and_has_its_key_goes_on_as_before() {
    for lost in [0, 1] {
        let mut peers = TestGroup::pair();
        peers.report(0, &[(path("a"), file(1))]);
        peers.report(1, &[(path("b"), file(2))]);
        peers.pass(10_000);
        let made = peers.devices[lost].engine.own_seq();
        let group = peers.devices[lost].group();
        peers.devices[lost].next_scan = vec![(path("a"), file(1)), (path("b"), file(2))];
        peers.restart_without_store(lost);
        peers.pass(10_000);
        let status = peers.devices[lost].engine.status();
        assert_eq!(
            (status.state, status.own_events_missing),
            (FolderState::Starting, made)
        );
        let installs = peers.devices[lost].installs.len();
        peers.connect(0, 1);
        peers.pass(20_000);
        let status = peers.devices[lost].engine.status();
        assert_eq!((status.state, status.group), (FolderState::InSync, group));
        assert_eq!((status.conflicts, status.files_total), (0, 2));
        assert_eq!(
            peers.devices[lost].installs.len(),
            installs,
            "It had all there is"
        );
        assert_eq!(
            peers.devices[lost].engine.own_seq(),
            made,
            "There was nothing to say"
        );
        peers.report(lost, &[(path("c"), file(3))]);
        peers.pass(10_000);
        let other = &peers.devices[1 - lost];
        assert!(other.store.durable().installed.contains_key(&path("c")));
    }
}
