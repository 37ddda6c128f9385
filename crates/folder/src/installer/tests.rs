mod crashes;
mod file_sets;
mod instants;
mod letting_go;
mod modes;
mod refusals;
mod served;
mod versions;
mod without_exchange;

use std::fs;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use p2p_sync_core::engine::InstallAction;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::tree::{Entry, Node};

use super::*;

const MTIME: i64 = 1_600_000_000_123_456_000;

struct Rig {
    dir: tempfile::TempDir,
    installer: Option<Installer>,
    modes: Modes,
}

fn rel(s: &str) -> RelPath {
    RelPath::parse(s).unwrap()
}

fn file_entry(bytes: &[u8]) -> Entry {
    let node = Node::File {
        content: ContentHash::of(bytes),
        size: bytes.len() as u64,
    };
    Entry {
        node,
        mode: 0o640,
        mtime_ns: MTIME,
    }
}

fn link_entry(target: &str) -> Entry {
    Entry {
        node: Node::Link {
            target: target.into(),
        },
        mode: 0o777,
        mtime_ns: MTIME,
    }
}

fn dir_entry() -> Entry {
    Entry {
        node: Node::Dir,
        mode: 0o750,
        mtime_ns: 0,
    }
}

impl Rig {
    fn new() -> Self {
        Self::with(Modes::Full)
    }

    fn with(modes: Modes) -> Self {
        let mut rig = Self {
            dir: tempfile::tempdir().unwrap(),
            installer: None,
            modes,
        };
        rig.start();
        rig
    }

    fn start(&mut self) {
        self.installer = None;
        let journal = Arc::new(JournalService::new(self.dir.path()).unwrap());
        self.installer = Some(Installer::new(self.dir.path(), journal, self.modes).unwrap());
    }

    fn wt(&self) -> &Installer {
        self.installer.as_ref().unwrap()
    }

    fn path(&self, p: &str) -> PathBuf {
        self.dir.path().join(p)
    }

    fn fetch(&self, bytes: &[u8]) {
        let name = ContentHash::of(bytes).to_hex();
        fs::write(self.path(".p2p-sync/tmp").join(name), bytes).unwrap();
    }

    fn fingerprint(&self, p: &str) -> Option<Fingerprint> {
        self.wt().root.lstat(&rel(p)).unwrap().map(|s| s.fingerprint())
    }

    fn read(&self, p: &str) -> String {
        fs::read_to_string(self.path(p)).unwrap()
    }

    fn put(&self, p: &str, entry: Entry) -> InstallJob {
        self.put_over(p, self.fingerprint(p), entry)
    }

    fn put_over(&self, p: &str, expect: Option<Fingerprint>, entry: Entry) -> InstallJob {
        InstallJob {
            path: rel(p),
            expect,
            action: InstallAction::Put { entry, keep: false },
        }
    }

    fn put_bytes(&self, p: &str, bytes: &str) -> InstallJob {
        self.fetch(bytes.as_bytes());
        self.put(p, file_entry(bytes.as_bytes()))
    }

    fn remove(&self, p: &str) -> InstallJob {
        InstallJob {
            path: rel(p),
            expect: self.fingerprint(p),
            action: InstallAction::Remove,
        }
    }

    fn move_job(&self, from: &str, to: &str, entry: Entry) -> InstallJob {
        let from_expect = self.fingerprint(from).unwrap();
        let action = InstallAction::Move {
            from: rel(from),
            from_expect,
            entry,
        };
        InstallJob {
            path: rel(to),
            expect: self.fingerprint(to),
            action,
        }
    }

    fn set_meta(&self, p: &str, entry: Entry) -> InstallJob {
        InstallJob {
            path: rel(p),
            expect: self.fingerprint(p),
            action: InstallAction::SetMeta { entry },
        }
    }

