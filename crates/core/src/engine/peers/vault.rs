//! The vault as a source of events. It is not a member: it confirms no copy, grants no lock, and answers no request.

use super::Peers;
use crate::engine::global::GlobalState;
use crate::engine::timers;
use crate::time::BootInstant;

/// What is known about the vault in this run.
#[derive(Debug, Default)]
pub(in crate::engine) struct VaultLink {
    /// Whether further pages of events follow.
    pub(in crate::engine) is_importing: bool,
    /// Whether the last read was complete; `None` before the first.
    pub(in crate::engine) is_online: Option<bool>,
}

impl Peers {
    /// Returns whether the vault had no readable events that this device lacks.
    pub(in crate::engine) fn has_read_vault(&self) -> bool {
        self.vault.is_online == Some(true)
    }

    pub(super) fn is_vault_untried(&self, global: &GlobalState) -> bool {
        global.replica.has_vault() && self.vault.is_online.is_none()
    }

    /// Schedules a comparison of heads, because the connected members may have no vault.
    pub(in crate::engine) fn imported(&mut self, now: BootInstant) {
        self.quiet = Some(now.after(timers::HEADS_QUIET));
        self.pulled = true;
    }
}
