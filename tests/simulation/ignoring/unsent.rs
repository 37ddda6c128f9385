//! A rule cancels the changes that never left the device, and no others.

use super::{CHOOSY, PLAIN, Rig, both_ways, path};

impl Rig {
    fn connect(&mut self, is_reachable: bool) {
        self.world.set_reachable(PLAIN, CHOOSY, is_reachable).unwrap();
        self.rest_in_sync();
    }

    /// Syncs files that contain their names, and then disconnects the devices.
    fn part_with(&mut self, names: &[&str]) {
        for name in names {
            self.write(CHOOSY, name, name);
        }
        self.rest_in_sync();
        self.connect(false);
    }

    fn save(&mut self, name: &str, text: &str) {
        self.write(CHOOSY, name, text);
        self.rest();
    }

    fn move_to(&mut self, from: &str, to: &str) {
        self.world.play(&format!("{CHOOSY} mv {from} {to}")).unwrap();
        self.rest();
    }
}

#[test]
fn the_others_keep_what_they_had_even_if_they_connect_at_once() {
    both_ways(|rig| {
        rig.part_with(&["d/edited", "d/same"]);
        for text in ["one", "two"] {
            for name in ["d/edited", "d/new/x", "public"] {
                rig.save(name, text);
            }
        }
        let all = ["d/edited=two", "d/new/x=two", "d/same=d/same", "public=two"];
        rig.ignore(&["d"]);
        rig.connect(true);
        rig.expect(&["d/edited=d/edited", "d/same=d/same", "public=two"], &all);
        assert!(rig.world.devices[PLAIN].disk.lstat(&path("d/new")).is_none());
        rig.ignore(&[]);
        rig.rest_in_sync();
        rig.expect(&all, &all);
    });
}

#[test]
fn a_change_that_was_sent_later_is_not_cancelled() {
    both_ways(|rig| {
        rig.part_with(&[]);
        rig.save("x", "one");
        rig.connect(true);
        rig.connect(false);
        rig.save("y", "two");
        rig.ignore(&["x", "y"]);
        rig.connect(true);
        rig.expect(&["x=one"], &["x=one", "y=two"]);
    });
}

#[test]
fn a_rule_can_come_and_go_before_the_others_return() {
    both_ways(|rig| {
        rig.part_with(&["edited", "twice"]);
        for name in ["deleted", "edited", "new", "twice"] {
            rig.save(name, &name.to_uppercase());
        }
        rig.ignore(&["deleted", "edited", "new", "twice"]);
        rig.remove(CHOOSY, "deleted");
        for names in [&[][..], &["twice"], &["twice", "other"]] {
            rig.rest();
            rig.ignore(names);
        }
        rig.connect(true);
        rig.expect(
            &["edited=EDITED", "new=NEW", "twice=twice"],
            &["edited=EDITED", "new=NEW", "twice=TWICE"],
        );
    });
}

#[test]
fn moved_files_keep_the_contents_that_the_others_have() {
    both_ways(|rig| {
        rig.part_with(&["a", "b", "c", "d/final", "draft", "e"]);
        rig.save("b", "edited first");
        for name in ["a", "b", "c"] {
            rig.move_to(name, &format!("d/{name}"));
        }
        rig.save("d/c", "edited later");
        rig.move_to("draft", "d/final");
        rig.save("d/e", "e");
        rig.remove(CHOOSY, "e");
        rig.rest();
        let own = rig.files(CHOOSY);
        rig.ignore(&["d"]);
        rig.connect(true);
        assert_eq!(
            rig.files(PLAIN),
            ["d/a=a", "d/b=b", "d/c=c", "d/e=e", "d/final=draft"]
        );
        rig.ignore(&[]);
        rig.rest_in_sync();
        assert_eq!([rig.files(PLAIN), rig.files(CHOOSY)], [own.clone(), own]);
    });
}

#[test]
fn the_concurrent_work_of_others_stays() {
    both_ways(|rig| {
        rig.part_with(&["d/deleted", "d/edited"]);
        for name in ["d/deleted", "d/edited", "d/new/other", "d/new/same"] {
            rig.save(name, "one");
        }
        rig.ignore(&["d"]);
        rig.remove(PLAIN, "d/deleted");
        rig.write(PLAIN, "d/edited", "two");
        rig.write(PLAIN, "d/new/other", "two");
        rig.rest();
        rig.write(PLAIN, "d/new/same", "one");
        rig.connect(true);
        assert_eq!(
            rig.files(PLAIN),
            ["d/edited=two", "d/new/other=two", "d/new/same=one"]
        );
    });
}

#[test]
fn many_cancelled_files_raise_no_question() {
    both_ways(|rig| {
        let names: Vec<_> = (0..400).map(|it| format!("d/{it}")).collect();
        for name in &names[..200] {
            rig.write(PLAIN, name, name);
        }
        rig.part_with(&[]);
        let before = rig.files(PLAIN);
        for name in &names {
            rig.write(CHOOSY, name, &name.repeat(2));
        }
        rig.rest();
        rig.ignore(&["d"]);
        rig.connect(true);
        assert_eq!(rig.files(PLAIN), before);
        assert!(
            rig.world
                .devices
                .iter()
                .all(|it| it.status().mass_changes.is_empty())
        );
    });
}

#[test]
fn cancelled_new_files_are_not_listed_as_a_mass_deletion() {
    both_ways(|rig| {
        rig.part_with(&[]);
        for number in 0..300 {
            rig.write(CHOOSY, &format!("d/{number}"), &number.to_string());
        }
        rig.rest();
        rig.ignore(&["d"]);
        rig.connect(true);
        for device in [PLAIN, CHOOSY] {
            let reports = rig
                .world
                .query(device, |engine, now, _| engine.mass_reports(now.wall_ms));
            assert_eq!(reports.unwrap(), []);
        }
    });
}

#[test]
fn a_cancelled_edit_does_not_follow_a_concurrent_move() {
    for (from, to, file) in [("d", "e", "e/x"), ("d/x", "y", "y")] {
        for text in ["d/x", "theirs"] {
            both_ways(|rig| {
                rig.part_with(&["d/x"]);
                rig.save("d/x", "secret");
                rig.ignore(&["d"]);
                rig.world.play(&format!("{PLAIN} mv {from} {to}")).unwrap();
                rig.rest();
                rig.write(PLAIN, file, text);
                rig.rest();
                rig.connect(true);
                assert_eq!(rig.files(PLAIN), [format!("{file}={text}")]);
                assert!(rig.files(CHOOSY).contains(&"d/x=secret".to_owned()));
            });
        }
    }
}

#[test]
fn with_a_vault_no_change_is_cancelled() {
    both_ways(|rig| {
        rig.part_with(&[]);
        rig.save("before", "one");
        rig.world.set_vault(CHOOSY, Some(b"/usb")).unwrap();
        rig.save("after", "two");
        rig.ignore(&["before", "after"]);
        rig.world.set_reachable(PLAIN, CHOOSY, true).unwrap();
        rig.rest();
        assert_eq!(rig.world.devices[PLAIN].status().files_needed, 2);
    });
}
