//! Determines the origin and the client of a request, also behind a reverse proxy.
//!
//! DNS rebinding needs a name that the attacker controls. The fixed address therefore answers only under IP addresses, this
//! machine's own names and the configured public URLs. Any port is accepted, because tunnels and routers change it. The scheme and
//! host behind a proxy come from the configuration; the only forwarded header in use is `X-Forwarded-For`.

use std::net::{IpAddr, SocketAddr};

use axum::http::{HeaderMap, StatusCode};

use super::Server;
use super::guard::{Refusal, only};
use super::server::Peer;
use crate::config::{Origin, Web};

/// Returns the origin that the request's forms must come from, or refuses a request that was meant for another host.
pub(super) fn of_request(server: &Server, headers: &HeaderMap) -> Result<Origin, Refusal> {
    let (origin, why) = match server.web() {
        Some(web) => (
            of_fixed(web, headers),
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

fn of_fixed(web: &Web, headers: &HeaderMap) -> Option<Origin> {
    let direct = Origin::of_authority(web.uses_tls(), only(headers, "host")?)?;
    let public = web.public_urls.iter().find(|url| url.host == direct.host);
    let is_own = direct.host.parse::<IpAddr>().is_ok() || web.own_names().contains(&direct.host);
    let by_host = if is_own { Some(direct) } else { public.cloned() }?;
    // A proxy may have replaced the host, or removed its port.
    let sent = only(headers, "origin");
    let named = web
        .public_urls
        .iter()
        .find(|url| sent == Some(url.to_string().as_str()));
    Some(named.cloned().unwrap_or(by_host))
}

/// Returns the address of the browser.
pub(super) fn client(server: &Server, peer: &Peer, headers: &HeaderMap) -> IpAddr {
    server
        .web()
        .map_or(peer.address, |web| forwarded_for(web, peer.address, headers))
}

/// Each trusted proxy vouches for the last address that it appended; the client may have written
/// everything before that.
fn forwarded_for(web: &Web, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
    let lines = headers.get_all("x-forwarded-for").iter().rev();
    let hops = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
    let mut client = peer;
    for hop in hops {
        let hop = str::from_utf8(hop).unwrap_or_default().trim();
        let with_port = || hop.parse::<SocketAddr>().ok().map(|address| address.ip());
        match hop.parse::<IpAddr>().ok().or_else(with_port) {
            Some(hop) if web.trusted_proxies.iter().any(|proxy| proxy.contains(client)) => client = hop,
            _ => break,
        }
    }
    client
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;
    use crate::config::Network;

    fn headers(lines: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, HeaderValue::from_str(value).unwrap());
        }
        headers
    }

    #[test]
    fn only_addresses_own_names_and_public_urls_are_served() {
        let web = Web {
            tls: Some(false),
            host_name: "nas".to_owned(),
            public_urls: vec![Origin::of_authority(true, "sync.example.org").unwrap()],
            ..Web::default()
        };
        let origin =
            |lines: &[(&'static str, &str)]| of_fixed(&web, &headers(lines)).map(|origin| origin.to_string());
        for host in [
            "192.0.2.7:22080",
            "[::1]:9",
            "localhost:9",
            "nas",
            "nas.local:22080",
        ] {
            let own = Some(format!("http://{host}"));
            assert_eq!(
                origin(&[("host", host), ("origin", "https://other.example")]),
                own
            );
        }
        let public = "https://sync.example.org";
        for lines in [
            [
                ("host", "Sync.example.org"),
                ("origin", "http://sync.example.org"),
            ],
            [("host", "127.0.0.1:22080"), ("origin", public)],
        ] {
            assert_eq!(origin(&lines).as_deref(), Some(public));
        }
        for host in [
            "",
            "other.example",
            "nas.other.example",
            "127.0.0.1.other.example",
            "nas@x",
        ] {
            let lines = [("host", host), ("origin", public), ("x-forwarded-host", "nas")];
            assert_eq!(origin(&lines), None, "{host}");
        }
        assert_eq!(origin(&[("host", "nas"), ("host", "nas")]), None);
    }

    #[test]
    fn a_forwarded_address_counts_only_from_a_trusted_proxy() {
        let web = Web {
            trusted_proxies: vec![Network::parse("10.0.0.0/8").unwrap()],
            ..Web::default()
        };
        for (peer, lines, expected) in [
            ("192.0.2.1", &["192.0.2.2"][..], "192.0.2.1"),
            ("10.0.0.1", &[], "10.0.0.1"),
            ("10.0.0.1", &["192.0.2.9, 192.0.2.2"], "192.0.2.2"),
            ("10.0.0.1", &["192.0.2.9", "192.0.2.2:77, 10.0.0.2"], "192.0.2.2"),
            ("10.0.0.1", &["\u{fc}, 192.0.2.2"], "192.0.2.2"),
            ("10.0.0.1", &["192.0.2.9, unknown"], "10.0.0.1"),
        ] {
            let lines: Vec<_> = lines.iter().map(|line| ("x-forwarded-for", *line)).collect();
            assert_eq!(
                forwarded_for(&web, peer.parse().unwrap(), &headers(&lines)).to_string(),
                expected
            );
        }
    }
}
