//! Tests scans of the paths that the watcher reports.

use super::*;

#[test]
fn a_hint_leads_to_the_topmost_unknown_directory() {
    let rig = Rig::new();
    rig.write("known/x", "x");
    rig.scan();
    rig.write("new/deep/er/f", "f");
    rig.write("known/y", "y");
    rig.write("other", "o");
    let changes = rig.scan_paths(&["new/deep/er/f", "known"], Below::Changed);
    assert_eq!(
        names(&changes),
        ["+new", "+new/deep", "+new/deep/er", "+new/deep/er/f"]
    );
    assert_eq!(names(&rig.scan_paths(&["known"], Below::All)), ["+known/y"]);
    fs::remove_dir_all(rig.path("known")).unwrap();
    assert_eq!(names(&rig.scan_paths(&["known/x"], Below::Changed)), ["-known/x"]);
    assert_eq!(
        names(&rig.scan_paths(&["known", ".p2p-sync/tmp/x", "nothing"], Below::All)),
        // The index does not contain the last one, but the engine may have received it a moment ago.
        ["-known", "-known/y", "-nothing"]
    );
    assert_eq!(names(&rig.scan()), ["+other"]);
}

#[test]
fn a_hinted_directory_is_listed_if_its_mode_changed() {
    use std::os::unix::fs::PermissionsExt as _;

    let rig = Rig::new();
    rig.write("d/old", "old");
    rig.scan();
    rig.write("d/missed", "missed");
    fs::set_permissions(rig.path("d"), fs::Permissions::from_mode(0o711)).unwrap();
    assert_eq!(
        names(&rig.scan_paths(&["d"], Below::Changed)),
        ["+d", "+d/missed"]
    );
}

#[test]
fn a_deleted_tree_is_reported_once_though_each_level_is_hinted() {
    let rig = Rig::new();
    rig.write("a/b/c/f", "f");
    rig.scan();
    fs::remove_dir_all(rig.path("a")).unwrap();
    assert_eq!(
        names(&rig.scan_paths(&["a", "a/b", "a/b/c"], Below::Changed)),
        ["-a", "-a/b", "-a/b/c", "-a/b/c/f"]
    );
}

#[test]
fn a_hinted_file_is_found_though_its_directory_becomes_known_meanwhile() {
    let rig = Rig::new();
    rig.write("d/old", "old");
    rig.scan();
    rig.write("d/new", "new");
    // What the engine records between two steps of one scan: the directory, but not the file.
    struct Learning(Arc<Index>, AtomicBool);
    impl InstalledIndex for Learning {
        fn installed(&self, path: &RelPath) -> Option<Installed> {
            let first = *path == rel("d") && !self.1.swap(true, Ordering::Relaxed);
            if first { None } else { self.0.installed(path) }
        }
        fn children(&self, dir: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)> {
            self.0.children(dir)
        }
        fn below(&self, dir: &RelPath) -> Vec<(RelPath, Installed)> {
            self.0.below(dir)
        }
        fn same_file(&self, installed: &Installed) -> Vec<RelPath> {
            self.0.same_file(installed)
        }
    }
    let index = Arc::new(Learning(rig.index.clone(), AtomicBool::new(false)));
    let scanner = rig.scanner_with(index);
    let mut found = Vec::new();
    let paths = [rel("d/new")];
    scanner
        .scan_paths(&paths, Below::Changed, &rig.stop, &mut |portion| {
            found.extend(portion);
        })
        .unwrap();
    assert_eq!(names(&found), ["+d/new"]);
}

#[test]
fn a_hinted_deletion_is_reported_before_the_index_contains_the_directory() {
    let rig = Rig::new();
    // Both were reported a moment ago, and are not durable yet.
    rig.write("d/stays", "stays");
    let found = rig.scan_paths(&["d/gone"], Below::Changed);
    assert_eq!(names(&found), ["+d", "+d/stays", "-d/gone"]);
}

#[test]
fn deleted_contents_of_a_directory_without_an_index_entry_are_found() {
    let rig = Rig::new();
    for name in ["d/e/f", "d/e/g/h", "x/y", "z/kept"] {
        rig.write(name, name);
    }
    rig.scan();
    let forget = |names: &[&str]| {
        names
            .iter()
            .for_each(|name| drop(rig.index.0.lock().unwrap().remove(&rel(name))));
    };
    forget(&["d", "d/e", "d/e/g", "x", "z"]);
    fs::remove_dir_all(rig.path("d")).unwrap();
    fs::remove_dir_all(rig.path("x")).unwrap();
    rig.write("x", "a file now");
    let gone = |found: &[LocalChange]| -> BTreeSet<String> {
        names(found)
            .into_iter()
            .filter(|name| name.starts_with('-'))
            .collect()
    };
    let expected = ["-d", "-d/e", "-d/e/f", "-d/e/g", "-d/e/g/h", "-x/y"];
    let mut scan = Vec::new();
    let report = rig
        .scanner()
        .scan_all(&rig.stop, &mut |portion| scan.extend(portion))
        .and_then(FullScan::finish)
        .unwrap();
    assert!(report.problems.is_empty());
    assert_eq!(gone(&scan), expected.map(str::to_owned).into());
    let hints = rig.scan_paths(&["d", "x"], Below::Changed);
    assert_eq!(gone(&hints), expected.map(str::to_owned).into());
}

