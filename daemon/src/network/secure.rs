//! Connection encryption: TLS, with Noise as a fallback for daemons without it.
//!
//! Both authenticate the device key. TLS is preferred because AES, which most CPUs accelerate, costs a third
//! as much as ChaCha20, the only cipher in libp2p's Noise.

mod channel;
#[cfg(test)]
mod fuzzing;
mod tls;

use std::io;

use futures::future::{BoxFuture, Either};
use futures::{AsyncRead, AsyncWrite, FutureExt, TryFutureExt};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use libp2p::identity::Keypair;
use libp2p::{PeerId, noise};

use self::channel::Channel;
use self::tls::Tls;

/// The name under which libp2p offers Noise.
const NOISE: &str = "/noise";

/// Why a connection could not be encrypted.
#[derive(Debug, thiserror::Error)]
pub(super) enum SecureError {
    #[error("The TLS handshake failed")]
    Tls(#[source] io::Error),
    #[error("The Noise handshake failed")]
    Noise(#[source] noise::Error),
}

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
}

impl UpgradeInfo for Secure {
    type Info = &'static str;
    type InfoIter = std::array::IntoIter<&'static str, 2>;

    fn protocol_info(&self) -> Self::InfoIter {
        [tls::NAME, NOISE].into_iter()
    }
}

/// An encrypted connection.
pub(super) type Secured<C> = Either<Channel<C>, noise::Output<C>>;

impl<C> InboundConnectionUpgrade<C> for Secure
where
    C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    type Output = (PeerId, Secured<C>);
    type Error = SecureError;
    type Future = BoxFuture<'static, Result<Self::Output, SecureError>>;

    fn upgrade_inbound(self, socket: C, name: &'static str) -> Self::Future {
        if name == tls::NAME {
            return async move { self.tls.accept(socket).await }
                .map_ok(|(peer, channel)| (peer, Either::Left(channel)))
                .map_err(SecureError::Tls)
                .boxed();
        }
        self.noise
            .upgrade_inbound(socket, name)
            .map_ok(|(peer, channel)| (peer, Either::Right(channel)))
            .map_err(SecureError::Noise)
            .boxed()
    }
}

impl<C> OutboundConnectionUpgrade<C> for Secure
where
    C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    type Output = (PeerId, Secured<C>);
    type Error = SecureError;
    type Future = BoxFuture<'static, Result<Self::Output, SecureError>>;

    fn upgrade_outbound(self, socket: C, name: &'static str) -> Self::Future {
        if name == tls::NAME {
            return async move { self.tls.connect(socket).await }
                .map_ok(|(peer, channel)| (peer, Either::Left(channel)))
                .map_err(SecureError::Tls)
                .boxed();
        }
        self.noise
            .upgrade_outbound(socket, name)
            .map_ok(|(peer, channel)| (peer, Either::Right(channel)))
            .map_err(SecureError::Noise)
            .boxed()
    }
}
