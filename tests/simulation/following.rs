//! An edit follows a file that another device moved concurrently.

use std::collections::BTreeSet;

use p2p_sync_core::engine::{Command, FoundBy};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{EPOCH_MS, File, TestGroup, directory};

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(number: u64) -> Option<File> {
    Some(File {
        ino: number,
        content: number,
    })
}

fn content(number: u64) -> Option<ContentHash> {
    file(number)?.observed().entry.node.content()
}

/// Two that have a file and cannot hear each other.
fn apart() -> TestGroup {
    let mut peers = TestGroup::pair();
    peers.report(0, &[(path("draft/plan"), file(1))]);
    peers.pass(10_000);
    peers.disconnect(0, 1);
    peers
}

/// The first renames the directory.
fn rename(peers: &mut TestGroup, from: &str, to: &str, number: u64) {
    peers.report(0, &[(path(&format!("{to}/plan")), file(number))]);
    peers.report(0, &[(path(&format!("{from}/plan")), None)]);
    peers.pass(3_000);
}

fn meet(peers: &mut TestGroup) {
    peers.connect(0, 1);
    peers.pass(120_000);
}

/// All files that stand on both, and no directory without one.
fn files(peers: &TestGroup) -> BTreeSet<(String, Option<ContentHash>)> {
    let of = |index: usize| -> BTreeSet<(String, Option<ContentHash>)> {
        let on_disk = &peers.devices[index].folder.0;
        let dirs = on_disk.iter().filter(|(_, node)| node.is_dir());
        for (dir, _) in dirs {
            assert!(on_disk.keys().any(|path| path.is_below(dir)), "{dir} is empty");
        }
        let tables = peers.devices[index].store.durable();
        let installed = tables.installed.iter();
        let files = installed.filter(|(_, there)| !there.entry.node.is_dir());
        files
            .map(|(path, there)| (path.to_string(), there.entry.node.content()))
            .collect()
    };
    assert_eq!(of(0), of(1));
    of(0)
}

fn only(path: &str, number: u64) -> BTreeSet<(String, Option<ContentHash>)> {
    BTreeSet::from([(path.to_owned(), content(number))])
}

#[test]
fn an_edit_under_the_old_name_is_in_the_renamed_directory() {
    let mut peers = apart();
    rename(&mut peers, "draft", "final", 1);
    peers.report(1, &[(path("draft/plan"), file(2))]);
    peers.pass(1_000);
    peers.report(1, &[(path("draft/plan"), file(3))]);
    peers.pass(1_000);
    meet(&mut peers);
    assert_eq!(files(&peers), only("final/plan", 3));
}

#[test]
fn it_follows_through_several_renames_and_a_restart() {
    let mut peers = apart();
    rename(&mut peers, "draft", "final", 1);
    rename(&mut peers, "final", "sent", 1);
    peers.report(1, &[(path("draft/plan"), file(2))]);
    peers.restart(0);
    peers.scan(0, &[]);
    meet(&mut peers);
    assert_eq!(files(&peers), only("sent/plan", 2));
}

#[test]
fn an_edit_that_has_arrived_when_the_daemon_dies_is_moved_after_the_next_start() {
    let mut peers = apart();
    rename(&mut peers, "draft", "final", 1);
    peers.report(1, &[(path("draft/plan"), file(2))]);
    peers.holds_fetches = true;
    meet(&mut peers);
    peers.holds_fetches = false;
    peers.restart(0);
    peers.scan(0, &[]);
    peers.disconnect(0, 1);
    meet(&mut peers);
    assert_eq!(files(&peers), only("final/plan", 2));
}

/// Lets the edit of the second device reach the first while `begin` has left a local change pending there, which `end` settles.
fn follows_after(begin: impl Fn(&mut TestGroup), end: impl Fn(&mut TestGroup)) {
    let mut peers = TestGroup::pair();
    peers.report_dirs_as(0, &[path("draft")], 7_000);
    peers.witness(0, &[(path("draft/plan"), file(1))]);
    peers.pass(10_000);
    peers.disconnect(0, 1);
    peers.report_dirs_as(0, &[path("final")], 7_000);
    let gone = [(path("draft"), None), (path("draft/plan"), None)];
    peers.witness(0, &[(path("final/plan"), file(1))]);
    peers.witness(0, &gone);
    peers.report(1, &[(path("draft/plan"), file(2))]);
    peers.pass(10_000);
    begin(&mut peers);
    peers.connect(0, 1);
    peers.pass(1_500);
    // The author would carry its edit after a while.
    peers.disconnect(0, 1);
    let is_behind = |peers: &TestGroup| {
        let rows = &peers.devices[0].store.durable().installed;
        rows.contains_key(&path("draft/plan"))
    };
    assert!(is_behind(&peers));
    end(&mut peers);
    peers.pass(60_000);
    assert!(!is_behind(&peers));
    meet(&mut peers);
    assert_eq!(files(&peers), only("final/plan", 2));
}

#[test]
fn an_edit_follows_after_a_scan_has_missed_its_new_path_and_found_it_again() {
    follows_after(
        |peers| peers.part_of_scan(0, &[(path("final/plan"), None)]),
        |peers| peers.scan(0, &[(path("final/plan"), file(1))]),
    );
}

#[test]
fn an_edit_follows_after_a_scan_has_found_its_new_path_deleted() {
    follows_after(
        |peers| peers.part_of_scan(0, &[(path("final/plan"), None)]),
        |peers| peers.scan(0, &[]),
    );
}

