//! `exclude`, `leave` and `wait --for others` rely only on copies that another device has hashed (I27).

use p2p_sync_core::engine::{Command, CommandId, Input};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::device::rules;
use p2p_sync_sim::disk::Kind;
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::{Reliance, World};

const ALL: [Reliance; 3] = [Reliance::Exclude, Reliance::Leave, Reliance::Wait];
const FILE: &str = "d/film.iso";
/// The device that runs the commands.
const ME: usize = 1;

fn path(name: &str) -> RelPath {
    RelPath::parse(name).unwrap()
}

fn save(world: &mut World, device: usize, name: &str) {
    let disk = &world.devices[device].disk;
    disk.create(
        &path(name),
        Kind::File(name.into()),
        0o644,
        1_000_000_000_000_000_001,
    );
}

fn rest(world: &mut World) {
    for device in 0..world.devices.len() {
        let (id, command) = (CommandId(1 << 40), Command::Rescan { path: None });
        world.tell(device, Input::Command { id, command }).unwrap();
    }
    world.pass(120_000).unwrap();
}

/// Returns a group in which every device has [`FILE`] and `d/note`.
fn group(count: u64) -> World {
    let plan = Plan {
        lan: true,
        ..Plan::quiet(count)
    };
    let mut world = World::with_plan(plan, Sink::Drop, Vec::new());
    rest(&mut world);
    world.devices[0].disk.create(&path("d"), Kind::Dir, 0o755, 0);
    save(&mut world, 0, FILE);
    save(&mut world, 0, "d/note");
    rest(&mut world);
    world
}

fn simulate(world: &mut World, command: Reliance) -> Result<(), String> {
    match command {
        Reliance::Exclude => world.exclude(ME, &path("d")),
        Reliance::Leave => world.leave(ME, None),
        Reliance::Wait => world.wait_for_others(ME),
    }?;
    world.pass(60_000)
}

/// Returns the command's result.
fn run(world: &mut World, command: Reliance) -> Result<(), String> {
    simulate(world, command).unwrap();
    world.claims.last.clone().unwrap()
}

fn is_intact(world: &World, device: usize, name: &str) -> bool {
    let inode = world.devices[device].disk.lstat(&path(name));
    inode.is_some_and(|inode| inode.kind == Kind::File(name.into()))
}

#[test]
fn a_rotten_copy_is_repaired_before_anything_relies_on_it() {
    for command in ALL {
        let mut world = group(2);
        world.devices[0].disk.rot(&path(FILE));
        assert_eq!(run(&mut world, command), Ok(()), "{command:?}");
        assert!(is_intact(&world, 0, FILE), "{command:?}");
        assert_eq!(is_intact(&world, ME, FILE), command != Reliance::Exclude);
    }
}

#[test]
fn the_simulator_catches_a_device_that_confirms_without_reading() {
    for command in ALL {
        let mut world = group(2);
        world.devices[0].disk.rot(&path(FILE));
        world.claims.skips_hashing = true;
        let reason = simulate(&mut world, command).unwrap_err();
        assert!(reason.starts_with("copies:") && reason.contains(FILE), "{reason}");
    }
}

#[test]
fn a_copy_that_cannot_be_repaired_does_not_count() {
    for command in ALL {
        let mut world = group(2);
        world.devices[0].disk.rot(&path(FILE));
        world.devices[ME].disk.set_unreadable(&path(FILE), true);
        let reason = run(&mut world, command).unwrap_err();
        assert!(
            reason.contains(FILE) && reason.contains("damaged"),
            "{command:?}: {reason}"
        );
        assert!(is_intact(&world, ME, FILE) && is_intact(&world, ME, "d/note"));
    }
}

#[test]
fn a_device_that_ignores_or_excludes_a_file_does_not_have_it() {
    for command in ALL {
        for excludes in [false, true] {
            let mut world = group(2);
            if excludes {
                world.exclude(0, &path("d")).unwrap();
            } else {
                world.ignore(0, rules(&["*.iso"])).unwrap();
            }
            rest(&mut world);
            let reason = run(&mut world, command).unwrap_err();
            assert!(
                reason.contains(FILE) && reason.contains("ignore or exclude"),
                "{command:?}: {reason}"
            );
            assert!(is_intact(&world, ME, FILE) && world.excluded(ME).is_empty());
        }
    }
}

#[test]
fn the_files_may_be_spread_over_several_devices() {
    for command in ALL {
        let mut world = group(3);
        world.ignore(0, rules(&["*.iso"])).unwrap();
        world.ignore(2, rules(&["note"])).unwrap();
        rest(&mut world);
        assert_eq!(run(&mut world, command), Ok(()), "{command:?}");
    }
}

#[test]
fn no_command_succeeds_while_nobody_is_online() {
    for command in ALL {
        let mut world = group(2);
        world.set_reachable(0, ME, false).unwrap();
        let reason = run(&mut world, command).unwrap_err();
        assert!(
            reason.contains("no other member is online"),
            "{command:?}: {reason}"
        );
    }
}

#[test]
fn exclude_keeps_ignored_files_that_were_never_published() {
    let mut world = group(2);
    world.ignore(ME, rules(&["*.env"])).unwrap();
    save(&mut world, ME, "d/my.env");
    rest(&mut world);
    assert_eq!(run(&mut world, Reliance::Exclude), Ok(()));
    assert!(is_intact(&world, ME, "d/my.env") && !is_intact(&world, ME, FILE));
}

#[test]
fn a_folder_of_several_questions_is_checked_to_its_last_file() {
    let mut world = group(2);
    (0..300).for_each(|number| save(&mut world, ME, &format!("d/n{number:03}")));
    rest(&mut world);
    world.devices[0].disk.rot(&path("d/n200"));
    assert_eq!(run(&mut world, Reliance::Wait), Ok(()));
    assert!(is_intact(&world, 0, "d/n200"));
    world.ignore(0, rules(&["note"])).unwrap();
    assert!(
        run(&mut world, Reliance::Wait)
            .unwrap_err()
            .starts_with("d/note:")
    );
}
