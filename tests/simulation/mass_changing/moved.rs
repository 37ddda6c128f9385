//! A mass change is undone in its directory, wherever that was moved.

use super::restoring::{assert_everywhere, change, counts, one, reconnect};
use super::{Found, answer, files, gone, group, path, there};
use crate::test_group::TestGroup;

/// Returns a group with 150 files in `d`, whose inode the first device has seen.
fn group_with_dir() -> TestGroup {
    let mut peers = group(&files("d", 150, 1));
    peers.report_dirs_as(0, &[path("d")], 7_000);
    peers.pass(5_000);
    peers
}

/// Moves `d`, whose files have all been rewritten, to `e`, and puts a new directory with these files in its place.
fn move_and_reuse(peers: &mut TestGroup, new: &Found) {
    peers.report_dirs_as(0, &[path("d")], 7_001);
    peers.report_dirs_as(0, &[path("e")], 7_000);
    let old = gone("d", 150).split_off(new.len());
    peers.witness(0, &[files("e", 150, 2), new.clone(), old].concat());
    peers.pass(60_000);
}

#[test]
fn files_that_were_rewritten_before_their_rename_was_published_come_back() {
    let mut peers = group_with_dir();
    peers.report_dirs_as(0, &[path("e")], 7_000);
    let moved = [files("e", 150, 2), vec![(path("d"), None)], gone("d", 150)];
    peers.witness(0, &moved.concat());
    peers.pass(60_000);
    assert_eq!((counts(&peers), there(&peers, 1, "d/")), ([150; 3], 150));
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &[files("e", 150, 1), gone("d", 150)].concat());
}

/// The scanner leaves out a file that changes while it is read.
#[test]
fn a_rewritten_file_that_is_reported_after_the_rename_comes_back() {
    let mut peers = group_with_dir();
    peers.report_dirs_as(0, &[path("e")], 7_000);
    let mut rewritten = files("e", 150, 2);
    let late = rewritten.remove(55);
    peers.witness(0, &[rewritten, vec![(path("d"), None)], gone("d", 150)].concat());
    peers.pass(3_000);
    assert_eq!(counts(&peers), [149; 3]);
    peers.witness(0, &[late]);
    peers.pass(60_000);
    assert_eq!(counts(&peers), [150; 3]);
    peers.restart(1);
    reconnect(&mut peers, 1);
    assert_eq!(counts(&peers), [150; 3]);
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &[files("e", 150, 1), gone("d", 150)].concat());
}

#[test]
fn new_files_with_the_old_names_are_neither_undone_nor_taken_for_the_rewritten_ones() {
    for (is_published, is_restarted) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut peers = group_with_dir();
        if is_published {
            peers.witness(0, &files("d", 150, 2));
            peers.pass(5_000);
        }
        move_and_reuse(&mut peers, &[one("d/f00000", 1), one("d/f00001", 2)].concat());
        let later = [one("d/f00001", 3), one("d/f00002", 4)].concat();
        change(&mut peers, &later);
        if is_restarted {
            peers.restart(1);
            reconnect(&mut peers, 1);
        }
        assert_eq!(counts(&peers), [150; 3], "published: {is_published}");
        for (path, file) in files("d", 150, 1) {
            let node = file.map(|file| file.observed().entry.node);
            assert_eq!(
                peers.devices[1].folder.0.get(&path),
                node.as_ref(),
                "{path} is held"
            );
        }
        answer(&mut peers, 1, true);
        let rest = gone("d", 150).split_off(3);
        assert_everywhere(
            &peers,
            &[files("e", 150, 1), one("d/f00000", 1), later, rest].concat(),
        );
        assert_eq!((there(&peers, 2, "d/"), there(&peers, 2, "e/")), (3, 150));
    }
}

#[test]
fn a_rename_does_not_get_a_held_rewrite_installed() {
    let mut peers = group_with_dir();
    peers.witness(0, &files("d", 150, 2));
    peers.pass(5_000);
    move_and_reuse(&mut peers, &Vec::new());
    assert_eq!((there(&peers, 1, "d/"), there(&peers, 1, "e/")), (150, 0));
}

