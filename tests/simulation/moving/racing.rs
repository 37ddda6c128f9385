//! A rename stays one operation when installs or other renames happen in the same moment.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Batch, BatchNo, FolderState, Write};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::disk::Kind;

use super::{Group, converges, each_timing, each_timing_on};

impl Group {
    /// Returns the paths of a device's files, without their contents.
    fn names(&self, device: usize) -> Vec<String> {
        let tree = self.tree(device);
        let names = tree.split(' ').filter_map(|file| file.split('=').next());
        names.map(str::to_owned).collect()
    }
}

#[test]
fn a_rename_during_installs_into_the_directory_is_a_move() {
    for delay in (0..400).step_by(20) {
        each_timing(|group| {
            group.play(&format!(
                "0 rm a/s; rest; 0 offline; 1 offline; 0 write a/x 3; 1 write a/x 4; rest; \
                 0 online & 1 online & wait {delay} & 2 mv-late a b"
            ));
            let tree = group.tree(2);
            assert_eq!(group.names(2), ["b/x", "b/x~"], "{delay} ms: {tree}");
            assert!(tree.contains("=3") && tree.contains("=4"), "{delay} ms: {tree}");
            group.all_have(&tree);
        });
    }
}

#[test]
fn two_quick_renames_are_one_move() {
    // The scanner looks at `b` after it has become `c`.
    converges(
        "1 offline; 1 write a/new 3; 0 mv a b & wait 10 & 0 mv-late b c; 1 online",
        "c/new=3 c/s/y=2 c/x=1",
    );
}

#[test]
fn a_directory_that_is_renamed_just_after_its_parent_takes_new_files_along() {
    converges(
        "1 offline; 1 write a/s/new 3; 0 mv a b & wait 10 & 0 mv-late b/s b/t; 1 online",
        "b/t/new=3 b/t/y=2 b/x=1",
    );
}

#[test]
fn a_forbidden_rename_deletes_nothing_if_its_target_is_reported_last() {
    each_timing(|group| {
        group.set_role(1, Role::Editor, &["a"]).play("1 mv-unseen a/s b");
        group.has(0, "a/s/y=2 a/x=1").has(1, "a/s/y=2 a/x=1 b/y=2");
    });
}

#[test]
fn a_deletion_follows_a_rename_by_a_device_that_excludes_the_file() {
    each_timing(|group| {
        group.play("0 exclude a/s; 1 offline; 1 rm a/s/y; 0 mv a b; 1 online; rest");
        group.has(0, "b/x=1").has(1, "b/s/ b/x=1");
    });
}

#[test]
fn an_edit_follows_a_file_that_leaves_a_renamed_directory() {
    for moves in ["0 mv a/x x & 0 mv a b", "0 stop; 0 mv a/x x; 0 mv a b; 0 start"] {
        converges(
            &format!("1 offline; 1 write a/x 3; {moves}; 1 online; rest"),
            "b/s/y=2 x=3",
        );
    }
}

#[test]
fn an_edit_follows_a_file_that_enters_a_renamed_directory() {
    converges(
        "1 offline; 1 write a/x 3; 0 mv a/s t & 0 mv a/x t/x; 1 online; rest",
        "a/ t/x=3 t/y=2",
    );
}

#[test]
fn a_save_under_a_lock_beats_the_edit_in_a_rename_that_the_lock_held() {
    each_timing(|group| {
        group.play("1 lock a/x; 0 mv a b; 0 write b/x 3; 1 write a/x 4; 1 unlock a/x; rest");
        for device in &group.0.devices {
            let path = RelPath::parse("b/x").expect("a valid path");
            let file = device.disk.lstat(&path).expect("the file");
            assert_eq!(file.kind, Kind::File(b"4".to_vec()));
        }
    });
}

#[test]
fn a_file_that_enters_a_held_directory_is_not_deleted_elsewhere() {
    for moves in [
        "0 mv a/s t; 0 mv a/x t/x; 0 stop; 0 start",
        "0 stop; 0 mv a/s t; 0 mv a/x t/x; 0 start",
        "0 mv a/s t & 0 mv a/x t/x",
    ] {
        each_timing(|group| {
            group.play("1 lock a/s/y").play(moves).has(1, "a/s/y=2 a/x=1");
            group.play("1 unlock a/s/y").all_have("a/ t/x=1 t/y=2");
        });
    }
}

#[test]
fn a_file_that_leaves_a_renamed_directory_for_a_held_one_is_not_deleted_elsewhere() {
    for moves in [
        "0 mv c d; 0 mv a/x d/x & 0 mv a b",
        "0 stop; 0 mv c d; 0 mv a/x d/x; 0 mv a b; 0 start",
    ] {
        each_timing(|group| {
            group.play("0 write c/z 3; rest; 1 lock c/z").play(moves);
            assert!(group.tree(1).contains("x=1"), "{moves}: {}", group.tree(1));
            group.play("1 unlock c/z").all_have("b/s/y=2 d/x=1 d/z=3");
        });
    }
}

