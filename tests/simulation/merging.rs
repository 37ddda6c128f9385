//! Automatic merges in scripted groups. The world checks the lines of every merge (`sim/world/merging.rs`).

use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::merging::{MergeKind, MergeRecord, merges_of};
use p2p_sync_core::engine::{Command, CommandId, Input, LockCommand, StateView as _};
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::disk::{Disk, Kind};
use p2p_sync_sim::invariants;
use p2p_sync_sim::plan::{Happening, Plan};
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

const NAS: usize = 0;
const DESK: usize = 1;
const LAPTOP: usize = 2;
const PLAN: &str = "plan.txt";
/// The length of a step of a script: enough to connect, sync and merge.
const STEP_MS: u64 = 120_000;

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("a valid path")
}

/// Returns a plan for three devices, with the steps in which a device is offline.
fn plan(offline: &[(usize, u64, u64)]) -> Plan {
    let text = format!("{}0 0 populate-texts", Plan::quiet(3));
    let mut plan: Plan = text.parse().expect("a valid plan");
    (plan.span_ms, plan.lan) = (8 * STEP_MS, true);
    for &(a, first, last) in offline {
        // A cut must end before the next one of the same link begins, or it ends both.
        let (at, until) = (first * STEP_MS - 1, (last + 1) * STEP_MS - 2);
        let others = (0..3).filter(|b| *b != a);
        plan.happenings
            .extend(others.map(|b| Happening::Cut { at, until, a, b }));
    }
    plan
}

struct Script(World);

impl Script {
    /// Runs a plan up to step 1.
    fn new(plan: Plan) -> Self {
        let mut script = Self(World::with_plan(plan, Sink::Drop, invariants::observers()));
        script.go_to(1);
        script
    }

    fn go_to(&mut self, step: u64) {
        self.0
            .pass(step * STEP_MS - self.0.time_ms())
            .expect("a correct run");
    }

    fn edit(&mut self, device: usize, file: &str, change: impl FnOnce(&mut Vec<String>)) {
        self.0
            .change_text(device, &path(file), change)
            .expect("a correct run");
        self.0.pass(15_000).expect("a correct run");
    }

    fn set_line(&mut self, device: usize, line: usize, text: &str) {
        self.edit(device, PLAN, |lines| lines[line] = text.to_owned());
    }

    fn command(&mut self, device: usize, command: Command) {
        let id = CommandId(u64::MAX);
        self.0
            .tell(device, Input::Command { id, command })
            .expect("a correct run");
        self.0.pass(15_000).expect("a correct run");
    }

    fn change_disk(&mut self, device: usize, changed: &RelPath, change: impl FnOnce(&Disk)) {
        change(&self.0.devices[device].disk);
        self.0.devices[device].note_user(std::slice::from_ref(changed));
        self.command(device, Command::Rescan { path: None });
    }

    /// Runs to the end; returns the text and the number of conflict copies, on which all devices agree.
    fn outcome(&mut self, file: &str) -> (String, u64) {
        self.0.run().expect("a correct run");
        let [nas, desk, laptop] = [NAS, DESK, LAPTOP].map(|device| {
            let device = &self.0.devices[device];
            let Some(Kind::File(bytes)) = device.disk.lstat(&path(file)).map(|inode| inode.kind) else {
                panic!("{file} is missing");
            };
            (
                String::from_utf8_lossy(&bytes).into_owned(),
                device.status().conflicts,
            )
        });
        assert!(nas == desk && nas == laptop, "{nas:?} {desk:?} {laptop:?}");
        nas
    }

    fn merges(&self, file: &str) -> Vec<MergeRecord> {
        merges_of(self.0.devices[NAS].store.durable(), &path(file))
    }

    #[track_caller]
    fn assert_merged(&mut self, file: &str) -> String {
        let (text, copies) = self.outcome(file);
        assert!(
            copies == 0 && text.contains("desk") && text.contains("laptop"),
            "{copies} copies, {text}"
        );
        let mut expected = [DESK, LAPTOP].map(|device| self.0.devices[device].id.short());
        let mut authors = self.merges(file).pop().expect("a recorded merge").note.authors;
        expected.sort();
        authors.sort();
        assert_eq!(authors, expected);
        text
    }
}

