//! Selective sync, anchored ignore patterns and local-only files, each under several timings.

mod last_copies;
mod on_demand;
mod opt_in;
mod withholding;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Command, CommandId, FolderState, FoundBy, Input, LocalChange, Observed, StateView as _, SyncEngine,
};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::{GroupVersions, RuleSource};
use p2p_sync_sim::device;
use p2p_sync_sim::disk::Kind;
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

const NAS: usize = 0;
const LAPTOP: usize = 1;
const ALL: [&str; 3] = ["data/archive/a=a", "data/archive/deep/b=b", "data/report=r"];

fn path(name: &str) -> RelPath {
    RelPath::parse(name).unwrap()
}

struct Rig(World);

/// Runs a case on two devices that have [`ALL`].
fn each_timing(case: impl Fn(&mut Rig)) {
    (0..4).for_each(|seed| case(&mut Rig::new(seed, Role::Editor)));
}

impl Rig {
    fn new(seed: u64, role: Role) -> Self {
        let mut plan = Plan {
            seed,
            automatic_locks: seed % 2 == 1,
            ..Plan::quiet(2)
        };
        plan.devices[LAPTOP].role = role;
        Self::with_plan(plan)
    }

    fn with_plan(plan: Plan) -> Self {
        let mut rig = Self(World::with_plan(plan, Sink::Drop, Vec::new()));
        rig.rest();
        ALL.iter().for_each(|file| rig.write(NAS, file));
        rig.expect(&ALL, &ALL);
        rig
    }

    fn command(&mut self, device: usize, command: Command) {
        let id = CommandId(1 << 40);
        self.0.tell(device, Input::Command { id, command }).unwrap();
    }

    fn rest(&mut self) {
        for device in [NAS, LAPTOP] {
            self.command(device, Command::Rescan { path: None });
        }
        self.0.pass(120_000).unwrap();
    }

    fn restart(&mut self, device: usize) {
        self.0
            .restart_with(device, self.0.devices[device].rules.clone())
            .unwrap();
    }

    fn engine(&mut self, device: usize) -> &mut SyncEngine {
        self.0.devices[device].engine.as_mut().unwrap()
    }

    fn make_parents(&self, device: usize, name: &str) {
        let disk = &self.0.devices[device].disk;
        for dir in path(name).ancestors().collect::<Vec<_>>().iter().rev() {
            if disk.lstat(dir).is_none() {
                disk.create(dir, Kind::Dir, 0o755, 0);
            }
        }
    }

    /// Saves `name=text`.
    fn write(&self, device: usize, file: &str) {
        let (name, text) = file.split_once('=').unwrap();
        self.make_parents(device, name);
        let mtime = i64::try_from(self.0.time_ms()).unwrap();
        self.0.devices[device]
            .disk
            .create(&path(name), Kind::File(text.into()), 0o644, mtime);
    }

    fn rename(&self, device: usize, from: &str, to: &str) {
        self.make_parents(device, to);
        self.0.devices[device].disk.rename(&path(from), &path(to));
    }

    fn files(&self, device: usize) -> Vec<String> {
        let tree = self.0.devices[device].disk.tree();
        let files = tree.iter().filter_map(|(path, inode)| match &inode.kind {
            Kind::File(bytes) => Some(format!("{path}={}", String::from_utf8_lossy(bytes))),
            Kind::Dir | Kind::Link(_) => None,
        });
        files.collect()
    }

    #[track_caller]
    fn expect(&mut self, nas: &[&str], laptop: &[&str]) {
        self.rest();
        for (device, files) in [(NAS, nas), (LAPTOP, laptop)] {
            assert_eq!(
                self.files(device),
                files,
                "device {device}, seed {}",
                self.0.plan.seed
            );
            assert_eq!(self.engine(device).status().state, FolderState::InSync);
        }
    }

    fn start_excluding(&mut self, device: usize) {
        self.0.exclude(device, &path("data/archive")).unwrap();
    }

    fn exclude_archive(&mut self) {
        self.start_excluding(LAPTOP);
        self.expect(&ALL, &["data/report=r"]);
    }

    fn include_all(&mut self) {
        self.0.include(LAPTOP, &self.0.excluded(LAPTOP)).unwrap();
    }
}

