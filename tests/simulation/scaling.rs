//! The cost of large groups and long histories, counted in messages and queries. No gossip is delivered in these groups.
//!
//! `GROUP_SIZE` sets the size of the partly connected group; the test prints its counts.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, Input, LockCommand, Request, Summary};
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::store::{event_reads, version_scans};

use crate::test_group::{File, TestGroup};

/// Large enough for summaries, and for the square to exceed every bound below.
const SIZE: usize = 20;
/// Enough to publish a change, and less than any wait for a summary.
const AT_ONCE_MS: u64 = 500;
const HOUR_MS: u64 = 3_600_000;

fn path() -> RelPath {
    RelPath::parse("a").expect("well-formed")
}

fn save(group: &mut TestGroup, by: usize, number: u64) {
    let (ino, content) = (number, number);
    group.report(by, &[(path(), Some(File { ino, content }))]);
}

fn connect_all(mut group: TestGroup) -> TestGroup {
    for one in 0..group.devices.len() {
        (0..one).for_each(|other| group.connect_at_once(one, other));
    }
    group.pass(10_000);
    group
}

/// Counts all requests and summaries from now on.
fn count_messages(group: &mut TestGroup) -> Rc<Cell<usize>> {
    let count = Rc::new(Cell::new(0));
    let (requests, summaries) = (count.clone(), count.clone());
    let note = |count: &Cell<usize>| {
        count.set(count.get() + 1);
        false
    };
    group.loses_question = Box::new(move |_, _, _| note(&requests));
    group.loses_summary = Box::new(move |_, _| note(&summaries));
    count
}

/// Returns the connected devices that a device does not show as in sync.
fn unconfirmed(group: &TestGroup, on: usize) -> Vec<usize> {
    let peers = group.devices[on].engine.status().peers.into_iter();
    let index = |id| group.devices.iter().position(|device| device.id() == id);
    let behind = peers.filter(|peer| peer.connected && !peer.in_sync);
    let mut behind: Vec<usize> = behind.filter_map(|peer| index(peer.device)).collect();
    behind.sort_unstable();
    behind
}

#[track_caller]
fn assert_all_confirmed(group: &TestGroup) {
    let events = group.devices[0].engine.status().events;
    for (index, device) in group.devices.iter().enumerate() {
        let status = device.engine.status();
        assert_eq!((status.events, status.files_total), (events, 1), "device {index}");
        assert_eq!(unconfirmed(group, index), [0_usize; 0], "device {index}");
    }
}

#[test]
fn an_edit_costs_four_messages_per_device_and_is_confirmed_everywhere_at_once() {
    let mut group = connect_all(TestGroup::large(SIZE));
    let messages = count_messages(&mut group);
    for (number, author) in (1..).zip([3, 3, 7]) {
        messages.set(0);
        save(&mut group, author, number);
        group.pass(AT_ONCE_MS);
        assert_all_confirmed(&group);
        group.pass(60_000);
        assert!(messages.get() <= 4 * SIZE, "{} messages", messages.get());
    }
}

#[test]
fn an_idle_device_compares_heads_every_ten_minutes() {
    for group in [TestGroup::pair(), connect_all(TestGroup::large(SIZE))] {
        let (size, mut group) = (group.devices.len(), group);
        group.pass(HOUR_MS);
        let messages = count_messages(&mut group);
        group.pass(HOUR_MS);
        assert!(
            (5 * size..=7 * size).contains(&messages.get()),
            "{}",
            messages.get()
        );
    }
}

#[test]
fn lost_summaries_and_pushes_only_delay_delivery_and_confirmations() {
    let mut group = connect_all(TestGroup::large(SIZE));
    group.loses_summary = Box::new(|_, _| true);
    group.loses_question = Box::new(|_, to, request| to % 2 == 0 && matches!(request, Request::Push { .. }));
    save(&mut group, 3, 1);
    group.pass(20_000);
    assert_all_confirmed(&group);
}

#[test]
fn devices_without_summaries_exchange_confirmations_directly() {
    let mut group = TestGroup::large(SIZE);
    group.loses_summary = Box::new(|from, to| from < 3 || to < 3);
    let mut group = connect_all(group);
    for (number, author) in (1..).zip([0, 5, 1]) {
        save(&mut group, author, number);
        group.pass(AT_ONCE_MS);
        assert_all_confirmed(&group);
    }
}

