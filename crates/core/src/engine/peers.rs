//! The exchange of events between peers: push and gossip are hints; only heads and pulls are relied on
//! (docs/internals/replication.md).
//!
//! A pull requests all events beyond the requester's log sizes and returns them in the order in which they arrived at the
//! responder. That order respects `seen`, so each event can be applied when it is received and nothing is buffered; events
//! that do not fit are pulled instead.

mod drafts;
pub(super) mod exchange;
mod heads;
pub(super) mod holders;
mod lacking;
mod limits;
pub(super) mod members;
pub(super) mod pace;
pub(super) mod publishing;
pub(super) mod receipts;
mod state;
mod summaries;
pub(super) mod vault;
mod waiting;

use std::collections::BTreeMap;

use self::holders::{Answers, Checks};
use self::lacking::LackReports;
use self::limits::Limits;
use self::members::ChoiceNo;
use self::pace::PageSize;
use self::receipts::Receipt;
use self::summaries::{Confirmations, Summaries};
use self::vault::VaultLink;
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::{
    CommandId, GossipMessage, Lacks, Notification, Output, PeerStatus, Request, RequestFailed, RequestId,
    Response,
};
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::ledger::LogState;
use crate::lock::{AskNo, Voted};
use crate::time::BootInstant;

/// The maximum number of unacknowledged pushes to one peer; beyond it the peer pulls.
const MAX_PUSHES: u32 = 64;

/// The state of a connected device.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) address: String,
    pub(super) local: bool,
    pub(super) near: bool,
    pub(super) pulling: bool,
    pub(super) page: PageSize,
    pub(super) pushes: u32,
    /// The digest that was last sent to this peer in [`Request::InSync`].
    pub(super) sent_digest: Option<[u8; 32]>,
    /// The digest that this peer last sent in [`Request::InSync`].
    pub(super) received_digest: Option<[u8; 32]>,
    pub(super) confirmations: Confirmations,
    pub(super) in_sync: bool,
    /// Whether it has reported that it leaves out whole directories.
    pub(super) leaves_out: bool,
    /// How much it last reported to lack.
    pub(super) lacks: Option<Lacks>,
    pub(super) receipt: Option<Receipt>,
    pub(super) ask_at: Option<BootInstant>,
    /// No request for heads is sent to it before this time.
    pub(super) not_before: Option<BootInstant>,
    pub(super) caught_up: bool,
    /// Until when this device is not in sync because the member's heads have not been compared yet (`state`).
    pub(super) answer_deadline: Option<BootInstant>,
    /// How often it has refused this device as a non-member.
    pub(super) refusals: u32,
}

/// Whether a connected device is on the local network.
#[derive(Debug, Clone, Copy)]
pub(super) struct Locality {
    pub(super) local: bool,
    pub(super) near: bool,
}

/// The kind of a request that this device sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Asked {
    Heads,
    Pull,
    Push,
    InSync,
    Lacking,
    Hello,
    Redeem,
    TrustLan,
    Who,
    PairAsk,
    PairReveal,
    PairEnd,
    Present,
    Lock(AskNo),
    Recall,
    Choice(ChoiceNo),
    Holds(CommandId),
}

/// The connected devices and the requests in progress with them.
#[derive(Debug, Default)]
pub(super) struct Peers {
    pub(super) map: BTreeMap<DeviceId, Peer>,
    pub(super) requests: BTreeMap<RequestId, (DeviceId, Asked)>,
    next_request: u64,
    pub(super) digest: Option<[u8; 32]>,
    pub(super) round: Option<BootInstant>,
    pub(super) quiet: Option<BootInstant>,
    /// Whether any event received since heads were last compared was pulled.
    pub(super) pulled: bool,
    /// Until when this device waits for members that are not connected (`state`).
    pub(super) connect_deadline: Option<BootInstant>,
    /// The number of comparisons of heads that were due since all members confirmed the current heads.
    idle_rounds: u32,
    summaries: Summaries,
    limits: Limits,
    pub(super) lack_reports: LackReports,
    checks: Checks,
    answers: Answers,
    /// Whether the peers were last told that this device leaves out whole directories.
    told_leaves_out: bool,
    pub(super) vault: VaultLink,
}

