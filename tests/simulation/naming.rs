//! Disks that refuse, alter or confuse names (I46): such a name is stuck on that device, and the group's tree stays as it was.

use std::collections::BTreeMap;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_sim::disk::{Habits, Kind};
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

const NFC: &str = "caf\u{e9}";
const NFD: &str = "cafe\u{301}";
/// Restarts both devices, so that each scans its whole folder.
const RESCAN: &str = "0 stop; 0 start; 1 stop; 1 start; rest";

/// Device 0 has a Linux disk, and device 1 the disk under test.
struct Pair {
    world: World,
    disk: &'static str,
}

impl Pair {
    fn new(disk: &'static str) -> Self {
        let mut plan = Plan {
            lan: true,
            ..Plan::quiet(2)
        };
        plan.devices[1].disk = Habits::of(disk).unwrap();
        let world = World::with_plan(plan, Sink::Drop, Vec::new());
        let mut pair = Self { world, disk };
        pair.play("rest");
        pair
    }

    fn play(&mut self, script: &str) -> &mut Self {
        self.world.play(&format!("{script}; rest; {RESCAN}")).unwrap();
        self
    }

    /// Returns files with their text, and directories with `/`.
    fn tree(&self, device: usize) -> BTreeMap<Vec<u8>, String> {
        let tree = self.world.devices[device].disk.tree();
        let text = |kind: &Kind| match kind {
            Kind::File(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            _ => "/".to_owned(),
        };
        let entries = tree.iter();
        entries
            .map(|(path, inode)| (path.as_bytes().to_vec(), text(&inode.kind)))
            .collect()
    }

    #[track_caller]
    fn has(&mut self, device: usize, entries: &[(&str, &str)]) -> &mut Self {
        let lossy = |(path, text): (Vec<u8>, String)| (path.escape_ascii().to_string(), text);
        let expected = entries
            .iter()
            .map(|(path, text)| lossy(((*path).into(), (*text).into())));
        let found: BTreeMap<_, _> = self.tree(device).into_iter().map(lossy).collect();
        assert_eq!(found, expected.collect(), "device {device} with {}", self.disk);
        self
    }

    /// Checks that exactly these paths are stuck on device 1, for a reason that blames the file system.
    #[track_caller]
    fn stuck(&mut self, paths: &[&[u8]]) -> &mut Self {
        let stuck = self.world.devices[1].status().stuck;
        let mut found: Vec<&[u8]> = stuck.iter().map(|(path, _)| path.as_bytes()).collect();
        found.sort_unstable();
        assert_eq!(found, paths, "{}: {stuck:?}", self.disk);
        let is_explained = stuck.iter().all(|(_, why)| why.contains("this file system"));
        assert!(is_explained, "{}: {stuck:?}", self.disk);
        self
    }
}

/// Pairs of a disk and a name that it cannot store.
const UNSTORABLE: [(&str, &str); 6] = [
    ("hfs", NFC),
    ("exfat", "a:b"),
    ("exfat", "note."),
    ("smb", "what?"),
    ("smb", "note.."),
    ("smb", "..."),
];

#[test]
fn an_unstorable_file_is_stuck_until_it_is_renamed() {
    for (disk, name) in UNSTORABLE {
        let mut pair = Pair::new(disk);
        pair.play(&format!("0 write {name} 1 & 0 write other 2"))
            .has(0, &[(name, "1"), ("other", "2")])
            .has(1, &[("other", "2")])
            .stuck(&[name.as_bytes()]);
        pair.play(&format!("0 mv {name} fine"))
            .has(1, &[("fine", "1"), ("other", "2")])
            .stuck(&[]);
    }
}

#[test]
fn an_unstorable_directory_is_stuck_until_it_is_deleted() {
    for (disk, name) in UNSTORABLE {
        let (mut pair, file) = (Pair::new(disk), format!("{name}/x"));
        pair.play(&format!("0 write {file} 1"))
            .has(0, &[(name, "/"), (&file, "1")])
            .has(1, &[])
            .stuck(&[name.as_bytes(), file.as_bytes()]);
        pair.play(&format!("0 rm {name}"))
            .has(0, &[])
            .has(1, &[])
            .stuck(&[]);
    }
}

#[test]
fn a_rename_to_an_unstorable_name_is_not_answered() {
    let respellings = [
        ("hfs", NFD, NFC),
        ("exfat", "note", "note."),
        ("smb", "note", "note."),
    ];
    let renames = UNSTORABLE.map(|(disk, name)| (disk, "old", name));
    for (disk, from, to) in renames.into_iter().chain(respellings) {
        let mut pair = Pair::new(disk);
        pair.play(&format!("0 write {from} 1")).has(1, &[(from, "1")]);
        pair.play(&format!("0 mv {from} {to}")).has(0, &[(to, "1")]);
        let stuck = pair.world.devices[1].status().stuck;
        assert!(
            stuck.iter().any(|(path, _)| path.as_bytes() == to.as_bytes()),
            "{disk}: {stuck:?}"
        );
        assert!(
            pair.tree(1).keys().all(|path| path == from.as_bytes()),
            "{disk} {to}"
        );
        pair.play(&format!("0 mv {to} fine"))
            .has(0, &[("fine", "1")])
            .has(1, &[("fine", "1")])
            .stuck(&[]);
    }
}

#[test]
fn every_name_that_windows_forbids_is_stuck() {
    let mut names: Vec<Vec<u8>> = br#"\:*?"<>| ."#.iter().map(|byte| vec![b'a', *byte]).collect();
    names.push(b"latin\xe9".to_vec());
    names.sort();
    for disk in ["exfat", "smb"] {
        let mut pair = Pair::new(disk);
        for name in &names {
            let path = RelPath::parse(name.clone()).unwrap();
            pair.world.devices[0]
                .disk
                .create(&path, Kind::File(name.clone()), 0o644, 1);
            pair.world.devices[0].disk.sync(&path);
        }
        let before = pair.tree(0);
        let names: Vec<&[u8]> = names.iter().map(Vec::as_slice).collect();
        pair.play(RESCAN).has(1, &[]).stuck(&names);
        assert_eq!(pair.tree(0), before, "{disk}");
    }
}

/// A disk, a name that it stores, and another spelling of that name.
const ALIASES: [(&str, &str, &str); 6] = [
    ("apfs", NFC, NFD),
    ("apfs", NFD, NFC),
    ("hfs", NFD, NFC),
    ("exfat", "note", "note."),
    ("exfat", "note", "NOTE"),
    ("smb", "note", "Note."),
];

#[test]
fn an_alias_never_touches_the_other_file() {
    for (disk, name, alias) in ALIASES {
        let mut pair = Pair::new(disk);
        pair.play(&format!("0 write {name} 1; 0 write {alias} 2; 0 write {alias} 3"))
            .has(0, &[(name, "1"), (alias, "3")])
            .has(1, &[(name, "1")])
            .stuck(&[alias.as_bytes()]);
        pair.play(&format!("1 write {name} 44"))
            .has(0, &[(name, "44"), (alias, "3")]);
        pair.play(&format!("0 rm {alias}"))
            .has(0, &[(name, "44")])
            .has(1, &[(name, "44")])
            .stuck(&[]);
    }
}

#[test]
fn an_alias_of_a_directory_is_not_merged_into_it() {
    for (disk, name, alias) in ALIASES {
        let (mut pair, x, y) = (Pair::new(disk), format!("{name}/x"), format!("{alias}/y"));
        pair.play(&format!("0 write {x} 1; 0 write {y} 2"))
            .has(0, &[(name, "/"), (&x, "1"), (alias, "/"), (&y, "2")])
            .has(1, &[(name, "/"), (&x, "1")])
            .stuck(&[alias.as_bytes(), y.as_bytes()]);
    }
}

#[test]
fn a_preserving_disk_follows_a_change_of_normalization() {
    let mut pair = Pair::new("apfs");
    pair.play(&format!("0 write {NFC} 1; 0 mv {NFC} {NFD}"))
        .has(0, &[(NFD, "1")])
        .has(1, &[(NFD, "1")]);
    pair.play(&format!("1 mv {NFD} {NFC}"))
        .has(0, &[(NFC, "1")])
        .has(1, &[(NFC, "1")])
        .stuck(&[]);
}

#[test]
fn a_local_file_is_published_once_under_its_stored_name() {
    for (disk, typed, stored) in [("hfs", NFC, NFD), ("exfat", "note.", "note"), ("smb", NFC, NFC)] {
        let mut pair = Pair::new(disk);
        pair.play(&format!("1 write {typed} 1"))
            .has(0, &[(stored, "1")])
            .has(1, &[(stored, "1")])
            .stuck(&[]);
    }
}

#[test]
fn a_directory_whose_name_changes_only_in_case_is_renamed() {
    let files = "0 write photos/x 1 & 0 write photos/s/y 2";
    let tree = [
        ("Photos", "/"),
        ("Photos/s", "/"),
        ("Photos/s/y", "2"),
        ("Photos/x", "1"),
    ];
    for disk in ["exfat", "smb", "apfs"] {
        let mut pair = Pair::new(disk);
        // Without the restarts that `Pair::play` adds.
        pair.play(files).world.play("0 mv photos Photos; rest").unwrap();
        pair.has(1, &tree).stuck(&[]);
        pair.play("").has(0, &tree).has(1, &tree).stuck(&[]);
    }
}
