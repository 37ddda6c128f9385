//! Bounds the web UI's connections without letting idle strangers keep users out.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::{AbortHandle, JoinSet};

/// Connections at a time. A browser opens six; each holds a descriptor and buffers of about 100 KiB.
const MAX_CONNECTIONS: usize = 128;

/// Set once a connection has carried a request with a valid session.
#[derive(Debug, Clone, Default)]
pub(crate) struct SignedIn {
    is_set: Arc<AtomicBool>,
    is_spared: Arc<AtomicBool>,
}

impl SignedIn {
    pub(crate) fn set(&self) {
        self.is_set.store(true, Ordering::Relaxed);
    }

    /// Lets the connection outlive its server, to answer a request that ends the server. It must close after that answer.
    pub(crate) fn spare(&self) {
        self.is_spared.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_spared(&self) -> bool {
        self.is_spared.load(Ordering::Relaxed)
    }

    fn get(&self) -> bool {
        self.is_set.load(Ordering::Relaxed)
    }
}

/// The open connections, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Connections(Vec<(IpAddr, SignedIn, AbortHandle)>);

impl Connections {
    /// Returns whether another connection fits. At the limit, it closes the oldest anonymous connection of the client that has
    /// the most of them.
    pub(crate) fn make_room(&mut self) -> bool {
        self.0.retain(|(.., task)| !task.is_finished());
        if self.0.len() < MAX_CONNECTIONS {
            return true;
        }
        // Each client's number of anonymous connections, and the index of the first.
        let mut clients = BTreeMap::new();
        for (index, (client, signed_in, _)) in self.0.iter().enumerate() {
            if !signed_in.get() {
                clients.entry(*client).or_insert((0_usize, Reverse(index))).0 += 1;
            }
        }
        let Some((_, Reverse(index))) = clients.into_values().max() else {
            return false;
        };
        self.0.remove(index).2.abort();
        true
    }

    /// Closes all connections but the spared ones, which stay in `tasks`.
    pub(crate) async fn close(mut self, tasks: &mut JoinSet<()>) {
        self.0.retain(|(_, signed_in, _)| !signed_in.is_spared());
        self.0.iter().for_each(|(.., task)| task.abort());
        while self.0.iter().any(|(.., task)| !task.is_finished()) && tasks.join_next().await.is_some() {}
    }

    pub(crate) fn add(&mut self, client: IpAddr, signed_in: SignedIn, task: AbortHandle) {
        self.0.push((client_key(client), signed_in, task));
    }
}

/// The other end of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    pub(crate) address: IpAddr,
    /// Its local user, if it connected over loopback and no proxy is configured.
    pub(crate) uid: Option<u32>,
    pub(crate) is_tls: bool,
    pub(crate) signed_in: SignedIn,
}

/// Returns the address that stands for a client. One IPv6 host can use a whole /64.
pub(crate) fn client_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_busy_stranger_displaces_only_its_own_connections() {
        let mut connections = Connections::default();
        let mut connect = |last_byte: u8, is_signed_in: bool| {
            let (signed_in, task) = (SignedIn::default(), tokio::spawn(std::future::pending::<()>()));
            if is_signed_in {
                signed_in.set();
            }
            assert!(connections.make_room());
            connections.add([192, 0, 2, last_byte].into(), signed_in, task.abort_handle());
            task.id()
        };
        let spared = [connect(1, false), connect(2, true)];
        for _ in 0..2 * MAX_CONNECTIONS {
            connect(2, false);
        }
        assert_eq!(connections.0.len(), MAX_CONNECTIONS);
        assert_eq!([0, 1].map(|index| connections.0[index].2.id()), spared);
        for (_, signed_in, _) in &connections.0 {
            signed_in.set();
        }
        assert!(!connections.make_room());
    }

    #[test]
    fn an_ipv6_network_is_one_client() {
        let key = |text: &str| client_key(text.parse().unwrap());
        assert_eq!(key("2001:db8::1"), key("2001:db8::ffff:2"));
        assert_ne!(key("2001:db8::1"), key("2001:db8:0:1::1"));
        assert_ne!(key("::ffff:192.0.2.1"), key("::ffff:192.0.2.2"));
    }
}
