//! Streams of content between members. libp2p-stream does the work; this module works around its pitfalls: it drops
//! inbound streams that are not polled for, it dials by itself and fails without an address, and it has no time-out.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use libp2p::{PeerId, Stream, StreamProtocol};
use libp2p_stream::{Control, OpenStreamError};
use p2p_sync_core::ids::DeviceId;
use tokio::sync::{mpsc, watch};

use super::behaviour::{CONTENT_PROTOCOL, DELTA_PROTOCOL, OFFER_PROTOCOL, OFFER_PROTOCOL_V1};
use super::identity::{IdentityError, peer_of};
use super::offers::{self, Message};

/// Inbound streams that wait for the event loop; further ones are closed, and their peers open others.
pub(super) const STREAM_QUEUE: usize = 32;
/// Attempts to open a stream before giving up.
const OPEN_ATTEMPTS: u32 = 4;
/// The wait before the second attempt; grows with each.
const OPEN_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long one attempt may take.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// The error because of which no stream could be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The id is not that of a device.
    #[error("Invalid device id")]
    Identity(#[from] IdentityError),
    /// The device is no member, or not connected as one.
    #[error("The device is not connected as a member")]
    NotConnected,
    /// The connection broke.
    #[error("The connection was lost")]
    Io(#[source] std::io::Error),
    /// The device did not answer in time.
    #[error("The device did not answer in time")]
    TimedOut,
}

/// Opens streams of content to members; a cheap handle.
#[derive(Clone)]
pub struct StreamOpener {
    control: Control,
    open: watch::Receiver<BTreeSet<PeerId>>,
}

impl std::fmt::Debug for StreamOpener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StreamOpener").finish_non_exhaustive()
    }
}

impl StreamOpener {
    pub(super) const fn new(control: Control, open: watch::Receiver<BTreeSet<PeerId>>) -> Self {
        Self { control, open }
    }

    /// Opens a stream to a connected member, without waiting for its consent: if it does not take this device for a
    /// member (yet), the first read fails.
    ///
    /// # Errors
    /// [`OpenError`]. [`OpenError::NotConnected`] comes at once; a broken connection is retried a few times before.
    ///
    /// # Cancel safety
    /// Dropping the future closes a stream that was being opened.
    pub async fn open(&self, device: DeviceId) -> Result<Stream, OpenError> {
        self.open_as(device, CONTENT_PROTOCOL).await
    }

    /// As [`open`](Self::open), a stream of pieces.
    ///
    /// # Errors
    /// As there; a daemon that has no such streams is found out by the first read.
    pub async fn open_delta(&self, device: DeviceId) -> Result<Stream, OpenError> {
        self.open_as(device, DELTA_PROTOCOL).await
    }

    /// Sends a connected member a message about an offer, and returns when it has stored it.
    pub async fn send_offer(&self, device: DeviceId, message: &Message) -> Result<(), OpenError> {
        let send = |protocol, bytes: Vec<u8>| async move {
            offers::send(self.open_as(device, protocol).await?, &bytes)
                .await
                .map_err(OpenError::Io)
        };
        match (send(OFFER_PROTOCOL, message.to_v2()).await, message.to_v1()) {
            (Err(_), Some(bytes)) => send(OFFER_PROTOCOL_V1, bytes).await,
            (sent, _) => sent,
        }
    }

    async fn open_as(&self, device: DeviceId, protocol: StreamProtocol) -> Result<Stream, OpenError> {
        let peer = peer_of(&device)?;
        let mut last = OpenError::NotConnected;
        for attempt in 0..OPEN_ATTEMPTS {
            if attempt > 0 {
                tokio::time::sleep(OPEN_RETRY_DELAY * attempt).await;
            }
            if !self.open.borrow().contains(&peer) {
                return Err(last);
            }
            let mut control = self.control.clone();
            let opening = control.open_stream(peer, protocol.clone());
            last = match tokio::time::timeout(OPEN_TIMEOUT, opening).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(OpenStreamError::Io(error))) => OpenError::Io(error),
                Ok(Err(_)) => OpenError::NotConnected,
                Err(_) => return Err(OpenError::TimedOut),
            };
        }
        Err(last)
    }
}

/// Moves inbound streams into the queue, and does nothing else: while it is busy, streams are lost.
pub(super) async fn accept(
    mut incoming: impl futures::Stream<Item = (PeerId, Stream)> + Unpin,
    queue: mpsc::Sender<(PeerId, Stream)>,
) {
    while let Some(inbound) = incoming.next().await {
        let peer = inbound.0;
        match queue.try_send(inbound) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => {
                tracing::debug!(%peer, "Inbound stream of content closed: too many are waiting");
            }
            Err(mpsc::error::TrySendError::Closed(_)) => return,
        }
    }
}
