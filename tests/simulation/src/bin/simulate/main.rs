//! Runs simulation seeds until one fails, and shrinks the failing run.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool")]

mod pool;

use std::panic;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Parser;
use p2p_sync_sim::plan::{Draw, Plan, shrink};
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::{failure, invariants};

use crate::pool::{Outcome, Pool};

/// The time between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// A seed that runs for this long is in an endless loop. Most take less than a second.
const SEED_TIMEOUT: Duration = Duration::from_mins(5);
/// The longest part of a failure that is printed; traces show more.
const REASON_MAX: usize = 600;

/// Run seeds of the simulation until one fails
#[derive(Debug, Parser)]
struct Options {
    /// How many seeds to run
    #[arg(long, default_value_t = 1_000)]
    seeds: u64,
    /// Run seeds for this many minutes instead
    #[arg(long, conflicts_with = "seeds")]
    minutes: Option<u32>,
    /// Run seeds for this many seconds instead
    #[arg(long, conflicts_with_all = ["seeds", "minutes"])]
    seconds: Option<u32>,
    /// The first seed
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Run this plan (a file) instead of seeds
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Run the plan with each of the seeds instead of its own
    #[arg(long, requires = "plan")]
    reseed: bool,
    /// Make the plan of this seed smaller for as long as it fails in the same way, and print it
    #[arg(long, value_name = "SEED")]
    shrink: Option<u64>,
    /// Print everything that happens in the seeds that are run
    #[arg(long)]
    trace: bool,
    /// Go on after a seed that failed
    #[arg(long)]
    keep_going: bool,
    /// Run each seed twice and compare
    #[arg(long)]
    twice: bool,
    /// Threads that run seeds
    #[arg(long, default_value_t = 1)]
    threads: usize,
    /// Restore databases from old copies, too
    #[arg(long)]
    restores: bool,
    /// Change roles, remove devices and let them in again, too
    #[arg(long)]
    roles: bool,
    /// Have two machines with one key, too
    #[arg(long)]
    twins: bool,
    /// Lock files, by users and while they are changed, too
    #[arg(long)]
    locks: bool,
    /// Give devices all kinds of disks: with coarse times, without modes, that ignore case
    #[arg(long)]
    disks: bool,
    /// Sync through a vault that delays, drops and rolls back objects; members do not connect
    #[arg(long)]
    vault: bool,
    /// Share the folders of two devices through file servers
    #[arg(long)]
    shared: bool,
    /// Run everyday work instead: directory renames among edits, locks, roles, restarts and offline devices
    #[arg(long, conflicts_with_all = ["restores", "roles", "twins", "locks", "disks"])]
    intent: bool,
    /// Like --intent, with edits of the group's ignore file, late joiners, own saves and purges
    #[arg(long, conflicts_with_all = ["restores", "roles", "twins", "locks", "disks", "intent"])]
    privacy: bool,
    /// Like --intent, on devices that hold a part: downloads on demand, pins, a cache, and changes of absent files
    #[arg(long, conflicts_with_all = ["restores", "roles", "twins", "locks", "disks", "intent", "privacy"])]
    partial: bool,
    /// Print the plan of the first seed, or the given one, with concrete steps
    #[arg(long)]
    show: bool,
}

impl Options {
    fn draw(&self, seed: u64) -> Plan {
        let everyday = [
            (self.intent, Plan::intent as fn(u64) -> Plan),
            (self.privacy, Plan::privacy),
            (self.partial, Plan::partial),
        ];
        if let Some((_, draw)) = everyday.into_iter().find(|(is_chosen, _)| *is_chosen) {
            return Plan {
                vault: self.vault,
                shared: self.shared,
                ..draw(seed)
            };
        }
        Draw {
            restores: self.restores,
            roles: self.roles,
            twins: self.twins,
            locks: self.locks,
            disks: self.disks,
            vault: self.vault,
            shared: self.shared,
        }
        .plan(seed)
    }

    fn duration(&self) -> Option<Duration> {
        let minutes = self.minutes.map(|minutes| Duration::from_mins(minutes.into()));
        minutes.or(self.seconds.map(|seconds| Duration::from_secs(seconds.into())))
    }

    const fn sink(&self) -> Sink {
        match (self.trace, self.twice) {
            (true, _) => Sink::Print,
            (false, true) => Sink::Hash,
            (false, false) => Sink::Drop,
        }
    }
}