#[test]
fn what_was_edited_under_both_names_is_a_file_and_a_copy_in_the_renamed_directory() {
    let mut peers = apart();
    rename(&mut peers, "draft", "final", 1);
    peers.report(0, &[(path("final/plan"), file(2))]);
    peers.report(1, &[(path("draft/plan"), file(3))]);
    meet(&mut peers);
    let files = files(&peers);
    assert_eq!(files.len(), 2, "{files:?}");
    assert!(
        files.iter().all(|(path, _)| path.starts_with("final/plan")),
        "{files:?}"
    );
    let contents: BTreeSet<_> = files.into_iter().map(|(_, content)| content).collect();
    assert_eq!(contents, BTreeSet::from([content(2), content(3)]));
}

#[test]
fn what_was_edited_before_the_file_was_moved_again_is_kept_beside_the_edit() {
    let mut peers = apart();
    rename(&mut peers, "draft", "final", 1);
    peers.report(0, &[(path("final/plan"), file(2))]);
    peers.pass(1_000);
    rename(&mut peers, "final", "sent", 2);
    peers.report(1, &[(path("draft/plan"), file(3))]);
    meet(&mut peers);
    let contents: BTreeSet<_> = files(&peers).into_iter().map(|(_, content)| content).collect();
    assert_eq!(contents, BTreeSet::from([content(2), content(3)]));
}

#[test]
fn an_edit_does_not_follow_into_a_waste_bin_and_no_deletion() {
    let mut peers = apart();
    rename(&mut peers, "draft", ".Trash-1000", 1);
    peers.report(1, &[(path("draft/plan"), file(2))]);
    meet(&mut peers);
    assert!(files(&peers).contains(&("draft/plan".to_owned(), content(2))));
    peers.disconnect(0, 1);
    peers.report(0, &[(path("draft/plan"), None)]);
    peers.report(1, &[(path("draft/plan"), file(3))]);
    meet(&mut peers);
    assert!(files(&peers).contains(&("draft/plan".to_owned(), content(3))));
}

#[test]
fn a_new_file_where_one_was_moved_away_stays() {
    let mut peers = apart();
    peers.report(1, &[(path("draft/plan"), None)]);
    peers.pass(1_000);
    peers.report(1, &[(path("draft/plan"), file(2))]);
    peers.pass(1_000);
    peers.report(1, &[(path("draft/plan"), file(3))]);
    rename(&mut peers, "draft", "final", 1);
    meet(&mut peers);
    let expected = only("draft/plan", 3).into_iter().chain(only("final/plan", 1));
    assert_eq!(files(&peers), expected.collect());
}

#[test]
fn it_follows_though_the_file_was_published_as_gone_before_it_turned_up() {
    let mut peers = apart();
    peers.report(1, &[(path("draft/plan"), file(2))]);
    peers.report(0, &[(path("draft/plan"), None)]);
    peers.pass(100);
    peers.report(0, &[(path("final/plan"), file(1))]);
    peers.pass(1_000);
    meet(&mut peers);
    assert_eq!(files(&peers), only("final/plan", 2));
}

#[test]
fn a_new_directory_with_the_inode_of_an_empty_one_is_no_rename() {
    for (born_after_ms, expected) in [(0, "tags/main"), (50_000, "heads/main")] {
        let mut peers = TestGroup::pair();
        let born_ms = EPOCH_MS + peers.now_ms() + born_after_ms;
        peers.report_dirs_as(0, &[path("heads")], 7_000);
        peers.pass(60_000);
        peers.disconnect(0, 1);
        peers.witness(1, &[(path("heads/main"), file(1))]);
        let mut dir = directory(7_000);
        dir.fingerprint.ctime_ns = i64::try_from(born_ms * 1_000_000).expect("in range");
        peers.found(
            0,
            vec![(path("tags"), Some(dir)), (path("heads"), None)],
            FoundBy::Watcher,
        );
        peers.pass(10_000);
        peers.connect(0, 1);
        peers.pass(60_000);
        let rows = peers.devices[0].store.durable().installed.keys();
        let found: Vec<_> = rows.filter(|path| path.file_name() == b"main").collect();
        assert_eq!(found, [&path(expected)]);
    }
}

#[test]
fn late_work_follows_although_it_takes_several_events_to_publish() {
    let mut peers = TestGroup::pair();
    peers.report_dirs_as(0, &[path("d")], 7_000);
    peers.witness(0, &[(path("d/old"), file(1))]);
    peers.pass(10_000);
    peers.command(1, Command::SetPaused { paused: true });
    peers.report_dirs_as(0, &[path("e")], 7_000);
    peers.witness(
        0,
        &[(path("e/old"), file(1)), (path("d"), None), (path("d/old"), None)],
    );
    peers.pass(10_000);
    peers.report_dirs_as(0, &[path("d")], 7_001);
    peers.pass(60_000);
    let backlog = (10..5_000).map(|number| (path(&format!("a/{number}")), file(number)));
    peers.witness(1, &backlog.chain([(path("d/new"), file(2))]).collect::<Vec<_>>());
    peers.command(1, Command::SetPaused { paused: false });
    peers.pass(60_000);
    let rows = peers.devices[0].store.durable().installed.keys();
    let found: Vec<_> = rows.filter(|path| path.file_name() == b"new").collect();
    assert_eq!(found, [&path("e/new")]);
}
