//! A device holds deletions during its first sync, and asks about the deleted files that a comparison finds.

use p2p_sync_core::engine::{Command, CommandId, FolderState, Input};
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

/// Device 1 compares a folder that has `d/own`, `d/s/deep` and `other`, all deleted, and `before`, which was moved.
fn with_leftovers(script: &str) -> World {
    let made = "write d/own own & 1 write d/s/deep deep & 1 write other other & 1 write before moved & 1 mkdir empty";
    let gone = "1 rm d & 1 rm empty; 0 rm other; 0 mv before after";
    let mut world = played(2, &format!("1 {made}; rest; {gone}; rest"));
    world.answers_holds = false;
    world
        .play(&format!(
            "1 stop; 1 {made} & 1 rebind; 1 start; rest; {script}; rest"
        ))
        .unwrap();
    world
}

#[test]
fn deleted_files_stay_unpublished_until_an_answer() {
    const HERE: [&str; 4] = ["after=moved", "d/own=own", "d/s/deep=deep", "other=other"];
    for script in [
        "rest",
        "1 stop; 1 start",
        "1 stop; 1 rebind; 1 start",
        "1 pause; 1 resume",
    ] {
        for (answer, expected) in [("keep", &HERE[..]), ("discard", &HERE[..1])] {
            let mut world = with_leftovers(script);
            assert_eq!(files(&world, 0), HERE[..1], "{script}");
            assert_eq!(files(&world, 1), HERE, "{script}");
            let (device, status) = (&world.devices[1], world.devices[1].status());
            assert_eq!(device.engine.as_ref().unwrap().leftovers().len(), 3, "{script}");
            assert_eq!((status.state, status.stuck_count), (FolderState::InSync, 0));
            world.play(&format!("1 {answer}; 1 stop; 1 start; rest")).unwrap();
            assert_synced(&world, expected);
            let entries = world.devices[1].disk.tree().iter().count();
            assert_eq!(entries, if answer == "keep" { 7 } else { 1 }, "{script}");
        }
    }
}

#[test]
fn work_goes_on_beside_leftovers() {
    for (script, expected) in [
        (
            "1 rm d/s & 1 rm other; rest; 1 keep",
            &["after=moved", "d/own=own"][..],
        ),
        ("1 rm d/own & 1 rm d/s/deep & 1 rm other", &["after=moved"]),
        (
            "1 write other edited; rest; 1 discard",
            &["after=moved", "other=edited"],
        ),
        ("1 mv other mine; rest; 1 discard", &["after=moved", "mine=other"]),
        (
            "1 write d/new new; rest; 1 discard",
            &["after=moved", "d/new=new"],
        ),
        ("0 write d file; rest; 1 discard", &["after=moved", "d=file"]),
        (
            "0 write other other; rest; 1 discard",
            &["after=moved", "other=other"],
        ),
    ] {
        let world = with_leftovers(script);
        assert_synced(&world, expected);
        assert!(
            world.devices[1].engine.as_ref().unwrap().leftovers().is_empty(),
            "{script}"
        );
    }
}

#[test]
fn a_device_that_merely_returns_asks_nothing() {
    let mut world = played(2, "0 write x x & 0 write d/y y & 0 write d/z z; rest");
    world.answers_holds = false;
    world
        .play("1 stop; 0 rm x; 1 rm d/y; 0 offline; 1 start; rest")
        .unwrap();
    let status = world.devices[1].status();
    assert_eq!((status.state, status.deletions_held), (FolderState::InSync, 0));
    world.play("0 mv d e; 0 online; rest").unwrap();
    assert_synced(&world, &["e/z=z"]);
}
