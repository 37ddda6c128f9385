//! A move is one operation: everything attached to a directory follows it, and a forbidden move deletes nothing.

mod conflicts;
mod expected_place;
mod narrowed_scope;
mod own_events;
mod racing;
mod reused_names;
mod whole;

use p2p_sync_core::access::{GrantFlags, Role, Scopes};
use p2p_sync_core::engine::{
    Command, CommandId, FolderState, Input, LockCommand, MembersCommand, Membership,
};
use p2p_sync_core::ledger::Policy;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::device;
use p2p_sync_sim::disk::{Habits, Kind};
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

/// Three devices. Device 0 owns the group and grants locks.
struct Group(World);

/// Runs a case with several timings, with and without automatic locks, on a folder with `a/x=1` and `a/s/y=2`.
/// `TRACE=1` prints all that happens.
fn each_timing(case: impl Fn(&mut Group)) {
    each_timing_on("linux", case);
}

fn each_timing_on(disk: &str, case: impl Fn(&mut Group)) {
    for seed in 0..4 {
        let mut plan = Plan {
            seed,
            lan: true,
            automatic_locks: seed % 2 == 1,
            ..Plan::quiet(3)
        };
        for device in &mut plan.devices {
            device.disk = Habits::of(disk).unwrap();
        }
        let sink = std::env::var_os("TRACE").map_or(Sink::Drop, |_| Sink::Print);
        let mut group = Group(World::with_plan(plan, sink, Vec::new()));
        case(group.play("rest; 0 write a/x 1 & 0 write a/s/y 2"));
    }
}

/// Checks that a script leaves all devices in sync with this tree.
fn converges(script: &str, tree: &str) {
    each_timing(|group| group.play(script).all_have(tree));
}

impl Group {
    fn play(&mut self, script: &str) -> &mut Self {
        self.0.play(&format!("{script}; rest")).unwrap();
        self
    }

    fn command(&mut self, command: Command) -> &mut Self {
        self.0
            .tell(
                0,
                Input::Command {
                    id: CommandId(1 << 40),
                    command,
                },
            )
            .unwrap();
        self.play("")
    }

    fn set_role(&mut self, device: usize, role: Role, scopes: &[&str]) -> &mut Self {
        let scopes = Scopes::new(scopes.iter().map(|dir| RelPath::parse(*dir).unwrap()).collect()).unwrap();
        let wanted = Membership {
            role,
            scopes,
            flags: GrantFlags::default(),
        };
        let device = self.0.devices[device].id;
        self.command(Command::Members(MembersCommand::ChangeRole {
            device,
            wanted,
            at_once: true,
        }))
    }

