//! Starts the network service and its command queue.

use libp2p::Multiaddr;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tracing::error;

use super::{DaemonError, Options, Shared};
use crate::network::{
    DialLog, Duplex, Ends, Markers, NetworkCommand, NetworkConfig, NetworkEvent, NetworkHandle,
    NetworkService, Slot, StreamOpener, Summaries,
};
use crate::sync::adapters::StreamLimits;

/// The file below the state directory that remembers where members can be reached.
const ADDRESSES: &str = "addresses";

pub(super) type Network = (
    mpsc::UnboundedSender<NetworkCommand>,
    mpsc::Receiver<NetworkEvent>,
    StreamOpener,
    watch::Receiver<Ends>,
    Prepared,
);

/// A network that waits to be run.
pub(super) struct Prepared {
    service: NetworkService,
    /// Signals that the members are known.
    opened: oneshot::Receiver<()>,
}

impl Prepared {
    /// Has the limits hold for what is forwarded between other devices, too.
    pub(super) fn limit_forwarded(&self, limits: StreamLimits) {
        let around = move |device, stream| Box::new(limits.put_around(device, stream)) as Box<dyn Duplex>;
        self.service.set_around_forwarded(Box::new(around));
    }

    pub(super) fn slot(&self) -> Slot {
        self.service.slot()
    }

    pub(super) fn summaries(&mut self) -> Summaries {
        self.service.summaries()
    }

    pub(super) fn markers(&self) -> watch::Sender<Markers> {
        self.service.markers()
    }

    pub(super) fn dial_log(&self) -> DialLog {
        self.service.dial_log()
    }

    /// As [`NetworkService::doors`].
    pub(super) fn doors(&self) -> watch::Receiver<Vec<Multiaddr>> {
        self.service.doors()
    }
}

/// Prepares the network behind a queue that never refuses: the loop must not wait for it, and commands about members
/// must not be lost. The queue is bounded by what the engine asks, which waits for answers. Nothing happens before
/// [`run`].
///
/// No connection is accepted or dialled before the engine has named the members: they would be treated as strangers,
/// and their connections would have to be made anew.
pub(super) fn prepare(
    options: &Options,
    device: Option<&Shared>,
    secret: [u8; 32],
) -> Result<Network, DaemonError> {
    let (service, handle) = match device {
        Some(device) => {
            let (service, handle) = NetworkService::attached(secret, options.trust_lan, &device.attachment)?;
            (service.with_offers(device.offers.clone()), handle)
        }
        None => NetworkService::new(NetworkConfig {
            secret,
            listen: options.listen.clone(),
            fallback_port: options.fallback_port,
            mdns: options.mdns,
            trust_lan: options.trust_lan,
        })?,
    };
    let mut service = service.with_address_book(options.state_dir.join(ADDRESSES));
    if options.relay {
        service = service.with_relaying().with_relays(&options.relays);
    }
    if options.map_port {
        service = service.with_port_mapping();
    }
    let NetworkHandle {
        commands,
        events,
        streams,
        ends,
    } = handle;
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
    Ok((sender, events, streams, ends, Prepared { service, opened }))
}

/// Starts the network. Nothing may fail between this and the ordinary stop: if the runtime ended under it, mDNS would never
/// end, and the process neither.
pub(super) fn run(prepared: Prepared) -> JoinHandle<()> {
    let Prepared { service, opened } = prepared;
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
