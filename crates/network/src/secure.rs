//! Connection encryption: TLS, with Noise as a fallback for daemons without it.
//!
//! Both authenticate the device key. TLS is preferred because AES, which most CPUs accelerate, costs a third
//! as much as ChaCha20, the only cipher in libp2p's Noise.

mod channel;
#[cfg(test)]
mod fuzzing;
mod tls;

use std::io;

use futures::future::Either;
use futures::{AsyncRead, AsyncWrite};
use libp2p::core::Endpoint;
use libp2p::core::upgrade::{InboundConnectionUpgrade as _, OutboundConnectionUpgrade as _};
use libp2p::identity::Keypair;
use libp2p::{PeerId, noise};

use self::channel::Channel;
use self::tls::Tls;

/// The name under which libp2p offers Noise.
const NOISE: &str = "/noise";
/// TLS, followed by the choice of the folder ([`super::upgrade`]).
pub(super) const TLS_WITH_SELECTOR: &str = "/p2p-sync/tls/2";
/// The protocols in order of preference.
pub(super) const NAMES: [&str; 3] = [TLS_WITH_SELECTOR, tls::NAME, NOISE];

/// Encrypts connections and finds out whose they are.
#[derive(Clone)]
pub(super) struct Secure {
    tls: Tls,
    noise: noise::Config,
}

impl Secure {
    /// Sets both up with the device's key.
    ///
    /// # Errors
    /// If Noise does not take the key, or it is no Ed25519 key.
    pub(super) fn new(keypair: &Keypair) -> Result<Self, noise::Error> {
        Ok(Self {
            tls: Tls::new(keypair).map_err(|error| noise::Error::Io(io::Error::other(error)))?,
            noise: noise::Config::new(keypair)?,
        })
    }

    /// Runs the handshake of the negotiated protocol, and returns the key that the peer proved.
    pub(super) async fn handshake<C>(
        self,
        socket: C,
        name: &'static str,
        role: Endpoint,
    ) -> io::Result<(PeerId, Secured<C>)>
    where
        C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        if name == NOISE {
            let done = match role {
                Endpoint::Dialer => self.noise.upgrade_outbound(socket, name).await,
                Endpoint::Listener => self.noise.upgrade_inbound(socket, name).await,
            };
            let (peer, channel) = done.map_err(io::Error::other)?;
            return Ok((peer, Either::Right(channel)));
        }
        let (peer, channel) = match role {
            Endpoint::Dialer => self.tls.connect(socket).await?,
            Endpoint::Listener => self.tls.accept(socket).await?,
        };
        Ok((peer, Either::Left(channel)))
    }
}

/// An encrypted connection.
pub(super) type Secured<C> = Either<Channel<C>, noise::Output<C>>;
