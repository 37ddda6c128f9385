//! `/p2p-sync/offer/1`: a member of one folder offers this device another folder.
//!
//! The sender opens a stream, writes `name length u8 | name | ticket` and closes its half. The receiver answers with one
//! byte once it has stored the offer.

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;

use std::io;
use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, StreamExt as _};
use libp2p::{PeerId, Stream};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::{MAX_TEXT_LEN, Ticket};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::identity::device_of;

/// How long one offer may take. Offers are received one at a time.
const PATIENCE: Duration = Duration::from_secs(10);
const MAX_LEN: u64 = 256 + MAX_TEXT_LEN as u64;

/// An offer to join a folder.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)] // Internal.
pub struct Offer {
    /// The folder's name on the sender; not validated.
    pub name: String,
    pub ticket: Ticket,
}

/// An offer, its sender, and the channel that confirms that it was stored.
#[doc(hidden)] // Internal.
pub type Received = (DeviceId, Offer, oneshot::Sender<()>);

/// Sends an offer, and returns when the other device has stored it.
pub(super) async fn send(mut stream: impl AsyncRead + AsyncWrite + Unpin, offer: &Offer) -> io::Result<()> {
    let length = u8::try_from(offer.name.len()).map_err(io::Error::other)?;
    let ticket = offer.ticket.to_string();
    let exchange = async {
        stream
            .write_all(&[&[length], offer.name.as_bytes(), ticket.as_bytes()].concat())
            .await?;
        stream.close().await?;
        stream.read_exact(&mut [0]).await
    };
    timeout(PATIENCE, exchange).await?
}

/// Passes inbound offers on. Only members can open these streams.
pub(super) async fn receive(
    mut incoming: impl futures::Stream<Item = (PeerId, Stream)> + Unpin,
    sink: mpsc::Sender<Received>,
) {
    while let Some((peer, mut stream)) = incoming.next().await {
        let exchange = async {
            let mut bytes = Vec::new();
            (&mut stream).take(MAX_LEN).read_to_end(&mut bytes).await.ok()?;
            let (stored, is_stored) = oneshot::channel();
            sink.send((device_of(&peer).ok()?, parse(&bytes)?, stored))
                .await
                .ok()?;
            is_stored.await.ok()?;
            stream.write_all(&[0]).await.ok()?;
            stream.close().await.ok()
        };
        if !matches!(timeout(PATIENCE, exchange).await, Ok(Some(()))) {
            tracing::debug!(%peer, "Dropped an offer");
        }
    }
}

fn parse(bytes: &[u8]) -> Option<Offer> {
    let (length, rest) = bytes.split_first()?;
    let (name, ticket) = rest.split_at_checked(usize::from(*length))?;
    Some(Offer {
        name: str::from_utf8(name).ok()?.to_owned(),
        ticket: Ticket::parse(str::from_utf8(ticket).ok()?).ok()?,
    })
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ids::GroupId;

    use super::*;

    #[test]
    fn only_a_complete_offer_is_accepted() {
        let ticket = Ticket::new(GroupId::new([1; 32]), [2; 32], []);
        let bytes = [b"\x04work", ticket.to_string().as_bytes()].concat();
        let name = "work".to_owned();
        assert_eq!(parse(&bytes), Some(Offer { name, ticket }));
        assert!((0..bytes.len()).all(|length| parse(&bytes[..length]).is_none()));
    }
}
