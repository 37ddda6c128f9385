//! Progress reports between devices: peers see how much is left to fetch, and an idle group sends none.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use p2p_sync_core::engine::{Input, Lacks, Request, Response};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

fn files(numbers: std::ops::Range<u64>) -> Vec<(RelPath, Option<File>)> {
    let file = |number| {
        let path = RelPath::parse(format!("f{number}")).expect("well-formed");
        let content = number;
        (path, Some(File { ino: number, content }))
    };
    numbers.map(file).collect()
}

fn size(file: &(RelPath, Option<File>)) -> u64 {
    file.1.map_or(0, |file| file.observed().entry.node.size())
}

/// What the first device knows that the second lacks.
fn lacked(peers: &TestGroup) -> Option<Lacks> {
    peers.devices[0].engine.lacked_by(&peers.devices[1].id())
}

fn says_all(peers: &TestGroup) -> bool {
    let second = peers.devices[1].id();
    let peers = peers.devices[0].engine.status().peers;
    peers.iter().any(|peer| peer.device == second && peer.in_sync)
}

/// Two devices, of which the second can fetch nothing, and all that it says of what it lacks.
fn pair() -> (TestGroup, Rc<RefCell<Vec<Lacks>>>) {
    let mut peers = TestGroup::pair();
    peers.holds_fetches = true;
    let said: Rc<RefCell<Vec<Lacks>>> = Rc::default();
    let heard = said.clone();
    peers.loses_question = Box::new(move |_, _, request| {
        if let Request::Lacking { lacks, .. } = request {
            heard.borrow_mut().push(*lacks);
        }
        false
    });
    (peers, said)
}

#[test]
fn a_device_says_how_much_it_lacks_while_that_changes() {
    let (mut peers, said) = pair();
    let three = files(0..3);
    let bytes: u64 = three.iter().map(size).sum();
    peers.report(0, &three);
    assert_eq!(
        lacked(&peers),
        None,
        "most changes are there before anybody could ask"
    );
    peers.pass(2_000);
    assert_eq!(
        lacked(&peers),
        Some(Lacks {
            paths: 3,
            bytes,
            here: 0
        })
    );
    assert!(!says_all(&peers));

    // One of them came in part.
    let content = three[0].1.and_then(|file| file.observed().entry.node.content());
    let content: ContentHash = content.expect("a file has a content");
    peers.tell(1, Input::Parts(BTreeMap::from([(content, 1)])));
    peers.pass(2_000);
    assert_eq!(
        lacked(&peers),
        Some(Lacks {
            paths: 3,
            bytes: bytes - 1,
            here: 1
        })
    );

    // Nothing moves any more: there is nothing to say, for hours.
    let count = said.borrow().len();
    peers.pass(3 * 3_600_000);
    assert_eq!(said.borrow().len(), count);
    assert_eq!(count, 2);
}

#[test]
fn who_lacked_something_says_when_it_has_all() {
    let (mut peers, said) = pair();
    let one = files(0..1);
    peers.report(0, &one);
    peers.pass(2_000);
    assert!(lacked(&peers).is_some());
    let content = one[0].1.and_then(|file| file.observed().entry.node.content());
    peers.tell(1, Input::Fetched(content.into_iter().collect()));
    peers.pass(100);
    assert_eq!(lacked(&peers), None);
    assert!(says_all(&peers));
    let count = said.borrow().len();
    peers.pass(3_600_000);
    assert_eq!(said.borrow().len(), count);
}

/// A daemon that does not know the message takes it for a comparison of heads, and answers that.
#[test]
fn an_answer_of_an_older_daemon_does_no_harm() {
    let (mut peers, _) = pair();
    peers.forges_answer = Box::new(|asker, request| match request {
        Request::Lacking { .. } if asker == 1 => Some(Response::Heads(Vec::new())),
        _ => None,
    });
    peers.report(0, &files(0..1));
    peers.pass(2_000);
    assert_eq!(lacked(&peers), None, "it says nothing of itself, either");
    peers.holds_fetches = false;
    peers.report(0, &files(1..2));
    peers.pass(60_000);
    let told = &peers.devices[1].notified;
    let misbehaved = told.iter().any(|it| format!("{it:?}").contains("Misbehaved"));
    assert!(!misbehaved, "{told:?}");
}

#[test]
fn a_receipt_names_all_lacking_paths_and_counts_only_for_its_own_heads() {
    let (mut peers, _) = pair();
    let named = |peers: &TestGroup| {
        let paths = peers.devices[0].engine.paths_lacked_by(&peers.devices[1].id())?;
        Some(
            paths
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(" "),
        )
    };
    peers.report(0, &files(0..1));
    peers.pass(2_000);
    assert_eq!(named(&peers).as_deref(), Some("f0"));
    peers.report(0, &files(1..2));
    assert_eq!(named(&peers), None);
    peers.pass(2_000);
    assert_eq!(named(&peers).as_deref(), Some("f0 f1"));
    // Its own change moves the heads, and leaves the amount that it lacks.
    peers.report(1, &files(2..3));
    peers.pass(2_000);
    assert_eq!(named(&peers).as_deref(), Some("f0 f1"));
    peers.report(0, &files(3..258));
    peers.pass(10_000);
    assert_eq!(named(&peers), None);
}
