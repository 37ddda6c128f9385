//! The timing and batching of local changes into events.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, FoundBy, Input, InstallAction, LocalChange};
use p2p_sync_core::ledger::Item;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::BootInstant;

use crate::test_group::{File, TestGroup};

/// Least time between two events, as the ledger has it.
const INTERVAL_MS: u64 = 50;

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(number: u64) -> Option<File> {
    Some(File {
        ino: number,
        content: number,
    })
}

fn own_events(peers: &TestGroup) -> u64 {
    peers.devices[0].engine.own_seq()
}

/// The changes in the newest event of the first device.
fn newest(peers: &TestGroup) -> Vec<Item> {
    peers.devices[0].changes_by_event().pop().expect("an event")
}

#[test]
fn the_first_change_after_a_pause_is_published_at_once_and_those_behind_it_together() {
    let mut peers = TestGroup::new(1, false);
    peers.pass(1_000);
    for round in 0..3 {
        let before = own_events(&peers);
        let number = round * 100;
        peers.report(0, &[(path(&format!("first{round}")), file(number + 1))]);
        assert_eq!(own_events(&peers), before + 1, "at once");
        peers.pass(1);
        for i in 2..10 {
            peers.report(0, &[(path(&format!("next{round}-{i}")), file(number + i))]);
            peers.pass(1);
        }
        peers.pass(INTERVAL_MS - 10);
        assert_eq!(own_events(&peers), before + 1, "not before its time");
        peers.pass(1);
        assert_eq!(own_events(&peers), before + 2);
        assert_eq!(newest(&peers).len(), 8);
        peers.pass(INTERVAL_MS);
    }
}

#[test]
fn a_device_that_never_rests_makes_at_most_twenty_events_a_second() {
    let mut peers = TestGroup::new(1, false);
    peers.pass(1_000);
    let before = own_events(&peers);
    for i in 0..999 {
        peers.report(0, &[(path("hot"), file(i))]);
        peers.pass(1);
    }
    assert_eq!(own_events(&peers) - before, 1_000 / INTERVAL_MS);
}

#[test]
fn a_renamed_directory_is_moved_by_the_others_and_not_copied() {
    const FILES: u64 = 10_000;
    const PORTION: usize = 512;
    let mut peers = TestGroup::pair();
    let tree = |dir: &str| -> Vec<(RelPath, Option<File>)> {
        let names = (0..FILES).map(|i| path(&format!("{dir}/{i}")));
        names.zip(0..).map(|(path, i)| (path, file(i + 1))).collect()
    };
    let tell = |peers: &mut TestGroup, found: &[(RelPath, Option<File>)]| {
        for portion in found.chunks(PORTION) {
            peers.report(0, portion);
            peers.pass(100);
        }
    };
    tell(&mut peers, &tree("old"));
    peers.pass(10_000);
    let (fetched, installs) = (peers.devices[1].fetched, peers.devices[1].installs.len());
    assert_eq!(fetched as u64, FILES);
    // As the scanner does: what is new first, what is gone at the end.
    tell(&mut peers, &tree("new"));
    let gone: Vec<_> = tree("old").into_iter().map(|(path, _)| (path, None)).collect();
    tell(&mut peers, &gone);
    peers.pass(10_000);
    let jobs = &peers.devices[1].installs[installs..];
    let moves = jobs
        .iter()
        .filter(|job| matches!(job.action, InstallAction::Move { .. }));
    assert_eq!(moves.count() as u64, FILES);
    assert_eq!(peers.devices[1].fetched, fetched);
}

