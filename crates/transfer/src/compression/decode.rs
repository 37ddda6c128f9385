//! The receiving end.

use std::io;
use std::sync::Arc;

use futures::io::BufReader;
use futures::{AsyncBufReadExt, AsyncRead, AsyncReadExt};
use zstd::stream::raw::{self, DParameter, Operation};

use super::{PLAIN, RESET, WINDOW_LOG, ZSTD};
use crate::TransferStats;
use crate::wire::{HEADER_LEN, WireError};

/// Bytes read from the stream at once; long plain blocks bypass this buffer.
const READ_BUFFER: usize = 64 << 10;

/// Why answers could not be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error(transparent)]
    Stream(#[from] io::Error),
    #[error(transparent)]
    Wire(#[from] WireError),
}

#[derive(Debug, Clone, Copy)]
enum State {
    /// The stream has no blocks.
    Unframed,
    /// The part of a block's header that has been read.
    Header([u8; HEADER_LEN], usize),
    /// Inside a block, with this many bytes of payload to come.
    Plain(usize),
    Zstd(usize),
}

const BETWEEN_BLOCKS: State = State::Header([0; HEADER_LEN], 0);

/// Reads the answers of one stream, compressed or not, and counts the bytes on the wire.
pub(crate) struct AnswerReader<R> {
    inner: BufReader<R>,
    stats: Arc<TransferStats>,
    state: State,
    context: Option<raw::Decoder<'static>>,
}

impl<R: AsyncRead + Unpin> AnswerReader<R> {
    pub(crate) fn new(stream: R, stats: Arc<TransferStats>) -> Self {
        Self {
            inner: BufReader::with_capacity(READ_BUFFER, stream),
            stats,
            state: State::Unframed,
            context: None,
        }
    }

    /// Reads blocks from now on, because the provider has accepted the offer.
    pub(crate) const fn expect_blocks(&mut self) {
        self.state = BETWEEN_BLOCKS;
    }

    /// Writes some bytes to `out`, which must not be empty, and returns their number. That is 0 if only wire bytes were consumed,
    /// so that a caller's timeout measures the link and not the arrival of a whole block.
    ///
    /// # Cancel safety
    /// Nothing is lost.
    pub(crate) async fn step(&mut self, out: &mut [u8]) -> Result<usize, ReadError> {
        match self.state {
            State::Unframed => self.read(out).await,
            State::Header(mut header, filled) => {
                let filled = filled + self.read(&mut header[filled..]).await?;
                self.state = if filled < HEADER_LEN {
                    State::Header(header, filled)
                } else {
                    self.begin_block(header)?
                };
                Ok(0)
            }
            State::Plain(left) => {
                let len = left.min(out.len());
                let count = self.read(&mut out[..len]).await?;
                self.state = if count == left {
                    BETWEEN_BLOCKS
                } else {
                    State::Plain(left - count)
                };
                Ok(count)
            }
            State::Zstd(left) => self.decompress(left, out).await,
        }
    }

    async fn read(&mut self, out: &mut [u8]) -> Result<usize, ReadError> {
        let count = self.inner.read(out).await?;
        self.stats.add_in(count);
        if count == 0 { Err(ended()) } else { Ok(count) }
    }

    fn begin_block(&mut self, [kind, len @ ..]: [u8; HEADER_LEN]) -> Result<State, WireError> {
        match (kind, usize::try_from(u32::from_le_bytes(len))) {
            (PLAIN, Ok(len @ 1..)) => Ok(State::Plain(len)),
            (ZSTD, Ok(len @ 1..)) => Ok(State::Zstd(len)),
            (RESET, Ok(0)) => {
                self.context = None;
                Ok(BETWEEN_BLOCKS)
            }
            (PLAIN | ZSTD | RESET, _) => Err(WireError::Compression),
            _ => Err(WireError::Kind(kind)),
        }
    }

    async fn decompress(&mut self, left: usize, out: &mut [u8]) -> Result<usize, ReadError> {
        let context = match &mut self.context {
            Some(context) => context,
            none => {
                let mut context = raw::Decoder::new()?;
                context.set_parameter(DParameter::WindowLogMax(WINDOW_LOG))?;
                none.insert(context)
            }
        };
        // After the block's last byte, zstd may still hold output that did not fit.
        let input = if left == 0 {
            &[][..]
        } else {
            self.inner.fill_buf().await?
        };
        if left > 0 && input.is_empty() {
            return Err(ended());
        }
        let status = context.run_on_buffers(&input[..left.min(input.len())], out);
        let status = status.map_err(|_| WireError::Compression)?;
        self.inner.consume_unpin(status.bytes_read);
        self.stats.add_in(status.bytes_read);
        let left = left - status.bytes_read;
        let is_drained = left == 0 && status.bytes_written < out.len();
        self.state = if is_drained {
            BETWEEN_BLOCKS
        } else {
            State::Zstd(left)
        };
        Ok(status.bytes_written)
    }
}

fn ended() -> ReadError {
    io::Error::from(io::ErrorKind::UnexpectedEof).into()
}
