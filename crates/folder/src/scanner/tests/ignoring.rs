//! Paths that are not synced.

use super::*;

#[test]
fn a_file_named_like_a_lock_of_git_init_is_reported_only_if_it_stays() {
    let rig = Rig::new();
    rig.write("app/config.lock", "");
    fs::create_dir(rig.path("hub")).unwrap();
    fs::write(rig.path("hub/config.lock"), "").unwrap();
    let (changes, report) = rig.run(|s, emit| s.scan_all(&rig.stop, emit).and_then(FullScan::finish));
    let mut found = names(&changes);
    found.sort();
    assert_eq!(found, ["+app", "+app/config.lock", "+hub"]);
    assert!(report.retry.contains(&rel("hub/config.lock")));
}

#[test]
fn ignored_and_special_entries_are_neither_published_nor_deleted() {
    let rig = Rig::new();
    rig.write("movie.crdownload", "half");
    rig.write("f", "f");
    let socket = std::os::unix::net::UnixListener::bind(rig.path("socket")).unwrap();
    let (changes, report) = rig.run(|s, emit| s.scan_all(&rig.stop, emit).and_then(FullScan::finish));
    assert_eq!(names(&changes), ["+f"]);
    assert_eq!(report.problems.len(), 1);
    assert_eq!(report.problems[0].0, rel("socket"));
    drop(socket);
    let entry = Entry {
        node: Node::Dir,
        mode: 0o755,
        mtime_ns: 0,
    };
    let installed = Installed {
        entry,
        fingerprint: Default::default(),
        dots: Vec::new(),
        copy_of: None,
    };
    rig.index
        .0
        .lock()
        .unwrap()
        .insert(rel("lost+found"), installed.clone());
    rig.index.0.lock().unwrap().insert(rel("socket"), installed);
    assert_eq!(rig.scan(), []);
}

#[test]
fn an_ignored_directory_is_neither_entered_nor_watched_nor_missed() {
    let rig = Rig::new();
    rig.write("build/deep/x", "x");
    rig.write("src/a", "a");
    rig.scan();
    rig.write(".p2p-sync/ignore", "build/\n/src/*.log\n!/src/kept.log\n");
    rig.watched.0.lock().unwrap().clear();
    rig.write("build/new", "n");
    rig.write("src/b.log", "b");
    rig.write("src/kept.log", "k");
    rig.write("b.log", "b");
    assert_eq!(names(&rig.scan()), ["+b.log", "+src/kept.log"]);
    let watched: Vec<_> = rig.watched.0.lock().unwrap().iter().cloned().collect();
    assert_eq!(watched, ["", "src"].map(PathBuf::from));
    assert_eq!(
        rig.scan_paths(&["build/new", "build", "src/b.log"], Below::All),
        []
    );
    fs::remove_dir_all(rig.path("build")).unwrap();
    assert_eq!(rig.scan(), []);
    assert_eq!(rig.scan_paths(&["build", "build/deep/x"], Below::All), []);
    // A pattern for directories does not apply to a file that replaces a directory.
    rig.write("build", "a file");
    assert_eq!(names(&rig.scan()), ["+build"]);
}

#[test]
fn an_ignored_child_is_not_missed_with_its_directory() {
    let rig = Rig::new();
    rig.write("d/x", "x");
    rig.write("d/e/y.o", "y");
    rig.scan();
    rig.write(".p2p-sync/ignore", "*.o");
    fs::remove_dir_all(rig.path("d")).unwrap();
    assert_eq!(names(&rig.scan()), ["-d", "-d/e", "-d/x"]);
}

#[test]
fn what_is_not_ignored_any_more_is_looked_at_again() {
    let rig = Rig::new();
    rig.write(".p2p-sync/ignore", "d");
    rig.write("d/x", "x");
    assert_eq!(rig.scan(), []);
    rig.write(".p2p-sync/ignore", "");
    assert_eq!(names(&rig.scan()), ["+d", "+d/x"]);
}

#[test]
fn hidden_conflict_copies_are_looked_at_and_nothing_else_of_the_daemons() {
    let rig = Rig::new();
    let copies =
        ["kept", "edited", "gone", "dir", "link"].map(|name| format!(".p2p-sync/conflicts/r/.git/{name}"));
    for copy in &copies {
        rig.write(copy, "c");
        let fingerprint = fingerprint_of(&rustix::fs::lstat(rig.path(copy)).unwrap());
        let entry = observe::observe(Node::Dir, fingerprint, None, (Modes::Full, Volume::default())).entry;
        let installed = Installed {
            entry,
            fingerprint,
            dots: Vec::new(),
            copy_of: Some(rel("r/.git/x")),
        };
        rig.index.0.lock().unwrap().insert(rel(copy), installed);
    }
    rig.write(".p2p-sync/conflicts/r/.git/stranger", "s");
    assert_eq!(rig.scan(), []);
    rig.write(&copies[1], "edited");
    for taken in &copies[2..] {
        fs::remove_file(rig.path(taken)).unwrap();
    }
    rig.write(&format!("{}/child", copies[3]), "in it");
    symlink("x", rig.path(&copies[4])).unwrap();
    let below = |sign: &str, name: &str| format!("{sign}.p2p-sync/conflicts/r/.git/{name}");
    let one = rig
        .run(|s, emit| s.scan_paths(&[rel(&copies[1])], Below::All, &rig.stop, emit))
        .0;
    assert_eq!(names(&one), [below("+", "edited")]);
    let others = [
        ".p2p-sync/conflicts/r/.git/stranger",
        ".p2p-sync/root-id",
        ".p2p-sync/conflicts",
    ];
    assert_eq!(rig.scan_paths(&others, Below::All), []);
    let found = rig.scan();
    assert_eq!(
        names(&found),
        [below("+", "dir"), below("+", "link"), below("-", "gone")]
    );
    assert!(found[0].after.as_ref().unwrap().entry.node.is_dir());
    assert_eq!(rig.scan(), []);
}

#[test]
fn an_entry_in_place_of_a_hidden_copy_is_reported_when_examined() {
    let rig = Rig::new();
    let names = ["file", "none"].map(|name| format!(".p2p-sync/conflicts/r/.git/{name}"));
    rig.write(&names[0], "left by a state that was lost");
    rig.index
        .1
        .lock()
        .unwrap()
        .extend(names.iter().map(|name| rel(name)));
    assert_eq!(rig.scan(), []);
    let found = rig.scan_paths(&names.each_ref().map(String::as_str), Below::All);
    assert_eq!(super::names(&found), [format!("+{}", names[0])]);
}

#[test]
fn a_new_empty_journal_is_postponed_and_an_old_one_is_a_file() {
    let rig = Rig::new();
    rig.write("app/db-journal", "");
    fs::create_dir(rig.path("hub")).unwrap();
    fs::write(rig.path("hub/db-journal"), "").unwrap();
    let (changes, report) = rig.run(|s, emit| s.scan_all(&rig.stop, emit).and_then(FullScan::finish));
    let mut found = names(&changes);
    found.sort();
    assert_eq!(found, ["+app", "+app/db-journal", "+hub"]);
    assert!(report.retry.contains(&rel("hub/db-journal")));
}
