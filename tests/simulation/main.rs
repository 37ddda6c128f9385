//! Random simulation runs, checked against the invariants. Some run twice to check that a seed gives the same
//! trace.
//!
//! Regression cases are stored in `kept/` as `simulate --shrink SEED` prints them, because changing the
//! simulator changes the run that a seed produces.

mod absence;
mod asking;
mod dating;
mod departing;
mod explaining;
mod fake_folder;
mod file_sets;
mod flooding;
mod following;
mod forging;
mod forking;
mod guarding;
mod handshake;
mod hearing;
mod ignoring;
mod in_sync;
mod installing;
mod intent;
mod joining;
mod lacking;
mod leaving;
mod lineage;
mod listings;
mod locking;
mod mass_changing;
mod merging;
mod modes;
mod moving;
mod naming;
mod packing;
mod pairing_by_name;
mod pausing;
mod persons;
mod publishing;
mod purging;
mod rebuilding;
mod recovering;
mod recovering_key;
mod removing;
mod restored;
mod scaling;
mod scheduling;
mod scrubbing;
mod selecting;
mod test_group;
mod upgrading;
mod vouching;

use std::path::Path;

use p2p_sync_sim::invariants;
use p2p_sync_sim::plan::{Draw, Plan};
use p2p_sync_sim::trace::Sink;

/// Seeds of each kind: so many are run in seconds. `.ci/run` searches for longer, with `simulate`.
const SEEDS: u64 = 50;
/// Of so many seeds one is run twice.
const TWICE_EVERY: u64 = 25;

#[test]
fn kept_plans_hold_all_invariants() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("kept");
    let files: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    assert!(!files.is_empty());
    for path in files {
        let plan: Plan = std::fs::read_to_string(&path).unwrap().parse().unwrap();
        if let Err(reason) = invariants::run(plan, Sink::Drop) {
            panic!(
                "{}: {reason}\nsee it with: simulate --plan FILE --trace",
                path.display()
            );
        }
    }
}

#[test]
fn seeds_hold_all_invariants() {
    check(&Draw::default());
}

#[test]
fn seeds_with_restored_databases_hold_all_invariants() {
    check(&Draw {
        restores: true,
        ..Draw::default()
    });
}

#[test]
fn seeds_with_twins_hold_all_invariants() {
    check(&Draw {
        twins: true,
        ..Draw::default()
    });
}

#[test]
fn seeds_with_roles_hold_all_invariants() {
    check(&Draw {
        roles: true,
        ..Draw::default()
    });
}

#[test]
fn seeds_with_locks_on_all_kinds_of_disks_hold_all_invariants() {
    check(&Draw {
        locks: true,
        disks: true,
        ..Draw::default()
    });
}

fn check(draw: &Draw) {
    (0..SEEDS).for_each(|seed| check_drawn(draw, seed));
}

fn check_drawn(draw: &Draw, seed: u64) {
    let twice = seed.is_multiple_of(TWICE_EVERY);
    let sink = if twice { Sink::Hash } else { Sink::Drop };
    let hash = || invariants::run(draw.plan(seed), sink).map(|world| world.trace().hash());
    let first = hash().unwrap_or_else(|reason| {
        let restores = if draw.restores { " --restores" } else { "" };
        let roles = if draw.roles { " --roles" } else { "" };
        let twins = if draw.twins { " --twins" } else { "" };
        let locks = if draw.locks { " --locks" } else { "" };
        let disks = if draw.disks { " --disks" } else { "" };
        panic!(
            "seed {seed}: {reason}\nmake it smaller with: simulate{restores}{roles}{twins}{locks}{disks} --shrink {seed}"
        );
    });
    if twice {
        assert_eq!(hash(), Ok(first), "seed {seed} runs another way the second time");
    }
}
