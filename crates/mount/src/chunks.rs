//! The cache of chunks, and read-ahead. Chunks are identified by content, so only a purge outdates them.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use p2p_sync_proto::{CHUNK_SIZE, v1};
use tokio::sync::{Semaphore, watch};

use crate::{Tree, TreeError as _, lock};

/// The bytes in the cache, including those being fetched.
const MAX_CACHED_BYTES: u64 = 64 << 20;
/// The chunks in the cache, which is searched linearly.
const MAX_CACHED: usize = 512;
/// Chunks that are fetched ahead of one sequential reader.
const MAX_AHEAD: u64 = 16;
/// The same for all readers together, so that no chunk leaves the cache before it is read.
const MAX_AHEAD_TOTAL: u64 = 32;
/// Calls at once. The daemon serves 64 on a connection, and each may be accompanied by a check that it responds.
const MAX_CALLS: usize = 24;
/// How long a failure is remembered: the kernel repeats a failed read.
const KEEP_FAILURE: Duration = Duration::from_millis(500);

/// A chunk, or why and when it failed.
type Outcome<T> = Result<Arc<Vec<u8>>, (<T as Tree>::Error, Instant)>;
/// `None` while the chunk is being fetched. It is closed without an outcome if reading ahead did not find the chunk.
type Slot<T> = watch::Receiver<Option<Outcome<T>>>;

/// A chunk, and the part of it that was asked for.
type Piece = (Arc<Vec<u8>>, Range<usize>);

struct Slots<T: Tree> {
    /// Most recently used last.
    chunks: VecDeque<(v1::ReadChunkRequest, Slot<T>)>,
    bytes: u64,
}

impl<T: Tree> Slots<T> {
    /// Removes a chunk's slot, and returns it unless the chunk must be fetched again.
    fn take(&mut self, request: &v1::ReadChunkRequest) -> Option<Slot<T>> {
        let at = self.chunks.iter().rposition(|(known, _)| known == request)?;
        let (_, slot) = self.chunks.remove(at)?;
        self.bytes -= length(request);
        let is_closed = slot.has_changed().is_err();
        let is_usable = match &*slot.borrow() {
            None => !is_closed,
            Some(Ok(_)) => true,
            Some(Err((_, at))) => at.elapsed() <= KEEP_FAILURE,
        };
        is_usable.then_some(slot)
    }

    fn push(&mut self, request: v1::ReadChunkRequest, slot: Slot<T>) {
        self.bytes += length(&request);
        self.chunks.push_back((request, slot));
        while (self.chunks.len() > MAX_CACHED || self.bytes > MAX_CACHED_BYTES)
            && let Some((oldest, _)) = self.chunks.pop_front()
        {
            self.bytes -= length(&oldest);
        }
    }
}

fn length(chunk: &v1::ReadChunkRequest) -> u64 {
    CHUNK_SIZE.min(chunk.size - chunk.index * CHUNK_SIZE)
}

/// The chunks of all open files.
#[expect(missing_debug_implementations, reason = "it holds file content")]
pub struct Chunks<T: Tree> {
    pub(crate) tree: T,
    slots: Mutex<Slots<T>>,
    calls: Semaphore,
    /// Each sequential reader holds a clone.
    sequential: Arc<()>,
}

impl<T: Tree> Chunks<T> {
    pub fn new(tree: T) -> Arc<Self> {
        Arc::new(Self {
            tree,
            slots: Mutex::new(Slots {
                chunks: VecDeque::new(),
                bytes: 0,
            }),
            calls: Semaphore::new(MAX_CALLS),
            sequential: Arc::default(),
        })
    }

    pub(crate) fn clear(&self) {
        let mut slots = lock(&self.slots);
        slots.chunks.clear();
        slots.bytes = 0;
    }

    /// Opens one version of a file. Nothing at or after the offset `end` is read.
    pub fn open(self: &Arc<Self>, entry: &v1::TreeEntry, end: u64) -> OpenFile<T> {
        OpenFile {
            chunks: Arc::clone(self),
            content: entry.content.clone(),
            size: entry.size,
            end: end.min(entry.size),
            position: Mutex::default(),
        }
    }

    /// Returns a chunk's slot, and starts fetching it if necessary.
    fn slot(self: &Arc<Self>, request: v1::ReadChunkRequest) -> Slot<T> {
        let mut slots = lock(&self.slots);
        let slot = slots
            .take(&request)
            .unwrap_or_else(|| self.fetch(request.clone()));
        slots.push(request, slot.clone());
        slot
    }

