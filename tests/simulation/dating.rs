//! A directory's date is published and installed after its entries.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, FoundBy, Input, InstallAction};
use p2p_sync_core::ledger::Item;
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{EPOCH_MS, File, TestGroup, directory};

const DATE: i64 = 1_500_000_000_000_000_000;

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(number: u64) -> Option<File> {
    Some(File {
        ino: number,
        content: number,
    })
}

/// Tells a device that its scanner found a directory with a date that somebody set.
fn report_date(peers: &mut TestGroup, index: usize, dir: &str, date: i64) {
    report_date_by(peers, index, dir, date, FoundBy::Look);
}

fn report_date_by(peers: &mut TestGroup, index: usize, dir: &str, date: i64, found_by: FoundBy) {
    let row = peers.devices[index].store.durable().installed.get(&path(dir));
    let mut after = directory(row.map_or(0, |row| row.fingerprint.ino));
    after.entry.mtime_ns = date;
    peers.found(index, vec![(path(dir), Some(after))], found_by);
}

/// What a device was asked to install, in order: the paths, and the dates of directories.
fn installed(peers: &TestGroup, index: usize) -> Vec<(String, i64)> {
    let jobs = peers.devices[index].installs.iter();
    let jobs = jobs.map(|job| {
        let date = match &job.action {
            InstallAction::Put { entry, .. } | InstallAction::SetMeta { entry } if entry.node.is_dir() => {
                entry.mtime_ns
            }
            _ => 0,
        };
        (job.path.to_string(), date)
    });
    jobs.collect()
}

/// The date of a directory as a device has it, and the number of its events.
fn date_at(peers: &TestGroup, index: usize, dir: &str) -> (i64, u64) {
    let device = &peers.devices[index];
    let row = &device.store.durable().installed[&path(dir)];
    (row.entry.mtime_ns, device.engine.own_seq())
}

#[test]
fn a_date_is_published_after_what_lies_below_and_set_when_that_has_come() {
    let mut peers = TestGroup::pair();
    peers.fetches_late = true;
    peers.report(0, &[(path("first"), file(1))]);
    peers.report_dirs(0, &[path("d"), path("d/sub")]);
    report_date(&mut peers, 0, "d", DATE);
    peers.report(0, &[(path("d/sub/large"), file(2))]);
    peers.pass(10_000);
    let dates = peers.devices[0].changes_by_event().into_iter().map(|items| {
        let date = |item: &Item| matches!(item, Item::Put(put) if put.entry.mtime_ns == DATE);
        (items.len(), items.iter().any(date))
    });
    let dates: Vec<(usize, bool)> = dates.collect();
    assert_eq!(dates[dates.len() - 2..], [(3, false), (1, true)]);
    let named = |path: &str, date| (path.to_owned(), date);
    let jobs = installed(&peers, 1);
    let expected = [
        named("d", 0),
        named("d/sub", 0),
        named("d/sub/large", 0),
        named("d", DATE),
    ];
    assert_eq!(jobs[jobs.len() - 4..], expected);
    assert_eq!(date_at(&peers, 1, "d").0, DATE);
}

#[test]
fn a_date_waits_for_a_file_that_cannot_be_had_and_nobody_spins() {
    let mut peers = TestGroup::pair();
    peers.holds_fetches = true;
    peers.report_dirs(0, &[path("d")]);
    peers.report(0, &[(path("d/large"), file(2))]);
    peers.pass(1_000);
    report_date(&mut peers, 0, "d", DATE);
    peers.pass(600_000);
    assert_eq!(date_at(&peers, 1, "d").0, 0);
    // Started anew, it fetches the file, and remembers the date.
    peers.holds_fetches = false;
    peers.restart(1);
    peers.scan(1, &[]);
    peers.connect(0, 1);
    peers.pass(10_000);
    assert_eq!(date_at(&peers, 1, "d").0, DATE);
}

