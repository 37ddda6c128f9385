//! Devices that upload, prune and purge at once, sleep for weeks, have wrong clocks, and are killed at any call to the storage.
//!
//! `SEEDS=FIRST..END` runs other seeds.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use p2p_sync_core::ids::ContentHash;

use super::pruning::START_MS;
use super::rig::{Files, Folder, Memory, PHRASE, Rig, read};
use crate::{DAY_MS, Depth, Error, Kind, Prune, lock};

/// The month ends after [`START_MS`], in days, up to July 2028. Each falls at night, between two days of edits.
const MONTH_ENDS: [u64; 19] = [
    21, 49, 80, 110, 141, 171, 202, 233, 263, 294, 324, 355, 386, 415, 446, 476, 507, 537, 568,
];

struct Dice(blake3::OutputReader);

impl Dice {
    fn new(seed: u64) -> Self {
        Self(blake3::Hasher::new().update(&seed.to_be_bytes()).finalize_xof())
    }

    fn bytes(&mut self, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        self.0.fill(&mut bytes);
        bytes
    }

    fn below(&mut self, limit: usize) -> usize {
        u32::from_be_bytes(self.bytes(4).try_into().unwrap()) as usize % limit
    }
}

thread_local! {
    /// The source of a job's keys and salts. They determine the names of objects, and so the order of calls.
    static SALTS: RefCell<Option<Dice>> = const { RefCell::new(None) };
}

pub(crate) fn seeded_random() -> Option<[u8; 32]> {
    SALTS.with_borrow_mut(|dice| dice.as_mut()?.bytes(32).try_into().ok())
}

/// The trees of a folder, each with its day.
#[derive(Default)]
struct Trees(Vec<(u64, Files)>);

impl Trees {
    /// Returns the indexes of those that the retention covers on a day.
    fn retained(&self, today: u64) -> impl Iterator<Item = usize> {
        (0..self.0.len()).filter(move |index| {
            let (from, to) = (
                self.0[*index].0,
                self.0.get(index + 1).map_or(today, |(day, _)| *day),
            );
            to + 30 >= today
                || MONTH_ENDS
                    .iter()
                    .any(|end| (from..to).contains(end) && end + 366 >= today)
        })
    }
}

/// What a device's job has achieved.
enum Done {
    /// The vault has the folder's first so many events, with all contents that the device had.
    Uploaded(usize),
    Purged(Vec<Vec<u8>>),
    Nothing,
}

/// A device. Its job runs in a thread that stops before each call to the storage.
struct Device {
    rig: Option<Rig>,
    job: Option<JoinHandle<(Rig, Done)>>,
    /// Lets the call go on, or with `false` kills the job.
    go: Sender<bool>,
    /// Reports that the job waits at a call, or with `false` has ended.
    stops: (Sender<bool>, Receiver<bool>),
    asleep_until: u64,
    /// The days that it has counted, and its clock's error.
    days: u64,
    skew_ms: i64,
}

struct World {
    dice: Dice,
    today: u64,
    folder: Folder,
    devices: Vec<Device>,
    /// Reads without stopping.
    outside: Rig,
    trees: Trees,
    /// The contents that each tree's author has stored, by the tree's index.
    acknowledged: BTreeSet<(usize, Vec<u8>)>,
    /// For each device, the trees and contents that it has saved and not yet uploaded.
    unsent: [Vec<(usize, Vec<u8>)>; 3],
    secrets: Vec<Vec<u8>>,
    /// The secrets that each device has confirmed.
    confirmed: [Vec<Vec<u8>>; 3],
}

impl World {
    fn new(seed: u64) -> Self {
        let (mut folder, storage) = (Folder::new(), Arc::<Memory>::default());
        folder.change_members(|access| {
            for set in [
                &mut access.members,
                &mut access.writers,
                &mut access.known,
                &mut access.admins,
            ] {
                set.insert(super::rig::device(3));
            }
        });
        (folder.imports, folder.wall_ms) = (true, START_MS);
        let device = |number| {
            let ((go, told), stops) = (mpsc::channel(), mpsc::channel());
            let (told, stop) = (Mutex::new(told), stops.0.clone());
            let gate = move || {
                stop.send(true).unwrap();
                lock(&told)
                    .recv()
                    .unwrap_or(false)
                    .then_some(())
                    .ok_or(Error::Cancelled)
            };
            let rig = Some(Rig::with(folder.clone(), Arc::new(storage.behind(gate)), number));
            Device {
                rig,
                job: None,
                go,
                stops,
                asleep_until: 0,
                days: 0,
                skew_ms: 0,
            }
        };
        Self {
            dice: Dice::new(seed),
            today: 0,
            devices: [1, 2, 3].map(device).into(),
            outside: Rig::with(folder.clone(), storage, 4),
            folder,
            trees: Trees(vec![(0, Files::new())]),
            acknowledged: BTreeSet::new(),
            unsent: Default::default(),
            secrets: Vec::new(),
            confirmed: Default::default(),
        }
    }

