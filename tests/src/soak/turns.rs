//! Devices that take turns under locks, while their daemons are killed, stopped and suspended.
//!
//! Each holder checks that the file has every line written under the lock so far, appends one and unlocks.
//! Overlapping locks or a stale read would lose a line.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, TryLockError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};

use super::clocks;
use super::known::Known;
use crate::harness::{Device, Group, Random, settle_within, wait_until};

/// Files that are fought over.
const FILES: usize = 20;
/// Longer than the voters keep what is not renewed.
const LONG_HOLD: Duration = Duration::from_secs(66);
const SHORT_HOLD_MS: u64 = 900;
pub(super) const PATIENCE: Duration = Duration::from_secs(300);
/// What a user waits for a lock.
const WAIT: &str = "10s";

/// What is known of all turns.
struct Turns<'k> {
    known: &'k Known,
    /// Whether wall clocks leap.
    clocks: bool,
    left: AtomicU64,
    /// What was written to each file under its lock.
    lists: Vec<Mutex<String>>,
    had: AtomicU64,
    refused: AtomicU64,
    faults: AtomicU64,
    /// The devices that can be voters; none if there are too few for a majority.
    names: Vec<String>,
    chosen: AtomicU64,
}

/// Has all devices take `count` turns together, and checks everything. With `clocks` their wall clocks leap.
pub(super) fn take_turns(
    group: &mut Group,
    known: &Known,
    (seed, count, clocks): (u64, u64, bool),
    say: &mut dyn FnMut(&str),
) -> Result<()> {
    choose_voters(group)?;
    for number in 0..FILES {
        group[0].write(&name(number), "")?;
    }
    settle_within(&group.devices.iter().collect::<Vec<_>>(), PATIENCE)?;
    let turns = Turns {
        known,
        clocks,
        left: AtomicU64::new(count),
        lists: (0..FILES).map(|_| Mutex::default()).collect(),
        had: AtomicU64::default(),
        refused: AtomicU64::default(),
        faults: AtomicU64::default(),
        names: group.devices.iter().map(|device| device.name.clone()).collect(),
        chosen: AtomicU64::default(),
    };
    let work = |(number, device): (usize, &mut Device)| {
        let mut random = Random::new(seed.wrapping_mul(31).wrapping_add(number as u64));
        let done = turns.work(device, &mut random);
        done.inspect_err(|_| turns.left.store(0, Ordering::Relaxed))
    };
    let work = &work;
    thread::scope(|scope| {
        let each = group.devices.iter_mut().enumerate();
        let threads: Vec<_> = each.map(|one| scope.spawn(move || work(one))).collect();
        let ends = threads.into_iter().map(thread::ScopedJoinHandle::join);
        let ends = ends.map(|end| end.map_err(|_| anyhow!("A user's thread panicked"))?);
        ends.collect::<Result<Vec<()>>>()
    })?;
    turns.check(group)?;
    let [had, refused, faults, chosen] = [&turns.had, &turns.refused, &turns.faults, &turns.chosen]
        .map(|number| number.load(Ordering::Relaxed));
    say(&format!(
        "seed {seed}: {had} locks were held, {refused} refused, {faults} times something happened to a daemon, {chosen} times \
         other voters were chosen"
    ));
    Ok(())
}

/// With three devices or more a majority of three grants locks, so that one of them may be away. All know all others'
/// addresses.
fn choose_voters(group: &Group) -> Result<()> {
    for (number, device) in group.devices.iter().enumerate().skip(1) {
        for other in &group.devices[1..number] {
            device.connect(other)?;
        }
    }
    if group.devices.len() < 3 {
        return Ok(());
    }
    let names = group.devices.iter().take(3).map(|device| device.name.as_str());
    let command: Vec<&str> = ["voters", "set"].into_iter().chain(names).collect();
    group[0].ctl_ok(command).map(drop)
}

fn name(number: usize) -> String {
    format!("turn-{number:02}")
}