    fn install(&self, jobs: &[InstallJob]) -> Vec<InstallOutcome> {
        let batch = self.wt().install(jobs);
        for result in &batch.results {
            if let InstallOutcome::Done(fingerprint) = &result.outcome {
                assert_eq!(
                    *fingerprint,
                    self.fingerprint(&result.path.to_string()),
                    "{}",
                    result.path
                );
            }
        }
        self.wt().finish(batch.token).unwrap();
        batch.results.into_iter().map(|r| r.outcome).collect()
    }

    fn install_one(&self, job: InstallJob) -> InstallOutcome {
        self.install(&[job]).remove(0)
    }

    fn hook(&self, hook: impl FnMut(Step, &RelPath) + Send + 'static) {
        *self.wt().hook.lock().unwrap() = Some(Box::new(hook));
    }

    /// Runs an action of a user once, at a step of an install.
    fn at(&self, step: Step, user: impl FnOnce() + Send + 'static) {
        let mut user = Some(user);
        self.hook(move |now, _| {
            if now == step
                && let Some(user) = user.take()
            {
                user();
            }
        });
    }

    /// Returns the contents of all regular files outside `tmp` and the journal.
    fn all_bytes(&self) -> Vec<String> {
        let mut found = Vec::new();
        let mut dirs = vec![self.dir.path().to_owned()];
        while let Some(dir) = dirs.pop() {
            for entry in fs::read_dir(dir).unwrap() {
                let entry = entry.unwrap();
                let kind = entry.file_type().unwrap();
                let own = ["journal", "lock", "root-id", "index", ".gitignore"]
                    .iter()
                    .any(|n| entry.file_name() == *n);
                if kind.is_dir() {
                    dirs.push(entry.path());
                } else if kind.is_file() && !own {
                    found.push(fs::read_to_string(entry.path()).unwrap());
                }
            }
        }
        found.sort();
        found
    }

    /// Cleans the temporary directory like a daemon that needs none of the remaining contents.
    fn sweep(&self) {
        for content in self.wt().sweep_tmp().unwrap() {
            self.wt().drop_content(&content).unwrap();
        }
    }

    fn tmp_names(&self) -> usize {
        fs::read_dir(self.path(".p2p-sync/tmp")).unwrap().count()
    }

    fn names(&self) -> Vec<String> {
        let names = fs::read_dir(self.dir.path()).unwrap();
        let mut names: Vec<_> = names
            .map(|e| e.unwrap().file_name().to_string_lossy().into_owned())
            .collect();
        names.retain(|n| n != ".p2p-sync");
        names.sort();
        names
    }
}

/// Saves a file like most programs do: writes a new file and renames it over the old one.
fn save(path: PathBuf, bytes: &'static str) -> impl FnOnce() + Send {
    move || {
        let new = path.with_extension("saving");
        fs::write(&new, bytes).unwrap();
        fs::rename(new, path).unwrap();
    }
}

fn make(rig: &Rig, kind: &str) {
    match kind {
        "absent" => {}
        "file" => fs::write(rig.path("p"), "old").unwrap(),
        "link" => symlink("old", rig.path("p")).unwrap(),
        "dir" | "full" => {
            fs::create_dir(rig.path("p")).unwrap();
            if kind == "full" {
                fs::write(rig.path("p/child"), "c").unwrap();
            }
        }
        _ => unreachable!(),
    }
}

