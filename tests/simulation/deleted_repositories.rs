//! A deleted git directory is restored for a concurrent commit, and for nothing else.

use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

/// Everything that the git directory ever has, in byte order.
const NAMES: [&str; 6] = ["HEAD", "config", "refs", "refs/main", "refs/x", "refs/y"];

fn path(name: &str) -> RelPath {
    RelPath::parse(format!(".git/{name}")).expect("well-formed")
}

/// Writes or deletes files in one event.
fn change(peers: &mut TestGroup, device: usize, names: &[&str], version: Option<u64>) {
    let found = NAMES.iter().zip(0..).filter(|(name, _)| names.contains(name));
    let found = found.map(|(name, number)| {
        let ino = version.map(|version| version * 1_000 + number);
        (path(name), ino.map(|ino| File { ino, content: ino }))
    });
    peers.witness(device, &found.collect::<Vec<_>>());
    peers.pass(5_000);
}

fn to_restore(peers: &TestGroup) -> Vec<&'static str> {
    let dir = GitDir::containing(&path("HEAD"), |_| true).expect("a git directory");
    let files = dir.files_to_restore(peers.devices[0].store.durable(), NAMES.into_iter().map(path));
    let is_listed = |name: &&str| files.iter().any(|(file, _)| *file == path(name));
    NAMES.into_iter().filter(is_listed).collect()
}

/// The first device writes some files while the second deletes others.
fn work_apart(peers: &mut TestGroup, written: &[&str], deleted: &[&str], version: u64) {
    peers.disconnect(0, 1);
    change(peers, 0, written, Some(version));
    change(peers, 1, deleted, None);
    peers.connect(0, 1);
    peers.pass(5_000);
}

/// Returns a group whose repository was deleted beside these writes, and then restored.
fn restored_after(written: &[&str]) -> TestGroup {
    let mut peers = TestGroup::pair();
    peers.report_dirs(0, &[RelPath::parse(".git").expect("well-formed"), path("refs")]);
    change(&mut peers, 0, &["HEAD", "config", "refs/main"], Some(1));
    work_apart(&mut peers, written, &NAMES[..4], 2);
    let mut files = to_restore(&peers);
    assert!(files.contains(&"config") && files.contains(&"refs/main"));
    // The new ref has kept its directory.
    files.retain(|name| *name != "refs");
    change(&mut peers, 0, &files, Some(1));
    assert_eq!(to_restore(&peers), [""; 0]);
    peers
}

#[test]
fn a_restored_repository_can_be_deleted_in_several_events() {
    for written in [&["refs/x"][..], &["HEAD", "refs/x"]] {
        for first in [["HEAD", "config"], ["config", "HEAD"]] {
            let mut peers = restored_after(written);
            for name in first.into_iter().chain(["refs/main", "refs/x", "refs"]) {
                change(&mut peers, 1, &[name], None);
                assert_eq!(to_restore(&peers), [""; 0], "{written:?}, {first:?}, {name}");
            }
        }
    }
}

#[test]
fn a_restored_repository_is_restored_again_for_another_commit() {
    for written in [&["refs/x"][..], &["refs/y"], &["HEAD", "refs/y"]] {
        let mut peers = restored_after(&["HEAD", "refs/x"]);
        work_apart(&mut peers, written, &NAMES[..5], 3);
        let files = to_restore(&peers);
        assert!(
            files.contains(&"config") && files.contains(&"refs/main"),
            "{written:?}"
        );
    }
}

#[test]
fn an_interrupted_restore_is_resumed() {
    let mut peers = restored_after(&["refs/x"]);
    work_apart(&mut peers, &["refs/y"], &NAMES[..5], 3);
    change(&mut peers, 0, &["config", "refs/main", "refs/x"], Some(1));
    assert!(to_restore(&peers).contains(&"HEAD"));
}
