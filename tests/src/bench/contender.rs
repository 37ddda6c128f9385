//! The interface of a benchmarked program.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use super::one_shot::{self, Variant};
use super::{Options, p2p_sync, syncthing};
use crate::harness::{Binaries, Usage};

/// A program that brings the first device's files to the others. Its processes end when it is dropped.
pub(super) trait Contender {
    /// Its name in the report.
    fn name(&self) -> &'static str;

    /// The folder of each device that has joined.
    fn folders(&self) -> Vec<PathBuf>;

    /// A directory on the folders' file system, from which files are moved in.
    fn staging(&self) -> &Path;

    /// What each device has used so far.
    fn usages(&self) -> Result<Vec<Usage>>;

    /// Starts the next device and adds it to the group.
    fn join(&mut self) -> Result<()>;

    /// Waits until all devices are connected to each other and have nothing left to do.
    fn settle(&self) -> Result<()> {
        Ok(())
    }

    /// Says whether it notices changes by itself.
    fn is_continuous(&self) -> bool {
        true
    }

    /// Returns whether it preserves modification times to the nanosecond.
    fn keeps_exact_times(&self) -> bool {
        true
    }

    /// Turns on the options that a user would choose for a slow link.
    fn tune_for_slow_link(&mut self) {}

    /// Lets a deletion or rewrite of all files pass without confirmation.
    fn allow_mass_changes(&mut self) -> Result<()> {
        Ok(())
    }

    /// Brings the changes over, where the program does not do so by itself.
    fn push(&mut self) -> Result<()> {
        Ok(())
    }

    /// Saves a file on the first device, and has the program record that version before returning.
    fn record(&self, name: &str, text: &str) -> Result<()> {
        fs::write(self.folders()[0].join(name), text).context("Saving a file")
    }

    /// Limits the first device's upload to 1 MB/s.
    fn limit_upload(&self) -> Result<()> {
        bail!("it cannot be limited while it runs")
    }

    /// Stops and starts all devices.
    fn restart(&mut self) -> Result<()> {
        bail!("it cannot be restarted")
    }

    /// Pauses the second device.
    fn pause(&self) -> Result<()> {
        bail!("it cannot be paused")
    }
}

/// A program that can be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Program {
    Ours,
    OursWithRoles,
    OursWithoutMerges,
    OtherBuild,
    OneShot(Variant),
    Syncthing,
}

impl Program {
    /// Returns the programs that the options name, ours first.
    pub(super) fn chosen(options: &Options) -> impl Iterator<Item = Self> {
        [
            (true, Self::Ours),
            (options.with_roles, Self::OursWithRoles),
            (options.with_no_merges, Self::OursWithoutMerges),
            (options.with_build.is_some(), Self::OtherBuild),
            (options.with_rsync, Self::OneShot(Variant::Rsync)),
            (options.with_rsync_fsync, Self::OneShot(Variant::RsyncFsync)),
            (options.with_rsync_z, Self::OneShot(Variant::RsyncCompress)),
            (options.with_rsync_ssh, Self::OneShot(Variant::RsyncSsh)),
            (options.with_unison, Self::OneShot(Variant::UnisonSsh)),
            (options.with_syncthing, Self::Syncthing),
        ]
        .into_iter()
        .filter_map(|(is_chosen, program)| is_chosen.then_some(program))
    }

    /// Starts the first device of a group that will have `size`.
    pub(super) fn found(self, binaries: &Binaries, below: &Path, size: usize) -> Result<Box<dyn Contender>> {
        Ok(match self {
            Self::Ours | Self::OursWithRoles | Self::OursWithoutMerges | Self::OtherBuild => {
                Box::new(p2p_sync::start(binaries, below, self)?)
            }
            Self::OneShot(variant) => Box::new(one_shot::start(below, variant)?),
            Self::Syncthing => Box::new(syncthing::start(below, size)?),
        })
    }
}

/// Adds up what several processes have used, children that have ended included.
pub(crate) fn sum(usages: &[Usage]) -> Usage {
    usages.iter().fold(Usage::default(), |total, one| Usage {
        cpu: total.cpu + one.cpu + one.cpu_children,
        cpu_children: total.cpu_children,
        wakeups: total.wakeups + one.wakeups,
        rss_bytes: total.rss_bytes + one.rss_bytes,
        rss_peak_bytes: total.rss_peak_bytes + one.rss_peak_bytes,
    })
}