#[test]
fn a_rename_is_recognized_if_a_file_in_the_directory_is_reported_missing_first() {
    converges(
        "1 offline; 1 write a/s/new 3; 0 mv a/s/y a/s/z & 0 mv-quiet a/s t; 1 online",
        "a/x=1 t/new=3 t/z=2",
    );
}

#[test]
fn a_rename_is_completed_after_a_lost_report() {
    for lost in ["a/x", "a/s", "a/s/y", "b/x", "b/s/y"] {
        converges(&format!("0 lose {lost} & 0 mv a b"), "b/s/y=2 b/x=1");
    }
    converges("0 mkdir e; 0 mv e f; 0 lose f & 0 mv f g", "a/s/y=2 a/x=1 g/");
}

#[test]
fn new_files_follow_an_empty_directory_that_was_renamed_offline() {
    for made in ["0 mkdir e", "1 offline; 0 mkdir e; rest; 1 online"] {
        for start in ["0 start; 1 start", "1 start; 0 start"] {
            let script = |change| format!("{made}; rest; 0 stop; 1 stop; 0 write e/n 3; {change}; {start}");
            for (change, tree) in [("1 mv e f", "f/n=3"), ("1 rm e; 1 mkdir f", "e/n=3 f/")] {
                // This disk has birth times, and gives the new directory the inode of the deleted one.
                each_timing_on("ext4", |group| {
                    group
                        .play(&script(change))
                        .all_have(&format!("a/s/y=2 a/x=1 {tree}"));
                });
            }
        }
    }
}

#[test]
fn an_install_does_not_create_a_renamed_directory_again() {
    let old = RelPath::parse("a").expect("a valid path");
    each_timing(|group| {
        // The lock keeps the rename from being published.
        group.play("1 lock a/x; 0 mv-quiet a b; 1 write a/new 3");
        assert!(group.0.devices[0].disk.lstat(&old).is_none());
        group.play("1 unlock a/x").all_have("b/new=3 b/s/y=2 b/x=1");
    });
    converges("0 mv-quiet a b; 1 write a/s/new 3", "b/s/new=3 b/s/y=2 b/x=1");
}

#[test]
fn a_rename_is_recognized_after_an_earlier_release_created_the_directory_again() {
    let dir = RelPath::parse("a").unwrap();
    each_timing(|group| {
        group.play("0 stop; 2 offline; 2 write a/new 3; 0 mv a b; 0 mkdir a");
        let device = &mut group.0.devices[0];
        let mut row = device.store.durable().installed[&dir].clone();
        let record = [
            b"\x82\x01\x81\x82\x1b",
            &row.fingerprint.ino.to_be_bytes()[..],
            b"\x41a",
        ]
        .concat();
        row.fingerprint = device.disk.fingerprint(&dir).unwrap();
        let writes = vec![
            Write::Installed(dir.clone(), Some(row)),
            Write::Setting("remade_dirs", Some(record)),
        ];
        device.store.push(Batch {
            no: BatchNo(0),
            writes,
        });
        device.store.commit_next();
        group
            .play("0 start; 2 online")
            .all_have("a/ b/new=3 b/s/y=2 b/x=1");
        assert!(
            !group.0.devices[0]
                .store
                .durable()
                .settings
                .contains_key("remade_dirs")
        );
    });
}

#[test]
fn a_swap_that_is_undone_at_once_is_soon_in_sync() {
    let swap = "0 mv a/s t & 0 mv d/s a/s & 0 mv t d/s";
    for delay in (0..900).step_by(50) {
        each_timing(|group| {
            // The scanner sees only one half of the swap, and finds nothing changed once it is undone.
            group.play("0 write d/s/y 3; 0 lose a/s & 0 lose a/s & 0 lose a/s/y & 0 lose a/s/y");
            group
                .0
                .play(&format!("{swap} & wait {delay} & {swap} & wait 15000"))
                .unwrap();
            assert_eq!(
                group.0.devices[0].status().state,
                FolderState::InSync,
                "{delay} ms"
            );
            group.all_have("a/s/y=2 a/x=1 d/s/y=3");
        });
    }
}

#[test]
fn a_carried_save_is_withdrawn_if_it_was_overwritten_and_moved_on_disk() {
    // Around the moment when device 0 carries the save, both users overwrite it.
    for delay in (400..800).step_by(20) {
        each_timing(|group| {
            group.play(&format!(
                "2 stop; 1 offline; 0 mv a b; 1 write a/x 3; \
                 1 online & wait {delay} & 1 stop & 1 write a/x 5 & 0 write a/x 4 & 0 mv a c; 1 start; 2 start"
            ));
            let tree = group.tree(0);
            assert!(tree.contains("=4") && tree.contains("=5"), "{delay} ms: {tree}");
            group.all_have(&tree);
        });
    }
}