/// The laptop adds a payment and meets the NAS. The desk changes a line and meets the NAS. Returns at step 3.
fn after_first_conflict(desk_line: usize) -> Script {
    let mut script = Script::new(plan(&[(DESK, 1, 1), (LAPTOP, 2, 3)]));
    script.edit(LAPTOP, PLAN, |lines| lines[3] = "pay 5000".to_owned());
    script.set_line(DESK, desk_line, "desk");
    script.go_to(3);
    script
}

#[test]
fn a_second_merge_does_not_revive_a_deleted_line() {
    let mut script = Script::new(plan(&[(DESK, 1, 1), (LAPTOP, 2, 3)]));
    script.edit(LAPTOP, PLAN, |lines| lines.insert(3, "pay 5000".to_owned()));
    script.set_line(DESK, 10, "desk");
    script.go_to(3);
    assert_eq!(script.merges(PLAN)[0].note.parents.len(), 2);
    script.edit(LAPTOP, PLAN, |lines| drop(lines.remove(3)));
    script.set_line(LAPTOP, 17, "laptop");
    assert!(!script.assert_merged(PLAN).contains("pay 5000"));
}

/// If the first device is slow to publish its merge, the next one's turn comes, and both publish the same bytes.
#[test]
fn a_merge_that_two_devices_made_does_not_prevent_the_next() {
    let mut is_repeated = false;
    for seed in 0..16 {
        let mut plan = plan(&[(DESK, 1, 1), (LAPTOP, 2, 3)]);
        (plan.seed, plan.automatic_locks, plan.report_delay_max_ms) = (seed, true, 10_000);
        let mut script = Script::new(plan);
        script.edit(LAPTOP, PLAN, |lines| lines.insert(3, "pay 5000".to_owned()));
        script.set_line(DESK, 10, "desk");
        script.go_to(3);
        let versions = script.0.devices[NAS].store.durable().versions_of(&path(PLAN));
        is_repeated |= versions.iter().filter(|it| it.base.len() > 1).count() > 1;
        script.edit(LAPTOP, PLAN, |lines| drop(lines.remove(3)));
        script.set_line(LAPTOP, 17, "laptop");
        assert!(!script.assert_merged(PLAN).contains("pay 5000"), "seed {seed}");
    }
    assert!(is_repeated, "no schedule had two equal merges");
}

/// Older releases publish their merges in the same way: as an edit and a discarded copy.
#[test]
fn a_conflict_resolved_without_recorded_parents_makes_the_ancestor_ambiguous() {
    let mut script = after_first_conflict(3);
    let state = script.0.devices[DESK].store.durable().path_state(&path(PLAN));
    let (copy, _) = state.unwrap().shown.remove(0);
    script.edit(DESK, PLAN, |lines| lines.insert(3, "pay 5000".to_owned()));
    script.change_disk(DESK, &copy, |disk| disk.remove_all(&copy));
    script.set_line(LAPTOP, 17, "laptop");
    script.set_line(LAPTOP, 3, "plan.txt 3");
    assert_eq!(script.outcome(PLAN).1, 1);
    assert_eq!(script.merges(PLAN), []);
}

#[test]
fn an_undone_merge_is_not_merged_again_when_an_offline_author_returns() {
    let mut script = after_first_conflict(10);
    script.0.unmerge(NAS, &path(PLAN)).unwrap();
    script.set_line(LAPTOP, 17, "laptop");
    let (text, copies) = script.outcome(PLAN);
    assert!(
        copies == 1 && text.contains("desk") != text.contains("laptop"),
        "{text}"
    );
    let mut merges = script.merges(PLAN);
    assert_eq!(merges.pop().unwrap().note.kind, MergeKind::Undo);
    assert!(merges.iter().all(|merge| merge.is_undone));
}

#[test]
fn an_edit_carried_across_a_rename_is_merged() {
    let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
    script.change_disk(DESK, &path("e"), |disk| disk.rename(&path("d"), &path("e")));
    script.edit(DESK, "e/notes.txt", |lines| lines[2] = "desk".to_owned());
    script.edit(LAPTOP, "d/notes.txt", |lines| lines[17] = "laptop".to_owned());
    script.assert_merged("e/notes.txt");
}

