//! Bytes that changed with no sign of a write are never published as an edit, and never dropped (I34).

mod moved;

use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::scrub::DamageKind::{Corrupt, Uncertain, Unreadable};
use p2p_sync_core::engine::scrub::DamageState::{AwaitingRepair, KeptBoth, Published, Repaired};
use p2p_sync_core::engine::scrub::{DamageKind, DamageState, ScrubReport};
use p2p_sync_core::engine::{Command, CommandId, FolderCommand, FolderMode, FolderState, Input, LockCommand};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::disk::{Disk, Habits, Kind};
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

/// Time in which devices without faults have done all that they will do.
const REST_MS: u64 = 5 * 60_000;
const FILE: &str = "d/notes.txt";
const GOOD: &str = "one\ntwo\n";
const ROTTEN: &str = "One\ntwo\n";
const MTIME_NS: i64 = 1_000_000_000_000_000_001;

fn path(name: &str) -> RelPath {
    RelPath::parse(name).unwrap()
}

/// A group in which the first device has shared [`FILE`]. The last device has the failing disk.
struct Rig {
    world: World,
    sick: usize,
}

impl Rig {
    fn new(count: u64, adjust: impl FnOnce(&mut Plan)) -> Self {
        let mut plan = Plan::quiet(count);
        adjust(&mut plan);
        let sick = plan.devices.len() - 1;
        let world = World::with_plan(plan, Sink::Drop, Vec::new());
        let mut rig = Self { world, sick };
        rig.rest();
        let disk = &rig.world.devices[0].disk;
        disk.create(&path("d"), Kind::Dir, 0o755, 0);
        disk.create(&path(FILE), Kind::File(GOOD.into()), 0o644, MTIME_NS);
        rig.rest();
        rig.expect(&[(FILE, GOOD)]);
        rig
    }

    fn pair() -> Self {
        Self::new(2, |_| {})
    }

    /// Returns the failing disk, with its clock set.
    fn disk(&mut self) -> Disk {
        let now_ms = self.world.time_ms();
        let device = &self.world.devices[self.sick];
        device.disk.set_time(device.now(now_ms), now_ms);
        device.disk.clone()
    }

    fn command(&mut self, device: usize, command: Command) {
        let id = CommandId(1 << 40);
        self.world.tell(device, Input::Command { id, command }).unwrap();
    }

    fn rest(&mut self) {
        for device in 0..=self.sick {
            self.command(device, Command::Rescan { path: None });
        }
        self.world.pass(REST_MS).unwrap();
    }

    fn lock(&mut self, device: usize) {
        let acquire = LockCommand::Acquire {
            resource: Resource::file(path(FILE)).unwrap(),
            until_ms: None,
            note: String::new(),
            wait: Duration::ZERO,
        };
        self.command(device, Command::Lock(acquire));
    }

    fn restart(&mut self) {
        let rules = self.world.devices[self.sick].rules.clone();
        self.world.restart_with(self.sick, rules).unwrap();
    }

    fn start_scrub(&mut self, paths: &[&str]) -> Result<(), String> {
        let paths = paths.iter().map(|name| path(name)).collect();
        self.world.begin(self.sick, FolderCommand::Scrub(paths)).map(drop)
    }

    fn report(&mut self) -> Option<ScrubReport> {
        self.world.scrub_reports.get_mut(&self.sick)?.pop_front()
    }

    /// Scrubs the folder; returns the damage in the report.
    fn scrub(&mut self) -> Vec<(DamageKind, DamageState)> {
        self.start_scrub(&[]).unwrap();
        self.world.pass(REST_MS).unwrap();
        let damage = self.report().unwrap().damage;
        damage.iter().map(|damage| (damage.kind, damage.state)).collect()
    }

    fn damage(&mut self) -> Vec<(DamageKind, DamageState)> {
        let damage = self
            .world
            .query(self.sick, |engine, now, view| engine.damage(now, view));
        damage
            .unwrap()
            .iter()
            .map(|damage| (damage.kind, damage.state))
            .collect()
    }

    fn accept(&mut self) -> Result<(), String> {
        self.world
            .begin(self.sick, FolderCommand::AcceptDamage(path(FILE)))
            .map(drop)
    }

    fn events(&self) -> u64 {
        self.world.devices[self.sick].status().events
    }

    /// Returns a device's files with their texts; a conflict copy is named `copy`.
    fn files(&self, device: usize) -> Vec<(String, String)> {
        let tree = self.world.devices[device].disk.tree();
        let files = tree.iter().filter_map(|(path, inode)| {
            let Kind::File(bytes) = &inode.kind else {
                return None;
            };
            let name = Some(path.to_string()).filter(|name| !name.contains("(conflict"));
            Some((
                name.unwrap_or("copy".into()),
                String::from_utf8_lossy(bytes).into_owned(),
            ))
        });
        files.collect()
    }

