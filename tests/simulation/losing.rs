//! A device that has lost the only copy of its changes cancels them, and takes nothing that another device has.

use p2p_sync_core::engine::{Command, CommandId, FolderCommand, FolderState, Input};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::disk::Kind;
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

/// Device 1 loses the directory `d`, which has all files.
const LOSE: &str = "1 stop; 1 rm d & 1 rebind; 1 start; rest";

pub(crate) fn played(devices: u64, script: &str) -> World {
    let plan = Plan {
        lan: true,
        ..Plan::quiet(devices)
    };
    let mut world = World::with_plan(plan, Sink::Drop, Vec::new());
    world.play(&format!("rest; {script}; rest")).unwrap();
    world
}

pub(crate) fn files(world: &World, device: usize) -> Vec<String> {
    let tree = world.devices[device].disk.tree();
    let files = tree.iter().filter_map(|(path, inode)| match &inode.kind {
        Kind::File(bytes) => Some(format!("{path}={}", String::from_utf8_lossy(bytes))),
        Kind::Dir | Kind::Link(_) => None,
    });
    files.collect()
}

#[track_caller]
pub(crate) fn assert_synced(world: &World, expected: &[&str]) {
    for device in &world.devices {
        let status = device.status();
        assert_eq!(files(world, device.index), expected, "on {}", device.index);
        assert_eq!((status.state, status.files_needed), (FolderState::InSync, 0));
    }
}

#[test]
fn every_device_returns_to_the_last_versions_that_exist() {
    let world = played(
        2,
        &format!(
            "1 write d/edited one; 1 write d/same same; 0 write d/theirs theirs; 0 pause; \
             1 write d/edited two; 1 write d/edited three; 1 write d/theirs mine; 1 write d/new new; {LOSE}; 0 resume"
        ),
    );
    assert_synced(&world, &["d/edited=one", "d/same=same", "d/theirs=theirs"]);
}

#[test]
fn the_newest_version_that_any_device_has_wins() {
    let script = "1 write d/x one; 0 pause; 1 write d/x two; 2 pause; 1 write d/x three";
    let world = played(3, &format!("{script}; {LOSE}; 0 resume; 2 resume"));
    assert_synced(&world, &["d/x=two"]);
}

#[test]
fn a_file_that_was_also_moved_returns_under_its_new_name() {
    let edits = "1 write d/s/x two; 1 write d/s/x three";
    for (changes, expected) in [
        (format!("{edits}; 1 mv d/s d/t"), "d/t/x=one"),
        (format!("{edits}; 1 mv d/s/x d/y; 1 write d/y four"), "d/y=one"),
        ("1 mv d/s/x d/y; 1 write d/y two".to_owned(), "d/y=one"),
    ] {
        let world = played(
            2,
            &format!("1 write d/s/x one; 0 pause; {changes}; {LOSE}; 0 resume"),
        );
        assert_synced(&world, &[expected]);
    }
}

/// The ledger has no link between the deletion and the lost file that took over its content.
#[test]
fn a_file_that_was_deleted_together_with_a_lost_change_returns() {
    for changes in [
        "1 stop; 1 mv d/s/x d/y & 1 write d/y lost; 1 start",
        "1 mv d/s/x d/y & 1 write d/y lost",
        "1 mv d/s d/t & 1 write d/t/x lost & 1 mv d/t/x d/y & 1 rm d/t",
        "1 lose d/y & 1 mv d/s/x d/y & 1 write d/y lost; wait 20000; 1 stop; 1 start",
        "1 write d/y lost; rest; 1 rm d/s",
        "1 write d/y lost; rest; rest; rest; rest; 1 write d/y more & 1 rm d/s/x",
        "1 mv d/s/x d/y & 1 write d/y lost; 1 mv d/y d/z & 1 write d/z more",
        "1 write d/other merged; 1 rm d/s/x",
        "1 write d/s/x two; 1 write d/s/x three; 1 mv d/s/x d/y & 1 write d/y lost",
        "1 write d/tmp t; 1 rm d/tmp; 1 mv d/s/x d/y & 1 write d/y lost",
    ] {
        let before = "1 write d/s/x one; 0 write d/other other; rest; 0 pause";
        let world = played(2, &format!("{before}; {changes}; {LOSE}; 0 resume; rest"));
        assert_eq!(files(&world, 0), ["d/other=other", "d/s/x=one"], "{changes}");
        assert_synced(&world, &["d/other=other", "d/s/x=one"]);
    }
}

