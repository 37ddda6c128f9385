//! Handles swarm events.

use libp2p::core::ConnectedPoint;
use libp2p::gossipsub::{self, MessageAcceptance};
use libp2p::multiaddr::Protocol;
use libp2p::request_response::{self, ResponseChannel};
use libp2p::swarm::{ConnectionId, DialError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Stream, identify};
use p2p_sync_core::engine::{GossipMessage, RefuseReason, Request, RequestFailed, Response};
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::ledger::{EventError, Header};
use p2p_sync_proto::peer::v1 as wire;
use prost::Message;
use tokio::time::Instant;

use super::{ANSWER_LINGER, NetworkService};
use crate::NetworkEvent;
use crate::address::{at_router, best_first};
use crate::behaviour::{BehaviourEvent, MAX_GOSSIP, MemberBehaviourEvent};
use crate::codec::{LanQuestion, SeenQuestion};
use crate::convert::gossip_from_wire;
use crate::identity::device_of;
use crate::links::Link;
use crate::pending::Rpc;
use crate::port;

impl NetworkService {
    pub(super) fn handle_swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.handle_behaviour(event),
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            } => self.handle_established(peer_id, connection_id, &endpoint),
            SwarmEvent::ConnectionClosed {
                peer_id,
                connection_id,
                cause,
                ..
            } => {
                tracing::debug!(peer = %peer_id, ?cause, "Connection closed");
                self.handle_closed(peer_id, connection_id);
            }
            SwarmEvent::OutgoingConnectionError {
                connection_id,
                error,
                peer_id,
            } => {
                tracing::debug!(%error, "Dialling failed");
                self.note_dial_error(peer_id, &error);
                let is_known = self.dialer.failed(connection_id, Instant::now());
                if let (Some(peer), DialError::Transport(tried), false) = (peer_id, error, is_known) {
                    self.not_punched(peer, tried.into_iter().map(|(address, _)| address));
                }
            }
            SwarmEvent::IncomingConnectionError { error, .. } => {
                tracing::debug!(%error, "An incoming connection failed");
            }
            SwarmEvent::NewListenAddr { address, .. } => self.address_came(address),
            SwarmEvent::NewExternalAddrCandidate { address } => {
                if !self.slot.is_lobby() {
                    self.add_punch_address(&address);
                }
                self.note_seen_at(address);
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => self.address_went(&address),
            SwarmEvent::ListenerClosed { listener_id, .. } if self.place_closed(listener_id) => {}
            SwarmEvent::ListenerClosed {
                addresses,
                reason: Err(error),
                ..
            } => {
                for address in addresses {
                    let reason = error.to_string();
                    self.emit(NetworkEvent::ListenFailed { address, reason });
                }
            }
            SwarmEvent::ListenerError { error, .. } => {
                tracing::debug!(%error, "Accepting a connection failed");
            }
            _ => {}
        }
    }

    fn handle_behaviour(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Members(MemberBehaviourEvent::Ledger(event)) => {
                self.handle_rpc(Rpc::Ledger, event);
            }
            BehaviourEvent::Members(MemberBehaviourEvent::Addresses(event)) => self.handle_addresses(event),
            BehaviourEvent::Members(MemberBehaviourEvent::Summaries(event)) => self.handle_summary(event),
            BehaviourEvent::Members(MemberBehaviourEvent::Gossip(event)) => self.handle_gossip(event),
            BehaviourEvent::Members(MemberBehaviourEvent::Identify(event)) => self.handle_identify(event),
            BehaviourEvent::Members(MemberBehaviourEvent::Streams(())) => {}
            BehaviourEvent::Members(MemberBehaviourEvent::Relay(event)) => {
                tracing::debug!(?event, "Relay event");
            }
            BehaviourEvent::Members(MemberBehaviourEvent::Punch(event)) => {
                tracing::debug!(?event, "Hole punching event");
            }
            BehaviourEvent::RelayClient(event) => self.handle_relay_client(&event),
            BehaviourEvent::Seen(event) => self.handle_seen(event),
            BehaviourEvent::Join(event) => self.handle_rpc(Rpc::Join, event),
            BehaviourEvent::Lan(event) => self.handle_lan(event),
            BehaviourEvent::Limits(never) | BehaviourEvent::Paused(never) => match never {},
        }
    }

    fn handle_established(&mut self, peer: PeerId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        let now = Instant::now();
        let Ok(device) = device_of(&peer) else {
            self.swarm.close_connection(connection);
            return;
        };
        let address = other_end(peer, endpoint);
        let is_relayed = endpoint.is_relayed();
        if is_relayed {
            self.dialer.connected_through_other(connection, peer, now);
        } else if self.dialer.connected(connection, peer, now) {
            self.swarm.close_connection(connection);
            return;
        }
        let is_member = self.swarm.behaviour().members.is_member(&peer);
        if !is_member && self.is_relay(&peer) {
            self.swarm.behaviour_mut().seen.send_request(&peer, SeenQuestion);
        }
        if is_member && endpoint.is_dialer() && !is_relayed {
            self.dialer.reached(peer, &address, now);
            self.publish_doors();
        } else if endpoint.is_dialer() && !is_relayed {
            self.dialer.reached_stranger(peer, &address);
        }
        if endpoint.is_listener() {
            self.replace_older(&peer, &address, now);
        }
        let link = Link {
            address,
            since: now,
            is_open: self
                .swarm
                .behaviour()
                .members
                .is_open_connection(&peer, connection),
        };
        self.links.add(peer, device, connection, link, now);
        // The peer may have restarted.
        self.sharing.forget(&peer);
        self.publish_open();
        self.report_connected(&peer);
        self.ask_lan(&peer);
    }

    fn handle_closed(&mut self, peer: PeerId, connection: ConnectionId) {
        let now = Instant::now();
        let is_last_direct = self.links.is_last_direct(&peer, connection);
        let was_relayed = self.links.has_relayed(&peer);
        let last = self.links.remove(&peer, connection);
        self.publish_open();
        if was_relayed && !self.links.has_relayed(&peer) {
            self.dialer.disconnected_through_other(&peer, now);
        }
        let is_silent = last.as_ref().is_some_and(|entry| !entry.has_spoken);
        if is_silent && !self.is_relay(&peer) && !self.swarm.behaviour().members.is_member(&peer) {
            // Most often another libp2p program: mDNS finds them all.
            self.dialer.set_welcome(peer, false);
        }
        if is_last_direct {
            self.dialer.disconnected(peer, now);
            self.after_loss(peer, now);
        }
        let Some(entry) = last else {
            self.report_connected(&peer);
            return;
        };
        let members = &self.swarm.behaviour().members;
        let was_member = entry.reported.is_some_and(|reported| reported.member);
        if members.is_member(&peer) && !was_member {
            // Closed to be made anew with a member's rights.
            self.dialer.hurry(peer, now);
        }
        self.sharing.forget(&peer);
        self.lan_groups.remove(&peer);
        if entry.reported.is_some() {
            self.emit(NetworkEvent::Disconnected { device: entry.device });
        }
    }

    pub(super) fn handle_stream(&mut self, peer: PeerId, stream: Stream) {
        if !self.swarm.behaviour().members.is_member(&peer) {
            return;
        }
        if let Ok(from) = device_of(&peer) {
            self.emit(NetworkEvent::Stream { from, stream });
        }
    }

    pub(super) fn answer(&mut self, rpc: Rpc, channel: ResponseChannel<Response>, response: Response) {
        let behaviour = self.swarm.behaviour_mut();
        let sent = match rpc {
            Rpc::Ledger => behaviour
                .members
                .inner_mut()
                .ledger
                .send_response(channel, response),
            Rpc::Join => behaviour.join.send_response(channel, response),
        };
        if sent.is_err() {
            tracing::debug!("Cannot send a response: the connection closed or timed out");
        }
    }

    fn handle_rpc(&mut self, rpc: Rpc, event: request_response::Event<Request, Response>) {
        let settled = match event {
            request_response::Event::Message { peer, message, .. } => match message {
                request_response::Message::Request {
                    request_id,
                    request,
                    channel,
                } => {
                    self.handle_request(rpc, peer, request_id, request, channel);
                    None
                }
                request_response::Message::Response { request_id, response } => {
                    self.note_welcome(peer, &response);
                    self.settle(rpc, request_id, Ok(response))
                }
            },
            request_response::Event::OutboundFailure {
                peer,
                request_id,
                error,
                ..
            } => {
                tracing::debug!(%peer, ?rpc, %error, "A request failed");
                self.settle(rpc, request_id, Err(RequestFailed))
            }
            request_response::Event::InboundFailure {
                peer,
                request_id,
                error,
                ..
            } => {
                tracing::debug!(%peer, ?rpc, %error, "An incoming request failed");
                self.pending.settle_inbound(rpc, request_id)
            }
            request_response::Event::ResponseSent { peer, request_id, .. } => {
                if let Some(entry) = self.links.get_mut(&peer) {
                    entry.answer_sent(Instant::now() + ANSWER_LINGER);
                }
                self.pending.settle_inbound(rpc, request_id)
            }
        };
        if let Some(peer) = settled {
            self.regate(&peer);
        }
    }

    /// A removed device may know of its removal only by what others answer.
    fn note_welcome(&mut self, peer: PeerId, response: &Response) {
        match response {
            Response::Removed { .. } | Response::Refused(RefuseReason::NotMember) => {
                self.dialer.set_welcome(peer, false);
            }
            Response::Accepted { .. } => self.dialer.set_welcome(peer, true),
            _ => {}
        }
    }

    fn settle(
        &mut self,
        rpc: Rpc,
        request: request_response::OutboundRequestId,
        result: Result<Response, RequestFailed>,
    ) -> Option<PeerId> {
        let (peer, id) = self.pending.settle_outbound(rpc, request)?;
        self.emit(NetworkEvent::Response { id, result });
        if rpc == Rpc::Ledger {
            let next = self.turns.ended(&peer);
            self.send_in_turn(peer, next);
        }
        Some(peer)
    }

    fn handle_request(
        &mut self,
        rpc: Rpc,
        peer: PeerId,
        request_id: request_response::InboundRequestId,
        request: Request,
        channel: ResponseChannel<Response>,
    ) {
        let Ok(from) = device_of(&peer) else {
            return;
        };
        // A connection outlives its membership by a moment.
        if rpc == Rpc::Ledger && !self.swarm.behaviour().members.is_member(&peer) {
            return;
        }
        if rpc == Rpc::Join {
            self.links.busy(&peer, Instant::now());
        }
        match self.pending.admit(rpc, peer, request_id, channel) {
            Ok(id) => self.emit(NetworkEvent::Request { from, id, request }),
            Err(channel) => self.answer(rpc, channel, Response::Refused(RefuseReason::Busy)),
        }
    }

    fn handle_gossip(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message {
                propagation_source,
                message_id,
                message,
            } => {
                let verdict = self.judge(&propagation_source, &message.data);
                let acceptance = match &verdict {
                    Ok(_) => MessageAcceptance::Accept,
                    Err(acceptance) => *acceptance,
                };
                let gossip = &mut self.swarm.behaviour_mut().members.inner_mut().gossip;
                gossip.report_message_validation_result(&message_id, &propagation_source, acceptance);
                if let (Ok(message), Ok(from)) = (verdict, device_of(&propagation_source)) {
                    self.emit(NetworkEvent::Gossip { from, message });
                }
            }
            gossipsub::Event::SlowPeer { peer_id, .. } => {
                tracing::debug!(peer = %peer_id, "A peer does not keep up with broadcasts");
            }
            gossipsub::Event::Subscribed { .. }
            | gossipsub::Event::Unsubscribed { .. }
            | gossipsub::Event::GossipsubNotSupported { .. } => {}
        }
    }

    /// Rejects what is provably bad, and ignores what cannot be judged: an author unknown here, a newer format.
    fn judge(&self, source: &PeerId, bytes: &[u8]) -> Result<GossipMessage, MessageAcceptance> {
        let members = &self.swarm.behaviour().members;
        if !members.is_member(source) || bytes.len() > MAX_GOSSIP {
            return Err(MessageAcceptance::Ignore);
        }
        let message = wire::GossipMessage::decode(bytes).map_err(|_| MessageAcceptance::Reject)?;
        if message.kind.is_none() {
            return Err(MessageAcceptance::Ignore);
        }
        let message = gossip_from_wire(message).map_err(|_| MessageAcceptance::Reject)?;
        let GossipMessage::EventAnnounced {
            author, seq, header, ..
        } = &message;
        let header = Header::from_bytes(header).map_err(|error| match error {
            EventError::Version(_) => MessageAcceptance::Ignore,
            _ => MessageAcceptance::Reject,
        })?;
        if header.author != *author || header.seq != *seq {
            return Err(MessageAcceptance::Reject);
        }
        let is_known = crate::peer_of(author)
            .is_ok_and(|peer| members.is_member(&peer) || peer == *self.swarm.local_peer_id());
        if !is_known {
            return Err(MessageAcceptance::Ignore);
        }
        Ok(message)
    }

    /// Records where a member listens, to dial it after a lost connection and to share the addresses with other
    /// members.
    fn handle_identify(&mut self, event: identify::Event) {
        let identify::Event::Received {
            connection_id,
            peer_id,
            info,
        } = event
        else {
            return;
        };
        let Some(entry) = self.links.get(&peer_id) else {
            return;
        };
        if let Some(link) = entry.links.get(&connection_id) {
            self.dial_log.identified(peer_id, &info, &link.address, |peer| {
                self.links.get(peer).is_some()
            });
            let mut listening = best_first(info.listen_addrs, &link.address);
            let router = entry.direct().and_then(|seen_at| at_router(&listening, seen_at));
            listening.splice(0..0, router);
            self.dialer.announced(peer_id, listening, Instant::now());
            self.publish_doors();
        }
    }

    fn handle_lan(&mut self, event: request_response::Event<LanQuestion, Option<GroupId>>) {
        let request_response::Event::Message { peer, message, .. } = event else {
            return;
        };
        match message {
            request_response::Message::Request { channel, .. } => self.answer_lan(&peer, channel),
            request_response::Message::Response { response, .. } => {
                let Ok(device) = device_of(&peer) else {
                    return;
                };
                if let Some(entry) = self.links.get_mut(&peer) {
                    entry.has_spoken = true;
                }
                if self.lan_groups.insert(peer, response) != Some(response) {
                    self.emit(NetworkEvent::LanPeer {
                        device,
                        group: response,
                    });
                }
            }
        }
    }

    /// Answers only the local network: the question may also come from far, through an address that the user gave.
    fn answer_lan(&mut self, peer: &PeerId, channel: ResponseChannel<Option<GroupId>>) {
        let link = self.links.get(peer).and_then(|entry| entry.links.values().next());
        let is_near =
            self.dialer.is_discovered(peer) || link.is_some_and(|link| port::is_local(&link.address));
        let Some(group) = self.announced.filter(|_| is_near) else {
            return;
        };
        if let Some(lan) = self.swarm.behaviour_mut().lan.as_mut() {
            // An error means that the connection is gone.
            let _gone = lan.send_response(channel, group);
        }
    }
}

/// Returns where a peer is. libp2p names only the peer at the other end of a connection that was made through a relay.
fn other_end(peer: PeerId, endpoint: &ConnectedPoint) -> Multiaddr {
    match endpoint {
        ConnectedPoint::Listener { local_addr, .. } if endpoint.is_relayed() => {
            local_addr.clone().with(Protocol::P2p(peer))
        }
        _ => endpoint.get_remote_address().clone(),
    }
}