    #[track_caller]
    fn expect_on(&self, device: usize, files: &[(&str, &str)]) {
        let files: Vec<_> = files
            .iter()
            .map(|&(name, text)| (name.to_owned(), text.to_owned()))
            .collect();
        assert_eq!(self.files(device), files, "device {device}");
    }

    #[track_caller]
    fn expect(&self, files: &[(&str, &str)]) {
        for device in &self.world.devices {
            self.expect_on(device.index, files);
            assert_eq!(
                device.status().state,
                FolderState::InSync,
                "{:?}",
                device.status()
            );
        }
    }

    fn keeps_rotten_bytes(&mut self) -> bool {
        self.disk().keeps(&ContentHash::of(ROTTEN.as_bytes()))
    }

    /// Lets the file rot while the intact copy is offline, and scrubs.
    fn rot_offline(&mut self) {
        self.world.set_reachable(0, 1, false).unwrap();
        self.disk().rot(&path(FILE));
        assert_eq!(self.scrub(), [(Corrupt, AwaitingRepair)]);
    }

    fn reconnect(&mut self) {
        self.world.set_reachable(0, 1, true).unwrap();
        self.rest();
    }
}

#[test]
fn rot_is_repaired_without_an_event_whatever_the_role() {
    for role in [Role::Editor, Role::Viewer] {
        let mut rig = Rig::new(2, |plan| {
            plan.devices[1].role = role;
            plan.automatic_locks = true;
        });
        let events = rig.events();
        assert_eq!(rig.scrub(), []);
        rig.disk().rot(&path(FILE));
        assert_eq!(rig.scrub(), [(Corrupt, Repaired)]);
        rig.expect(&[(FILE, GOOD)]);
        assert!(rig.keeps_rotten_bytes());
        assert_eq!((rig.events(), rig.damage()), (events, vec![(Corrupt, Repaired)]));
        assert_eq!((rig.scrub(), rig.damage()), (vec![], vec![]));
    }
}

#[test]
fn a_scrub_covers_each_named_file_once() {
    let mut rig = Rig::pair();
    for number in 0..20 {
        let name = path(&format!("d-{number}"));
        rig.disk()
            .create(&name, Kind::File(vec![b'a'; number + 1]), 0o644, MTIME_NS);
    }
    rig.rest();
    rig.disk().rot(&path("d-7"));
    rig.start_scrub(&["d", FILE, "d-1", "d-1"]).unwrap();
    rig.rest();
    let report = rig.report().unwrap();
    assert_eq!((report.files, report.bytes, report.damage), (2, 10, vec![]));
    assert!(
        rig.start_scrub(&["d", "nowhere"])
            .unwrap_err()
            .contains("nowhere")
    );
}

#[test]
fn a_crash_at_any_moment_of_a_repair_spreads_and_loses_nothing() {
    for delay_ms in (0..1_000).step_by(40) {
        let mut rig = Rig::pair();
        let events = rig.events();
        rig.disk().rot(&path(FILE));
        rig.start_scrub(&[]).unwrap();
        rig.world.pass(delay_ms).unwrap();
        rig.restart();
        rig.rest();
        rig.scrub();
        rig.expect(&[(FILE, GOOD)]);
        assert!(rig.keeps_rotten_bytes() && rig.events() == events, "{delay_ms}");
    }
}

#[test]
fn a_repair_waits_for_a_peer_through_restarts_mode_changes_and_renames() {
    let mut rig = Rig::pair();
    rig.rot_offline();
    rig.restart();
    rig.rest();
    rig.disk().set_meta(&path(FILE), 0o600, MTIME_NS + 1);
    rig.rest();
    rig.restart();
    rig.disk().rename(&path(FILE), &path("moved"));
    rig.rest();
    rig.expect_on(1, &[("moved", ROTTEN)]);
    assert_eq!(rig.damage(), [(Corrupt, AwaitingRepair)]);
    assert_ne!(rig.world.devices[1].status().state, FolderState::InSync);
    rig.reconnect();
    rig.expect(&[("moved", GOOD)]);
    assert_eq!(
        rig.world.devices[0].disk.lstat(&path("moved")).unwrap().mode,
        0o600
    );
    assert!(rig.keeps_rotten_bytes());
    assert_eq!(rig.damage(), [(Corrupt, Repaired)]);
}

