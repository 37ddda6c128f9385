//! A restore is the inverse of exactly the mass change, whoever answers and whenever.

use p2p_sync_core::engine::{
    Command, CommandError, FetchFailure, FoundBy, Input, InstallOutcome, Reply, RestoreFailure,
    RestoreOutcome, RestoreReport,
};
use p2p_sync_core::ledger::{EventKind, Item};
use p2p_sync_core::tree::Node;

use super::{Found, LONG_MS, answer, asked, files, gone, group, path, there, track};
use crate::test_group::{File, TestGroup};

pub(super) fn one(name: &str, content: u64) -> Found {
    vec![(
        path(name),
        Some(File {
            ino: 900_000 + content,
            content,
        }),
    )]
}

/// Makes changes on the first device, 40 to an event, so that the others install some before they ask.
pub(super) fn change(peers: &mut TestGroup, changes: &Found) {
    for part in changes.chunks(40) {
        peers.witness(0, part);
        peers.pass(100);
    }
    peers.pass(5_000);
}

#[track_caller]
pub(super) fn assert_everywhere(peers: &TestGroup, expected: &Found) {
    for (index, device) in peers.devices.iter().enumerate() {
        for (path, file) in expected {
            let node = file.map(|file| file.observed().entry.node);
            assert_eq!(device.folder.0.get(path), node.as_ref(), "{path} on {index}");
        }
    }
}

pub(super) fn counts(peers: &TestGroup) -> [u64; 3] {
    [0, 1, 2].map(|index| asked(peers, index).iter().map(|change| change.count).sum())
}

pub(super) fn reconnect(peers: &mut TestGroup, index: usize) {
    for other in (0..3).filter(|other| *other != index) {
        peers.connect(index, other);
    }
    peers.pass(20_000);
}

fn preview(peers: &TestGroup, index: usize) -> RestoreReport {
    let device = &peers.devices[index];
    device
        .engine
        .preview_restore(&peers.devices[0].id(), device.store.durable())
        .expect("a question")
}

fn report(peers: &mut TestGroup, index: usize) -> RestoreReport {
    match peers.reply(index) {
        Ok(Reply::Restored(report)) | Err(CommandError::NotRestored(report)) => report,
        other => panic!("no report: {other:?}"),
    }
}

fn restore_command(peers: &TestGroup) -> Command {
    Command::ReviewChanges {
        device: peers.devices[0].id(),
        restore: true,
    }
}

#[test]
fn unrelated_work_is_neither_held_nor_undone() {
    for (who, mass) in [
        (0, gone("photos", 150)),
        (1, files("photos", 150, 2)),
        (2, gone("photos", 150)),
    ] {
        let photos = files("photos", 150, 1);
        let mut peers = group(
            &[
                photos.clone(),
                one("letter", 1),
                one("thesis/text", 2),
                one("junk", 3),
            ]
            .concat(),
        );
        let (before, after) = (
            one("letter", 4),
            [one("thesis/text", 5), vec![(path("junk"), None)]].concat(),
        );
        for changes in [&before, &mass, &after] {
            change(&mut peers, changes);
        }
        let work = [before, after].concat();
        assert_everywhere(&peers, &work);
        let expected = preview(&peers, 0);
        peers.pass(3_600_000);
        change(&mut peers, &files("later", 400, 3));
        for index in 0..3 {
            peers.restart(index);
            reconnect(&mut peers, index);
            assert_eq!(preview(&peers, index), expected);
        }
        assert_eq!(counts(&peers), [150; 3]);
        answer(&mut peers, who, true);
        assert_everywhere(&peers, &[photos, work].concat());
    }
}

#[test]
fn small_directories_deleted_in_the_same_operation_come_back() {
    let deleted = [
        files("a", 3, 2),
        files("docs", 30, 3),
        files("photos/2023", 150, 1),
        one("photos/cover", 1),
    ]
    .concat();
    let mut peers = group(&[deleted.clone(), files("rest", 400, 4)].concat());
    change(
        &mut peers,
        &deleted.iter().map(|(path, _)| (path.clone(), None)).collect(),
    );
    assert_eq!(counts(&peers), [184; 3]);
    answer(&mut peers, 0, true);
    assert_everywhere(&peers, &deleted);
}

