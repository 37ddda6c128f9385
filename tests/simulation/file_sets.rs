//! The engine's rules for file sets: the order of installs, and companions that older releases published.

use std::time::Duration;

use p2p_sync_core::engine::{Command, FoundBy, Input, InstallOutcome, LockCommand, Observed, StateView as _};
use p2p_sync_core::file_set::{IN_USE, WITHHELD};
use p2p_sync_core::ledger::Item;
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;

use crate::test_group::{EPOCH_MS, File, TestGroup};

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

const fn file(number: u64) -> File {
    File {
        ino: number,
        content: number,
    }
}

/// Has the first device publish these changes in one event.
fn publish(peers: &mut TestGroup, changes: &[(&str, Option<u64>)]) {
    let changes: Vec<_> = changes
        .iter()
        .map(|(name, number)| (path(name), number.map(file)))
        .collect();
    peers.witness(0, &changes);
    peers.pass(10_000);
}

fn report_companion(peers: &mut TestGroup, device: usize) {
    let after = Observed {
        fingerprint: WITHHELD,
        ..file(1).observed()
    };
    peers.found(device, vec![(path("db-wal"), Some(after))], FoundBy::Look);
    peers.pass(10_000);
}

#[test]
fn refs_and_removals_wait_for_a_pack_that_is_still_being_fetched() {
    let (loose, pack, branch, table) = (
        ".git/objects/ab/c",
        ".git/objects/pack/p",
        ".git/refs/heads/main",
        ".git/packed-refs",
    );
    let mut peers = TestGroup::pair();
    peers.report_dirs(0, &[".git", ".git/objects", ".git/refs"].map(path));
    publish(&mut peers, &[(loose, Some(1)), (branch, Some(2))]);
    peers.devices[1].installs.clear();
    peers.holds_fetches = true;
    publish(
        &mut peers,
        &[(loose, None), (branch, None), (pack, Some(3)), (table, Some(4))],
    );
    assert_eq!(peers.devices[1].installs, []);
    peers.holds_fetches = false;
    peers.tell(
        1,
        Input::Fetched(file(3).observed().entry.node.content().into_iter().collect()),
    );
    peers.pass(60_000);
    let at = |name| {
        peers.devices[1]
            .installs
            .iter()
            .position(|job| job.path == path(name))
            .expect(name)
    };
    assert!(at(pack) < at(loose) && at(pack) < at(table) && at(table) < at(branch));
    assert_eq!(peers.devices[1].engine.status().files_needed, 0);
}

#[test]
fn an_old_peers_changes_to_a_companion_never_reach_the_disk() {
    let mut peers = TestGroup::pair();
    publish(&mut peers, &[("db-wal", Some(1))]);
    let events = peers.devices[1].engine.own_seq();
    report_companion(&mut peers, 1);
    peers.devices[1].installs.clear();
    publish(&mut peers, &[("db-wal", Some(2))]);
    peers.restart(1);
    peers.connect(0, 1);
    publish(&mut peers, &[("db-wal", None)]);
    let device = &peers.devices[1];
    assert_eq!(device.installs, []);
    assert_eq!(device.store.durable().installed(&path("db-wal")), None);
    assert_eq!(
        (device.engine.own_seq(), device.engine.status().files_needed),
        (events, 0)
    );
}

#[test]
fn an_upgraded_writer_withdraws_the_log_that_it_had_published() {
    let mut peers = TestGroup::pair();
    publish(&mut peers, &[("db-wal", Some(1))]);
    report_companion(&mut peers, 0);
    assert!(peers.devices[1].folder.0.is_empty());
    assert_eq!(peers.devices[0].installs, []);
}

#[test]
fn a_file_in_use_is_named_and_installed_soon_after_it_is_closed() {
    let mut peers = TestGroup::pair();
    peers.refuses = Some(InstallOutcome::Failed(IN_USE.to_owned()));
    publish(&mut peers, &[("db", Some(1))]);
    peers.pass(120_000);
    assert_eq!(
        peers.devices[1].engine.status().stuck,
        [(path("db"), IN_USE.to_owned())]
    );
    peers.refuses = None;
    peers.pass(4_000);
    assert_eq!(peers.devices[1].engine.status().files_needed, 0);
}

/// Commits to a database on a device; returns the new state.
fn commit(peers: &mut TestGroup, device: usize, number: u64) -> Node {
    let mut after = file(number).observed();
    let content = after.entry.node.content().expect("a file");
    after.entry.node = Node::File { content, size: 4096 };
    after.entry.mtime_ns = i64::try_from((EPOCH_MS + peers.now_ms()) * 1_000_000).expect("in range");
    after.fingerprint.mtime_ns = after.entry.mtime_ns;
    peers.found(device, vec![(path("db"), Some(after.clone()))], FoundBy::Watcher);
    peers.pass(1_000);
    after.entry.node
}

fn database(peers: &TestGroup, device: usize) -> Option<Node> {
    let row = peers.devices[device].store.durable().installed(&path("db"))?;
    Some(row.entry.node)
}

#[test]
fn an_overtaken_state_of_a_database_is_installed_before_the_newest() {
    let mut peers = TestGroup::pair();
    peers.holds_fetches = true;
    let [first, _, last] = [1, 2, 3].map(|number| commit(&mut peers, 0, number));
    for (state, needed) in [(first, 1), (last, 0)] {
        peers.tell(1, Input::Fetched(state.content().into_iter().collect()));
        peers.pass(1_000);
        assert_eq!(database(&peers, 1), Some(state));
        assert_eq!(peers.devices[1].engine.status().files_needed, needed);
    }
}

#[test]
fn two_busy_writers_keep_their_own_database_until_they_pause() {
    write_on_two_devices(|_, _| {});
}

#[test]
fn a_lock_taken_while_two_devices_write_adds_no_database() {
    let peers = write_on_two_devices(|peers, number| {
        if number == 9 {
            let acquire = LockCommand::Acquire {
                resource: Resource::file(path("db")).expect("a valid resource"),
                until_ms: None,
                note: String::new(),
                wait: Duration::ZERO,
            };
            peers.command(0, Command::Lock(acquire));
        }
    });
    let items = peers.devices[1].changes_by_event().concat();
    assert!(
        items.iter().any(|item| matches!(item, Item::Discard { .. })),
        "{items:?}"
    );
}

/// Checks that commits on two devices in turns end as two databases. `before_commit` gets the number of each.
fn write_on_two_devices(before_commit: impl Fn(&mut TestGroup, usize)) -> TestGroup {
    let mut peers = TestGroup::pair();
    peers.disconnect(0, 1);
    let mut states = [0, 1].map(|device| commit(&mut peers, device, device as u64 + 1));
    peers.connect(0, 1);
    for number in 4..20 {
        before_commit(&mut peers, number);
        let device = number % 2;
        let installs = &peers.devices[device].installs;
        assert!(
            installs.iter().all(|job| job.path != path("db")),
            "{number}: {installs:?}"
        );
        states[device] = commit(&mut peers, device, number as u64);
    }
    peers.pass(20_000);
    assert_eq!(database(&peers, 0), database(&peers, 1));
    let state = peers.devices[0]
        .store
        .durable()
        .path_state(&path("db"))
        .expect("published");
    let kept: Vec<&Node> = state.standing().filter_map(|version| version.node()).collect();
    assert!(
        kept.len() == 2 && states.iter().all(|last| kept.contains(&last)),
        "{state:?}"
    );
    peers
}
