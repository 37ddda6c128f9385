//! Converts network events to engine inputs, and passes inbound streams to the provider.

use p2p_sync_core::engine::Input;
use p2p_sync_core::ids::DeviceId;
use tracing::{debug, info, warn};

use super::{EventLoop, LoopError, Transfers};
use p2p_sync_daemon_network::NetworkEvent;

impl Transfers {
    pub(super) fn serve(&self, from: DeviceId, stream: libp2p::Stream) {
        let provider = self.provider.clone();
        let stream = self.limits.put_around(from, stream);
        tokio::spawn(async move {
            if let Err(error) = provider.serve(from, stream).await {
                debug!(device = %from.short(), error = %p2p_sync_folder::error_chain(&error), "A content stream ended");
            }
        });
    }
}

impl EventLoop {
    pub(super) fn network(&mut self, event: NetworkEvent) -> Result<(), LoopError> {
        match event {
            NetworkEvent::Listening(address) => {
                info!(%address, "Listening");
                self.listening.add(address);
            }
            NetworkEvent::NotListening(address) => {
                info!(%address, "No longer listening on an address");
                self.listening.remove(&address);
            }
            NetworkEvent::Connected {
                device,
                address,
                local,
                near,
                ..
            } => {
                self.input(Input::Connected {
                    device,
                    address,
                    local,
                    near,
                })?;
                let peers = self.engine.status().peers;
                let peer = peers.iter().find(|peer| peer.device == device);
                if peer.is_some_and(|peer| peer.role.is_some()) {
                    self.transfers.fetcher.peer_came(device);
                }
            }
            NetworkEvent::Disconnected { device } => {
                self.transfers.fetcher.peer_gone(device);
                self.input(Input::Disconnected { device })?;
            }
            NetworkEvent::Request { from, id, request } => {
                self.input(Input::Request { from, id, request })?;
            }
            NetworkEvent::Response { id, result } => self.input(Input::Response { id, result })?,
            NetworkEvent::Gossip { from, message } => self.input(Input::Gossip { from, message })?,
            NetworkEvent::LanPeer { device, group } => self.input(Input::LanPeer { device, group })?,
            NetworkEvent::Stream { from, stream } => self.transfers.serve(from, stream),
            NetworkEvent::ListenFailed { address, reason } => {
                warn!(%address, reason, "Cannot listen");
                self.listening.fail(address, reason);
            }
        }
        Ok(())
    }
}
