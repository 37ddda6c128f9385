//! Keeps paused members disconnected, and tells members about this folder's state.

use tokio::sync::watch;
use tokio::time::Instant;

use super::NetworkService;
use crate::Omitted;
use crate::behaviour::{BLOCKED_PROTOCOL, PAUSED_PROTOCOL};
use crate::omitted::unread_protocol;

/// The first tick may follow a change at once.
const REPEATS: u8 = 3;

/// Why a folder does not catch up by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Halt {
    Paused,
    /// It has failed, has stuck paths, or awaits a decision.
    Blocked,
}

/// What members learn about a folder from the protocols that it offers. It changes only what they display.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Markers {
    pub halt: Option<Halt>,
    pub omitted: Option<Omitted>,
    /// The number of paths that it cannot read and send.
    pub unread: u64,
}

impl NetworkService {
    pub fn markers(&self) -> watch::Sender<Markers> {
        self.markers.clone()
    }

    pub(super) fn announce_markers(&mut self) {
        self.marker_streams.clear();
        let Markers {
            halt,
            omitted,
            unread,
        } = *self.markers.borrow();
        let halt = halt.map(|halt| match halt {
            Halt::Paused => PAUSED_PROTOCOL,
            Halt::Blocked => BLOCKED_PROTOCOL,
        });
        let streams = &self.swarm.behaviour_mut().members.inner_mut().streams;
        let protocols = [halt, omitted.and_then(Omitted::protocol), unread_protocol(unread)];
        for protocol in protocols.into_iter().flatten() {
            self.marker_streams.extend(streams.new_control().accept(protocol));
        }
        // An idle connection would not notice that its protocols have changed.
        self.push_addresses();
        self.marker_repeats = REPEATS;
    }

    /// Identify messages are neither ordered nor acknowledged, and the push that wakes a connection still has the old markers. It
    /// can be handled after the one with the new markers, so those are sent again.
    pub(super) fn repeat_markers(&mut self) {
        if self.marker_repeats > 0 {
            self.marker_repeats -= 1;
            self.push_addresses();
        }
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
