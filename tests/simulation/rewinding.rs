//! A rewind gives the past tree on every device, and rewinding it gives the present one again.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::engine::rewind::{Facts, Plan as Steps, Reason, RewindRequest};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_sim::disk::Kind;
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::rng::Rng;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

const YEAR_MS: i64 = 365 * 86_400_000;

/// Files hold numbers.
fn bytes(content: &ContentHash) -> Vec<u8> {
    let mut texts = (0..1000).map(|number| number.to_string().into_bytes());
    texts.find(|text| ContentHash::of(text) == *content).unwrap()
}

#[derive(Default)]
struct Known {
    refused: BTreeSet<RelPath>,
    absent: BTreeMap<ContentHash, Reason>,
}

impl Facts for Known {
    fn obstacle(&mut self, path: &RelPath, _: bool) -> Option<Reason> {
        self.refused
            .contains(path)
            .then(|| Reason::Refused(String::new()))
    }

    fn absence(&mut self, content: ContentHash, _: u64) -> Option<Reason> {
        self.absent.get(&content).cloned()
    }
}

struct Group {
    world: World,
    known: Known,
    /// The steps so far, for failure messages.
    script: String,
}

type Tree = BTreeMap<RelPath, (Node, u32)>;

fn path(text: &str) -> RelPath {
    RelPath::parse(text).unwrap()
}

impl Group {
    fn new(seed: u64) -> Self {
        let plan = Plan {
            seed,
            lan: true,
            automatic_locks: seed % 2 == 1,
            ..Plan::quiet(3)
        };
        let sink = std::env::var_os("TRACE").map_or(Sink::Drop, |_| Sink::Print);
        let mut world = World::with_plan(plan, sink, Vec::new());
        world.play("rest").unwrap();
        world.allow_mass_changes().unwrap();
        world.play("rest").unwrap();
        Self {
            world,
            known: Known::default(),
            script: format!("seed {seed}"),
        }
    }

    /// Returns the time afterwards.
    fn play(&mut self, script: &str) -> u64 {
        self.script += &format!("; {script}");
        self.world.play(&format!("{script}; wait 70000")).unwrap();
        self.world.wall_ms(0)
    }

    fn rewind(&mut self, top: &str, time_ms: u64, adjust: impl FnOnce(&mut RewindRequest)) -> Steps {
        let mut request = RewindRequest::default();
        (request.path, request.since) = (RelPath::parse(top).ok(), self.world.timeline(0).before(time_ms));
        adjust(&mut request);
        self.script += &format!("; REWIND {top}");
        let result = self.world.rewind(0, request, &mut self.known, &bytes);
        result
            .map_err(|error| format!("{}: {error}", self.script))
            .unwrap()
    }

    fn rewind_device(&mut self, device: usize, time_ms: u64) -> Steps {
        let log = self.world.devices[device].id.short();
        self.rewind("", time_ms, |request| {
            request.events = Some([(log, 0..u64::MAX)].into());
        })
    }

    fn tree(&self, device: usize) -> Tree {
        let tree = self.world.devices[device].disk.tree();
        let entries = tree.iter().filter(|(path, _)| !path.is_own());
        entries
            .map(|(path, inode)| (path.clone(), (inode.entry().node, inode.mode)))
            .collect()
    }

    #[track_caller]
    fn all_have(&self, tree: &Tree) {
        for device in 0..3 {
            assert_eq!(&self.tree(device), tree, "device {device}, {}", self.script);
        }
    }

    /// Files are `path=text`, and empty directories `path/`.
    #[track_caller]
    fn shows(&self, expected: &str) {
        let tree = self.tree(0);
        self.all_have(&tree);
        let entries = tree.iter().filter_map(|(path, (node, _))| match node.content() {
            Some(content) => Some(format!("{path}={}", String::from_utf8(bytes(&content)).unwrap())),
            None => (!tree.keys().any(|it| it.is_below(path))).then(|| format!("{path}/")),
        });
        assert_eq!(entries.collect::<Vec<_>>().join(" "), expected, "{}", self.script);
    }

    fn random_step(&mut self, rng: &mut Rng, number: u64) {
        if let Some(step) = self.draw_step(rng.index(3), rng, number) {
            self.play(&step);
        }
    }

