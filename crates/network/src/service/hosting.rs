//! Applies the state of the shared port to this folder's swarm: discovered devices, the mapped address and listen errors.

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::NetworkBehaviour as _;
use libp2p::swarm::behaviour::{FromSwarm, NewExternalAddrCandidate};
use tokio::time::Instant;

use super::NetworkService;
use crate::NetworkEvent;
use crate::host::HostState;
use crate::port::{socket_of, with_port};

impl NetworkService {
    pub(super) fn handle_host(&mut self, state: HostState) {
        let now = Instant::now();
        let before = std::mem::replace(&mut self.host_state, state.clone());
        for (address, reason) in state.failed.difference(&before.failed).cloned() {
            self.emit(NetworkEvent::ListenFailed { address, reason });
        }
        for (peer, address) in before.discovered.difference(&state.discovered) {
            self.dialer.expired(*peer, address);
        }
        for (peer, address) in state.discovered.difference(&before.discovered) {
            tracing::debug!(%peer, %address, "Found on the local network");
            self.dialer.discovered(*peer, address, now);
            self.report_connected(peer);
        }
        if state.mapped == before.mapped {
            return;
        }
        // Members learn the address through libp2p's identify protocol.
        if let Some(old) = before.mapped {
            self.swarm.remove_external_address(&old);
            self.emit(NetworkEvent::NotListening(old));
        }
        if let Some(new) = state.mapped {
            self.swarm.add_external_address(new.clone());
            self.emit(NetworkEvent::Listening(new));
        }
        self.push_addresses();
    }

    /// Sends this device's addresses to all connected members. libp2p does that by itself only when a listener changes.
    pub(super) fn push_addresses(&mut self) {
        let peers = self.open.borrow().clone();
        self.swarm
            .behaviour_mut()
            .members
            .inner_mut()
            .identify
            .push(peers);
    }

    /// Tells hole punching at which address others see this device.
    pub(super) fn add_punch_address(&mut self, seen: &Multiaddr) {
        if socket_of(seen).is_none() || seen.iter().any(|part| part == Protocol::P2pCircuit) {
            return;
        }
        let own_port = (!self.slot.is_lobby()).then(|| self.punch_port.get()).flatten();
        let addr = &own_port.map_or_else(|| seen.clone(), |port| with_port(seen, port));
        if let Some(punch) = self.swarm.behaviour_mut().members.inner_mut().punch.as_mut() {
            punch.on_swarm_event(FromSwarm::NewExternalAddrCandidate(NewExternalAddrCandidate {
                addr,
            }));
        }
    }
}
