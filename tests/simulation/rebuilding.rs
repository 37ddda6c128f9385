//! A damaged database is rebuilt from its intact events, the members and the folder (I39, I18, I23).

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Backup, Batch, Command, CommandError, FolderState, LockReply, Rebuilder, Request,
};
use p2p_sync_core::lock::LockError;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::store::MemoryStore;

use crate::test_group::{File, TestGroup};

type Found = (RelPath, Option<File>);

/// The position of the damaged event if all are intact.
const INTACT: usize = usize::MAX;

fn file(name: &str, content: u64) -> Found {
    (
        gone(name).0,
        Some(File {
            ino: content,
            content,
        }),
    )
}

fn gone(name: &str) -> Found {
    (RelPath::parse(name).expect("well-formed"), None)
}

fn commit(store: &mut MemoryStore, batch: Option<Batch>) {
    if let Some(batch) = batch {
        store.push(batch);
        store.commit_next();
    }
}

/// Flips a bit in one event of a device, rebuilds its store, and starts it offline with these files in its folder.
fn rebuild(peers: &mut TestGroup, index: usize, damaged: usize, folder: &[Found]) {
    let now = peers.now();
    let device = &mut peers.devices[index];
    let old = std::mem::take(&mut device.store).durable().clone();
    let backup = Backup::of(&old.settings, old.logs.values()).expect("a group");
    let backup = Backup::from_bytes(&backup.to_bytes()).expect("readable");
    let mut rebuilder = Rebuilder::new(device.config.clone(), backup);
    for (at, key) in old.arrival.iter().enumerate() {
        let mut event = old.events[key].event.clone();
        event.signature[0] ^= u8::from(at == damaged);
        let batch = rebuilder.add(&[event], now, device.store.durable());
        commit(&mut device.store, batch);
    }
    assert_eq!(rebuilder.is_complete(), damaged >= old.arrival.len());
    let batch = rebuilder.finish(true, now, device.store.durable());
    commit(&mut device.store, batch);
    device.folder.0.clear();
    device.next_scan = folder.to_vec();
    // A real device gets a new seed at each start.
    device.config.seed[0] ^= 0xff;
    let own = device.engine.own_log_size();
    peers.restart_expecting(index, own);
}

fn events(peers: &TestGroup, index: usize) -> usize {
    peers.devices[index].store.durable().events.len()
}

#[test]
fn a_rebuild_publishes_nothing_whichever_event_is_damaged() {
    for index in [0, 1] {
        for damaged in 0.. {
            let mut peers = TestGroup::pair();
            let history = [file("a", 1), file("b", 2), file("a", 3), file("c", 4), gone("b")];
            for (step, change) in history.into_iter().enumerate() {
                peers.report(step % 2, &[change]);
                peers.pass(10_000);
            }
            let (count, tree) = (events(&peers, index), peers.devices[index].folder.0.clone());
            // The folder has an outdated file and a deleted one, and lacks a third.
            rebuild(&mut peers, index, damaged, &[file("a", 1), file("b", 2)]);
            peers.connect(0, 1);
            peers.pass(60_000);
            assert_eq!(peers.discard_leftovers(index), 1);
            for device in &peers.devices {
                let status = device.engine.status();
                assert_eq!(
                    (status.state, status.events),
                    (FolderState::InSync, count as u64),
                    "{index} {damaged}"
                );
                assert_eq!(device.folder.0, tree, "{index} {damaged}");
            }
            if damaged == count {
                break;
            }
        }
    }
}

#[test]
fn a_member_that_is_behind_does_not_end_the_rebuild() {
    for author in [1, 2] {
        let mut peers = TestGroup::three(Role::Editor, Role::Editor);
        peers.disconnect(0, 1);
        peers.disconnect(0, 2);
        peers.report(author, &[file("a", 1)]);
        peers.pass(10_000);
        rebuild(&mut peers, 1, 0, &[file("a", 1)]);
        peers.report(2, &[gone("a")]);
        for _ in 0..2 {
            peers.restart(1);
            peers.connect(0, 1);
            peers.pass(120_000);
            assert_eq!(peers.devices[1].engine.status().state, FolderState::Starting);
        }
        peers.connect(1, 2);
        peers.pass(120_000);
        assert_eq!(peers.discard_leftovers(1), 1);
        for device in &peers.devices {
            let status = device.engine.status();
            assert!(
                device.folder.0.is_empty() && status.forked.is_empty(),
                "{status:?}"
            );
            assert_eq!(status.state, FolderState::InSync);
        }
    }
}

