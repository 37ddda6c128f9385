//! Crashes at each step of an install, and the recovery from them.

use super::*;

#[test]
fn a_mode_that_was_set_after_a_crash_in_a_move_or_a_change_of_mode_stays() {
    quiet_panics();
    for is_move in [false, true] {
        let mut rig = Rig::new();
        fs::write(rig.path("p"), "p").unwrap();
        let job = if is_move {
            rig.move_job("p", "to", file_entry(b"p"))
        } else {
            rig.set_meta("p", file_entry(b"p"))
        };
        let to = rig.path(if is_move { "to" } else { "p" });
        rig.hook(|step, _| assert!(step != Step::Changed, "killed"));
        let jobs = [job];
        std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&jobs))).unwrap_err();
        fs::set_permissions(&to, PermissionsExt::from_mode(0o604)).unwrap();
        rig.start();
        let recovery = rig.wt().recover().unwrap();
        assert_eq!(fs::metadata(&to).unwrap().mode() & 0o777, 0o604, "{recovery:?}");
        let now = rig.fingerprint(if is_move { "to" } else { "p" });
        for (_, fingerprint) in recovery
            .installs
            .iter()
            .filter_map(|install| install.now.as_ref())
        {
            assert!(Some(*fingerprint) != now, "{recovery:?}");
        }
        settle(&mut rig, recovery);
    }
}

#[test]
fn what_was_taken_back_from_a_path_and_kept_is_nobodys_edit_after_a_crash() {
    let mut rig = Rig::new();
    rig.install_one(InstallJob {
        path: rel("p"),
        expect: None,
        action: InstallAction::Put {
            entry: dir_entry(),
            keep: false,
        },
    });
    fs::write(rig.path("p/child"), "user").unwrap();
    let outcome = rig.install_one(rig.put_bytes("p", "new"));
    assert!(matches!(outcome, InstallOutcome::NotEmpty(_)), "{outcome:?}");
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    assert_eq!(recovery.displaced, []);
    assert_eq!(rig.read("p/child"), "user");
}

#[test]
fn a_mode_that_a_user_gives_a_directory_just_put_over_a_file_is_not_the_installed_one() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let path = rig.path("p");
    rig.at(Step::Changed, move || {
        fs::set_permissions(&path, PermissionsExt::from_mode(0o711)).unwrap();
    });
    let batch = rig.wt().install(&[rig.put("p", dir_entry())]);
    let InstallOutcome::Done(Some(reported)) = batch.results[0].outcome else {
        panic!("{:?}", batch.results);
    };
    // The scanner finds the difference.
    assert_eq!(reported.mode & 0o777, 0o750);
    assert_eq!(rig.fingerprint("p").unwrap().mode & 0o777, 0o711);
}

#[test]
fn an_install_that_the_journal_could_not_note_is_not_taken_for_done_and_deleted_since() {
    let mut rig = Rig::new();
    rig.wt().journal.fail_next("sync", p2p_sync_platform::Errno::IO);
    let outcome = rig.wt().install(&[rig.put_bytes("f", "new")]).results[0]
        .outcome
        .clone();
    assert!(matches!(outcome, InstallOutcome::Failed(_)), "{outcome:?}");
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    // The intent could be read anyway, so the install was done now.
    assert_eq!(recovery.installs.len(), 1);
    assert_eq!(rig.read("f"), "new");
    settle(&mut rig, recovery);
}