#[test]
fn deletions_before_a_pause_stay_deleted_unless_files_were_written_with_them() {
    for (written, count) in [(Vec::new(), 150), (files("encrypted", 30, 3), 180)] {
        let photos = files("photos", 150, 1);
        let mut peers = group(&[files("old", 30, 2), photos.clone()].concat());
        peers.report_dirs_as(0, &[path("old")], 7_000);
        peers.pass(5_000);
        change(
            &mut peers,
            &[written, gone("old", 30), vec![(path("old"), None)]].concat(),
        );
        peers.pass(15_000);
        change(&mut peers, &gone("photos", 150));
        assert_eq!(counts(&peers), [count; 3]);
        answer(&mut peers, 1, true);
        assert_everywhere(&peers, &photos);
        assert_eq!(there(&peers, 0, "old/") as u64, count - 150);
        assert_eq!(peers.devices[0].folder.0.contains_key(&path("old")), count > 150);
    }
}

#[test]
fn the_log_of_a_database_that_was_not_deleted_is_not_restored() {
    let mut peers = group(
        &[
            files("photos", 150, 1),
            one("db-wal", 1),
            one("travel-journal", 2),
        ]
        .concat(),
    );
    let mut database = File {
        ino: 7_000,
        content: 3,
    }
    .observed();
    if let Node::File { size, .. } = &mut database.entry.node {
        *size = 4_096;
    }
    peers.found(0, vec![(path("db"), Some(database))], FoundBy::Watcher);
    peers.pass(60_000);
    let logs = vec![(path("db-wal"), None), (path("travel-journal"), None)];
    change(&mut peers, &[logs, gone("photos", 150)].concat());
    answer(&mut peers, 1, true);
    assert_everywhere(
        &peers,
        &[vec![(path("db-wal"), None)], one("travel-journal", 2)].concat(),
    );
}

#[test]
fn a_confirmation_does_not_cover_the_next_mass_change() {
    for is_local in [false, true] {
        let mut peers = group(&[files("photos", 300, 1), files("work", 150, 2)].concat());
        if is_local {
            peers.scan(0, &gone("photos", 300));
            peers.devices[0].next_scan = gone("photos", 300);
            peers.command(0, Command::ConfirmDeletes { restore: false });
            peers.pass(5_000);
        } else {
            change(&mut peers, &gone("photos", 300));
            answer(&mut peers, 1, false);
        }
        change(&mut peers, &gone("work", 150));
        assert_eq!(counts(&peers), [150; 3]);
        answer(&mut peers, 1, true);
        assert_everywhere(&peers, &[gone("photos", 300), files("work", 150, 2)].concat());
    }
}

#[test]
fn checkouts_and_virtual_environments_raise_no_question() {
    for (dir, marker) in [("src", ".git/HEAD"), ("tool/venv/lib", "tool/venv/pyvenv.cfg")] {
        let mut peers = group(&[files(dir, 150, 1), one(marker, 1)].concat());
        track(&mut peers, &gone(dir, 150), dir == "src");
        change(&mut peers, &gone(dir, 150));
        assert_eq!((counts(&peers), there(&peers, 1, dir)), ([0; 3], 0));
    }
}

#[test]
fn a_deleted_or_encrypted_repository_raises_the_question() {
    let object = format!(".git/objects/ab/{}", "c".repeat(38));
    for damage in [vec![(path(".git/HEAD"), None)], one(&object, 3)] {
        let mut peers = group(&[files("src", 150, 1), one(".git/HEAD", 1), one(&object, 2)].concat());
        track(&mut peers, &gone("src", 150), true);
        change(&mut peers, &[damage, files("src", 150, 2)].concat());
        answer(&mut peers, 1, true);
        assert_everywhere(&peers, &files("src", 150, 1));
    }
}

