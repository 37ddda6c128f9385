//! Sends the engine's requests, responses and broadcasts.

use libp2p::PeerId;
use libp2p::gossipsub::PublishError;
use p2p_sync_core::engine::{GossipMessage, InboundId, Request, RequestFailed, RequestId, Response};
use p2p_sync_core::ids::DeviceId;
use prost::Message as _;
use tokio::time::Instant;

use super::NetworkService;
use crate::NetworkEvent;
use crate::behaviour::{MAX_GOSSIP, topic};
use crate::convert::gossip_to_wire;
use crate::identity::peer_of;
use crate::pending::Rpc;
use crate::turns::Admitted;

impl NetworkService {
    pub(super) fn send_request(&mut self, to: DeviceId, id: RequestId, request: Request) {
        let Ok(peer) = peer_of(&to) else {
            self.fail(id);
            return;
        };
        if request.is_join() {
            if !self.send_to(peer, id, request) {
                self.fail(id);
            }
            return;
        }
        match self.turns.admit(peer, (id, request)) {
            Admitted::Now(next) => self.send_in_turn(peer, Some(next)),
            Admitted::Later => {}
            Admitted::Never((id, _)) => self.fail(id),
        }
    }

    /// Sends a request whose turn it is. What cannot be sent fails, and the next one takes its place.
    pub(super) fn send_in_turn(&mut self, peer: PeerId, mut next: Option<(RequestId, Request)>) {
        while let Some((id, request)) = next {
            if self.send_to(peer, id, request) {
                return;
            }
            self.fail(id);
            next = self.turns.ended(&peer);
        }
    }

    fn fail(&mut self, id: RequestId) {
        let result = Err(RequestFailed);
        self.emit(NetworkEvent::Response { id, result });
    }

    /// Sends a request; `false` if no connection of the peer takes it.
    fn send_to(&mut self, peer: PeerId, id: RequestId, request: Request) -> bool {
        let behaviour = self.swarm.behaviour_mut();
        let (rpc, wire_id) = if request.is_join() {
            // A device without selectors would accept the join, but never be connected as a member.
            if self.links.get(&peer).is_none() || self.slot.is_relay(&peer) {
                return false;
            }
            self.links.busy(&peer, Instant::now());
            (Rpc::Join, behaviour.join.send_request(&peer, request))
        } else {
            if !behaviour.members.is_member(&peer) || !behaviour.members.is_open(&peer) {
                return false;
            }
            let ledger = &mut behaviour.members.inner_mut().ledger;
            (Rpc::Ledger, ledger.send_request(&peer, request))
        };
        self.pending.asked(rpc, wire_id, peer, id);
        true
    }

    pub(super) fn send_response(&mut self, id: InboundId, response: Response) {
        let Some(waiting) = self.pending.take(id) else {
            tracing::debug!(?id, "A response arrived too late");
            return;
        };
        self.answer(waiting.rpc, waiting.channel, response);
    }

    pub(super) fn publish(&mut self, message: GossipMessage) {
        let bytes = gossip_to_wire(message).encode_to_vec();
        if bytes.len() > MAX_GOSSIP {
            tracing::debug!(bytes = bytes.len(), "A change is too large to broadcast");
            return;
        }
        let gossip = &mut self.swarm.behaviour_mut().members.inner_mut().gossip;
        match gossip.publish(topic(), bytes) {
            Ok(_) | Err(PublishError::NoPeersSubscribedToTopic | PublishError::Duplicate) => {}
            Err(error) => tracing::debug!(%error, "A broadcast was not sent"),
        }
    }
}
