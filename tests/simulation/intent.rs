//! Random intent schedules, and seeded faults that the intent check must catch.

use std::collections::BTreeSet;

use p2p_sync_core::access::Role;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::disk::Kind;
use p2p_sync_sim::invariants;
use p2p_sync_sim::oracle::Oracle;
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

use crate::schedules::check_seeds;

#[test]
fn intent_schedules_hold_all_invariants() {
    let (mut successes, mut rotted) = (BTreeSet::new(), 0);
    check_seeds("--intent", Plan::intent, |world| {
        let kinds = world.claims.successes.iter().filter(|(_, count)| **count > 0);
        successes.extend(kinds.map(|(kind, _)| *kind));
        rotted += world.claims.rotted;
    });
    assert!(
        successes.len() == 3 && rotted > 0,
        "the check of copies was not exercised: {successes:?}"
    );
}

#[test]
fn partial_schedules_hold_all_invariants() {
    check_seeds("--partial", Plan::partial, |_| {});
}

#[test]
fn privacy_schedules_hold_all_invariants() {
    let mut exercised = BTreeSet::new();
    check_seeds("--privacy", Plan::privacy, |world| {
        exercised.extend(&world.exercised);
    });
    let all = [
        "held own save",
        "own copy",
        "purged content",
        "stored rules",
        "waiting joiner",
    ];
    assert_eq!(exercised, BTreeSet::<&str>::from(all));
}

/// Runs a group in which device 1 edits a file; returns it with the file's path.
fn after_an_edit(role: Role) -> (World, RelPath) {
    let text = format!(
        "{}0 0 write d/x =first 644\n30000 1 write d/x =edit 644",
        Plan::quiet(3)
    );
    let mut plan: Plan = text.parse().expect("a valid plan");
    plan.devices[1].role = role;
    // Neither a viewer in the group nor locks may excuse the loss of an editor's save.
    plan.devices[2].role = Role::Viewer;
    plan.automatic_locks = true;
    let world = invariants::run(plan, Sink::Drop).expect("a correct run");
    let save = world.users.outstanding().find(|save| save.device == 1);
    let path = save.expect("the edit").paths[0].clone();
    (world, path)
}

fn check(world: &World) -> Result<(), String> {
    invariants::intent::check(world, &Oracle::read(world.devices[0].store.durable())?)
}

#[test]
fn an_editor_that_saves_every_two_seconds_leaves_at_most_two_copies() {
    for (seed, other) in (0..12).zip(["write x =other 644", "lock x"].into_iter().cycle()) {
        let mut text = format!("{}set span 120000\n0 0 write x =first 644\n", Plan::quiet(2));
        for second in (30..90).step_by(2) {
            text += &format!("{second}000 1 write x =save{second} 644\n");
            if second == 40 {
                text += &format!("40000 0 {other}\n");
            }
        }
        let mut plan: Plan = text.parse().expect("a valid plan");
        (plan.seed, plan.automatic_locks) = (seed, seed % 3 == 0);
        let world = invariants::run(plan, Sink::Drop).expect("a correct run");
        let copies = world.devices[0].status().conflicts;
        assert!((1..=2).contains(&copies), "seed {seed}: {copies} copies");
    }
}

#[test]
fn a_deletion_that_no_user_made_is_caught_although_all_devices_agree() {
    let (mut world, path) = after_an_edit(Role::Editor);
    world.devices[0].disk.remove_all(&path);
    world.devices[0].note_user(std::slice::from_ref(&path));
    world.restart_with(0, world.devices[0].rules.clone()).unwrap();
    world.run().unwrap();
    assert!(
        world
            .devices
            .iter()
            .all(|device| device.disk.lstat(&path).is_none())
    );
    let reason = check(&world).unwrap_err();
    assert!(reason.contains("only as an old version"), "{reason}");
}

#[test]
fn a_refused_save_must_stay_in_the_folder() {
    let (world, _) = after_an_edit(Role::Viewer);
    let copy = RelPath::parse("d/x (local copy)").unwrap();
    world.devices[1].disk.remove_all(&copy);
    let reason = check(&world).unwrap_err();
    assert!(reason.contains("only as an old version"), "{reason}");
}

/// Runs a plan, deletes device 1's save of `d/x` without its user, and returns what the intent check says.
fn without_the_save(lines: &str) -> Result<(), String> {
    let text = format!("{}0 0 write d/x =first 644\n{lines}", Plan::quiet(3));
    let world = invariants::run(text.parse()?, Sink::Drop).expect("a correct run");
    let path = RelPath::parse("d/x").expect("a path");
    world
        .devices
        .iter()
        .for_each(|device| device.disk.remove_all(&path));
    let old = RelPath::parse(".p2p-sync/versions/20250615").expect("a path");
    let disk = &world.devices[1].disk;
    for dir in old
        .parent()
        .into_iter()
        .chain([old.clone()])
        .filter(|dir| disk.lstat(dir).is_none())
    {
        disk.create(&dir, Kind::Dir, 0o700, 0);
    }
    disk.create(
        &old.join(b"x").expect("a path"),
        Kind::File(b"edit".to_vec()),
        0o600,
        0,
    );
    check(&world)
}

#[test]
fn an_excuse_covers_only_the_saves_that_it_concerns() {
    for others in [
        "backup 10000 2\ncrash 15000 17000 2 0\nrestore 16000 2",
        "10000 0 role 1 viewer now\n20000 0 role 1 editor now",
        "10000 0 role 1 editor scope d now",
        "10000 0 remove 2",
        "10000 0 lock a",
    ] {
        let reason = without_the_save(&format!("{others}\n50000 1 write d/x =edit 644")).expect_err(others);
        assert!(reason.contains("only as an old version"), "{others}: {reason}");
    }
    assert_eq!(
        without_the_save("10000 0 role 1 viewer now\n50000 1 write d/x =edit 644"),
        Ok(())
    );
}