#[test]
fn an_unsent_edit_is_salvaged_without_a_conflict() {
    let mut peers = TestGroup::pair();
    peers.report(0, &[file("a", 1)]);
    peers.pass(10_000);
    peers.disconnect(0, 1);
    peers.report(1, &[file("a", 2)]);
    peers.pass(10_000);
    let tree = peers.devices[1].folder.0.clone();
    rebuild(&mut peers, 1, INTACT, &[file("a", 2)]);
    peers.connect(0, 1);
    peers.pass(60_000);
    assert_eq!(peers.devices[0].folder.0, tree);
}

#[test]
fn a_held_mass_deletion_stays_held_and_a_confirmed_one_stays_confirmed() {
    for damaged in [0, INTACT] {
        let mut peers = TestGroup::pair();
        let files: Vec<_> = (1..=150).map(|n| file(&format!("f{n}"), n)).collect();
        peers.report(0, &files);
        peers.pass(3_600_000);
        let deletions: Vec<_> = files.iter().map(|(path, _)| (path.clone(), None)).collect();
        peers.witness(0, &deletions);
        for expected in [(150, 1), (0, 0)] {
            peers.pass(60_000);
            rebuild(&mut peers, 1, damaged, &files);
            peers.connect(0, 1);
            peers.pass(60_000);
            assert_eq!(peers.discard_leftovers(1), 150);
            peers.pass(60_000);
            let questions = peers.devices[1].engine.status().mass_changes.len();
            assert_eq!(
                (peers.devices[1].folder.0.len(), questions),
                expected,
                "{damaged}"
            );
            let device = peers.devices[0].id();
            peers.command(
                1,
                Command::ReviewChanges {
                    device,
                    restore: false,
                },
            );
        }
    }
}

#[test]
fn a_rebuilt_voter_waits_for_every_writer_and_keeps_their_locks() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    let old = peers.devices[0].store.durable().clone();
    peers.disconnect(1, 2);
    peers.disconnect(0, 2);
    let Ok(LockReply::Held(first)) = peers.acquire(1, "a") else {
        panic!("no lock")
    };
    // Only the holder still knows of the lock.
    peers.devices[0].store.restore(old);
    rebuild(&mut peers, 0, INTACT, &[]);
    peers.connect(0, 2);
    peers.pass(600_000);
    assert_eq!(
        peers.acquire(2, "a").map(drop),
        Err(CommandError::Lock(LockError::Unfit))
    );
    assert_eq!(
        peers.devices[0].engine.voter_recovery(),
        Some(vec![peers.name(1)])
    );

    peers.disconnect(0, 2);
    peers.connect(0, 1);
    peers.pass(10_000);
    assert_eq!(peers.devices[0].engine.voter_recovery(), None);
    // The refusal must come from the voter, not from the requester's own ledger.
    peers.loses_question = Box::new(|from, _, request| from == 2 && !matches!(request, Request::Lock(_)));
    peers.connect(0, 2);
    let refused = peers.acquire(2, "a");
    assert!(
        matches!(refused, Err(CommandError::Lock(LockError::Busy { .. }))),
        "{refused:?}"
    );
    peers.loses_question = Box::new(|_, _, _| false);
    peers.release(1, "a").expect("its own lock");
    peers.pass(120_000);
    let second = peers.acquire(2, "a");
    assert!(
        matches!(&second, Ok(LockReply::Held(lock)) if lock.token > first.token),
        "{second:?}"
    );
}

#[test]
fn a_rebuilt_voter_waits_for_leases_to_expire_and_keeps_its_own_lock() {
    let mut peers = TestGroup::pair();
    peers.acquire(0, "a").expect("it is free");
    rebuild(&mut peers, 0, 0, &[]);
    peers.connect(0, 1);
    peers.pass(60_000);
    assert_eq!(
        peers.acquire(1, "b").map(drop),
        Err(CommandError::Lock(LockError::Unfit))
    );
    peers.acquire(1, "b").expect("the voter has recovered");
    assert!(matches!(peers.acquire(1, "a"), Err(CommandError::Locked(_))));
    peers.release(0, "a").expect("its own lock");
    peers.acquire(1, "a").expect("it is free again");
}