#[test]
fn a_crash_at_any_step_leaves_the_old_or_the_new_and_says_which() {
    quiet_panics();
    for at in CRASHES {
        for before in ["absent", "file", "link", "dir"] {
            for after in ["absent", "file", "link", "dir"] {
                if (before == "absent" || before == "dir") && after == "absent" && at == Step::Checked {
                    continue;
                }
                let mut rig = Rig::new();
                make(&rig, before);
                let old = rig.fingerprint("p");
                let job = match after {
                    "absent" => rig.remove("p"),
                    "file" => rig.put_bytes("p", "new"),
                    "link" => rig.put("p", link_entry("new")),
                    _ => rig.put("p", dir_entry()),
                };
                let recovery = crash(&mut rig, &[job], at);
                let what = format!("{before} to {after} at {at:?}: {recovery:?}");
                let now = rig.fingerprint("p");
                if let [install] = &recovery.installs[..] {
                    assert_eq!(install.path, rel("p"), "{what}");
                    assert_eq!(
                        install.now.as_ref().map(|(_, fingerprint)| *fingerprint),
                        now,
                        "{what}"
                    );
                    assert!(at != Step::Staged, "{what}");
                    match after {
                        "absent" => assert_eq!(now, None, "{what}"),
                        "file" => assert_eq!(rig.read("p"), "new", "{what}"),
                        "link" => assert!(fs::read_link(rig.path("p")).unwrap().ends_with("new"), "{what}"),
                        _ => assert!(rig.path("p").is_dir(), "{what}"),
                    }
                } else {
                    assert!(recovery.installs.is_empty(), "{what}");
                    assert_eq!(now, old, "{what}");
                    assert!(!matches!(at, Step::Changed | Step::Synced), "{what}");
                }
                assert!(recovery.displaced.is_empty(), "{what}");
                settle(&mut rig, recovery);
                if before == "file" {
                    assert!(
                        rig.all_bytes().contains(&"old".into()),
                        "{before} to {after} at {at:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn a_crash_during_a_move_or_a_change_of_mode_is_finished_or_undone() {
    quiet_panics();
    for at in CRASHES {
        for replace in [false, true] {
            let mut rig = Rig::new();
            fs::write(rig.path("from"), "moved").unwrap();
            if replace {
                fs::write(rig.path("to"), "old").unwrap();
            }
            let job = rig.move_job("from", "to", file_entry(b"moved"));
            let recovery = crash(&mut rig, &[job], at);
            let what = format!("{replace} at {at:?}: {recovery:?}");
            if let [from, to] = &recovery.installs[..] {
                assert_eq!((&from.path, &from.now), (&rel("from"), &None), "{what}");
                assert_eq!(to.now.as_ref().map(|(_, p)| *p), rig.fingerprint("to"), "{what}");
                assert_eq!(
                    (rig.fingerprint("from"), rig.read("to")),
                    (None, "moved".into()),
                    "{what}"
                );
                assert_eq!(rig.fingerprint("to").unwrap().mtime_ns, MTIME, "{what}");
            } else {
                assert!(recovery.installs.is_empty(), "{what}");
                assert_eq!(rig.read("from"), "moved", "{what}");
                assert_eq!(rig.path("to").exists(), replace, "{what}");
            }
            settle(&mut rig, recovery);
            assert_eq!(rig.all_bytes().contains(&"old".into()), replace, "at {at:?}");
        }
        let mut rig = Rig::new();
        fs::write(rig.path("p"), "p").unwrap();
        let job = rig.set_meta("p", file_entry(b"p"));
        let recovery = crash(&mut rig, &[job], at);
        assert_eq!(recovery.installs.len(), usize::from(at != Step::Staged), "{at:?}");
        settle(&mut rig, recovery);
        assert_eq!(rig.read("p"), "p");
    }
}

#[test]
fn a_users_work_between_crash_and_recovery_is_kept() {
    quiet_panics();
    type User = fn(PathBuf);
    let edits: [(&str, User); 5] = [
        ("save", |p| save(p, "user")()),
        ("in place", |p| fs::write(p, "user").unwrap()),
        ("remove", |p| fs::remove_file(p).unwrap_or_default()),
        ("chmod", |p| {
            fs::set_permissions(p, PermissionsExt::from_mode(0o604)).unwrap_or_default();
        }),
        ("mkdir", |p| {
            let _ = fs::remove_file(&p);
            fs::create_dir(p).unwrap();
        }),
    ];
    for at in CRASHES {
        for before in ["absent", "file"] {
            for remove in [false, true] {
                for (edit, user) in edits {
                    if before == "absent" && (matches!(edit, "remove" | "chmod") || remove) {
                        continue;
                    }
                    let mut rig = Rig::new();
                    make(&rig, before);
                    let job = if remove {
                        rig.remove("p")
                    } else {
                        rig.put_bytes("p", "new")
                    };
                    rig.hook(move |step, _| assert!(step != at, "killed"));
                    let jobs = [job];
                    std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&jobs))).unwrap_err();
                    user(rig.path("p"));
                    rig.start();
                    let recovery = rig.wt().recover().unwrap();
                    let what = format!("{before}, remove {remove}, at {at:?}, {edit}: {recovery:?}");
                    let now = rig.fingerprint("p");
                    for install in &recovery.installs {
                        // Whatever is reported as installed, the scanner must still find the user's change on top of it.
                        let fingerprint = install.now.as_ref().map(|(_, fingerprint)| *fingerprint);
                        let gone = now.is_none() && (edit == "remove" || edit == "chmod");
                        assert!(fingerprint != now || gone, "{what}");
                    }
                    match edit {
                        "save" | "in place" => {
                            assert_eq!(rig.read("p"), "user", "{what}");
                        }
                        "remove" => assert!(now.is_none(), "{what}"),
                        "chmod" => assert!(now.is_none_or(|now| now.mode & 0o777 == 0o604), "{what}"),
                        _ => assert!(rig.path("p").is_dir(), "{what}"),
                    }
                    settle(&mut rig, recovery);
                }
            }
        }
    }
}

#[test]
fn a_crash_between_exchange_and_put_back_keeps_the_users_save() {
    quiet_panics();
    for second in [false, true] {
        let mut rig = Rig::new();
        fs::write(rig.path("p"), "old").unwrap();
        let job = rig.put_bytes("p", "new");
        let path = rig.path("p");
        rig.hook(move |step, _| match step {
            Step::Checked => save(path.clone(), "save")(),
            Step::PutBack => {
                if second {
                    save(path.clone(), "second")();
                }
                panic!("killed");
            }
            _ => {}
        });
        let jobs = [job];
        std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&jobs))).unwrap_err();
        rig.start();
        let recovery = rig.wt().recover().unwrap();
        assert!(recovery.installs.is_empty(), "{recovery:?}");
        assert_eq!(rig.read("p"), if second { "second" } else { "save" });
        assert_eq!(recovery.displaced.len(), usize::from(second));
        settle(&mut rig, recovery);
        assert!(rig.all_bytes().contains(&"save".into()));
    }
}