    /// Saves new or earlier contents on an idle device, which has no others.
    fn edit(&mut self, index: usize, rig: &mut Rig) {
        // Those that were replaced a month or two ago are about to be retired.
        let is_expiring = |pair: &&[(u64, Files)]| (30..70).contains(&(self.today - pair[1].0));
        let pairs = self.trees.0.windows(2).filter(is_expiring);
        let earlier = pairs.flat_map(|it| it[0].1.iter().filter(|(name, bytes)| it[1].1[*name] != **bytes));
        let earlier = Vec::from_iter(earlier.map(|(_, bytes)| bytes));
        let files = [self.dice.below(3), 3 + self.dice.below(5)].map(|name| {
            let bytes = earlier
                .get(self.dice.below(2 * earlier.len() + 1))
                .filter(|it| !self.secrets.contains(it));
            (
                name.to_string(),
                bytes.map_or_else(|| self.dice.bytes(200), |it| (*it).clone()),
            )
        });
        self.folder.wall_ms = START_MS + self.today * DAY_MS;
        self.folder
            .save(files.iter().map(|(name, bytes)| (&**name, bytes)));
        for (_, bytes) in files {
            rig.folder.gain(&bytes);
            self.unsent[index].push((self.trees.0.len(), bytes));
        }
        self.trees.0.push((self.today, self.folder.files()));
        rig.folder.follow(&self.folder);
    }

    fn start(&mut self, index: usize, mut rig: Rig) {
        let (choice, device) = (self.dice.below(100), &mut self.devices[index]);
        match self.dice.below(40) {
            0 => device.skew_ms = [-365, 0, 0, 365][self.dice.below(4)] * DAY_MS.cast_signed(),
            1 if choice < 5 => rig.reopen(true),
            _ => {}
        }
        for day in std::mem::replace(&mut device.days, self.today + 1)..=self.today {
            rig.now_ms = (START_MS + day * DAY_MS).saturating_add_signed(device.skew_ms);
            rig.writer.keep_time(rig.now_ms).unwrap();
        }
        match choice {
            0..45 => self.edit(index, &mut rig),
            45..48 => {
                let past = &self.trees.0[self.dice.below(self.trees.0.len())].1;
                self.secrets.extend(
                    past.get("0")
                        .filter(|it| !self.folder.files().values().any(|now| now == *it))
                        .cloned(),
                );
            }
            _ => {}
        }
        let (stop, secrets) = (self.devices[index].stops.0.clone(), self.secrets.clone());
        let must_purge = secrets.len() > self.confirmed[index].len() && choice >= 45;
        if must_purge {
            rig.folder.follow(&self.folder);
        }
        let salts = Dice::new(self.dice.below(usize::MAX) as u64);
        self.devices[index].job = Some(thread::spawn(move || {
            SALTS.set(Some(salts));
            let events = rig.folder.events().len();
            let done = match choice {
                _ if must_purge => rig
                    .purge(&Vec::from_iter(&secrets))
                    .map(|()| Done::Purged(secrets)),
                0..65 => rig.try_update(Depth::Listing).map(|_| Done::Uploaded(events)),
                65..85 => rig.prune(Prune::Now).map(|_| Done::Nothing),
                _ => rig.prune(Prune::Scheduled).map(|_| Done::Nothing),
            };
            assert!(
                matches!(done, Ok(_) | Err(Error::Cancelled | Error::Refused(_))),
                "{:?}",
                done.err()
            );
            if matches!(done, Err(Error::Cancelled)) {
                rig.reopen(false);
            }
            let _ = stop.send(false);
            (rig, done.unwrap_or(Done::Nothing))
        }));
        self.await_stop(index);
    }

    fn await_stop(&mut self, index: usize) {
        let device = &mut self.devices[index];
        // A job that has panicked reports nothing.
        let is_waiting = loop {
            match device.stops.1.recv_timeout(std::time::Duration::from_secs(1)) {
                Err(_) if !device.job.as_ref().unwrap().is_finished() => {}
                stop => break stop.or_else(|_| device.stops.1.try_recv()) == Ok(true),
            }
        };
        if is_waiting {
            return;
        }
        let (mut rig, done) = device.job.take().unwrap().join().unwrap();
        match done {
            Done::Uploaded(events) => {
                for (tree, bytes) in self.unsent[index].extract_if(.., |(tree, _)| *tree < events) {
                    // An old version may be left out if another device has uploaded its event.
                    if rig.folder.is_current(&bytes) || self.outside.has(&PHRASE, &bytes) {
                        self.acknowledged.insert((tree, bytes.clone()));
                    }
                    rig.folder.lose(&bytes);
                }
                self.unsent[index]
                    .iter()
                    .for_each(|(_, bytes)| rig.folder.gain(bytes));
            }
            Done::Purged(secrets) => self.confirmed[index] = secrets,
            Done::Nothing => {}
        }
        // As in the daemon, no time is observed during a job.
        (device.rig, device.days) = (Some(rig), self.today);
    }

