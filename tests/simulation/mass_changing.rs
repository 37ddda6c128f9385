//! Other devices hold a mass change until a user answers, and one answer applies to the whole group.

mod cost;
mod extent;
mod listing;
mod moved;
mod restoring;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, Fact, Input, MassChange, Reply};
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

type Found = Vec<(RelPath, Option<File>)>;

/// Files at the start.
const COUNT: u64 = 300;
/// A day and more: what a device wrote itself a moment ago it may write again.
const LONG_MS: u64 = 30 * 3_600 * 1_000;

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

/// Files below a directory; `content` tells their versions apart.
fn files(dir: &str, count: u64, content: u64) -> Found {
    let file = |i| File {
        ino: i + 1,
        content: content * 10_000 + i,
    };
    (0..count)
        .map(|i| (path(&format!("{dir}/f{i:05}")), Some(file(i))))
        .collect()
}

fn gone(dir: &str, count: u64) -> Found {
    let files = files(dir, count, 0).into_iter();
    files.map(|(path, _)| (path, None)).collect()
}

/// Three members that have these files, written by the first one long ago.
fn group(files: &[(RelPath, Option<File>)]) -> TestGroup {
    let mut peers = TestGroup::new(3, false);
    for index in 1..3 {
        let ticket = peers.invite(0, Role::Editor);
        peers.connect(0, index);
        peers.command(index, Command::Join { ticket });
        peers.pass(10_000);
    }
    peers.connect(1, 2);
    peers.report(0, files);
    peers.pass(LONG_MS);
    for index in 0..3 {
        assert_eq!(there(&peers, index, ""), files.len());
    }
    peers
}

/// Returns how many files a device has below a directory.
fn there(peers: &TestGroup, index: usize, dir: &str) -> usize {
    let files = peers.devices[index].folder.0.iter();
    let files = files.filter(|(path, node)| !node.is_dir() && path.to_string().starts_with(dir));
    files.count()
}

/// Tells the first device whether git tracks these files.
fn track(peers: &mut TestGroup, files: &Found, is_tracked: bool) {
    let files = files.iter().map(|(path, _)| (path.clone(), is_tracked));
    peers.tell(0, Input::Fact(Fact::GitTracked(files.collect())));
}

fn asked(peers: &TestGroup, index: usize) -> Vec<MassChange> {
    peers.devices[index].engine.status().mass_changes
}

fn answer(peers: &mut TestGroup, index: usize, restore: bool) {
    let device = peers.devices[0].id();
    peers.command(index, Command::ReviewChanges { device, restore });
    let reply = peers.reply(index).expect("accepted");
    assert_eq!(matches!(reply, Reply::Restored(_)), restore, "{reply:?}");
    peers.pass(120_000);
    for index in 0..3 {
        assert_eq!(asked(peers, index), [], "{index}");
    }
}

#[test]
fn an_emptied_folder_stays_with_the_others_and_all_are_asked() {
    let mut peers = group(&files("d", COUNT, 1));
    peers.witness(0, &gone("d", COUNT));
    peers.pass(60_000);
    for index in 0..3 {
        let expected = if index == 0 { 0 } else { 300 };
        assert_eq!(there(&peers, index, "d/"), expected);
        let [change] = &asked(&peers, index)[..] else {
            panic!("{index} has no question");
        };
        assert_eq!((change.device, change.count), (peers.devices[0].id(), COUNT));
        assert_eq!(change.examples[0], path("d/f00000"));
    }
    answer(&mut peers, 2, false);
    for index in 0..3 {
        assert_eq!(there(&peers, index, ""), 0);
    }
}

/// The first of three devices deletes its files; `members` devices are in the group then, and the others join after `wait_ms`.
fn join_after_deletion(members: usize, wait_ms: u64) -> TestGroup {
    let mut peers = TestGroup::new(3, false);
    let join = |peers: &mut TestGroup, index| {
        let ticket = peers.invite(0, Role::Editor);
        (0..index).for_each(|other| peers.connect(other, index));
        peers.command(index, Command::Join { ticket });
        peers.pass(10_000);
    };
    peers.invite(0, Role::Editor);
    (1..members).for_each(|index| join(&mut peers, index));
    peers.report(0, &files("d", COUNT, 1));
    peers.pass(LONG_MS);
    peers.witness(0, &gone("d", COUNT));
    peers.pass(wait_ms);
    (members..3).for_each(|index| join(&mut peers, index));
    peers
}