#[test]
fn a_file_that_a_directory_replaced_returns() {
    for changes in [
        "1 rm d/x & 1 write d/x/new lost",
        "1 rm d/x & 1 write d/x/s/new lost & 1 mkdir d/x/empty",
        "1 rm d/x; 1 mkdir d/x; rest; rest; rest; rest; 1 write d/x/new lost",
        "1 write d/x two; 1 rm d/x & 1 write d/x/new lost",
        "1 mv d/x d/y & 1 write d/y lost & 1 mkdir d/x",
        "1 mv d/x d/t & 1 mkdir d/x & 1 mv d/t d/x/x & 1 write d/x/x lost",
    ] {
        let script = format!("1 write d/x one; rest; 0 pause; {changes}; {LOSE}; 0 resume; rest");
        let world = played(2, &script);
        assert_eq!(files(&world, 0), ["d/x=one"], "{changes}");
        assert_synced(&world, &["d/x=one"]);
    }
}

#[test]
fn other_deletions_stay() {
    for changes in [
        "1 rm d/x; 1 write d/y lost",
        "1 write d/y lost; rest; rest; rest; rest; 1 rm d/x",
        "1 write d/y lost; 1 rm d/x & 0 rm d/x",
        "1 write d/y lost; 0 rm d/x",
        "1 rm d/x; rest; rest; rest; rest; 1 write d/x/new lost",
    ] {
        let script = format!("1 write d/x one; rest; 0 pause; {changes}; {LOSE}; 0 resume; rest");
        let world = played(2, &script);
        assert!(files(&world, 0).is_empty(), "{changes}");
        assert_synced(&world, &[]);
    }
}

#[test]
fn a_deleted_file_does_not_return_in_place_of_a_lost_one() {
    let script = "1 write d/x one; 1 mv d/x d/y; 1 rm d/y; rest; 0 pause; 1 write d/y new";
    assert_synced(&played(2, &format!("{script}; {LOSE}; 0 resume")), &[]);
}

/// The damaged file is still the best copy of the newest work, and only its user may give that up.
#[test]
fn a_damaged_file_is_not_replaced_by_an_older_version() {
    let mut world = played(2, "1 write x one; 0 pause; 1 write x two");
    world.devices[1].disk.rot(&RelPath::parse("x").unwrap());
    let damaged = files(&world, 1);
    world.begin(1, FolderCommand::Scrub(Vec::new())).unwrap();
    world.play("rest; 0 resume; rest; rest").unwrap();
    assert_eq!(files(&world, 1), damaged);
    assert_eq!(world.devices[1].status().files_needed, 1);
}

/// A deletion that lost against an edit or an undo remains a head of the path.
#[test]
fn an_earlier_deletion_does_not_take_effect() {
    let survives = "1 write d/x one; 0 offline; 1 rm d/x; 0 write d/x two; 0 online; rest";
    let after = |change| played(2, &format!("{survives}; 0 pause; {change}; {LOSE}; 0 resume"));
    assert_synced(&after("1 write d/x three"), &["d/x=two"]);
    assert_eq!(files(&after("1 write d/y three; 1 mv d/y d/x"), 0), ["d/x=two"]);
    assert_synced(
        &after("1 write d/x three; 1 mv d/x d/y & 1 write d/y four"),
        &["d/x=two"],
    );
}

#[test]
fn no_device_is_in_sync_without_a_file_that_it_had() {
    let two = "1 write d/f F; 1 write d/g G; 0 pause";
    let conflict = |edits| format!("1 write d/f zero; 0 offline; {edits}; 0 online; rest; 0 pause");
    for script in [
        format!("{two}; 1 mv d/f d/t & 1 mv d/g d/f & 1 mv d/t d/g; 1 write d/g lost"),
        format!("{two}; 1 write d/f lost; 1 mv d/g d/t & 1 mv d/f d/g & 1 mv d/t d/f"),
        format!("{two}; 1 mv d/g d/t & 1 mv d/f d/g & 1 mv d/t d/f; 1 write d/g lost"),
        format!("{two}; 1 mv d/g d/h; 1 mv d/f d/g; 1 write d/g lost"),
        format!("{two}; 1 write d/f lost; 1 mv d/f d/g"),
        format!("{two}; 1 write d/f lost; 1 mv d/f d/g; 1 mv d/g d/h"),
        format!("{two}; 1 write d/f lost; 1 rm d/g; 1 mv d/f d/g"),
        conflict("0 write d/f G; 1 write d/f F") + "; 1 write d/f lost",
        conflict("1 write d/f G; 0 write d/f F") + "; 1 write d/f lost",
    ] {
        let world = played(2, &format!("{script}; {LOSE}; 0 resume"));
        let (files, state) = (files(&world, 0), world.devices[0].status().state);
        let is_kept = files.iter().any(|it| it.ends_with("=F"));
        assert!(is_kept || state != FolderState::InSync, "{script}: {files:?}");
    }
}

