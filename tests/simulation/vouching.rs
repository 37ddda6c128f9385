//! The confirmations that a device needs before it evicts its copy of a file.

use p2p_sync_core::engine::{Command, FileAt, Holders, Input, Output, Reply, Request, Response, Vouch};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_tests::sim::device;

use crate::test_group::{File, TestGroup};

/// Vouches for all files that the engine believes to be there: these folders have no disk.
pub(crate) fn answer(vouch: &Vouch) -> Output {
    let held = vouch.files.iter().map(Option::is_some).collect();
    Output::Respond {
        id: vouch.id,
        response: Response::Holds(held),
    }
}

fn shared(peers: &mut TestGroup, names: &[&str]) -> Vec<FileAt> {
    let files = names.iter().zip(1..).map(|(name, number)| {
        let path = RelPath::parse(*name).expect("well-formed");
        let content = number;
        (path, File { ino: number, content })
    });
    let files: Vec<(RelPath, File)> = files.collect();
    let found: Vec<_> = files
        .iter()
        .map(|(path, file)| (path.clone(), Some(*file)))
        .collect();
    peers.report(0, &found);
    peers.pass(5_000);
    let asked = files.into_iter().filter_map(|(path, file)| {
        let content = file.observed().entry.node.content()?;
        Some(FileAt { path, content })
    });
    asked.collect()
}

fn holders(peers: &mut TestGroup, asker: usize, files: &[FileAt]) -> Holders {
    peers.command(asker, Command::WhoHolds(files.to_vec()));
    match peers.devices[asker].replies.pop() {
        Some(Ok(Reply::Holders(holders))) => holders,
        other => panic!("{other:?}"),
    }
}

fn ignore(peers: &mut TestGroup, index: usize, pattern: &str) {
    peers.tell(index, Input::IgnoreRules(device::rules(&[pattern])));
}

#[test]
fn a_device_vouches_for_what_it_has_and_not_for_what_it_ignores() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a", "b"]);
    let known = Holders {
        here: vec![true, true],
        elsewhere: vec![true, true],
        asked: 1,
    };
    assert_eq!(holders(&mut peers, 0, &files), known);
    let other = FileAt {
        content: files[1].content,
        path: files[0].path.clone(),
    };
    let found = holders(&mut peers, 0, &[other]);
    assert_eq!(
        (found.here, found.elsewhere),
        (vec![false], vec![false]),
        "of other bytes"
    );

    // That it lacks nothing says nothing of what it ignores.
    ignore(&mut peers, 1, "/a");
    assert_eq!(holders(&mut peers, 0, &files).elsewhere, [false, true]);
    peers.pass(60_000);
    assert_eq!(holders(&mut peers, 0, &files).elsewhere, [false, true]);
    let status = peers.devices[0].engine.status();
    assert!(status.peers.iter().any(|peer| peer.in_sync));
}

#[test]
fn two_that_let_go_of_a_file_at_once_do_not_rely_on_each_other() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a"]);
    // Both found before that the other has it.
    for device in [0, 1] {
        assert_eq!(holders(&mut peers, device, &files).elsewhere, [true]);
    }
    for device in [0, 1] {
        ignore(&mut peers, device, "/a");
    }
    for device in [0, 1] {
        assert_eq!(holders(&mut peers, device, &files).elsewhere, [false]);
    }
}

#[test]
fn no_answer_and_that_of_an_older_daemon_vouch_for_nothing() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a"]);
    peers.forges_answer = Box::new(|_, request| match request {
        Request::Holds { .. } => Some(Response::Same),
        _ => None,
    });
    assert_eq!(holders(&mut peers, 0, &files).elsewhere, [false]);
    peers.forges_answer = Box::new(|_, request| match request {
        Request::Holds { .. } => Some(Response::Holds(vec![true, true])),
        _ => None,
    });
    assert_eq!(
        holders(&mut peers, 0, &files).elsewhere,
        [false],
        "of the wrong length"
    );
    peers.forges_answer = Box::new(|_, _| None);
    peers.loses_question = Box::new(|_, _, request| matches!(request, Request::Holds { .. }));
    assert_eq!(holders(&mut peers, 0, &files).elsewhere, [false]);
    peers.disconnect(0, 1);
    let alone = holders(&mut peers, 0, &files);
    assert_eq!((alone.asked, alone.elsewhere), (0, vec![false]));
}