    /// One change by a device: few names, so that they are reused, swapped and change their type.
    fn draw_step(&self, device: usize, rng: &mut Rng, number: u64) -> Option<String> {
        let tree = self.tree(0);
        let existing: Vec<_> = tree.keys().filter(|it| !it.as_bytes().contains(&b' ')).collect();
        let dirs = existing
            .iter()
            .filter(|it| tree[**it].0.is_dir() && it.components().count() < 4);
        let dirs: Vec<_> = dirs.map(|dir| format!("{dir}/")).chain([String::new()]).collect();
        let new = format!(
            "{}{}",
            rng.pick(&dirs).unwrap(),
            rng.pick(&["a", "b", "c"]).unwrap()
        );
        let (is_free, is_dir) = (
            !tree.contains_key(&path(&new)),
            tree.get(&path(&new)).is_some_and(|it| it.0.is_dir()),
        );
        let step = match (rng.below(12), rng.pick(&existing)) {
            (0..=1, Some(old)) => format!("rm {old}"),
            (2..=5, Some(old))
                if !is_dir
                    && (is_free || !tree[*old].0.is_dir())
                    && !path(&new).is_below(old)
                    && path(&new) != **old =>
            {
                format!("mv {old} {new}")
            }
            (6..=7, _) if is_free => format!("mkdir {new}"),
            (8, Some(old)) => {
                let inode = self.world.devices[device].disk.lstat(old).unwrap();
                if matches!(inode.kind, Kind::Link(_)) {
                    return None;
                }
                format!("chmod {old} {:o}", inode.mode ^ 0o044)
            }
            (9, _) if is_free => format!("ln {new} {number}"),
            _ if is_free || tree[&path(&new)].0.content().is_some() => format!("write {new} {number}"),
            _ => return None,
        };
        Some(format!("{device} {step}"))
    }

    /// Returns the time and the tree in the middle of a random history.
    fn random_history(&mut self, rng: &mut Rng) -> (u64, Tree) {
        (0..16).for_each(|number| self.random_step(rng, number));
        let past = (self.play(""), self.tree(0));
        (16..16 + rng.between(1, 14)).for_each(|number| self.random_step(rng, number));
        past
    }
}

