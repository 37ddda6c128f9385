//! Schedules head requests: after a change, periodically, and with a back-off if a peer sends nothing usable.
//!
//! A pause is a lower bound. The peer's own requests are still answered, but they do not cause an earlier request to it: two
//! devices that cannot agree would otherwise send each other requests as fast as they can. A new connection ends the pause;
//! how often that happens is bounded by the dialling side.

use std::time::Duration;

use super::{Context, Merge, Parts, Peers};
use crate::engine::{MAX_PAGE_BYTES, Notification};
use crate::ids::DeviceId;
use crate::time::{BootInstant, Now};

/// The time between two comparisons of heads with a random neighbour while nothing happens.
pub(super) const ROUND: Duration = Duration::from_secs(60);
/// As [`ROUND`], for a device whose log forked. Also the time after which heads are compared with all peers that may lack a
/// branch: a request or push to such a device reaches only one of the machines that share its key.
pub(super) const FORKED_ROUND: Duration = Duration::from_secs(5);
/// The random variation of [`ROUND`], so that devices do not send their requests at the same time.
pub(super) const ROUND_JITTER_MS: u64 = 10_000;
/// The time between the last change and the comparison of heads with a neighbour.
pub(super) const QUIET: Duration = Duration::from_secs(5);
/// The time between gossip about an unknown event and the request to the neighbour that sent it; the push usually arrives
/// earlier.
pub(super) const GOSSIP_GRACE: Duration = Duration::from_millis(500);
/// The delay before a peer that did not answer gets another request.
pub(super) const ASK_AGAIN: Duration = Duration::from_secs(2);
/// The number of refusals as a non-member after which a peer rarely gets requests.
pub(super) const REFUSALS: u32 = 5;
/// The delay before a peer that sent nothing usable gets another request.
pub(super) const PENALTY: Duration = Duration::from_secs(60);
/// The number of neighbours with whom heads are compared after events were pulled: the device that sent them has pushed them
/// to no other device. With one neighbour, pulled events would take minutes to reach a group of hundreds; with three it takes
/// a few times [`QUIET`].
const SPREAD: usize = 3;

/// The size in bytes of the pages of events requested from a peer. A page that times out over a slow connection is lost
/// whole, and would be lost again: each failure halves the size, and each page that arrives increases it a little.
#[derive(Debug, Clone, Copy)]
pub(super) struct PageSize(u32);

impl PageSize {
    const MAX: u32 = MAX_PAGE_BYTES as u32;
    /// Single events are often larger, so a smaller limit would not make the pages smaller.
    const MIN: u32 = 16 << 10;

    pub(super) const fn bytes(self) -> u32 {
        self.0
    }

    pub(super) fn failed(&mut self) {
        self.0 = (self.0 / 2).max(Self::MIN);
    }

    pub(super) fn arrived(&mut self) {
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
            peer.ask_at = Some(now.boot.after(PENALTY));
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
    pub(in crate::engine) fn pause(&mut self, device: &DeviceId, now: Now) {
        if let Some(peer) = self.map.get_mut(device) {
            let until = now.boot.after(PENALTY);
            peer.answer_deadline = None;
            peer.not_before = Some(until);
            peer.ask_at = Some(until);
        }
    }

    /// Returns whether requests to a peer are paused.
    pub(super) fn is_paused(&self, device: &DeviceId, now: Now) -> bool {
        let floor = self.map.get(device).and_then(|peer| peer.not_before);
        floor.is_some_and(|floor| now.boot < floor)
    }
}

impl Peers {
    /// Compares heads with `count` members, chosen at random; with fewer if fewer can be asked.
    fn ask_neighbours(&mut self, count: usize, merge: &Merge, cx: &mut Context<'_>) {
        let devices = self.map.keys();
        let may_ask = |device: &&DeviceId| merge.replica.is_member(device) && !self.is_paused(device, cx.now);
        let mut members: Vec<DeviceId> = devices.filter(may_ask).copied().collect();
        for _ in 0..count.min(members.len()) {
            let chosen = cx.random.below(members.len() as u64);
            let Ok(chosen) = usize::try_from(chosen) else {
                return;
            };
            let device = members.swap_remove(chosen);
            self.ask_heads(device, merge, cx);
        }
    }

    /// Pauses and reports a peer that violated the protocol or sent nothing usable.
    pub(super) fn misbehaved(&mut self, device: DeviceId, reason: &'static str, cx: &mut Context<'_>) {
        self.pause(&device, cx.now);
        cx.notify(Notification::PeerMisbehaved { device, reason });
    }
}

impl Parts {
    /// Sends all requests and reports that are due.
    pub(in crate::engine) fn sync_timeout(&mut self, cx: &mut Context<'_>) {
        let due: Vec<DeviceId> = self
            .peers
            .map
            .iter()
            .filter(|(_, peer)| peer.ask_at.is_some_and(|at| at <= cx.now.boot))
            .map(|(device, _)| *device)
            .collect();
        for device in due {
            if self.merge.replica.is_member(&device) {
                self.peers.ask_heads(device, &self.merge, cx);
            } else if let Some(peer) = self.peers.map.get_mut(&device) {
                peer.ask_at = None;
            }
        }
        self.peers.send_lacking(&self.merge, &self.folder, cx);
        if self.peers.quiet.is_some_and(|at| at <= cx.now.boot) {
            self.peers.quiet = None;
            let pulled = std::mem::take(&mut self.peers.pulled);
            self.peers
                .ask_neighbours(if pulled { SPREAD } else { 1 }, &self.merge, cx);
        }
        if self.peers.round.is_some_and(|at| at <= cx.now.boot) {
            let jitter = Duration::from_millis(cx.random.below(2 * ROUND_JITTER_MS));
            let next = ROUND - Duration::from_millis(ROUND_JITTER_MS) + jitter;
            let forked = self.merge.replica.forks.forked(self.merge.replica.me.short());
            self.peers.round = Some(cx.now.boot.after(if forked { FORKED_ROUND } else { next }));
            // A device that waits for the group's ledger may have neighbours that refuse to send it.
            let count = if self.joining.is_about_to_compare(&self.folder) {
                SPREAD
            } else {
                1
            };
            self.peers.ask_neighbours(count, &self.merge, cx);
        }
    }
}
