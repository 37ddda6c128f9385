//! Measures the time, CPU time, memory and traffic of a piece of work.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::contender::{Contender, sum};
use super::{PATIENCE, Row, SETTLING, pass};
use crate::harness::Usage;

/// The CPU time that each device may use in [`SETTLING`] and still count as idle: 1 % of a core.
const IDLE_CPU: Duration = Duration::from_millis(40);

/// What a piece of work took.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timed {
    pub(super) wall: Duration,
    pub(super) cpu: Duration,
    /// The part of `cpu` that was used after the work had arrived, if that was measured.
    cpu_after: Option<Duration>,
    pub(super) rss_peak_bytes: u64,
    pub(super) traffic_bytes: u64,
}

/// Returns the bytes that have passed the loopback interface of this network namespace, with all headers.
pub(super) fn traffic() -> Result<u64> {
    let table = fs::read_to_string("/proc/self/net/dev").context("Reading the traffic of the interfaces")?;
    let loopback = table.lines().find_map(|line| line.trim().strip_prefix("lo:"));
    let received = loopback.and_then(|fields| fields.split_whitespace().next());
    received
        .and_then(|bytes| bytes.parse().ok())
        .context("The loopback interface does not say how much has passed it")
}

pub(super) fn timed<C: Contender + ?Sized>(
    contender: &mut C,
    work: impl FnOnce(&mut C) -> Result<()>,
) -> Result<Timed> {
    // Whoever syncs would otherwise write what was prepared for it, and what others have left in memory.
    rustix::fs::syncfs(fs::File::open(contender.staging())?).context("Syncing the disk")?;
    Timed::of(contender, |contender| Ok(sum(&contender.usages()?)), work)
}

/// Like [`timed`], but CPU time and memory count until all devices are idle.
pub(super) fn timed_until_idle(
    contender: &mut dyn Contender,
    work: impl FnOnce(&mut (dyn Contender + '_)) -> Result<()>,
) -> Result<Timed> {
    let timed = timed(contender, |contender| work(contender))?;
    if !contender.is_continuous() {
        return Ok(timed);
    }
    let (usages, began) = (contender.usages()?, Instant::now());
    let (arrived, idle_cpu) = (sum(&usages), IDLE_CPU * u32::try_from(usages.len())?);
    let mut last = arrived;
    loop {
        pass(SETTLING)?;
        let now = sum(&contender.usages()?);
        if now.cpu.saturating_sub(std::mem::replace(&mut last, now).cpu) <= idle_cpu {
            break;
        }
        ensure!(began.elapsed() < PATIENCE, "The devices do not become idle");
    }
    let cpu_after = last.cpu.saturating_sub(arrived.cpu);
    Ok(Timed {
        cpu: timed.cpu + cpu_after,
        cpu_after: Some(cpu_after),
        rss_peak_bytes: last.rss_peak_bytes,
        ..timed
    })
}

impl Timed {
    pub(super) fn of<T: ?Sized>(
        programs: &mut T,
        usage: impl Fn(&T) -> Result<Usage>,
        work: impl FnOnce(&mut T) -> Result<()>,
    ) -> Result<Self> {
        let before = usage(programs)?;
        let traffic_before = traffic()?;
        let began = Instant::now();
        work(programs)?;
        let wall = began.elapsed();
        let after = usage(programs)?;
        Ok(Self {
            wall,
            cpu: after.cpu.saturating_sub(before.cpu),
            cpu_after: None,
            rss_peak_bytes: after.rss_peak_bytes,
            traffic_bytes: traffic()?.saturating_sub(traffic_before),
        })
    }

    pub(super) fn row(&self, program: &str, work: &str, bytes: u64, files: usize) -> Row {
        Row {
            program: program.to_owned(),
            work: work.to_owned(),
            bytes,
            files,
            wall: self.wall,
            cpu: self.cpu,
            rss_peak_bytes: self.rss_peak_bytes,
            figures: Vec::from_iter(
                self.cpu_after
                    .map(|cpu| ("cpu_s_after_arrival", cpu.as_secs_f64())),
            ),
            rss_after: Vec::new(),
            traffic_bytes: Some(self.traffic_bytes),
            latency: None,
        }
    }
}
