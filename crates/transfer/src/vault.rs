//! Makes a vault a source of contents: it answers the members' protocol on a stream in memory.
//!
//! Requests that arrive together are read together, so that neighbouring chunks cost one request to the storage.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use p2p_sync_core::content::ChunkHash;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream};
use tokio_util::compat::TokioAsyncReadCompatExt as _;

use crate::BoxStream;
use crate::disk::is_zero;
use crate::wire::{Answer, HELLO, MAX_PAYLOAD, PREAMBLE, QUERY, REQUEST_LEN, Request, Want, query_accepted};

/// Stands for the vault among the sources of a content. Nobody has a key for it.
pub const VAULT: DeviceId = DeviceId::new(*b"p2p-sync: a vault is no device. ");

/// A batch ends with this many requests, or with the one that takes its answers to the size of a chunk.
const MAX_BATCH: usize = 256;
/// The batches of a stream that are read at once.
const CONCURRENCY: usize = 4;

/// Returns how long a source may send nothing. A vault's disk may have to spin up, and its storage has its own time limits.
pub(crate) fn stall_limit(source: DeviceId, of_members: Duration) -> Duration {
    of_members * if source == VAULT { 10 } else { 1 }
}

/// The contents in a vault, each given by its hash and size. Calls block, and a failure counts as absence.
pub trait ChunkStore: Send + Sync {
    /// Returns the hashes of a content's chunks.
    fn chunks_of(&self, content: (ContentHash, u64)) -> Option<Arc<[ChunkHash]>>;
    /// Returns whether a whole content is stored, without reading it.
    fn has(&self, content: (ContentHash, u64)) -> bool;
    /// Returns a verified chunk for each content and index.
    fn read(&self, chunks: &[((ContentHash, u64), u64)]) -> Vec<Option<Vec<u8>>>;
}

/// Returns a content stream that a task of the current runtime serves from `store`.
pub fn connect(store: Arc<dyn ChunkStore>) -> BoxStream {
    let (ours, theirs) = tokio::io::duplex(MAX_PAYLOAD);
    // The requester notices a failure by the end of the stream.
    tokio::spawn(serve(store, ours));
    Box::new(theirs.compat())
}

async fn serve(store: Arc<dyn ChunkStore>, mut stream: DuplexStream) -> io::Result<()> {
    stream.read_exact(&mut [0; PREAMBLE.len()]).await?;
    stream.write_all(&[HELLO]).await?;
    let (reader, mut writer) = tokio::io::split(stream);
    let reader = BufReader::with_capacity(MAX_BATCH * REQUEST_LEN, reader);
    let batches = stream::unfold(reader, |mut reader| async {
        Some((next_batch(&mut reader).await?, reader))
    });
    let mut is_query = false;
    let answers = batches.map(|batch| {
        is_query |= batch.contains(&QUERY);
        let store = store.clone();
        tokio::task::spawn_blocking(move || answer(&*store, &batch, is_query))
    });
    let mut answers = std::pin::pin!(answers.buffered(CONCURRENCY));
    while let Some(bytes) = answers.next().await {
        writer.write_all(&bytes?).await?;
    }
    Ok(())
}

async fn next_batch(reader: &mut BufReader<impl AsyncRead + Unpin>) -> Option<Vec<Request>> {
    let (mut batch, mut size, mut frame) = (Vec::new(), 0, [0; REQUEST_LEN]);
    while batch.is_empty() || (batch.len() < MAX_BATCH && size < MAX_PAYLOAD && !reader.buffer().is_empty()) {
        reader.read_exact(&mut frame).await.ok()?;
        let request = Request::decode(&frame).ok()?;
        size += request.payload_len();
        batch.push(request);
    }
    Some(batch)
}

fn answer(store: &dyn ChunkStore, batch: &[Request], is_query: bool) -> Vec<u8> {
    let chunk = |request: &Request| match request.want {
        Want::Whole if !is_query => Some(((request.content, request.size), 0)),
        Want::Chunk(index) if !is_query => Some(((request.content, request.size), index)),
        _ => None,
    };
    let mut chunks = store
        .read(&Vec::from_iter(batch.iter().filter_map(chunk)))
        .into_iter();
    let mut out = Vec::new();
    for request in batch {
        let (content, count) = ((request.content, request.size), request.expected_count() as usize);
        let found = match request.want {
            _ if *request == QUERY => {
                out.extend(query_accepted(false));
                continue;
            }
            _ if is_query => store.has(content).then_some((Answer::Zero, Vec::new())),
            Want::Page(first) => (store.chunks_of(content))
                .and_then(|all| Some((Answer::Page, all.get(first as usize..)?.get(..count)?.concat()))),
            Want::Whole | Want::Chunk(_) => chunks.next().flatten().map(|bytes| match is_zero(&bytes) {
                true => (Answer::Zero, Vec::new()),
                false => (Answer::Data, bytes),
            }),
        };
        let header = found
            .as_ref()
            .map_or(Answer::NotFound.header(0), |(kind, _)| kind.header(count as u32));
        out.extend(header);
        out.extend_from_slice(found.as_ref().map_or(&[], |(_, payload)| payload));
    }
    out
}