/// `REWIND_SEEDS=FIRST..END` searches others.
fn seeds() -> std::ops::Range<u64> {
    let wanted = std::env::var("REWIND_SEEDS").unwrap_or_else(|_| "0..60".to_owned());
    let (first, end) = wanted.split_once("..").unwrap();
    first.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn a_rewind_gives_the_past_tree_and_rewinding_it_the_present() {
    for seed in seeds() {
        let mut group = Group::new(seed);
        let (then, past) = group.random_history(&mut Rng::new(seed));
        let (now, present) = (group.play(""), group.tree(0));
        assert_eq!(group.rewind("", then, |_| {}).left, BTreeMap::new());
        group.all_have(&past);
        assert_eq!(group.rewind("", then, |_| {}).steps, [], "{}", group.script);
        group.rewind("", now, |_| {});
        group.all_have(&present);
    }
}

#[test]
fn a_rewound_directory_has_its_past_and_only_moved_files_change_outside() {
    for seed in seeds() {
        let mut group = Group::new(seed);
        let (then, past) = group.random_history(&mut Rng::new(seed));
        let (top, present) = (path("a"), group.tree(0));
        let plan = group.rewind("a", then, |_| {});
        let (after, is_inside) = (group.tree(0), |it: &RelPath| *it == top || it.is_below(&top));
        group.all_have(&after);
        let inside = |tree: &Tree| {
            tree.clone()
                .into_iter()
                .filter(|(it, _)| is_inside(it))
                .collect::<Tree>()
        };
        if plan.left.is_empty() {
            assert_eq!(inside(&after), inside(&past), "{}", group.script);
        }
        if !group.script.contains(" mv ") {
            assert!(plan.left.is_empty() && plan.steps.iter().all(|step| is_inside(step.path())));
        }
        // A file outside disappears only if it lies where something from inside was moved.
        let lost = present
            .iter()
            .filter(|(it, (node, _))| !is_inside(it) && !node.is_dir() && !after.contains_key(*it));
        for (lost, _) in lost {
            let was_moved_to = |it: RelPath| {
                group.script.contains(&format!(" {it};")) || group.script.contains(&format!(" {it}/"))
            };
            assert!(
                lost.ancestors().chain([lost.clone()]).any(was_moved_to),
                "{lost}, {}",
                group.script
            );
        }
    }
}

#[test]
fn naming_the_events_of_all_devices_gives_the_past_tree() {
    for seed in seeds() {
        let (mut group, mut rng) = (Group::new(seed), Rng::new(seed));
        let (then, past) = group.random_history(&mut rng);
        let logs = group
            .world
            .devices
            .iter()
            .map(|it| (it.id.short(), 0..u64::MAX))
            .collect();
        let plan = group.rewind("", then, |request| request.events = Some(logs));
        assert_eq!(plan.left, BTreeMap::new(), "{}", group.script);
        group.all_have(&past);
    }
}

#[test]
fn taking_back_one_devices_changes_loses_no_version_of_another() {
    for seed in seeds() {
        let (mut group, mut rng) = (Group::new(seed), Rng::new(seed));
        (0..12).for_each(|number| group.random_step(&mut rng, number));
        let then = group.play("");
        // A file's number tells its author. Some steps are concurrent, and so cause conflicts and carries.
        for round in 0..rng.between(2, 12) {
            let (first, count) = (rng.index(3), 1 + rng.index(2));
            let devices = (first..first + count).map(|device| device % 3);
            let draw = |device| group.draw_step(device, &mut rng, 100 * (device as u64 + 1) + round);
            let steps: Vec<String> = devices.filter_map(draw).collect();
            group.play(&steps.join(" & "));
        }
        let others = |group: &Group, device| -> BTreeSet<u64> {
            let contents = group
                .tree(device)
                .into_values()
                .filter_map(|(node, _)| node.content());
            let numbers = contents.map(|it| String::from_utf8(bytes(&it)).unwrap().parse().unwrap());
            numbers.filter(|number| number / 100 != 2).collect()
        };
        let before = others(&group, 0);
        group.rewind_device(1, then);
        for after in [0, 1, 2].map(|device| others(&group, device)) {
            assert!(
                before.is_subset(&after),
                "{before:?}, {after:?}: {}",
                group.script
            );
        }
    }
}

#[test]
fn the_work_of_others_survives_the_undo_of_renames() {
    for (script, expected) in [
        (
            "1 write d/new 2; 2 write d/new 3; 1 mv d e",
            "d/f=1 d/g=9 e/new=3 f=0",
        ),
        ("1 mv d e; 2 write e/f 2; 1 mv e g", "d/f=2 d/g=9 f=0"),
        ("1 mv f f1; 2 write f 2; 1 mv f f2", "d/f=1 d/g=9 f1=0 f2=2"),
        ("1 mv d e; 2 rm e/g", "d/f=1 f=0"),
        ("1 mv d e; 2 mv e/g final", "d/f=1 f=0 final=9"),
        ("1 write new 2; 2 mv new kept", "d/f=1 d/g=9 f=0 kept=2"),
        ("1 mv d e & 2 write d/f 2", "d/f=2 d/g=9 f=0"),
        (
            "1 write new 2; 2 write new 3; 1 mv new later; 1 write later 4",
            "d/f=1 d/g=9 f=0 later=4",
        ),
    ] {
        let mut group = Group::new(0);
        let then = group.play("0 write f 0 & 0 write d/f 1 & 0 write d/g 9");
        group.play(script);
        group.rewind_device(1, then);
        group.shows(expected);
    }
}

#[test]
fn a_discarded_version_does_not_return_and_a_file_can_be_left_out() {
    let mut group = Group::new(0);
    group.play("0 write d/f 1 & 1 write d/f 2; 0 write e/g 3");
    let then = group.play("0 rm d");
    group.play("0 write d/f 4; 0 mv e x; 0 write x/new 5");
    group.rewind("", then, |request| request.left_out = [path("e/new")].into());
    group.shows("e/g=3 e/new=5");
}

#[test]
fn moves_into_and_out_of_a_directory_are_taken_back() {
    let mut group = Group::new(0);
    let then = group.play("0 write a/out 1 & 0 write a/sub/x 2 & 0 write b/in 3 & 0 write b/other 4");
    group.play("1 mv a/out b/out; 1 mv a/sub b/sub; 1 write b/sub/x 5; 1 mv b/in a/in; 1 write b/other 6; 1 write b/born 7");
    group.play("1 mv b/born a/born; 1 write a/new 8");
    let now = group.play("");
    group.rewind("a", then, |_| {});
    group.shows("a/out=1 a/sub/x=2 b/born=7 b/in=3 b/other=6");
    group.rewind("a", now, |_| {});
    group.shows("a/born=7 a/in=3 a/new=8 b/other=6 b/out=1 b/sub/x=5");
    group.rewind("a", then, |request| request.keep_new = true);
    group.shows("a/new=8 a/out=1 a/sub/x=2 b/born=7 b/in=3 b/other=6");
}

#[test]
fn a_renamed_directory_keeps_its_name() {
    let mut group = Group::new(0);
    let then = group.play("0 write old/x 1 & 0 write old/gone 2");
    group.play("1 rm old/gone; 1 mv old new; 1 write new/x 3; 1 write new/later 4; 1 write old/unrelated 5");
    group.rewind("new", then, |request| request.former_path = Some(path("old")));
    group.shows("new/gone=2 new/x=1 old/unrelated=5");
}

#[test]
fn one_devices_changes_are_taken_back_around_those_of_others() {
    let mut group = Group::new(1);
    let then = group.play(
        "0 write d/edited 1 & 0 write d/deleted 2 & 0 write after 3 & 0 write before 4 & 0 write moved 5",
    );
    group.play("2 write before 6; rest; 1 write before 7 & 1 write after 8 & 1 write d/edited 9 & 1 rm d/deleted; 1 mv moved there");
    group.play("rest; 2 write after 10 & 2 write there 11 & 2 write new 12; 2 mv d e");
    let plan = group.rewind_device(1, then);
    group.shows("after=10 before=6 e/deleted=2 e/edited=1 new=12 there=11");
    let left: Vec<_> = plan.left.keys().map(ToString::to_string).collect();
    assert_eq!(left, ["after", "moved", "there"]);
    assert!(plan.left.values().all(|reason| *reason == Reason::ChangedSince));
    assert_eq!(group.rewind_device(1, then).steps, []);
}

#[test]
fn a_gone_version_gives_way_to_an_earlier_one_but_an_offline_one_does_not() {
    let mut group = Group::new(0);
    let then = group.play("0 write a 1 & 0 write b 2 & 0 write c 3 & 0 write d 4; 0 write a 5 & 0 write b 6");
    group.play("0 rm a & 0 rm b & 0 rm c; 0 mv d e");
    let absent = [("5", Reason::Gone), ("6", Reason::Offline), ("3", Reason::Gone)];
    group.known.absent = absent
        .map(|(text, reason)| (ContentHash::of(text.as_bytes()), reason))
        .into();
    group.known.refused.insert(path("d"));
    assert_eq!(
        group.rewind("", then, |_| {}).left[&path("a")],
        Reason::OnlyEarlier
    );
    group.shows("e=4");
    let plan = group.rewind("", then, |request| request.allows_earlier = true);
    group.shows("a=1 e=4");
    assert_eq!(plan.earlier, [path("a")].into());
    assert_eq!(
        (&plan.left[&path("b")], &plan.left[&path("c")]),
        (&Reason::Offline, &Reason::Gone)
    );
}

#[test]
fn a_clock_that_was_wrong_once_does_not_shift_other_events() {
    for skew_ms in [YEAR_MS, 3_600_000, -3_600_000, -YEAR_MS, -100 * YEAR_MS] {
        let mut group = Group::new(0);
        let first = group.play("0 write f 1; 1 write g 2");
        group.play("0 write f 3");
        group.world.devices[1].skew_ms += skew_ms;
        group.play("1 write g 4");
        group.world.devices[1].skew_ms -= skew_ms;
        let second = group.play("0 write f 5");
        group.play("0 write f 6; wait 7200000");
        group.rewind("", second, |_| {});
        group.shows("f=5 g=4");
        group.rewind("", first, |_| {});
        group.shows("f=1 g=2");
    }
}
