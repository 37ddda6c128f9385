//! The install order of paths that block each other, and the scanner's reports meanwhile.

use p2p_sync_core::engine::{Input, InstallAction, InstallOutcome};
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

/// Makes directories and files at one device, and lets the other follow.
fn made(peers: &mut TestGroup, dirs: &[&str], files: &[(&str, u64)]) {
    let dirs: Vec<RelPath> = dirs.iter().map(|dir| path(dir)).collect();
    peers.report_dirs(0, &dirs);
    let files: Vec<_> = files
        .iter()
        .map(|(name, number)| (path(name), file(*number)))
        .collect();
    peers.report(0, &files);
    peers.pass(10_000);
}

fn assert_followed(peers: &mut TestGroup) {
    peers.pass(10_000);
    let files = |index: usize| {
        let mut on_disk = peers.devices[index].folder.0.clone();
        on_disk.retain(|_, node| !node.is_dir());
        on_disk
    };
    assert_eq!(files(1), files(0));
    let status = peers.devices[1].engine.status();
    assert_eq!((status.files_needed, status.stuck), (0, vec![]));
}

#[test]
fn a_file_and_a_directory_that_change_places_and_hold_each_others_bytes_come_to_an_end() {
    let mut peers = TestGroup::pair();
    peers.fetches_late = true;
    made(&mut peers, &["d"], &[("f", 1), ("d/a", 2)]);
    // The directory becomes a file with the bytes of the file, and that a directory with the bytes of what was in it.
    // What comes within 50 ms of the first is one event.
    peers.report(0, &[(path("first"), file(9))]);
    peers.report(0, &[(path("d/a"), None), (path("d"), file(1)), (path("f"), None)]);
    peers.report_dirs(0, &[path("f")]);
    peers.report(0, &[(path("f/a"), file(2))]);
    assert_followed(&mut peers);
}

#[test]
fn directories_that_become_files_with_each_others_bytes_come_to_an_end() {
    let mut peers = TestGroup::pair();
    peers.fetches_late = true;
    made(&mut peers, &["d", "e"], &[("d/a", 1), ("e/a", 2)]);
    peers.report(0, &[(path("d/a"), None), (path("d"), file(2))]);
    peers.pass(50);
    peers.report(0, &[(path("e/a"), None), (path("e"), file(1))]);
    assert_followed(&mut peers);
}

#[test]
fn what_stood_at_a_path_in_the_middle_of_an_install_that_was_undone_says_nothing() {
    let mut peers = TestGroup::pair();
    made(&mut peers, &["d"], &[]);
    // The directory holds what nobody has seen yet, so it gets its place back from the file.
    peers.refuses = Some(InstallOutcome::NotEmpty(vec![path("d/new")]));
    peers.glimpse = vec![(path("d"), file(1))];
    peers.report(0, &[(path("d"), file(1))]);
    peers.pass(100);
    peers.refuses = None;
    assert!(peers.glimpse.is_empty());
    peers.report_dirs(1, &[path("d")]);
    peers.report(1, &[(path("d/new"), file(2))]);
    assert_followed(&mut peers);
    let nodes: Vec<_> = peers.devices[0].folder.0.values().collect();
    assert_eq!(nodes.iter().filter(|node| !node.is_dir()).count(), 2, "{nodes:?}");
}

#[test]
fn a_file_that_gives_way_to_another_stands_at_its_path_until_then() {
    let mut peers = TestGroup::pair();
    made(&mut peers, &[], &[("f", 1)]);
    peers.disconnect(0, 1);
    peers.report(0, &[(path("f"), file(2))]);
    peers.report(1, &[(path("f"), file(3))]);
    peers.pass(1_000);
    peers.holds_fetches = true;
    peers.connect(0, 1);
    peers.pass(1_000);
    // The other's bytes come first, and those for the conflict copy only then.
    for numbers in [[3, 2], [2, 3]] {
        for (device, number) in numbers.into_iter().enumerate() {
            let content = file(number).and_then(|file| file.observed().entry.node.content());
            peers.tell(device, Input::Fetched(content.into_iter().collect()));
        }
        peers.pass(1_000);
    }
    peers.holds_fetches = false;
    assert_followed(&mut peers);
    assert_eq!(
        peers.devices[1].folder.0.len(),
        2,
        "{:?}",
        peers.devices[1].folder.0
    );
    for job in peers.devices.iter().flat_map(|device| &device.installs) {
        let is_taken = matches!(&job.action, InstallAction::Move { from, .. } if *from == path("f"));
        assert!(!is_taken, "{job:?}");
    }
}