#[test]
fn a_later_conflict_keeps_the_version_that_a_file_returned_to() {
    let script = format!("1 write d/x one; 0 pause; 1 write d/x two; {LOSE}; 0 resume; rest");
    let world = played(
        2,
        &format!("{script}; 0 stop; 0 write d/x other & 0 rebind; 0 start"),
    );
    let texts = files(&world, 1);
    assert!(
        texts.len() == 2 && texts.contains(&"d/x=one".to_owned()),
        "{texts:?}"
    );
}

#[test]
fn a_restored_backup_may_have_the_newest_version() {
    let world = played(
        2,
        "1 write x one; 0 pause; 1 write x two; 1 write x three; \
         1 stop; 1 write x two & 1 rebind; 1 start; rest; 0 resume",
    );
    assert_synced(&world, &["x=two"]);
}

#[test]
fn a_device_that_is_offline_may_have_the_changes() {
    let script = "1 write d/x one; 0 pause; 1 write d/x two; 1 write d/new new; 2 offline";
    let mut world = played(3, &format!("{script}; {LOSE}; 0 resume"));
    assert_eq!(world.devices[1].status().files_needed, 2);
    world.play("2 online; rest").unwrap();
    assert_synced(&world, &["d/new=new", "d/x=two"]);
}

#[test]
fn a_lost_version_leaves_no_conflict() {
    for edits in [
        "0 write d/x mine; 1 write d/x two",
        "1 write d/x two; 0 write d/x mine",
    ] {
        let world = played(2, &format!("1 write d/x one; 0 pause; {edits}; {LOSE}; 0 resume"));
        assert_synced(&world, &["d/x=mine"]);
    }
}

#[test]
fn a_third_device_also_gets_the_version_that_survives() {
    for edits in [
        "0 write d/x mine; 1 write d/x two",
        "1 write d/x two; 0 write d/x mine",
    ] {
        let script = format!("1 write d/x one; 0 pause; 2 pause; {edits}; {LOSE}; 0 resume; 2 resume");
        assert_synced(&played(3, &script), &["d/x=mine"]);
    }
}

#[test]
fn the_changes_are_shared_if_they_turn_up_later() {
    let script = "1 write d/x one; 0 pause; 1 write d/x two; 1 write d/new new";
    let found = "1 stop; 1 write d/x two & 1 write d/new new & 1 rebind; 1 start";
    let world = played(2, &format!("{script}; {LOSE}; 0 resume; rest; {found}"));
    for device in 0..2 {
        let files = files(&world, device);
        let has = |end: &str| files.iter().any(|it| it.ends_with(end));
        assert!(has("d/new=new") && has("=two"), "{files:?}");
    }
}

/// The edit overwrites the last copy of the version to which the file would return.
#[test]
fn an_edit_that_is_concurrent_with_the_cancellation_wins() {
    for restarts in [false, true] {
        let mut world = played(2, &format!("1 write d/x one; 0 pause; 1 write d/x two; {LOSE}"));
        let before = world.devices[1].store.durable().events.len();
        let (id, command) = (CommandId(1), Command::SetPaused { paused: false });
        world.tell(0, Input::Command { id, command }).unwrap();
        let cancelled = (0..60_000).any(|_| {
            world.pass(1).unwrap();
            world.devices[1].store.durable().events.len() > before
        });
        assert!(cancelled);
        world.play("0 offline; 0 write d/x mine").unwrap();
        assert_eq!(
            world.devices[0].store.durable().events.len(),
            before + 1,
            "it has only its own edit"
        );
        if restarts {
            world.play("1 stop; 1 start").unwrap();
        }
        world.play("0 online; rest").unwrap();
        assert_synced(&world, &["d/x=mine"]);
    }
}

#[test]
fn more_files_than_a_receipt_can_name_are_cancelled() {
    let writes: Vec<_> = (0..700)
        .map(|number| format!("1 write d/{number} n{number}"))
        .collect();
    let writes = writes.join(" & ");
    let world = played(
        2,
        &format!("1 write d/x one; 0 pause; {writes}; {LOSE}; 0 resume"),
    );
    assert_synced(&world, &["d/x=one"]);
}

#[test]
fn nothing_is_cancelled_while_any_member_has_a_vault() {
    for keeper in 0..2 {
        let mut world = played(2, "1 write d/x one");
        world.set_vault(keeper, Some(b"/usb")).unwrap();
        world
            .play(&format!("0 pause; 1 write d/x two; {LOSE}; 0 resume; rest"))
            .unwrap();
        assert!(world.devices.iter().all(|it| it.status().files_needed > 0));
        world.set_vault(keeper, None).unwrap();
        world.play("rest; rest").unwrap();
        assert_synced(&world, &["d/x=one"]);
    }
}
