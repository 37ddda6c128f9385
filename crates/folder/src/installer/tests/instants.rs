//! Tests user actions that race with an install.

use super::*;

#[test]
fn a_save_in_the_instant_of_the_exchange_wins() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let job = rig.put_bytes("p", "new");
    rig.at(Step::Checked, save(rig.path("p"), "save"));
    assert_eq!(rig.install_one(job), InstallOutcome::Changed);
    assert_eq!(rig.read("p"), "save");
    assert_eq!(rig.names(), ["p"]);
    // The content was visible in the folder, so it is not reused as verified content.
    assert_eq!(rig.tmp_names(), 0);
}

#[test]
fn a_change_of_mode_leaves_alone_what_was_saved_in_that_instant() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let job = rig.set_meta("p", file_entry(b"old"));
    rig.at(Step::Checked, save(rig.path("p"), "user"));
    let before = SystemTime::now() - Duration::from_secs(60);
    assert_eq!(rig.install_one(job), InstallOutcome::Changed);
    assert_eq!(rig.read("p"), "user");
    assert!(fs::metadata(rig.path("p")).unwrap().modified().unwrap() > before);
}

#[test]
fn two_saves_around_the_exchange_are_both_kept() {
    let rig = Rig::new();
    fs::write(rig.path("p.txt"), "old").unwrap();
    let job = rig.put_bytes("p.txt", "new");
    let path = rig.path("p.txt");
    rig.hook(move |step, _| match step {
        Step::Checked => save(path.clone(), "first save")(),
        Step::PutBack => save(path.clone(), "second save")(),
        _ => {}
    });
    assert_eq!(rig.install_one(job), InstallOutcome::Changed);
    let names = rig.names();
    assert_eq!(names.len(), 2, "{names:?}");
    assert!(
        names[0].starts_with("p (displaced ") && names[0].ends_with(").txt"),
        "{names:?}"
    );
    let bytes = rig.all_bytes();
    assert!(
        bytes.contains(&"first save".into()) && bytes.contains(&"second save".into()),
        "{bytes:?}"
    );
}

#[test]
fn a_save_that_is_removed_again_comes_back() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let job = rig.put_bytes("p", "new");
    let path = rig.path("p");
    rig.hook(move |step, _| match step {
        Step::Checked => save(path.clone(), "save")(),
        Step::PutBack => fs::remove_file(&path).unwrap(),
        _ => {}
    });
    assert_eq!(rig.install_one(job), InstallOutcome::Changed);
    assert_eq!(rig.read("p"), "save");
}

#[test]
fn a_file_that_appears_is_never_replaced() {
    let rig = Rig::new();
    fs::write(rig.path("from"), "moved").unwrap();
    let jobs = [
        rig.put_bytes("p", "new"),
        rig.put("p", link_entry("new")),
        rig.put("p", dir_entry()),
        rig.move_job("from", "p", file_entry(b"moved")),
    ];
    for job in jobs {
        let _ = fs::remove_file(rig.path("p"));
        rig.at(Step::Checked, save(rig.path("p"), "save"));
        assert_eq!(rig.install_one(job), InstallOutcome::Changed);
        assert_eq!(rig.read("p"), "save");
    }
    assert_eq!(rig.read("from"), "moved");
}

#[test]
fn a_removal_gives_back_what_was_saved_in_that_instant() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let job = rig.remove("p");
    rig.at(Step::Checked, save(rig.path("p"), "save"));
    assert_eq!(rig.install_one(job), InstallOutcome::Changed);
    assert_eq!(rig.read("p"), "save");

    let job = rig.remove("p");
    let path = rig.path("p");
    rig.hook(move |step, _| match step {
        Step::Checked => save(path.clone(), "one")(),
        Step::PutBack => fs::write(&path, "two").unwrap(),
        _ => {}
    });
    assert_eq!(rig.install_one(job), InstallOutcome::Changed);
    let bytes = rig.all_bytes();
    assert!(
        bytes.contains(&"one".into()) && bytes.contains(&"two".into()),
        "{bytes:?}"
    );
}

