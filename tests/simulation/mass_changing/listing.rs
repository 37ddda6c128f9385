//! However many contents vanish, the change is held or listed, and one command undoes it.

use p2p_sync_core::engine::{Command, FolderMode, FoundBy, MassReport, Reply};
use p2p_sync_core::rel_path::RelPath;

use super::restoring::{assert_everywhere, change, counts, one, reconnect};
use super::{Found, LONG_MS, answer, files, gone, group, path, there, track};
use crate::test_group::{File, TestGroup};

const MINUTE_MS: u64 = 60_000;

pub(super) fn listed(peers: &TestGroup, index: usize) -> Vec<MassReport> {
    let mut reports = peers.devices[index].engine.mass_reports(peers.now().wall_ms);
    reports.retain(|report| report.listed.is_some());
    reports
}

/// Checks that nobody is asked, and that every device lists changes of these sizes, newest first.
#[track_caller]
pub(super) fn assert_listed(peers: &TestGroup, sizes: &[u64]) {
    assert_eq!(counts(peers), [0; 3]);
    for index in 0..3 {
        let found = listed(peers, index);
        let found: Vec<u64> = found
            .iter()
            .map(|it| it.counts.deletions + it.counts.rewrites)
            .collect();
        assert_eq!(found, sizes, "on {index}");
    }
}

/// Undoes the listed change at a position.
pub(super) fn undo(peers: &mut TestGroup, index: usize, at: usize) {
    let report = listed(peers, index).remove(at);
    let change = (report.device, Some(report.listed.expect("listed").0));
    peers.command(index, Command::RestoreChanges { change, within: None });
    peers.pass(120_000);
    std::assert_matches!(peers.reply(index), Ok(Reply::Restored(_)));
}

pub(super) fn locked(found: Found) -> Found {
    let renamed = |(name, file): (RelPath, _)| (path(&format!("{name}.locked")), file);
    found.into_iter().map(renamed).collect()
}

/// Returns a group in which the second device wrote 150 photos, and the steps that rename each on the first and overwrite it.
fn received_photos() -> (TestGroup, Vec<(Found, Found)>) {
    let mut peers = group(&[]);
    peers.report(1, &files("d", 150, 1));
    peers.pass(MINUTE_MS);
    let rows = &peers.devices[0].store.durable().installed;
    let steps = files("d", 150, 1).into_iter().map(|(name, file)| {
        let (ino, content) = (rows[&name].fingerprint.ino, file.expect("a file").content);
        let at = |content| locked(vec![(name.clone(), Some(File { ino, content }))]);
        (
            [at(content), vec![(name.clone(), None)]].concat(),
            at(content + 10_000),
        )
    });
    let steps = steps.collect();
    (peers, steps)
}

#[test]
fn files_that_are_renamed_and_then_overwritten_are_held_and_get_their_names_back() {
    for is_one_by_one in [false, true] {
        let (mut peers, steps) = received_photos();
        peers.disconnect(0, 2);
        peers.disconnect(1, 2);
        let (renames, writes): (Vec<Found>, Vec<Found>) = steps.iter().cloned().unzip();
        if is_one_by_one {
            for step in steps.iter().flat_map(|(rename, write)| [rename, write]) {
                peers.witness(0, step);
                peers.pass(300);
            }
        } else {
            change(&mut peers, &renames.concat());
            assert_listed(&peers, &[]);
            change(&mut peers, &writes.concat());
        }
        peers.restart(1);
        reconnect(&mut peers, 1);
        reconnect(&mut peers, 2);
        assert_eq!(counts(&peers), [150; 3], "one by one: {is_one_by_one}");
        let held = peers.devices[1].engine.mass_reports(peers.now().wall_ms);
        assert_eq!((held.len(), held[0].directory.clone()), (1, Some(path("d"))));
        assert_eq!(held[0].held, if is_one_by_one { 50 } else { 70 });
        answer(&mut peers, 1, true);
        assert_everywhere(&peers, &files("d", 150, 1));
        assert_listed(&peers, &[]);
    }
}

#[test]
fn files_that_are_replaced_under_new_names_are_held() {
    // The watcher reports deletions late, so any number of new files may come first.
    for ahead in [1, 100, 300] {
        let mut peers = group(&files("d", 300, 1));
        let (junk, originals) = (locked(files("d", 300, 2)), gone("d", 300));
        for (junk, originals) in junk.chunks(ahead).zip(originals.chunks(ahead)) {
            for step in [junk, originals] {
                peers.witness(0, step);
                peers.pass(300);
            }
        }
        peers.pass(MINUTE_MS);
        assert_eq!(counts(&peers), [300; 3], "{ahead} ahead");
        answer(&mut peers, 1, true);
        assert_everywhere(&peers, &files("d", 300, 1));
    }
}

