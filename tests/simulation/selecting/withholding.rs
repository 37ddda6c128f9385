//! Files that a rule has kept back, after the rule has lost its reach.

use std::sync::Arc;

use super::*;

impl Rig {
    /// Sets the laptop's own patterns and those that it has from the group.
    fn set_rules(&mut self, own: &[&str], group: &str) {
        let own = own.iter().map(ToString::to_string).collect();
        let source = RuleSource::new(false, own, "/nowhere".as_ref());
        let rules = source.with_group_text(group.as_bytes()).unwrap();
        self.0.ignore(LAPTOP, Arc::new(rules)).unwrap();
    }

    #[track_caller]
    fn expect_withheld(&mut self, paths: &[&str]) {
        self.rest();
        let listed: Vec<String> = self.0.withheld(LAPTOP).iter().map(ToString::to_string).collect();
        assert_eq!(listed, paths, "seed {}", self.0.plan.seed);
        assert!(self.files(NAS).iter().all(|file| !file.ends_with("=secret")));
    }

    #[track_caller]
    fn expect_published(&mut self, file: &str) {
        self.rest();
        assert!(
            self.files(NAS).iter().any(|found| found == file),
            "{:?}",
            self.files(NAS)
        );
    }
}

#[test]
fn a_file_outlasts_its_rule_saves_renames_and_restarts_until_it_is_released() {
    each_timing(|rig| {
        rig.set_rules(&[], ".env");
        // The rule ends before any scan has seen the file.
        rig.write(LAPTOP, "data/.env=secret");
        rig.set_rules(&[], "");
        rig.expect_withheld(&["data/.env"]);
        rig.write(LAPTOP, "data/.env=secret");
        rig.rename(LAPTOP, "data", "site");
        rig.restart(LAPTOP);
        rig.expect_withheld(&["site/.env"]);
        rig.rename(NAS, "site", "shop");
        rig.rest();
        rig.expect_withheld(&["shop/.env"]);
        rig.0.release(LAPTOP, &[path("shop")]).unwrap();
        rig.expect_published("shop/.env=secret");
    });
}

#[test]
fn only_a_temporary_file_is_published_by_a_rename() {
    each_timing(|rig| {
        rig.set_rules(&[".env", "/private/", "*.part", "/data/*.key"], "");
        for file in [".env", "private/a", "private/deep/b", "data/id.key"] {
            rig.write(LAPTOP, &format!("{file}=secret"));
        }
        rig.write(LAPTOP, "film.part=film");
        rig.rest();
        for (from, to) in [
            (".env", "env.part"),
            ("private/deep/b", "b"),
            ("private", "Private 2026"),
            ("data/id.key", "id.key~"),
            ("film.part", "film"),
        ] {
            rig.rename(LAPTOP, from, to);
        }
        rig.expect_published("film=film");
        rig.rename(LAPTOP, "env.part", "data/report");
        rig.expect_withheld(&["Private 2026", "b", "data/report", "id.key~"]);
        rig.expect_published("data/report=r");
    });
}

#[test]
fn own_patterns_are_consent_only_for_what_they_ignore_less() {
    each_timing(|rig| {
        rig.set_rules(&["a", "b", "c"], "b\nd\ne");
        for name in ["a", "b", "c", "d", "e"] {
            let text = if "ad".contains(name) { name } else { "secret" };
            rig.write(LAPTOP, &format!("{name}={text}"));
        }
        rig.rest();
        rig.set_rules(&["c"], "b\nd\ne");
        rig.expect_published("a=a");
        rig.set_rules(&["c"], "!c");
        rig.expect_withheld(&["b", "c", "d", "e"]);
        rig.set_rules(&["c", "!d"], "!c");
        rig.expect_published("d=d");
        rig.expect_withheld(&["b", "c", "e"]);
    });
}

#[test]
fn downloads_need_no_consent_and_replace_no_withheld_file() {
    each_timing(|rig| {
        rig.set_rules(&[], "/out/\n/data/");
        for file in ["out/theirs=t", "out/both=t", "data/report=new"] {
            rig.write(NAS, file);
        }
        for file in ["out/mine", "out/both", "data/archive/a"] {
            rig.write(LAPTOP, &format!("{file}=secret"));
        }
        rig.rest();
        rig.set_rules(&[], "");
        rig.expect_withheld(&["data/archive/a", "out/both", "out/mine"]);
        let shared = [ALL[1], "data/report=new"];
        let nas = [&[ALL[0]][..], &shared, &["out/both=t", "out/theirs=t"]].concat();
        let private = ["out/both=secret", "out/mine=secret", "out/theirs=t"];
        rig.expect(
            &nas,
            &[&["data/archive/a=secret"][..], &shared, &private].concat(),
        );
        for name in ["out/mine", "out/both", "data/archive/a"] {
            rig.0.devices[LAPTOP].disk.remove_all(&path(name));
        }
        rig.restart(LAPTOP);
        rig.rest();
        rig.expect(&nas, &nas);
        rig.write(LAPTOP, "out/later=l");
        rig.expect_published("out/later=l");
    });
}

#[test]
fn a_damaged_record_withholds_whatever_the_group_lacks() {
    each_timing(|rig| {
        rig.set_rules(&[], ".env");
        rig.write(LAPTOP, ".env=secret");
        rig.set_rules(&[], "");
        rig.rest();
        let mut tables = rig.0.devices[LAPTOP].store.durable().clone();
        tables.settings.get_mut("kept_back").unwrap().truncate(9);
        rig.0.devices[LAPTOP].store.restore(tables);
        rig.write(LAPTOP, "data/report=edited");
        rig.restart(LAPTOP);
        rig.expect_withheld(&[".env"]);
        rig.write(LAPTOP, "new=n");
        rig.expect_published("new=n");
        rig.expect_published("data/report=edited");
    });
}
