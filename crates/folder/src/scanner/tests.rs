mod dates;
mod durability;
mod hints;
mod ignoring;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::tree::{Entry, Node};

use super::*;
use crate::ignore_rules::RuleSource;
use crate::root_dir::fingerprint_of;

#[derive(Default)]
struct Index(Mutex<BTreeMap<RelPath, Installed>>, Mutex<BTreeSet<RelPath>>);

impl InstalledIndex for Index {
    fn installed(&self, path: &RelPath) -> Option<Installed> {
        self.0.lock().unwrap().get(path).cloned()
    }

    fn children(&self, dir: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)> {
        let all = self.0.lock().unwrap();
        let named = all
            .keys()
            .flat_map(|path| std::iter::once(path.clone()).chain(path.ancestors()));
        let inside: BTreeSet<RelPath> = named.filter(|path| path.parent().as_ref() == dir).collect();
        inside
            .into_iter()
            .map(|path| (path.clone(), all.get(&path).cloned()))
            .collect()
    }

    fn below(&self, dir: &RelPath) -> Vec<(RelPath, Installed)> {
        let all = self.0.lock().unwrap();
        let inside = all.iter().filter(|(path, _)| path.is_below(dir));
        inside
            .map(|(path, installed)| (path.clone(), installed.clone()))
            .collect()
    }

    fn same_file(&self, installed: &Installed) -> Vec<RelPath> {
        let all = self.0.lock().unwrap();
        let same = |other: &Installed| {
            (other.fingerprint.ino, &other.entry.node) == (installed.fingerprint.ino, &installed.entry.node)
        };
        let names = all.iter().filter(|(_, other)| same(other));
        names.map(|(path, _)| path.clone()).collect()
    }

    fn is_hidden_copy(&self, path: &RelPath) -> bool {
        self.1.lock().unwrap().contains(path)
    }

    fn content_with(&self, fingerprint: &Fingerprint) -> Option<ContentHash> {
        let all = self.0.lock().unwrap();
        let file = all.values().find(|row| row.fingerprint == *fingerprint)?;
        file.entry.node.content()
    }
}

#[derive(Default)]
struct Watched(Mutex<BTreeSet<PathBuf>>);

impl DirWatch for Watched {
    fn watch(&self, dir: &Path, _ino: u64) -> bool {
        self.0.lock().unwrap().insert(dir.to_owned())
    }

    fn scan_begins(&self) {}

    fn scan_ended(&self) {}

    fn is_complete(&self) -> bool {
        true
    }
}

struct Rig {
    dir: tempfile::TempDir,
    index: Arc<Index>,
    watched: Arc<Watched>,
    modes: Modes,
    stop: AtomicBool,
}

fn rel(s: &str) -> RelPath {
    RelPath::parse(s).unwrap()
}

impl Rig {
    fn new() -> Self {
        Self::at(tempfile::tempdir().unwrap())
    }

    /// Where nothing waits for a disk, if there is such a place.
    fn in_memory() -> Self {
        Self::at(
            tempfile::tempdir_in("/dev/shm")
                .or_else(|_| tempfile::tempdir())
                .unwrap(),
        )
    }

    fn at(dir: tempfile::TempDir) -> Self {
        fs::create_dir_all(dir.path().join(".p2p-sync/tmp")).unwrap();
        fs::write(dir.path().join(".p2p-sync/root-id"), "a".repeat(64) + "\n").unwrap();
        fs::write(dir.path().join(".p2p-sync/tmp/x"), "x").unwrap();
        Self {
            dir,
            index: Arc::default(),
            watched: Arc::default(),
            modes: Modes::Full,
            stop: AtomicBool::new(false),
        }
    }

    fn path(&self, p: &str) -> PathBuf {
        self.dir.path().join(p)
    }

