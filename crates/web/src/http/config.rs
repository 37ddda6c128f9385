//! The settings of the web UI's fixed address. The daemon reads them from `[web]`.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

/// The settings of the web UI's fixed address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Web {
    /// `None`: the web UI is reachable only through `syncctl open`.
    pub listen: Option<SocketAddr>,
    /// `None`: on with a certificate or beyond loopback.
    pub tls: Option<bool>,
    /// Set together with `key`.
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub public_urls: Vec<Origin>,
    pub trusted_proxies: Vec<Network>,
    /// Whether a password session may add folders.
    pub add_folders: bool,
    /// The first label of this machine's host name, in lower case.
    pub host_name: String,
}

impl Web {
    pub(crate) fn is_loopback(&self) -> bool {
        self.listen
            .is_some_and(|address| address.ip().to_canonical().is_loopback())
    }

    pub fn uses_tls(&self) -> bool {
        self.tls.unwrap_or(self.cert.is_some() || !self.is_loopback())
    }

    /// Returns whether all clients are browsers on this machine, so that the kernel can identify their users.
    pub(crate) fn is_local(&self) -> bool {
        self.is_loopback() && !self.uses_tls() && !self.may_have_proxy()
    }

    pub(crate) fn may_have_proxy(&self) -> bool {
        !self.public_urls.is_empty() || !self.trusted_proxies.is_empty()
    }

    /// Returns the names of this machine that need no configuration. No public DNS zone can define them.
    pub(crate) fn own_names(&self) -> Vec<String> {
        let mut names = vec!["localhost".to_owned()];
        if is_name(&self.host_name) && self.host_name != "localhost" {
            names.extend([self.host_name.clone(), format!("{}.local", self.host_name)]);
        }
        names
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

/// A scheme, host and port. It is displayed as browsers write it in the `Origin` header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    pub(crate) is_https: bool,
    /// In lower case; an IPv6 address has no brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Origin {
    /// Parses `host` or `host:port`, as in a `Host` header.
    pub(crate) fn of_authority(is_https: bool, authority: &str) -> Option<Self> {
        let (host, port) = match authority.strip_prefix('[') {
            Some(rest) => {
                let (ip, port) = rest.split_once(']')?;
                (ip.parse::<Ipv6Addr>().ok()?.to_string(), port)
            }
            None => {
                let (name, port) = authority.split_at(authority.find(':').unwrap_or(authority.len()));
                (is_name(name).then(|| name.to_ascii_lowercase())?, port)
            }
        };
        let port = match port {
            "" => default_port(is_https),
            port => port.strip_prefix(':')?.parse().ok().filter(|port| *port != 0)?,
        };
        Some(Self { is_https, host, port })
    }

    pub fn parse(text: &str) -> Result<Self, String> {
        let invalid = || format!("{text:?} is not a URL like \"https://sync.example.org\"");
        let (is_https, rest) = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (true, rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (false, rest),
            _ => return Err(invalid()),
        };
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        if !path.is_empty() {
            return Err(format!(
                "{text:?} has a path; give the web UI its own host name or port"
            ));
        }
        if !authority.is_ascii() {
            return Err(format!(
                "{text:?} is not ASCII; write the host name in Punycode (xn--...)"
            ));
        }
        Self::of_authority(is_https, authority).ok_or_else(invalid)
    }
}

fn default_port(is_https: bool) -> u16 {
    if is_https { 443 } else { 80 }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_https { "https://" } else { "http://" })?;
        if self.host.contains(':') {
            write!(f, "[{}]", self.host)?;
        } else {
            f.write_str(&self.host)?;
        }
        if self.port != default_port(self.is_https) {
            write!(f, ":{}", self.port)?;
        }
        Ok(())
    }
}

/// An IP address, or a range in CIDR notation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Network {
    address: IpAddr,
    prefix: u32,
}

impl Network {
    pub fn parse(text: &str) -> Result<Self, String> {
        let parsed = || {
            let (address, prefix) = text.split_once('/').map_or((text, None), |(a, p)| (a, Some(p)));
            let address = address.parse::<IpAddr>().ok()?.to_canonical();
            let width = bits(address).1;
            let prefix = prefix.map_or(Some(width), |prefix| prefix.parse().ok())?;
            // A prefix of 0 would let every client choose its own address.
            (1..=width).contains(&prefix).then_some(Self { address, prefix })
        };
        parsed().ok_or_else(|| {
            format!("{text:?} is not a proxy's address or range like \"127.0.0.1\" or \"172.17.0.0/16\"")
        })
    }

    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        let ((own, width), (other, other_width)) = (bits(self.address), bits(address.to_canonical()));
        width == other_width && (own ^ other) >> (width - self.prefix) == 0
    }
}

/// Returns an address as a number, and its width.
fn bits(address: IpAddr) -> (u128, u32) {
    match address {
        IpAddr::V4(address) => (address.to_bits().into(), 32),
        IpAddr::V6(address) => (address.to_bits(), 128),
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_normalised_as_browsers_do() {
        for (text, origin) in [
            ("HTTPS://Sync.Example.org:443/", "https://sync.example.org"),
            ("http://nas:443", "http://nas:443"),
            ("https://[FD00:0::1]:8443", "https://[fd00::1]:8443"),
        ] {
            assert_eq!(Origin::parse(text).unwrap().to_string(), origin);
        }
        for (text, why) in [
            ("sync.example.org", "is not a URL"),
            ("https://", "is not a URL"),
            ("https://anna@nas", "is not a URL"),
            ("https://*.example.org", "is not a URL"),
            ("https://nas:99999", "is not a URL"),
            ("https://nas/sync/", "has a path"),
            ("https://b\u{fc}ro.example", "Punycode"),
        ] {
            assert!(Origin::parse(text).unwrap_err().contains(why), "{text}");
        }
    }

    #[test]
    fn a_range_contains_only_its_own_addresses() {
        let contains = |range: &str, ip: &str| Network::parse(range).unwrap().contains(ip.parse().unwrap());
        assert!(contains("127.0.0.1", "::ffff:127.0.0.1") && !contains("127.0.0.1", "127.0.0.2"));
        assert!(contains("172.17.0.0/16", "172.17.9.9") && !contains("172.17.0.0/16", "172.16.9.9"));
        assert!(contains("fd00::/8", "fd12::1") && !contains("::/8", "0.0.0.1"));
        for bad in ["", "proxy", "10.0.0.0/33", "0.0.0.0/0", "127.0.0.1:80"] {
            assert!(Network::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_plain_loopback_without_a_proxy_is_local() {
        let at = |address: &str| Web {
            listen: Some(address.parse().unwrap()),
            ..Web::default()
        };
        for address in ["127.0.0.1:1", "[::1]:1"] {
            assert!(at(address).is_local() && !at(address).uses_tls());
        }
        for address in ["0.0.0.0:1", "[::]:1", "192.0.2.7:1"] {
            assert!(!at(address).is_local() && at(address).uses_tls());
        }
        let mut proxied = at("127.0.0.1:1");
        proxied.public_urls.push(Origin::parse("https://nas").unwrap());
        assert!(!proxied.is_local() && !proxied.uses_tls());
    }
}
