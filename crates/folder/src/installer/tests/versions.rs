//! Keeping, finding and restoring old versions.

use super::*;

#[test]
fn an_old_version_that_cannot_be_kept_stops_no_other() {
    let rig = Rig::new();
    for name in ["a", "b"] {
        fs::write(rig.path(name), "old").unwrap();
    }
    let batch = rig.wt().install(&[
        rig.put_bytes("a", "new a"),
        rig.put_bytes("b", "new b"),
        rig.put_bytes("c", "new c"),
    ]);
    let first = batch.token.entries[0].tx;
    let slot = rig.path(".p2p-sync/tmp").join(first.slot());
    let day = rig
        .path(".p2p-sync/versions")
        .join(slots::day_name(SystemTime::now()));
    fs::create_dir_all(day.join(format!("{}-a/in the way", first.to_hex()))).unwrap();
    assert!(rig.wt().finish(batch.token).is_err());
    assert!(slot.exists(), "the old bytes are there for recovery");
    assert_eq!(
        rig.wt().journal.summary().open_installs,
        2,
        "b is watched, a is open"
    );
    assert_eq!(kept_bytes(&rig, "b"), ["old"]);
    let in_3_s = Instant::now() + Duration::from_secs(3);
    assert_eq!(rig.wt().check_displaced(in_3_s).unwrap(), []);
    assert_eq!(rig.wt().journal.summary().open_installs, 1, "b was looked at");
    let index = || fs::metadata(day.join("index")).unwrap().len();
    let noted = index();
    assert!(rig.wt().finish_late(in_3_s).is_err());
    assert_eq!(index(), noted, "a has its record");
    fs::remove_dir_all(day.join(format!("{}-a", first.to_hex()))).unwrap();
    rig.wt().finish_late(in_3_s + Duration::from_secs(2)).unwrap();
    assert!(!slot.exists());
    assert_eq!(kept_bytes(&rig, "a"), ["old"]);
}

/// Moves the directory of today's versions (and tomorrow's, in case the test runs at midnight) aside and puts a file in its
/// place. Returns a function that undoes this.
fn occupy_versions(rig: &Rig) -> impl FnOnce() + use<> {
    let now = SystemTime::now();
    let days = [now, now + Duration::from_secs(24 * 3600)]
        .map(|day| rig.path(".p2p-sync/versions").join(slots::day_name(day)));
    for day in &days {
        let _ = fs::rename(day, day.with_extension("aside"));
        fs::write(day, "in the way").unwrap();
    }
    move || {
        for day in days {
            fs::remove_file(&day).unwrap();
            let _ = fs::rename(day.with_extension("aside"), day);
        }
    }
}

#[test]
fn old_versions_that_could_not_be_kept_for_a_while_are_kept_without_a_restart() {
    let mut rig = Rig::new();
    fs::write(rig.path("log"), "1").unwrap();
    fs::write(rig.path("gone"), "2").unwrap();
    let mut log = fs::OpenOptions::new().append(true).open(rig.path("log")).unwrap();
    let batch = rig.wt().install(&[
        rig.put_bytes("log", "new"),
        rig.remove("gone"),
        rig.put_bytes("c", "c"),
    ]);
    let make_free = occupy_versions(&rig);
    assert!(rig.wt().finish(batch.token).is_err());
    let (tmp, journal) = (rig.tmp_names(), rig.wt().journal.summary());
    let mut now = Instant::now();
    rig.wt().finish_late(now).unwrap();
    let mut tries = 0;
    for _ in 0..600 {
        now += Duration::from_secs(1);
        tries += usize::from(rig.wt().finish_late(now).is_err());
    }
    assert!((10..20).contains(&tries), "{tries} tries in ten minutes");
    assert_eq!(rig.tmp_names(), tmp);
    assert_eq!(rig.wt().journal.summary(), journal, "it grows with no try");
    make_free();
    log.write_all(b"+").unwrap();
    now += Duration::from_secs(61);
    rig.wt().finish_late(now).unwrap();
    assert_eq!(rig.tmp_names(), tmp - 2);
    assert_eq!(kept_bytes(&rig, "gone"), ["2"]);
    let displaced = rig.wt().check_displaced(now + Duration::from_secs(3)).unwrap();
    assert_eq!(rig.read(&displaced[0].kept_at.to_string()), "1+");
    assert_eq!(rig.wt().journal.summary().open_installs, 0);
    rig.start();
    assert!(rig.wt().recover().unwrap().installs.is_empty());
}

