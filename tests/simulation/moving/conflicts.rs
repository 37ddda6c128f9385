//! A conflict in a renamed directory keeps the last save of each side, and no earlier one.

use p2p_sync_core::rel_path::RelPath;

use super::{Group, converges, each_timing};

/// Device 2 moves the `4` of device 1. Device 0 has not seen that save, and neither has seen the move.
const MOVED_APART: &str = "0 offline; 1 write a/x 4; rest; 1 offline; 2 offline; 2 mv a b";

/// Checks that a script leaves exactly these two saves of `b/x`. Which one is the conflict copy depends on automatic locks.
fn leaves_both(script: &str, [one, other]: [u8; 2]) {
    let trees = [(one, other), (other, one)].map(|(file, copy)| format!("b/s/y=2 b/x={file} b/x~={copy}"));
    each_timing(|group| {
        let tree = group.play(script).tree(0);
        assert!(trees.contains(&tree), "seed {}: {tree}", group.0.plan.seed);
        group.all_have(&tree);
    });
}

#[test]
fn a_conflict_follows_with_its_winner() {
    converges(
        "1 offline; 2 offline; 1 mv a b; 0 write a/x 3; 2 write a/x 4; rest; 1 stop; 2 online; rest; 1 online; 1 start",
        "b/s/y=2 b/x=4 b/x~=3",
    );
}

#[test]
fn new_files_with_one_name_become_a_conflict() {
    converges(
        "2 offline; 1 mv a b; 1 write b/n 3; 2 write a/n 4; 2 online",
        "b/n=4 b/n~=3 b/s/y=2 b/x=1",
    );
}

#[test]
fn a_carried_conflict_copy_is_named_after_its_author() {
    each_timing(|group| {
        group.play("2 offline; 1 mv a b; 1 lock b/x; 1 write b/x 3; 1 unlock b/x; 2 write a/x 4; 2 online");
        group.all_have("b/s/y=2 b/x=3 b/x~=4");
        let tree = group.0.devices[0].disk.tree();
        assert!(
            tree.keys()
                .any(|path| path.to_string().contains("(conflict device 2,")),
            "{tree:?}"
        );
    });
}

#[test]
fn conflict_copies_in_a_renamed_directory_stay_conflicts() {
    each_timing(|group| {
        group.play("0 stop; 1 offline; 2 offline; 0 write a/x 3; 1 write a/x 4; 2 write a/x 5; rest; 0 start; 1 online; 2 online");
        let tree = group.tree(0);
        for (script, dir) in [("1 mv a b", "b/"), ("2 stop; 2 mv b c; 2 start; 0 mv c d", "d/")] {
            group.play(script).all_have(&tree.replace("a/", dir));
            for device in &group.0.devices {
                assert_eq!(device.status().conflicts, 2, "after {script}");
            }
        }
    });
}

#[test]
fn a_save_replaces_the_moved_file_after_a_rival_was_carried() {
    converges(
        &format!("{MOVED_APART}; 0 write a/x 3; 1 write a/x 5; 0 online & 1 offline; rest; 1 online"),
        "b/s/y=2 b/x=5 b/x~=3",
    );
}

#[test]
fn a_save_replaces_the_moved_file_whichever_side_of_a_conflict_wins() {
    for saves in ["0 write a/x 3; 1 write a/x 5", "1 write a/x 5; 0 write a/x 3"] {
        leaves_both(
            &format!("{MOVED_APART}; {saves}; 0 online & 1 online & 2 offline; rest; 2 online"),
            [3, 5],
        );
    }
}

#[test]
fn a_moved_file_stays_if_nobody_has_replaced_it() {
    leaves_both(
        &format!("{MOVED_APART}; 0 write a/x 3; 0 online; 1 online"),
        [3, 4],
    );
}

#[test]
fn a_save_that_lost_to_a_lock_does_not_replace_the_moved_file() {
    converges(
        "1 lock a/x; 1 write a/x 4; rest; 2 offline; 2 write a/x 3; 1 unlock a/x; 1 mv a b; 2 online",
        "b/s/y=2 b/x=4 b/x~=3",
    );
}

/// Device 1 carries the `3` of device 0, while device 0 carries its next save.
const CARRIED_APART: &str = "0 hold a/x & 1 mv a b; 1 hold a/x & 0 write a/x 3; 1 offline & 0 write a/x 4; \
    1 release a/x & 0 release a/x; rest";

#[test]
fn successive_saves_that_two_devices_carry_are_no_conflict() {
    converges(&format!("{CARRIED_APART}; 1 online"), "b/s/y=2 b/x=4");
    converges(
        &format!("{CARRIED_APART}; 0 write b/x 5; 1 online"),
        "b/s/y=2 b/x=5",
    );
    converges(
        &format!("{CARRIED_APART}; 0 offline; 1 online; rest; 0 online"),
        "b/s/y=2 b/x=4",
    );
}

#[test]
fn an_outdated_carried_save_does_not_undo_a_deletion() {
    converges(&format!("{CARRIED_APART}; 0 rm b/x; 1 online"), "b/s/y=2");
}

#[test]
fn an_edit_of_an_outdated_carried_save_is_a_conflict() {
    leaves_both(&format!("{CARRIED_APART}; 1 write b/x 5; 1 online"), [4, 5]);
}

/// While the empty directory remains, a program can create the file there again, and that conflicts with the moved one.
#[test]
fn the_old_directory_goes_with_its_last_file() {
    each_timing(|group| {
        group.play("0 hold a/x & 1 mv a b; 0 write a/x 3");
        let has = |group: &Group, path: &str| {
            let path = RelPath::parse(path).unwrap();
            group.0.devices[0].disk.lstat(&path).is_some()
        };
        let services = group.0.devices[0].services.as_ref().unwrap();
        services.set_in_use(&RelPath::parse("a/x").unwrap(), false);
        let is_removed = (0..1_000).any(|_| {
            group.0.pass(10).unwrap();
            !has(group, "a/x")
        });
        group.0.pass(100).unwrap();
        assert!(is_removed && !has(group, "a"), "seed {}", group.0.plan.seed);
    });
}