    /// Lists files as `path=text` and empty directories as `path/`; `~` marks a conflict copy and `!` a read-only file.
    fn tree(&self, device: usize) -> String {
        let tree = self.0.devices[device].disk.tree();
        let entries = tree.iter().filter_map(|(path, inode)| {
            let name = path.to_string();
            let name = name
                .split_once(" (conflict")
                .map_or(name.clone(), |(stem, _)| format!("{stem}~"));
            let mark = if inode.mode & 0o200 == 0 { "!" } else { "" };
            match &inode.kind {
                Kind::File(bytes) => Some(format!("{name}={}{mark}", String::from_utf8_lossy(bytes))),
                _ => (!path.is_own() && !tree.keys().any(|other| other.is_below(path)))
                    .then(|| format!("{name}/")),
            }
        });
        entries.collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    fn has(&mut self, device: usize, tree: &str) -> &mut Self {
        let stuck = self.0.devices[device].status().stuck;
        assert_eq!(
            self.tree(device),
            tree,
            "device {device}, seed {}: {stuck:?}",
            self.0.plan.seed
        );
        self
    }

    #[track_caller]
    fn reports(&mut self, device: usize, text: &str) -> &mut Self {
        let stuck = self.0.devices[device].status().stuck;
        assert!(stuck.iter().any(|(_, reason)| reason.contains(text)), "{stuck:?}");
        self
    }

    #[track_caller]
    fn is_in_sync(&self) {
        for device in &self.0.devices {
            let status = device.status();
            assert_eq!(
                (status.state, status.stuck),
                (FolderState::InSync, Vec::new()),
                "device {}",
                device.index
            );
        }
    }

    #[track_caller]
    fn all_have(&mut self, tree: &str) {
        self.has(0, tree).has(1, tree).has(2, tree).is_in_sync();
    }
}

#[test]
fn edits_new_files_and_new_directories_follow() {
    let work = "2 write a/x 3; 2 write a/n/z 4; 2 mkdir a/e";
    let tree = "b/e/ b/n/z=4 b/s/y=2 b/x=3";
    converges(&format!("2 offline; 1 mv a b; {work}; 2 online"), tree);
    converges(&format!("2 stop; 1 mv a b; {work}; 2 start"), tree);
    converges(&format!("1 offline; {work}; 1 mv a b; 1 online"), tree);
    converges(&format!("1 stop; 1 mv a b; {work}; 1 start"), tree);
}

#[test]
fn files_follow_a_chain_of_moves_by_several_devices_across_restarts() {
    converges(
        "2 offline; 1 mv a b; 0 mv b/s t; 0 mv b c; 1 mv c/x c/w; 0 stop; 0 start; 1 stop; 1 start; \
         2 write a/x 3; 2 write a/n 4; 2 write a/s/m 5; 2 online",
        "c/n=4 c/w=3 t/m=5 t/y=2",
    );
}

#[test]
fn files_follow_while_the_device_that_moved_them_is_off() {
    each_timing(|group| {
        let tree = "b/n=4 b/s/y=2 b/x=3";
        group
            .play("2 offline; 1 mv a b; 1 stop; 2 write a/x 3; 2 write a/n 4; 2 online")
            .has(0, tree)
            .has(2, tree);
        group.play("1 start").all_have(tree);
    });
}

#[test]
fn a_new_directory_with_the_old_name_keeps_its_files() {
    let tree = "a/m=4 a/n=3 b/s/y=2 b/x=1";
    converges("1 mv a b; 2 write a/n 3; 0 write a/m 4", tree);
    converges("1 mv a b & 1 write a/n 3; 0 write a/m 4", tree);
    converges(
        "2 offline; 1 mv a b; 2 mv a b; 2 write a/n 3; 2 online; rest; 0 write a/m 4",
        tree,
    );
}

#[test]
fn a_file_follows_the_directory_it_was_written_in() {
    converges(
        "1 mv a b & 1 write a/n 3; 2 offline; 1 mv a c; 2 write a/m 4; 2 online",
        "b/s/y=2 b/x=1 c/m=4 c/n=3",
    );
    converges(
        "2 offline; 1 mv a b & 1 write a/n 3; 2 write a/m 4; 2 online",
        "a/n=3 b/m=4 b/s/y=2 b/x=1",
    );
    converges(
        "2 offline; 1 mv a b; 1 mv b a; 2 write a/m 4; 2 online",
        "a/m=4 a/s/y=2 a/x=1",
    );
}

#[test]
fn directories_that_were_moved_into_each_other_come_to_rest() {
    converges(
        "0 write b/z 3; 2 offline; 1 mv a b/a; 2 mv b a/b; 2 online",
        "a/b/z=3 b/a/s/y=2 b/a/x=1",
    );
}

#[test]
fn directories_without_a_unique_file_are_recognized() {
    let script = "2 offline; 1 mv d e; 2 write d/n 3; 2 online";
    converges(&format!("0 mkdir d; {script}"), "a/s/y=2 a/x=1 e/n=3");
    converges(
        &format!("0 write d/x 1; 1 stop; {script}; 1 start"),
        "a/s/y=2 a/x=1 e/n=3 e/x=1",
    );
}

#[test]
fn ignored_files_follow_and_stay_private() {
    each_timing(|group| {
        group.0.ignore(2, device::rules(&[".env", "cache/"])).unwrap();
        group.play("2 write a/.env 3; 2 write a/s/cache/c 4; 2 stop; 1 mv a b; 1 mv b c; 2 start");
        group
            .has(2, "c/.env=3 c/s/cache/c=4 c/s/y=2 c/x=1")
            .has(0, "c/s/y=2 c/x=1")
            .is_in_sync();
    });
}

#[test]
fn a_viewers_own_files_follow() {
    each_timing(|group| {
        group
            .set_role(2, Role::Viewer, &[])
            .play("2 write a/s/mine 3; 1 mv a b");
        group
            .has(2, "b/s/mine=3 b/s/y=2 b/x=1")
            .has(0, "b/s/y=2 b/x=1")
            .is_in_sync();
    });
}

#[test]
fn a_move_out_of_the_writable_scope_deletes_nothing() {
    each_timing(|group| {
        group
            .set_role(2, Role::Editor, &["a"])
            .play("2 mv a/s t; 2 mv a/x w");
        group.has(0, "a/s/y=2 a/x=1").has(2, "a/s/y=2 a/x=1 t/y=2 w=1");
        assert!(group.0.devices[2].status().rejected > 0);
    });
}

#[test]
fn a_move_of_a_locked_file_waits_for_the_holders_work() {
    for (lock, unlock) in [
        ("lock a/x", "unlock a/x"),
        ("lock a/", "unlock a/"),
        ("open a/x", "close a/x"),
    ] {
        each_timing(|group| {
            group.play(&format!("1 {lock}; 2 mv a b; 1 write a/x 3; 2 stop; 2 start"));
            group.has(1, "a/s/y=2 a/x=3").reports(2, "has locked a/");
            assert_eq!(group.0.devices[2].status().state, FolderState::Syncing);
            group.play(&format!("1 {unlock}")).all_have("b/s/y=2 b/x=3");
        });
    }
    converges(
        "1 lock a/x; 2 mv a/x w; 1 write a/x 3; 1 unlock a/x",
        "a/s/y=2 w=3",
    );
}

#[test]
fn a_held_move_can_be_undone_or_continued() {
    converges(
        "1 lock a/x; 2 mv a b; 1 write a/n 3; 1 mv a/n a/m; 1 unlock a/x",
        "b/m=3 b/s/y=2 b/x=1",
    );
    converges(
        "1 lock a/x; 2 mv a b; 1 write a/x 3; 2 mv b a; 1 unlock a/x",
        "a/s/y=2 a/x=3",
    );
    converges(
        "1 lock a/x; 2 mv a b; 2 mv b c; 2 write c/n 3; 1 unlock a/x",
        "c/n=3 c/s/y=2 c/x=1",
    );
}

#[test]
fn a_move_into_a_locked_directory_deletes_nothing() {
    each_timing(|group| {
        group
            .play("1 lock a/s/; 2 mv a/x a/s/x")
            .has(1, "a/s/y=2 a/x=1")
            .reports(2, "has locked a/s/");
        group.play("1 unlock a/s/").all_have("a/s/x=1 a/s/y=2");
    });
}

#[test]
fn a_move_waits_for_a_required_lock() {
    each_timing(|group| {
        let (path, policy) = (RelPath::parse("a").ok(), Policy::Required);
        group.command(Command::Lock(LockCommand::SetPolicy { path, policy }));
        group
            .play("2 mv a/s t")
            .has(1, "a/s/y=2! a/x=1!")
            .reports(2, "first lock a/s/");
        group
            .play("2 lock a/s/; rest; 2 unlock t/")
            .all_have("a/x=1! t/y=2");
    });
}

#[test]
fn a_move_ends_another_devices_lease() {
    each_timing(|group| {
        group.0.play("1 write a/x 3; 2 mv a b").unwrap();
        group.all_have("b/s/y=2 b/x=3");
    });
}

#[test]
fn a_move_waits_whole_for_the_lease_of_an_absent_device() {
    let plan = Plan {
        lan: true,
        automatic_locks: true,
        ..Plan::quiet(3)
    };
    let mut group = Group(World::with_plan(plan, Sink::Drop, Vec::new()));
    group.play("rest; 0 write a/x 1 & 0 write a/s/y 2");
    group.0.play("1 write a/x 3; 1 offline; 2 mv a b").unwrap();
    group
        .has(0, "a/s/y=2 a/x=3")
        .reports(2, "another device is editing");
    group.play("1 online").all_have("b/s/y=2 b/x=3");
}

#[test]
fn a_move_onto_a_locked_file_deletes_nothing_across_a_restart() {
    each_timing(|group| {
        group
            .play("1 lock a/x; 2 stop; 2 mv a/s/y a/x; 2 start")
            .has(1, "a/s/y=2 a/x=1")
            .reports(2, "has locked a/x");
        group.play("1 unlock a/x").all_have("a/s/ a/x=2");
    });
}

#[test]
fn a_move_that_a_role_change_overtakes_deletes_nothing() {
    each_timing(|group| {
        group
            .play("2 offline; 2 mv a/s t")
            .set_role(2, Role::Editor, &["a"]);
        group.play("2 online").has(0, "a/s/y=2 a/x=1");
        assert!(group.0.devices[2].status().rejected > 0);
    });
}

#[test]
fn a_lock_follows_its_holders_moves() {
    each_timing(|group| {
        group.play("1 lock a/x; 1 mv a/x a/w").has(2, "a/s/y=2 a/w=1!");
        group.play("1 lock a/s/; 1 mv a b").has(2, "b/s/y=2! b/w=1!");
        group
            .play("1 unlock b/w; 1 unlock b/s/; 2 write a/x 3")
            .all_have("a/x=3 b/s/y=2 b/w=1");
    });
}

#[test]
fn a_lock_that_cannot_follow_is_reported_until_it_can() {
    each_timing(|group| {
        group
            .play("1 lock a/x; 0 stop; 2 stop; 1 mv a/x w; 1 stop; 1 start")
            .reports(1, "your lock on a/x");
        group.play("0 start; 2 start").has(2, "a/s/y=2 w=1!").is_in_sync();
    });
}

#[test]
fn a_lock_follows_a_move_by_a_device_that_did_not_know_it() {
    for (lock, tree) in [("x", "b/s/y=2 b/x=3!"), ("", "b/s/y=2! b/x=3!")] {
        each_timing(|group| {
            group
                .play(&format!(
                    "2 offline; 1 lock a/{lock}; 1 write a/x 3; 2 mv a b; 2 online"
                ))
                .has(2, tree);
            group
                .play(&format!("1 unlock b/{lock}"))
                .all_have("b/s/y=2 b/x=3");
        });
    }
}

#[test]
fn an_open_document_follows_when_it_is_closed() {
    each_timing(|group| {
        group
            .play("2 offline; 1 open a/x; 2 mv a b; 2 online")
            .reports(1, "open in an office program");
        group.play("1 write a/x 3; 1 close a/x").all_have("b/s/y=2 b/x=3");
    });
}

#[test]
fn a_copy_of_a_locked_file_is_writable() {
    converges("1 lock a/x; 2 cp a/x w; 1 unlock a/x", "a/s/y=2 a/x=1 w=1");
}

#[test]
fn a_concurrent_deletion_follows_an_unchanged_file() {
    for (deletion, tree) in [("2 rm a/x", "b/s/y=2"), ("2 rm a/s", "b/x=1")] {
        converges(
            &format!("2 offline; 1 mv a c; 0 mv c b; {deletion}; 2 online"),
            tree,
        );
        converges(&format!("2 stop; 1 mv a b; {deletion}; 2 start"), tree);
        converges(&format!("1 stop; 1 mv a b; {deletion}; 1 start"), tree);
    }
}

#[test]
fn a_concurrent_deletion_or_rename_spares_changed_files() {
    converges(
        "2 offline; 1 mv a b; 1 write b/x 3; 2 rm a/x; 2 online",
        "b/s/y=2 b/x=3",
    );
    converges(
        "2 offline; 1 write a/x 3; 1 mv a b; 2 rm a/x; 2 online",
        "b/s/y=2 b/x=3",
    );
    converges(
        "2 offline; 1 mv a b; 1 write b/s/n 3; 2 rm a/s; 2 online",
        "b/s/n=3 b/x=1",
    );
    converges(
        "2 offline; 1 mv a b; 1 write b/x 3; 2 mv a/x a/w; 2 online",
        "b/s/y=2 b/w=1 b/x=3",
    );
}

#[test]
fn a_rename_inside_a_renamed_directory_leaves_one_name() {
    for (rename, tree) in [
        ("2 mv a/x a/w", "b/s/y=2 b/w=1"),
        ("2 mv a/x w", "b/s/y=2 w=1"),
        ("2 mv a/s a/t", "b/t/y=2 b/x=1"),
    ] {
        converges(&format!("2 offline; 1 mv a b; {rename}; 2 online"), tree);
        converges(&format!("2 stop; 1 mv a b; {rename}; 2 start"), tree);
        converges(&format!("1 stop; 1 mv a b; {rename}; 1 start"), tree);
    }
}

#[test]
fn two_renames_of_one_directory_delete_neither() {
    converges(
        "2 offline; 1 mv a b; 2 mv a c; 2 online",
        "b/s/y=2 b/x=1 c/s/y=2 c/x=1",
    );
}

#[test]
fn an_unconfirmed_mass_deletion_does_not_follow() {
    each_timing(|group| {
        group.0.answers_holds = false;
        group.play("0 write a/z 3; rest; 2 offline; 1 mv a b; 2 rm a; 2 online");
        group.all_have("b/s/y=2 b/x=1 b/z=3");
    });
}

#[test]
fn empty_directories_follow() {
    converges("0 mkdir a/e/f; 1 mv a b", "b/e/f/ b/s/y=2 b/x=1");
    converges(
        "0 mkdir a/e; 2 offline; 1 mv a b; 2 rm a/e; 2 online",
        "b/s/y=2 b/x=1",
    );
    converges(
        "0 mkdir d/e; 2 offline; 1 mv d g; 2 mkdir d/e/f; 2 online",
        "a/s/y=2 a/x=1 g/e/f/",
    );
}

#[test]
fn an_exclusion_follows_a_swap_of_two_directories() {
    // In a single step, `b` is never deleted, so it stays as an empty directory.
    for (swap, tree) in [
        ("1 mv a t; 1 mv b a; 1 mv t b", "a/z=3"),
        ("1 mv a t & 1 mv b a & 1 mv t b", "a/z=3 b/"),
    ] {
        each_timing(|group| {
            group.play(&format!("0 write b/z 3; rest; 2 exclude a; rest; {swap}"));
            group.has(0, "a/z=3 b/s/y=2 b/x=1").has(2, tree).is_in_sync();
            assert_eq!(group.0.excluded(2), [RelPath::parse("b").unwrap()]);
        });
    }
}

#[test]
fn a_directory_whose_only_child_is_excluded_can_be_renamed() {
    for mover in [1, 2] {
        each_timing(|group| {
            group.play(&format!("0 rm a/x; 2 exclude a/s; rest; {mover} mv a b"));
            group.has(0, "b/s/y=2").has(2, "b/").is_in_sync();
            assert_eq!(group.0.excluded(2), [RelPath::parse("b/s").unwrap()]);
        });
    }
}

#[test]
fn an_anchored_pattern_follows_a_rename_that_is_recorded_file_by_file() {
    for (script, tree) in [
        ("1 mkdir b & 1 mv a/s/y b/y & 1 rm a/s", "a/x=1 b/y=2"),
        ("1 mkdir b & 1 mv a/s/y b/y", "a/s/ a/x=1 b/.env=3 b/y=2"),
        ("0 mkdir b; 1 mv a/s/y b/y & 1 rm a/s", "a/x=1 b/.env=3 b/y=2"),
    ] {
        each_timing(|group| {
            group.0.ignore(2, device::rules(&["/a/s/.env"])).unwrap();
            group.play(script).play("2 write b/.env 3").has(0, tree);
        });
    }
}

#[test]
fn anchored_patterns_follow_the_renames_that_an_upgrade_replays() {
    each_timing(|group| {
        group.0.ignore(2, device::rules(&["/a/.env"])).unwrap();
        group.play("1 mv a b; 0 mv b c; rest; 2 stop; 2 write c/.env 3");
        let mut tables = group.0.devices[2].store.durable().clone();
        for unknown_to_old_release in ["upgrades", "dir_moves", "moved_patterns"] {
            tables.settings.remove(unknown_to_old_release).unwrap();
        }
        group.0.devices[2].store.restore(tables);
        group.play("2 start").has(0, "c/s/y=2 c/x=1").is_in_sync();
    });
}

#[test]
fn a_file_that_was_ignored_during_a_move_keeps_its_history() {
    for (script, tree) in [
        ("1 write a/x 3; 1 rm a/s/y; 1 mv a b", "b/s/ b/x=3"),
        ("2 write a/x 3; 1 mv a b", "b/s/y=2 b/x=3"),
    ] {
        each_timing(|group| {
            group.0.ignore(2, device::rules(&["x", "s/"])).unwrap();
            group.play("").play(script);
            group.0.ignore(2, device::rules(&[])).unwrap();
            group.play("").all_have(tree);
        });
    }
}
