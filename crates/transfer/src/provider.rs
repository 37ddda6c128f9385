//! Serves this folder's contents to members.
//!
//! Each stream is one task of three stages with bounded queues between them: requests are read ahead, a blocking
//! thread reads, checks and compresses the next answers while the former are being sent. Small answers share a buffer, so
//! thousands of small files cost neither a thread hop nor a write each. Nothing here is durable.

mod answer;
mod pieces;

use std::collections::{HashMap, VecDeque};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};

use futures::io::BufReader;
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::checksums::Checksums;
use p2p_sync_folder::in_use::InUse;
use tokio::sync::{mpsc, oneshot};

use self::answer::{Answerer, Source};
use super::compression::{ACCEPT, Budget, CONTENT_OFFER, Encoded, Encoder};
use super::disk::Folder;
use super::pool::{Buffer, BufferPool};
use super::wire::{
    Answer, HEADER_LEN, HELLO, PREAMBLE, QUERY, REQUEST_LEN, Request, Want, WireError, delta, query_accepted,
};
use super::{ContentIndex, OpenFolderError, TransferStats};

/// Buffers of 1 MiB for all streams together: the memory that serving may take. A stream uses up to four.
const MAX_BUFFERS: usize = 64;
/// Filled buffers that wait for sending on one stream.
const READ_AHEAD: usize = 2;
/// Requests taken off one stream before they are answered, what a fetcher asks at most at once; after that the stream
/// is not read, so the peer waits.
const MAX_QUEUED: usize = 1024 + 16;
/// Streams of one device: four lanes, its delta transfers and polls, and some that died unnoticed. A further one ends the oldest.
const MAX_STREAMS: usize = 24;
/// How long the other side may take to say who it is, and to take some bytes of an answer.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a peer may take none of an answer's bytes before its buffers go to others.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a stream may ask nothing before its open files are closed: they keep a removed file's space taken.
const IDLE_AFTER: Duration = Duration::from_secs(5);

/// Why a stream ended other than by the peer's wish.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The stream failed.
    #[error("The file transfer failed")]
    Stream(#[source] io::Error),
    /// The peer does not keep to the format.
    #[error("The peer sent an invalid transfer message")]
    Wire(#[from] WireError),
    /// The peer sent nothing at the start, or read no bytes of an answer.
    #[error("The file transfer to the peer timed out")]
    TimedOut,
    /// The peer opened newer streams.
    #[error("The peer replaced this transfer with a newer one")]
    Replaced,
    /// A thread that reads files panicked.
    #[error("Internal error while reading a file for a peer")]
    Thread,
}

/// Answers members' requests for contents; a clone serves the same folder.
#[derive(Clone)]
pub struct Provider {
    source: Arc<Source>,
    pool: Arc<BufferPool>,
    stats: Arc<TransferStats>,
    streams: Arc<Streams>,
    in_use: InUse,
    checksums: Checksums,
}

impl fmt::Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Provider({:?})", self.stats)
    }
}

impl Provider {
    /// Opens the folder. `on_stale` is called, on a blocking thread, with each path whose file turned out not to be
    /// what the index says; it must not block.
    ///
    /// # Errors
    /// [`OpenFolderError`] if the folder or its temporary directory cannot be opened.
    pub fn new(
        root: &Path,
        index: Arc<dyn ContentIndex>,
        on_stale: Arc<dyn Fn(RelPath) + Send + Sync>,
        stats: Arc<TransferStats>,
    ) -> Result<Self, OpenFolderError> {
        Ok(Self {
            source: Arc::new(Source::new(Folder::open(root)?, index, on_stale)),
            pool: BufferPool::new(MAX_BUFFERS),
            stats,
            streams: Arc::default(),
            in_use: InUse::default(),
            checksums: Checksums::default(),
        })
    }

    /// Names the files there that it reads.
    #[must_use]
    pub fn with_in_use(self, in_use: InUse) -> Self {
        Self { in_use, ..self }
    }

    /// Has it recognise chunks by these checksums, where there are any.
    #[must_use]
    pub fn with_checksums(self, checksums: Checksums) -> Self {
        Self { checksums, ..self }
    }

    /// Stops or resumes serving. Pausing ends all streams, and later requests are answered as not found, so that members turn
    /// to other sources at once.
    pub fn set_paused(&self, paused: bool) {
        if self.source.paused.swap(paused, Ordering::Relaxed) != paused && paused {
            self.streams
                .open
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .clear();
        }
    }

    /// Makes running transfers look up their files again, so that those end which the index no longer offers.
    pub fn recheck_open_files(&self) {
        self.source.generation.fetch_add(1, Ordering::Release);
    }