#[test]
fn files_that_cannot_be_fetched_are_reported_and_stay_held() {
    let photos = files("d", 150, 1);
    let mut peers = group(&photos);
    change(&mut peers, &gone("d", 150));
    peers.holds_fetches = true;
    let events = peers.devices[0].engine.own_seq();
    peers.command(0, restore_command(&peers));
    peers.pass(5_000);
    assert_eq!(
        peers.devices[0].engine.own_seq(),
        events,
        "published before the bytes arrived"
    );
    peers.holds_fetches = false;
    let mut contents: Vec<_> = photos
        .iter()
        .filter_map(|(_, file)| (*file)?.observed().entry.node.content())
        .collect();
    for reason in [FetchFailure::NoSource, FetchFailure::Disk("full".into())] {
        peers.tell(
            0,
            Input::FetchFailed {
                content: contents.pop().expect("a content"),
                reason,
            },
        );
    }
    peers.tell(0, Input::Fetched(contents));
    peers.pass(60_000);
    let Err(CommandError::NotRestored(report)) = peers.reply(0) else {
        panic!("no failure")
    };
    assert_eq!(
        report[148].1,
        RestoreOutcome::Failed(RestoreFailure::Disk("full".into()))
    );
    assert_eq!(report[149].1, RestoreOutcome::Failed(RestoreFailure::NoSource));
    // Deleting a restored file is ordinary work.
    change(&mut peers, &gone("d", 1));
    peers.restart(1);
    reconnect(&mut peers, 1);
    assert_eq!(
        (counts(&peers), there(&peers, 0, "d"), there(&peers, 1, "d")),
        ([2; 3], 147, 149)
    );
    answer(&mut peers, 0, true);
    assert_everywhere(&peers, &[&gone("d", 1), &photos[1..]].concat());
}

#[test]
fn a_locked_file_is_reported_and_restored_after_the_unlock() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &files("d", 150, 2));
    peers.acquire(0, "d/f00149").expect("a lock");
    peers.command(1, restore_command(&peers));
    peers.pass(60_000);
    let report = report(&mut peers, 1);
    assert_eq!(report[149].1, RestoreOutcome::Failed(RestoreFailure::Locked));
    assert_eq!(counts(&peers), [1; 3]);
    peers.release(0, "d/f00149").expect("released");
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &files("d", 150, 1));
}

#[test]
fn later_and_offline_edits_remain_the_current_file() {
    let mut peers = group(&files("d", 150, 1));
    peers.disconnect(0, 2);
    peers.disconnect(1, 2);
    let (offline, later) = (one("d/f00003", 1), one("d/f00149", 2));
    peers.witness(2, &offline);
    change(&mut peers, &gone("d", 150));
    change(&mut peers, &later);
    assert_eq!(preview(&peers, 1)[149].1, RestoreOutcome::KeptBoth);
    answer(&mut peers, 1, true);
    reconnect(&mut peers, 2);
    assert_everywhere(&peers, &[offline, later].concat());
    assert_eq!((counts(&peers), there(&peers, 2, "d")), ([0; 3], 152));
}

#[test]
fn an_edit_that_lost_to_a_rewrite_becomes_the_file() {
    let mut peers = group(&files("d", 150, 1));
    peers.disconnect(0, 2);
    peers.disconnect(1, 2);
    let offline = one("d/f00149", 1);
    peers.witness(2, &offline);
    peers.pass(5_000);
    change(&mut peers, &files("d", 150, 2));
    reconnect(&mut peers, 2);
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &[files("d", 149, 1), offline].concat());
    assert_eq!(there(&peers, 0, "d"), 150);
}

#[test]
fn a_second_pass_is_undone_with_the_first_but_a_later_save_is_kept() {
    let mut peers = group(&files("d", 150, 1));
    for content in [2, 3] {
        change(&mut peers, &files("d", 150, content));
    }
    peers.pass(60_000);
    let saved = one("d/f00149", 1);
    change(&mut peers, &saved);
    peers.restart(1);
    reconnect(&mut peers, 1);
    assert_eq!(preview(&peers, 1), preview(&peers, 0));
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &[files("d", 149, 1), saved].concat());
    assert_eq!(there(&peers, 2, "d"), 151);
}

