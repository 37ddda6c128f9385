//! Reads single chunks into memory, for files on demand. Nothing is written to disk.
//!
//! A chunk comes from this device if it has the content, and otherwise from the first member that has it. All reads from one
//! member share a pipelined stream, which closes when it is idle.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use futures::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use p2p_sync_core::content::{CHUNK_SIZE, Manifest, chunk_count, hash_chunk};
use p2p_sync_core::ids::{ContentHash, DeviceId};
use tokio::sync::{OnceCell, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout};
use tracing::{debug, warn};

use super::conn::{self, CloseReason};
use super::{Fetcher, Shared};
use crate::Provider;
use crate::compression::{ACCEPT, AnswerReader, CONTENT_OFFER};
use crate::vault::stall_limit;
use crate::wire::{Answer, HEADER_LEN, MAX_CHUNKS, PAGE_CHUNKS, Request, Want, WireError};

/// Chunks that are read at once; more wait. This bounds memory and the queue of each stream.
const MAX_READS: usize = 32;
/// Contents whose manifest and source are remembered.
const MAX_CONTENTS: usize = 16;
/// How long a member may send nothing while it owes an answer. Shorter than for sync, because a program is blocked meanwhile.
const STALL: Duration = Duration::from_secs(8);
/// How long a member that stalled is skipped, so that the kernel's retries of a read fail at once.
const SKIP_STALLED: Duration = Duration::from_secs(5);
/// How long an unused stream stays open.
const IDLE: Duration = Duration::from_secs(30);

/// A chunk that its content has.
#[derive(Debug, Clone, Copy)]
pub struct ChunkId {
    pub content: ContentHash,
    size: u64,
    index: u64,
}

impl ChunkId {
    /// Returns `None` if a content of this size has no such chunk.
    pub fn new(content: ContentHash, size: u64, index: u64) -> Option<Self> {
        let chunks = chunk_count(size);
        (size > 0 && chunks <= MAX_CHUNKS && index < chunks).then_some(Self { content, size, index })
    }

    /// Returns the content's size if this chunk is all of it.
    pub fn whole_size(self) -> Option<u64> {
        (self.size <= CHUNK_SIZE).then_some(self.size)
    }

    /// Returns the length of the chunk in bytes.
    pub fn payload_len(self) -> usize {
        self.data_request().payload_len()
    }

    const fn request(self, want: Want) -> Request {
        Request {
            content: self.content,
            size: self.size,
            want,
        }
    }

    fn data_request(self) -> Request {
        self.request(self.whole_size().map_or(Want::Chunk(self.index), |_| Want::Whole))
    }
}

/// A request, and where its payload goes: `None` if the member lacks it. The sender is dropped if the stream fails.
type Ask = (Request, oneshot::Sender<Option<Vec<u8>>>);

/// What is remembered of a content between its chunks.
#[derive(Default)]
struct Known {
    manifest: OnceCell<Manifest>,
    /// The member that sent the last chunk.
    source: Mutex<Option<DeviceId>>,
}

#[derive(Default)]
struct Member {
    asks: Option<mpsc::Sender<Ask>>,
    stalled_at: Arc<Mutex<Option<Instant>>>,
    is_banned: bool,
}

/// See the module.
pub struct ChunkReader {
    shared: Arc<Shared>,
    local: Provider,
    reads: Semaphore,
    /// Most recently used last.
    contents: Mutex<VecDeque<(ContentHash, u64, Arc<Known>)>>,
    /// Bounded by the members there ever were in this run.
    members: Mutex<HashMap<DeviceId, Member>>,
}

impl std::fmt::Debug for ChunkReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ChunkReader")
    }
}

impl Fetcher {
    /// Returns a reader that opens its streams as this fetcher does, and finds local content as `local` does.
    pub fn chunk_reader(&self, local: Provider) -> ChunkReader {
        ChunkReader {
            shared: Arc::clone(&self.shared),
            local,
            reads: Semaphore::new(MAX_READS),
            contents: Mutex::default(),
            members: Mutex::default(),
        }
    }
}

impl ChunkId {
    /// Returns the verified chunk if a provider has it. Blocks.
    pub fn read_from(self, provider: &Provider) -> Option<Vec<u8>> {
        provider.read_local(&self.data_request())
    }
}

