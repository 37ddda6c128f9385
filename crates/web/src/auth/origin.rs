//! Determines the origin and the client of a request, also behind a reverse proxy.
//!
//! DNS rebinding needs a name that the attacker controls. The fixed address therefore answers only under IP addresses, this
//! machine's own names and the configured public URLs. Any port is accepted, because tunnels and routers change it. The scheme and
//! host behind a proxy come from the configuration; the only forwarded header in use is `X-Forwarded-For`.

use std::net::IpAddr;

use axum::http::{HeaderMap, StatusCode};

use super::Server;
use crate::http::Refusal;
use crate::http::config::Origin;
use crate::http::connections::Peer;
use crate::http::headers::{fixed_origin, forwarded_for, only};

/// Returns the origin that the request's forms must come from, or refuses a request that was meant for another host.
pub(crate) fn of_request(server: &Server, headers: &HeaderMap) -> Result<Origin, Refusal> {
    let (origin, why) = match server.web() {
        Some(web) => (
            fixed_origin(web, headers),
            "The web UI is not served under this host name. Use the IP address, or add this URL to [web] public_urls."
                .to_owned(),
        ),
        None => {
            let own = server.address.to_string();
            let host = only(headers, "host").filter(|host| *host == own);
            let origin = host.and_then(|host| Origin::of_authority(false, host));
            (origin, format!("The web UI is only available at http://{own}"))
        }
    };
    origin.ok_or_else(|| Refusal::new(StatusCode::MISDIRECTED_REQUEST, why))
}

/// Returns the address of the browser.
pub(crate) fn client(server: &Server, peer: &Peer, headers: &HeaderMap) -> IpAddr {
    server
        .web()
        .map_or(peer.address, |web| forwarded_for(web, peer.address, headers))
}
