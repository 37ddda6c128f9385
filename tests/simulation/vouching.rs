//! The confirmations that a device needs before it evicts its copy of a file.

mod verified;

use p2p_sync_core::engine::scrub::Check;
use p2p_sync_core::engine::{
    Command, CommandId, CopyDepth, CopyReport, CopyState, ExcludeRequest, FileAt, Holders, InboundId, Input,
    Output, Reply, Request, Response, Vouch,
};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::device;

use crate::test_group::{File, TestGroup};

/// Vouches for all files that the engine believes to be there: these folders have no disk.
pub(crate) fn answer(vouch: &Vouch) -> Output {
    let held = vouch.files.iter().map(Option::is_some).collect();
    Output::Respond {
        id: vouch.id,
        response: Response::Holds(held),
    }
}

impl TestGroup {
    /// Reports the files of a device's next scrub job as intact; returns whether there was a job.
    pub(crate) fn hash_files(&mut self, index: usize) -> bool {
        let now = self.now();
        let device = &mut self.devices[index];
        let Some(job) = (!self.holds_scrubs).then(|| device.engine.poll_scrub()).flatten() else {
            return false;
        };
        let checks = vec![Check::Intact; job.files.len()];
        device.engine.scrubbed(job, checks, now, device.store.durable());
        true
    }

    fn start_check(&mut self, index: usize) {
        let (now, device) = (self.now(), &mut self.devices[index]);
        (device.engine).check_copies(CHECK, None, CopyDepth::Bytes, now, device.store.durable());
        self.flush(index);
    }

    fn check_report(&mut self, index: usize) -> Option<CopyReport> {
        self.devices[index].engine.take_copy_report(CHECK)
    }
}

const CHECK: CommandId = CommandId(8_000_000);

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

#[test]
fn hashing_may_take_longer_than_a_request_and_a_file_ignored_meanwhile_does_not_count() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a", "b"]);
    peers.holds_scrubs = true;
    peers.start_check(0);
    peers.pass(300_000);
    assert_eq!(peers.check_report(0), None);
    ignore(&mut peers, 1, "/a");
    peers.holds_scrubs = false;
    peers.flush(1);
    let report = peers.check_report(0).expect("a result");
    assert_eq!((report.files, report.unverified), (1, 0));
    assert_eq!(
        report.lacking,
        [(files[0].path.clone(), CopyState::LeftOut)].into()
    );
}

#[test]
fn an_older_release_permits_no_eviction_and_is_named_by_the_commands_that_remove_nothing() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["d/a"]);
    peers.forges_answer = Box::new(|_, request| match request {
        Request::Holds { files, .. } => Some(Response::Holds(vec![true; files.len()])),
        _ => None,
    });
    let (now, mut request) = (peers.now(), ExcludeRequest::default());
    request.dirs.extend(files[0].path.parent());
    let device = &mut peers.devices[1];
    (device.engine.exclude(CHECK, request, now, device.store.durable())).expect("started");
    peers.flush(1);
    let eviction = peers.devices[1].engine.take_eviction_report();
    assert!(eviction.removed.is_empty() && eviction.obstacles[&files[0].path].contains("older release"));

    peers.start_check(1);
    let report = peers.check_report(1).expect("a result");
    assert!(report.lacking.is_empty() && report.unverified_on == [peers.devices[0].id()].into());
    let reason = peers.leave(1, None).expect("left").unverified;
    assert!(reason.is_some_and(|reason| reason.contains(&peers.name(0))));
}

#[test]
fn an_older_release_gets_one_flag_for_each_file() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a", "b"]);
    ignore(&mut peers, 1, "/a");
    let (from, id, digest) = (peers.devices[0].id(), InboundId(1 << 40), [1; 32]);
    let request = Request::Holds { digest, files };
    peers.tell(1, Input::Request { from, id, request });
    assert_eq!(peers.answers[&id], Response::Holds(vec![false, true]));
}
