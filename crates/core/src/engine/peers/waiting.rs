//! How long this device waits for the members before it reports that it is in sync.
//!
//! **A device is in sync when it has nothing left to do, it is not joining a group, and each connected member has answered and
//! has no events that are missing here.** A member that gives no usable answer within [`timers::ANSWER_TIMEOUT`] of its
//! connection is no longer waited for. After a start, members that are not connected yet are waited for as well, but no longer
//! than [`timers::CONNECT_TIMEOUT`], so that a device whose peers are all off is in sync soon.

use super::{Asked, Peers};
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::time::BootInstant;

impl Peers {
    /// Starts waiting for members to connect, after a start in a group.
    pub(in crate::engine) fn meet(&mut self, now: BootInstant) {
        self.connect_deadline = Some(now.after(timers::CONNECT_TIMEOUT));
    }

    /// Starts waiting for the heads of a member that has connected.
    pub(in crate::engine) fn wait_for(&mut self, device: &DeviceId, now: BootInstant) {
        if let Some(peer) = self.get_mut(device) {
            peer.answer_deadline = Some(now.after(timers::ANSWER_TIMEOUT));
        }
    }

    /// Compares heads with the connected members, and waits for their answers.
    pub(in crate::engine) fn compare_now(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        for device in self.online_members(global) {
            // The answer to an earlier request may predate the member's latest event.
            self.requests
                .retain(|_, request| *request != (device, Asked::Heads));
            self.wait_for(&device, cx.now.boot);
            self.ask_heads(device, global, cx);
        }
    }

    /// Stops waiting for members whose deadline has passed.
    pub(in crate::engine) fn stop_waiting(&mut self, now: BootInstant) {
        let is_open = |until: &BootInstant| now < *until;
        self.connect_deadline = self.connect_deadline.filter(is_open);
        for peer in self.all_mut() {
            peer.answer_deadline = peer.answer_deadline.filter(is_open);
        }
    }

    pub(in crate::engine) fn waiting_deadline(&self) -> Option<(BootInstant, &'static str)> {
        let unanswered = self.connected().filter_map(|(_, peer)| peer.answer_deadline);
        let first = unanswered.chain(self.connect_deadline).min()?;
        Some((first, "wait for a member no longer"))
    }
}