#[test]
fn the_rest_of_a_deletion_that_outlasts_the_restore_is_held() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &gone("d", 130));
    peers.command(1, restore_command(&peers));
    change(&mut peers, &gone("d", 150).split_off(130));
    assert_eq!((counts(&peers), there(&peers, 2, "d")), ([20; 3], 150));
}

#[test]
fn restored_files_are_guarded_again() {
    let mut peers = group(&files("d", 150, 1));
    for content in [2, 3] {
        change(&mut peers, &files("d", 150, content));
        answer(&mut peers, 0, true);
        assert_everywhere(&peers, &files("d", 150, 1));
    }
}

#[test]
fn consecutive_mass_changes_are_undone_together() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &files("d", 150, 2));
    peers.pass(LONG_MS);
    change(&mut peers, &gone("d", 150));
    answer(&mut peers, 0, true);
    assert_everywhere(&peers, &files("d", 150, 1));
}

#[test]
fn a_large_restore_spans_several_batches() {
    let mut peers = group(&files("d", 2_500, 1));
    change(&mut peers, &gone("d", 2_500));
    assert_eq!(counts(&peers), [2_500; 3]);
    assert!(there(&peers, 1, "d") > 1_000);
    answer(&mut peers, 0, true);
    assert_everywhere(&peers, &files("d", 2_500, 1));
    let items = peers.devices[1].changes_by_event().concat();
    let puts = items
        .iter()
        .filter(|item| matches!(item, Item::Put(put) if !put.entry.node.is_dir()));
    assert_eq!(puts.count(), 5_000, "only the answering device publishes");
    assert!(
        !items
            .iter()
            .any(|item| matches!(item, Item::Reviewed { restore: true, .. }))
    );
}

#[test]
fn a_request_to_restore_deletes_nothing_and_leaves_the_question_open() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &gone("d", 150));
    let (device, size) = (peers.devices[0].id(), peers.log(1, 0).size());
    peers.forge(
        0,
        EventKind::Work,
        vec![Item::Reviewed {
            device,
            size,
            restore: true,
        }],
        None,
        &[1, 2],
    );
    let held = there(&peers, 1, "d");
    peers.pass(60_000);
    assert!(held > 0 && there(&peers, 1, "d") == held && !asked(&peers, 1).is_empty());
    peers.command(1, restore_command(&peers));
    peers.pass(120_000);
    for index in [1, 2] {
        assert_eq!((there(&peers, index, "d"), asked(&peers, index)), (150, vec![]));
    }
}

#[test]
fn a_hold_stored_by_an_older_release_survives_the_upgrade() {
    let mut peers = group(&files("d", 150, 1));
    let from = peers.log(1, 0).size();
    change(&mut peers, &gone("d", 150));
    let mut tables = peers.devices[1].store.durable().clone();
    let row = [
        *peers.devices[0].id().short().as_bytes(),
        from.to_le_bytes(),
        120_u64.to_le_bytes(),
    ];
    tables
        .settings
        .remove("mass_bursts")
        .expect("the current setting");
    tables.settings.insert("mass_changes".into(), row.concat());
    peers.devices[1].store.restore(tables);
    for _ in 0..2 {
        peers.restart(1);
        reconnect(&mut peers, 1);
        assert_eq!((counts(&peers), there(&peers, 1, "d")), ([150; 3], 70));
    }
}

#[test]
fn merging_many_conflicts_raises_no_question() {
    let mut peers = group(&[]);
    peers.disconnect(0, 2);
    peers.disconnect(1, 2);
    change(&mut peers, &files("d", 150, 1));
    peers.witness(2, &files("d", 150, 2));
    reconnect(&mut peers, 2);
    assert_eq!(there(&peers, 0, "d"), 300);
    let paths = peers.devices[0].folder.0.keys();
    let copies = paths.filter(|path| path.to_string().contains("conflict"));
    let merged: Found = copies
        .map(|copy| (copy.clone(), None))
        .chain(files("d", 150, 3))
        .collect();
    peers.witness(0, &merged);
    peers.pass(60_000);
    assert_eq!(counts(&peers), [0; 3]);
    assert_everywhere(&peers, &merged);
}

