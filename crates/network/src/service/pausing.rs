//! Keeps paused members disconnected, and tells members when this folder is paused.

use tokio::sync::watch;
use tokio::time::Instant;

use super::NetworkService;
use crate::behaviour::PAUSED_PROTOCOL;

impl NetworkService {
    /// Returns the flag that says whether this folder is paused. It changes only what the members display.
    #[doc(hidden)] // Internal.
    pub fn pause_flag(&self) -> watch::Sender<bool> {
        self.is_paused.clone()
    }

    pub(super) fn announce_pause(&mut self) {
        self.pause_marker = None;
        if *self.is_paused.borrow() {
            let streams = &self.swarm.behaviour_mut().members.inner_mut().streams;
            self.pause_marker = streams.new_control().accept(PAUSED_PROTOCOL).ok();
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
