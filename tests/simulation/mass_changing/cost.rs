//! A finished mass change adds nothing to the cost of a save or a restart, and can still be continued and undone.

use p2p_sync_sim::store::queries;

use super::listing::{assert_listed, undo};
use super::restoring::{counts, reconnect};
use super::{Found, answer, files, gone, group, path, there};
use crate::test_group::{File, TestGroup};

const FILES: u64 = 2_000;
const DELETED: u64 = 1_500;
const PAUSE_MS: u64 = 15_000;

fn note(content: u64) -> Found {
    vec![(path("note"), Some(File { ino: 9_999, content }))]
}

/// Returns a group whose first device has deleted many of its files: old ones, which raises a question, or new ones.
fn after_deletion(are_old: bool) -> TestGroup {
    let all = files("d", FILES, 1);
    let mut peers = group(&[note(1), all[..all.len() * usize::from(are_old)].to_vec()].concat());
    if !are_old {
        peers.report(0, &all);
        peers.pass(60_000);
    }
    peers.witness(0, &gone("d", DELETED));
    peers.pass(PAUSE_MS);
    peers
}

fn queries_of(peers: &mut TestGroup, work: impl FnOnce(&mut TestGroup)) -> u64 {
    let before = queries();
    work(peers);
    peers.pass(PAUSE_MS);
    queries() - before
}

#[test]
fn a_save_reads_nothing_about_the_deleted_files() {
    for are_old in [false, true] {
        let mut peers = after_deletion(are_old);
        for content in 2..5 {
            let queries = queries_of(&mut peers, |peers| peers.witness(0, &note(content)));
            assert!(queries < DELETED / 5, "{queries} queries; old files: {are_old}");
        }
        if are_old {
            assert_eq!(counts(&peers), [DELETED; 3]);
            answer(&mut peers, 1, true);
        } else {
            assert_listed(&peers, &[DELETED]);
            undo(&mut peers, 1, 0);
        }
        assert_eq!(there(&peers, 2, "d/") as u64, FILES);
    }
}

#[test]
fn a_restart_reads_nothing_about_them_and_nor_does_a_save_after_the_window() {
    let mut peers = after_deletion(false);
    for _ in 0..2 {
        let queries = queries_of(&mut peers, |peers| peers.restart(1));
        assert!(queries < DELETED / 5, "{queries} queries");
    }
    reconnect(&mut peers, 1);
    peers.pass(11 * 60_000);
    let queries = queries_of(&mut peers, |peers| peers.witness(0, &note(2)));
    assert!(queries < DELETED / 5, "{queries} queries");
    assert_listed(&peers, &[DELETED]);
    undo(&mut peers, 1, 0);
    assert_eq!(there(&peers, 2, "d/") as u64, FILES);
}

#[test]
fn a_deletion_that_continues_after_saves_and_a_restart_is_one_change() {
    let mut peers = after_deletion(false);
    queries_of(&mut peers, |peers| peers.witness(0, &note(2)));
    peers.restart(1);
    reconnect(&mut peers, 1);
    queries_of(&mut peers, |peers| {
        peers.witness(0, &gone("d", DELETED + 5)[1_500..]);
    });
    assert_listed(&peers, &[DELETED + 5]);
}

#[test]
fn later_copies_of_the_deleted_files_end_the_question() {
    let mut peers = after_deletion(true);
    queries_of(&mut peers, |peers| peers.witness(0, &note(2)));
    let mut copies = files("copies", DELETED, 1);
    for file in copies.iter_mut().filter_map(|(_, file)| file.as_mut()) {
        file.ino += 10_000;
    }
    queries_of(&mut peers, |peers| peers.witness(0, &copies));
    assert_eq!(counts(&peers), [0; 3]);
}
