//! Serves delta requests. The format is described in `wire/delta.rs`.

use std::sync::Arc;

use futures::io::BufReader;
use futures::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use p2p_sync_core::content::{CHUNK_SIZE, chunk_len};
use p2p_sync_core::delta::{Cutter, Grain, Piece};
use p2p_sync_core::ids::ContentHash;

use super::answer::Answerer;
use super::{IDLE_AFTER, Provider, ServeError, in_time};
use crate::compression::{ACCEPT, Budget, DELTA_OFFER, Encoder};
use crate::disk::CHUNK;
use crate::wire::HEADER_LEN;
use crate::wire::delta::{Answer, REQUEST_LEN, Request, Want};

/// Bytes of requests that are read at once.
const READ_BUFFER: usize = 16 << 10;

impl Provider {
    /// Serves a stream of requests for pieces, until the member closes it.
    pub(super) async fn serve_pieces<S>(&self, stream: S) -> Result<(), ServeError>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin,
    {
        let (reader, mut writer) = stream.split();
        let mut reader = BufReader::with_capacity(READ_BUFFER, reader);
        let mut lister = Lister::new(self.answerer());
        let mut answer = Vec::new();
        let (mut encoder, budget) = (None::<Encoder>, Arc::new(Budget::default()));
        loop {
            if reader.buffer().is_empty() {
                in_time(writer.flush()).await?;
                if tokio::time::timeout(IDLE_AFTER, reader.fill_buf()).await.is_err() {
                    lister.answerer.close_files();
                    if let Some(reset) = encoder.as_mut().and_then(Encoder::reset) {
                        in_time(writer.write_all(&reset)).await?;
                    }
                }
            }
            let mut frame = [0; REQUEST_LEN];
            match reader.read_exact(&mut frame).await {
                Ok(()) => {}
                Err(e) if e.kind() == std::io::ErrorKind::UnexpectedEof => return Ok(()),
                Err(e) => return Err(ServeError::Stream(e)),
            }
            let request = Request::decode(&frame)?;
            if request == DELTA_OFFER && encoder.is_none() {
                encoder = Some(Encoder::default());
                in_time(writer.write_all(&ACCEPT)).await?;
                continue;
            }
            let credit = Arc::clone(&budget);
            let work = tokio::task::spawn_blocking(move || {
                lister.answer(&request, &mut answer);
                let encoded = encoder.as_mut().map(|encoder| encoder.encode(&answer, &credit));
                (lister, answer, encoder, encoded)
            });
            let encoded;
            (lister, answer, encoder, encoded) = work.await.map_err(|_| ServeError::Thread)?;
            let encoded = encoded
                .transpose()
                .map_err(ServeError::Stream)?
                .unwrap_or_default();
            self.write(&mut writer, &encoded, &answer, &budget).await?;
        }
    }
}

/// Reads contents chunk by chunk and cuts them. Runs on blocking threads.
struct Lister {
    answerer: Answerer,
    /// Which chunk is in the buffer.
    held: Option<(ContentHash, u64)>,
    buffer: Vec<u8>,
}

impl Lister {
    fn new(answerer: Answerer) -> Self {
        Self {
            answerer,
            held: None,
            buffer: vec![0; CHUNK],
        }
    }

    /// Replaces `out` by the whole answer.
    fn answer(&mut self, request: &Request, out: &mut Vec<u8>) {
        out.clear();
        out.resize(HEADER_LEN, 0);
        let answer = match request.want {
            Want::Pieces(grain) => self.list(request, grain, out),
            Want::Bytes => self
                .bytes(request, request.from / CHUNK_SIZE)
                .map(|bytes| out.extend_from_slice(bytes))
                .map(|()| Answer::Bytes(request.len)),
            Want::Held => self
                .answerer
                .held(&request.content, request.size)
                .and_then(|held| {
                    out.extend_from_slice(&held);
                    Some(Answer::Held(u32::try_from(held.len()).ok()?))
                }),
        };
        let answer = answer.unwrap_or_else(|| {
            out.truncate(HEADER_LEN);
            Answer::NotFound
        });
        out[..HEADER_LEN].copy_from_slice(&answer.header());
    }

    fn list(&mut self, request: &Request, grain: Grain, out: &mut Vec<u8>) -> Option<Answer> {
        let end = request.from + u64::from(request.len);
        let mut cutter = Cutter::new(grain);
        let mut pieces = Vec::new();
        for index in request.from / CHUNK_SIZE..end.div_ceil(CHUNK_SIZE) {
            cutter.push(self.bytes(request, index)?, &mut pieces);
        }
        cutter.end(&mut pieces);
        out.extend(pieces.iter().copied().flat_map(Piece::encode));
        Some(Answer::Pieces(u32::try_from(pieces.len()).ok()?))
    }

    /// Returns what the request asks for of one chunk, read from a file and checked.
    fn bytes(&mut self, request: &Request, index: u64) -> Option<&[u8]> {
        let chunk = (request.content, index);
        if self.held != Some(chunk) {
            self.held = None;
            let read = self
                .answerer
                .chunk(request.content, request.size, index, &mut self.buffer);
            self.held = read.then_some(chunk);
        }
        self.held?;
        let start = index * CHUNK_SIZE;
        let end = start + chunk_len(request.size, index);
        let from = request.from.max(start) - start;
        let to = (request.from + u64::from(request.len)).min(end) - start;
        self.buffer
            .get(usize::try_from(from).ok()?..usize::try_from(to).ok()?)
    }
}
