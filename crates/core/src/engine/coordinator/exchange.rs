//! Routes connections, requests and responses from peers.

use std::ops::ControlFlow;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{InboundId, Notification, RefuseReason, Request, RequestFailed, RequestId, Response};
use crate::engine::membership::entry::JoinOutcome;
use crate::engine::peers::exchange::Intake;
use crate::engine::peers::receipts::Receipt;
use crate::engine::peers::{Asked, Locality, voted};
use crate::ids::DeviceId;
use crate::ledger::SignedEvent;

impl Parts {
    /// Handles a peer's request.
    pub(super) fn request(&mut self, from: DeviceId, id: InboundId, request: Request, cx: &mut Context<'_>) {
        if !request.is_join() && !self.global.replica.is_member(&from) {
            cx.respond(id, Response::Refused(RefuseReason::NotMember));
            return;
        }
        match request {
            Request::Heads { digest } => {
                self.peers.answer_heads(from, id, digest, &self.global, cx);
            }
            Request::Pull { have, max_bytes } => {
                self.folder.unsent.clear(cx);
                let events = self.global.replica.page_beyond(&have, max_bytes, cx);
                cx.respond(id, events);
            }
            Request::Push { mut events } => {
                cx.respond(id, Response::Ack);
                self.peers.limit_pushed(from, &mut events, cx);
                self.take_events(from, events, false, cx);
                self.revoke_if_departed(from, cx);
            }
            Request::InSync { digest, leaves_out } => {
                cx.respond(id, Response::Ack);
                self.peers.note_in_sync(from, digest, leaves_out, &self.global);
                self.folder.work.sources_changed(false);
                self.peers.lack_reports.resend_receipt();
            }
            Request::Lacking { lacks, .. } => {
                cx.respond(id, Response::Ack);
                self.peers.note_lacks(&from, lacks);
            }
            Request::Holds { digest, files } => {
                let receipt = Receipt::read(digest, &files, &*self.folder.ignoring.rules());
                if let (Some(receipt), Some(peer)) = (receipt, self.peers.get_mut(&from)) {
                    peer.receipt = Some(receipt);
                    cx.respond(id, Response::Ack);
                    self.cancel_stuck(cx);
                    return self.cancel_lost(cx);
                }
                self.peers
                    .copies_asked((from, id), digest, files, &self.global, &self.folder, cx);
            }
            Request::Lock(request) => {
                let voted = self.voting.vote(&from, &request, &self.global, &self.folder, cx);
                cx.respond(id, Response::Lock(voted));
            }
            Request::Recall { resources } => {
                cx.respond(id, Response::Ack);
                self.recalled(&resources, cx);
            }
            Request::JoinHello => self.joining.join_hello(from, id, cx),
            Request::JoinRedeem(redeem) => {
                let member = self.joining.invited_member(from, &redeem, &self.global, cx);
                let response = self.admit(from, member, cx);
                cx.respond(id, response);
            }
            Request::JoinTrustLan { name } => {
                let member = self.joining.trusted_member(from, name, &self.global, &self.peers);
                let response = self.admit(from, member, cx);
                cx.respond(id, response);
            }
            Request::JoinWho => self.joining.join_who(from, id, &self.global, &self.peers, cx),
            Request::JoinAsk {
                group,
                name,
                commitment,
            } => self
                .joining
                .join_ask(from, id, (group, name, commitment), &self.global, &self.peers, cx),
            Request::JoinReveal { nonce } => {
                self.joining
                    .join_reveal(from, id, &nonce, &self.global, &self.peers, cx);
            }
            Request::Present { events } => {
                self.joining
                    .present_received(from, id, &events, &mut self.global, &mut self.peers, cx);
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
        self.leaving.note_confirmation(from, asked, &result, &self.global);
        match asked {
            // The outcome of a recall is visible in the ledger; that of a report has no effect.
            Asked::Recall | Asked::Lacking => {}
            Asked::Holds(command) => self.peers.holders_answered(command, from, result, cx),
            Asked::Heads => {
                self.check_own_log(&result, cx);
                if self
                    .peers
                    .heads_answered(from, result, &mut self.global, &self.folder, cx)
                {
                    self.caught_up(from, cx);
                }
            }
            Asked::Pull => self.pull_answered(from, result, cx),
            Asked::Push => self.peers.push_answered(from),
            Asked::Lock(ask) if matches!(result, Ok(Response::Refused(RefuseReason::NotMember))) => {
                self.holding.voter_refused(ask, cx);
            }
            Asked::Lock(ask) => self
                .holding
                .vote_answered(ask, voted(result), &mut self.folder, cx),
            Asked::Choice(no) => {
                self.election
                    .choice_answered(no, voted(result), &self.global, &mut self.peers, cx);
            }
            Asked::InSync if result == Ok(Response::Ack) => {}
            Asked::InSync => self.peers.in_sync_refused(from, cx),
            Asked::Hello | Asked::Redeem | Asked::TrustLan | Asked::Present => {
                match self.joining.join_answered(
                    from,
                    (asked, result),
                    &self.global,
                    &mut self.folder,
                    &mut self.peers,
                    cx,
                ) {
                    Some(JoinOutcome::Admitted(admission)) => self.joined(&admission, cx),
                    Some(JoinOutcome::Removed) => {
                        self.holding.become_removed(&self.global, &mut self.folder, cx);
                    }
                    None => {}
                }
            }
            Asked::Who | Asked::PairAsk | Asked::PairReveal => {
                if let Some(admission) =
                    self.joining
                        .pair_answered(from, asked, result, &mut self.global, &mut self.peers, cx)
                {
                    self.joined(&admission, cx);
                }
            }
            Asked::PairEnd => {}
        }
    }

    pub(super) fn connected(
        &mut self,
        device: DeviceId,
        address: String,
        locality: Locality,
        cx: &mut Context<'_>,
    ) {
        if device == self.global.replica.me {
            return;
        }
        self.peers.add_peer(device, address, locality, cx.now.boot);
        if self.global.replica.is_member(&device) {
            cx.notify(Notification::PeerConnected { device });
            self.holding.manager.voter_connected(&device, cx.now.boot);
            self.folder.leasing.unbar_all();
            self.peers.wait_for(&device, cx.now.boot);
            self.peers.ask_heads(device, &self.global, cx);
            self.folder.work.sources_changed(true);
        } else {
            self.joining
                .stranger_connected(device, &self.global, &mut self.peers, cx);
        }
    }

    fn pull_answered(
        &mut self,
        from: DeviceId,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        let Some((events, page)) = self.peers.page_arrived(from, result, &self.global, cx) else {
            return;
        };
        let good = self.take_events(from, events, true, cx);
        if self.peers.page_applied(from, page, good, &mut self.global, cx) {
            self.revoke_if_departed(from, cx);
            self.caught_up(from, cx);
            self.peers.ask_again_if_forked(from, &self.global, cx);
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
        let mut intake = Intake::new(from, is_pull);
        for event in events {
            let result = self.accept(&event, cx);
            if let ControlFlow::Break(good) =
                self.peers
                    .event_taken(&mut intake, &event, result, &mut self.global, cx)
            {
                return good;
            }
        }
        self.peers.end_intake(&intake, &self.global, cx);
        true
    }

    /// Learns from a member's heads whether it has events of this device that are missing here.
    fn check_own_log(&mut self, answer: &Result<Response, RequestFailed>, cx: &mut Context<'_>) {
        let heads = match answer {
            Ok(Response::Same) => &[][..],
            Ok(Response::Heads(heads)) => heads,
            _ => return,
        };
        let (me, replica) = (self.global.replica.me.short(), &mut self.global.replica);
        let is_behind = heads
            .iter()
            .any(|head| head.device == me && replica.lacks(head, cx.store()));
        self.log_checked(!is_behind, cx);
    }

    /// Handles that a peer has no events that this device lacks.
    fn caught_up(&mut self, from: DeviceId, cx: &mut Context<'_>) {
        self.peers.note_caught_up(from);
        if self.folder.state.phase == Phase::CatchingUp {
            self.ledger_complete(cx);
        }
    }
}
