//! A device holds deletions during its first sync, and keeps the files that its user has moved along with the folder.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

use p2p_sync_core::engine::{Command, CommandId, Input, RemovedCopies};
use p2p_sync_sim::world::World;

use crate::losing::{assert_synced, files, played};

const ALL: [&str; 3] = ["d/s/x=x", "d/y=y", "far=far"];

/// Device 1 downloads the folder again, but no member is connected that has `far`.
fn half_filled(script: &str) -> World {
    let mut world = played(2, "0 write d/s/x x & 0 write d/y y & 0 write far far; rest");
    world.answers_holds = false;
    let start = "0 offline; 1 stop; 1 rm far & 1 rebind; 1 start; rest";
    world.play(&format!("{start}; {script}; 0 online; rest")).unwrap();
    world
}

fn answer(world: &mut World, restore: bool) {
    let (id, command) = (CommandId(1), Command::ConfirmDeletes { restore });
    world.devices[1].guarded.clear();
    world.tell(1, Input::Command { id, command }).unwrap();
    world.play("rest").unwrap();
}

#[test]
fn deletions_wait_for_an_answer() {
    for script in [
        "1 rm d",
        "1 rm d; 1 stop; 1 start",
        "1 stop; 1 rm d; 1 start",
        "1 rm d/y; rest; 1 rm d",
    ] {
        for (restore, expected) in [(true, &ALL[..]), (false, &ALL[2..])] {
            let mut world = half_filled(script);
            assert_eq!(files(&world, 0), ALL, "{script}");
            assert_eq!(world.devices[1].status().deletions_held, 4, "{script}");
            answer(&mut world, restore);
            assert_synced(&world, expected);
        }
    }
}

#[test]
fn other_work_does_not_wait() {
    for (script, expected) in [
        ("1 mv d e", ["e/s/x=x", "e/y=y", "far=far"]),
        ("1 mv-late d e", ["e/s/x=x", "e/y=y", "far=far"]),
        ("1 mv d/y d/z", ["d/s/x=x", "d/z=y", "far=far"]),
        ("1 mv-unseen d/y d/z", ["d/s/x=x", "d/z=y", "far=far"]),
        ("1 rm d/y; 1 write d/y new", ["d/s/x=x", "d/y=new", "far=far"]),
        ("1 write t/own own; 1 rm t", ALL),
    ] {
        let world = half_filled(script);
        assert_eq!(world.devices[1].status().deletions_held, 0, "{script}");
        assert_synced(&world, &expected);
    }
}

#[test]
fn a_directory_that_has_yet_to_be_filled_returns_unasked() {
    let mut world = played(2, "0 write d/x x; rest");
    world.answers_holds = false;
    let script = "0 offline; 1 stop; 1 rm d/x & 1 rebind; 1 start; rest; 1 rm d; 0 online; rest";
    world.play(script).unwrap();
    assert_synced(&world, &["d/x=x"]);
}

#[test]
fn a_stuck_or_excluded_path_does_not_prolong_it() {
    for obstacle in [
        "0 exclude e; 2 write e/f f; rest; 2 offline; 1 stop; 1 rm e",
        "0 write e/f f; rest; 1 exclude e; 1 stop",
    ] {
        let mut world = played(3, "0 write x x & 0 mkdir e; rest");
        world.answers_holds = false;
        let script = format!("{obstacle}; 1 rebind; 1 start; rest; 1 rm x; rest");
        world.play(&script).unwrap();
        assert!(!files(&world, 0).contains(&"x=x".to_owned()), "{obstacle}");
    }
}

#[test]
fn a_moved_folder_keeps_only_what_this_device_deleted() {
    for (how, expected, removed) in [("moved", &["d/own=own"][..], 1), ("rebind", &[], 2)] {
        let deleted = "0 write d/own own & 0 write other other; rest; 1 rm d; 0 rm other; rest";
        let found = format!("1 stop; 1 write d/own own & 1 write other other & 1 {how}; 1 start");
        let world = played(2, &format!("{deleted}; {found}; rest; 1 stop; 1 start"));
        assert_synced(&world, expected);
        let device = &world.devices[1];
        let report = |ms| {
            let wall_ms = device.now(world.time_ms()).wall_ms + ms;
            RemovedCopies::of(device.engine.as_ref().unwrap(), wall_ms).map(|it| it.files)
        };
        assert_eq!([0, 25 * 3_600_000].map(report), [Some(removed), None]);
    }
}