#[test]
fn a_user_can_overwrite_delete_or_accept_a_damaged_file() {
    for outcome in [Some("new"), None, Some(ROTTEN)] {
        let mut rig = Rig::pair();
        rig.rot_offline();
        match outcome {
            Some(ROTTEN) => rig.accept().unwrap(),
            Some(text) => rig.disk().write(&path(FILE), text.into(), MTIME_NS + 1),
            None => rig.disk().remove_all(&path(FILE)),
        }
        rig.rest();
        rig.reconnect();
        rig.expect(outcome.map(|text| (FILE, text)).as_slice());
        assert_eq!(rig.damage(), []);
        assert!(rig.accept().is_err());
    }
}

#[test]
fn rot_found_after_a_mode_change_or_rename_becomes_a_conflict_copy() {
    type Act = fn(&Disk);
    let cases: [(Act, &str); 4] = [
        (|disk| disk.set_meta(&path(FILE), 0o600, MTIME_NS), FILE),
        (|disk| disk.set_meta(&path(FILE), 0o644, MTIME_NS), FILE),
        (|disk| disk.rename(&path(FILE), &path("moved")), "moved"),
        (|disk| disk.rename(&path("d"), &path("e")), "e/notes.txt"),
    ];
    for (act, name) in cases {
        let mut rig = Rig::new(2, |plan| plan.automatic_locks = true);
        rig.disk().rot(&path(FILE));
        act(&rig.disk());
        let mode = rig.disk().lstat(&path(name)).unwrap().mode;
        rig.rest();
        if name.starts_with("e/") {
            // Renaming a directory changes no time of its files. So they are not read, and a scrub rules out a write.
            rig.expect_on(0, &[(name, GOOD)]);
            rig.scrub();
            rig.expect(&[(name, GOOD)]);
            assert_eq!(rig.damage(), [(Corrupt, Repaired)]);
            continue;
        }
        for device in 0..2 {
            let mut files = rig.files(device);
            files.sort();
            assert_eq!(
                files,
                [("copy".into(), ROTTEN.into()), (name.into(), GOOD.into())]
            );
        }
        assert_eq!(rig.world.devices[0].disk.lstat(&path(name)).unwrap().mode, mode);
        assert_eq!(rig.damage(), [(Uncertain, KeptBoth)]);
        let tree = rig.disk().tree();
        let copy = tree.keys().find(|path| path.to_string().contains("(conflict"));
        rig.disk().remove_all(copy.unwrap());
        rig.rest();
        assert_eq!(rig.damage(), []);
    }
}

#[test]
fn an_edit_that_keeps_the_date_while_the_daemon_is_off_stays_the_file() {
    let mut rig = Rig::pair();
    rig.disk().write(&path(FILE), "two\none\n".into(), MTIME_NS);
    rig.restart();
    rig.rest();
    rig.expect(&[(FILE, "two\none\n")]);
    assert!(rig.world.devices[0].disk.keeps(&ContentHash::of(GOOD.as_bytes())));
    rig.restart();
    rig.rest();
    assert_eq!(rig.scrub(), [(Uncertain, Published)]);
    assert_eq!(rig.damage(), []);
}

#[test]
fn rot_while_the_daemon_is_off_does_not_become_the_file() {
    type Act = fn(&Disk);
    let cases: [(Act, &str); 3] = [
        (|_| {}, FILE),
        (|disk| disk.set_meta(&path(FILE), 0o600, MTIME_NS), FILE),
        (|disk| disk.rename(&path(FILE), &path("moved")), "moved"),
    ];
    for (act, name) in cases {
        let mut rig = Rig::pair();
        rig.disk().rot(&path(FILE));
        act(&rig.disk());
        rig.restart();
        rig.rest();
        assert!(matches!(rig.scrub()[..], [(_, Repaired | KeptBoth)]), "{name}");
        for device in 0..2 {
            assert!(rig.files(device).contains(&(name.into(), GOOD.into())), "{name}");
        }
    }
}

#[test]
fn where_timestamps_can_hide_a_write_both_versions_are_kept() {
    for habits in ["seconds", "fat", "sshfs"] {
        let mut rig = Rig::new(2, |plan| plan.devices[1].disk = Habits::of(habits).unwrap());
        rig.disk().rot(&path(FILE));
        assert_eq!(rig.scrub(), [(Uncertain, KeptBoth)], "{habits}");
        rig.expect(&[("copy", ROTTEN), (FILE, GOOD)]);
    }
}

#[test]
fn a_rescan_of_a_file_on_fat_does_not_spread_rot() {
    let mut rig = Rig::new(2, |plan| plan.devices[1].disk = Habits::of("fat").unwrap());
    rig.disk().rot(&path(FILE));
    let path = Some(path(FILE));
    rig.command(1, Command::Rescan { path });
    rig.rest();
    rig.expect(&[("copy", ROTTEN), (FILE, GOOD)]);
}

