//! Receives the multicasts that PCP and NAT-PMP routers send after a restart or a change of their public address.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use tokio::net::UdpSocket;

use super::messages::{MAX_MESSAGE, is_announcement};

/// The all-hosts group, which every interface has joined.
const GROUP: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(224, 0, 0, 1), 5350);
/// Routers repeat announcements, so those within this time count as one. It also limits the requests that forged ones cause.
const SETTLE: Duration = Duration::from_secs(1);

/// Without a socket, only the regular renewal detects a restart.
pub(super) struct Announcements(pub(super) Option<UdpSocket>);

impl Announcements {
    pub(super) fn listen() -> Self {
        let bind = || -> io::Result<UdpSocket> {
            let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
            // Other daemons and other programs listen here too.
            socket.set_reuse_address(true)?;
            socket.set_nonblocking(true)?;
            socket.bind(&GROUP.into())?;
            UdpSocket::from_std(socket.into())
        };
        let socket =
            bind().inspect_err(|error| tracing::debug!(%error, "Cannot listen for router announcements"));
        Self(socket.ok())
    }

    /// Waits for an announcement from this router.
    pub(super) async fn next(&self, router: Option<SocketAddrV4>) {
        if let (Some(socket), Some(router)) = (&self.0, router) {
            let mut buffer = [0; MAX_MESSAGE];
            while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
                let is_router = matches!(from, SocketAddr::V4(from) if from.ip() == router.ip());
                if is_router && is_announcement(&buffer[..length]) {
                    let discard = async { while socket.recv_from(&mut buffer).await.is_ok() {} };
                    let _elapsed = tokio::time::timeout(SETTLE, discard).await;
                    return;
                }
            }
        }
        std::future::pending::<()>().await;
    }
}
