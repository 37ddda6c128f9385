//! Only an answer or the file's return ends a hold, whatever happens to the directories around it.

use p2p_sync_core::engine::{Command, CommandId, FolderState, Input};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::disk::Kind;
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

const COUNT: usize = 160;

/// Returns a pair whose second device has lost all photos in `p/0` to `p/3` while it was stopped. `p/1` has another file.
fn with_held_photos() -> World {
    let plan = Plan {
        lan: true,
        ..Plan::quiet(2)
    };
    let mut world = World::with_plan(plan, Sink::Drop, Vec::new());
    let each = |step: fn(usize) -> String| (0..COUNT).map(step).collect::<Vec<_>>().join(" & ");
    let write = each(|n| format!("0 write p/{}/{n} photo{n}", n % 4));
    let remove = each(|n| format!("1 rm p/{}/{n}", n % 4));
    world.answers_holds = false;
    let script = format!("rest; {write} & 0 write p/1/note x; rest; 1 stop; {remove}; 1 start; rest");
    world.play(&script).unwrap();
    assert_eq!(world.devices[1].status().deletions_held, COUNT as u64);
    world
}

/// Returns the number of photos on each device.
fn photos(world: &World) -> [usize; 2] {
    let is_photo = |kind: &Kind| matches!(kind, Kind::File(bytes) if bytes.starts_with(b"photo"));
    [0, 1].map(|device| {
        let tree = world.devices[device].disk.tree();
        tree.values().filter(|inode| is_photo(&inode.kind)).count()
    })
}

#[test]
fn a_hold_outlasts_changes_to_its_directories() {
    let mut failed = Vec::new();
    for script in [
        "1 mv p/0 p/2019",
        "1 mv p/1 p/2019",
        "1 mv-late p/1 p/2019",
        "1 mv-unseen p/1 p/2019",
        "1 mv p q",
        "1 mv p/1 p/2019; rest; 1 mv p/2019 p/1",
        "1 mv p/1 p/2019; rest; 1 stop; 1 start",
        "1 stop; 1 mv p/1 p/2019; 1 start",
        "1 stop; 1 start & 1 mv p/0 p/2019",
        "1 rm p/0",
        "1 mv p/1/note note; 1 rm p",
        "1 rm p/0 & 1 mkdir p/0",
        "1 rm p/0 & 1 write p/0 file",
        "1 write p/0/0 brief & 1 rm p/0/0",
    ] {
        for restore in [true, false] {
            let mut world = with_held_photos();
            world.play(&format!("{script}; rest")).unwrap();
            let before = photos(&world);
            let (id, command) = (CommandId(1 << 40), Command::ConfirmDeletes { restore });
            world.tell(1, Input::Command { id, command }).unwrap();
            world.play("rest").unwrap();
            let states = [0, 1].map(|device| world.devices[device].status().state);
            let found = (before, photos(&world), states);
            if found
                != (
                    [COUNT, 0],
                    [COUNT * usize::from(restore); 2],
                    [FolderState::InSync; 2],
                )
            {
                failed.push(format!("{script}, restore: {restore}: {found:?}"));
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn files_that_return_with_another_devices_rename_are_no_longer_held() {
    let mut world = with_held_photos();
    world.play("0 mv p/1 p/2019; rest").unwrap();
    assert_eq!(photos(&world), [COUNT, 40]);
    assert_eq!(world.devices[1].status().deletions_held, 120);
    assert!(
        world.devices[1]
            .disk
            .lstat(&RelPath::parse("p/1").unwrap())
            .is_none()
    );
}