#[test]
fn a_journal_without_room_has_the_end_of_installs_tried_again() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let batch = rig
        .wt()
        .install(&[rig.put_bytes("p", "new"), rig.put_bytes("q", "q")]);
    let tmp = rig.tmp_names();
    rig.wt()
        .journal
        .fail_next("write", p2p_sync_platform::Errno::NOSPC);
    assert!(rig.wt().finish(batch.token).is_err());
    let later = Instant::now() + Duration::from_secs(3);
    rig.wt().finish_late(later).unwrap();
    assert_eq!(rig.tmp_names(), tmp - 1);
    assert_eq!(kept_bytes(&rig, "p"), ["old"]);
    assert_eq!(rig.wt().journal.summary().open_installs, 1, "p is watched");
}

#[test]
fn a_killed_daemon_keeps_at_its_start_what_it_would_have_tried_again() {
    let mut rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let batch = rig.wt().install(&[rig.put_bytes("p", "new")]);
    let make_free = occupy_versions(&rig);
    assert!(rig.wt().finish(batch.token).is_err());
    make_free();
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    settle(&mut rig, recovery);
    assert!(rig.all_bytes().contains(&"old".to_owned()));
    assert_eq!(kept_bytes(&rig, "p"), ["old"]);
}

#[test]
fn a_replaced_file_that_could_not_be_looked_at_is_looked_at_again() {
    let rig = Rig::new();
    fs::write(rig.path("log"), "1").unwrap();
    let mut log = fs::OpenOptions::new().append(true).open(rig.path("log")).unwrap();
    rig.install(&[rig.put_bytes("log", "new")]);
    log.write_all(b"2").unwrap();
    let make_free = occupy_versions(&rig);
    let now = Instant::now() + Duration::from_secs(3);
    assert_eq!(rig.wt().check_displaced(now).unwrap(), []);
    make_free();
    let now = now + Duration::from_secs(61);
    let displaced = rig.wt().check_displaced(now).unwrap();
    assert_eq!(displaced.len(), 1);
    assert_eq!(rig.read(&displaced[0].kept_at.to_string()), "12");
    assert_eq!(rig.wt().journal.summary().open_installs, 0);
}

#[test]
fn old_versions_go_after_thirty_days_and_temporary_files_when_nobody_wants_them() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    rig.install_one(rig.put_bytes("p", "new"));
    let now = SystemTime::now();
    rig.wt().kept().purge(&Retention::default(), now).unwrap();
    assert!(rig.all_bytes().contains(&"old".into()));
    let later = now + Duration::from_secs(32 * 24 * 3600);
    for day in [6, 12, 18, 24, 30] {
        let seen = now + Duration::from_secs(day * 24 * 3600);
        rig.wt().kept().purge(&Retention::default(), seen).unwrap();
    }
    rig.wt().kept().purge(&Retention::default(), later).unwrap();
    assert!(rig.all_bytes().contains(&"old".into()), "it is watched still");
    for hours in [1, 2, 4, 30, 60] {
        let at = Instant::now() + Duration::from_secs(hours * 3600);
        rig.wt().check_displaced(at).unwrap();
    }
    rig.wt().kept().purge(&Retention::default(), later).unwrap();
    assert!(!rig.all_bytes().contains(&"old".into()));
}

