//! Files that a rule has kept back, after the rule has lost its reach.

use std::sync::Arc;

use p2p_sync_folder::ignore_rules::{GROUP_FILE, Rules};
use p2p_sync_sim::disk::Habits;

use super::*;

const WITH_LOGS: &str = ".env\n*.log";

/// Runs a case with and without creation times and lasting inode numbers.
fn each_disk(case: impl Fn(&mut Rig)) {
    ["linux", "ext4", "sshfs"]
        .into_iter()
        .for_each(|disk| case(&mut Rig::on(Habits::of(disk).unwrap())));
}

impl Rig {
    fn on(disk: Habits) -> Self {
        let mut plan = Plan::quiet(2);
        plan.devices[LAPTOP].disk = disk;
        Self::with_plan(plan)
    }

    /// Ignores the words of `patterns`, saves a file, and makes the renames along `names`.
    fn save_and_rename(&mut self, patterns: &str, file: &str, names: &str) {
        self.set_rules(&[], &patterns.replace(' ', "\n"));
        self.write(LAPTOP, file);
        for pair in names.split(' ').collect::<Vec<_>>().windows(2) {
            self.rest();
            self.rename(LAPTOP, pair[0], pair[1]);
        }
    }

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
        let pattern = Arc::new(Rules::of("*.log").unwrap());
        self.0.give(LAPTOP, Input::WaivePattern(pattern));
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
fn an_entry_that_a_pattern_names_stays_private_when_it_is_renamed() {
    for (patterns, file, names) in [
        (".env*", ".env", ".env env.bak"),
        (".*", ".env.local", ".env.local env"),
        ("*.env", ".env", ".env settings"),
        ("[Pp]asswords.txt *.txt", "passwords.txt", "passwords.txt list"),
        ("*secret*", "my-secrets", "my-secrets list"),
        ("/data/*.key", "data/id.key", "data/id.key id.key"),
        ("*.key", "id.key", "id.key id.key~ id"),
        ("*.key", "id.key", "id.key id.old"),
        (".env *.part", ".env", ".env env.part data/report"),
        (".env tmp/", ".env", ".env tmp/env env"),
        (".env tmp/*", ".env", ".env tmp/env env"),
        ("/tmp/ /tmp/a/key", "tmp/a/key", "tmp/a/key key"),
        ("Private/", "Private/deep/a", "Private Other"),
    ] {
        each_disk(|rig| {
            rig.save_and_rename(patterns, &format!("{file}=secret"), names);
            rig.expect_withheld(&[names.rsplit(' ').next().unwrap()]);
        });
    }
}

#[test]
fn finished_temporaries_and_what_leaves_an_ignored_directory_are_published() {
    for (patterns, file, names, result) in [
        ("*.part", "film.part", "film.part data/film.part film", "film"),
        ("*.dl", "a.mkv.dl", "a.mkv.dl a.mkv", "a.mkv"),
        ("*.tmp", "site.tmp/a/b", "site.tmp site", "site/a/b"),
        ("*.tmp.*", "a.tmp.71", "a.tmp.71 a", "a"),
        (".*", ".a.txt.x7Ab9q", ".a.txt.x7Ab9q a.txt", "a.txt"),
        (".*.??????", ".a.qwerty", ".a.qwerty a", "a"),
        ("new", "new", "new data/report", "data/report"),
        ("tmp/", "tmp/x", "tmp/x data/report", "data/report"),
        ("in/", "in/film", "in/film done/film", "done/film"),
        ("in/*", "in/film", "in/film done/film", "done/film"),
        ("in/**", "in/show/1", "in/show show", "show/1"),
        ("in/** *.part", "in/show.part/1", "in/show.part show", "show/1"),
        ("/* !/data", "note", "note data/note", "data/note"),
    ] {
        each_disk(|rig| {
            rig.save_and_rename(patterns, &format!("{file}=done"), names);
            rig.expect_published(&format!("{result}=done"));
            rig.expect_withheld(&[]);
        });
    }
}

#[test]
fn a_private_directory_that_was_changed_unseen_and_replaces_a_synced_one_is_withheld() {
    each_disk(|rig| {
        rig.save_and_rename("Private/", "Private/a=secret", "");
        rig.rest();
        rig.write(LAPTOP, "Private/later=secret");
        rig.0.devices[LAPTOP].disk.remove_all(&path("data/archive"));
        rig.rename(LAPTOP, "Private", "data/archive");
        rig.restart(LAPTOP);
        rig.expect_withheld(&["data/archive/a", "data/archive/later"]);
    });
}

#[test]
fn a_rule_for_contents_that_ends_during_a_restart_withholds_them() {
    each_disk(|rig| {
        rig.save_and_rename("cache/*", "cache/a=secret", "");
        rig.rest();
        rig.write(LAPTOP, "cache/deep/b=secret");
        rig.0.restart_with(LAPTOP, device::rules(&[])).unwrap();
        rig.expect_withheld(&["cache/a", "cache/deep"]);
        rig.write(LAPTOP, "cache/later=l");
        rig.expect_published("cache/later=l");
    });
}

#[test]
fn a_shared_directory_in_the_place_of_a_deleted_ignored_one_syncs() {
    each_disk(|rig| {
        rig.save_and_rename("reports/", "reports/old=secret", "");
        rig.rest();
        rig.0.devices[LAPTOP].disk.remove_all(&path("reports"));
        rig.set_rules(&[], "");
        rig.rest();
        rig.write(NAS, "reports/theirs=t");
        rig.command(NAS, Command::Rescan { path: None });
        rig.0.pass(10_000).unwrap();
        rig.write(LAPTOP, "reports/mine=m");
        rig.expect_published("reports/mine=m");
    });
}

#[test]
fn new_inode_numbers_neither_end_nor_pass_on_a_record() {
    for (shift, has_birth_times) in (1..12).flat_map(|shift| [(shift, false), (shift, true)]) {
        let mut rig = Rig::on(Habits {
            has_birth_times,
            ..Habits::of("sshfs").unwrap()
        });
        let private = ["a/.env", "b/.env", "c/.env", "d/.env"];
        rig.set_rules(&[], ".env");
        private
            .iter()
            .for_each(|name| rig.write(LAPTOP, &format!("{name}=secret")));
        rig.set_rules(&[], "");
        rig.expect_withheld(&private);
        rig.write(LAPTOP, "e/new=public file");
        rig.0.devices[LAPTOP].disk.renumber(shift);
        rig.restart(LAPTOP);
        rig.expect_withheld(&private);
        rig.expect_published("e/new=public file");
    }
}

#[test]
fn nothing_new_is_published_while_the_patterns_exceed_a_limit() {
    let many: String = (0..1000).map(|number| format!("p{number}\n")).collect();
    let mut rig = Rig::new(0, Role::Editor);
    rig.save_and_rename("old", "old=secret", "");
    rig.rest();
    rig.set_rules(&[], &format!("{many}old\n.env"));
    for file in [".env=secret", "dir/new=n", "data/report=edited"] {
        rig.write(LAPTOP, file);
    }
    rig.expect_withheld(&[".env", "dir", "old"]);
    rig.expect_published("data/report=edited");
    rig.restart(LAPTOP);
    rig.set_rules(&[], ".env");
    rig.expect_published("dir/new=n");
    rig.expect_withheld(&["old"]);
}

#[test]
fn one_entry_rewrites_one_page_of_the_record_and_ignored_directories_none() {
    let mut rig = Rig::on(Habits::of("ext4").unwrap());
    rig.set_rules(&["*.o", "cache/", "out/*"], "");
    (0..500).for_each(|number| rig.write(LAPTOP, &format!("data/{number}.o=o")));
    let mut pages_after = |files: &[&str]| {
        files.iter().for_each(|file| rig.write(LAPTOP, file));
        rig.rest();
        let settings = rig.0.devices[LAPTOP].store.durable().settings.clone().into_iter();
        settings
            .filter(|(name, _)| name.starts_with("kept_back"))
            .collect::<Vec<_>>()
    };
    let before = pages_after(&["cache/a=a", "out/a=a"]);
    assert_eq!(pages_after(&["cache/b/c=c", "out/b=b"]), before);
    let after = pages_after(&["data/new.o=o"]);
    assert!(before.len() > 10);
    assert_eq!(after.iter().filter(|page| !before.contains(page)).count(), 1);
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