#[test]
fn a_crash_during_eviction_deletes_nothing_elsewhere() {
    for step in 0..25 {
        let mut rig = Rig::new(step, Role::Editor);
        rig.start_excluding(LAPTOP);
        rig.0.pass(step * step * 2).unwrap();
        rig.restart(LAPTOP);
        rig.rest();
        rig.exclude_archive();
        rig.include_all();
        rig.restart(LAPTOP);
        rig.expect(&ALL, &ALL);
    }
}

#[test]
fn simultaneous_exclusions_keep_a_copy() {
    for delay in [0, 10, 20, 40, 80, 2_000] {
        let mut rig = Rig::new(delay, Role::Editor);
        rig.start_excluding(LAPTOP);
        rig.0.pass(delay).unwrap();
        rig.start_excluding(NAS);
        rig.rest();
        let keeper = [NAS, LAPTOP]
            .into_iter()
            .find(|device| rig.files(*device) == ALL)
            .unwrap();
        assert_eq!(rig.0.excluded(keeper), []);
        assert_eq!(rig.0.claims.obstacles[&keeper].len(), 2);
    }
}

#[test]
fn an_unpublished_change_prevents_the_exclusion() {
    each_timing(|rig| {
        rig.command(LAPTOP, Command::SetPaused { paused: true });
        rig.write(LAPTOP, "data/archive/new=n");
        rig.rest();
        rig.start_excluding(LAPTOP);
        rig.rest();
        assert!(rig.0.claims.obstacles[&LAPTOP].contains(&path("data/archive/new")));
        assert_eq!((rig.files(LAPTOP).len(), rig.0.excluded(LAPTOP)), (4, Vec::new()));
    });
}

#[test]
fn a_save_during_eviction_stays_and_is_published() {
    each_timing(|rig| {
        rig.start_excluding(LAPTOP);
        let saved = "data/archive/a=saved";
        rig.write(LAPTOP, saved);
        rig.0.pass(10_000).unwrap();
        rig.expect(&[saved, ALL[1], ALL[2]], &[saved, ALL[2]]);
    });
}

#[test]
fn a_file_moved_into_an_excluded_directory_stays_synced() {
    each_timing(|rig| {
        rig.exclude_archive();
        rig.rename(LAPTOP, "data/report", "data/archive/report");
        rig.expect(
            &[ALL[0], ALL[1], "data/archive/report=r"],
            &["data/archive/report=r"],
        );
        rig.write(NAS, "data/archive/report=2");
        rig.rest();
        rig.rename(NAS, "data/archive", "old");
        rig.expect(&["old/a=a", "old/deep/b=b", "old/report=2"], &["old/report=2"]);
    });
}

#[test]
fn a_repository_in_an_excluded_directory_stays_complete_until_it_is_evicted() {
    each_timing(|rig| {
        rig.exclude_archive();
        let [head, old, new, file] = [
            "data/archive/r/.git/HEAD=h",
            "data/archive/r/.git/objects/1=1",
            "data/archive/r/.git/objects/2=2",
            "data/archive/r/new=n",
        ];
        rig.write(LAPTOP, head);
        rig.write(LAPTOP, old);
        rig.rest();
        rig.write(NAS, new);
        rig.write(NAS, file);
        let all = [ALL[0], ALL[1], head, old, new, file, ALL[2]];
        rig.expect(&all, &all[2..]);
        rig.start_excluding(LAPTOP);
        rig.expect(&all, &[ALL[2]]);
    });
}

#[test]
fn a_new_file_does_not_replace_one_that_was_excluded() {
    for scans_first in [false, true] {
        each_timing(|rig| {
            rig.exclude_archive();
            rig.write(LAPTOP, "data/archive/a=other");
            if scans_first {
                rig.rest();
                assert!(rig.files(LAPTOP).iter().any(|file| file.ends_with("=other")));
            }
            rig.include_all();
            rig.rest();
            let files = rig.files(NAS);
            assert_eq!(files, rig.files(LAPTOP));
            assert_eq!(files[0], ALL[0]);
            assert!(
                files[1].contains("(conflict") && files[1].ends_with("=other"),
                "{files:?}"
            );
        });
    }
}

#[test]
fn an_exclusion_follows_a_chain_of_renames() {
    for mover in [NAS, LAPTOP] {
        each_timing(|rig| {
            rig.exclude_archive();
            rig.rename(mover, "data", "files");
            rig.rest();
            rig.restart(LAPTOP);
            rig.rename(mover, "files", "x");
            rig.expect(
                &["x/archive/a=a", "x/archive/deep/b=b", "x/report=r"],
                &["x/report=r"],
            );
            assert_eq!(rig.0.excluded(LAPTOP), [path("x/archive")]);
        });
    }
}