#[test]
fn a_device_that_joins_while_a_mass_change_is_held_can_undo_it() {
    let mut peers = join_after_deletion(2, 60_000);
    assert_eq!(asked(&peers, 2), asked(&peers, 1));
    assert_eq!(asked(&peers, 2)[0].count, COUNT);
    answer(&mut peers, 2, true);
    for index in 0..3 {
        assert_eq!(there(&peers, index, "d/"), 300);
    }
}

#[test]
fn a_joiner_is_not_asked_about_an_old_mass_change_or_one_from_before_the_group_had_members() {
    for (members, wait_ms) in [(1, 60_000), (2, 6 * LONG_MS)] {
        let peers = join_after_deletion(members, wait_ms);
        assert_eq!(asked(&peers, 2), [], "{members} members");
    }
}

#[test]
fn whoever_brings_the_files_back_does_so_for_all() {
    for who in 0..3 {
        let before = files("d", COUNT, 1);
        let mut peers = group(&before);
        // Half is rewritten, as by a program that encrypts, and half deleted; a new file is none of it.
        let mut changed = files("d", COUNT / 2, 7);
        changed.extend(gone("d", COUNT).split_off(150));
        changed.push((path("note"), files("x", 1, 9)[0].1));
        peers.witness(0, &changed);
        peers.pass(60_000);
        assert_eq!((there(&peers, 1, "d/"), there(&peers, 1, "note")), (300, 1));
        answer(&mut peers, who, true);
        for index in 0..3 {
            let folder = &peers.devices[index].folder.0;
            for (path, file) in &before {
                let node = file.map(|file| file.observed().entry.node);
                assert_eq!(folder.get(path), node.as_ref(), "{who} {index} {path}");
            }
            assert_eq!(there(&peers, index, "note"), 1);
        }
    }
}

#[test]
fn what_waits_still_waits_after_a_restart() {
    let mut peers = group(&files("d", COUNT, 1));
    peers.witness(0, &gone("d", COUNT));
    peers.pass(60_000);
    peers.restart(1);
    peers.connect(0, 1);
    peers.pass(60_000);
    assert_eq!((there(&peers, 1, "d/"), asked(&peers, 1)[0].count), (300, COUNT));
    peers.restart(0);
    peers.connect(0, 1);
    peers.connect(0, 2);
    answer(&mut peers, 0, true);
    assert_eq!(there(&peers, 0, "d/"), 300);
}

#[test]
fn fewer_or_less_than_half_and_what_programs_do_are_not_asked_about() {
    let all = files("d", COUNT, 1);
    let repository = [all.clone(), files("d/.git", 1, 2)].concat();
    let named_head: Found = repository
        .into_iter()
        .map(|(path, file)| {
            (
                RelPath::parse(path.to_string().replace(".git/f00000", ".git/HEAD")).unwrap(),
                file,
            )
        })
        .collect();
    let renamed = || {
        let to = files("e", COUNT, 1);
        [gone("d", COUNT), to].concat()
    };
    let cases: [(&str, &Found, Found, bool); 6] = [
        ("a hundred", &all, gone("d", 100), false),
        ("half", &all, gone("d", 150), false),
        ("more than half", &all, gone("d", 151), true),
        ("a renamed directory", &all, renamed(), false),
        ("another branch", &named_head, files("d", COUNT, 3), false),
        ("rewritten", &all, files("d", COUNT, 3), true),
    ];
    for (what, before, change, is_asked) in cases {
        let mut peers = group(before);
        track(&mut peers, &change, what == "another branch");
        peers.witness(0, &change);
        peers.pass(60_000);
        assert_eq!(!asked(&peers, 1).is_empty(), is_asked, "{what}");
        assert_eq!(!asked(&peers, 0).is_empty(), is_asked, "{what}");
    }
}

