//! Files that disappeared while a folder was not being synced are held or downloaded again, whatever their number.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, FolderMode, FolderState, GAP, Reply};
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(name: &str, number: u64) -> (RelPath, Option<File>) {
    let (ino, content) = (number, number);
    (path(name), Some(File { ino, content }))
}

/// Two devices with the files `a`, `b` and `c`.
fn pair() -> TestGroup {
    let mut peers = TestGroup::pair();
    peers.report(0, &[file("a", 1), file("b", 2), file("c", 3)]);
    peers.pass(10_000);
    peers
}

/// Restarts the second device, whose first scan finds `a` missing.
fn restart(peers: &mut TestGroup, mode: FolderMode) {
    peers.devices[1].next_scan.push((path("a"), None));
    peers.restart_with(1, |config| config.mode = mode);
    peers.connect(0, 1);
    peers.pass(10_000);
}

/// Like [`restart`], after the folder was removed from its daemon.
fn resume(peers: &mut TestGroup, mode: FolderMode) {
    let mut tables = peers.devices[1].store.durable().clone();
    tables.settings.insert(GAP.to_owned(), Vec::new());
    peers.devices[1].store.restore(tables);
    restart(peers, mode);
}

fn join(peers: &mut TestGroup) {
    let ticket = peers.invite(0, Role::Editor);
    peers.command(1, Command::Join { ticket });
    peers.pass(120_000);
    let reply = peers.devices[1].replies.pop();
    assert!(matches!(reply, Some(Ok(Reply::Joined { .. }))), "{reply:?}");
}

/// Returns the names of a device's files, and the number of its held deletions.
fn state(peers: &TestGroup, index: usize) -> (String, u64) {
    let device = &peers.devices[index];
    let names = device.store.durable().installed.keys().map(ToString::to_string);
    (names.collect(), device.engine.status().deletions_held)
}

fn assert_downloaded(peers: &TestGroup) {
    assert_eq!(
        [state(peers, 0), state(peers, 1)],
        [("abc".into(), 0), ("abc".into(), 0)]
    );
    assert_eq!(
        (peers.devices[1].fetched, peers.state(1)),
        (4, FolderState::InSync)
    );
}

#[test]
fn one_missing_file_is_held_until_the_answer_even_without_the_guard() {
    for has_guard in [true, false] {
        let mut peers = pair();
        let config = &mut peers.devices[1].config;
        config.delete_guard.take_if(|_| !has_guard);
        config.mass_guard = config.delete_guard;
        resume(&mut peers, FolderMode::SendReceive);
        restart(&mut peers, FolderMode::SendReceive);
        assert_eq!((state(&peers, 0).0, state(&peers, 1).1), ("abc".into(), 1));
        peers.devices[1].next_scan = vec![(path("a"), None)];
        peers.command(1, Command::ConfirmDeletes { restore: false });
        peers.pass(10_000);
        assert_eq!(state(&peers, 0).0, "bc");
        // The gap is over.
        peers.scan(1, &[(path("b"), None)]);
        peers.pass(10_000);
        assert_eq!(state(&peers, 0).0, "c");
    }
}

#[test]
fn a_deletion_while_the_daemon_was_only_stopped_is_published() {
    let mut peers = pair();
    restart(&mut peers, FolderMode::SendReceive);
    assert_eq!((state(&peers, 0).0, state(&peers, 1).1), ("bc".into(), 0));
}

#[test]
fn renames_and_new_files_of_the_gap_are_published() {
    let mut peers = pair();
    peers.devices[1].next_scan = vec![file("d", 2), file("e", 5), (path("b"), None)];
    resume(&mut peers, FolderMode::SendReceive);
    assert_eq!((state(&peers, 0).0, state(&peers, 1).1), ("acde".into(), 1));
}

#[test]
fn a_join_downloads_what_is_missing_before_or_after_the_first_scan() {
    for is_scanning in [false, true] {
        let mut peers = pair();
        peers.holds_scans = is_scanning;
        resume(&mut peers, FolderMode::SendReceive);
        join(&mut peers);
        if is_scanning {
            peers.holds_scans = false;
            peers.devices[1].next_scan.clear();
            peers.scan(1, &[(path("a"), None)]);
            peers.pass(10_000);
        }
        assert_downloaded(&peers);
    }
}

#[test]
fn a_send_only_folder_keeps_holding_after_a_join() {
    let mut peers = pair();
    resume(&mut peers, FolderMode::SendOnly);
    join(&mut peers);
    assert_eq!((state(&peers, 0).0, state(&peers, 1).1), ("abc".into(), 1));
}

#[test]
fn a_removed_member_that_joins_again_downloads_what_is_missing() {
    let mut peers = pair();
    peers.remove(0, 1, None).expect("removed");
    peers.pass(120_000);
    assert_eq!(peers.state(1), FolderState::Removed);
    peers.devices[1].next_scan = vec![(path("a"), None)];
    join(&mut peers);
    assert_downloaded(&peers);
}

#[test]
fn a_resumed_folder_redeems_its_ticket_if_it_was_removed_meanwhile() {
    let mut peers = pair();
    peers.disconnect(0, 1);
    peers.remove(0, 1, None).expect("removed");
    let ticket = peers.invite(0, Role::Editor);
    let mut tables = peers.devices[1].store.durable().clone();
    tables.settings.insert(GAP.to_owned(), Vec::new());
    peers.devices[1].store.restore(tables);
    peers.devices[1].next_scan = vec![(path("a"), None)];
    peers.restart(1);
    peers.command(1, Command::Join { ticket });
    peers.devices[1].next_scan = vec![(path("a"), None)];
    peers.connect(0, 1);
    peers.pass(120_000);
    assert_eq!(peers.role(1), Some(Role::Editor));
    assert_downloaded(&peers);
}
