//! Keeps paused members disconnected, and tells members when this folder is paused or blocked.

use tokio::sync::watch;
use tokio::time::Instant;

use super::NetworkService;
use crate::behaviour::{BLOCKED_PROTOCOL, PAUSED_PROTOCOL};

/// Why a folder does not catch up by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)] // Internal.
pub enum Halt {
    Paused,
    /// It has failed, has stuck paths, or awaits a decision.
    Blocked,
}

impl NetworkService {
    /// Returns the flag that says whether this folder is paused or blocked. It changes only what the members display.
    #[doc(hidden)] // Internal.
    pub fn halt_flag(&self) -> watch::Sender<Option<Halt>> {
        self.halt.clone()
    }

    pub(super) fn announce_halt(&mut self) {
        self.halt_marker = None;
        if let Some(halt) = *self.halt.borrow() {
            let protocol = match halt {
                Halt::Paused => PAUSED_PROTOCOL,
                Halt::Blocked => BLOCKED_PROTOCOL,
            };
            let streams = &self.swarm.behaviour_mut().members.inner_mut().streams;
            self.halt_marker = streams.new_control().accept(protocol).ok();
        }
        // An idle connection would not notice that its protocols have changed.
        self.push_addresses();
    }

    /// The handshake refuses new connections. This closes those that have already passed it.
    pub(super) fn block_paused(&mut self) {
        let behaviour = self.swarm.behaviour_mut();
        let mut paused = self.slot.routing().paused().borrow().clone();
        paused.retain(|peer| self.slot.is_paused(peer));
        for peer in behaviour.paused.blocked_peers() - &paused.iter().copied().collect() {
            behaviour.paused.unblock_peer(peer);
        }
        for peer in &paused {
            behaviour.paused.block_peer(*peer);
        }
        self.dialer.set_paused(paused, Instant::now());
    }
}