#[test]
fn files_are_rewritten_also_where_new_ones_are_moved_over_them() {
    let before = files("d", COUNT, 1);
    let mut peers = group(&before);
    let new = |(path, _): &(RelPath, Option<File>), i: u64| {
        let file = File {
            ino: 10_000 + i,
            content: 30_000 + i,
        };
        (path.clone(), Some(file))
    };
    let new: Found = before.iter().zip(0..).map(|(file, i)| new(file, i)).collect();
    let beside = |path: &RelPath| RelPath::parse(format!("{path}.new")).expect("well-formed");
    for new in new.chunks(30) {
        let written: Found = new.iter().map(|(path, file)| (beside(path), *file)).collect();
        let moved = written.iter().map(|(path, _)| (path.clone(), None));
        let moved: Found = moved.chain(new.iter().cloned()).collect();
        peers.witness(0, &written);
        peers.pass(2_000);
        peers.witness(0, &moved);
        peers.pass(2_000);
    }
    peers.pass(60_000);
    assert_eq!(asked(&peers, 1).len(), 1);
    answer(&mut peers, 1, true);
    for (path, file) in &before {
        let node = file.map(|file| file.observed().entry.node);
        assert_eq!(peers.devices[2].folder.0.get(path), node.as_ref(), "{path}");
    }
}

#[test]
fn what_others_wrote_is_nowhere_lost_by_bringing_files_back() {
    let before = [files("d", COUNT, 1), files("note", 1, 8)].concat();
    let (note, text) = before.last().cloned().expect("a file");
    let mut peers = group(&before);
    // The note takes the name of a file that was deleted; another device goes on with one that was rewritten.
    let mut changed = gone("d", 200);
    changed[0].1 = text;
    changed.push((note, None));
    changed.extend(files("d", COUNT, 7).split_off(299));
    peers.witness(0, &changed[200..]);
    peers.pass(10_000);
    peers.witness(2, &files("d", COUNT, 9)[299..]);
    peers.pass(10_000);
    peers.witness(0, &changed[..200]);
    peers.pass(60_000);
    assert_eq!(asked(&peers, 1).len(), 1);
    answer(&mut peers, 1, true);
    let later = files("d", COUNT, 9)[299].1;
    for (index, device) in peers.devices[..3].iter().enumerate() {
        for file in [text, before[0].1, later] {
            let node = file.map(|file| file.observed().entry.node);
            let mut nodes = device.folder.0.values();
            assert!(
                nodes.any(|there| Some(there) == node.as_ref()),
                "{index} {file:?}"
            );
        }
    }
}

#[test]
fn a_device_may_rewrite_its_own_work_and_go_back_to_what_was() {
    let mut peers = group(&files("d", COUNT, 1));
    // A hundred at a time, with more than the window between them.
    for part in files("d", COUNT, 2).chunks(100) {
        peers.witness(0, part);
        peers.pass(3_600_000);
    }
    peers.witness(0, &files("d", COUNT, 3));
    peers.pass(60_000);
    assert_eq!(asked(&peers, 1), [], "its own work of today");
    peers.witness(1, &files("d", COUNT, 1));
    peers.pass(60_000);
    assert_eq!(asked(&peers, 2), [], "what stood there before");
}

#[test]
fn deletions_that_their_user_confirmed_are_not_asked_about_again() {
    let mut peers = group(&files("d", COUNT, 1));
    peers.scan(0, &gone("d", COUNT));
    assert_eq!(peers.devices[0].engine.status().deletions_held, COUNT);
    peers.devices[0].next_scan = gone("d", COUNT);
    peers.command(0, Command::ConfirmDeletes { restore: false });
    peers.pass(120_000);
    for index in 0..3 {
        assert_eq!((there(&peers, index, ""), asked(&peers, index)), (0, vec![]));
    }
}

#[test]
fn a_device_that_returns_after_a_month_asks_nothing_and_revives_nothing() {
    let mut peers = group(&files("d", COUNT, 1));
    (0..2).for_each(|other| peers.disconnect(other, 2));
    for part in gone("d", 200).chunks(50) {
        peers.witness(0, part);
        peers.pass(6 * LONG_MS);
    }
    peers.restart(2);
    restoring::reconnect(&mut peers, 2);
    peers.witness(2, &gone("d", 201)[200..]);
    peers.pass(60_000);
    for index in 0..3 {
        assert_eq!((there(&peers, index, "d/"), asked(&peers, index)), (99, vec![]));
    }
}