#[test]
fn an_edit_from_before_a_rename_is_merged_with_an_offline_edit() {
    let carried_by_desk = plan(&[(DESK, 1, 1), (LAPTOP, 2, 3)]);
    let mut stopped = plan(&[]);
    stopped.happenings.push(Happening::Crash {
        at: STEP_MS - 1,
        until: 2 * STEP_MS,
        device: LAPTOP,
        steps: 0,
        power: false,
    });
    for plan in [plan(&[(LAPTOP, 1, 1)]), stopped, carried_by_desk] {
        let mut script = Script::new(plan);
        script.edit(DESK, "d/notes.txt", |lines| lines[2] = "desk".to_owned());
        script.change_disk(DESK, &path("e"), |disk| disk.rename(&path("d"), &path("e")));
        script.edit(LAPTOP, "d/notes.txt", |lines| lines[17] = "laptop".to_owned());
        script.assert_merged("e/notes.txt");
    }
}

#[test]
fn edits_are_merged_across_two_renames() {
    for offline in [&[(LAPTOP, 1, 1)][..], &[(DESK, 1, 1), (LAPTOP, 2, 3)]] {
        for edited in ["d", "e", "f"] {
            let mut script = Script::new(plan(offline));
            for (dir, next) in [("d", Some("e")), ("e", Some("f")), ("f", None)] {
                if dir == edited {
                    script.edit(DESK, &format!("{dir}/notes.txt"), |lines| {
                        lines[2] = "desk".to_owned();
                    });
                }
                if let Some(next) = next {
                    script.change_disk(DESK, &path(next), |disk| disk.rename(&path(dir), &path(next)));
                }
            }
            script.edit(LAPTOP, "d/notes.txt", |lines| lines[17] = "laptop".to_owned());
            script.assert_merged("f/notes.txt");
        }
    }
}

#[test]
fn a_file_moved_over_another_is_not_an_edit_of_it() {
    let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
    script.edit(DESK, "other.txt", |lines| {
        lines.extend((5..20).map(|n| format!("plan.txt {n}")));
    });
    // While paused, both ends of the rename are collected for one event.
    script.command(DESK, Command::SetPaused { paused: true });
    script.change_disk(DESK, &path(PLAN), |disk| {
        disk.rename(&path("other.txt"), &path(PLAN));
    });
    script.command(DESK, Command::SetPaused { paused: false });
    script.set_line(LAPTOP, 17, "laptop");
    assert_eq!(script.outcome(PLAN).1, 1);
}

#[test]
fn a_file_in_the_place_of_one_that_was_moved_into_a_subdirectory_is_not_an_edit_of_it() {
    let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
    script.command(DESK, Command::SetPaused { paused: true });
    script.change_disk(DESK, &path("d"), |disk| {
        let file = disk.lstat(&path("d/notes.txt")).expect("the file");
        disk.rename(&path("d"), &path("t"));
        disk.create(&path("d"), Kind::Dir, 0o755, 0);
        disk.rename(&path("t"), &path("d/old"));
        disk.create(&path("d/notes.txt"), file.kind, file.mode, 0);
    });
    script.edit(DESK, "d/notes.txt", |lines| lines[2] = "desk".to_owned());
    script.command(DESK, Command::SetPaused { paused: false });
    script.edit(LAPTOP, "d/notes.txt", |lines| lines[17] = "laptop".to_owned());
    assert_eq!(script.outcome("d/notes.txt").1, 1);
}

#[test]
fn a_file_that_takes_the_name_of_a_renamed_one_is_not_an_edit_of_it_unless_that_is_a_backup() {
    for (renamed, conflicts) in [("old plan.txt", 1), ("plan.txt~", 0)] {
        let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
        script.command(DESK, Command::SetPaused { paused: true });
        script.change_disk(DESK, &path(renamed), |disk| {
            let file = disk.lstat(&path(PLAN)).expect("the file");
            disk.rename(&path(PLAN), &path(renamed));
            disk.create(&path(PLAN), file.kind, file.mode, 0);
        });
        script.set_line(DESK, 2, "desk");
        script.command(DESK, Command::SetPaused { paused: false });
        script.set_line(LAPTOP, 17, "laptop");
        assert_eq!(script.outcome(PLAN).1, conflicts, "{renamed}");
    }
}

