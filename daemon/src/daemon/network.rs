//! Starts the network service and its command queue.

use std::collections::BTreeSet;
use std::sync::Arc;

use p2p_sync_core::engine::SyncEngine;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tracing::error;

use super::{DaemonError, DeviceServices};
use crate::config::Settings;
use crate::sync::adapters::StreamLimits;
use p2p_sync_daemon_network::{Duplex, NetworkCommand, NetworkEvent, NetworkService, StreamOpener};

/// The file below the state directory that remembers where members can be reached.
const ADDRESSES: &str = "addresses";

/// A network that is not running yet.
pub(super) struct Prepared {
    pub(super) service: NetworkService,
    pub(super) commands: mpsc::UnboundedSender<NetworkCommand>,
    pub(super) opener: StreamOpener,
    pub(super) limits: StreamLimits,
    /// Signals that the members are known.
    opened: oneshot::Receiver<()>,
}

/// Configures the network, which does nothing before [`run`].
pub(super) fn prepare(
    settings: &Settings,
    device: &DeviceServices,
    secret: [u8; 32],
    engine: &SyncEngine,
) -> Result<(Prepared, mpsc::Receiver<NetworkEvent>), DaemonError> {
    let (service, handle) = NetworkService::attached(secret, settings.trust_lan, &device.attachment)?;
    let mut service = service
        .with_offers(device.offers.clone())
        .with_address_book(settings.state_dir.join(ADDRESSES));
    if settings.relay {
        service = service.with_relaying().with_relays(&settings.relays);
    }
    if settings.map_port {
        service = service.with_port_mapping();
    }
    let (commands, opened) = spawn_queue(handle.commands);
    service.slot().set_group(engine.status().group);
    let limits = StreamLimits {
        limiter: Arc::clone(&device.limiter),
        ends: handle.ends,
        traffic: Arc::clone(&device.traffic),
    };
    // The limits also apply to the streams that are forwarded between other devices.
    let forwarded = limits.clone();
    let around = move |device, stream| Box::new(forwarded.put_around(device, stream)) as Box<dyn Duplex>;
    service.set_around_forwarded(Box::new(around));
    for address in settings.peers.iter().cloned() {
        let _ = commands.send(NetworkCommand::Dial { address });
    }
    if engine.own_log_name().is_none() {
        // Without a group there are no members, but an immediate invite needs an address.
        let _ = commands.send(NetworkCommand::Members(BTreeSet::new()));
    }
    let prepared = Prepared {
        service,
        commands,
        opener: handle.streams,
        limits,
        opened,
    };
    Ok((prepared, handle.events))
}

/// Puts a queue that never refuses before the network: the loop must not wait, and commands about members must not be lost.
/// The engine bounds the queue, since it waits for answers. The receiver signals that the members are known.
///
/// No connection is accepted or dialled before that: members would be treated as strangers, and would have to reconnect.
fn spawn_queue(
    commands: mpsc::Sender<NetworkCommand>,
) -> (mpsc::UnboundedSender<NetworkCommand>, oneshot::Receiver<()>) {
    let (sender, mut queue) = mpsc::unbounded_channel();
    let (opener, opened) = oneshot::channel();
    tokio::spawn(async move {
        let mut early = Vec::new();
        while let Some(command) = queue.recv().await {
            let names_members = names_members(&command);
            early.push(command);
            if names_members {
                break;
            }
        }
        // The network takes what waits for it before it does anything else.
        let Some(first) = early.pop() else { return };
        if commands.send(first).await.is_err() || opener.send(()).is_err() {
            return;
        }
        for command in early {
            if commands.send(command).await.is_err() {
                return;
            }
        }
        while let Some(command) = queue.recv().await {
            if commands.send(command).await.is_err() {
                break;
            }
        }
    });
    (sender, opened)
}

/// Starts the network. Nothing may fail between this and the ordinary stop: if the runtime ended under it, mDNS would never
/// end, and the process neither.
pub(super) fn run(prepared: Prepared) -> JoinHandle<()> {
    let Prepared { service, opened, .. } = prepared;
    tokio::spawn(async move {
        if opened.await.is_err() {
            // The daemon stops before it has begun.
            return;
        }
        if let Err(error) = service.run().await {
            error!(error = %p2p_sync_folder::error_chain(&error), "The network failed");
        }
    })
}

/// Returns whether a command names the members, or that there is no group yet.
const fn names_members(command: &NetworkCommand) -> bool {
    matches!(
        command,
        NetworkCommand::Members(_) | NetworkCommand::Announce { .. } | NetworkCommand::Shutdown
    )
}