    /// Starts fetching those of these files that are not cached, in one call. Each must have one chunk.
    pub(crate) fn read_ahead<'a>(self: &Arc<Self>, files: impl Iterator<Item = &'a v1::TreeEntry>) {
        let (mut requests, mut senders) = (Vec::new(), Vec::new());
        let mut slots = lock(&self.slots);
        for file in files {
            let request = v1::ReadChunkRequest {
                content: file.content.clone(),
                size: file.size,
                index: 0,
            };
            let slot = slots.take(&request).unwrap_or_else(|| {
                let (sender, slot) = watch::channel(None);
                requests.push(request.clone());
                senders.push(sender);
                slot
            });
            slots.push(request, slot);
        }
        if !requests.is_empty() {
            tokio::spawn(Arc::clone(self).fetch_many(requests, senders));
        }
    }

    async fn fetch_many(
        self: Arc<Self>,
        requests: Vec<v1::ReadChunkRequest>,
        senders: Vec<watch::Sender<Option<Outcome<T>>>>,
    ) {
        let fetch = async {
            let _permit = self.calls.acquire().await;
            let found = |at: usize, bytes| {
                if let Some(sender) = senders.get(at) {
                    sender.send_replace(Some(Ok(Arc::new(bytes))));
                }
            };
            self.tree.chunks(requests, found).await;
        };
        let unwanted = async {
            for sender in &senders {
                sender.closed().await;
            }
        };
        tokio::select! {
            () = fetch => {}
            () = unwanted => {}
        }
    }

    /// The fetch is cancelled when neither the cache nor a reader has its slot.
    fn fetch(self: &Arc<Self>, request: v1::ReadChunkRequest) -> Slot<T> {
        let (sender, slot) = watch::channel(None);
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let fetch = async {
                let _permit = this.calls.acquire().await;
                this.tree.chunk(request).await
            };
            tokio::select! {
                result = fetch => {
                    sender.send_replace(Some(result.map(Arc::new).map_err(|failure| (failure, Instant::now()))));
                }
                () = sender.closed() => {}
            }
        });
        slot
    }
}

async fn outcome<T: Tree>(mut slot: Slot<T>) -> Option<Outcome<T>> {
    slot.wait_for(Option::is_some).await.ok()?.clone()
}

/// Recognises sequential reading.
#[derive(Default)]
struct Position {
    last: Option<u64>,
    /// How many times in a row the next chunk was read.
    run: u64,
    sequential: Option<Arc<()>>,
}

impl Position {
    /// Notes a read of a chunk, and returns how many chunks to read ahead.
    fn advance(&mut self, index: u64, readers: &Arc<()>) -> u64 {
        match self.last {
            // The kernel's own read-ahead may arrive slightly out of order.
            Some(last) if index == last || index + 1 == last => return 0,
            Some(last) if index == last + 1 => self.run += 1,
            _ => self.run = 0,
        }
        self.last = Some(index);
        self.sequential = (self.run > 0).then(|| Arc::clone(readers));
        let readers = (Arc::strong_count(readers) as u64 - 1).max(1);
        self.run.min(MAX_AHEAD).min(MAX_AHEAD_TOTAL / readers)
    }
}

/// One version of a file.
#[expect(missing_debug_implementations, reason = "it holds file content")]
pub struct OpenFile<T: Tree> {
    chunks: Arc<Chunks<T>>,
    content: Vec<u8>,
    size: u64,
    end: u64,
    position: Mutex<Position>,
}

impl<T: Tree> OpenFile<T> {
    /// Returns the chunk that contains `range.start`, and the part of it that is in the range; `None` at the end.
    pub async fn read(&self, range: Range<u64>) -> Result<Option<Piece>, T::Error> {
        let end = range.end.min(self.end);
        if range.start >= end {
            return Ok(None);
        }
        let index = range.start / CHUNK_SIZE;
        let slot = self.slot(index);
        let ahead = lock(&self.position).advance(index, &self.chunks.sequential);
        for next in index + 1..(index + 1 + ahead).min(self.end.div_ceil(CHUNK_SIZE)) {
            self.slot(next);
        }
        let outcome = match outcome::<T>(slot).await {
            None => outcome::<T>(self.slot(index)).await,
            known => known,
        };
        let bytes = outcome
            .ok_or_else(T::Error::interrupted)?
            .map_err(|(failure, _)| failure)?;
        let start = index * CHUNK_SIZE;
        if bytes.len() as u64 != CHUNK_SIZE.min(self.size - start) {
            return Err(T::Error::wrong_length());
        }
        let within =
            |offset: u64| usize::try_from(offset - start).map_or(bytes.len(), |at| at.min(bytes.len()));
        let part = within(range.start)..within(end);
        Ok(Some((bytes, part)))
    }

    fn slot(&self, index: u64) -> Slot<T> {
        self.chunks.slot(v1::ReadChunkRequest {
            content: self.content.clone(),
            size: self.size,
            index,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_ahead_grows_while_reading_is_sequential_and_is_shared_between_readers() {
        let readers = Arc::default();
        let mut position = Position::default();
        let ahead = [7, 7, 8, 7, 9, 10, 500, 501].map(|index| position.advance(index, &readers));
        assert_eq!(ahead, [0, 0, 1, 0, 2, 3, 0, 1]);
        assert_eq!(
            (502..600).map(|index| position.advance(index, &readers)).max(),
            Some(MAX_AHEAD)
        );
        let _others = [(); 7].map(|()| Arc::clone(&readers));
        assert_eq!(position.advance(600, &readers), MAX_AHEAD_TOTAL / 8);
    }
}