    /// Writes a file with an old modification time, so that it does not count as recent.
    fn write(&self, p: &str, bytes: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(p).parent().unwrap()).unwrap();
        fs::write(self.path(p), bytes).unwrap();
        let age = Duration::from_secs(self.index.0.lock().unwrap().len() as u64 + 100);
        let file = fs::File::options().write(true).open(self.path(p)).unwrap();
        file.set_modified(SystemTime::now() - age).unwrap();
    }

    /// Returns the built-in rules together with those of the folder's ignore file.
    fn rules(&self) -> Arc<Rules> {
        Arc::new(RuleSource::new(true, Vec::new(), self.dir.path()).read().unwrap())
    }

    fn scanner(&self) -> Scanner {
        self.scanner_with(self.index.clone())
    }

    fn scanner_with(&self, index: Arc<dyn InstalledIndex>) -> Scanner {
        Scanner::new(
            self.dir.path(),
            index,
            self.modes,
            self.watched.clone(),
            self.rules(),
        )
        .unwrap()
    }

    fn run(
        &self,
        scan: impl FnOnce(&Scanner, &mut dyn FnMut(Vec<LocalChange>)) -> Result<ScanReport, ScanError>,
    ) -> (Vec<LocalChange>, ScanReport) {
        let mut changes = Vec::new();
        let report = scan(&self.scanner(), &mut |portion| changes.extend(portion)).unwrap();
        for change in &changes {
            let mut index = self.index.0.lock().unwrap();
            match &change.after {
                Some(after) => {
                    let (entry, fingerprint) = (after.entry.clone(), after.fingerprint);
                    index.insert(
                        change.path.clone(),
                        Installed {
                            entry,
                            fingerprint,
                            dots: Vec::new(),
                            copy_of: None,
                        },
                    );
                }
                None => {
                    index.remove(&change.path);
                }
            }
        }
        (changes, report)
    }

    fn scan(&self) -> Vec<LocalChange> {
        self.run(|s, emit| s.scan_all(&self.stop, emit).and_then(FullScan::finish))
            .0
    }

    fn scan_paths(&self, paths: &[&str], below: Below) -> Vec<LocalChange> {
        let paths: Vec<_> = paths.iter().map(|p| rel(p)).collect();
        self.run(|s, emit| s.scan_paths(&paths, below, &self.stop, emit))
            .0
    }
}

/// Each change as `+path` or `-path`.
fn names(changes: &[LocalChange]) -> Vec<String> {
    let sign = |c: &LocalChange| if c.after.is_some() { '+' } else { '-' };
    changes.iter().map(|c| format!("{}{}", sign(c), c.path)).collect()
}

#[test]
fn everything_is_found_once_parents_first() {
    let rig = Rig::new();
    rig.write("b/c/d", "d");
    rig.write("a", "a");
    symlink("anywhere", rig.path("b/l")).unwrap();
    fs::create_dir(rig.path("empty")).unwrap();
    let changes = rig.scan();
    assert_eq!(names(&changes), ["+a", "+b", "+empty", "+b/c", "+b/l", "+b/c/d"]);
    let a = changes[0].after.as_ref().unwrap();
    assert_eq!(
        a.entry.node,
        Node::File {
            content: ContentHash::of(b"a"),
            size: 1
        }
    );
    assert!(a.manifest.is_none() && a.fingerprint.ctime_ns != 0);
    assert_eq!(
        changes[4].after.as_ref().unwrap().entry.node,
        Node::Link {
            target: b"anywhere".to_vec()
        }
    );
    assert_eq!(rig.scan(), []);
    let watched: Vec<_> = rig.watched.0.lock().unwrap().iter().cloned().collect();
    assert_eq!(watched, ["", "b", "b/c", "empty"].map(PathBuf::from));
}

#[test]
fn edits_are_found_by_any_part_of_the_print() {
    let rig = Rig::new();
    for p in ["size", "mode", "time", "kept", "ino"] {
        rig.write(p, "1234");
    }
    rig.scan();
    let kept = fs::metadata(rig.path("kept")).unwrap().modified().unwrap();
    rig.write("size", "12345");
    fs::set_permissions(rig.path("mode"), fs::Permissions::from_mode(0o755)).unwrap();
    rig.write("time", "4321");
    rig.write("kept", "4321");
    fs::File::options()
        .write(true)
        .open(rig.path("kept"))
        .unwrap()
        .set_modified(kept)
        .unwrap();
    fs::copy(rig.path("ino"), rig.path("new")).unwrap();
    fs::rename(rig.path("new"), rig.path("ino")).unwrap();
    let changes = rig.scan();
    assert_eq!(names(&changes), ["+ino", "+kept", "+mode", "+size", "+time"]);
    assert_eq!(changes[2].after.as_ref().unwrap().entry.mode, 0o755);
    assert_eq!(
        changes[1].after.as_ref().unwrap().entry.node.content(),
        Some(ContentHash::of(b"4321"))
    );
}