impl ChunkReader {
    /// Returns a verified chunk; `None` if neither this device nor any of `members` provides it.
    pub async fn read(&self, chunk: ChunkId, members: Vec<DeviceId>) -> Option<Vec<u8>> {
        let _permit = self.reads.acquire().await.ok()?;
        let local = self.local.clone();
        let read = tokio::task::spawn_blocking(move || local.read_local(&chunk.data_request()));
        if let Some(bytes) = read.await.ok()? {
            return Some(bytes);
        }
        self.download(chunk, members).await
    }

    /// Like [`Self::read`] for several small chunks. One thread reads the local ones, and the others are requested together.
    /// `found` gets each with its position, as soon as it is there.
    pub async fn read_many(&self, chunks: Vec<ChunkId>, members: &[DeviceId], found: impl Fn(u32, Vec<u8>)) {
        let (permit, local) = (self.reads.acquire().await, self.local.clone());
        let read = move |chunk: ChunkId| (chunk, chunk.read_from(&local));
        let read = tokio::task::spawn_blocking(move || Vec::from_iter(chunks.into_iter().map(read))).await;
        drop(permit);
        let found = &found;
        let complete = |(at, (chunk, mut bytes)): (u32, (ChunkId, Option<Vec<u8>>))| async move {
            if bytes.is_none() {
                let _permit = self.reads.acquire().await;
                bytes = self.download(chunk, members.to_vec()).await;
            }
            if let Some(bytes) = bytes {
                found(at, bytes);
            }
        };
        join_all((0..).zip(read.unwrap_or_default()).map(complete)).await;
    }

    async fn download(&self, chunk: ChunkId, mut members: Vec<DeviceId>) -> Option<Vec<u8>> {
        let known = self.known(chunk);
        let source = *lock(&known.source);
        members.sort_by_cached_key(|device| (Some(*device) != source, self.stalled_at(*device)));
        for device in members {
            if let Some(bytes) = self.read_from(device, chunk, &known).await {
                *lock(&known.source) = Some(device);
                return Some(bytes);
            }
        }
        None
    }

    async fn read_from(&self, device: DeviceId, chunk: ChunkId, known: &Known) -> Option<Vec<u8>> {
        let expected = if chunk.whole_size().is_some() {
            *chunk.content.as_bytes()
        } else {
            let fetch = || async { self.manifest_from(device, chunk).await.ok_or(()) };
            let manifest = known.manifest.get_or_try_init(fetch).await.ok()?;
            *manifest.chunks().get(usize::try_from(chunk.index).ok()?)?
        };
        let bytes = self.ask(device, chunk.data_request()).await?;
        let verify = move || (hash_chunk(chunk.size, chunk.index, &bytes) == expected).then_some(bytes);
        let verified = tokio::task::spawn_blocking(verify).await.ok()?;
        match &verified {
            Some(bytes) => self.shared.stats.add_content(bytes.len()),
            None => self.ban(device),
        }
        verified
    }

    async fn manifest_from(&self, device: DeviceId, chunk: ChunkId) -> Option<Manifest> {
        let mut hashes = Vec::new();
        for page in 0..chunk_count(chunk.size).div_ceil(PAGE_CHUNKS) {
            let page = self
                .ask(device, chunk.request(Want::Page(page * PAGE_CHUNKS)))
                .await?;
            hashes.extend_from_slice(page.as_chunks::<32>().0);
        }
        let manifest = Manifest::new(chunk.content, chunk.size, hashes);
        manifest.inspect_err(|_| self.ban(device)).ok()
    }

    /// Tries twice, because the member may have closed a stream that was idle.
    async fn ask(&self, device: DeviceId, request: Request) -> Option<Vec<u8>> {
        for _ in 0..2 {
            let (reply, answer) = oneshot::channel();
            // A request that cannot be sent drops its reply channel.
            let _ = self.stream_to(device)?.send((request, reply)).await;
            if let Ok(payload) = answer.await {
                return payload;
            }
        }
        None
    }

    /// Returns the queue of a member's stream, which is opened if necessary; `None` if the member is not to be asked now.
    fn stream_to(&self, device: DeviceId) -> Option<mpsc::Sender<Ask>> {
        let mut members = lock(&self.members);
        let member = members.entry(device).or_default();
        if member.is_banned || lock(&member.stalled_at).is_some_and(|at| at.elapsed() < SKIP_STALLED) {
            return None;
        }
        if member.asks.as_ref().is_none_or(mpsc::Sender::is_closed) {
            let (asks, mut queue) = mpsc::channel(MAX_READS);
            let (shared, stalled_at) = (Arc::clone(&self.shared), Arc::clone(&member.stalled_at));
            tokio::spawn(async move {
                let mut pending = VecDeque::new();
                if let Err(error) = exchange(&shared, device, &mut queue, &mut pending).await {
                    debug!(%device, %error, "Cannot read chunks from a member");
                    *lock(&stalled_at) = matches!(error, CloseReason::Stalled).then(Instant::now);
                }
                // The readers try again when their requests are dropped, and must then find the stream closed.
                queue.close();
            });
            member.asks = Some(asks);
        }
        member.asks.clone()
    }

