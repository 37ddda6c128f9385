//! The folder on this device: local changes to publish, contents to fetch, versions to install, and ignored paths.

use super::ignoring::Ignoring;
use super::leasing::Leasing;
use super::merging::Merging;
use super::pause::{self, PauseEnd};
use super::publish::{self, Local, MassChanges};
use super::reconcile::Work;
use super::scrub::Scrub;
use super::selection::Selection;
use super::{Context, EngineConfig, Output, Recovered, ScanNo};

/// The state of the folder on this device.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) phase: Phase,
    pub(super) paused: bool,
    pub(super) pause_end: Option<PauseEnd>,
    /// Whether an owner's event needs a newer release (`upgrade`).
    pub(super) halted: bool,
    /// Whether the daemon is about to stop.
    pub(super) stopping: bool,
    pub(super) local: Local,
    pub(super) mass: MassChanges,
    pub(super) work: Work,
    pub(super) ignoring: Ignoring,
    pub(super) selection: Selection,
    pub(super) leasing: Leasing,
    pub(super) merging: Merging,
    pub(super) scrub: Scrub,
    pub(super) installed_count: u64,
    pub(super) copies_count: u64,
    /// The newest full scan that was requested.
    pub(super) scan_no: ScanNo,
    /// The number of local changes that were not published because this device's role does not allow them.
    pub(super) rejected: u64,
}

/// The stage that the engine has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Before [`Input::Start`](crate::engine::Input::Start), or waiting for a group.
    NoGroup,
    /// The group is known, but its ledger is not complete yet, and the folder has not been scanned.
    CatchingUp,
    /// The first scan is in progress. With `joining`, files of unknown origin are treated as a joiner's.
    Scanning { joining: bool },
    /// Normal operation.
    Running,
    /// This device was removed from the group: it publishes, installs and serves nothing.
    Removed,
}

impl Folder {
    /// Takes up the durable state.
    pub(super) fn recover(config: &EngineConfig, recovered: &Recovered) -> Self {
        let settings = &recovered.settings;
        let (paused, pause_end) = pause::recover(settings);
        Self {
            phase: Phase::NoGroup,
            paused,
            pause_end,
            halted: false,
            stopping: false,
            local: Local::new(
                config.delete_guard,
                settings.contains_key(publish::DELETIONS_HELD),
                settings.get(publish::JOIN_COUNTS),
            )
            .with_dir_moves(publish::DirMoves::recover(settings)),
            mass: MassChanges::new(config.delete_guard, settings),
            work: Work::new(recovered.needs.clone()),
            ignoring: Ignoring::recover(settings),
            selection: Selection::recover(recovered),
            leasing: Leasing::new(config.automatic_locks),
            merging: Merging::recover(settings),
            scrub: Scrub::recover(settings),
            installed_count: recovered.installed_count,
            copies_count: recovered.copies_count,
            scan_no: ScanNo::default(),
            rejected: 0,
        }
    }

    /// Returns whether publishing and installing are suspended.
    pub(super) const fn rests(&self) -> bool {
        self.paused || self.halted || self.stopping
    }

    /// Requests a full scan. From now on the ends of earlier scans are ignored.
    pub(super) fn ask_scan(&mut self, cx: &mut Context<'_>) {
        self.scan_no.0 += 1;
        self.local.recheck_local_only();
        cx.emit(Output::Scan(self.scan_no));
    }
}

#[cfg(test)]
mod tests;