#[test]
fn new_files_beside_the_loss_of_a_minority_raise_no_question() {
    for (old, new) in [(400, 150), (150, 400)] {
        let mut peers = group(&files("d", old, 1));
        peers.witness(0, &locked(files("d", new, 2)));
        peers.pass(MINUTE_MS);
        change(&mut peers, &gone("d", 150));
        assert_listed(&peers, &[150]);
    }
}

#[test]
fn an_accepted_change_stays_accepted_when_more_files_change() {
    let mut peers = group(&files("d", 330, 1));
    let edits = files("d", 220, 2);
    peers.witness(0, &edits[..110]);
    peers.pass(MINUTE_MS);
    answer(&mut peers, 1, false);
    peers.witness(0, &edits[110..111]);
    peers.pass(MINUTE_MS);
    peers.restart(2);
    reconnect(&mut peers, 2);
    assert_listed(&peers, &[110]);
    assert!((0..3).all(|index| !listed(&peers, index)[0].is_unexpected));
    // The answer does not cover another mass change.
    change(&mut peers, &edits[111..].to_vec());
    assert_listed(&peers, &[110, 110]);
    assert!((0..3).all(|index| listed(&peers, index)[0].is_unexpected));
}

#[test]
fn a_rename_does_not_make_a_content_the_renamers_work() {
    let (mut peers, steps) = received_photos();
    let (renames, writes): (Vec<Found>, Vec<Found>) = steps.into_iter().unzip();
    change(&mut peers, &renames.concat());
    peers.pass(30 * MINUTE_MS);
    change(&mut peers, &writes.concat());
    assert_eq!(counts(&peers), [150; 3]);
}

#[test]
fn a_change_of_mode_does_not_make_a_content_the_changers_work() {
    let mut peers = group(&files("d", 150, 1));
    let chmod = files("d", 150, 1).into_iter().map(|(name, file)| {
        let mut seen = file.expect("a file").observed();
        (seen.entry.mode, seen.fingerprint.mode) = (0o600, 0o600);
        (name, Some(seen))
    });
    peers.found(0, chmod.collect(), FoundBy::Watcher);
    peers.pass(30 * MINUTE_MS);
    change(&mut peers, &files("d", 150, 2));
    assert_eq!(counts(&peers), [150; 3]);
}

#[test]
fn files_that_are_moved_onto_one_name_come_back() {
    let mut peers = group(&files("d", 150, 1));
    for (name, file) in files("d", 150, 1) {
        peers.witness(0, &[(path("d/last"), file), (name, None)]);
        peers.pass(300);
    }
    peers.pass(MINUTE_MS);
    assert_eq!(counts(&peers), [149; 3]);
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &files("d", 149, 1));
}

#[test]
fn new_files_with_old_dates_may_be_deleted_at_once_but_not_overwritten() {
    for (after, pause_ms, count) in [
        (gone("d", 150), MINUTE_MS, 0),
        (gone("d", 150), 120 * MINUTE_MS, 150),
        (files("d", 150, 2), MINUTE_MS, 150),
    ] {
        let mut peers = group(&[]);
        change(&mut peers, &files("d", 150, 1));
        peers.pass(pause_ms);
        change(&mut peers, &after);
        assert_eq!(counts(&peers), [count; 3], "after {pause_ms} ms");
        if count == 0 {
            assert_listed(&peers, &[150]);
            assert!(!listed(&peers, 1)[0].is_unexpected);
            undo(&mut peers, 0, 0);
            assert_everywhere(&peers, &files("d", 150, 1));
            assert_listed(&peers, &[]);
        }
    }
}

#[test]
fn a_change_over_hours_is_listed_across_restarts_and_a_faster_one() {
    let before = [files("d", 150, 1), files("rest", 400, 3), files("build", 150, 4)].concat();
    let mut peers = group(&before);
    for (number, part) in files("d", 150, 2).chunks(10).enumerate() {
        peers.witness(0, part);
        peers.pass(25 * MINUTE_MS);
        if number == 5 {
            change(&mut peers, &gone("build", 150));
            peers.pass(25 * MINUTE_MS);
        }
        if number % 4 == 0 {
            peers.restart(1);
            reconnect(&mut peers, 1);
        }
    }
    peers.pass(LONG_MS);
    change(&mut peers, &one("note", 1));
    assert_listed(&peers, &[150, 150]);
    assert!(listed(&peers, 1)[0].is_unexpected);
    undo(&mut peers, 1, 0);
    assert_everywhere(
        &peers,
        &[files("d", 150, 1), gone("build", 150), one("note", 1)].concat(),
    );
    assert_listed(&peers, &[150]);
    peers.pass(6 * LONG_MS);
    assert_listed(&peers, &[]);
    assert_eq!(peers.devices[1].engine.listed_events(peers.now().wall_ms), []);
}

