//! The soak test: users work while their daemons are killed, and no write may be lost.
//!
//! Each device has a user thread that creates, saves, moves and deletes files with ordinary file operations,
//! and records every content that it removes. Meanwhile the daemons are killed, stopped and suspended. After
//! all have restarted and converged, every content ever written must be in the folder, a conflict copy or
//! some device's old versions, unless a user knowingly removed it. The test observes only folders, processes
//! and `syncctl` output.
//!
//! A seed determines user actions and faults but not the daemons' timing, so it reproduces a run only roughly.

mod checks;
mod clocks;
mod editor;
mod faults;
mod known;
mod races;
mod turns;
mod user;

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow};

pub use checks::Counted;
pub use faults::Faults;
use known::Known;
use user::User;

use crate::harness::{Binaries, DeviceOptions, Group, Random};

/// What lies beside each folder and must stay as it is.
const CANARY: &[u8] = b"not in the folder";

/// What to run.
#[derive(Debug, Clone, clap::Parser)]
#[command(
    name = "soak",
    about = "Kill daemons while users work, and look for lost bytes"
)]
pub struct Options {
    /// What users and faults do follows from this
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
    /// Runs, each with the next seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seeds: u64,
    /// Devices
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u64).range(2..=5))]
    pub devices: u64,
    /// Times that the users pause, the group settles, and all is checked
    #[arg(long, value_name = "R", default_value_t = 3)]
    pub rounds: u64,
    /// Kills in each round
    #[arg(long, value_name = "K", default_value_t = 10)]
    pub kills: u64,
    /// Seconds for which nobody may make an event at the end of a round
    #[arg(long, value_name = "SECONDS", default_value_t = 5)]
    pub quiet: u64,
    /// Instead of rounds: let two users save the same file again and again for so many seconds
    #[arg(long, value_name = "SECONDS")]
    pub editor_race: Option<u64>,
    /// Instead of rounds: take so many turns with locks
    #[arg(long, value_name = "N")]
    pub turns: Option<u64>,
    /// Instead of rounds: have two devices ask for one lock at a time so often
    #[arg(long, value_name = "N")]
    pub races: Option<u64>,
    /// Lock files while they are changed
    #[arg(long)]
    pub automatic_locks: bool,
    /// Let the daemons' wall clocks leap; LIB is libfaketimeMT.so.1
    #[arg(long, value_name = "LIB")]
    pub clocks: Option<PathBuf>,
    /// Directory of the programs to run; by default those of the same build as this one
    #[arg(long, value_name = "DIR")]
    pub bin_dir: Option<PathBuf>,
    /// Directory for the folders; the temporary directory by default
    #[arg(long, value_name = "DIR")]
    pub work_dir: Option<PathBuf>,
}

/// Runs all seeds and prints a line for each round.
///
/// # Errors
/// Fails at the first check that does not hold; the folders, logs and notes stay, and the error says where.
pub fn run(options: &Options, say: &mut dyn FnMut(&str)) -> Result<()> {
    for seed in options.seed..options.seed + options.seeds {
        run_seed(options, seed, say).with_context(|| format!("Seed {seed}"))?;
    }
    Ok(())
}

fn run_seed(options: &Options, seed: u64, say: &mut dyn FnMut(&str)) -> Result<()> {
    let mut group = Group::with_options(options.devices as usize, &device_options(options)?)?;
    // During its first sync a device holds deletions, which these users would never confirm.
    group.settle()?;
    let known = Known::new();
    let mut faults = Faults::default();
    let result = rounds(options, seed, &mut group, &known, &mut faults, say);
    result.map_err(|error| keep(error, &mut group, &known))
}

fn device_options(options: &Options) -> Result<DeviceOptions> {
    let binaries = match &options.bin_dir {
        Some(dir) => Some(Binaries::in_dir(dir)?),
        None => None,
    };
    Ok(DeviceOptions {
        binaries,
        below: options.work_dir.clone(),
        wrapper: variables(options),
        log: Some("info,p2p_sync_daemon=debug,p2p_sync_core=debug".to_owned()),
        ..DeviceOptions::default()
    })
}

/// Returns the command that gives a daemon the variables of its environment.
fn variables(options: &Options) -> Vec<String> {
    let automatic = format!("P2P_SYNC_LOCK__AUTOMATIC={}", options.automatic_locks);
    let clocks = options
        .clocks
        .iter()
        .flat_map(|library| clocks::variables(library));
    ["env".to_owned(), automatic].into_iter().chain(clocks).collect()
}

fn rounds(
    options: &Options,
    seed: u64,
    group: &mut Group,
    known: &Known,
    faults: &mut Faults,
    say: &mut dyn FnMut(&str),
) -> Result<()> {
    let quiet = Duration::from_secs(options.quiet);
    let mut random = Random::new(seed);
    if let Some(count) = options.turns {
        return turns::take_turns(group, known, (seed, count, options.clocks.is_some()), say);
    }
    if let Some(count) = options.races {
        return races::race(group, count, say);
    }
    let mut users = Vec::new();
    for (number, device) in group.devices.iter().enumerate() {
        users.push(User::new(number, &device.name, &device.folder(), known, seed)?);
        let canary = device.folder().with_file_name("beside").join("canary/canary");
        fs::write(&canary, CANARY).context("Writing a canary")?;
    }
    if let Some(seconds) = options.editor_race {
        let time = (seed, Duration::from_secs(seconds));
        editor::race(group, known, options, time, say)?;
        return checks::check_restart(group, quiet);
    }
    for round in 1..=options.rounds {
        if options.clocks.is_some() {
            for device in &group.devices {
                clocks::leap(device, known, &mut random)?;
            }
        }
        one_round(group, &mut users, known, &mut random, options.kills, faults)?;
        let counted = checks::check(group, known, quiet)?;
        let (operations, written) = known.counts();
        say(&format!(
            "seed {seed}, round {round}: {operations} operations, {written} contents, {faults:?}, {counted:?}"
        ));
    }
    checks::check_restart(group, quiet)
}

/// Lets the users work until all kills of the round are done.
fn one_round(
    group: &mut Group,
    users: &mut [User<'_>],
    known: &Known,
    random: &mut Random,
    kills: u64,
    faults: &mut Faults,
) -> Result<()> {
    known.begin();
    thread::scope(|scope| {
        let threads: Vec<_> = users.iter_mut().map(|user| scope.spawn(|| user.work())).collect();
        let injected = faults::inject(group, known, random, kills, faults);
        known.end();
        for thread in threads {
            thread.join().map_err(|_| anyhow!("A user's thread panicked"))??;
        }
        injected
    })
}

/// Keeps everything for somebody to look at, and says where.
fn keep(error: Error, group: &mut Group, known: &Known) -> Error {
    let homes: Vec<PathBuf> = group.devices.iter_mut().map(|device| device.keep()).collect();
    let notes = homes.first().map(|home| home.join("notes"));
    let written = notes.as_ref().map(|path| fs::write(path, known.lines()));
    let homes: Vec<String> = homes.iter().map(|home| shown(home)).collect();
    let notes = match (notes, written) {
        (Some(path), Some(Ok(()))) => shown(&path),
        _ => "not written".to_owned(),
    };
    error.context(format!("Kept: {}; all operations: {notes}", homes.join(", ")))
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
