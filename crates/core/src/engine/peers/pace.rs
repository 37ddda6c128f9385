//! Schedules head requests: after a change, periodically, and with a back-off if a peer sends nothing usable.
//!
//! A pause is a lower bound. The peer's own requests are still answered, but they do not cause an earlier request to it: two
//! devices that cannot agree would otherwise send each other requests as fast as they can. A new connection ends the pause;
//! how often that happens is bounded by the dialling side.

use super::{Peer, Peers};
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::{MAX_PAGE_BYTES, Notification};
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::time::{BootInstant, Now};

/// The number of refusals as a non-member after which a peer rarely gets requests.
const REFUSALS: u32 = 5;
/// While all members have confirmed the current heads, only one in this many comparisons is made.
const IDLE_ROUNDS: u32 = 10;
/// The number of comparisons that a small group makes before it starts to skip them. They cost little there.
const FIRST_ROUNDS: u32 = 5;

/// The size in bytes of the pages of events requested from a peer. A page that times out over a slow connection is lost
/// whole, and would be lost again: each failure halves the size, and each page that arrives increases it a little.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct PageSize(u32);

impl PageSize {
    const MAX: u32 = MAX_PAGE_BYTES as u32;
    /// Single events are often larger, so a smaller limit would not make the pages smaller.
    const MIN: u32 = 16 << 10;

    pub(super) const fn bytes(self) -> u32 {
        self.0
    }

    pub(in crate::engine) fn failed(&mut self) {
        self.0 = (self.0 / 2).max(Self::MIN);
    }

    pub(in crate::engine) fn arrived(&mut self) {
        self.0 = (self.0 + Self::MIN).min(Self::MAX);
    }
}

impl Default for PageSize {
    fn default() -> Self {
        Self(Self::MAX)
    }
}

impl Peers {
    pub(in crate::engine) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let asks = self
            .map
            .values()
            .filter_map(|peer| Some((peer.ask_at?, "ask a peer for its heads")));
        let round = self.round.map(|at| (at, "compare heads with some neighbour"));
        let quiet = self.quiet.map(|at| (at, "compare heads after a change"));
        asks.chain(round)
            .chain(quiet)
            .chain(self.lack_reports.deadline())
            .chain(self.summaries.deadline())
            .chain(self.checks.deadline())
            .chain(self.answers.deadline())
            .min()
    }

    /// Counts a refusal by a peer that does not accept this device as a member; after [`REFUSALS`] of them the peer gets
    /// requests only rarely.
    pub(in crate::engine) fn leave_alone(&mut self, device: &DeviceId, now: Now) {
        if let Some(peer) = self.map.get_mut(device) {
            peer.answer_deadline = None;
            peer.refusals = peer.refusals.saturating_add(1);
            if peer.refusals <= REFUSALS {
                return;
            }
            peer.ask_at = Some(now.boot.after(timers::PEER_PENALTY));
        }
    }

    /// Schedules a request for a peer's heads at this time, unless an earlier one is scheduled; not before its pause is over.
    pub(in crate::engine) fn ask_at(&mut self, device: &DeviceId, at: BootInstant) {
        if let Some(peer) = self.map.get_mut(device) {
            let at = peer.not_before.map_or(at, |floor| at.max(floor));
            peer.ask_at = Some(peer.ask_at.map_or(at, |known| known.min(at)));
        }
    }

    /// Pauses requests to a peer for a while, whatever it sends meanwhile.
    fn pause(&mut self, device: &DeviceId, now: Now) {
        if let Some(peer) = self.map.get_mut(device) {
            let until = now.boot.after(timers::PEER_PENALTY);
            peer.answer_deadline = None;
            peer.not_before = Some(until);
            peer.ask_at = Some(until);
        }
    }

    /// Returns whether requests to a peer are paused.
    pub(in crate::engine) fn is_paused(&self, device: &DeviceId, now: Now) -> bool {
        let floor = self.map.get(device).and_then(|peer| peer.not_before);
        floor.is_some_and(|floor| now.boot < floor)
    }

    /// Counts a comparison of heads that is due, and returns whether it can be skipped. A peer with further events has no
    /// confirmation of its heads from this device, so it skips none of its own comparisons.
    fn skips_round(&mut self, global: &GlobalState) -> bool {
        let is_idle = |(device, peer): (&DeviceId, &Peer)| {
            !global.replica.is_member(device) || (peer.caught_up && self.holds_all(peer))
        };
        // A confirmation from a device whose log forked speaks for only one of the machines that share its key.
        if !global.replica.forks.is_empty() || !self.connected().all(is_idle) {
            self.idle_rounds = 0;
            return false;
        }
        self.idle_rounds = self.idle_rounds.wrapping_add(1);
        (self.is_large_group() || self.idle_rounds > FIRST_ROUNDS)
            && !self.idle_rounds.is_multiple_of(IDLE_ROUNDS)
    }

    /// Compares heads with `count` members, chosen at random; with fewer if fewer can be asked, and rarely in an idle group.
    pub(in crate::engine) fn ask_neighbours(
        &mut self,
        count: usize,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if self.skips_round(global) {
            return;
        }
        let devices = self.map.keys();
        let may_ask =
            |device: &&DeviceId| global.replica.is_member(device) && !self.is_paused(device, cx.now);
        let mut members: Vec<DeviceId> = devices.filter(may_ask).copied().collect();
        for _ in 0..count.min(members.len()) {
            let chosen = cx.random.below(members.len() as u64);
            let Ok(chosen) = usize::try_from(chosen) else {
                return;
            };
            let device = members.swap_remove(chosen);
            self.ask_heads(device, global, cx);
        }
    }

    /// Pauses and reports a peer that violated the protocol or sent nothing usable.
    pub(in crate::engine) fn misbehaved(
        &mut self,
        device: DeviceId,
        reason: &'static str,
        cx: &mut Context<'_>,
    ) {
        self.pause(&device, cx.now);
        cx.notify(Notification::PeerMisbehaved { device, reason });
    }
}