#[test]
fn a_minority_of_the_files_is_listed_and_accepting_it_ends_the_warning() {
    let mut peers = group(&[files("d", 400, 1), one("letter", 1)].concat());
    change(&mut peers, &one("letter", 2));
    change(&mut peers, &files("d", 150, 2));
    assert_listed(&peers, &[150]);
    assert!(listed(&peers, 2)[0].is_unexpected);
    answer(&mut peers, 1, false);
    assert!(!listed(&peers, 2)[0].is_unexpected);
    undo(&mut peers, 2, 0);
    assert_everywhere(&peers, &[files("d", 400, 1), one("letter", 2)].concat());
}

#[test]
fn of_two_listed_passes_the_first_is_undone_directly_or_after_the_second() {
    for order in [&[1][..], &[0, 0]] {
        let mut peers = group(&files("d", 400, 1));
        for content in [2, 3] {
            change(&mut peers, &files("d", 150, content));
            peers.pass(60 * MINUTE_MS);
        }
        assert_listed(&peers, &[150, 150]);
        order.iter().for_each(|at| undo(&mut peers, 1, *at));
        assert_everywhere(&peers, &files("d", 400, 1));
        assert_eq!(there(&peers, 0, "d"), 400);
    }
}

#[test]
fn undoing_a_listed_change_does_not_answer_a_held_one() {
    let mut peers = group(&[files("build", 150, 1), files("d", 150, 2)].concat());
    change(&mut peers, &gone("build", 150));
    peers.pass(60 * MINUTE_MS);
    change(&mut peers, &gone("d", 150));
    undo(&mut peers, 1, 0);
    assert_everywhere(&peers, &files("build", 150, 1));
    assert_eq!(counts(&peers), [150; 3]);
}

#[test]
fn only_what_git_tracks_is_spared_the_question() {
    for is_tracked in [false, true] {
        let mut peers = group(&[files("d", 150, 1), one(".git/HEAD", 1)].concat());
        track(&mut peers, &gone("d", 150), is_tracked);
        change(&mut peers, &gone("d", 150));
        if is_tracked {
            assert_listed(&peers, &[150]);
        } else {
            assert_eq!(counts(&peers), [150; 3]);
        }
    }
}

#[test]
fn a_directory_is_unguarded_until_ten_minutes_after_its_marker_is_deleted() {
    for (pause_ms, count) in [(0, 0), (11 * MINUTE_MS, 150)] {
        let mut peers = group(&[files("d", 150, 1), one("d/.p2psync-unguarded", 1)].concat());
        change(&mut peers, &vec![(path("d/.p2psync-unguarded"), None)]);
        peers.pass(pause_ms);
        change(&mut peers, &gone("d", 150));
        assert_eq!(counts(&peers), [count; 3]);
    }
}

#[test]
fn a_send_only_device_may_empty_itself_and_can_undo() {
    let mut peers = group(&files("d", 150, 1));
    peers.reconfigure(0, |config| config.mode = FolderMode::SendOnly);
    change(&mut peers, &gone("d", 150));
    assert_listed(&peers, &[150]);
    undo(&mut peers, 0, 0);
    assert_everywhere(&peers, &files("d", 150, 1));
    change(&mut peers, &files("d", 150, 2));
    answer(&mut peers, 0, true);
    assert_everywhere(&peers, &files("d", 150, 1));
}

#[test]
fn a_device_without_the_guard_still_lists() {
    let mut peers = group(&files("d", 150, 1));
    for index in 0..3 {
        peers.reconfigure(index, |config| config.mass_guard = None);
    }
    change(&mut peers, &gone("d", 150));
    assert_listed(&peers, &[150]);
}

#[test]
fn deleting_the_result_of_a_held_rewrite_does_not_end_the_hold() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &files("d", 150, 2));
    peers.pass(30 * MINUTE_MS);
    change(&mut peers, &gone("d", 150));
    assert_eq!(counts(&peers), [150; 3]);
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &files("d", 150, 1));
}

