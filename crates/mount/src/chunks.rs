//! The cache of chunks, and read-ahead. Chunks are identified by content, so only a purge outdates them.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use p2p_sync_proto::{CHUNK_SIZE, v1};
use tokio::sync::{Semaphore, watch};

use crate::{Tree, TreeError as _, lock};

/// Chunks in the cache, including those being fetched: at most 64 MiB.
const MAX_CACHED: usize = 64;
/// Chunks that are fetched ahead of one sequential reader.
const MAX_AHEAD: u64 = 16;
/// The same for all readers together, so that no chunk leaves the cache before it is read.
const MAX_AHEAD_TOTAL: u64 = 32;
/// Calls at once. The daemon serves 64 on a connection, and each may be accompanied by a check that it responds.
const MAX_CALLS: usize = 24;
/// How long a failure is remembered: the kernel repeats a failed read.
const KEEP_FAILURE: Duration = Duration::from_millis(500);

/// A chunk, or why and when it failed; `None` while it is being fetched.
type Slot<T> = watch::Receiver<Option<Result<Arc<Vec<u8>>, (<T as Tree>::Error, Instant)>>>;

/// A chunk, and the part of it that was asked for.
type Piece = (Arc<Vec<u8>>, Range<usize>);

/// The chunks of all open files.
#[expect(missing_debug_implementations, reason = "it holds file content")]
pub struct Chunks<T: Tree> {
    pub(crate) tree: T,
    /// Most recently used last.
    slots: Mutex<VecDeque<(v1::ReadChunkRequest, Slot<T>)>>,
    /// The purge mark under which the slots were filled.
    purge_mark: Mutex<Option<u64>>,
    calls: Semaphore,
    /// Each sequential reader holds a clone.
    sequential: Arc<()>,
}

impl<T: Tree> Chunks<T> {
    pub fn new(tree: T) -> Arc<Self> {
        Arc::new(Self {
            tree,
            slots: Mutex::default(),
            purge_mark: Mutex::default(),
            calls: Semaphore::new(MAX_CALLS),
            sequential: Arc::default(),
        })
    }

    /// Empties the cache if a purge has made progress since the last call. Returns the purge mark.
    pub(crate) async fn drop_purged(&self) -> Result<u64, T::Error> {
        let mark = self.tree.purge_mark().await?;
        let mut known = lock(&self.purge_mark);
        if known.replace(mark) != Some(mark) {
            lock(&self.slots).clear();
        }
        Ok(mark)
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
        let at = slots.iter().rposition(|(known, _)| *known == request);
        let is_usable =
            |slot: &Slot<T>| !matches!(&*slot.borrow(), Some(Err((_, at))) if at.elapsed() > KEEP_FAILURE);
        let known = at.and_then(|at| slots.remove(at)).map(|(_, slot)| slot);
        let slot = known
            .filter(is_usable)
            .unwrap_or_else(|| self.fetch(request.clone()));
        if slots.len() == MAX_CACHED {
            slots.pop_front();
        }
        slots.push_back((request, slot.clone()));
        slot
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
        let mut slot = self.slot(index);
        let ahead = lock(&self.position).advance(index, &self.chunks.sequential);
        for next in index + 1..(index + 1 + ahead).min(self.end.div_ceil(CHUNK_SIZE)) {
            self.slot(next);
        }
        let outcome = slot
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|outcome| outcome.clone());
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
