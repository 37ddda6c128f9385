//! Files that a rule has kept back, after the rule has lost its reach.

use std::sync::Arc;

use p2p_sync_folder::ignore_rules::{GROUP_FILE, Rules};

use super::*;

const WITH_LOGS: &str = ".env\n*.log";

impl Rig {
    /// Sets the laptop's own patterns and those that it has from the group.
    fn set_rules(&mut self, own: &[&str], group: &str) {
        let own = own.iter().map(ToString::to_string).collect();
        let source = RuleSource::new(false, own, "/nowhere".as_ref());
        let rules = source.with_group_text(group.as_bytes()).unwrap();
        self.0.ignore(LAPTOP, Arc::new(rules)).unwrap();
    }

    /// Sets the laptop's rules from its group file and the stored versions of that file.
    fn set_group_rules(&mut self, file: &str, stored: &[&str]) {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join(".p2p-sync")).unwrap();
        std::fs::write(folder.path().join(GROUP_FILE), file).unwrap();
        for text in stored {
            GroupVersions::of(folder.path()).add(text.as_bytes()).unwrap();
        }
        let rules = RuleSource::new(false, Vec::new(), folder.path()).read().unwrap();
        self.0.ignore(LAPTOP, Arc::new(rules)).unwrap();
    }

    /// Removes `*.log` from the group file by command, while a stored version still has it.
    fn remove_pattern_that_stays_stored(&mut self) {
        self.set_group_rules(WITH_LOGS, &[WITH_LOGS]);
        self.write(LAPTOP, ".env=secret");
        self.rest();
        self.set_group_rules(".env", &[WITH_LOGS]);
        let now = self.0.devices[LAPTOP].now(self.0.time_ms());
        let laptop = &mut self.0.devices[LAPTOP];
        let pattern = Arc::new(Rules::of("*.log").unwrap());
        (laptop.engine.as_mut().unwrap()).waive_pattern(pattern, now, laptop.store.durable());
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

#[test]
fn removing_a_group_pattern_is_consent_even_if_an_older_version_delays_its_end() {
    each_timing(|rig| {
        rig.remove_pattern_that_stays_stored();
        rig.write(LAPTOP, "a.log=log");
        rig.rest();
        rig.set_group_rules(".env", &[".env"]);
        rig.expect_published("a.log=log");
        rig.expect_withheld(&[]);
    });
}

#[test]
fn that_consent_ends_when_the_removal_takes_effect_or_the_file_changes() {
    for file in [".env", WITH_LOGS] {
        each_timing(|rig| {
            rig.remove_pattern_that_stays_stored();
            rig.set_group_rules(file, &[file]);
            rig.rest();
            rig.set_group_rules(".env", &[WITH_LOGS]);
            rig.write(LAPTOP, "a.log=secret");
            rig.rest();
            rig.set_group_rules(".env", &[".env"]);
            rig.expect_withheld(&["a.log"]);
        });
    }
}

#[test]
fn that_consent_does_not_cover_a_private_file_that_is_renamed_afterwards() {
    for stored in ["other", WITH_LOGS] {
        each_timing(|rig| {
            rig.remove_pattern_that_stays_stored();
            rig.set_group_rules(".env", &[stored]);
            for (from, to) in [(".env", "first.log"), ("first.log", "env.log")] {
                rig.rest();
                rig.rename(LAPTOP, from, to);
            }
            rig.rest();
            rig.set_group_rules(".env", &[".env"]);
            rig.expect_withheld(&["env.log"]);
        });
    }
}
