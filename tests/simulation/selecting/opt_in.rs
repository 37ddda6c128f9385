//! Opt-in mode: a device that joins with nothing and includes directories.

use super::*;

const TOP: &str = "top=t";
const GROUP: [&str; 4] = [ALL[0], ALL[1], ALL[2], TOP];

/// Runs a case after the laptop, which has the files `own`, has joined in opt-in mode.
fn joined_with(own: &[&str], case: impl Fn(&mut Rig)) {
    for seed in 0..4 {
        let mut plan = Plan {
            seed,
            ..Plan::quiet(2)
        };
        plan.devices[LAPTOP].join_ms = Some(30_000);
        let mut rig = Rig(World::with_plan(plan, Sink::Drop, Vec::new()));
        GROUP.iter().for_each(|file| rig.write(NAS, file));
        own.iter().for_each(|file| rig.write(LAPTOP, file));
        rig.0.pass(20_000).unwrap();
        rig.0.set_opt_in(LAPTOP, true).unwrap();
        rig.rest();
        case(&mut rig);
    }
}

impl Rig {
    fn include(&mut self, dir: &str) {
        self.0.include(LAPTOP, &[path(dir)]).unwrap();
    }

    fn included(&mut self) -> Vec<String> {
        let dirs = self.engine(LAPTOP).selection().included();
        dirs.iter().map(ToString::to_string).collect()
    }
}

#[test]
fn only_included_directories_arrive_and_nothing_is_deleted() {
    joined_with(&[], |rig| {
        rig.expect(&GROUP, &[]);
        rig.restart(LAPTOP);
        rig.expect(&GROUP, &[]);
        rig.include("data/archive/deep");
        rig.expect(&GROUP, &[ALL[1]]);
        rig.restart(LAPTOP);
        let (inside, outside) = ("data/archive/deep/c=c", "new/d=d");
        rig.write(NAS, inside);
        rig.write(NAS, outside);
        let all = [ALL[0], ALL[1], inside, ALL[2], outside, TOP];
        rig.expect(&all, &[ALL[1], inside]);
        rig.0.set_opt_in(LAPTOP, false).unwrap();
        rig.expect(&all, &all);
    });
}

#[test]
fn a_joiners_own_files_are_published_and_replace_nothing() {
    joined_with(&["data/report=other", "mine=m"], |rig| {
        rig.include("data");
        rig.rest();
        let files = rig.files(NAS);
        let has = |text: &str| files.iter().any(|file| file.ends_with(text));
        assert!(
            ["data/report=r", "=other", "mine=m"].into_iter().all(has),
            "{files:?}"
        );
        assert_eq!(rig.files(LAPTOP), files[..files.len() - 1]);
    });
}

#[test]
fn an_inclusion_follows_renames() {
    for mover in [NAS, LAPTOP] {
        joined_with(&[], |rig| {
            rig.include("data/archive");
            rig.rest();
            rig.rename(mover, "data/archive", "old");
            rig.rest();
            rig.restart(LAPTOP);
            rig.rename(mover, "old", "x/y");
            rig.rest();
            rig.write(NAS, "x/y/new=n");
            rig.write(NAS, "old/other=o");
            let moved = ["x/y/a=a", "x/y/deep/b=b", "x/y/new=n"];
            rig.expect(&[&[ALL[2], "old/other=o", TOP][..], &moved[..]].concat(), &moved);
            assert_eq!(rig.included(), ["x/y"]);
        });
    }
}

#[test]
fn an_inclusion_follows_a_rename_recorded_file_by_file() {
    joined_with(&[], |rig| {
        rig.include("data/archive");
        rig.rest();
        rig.rename(NAS, "data/archive/a", "old/a");
        rig.rename(NAS, "data/archive/deep/b", "old/deep/b");
        rig.0.devices[NAS].disk.remove_all(&path("data/archive"));
        let moved = ["old/a=a", "old/deep/b=b"];
        rig.expect(&[ALL[2], moved[0], moved[1], TOP], &moved);
    });
}

#[test]
fn emptying_an_included_directory_into_another_does_not_include_that() {
    joined_with(&[], |rig| {
        rig.include("data/archive/deep");
        rig.rest();
        rig.rename(NAS, "data/archive/deep/b", "data/b");
        rig.0.devices[NAS].disk.remove_all(&path("data/archive/deep"));
        rig.expect(&[ALL[0], "data/b=b", ALL[2], TOP], &[]);
    });
}

#[test]
fn part_of_a_directory_that_was_excluded_again_can_be_included() {
    joined_with(&[], |rig| {
        rig.include("data/archive");
        rig.expect(&GROUP, &ALL[..2]);
        rig.start_excluding(LAPTOP);
        rig.expect(&GROUP, &[]);
        rig.include("data/archive/deep");
        rig.expect(&GROUP, &[ALL[1]]);
        assert_eq!(rig.included(), ["data/archive/deep"]);
    });
}