#[test]
fn changes_before_and_after_a_rename_are_undone_together() {
    for second in [files("e", 150, 3), gone("e", 150)] {
        let mut peers = group_with_dir();
        change(&mut peers, &files("d", 150, 2));
        move_and_reuse(&mut peers, &Vec::new());
        change(&mut peers, &second);
        assert_eq!(counts(&peers), [150; 3]);
        answer(&mut peers, 1, true);
        assert_everywhere(&peers, &[files("e", 150, 1), gone("d", 150)].concat());
    }
}

#[test]
fn deletions_by_git_in_a_renamed_repository_are_no_part_of_a_mass_change() {
    let branch = "r/.git/refs/heads/main";
    let mut peers = group(&[files("d", 150, 1), one("r/.git/HEAD", 1), one(branch, 2)].concat());
    let packed_and_moved = vec![(path("r/.git/HEAD"), None), (path(branch), None)];
    peers.witness(
        0,
        &[one("q/.git/HEAD", 1), packed_and_moved, gone("d", 150)].concat(),
    );
    peers.pass(60_000);
    assert_eq!(counts(&peers), [150; 3]);
}

#[test]
fn a_confirmation_releases_both_directories() {
    let mut peers = group_with_dir();
    change(&mut peers, &files("d", 150, 2));
    move_and_reuse(&mut peers, &Vec::new());
    answer(&mut peers, 1, false);
    assert_everywhere(&peers, &[files("e", 150, 2), gone("d", 150)].concat());
}

#[test]
fn rewritten_files_come_back_in_their_directory_although_its_name_was_reused() {
    let mut peers = group_with_dir();
    change(&mut peers, &files("d", 150, 2));
    move_and_reuse(&mut peers, &Vec::new());
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &[files("e", 150, 1), gone("d", 150)].concat());
}

#[test]
fn a_rewrite_that_ends_in_the_event_of_the_move_is_undone_whole() {
    let mut peers = group_with_dir();
    change(&mut peers, &files("d", 150, 3));
    move_and_reuse(&mut peers, &Vec::new());
    answer(&mut peers, 1, true);
    for (_, file) in files("e", 150, 1) {
        let node = file.map(|file| file.observed().entry.node);
        let mut there = peers.devices[2].folder.0.iter();
        assert!(there.any(|(at, found)| at.to_string().starts_with("e/") && Some(found) == node.as_ref()));
    }
}

#[test]
fn deleted_files_come_back_in_their_directory_although_their_names_were_reused() {
    for is_published in [true, false] {
        let mut peers = group_with_dir();
        change(&mut peers, &one("d/stays", 5));
        if is_published {
            change(&mut peers, &gone("d", 150));
        }
        peers.report_dirs_as(0, &[path("d")], 7_001);
        peers.report_dirs_as(0, &[path("e")], 7_000);
        let moved = [one("e/stays", 5), vec![(path("d/stays"), None)], gone("d", 150)];
        peers.witness(0, &moved.concat());
        peers.pass(5_000);
        let new = [one("d/f00000", 1), one("d/f00149", 2)].concat();
        change(&mut peers, &new);
        peers.restart(1);
        reconnect(&mut peers, 1);
        assert_eq!(counts(&peers), [150; 3], "published: {is_published}");
        answer(&mut peers, 1, true);
        assert_everywhere(&peers, &[files("e", 150, 1), new].concat());
        assert_eq!((counts(&peers), there(&peers, 2, "d/")), ([0; 3], 2));
    }
}

#[test]
fn an_edit_of_a_held_file_supersedes_its_moved_rewrite() {
    let mut peers = group_with_dir();
    peers.witness(0, &files("d", 150, 2));
    peers.pass(5_000);
    move_and_reuse(&mut peers, &Vec::new());
    peers.witness(1, &one("d/f00149", 1));
    peers.pass(60_000);
    assert_eq!(counts(&peers), [149; 3]);
    answer(&mut peers, 1, true);
    assert_everywhere(
        &peers,
        &[files("e", 149, 1), one("e/f00149", 1), gone("d", 150)].concat(),
    );
}
