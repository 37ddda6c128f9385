//! The stream on which piece lists and byte ranges are requested from a member.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::io::{ReadHalf, WriteHalf};
use futures::{AsyncReadExt, AsyncWriteExt};
use p2p_sync_core::ids::DeviceId;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use super::super::super::compression::{ACCEPT, AnswerReader, DELTA_OFFER, ReadError};
use super::super::super::wire::delta::{PREAMBLE, Request};
use super::super::super::wire::{HEADER_LEN, HELLO, WireError};
use super::super::super::{BoxStream, OpenError};
use super::super::Shared;

/// Why nothing more can be asked.
#[derive(Debug, thiserror::Error)]
pub(in crate::fetcher) enum DeltaStreamError {
    #[error("Cannot open a stream")]
    Open(#[from] OpenError),
    #[error("The file transfer was interrupted")]
    Stream(#[from] io::Error),
    #[error("The peer did not answer in time")]
    Stalled,
    #[error("The transfer was cancelled")]
    Cancelled,
    #[error("The peer sent an invalid transfer message")]
    Wire(#[from] WireError),
}

impl From<ReadError> for DeltaStreamError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Stream(error) => Self::Stream(error),
            ReadError::Wire(error) => Self::Wire(error),
        }
    }
}

pub(in crate::fetcher) struct DeltaStream<'a> {
    shared: &'a Arc<Shared>,
    reader: AnswerReader<ReadHalf<BoxStream>>,
    /// Whether the member said that it speaks this version.
    is_greeted: bool,
    /// What a task of its own writes, so that neither side waits for the other to read.
    asked: mpsc::UnboundedSender<Vec<u8>>,
    writer: AbortHandle,
    payload: Vec<u8>,
    cancelled: Arc<AtomicBool>,
}

impl Drop for DeltaStream<'_> {
    /// Resets the stream; after an orderly close the member would go on sending the answers that it owes.
    fn drop(&mut self) {
        self.writer.abort();
    }
}

impl<'a> DeltaStream<'a> {
    /// Opens a stream. Whether the member knows this protocol shows at the first answer, which spares a round trip.
    pub(in crate::fetcher) async fn open(
        shared: &'a Arc<Shared>,
        device: DeviceId,
        cancelled: Arc<AtomicBool>,
    ) -> Result<Self, DeltaStreamError> {
        let opening = tokio::time::timeout(shared.timing.hello, shared.streams.open_delta(device));
        let (reader, writer) = opening.await.map_err(|_| DeltaStreamError::Stalled)??.split();
        let (asked, requests) = mpsc::unbounded_channel();
        let writer = tokio::spawn(write(writer, requests)).abort_handle();
        // The receiver is in use, so this cannot fail.
        let _ = asked.send([&PREAMBLE[..], &DELTA_OFFER.encode()[..]].concat());
        Ok(Self {
            shared,
            reader: AnswerReader::new(reader, Arc::clone(&shared.stats)),
            is_greeted: false,
            asked,
            writer,
            payload: Vec::new(),
            cancelled,
        })
    }

    /// Asks all this at once; each request has to be followed by a call of [`answer`](Self::answer), in the same order.
    pub(in crate::fetcher) fn ask(&self, requests: &[Request]) {
        // If nothing can be written any more, the answers fail.
        let _ = self
            .asked
            .send(requests.iter().flat_map(Request::encode).collect());
    }

    /// Returns the payload of the next answer; `None` if the member does not have that.
    pub(in crate::fetcher) async fn answer(
        &mut self,
        request: &Request,
    ) -> Result<Option<&[u8]>, DeltaStreamError> {
        if !self.is_greeted {
            let mut hello = [0];
            self.read(&mut hello, self.shared.timing.hello).await?;
            if hello != [HELLO] {
                return Err(WireError::Preamble.into());
            }
            let mut header = [0; HEADER_LEN];
            self.read(&mut header, self.shared.timing.stall).await?;
            if header == ACCEPT {
                self.reader.expect_blocks();
            } else if DELTA_OFFER.read_header(&header)?.is_some() {
                return Err(WireError::Mismatch.into());
            }
            self.is_greeted = true;
        }
        let stall = self.shared.timing.stall;
        let mut header = [0; HEADER_LEN];
        self.read(&mut header, stall).await?;
        let len = request.read_header(&header)?;
        let mut payload = std::mem::take(&mut self.payload);
        payload.resize(len.unwrap_or(0), 0);
        self.read(&mut payload, stall).await?;
        self.payload = payload;
        Ok(len.map(|_| &self.payload[..]))
    }

    /// Fills `out`; fails if no byte comes for as long as `stall`.
    async fn read(&mut self, mut out: &mut [u8], stall: Duration) -> Result<(), DeltaStreamError> {
        while !out.is_empty() {
            if self.cancelled.load(Ordering::Relaxed) {
                return Err(DeltaStreamError::Cancelled);
            }
            let reading = tokio::time::timeout(stall, self.reader.step(out));
            let count = reading.await.map_err(|_| DeltaStreamError::Stalled)??;
            out = &mut out[count..];
        }
        Ok(())
    }
}

/// Writes until the line is dropped or fails, which its reader notices, too.
async fn write(
    mut writer: WriteHalf<BoxStream>,
    mut requests: mpsc::UnboundedReceiver<Vec<u8>>,
) -> io::Result<()> {
    while let Some(bytes) = requests.recv().await {
        writer.write_all(&bytes).await?;
        writer.flush().await?;
    }
    writer.close().await
}
