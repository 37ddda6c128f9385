//! The confirmations that a device needs before it evicts its copy of a file.

mod verified;

use p2p_sync_core::engine::scrub::Check;
use p2p_sync_core::engine::{
    CopyCheck, CopyDepth, CopyReport, CopyState, ExcludeRequest, FileAt, FolderCommand, InboundId, Input,
    LeaveError, Reply, Request, Response,
};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::device;

use crate::test_group::{File, TestGroup};

impl TestGroup {
    /// Reports the files of a device's next scrub job as intact; returns whether there was a job.
    pub(crate) fn hash_files(&mut self, index: usize) -> bool {
        let now = self.now();
        let device = &mut self.devices[index];
        let Some(job) = (!self.holds_scrubs)
            .then(|| device.jobs.scrubs.pop_front())
            .flatten()
        else {
            return false;
        };
        let checks = vec![Check::Intact; job.files.len()];
        device
            .engine
            .handle(Input::ScrubChecked(job, checks), now, device.store.durable());
        true
    }

    fn start_check(&mut self, index: usize) {
        self.command(
            index,
            FolderCommand::CheckCopies(CopyCheck::Folder(CopyDepth::Bytes)),
        );
    }

    fn check_report(&mut self, index: usize) -> Option<CopyReport> {
        match self.devices[index]
            .replies
            .pop_if(|it| matches!(it, Ok(Reply::Copies(_))))
        {
            Some(Ok(Reply::Copies(report))) => Some(*report),
            _ => None,
        }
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

/// Returns for each file whether another device has verified its copy.
fn elsewhere(peers: &mut TestGroup, asker: usize, files: &[FileAt]) -> Vec<bool> {
    let is_verified = |file: &FileAt| {
        let check = CopyCheck::File(file.path.clone(), CopyDepth::Bytes);
        peers.command(asker, FolderCommand::CheckCopies(check));
        let report = peers.check_report(asker).expect("a result");
        report.devices.values().any(|state| *state == CopyState::Verified)
    };
    files.iter().map(is_verified).collect()
}

/// Returns the answer of device 1 to a question.
fn answer(peers: &mut TestGroup, digest: [u8; 32], files: Vec<FileAt>) -> Response {
    let (from, id) = (peers.devices[0].id(), InboundId(1 << 40));
    let request = Request::Holds { digest, files };
    peers.tell(1, Input::Request { from, id, request });
    peers.answers[&id].clone()
}

fn ignore(peers: &mut TestGroup, index: usize, pattern: &str) {
    peers.tell(index, Input::IgnoreRules(device::rules(&[pattern])));
}

#[test]
fn a_device_vouches_for_what_it_has_and_not_for_what_it_ignores() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a", "b"]);
    assert_eq!(elsewhere(&mut peers, 0, &files), [true, true]);
    let other = FileAt {
        content: files[1].content,
        path: files[0].path.clone(),
    };
    let digest = *b"p2p-sync/copies1\x01 fifteen bytes ";
    let missing = Response::Holds(vec![true, false, false]);
    assert_eq!(answer(&mut peers, digest, vec![other]), missing, "of other bytes");

    // That it lacks nothing says nothing of what it ignores.
    ignore(&mut peers, 1, "/a");
    assert_eq!(elsewhere(&mut peers, 0, &files), [false, true]);
    peers.pass(60_000);
    assert_eq!(elsewhere(&mut peers, 0, &files), [false, true]);
    let status = peers.devices[0].engine.status();
    assert!(status.peers.iter().any(|peer| peer.in_sync));
}

#[test]
fn two_that_let_go_of_a_file_at_once_do_not_rely_on_each_other() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a"]);
    // Both found before that the other has it.
    for device in [0, 1] {
        assert_eq!(elsewhere(&mut peers, device, &files), [true]);
    }
    for device in [0, 1] {
        ignore(&mut peers, device, "/a");
    }
    for device in [0, 1] {
        assert_eq!(elsewhere(&mut peers, device, &files), [false]);
    }
}

#[test]
fn a_missing_or_malformed_answer_vouches_for_nothing() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a"]);
    peers.forges_answer = Box::new(|_, request| match request {
        Request::Holds { .. } => Some(Response::Same),
        _ => None,
    });
    assert_eq!(elsewhere(&mut peers, 0, &files), [false]);
    peers.forges_answer = Box::new(|_, request| match request {
        Request::Holds { .. } => Some(Response::Holds(vec![true, true])),
        _ => None,
    });
    assert_eq!(elsewhere(&mut peers, 0, &files), [false], "of the wrong length");
    peers.forges_answer = Box::new(|_, _| None);
    peers.loses_question = Box::new(|_, _, request| matches!(request, Request::Holds { .. }));
    assert_eq!(elsewhere(&mut peers, 0, &files), [false]);
    peers.disconnect(0, 1);
    assert_eq!(elsewhere(&mut peers, 0, &files), [false]);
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
fn an_answer_with_one_flag_for_each_file_permits_no_eviction_and_no_departure() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["d/a"]);
    peers.forges_answer = Box::new(|_, request| match request {
        Request::Holds { files, .. } => Some(Response::Holds(vec![true; files.len()])),
        _ => None,
    });
    let mut request = ExcludeRequest::default();
    request.dirs.extend(files[0].path.parent());
    peers.command(1, FolderCommand::Exclude(request));
    peers.pass(300_000);
    let Ok(Reply::Excluded(eviction)) = peers.reply(1) else {
        panic!("no report")
    };
    assert!(eviction.removed.is_empty() && eviction.obstacles[&files[0].path].contains("did not answer"));

    peers.start_check(1);
    peers.pass(300_000);
    let lacking = peers.check_report(1).expect("a result").lacking;
    assert_eq!(lacking, [(files[0].path.clone(), CopyState::NoAnswer)].into());
    assert!(matches!(peers.leave(1, None), Err(LeaveError::OnlyCopy(_))));
}

#[test]
fn a_question_without_a_depth_confirms_no_copy() {
    let mut peers = TestGroup::pair();
    let files = shared(&mut peers, &["a", "b"]);
    assert_eq!(answer(&mut peers, [1; 32], files), Response::Ack);
}
