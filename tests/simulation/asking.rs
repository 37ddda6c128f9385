//! The request rate between devices, and how fast pulled events propagate.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, Notification, Request, Response, StateView};
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(number: u64) -> Option<File> {
    Some(File {
        ino: number,
        content: number,
    })
}

fn has(peers: &TestGroup, index: usize, name: &str) -> bool {
    let path = path(name);
    let state = peers.devices[index].store.durable().path_state(&path);
    state.is_some_and(|state| state.is_live(&path))
}

fn kind(request: &Request) -> &'static str {
    match request {
        Request::Heads { .. } => "heads",
        Request::Pull { .. } => "pull",
        _ => "other",
    }
}

#[test]
fn a_peer_that_sends_nothing_usable_is_asked_rarely_however_often_it_asks() {
    let mut peers = TestGroup::pair();
    let asked: Rc<RefCell<BTreeMap<(usize, &'static str), u32>>> = Rc::default();
    let count = asked.clone();
    peers.loses_question = Box::new(move |asker, _, request| {
        *count.borrow_mut().entry((asker, kind(request))).or_default() += 1;
        matches!(request, Request::Push { .. })
    });
    let count = asked.clone();
    // What is no answer to a pull comes of a pull.
    peers.forges_answer = Box::new(move |asker, request| {
        let forged = asker == 0 && matches!(request, Request::Pull { .. });
        if forged {
            *count.borrow_mut().entry((asker, kind(request))).or_default() += 1;
        }
        forged.then_some(Response::Same)
    });
    peers.report(1, &[(path("a"), file(1))]);
    peers.pass(300_000);
    let pulls = asked.borrow().get(&(0, "pull")).copied();
    assert!((1..=6).contains(&pulls.unwrap_or(0)), "{asked:?}");
    // The other asks no more than a device does that has nothing new.
    let heads = asked.borrow().get(&(1, "heads")).copied().unwrap_or(0);
    assert!(heads < 30, "{asked:?}");
    let told = peers.devices[0].notified.iter();
    let told = told.filter(|news| matches!(news, Notification::PeerMisbehaved { .. }));
    assert_eq!(told.count(), usize::try_from(pulls.unwrap_or(0)).unwrap_or(0));
    assert!(!has(&peers, 0, "a"));

    // It is asked again when the pause is over, and forgiven.
    peers.forges_answer = Box::new(|_, _| None);
    peers.pass(75_000);
    assert!(has(&peers, 0, "a"));
}

/// So many members, of whom only the first is connected with all others, and has none of the file `a` that the last made.
fn star(count: u8) -> TestGroup {
    let mut peers = TestGroup::new(count, false);
    let last = usize::from(count) - 1;
    for index in 1..=last {
        let ticket = peers.invite(0, Role::Editor);
        peers.connect(0, index);
        peers.command(index, Command::Join { ticket });
        peers.pass(10_000);
    }
    for one in 1..last {
        for other in 1..one {
            peers.connect(one, other);
        }
    }
    peers.pass(180_000);
    peers.disconnect(0, last);
    peers.report(last, &[(path("a"), file(1))]);
    peers.pass(10_000);
    peers
}

#[test]
fn what_was_pulled_is_everywhere_after_a_few_comparisons() {
    let mut peers = star(12);
    peers.connect(0, 11);
    peers.pass(1_000);
    assert!(has(&peers, 0, "a"), "it is pulled at once");
    peers.pass(20_000);
    let lacking: Vec<usize> = (0..12).filter(|index| !has(&peers, *index, "a")).collect();
    assert_eq!(lacking, Vec::<usize>::new());
}

#[test]
fn a_page_that_does_not_arrive_is_asked_for_in_smaller_ones() {
    const FITS: u32 = 100_000;
    let mut peers = TestGroup::pair();
    let lost = Rc::new(RefCell::new(0));
    let count = lost.clone();
    peers.loses_question = Box::new(move |_, _, request| match request {
        Request::Pull { max_bytes, .. } if *max_bytes > FITS => {
            *count.borrow_mut() += 1;
            true
        }
        other => matches!(other, Request::Push { .. }),
    });
    peers.report(1, &[(path("a"), file(1))]);
    peers.pass(60_000);
    assert!(has(&peers, 0, "a"));
    assert_eq!(*lost.borrow(), 4, "1024, 512, 256 and 128 KiB");
}