#[test]
fn an_exclusion_follows_a_rename_recorded_file_by_file() {
    each_timing(|rig| {
        rig.exclude_archive();
        // The deletion is in a later event than the moves.
        rig.command(LAPTOP, Command::SetPaused { paused: true });
        rig.rename(NAS, "data/archive/a", "old/a");
        rig.rename(NAS, "data/archive/deep/b", "old/deep/b");
        rig.0.devices[NAS].disk.remove_all(&path("data/archive"));
        rig.rest();
        rig.command(LAPTOP, Command::SetPaused { paused: false });
        rig.expect(&[ALL[2], "old/a=a", "old/deep/b=b"], &[ALL[2]]);
    });
}

#[test]
fn a_new_directory_under_the_old_name_is_not_excluded() {
    each_timing(|rig| {
        rig.exclude_archive();
        rig.rename(NAS, "data/archive", "old");
        let new = "data/archive/new=n";
        rig.write(NAS, new);
        rig.expect(&[new, ALL[2], "old/a=a", "old/deep/b=b"], &[new, ALL[2]]);
    });
}

#[test]
fn entries_moved_out_of_an_excluded_directory_arrive() {
    each_timing(|rig| {
        rig.exclude_archive();
        // Removing the empty directory here is not part of a rename, and deletes no file.
        rig.make_parents(LAPTOP, "data/archive/a");
        rig.rest();
        rig.0.devices[LAPTOP].disk.remove_all(&path("data/archive"));
        rig.expect(&ALL, &[ALL[2]]);
        rig.rename(NAS, "data/archive/a", "out/a");
        rig.rename(NAS, "data/archive/deep", "out/deep");
        let files = [ALL[2], "out/a=a", "out/deep/b=b"];
        rig.expect(&files, &files);
    });
}

#[test]
fn a_rename_does_not_publish_an_ignored_file() {
    for pattern in ["/data/archive/.env", "/data/*/.env", "**/archive/.env"] {
        for mover in [NAS, LAPTOP] {
            each_timing(|rig| {
                rig.0.ignore(LAPTOP, device::rules(&[pattern])).unwrap();
                rig.write(LAPTOP, "data/archive/.env=secret");
                rig.rest();
                rig.rename(mover, "data/archive", "shop");
                rig.rest();
                rig.rename(mover, "shop", "x");
                rig.restart(LAPTOP);
                rig.expect(
                    &[ALL[2], "x/a=a", "x/deep/b=b"],
                    &[ALL[2], "x/.env=secret", "x/a=a", "x/deep/b=b"],
                );
                assert!(!rig.0.devices[NAS].store.durable().has_history(&path("shop/.env")));
            });
        }
    }
}

#[test]
fn a_wildcard_pattern_follows_a_directory_that_has_only_ignored_files() {
    for pattern in ["/data/*/.env", "/data/**/.env", "**/app/.env", "/d*/app/.env"] {
        each_timing(|rig| {
            rig.0.ignore(LAPTOP, device::rules(&[pattern])).unwrap();
            rig.write(LAPTOP, "data/app/.env=secret");
            rig.rest();
            rig.rename(LAPTOP, "data/app", "shop");
            rig.expect(&ALL, &[&ALL[..], &["shop/.env=secret"]].concat());
        });
    }
}

#[test]
fn a_pattern_follows_a_directory_that_leaves_an_ignored_one() {
    for (first, moves) in [
        ("junk/site", &["junk/site shop"][..]),
        ("junk/site", &["junk/site junk/x", "junk/x shop"]),
        ("site", &["site junk/site", "junk/site shop"]),
    ] {
        each_timing(|rig| {
            let rules = device::rules(&["/junk/", &format!("/{first}/.env")]);
            rig.0.ignore(LAPTOP, rules).unwrap();
            rig.write(LAPTOP, &format!("{first}/.env=secret"));
            rig.write(LAPTOP, &format!("{first}/page=p"));
            for (from, to) in moves.iter().filter_map(|step| step.split_once(' ')) {
                rig.rest();
                rig.rename(LAPTOP, from, to);
                rig.restart(LAPTOP);
            }
            let laptop = [&ALL[..], &["shop/.env=secret", "shop/page=p"]].concat();
            rig.expect(&[&ALL[..], &["shop/page=p"]].concat(), &laptop);
        });
    }
}

