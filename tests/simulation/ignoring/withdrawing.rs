//! A withdrawal changes no local file, deletes only what this device recorded, and lasts until its user shares the file again.

use p2p_sync_core::engine::{FolderCommand, Reply, StateView as _, WithdrawalReport};
use p2p_sync_core::ids::Dot;
use p2p_sync_sim::device;

use super::{CHOOSY, PLAIN, Rig, both_ways, path};

impl Rig {
    fn withdraw(&mut self, names: &[&str]) -> WithdrawalReport {
        self.withdraw_to(names, None)
    }

    /// Writes files whose events reach the other device, but whose contents do not.
    fn announce_and_part(&mut self, files: &[(&str, &str)]) {
        self.pause(PLAIN, true);
        for (name, text) in files {
            self.write(CHOOSY, name, text);
        }
        self.rest();
        self.world.set_reachable(PLAIN, CHOOSY, false).unwrap();
        self.rest();
        self.pause(PLAIN, false);
    }

    fn withdraw_to(&mut self, names: &[&str], earlier: Option<Dot>) -> WithdrawalReport {
        let paths = names.iter().map(|name| (path(name), earlier)).collect();
        match self.world.ask(CHOOSY, FolderCommand::Withdraw(paths)) {
            Ok(Reply::Withdrawn(report)) => report,
            other => panic!("no report: {other:?}"),
        }
    }
}

#[test]
fn a_device_that_was_away_gets_nothing_and_needs_nothing() {
    both_ways(|rig| {
        rig.announce_and_part(&[("d/e/x", "one"), ("d/y", "two")]);
        rig.rest();
        rig.ignore(&["d"]);
        rig.write(CHOOSY, "d/y", "edited");
        rig.rest();
        assert_eq!(rig.withdraw(&["d", "d/e", "d/e/x", "d/y"]).files, 2);
        rig.world.set_reachable(PLAIN, CHOOSY, true).unwrap();
        rig.rest_in_sync();
        let files = ["d/e/x=one", "d/y=edited"];
        rig.expect(&[], &files);
        assert!(rig.world.devices[PLAIN].disk.lstat(&path("d")).is_none());
        rig.ignore(&[]);
        rig.rest_in_sync();
        rig.expect(&files, &files);
    });
}

#[test]
fn the_work_of_others_stays() {
    both_ways(|rig| {
        let names = ["d/concurrent", "d/edited", "d/locked", "d/same", "public"];
        for name in names {
            rig.write(CHOOSY, name, "one");
        }
        rig.rest_in_sync();
        rig.ignore(&["d"]);
        rig.write(PLAIN, "d/edited", "two");
        rig.write(PLAIN, "d/new", "two");
        rig.world.play("rest; 0 lock d/locked").unwrap();
        rig.rest_in_sync();
        let before = rig.files(CHOOSY);
        rig.world.set_reachable(PLAIN, CHOOSY, false).unwrap();
        rig.write(PLAIN, "d/concurrent", "two");
        let report = rig.withdraw(&[&names[..], &["d", "d/new"]].concat());
        assert_eq!(
            report.skipped.into_keys().collect::<Vec<_>>(),
            ["d/edited", "d/locked", "d/new", "public"].map(path)
        );
        rig.rest();
        rig.world.set_reachable(PLAIN, CHOOSY, true).unwrap();
        rig.rest_in_sync();
        assert_eq!(
            rig.files(PLAIN),
            [
                "d/concurrent=two",
                "d/edited=two",
                "d/locked=one",
                "d/new=two",
                "public=one"
            ]
        );
        assert_eq!(rig.files(CHOOSY), before);
    });
}

#[test]
fn an_interrupted_withdrawal_can_be_repeated() {
    for delay_ms in [0, 1, 5, 20, 100, 1_000] {
        both_ways(|rig| {
            rig.share_then_ignore();
            rig.withdraw(&["x"]);
            rig.world.pass(delay_ms).unwrap();
            rig.world.restart_with(CHOOSY, device::rules(&["/x"])).unwrap();
            rig.rest_in_sync();
            let remaining = rig.files(PLAIN).len() as u64;
            assert_eq!(rig.withdraw(&["x"]).files, remaining);
            rig.rest_in_sync();
            rig.expect(&[], &["x=one"]);
        });
    }
}

#[test]
fn a_new_file_of_the_same_name_does_not_replace_the_withdrawn_one() {
    both_ways(|rig| {
        rig.share_then_ignore();
        rig.withdraw(&["x"]);
        rig.rest_in_sync();
        rig.write(PLAIN, "x", "two");
        rig.rest_in_sync();
        rig.expect(&["x=two"], &["x=one"]);
        rig.ignore(&[]);
        rig.rest_in_sync();
        rig.expect_copy("x=two", "one");
    });
}

#[test]
fn a_restored_file_can_be_withdrawn_again() {
    both_ways(|rig| {
        rig.share_then_ignore();
        for restored in ["one", "two"] {
            assert_eq!(rig.withdraw(&["x"]).files, 1);
            rig.rest_in_sync();
            rig.expect(&[], &["x=one"]);
            rig.write(PLAIN, "x", restored);
            rig.rest_in_sync();
        }
        assert_eq!(rig.withdraw(&["x"]).files, 0);
    });
}

#[test]
fn a_withdrawn_edit_stays_here_and_is_shared_when_the_rule_is_removed() {
    for (is_edited_there, meets_first) in [(false, false), (true, false), (true, true)] {
        both_ways(|rig| {
            rig.write(PLAIN, "x", "one");
            rig.rest_in_sync();
            let earlier = rig.world.devices[CHOOSY].store.durable().versions_of(&path("x"))[0].dot;
            rig.announce_and_part(&[("x", "two")]);
            rig.rest();
            rig.ignore(&["x"]);
            rig.rest();
            if is_edited_there {
                rig.write(PLAIN, "x", "theirs");
                rig.rest();
            }
            rig.world.set_reachable(PLAIN, CHOOSY, meets_first).unwrap();
            rig.rest();
            assert_eq!(rig.withdraw_to(&["x"], Some(earlier)).files, 1);
            rig.world.set_reachable(PLAIN, CHOOSY, true).unwrap();
            rig.rest_in_sync();
            let has = |rig: &Rig, text| rig.files(PLAIN).iter().any(|file| file.ends_with(text));
            rig.expect(&[if is_edited_there { "x=theirs" } else { "x=one" }], &["x=two"]);
            rig.ignore(&[]);
            rig.rest_in_sync();
            assert_eq!((has(rig, "=theirs"), has(rig, "=two")), (is_edited_there, true));
            assert_eq!(rig.files(PLAIN), rig.files(CHOOSY));
            assert_eq!(rig.files(PLAIN).len(), 1 + usize::from(is_edited_there));
        });
    }
}
