//! Port mapping with UPnP IGD.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use igd_next::PortMappingProtocol::TCP;
use igd_next::aio::tokio::{Tokio, search_gateway};
use igd_next::{AddAnyPortError, AddPortError, GetExternalIpError, RequestError, SearchOptions};
use tokio::time::timeout;

use super::messages::{Lease, Refusal, Wish};

/// The multicast address of UPnP discovery.
pub(super) const SSDP: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(239, 255, 255, 250), 1900);
/// The limit for a search, to which routers may respond after three seconds, and for a mapping. `igd-next` has no timeout for
/// its HTTP requests.
const TIMEOUT: Duration = Duration::from_secs(8);
/// The mapping's name in the router's user interface.
const DESCRIPTION: &str = "p2p-sync";

/// A router's control endpoint.
#[derive(Debug, Clone)]
pub(super) struct Gateway(igd_next::aio::Gateway<Tokio>);

impl Gateway {
    /// Searches the network of the address `local`.
    pub(super) async fn search(local: Ipv4Addr, ssdp: SocketAddrV4) -> Option<Self> {
        let mut options = SearchOptions::default();
        options.bind_addr = (local, 0).into();
        options.broadcast_address = ssdp.into();
        options.timeout = Some(TIMEOUT);
        // The library distrusts an answer from loopback, even if the search was sent there.
        if ssdp.ip().is_loopback() {
            options.allowed_gateway_ips.push((*ssdp.ip()).into());
        }
        search_gateway(options).await.ok().map(Self)
    }

    /// Creates or renews a mapping, and reads the current public address.
    pub(super) async fn map(&self, wish: &Wish) -> Result<Lease, Refusal> {
        let map = async {
            let ip = match self.0.get_external_ip().await {
                Ok(IpAddr::V4(ip)) if !ip.is_unspecified() => ip,
                // A router that is offline returns an empty address.
                Ok(_) | Err(GetExternalIpError::RequestError(RequestError::InvalidResponse(_))) => {
                    return Err(Refusal::NoAddress);
                }
                Err(GetExternalIpError::ActionNotAuthorized) => return Err(Refusal::NotAllowed),
                Err(GetExternalIpError::RequestError(error)) => return Err(refusal(&error)),
            };
            Ok(Lease {
                external: SocketAddrV4::new(ip, self.add_port(wish).await?),
                lifetime: wish.lifetime,
            })
        };
        timeout(TIMEOUT, map).await.unwrap_or(Err(Refusal::Silent))
    }

    pub(super) async fn unmap(&self, port: u16) -> Result<(), Refusal> {
        self.0.remove_port(TCP, port).await.map_err(|_| Refusal::Silent)
    }

    /// Returns the public port, which is a random one if another device has the requested one.
    async fn add_port(&self, wish: &Wish) -> Result<u16, Refusal> {
        let local = SocketAddr::V4(wish.listening);
        let mut seconds = u32::try_from(wish.lifetime.as_secs()).unwrap_or(u32::MAX);
        let mut result = self.0.add_port(TCP, wish.port, local, seconds, DESCRIPTION).await;
        if matches!(result, Err(AddPortError::OnlyPermanentLeasesSupported)) {
            seconds = 0;
            result = self.0.add_port(TCP, wish.port, local, seconds, DESCRIPTION).await;
        }
        match result {
            Ok(()) => Ok(wish.port),
            Err(AddPortError::PortInUse) => match self.0.add_any_port(TCP, local, seconds, DESCRIPTION).await
            {
                Ok(port) => Ok(port),
                Err(AddAnyPortError::RequestError(error)) => Err(refusal(&error)),
                Err(_) => Err(Refusal::NotAllowed),
            },
            Err(AddPortError::RequestError(error)) => Err(refusal(&error)),
            Err(_) => Err(Refusal::NotAllowed),
        }
    }
}

fn refusal(error: &RequestError) -> Refusal {
    match error {
        RequestError::ErrorCode(code, _) => Refusal::Other(*code),
        _ => Refusal::Silent,
    }
}