#[test]
fn what_was_fetched_outlives_a_restart_and_other_temporary_files_do_not() {
    let rig = Rig::new();
    let (whole, begun) = (ContentHash::of(b"whole"), ContentHash::of(b"begun"));
    rig.fetch(b"whole");
    for name in [
        format!("{}.part", begun.to_hex()),
        "i-00000000000000aa".into(),
        "x".into(),
    ] {
        fs::write(rig.path(".p2p-sync/tmp").join(name), "b").unwrap();
    }
    let mut left = rig.wt().sweep_tmp().unwrap();
    left.sort_by_key(|content| *content == begun);
    assert_eq!((left, rig.tmp_names()), (vec![whole, begun], 2));
    rig.sweep();
    assert_eq!(rig.tmp_names(), 0);
}

/// Returns the same expected content for every path.
struct Belief(Option<(Fingerprint, ContentHash)>);

impl Believed for Belief {
    fn content(&self, _: &RelPath, fingerprint: &Fingerprint) -> Option<ContentHash> {
        let (known, content) = self.0?;
        (known == *fingerprint).then_some(content)
    }
}

fn kept_bytes(rig: &Rig, path: &str) -> Vec<String> {
    let found = rig.wt().kept().of_path(&rel(path)).unwrap();
    found
        .iter()
        .map(|file| rig.read(&file.place.to_string()))
        .collect()
}

#[test]
fn what_was_replaced_is_found_by_path_and_content_whenever_the_daemon_is_killed() {
    quiet_panics();
    for at in [Step::Changed, Step::Synced] {
        for action in ["put", "remove"] {
            let mut rig = Rig::new();
            fs::write(rig.path("p"), "old").unwrap();
            let belief = rig
                .fingerprint("p")
                .map(|fingerprint| (fingerprint, ContentHash::of(b"old")));
            let job = match action {
                "put" => rig.put_bytes("p", "new"),
                _ => rig.remove("p"),
            };
            rig.hook(move |step, _| assert!(step != at, "killed"));
            let killed = std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&[job])));
            assert!(killed.is_err());
            rig.start();
            rig.wt().set_believed(Box::new(Belief(belief)));
            let recovery = rig.wt().recover().unwrap();
            settle(&mut rig, recovery);
            assert_eq!(kept_bytes(&rig, "p"), ["old"], "{action} {at:?}");
            let places = rig.wt().kept().with_content(&ContentHash::of(b"old"), 8);
            assert_eq!(places.len(), 1, "{action} {at:?}");
        }
    }
}

#[test]
fn what_waits_for_the_store_is_found_by_content() {
    let rig = rig_with_known_file();
    let batch = rig.wt().install(&[rig.put_bytes("p", "new")]);
    let places = || rig.wt().kept().with_content(&ContentHash::of(b"old"), 8);
    assert_eq!(rig.read(&places()[0].to_string()), "old");
    rig.wt().finish(batch.token).unwrap();
    assert_eq!(places().len(), 1);
    assert_eq!(rig.read(&places()[0].to_string()), "old");
}

/// Returns a folder whose file `p` is known to contain "old".
fn rig_with_known_file() -> Rig {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let belief = rig.fingerprint("p").zip(Some(ContentHash::of(b"old")));
    rig.wt().set_believed(Box::new(Belief(belief)));
    rig
}

#[test]
fn a_replaced_content_is_readable_at_every_step_of_its_install() {
    for is_removal in [false, true] {
        let rig = rig_with_known_file();
        let job = if is_removal {
            rig.remove("p")
        } else {
            rig.put_bytes("p", "new")
        };
        let (kept, root) = (rig.wt().kept(), rig.path(""));
        rig.hook(move |step, path| {
            let mut places = kept.with_content(&ContentHash::of(b"old"), 8);
            places.push(path.clone());
            let has_content =
                |place: &RelPath| fs::read(root.join(place.to_string())).is_ok_and(|it| it == b"old");
            assert!(places.iter().any(has_content), "{step:?}");
        });
        let batch = rig.wt().install(&[job]);
        let slot = rig
            .wt()
            .kept()
            .with_content(&ContentHash::of(b"old"), 8)
            .remove(0);
        rig.wt().finish(batch.token).unwrap();
        let (file, _) = rig.wt().kept().open_version(&slot).unwrap();
        let mut bytes = [0; 3];
        file.read_exact_at(&mut bytes, 0).unwrap();
        assert_eq!(&bytes, b"old");
    }
}

