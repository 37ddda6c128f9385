//! The cost and safety of cached directory listings on case-insensitive disks. The clock stands still, so no listing expires.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use p2p_sync_core::engine::{InstallAction, InstallJob, InstallOutcome, LocalChange};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Now;
use p2p_sync_core::tree::{Entry, Installed, Node};
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::Installer;
use p2p_sync_folder::scanner::{Below, DirWatch, InstalledIndex, Scanner};
use p2p_sync_folder::vfs::Modes;
use p2p_sync_sim::disk::{Disk, Habits, Kind, Mount};
use p2p_sync_sim::services;
use p2p_sync_sim::thread::Thread;

const FILES: u64 = 400;
/// One listing per lookup would read at least `FILES * FILES / 2` entries.
const LINEAR: u64 = 8 * FILES;

struct Rig {
    disk: Disk,
    mount: Arc<Mount>,
    installer: Installer,
}

impl Rig {
    /// Creates a disk with files that are a minute old.
    fn new(kind: &str, files: &[RelPath]) -> Self {
        let disk = Disk::new(Habits::of(kind).unwrap(), 1);
        let set_time = |ms: u64| {
            let wall_ms = 1_750_000_000_000 + ms;
            disk.set_time(
                Now {
                    wall_ms,
                    ..Now::default()
                },
                ms,
            );
        };
        set_time(0);
        disk.create(&path("dir"), Kind::Dir, 0o755, 1);
        for file in files {
            disk.create(file, Kind::File(b"old".to_vec()), 0o644, 1);
        }
        set_time(60_000);
        let opened = services::open(&disk, None).unwrap();
        let installer = Installer::on(opened.mount.folder().unwrap(), opened.journal, Modes::Full).unwrap();
        Self {
            disk,
            mount: opened.mount,
            installer,
        }
    }

    fn jobs(&self, paths: &[RelPath], action: &InstallAction) -> Vec<InstallJob> {
        let job = |path: &RelPath| InstallJob {
            path: path.clone(),
            expect: self.disk.fingerprint(path),
            action: action.clone(),
        };
        paths.iter().map(job).collect()
    }

    /// Installs successfully; returns the number of entries listed.
    fn install(&self, paths: &[RelPath], action: &InstallAction) -> u64 {
        self.mount.take_listed();
        for result in self.installer.install(&self.jobs(paths, action)).results {
            assert!(matches!(result.outcome, InstallOutcome::Done(_)), "{result:?}");
        }
        self.mount.take_listed()
    }

    fn scanner(&self) -> Scanner {
        let (root, empty) = (self.mount.folder().unwrap(), Arc::new(Empty));
        let scanner = Scanner::on(
            root,
            empty.clone(),
            Modes::Full,
            empty,
            Arc::new(Rules::of("*.ignored").unwrap()),
        );
        scanner.unwrap().with_volume(self.installer.volume())
    }
}

/// An index without entries, and a watcher without events.
#[derive(Debug)]
struct Empty;