fn main() -> anyhow::Result<ExitCode> {
    // Workers that never end keep using the options.
    let options: &Options = Box::leak(Box::new(Options::parse()));
    if !options.trace {
        panic::set_hook(Box::new(|_| {}));
    }
    let one = match (&options.plan, options.shrink) {
        (Some(path), _) => {
            let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
            let plan: Plan = text.parse().map_err(anyhow::Error::msg)?;
            let seed = options.shrink.filter(|_| options.reseed).unwrap_or(plan.seed);
            Some(Plan { seed, ..plan })
        }
        (None, Some(seed)) => Some(options.draw(seed)),
        (None, None) => None,
    };
    if options.show {
        let plan = one.unwrap_or_else(|| options.draw(options.from));
        print!("{}", invariants::make_concrete(plan));
        return Ok(ExitCode::SUCCESS);
    }
    let failed = match one {
        Some(plan) if options.shrink.is_some() => make_smaller(plan),
        Some(plan) if options.reseed => run_seeds(options, move |seed| Plan { seed, ..plan.clone() }) > 0,
        Some(plan) => run_one(&plan, options),
        None => run_seeds(options, |seed| options.draw(seed)) > 0,
    };
    Ok(if failed {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    })
}

fn run_one(plan: &Plan, options: &Options) -> bool {
    match run(plan, options.sink(), options.twice) {
        Ok(lines) => println!("holds, {lines} lines"),
        Err(reason) => {
            println!("{}", cut(&reason));
            return true;
        }
    }
    false
}

/// Returns the number of seeds that failed. `.ci/search` reads the lines that this prints.
fn run_seeds(options: &'static Options, draw: impl Fn(u64) -> Plan + Sync + 'static) -> u64 {
    let began = Instant::now();
    let seeds = (options.from..=u64::MAX).take_while(|seed| match options.duration() {
        Some(duration) => began.elapsed() < duration,
        None => seed - options.from < options.seeds,
    });
    let job = Box::leak(Box::new(move |seed| {
        run(&draw(seed), options.sink(), options.twice)
    }));
    let (mut ran, mut failed, mut lines, mut reported) = (0_u64, 0, 0, began);
    let rate = |ran| ran as f64 / began.elapsed().as_secs_f64();
    for (seed, outcome) in Pool::new(seeds, options.threads, SEED_TIMEOUT, job) {
        ran += 1;
        match outcome {
            Ok(length) => lines += length,
            Err(reason) => {
                failed += 1;
                println!("seed {seed}: {}", cut(&reason).replace('\n', " "));
                if !options.keep_going {
                    println!("To minimise it, add: --shrink {seed}");
                    break;
                }
            }
        }
        if reported.elapsed() >= PROGRESS_INTERVAL {
            reported = Instant::now();
            eprintln!("{ran} seeds, {failed} failed, {:.0} a second", rate(ran));
        }
    }
    println!(
        "{ran} seeds, {failed} failed, {lines} lines, {:.0} seeds a second",
        rate(ran)
    );
    failed
}

/// Makes a plan that fails smaller, and prints it in the form in which it can be kept.
fn make_smaller(plan: Plan) -> bool {
    let Err(reason) = run(&plan, Sink::Drop, false) else {
        println!("This plan holds all invariants");
        return false;
    };
    let small = shrink(invariants::make_concrete(plan), |plan| {
        run(plan, Sink::Drop, false)
            .is_err_and(|other| failure::invariant(&other) == failure::invariant(&reason))
    });
    let reason = run(&small, Sink::Drop, false).err().unwrap_or_default();
    println!("# {}\n{small}", cut(&reason).replace('\n', " "));
    eprintln!(
        "Save it in tests/simulation/open/, or in kept/ with its fix, and say in the first line what a user would see. \
         To trace it, run: simulate --plan FILE --trace"
    );
    true
}

/// Runs one plan; a panic is a failure like any other. Returns the length of its trace.
fn run(plan: &Plan, sink: Sink, twice: bool) -> Outcome {
    let once = || {
        let world = invariants::run(plan.clone(), sink)?;
        Ok((world.trace().hash(), world.trace().lines()))
    };
    let (hash, lines) = failure::catch(once)?;
    if twice && failure::catch(once)?.0 != hash {
        return Err("repeat: the second run differs from the first".to_owned());
    }
    Ok(lines)
}

fn cut(reason: &str) -> String {
    reason.chars().take(REASON_MAX).collect()
}
