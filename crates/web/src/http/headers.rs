//! Parses request headers. Independent of the server, so that a fuzz target can include it.

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use axum::http::HeaderMap;

use super::config::{Origin, Web};

/// Returns a header's value, unless it is missing or repeated.
pub(crate) fn only<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    let first = values.next()?.to_str().ok();
    first.filter(|_| values.next().is_none())
}

/// Returns the name of the cookie. Browsers send the cookies of an address to all of its ports, where other daemons may have
/// pages of their own. Through a tunnel, only the port in `Host` tells those apart.
pub(crate) fn cookie_name(own: SocketAddr, headers: &HeaderMap) -> String {
    let port = only(headers, "host").and_then(|host| host.rsplit_once(':')?.1.parse::<u16>().ok());
    format!("p2p-sync-{}", port.unwrap_or(own.port()))
}

/// Returns the session's secret. The cookies of other applications may contain any bytes.
pub(crate) fn cookie(headers: &HeaderMap, own: SocketAddr) -> Option<&str> {
    let name = cookie_name(own, headers);
    let lines = headers.get_all("cookie").iter();
    lines
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
        .filter_map(|pair| str::from_utf8(pair).ok()?.trim().split_once('='))
        .find_map(|(key, value)| (key == name).then_some(value))
}

/// Returns the origin of a request to the fixed address; `None` if its host is not served.
pub(crate) fn fixed_origin(web: &Web, headers: &HeaderMap) -> Option<Origin> {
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

/// Each trusted proxy vouches for the last address that it appended; the client may have written
/// everything before that.
pub(crate) fn forwarded_for(web: &Web, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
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

/// Reads a single byte range, which is empty if it cannot be satisfied. Other forms are ignored, as RFC 9110 allows.
pub(crate) fn parse_range(header: &str, size: u64) -> Option<Range<u64>> {
    let (first, last) = header.strip_prefix("bytes=")?.trim().split_once('-')?;
    let number = |text: &str| text.parse::<u64>().ok();
    let (start, end) = match (first, last) {
        ("", count) => (size.saturating_sub(number(count)?), size),
        (first, "") => (number(first)?, size),
        (first, last) => {
            let first = number(first)?;
            (
                first,
                number(last).filter(|last| *last >= first)?.saturating_add(1),
            )
        }
    };
    Some(start.min(size)..end.min(size))
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;
    use crate::http::config::Network;

    fn headers(lines: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        headers
    }

    #[test]
    fn each_tunnel_has_its_own_cookie_among_those_of_other_applications() {
        let own = SocketAddr::from(([127, 0, 0, 1], 22080));
        let all = "user=J\u{fc}rgen; p2p-sync-8001=a; p2p-sync-8002=b; p2p-sync-22080=c";
        for (host, secret) in [
            ("localhost:8001", "a"),
            ("[::1]:8002", "b"),
            ("[::1]", "c"),
            ("nas", "c"),
        ] {
            assert_eq!(
                cookie(&headers(&[("host", host), ("cookie", all)]), own),
                Some(secret)
            );
        }
    }

    #[test]
    fn only_addresses_own_names_and_public_urls_are_served() {
        let web = Web {
            tls: Some(false),
            host_name: "nas".to_owned(),
            public_urls: vec![Origin::of_authority(true, "sync.example.org").unwrap()],
            ..Web::default()
        };
        let origin = |lines: &[(&'static str, &str)]| {
            fixed_origin(&web, &headers(lines)).map(|origin| origin.to_string())
        };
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

    #[test]
    fn a_range_is_cut_to_the_file_and_a_malformed_one_is_ignored() {
        for (header, range) in [
            ("bytes=2-4", Some(2..5)),
            ("bytes=2-", Some(2..10)),
            ("bytes=-3", Some(7..10)),
            ("bytes=-30", Some(0..10)),
            ("bytes=0-18446744073709551615", Some(0..10)),
            ("bytes=12-", Some(10..10)),
            ("bytes=4-2", None),
            ("bytes=0-1,3-4", None),
            ("bytes=-", None),
            ("lines=1-2", None),
        ] {
            assert_eq!(parse_range(header, 10), range, "{header}");
        }
    }
}