#[test]
fn an_install_that_gave_way_to_a_new_file_is_not_taken_for_done_after_a_crash() {
    quiet_panics();
    let mut rig = Rig::new();
    let job = rig.put_bytes("p", "new");
    let path = rig.path("p");
    rig.hook(move |step, _| match step {
        Step::Checked => save(path.clone(), "save")(),
        Step::Synced => panic!("killed"),
        _ => {}
    });
    let jobs = [job];
    std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&jobs))).unwrap_err();
    // The second run simulates a crash before the result was reported.
    for _ in 0..2 {
        rig.start();
        let recovery = rig.wt().recover().unwrap();
        // Otherwise the user's file would be taken for an edit of a version that the user never had.
        assert_eq!(recovery.installs, []);
        assert_eq!(rig.read("p"), "save");
    }
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    settle(&mut rig, recovery);
}

#[test]
fn an_install_that_finds_its_place_blocked_after_a_crash_is_closed_before_its_slot_goes() {
    quiet_panics();
    let mut rig = Rig::new();
    let job = rig.put_bytes("dir/p", "new");
    rig.hook(|step, _| assert!(step != Step::Logged, "killed"));
    std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&[job]))).unwrap_err();
    fs::write(rig.path("dir"), "user").unwrap();
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    assert_eq!(recovery.installs, []);
    // If the intent were closed later and a power cut reverted that, an install without a slot would be taken as done.
    assert_eq!(rig.wt().journal.summary().open_installs, 0);
    assert_eq!(rig.tmp_names(), 0);
    settle(&mut rig, recovery);
    assert_eq!(rig.read("dir"), "user");
}

#[test]
fn a_file_deleted_by_its_user_is_not_reported_as_removed_by_an_interrupted_install() {
    quiet_panics();
    let mut rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let job = rig.remove("p");
    rig.hook(|step, _| assert!(step != Step::Checked, "killed"));
    std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&[job]))).unwrap_err();
    fs::remove_file(rig.path("p")).unwrap();
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    // It may be a different file than the one of the install: then the journal lost the end of that install.
    assert_eq!(recovery.installs, []);
    settle(&mut rig, recovery);
}

#[test]
fn a_token_that_never_comes_back_is_recovered() {
    let mut rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let batch = rig.wt().install(&[rig.put_bytes("p", "new")]);
    drop(batch);
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    assert_eq!(recovery.installs.len(), 1);
    settle(&mut rig, recovery);
}

#[test]
fn a_program_that_goes_on_writing_is_noticed_after_a_restart() {
    for finished in [false, true] {
        let mut rig = Rig::new();
        fs::write(rig.path("log"), "1").unwrap();
        let mut log = fs::OpenOptions::new().append(true).open(rig.path("log")).unwrap();
        let batch = rig.wt().install(&[rig.put_bytes("log", "new")]);
        if finished {
            rig.wt().finish(batch.token).unwrap();
        }
        log.write_all(b"2").unwrap();
        rig.start();
        let recovery = rig.wt().recover().unwrap();
        assert_eq!(recovery.installs.len(), usize::from(!finished));
        assert_eq!(recovery.displaced.len(), 1, "{finished}");
        assert_eq!(rig.read(&recovery.displaced[0].kept_at.to_string()), "12");
        settle(&mut rig, recovery);
    }
}

