//! Runs mDNS so that it can be switched off.
//!
//! libp2p's tasks keep announcing the device after their behaviour is dropped. They therefore run on a runtime of their own,
//! which ends with the [`Discovery`].

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use libp2p::swarm::behaviour::{ExpiredListenAddr, NewListenAddr};
use libp2p::swarm::{FromSwarm, NetworkBehaviour as _, SwarmEvent, ToSwarm};
use libp2p::{PeerId, mdns};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// Devices announce themselves when they start (`announcer`), so queries only find what was lost.
const QUERY_INTERVAL: Duration = Duration::from_secs(60);

/// The default is switched off.
#[derive(Default)]
pub(super) struct Discovery {
    /// For IPv4 and IPv6; each finds devices that the other cannot.
    behaviours: Vec<mdns::tokio::Behaviour>,
    runtime: Option<(Handle, oneshot::Sender<()>)>,
}

impl Discovery {
    /// A machine without multicast still syncs with the addresses that it is given, so a failure is only a warning.
    pub(super) async fn start(local: PeerId) -> Self {
        let warn = |error: &io::Error| tracing::warn!(%error, "Local discovery is unavailable: mDNS failed");
        let start = |enable_ipv6| {
            let config = mdns::Config {
                query_interval: QUERY_INTERVAL,
                enable_ipv6,
                ..mdns::Config::default()
            };
            mdns::tokio::Behaviour::new(config, local).inspect_err(warn).ok()
        };
        Self {
            runtime: spawn_runtime().await.inspect_err(warn).ok(),
            behaviours: [false, true].into_iter().filter_map(start).collect(),
        }
    }

    /// Keeps the announced addresses current.
    pub(super) fn observe<T>(&mut self, event: &SwarmEvent<T>) {
        let mut tell = |event| self.behaviours.iter_mut().for_each(|it| it.on_swarm_event(event));
        let expired =
            |listener_id, addr| FromSwarm::ExpiredListenAddr(ExpiredListenAddr { listener_id, addr });
        match event {
            SwarmEvent::NewListenAddr { listener_id, address } => {
                tell(FromSwarm::NewListenAddr(NewListenAddr {
                    listener_id: *listener_id,
                    addr: address,
                }));
            }
            SwarmEvent::ExpiredListenAddr { listener_id, address } => tell(expired(*listener_id, address)),
            SwarmEvent::ListenerClosed {
                listener_id,
                addresses,
                ..
            } => addresses
                .iter()
                .for_each(|address| tell(expired(*listener_id, address))),
            _ => {}
        }
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<mdns::Event> {
        let Some((runtime, _)) = &self.runtime else {
            return Poll::Pending;
        };
        let _entered = runtime.enter();
        for behaviour in &mut self.behaviours {
            while let Poll::Ready(action) = behaviour.poll(cx) {
                if let ToSwarm::GenerateEvent(event) = action {
                    return Poll::Ready(event);
                }
            }
        }
        Poll::Pending
    }
}

/// Returns a runtime that runs until the sender is dropped.
async fn spawn_runtime() -> io::Result<(Handle, oneshot::Sender<()>)> {
    let ((stop, stopped), (started, handle)) = (oneshot::channel(), oneshot::channel());
    std::thread::Builder::new()
        .name("mdns".to_owned())
        .spawn(move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                drop(started.send(Ok(runtime.handle().clone())));
                let _dropped = runtime.block_on(stopped);
            }
            Err(error) => drop(started.send(Err(error))),
        })?;
    Ok((handle.await.map_err(io::Error::other)??, stop))
}