#[test]
fn a_refused_install_lists_no_old_version() {
    let rig = rig_with_known_file();
    let job = rig.put_bytes("p", "new");
    fs::write(rig.path("p"), "edited").unwrap();
    let batch = rig.wt().install(&[job]);
    assert_eq!(batch.results[0].outcome, InstallOutcome::Changed);
    assert_eq!(rig.wt().kept().with_content(&ContentHash::of(b"old"), 8), []);
}

fn restore(rig: &Rig, p: &str, entry: Entry) -> RestoreOutcome {
    let path = rel(p);
    rig.wt().restore(&[RestoreJob { path, entry }]).unwrap().remove(0)
}

#[test]
fn a_restore_keeps_what_stood_at_the_path_whatever_it_was() {
    let rig = Rig::new();
    rig.fetch(b"then");
    for (number, before) in ["file", "link", "empty directory", "nothing", "full directory"]
        .into_iter()
        .enumerate()
    {
        let p = format!("d/{number}");
        fs::create_dir_all(rig.path("d")).unwrap();
        match before {
            "file" => fs::write(rig.path(&p), "now").unwrap(),
            "link" => symlink("now", rig.path(&p)).unwrap(),
            "empty directory" => fs::create_dir(rig.path(&p)).unwrap(),
            "full directory" => fs::create_dir_all(rig.path(&p).join("below")).unwrap(),
            _ => {}
        }
        let outcome = restore(&rig, &p, file_entry(b"then"));
        if before == "full directory" {
            assert!(matches!(outcome, RestoreOutcome::Failed(_)), "{outcome:?}");
            assert!(rig.path(&p).join("below").is_dir());
            continue;
        }
        assert_eq!(outcome, RestoreOutcome::Done, "{before}");
        assert_eq!(rig.read(&p), "then");
        let meta = fs::metadata(rig.path(&p)).unwrap();
        assert_eq!(meta.permissions().mode() & 0o777, 0o640);
        assert_eq!(meta.mtime() * 1_000_000_000 + meta.mtime_nsec(), MTIME);
        let kept = rig.wt().kept().of_path(&rel(&p)).unwrap();
        match before {
            "file" => assert_eq!(kept_bytes(&rig, &p), ["now"]),
            "link" => assert!(kept[0].is_link()),
            _ => assert!(kept.is_empty(), "{before}"),
        }
    }
    assert_eq!(restore(&rig, "new/dir", dir_entry()), RestoreOutcome::Done);
    assert_eq!(
        fs::metadata(rig.path("new/dir")).unwrap().permissions().mode() & 0o777,
        0o750
    );
    assert_eq!(restore(&rig, "lnk", link_entry("away")), RestoreOutcome::Done);
    assert_eq!(
        restore(&rig, "x", file_entry(b"not fetched")),
        RestoreOutcome::ContentMissing
    );
    assert_eq!(rig.wt().journal.open_installs().len(), 0);
}

#[test]
fn what_a_user_gives_up_is_kept_and_what_was_saved_meanwhile_stays() {
    let rig = Rig::new();
    for name in ["file", "copy", "saved"] {
        fs::write(rig.path(name), name).unwrap();
    }
    let merged = rig.wt().provide(b"merged").unwrap();
    assert_eq!(rig.wt().provide(b"merged").unwrap(), merged);
    let jobs = [
        rig.put("file", file_entry(b"merged")),
        rig.remove("copy"),
        rig.remove("saved"),
    ];
    fs::write(rig.path("saved"), "saved again").unwrap();
    let outcomes = rig.wt().change_for_user(&jobs).unwrap();
    assert_eq!(outcomes[..2], [RestoreOutcome::Done, RestoreOutcome::Done]);
    assert!(matches!(outcomes[2], RestoreOutcome::Failed(_)), "{outcomes:?}");
    assert_eq!(
        (rig.read("file"), rig.read("saved")),
        ("merged".into(), "saved again".into())
    );
    assert!(!rig.path("copy").exists());
    assert_eq!(
        (kept_bytes(&rig, "file"), kept_bytes(&rig, "copy")),
        (vec!["file".into()], vec!["copy".into()])
    );
}