#[test]
fn hints_for_many_new_directories_read_few_rows_each() {
    #[derive(Default)]
    struct Counting(Mutex<usize>);
    impl InstalledIndex for Counting {
        fn installed(&self, _: &RelPath) -> Option<Installed> {
            *self.0.lock().unwrap() += 1;
            None
        }
        fn children(&self, _: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)> {
            Vec::new()
        }
        fn below(&self, _: &RelPath) -> Vec<(RelPath, Installed)> {
            Vec::new()
        }
        fn same_file(&self, _: &Installed) -> Vec<RelPath> {
            Vec::new()
        }
    }
    let (rig, index) = (Rig::new(), Arc::new(Counting::default()));
    let dirs: Vec<_> = (0..300).map(|number| rel(&number.to_string())).collect();
    for dir in &dirs {
        fs::create_dir(rig.path(&dir.to_string())).unwrap();
    }
    let scanner = rig.scanner_with(index.clone());
    let report = scanner.scan_paths(&dirs, Below::Changed, &rig.stop, &mut drop);
    assert_eq!(report.unwrap().files, 300);
    let rows = *index.0.lock().unwrap();
    assert!(rows <= 4 * dirs.len(), "{rows} rows");
}

#[test]
fn a_hinted_database_is_reported_with_the_commits_in_its_log() {
    let rig = Rig::new();
    let execute = |sql: &str| {
        let program = rusqlite::Connection::open(rig.path("db")).unwrap();
        program.execute_batch(sql).unwrap();
        program
    };
    drop(execute("PRAGMA journal_mode=wal; CREATE TABLE rows (text TEXT);"));
    // The fingerprint of a fresh file is not trusted.
    let file = fs::File::options().write(true).open(rig.path("db")).unwrap();
    file.set_modified(SystemTime::now() - Duration::from_secs(3600))
        .unwrap();
    drop(file);
    let content = |changes: &[LocalChange]| changes.first()?.after.as_ref()?.entry.node.content();
    let before = content(&rig.scan());
    assert_eq!(names(&rig.scan_paths(&["db"], Below::Changed)), [""; 0]);

    // The engine asks for the database, not for its log, after it has dropped a report during an install.
    let _program = execute("INSERT INTO rows VALUES ('row');");
    let changes = rig.scan_paths(&["db"], Below::Changed);
    assert_eq!(names(&changes), ["+db"]);
    assert_ne!(content(&changes), before);
}

#[test]
fn a_renamed_directory_is_reported_once_and_only_its_changed_files_are_read() {
    let rig = Rig::new();
    for name in ["old/edited", "old/same", "single"] {
        rig.write(name, "before");
    }
    std::thread::sleep(Duration::from_millis(60));
    rig.scan();
    // A content that the file does not have shows that it was not read.
    let unread = Node::File {
        content: ContentHash::of(b"unread"),
        size: 6,
    };
    rig.index
        .0
        .lock()
        .unwrap()
        .get_mut(&rel("old/same"))
        .unwrap()
        .entry
        .node = unread.clone();
    let time = fs::metadata(rig.path("old/edited")).unwrap().modified().unwrap();
    fs::write(rig.path("old/edited"), "edited").unwrap();
    let file = fs::File::options().write(true).open(rig.path("old/edited"));
    file.unwrap().set_modified(time).unwrap();
    fs::rename(rig.path("old"), rig.path("new")).unwrap();

    let scanner = rig.scanner();
    let scan = |path| {
        let mut changes = Vec::new();
        let mut emit = |portion| changes.extend(portion);
        scanner
            .scan_paths(&[rel(path)], Below::Changed, &rig.stop, &mut emit)
            .unwrap();
        changes
    };
    let arrived = scan("new");
    assert_eq!(names(&arrived), ["+new", "+new/edited", "+new/same"]);
    let node = |at: usize| &arrived[at].after.as_ref().unwrap().entry.node;
    assert_eq!(
        (node(1).content(), node(2)),
        (Some(ContentHash::of(b"edited")), &unread)
    );
    assert_eq!(names(&scan("old")), ["-old", "-old/edited", "-old/same"]);

    // The move of a single file is reported whole each time, in case the engine has discarded one of its ends.
    fs::rename(rig.path("single"), rig.path("moved")).unwrap();
    scan("moved");
    assert_eq!(names(&scan("single")), ["+moved", "-single"]);

    // Once it has moved on, it is searched for.
    fs::rename(rig.path("new"), rig.path("newer")).unwrap();
    assert_eq!(
        names(&scan("old"))[..3],
        ["+newer", "+newer/edited", "+newer/same"]
    );
}
