//! Chooses the listen port: the configured one, else the one of the previous start, else a free one.
//!
//! A port that the system chose is stored as one line, `1 PORT`, where 1 is the format's version.

use std::collections::BTreeSet;
use std::io;

use libp2p::Multiaddr;
use p2p_sync_folder::word_file;

use super::HostConfig;
use crate::port::{self, PortClaim, socket_of, with_port};

/// Attempts to find a port that is free for all addresses.
const ATTEMPTS: usize = 8;

type Claims = Vec<(Multiaddr, io::Result<PortClaim>)>;

/// The listen addresses, bound or not.
#[derive(Debug, Default)]
pub(super) struct Ports {
    claims: Vec<PortClaim>,
    /// Addresses that may become available, as when a VPN comes up.
    waiting: Vec<Multiaddr>,
    /// Why addresses are not listened on, including those that a fallback port replaces.
    pub(super) failed: BTreeSet<(Multiaddr, String)>,
}

impl Ports {
    /// Calls `listen` with each address.
    pub(super) fn open(config: &HostConfig, listen: impl FnMut(Multiaddr) -> Result<(), String>) -> Self {
        let chosen = choose(config);
        let replaced = config.listen.iter().filter(|address| {
            socket_of(address).is_some_and(|socket| socket.port() != 0)
                && chosen.iter().all(|(other, _)| other != *address)
        });
        let mut ports = Self {
            failed: replaced
                .map(|address| (address.clone(), "the port is in use".to_owned()))
                .collect(),
            ..Self::default()
        };
        ports.bind(chosen, listen);
        ports
    }

    pub(super) const fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Calls `listen` with each address that has become available.
    pub(super) fn retry(&mut self, listen: impl FnMut(Multiaddr) -> Result<(), String>) {
        let claims = claim_all(self.waiting.drain(..));
        self.bind(claims, listen);
    }

    fn bind(&mut self, claims: Claims, mut listen: impl FnMut(Multiaddr) -> Result<(), String>) {
        for (address, claim) in claims {
            self.failed.retain(|(other, _)| *other != address);
            // A wildcard fails for good if the system lacks its address family.
            let may_pass = socket_of(&address).is_some_and(|socket| !socket.ip().is_unspecified())
                || claim
                    .as_ref()
                    .is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
            let claim = claim.map_err(|error| match error.kind() {
                io::ErrorKind::AddrNotAvailable => "this machine does not have that address".to_owned(),
                _ => error.to_string(),
            });
            match claim.and_then(|claim| listen(address.clone()).map(|()| claim)) {
                Ok(claim) => self.claims.push(claim),
                Err(reason) => {
                    self.waiting.extend(may_pass.then(|| address.clone()));
                    self.failed.insert((address, reason));
                }
            }
        }
    }
}

fn claim_all(addresses: impl Iterator<Item = Multiaddr>) -> Claims {
    addresses
        .map(|address| (address.clone(), port::claim(&address)))
        .collect()
}

fn is_taken(claims: &Claims) -> bool {
    let mut errors = claims.iter().filter_map(|(_, claim)| claim.as_ref().err());
    errors.any(|error| error.kind() == io::ErrorKind::AddrInUse)
}

fn choose(config: &HostConfig) -> Claims {
    let configured = claim_all(config.listen.iter().cloned());
    let is_any = config
        .listen
        .iter()
        .filter_map(socket_of)
        .all(|socket| socket.port() == 0);
    if !config.fallback_port || !(is_any || is_taken(&configured)) {
        return configured;
    }
    drop(configured);
    let stored = config.port_file.as_ref().and_then(|file| {
        let line = word_file::read(file).ok()??;
        line.trim().strip_prefix("1 ")?.parse().ok()
    });
    let free = std::iter::repeat_with(|| free_port(config))
        .take(ATTEMPTS)
        .flatten();
    for port in stored.into_iter().chain(free) {
        let claims = claim_all(config.listen.iter().map(|address| with_port(address, port)));
        if is_taken(&claims) {
            continue;
        }
        if !is_any {
            tracing::warn!(port, "The default port is in use; listening on another one");
        }
        if let Some(file) = config.port_file.as_ref().filter(|_| stored != Some(port))
            && let Err(error) = word_file::write(file, format!("1 {port}"))
        {
            tracing::warn!(%error, path = %file.display(), "Cannot store the port; it will change at the next start");
        }
        return claims;
    }
    claim_all(config.listen.iter().map(|address| with_port(address, 0)))
}

fn free_port(config: &HostConfig) -> Option<u16> {
    let mut sockets = config.listen.iter().filter_map(socket_of);
    let listener = sockets.find_map(|socket| std::net::TcpListener::bind((socket.ip(), 0)).ok())?;
    Some(listener.local_addr().ok()?.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fallback_port_stays_the_same_until_the_configured_one_is_free() {
        let dir = tempfile::tempdir().unwrap();
        let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let wanted = other.local_addr().unwrap().port();
        let config = HostConfig {
            secret: [1; 32],
            listen: vec![format!("/ip4/127.0.0.1/tcp/{wanted}").parse().unwrap()],
            fallback_port: true,
            port_file: Some(dir.path().join("port")),
            mdns: false,
            map_port: false,
        };
        let chosen = || socket_of(&choose(&config)[0].0).unwrap().port();
        let first = chosen();
        assert!(first != wanted && first != 0);
        assert_eq!(chosen(), first);
        let ports = Ports::open(&config, |_| Ok(()));
        assert!(
            !ports.is_waiting(),
            "the port of a restarting daemon is not taken from it"
        );
        assert_eq!(ports.failed.first().unwrap().0, config.listen[0]);
        drop(other);
        assert_eq!(chosen(), wanted);
    }
}