fn offline(device: DeviceId, name: &str, role: Option<Role>, global: &GlobalState) -> PeerStatus {
    PeerStatus {
        device,
        name: name.to_owned(),
        person: global.replica.person_of(&device).cloned(),
        role,
        connected: false,
        address: None,
        near: false,
        in_sync: false,
        leaves_out: false,
    }
}

pub(super) fn former_members(global: &GlobalState) -> Vec<PeerStatus> {
    let of_group = global.replica.group.iter().flat_map(|group| {
        let former = group
            .devices()
            .filter(|it| !group.is_member(it) && !group.is_unlisted(it));
        former.map(|device| offline(*device, group.name_of(device), None, global))
    });
    of_group.collect()
}

/// Returns a voter's answer, if there is one.
pub(super) fn voted(result: Result<Response, RequestFailed>) -> Option<Voted> {
    match result {
        Ok(Response::Lock(voted)) => Some(voted),
        _ => None,
    }
}

impl Peers {
    pub(super) fn connected(&self) -> impl Iterator<Item = (&DeviceId, &Peer)> {
        self.map.iter()
    }

    pub(super) fn get(&self, device: &DeviceId) -> Option<&Peer> {
        self.map.get(device)
    }

    pub(super) fn get_mut(&mut self, device: &DeviceId) -> Option<&mut Peer> {
        self.map.get_mut(device)
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Peer> {
        self.map.values_mut()
    }

    /// Returns whether a device is connected and has no events that this device lacks.
    pub(super) fn has_caught_up(&self, device: &DeviceId) -> bool {
        self.map.get(device).is_some_and(|peer| peer.caught_up)
    }

    /// Returns whether a peer has reported that it holds all content named by this device's heads.
    pub(super) fn holds_all(&self, peer: &Peer) -> bool {
        self.digest.is_some() && [peer.received_digest, peer.confirmations.summarized].contains(&self.digest)
    }

    pub(super) fn is_pushing(&self) -> bool {
        self.map.values().any(|peer| peer.pushes > 0)
    }

    /// Invalidates the cached digest of all heads.
    pub(super) fn heads_moved(&mut self) {
        self.digest = None;
        self.idle_rounds = 0;
    }

    /// Resets what was exchanged about a group that this device leaves; the connections stay until the network closes them.
    pub(super) fn forget_group(&mut self) {
        self.requests.clear();
        self.checks = Checks::default();
        self.answers = Answers::default();
        self.summaries = Summaries::default();
        self.vault = VaultLink::default();
        for peer in self.map.values_mut() {
            peer.pulling = false;
            peer.pushes = 0;
            peer.sent_digest = None;
            peer.received_digest = None;
            peer.confirmations = Confirmations::default();
            peer.in_sync = false;
            peer.lacks = None;
            peer.receipt = None;
            peer.ask_at = None;
            peer.not_before = None;
            peer.caught_up = false;
            peer.answer_deadline = None;
        }
        self.heads_moved();
    }

    pub(super) fn ask(&mut self, to: DeviceId, asked: Asked, request: Request, cx: &mut Context<'_>) {
        self.next_request += 1;
        let id = RequestId(self.next_request);
        self.requests.insert(id, (to, asked));
        cx.emit(Output::Request { to, id, request });
    }

    /// Returns whether a request of one of these kinds awaits the device's response.
    fn awaits(&self, device: &DeviceId, kinds: &[Asked]) -> bool {
        let mut requests = self.requests.values();
        requests.any(|(to, asked)| to == device && kinds.contains(asked))
    }

    pub(super) fn disconnected(&mut self, device: DeviceId, global: &GlobalState, cx: &mut Context<'_>) {
        // A handshake cannot continue on the next connection, and must not keep a new one from starting.
        self.requests
            .retain(|_, (to, asked)| *to != device || !matches!(asked, Asked::Hello | Asked::Redeem));
        self.summaries.disconnected(&device);
        self.answers.disconnected(&device, cx);
        if self.map.remove(&device).is_some() && global.replica.is_member(&device) {
            cx.notify(Notification::PeerDisconnected { device });
        }
        if self.map.is_empty() {
            self.round = None;
        }
    }

    /// Compares heads with all connected members again. Answers to earlier requests no longer count as catching up.
    pub(super) fn compare_again(&mut self, global: &GlobalState, now: BootInstant) {
        self.requests
            .retain(|_, (_, asked)| !matches!(asked, Asked::Heads | Asked::Pull));
        for (device, peer) in &mut self.map {
            (peer.caught_up, peer.pulling) = (false, false);
            if global.replica.is_member(device) {
                peer.ask_at = peer.not_before.max(Some(now));
            }
        }
    }

    pub(super) fn ask_heads(&mut self, device: DeviceId, global: &GlobalState, cx: &mut Context<'_>) {
        if let Some(peer) = self.map.get_mut(&device) {
            peer.ask_at = None;
            if peer.pulling {
                return;
            }
        }
        let digest = self.digest(global);
        self.ask(device, Asked::Heads, Request::Heads { digest }, cx);
    }

    pub(super) fn pull(&mut self, device: DeviceId, global: &GlobalState, cx: &mut Context<'_>) {
        let Some(peer) = self.map.get_mut(&device) else {
            return;
        };
        if peer.pulling {
            return;
        }
        peer.pulling = true;
        let max_bytes = peer.page.bytes();
        let have = global.replica.have(cx.store());
        self.ask(device, Asked::Pull, Request::Pull { have, max_bytes }, cx);
    }

    /// Handles a broadcast, a hint that a peer has a new event.
    pub(super) fn gossip(
        &mut self,
        from: DeviceId,
        message: &GossipMessage,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let GossipMessage::EventAnnounced { author, seq, .. } = message;
        if !self.may_announce(from, global, cx) {
            return;
        }
        let known = global.replica.logs.get(&author.short()).map_or(0, LogState::size);
        if *seq >= known {
            self.ask_at(&from, cx.now.boot.after(timers::GOSSIP_GRACE));
        }
    }

    /// Reports to the members, once per digest, that this device holds all content named by its heads.
    pub(super) fn announce_in_sync(&mut self, global: &GlobalState, folder: &Folder, cx: &mut Context<'_>) {
        self.collect_confirmations(global, cx.now.boot);
        if folder.state.phase != Phase::Running
            || folder.state.halted
            || folder.work.outstanding() > 0
            || folder.ignoring.is_walking()
            || !folder.is_all_published()
        {
            return;
        }
        let leaves_out = folder.ignoring.leaves_out() || !folder.selection.rules.is_empty();
        if std::mem::replace(&mut self.told_leaves_out, leaves_out) != leaves_out {
            self.announce_again();
        }
        let digest = self.digest(global);
        self.summaries.announce(digest, cx.now.boot);
        let outdated: Vec<DeviceId> = self
            .map
            .iter()
            .filter(|(device, peer)| {
                peer.caught_up && peer.sent_digest != Some(digest) && global.replica.is_member(device)
            })
            .filter(|(device, peer)| self.reports_to(device, peer, global))
            .map(|(device, _)| *device)
            .collect();
        for device in outdated {
            if let Some(peer) = self.map.get_mut(&device) {
                peer.sent_digest = Some(digest);
                peer.in_sync = peer.received_digest == Some(digest);
            }
            self.ask(device, Asked::InSync, Request::InSync { digest, leaves_out }, cx);
        }
    }

    /// Makes the next announcement go to every peer, even if it repeats the last.
    pub(super) fn announce_again(&mut self) {
        self.map.values_mut().for_each(|peer| peer.sent_digest = None);
    }

    pub(super) fn peer_statuses(&self, global: &GlobalState) -> Vec<PeerStatus> {
        let mut all = BTreeMap::new();
        for (device, role, name) in global.replica.group.iter().flat_map(|group| group.members()) {
            all.insert(*device, offline(*device, name, Some(role), global));
        }
        for (device, peer) in &self.map {
            let status = all.entry(*device).or_insert_with(|| PeerStatus {
                person: None,
                ..offline(*device, "", None, global)
            });
            status.connected = true;
            status.address = Some(peer.address.clone());
            status.near = peer.near;
            status.in_sync = self.holds_all(peer);
            status.leaves_out = peer.leaves_out;
        }
        all.into_values().collect()
    }
}