#[test]
fn a_directory_that_gets_a_child_stays() {
    let rig = Rig::new();
    fs::create_dir(rig.path("p")).unwrap();
    for job in [
        rig.put_bytes("p", "new"),
        rig.remove("p"),
        rig.put("p", link_entry("x")),
    ] {
        let child = rig.path("p/child");
        rig.at(Step::Checked, move || fs::write(child, "c").unwrap());
        let held = InstallOutcome::NotEmpty(vec![rel("p/child")]);
        assert_eq!(rig.install_one(job), held);
        assert_eq!(rig.read("p/child"), "c");
        fs::remove_file(rig.path("p/child")).unwrap();
    }
}

#[test]
fn what_is_written_to_another_name_of_a_replaced_file_is_no_edit_of_it() {
    let rig = Rig::new();
    fs::write(rig.path("one"), "shared").unwrap();
    fs::hard_link(rig.path("one"), rig.path("two")).unwrap();
    rig.install(&[rig.put_bytes("one", "new")]);
    fs::write(rig.path("two"), "written by its other name").unwrap();
    let later = Instant::now() + Duration::from_secs(3);
    assert_eq!(rig.wt().check_displaced(later).unwrap(), []);
    assert_eq!(
        (rig.read("one"), rig.read("two")),
        ("new".to_owned(), "written by its other name".to_owned())
    );
}

#[test]
fn what_a_program_still_writes_to_a_replaced_file_is_not_lost() {
    let rig = Rig::new();
    for p in ["log.txt", "quiet"] {
        fs::write(rig.path(p), "line 1\n").unwrap();
    }
    let mut log = fs::OpenOptions::new()
        .append(true)
        .open(rig.path("log.txt"))
        .unwrap();
    rig.install(&[rig.put_bytes("log.txt", "new"), rig.put_bytes("quiet", "other")]);
    assert_eq!(rig.wt().check_displaced(Instant::now()).unwrap(), []);
    log.write_all(b"line 2\n").unwrap();
    let found = rig
        .wt()
        .check_displaced(Instant::now() + Duration::from_secs(3))
        .unwrap();
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].path, rel("log.txt"));
    assert_eq!(rig.read(&found[0].kept_at.to_string()), "line 1\nline 2\n");
    assert_eq!(rig.read("log.txt"), "new");
    log.write_all(b"line 3\n").unwrap();
    assert_eq!(
        rig.read(&found[0].kept_at.to_string()),
        "line 1\nline 2\nline 3\n"
    );
}

#[test]
fn what_is_written_to_a_replaced_file_much_later_is_found_within_seconds() {
    let rig = Rig::new();
    fs::write(rig.path("log"), "1").unwrap();
    let mut log = fs::OpenOptions::new().append(true).open(rig.path("log")).unwrap();
    rig.install(&[rig.put_bytes("log", "new")]);
    let mut now = Instant::now();
    for _ in 0..2 {
        now += Duration::from_secs(61);
        assert_eq!(rig.wt().check_displaced(now).unwrap(), []);
    }
    log.write_all(b"2").unwrap();
    now += Duration::from_secs(4);
    let found = rig.wt().check_displaced(now).unwrap();
    assert_eq!(found.len(), 1);
    assert_eq!(rig.read(&found[0].kept_at.to_string()), "12");
}

#[test]
fn a_watcher_sees_the_new_file_arrive_last() {
    use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let watch = inotify::init(CreateFlags::NONBLOCK).unwrap();
    inotify::add_watch(&watch, rig.path(""), WatchFlags::MOVE).unwrap();
    rig.install_one(rig.put_bytes("p", "new"));
    let mut buffer = [std::mem::MaybeUninit::uninit(); 1024];
    let mut events = inotify::Reader::new(&watch, &mut buffer);
    let last = std::iter::from_fn(|| Some(events.next().ok()?.events())).last();
    assert_eq!(last, Some(ReadFlags::MOVED_TO));
}
