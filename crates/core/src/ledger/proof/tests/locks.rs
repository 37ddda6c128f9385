use std::time::Duration;

use super::*;
use crate::ledger::item::{EndReason, LockBreak, LockEnd, LockGrant, Voters};
use crate::ledger::samples::key;
use crate::lock::reconfiguration::Next;
use crate::lock::{Certificate, Claim, Nonce, Resource, Token, Vote};

/// Returns a lock of device `n` on a directory, granted by these devices in an epoch.
fn lock(world: &World, n: usize, epoch: u64, voters: &[usize]) -> LockGrant {
    let claim = Claim {
        token: Token { epoch, n: 5 },
        holder: device(n),
        nonce: Nonce([3; 16]),
        ttl: Duration::from_mins(1),
        durable: true,
        resources: vec![Resource::parse(b"docs/").unwrap()],
    };
    let votes = voters
        .iter()
        .map(|voter| Vote::sign(&key(*voter), &world.group, &claim));
    let votes = votes.collect();
    LockGrant::new(Certificate { claim, votes }, None, "Figures".into())
}

fn chosen(by: usize, epoch: u64, voters: &[usize]) -> Item {
    let mut voters: Vec<DeviceId> = voters.iter().map(|n| device(*n)).collect();
    voters.sort_unstable();
    let next = Next {
        epoch,
        voters,
        owner: device(by),
        nonce: Nonce([4; 16]),
    };
    Item::Voters(Voters::new(next, None))
}

/// Creates a group with owner 0, admin 1 and editors 2 and 3.
fn four() -> World {
    let mut world = World::founded();
    let all = vec![
        grant(1, Role::Admin),
        grant(2, Role::Editor),
        grant(3, Role::Editor),
    ];
    world.publish(0, EventKind::Admin, all);
    world
}

fn is_proven(world: &World, n: usize, item: Item) -> bool {
    let mut world = world.clone();
    let seq = world.publish(n, EventKind::Work, vec![put("else"), item.clone()]);
    match made(&world, n, seq, 1) {
        Ok(proof) => {
            assert_eq!(check(&proof, world.group).unwrap().item, item);
            true
        }
        Err(MakeError::NotAllowed) => false,
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn a_lock_that_the_founder_granted_is_proven_and_no_other() {
    let world = four();
    let by = |voters: &[usize]| Item::LockGrant(lock(&world, 2, 0, voters));
    assert!(is_proven(&world, 2, by(&[0])));
    assert!(!is_proven(&world, 2, by(&[1])), "no voter");
    assert!(!is_proven(&world, 2, by(&[])), "nobody granted it");
    assert!(!is_proven(&world, 3, by(&[0])), "another's lock");
}

#[test]
fn later_locks_need_the_votes_of_those_whom_an_owner_chose() {
    let mut world = four();
    let of_none = Item::LockGrant(lock(&world, 2, 1, &[1, 2]));
    assert!(!is_proven(&world, 2, of_none.clone()));
    world.publish(1, EventKind::Admin, vec![chosen(1, 1, &[1, 2, 3])]);
    assert!(!is_proven(&world, 2, of_none.clone()), "chosen by an admin");
    world.publish(0, EventKind::Admin, vec![chosen(0, 1, &[1, 2, 3])]);
    assert!(is_proven(&world, 2, of_none));
    for few in [&[1][..], &[0, 1], &[0]] {
        let item = Item::LockGrant(lock(&world, 2, 1, few));
        assert!(!is_proven(&world, 2, item), "{few:?}");
    }
}

#[test]
fn its_end_is_proven_with_the_lock_and_only_of_those_who_could_end_it() {
    let mut world = four();
    let held = Item::LockGrant(lock(&world, 2, 0, &[0]));
    let seq = world.publish(2, EventKind::Work, vec![held]);
    let at = Dot {
        device: device(2).short(),
        seq,
        item: 0,
    };
    let over = |reason| Item::LockEnd(LockEnd { grant: at, reason });
    let broken = |grant| {
        Item::LockBreak(LockBreak {
            grant,
            reason: "He left.".into(),
        })
    };
    assert!(is_proven(&world, 2, over(EndReason::Released)));
    assert!(!is_proven(&world, 3, over(EndReason::Released)));
    assert!(!is_proven(&world, 3, over(EndReason::Lapsed)), "it is durable");
    assert!(is_proven(&world, 1, broken(at)));
    assert!(!is_proven(&world, 3, broken(at)));
    assert!(
        !is_proven(&world, 1, broken(Dot { item: 1, ..at })),
        "no such lock"
    );
    let seq = world.publish(1, EventKind::Work, vec![broken(at)]);
    let statement = check(&made(&world, 1, seq, 0).unwrap(), world.group).unwrap();
    let shown = statement.chain.iter().filter(|step| step.item.is_of_lock());
    assert_eq!(shown.map(|step| step.by.device).collect::<Vec<_>>(), [device(2)]);
}

#[test]
fn every_flipped_bit_makes_a_proof_of_a_lock_fail() {
    let mut world = four();
    world.publish(0, EventKind::Admin, vec![chosen(0, 1, &[1, 2, 3])]);
    let item = Item::LockGrant(lock(&world, 2, 1, &[1, 3]));
    let seq = world.publish(2, EventKind::Work, vec![item]);
    let bytes = made(&world, 2, seq, 0).unwrap();
    for bit in 0..bytes.len() * 8 {
        let mut bad = bytes.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        assert!(check(&bad, world.group).is_err(), "bit {bit}");
    }
}

#[test]
fn voters_and_policies_are_an_owners_word() {
    let mut world = four();
    let policy = Item::Policy {
        path: None,
        policy: crate::ledger::Policy::Required,
    };
    for (n, allowed) in [(0, true), (1, false)] {
        let items = vec![policy.clone(), chosen(n, 1, &[2])];
        let seq = world.publish(n, EventKind::Admin, items);
        for index in [0, 1] {
            assert_eq!(made(&world, n, seq, index).is_ok(), allowed, "{n}, {index}");
        }
    }
}