    fn step(&mut self) {
        let index = self.dice.below(3);
        if self.devices[index].asleep_until > self.today {
            return;
        }
        if let Some(rig) = self.devices[index].rig.take_if(|_| self.dice.below(4) == 0) {
            return self.start(index, rig);
        }
        for _ in 0..=self.dice.below(12) {
            if self.devices[index].job.is_some() {
                self.devices[index].go.send(self.dice.below(150) != 0).unwrap();
                self.await_stop(index);
            }
        }
        if self.dice.below(30) == 0 {
            self.devices[index].asleep_until = self.today + self.dice.below(25) as u64;
        }
    }

    /// Checks what a reader with nothing but the phrase finds now. Returns the number of acknowledged contents that are gone.
    fn check(&self) -> usize {
        let Some((archive, _)) = self.outside.open(&PHRASE) else {
            return 0;
        };
        let has =
            |bytes: &[u8]| read(&archive.reader, (ContentHash::of(bytes), bytes.len() as u64)).is_some();
        for index in self.trees.retained(self.today) {
            for (name, bytes) in &self.trees.0[index].1 {
                // The tree in which this path got this content.
                let same = (0..=index)
                    .rev()
                    .take_while(|it| self.trees.0[*it].1.get(name) == Some(bytes));
                let is_promised = same
                    .last()
                    .is_some_and(|first| self.acknowledged.contains(&(first, bytes.clone())));
                assert!(
                    !is_promised || self.secrets.contains(bytes) || has(bytes),
                    "day {}: {name} of tree {index}",
                    self.today
                );
            }
        }
        let by_all = self.confirmed.iter().min_by_key(|it| it.len()).unwrap();
        assert!(
            !by_all.iter().any(|it| has(it)),
            "day {}: a purged content remains",
            self.today
        );
        self.acknowledged
            .iter()
            .filter(|(_, bytes)| !self.secrets.contains(bytes) && !has(bytes))
            .count()
    }
}

#[test]
fn every_retained_tree_can_be_exported_whatever_is_interleaved() {
    let range = std::env::var("SEEDS").unwrap_or_else(|_| "0..3".to_owned());
    let (first, end) = range.split_once("..").unwrap();
    let mut pruned = 0;
    for seed in first.parse().unwrap()..end.parse().unwrap() {
        println!("seed {seed}");
        let mut world = World::new(seed);
        let mut packs = Vec::new();
        while world.today < 450 {
            world.step();
            let is_busy = world
                .devices
                .iter()
                .any(|it| it.job.is_some() && it.asleep_until <= world.today);
            world.today += u64::from(world.dice.below(if is_busy { 20 } else { 1 }) == 0);
            let before = std::mem::replace(&mut packs, world.outside.storage.ids(Kind::Pack));
            if before.iter().any(|id| !packs.contains(id)) {
                world.check();
            }
        }
        let gone = world.check();
        println!(
            "{gone} contents pruned, {} purged, {} packs left",
            world.secrets.len(),
            packs.len()
        );
        pruned += gone;
        for device in world.devices {
            drop(device.go);
            device.job.map(JoinHandle::join).transpose().unwrap();
        }
    }
    assert!(pruned > 0);
}

/// Prints the size of the packs over that of the retained versions, in the second year of daily edits.
#[test]
fn a_year_of_daily_edits_leaves_packs_of_at_most_1_3_times_the_retained_data() {
    const SIZE: usize = 4000;
    for (count, edits) in [(500, 5), (500, 25)] {
        let (mut rig, mut dice, mut ratios) = (Rig::new(), Dice::new(0), Vec::new());
        (rig.now_ms, rig.folder.wall_ms) = (START_MS, START_MS);
        let (mut replaced, mut born) = (Vec::new(), vec![0; count]);
        for today in 0..500 {
            // Some files are edited much more often than others.
            let names = (0..edits)
                .map(|_| dice.below(count).pow(2) / count)
                .collect::<BTreeSet<_>>();
            let names = if today == 0 { (0..count).collect() } else { names };
            let files = Vec::from_iter(names.iter().map(|name| (name.to_string(), dice.bytes(SIZE))));
            rig.folder
                .save(files.iter().map(|(name, bytes)| (&**name, bytes)));
            replaced.extend(
                names
                    .iter()
                    .filter(|_| today > 0)
                    .map(|name| std::mem::replace(&mut born[*name], today)..today),
            );
            rig.update();
            if rig.prune(Prune::Scheduled).unwrap().deleted > 0 {
                let is_kept = |life: &&std::ops::Range<u64>| {
                    life.end + 30 >= today
                        || MONTH_ENDS
                            .iter()
                            .any(|end| life.contains(end) && end + 366 >= today)
                };
                let needed = (count + replaced.iter().filter(is_kept).count()) * SIZE;
                ratios.push(rig.storage.size(Kind::Pack) as f64 / needed as f64);
            }
            rig.pass(1);
        }
        println!("{edits} edits a day of {count} files: {ratios:.2?}");
        assert!(ratios.len() >= 12 && ratios.iter().all(|it| (1.0..=1.3).contains(it)));
    }
}