#[test]
fn every_kind_can_take_the_place_of_every_other() {
    for before in ["absent", "file", "link", "dir", "full"] {
        for after in ["absent", "file", "link", "dir"] {
            let rig = Rig::new();
            make(&rig, before);
            let outcome = rig.install_one(match after {
                "absent" => rig.remove("p"),
                "file" => rig.put_bytes("p", "new"),
                "link" => rig.put("p", link_entry("new")),
                _ => rig.put("p", dir_entry()),
            });
            let what = format!("{before} to {after}: {outcome:?}");
            if (before, after) == ("absent", "absent") {
                assert_eq!(outcome, InstallOutcome::Gone, "{what}");
                continue;
            }
            if before == "full" && after != "dir" {
                assert_eq!(outcome, InstallOutcome::NotEmpty(vec![rel("p/child")]), "{what}");
                assert_eq!(rig.read("p/child"), "c");
                continue;
            }
            assert!(matches!(outcome, InstallOutcome::Done(_)), "{what}");
            let meta = fs::symlink_metadata(rig.path("p"));
            match after {
                "absent" => assert!(meta.is_err(), "{what}"),
                "file" => {
                    assert_eq!(rig.read("p"), "new", "{what}");
                    let meta = meta.unwrap();
                    assert_eq!(meta.mode() & 0o777, 0o640);
                    assert_eq!(meta.mtime() * 1_000_000_000 + meta.mtime_nsec(), MTIME);
                }
                "link" => assert_eq!(
                    fs::read_link(rig.path("p")).unwrap(),
                    PathBuf::from("new"),
                    "{what}"
                ),
                _ => assert_eq!(meta.unwrap().mode() & 0o777, 0o750, "{what}"),
            }
            if before == "file" {
                assert!(rig.all_bytes().contains(&"old".to_owned()), "{what}");
            }
            assert_eq!(rig.tmp_names(), 0, "{what}");
        }
    }
}

#[test]
fn what_is_not_expected_is_left_alone() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let put = rig.put_bytes("p", "new");
    let remove = rig.remove("p");
    let meta = rig.set_meta("p", file_entry(b"old"));
    let moved = rig.move_job("p", "q", file_entry(b"old"));
    let unexpected = rig.put_over("p", None, file_entry(b"new"));
    fs::write(rig.path("p"), "edit").unwrap();
    for job in [put, remove, meta, moved, unexpected] {
        assert_eq!(rig.install_one(job), InstallOutcome::Changed);
        assert_eq!(rig.read("p"), "edit");
    }
    // The verified content can still be installed.
    let again = rig.put("p", file_entry(b"new"));
    assert!(matches!(rig.install_one(again), InstallOutcome::Done(_)));
    assert_eq!(rig.names(), ["p"]);
}

#[test]
fn directories_created_for_an_install_are_reported_once() {
    let rig = Rig::new();
    rig.fetch(b"x");
    rig.fetch(b"y");
    let jobs = [
        rig.put("a/b/x", file_entry(b"x")),
        rig.put("a/b/y", file_entry(b"y")),
    ];
    let batch = rig.wt().install(&jobs);
    let made: Vec<_> = batch.results.iter().map(|result| &result.made).collect();
    let fingerprint = |dir: &str| (rel(dir), rig.fingerprint(dir).unwrap());
    assert_eq!(made, [&vec![fingerprint("a"), fingerprint("a/b")], &vec![]]);
    rig.wt().finish(batch.token).unwrap();
}

#[test]
fn jobs_may_build_on_each_other() {
    let rig = Rig::new();
    fs::create_dir(rig.path("old")).unwrap();
    fs::write(rig.path("old/f"), "f").unwrap();
    rig.fetch(b"x");
    let outcomes = rig.install(&[
        rig.put("d", dir_entry()),
        InstallJob {
            path: rel("d/a"),
            expect: None,
            action: InstallAction::Put {
                entry: file_entry(b"x"),
                keep: true,
            },
        },
        rig.put("d/deep/er/b", file_entry(b"x")),
        rig.put("d/empty", file_entry(b"")),
        rig.remove("old/f"),
        rig.remove("old"),
        rig.put("missing", file_entry(b"never fetched")),
    ]);
    let done = outcomes
        .iter()
        .filter(|o| matches!(o, InstallOutcome::Done(_)))
        .count();
    assert_eq!(
        (done, &outcomes[6]),
        (6, &InstallOutcome::ContentMissing),
        "{outcomes:?}"
    );
    assert_eq!(
        (rig.read("d/a"), rig.read("d/deep/er/b")),
        ("x".into(), "x".into())
    );
    assert_eq!(rig.names(), ["d"]);
}