    /// Reads a verified chunk for this device's own use, also while serving is paused. Blocks.
    pub(super) fn read_local(&self, request: &Request) -> Option<Vec<u8>> {
        let mut bytes = vec![0; request.payload_len()];
        (self.answerer().find(request, &mut bytes) != Answer::NotFound).then_some(bytes)
    }

    fn answerer(&self) -> Answerer {
        Answerer::new(
            Arc::clone(&self.source),
            self.in_use.clone(),
            self.checksums.clone(),
        )
    }

    /// Serves a stream that a member opened, until the member closes it. Whether `from` is a member is the caller's
    /// to know.
    ///
    /// # Errors
    /// One of [`ServeError`]; only [`ServeError::Wire`] is the peer's fault for certain.
    ///
    /// # Cancel safety
    /// Dropping the future ends the stream; nothing else is lost.
    pub async fn serve<S>(&self, from: DeviceId, stream: S) -> Result<(), ServeError>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin,
    {
        let (place, replaced) = Streams::enter(&self.streams, from);
        let result = tokio::select! {
            result = self.exchange(from, stream) => result,
            _ = replaced => if self.source.paused.load(Ordering::Relaxed) { Ok(()) } else { Err(ServeError::Replaced) },
        };
        drop(place);
        result
    }

    async fn exchange<S>(&self, from: DeviceId, mut stream: S) -> Result<(), ServeError>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin,
    {
        let hello = tokio::time::timeout(HELLO_TIMEOUT, shake_hands(&mut stream));
        if let Protocol::Pieces = hello.await.map_err(|_| ServeError::TimedOut)?? {
            return self.serve_pieces(stream).await;
        }
        let (reader, writer) = stream.split();
        let (asked, requests) = mpsc::channel(MAX_QUEUED);
        let (filled, answers) = mpsc::channel(READ_AHEAD);
        let budget = Arc::new(Budget::default());
        let stages = futures::future::try_join3(
            read_requests(reader, asked),
            self.fill(from, requests, filled, &budget),
            self.send(answers, writer, &budget),
        );
        stages.await.map(|_| ())
    }

    async fn fill(
        &self,
        from: DeviceId,
        mut requests: mpsc::Receiver<Request>,
        filled: mpsc::Sender<Outgoing>,
        budget: &Arc<Budget>,
    ) -> Result<(), ServeError> {
        let mut answerer = self.answerer();
        let (mut queue, mut encoder) = (VecDeque::new(), None);
        match requests.recv().await {
            Some(request) if request == CONTENT_OFFER => {
                encoder = Some(Encoder::default());
                // If the sending stage has ended, it reports why.
                let _ = filled.send(Outgoing::control(ACCEPT)).await;
            }
            Some(QUERY) => {
                answerer.is_query = true;
                let accepted = query_accepted(self.source.paused.load(Ordering::Relaxed));
                let _ = filled.send(Outgoing::control(accepted)).await;
            }
            request => queue.extend(request),
        }
        loop {
            if queue.is_empty() {
                let mut taken = Vec::new();
                let next = requests.recv_many(&mut taken, MAX_QUEUED);
                match tokio::time::timeout(IDLE_AFTER, next).await {
                    Ok(0) => return Ok(()),
                    Ok(_) => queue.extend(taken),
                    Err(_) => {
                        answerer.close_files();
                        if let Some(reset) = encoder.as_mut().and_then(Encoder::reset) {
                            let _ = filled.send(Outgoing::control(reset)).await;
                        }
                        continue;
                    }
                }
            }
            let mut buffer = self.pool.take().await;
            let (stats, budget) = (Arc::clone(&self.stats), Arc::clone(budget));
            let work = tokio::task::spawn_blocking(move || {
                answerer.fill(&mut queue, &mut buffer, |request| {
                    if let Want::Chunk(index) = request.want {
                        stats.note_going(from, request.content, request.size, index);
                    }
                });
                let outgoing = Outgoing::answers(buffer, encoder.as_mut(), &budget);
                (answerer, queue, encoder, outgoing)
            });
            let done = work.await.map_err(|_| ServeError::Thread)?;
            (answerer, queue, encoder) = (done.0, done.1, done.2);
            if filled.send(done.3.map_err(ServeError::Stream)?).await.is_err() {
                return Ok(());
            }
        }
    }

    async fn send(
        &self,
        mut answers: mpsc::Receiver<Outgoing>,
        mut writer: impl AsyncWrite + Unpin,
        budget: &Budget,
    ) -> Result<(), ServeError> {
        while let Some(Outgoing { encoded, buffer }) = answers.recv().await {
            let plain = buffer.as_ref().map_or(&[][..], Buffer::filled);
            self.write(&mut writer, &encoded, plain, budget).await?;
            drop(buffer);
            if answers.is_empty() {
                in_time(writer.flush()).await?;
            }
        }
        in_time(writer.close()).await
    }

