//! Routes connections, requests and responses from peers, and their timeouts.

use std::time::Duration;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::io::{
    InboundId, MAX_PAGE_BYTES, Notification, RefuseReason, Request, RequestFailed, RequestId, Response,
};
use crate::engine::peers::pace::{FORKED_ROUND, PENALTY, PageSize};
use crate::engine::peers::summaries::Confirmations;
use crate::engine::peers::{Asked, Peer, Place, voted};
use crate::engine::replica::accept::Refused;
use crate::ids::DeviceId;
use crate::ledger::SignedEvent;

/// The time between two comparisons of heads with a random neighbour while nothing happens.
const ROUND: Duration = Duration::from_secs(60);
/// The random variation of [`ROUND`], so that devices do not send their requests at the same time.
const ROUND_JITTER_MS: u64 = 10_000;
/// The time between the last change and the comparison of heads with a neighbour.
pub(super) const QUIET: Duration = Duration::from_secs(5);
/// The delay before a peer that did not answer gets another request.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// The number of neighbours with whom heads are compared after events were pulled: the device that sent them has pushed them
/// to no other device. With one neighbour, pulled events would take minutes to reach a group of hundreds; with three it takes
/// a few times [`QUIET`].
const SPREAD: usize = 3;

impl Parts {
    /// Handles a peer's request.
    pub(super) fn request(&mut self, from: DeviceId, id: InboundId, request: Request, cx: &mut Context<'_>) {
        if !request.is_join() && !self.merge.replica.is_member(&from) {
            cx.respond(id, Response::Refused(RefuseReason::NotMember));
            return;
        }
        match request {
            Request::Heads { digest } => {
                if digest == self.peers.digest(&self.merge) {
                    cx.respond(id, Response::Same);
                } else {
                    let heads = self.merge.replica.heads();
                    cx.respond(id, Response::Heads(heads));
                    self.peers
                        .ask_at(&from, cx.now.boot.after(Duration::from_millis(50)));
                }
            }
            Request::Pull { have, max_bytes } => {
                let (have, forked) = self.merge.replica.held_by(&have, cx.store());
                let max = usize::try_from(max_bytes)
                    .unwrap_or(usize::MAX)
                    .min(MAX_PAGE_BYTES);
                let (events, more) = cx.view.events_beyond(&have, max);
                let events = events.into_iter().map(|stored| stored.event).collect();
                cx.respond(id, Response::Events { events, more, forked });
            }
            Request::Push { mut events } => {
                cx.respond(id, Response::Ack);
                self.peers.limit_pushed(from, &mut events, cx);
                self.take_events(from, events, false, cx);
                self.revoke_if_departed(from, cx);
            }
            Request::InSync { digest, leaves_out } => {
                cx.respond(id, Response::Ack);
                let same = digest == self.peers.digest(&self.merge);
                if let Some(peer) = self.peers.map.get_mut(&from) {
                    peer.received_digest = Some(digest);
                    peer.in_sync = same;
                    peer.leaves_out = leaves_out;
                    peer.lacks = None;
                }
                self.folder.work.sources_changed();
            }
            Request::Lacking { lacks, .. } => {
                cx.respond(id, Response::Ack);
                self.peers.note_lacks(&from, lacks);
            }
            Request::Holds { files, .. } => self.folder.vouch(id, &files, &self.merge, cx),
            Request::Lock(request) => {
                let voted = self.voting.vote(&from, &request, &self.merge, &self.folder, cx);
                cx.respond(id, Response::Lock(voted));
            }
            Request::Recall { resources } => {
                cx.respond(id, Response::Ack);
                self.recalled(&resources, cx);
            }
            Request::JoinHello => self.joining.join_hello(from, id, cx),
            Request::JoinRedeem(redeem) => self.join_redeem(from, id, &redeem, cx),
            Request::JoinTrustLan { name } => self.join_trust_lan(from, id, name, cx),
            Request::JoinWho => self.joining.join_who(from, id, &self.merge, &self.peers, cx),
            Request::JoinAsk {
                group,
                name,
                commitment,
            } => self
                .joining
                .join_ask(from, id, (group, name, commitment), &self.merge, &self.peers, cx),
            Request::JoinReveal { nonce } => {
                self.joining
                    .join_reveal(from, id, &nonce, &self.merge, &self.peers, cx);
            }
            Request::Present { events } => {
                self.joining
                    .present_received(from, id, &events, &mut self.merge, &mut self.peers, cx);
            }
        }
    }