#[test]
fn many_jobs_are_done_in_groups() {
    let rig = Rig::new();
    let jobs: Vec<_> = (0..GROUP_MAX + 40)
        .map(|i| rig.put_bytes(&format!("d{}/f{i}", i % 90), &format!("x{i}")))
        .collect();
    let outcomes = rig.install(&jobs);
    assert!(
        outcomes
            .iter()
            .all(|o| matches!(o, InstallOutcome::Done(Some(_))))
    );
    assert_eq!(rig.read("d7/f7"), "x7");
}

#[test]
fn a_parent_that_became_a_link_is_not_followed() {
    let rig = Rig::new();
    let outside = tempfile::tempdir().unwrap();
    fs::write(outside.path().join("f"), "theirs").unwrap();
    fs::create_dir(rig.path("d")).unwrap();
    fs::write(rig.path("d/f"), "f").unwrap();
    let jobs = [
        rig.put_bytes("d/f", "new"),
        rig.put_bytes("d/g", "g"),
        rig.set_meta("d/f", file_entry(b"f")),
    ];
    let remove = rig.remove("d/f");
    fs::remove_dir_all(rig.path("d")).unwrap();
    symlink(outside.path(), rig.path("d")).unwrap();
    for job in jobs {
        assert_eq!(rig.install_one(job), InstallOutcome::Changed);
    }
    assert_eq!(rig.install_one(remove), InstallOutcome::Gone);
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
    assert_eq!(fs::read_to_string(outside.path().join("f")).unwrap(), "theirs");
}

#[test]
fn files_move_and_take_their_mode_and_time() {
    let rig = Rig::new();
    fs::write(rig.path("a"), "a").unwrap();
    fs::write(rig.path("b"), "b").unwrap();
    let outcome = rig.install_one(rig.move_job("a", "deep/c", file_entry(b"a")));
    assert!(
        matches!(outcome, InstallOutcome::Done(Some(p)) if p.mtime_ns == MTIME && p.mode & 0o777 == 0o640)
    );
    let outcome = rig.install_one(rig.move_job("deep/c", "b", file_entry(b"a")));
    assert!(matches!(outcome, InstallOutcome::Done(Some(_))), "{outcome:?}");
    assert_eq!(rig.read("b"), "a");
    assert!(rig.all_bytes().contains(&"b".into()));
    let job = rig.move_job("b", "d", file_entry(b"a"));
    rig.at(Step::Checked, save(rig.path("b"), "save"));
    assert_eq!(rig.install_one(job), InstallOutcome::Changed);
    assert_eq!(rig.read("b"), "save");
}

#[test]
fn the_longest_paths_can_be_installed_and_removed() {
    let rig = Rig::new();
    let mut name = vec![b'n'; 255];
    let mut path = RelPath::parse(name.clone()).unwrap();
    name[0] = b'm';
    while let Ok(longer) = path.join(&name) {
        path = longer;
    }
    rig.fetch(b"x");
    let action = InstallAction::Put {
        entry: file_entry(b"x"),
        keep: false,
    };
    let batch = rig.wt().install(&[InstallJob {
        path: path.clone(),
        expect: None,
        action,
    }]);
    let InstallOutcome::Done(Some(fingerprint)) = batch.results[0].outcome else {
        panic!("{batch:?}")
    };
    rig.wt().finish(batch.token).unwrap();
    let remove = InstallJob {
        path: path.clone(),
        expect: Some(fingerprint),
        action: InstallAction::Remove,
    };
    let batch = rig.wt().install(&[remove]);
    assert_eq!(batch.results[0].outcome, InstallOutcome::Done(None));
    rig.wt().finish(batch.token).unwrap();
    assert!(rig.wt().root.lstat(&path).unwrap().is_none());
}