#[test]
fn a_file_replaces_a_held_directory_after_the_confirmation() {
    let mut peers = group(&files("d", 150, 1));
    peers.witness(0, &[gone("d", 150), one("d", 1)].concat());
    peers.pass(MINUTE_MS);
    assert_eq!(counts(&peers), [150; 3]);
    answer(&mut peers, 1, false);
    assert_everywhere(&peers, &[gone("d", 150), one("d", 1)].concat());
}

#[test]
fn the_loss_of_accepted_work_is_listed_and_undone_by_itself() {
    for untouched in [0, 250] {
        for loss in [files("d", 150, 3), gone("d", 150), files("d", 150, 1)] {
            let mut peers = group(&files("d", 150 + untouched, 1));
            change(&mut peers, &files("d", 150, 2));
            answer(&mut peers, 1, false);
            change(&mut peers, &loss);
            assert_listed(&peers, &[150, 150]);
            undo(&mut peers, 1, 0);
            assert_everywhere(&peers, &files("d", 150, 2));
        }
    }
}

#[test]
fn two_passes_in_one_listing_are_undone_together() {
    let mut peers = group(&files("d", 400, 1));
    for content in [2, 3] {
        change(&mut peers, &files("d", 150, content));
    }
    assert_listed(&peers, &[150]);
    undo(&mut peers, 1, 0);
    assert_everywhere(&peers, &files("d", 400, 1));
}

#[test]
fn files_that_are_destroyed_one_by_one_in_several_steps_get_their_first_content_back() {
    let renamed = |number: usize| {
        [
            locked(files("d", 150, 2))[number].clone(),
            gone("d", 150)[number].clone(),
        ]
        .to_vec()
    };
    for (is_renamed, untouched) in [(false, 0), (true, 0), (false, 300)] {
        let before = files("d", 150 + untouched, 1);
        let mut peers = group(&before);
        for (number, junk) in files("d", 150, 2).into_iter().enumerate() {
            let mut steps = vec![vec![junk], vec![gone("d", 150)[number].clone()]];
            if is_renamed {
                steps[1] = locked(steps[1].clone());
                steps.insert(1, renamed(number));
            }
            for step in steps {
                peers.witness(0, &step);
                peers.pass(300);
            }
        }
        peers.pass(MINUTE_MS);
        if untouched == 0 {
            answer(&mut peers, 1, true);
        } else {
            undo(&mut peers, 1, 0);
        }
        assert_everywhere(&peers, &before);
    }
}

#[test]
fn a_change_soon_after_an_undo_is_listed_by_itself() {
    let mut peers = group(&[files("a", 400, 1), files("b", 400, 2)].concat());
    change(&mut peers, &gone("a", 150));
    undo(&mut peers, 1, 0);
    change(&mut peers, &gone("b", 120));
    assert_listed(&peers, &[120]);
    assert!(listed(&peers, 1)[0].is_unexpected);
}

#[test]
fn deleted_own_work_does_not_excuse_the_other_files_that_go_with_it() {
    for (old, deleted, count) in [(22, 22, 22), (5, 5, 5), (22, 11, 161), (22, 3, 0), (400, 22, 0)] {
        let mut peers = group(&files("old", old, 1));
        change(&mut peers, &files("new", 150, 2));
        change(&mut peers, &[gone("new", 150), gone("old", deleted)].concat());
        assert_eq!(counts(&peers), [count; 3], "{deleted} of {old}");
        if count > 0 {
            answer(&mut peers, 1, true);
            assert_everywhere(&peers, &files("old", old, 1));
        }
    }
}

#[test]
fn a_burst_of_reverts_is_listed_and_undone_without_the_days_work() {
    for (count, is_tracked, sizes) in [(36, false, &[39][..]), (10, false, &[]), (15, true, &[])] {
        let mut peers = group(&[files("d", count, 1), files("e", 3, 2), files("work", 80, 3)].concat());
        peers.report(1, &files("d", count, 4));
        change(&mut peers, &files("work", 80, 5));
        track(&mut peers, &files("d", count, 1), is_tracked);
        change(&mut peers, &[files("d", count, 1), gone("e", 3)].concat());
        peers.restart(2);
        reconnect(&mut peers, 2);
        assert_listed(&peers, sizes);
        if !sizes.is_empty() {
            assert!((0..3).all(|index| listed(&peers, index)[0].reverts == Some(count)));
            answer(&mut peers, 1, false);
            peers.restart(2);
            reconnect(&mut peers, 2);
            assert_eq!(listed(&peers, 2)[0].reverts, None);
            undo(&mut peers, 2, 0);
            assert_everywhere(
                &peers,
                &[files("d", count, 4), files("e", 3, 2), files("work", 80, 5)].concat(),
            );
        }
    }
}