impl Turns<'_> {
    fn work(&self, device: &mut Device, random: &mut Random) -> Result<()> {
        let next = |left: u64| left.checked_sub(1);
        while self
            .left
            .try_update(Ordering::Relaxed, Ordering::Relaxed, next)
            .is_ok()
        {
            let number = random.below(FILES as u64) as usize;
            self.turn(device, number, random)
                .with_context(|| format!("{} at {}", device.name, name(number)))?;
            if device.name == self.names[0] && self.names.len() >= 3 && random.below(20) == 0 {
                self.choose_others(device, random)?;
            }
        }
        Ok(())
    }

    fn turn(&self, device: &mut Device, number: usize, random: &mut Random) -> Result<()> {
        let path = name(number);
        let asked = device.ctl(["lock", &path, "--wait", WAIT])?;
        if asked.code != Some(0) {
            self.known
                .note(&device.name, &format!("gets no lock on {path}: {}", asked.stderr));
            self.refused.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        }
        self.known.note(&device.name, &format!("has {path}"));
        let mut list = self.list(number)?;
        self.strike(device, random)?;
        let found = fs::read_to_string(device.path(&path))?;
        ensure!(found == *list, "it has {found:?} and was to have {:?}", *list);
        list.push_str(&format!(
            "{} {}\n",
            device.name,
            self.had.fetch_add(1, Ordering::Relaxed)
        ));
        save(device, &path, &list, random)?;
        self.strike(device, random)?;
        // Once it is released somebody else may write.
        drop(list);
        self.known.note(&device.name, &format!("releases {path}"));
        wait_until("the lock to be released", PATIENCE, || {
            let done = device.ctl(["unlock", &path])?;
            Ok(if done.code == Some(0) {
                Ok(())
            } else {
                Err(done.stderr)
            })
        })
    }

    /// The owner has other devices grant locks, if all that he wants and enough of those before can be reached.
    fn choose_others(&self, owner: &Device, random: &mut Random) -> Result<()> {
        let mut names = self.names.clone();
        let count = if random.below(4) == 0 { 1 } else { 3 };
        while names.len() > count {
            names.swap_remove(random.below(names.len() as u64) as usize);
        }
        let command = ["voters", "set"]
            .into_iter()
            .chain(names.iter().map(String::as_str));
        let done = owner.ctl(command)?;
        self.known.note(
            &owner.name,
            &format!("chooses {names:?}: {}{}", done.stdout, done.stderr),
        );
        self.chosen
            .fetch_add(u64::from(done.code == Some(0)), Ordering::Relaxed);
        Ok(())
    }

    fn list(&self, number: usize) -> Result<MutexGuard<'_, String>> {
        match self.lists[number].try_lock() {
            Ok(list) => Ok(list),
            Err(TryLockError::WouldBlock) => bail!("two devices have the lock"),
            Err(TryLockError::Poisoned(_)) => bail!("somebody else failed"),
        }
    }

    /// Something happens to a daemon, or nothing does.
    fn strike(&self, device: &mut Device, random: &mut Random) -> Result<()> {
        let what = random.below(1_000);
        match what {
            0..100 => {
                self.known.note(&device.name, "is killed");
                device.kill()?;
                device.start()?;
            }
            100..130 => device.restart()?,
            130..230 => {
                let long = what == 130;
                self.known
                    .note(&device.name, if long { "is held for long" } else { "is held" });
                device.hold()?;
                let short = Duration::from_millis(random.below(SHORT_HOLD_MS));
                self.known.pause(if long { LONG_HOLD } else { short });
                device.let_go()?;
            }
            230..280 if self.clocks => clocks::leap(device, self.known, random)?,
            _ => return Ok(()),
        }
        self.faults.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn check(&self, group: &Group) -> Result<()> {
        let tree = settle_within(&group.devices.iter().collect::<Vec<_>>(), PATIENCE)?;
        ensure!(
            tree.conflict_copies().is_empty(),
            "There are copies: {:?}",
            tree.conflict_copies()
        );
        for (number, list) in self.lists.iter().enumerate() {
            let list = list.lock().map_err(|_| anyhow!("somebody failed"))?;
            for device in &group.devices {
                let found = fs::read_to_string(device.path(&name(number)))?;
                ensure!(
                    found == *list,
                    "{}: {} is {found:?}, not {list:?}",
                    device.name,
                    name(number)
                );
            }
        }
        let locks = group[0].ctl_json(["locks", "--json"])?;
        ensure!(
            locks["locks"].as_array().is_some_and(Vec::is_empty),
            "Some are left: {locks}"
        );
        for device in &group.devices {
            tokens_rise(device)?;
        }
        Ok(())
    }
}

/// Writes a file in place, or puts another in its place, as editors do.
fn save(device: &Device, path: &str, text: &str, random: &mut Random) -> Result<()> {
    if random.below(2) == 0 {
        return device.write(path, text);
    }
    let draft = device.folder().with_file_name("draft");
    let mut file = File::create(&draft)?;
    file.write_all(text.as_bytes())?;
    fs::rename(draft, device.path(path)).context("Putting a file in place")
}

/// Each lock on a file has a greater token than the one before.
fn tokens_rise(device: &Device) -> Result<()> {
    let log = device.ctl_json(["log", "--oldest-first", "-n", "100000", "--json"])?;
    let mut last = BTreeMap::new();
    let events = log["events"].as_array().context("a list")?.iter();
    let items = events.flat_map(|event| event["items"].as_array().into_iter().flatten());
    for item in items.filter(|item| item["type"] == "lock_grant") {
        let path = item["resources"][0].to_string();
        let token = (item["epoch"].as_u64(), item["number"].as_u64());
        let before = last.insert(path.clone(), token);
        ensure!(before < Some(token), "{path}: {token:?} comes after {before:?}");
    }
    ensure!(!last.is_empty(), "{} shows no locks", device.name);
    Ok(())
}