    /// Handles the response to a request of this device.
    pub(super) fn response(
        &mut self,
        id: RequestId,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        let Some((from, asked)) = self.peers.requests.remove(&id) else {
            return;
        };
        self.leaving.note_confirmation(from, asked, &result, &self.merge);
        match asked {
            // The outcome of a recall is visible in the ledger; that of a report has no effect.
            Asked::Recall | Asked::Lacking => {}
            Asked::Holds(command) => self.peers.holders_answered(command, result, &mut self.folder, cx),
            Asked::Heads => self.heads_answered(from, result, cx),
            Asked::Pull => self.pull_answered(from, result, cx),
            Asked::Push => {
                if let Some(peer) = self.peers.map.get_mut(&from) {
                    peer.pushes = peer.pushes.saturating_sub(1);
                }
            }
            Asked::Lock(ask) if matches!(result, Ok(Response::Refused(RefuseReason::NotMember))) => {
                let (random, manager) = (&mut *cx.random, &mut self.holding.manager);
                manager.handle_refused(ask, cx.now.boot, &mut || random.bytes16());
            }
            Asked::Lock(ask) => self
                .holding
                .vote_answered(ask, voted(result), &mut self.folder, cx),
            Asked::Choice(no) => {
                self.choosing
                    .choice_answered(no, voted(result), &self.merge, &mut self.peers, cx);
            }
            Asked::InSync => {
                if result != Ok(Response::Ack)
                    && let Some(peer) = self.peers.map.get_mut(&from)
                {
                    // `InSync` is sent again only after the peer has answered a request for its heads: sent at once, it would
                    // be refused again.
                    peer.sent_digest = None;
                    peer.caught_up = false;
                    self.peers.ask_at(&from, cx.now.boot.after(ASK_AGAIN));
                }
            }
            Asked::Hello | Asked::Redeem | Asked::TrustLan | Asked::Present => {
                self.join_answered(from, asked, result, cx);
            }
            Asked::Who | Asked::PairAsk | Asked::PairReveal => self.pair_answered(from, asked, result, cx),
            Asked::PairEnd => {}
        }
    }

    pub(super) fn connected(
        &mut self,
        device: DeviceId,
        address: String,
        place: Place,
        cx: &mut Context<'_>,
    ) {
        if device == self.merge.replica.me {
            return;
        }
        let peer = Peer {
            address,
            local: place.local,
            near: place.near,
            pulling: false,
            page: PageSize::default(),
            pushes: 0,
            sent_digest: None,
            received_digest: None,
            confirmations: Confirmations::default(),
            in_sync: false,
            leaves_out: false,
            lacks: None,
            ask_at: None,
            not_before: None,
            caught_up: false,
            answer_deadline: None,
            refusals: 0,
        };
        self.peers.map.insert(device, peer);
        self.peers.lack_reports.resend();
        self.peers.round.get_or_insert(cx.now.boot.after(ROUND));
        if self.merge.replica.is_member(&device) {
            cx.notify(Notification::PeerConnected { device });
            self.holding.manager.voter_connected(&device, cx.now.boot);
            self.folder.leasing.unbar_all();
            self.peers.wait_for(&device, cx.now.boot);
            self.peers.ask_heads(device, &self.merge, cx);
            self.folder.work.sources_changed();
        } else {
            self.joining
                .stranger_connected(device, &self.merge, &mut self.peers, cx);
        }
    }

    fn heads_answered(
        &mut self,
        from: DeviceId,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        match result {
            Ok(Response::Same) => self.caught_up(from, cx),
            Ok(Response::Heads(heads)) => {
                let lacking = heads
                    .iter()
                    .filter(|head| self.merge.replica.lacks(head, cx.store()))
                    .count();
                if self.peers.push_own_branches(from, &heads, &self.merge, cx) {
                    self.peers.ask_at(&from, cx.now.boot.after(ASK_AGAIN));
                }
                if lacking > 0 {
                    self.peers.pull(from, &self.merge, cx);
                } else {
                    self.caught_up(from, cx);
                }
            }
            Ok(Response::Refused(_)) | Err(RequestFailed) => {
                let removed = self.folder.phase == Phase::Removed;
                self.peers.present(from, &self.merge, cx);
                self.peers.ask_at(
                    &from,
                    cx.now.boot.after(if removed { PENALTY } else { ASK_AGAIN }),
                );
            }
            Ok(_) => self.peers.misbehaved(from, "a response of the wrong type", cx),
        }
    }

