//! Send-only and receive-only folders (I41).

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::FolderMode::{self, ReceiveOnly, SendOnly, SendReceive};
use p2p_sync_core::engine::{
    Command, CommandId, FolderState, Input, OverrideOutcome, SEND_ONLY_DIFFERS, Status,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_sim::disk::{Disk, Kind};
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::rng::Rng;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

const START: &str = "a/x=1 a/y=2";

/// Three devices that have [`START`]. Device 0 owns the group; the others are editors.
struct Group(World);

/// Runs a case with several timings, with and without automatic locks.
fn each_timing(modes: [FolderMode; 3], case: impl Fn(&mut Group)) {
    (0..4).for_each(|seed| case(&mut Group::new(seed, modes)));
}

impl Group {
    fn new(seed: u64, modes: [FolderMode; 3]) -> Self {
        let plan = Plan {
            seed,
            lan: true,
            automatic_locks: seed % 2 == 1,
            ..Plan::quiet(3)
        };
        let mut group = Self(World::with_plan(plan, Sink::Drop, Vec::new()));
        group.play("rest; 0 write a/x 1 & 0 write a/y 2");
        for (device, mode) in modes.into_iter().enumerate() {
            group.0.set_mode(device, mode).unwrap();
        }
        group.play("").all_have(START);
        group
    }

    fn play(&mut self, script: &str) -> &mut Self {
        self.0.play(&format!("{script}; rest")).unwrap();
        self
    }

    fn set_mode(&mut self, device: usize, mode: FolderMode) -> &mut Self {
        self.0.set_mode(device, mode).unwrap();
        self.play("")
    }

    /// Runs an override; returns its outcomes as `path:Outcome`.
    fn override_from(&mut self, device: usize) -> String {
        let report = self.0.override_group(device).unwrap();
        self.play("");
        let outcomes = report.iter().map(|(path, outcome)| format!("{path}:{outcome:?}"));
        outcomes.collect::<Vec<_>>().join(" ")
    }

    fn status(&self, device: usize) -> Status {
        self.0.devices[device].status()
    }

    /// Lists files as `path=text` and empty directories as `path/`; `~` marks a conflict copy and `!` a read-only file.
    fn tree(&self, device: usize) -> String {
        let tree = self.0.devices[device].disk.tree();
        let visible = tree.iter().filter(|(path, _)| !path.is_own());
        let entries = visible.filter_map(|(path, inode)| {
            let name = path.to_string();
            let name = name
                .split_once(" (conflict")
                .map_or(name.clone(), |(stem, _)| format!("{stem}~"));
            let mark = if inode.mode & 0o200 == 0 { "!" } else { "" };
            match &inode.kind {
                Kind::File(bytes) => Some(format!("{name}={}{mark}", String::from_utf8_lossy(bytes))),
                _ => (!tree.keys().any(|other| other.is_below(path))).then(|| format!("{name}/")),
            }
        });
        entries.collect::<Vec<_>>().join(" ")
    }

    fn fingerprints(&self, device: usize) -> Vec<(RelPath, Fingerprint)> {
        let tree = self.0.devices[device].disk.tree();
        let visible = tree.iter().filter(|(path, _)| !path.is_own());
        visible
            .map(|(path, inode)| (path.clone(), inode.fingerprint()))
            .collect()
    }

    /// Returns whether a device has a content in its folder or among its old versions.
    fn keeps(&self, device: usize, text: &str) -> bool {
        let content = ContentHash::new(*blake3::hash(text.as_bytes()).as_bytes());
        self.0.devices[device].disk.keeps(&content)
    }

    /// Returns the number of a device's items that change a path.
    fn published(&self, device: usize) -> usize {
        let device = &self.0.devices[device];
        let events = device.store.durable().events.values();
        let events = events.map(|stored| stored.event.read_stored().unwrap());
        let own = events.filter(|event| event.header.author == device.id);
        own.map(|event| {
            event
                .body
                .items
                .iter()
                .filter(|item| item.path().is_some())
                .count()
        })
        .sum()
    }

    #[track_caller]
    fn has(&mut self, device: usize, tree: &str, state: FolderState) -> &mut Self {
        let status = self.status(device);
        let seed = self.0.plan.seed;
        assert_eq!(
            (self.tree(device).as_str(), status.state),
            (tree, state),
            "device {device}, seed {seed}: {:?}",
            status.stuck
        );
        self
    }

    #[track_caller]
    fn all_have(&mut self, tree: &str) -> &mut Self {
        for device in 0..3 {
            self.has(device, tree, FolderState::InSync);
        }
        self
    }
}

#[test]
fn a_receive_only_owner_publishes_nothing_and_keeps_what_it_reverts() {
    each_timing([ReceiveOnly, SendReceive, SendReceive], |group| {
        let events = group.status(1).events;
        group.play("0 write a/x mine; 0 rm a/y; 0 write new n; 0 lock a/x");
        group
            .has(0, "a/x=1 a/y=2 new=n", FolderState::InSync)
            .has(1, START, FolderState::InSync);
        assert_eq!(
            (group.status(1).events, group.status(0).role),
            (events, Some(Role::Owner))
        );
        assert!(group.keeps(0, "mine"));
        let engine = group.0.devices[0].engine.as_ref().unwrap();
        assert_eq!(
            engine.local_only().map(ToString::to_string).collect::<Vec<_>>(),
            ["new"]
        );
        group.set_mode(0, SendReceive).all_have("a/x=1 a/y=2 new=n");
    });
}

#[test]
fn a_receive_only_device_serves_content_and_grants_locks() {
    each_timing([ReceiveOnly, SendReceive, SendReceive], |group| {
        group
            .play("2 stop; 1 write a/x 3; rest; 1 stop; 2 start; rest; 2 lock a/y")
            .has(2, "a/x=3 a/y=2", FolderState::InSync);
        assert_eq!(group.tree(0), "a/x=3 a/y=2!");
    });
}

#[test]
fn a_receive_only_device_does_not_resolve_conflicts() {
    each_timing([ReceiveOnly, SendReceive, SendReceive], |group| {
        group.play("1 offline; 1 write a/x 3; 2 write a/x 4; 1 online");
        let (tree, published) = (group.tree(1), group.published(0));
        let disk = &group.0.devices[0].disk;
        let copy = disk
            .tree()
            .keys()
            .find(|path| path.to_string().contains("conflict "))
            .cloned();
        disk.remove_all(&copy.unwrap());
        let (id, command) = (CommandId(1 << 40), Command::Rescan { path: None });
        group.0.tell(0, Input::Command { id, command }).unwrap();
        group.play("").all_have(&tree);
        assert_eq!(group.published(0), published);
    });
}

#[test]
fn a_send_only_folder_is_unchanged_and_not_in_sync_until_it_overrides() {
    each_timing([SendOnly, SendReceive, SendReceive], |group| {
        group.play("1 write a/x theirs; 1 rm a/y; 1 write b/z added; 0 write c 3");
        group.has(0, "a/x=1 a/y=2 c=3", FolderState::Syncing);
        group.has(2, "a/x=theirs b/z=added c=3", FolderState::InSync);
        group
            .play("0 stop; 0 start")
            .has(0, "a/x=1 a/y=2 c=3", FolderState::Syncing);
        let status = group.status(0);
        assert_eq!(
            (status.files_needed, status.stuck_count, status.bytes_needed),
            (4, 4, 0)
        );
        assert!(status.stuck.iter().all(|(_, reason)| reason == SEND_ONLY_DIFFERS));
        assert!(
            group
                .status(1)
                .peers
                .iter()
                .any(|peer| peer.device == group.0.devices[0].id && !peer.in_sync)
        );

        assert_eq!(
            group.override_from(0),
            "a/x:Replaced a/y:Restored b:Deleted b/z:Deleted"
        );
        group.all_have("a/x=1 a/y=2 c=3");
        assert!(group.keeps(1, "theirs") && group.keeps(1, "added"));
        assert_eq!(group.override_from(0), "");
    });
}

#[test]
fn an_override_undoes_moves_conflicts_and_changes_of_kind() {
    for (script, tree) in [
        ("1 mv a b", START),
        ("1 mv a b; 0 write a/z 3", "a/x=1 a/y=2 a/z=3"),
        ("1 rm a; 1 write a file", START),
        ("1 rm a/x; 1 write a/x/below 3", START),
        ("1 write a/x 3; 0 write a/x 4", "a/x=4 a/y=2"),
        ("0 offline; 0 write a/x 4; 1 write a/x 3; 0 online", "a/x=4 a/y=2"),
        ("0 offline; 0 write a/x 4; 1 mv a/x z; 0 online", "a/x=4 a/y=2"),
        ("0 offline; 0 mv a b; 1 write a/x 3; 0 online", "b/x=1 b/y=2"),
        ("1 write a/x 3; 0 rm a/x", "a/y=2"),
    ] {
        each_timing([SendOnly, SendReceive, SendReceive], |group| {
            group
                .play(script)
                .has(0, tree, FolderState::Syncing)
                .override_from(0);
            group.all_have(tree);
        });
    }
}

#[test]
fn an_override_respects_locks_and_a_lock_changes_no_send_only_file() {
    each_timing([SendOnly, SendReceive, SendReceive], |group| {
        group.play("1 lock a/x").has(0, START, FolderState::InSync);
        group.play("1 write a/x 3");
        let report = group.0.override_group(0).unwrap();
        assert!(matches!(
            report.values().collect::<Vec<_>>()[..],
            [OverrideOutcome::Skipped(_)]
        ));
        group.play("1 unlock a/x; 0 lock a/x");
        assert_eq!(group.tree(1), "a/x=3! a/y=2");
        assert_eq!(group.override_from(0), "a/x:Replaced");
        group.play("0 unlock a/x").all_have(START);
    });
}

#[test]
fn an_override_does_not_wait_for_a_lease() {
    for script in ["1 write a/x 3", "1 write a/x 3; 1 stop"] {
        let mut group = Group::new(1, [SendOnly, SendReceive, SendReceive]);
        group.0.play(script).unwrap();
        let holder = group.0.devices[1].engine.as_ref();
        assert!(holder.is_none_or(|engine| engine.own_locks().count() == 1));
        assert_eq!(group.override_from(0), "a/x:Replaced");
        group
            .has(0, START, FolderState::InSync)
            .has(2, START, FolderState::InSync);
        group.set_mode(1, SendReceive).all_have(START);
    }
}

#[test]
fn a_file_that_a_lock_left_read_only_becomes_writable_in_a_send_only_folder() {
    each_timing([SendReceive; 3], |group| {
        group
            .play("1 lock a/x")
            .has(0, "a/x=1! a/y=2", FolderState::InSync);
        group.set_mode(0, SendOnly).play("1 unlock a/x").all_have(START);
    });
}

#[test]
fn two_send_only_devices_do_not_fight() {
    each_timing([SendOnly, SendOnly, SendReceive], |group| {
        group.play("0 write a/x 3; 1 write a/x 4").override_from(0);
        let events = group.status(2).events;
        group.play("rest").has(0, "a/x=3 a/y=2", FolderState::InSync);
        group
            .has(1, "a/x=4 a/y=2", FolderState::Syncing)
            .has(2, "a/x=3 a/y=2", FolderState::InSync);
        assert_eq!(group.status(2).events, events);
    });
}

#[test]
fn leaving_send_only_mode_applies_the_other_changes_and_keeps_both_sides() {
    each_timing([SendOnly, SendReceive, SendReceive], |group| {
        group.play("1 write a/x 3; 1 rm a/y; 1 write z 5; 0 write a/x 4");
        let tree = group.tree(1);
        // A write under a lease wins against a later one.
        assert!(
            ["a/x=4 a/x~=3 z=5", "a/x=3 a/x~=4 z=5"].contains(&tree.as_str()),
            "{tree}"
        );
        group.set_mode(0, SendReceive).all_have(&tree);
        assert!(group.0.override_group(0).is_err());
    });
}

/// Returns a random step for [`World::play`] that is possible on a device's disk.
fn random_step(rng: &mut Rng, disk: &Disk, device: usize, text: &str) -> String {
    const FILES: [&str; 6] = ["a/x", "a/y", "a/z", "b/x", "b/y", "c"];
    let (path, other, dir) = (FILES[rng.index(6)], FILES[rng.index(6)], ["a", "b"][rng.index(2)]);
    let exists = |name: &str| disk.lstat(&RelPath::parse(name).unwrap()).is_some();
    match rng.below(12) {
        0 => format!("{device} offline"),
        1 => format!("{device} online"),
        2 => format!("{device} stop; {device} start"),
        3 | 4 if exists(path) => format!("{device} rm {path}"),
        5 if exists(dir) => format!("{device} rm {dir}"),
        6 if exists(path) => format!("{device} mv {path} m-{}", other.replace('/', "-")),
        7 if exists(dir) => format!("{device} mv {dir} d{text}"),
        _ => format!("{device} write {path} {text}"),
    }
}

#[test]
fn random_work_keeps_each_mode_and_an_override_ends_all_differences() {
    for seed in 0..40 {
        let mut rng = Rng::new(seed);
        let mut group = Group::new(seed, [SendReceive, SendOnly, ReceiveOnly]);
        // An undo by the simulated users would take back the override.
        group.0.allow_mass_changes().unwrap();
        group.play("");
        let mut steps = Vec::new();
        for number in 0..24 {
            let (device, before) = (rng.index(3), group.fingerprints(1));
            let step = random_step(
                &mut rng,
                &group.0.devices[device].disk,
                device,
                &format!("t{number}"),
            );
            group.0.play(&step).unwrap();
            let is_local = device == 1;
            steps.push(step);
            assert!(is_local || before == group.fingerprints(1), "{steps:?}");
        }
        let source = group.tree(1);
        group.play("0 online; 1 online; 2 online");
        assert_eq!(group.tree(1), source, "{steps:?}");
        let is_in_sync = group.status(1).state == FolderState::InSync;
        assert!(!is_in_sync || group.tree(0) == source, "seed {seed}: {steps:?}");
        group.override_from(1);
        let after = (
            group.tree(0),
            group.tree(1),
            group.status(1).state,
            group.published(2),
        );
        assert_eq!(
            after,
            (source.clone(), source, FolderState::InSync, 0),
            "seed {seed}: {steps:?}"
        );
    }
}
