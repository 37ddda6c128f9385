//! A move removes no last copy.

use p2p_sync_sim::device;

use super::{ALL, LAPTOP, NAS, Rig, each_timing, path};

const MOVED: [&str; 3] = [
    "private/data/archive/a=a",
    "private/data/archive/deep/b=b",
    "private/data/report=r",
];

/// Creates `private` on both devices, and excludes it on the NAS.
fn exclude_private(rig: &mut Rig) {
    rig.make_parents(LAPTOP, "private/data");
    rig.rest();
    rig.0.exclude(NAS, &path("private")).unwrap();
    rig.rest();
}

#[test]
fn a_file_that_is_moved_into_an_exclusion_is_removed_if_a_member_has_it() {
    each_timing(|rig| {
        exclude_private(rig);
        rig.rename(LAPTOP, "data", "private/data");
        rig.expect(&[], &MOVED);
        assert!(rig.0.devices[NAS].disk.lstat(&path("data")).is_none());
    });
}

#[test]
fn a_file_that_the_mover_lacks_stays_in_the_exclusion_whenever_the_holder_restarts() {
    for step in 0..12 {
        let mut rig = Rig::new(step, super::Role::Editor);
        rig.exclude_archive();
        exclude_private(&mut rig);
        rig.rename(LAPTOP, "data", "private/data");
        rig.command(LAPTOP, super::Command::Rescan { path: None });
        rig.0.pass(step * step * step * 5).unwrap();
        rig.restart(NAS);
        rig.rest();
        let files = rig.files(NAS);
        assert!(
            files.starts_with(&[MOVED[0].to_owned(), MOVED[1].to_owned()]),
            "step {step}: {files:?}"
        );
        assert_eq!(rig.files(LAPTOP), MOVED[2..]);
    }
}

#[test]
fn a_file_that_the_mover_lacks_keeps_its_path_and_is_named_while_the_new_one_is_ignored() {
    each_timing(|rig| {
        rig.exclude_archive();
        let rules = device::rules(&["/private"]);
        rig.0.restart_with(NAS, rules).unwrap();
        rig.rename(LAPTOP, "data", "private/data");
        rig.rest();
        assert_eq!(rig.files(NAS), ALL[..2]);
        let stuck = rig.engine(NAS).status().stuck;
        assert!(
            stuck
                .iter()
                .any(|(at, why)| *at == path("data/archive/a") && why.contains("ignores")),
            "{stuck:?}"
        );

        rig.0.restart_with(NAS, device::rules(&[])).unwrap();
        rig.expect(&MOVED, &MOVED[2..]);
    });
}