impl InstalledIndex for Empty {
    fn installed(&self, _: &RelPath) -> Option<Installed> {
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

impl DirWatch for Empty {
    fn watch(&self, _: &Path, _: u64) -> bool {
        false
    }

    fn scan_begins(&self) {}

    fn scan_ended(&self) {}

    fn is_complete(&self) -> bool {
        true
    }
}

fn path(text: &str) -> RelPath {
    RelPath::parse(text).unwrap()
}

fn files(stem: &str) -> Vec<RelPath> {
    (0..FILES).map(|n| path(&format!("dir/{stem}{n}"))).collect()
}

fn put_empty() -> InstallAction {
    let node = Node::File {
        content: ContentHash::of(b""),
        size: 0,
    };
    let entry = Entry {
        node,
        mode: 0o644,
        mtime_ns: 2_000_000_000,
    };
    InstallAction::Put { entry, keep: false }
}

fn scan(scanner: &Scanner, paths: &[RelPath]) -> Vec<LocalChange> {
    let mut changes = Vec::new();
    let mut emit = |portion: Vec<LocalChange>| changes.extend(portion);
    scanner
        .scan_paths(paths, Below::All, &AtomicBool::new(false), &mut emit)
        .unwrap();
    changes
}

#[test]
fn scanning_lists_a_directory_a_few_times() {
    for kind in ["casefold", "exfat", "smb"] {
        let rig = Rig::new(kind, &files("f"));
        let changes = scan(&rig.scanner(), &[path("dir")]);
        assert!(changes.len() as u64 > FILES, "{kind}");
        let listed = rig.mount.take_listed();
        assert!(listed <= LINEAR, "{kind}: {listed}");
    }
}

#[test]
fn looking_up_other_spellings_lists_a_directory_once() {
    let rig = Rig::new("exfat", &files("f"));
    let root = rig.mount.folder().unwrap().with_volume(rig.installer.volume());
    for file in files("F") {
        assert_eq!(root.lstat(&file).unwrap(), None);
    }
    assert!(rig.mount.take_listed() <= 2 * FILES);
}

#[test]
fn installing_lists_a_directory_a_few_times() {
    for kind in ["casefold", "exfat", "smb"] {
        let listed = Rig::new(kind, &files("f")).install(&files("new"), &put_empty());
        assert!(listed <= LINEAR, "{kind}: {listed}");
    }
    // Without change times, each replacement and deletion needs its own listing.
    for kind in ["casefold", "smb"] {
        for action in [put_empty(), InstallAction::Remove] {
            let listed = Rig::new(kind, &files("f")).install(&files("f"), &action);
            assert!(listed <= LINEAR, "{kind} {action:?}: {listed}");
        }
    }
}

#[test]
fn a_file_that_is_respelled_after_the_listing_is_neither_replaced_nor_deleted() {
    let (paths, respelled) = ([path("dir/a"), path("dir/b")], path("dir/B"));
    for kind in ["casefold", "exfat", "smb"] {
        for action in [put_empty(), InstallAction::Remove] {
            // The user renames `b` at each point up to the installer's change of `a`.
            for passes in 0.. {
                let rig = Rig::new(kind, &paths);
                let (disk, jobs) = (rig.disk.clone(), rig.jobs(&paths, &action));
                let mut thread = Thread::new(move |()| rig.installer.install(&jobs));
                thread.push(());
                let before = disk.lstat(&paths[0]);
                assert!(thread.go_on(passes).is_empty());
                if disk.lstat(&paths[0]) != before {
                    assert!(passes > 1);
                    break;
                }
                disk.rename(&paths[1], &respelled);
                thread.go_on(u64::MAX);
                let found = disk.tree().get(&respelled).map(|inode| inode.kind.clone());
                assert_eq!(
                    found,
                    Some(Kind::File(b"old".to_vec())),
                    "{kind} {action:?} {passes}"
                );
            }
        }
    }
}

#[test]
fn a_file_is_never_reported_under_the_spelling_of_its_predecessor() {
    let paths = [path("dir/a"), path("dir/b"), path("dir/c")];
    for passes in 0.. {
        let rig = Rig::new("exfat", &paths);
        let scanner = rig.scanner();
        let mut thread = Thread::new(move |()| scan(&scanner, &[path("dir")]));
        thread.push(());
        if !thread.go_on(passes).is_empty() {
            assert!(passes > 3);
            break;
        }
        rig.disk.remove_all(&paths[1]);
        rig.disk
            .create(&path("dir/B"), Kind::File(b"other".to_vec()), 0o644, 1);
        for change in thread.go_on(u64::MAX).concat() {
            let content = change.after.and_then(|after| after.entry.node.content());
            assert!(
                change.path != paths[1] || content != Some(ContentHash::of(b"other")),
                "{passes}"
            );
        }
    }
}
