//! Whether the folder is running, and which operations that allows.

pub(in crate::engine) mod pause;
mod preconditions;

use std::collections::BTreeMap;

use self::pause::PauseEnd;

/// The stage that the engine has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Phase {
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

/// The folder's phase, and the reasons for which sync is suspended.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct RunState {
    pub(in crate::engine) phase: Phase,
    pub(in crate::engine) paused: bool,
    pub(in crate::engine) pause_end: Option<PauseEnd>,
    /// Whether an owner's event needs a newer release (`replica::upgrade`).
    pub(in crate::engine) halted: bool,
    /// Whether the daemon is about to stop.
    pub(in crate::engine) stopping: bool,
}

impl RunState {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let (paused, pause_end) = pause::recover(settings);
        Self {
            phase: Phase::NoGroup,
            paused,
            pause_end,
            halted: false,
            stopping: false,
        }
    }

    /// Returns whether a joiner's first scan is in progress.
    pub(in crate::engine) fn is_joining(&self) -> bool {
        matches!(self.phase, Phase::Scanning { joining: true })
    }

    /// Returns whether publishing and installing are suspended.
    pub(in crate::engine) const fn is_suspended(&self) -> bool {
        self.paused || self.halted || self.stopping
    }

    /// Returns whether reports of the scanner are processed now, rather than left to the scan that follows.
    pub(in crate::engine) const fn takes_changes(&self) -> bool {
        !matches!(self.phase, Phase::NoGroup | Phase::CatchingUp | Phase::Removed)
    }
}
