//! Folders that a file server shares: outdated files, and saves in several steps.

use std::collections::BTreeSet;

use p2p_sync_core::engine::{Command, CommandId, Editor, Fact, FolderCommand, Input, Reply};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::device::rules;
use p2p_sync_sim::disk::Kind;
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

/// Devices 0 and 1 are shared, and 2 is not. All have `d/a`.
struct Offices(World);

/// Runs a case with several timings, with and without automatic locks.
fn each_timing(case: impl Fn(&mut Offices)) {
    for seed in 0..4 {
        let plan = Plan {
            seed,
            lan: true,
            shared: true,
            automatic_locks: seed % 2 == 1,
            ..Plan::quiet(3)
        };
        case(Offices(World::with_plan(plan, Sink::Drop, Vec::new())).play("rest; 0 write d/a old; rest"));
    }
}

fn path(text: &str) -> RelPath {
    RelPath::parse(text).unwrap()
}

impl Offices {
    fn play(&mut self, script: &str) -> &mut Self {
        self.0.play(script).unwrap();
        self
    }

    /// Lists the contents of a device's files in the order of their paths; `!` marks a read-only file.
    fn files(&self, device: usize) -> String {
        let tree = self.0.devices[device].disk.tree();
        let files = tree.iter().filter_map(|(path, inode)| match &inode.kind {
            Kind::File(bytes) if !path.is_own() => {
                let mark = if inode.mode & 0o200 == 0 { "!" } else { "" };
                Some(format!("{}{mark}", String::from_utf8_lossy(bytes)))
            }
            _ => None,
        });
        files.collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    fn have(&mut self, files: [&str; 3]) -> &mut Self {
        assert_eq!(
            [0, 1, 2].map(|it| self.files(it)),
            files,
            "seed {}",
            self.0.plan.seed
        );
        self
    }

    fn outdated(&self, device: usize) -> Vec<String> {
        let files = self.0.devices[device].engine.as_ref().unwrap().outdated_files();
        files.iter().map(ToString::to_string).collect()
    }

    fn give(&mut self, device: usize, input: Input) -> &mut Self {
        self.0.give(device, input);
        self.0.tell(device, Input::Unfinished([].into())).unwrap();
        self
    }

    /// Returns the paths that the ledger mentions, with the number of their changes.
    fn published(&self) -> String {
        let events = self.0.devices[2].store.durable().events.values();
        let items = events.flat_map(|stored| stored.event.read_stored().unwrap().body.items);
        let paths: Vec<String> = items.filter_map(|item| Some(item.path()?.to_string())).collect();
        let count = |path: &String| format!("{path}:{}", paths.iter().filter(|it| *it == path).count());
        Vec::from_iter(BTreeSet::from_iter(paths.iter().map(count))).join(" ")
    }
}

const OUTDATED: &str = "1 hold d/a; 2 hold d/a; 0 write d/a new; rest";

#[test]
fn an_outdated_file_is_read_only_where_it_is_shared_until_it_is_replaced() {
    each_timing(|offices| {
        offices.play(OUTDATED).have(["new", "old!", "old"]);
        assert_eq!(
            (offices.outdated(1), offices.outdated(2)),
            (vec!["d/a".into()], vec![])
        );
        offices.play("1 chmod d/a 644").have(["new", "old!", "old"]);
        offices
            .play("1 release d/a; 2 release d/a; rest")
            .have(["new"; 3]);
        assert_eq!(
            (offices.published().as_str(), offices.outdated(1)),
            ("d/a:2 d:1", vec![])
        );
    });
}

#[test]
fn a_save_of_an_outdated_file_conflicts_and_is_writable() {
    each_timing(|offices| {
        let files = offices
            .play(OUTDATED)
            .play("1 write d/a mine; 1 release d/a; 2 release d/a; rest")
            .files(0);
        assert_eq!(BTreeSet::from_iter(files.split(' ')), ["mine", "new"].into());
        offices.have([&files; 3]);
    });
}

#[test]
fn an_unlocked_file_stays_writable_until_a_newer_version_is_known() {
    each_timing(|offices| {
        let unlock = FolderCommand::UnlockOutdated(Some(path("d")));
        let files = offices.play(OUTDATED).0.ask(1, unlock);
        offices.play("").have(["new", "old", "old"]);
        assert_eq!(
            (files, offices.outdated(1)),
            (Ok(Reply::Paths(vec![path("d/a")])), vec![])
        );
        offices
            .play("1 stop; 1 start & 1 hold d/a; rest")
            .have(["new", "old", "old"]);
        offices
            .play("0 write d/a newer; rest")
            .have(["newer", "old!", "old"]);
    });
}

#[test]
fn a_file_is_writable_again_when_nothing_is_left_to_wait_for() {
    each_timing(|offices| {
        _ = offices
            .play(OUTDATED)
            .play("0 write d/a old; rest")
            .have(["old"; 3]);
    });
    each_timing(|offices| {
        offices.play(OUTDATED).give(1, Input::Fact(Fact::Editors(None)));
        offices.play("").have(["new", "old", "old"]);
    });
    each_timing(|offices| {
        let (id, command) = (CommandId(1 << 40), Command::Leave);
        offices.play(OUTDATED).give(1, Input::Command { id, command });
        offices.play("").have(["new", "old", "old"]);
    });
}

#[test]
fn a_read_only_file_that_becomes_ignored_is_writable_again() {
    for (cause, latest) in [(OUTDATED, "new"), ("0 lock d/a; rest", "old")] {
        each_timing(|offices| {
            assert_eq!(offices.play(cause).files(1), "old!");
            offices.0.ignore(1, rules(&["/d/a"])).unwrap();
            assert_eq!(offices.play("rest").files(1), "old");
            offices.0.ignore(1, rules(&[])).unwrap();
            offices
                .play("0 unlock d/a; 1 release d/a; 2 release d/a; rest")
                .have([latest; 3]);
        });
    }
}

/// A save with its old file under another name for some time.
fn save(gap_ms: u64) -> String {
    format!(
        "0 write d/t1 new & wait 200 & 0 mv d/a d/t2 & wait {gap_ms} & 0 mv d/t1 d/a & wait 500 & 0 rm d/t2; rest"
    )
}

#[test]
fn a_save_in_steps_is_one_version() {
    each_timing(|offices| {
        assert_eq!(
            offices.play(&save(1_000)).have(["new"; 3]).published(),
            "d/a:2 d:1"
        );
    });
}

#[test]
fn a_document_is_not_deleted_while_it_counts_as_open() {
    each_timing(|offices| {
        let editors = |files: &[&str]| {
            Input::Fact(Fact::Editors(Some(
                files.iter().map(|it| (path(it), Editor::default())).collect(),
            )))
        };
        offices.give(0, editors(&["d/a"])).play("0 mv d/a d/t; rest");
        assert_eq!(offices.published(), "d/a:1 d:1");
        offices
            .play("0 write d/a new & wait 1500 & 0 rm d/t; rest")
            .have(["new"; 3]);
        assert_eq!(offices.published(), "d/a:2 d:1");
        offices.play("0 rm d; rest").have(["", "new", "new"]);
        offices.give(0, editors(&[])).play("").have([""; 3]);
    });
}

#[test]
fn a_real_rename_is_still_a_move_that_edits_follow() {
    for rename in ["d/a d/b", "d e", "d/a b"] {
        each_timing(|offices| {
            offices.play(&format!(
                "2 offline; 2 write d/a edit; 0 mv {rename}; 2 online; rest"
            ));
            offices.have(["edit"; 3]);
            assert!(!offices.0.devices[1].disk.tree().contains_key(&path("d/a")));
        });
    }
}