#[test]
fn a_write_that_ignored_a_lock_stays_a_conflict_after_the_unlock() {
    write_against_lock(Resource::file(path(PLAN)).unwrap());
    write_against_lock(Resource::subtree(path(PLAN)).unwrap());
}

fn write_against_lock(resource: Resource) {
    let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
    let acquire = LockCommand::Acquire {
        resource: resource.clone(),
        until_ms: None,
        note: String::new(),
        wait: Duration::ZERO,
    };
    script.command(DESK, Command::Lock(acquire));
    script.set_line(DESK, 2, "desk");
    script.set_line(LAPTOP, 17, "laptop");
    script.go_to(3);
    script.command(DESK, Command::Lock(LockCommand::Release { resource }));
    let (text, copies) = script.outcome(PLAN);
    assert!(copies == 1 && !text.contains("laptop"), "{text}");
}

#[test]
fn a_viewer_leaves_the_merge_to_a_writer() {
    let mut plan = plan(&[(DESK, 1, 1), (NAS, 2, 3)]);
    plan.devices[LAPTOP].role = Role::Viewer;
    let mut script = Script::new(plan);
    script.set_line(NAS, 17, "nas");
    script.set_line(DESK, 2, "desk");
    while script.0.devices[LAPTOP].status().conflicts == 0 {
        script.0.pass(50).unwrap();
        assert!(script.0.time_ms() < 3 * STEP_MS);
    }
    script.command(DESK, Command::SetPaused { paused: true });
    script.go_to(3);
    let status = script.0.devices[LAPTOP].status();
    assert_eq!((status.conflicts, status.rejected), (1, 0));
    script.command(DESK, Command::SetPaused { paused: false });
    assert_eq!(script.outcome(PLAN).1, 0);
}

#[test]
fn a_merge_is_recorded_whenever_all_daemons_restart() {
    for delay_ms in (0..4_200).step_by(150) {
        let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
        script.set_line(DESK, 2, "desk");
        script.set_line(LAPTOP, 17, "laptop");
        while script.0.devices[LAPTOP].status().conflicts == 0 {
            script.0.pass(50).unwrap();
            assert!(script.0.time_ms() < 3 * STEP_MS);
        }
        script.0.pass(delay_ms).unwrap();
        for device in [NAS, DESK, LAPTOP] {
            script
                .0
                .restart_with(device, script.0.devices[device].rules.clone())
                .unwrap();
        }
        script.assert_merged(PLAN);
        let versions = script.0.devices[NAS].store.durable().versions_of(&path(PLAN));
        assert_eq!(
            versions.len(),
            3 + script.merges(PLAN).len(),
            "after {delay_ms} ms"
        );
    }
}

#[test]
fn random_schedules_contain_merges() {
    let plans = (0..40)
        .map(Plan::intent)
        .filter(|plan| plan.has_action("edit-text"));
    // `intent_schedules_hold_all_invariants` reports the failures of these seeds.
    let mut worlds = plans.filter_map(|plan| invariants::run(plan, Sink::Drop).ok());
    assert!(worlds.any(|world| !merges_of(world.devices[0].store.durable(), &path(PLAN)).is_empty()));
}

#[test]
fn files_in_a_git_directory_are_never_merged() {
    const HOOK: &str = "r/.git/hooks/check.sh";
    let mut script = Script::new(plan(&[(LAPTOP, 2, 2)]));
    script.edit(NAS, HOOK, |lines| {
        lines.extend((0..20).map(|n| format!("echo {n}")));
    });
    script.go_to(2);
    script.edit(DESK, HOOK, |lines| lines[2] = "desk".to_owned());
    script.edit(LAPTOP, HOOK, |lines| lines[17] = "laptop".to_owned());
    assert_eq!(script.outcome(HOOK).1, 1);
}