    /// Writes encoded answers, and credits the budget for the time that it took. `plain` is the encoder's input.
    async fn write(
        &self,
        writer: &mut (impl AsyncWrite + Unpin),
        encoded: &Encoded,
        plain: &[u8],
        budget: &Budget,
    ) -> Result<(), ServeError> {
        let began = Instant::now();
        let tail = plain.get(encoded.plain_from..).unwrap_or_default();
        for mut rest in [&encoded.head[..], tail] {
            while !rest.is_empty() {
                let count = in_time(writer.write(rest)).await?;
                if count == 0 {
                    return Err(ServeError::Stream(io::ErrorKind::WriteZero.into()));
                }
                self.stats.add_out(count);
                rest = &rest[count..];
            }
        }
        let wire = encoded.head.len() + tail.len();
        budget.earn(encoded.plain_from + tail.len(), wire, began.elapsed());
        Ok(())
    }
}

/// Bytes that wait to be sent.
struct Outgoing {
    encoded: Encoded,
    /// The answers before encoding. Held even if they were compressed, so that the pool bounds the memory of both forms.
    buffer: Option<Buffer>,
}

impl Outgoing {
    fn control(header: [u8; HEADER_LEN]) -> Self {
        let encoded = Encoded {
            head: header.to_vec(),
            plain_from: 0,
        };
        Self {
            encoded,
            buffer: None,
        }
    }

    fn answers(buffer: Buffer, encoder: Option<&mut Encoder>, budget: &Budget) -> io::Result<Self> {
        let encoded = encoder.map(|encoder| encoder.encode(buffer.filled(), budget));
        Ok(Self {
            encoded: encoded.transpose()?.unwrap_or_default(),
            buffer: Some(buffer),
        })
    }
}

async fn in_time<T>(action: impl Future<Output = io::Result<T>>) -> Result<T, ServeError> {
    let done = tokio::time::timeout(SEND_TIMEOUT, action).await;
    done.map_err(|_| ServeError::TimedOut)?
        .map_err(ServeError::Stream)
}

/// What is asked for on a stream.
enum Protocol {
    /// Contents and chunks.
    Contents,
    /// Pieces of contents, and their bytes.
    Pieces,
}

async fn shake_hands(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> Result<Protocol, ServeError> {
    let mut preamble = [0; PREAMBLE.len()];
    stream
        .read_exact(&mut preamble)
        .await
        .map_err(ServeError::Stream)?;
    let protocol = match preamble {
        PREAMBLE => Protocol::Contents,
        delta::PREAMBLE => Protocol::Pieces,
        _ => return Err(WireError::Preamble.into()),
    };
    stream.write_all(&[HELLO]).await.map_err(ServeError::Stream)?;
    stream.flush().await.map_err(ServeError::Stream)?;
    Ok(protocol)
}

async fn read_requests(
    reader: impl AsyncRead + Unpin,
    asked: mpsc::Sender<Request>,
) -> Result<(), ServeError> {
    let mut reader = BufReader::with_capacity(REQUEST_LEN * MAX_QUEUED, reader);
    let mut frame = [0; REQUEST_LEN];
    loop {
        match reader.read_exact(&mut frame).await {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            Err(e) => return Err(ServeError::Stream(e)),
        }
        if asked.send(Request::decode(&frame)?).await.is_err() {
            return Ok(());
        }
    }
}

/// A stream by its number, and how to end it.
type Ending = (u64, oneshot::Sender<()>);

/// The streams being served, oldest first for each device.
#[derive(Debug, Default)]
struct Streams {
    next: AtomicU64,
    open: Mutex<HashMap<DeviceId, VecDeque<Ending>>>,
}

impl Streams {
    fn enter(this: &Arc<Self>, device: DeviceId) -> (StreamSlot, oneshot::Receiver<()>) {
        let id = this.next.fetch_add(1, Ordering::Relaxed);
        let (end, ended) = oneshot::channel();
        let mut open = this.open.lock().unwrap_or_else(PoisonError::into_inner);
        let streams = open.entry(device).or_default();
        if streams.len() >= MAX_STREAMS {
            // Dropping the sender ends that stream.
            streams.pop_front();
        }
        streams.push_back((id, end));
        let place = StreamSlot {
            streams: Arc::clone(this),
            device,
            id,
        };
        (place, ended)
    }
}

/// A stream's place among those of its device; left when dropped.
struct StreamSlot {
    streams: Arc<Streams>,
    device: DeviceId,
    id: u64,
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        let mut open = self.streams.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(streams) = open.get_mut(&self.device) {
            streams.retain(|(id, _)| *id != self.id);
            if streams.is_empty() {
                open.remove(&self.device);
            }
        }
    }
}