#[test]
fn the_daemons_own_files_are_no_place_for_installs() {
    let rig = Rig::new();
    for own in [
        ".p2p-sync",
        ".p2p-sync/journal",
        ".p2p-sync/tmp/x",
        ".p2p-sync/conflicts",
    ] {
        assert!(
            matches!(
                rig.install_one(rig.put(own, file_entry(b""))),
                InstallOutcome::Failed(_)
            ),
            "{own}"
        );
    }
    let outcome = rig.install_one(rig.put_bytes(".p2p-sync/conflicts/.git/config", "c"));
    assert!(matches!(outcome, InstallOutcome::Done(_)), "{outcome:?}");
}

#[test]
fn a_folder_that_was_replaced_is_not_touched() {
    let rig = Rig::new();
    let job = rig.put_bytes("p", "new");
    let moved = rig.dir.path().with_extension("moved");
    fs::rename(rig.dir.path(), &moved).unwrap();
    fs::create_dir(rig.dir.path()).unwrap();
    assert!(matches!(rig.install_one(job), InstallOutcome::Failed(_)));
    assert!(!moved.join("p").exists());
    fs::remove_dir_all(moved).unwrap();
}

#[test]
fn a_hidden_copy_that_a_former_state_left_gives_way_and_is_kept() {
    let rig = Rig::new();
    let hidden = ".p2p-sync/conflicts/copy";
    fs::write(rig.path(hidden), "left behind").unwrap();
    let job = rig.put_over(hidden, None, file_entry(b"the copy"));
    rig.fetch(b"the copy");
    let batch = rig.wt().install(&[job]);
    assert!(
        matches!(batch.results[0].outcome, InstallOutcome::Done(_)),
        "{:?}",
        batch.results
    );
    assert_eq!(rig.read(hidden), "the copy");
    let kept = batch.token.entries[0].tx.to_hex() + "-copy";
    rig.wt().finish(batch.token).unwrap();
    let day = rig
        .path(".p2p-sync/versions")
        .join(slots::day_name(SystemTime::now()));
    assert_eq!(fs::read_to_string(day.join(kept)).unwrap(), "left behind");
}

/// Kills the daemon at a step of an install, restarts it and recovers. Returns the result of recovery.
fn crash(rig: &mut Rig, jobs: &[InstallJob], at: Step) -> Recovery {
    rig.hook(move |step, _| assert!(step != at, "killed"));
    let killed = std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(jobs)));
    assert!(killed.is_err(), "{at:?} is not reached");
    rig.start();
    rig.wt().recover().unwrap()
}

fn quiet_panics() {
    std::panic::set_hook(Box::new(|info| {
        if !info.to_string().contains("killed") {
            eprintln!("{info}");
        }
    }));
}

fn settle(rig: &mut Rig, recovery: Recovery) {
    rig.wt().finish(recovery.token).unwrap();
    rig.wt()
        .check_displaced(Instant::now() + Duration::from_secs(3))
        .unwrap();
    rig.sweep();
    assert_eq!(rig.tmp_names(), 0);
    rig.start();
    assert_eq!(rig.wt().journal.open_installs(), []);
}

const CRASHES: [Step; 5] = [
    Step::Staged,
    Step::Logged,
    Step::Checked,
    Step::Changed,
    Step::Synced,
];

#[test]
fn names_that_are_no_text_are_installed() {
    let rig = Rig::new();
    let path = RelPath::parse(b"caf\xe9\xff".to_vec()).unwrap();
    let entry = file_entry(b"");
    let job = InstallJob {
        path,
        expect: None,
        action: InstallAction::Put { entry, keep: false },
    };
    assert!(matches!(
        rig.wt().install(&[job]).results[0].outcome,
        InstallOutcome::Done(_)
    ));
    assert!(
        rig.path("")
            .join(std::ffi::OsStr::from_bytes(b"caf\xe9\xff"))
            .exists()
    );
}
