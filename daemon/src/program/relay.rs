//! `p2p_sync_daemon relay`: forwards connections between devices that cannot reach each other.

use std::io;
use std::path::{Path, PathBuf};

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use p2p_sync_platform::ext::DirBuilderExt;
use socket2::{Domain, Socket, Type};

use crate::config::listen_on;
use crate::config::paths::{Environment, PathsError};
use p2p_sync_daemon_network::{Around, ForwardError, Reach};
use p2p_sync_daemon_support::identity::{self, IdentityError};
use p2p_sync_daemon_transfer::bandwidth::{Limiter, Limits, Rule};

/// The port of a relay that was given no other: not a daemon's, which may run on the same machine.
const PORT: u16 = 22_011;

/// The error because of which nothing is forwarded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RelayError {
    /// Without a directory nothing says where the key is.
    #[error("Cannot find a directory for the relay's key; use --state-dir DIR")]
    Place(#[source] PathsError),
    /// The directory of the key cannot be made.
    #[error("Cannot create {}", path.display())]
    StateDir {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// There is no key.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The network does not start.
    #[error(transparent)]
    Forward(#[from] ForwardError),
    /// Signals cannot be waited for.
    #[error("Cannot install signal handlers")]
    Signals(#[source] io::Error),
}

/// Forwards until the future is dropped, as fast as `limit` allows, and says where devices find the relay.
///
/// # Errors
/// [`RelayError`].
pub(crate) async fn run(
    listen: &[Multiaddr],
    state_dir: Option<&Path>,
    limit: Option<Rule>,
    mut say: impl FnMut(&str),
) -> Result<(), RelayError> {
    let state_dir = match state_dir {
        Some(dir) => dir.to_owned(),
        None => Environment::current()
            .and_then(|environment| environment.relay_dir())
            .map_err(RelayError::Place)?,
    };
    let mut builder = std::fs::DirBuilder::new();
    let made = builder.recursive(true).mode(0o700).create(&state_dir);
    made.map_err(|source| RelayError::StateDir {
        path: state_dir.clone(),
        source,
    })?;
    let (secret, _) = identity::load_or_create(&state_dir)?;
    let everywhere = default_addresses(|domain| Socket::new(domain, Type::STREAM, None).map(drop));
    let listen = if listen.is_empty() { &everywhere } else { listen };
    say("To use this relay, pass an address below to --relay or add it to network.relays.");
    say("Behind NAT, replace the private IP address with the public one:");
    let around = limit.map(|limit| within(limit, &state_dir));
    let forwarding = p2p_sync_daemon_network::forward(secret, listen, around, |address| {
        if Reach::of(&address).is_some() {
            say(&format!("  {address}"));
        }
    });
    match forwarding.await? {}
}

/// Returns the wildcard addresses, without IPv6 if the kernel or a sandbox refuses such sockets.
fn default_addresses(open_socket: impl Fn(Domain) -> io::Result<()>) -> Vec<Multiaddr> {
    let has_ipv6 = open_socket(Domain::IPV6).is_ok();
    let mut addresses = listen_on(PORT);
    addresses.retain(|address| has_ipv6 || !matches!(address.iter().next(), Some(Protocol::Ip6(_))));
    addresses
}

/// Returns what makes all forwarded connections together keep to a limit: each byte is sent on once.
fn within(limit: Rule, state_dir: &Path) -> Around {
    let mut limits = Limits::default();
    limits.all.upload = Some(limit);
    let limiter = Limiter::new(state_dir, limits);
    Box::new(move |device, stream| Box::new(limiter.limit(device, false, stream)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relay_without_ipv6_listens_on_ipv4() {
        let addresses = default_addresses(|_| Err(p2p_sync_platform::Errno::AFNOSUPPORT.into()));
        assert_eq!(
            addresses,
            ["/ip4/0.0.0.0/tcp/22011".parse::<Multiaddr>().unwrap()]
        );
        assert_eq!(default_addresses(|_| Ok(())).len(), 2);
    }
}