#[test]
fn files_that_were_encrypted_and_then_renamed_come_back() {
    let before = [files("d", 150, 1), one("top", 1), files("rest", 400, 3)].concat();
    let mut peers = group(&before);
    change(&mut peers, &files("d", 3, 2));
    let encrypted = files("d", 150, 2)
        .into_iter()
        .map(|(name, file)| (path(&format!("{name}.enc")), file));
    let changes: Found = encrypted
        .chain(gone("d", 150))
        .chain([(path("top"), None)])
        .collect();
    peers.witness(0, &changes);
    peers.pass(60_000);
    answer(&mut peers, 1, true);
    assert_everywhere(&peers, &before);
}

#[test]
fn nothing_is_restored_before_its_content_is_durable() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &gone("d", 150));
    let events = peers.devices[0].engine.own_seq();
    peers.refuses = Some(InstallOutcome::Failed("fsync".into()));
    peers.command(0, restore_command(&peers));
    peers.pass(60_000);
    let report = report(&mut peers, 0);
    assert_eq!(
        report[0].1,
        RestoreOutcome::Failed(RestoreFailure::Disk("fsync".into()))
    );
    (peers.refuses, peers.holds_installs) = (None, true);
    peers.command(0, restore_command(&peers));
    peers.pass(60_000);
    assert_eq!(peers.devices[0].engine.own_seq(), events);
    peers.let_install();
    peers.pass(60_000);
    assert_everywhere(&peers, &files("d", 150, 1));
}

#[test]
fn a_restore_of_unpublished_deletions_replies_when_the_files_are_back() {
    let photos = files("d", 150, 1);
    let mut peers = group(&photos);
    peers.scan(1, &gone("d", 150));
    peers.holds_fetches = true;
    let device = &mut peers.devices[1];
    device.replies.clear();
    let needed = device.engine.contents_to_restore(None, device.store.durable());
    peers.command(1, Command::RestoreDeletions);
    peers.pass(120_000);
    assert_eq!(peers.devices[1].replies, []);
    let mut contents: Vec<_> = needed.into_values().map(|(content, _)| content).collect();
    let (content, reason) = (contents.pop().expect("a content"), FetchFailure::NoSource);
    peers.tell(1, Input::Fetched(contents));
    peers.tell(1, Input::FetchFailed { content, reason });
    peers.pass(3_000);
    let Err(CommandError::NotRestored(report)) = peers.reply(1) else {
        panic!("no failure")
    };
    assert_eq!(report[148].1, RestoreOutcome::Undeleted);
    assert_eq!(report[149].1, RestoreOutcome::Failed(RestoreFailure::NoSource));
    peers.holds_fetches = false;
    peers.pass(60_000);
    assert_everywhere(&peers, &photos);
}

#[test]
fn a_held_file_that_a_receiver_renamed_is_reported_as_moved() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &gone("d", 150));
    let (from, to) = (path("d/f00149"), path("e/f00149"));
    let ino = peers.devices[1].store.durable().installed[&from].fingerprint.ino;
    peers.witness(
        1,
        &[(to.clone(), Some(File { ino, content: 10_149 })), (from, None)],
    );
    peers.pass(5_000);
    assert_eq!(preview(&peers, 2)[149].1, RestoreOutcome::Moved(to));
}

#[test]
fn an_ignored_file_is_skipped_and_stays_pending() {
    let mut peers = group(&files("d", 150, 1));
    change(&mut peers, &files("d", 150, 2));
    peers.tell(1, Input::IgnoreRules(p2p_sync_sim::device::rules(&["f00149"])));
    peers.pass(5_000);
    assert_eq!(preview(&peers, 1)[149].1, RestoreOutcome::Ignored);
    peers.command(1, restore_command(&peers));
    peers.pass(60_000);
    let report = report(&mut peers, 1);
    assert_eq!(report[149].1, RestoreOutcome::Ignored);
    assert_eq!(counts(&peers), [1; 3]);
    answer(&mut peers, 2, true);
    assert_everywhere(&peers, &files("d", 149, 1));
    assert_eq!(counts(&peers), [0; 3]);
}
