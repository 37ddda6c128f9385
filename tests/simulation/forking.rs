//! Two machines with the key of one device: its log forks, and nobody's changes are lost.

use std::collections::BTreeSet;
use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Cause, Command, Cut, FetchFailure, FolderState, Input, Notification, StateView};
use p2p_sync_core::fold::{PathState, Version};
use p2p_sync_core::ids::{ContentHash, DeviceId, EventId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::oracle::Oracle;
use p2p_sync_sim::store::Tables;

use crate::explaining::why;
use crate::fake_folder::FakeFolder;
use crate::test_group::{File, TestGroup};

/// A machine that is switched off.
struct Twin {
    tables: Tables,
    folder: FakeFolder,
}

impl TestGroup {
    /// Another machine with the key of a device, and with what is durable there, takes its place: all there is of it, which
    /// then stands as it did. The other is given back, switched off.
    fn twin(&mut self, index: usize) -> Twin {
        let device = &mut self.devices[index];
        let twin = Twin {
            tables: device.store.durable().clone(),
            folder: FakeFolder(device.folder.0.clone()),
        };
        let is_settled = device.store.is_settled();
        assert!(is_settled, "a test group's store has nothing on its way");
        self.restart(index);
        twin
    }

    /// Puts one machine with a device's key in the place of another.
    fn swap(&mut self, index: usize, twin: &mut Twin) {
        let device = &mut self.devices[index];
        let tables = std::mem::replace(&mut twin.tables, device.store.durable().clone());
        device.store.restore(tables);
        std::mem::swap(&mut device.folder, &mut twin.folder);
        self.restart(index);
    }
}

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(number: u64) -> Option<File> {
    Some(File {
        ino: number,
        content: number,
    })
}

fn content(number: u64) -> Option<ContentHash> {
    file(number).map(File::observed)?.entry.node.content()
}

/// The founder, an editor, and another editor, all connected; and a machine with the first editor's key.
fn with_twin() -> (TestGroup, Twin) {
    let mut peers = TestGroup::new(3, false);
    for index in [1, 2] {
        let ticket = peers.invite(0, Role::Editor);
        peers.connect(0, index);
        peers.command(index, Command::Join { ticket });
        peers.pass(10_000);
    }
    peers.report(0, &[(path("shared"), file(1))]);
    peers.pass(10_000);
    let twin = peers.twin(1);
    (peers, twin)
}

/// What each device believes of a path, with everything that has a name of its own there.
fn state(
    peers: &TestGroup,
    index: usize,
    at: &str,
) -> (Option<ContentHash>, BTreeSet<(RelPath, ContentHash)>) {
    let tables = peers.devices[index].store.durable();
    let state = tables.path_state(&path(at)).unwrap_or_default();
    let content_of = |version: &Version| version.entry.as_ref()?.node.content();
    let winner = state.winner().and_then(content_of);
    let shown = |state: &PathState| -> BTreeSet<(RelPath, ContentHash)> {
        let shown = state.shown.iter();
        shown
            .filter_map(|(name, dot)| Some((name.clone(), content_of(state.head(*dot)?)?)))
            .collect()
    };
    (winner, shown(&state))
}

fn events(peers: &TestGroup, index: usize) -> BTreeSet<(DeviceId, u64, EventId)> {
    let events = peers.devices[index].store.durable().events.values();
    events.map(|event| (event.author, event.seq, event.id)).collect()
}

/// Everybody has the same ledger, and says that all is in sync.
fn assert_equal(peers: &TestGroup, among: &[usize]) {
    let first = events(peers, among[0]);
    for index in among {
        assert_eq!(events(peers, *index), first, "device {index} has other events");
        let status = peers.devices[*index].engine.status();
        assert_eq!(
            status.state,
            FolderState::InSync,
            "device {index}: {:?}",
            status.stuck
        );
    }
    for index in among {
        let tables = peers.devices[*index].store.durable();
        let oracle = Oracle::read(tables).expect("only what honest devices make");
        for (path, state) in &oracle.states {
            let known = tables.path_state(path).unwrap_or_default();
            assert_eq!(known.heads, state.heads, "device {index} at {path}");
        }
    }
}

/// Both machines change something while nobody hears them, and are heard in turn by the founder, who is connected to the
/// third.
fn forked(changes: [&[(RelPath, Option<File>)]; 2]) -> (TestGroup, Twin) {
    let (mut peers, mut twin) = with_twin();
    peers.report(1, changes[0]);
    peers.pass(1_000);
    peers.swap(1, &mut twin);
    peers.report(1, changes[1]);
    peers.pass(1_000);
    peers.connect(0, 1);
    peers.pass(70_000);
    peers.disconnect(0, 1);
    peers.swap(1, &mut twin);
    peers.connect(0, 1);
    peers.pass(70_000);
    (peers, twin)
}

#[test]
fn both_branches_of_a_log_reach_everybody() {
    let (mut peers, mut twin) = forked([&[(path("here"), file(2))], &[(path("there"), file(3))]]);
    peers.connect(0, 2);
    peers.pass(70_000);
    assert_equal(&peers, &[0, 1, 2]);
    for index in 0..3 {
        assert_eq!(state(&peers, index, "here").0, content(2), "device {index}");
        assert_eq!(state(&peers, index, "there").0, content(3), "device {index}");
    }
    peers.swap(1, &mut twin);
    peers.connect(0, 1);
    peers.pass(70_000);
    assert_equal(&peers, &[0, 1, 2]);
}

#[test]
fn what_both_branches_say_of_a_path_is_one_winner_and_one_copy_with_one_name_everywhere() {
    let (mut peers, mut twin) = forked([&[(path("shared"), file(2))], &[(path("shared"), file(3))]]);
    peers.connect(0, 2);
    peers.pass(70_000);
    assert_equal(&peers, &[0, 1, 2]);
    let told = state(&peers, 0, "shared");
    let contents: BTreeSet<ContentHash> = told.1.iter().map(|copy| copy.1).chain(told.0).collect();
    assert_eq!(contents, content(2).into_iter().chain(content(3)).collect());
    for index in 1..3 {
        assert_eq!(state(&peers, index, "shared"), told, "device {index}");
    }
    peers.swap(1, &mut twin);
    peers.connect(0, 1);
    peers.pass(70_000);
    assert_eq!(
        state(&peers, 1, "shared"),
        told,
        "the twin, which has its own branch first"
    );
}

#[test]
fn what_one_machine_lacks_is_soon_asked_of_its_twin() {
    let (mut peers, _twin) = forked([&[(path("here"), file(2))], &[(path("there"), file(3))]]);
    peers.holds_fetches = true;
    peers.report(1, &[(path("late"), file(4))]);
    peers.pass(10);
    let mut waited = Duration::ZERO;
    // Which of the two answers is a matter of chance, so it takes many questions to have asked both for sure.
    for _ in 0..16 {
        let cause = why(&mut peers, 0, "late").cause;
        assert!(matches!(cause, Cause::Fetching { .. }), "{cause:?}");
        let (content, reason) = (content(4).expect("a file"), FetchFailure::NoSource);
        peers.tell(0, Input::FetchFailed { content, reason });
        let cause = why(&mut peers, 0, "late").cause;
        let Cause::NoSource {
            retry_in: Some(wait), ..
        } = cause
        else {
            panic!("{cause:?}");
        };
        waited += wait;
        peers.pass(u64::try_from(wait.as_millis()).expect("short") + 1);
    }
    assert!(waited <= Duration::from_secs(60), "{waited:?}");
}

#[test]
fn what_was_written_in_either_branch_can_be_locked_by_who_heard_of_the_other_first() {
    let (mut peers, mut twin) = with_twin();
    for (number, listener) in [(2, 2), (3, 0)] {
        peers.report(1, &[(path(&format!("d/{number}")), file(number))]);
        peers.pass(1_000);
        peers.connect(listener, 1);
        peers.pass(70_000);
        peers.disconnect(listener, 1);
        peers.swap(1, &mut twin);
    }
    peers.connect(0, 2);
    peers.pass(70_000);
    assert_equal(&peers, &[0, 2]);
    for what in ["d/2", "d/3", "d/"] {
        assert!(peers.acquire(2, what).is_ok(), "{what}");
        assert!(peers.release(2, what).is_ok(), "{what}");
    }
}

#[test]
fn a_removal_undoes_one_branch_from_an_event_on_and_keeps_the_other() {
    let changes = [(path("here"), file(2)), (path("shared"), file(4))];
    let others = [(path("there"), file(3)), (path("shared"), file(5))];
    let (mut peers, _twin) = forked([&changes, &others]);
    peers.connect(0, 2);
    peers.pass(70_000);
    let states = peers.devices[2].store.durable().path_state(&path("there"));
    let dot = states
        .and_then(|state| Some(state.winner()?.dot))
        .expect("a version");
    let cut = Cut::Event {
        log: dot.device,
        seq: dot.seq,
    };
    peers.remove(0, 1, Some(cut)).expect("removed");
    peers.pass(70_000);
    for index in [0, 2] {
        assert_eq!(state(&peers, index, "here").0, content(2), "device {index}");
        assert_eq!(state(&peers, index, "there").0, None, "device {index}");
        let (shared, copies) = state(&peers, index, "shared");
        assert_eq!((shared, copies.len()), (content(4), 0), "device {index}");
    }
}

#[test]
fn a_change_after_a_fork_takes_the_place_of_what_both_branches_made() {
    let (mut peers, mut twin) = forked([&[(path("shared"), file(2))], &[(path("shared"), file(3))]]);
    peers.connect(0, 2);
    peers.pass(70_000);
    let (_, copies) = state(&peers, 2, "shared");
    let copy = copies.first().expect("one of them is a copy").0.clone();
    // The third decides: its user deletes the copy and edits the file.
    peers.witness(2, &[(copy, None), (path("shared"), file(9))]);
    peers.pass(70_000);
    for machine in 0..2 {
        assert_equal(&peers, &[0, 1, 2]);
        for index in 0..3 {
            let (winner, copies) = state(&peers, index, "shared");
            assert_eq!(
                (winner, copies.len()),
                (content(9), 0),
                "device {index}, machine {machine}"
            );
        }
        peers.swap(1, &mut twin);
        peers.connect(0, 1);
        peers.pass(70_000);
    }
}

#[test]
fn branches_that_go_on_stay_apart_and_everybody_hears_of_both() {
    let (mut peers, mut twin) = forked([&[(path("a0"), file(10))], &[(path("b0"), file(20))]]);
    peers.connect(0, 2);
    for round in 1..4 {
        for name in ["a", "b"] {
            let number = if name == "a" { 10 + round } else { 20 + round };
            peers.report(1, &[(path(&format!("{name}{round}")), file(number))]);
            peers.pass(70_000);
            peers.disconnect(0, 1);
            peers.swap(1, &mut twin);
            peers.connect(0, 1);
            peers.pass(70_000);
        }
        assert_equal(&peers, &[0, 1, 2]);
    }
    for (name, first) in [("a", 10), ("b", 20)] {
        for round in 0..4 {
            let at = format!("{name}{round}");
            assert_eq!(state(&peers, 2, &at).0, content(first + round), "{at}");
        }
    }
}

#[test]
fn a_restart_changes_nothing_of_a_fork() {
    let (mut peers, _) = forked([&[(path("shared"), file(2))], &[(path("shared"), file(3))]]);
    peers.connect(0, 2);
    peers.pass(70_000);
    let before = events(&peers, 0);
    for index in 0..3 {
        peers.restart(index);
    }
    peers.connect(0, 1);
    peers.connect(0, 2);
    peers.pass(70_000);
    assert_equal(&peers, &[0, 1, 2]);
    assert_eq!(events(&peers, 0), before);
    assert!(
        peers.devices.iter().all(|device| !device
            .notified
            .iter()
            .any(|news| matches!(news, Notification::PeerMisbehaved { .. }))),
        "somebody was blamed"
    );
}

#[test]
fn a_group_knows_which_device_has_a_twin() {
    let (mut peers, _) = forked([&[(path("here"), file(2))], &[(path("there"), file(3))]]);
    peers.connect(0, 2);
    peers.pass(70_000);
    let forked = vec![peers.devices[1].id()];
    for (index, device) in peers.devices[..3].iter().enumerate() {
        assert_eq!(device.engine.status().forked, forked, "device {index}");
    }
}

#[test]
fn copies_of_events_with_one_number_have_two_names() {
    // The third's version wins over both: it comes last.
    let (mut peers, mut twin) = with_twin();
    peers.disconnect(0, 1);
    peers.report(1, &[(path("shared"), file(2))]);
    peers.pass(1_000);
    peers.swap(1, &mut twin);
    peers.report(1, &[(path("shared"), file(3))]);
    peers.pass(1_000);
    peers.report(2, &[(path("shared"), file(4))]);
    peers.pass(1_000);
    for _ in 0..2 {
        peers.connect(0, 1);
        peers.connect(0, 2);
        peers.pass(70_000);
        peers.disconnect(0, 1);
        peers.swap(1, &mut twin);
    }
    peers.connect(0, 1);
    peers.pass(70_000);
    assert_equal(&peers, &[0, 1, 2]);
    let told = state(&peers, 0, "shared");
    assert_eq!((told.0, told.1.len()), (content(4), 2), "{:?}", told.1);
    let names: BTreeSet<&RelPath> = told.1.iter().map(|copy| &copy.0).collect();
    assert_eq!(names.len(), 2, "{names:?}");
    for index in 1..3 {
        assert_eq!(state(&peers, index, "shared"), told, "device {index}");
    }
}

/// What a branch of a branch has in its past is also what the other had when they parted.
#[test]
fn a_machine_that_was_copied_twice_has_the_past_of_the_one_it_was_copied_from() {
    let (mut peers, _) = forked([&[(path("here"), file(2))], &[(path("there"), file(3))]]);
    // This machine's branch came second, and has seen the first.
    peers.report(1, &[(path("seen"), file(4))]);
    peers.pass(1_000);
    peers.disconnect(0, 1);
    let mut third = peers.twin(1);
    peers.report(1, &[(path("by the second"), file(5))]);
    peers.pass(1_000);
    peers.connect(0, 1);
    peers.pass(70_000);
    peers.swap(1, &mut third);
    peers.report(1, &[(path("there"), file(6))]);
    peers.pass(1_000);
    peers.connect(0, 1);
    peers.connect(0, 2);
    peers.pass(70_000);
    assert_equal(&peers, &[0, 1, 2]);
    for index in 0..3 {
        let there = state(&peers, index, "there");
        assert_eq!((there.0, there.1.len()), (content(6), 0), "device {index}");
    }
}

#[test]
fn one_machine_lets_in_whom_its_twin_invited() {
    let mut peers = TestGroup::new(3, false);
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    let mut twin = peers.twin(0);
    peers.disconnect(0, 1);
    peers.connect(0, 1);
    peers.invite(0, Role::Editor);
    let ticket = peers.invite(0, Role::Editor);
    peers.pass(1_000);
    peers.disconnect(0, 1);
    peers.swap(0, &mut twin);
    peers.report(0, &[(path("new"), file(1))]);
    peers.connect(0, 1);
    peers.pass(70_000);
    peers.connect(0, 2);
    // The event that lets it in has the number of the one that invited it.
    peers.command(2, Command::Join { ticket });
    peers.pass(70_000);
    assert_equal(&peers, &[0, 1, 2]);
}
