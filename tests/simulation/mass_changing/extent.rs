//! An undo restores the damaged files where they last were, and leaves other work alone.

use p2p_sync_core::engine::{Command, FoundBy, Reply};
use p2p_sync_core::tree::Node;

use super::listing::{assert_listed, listed, locked, undo};
use super::restoring::{assert_everywhere, change, counts, one, reconnect};
use super::{Found, answer, files, gone, group, path, there};

#[test]
fn sorted_files_are_restored_in_their_new_directory() {
    let disguise = [locked(files("album", 150, 1)), gone("album", 150)].concat();
    for (steps, left) in [
        (vec![files("album", 150, 2)], 150),
        (vec![gone("album", 150)], 150),
        (vec![disguise, locked(files("album", 150, 2))], 300),
    ] {
        for is_held in [true, false] {
            let mut peers = group(&files("d", 150, 1));
            peers.disconnect(0, 2);
            peers.disconnect(1, 2);
            change(&mut peers, &[files("album", 150, 1), gone("d", 150)].concat());
            steps.iter().for_each(|step| change(&mut peers, step));
            reconnect(&mut peers, 2);
            assert_eq!(counts(&peers), [150; 3]);
            assert_eq!(there(&peers, 2, "d/"), 150, "the originals are held");
            answer(&mut peers, 1, is_held);
            if !is_held {
                undo(&mut peers, 1, 0);
            }
            assert_everywhere(&peers, &[files("album", 150, 1), gone("d", 150)].concat());
            assert_eq!(there(&peers, 2, ""), left);
        }
    }
}

#[test]
fn a_move_into_a_generated_directory_does_not_excuse_a_deletion() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &[files("build", 150, 1), gone("d", 150)].concat());
    change(&mut peers, &gone("build", 150));
    assert_eq!(counts(&peers), [150; 3]);
}

fn photos_and_thesis(photos: u64, thesis: u64) -> Found {
    [files("photos", 130, photos), files("thesis", 15, 10 + thesis)].concat()
}

#[test]
fn edits_in_another_directory_and_at_another_time_stay() {
    for (is_held, is_earlier) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut peers = group(&photos_and_thesis(1, 1));
        let mut steps = [files("photos", 130, 2), files("thesis", 15, 12)];
        steps.rotate_left(is_earlier.into());
        for step in steps {
            peers.witness(0, &step);
            peers.pass(30_000);
        }
        assert_eq!(counts(&peers), [130; 3]);
        answer(&mut peers, 1, is_held);
        if !is_held {
            assert_listed(&peers, &[130]);
            undo(&mut peers, 1, 0);
        }
        assert_everywhere(&peers, &photos_and_thesis(1, 2));
    }
}

#[test]
fn the_time_that_a_large_file_takes_is_not_a_pause() {
    let mut peers = group(&[files("photos", 130, 1), files("videos", 15, 3)].concat());
    peers.witness(0, &files("photos", 130, 2));
    for (path, file) in files("videos", 15, 4) {
        peers.pass(30_000);
        let mut seen = file.expect("a file").observed();
        if let Node::File { size, .. } = &mut seen.entry.node {
            *size = 1 << 30;
        }
        peers.found(0, vec![(path, Some(seen))], FoundBy::Watcher);
    }
    peers.pass(30_000);
    assert_eq!(counts(&peers), [145; 3]);
}

#[test]
fn an_undo_of_one_directory_leaves_the_rest_to_decide() {
    for case in 0..8 {
        let (index, is_held, restores_rest) = (case % 2, case & 2 > 0, case & 4 > 0);
        let mut peers = group(&photos_and_thesis(1, 1));
        change(&mut peers, &photos_and_thesis(2, 2));
        if !is_held {
            answer(&mut peers, 1, false);
        }
        let number = listed(&peers, index).pop().and_then(|it| Some(it.listed?.0));
        let (change, within) = ((peers.devices[0].id(), number), Some([path("photos")].into()));
        peers.command(index, Command::RestoreChanges { change, within });
        peers.pass(120_000);
        std::assert_matches!(peers.reply(index), Ok(Reply::Restored(_)));
        assert_everywhere(&peers, &files("photos", 130, 1));
        peers.restart(2);
        reconnect(&mut peers, 2);
        if is_held {
            assert_eq!(counts(&peers), [15; 3], "case {case}");
            answer(&mut peers, 2, restores_rest);
        } else if restores_rest {
            undo(&mut peers, 2, 0);
        }
        assert_everywhere(&peers, &photos_and_thesis(1, if restores_rest { 1 } else { 2 }));
    }
}

#[test]
fn files_that_are_sorted_within_an_unguarded_directory_are_restored_there() {
    let mut peers = group(&files("build", 150, 1));
    let sorted = [files("build/x", 150, 1), gone("build", 150)].concat();
    change(&mut peers, &sorted);
    change(&mut peers, &files("build/x", 150, 2));
    undo(&mut peers, 1, 0);
    assert_everywhere(&peers, &sorted);
}

#[test]
fn an_undo_in_a_work_tree_keeps_the_commit() {
    let refs = |version| {
        [
            one(".git/reftable/tables.list", version),
            one(".git/index", version + 10),
        ]
        .concat()
    };
    let mut peers = group(&[files("src", 150, 1), refs(1)].concat());
    super::track(&mut peers, &gone("src", 150), true);
    change(&mut peers, &[files("src", 150, 2), refs(2)].concat());
    undo(&mut peers, 1, 0);
    assert_everywhere(&peers, &[files("src", 150, 1), refs(2)].concat());
}