#[test]
fn a_device_that_lacks_the_file_is_confirmed_nowhere_and_delays_no_other() {
    let mut group = connect_all(TestGroup::large(SIZE));
    group.command(9, Command::SetPaused { paused: true });
    save(&mut group, 3, 1);
    group.pass(AT_ONCE_MS);
    assert_eq!(unconfirmed(&group, 3), [9]);
    for wait in [2_000, 60_000] {
        group.pass(wait);
        for index in (0..SIZE).filter(|index| *index != 9) {
            assert_eq!(unconfirmed(&group, index), [9], "device {index}");
        }
    }
    group.disconnect(3, 9);
    group.command(9, Command::SetPaused { paused: false });
    group.pass(AT_ONCE_MS);
    assert_all_confirmed(&group);
}

#[test]
fn a_summary_does_not_confirm_the_recipients_own_change() {
    let mut group = connect_all(TestGroup::large(SIZE));
    let digest = Rc::new(Cell::new([0; 32]));
    let reported = digest.clone();
    group.loses_question = Box::new(move |_, _, request| {
        if let Request::InSync { digest, .. } = request {
            reported.set(*digest);
        }
        false
    });
    group.command(9, Command::SetPaused { paused: true });
    save(&mut group, 3, 1);
    group.pass(AT_ONCE_MS);
    let summary = Summary {
        digest: digest.get(),
        devices: vec![group.devices[9].id().short()],
    };
    let (liar, now) = (group.devices[5].id(), group.now());
    for (index, is_believed) in [(3, false), (4, true)] {
        let device = &mut group.devices[index];
        device
            .engine
            .handle(Input::Summary(liar, summary.clone()), now, device.store.durable());
        assert_eq!(!unconfirmed(&group, index).contains(&9), is_believed);
    }
}

/// Each device is connected to a server, device 0, and to ten others.
#[test]
fn an_edit_reaches_a_partly_connected_group_with_a_bounded_number_of_messages_per_device() {
    let size = std::env::var("GROUP_SIZE").map_or(40, |size| size.parse().expect("a number"));
    let mut group = TestGroup::large(size);
    for one in 1..size {
        group.connect_at_once(0, one);
        for step in [1, 2, 5, 11, 17] {
            group.connect_at_once(one, 1 + (one - 1 + step) % (size - 1));
        }
    }
    group.pass(10_000);
    let messages = count_messages(&mut group);
    for (number, author, most) in [(1, 0, 4), (2, 7, 40)] {
        messages.set(0);
        save(&mut group, author, number);
        group.pass(180_000);
        assert_all_confirmed(&group);
        println!(
            "{size} devices, edit on device {author}: {} messages",
            messages.get()
        );
        assert!(messages.get() <= most * size);
    }
}

#[test]
fn a_join_does_not_read_all_versions_of_a_file_for_each_lock() {
    const SAVES: u64 = 60;
    let mut group = TestGroup::new(2, false);
    let ticket = group.invite(0, Role::Editor);
    let resource = Resource::file(path()).expect("a file");
    for number in 1..=SAVES {
        let acquire = LockCommand::Acquire {
            resource: resource.clone(),
            until_ms: None,
            note: String::new(),
            wait: Duration::ZERO,
        };
        group.command(0, Command::Lock(acquire));
        group.pass(1_000);
        save(&mut group, 0, number);
        group.pass(1_000);
        let resource = resource.clone();
        group.command(0, Command::Lock(LockCommand::Release { resource }));
        group.pass(40_000);
    }
    assert!(group.devices[0].replies.iter().all(Result::is_ok));
    let before = version_scans();
    group.connect(0, 1);
    group.command(1, Command::Join { ticket });
    group.pass(10_000);
    assert_all_confirmed(&group);
    let scans = version_scans() - before;
    assert!(scans < SAVES / 4, "{scans} scans");
}

#[test]
fn saving_many_files_twice_reads_no_event_per_file() {
    const FILES: u64 = 400;
    let mut group = TestGroup::pair();
    let before = event_reads();
    for round in 0..2 {
        let file = |ino: u64| {
            let path = RelPath::parse(ino.to_string()).expect("well-formed");
            let content = round * FILES + ino;
            (path, Some(File { ino, content }))
        };
        let events = group.devices[0].engine.status().events;
        group.report(0, &(1..=FILES).map(file).collect::<Vec<_>>());
        group.pass(AT_ONCE_MS);
        assert!(group.devices[1].engine.status().events > events);
    }
    let reads = event_reads() - before;
    assert!(reads < FILES / 4, "{reads} reads");
}