    fn pull_answered(
        &mut self,
        from: DeviceId,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        if let Some(peer) = self.peers.map.get_mut(&from) {
            peer.pulling = false;
            match &result {
                Ok(_) => peer.page.arrived(),
                Err(RequestFailed) => peer.page.failed(),
            }
        }
        match result {
            Ok(Response::Events { events, more, forked }) => {
                let before = self.peers.digest(&self.merge);
                let doubts = self.merge.replica.forks.doubts();
                let good = self.take_events(from, events, true, cx);
                for device in forked {
                    self.merge.replica.forks.suspect(device);
                }
                let moved = before != self.peers.digest(&self.merge);
                if good && (doubts != self.merge.replica.forks.doubts() || (more && moved)) {
                    self.peers.pull(from, &self.merge, cx);
                } else if good && !more {
                    self.revoke_if_departed(from, cx);
                    self.caught_up(from, cx);
                    if self.merge.replica.forks.forked(self.merge.replica.me.short()) {
                        // The peer may request the events that it lacks from another machine with this device's key.
                        self.peers.ask_at(&from, cx.now.boot.after(ASK_AGAIN));
                    }
                } else {
                    self.peers.ask_at(&from, cx.now.boot.after(PENALTY));
                }
            }
            Ok(Response::Refused(_)) | Err(RequestFailed) => {
                self.peers.ask_at(&from, cx.now.boot.after(ASK_AGAIN));
            }
            Ok(_) => self.peers.misbehaved(from, "a response of the wrong type", cx),
        }
    }

    /// Applies a peer's events in order; returns `false` if one was invalid.
    fn take_events(
        &mut self,
        from: DeviceId,
        events: Vec<SignedEvent>,
        is_pull: bool,
        cx: &mut Context<'_>,
    ) -> bool {
        let mut strangers = false;
        for event in events {
            match self.accept(&event, cx) {
                Ok(()) => {
                    self.peers.quiet = Some(cx.now.boot.after(QUIET));
                    self.peers.pulled |= is_pull;
                    self.peers.ask_all_of_branches(&event, cx.now, &self.merge);
                }
                Err(Refused::Known) => {}
                Err(Refused::Stranger) => strangers = true,
                Err(Refused::Gap) => {
                    if !self.peers.is_paused(&from, cx.now) {
                        self.peers.pull(from, &self.merge, cx);
                    }
                    return true;
                }
                Err(Refused::Fork(device)) => {
                    // Once it has received earlier heads, a peer sends branches before the events that depend on them.
                    if !self.merge.replica.forks.suspect(device) && is_pull {
                        self.peers
                            .misbehaved(from, "an event on an unknown branch of a log", cx);
                        return false;
                    }
                    if !self.peers.is_paused(&from, cx.now) {
                        self.peers.pull(from, &self.merge, cx);
                    }
                    return true;
                }
                Err(Refused::Bad(reason)) => {
                    self.peers.misbehaved(from, reason, cx);
                    return false;
                }
            }
        }
        if strangers && !is_pull && !self.peers.is_paused(&from, cx.now) {
            self.peers.pull(from, &self.merge, cx);
        }
        true
    }

    /// Handles that a peer has no events that this device lacks.
    fn caught_up(&mut self, from: DeviceId, cx: &mut Context<'_>) {
        if let Some(peer) = self.peers.map.get_mut(&from) {
            peer.caught_up = true;
            peer.answer_deadline = None;
        }
        if self.folder.phase == Phase::CatchingUp {
            self.ledger_complete(cx);
        }
    }

    /// Sends all requests and reports that are due.
    pub(super) fn sync_timeout(&mut self, cx: &mut Context<'_>) {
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