    fn stalled_at(&self, device: DeviceId) -> Option<Instant> {
        let members = lock(&self.members);
        *lock(&members.get(&device)?.stalled_at)
    }

    fn ban(&self, device: DeviceId) {
        warn!(%device, "A member sent corrupt data; files are no longer read from it on demand");
        lock(&self.members).entry(device).or_default().is_banned = true;
    }

    fn known(&self, chunk: ChunkId) -> Arc<Known> {
        if chunk.whole_size().is_some() {
            return Arc::default();
        }
        let mut contents = lock(&self.contents);
        let at =
            (contents.iter()).position(|(content, size, _)| (*content, *size) == (chunk.content, chunk.size));
        let known = at.and_then(|at| contents.remove(at)).map(|(.., known)| known);
        let known = known.unwrap_or_default();
        if contents.len() == MAX_CONTENTS {
            contents.pop_front();
        }
        contents.push_back((chunk.content, chunk.size, Arc::clone(&known)));
        known
    }
}

/// Runs a stream until it is idle or fails. `pending` holds the requests that were sent and not answered.
async fn exchange(
    shared: &Shared,
    device: DeviceId,
    queue: &mut mpsc::Receiver<Ask>,
    pending: &mut VecDeque<Ask>,
) -> Result<(), CloseReason> {
    let (reader, mut writer) = in_time(conn::open(shared, device)).await?.split();
    let mut reader = AnswerReader::new(reader, Arc::clone(&shared.stats));
    let stall = stall_limit(device, STALL);
    let (mut bytes, mut is_negotiated) = (CONTENT_OFFER.encode().to_vec(), false);
    loop {
        let sent = pending.len();
        if sent == 0 {
            let Ok(Some(ask)) = timeout(IDLE, queue.recv()).await else {
                return Ok(());
            };
            pending.push_back(ask);
        }
        let waiting = std::iter::from_fn(|| queue.try_recv().ok());
        let room = MAX_READS - pending.len();
        pending.extend(waiting.filter(|(_, reply)| !reply.is_closed()).take(room));
        bytes.extend(pending.range(sent..).flat_map(|(request, _)| request.encode()));
        if !bytes.is_empty() {
            in_time(writer.write_all(&bytes)).await?;
            in_time(writer.flush()).await?;
            bytes.clear();
        }
        let mut header = [0; HEADER_LEN];
        if !std::mem::replace(&mut is_negotiated, true) {
            fill(&mut reader, &mut header, stall).await?;
            if header == ACCEPT {
                reader.expect_blocks();
            } else if CONTENT_OFFER.read_header(&header)? != Answer::NotFound {
                return Err(WireError::Mismatch.into());
            }
        }
        let Some(&(request, _)) = pending.front() else {
            continue;
        };
        fill(&mut reader, &mut header, stall).await?;
        let answer = request.read_header(&header)?;
        let mut payload = (answer != Answer::NotFound).then(|| vec![0; request.payload_len()]);
        if let Some(payload) = payload.as_mut().filter(|_| answer != Answer::Zero) {
            fill(&mut reader, payload, stall).await?;
        }
        if let Some((_, reply)) = pending.pop_front() {
            let _ = reply.send(payload);
        }
    }
}

async fn fill(
    reader: &mut AnswerReader<impl AsyncRead + Unpin>,
    mut out: &mut [u8],
    stall: Duration,
) -> Result<(), CloseReason> {
    while !out.is_empty() {
        let count = timeout(stall, reader.step(out))
            .await
            .map_err(|_| CloseReason::Stalled)??;
        out = &mut out[count..];
    }
    Ok(())
}

async fn in_time<T, E: Into<CloseReason>>(
    step: impl Future<Output = Result<T, E>>,
) -> Result<T, CloseReason> {
    let done = timeout(STALL, step).await;
    done.map_err(|_| CloseReason::Stalled)?.map_err(Into::into)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
