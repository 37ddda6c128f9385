//! Damage is recognised under any name, in any order of reports, and after a time of being ignored.

use p2p_sync_core::engine::scrub::DamageKind::{Corrupt, Uncertain};
use p2p_sync_core::engine::scrub::DamageState::{KeptBoth, Published, Repaired};
use p2p_sync_sim::device;
use p2p_sync_sim::disk::Kind;

use super::{FILE, GOOD, MTIME_NS, ROTTEN, Rig, path};

impl Rig {
    fn play(&mut self, script: &str) {
        self.world.play(script).unwrap();
        self.rest();
    }

    fn ignore(&mut self, patterns: &[&str]) {
        self.world.ignore(self.sick, device::rules(patterns)).unwrap();
        self.rest();
    }

    /// Returns whether every device has the intact file under this name, and the damaged bytes at most as a conflict copy.
    fn is_intact_at(&mut self, name: &str) -> bool {
        let is_intact = |files: Vec<(String, String)>| {
            files.contains(&(name.into(), GOOD.into()))
                && files.iter().all(|(name, text)| name == "copy" || text != ROTTEN)
        };
        (0..2).all(|device| is_intact(self.files(device))) && self.keeps_rotten_bytes()
    }
}

#[test]
fn renaming_a_rotten_file_spreads_nothing_in_any_order_of_reports() {
    let cases = [
        ("1 MV d/notes.txt new", "new"),
        ("1 MV d e", "e/notes.txt"),
        ("1 MV d/notes.txt other", "other"),
        ("1 MV d/notes.txt new & 1 write d/notes.txt next", "new"),
        ("1 MV d/notes.txt t & 1 MV t new", "new"),
        ("1 MV d/notes.txt t & wait 60 & 1 MV t new", "new"),
        (
            "1 MV d/notes.txt t & 1 MV other d/notes.txt & 1 MV t other",
            "other",
        ),
        ("1 write new x & wait 30 & 1 MV d/notes.txt new", "new"),
        (
            "1 stop; 1 MV d/notes.txt new & 1 write d/notes.txt next; 1 start",
            "new",
        ),
    ];
    let mut failed = Vec::new();
    for (script, name) in cases {
        for verb in ["mv", "mv-late", "mv-unseen", "mv-quiet"] {
            for has_locks in [false, true] {
                let mut rig = Rig::new(2, |plan| plan.automatic_locks = has_locks);
                let script = script.replace("MV", verb);
                rig.play("0 write other x");
                rig.disk().rot(&path(FILE));
                rig.play(&script);
                if name.starts_with("e/") {
                    // The files of a renamed directory are not read, so the damage stays as unnoticed as it was.
                    assert!(rig.files(0).iter().all(|(_, text)| text != ROTTEN), "{script}");
                    rig.scrub();
                }
                if !rig.is_intact_at(name) || rig.damage().is_empty() {
                    failed.push(format!("{script}, locks: {has_locks}: {:?}", rig.files(0)));
                }
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn rot_in_an_ignored_file_is_repaired_when_its_rule_ends() {
    for pattern in ["notes.txt", "d/"] {
        let mut rig = Rig::pair();
        rig.ignore(&[pattern]);
        rig.disk().rot(&path(FILE));
        rig.restart();
        rig.rest();
        rig.ignore(&[]);
        rig.expect(&[(FILE, GOOD)]);
        assert_eq!(rig.damage(), [(Corrupt, Repaired)]);
        assert!(rig.keeps_rotten_bytes());
    }
}

#[test]
fn an_edit_of_an_ignored_file_is_published_when_its_rule_ends() {
    for (mtime_ns, damage) in [(MTIME_NS + 1, vec![]), (MTIME_NS, vec![(Uncertain, Published)])] {
        let mut rig = Rig::pair();
        rig.ignore(&["d/"]);
        rig.disk().write(&path(FILE), "two\none\n".into(), mtime_ns);
        rig.ignore(&[]);
        rig.expect(&[(FILE, "two\none\n")]);
        assert_eq!(rig.damage(), damage);
    }
}

#[test]
fn a_lookalike_that_replaces_an_ignored_file_is_not_damage() {
    let mut rig = Rig::pair();
    rig.ignore(&["d/"]);
    rig.disk()
        .create(&path("d/new"), Kind::File("two\none\n".into()), 0o600, MTIME_NS);
    rig.play("1 mv d/new d/notes.txt");
    rig.ignore(&[]);
    rig.expect(&[(FILE, "two\none\n")]);
    assert_eq!(rig.damage(), []);
}

#[test]
fn a_new_mode_does_not_make_rot_in_an_ignored_file_an_edit() {
    let mut rig = Rig::pair();
    rig.ignore(&["d/"]);
    rig.disk().rot(&path(FILE));
    rig.disk().set_meta(&path(FILE), 0o600, MTIME_NS);
    rig.ignore(&[]);
    assert!(rig.is_intact_at(FILE), "{:?}", rig.files(0));
}

#[test]
fn an_ignored_rotten_file_does_not_win_after_its_directory_was_renamed() {
    for mover in 0..2 {
        for ends_while_off in [false, true] {
            let mut rig = Rig::pair();
            rig.play("0 write d/other x");
            rig.ignore(&["notes.txt"]);
            rig.disk().rot(&path(FILE));
            rig.play(&format!("{mover} mv d e"));
            if ends_while_off {
                rig.world.restart_with(1, device::rules(&[])).unwrap();
            }
            rig.ignore(&[]);
            let is_intact = rig.is_intact_at("e/notes.txt");
            assert!(is_intact, "{mover} {ends_while_off}: {:?}", rig.files(0));
        }
    }
}

#[test]
fn suspect_bytes_do_not_bring_back_a_file_that_another_device_has_deleted() {
    let mut rig = Rig::pair();
    rig.disk().rot(&path(FILE));
    rig.disk().set_meta(&path(FILE), 0o644, MTIME_NS);
    rig.play("0 rm d/notes.txt");
    rig.expect(&[]);
    assert!(rig.keeps_rotten_bytes());
}

#[test]
fn a_warning_follows_the_rename_of_its_directory() {
    for mover in 0..2 {
        for state in [KeptBoth, Published] {
            let mut rig = Rig::pair();
            rig.disk().write(&path(FILE), ROTTEN.into(), MTIME_NS);
            if state == Published {
                rig.restart();
            }
            rig.rest();
            assert_eq!(rig.damage(), [(Uncertain, state)]);
            rig.play(&format!("{mover} mv d e"));
            rig.restart();
            rig.rest();
            assert_eq!(rig.damage(), [(Uncertain, state)], "renamed on {mover}");
        }
    }
}