#[test]
fn a_deletion_comes_after_what_else_was_found() {
    let rig = Rig::new();
    rig.write("a/x", "x");
    rig.write("a/deep/y", "y");
    rig.write("gone", "g");
    rig.scan();
    fs::remove_dir_all(rig.path("a")).unwrap();
    fs::rename(rig.path("gone"), rig.path("there")).unwrap();
    let changes = rig.scan();
    assert_eq!(
        names(&changes),
        ["+there", "-a", "-a/deep", "-a/deep/y", "-a/x", "-gone"]
    );
    assert_eq!(rig.scan(), []);
}

#[test]
fn a_directory_that_gives_way_takes_its_contents_along() {
    let rig = Rig::new();
    rig.write("d/x", "x");
    rig.write("f", "f");
    rig.write("e/y", "y");
    rig.scan();
    fs::remove_dir_all(rig.path("d")).unwrap();
    symlink("e", rig.path("d")).unwrap();
    fs::remove_file(rig.path("f")).unwrap();
    rig.write("f/new", "n");
    let changes = rig.scan();
    assert_eq!(names(&changes), ["-d/x", "+d", "+f", "+f/new"]);
    assert!(matches!(
        &changes[1].after.as_ref().unwrap().entry.node,
        Node::Link { .. }
    ));
}

#[test]
fn a_fresh_file_is_hashed_once_more() {
    let rig = Rig::in_memory();
    // On a busy machine a file is not always read within the 20 ms for which it is fresh.
    let mut scans = (0..100).map(|number| {
        let (scanner, mut changes) = (rig.scanner(), Vec::new());
        fs::write(rig.path("f"), number.to_string()).unwrap();
        let mut emit = |portion: Vec<LocalChange>| changes.extend(portion);
        let scan = scanner.scan_all(&rig.stop, &mut emit);
        let report = scan.and_then(FullScan::finish).unwrap();
        (changes, report)
    });
    let is_fresh = |changes: &[LocalChange]| changes[0].after.as_ref().unwrap().fingerprint.ctime_ns == 0;
    let (_, report) = scans.find(|(changes, _)| is_fresh(changes)).unwrap();
    assert_eq!(report.retry, [rel("f")]);
    let file = fs::File::options().write(true).open(rig.path("f")).unwrap();
    file.set_modified(SystemTime::now() + Duration::from_secs(3600))
        .unwrap();
    let (changes, report) = rig.run(|s, emit| s.scan_all(&rig.stop, emit).and_then(FullScan::finish));
    assert_eq!(names(&changes), ["+f"]);
    assert_eq!(report.retry, []);
    assert_eq!(rig.scan(), []);
}

#[test]
fn what_a_device_cannot_keep_is_repeated_from_what_was_installed() {
    let mut rig = Rig::new();
    rig.write("f", "f");
    fs::create_dir(rig.path("d")).unwrap();
    rig.scan();
    for installed in rig.index.0.lock().unwrap().values_mut() {
        installed.entry.mode = 0o421;
        installed.entry.mtime_ns += 7;
        installed.fingerprint.ino += 1;
    }
    let changes = rig.scan();
    let f = &changes
        .iter()
        .find(|c| c.path == rel("f"))
        .unwrap()
        .after
        .as_ref()
        .unwrap();
    assert_eq!(
        (f.entry.mode, f.entry.mtime_ns),
        (0o421, f.fingerprint.mtime_ns + 7)
    );
    let d = &changes
        .iter()
        .find(|c| c.path == rel("d"))
        .unwrap()
        .after
        .as_ref()
        .unwrap();
    assert_eq!((d.entry.mode, d.entry.mtime_ns), (0o421, 0));

    rig.modes = Modes::Exec;
    fs::set_permissions(rig.path("f"), fs::Permissions::from_mode(0o770)).unwrap();
    rig.write("new", "n");
    let changes = rig.scan();
    assert_eq!(names(&changes), ["+f", "+new"]);
    assert_eq!(changes[0].after.as_ref().unwrap().entry.mode, 0o521);
    assert_eq!(changes[1].after.as_ref().unwrap().entry.mode, 0o644);
}

#[test]
fn a_file_made_executable_later_has_the_mode_of_one_that_always_was() {
    let mut rig = Rig::new();
    rig.modes = Modes::Exec;
    rig.write("f", "f");
    for (here, published) in [(0o660, 0o644), (0o770, 0o755), (0o660, 0o644)] {
        fs::set_permissions(rig.path("f"), fs::Permissions::from_mode(here)).unwrap();
        rig.scan();
        let index = rig.index.0.lock().unwrap();
        assert_eq!(index[&rel("f")].entry.mode, published);
    }
}