#[test]
fn dates_are_said_once_whoever_sets_them() {
    let mut peers = TestGroup::pair();
    peers.report_dirs(0, &[path("d")]);
    peers.pass(1_000);
    report_date(&mut peers, 1, "d", DATE);
    peers.pass(1_000);
    let before = [0, 1].map(|index| date_at(&peers, index, "d"));
    assert_eq!(before.map(|(date, _)| date), [DATE; 2]);
    // What the scanner saw before the store knew of the install, and what says nothing of the date.
    report_date(&mut peers, 0, "d", DATE);
    peers.report_dirs(0, &[path("d")]);
    peers.pass(10_000);
    assert_eq!([0, 1].map(|index| date_at(&peers, index, "d")), before);
}

#[test]
fn a_joiners_directory_gets_the_groups_date_and_his_new_ones_keep_theirs() {
    let mut peers = TestGroup::new(2, false);
    peers.report_dirs(0, &[path("both")]);
    peers.pass(1_000);
    report_date(&mut peers, 0, "both", DATE);
    peers.pass(1_000);
    peers.holds_scans = true;
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    peers.holds_scans = false;
    let dirs = ["both", "his"].map(|dir| (path(dir), Some(directory(0))));
    peers.found(1, dirs.into(), FoundBy::Scan);
    for dir in ["both", "his"] {
        report_date_by(&mut peers, 1, dir, DATE + 9_000_000_000, FoundBy::Scan);
    }
    peers.scan(1, &[]);
    peers.pass(10_000);
    for index in [0, 1] {
        assert_eq!(date_at(&peers, index, "both").0, DATE, "{index}");
        assert_eq!(date_at(&peers, index, "his").0, DATE + 9_000_000_000, "{index}");
    }
}

#[test]
fn a_full_scan_finds_only_dates_from_before_the_directory_was_there() {
    let mut peers = TestGroup::pair();
    peers.report_dirs(0, &[path("d")]);
    peers.pass(10_000);
    let since = i64::try_from(EPOCH_MS).expect("in this age") * 1_000_000;
    let before = date_at(&peers, 1, "d");
    for (date, is_told) in [(since + 15_000_000_000, false), (DATE, true)] {
        report_date_by(&mut peers, 1, "d", date, FoundBy::Scan);
        peers.pass(1_000);
        assert_eq!(date_at(&peers, 1, "d") != before, is_told);
    }
}

#[test]
fn a_date_waits_for_a_file_below_that_is_still_written() {
    let mut peers = TestGroup::pair();
    peers.report_dirs(0, &[path("d")]);
    peers.pass(1_000);
    peers.tell(0, Input::Unfinished([path("d/film")].into()));
    report_date(&mut peers, 0, "d", DATE);
    peers.pass(10_000);
    assert_eq!(date_at(&peers, 0, "d").0, 0);
    peers.tell(0, Input::Unfinished([].into()));
    peers.pass(1_000);
    assert_eq!([0, 1].map(|index| date_at(&peers, index, "d").0), [DATE; 2]);
}

#[test]
fn a_date_does_not_undo_a_mode_that_is_not_installed_yet() {
    let mut peers = TestGroup::pair();
    peers.report_dirs(0, &[path("d")]);
    peers.pass(10_000);
    peers.holds_installs = true;
    let mut closed = directory(0);
    (closed.entry.mode, closed.fingerprint.mode) = (0o700, 0o700);
    peers.report(0, &[(path("d/secret"), file(1))]);
    peers.pass(1_000);
    peers.found(0, vec![(path("d"), Some(closed))], FoundBy::Look);
    peers.pass(1_000);
    // After a chown, the scanner cannot tell that nobody has set the date.
    report_date(&mut peers, 1, "d", DATE);
    peers.pass(1_000);
    peers.let_install();
    peers.pass(60_000);
    for device in &peers.devices {
        assert_eq!(device.store.durable().installed[&path("d")].entry.mode, 0o700);
    }
}
