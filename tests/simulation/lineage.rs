//! History, purges and the repair of git repositories trace files through renames.

use p2p_sync_core::engine::lineage::former_versions;
use p2p_sync_core::engine::{Command, CommandId, Input, StateView};
use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::file_set::git::repair::FileHistory as _;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

const BRANCH: &str = "refs/heads/main";

fn path(text: &str) -> RelPath {
    RelPath::parse(text).unwrap()
}

/// Plays a script on three devices, resting after each step.
fn play(script: &str) -> World {
    let plan = Plan {
        lan: true,
        ..Plan::quiet(3)
    };
    let mut world = World::with_plan(plan, Sink::Drop, Vec::new());
    let script = script.replace(';', "; rest;");
    world.play(&format!("rest; {script}; rest")).unwrap();
    world
}

/// Lists a file's former versions as `name=text`, for texts of one digit.
fn former(world: &World, file: &str) -> String {
    let mut found = Vec::new();
    for (name, versions) in former_versions(world.devices[0].store.durable(), &path(file)) {
        let contents: Vec<_> = versions.iter().filter_map(|it| it.node()?.content()).collect();
        let texts = (b'0'..=b'9').filter(|digit| contents.contains(&ContentHash::of(&[*digit])));
        found.extend(texts.map(|digit| format!("{name}={}", char::from(digit))));
    }
    found.join(" ")
}

#[test]
fn history_follows_renames_of_files_and_directories() {
    let world = play(
        "0 write a/k 0 & 0 write a/x 1 & 0 write a/g 5; 1 write a/x 2; 1 rm a/g; 1 mv a b; 2 mv b/x b/y; 2 write b/x 7",
    );
    assert_eq!(former(&world, "b/y"), "a/x=1 a/x=2 b/x=2");
    assert_eq!(former(&world, "b/g"), "a/g=5");
}

#[test]
fn a_purge_covers_former_names_unless_another_file_has_used_them() {
    let script = "0 write a/x 1; 0 write a/x 2; 0 mv a b";
    let preview = |script: &str| {
        let device = &play(script).devices[0];
        let engine = device.engine.as_ref().unwrap();
        let preview = engine.preview_purge(&path("b/x"), device.store.durable());
        let preview = preview.unwrap();
        (preview.versions, preview.former_paths, preview.shared_paths)
    };
    assert_eq!(preview(script), (1, [path("a/x")].into(), [].into()));
    let reused = format!("{script}; 0 write a/x 3; 0 write a/x 4");
    assert_eq!(preview(&reused), (0, [].into(), [path("a/x")].into()));
}

/// Returns each device's opinion on whether the branch of the repository `q` was written concurrently with `packed-refs`.
fn has_raced(script: &str) -> Vec<bool> {
    let world = play(&format!(
        "0 write r/.git/HEAD 0 & 0 write r/.git/{BRANCH} 1; {script}"
    ));
    let dir = GitDir::containing(&path("q/.git/HEAD"), |_| false).unwrap();
    let views = world
        .devices
        .iter()
        .map(|device| (device.store.durable() as &dyn StateView, device.id));
    views
        .map(|(view, id)| (&dir, view, id).raced_with_table(BRANCH))
        .collect()
}

#[test]
fn a_race_between_a_loose_ref_and_the_ref_table_is_known_after_a_rename() {
    let gc = format!("1 write r/.git/packed-refs 2 & 1 rm r/.git/{BRANCH}");
    let commit = format!("2 write r/.git/{BRANCH} 3");
    for mover in [1, 2] {
        let script = format!("2 offline; {gc}; {commit}; {mover} mv r q; 2 online");
        assert_eq!(has_raced(&script), [true; 3], "{script}");
    }
    assert_eq!(has_raced(&format!("{gc}; {commit}; 1 mv r q")), [false; 3]);
}

#[test]
fn a_deleted_rescue_ref_is_remembered_after_a_rename() {
    let world = play(
        "0 write r/.git/HEAD 0 & 0 write r/.git/refs/k 1 & 0 write r/.git/refs/x 2; 0 rm r/.git/refs/x; 0 mv r q",
    );
    let dir = GitDir::containing(&path("q/.git/HEAD"), |_| false).unwrap();
    let history = (
        &dir,
        world.devices[1].store.durable() as &dyn StateView,
        world.devices[1].id,
    );
    assert!(history.existed("refs/x") && !history.existed("refs/y"));
}

#[test]
fn a_ref_that_is_published_after_the_table_arrived_has_raced_with_it() {
    let table = "1 write q/.git/packed-refs 2";
    // The ref is loose at first, or was packed before.
    for (first, gc) in [
        (BRANCH, format!("{table} & 1 rm q/.git/{BRANCH}")),
        ("packed-refs", table.to_owned()),
    ] {
        let mut world = play(&format!("0 write q/.git/HEAD 0 & 0 write q/.git/{first} 1"));
        let commit = format!("2 write q/.git/{BRANCH} 3; rest; {gc}; rest");
        for (paused, script) in [(true, commit.as_str()), (false, "rest")] {
            let (id, command) = (CommandId(1 << 40), Command::SetPaused { paused });
            world.tell(2, Input::Command { id, command }).unwrap();
            world.play(script).unwrap();
        }
        let dir = GitDir::containing(&path("q/.git/HEAD"), |_| false).unwrap();
        let history = (
            &dir,
            world.devices[0].store.durable() as &dyn StateView,
            world.devices[0].id,
        );
        assert!(history.raced_with_table(BRANCH), "{first}");
    }
}

#[test]
fn a_ref_that_comes_back_with_its_repository_has_raced_with_the_table() {
    let script =
        format!("0 rm r/.git/{BRANCH}; 1 write r/.git/packed-refs 2; 0 write r/.git/{BRANCH} 1; 1 mv r q");
    assert_eq!(has_raced(&script), [true; 3]);
}