#[test]
fn a_large_file_has_a_manifest() {
    let rig = Rig::new();
    let bytes: Vec<u8> = (0..3_000_000_u32).map(|i| (i % 251) as u8).collect();
    rig.write("big", &bytes);
    for i in 0..20 {
        rig.write(&format!("s{i}"), format!("{i}"));
    }
    let changes = rig.scan();
    let after = changes[0].after.as_ref().unwrap();
    let manifest = after.manifest.as_ref().unwrap();
    assert_eq!(
        (manifest.content(), manifest.chunks().len()),
        (ContentHash::of(&bytes), 3)
    );
    for (i, change) in changes[1..].iter().enumerate() {
        let number = &change.path.to_string()[1..];
        let content = change.after.as_ref().unwrap().entry.node.content();
        assert_eq!(content, Some(ContentHash::of(number.as_bytes())), "{i}");
    }
}

#[test]
fn nothing_is_deleted_in_a_folder_that_is_not_the_right_one() {
    let rig = Rig::new();
    rig.write("f", "f");
    rig.scan();
    let scanner = rig.scanner();
    fs::remove_file(rig.path("f")).unwrap();
    fs::write(rig.path(".p2p-sync/root-id"), "b".repeat(64)).unwrap();
    let scan = |scanner: &Scanner| {
        let mut found = Vec::new();
        let result = scanner
            .scan_all(&rig.stop, &mut |portion| found.extend(portion))
            .and_then(FullScan::finish);
        (result.is_err(), found.len())
    };
    assert_eq!(scan(&scanner), (true, 0));
    fs::remove_file(rig.path(".p2p-sync/root-id")).unwrap();
    assert_eq!(scan(&scanner), (true, 0));
    fs::write(rig.path(".p2p-sync/root-id"), "a".repeat(64)).unwrap();
    assert_eq!(scan(&scanner), (false, 1));
}

#[test]
fn an_unmount_during_a_scan_deletes_nothing() {
    let rig = Rig::new();
    rig.write("a", "a");
    rig.write("z", "z");
    rig.scan();
    fs::remove_file(rig.path("z")).unwrap();
    // The index is read in the middle of the scan; the folder disappears at that moment.
    struct Vanishing(Arc<Index>, PathBuf);
    impl InstalledIndex for Vanishing {
        fn installed(&self, path: &RelPath) -> Option<Installed> {
            self.0.installed(path)
        }
        fn children(&self, dir: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)> {
            let _ = fs::rename(&self.1, self.1.with_extension("away"));
            self.0.children(dir)
        }
        fn below(&self, dir: &RelPath) -> Vec<(RelPath, Installed)> {
            self.0.below(dir)
        }
        fn same_file(&self, installed: &Installed) -> Vec<RelPath> {
            self.0.same_file(installed)
        }
    }
    let index = Arc::new(Vanishing(rig.index.clone(), rig.dir.path().to_owned()));
    let scanner = rig.scanner_with(index);
    let mut found = Vec::new();
    let result = scanner
        .scan_all(&rig.stop, &mut |portion| found.extend(portion))
        .and_then(FullScan::finish);
    assert!(matches!(result, Err(ScanError::RootChanged)) && found.is_empty());
    fs::rename(rig.dir.path().with_extension("away"), rig.dir.path()).unwrap();
}

/// The index entry of a directory may be removed before those of its contents; the deletion of the contents must still be found.
#[test]
fn directories_that_installs_made_are_watched_to_the_bottom() {
    let rig = Rig::new();
    rig.write("one/two/three/f", "f");
    rig.scan();
    // The index contains what was installed. Only the topmost directory was created in a watched one, so only it causes a hint.
    rig.watched.0.lock().unwrap().clear();
    rig.write("one/two/three/missed", "changed before the watch");
    let found = rig.scan_paths(&["one"], Below::Changed);
    assert_eq!(names(&found), ["+one/two/three/missed"]);
    let watched = rig.watched.0.lock().unwrap();
    assert!(
        ["one", "one/two", "one/two/three"]
            .iter()
            .all(|dir| watched.contains(Path::new(dir)))
    );
}

#[test]
fn a_stopped_scan_says_so() {
    let rig = Rig::new();
    rig.write("f", "f");
    rig.stop.store(true, Ordering::Relaxed);
    let (changes, report) = rig.run(|s, emit| s.scan_all(&rig.stop, emit).and_then(FullScan::finish));
    assert!(changes.is_empty() && report.stopped);
}

