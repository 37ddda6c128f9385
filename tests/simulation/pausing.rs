//! A paused device installs and publishes nothing, and catches up when resumed.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, FolderState, JoinChoice};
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

fn pause(peers: &mut TestGroup, paused: bool) {
    peers.command(1, Command::SetPaused { paused });
    peers.devices[1].replies.clear();
}

fn names(peers: &TestGroup, index: usize) -> Vec<String> {
    let rows = peers.devices[index].store.durable().installed.keys();
    rows.map(ToString::to_string).collect()
}

#[test]
fn a_paused_device_installs_and_publishes_nothing_and_keeps_the_ledger_over_a_restart() {
    let mut peers = TestGroup::pair();
    pause(&mut peers, true);
    let own = peers.devices[1].engine.own_seq();
    for restarted in [false, true] {
        if restarted {
            peers.restart(1);
            peers.connect(0, 1);
        }
        let number = 10 + u64::from(restarted);
        peers.report(0, &[(path(&format!("theirs{number}")), file(number))]);
        peers.report(1, &[(path(&format!("mine{number}")), file(number + 100))]);
        peers.pass(100_000);
        assert_eq!(peers.devices[1].engine.own_seq(), own);
        assert_eq!(names(&peers, 1), Vec::<String>::new());
        let [there, here] = [0, 1].map(|i: usize| peers.devices[i].engine.status());
        assert_eq!((here.state, here.events), (FolderState::Paused, there.events));
        assert!(here.files_needed > 0);
    }
    pause(&mut peers, false);
    peers.pass(10_000);
    // What was seen before the restart is found again by the scan, which this test does not make.
    let all = ["mine11", "theirs10", "theirs11"];
    assert_eq!(
        (names(&peers, 0), names(&peers, 1)),
        (all.map(String::from).into(), all.map(String::from).into())
    );
    assert_eq!(peers.devices[1].engine.status().state, FolderState::InSync);
    peers.restart(1);
    assert_ne!(peers.devices[1].engine.status().state, FolderState::Paused);
}

#[test]
fn a_joiner_that_is_paused_compares_its_files_when_it_is_resumed() {
    let mut peers = TestGroup::new(2, false);
    peers.report(0, &[(path("plan"), file(1))]);
    peers.pass(1_000);
    pause(&mut peers, true);
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 1);
    peers.devices[1].next_scan = vec![(path("plan"), file(2))];
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    assert_eq!(names(&peers, 1), Vec::<String>::new());
    peers.devices[1].next_scan = vec![(path("plan"), file(2))];
    pause(&mut peers, false);
    peers.pass(10_000);
    // The joiner's file did not win, as it would have as an ordinary edit.
    let copy = names(&peers, 0)
        .into_iter()
        .find(|name| name.contains("conflict"));
    assert!(copy.is_some(), "{:?}", names(&peers, 0));
    let plan = &peers.devices[1].store.durable().installed[&path("plan")];
    assert_eq!(
        plan.entry,
        peers.devices[0].store.durable().installed[&path("plan")].entry
    );
}

#[test]
fn what_a_joiner_brought_is_counted_while_files_are_held_over_a_restart_too() {
    let mut peers = TestGroup::new(2, false);
    let group: Vec<_> = (0..300)
        .map(|i| (path(&format!("f{i:03}")), file(i + 1)))
        .collect();
    peers.report(0, &group);
    peers.pass(1_000);
    let edited: Vec<_> = (0..20)
        .map(|i| (path(&format!("f{i:03}")), file(i + 501)))
        .collect();
    peers.report(0, &edited);
    peers.pass(1_000);
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 1);
    // Twenty as they once were, thirty as they are, seven that nobody knows, and the others different.
    let mut brought: Vec<_> = group[..50].to_vec();
    brought.extend((0..7).map(|i| (path(&format!("new{i}")), file(i + 1_001))));
    let differing: Vec<_> = (50..250)
        .map(|i| (path(&format!("f{i:03}")), file(i + 2_000)))
        .collect();
    brought.extend(differing.clone());
    peers.devices[1].next_scan = brought;
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    for restarted in [false, true] {
        if restarted {
            peers.devices[1].next_scan = differing.clone();
            peers.restart(1);
            peers.connect(0, 1);
            peers.pass(10_000);
        }
        let status = peers.devices[1].engine.status();
        let counts = status.join.expect("files are held");
        assert_eq!(
            (counts.same, counts.old, counts.new, counts.differing),
            (30, 20, 7, 200)
        );
        assert_eq!(status.join_held, 200);
    }
    peers.command(
        1,
        Command::ResolveJoin {
            choice: JoinChoice::PreferGroup,
        },
    );
    peers.pass(10_000);
    assert_eq!(peers.devices[1].engine.status().join, None);
}
