//! Which members and voters are online, and the requests by which devices prove their membership.

use super::{Asked, Peers};
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, MAX_PRESENT_BYTES, Request, VoterReport, VotersReport};
use crate::ids::DeviceId;
use crate::ledger::{Item, SignedEvent};
use crate::time::Now;

/// The number of a request about voters, unique within one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::engine) struct ChoiceNo(pub(in crate::engine) u64);

impl Peers {
    /// Returns whether a device is this one, or a connected member that does not refuse this one's requests.
    pub(in crate::engine) fn is_online(&self, device: &DeviceId, global: &GlobalState) -> bool {
        let peer = self.get(device);
        let answers = peer.is_some_and(|peer| peer.caught_up || peer.refusals == 0);
        (answers || *device == global.replica.me) && global.replica.is_member(device)
    }

    /// Returns the other members that are online.
    pub(in crate::engine) fn online_members(&self, global: &GlobalState) -> Vec<DeviceId> {
        let connected = self.connected().map(|(device, _)| *device);
        connected
            .filter(|device| self.is_online(device, global))
            .collect()
    }

    /// Returns the voters.
    pub(in crate::engine) fn voters_report(
        &self,
        global: &GlobalState,
    ) -> Result<VotersReport, CommandError> {
        let group = global.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        let number = group.epoch();
        let epoch = group.epoch_at(number).ok_or(CommandError::CatchingUp)?;
        let item = epoch.dot.and_then(|dot| group.item(dot));
        let report = |voter: &DeviceId| VoterReport {
            device: *voter,
            is_reached: self.is_online(voter, global),
            is_member: group.is_member(voter),
        };
        Ok(VotersReport {
            epoch: number,
            voters: epoch.voters.iter().map(report).collect(),
            chosen_by: epoch.dot.and_then(|dot| group.device(dot.device)),
            is_forced: matches!(item, Some(Item::Voters(voters)) if voters.seals.is_none()),
        })
    }

    /// Sends the events that prove this device's membership to a member that does not know of it.
    pub(in crate::engine) fn present(&mut self, to: DeviceId, global: &GlobalState, cx: &mut Context<'_>) {
        let me = global.replica.me;
        let events = global.replica.chain_of(&me, cx.store());
        let size: usize = events.iter().map(SignedEvent::len).sum();
        if !events.is_empty() && size <= MAX_PRESENT_BYTES {
            self.ask(to, Asked::Present, Request::Present { events }, cx);
        }
    }

    /// Requests a nonce from every connected device; only a member of the ticket's group can verify the redemption that
    /// follows.
    pub(in crate::engine) fn request_nonces(&mut self, cx: &mut Context<'_>) {
        let devices: Vec<DeviceId> = self.connected().map(|(device, _)| *device).collect();
        for device in devices {
            self.request_nonce(device, cx);
        }
    }

    /// Starts a handshake unless one is in progress. A second one would add load to a slow device, and older releases replace
    /// the first one's nonce.
    pub(in crate::engine) fn request_nonce(&mut self, device: DeviceId, cx: &mut Context<'_>) {
        if !self.awaits(&device, &[Asked::Hello, Asked::Redeem]) {
            self.ask(device, Asked::Hello, Request::JoinHello, cx);
        }
    }

    /// Handles that a device refuses this one as a member even after it received this one's grants: it left, or is in another
    /// group. Frequent requests would wake both devices for ever.
    pub(in crate::engine) fn not_wanted_by(&mut self, device: DeviceId, now: Now) {
        self.leave_alone(&device, now);
    }
}