#[test]
fn deep_and_wide_folders_are_walked_in_portions() {
    let rig = Rig::new();
    let deep = "d/".repeat(200) + "f";
    rig.write(&deep, "f");
    for i in 0..700 {
        fs::write(rig.path(&format!("w{i}")), "").unwrap();
    }
    let mut portions = Vec::new();
    rig.scanner()
        .scan_all(&rig.stop, &mut |portion| portions.push(portion.len()))
        .and_then(FullScan::finish)
        .unwrap();
    assert!(
        portions.iter().all(|n| *n <= 512) && portions.iter().sum::<usize>() == 901,
        "{portions:?}"
    );
    let meta = fs::metadata(rig.path(&deep)).unwrap();
    assert!(meta.ino() > 0);
}

#[test]
fn a_file_that_was_changed_by_one_of_its_names_is_found_changed_by_all() {
    let rig = Rig::new();
    rig.write("a/one", "shared");
    rig.write("other", "shared");
    for name in ["b", "c/d"] {
        fs::create_dir_all(rig.path(name).parent().unwrap()).unwrap();
        fs::hard_link(rig.path("a/one"), rig.path(name)).unwrap();
    }
    assert_eq!(rig.scan().len(), 6);
    rig.write("b", "changed");
    let mut changes = rig.scan_paths(&["b"], Below::Changed);
    changes.sort_by(|one, two| one.path.cmp(&two.path));
    assert_eq!(names(&changes), ["+a/one", "+b", "+c/d"]);
    fs::set_permissions(rig.path("c/d"), fs::Permissions::from_mode(0o600)).unwrap();
    assert_eq!(rig.scan_paths(&["c/d"], Below::Changed).len(), 3);
    assert_eq!(rig.scan_paths(&["a/one", "b", "c/d"], Below::Changed), []);
}

#[test]
fn a_file_with_a_new_inode_number_is_read_only_where_numbers_mean_something_or_it_has_a_lookalike() {
    let rig = Rig::new();
    for (path, bytes) in [("one", "1"), ("d/two", "22"), ("d/twin", "333"), ("twin", "333")] {
        rig.write(path, bytes);
    }
    let twin = fs::metadata(rig.path("twin")).unwrap().modified().unwrap();
    let other = fs::File::options().write(true).open(rig.path("d/twin")).unwrap();
    other.set_modified(twin).unwrap();
    rig.scan();
    // The content in the index differs from the one on disk, so that the result shows whether the file was read.
    let believed = ContentHash::of(b"believed");
    let renumber = || {
        for installed in rig.index.0.lock().unwrap().values_mut() {
            if let Node::File { content, .. } = &mut installed.entry.node {
                *content = believed;
                installed.fingerprint.ino += 1_000_000;
            }
        }
    };
    let unread = |changes: &[LocalChange]| {
        let believed = |change: &&LocalChange| {
            let after = change.after.as_ref().unwrap();
            after.entry.node.content() == Some(believed)
        };
        names(&changes.iter().filter(believed).cloned().collect::<Vec<_>>())
    };
    let files = ["+one", "+twin", "+d/twin", "+d/two"];
    let numberless = Volume {
        keeps_inodes: false,
        ..Volume::default()
    };
    for (volume, expect) in [(Volume::default(), &[][..]), (numberless, &["+one", "+d/two"])] {
        renumber();
        let on = |scanner: Scanner| scanner.with_volume(volume);
        let mut changes = Vec::new();
        let mut emit = |portion| changes.extend::<Vec<_>>(portion);
        let scanner = on(rig.scanner());
        scanner
            .scan_all(&rig.stop, &mut emit)
            .and_then(FullScan::finish)
            .unwrap();
        assert_eq!(names(&changes), files);
        assert_eq!(unread(&changes), expect);
        for change in &changes {
            let now = fingerprint_of(&rustix::fs::lstat(rig.path(&change.path.to_string())).unwrap());
            assert_eq!(change.after.as_ref().unwrap().fingerprint, now);
        }
        // Another file may have been moved there just now.
        changes.clear();
        let mut emit = |portion| changes.extend::<Vec<_>>(portion);
        scanner
            .scan_paths(&[rel("one")], Below::Changed, &rig.stop, &mut emit)
            .unwrap();
        assert_eq!(
            (names(&changes), unread(&changes)),
            (vec!["+one".to_owned()], Vec::new())
        );
    }
}