#[test]
fn what_a_program_writes_to_a_replaced_file_only_after_a_restart_is_noticed_too() {
    let mut rig = Rig::new();
    fs::write(rig.path("log"), "1").unwrap();
    let mut log = fs::OpenOptions::new().append(true).open(rig.path("log")).unwrap();
    rig.install(&[rig.put_bytes("log", "new")]);
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    assert_eq!((recovery.installs.len(), recovery.displaced.len()), (0, 0));
    rig.wt().finish(recovery.token).unwrap();
    log.write_all(b"2").unwrap();
    let later = Instant::now() + Duration::from_secs(3);
    let found = rig.wt().check_displaced(later).unwrap();
    assert_eq!(rig.read(&found[0].kept_at.to_string()), "12");
    assert_eq!(rig.wt().journal.summary().open_installs, 0);
}

/// Returns the files of old versions.
fn kept_versions(rig: &Rig) -> Vec<PathBuf> {
    let inside = |dir: PathBuf| fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let days = inside(rig.path(".p2p-sync/versions")).filter(|day| day.is_dir());
    let files = days.flat_map(inside);
    files
        .filter(|file| file.is_file() && file.file_name() != Some("index".as_ref()))
        .collect()
}

#[test]
fn what_was_replaced_in_a_folder_that_was_restored_after_a_crash_is_nobodys_edit() {
    let mut rig = Rig::new();
    fs::write(rig.path("f"), "old").unwrap();
    let batch = rig.wt().install(&[rig.put_bytes("f", "new")]);
    rig.wt().finish(batch.token).unwrap();
    let kept = kept_versions(&rig);
    assert_eq!(kept.len(), 1);
    for file in kept {
        // A file with the same bytes and times, but another inode.
        let copy = file.with_extension("copy");
        fs::copy(&file, &copy).unwrap();
        let modified = fs::metadata(&file).unwrap().modified().unwrap();
        fs::File::options()
            .write(true)
            .open(&copy)
            .unwrap()
            .set_modified(modified)
            .unwrap();
        fs::rename(copy, file).unwrap();
    }
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    assert_eq!(recovery.displaced, []);
    settle(&mut rig, recovery);
}

#[test]
fn a_path_is_its_users_again_once_the_store_knows_of_the_install() {
    type User = fn(PathBuf);
    let edits: [User; 3] = [
        |p| save(p, "user")(),
        |p| fs::remove_file(p).unwrap_or_default(),
        |p| drop(fs::set_permissions(p, PermissionsExt::from_mode(0o604))),
    ];
    for user in edits {
        for kind in ["put", "move", "remove"] {
            let mut rig = Rig::new();
            fs::write(rig.path("p"), "old").unwrap();
            fs::write(rig.path("from"), "new").unwrap();
            let job = match kind {
                "put" => rig.put_bytes("p", "new"),
                "move" => rig.move_job("from", "p", file_entry(b"new")),
                _ => rig.remove("p"),
            };
            rig.install_one(job);
            user(rig.path("p"));
            let now = rig.fingerprint("p");
            rig.start();
            let recovery = rig.wt().recover().unwrap();
            assert!(recovery.installs.is_empty(), "{kind}: {recovery:?}");
            assert_eq!(rig.fingerprint("p"), now, "{kind}");
            settle(&mut rig, recovery);
            assert!(rig.all_bytes().contains(&"old".to_owned()), "{kind}");
        }
    }
}

#[test]
fn a_large_content_outlasts_a_crash_while_the_disk_takes_it() {
    quiet_panics();
    let mut rig = Rig::new();
    let texts = ["a", "b"].map(|letter| letter.repeat(stage::LARGE as usize));
    let jobs = [rig.put_bytes("a", &texts[0]), rig.put_bytes("b", &texts[1])];
    rig.hook(|step, path| assert!(step != Step::Flushed || *path != rel("b"), "killed"));
    std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&jobs))).unwrap_err();
    rig.start();
    assert!(rig.wt().recover().unwrap().installs.is_empty());
    assert_eq!(rig.wt().sweep_tmp().unwrap().len(), 2);
    for job in jobs {
        rig.install_one(job);
    }
    assert!([rig.read("a"), rig.read("b")] == texts);
}