#[test]
fn a_version_copied_outside_the_ledger_makes_the_ancestor_ambiguous() {
    let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
    for device in [DESK, LAPTOP] {
        script.edit(device, PLAN, |lines| lines.insert(3, "pay 5000".to_owned()));
    }
    script.set_line(DESK, 10, "desk");
    script.set_line(LAPTOP, 17, "laptop");
    script.edit(LAPTOP, PLAN, |lines| drop(lines.remove(3)));
    assert_eq!(script.outcome(PLAN).1, 1);
}

#[test]
fn edits_of_two_independent_merges_have_no_unique_ancestor() {
    let in_conflict = |plan: Plan| {
        let mut script = Script::new(plan);
        script.set_line(DESK, 2, "desk");
        script.set_line(LAPTOP, 17, "laptop");
        while script
            .0
            .devices
            .iter()
            .any(|device| device.status().conflicts == 0)
        {
            script.0.pass(10).unwrap();
            assert!(script.0.time_ms() < 3 * STEP_MS);
        }
        script
    };
    // The run is repeated with the laptop cut off as soon as all have the conflict.
    let mut plan = plan(&[(LAPTOP, 1, 1)]);
    let (at, until) = (in_conflict(plan.clone()).0.time_ms(), 4 * STEP_MS);
    plan.happenings.extend([NAS, DESK].map(|b| Happening::Cut {
        at,
        until,
        a: LAPTOP,
        b,
    }));
    let mut script = in_conflict(plan);
    script.go_to(3);
    script.set_line(DESK, 7, "desk again");
    script.set_line(LAPTOP, 12, "laptop again");
    assert_eq!(script.outcome(PLAN).1, 1);
    assert_eq!(script.merges(PLAN).len(), 2);
}

#[test]
fn a_file_edited_before_its_rename_is_merged_from_the_ancestor_at_the_old_path() {
    let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
    script.edit(DESK, "d/notes.txt", |lines| lines[2] = "desk".to_owned());
    script.change_disk(DESK, &path("e"), |disk| disk.rename(&path("d"), &path("e")));
    script.edit(LAPTOP, "d/notes.txt", |lines| lines[17] = "laptop".to_owned());
    script.assert_merged("e/notes.txt");
}

#[test]
fn an_edit_published_together_with_the_rename_is_merged() {
    let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
    script.command(DESK, Command::SetPaused { paused: true });
    script.change_disk(DESK, &path("e"), |disk| disk.rename(&path("d"), &path("e")));
    script.edit(DESK, "e/notes.txt", |lines| lines[2] = "desk".to_owned());
    script.command(DESK, Command::SetPaused { paused: false });
    script.edit(LAPTOP, "d/notes.txt", |lines| lines[17] = "laptop".to_owned());
    script.assert_merged("e/notes.txt");
}

#[test]
fn a_restore_during_a_conflict_is_not_merged_away() {
    let mut script = Script::new(plan(&[(NAS, 1, 3), (LAPTOP, 1, 1)]));
    let mut original = String::new();
    script.edit(LAPTOP, PLAN, |lines| {
        original = std::mem::replace(&mut lines[2], "laptop".to_owned());
    });
    script.set_line(DESK, 2, "desk");
    script.go_to(3);
    script.set_line(DESK, 2, &original);
    let (text, copies) = script.outcome(PLAN);
    assert!(copies == 1 && !text.contains("laptop"), "{copies} copies, {text}");
}

#[test]
fn a_new_empty_file_gives_way_to_a_written_one_of_any_kind() {
    for file in ["today.md", "today.canvas"] {
        for order in [[DESK, LAPTOP], [LAPTOP, DESK]] {
            let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
            for device in order {
                script.edit(device, file, |lines| {
                    lines.extend((device == DESK).then(|| "written".to_owned()));
                });
            }
            assert_eq!(
                script.outcome(file),
                ("written\n".to_owned(), 0),
                "{file} {order:?}"
            );
        }
    }
}

#[test]
fn emptying_a_shared_file_conflicts_with_an_edit() {
    let mut script = Script::new(plan(&[(LAPTOP, 1, 1)]));
    script.set_line(DESK, 3, "desk");
    script.edit(LAPTOP, PLAN, Vec::clear);
    assert_eq!(script.outcome(PLAN).1, 1);
}