#[test]
fn both_ends_of_a_rename_are_in_one_event_and_name_each_other() {
    let mut peers = TestGroup::new(1, false);
    peers.report(0, &[(path("a"), file(1))]);
    peers.pass(1_000);
    let before = own_events(&peers);
    peers.report(0, &[(path("b"), file(1))]);
    peers.pass(1_000);
    assert_eq!(own_events(&peers), before, "it waits for the other end");
    peers.report(0, &[(path("a"), None)]);
    assert_eq!(own_events(&peers), before + 1);
    let items = newest(&peers);
    assert_eq!(items.len(), 2);
    for item in items {
        match item {
            Item::Put(put) => assert_eq!(put.moved_from, Some(path("a"))),
            Item::Del { moved_to, .. } => assert_eq!(moved_to, Some(path("b"))),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_hard_link_waits_for_no_deletion_longer_than_two_seconds() {
    let mut peers = TestGroup::new(1, false);
    peers.report(0, &[(path("a"), file(1))]);
    peers.pass(1_000);
    let before = own_events(&peers);
    peers.report(0, &[(path("link"), file(1))]);
    peers.pass(1_999);
    assert_eq!(own_events(&peers), before);
    peers.pass(1);
    assert_eq!(own_events(&peers), before + 1);
    assert_eq!(peers.devices[0].store.durable().installed.len(), 2);
}

#[test]
fn what_lay_in_a_directory_that_is_gone_is_gone_though_nobody_told_of_it() {
    let mut peers = TestGroup::new(1, false);
    peers.pass(1_000);
    peers.report(0, &[(path("first"), file(1))]);
    let before = own_events(&peers);
    peers.report_dirs(0, &[path("d"), path("d/sub"), path("e")]);
    peers.report(
        0,
        &[
            (path("d/sub/a"), file(2)),
            (path("d!"), file(3)),
            (path("e/b"), file(4)),
        ],
    );
    // The store knows none of them, so the scanner finds but the paths that it was asked to look at.
    peers.report(0, &[(path("d"), None), (path("e"), file(5))]);
    peers.pass(10_000);
    assert_eq!(own_events(&peers), before + 1);
    let written: Vec<RelPath> = newest(&peers).iter().filter_map(Item::path).cloned().collect();
    assert_eq!(written, ["d!", "e"].map(path));
    let installed = &peers.devices[0].store.durable().installed;
    assert_eq!(
        installed.keys().cloned().collect::<Vec<_>>(),
        ["d!", "e", "first"].map(path)
    );
}

/// A directory that was gone before the store had the rows of what lay in it: the scanner tells of the directory only.
#[test]
fn what_was_recorded_while_the_scanner_looked_at_its_directory_goes_with_it() {
    let mut peers = TestGroup::pair();
    peers.report_dirs(0, &[path("d")]);
    peers.pass(1_000);
    let looked = BootInstant::from_millis(peers.now_ms());
    peers.pass(100);
    peers.report(0, &[(path("d/f"), file(1))]);
    peers.pass(1_000);
    let has = |peers: &TestGroup, index: usize| {
        let installed = &peers.devices[index].store.durable().installed;
        installed.contains_key(&path("d/f"))
    };
    assert!(has(&peers, 0) && has(&peers, 1));
    let gone = LocalChange {
        path: path("d"),
        seen_at: looked,
        after: None,
        found_by: FoundBy::Look,
    };
    peers.tell(0, Input::LocalChanges(vec![gone], None));
    peers.pass(10_000);
    assert!(!has(&peers, 0) && !has(&peers, 1));
}

/// A directory was made anew while the store did not know what lay in the one before it: the scanner misses nothing there.
#[test]
fn what_was_told_of_a_directory_that_another_replaced_is_looked_at_by_its_name() {
    let mut peers = TestGroup::new(1, false);
    peers.pass(1_000);
    peers.report_dirs_as(0, &[path("d")], 1);
    peers.report(0, &[(path("d/told"), file(1)), (path("d!"), file(2))]);
    peers.report_dirs_as(0, &[path("d")], 1);
    assert!(peers.devices[0].rescans.is_empty(), "it is the same directory");
    peers.report_dirs_as(0, &[path("d")], 2);
    assert_eq!(peers.devices[0].rescans, [path("d/told")]);
    peers.pass(1_000);
    peers.report_dirs_as(0, &[path("d")], 3);
    assert_eq!(
        peers.devices[0].rescans.len(),
        1,
        "the store knows, and so does the scanner"
    );
}

/// A directory goes while a file is being installed in it: what came of that is seen when it is over.
#[test]
fn what_was_being_installed_below_a_directory_that_went_is_looked_at_afterwards() {
    let mut peers = TestGroup::pair();
    peers.report_dirs(0, &[path("d")]);
    peers.pass(1_000);
    peers.holds_installs = true;
    peers.report(0, &[(path("d/f"), file(1))]);
    peers.pass(1_000);
    peers.report(1, &[(path("d"), None)]);
    peers.devices[1].rescans.clear();
    peers.let_install();
    assert_eq!(peers.devices[1].rescans, [path("d/f")]);
}

#[test]
fn a_save_over_the_winner_leaves_the_copy_of_the_earlier_save() {
    let mut peers = TestGroup::pair();
    let save = |peers: &mut TestGroup, number: u64, wait_ms: u64| {
        peers.disconnect(0, 1);
        for (index, content) in [(0, number), (1, number + 1)] {
            peers.report(index, &[(path("notes"), file(content))]);
        }
        peers.connect(0, 1);
        peers.pass(wait_ms);
        let copies: Vec<_> = peers
            .devices
            .iter()
            .map(|device| device.engine.status().conflicts)
            .collect();
        (copies[0], copies[1])
    };
    for number in 1..=10 {
        assert_eq!(save(&mut peers, number * 2, 3_000), (number, number));
    }
}

#[test]
fn a_save_does_not_supersede_another_devices_edit_that_it_has_only_touched() {
    let mut peers = TestGroup::new(3, false);
    for index in 1..3 {
        let ticket = peers.invite(0, Role::Editor);
        peers.connect(0, index);
        peers.command(index, Command::Join { ticket });
        peers.pass(10_000);
    }
    peers.disconnect(0, 2);
    for index in 1..3 {
        peers.witness(index, &[(path("f"), file(index as u64))]);
        peers.pass(60_000);
    }
    let mut touched = file(1).expect("a file").observed();
    let edit = touched.entry.node.clone();
    (touched.entry.mode, touched.fingerprint.mode) = (0o600, 0o600);
    peers.found(0, vec![(path("f"), Some(touched))], FoundBy::Watcher);
    peers.pass(1_000);
    peers.connect(0, 2);
    peers.pass(3_000);
    assert_eq!(peers.devices[0].engine.status().conflicts, 1);
    peers.witness(0, &[(path("f"), file(3))]);
    peers.pass(60_000);
    assert!(peers.devices[1].folder.0.values().any(|node| *node == edit));
}