#[test]
fn a_joiner_waits_for_the_group_rules_and_keeps_its_own_until_they_are_stored() {
    let mut plan = Plan::quiet(2);
    plan.devices[LAPTOP].join_ms = Some(30_000);
    let mut rig = Rig(World::with_plan(plan, Sink::Drop, Vec::new()));
    let (theirs, ours) = (".p2psyncignore=.env", ".p2psyncignore=*.own");
    rig.write(NAS, theirs);
    for file in [ours, "app/.env=secret", "app/main=m"] {
        rig.write(LAPTOP, file);
    }
    rig.0.pass(20_000).unwrap();
    rig.rest();
    rig.rest();
    assert_eq!(rig.files(NAS), [theirs]);
    assert_eq!(rig.engine(LAPTOP).status().state, FolderState::Scanning);

    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join(".p2p-sync")).unwrap();
    for (stored, installed) in [(".env", ours), ("*.own", theirs)] {
        GroupVersions::of(folder.path()).add(stored.as_bytes()).unwrap();
        let rules = RuleSource::new(false, Vec::new(), folder.path()).read().unwrap();
        rig.0.ignore(LAPTOP, rules.into()).unwrap();
        rig.0.pass(120_000).unwrap();
        assert_eq!(rig.files(LAPTOP)[0], installed);
        let ledger = rig.0.devices[NAS].store.durable();
        assert!(ledger.has_history(&path("app/main")) && !ledger.has_history(&path("app/.env")));
    }
}

#[test]
fn a_joiner_withholds_a_file_that_was_sighted_before_it_learned_of_deleted_rules() {
    let mut plan = Plan::quiet(2);
    plan.devices[LAPTOP].join_ms = Some(300_000);
    let mut rig = Rig(World::with_plan(plan, Sink::Drop, Vec::new()));
    rig.write(NAS, ".p2psyncignore=.env");
    rig.write(LAPTOP, ".env=secret");
    rig.0.pass(20_000).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let rules = RuleSource::new(false, Vec::new(), folder.path()).read().unwrap();
    rig.0.ignore(LAPTOP, rules.into()).unwrap();
    rig.write(NAS, "notes=n");
    rig.rest();
    rig.0.devices[NAS].disk.remove_all(&path(".p2psyncignore"));
    rig.rest();
    while !(rig.engine(LAPTOP).is_group_file_deleted() && rig.engine(LAPTOP).group_rule_versions().is_some())
    {
        assert!(rig.0.time_ms() < 400_000, "The laptop has not joined");
        rig.0.pass(1).unwrap();
    }

    // The report of a scan that began before the ledger arrived.
    let laptop = &rig.0.devices[LAPTOP];
    let file = laptop.disk.lstat(&path(".env")).unwrap();
    let report = LocalChange {
        path: path(".env"),
        seen_at: laptop.now(rig.0.time_ms()).boot,
        after: Some(Observed {
            entry: file.entry(),
            fingerprint: file.fingerprint(),
            manifest: None,
        }),
        found_by: FoundBy::Scan,
    };
    rig.0
        .tell(LAPTOP, Input::LocalChanges(vec![report], None))
        .unwrap();
    assert!(rig.engine(LAPTOP).is_withheld(&path(".env")));
    rig.rest();
    assert_eq!(rig.files(NAS), ["notes=n"]);
}

#[test]
fn a_viewers_file_is_listed_and_its_deleted_directory_is_not_lacking() {
    let mut rig = Rig::new(0, Role::Viewer);
    rig.write(LAPTOP, "data/archive/mine=m");
    rig.rest();
    rig.0.devices[NAS].disk.remove_all(&path("data"));
    rig.expect(&[], &["data/archive/mine=m"]);
    assert!(rig.engine(LAPTOP).local_only().eq([&path("data/archive/mine")]));
    assert_eq!(rig.engine(LAPTOP).lacking().paths, 0);
    let laptop = rig.engine(LAPTOP).device();
    assert!(
        rig.engine(NAS)
            .status()
            .peers
            .iter()
            .any(|peer| peer.device == laptop && peer.in_sync)
    );
    rig.0.devices[LAPTOP].disk.remove_all(&path("data/archive/mine"));
    rig.expect(&[], &[]);
    assert_eq!(rig.engine(LAPTOP).local_only().count(), 0);
}
