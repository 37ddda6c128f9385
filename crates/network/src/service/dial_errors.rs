//! Records why members and relays cannot be reached, for `syncctl peers`.

use std::io;

use libp2p::swarm::DialError;
use libp2p::{Multiaddr, PeerId, TransportError};
use p2p_sync_daemon_support::address::host_port;

use super::NetworkService;
use crate::DialLog;
use crate::address::{Reach, is_relayed};

/// Addresses that one error names.
const MAX_ADDRESSES: usize = 2;

impl NetworkService {
    pub fn dial_log(&self) -> DialLog {
        self.dial_log.clone()
    }

    pub(super) fn note_dial_error(&self, peer: Option<PeerId>, error: &DialError) {
        let mut causes: Vec<(&Multiaddr, String)> = match error {
            DialError::Transport(tried) => tried
                .iter()
                .map(|(address, error)| (address, cause(error)))
                .collect(),
            DialError::WrongPeerId { address, .. } | DialError::LocalPeerId { address } => {
                vec![(address, "another device answers there".to_owned())]
            }
            // This device decided not to connect.
            _ => return,
        };
        causes.sort_by_key(|(address, _)| {
            (
                is_relayed(address),
                Reach::of(address).is_none(),
                Reach::of(address),
            )
        });
        self.note_unreachable(peer, &causes);
    }

    pub(super) fn note_unreachable(&self, peer: Option<PeerId>, causes: &[(&Multiaddr, String)]) {
        let is_wanted = |peer: &PeerId| self.swarm.behaviour().members.is_member(peer) || self.is_relay(peer);
        let (Some(peer), Some((first, _))) = (peer.filter(is_wanted), causes.first()) else {
            return;
        };
        let parts = causes.iter().take(MAX_ADDRESSES).map(|(address, cause)| {
            let route = if is_relayed(address) { "through " } else { "" };
            format!("{route}{}: {cause}", host_port(address))
        });
        let message = parts.collect::<Vec<_>>().join("; ");
        self.dial_log.failed(peer, is_relayed(first), message);
    }
}

/// Returns the innermost cause; libp2p wraps it once for each layer of the transport.
fn cause(error: &TransportError<io::Error>) -> String {
    let TransportError::Other(error) = error else {
        return "unsupported address".to_owned();
    };
    let chain = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let text = chain.last().map(ToString::to_string).unwrap_or_default();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}
