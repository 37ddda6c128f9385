//! Connections between devices (docs/internals/replication.md).
//!
//! [`NetworkService`] owns the libp2p swarm of one folder: TCP, TLS and yamux, with gossip, request-response and content streams
//! for members only. It takes [`NetworkCommand`]s and reports [`NetworkEvent`]s through a [`NetworkHandle`].
//!
//! ```
//! use p2p_sync_daemon::network::{NetworkCommand, NetworkConfig, NetworkEvent, NetworkService};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let start = |secret| -> Result<_, Box<dyn std::error::Error>> {
//!     let listen = vec!["/ip4/127.0.0.1/tcp/0".parse()?];
//!     let config = NetworkConfig { secret, listen, fallback_port: false, mdns: false, trust_lan: false };
//!     let (service, handle) = NetworkService::new(config)?;
//!     tokio::spawn(service.run());
//!     Ok(handle)
//! };
//! let (mut atlas, laptop) = (start([1; 32])?, start([2; 32])?);
//! loop {
//!     match atlas.events.recv().await.ok_or("the service ended")? {
//!         NetworkEvent::Listening(address) => {
//!             laptop.commands.send(NetworkCommand::Dial { address: address.to_string() }).await?;
//!         }
//!         // A device is a stranger until `NetworkCommand::Members` lists it.
//!         NetworkEvent::Connected { member, .. } => break assert!(!member),
//!         _ => {}
//!     }
//! }
//! # Ok(())
//! # }
//! ```

pub use p2p_sync_daemon_network::{
    ADDRESSES_PROTOCOL, Around, COMMAND_QUEUE, CONTENT_PROTOCOL, ConvertError, DELTA_PROTOCOL, Duplex,
    EVENT_QUEUE, Ends, ForwardError, IdentityError, JOIN_PROTOCOL, LAN_PROTOCOL, LEDGER_PROTOCOL,
    MAX_JOIN_REQUEST, MAX_JOIN_RESPONSE, MAX_LEDGER_REQUEST, MAX_LEDGER_RESPONSE, NetworkCommand,
    NetworkConfig, NetworkError, NetworkEvent, NetworkHandle, NetworkService, OpenError, REGATE_PATIENCE,
    REQUEST_TIMEOUT, StreamOpener, device_of, forward, peer_of,
};
