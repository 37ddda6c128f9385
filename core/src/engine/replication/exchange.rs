//! Handling of requests from connected devices, and of their responses to this device's requests.

use std::time::Duration;

use crate::engine::replication::pace::ASK_AGAIN;
use crate::engine::replication::{Asked, voted};
use crate::engine::{
    Context, InboundId, MAX_PAGE_BYTES, Parts, RefuseReason, Request, RequestFailed, RequestId, Response,
};
use crate::ids::DeviceId;

impl Parts {
    /// Handles a peer's request.
    pub(in crate::engine) fn request(
        &mut self,
        from: DeviceId,
        id: InboundId,
        request: Request,
        cx: &mut Context<'_>,
    ) {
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
            Request::Holds { files, .. } => self.vouch(id, &files, cx),
            Request::Lock(request) => {
                let voted = self.vote(&from, &request, cx);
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
            } => self.join_ask(from, id, group, name, commitment, cx),
            Request::JoinReveal { nonce } => self.join_reveal(from, id, &nonce, cx),
            Request::Present { events } => self.present_received(from, id, &events, cx),
        }
    }

    /// Handles the response to a request of this device.
    pub(in crate::engine) fn response(
        &mut self,
        id: RequestId,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        let Some((from, asked)) = self.peers.requests.remove(&id) else {
            return;
        };
        self.note_confirmation(from, asked, &result);
        match asked {
            // The outcome of a recall is visible in the ledger; that of a report has no effect.
            Asked::Recall | Asked::Lacking => {}
            Asked::Holds(command) => self.holders_answered(command, result, cx),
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
}