#[test]
fn an_interrupted_restore_is_not_reported_as_an_install_and_loses_nothing() {
    quiet_panics();
    for at in CRASHES {
        let mut rig = Rig::new();
        fs::write(rig.path("p"), "now").unwrap();
        rig.fetch(b"then");
        rig.hook(move |step, _| assert!(step != at, "killed"));
        let entry = file_entry(b"then");
        let killed = std::panic::catch_unwind(AssertUnwindSafe(|| restore(&rig, "p", entry)));
        assert!(killed.is_err(), "{at:?} is not reached");
        rig.start();
        let recovery = rig.wt().recover().unwrap();
        assert_eq!(recovery.installs, [], "{at:?}");
        settle(&mut rig, recovery);
        let now = rig.read("p");
        assert!(now == "now" || now == "then", "{at:?}: {now}");
        assert!(rig.all_bytes().contains(&"now".into()), "{at:?}");
    }
}

#[test]
fn what_programs_left_behind_goes_with_its_directory_and_what_a_user_has_there_stays() {
    let mut rig = Rig::new();
    for (dir, files) in [
        ("gone", &[".DS_Store", ".plan.swp"][..]),
        ("stays", &[".DS_Store", "mine"]),
    ] {
        fs::create_dir(rig.path(dir)).unwrap();
        for file in files {
            fs::write(rig.path(dir).join(file), *file).unwrap();
        }
    }
    let outcomes = |rig: &Rig| {
        let batch = rig.wt().install(&[rig.remove("gone"), rig.remove("stays")]);
        let outcomes: Vec<InstallOutcome> = batch.results.into_iter().map(|result| result.outcome).collect();
        rig.wt().finish(batch.token).unwrap();
        outcomes
    };
    assert!(matches!(outcomes(&rig)[0], InstallOutcome::NotEmpty(_)));
    rig.installer = rig
        .installer
        .take()
        .map(|installer| installer.with_leftovers(true));
    let outcomes = outcomes(&rig);
    assert_eq!(outcomes[0], InstallOutcome::Done(None));
    assert!(matches!(outcomes[1], InstallOutcome::NotEmpty(_)), "{outcomes:?}");
    assert!(!rig.path("gone").exists() && rig.path("stays/.DS_Store").exists());
    assert_eq!(kept_bytes(&rig, "gone/.plan.swp"), [".plan.swp"]);
}

#[test]
fn a_version_whose_record_cannot_be_written_keeps_its_path() {
    for restarts in 0..3 {
        let mut rig = Rig::new();
        fs::create_dir(rig.path("d")).unwrap();
        fs::write(rig.path("d/report"), "old").unwrap();
        let day = slots::day_name(SystemTime::now());
        let index = rig.path(".p2p-sync/versions").join(day).join("index");
        fs::create_dir_all(&index).unwrap();
        rig.install_one(rig.remove("d/report"));
        let check = |rig: &Rig, seconds| {
            let later = Instant::now() + Duration::from_secs(seconds);
            rig.wt().check_displaced(later).unwrap();
        };
        check(&rig, 3);
        for _ in 0..restarts {
            rig.start();
            rig.wt().finish(rig.wt().recover().unwrap().token).unwrap();
            check(&rig, 3);
        }
        fs::remove_dir(&index).unwrap();
        check(&rig, 10);
        assert_eq!(kept_bytes(&rig, "d/report"), ["old"]);
        assert_eq!(rig.wt().journal.summary().open_installs, 0);
    }
}