#[test]
fn suspect_bytes_of_a_viewer_or_a_locked_file_stay_on_their_device() {
    for (role, holder) in [
        (Role::Viewer, None),
        (Role::Editor, Some(0)),
        (Role::Editor, Some(1)),
    ] {
        let mut rig = Rig::new(2, |plan| plan.devices[1].role = role);
        if let Some(holder) = holder {
            rig.lock(holder);
            rig.rest();
        }
        let (disk, events) = (rig.disk(), rig.events());
        disk.rot(&path(FILE));
        disk.set_meta(&path(FILE), disk.lstat(&path(FILE)).unwrap().mode, MTIME_NS);
        rig.rest();
        rig.expect(&[(FILE, GOOD)]);
        assert!(rig.keeps_rotten_bytes());
        assert_eq!(
            (rig.events(), rig.damage()),
            (events, vec![(Uncertain, Repaired)])
        );
    }
}

#[test]
fn a_lock_taken_at_any_moment_does_not_let_suspect_bytes_win() {
    for delay_ms in (0..1_200).step_by(20) {
        let mut rig = Rig::pair();
        rig.disk().rot(&path(FILE));
        rig.disk().set_meta(&path(FILE), 0o600, MTIME_NS);
        rig.command(1, Command::Rescan { path: None });
        rig.world.pass(delay_ms).unwrap();
        rig.lock(1);
        rig.rest();
        for device in 0..2 {
            assert!(
                rig.files(device).contains(&(FILE.into(), GOOD.into())),
                "{delay_ms}"
            );
        }
        assert!(rig.keeps_rotten_bytes(), "{delay_ms}");
    }
}

#[test]
fn one_way_folders_are_repaired_too() {
    for mode in [FolderMode::SendOnly, FolderMode::ReceiveOnly] {
        let mut rig = Rig::pair();
        rig.world.set_mode(1, mode).unwrap();
        rig.rest();
        rig.disk().rot(&path(FILE));
        assert_eq!(rig.scrub(), [(Corrupt, Repaired)], "{mode:?}");
        rig.expect(&[(FILE, GOOD)]);
    }
}

#[test]
fn an_override_does_not_publish_damage() {
    let mut rig = Rig::pair();
    rig.world.set_mode(1, FolderMode::SendOnly).unwrap();
    rig.world.devices[0]
        .disk
        .write(&path(FILE), "new".into(), MTIME_NS + 1);
    rig.rest();
    rig.disk().rot(&path(FILE));
    assert_eq!(rig.scrub(), [(Corrupt, AwaitingRepair)]);
    let overridden = rig.world.override_group(1);
    assert_eq!(overridden.unwrap().len(), 1);
    rig.rest();
    rig.expect_on(0, &[(FILE, "new")]);
}

#[test]
fn a_lone_device_leaves_the_file_in_place_until_its_user_decides() {
    let mut rig = Rig::new(1, |_| {});
    let events = rig.events();
    rig.disk().write(&path(FILE), ROTTEN.into(), MTIME_NS);
    rig.rest();
    rig.expect_on(0, &[(FILE, ROTTEN)]);
    assert_eq!(
        (rig.events(), rig.scrub()),
        (events, vec![(Uncertain, AwaitingRepair)])
    );
    rig.accept().unwrap();
    rig.rest();
    rig.expect(&[(FILE, ROTTEN)]);
    assert_eq!((rig.events(), rig.scrub()), (events + 1, vec![]));
}

#[test]
fn an_unreadable_file_is_replaced_unless_it_recovers_first() {
    let mut rig = Rig::pair();
    let events = rig.events();
    rig.disk().set_unreadable(&path(FILE), true);
    assert_eq!(rig.scrub(), [(Unreadable, Repaired)]);
    rig.world.set_reachable(0, 1, false).unwrap();
    rig.disk().set_unreadable(&path(FILE), true);
    assert_eq!(rig.scrub(), [(Unreadable, AwaitingRepair)]);
    assert!(rig.accept().is_err());
    rig.disk().set_unreadable(&path(FILE), false);
    rig.scrub();
    rig.expect(&[(FILE, GOOD)]);
    assert_eq!(rig.events(), events);
}

#[test]
fn the_schedule_survives_restarts() {
    let mut rig = Rig::pair();
    rig.world.devices[rig.sick].settings.scrub_interval = Some(Duration::from_millis(5 * REST_MS / 2));
    rig.disk().rot(&path(FILE));
    for scrubs in [0, 0, 1, 0] {
        rig.restart();
        rig.rest();
        assert_eq!(std::iter::from_fn(|| rig.report()).count(), scrubs);
    }
    rig.expect(&[(FILE, GOOD)]);
    assert_eq!(rig.damage(), [(Corrupt, Repaired)]);
}
