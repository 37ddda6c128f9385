//! Delta transfer: rebuilds chunks from older local versions, and requests only the missing bytes.
//!
//! The provider splits the missing chunks into pieces, and this device splits its older versions; see
//! [`p2p_sync_core::delta`]. Rebuilt chunks are verified against the manifest. If a delta fails or saves too
//! little, the chunks are fetched in full.

mod compare;
mod line;
mod old;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::content::{CHUNK_SIZE, chunk_len};
use p2p_sync_core::delta::Segment;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use tokio::sync::Notify;
use tokio::task::{JoinError, JoinSet};
use tracing::debug;

pub(super) use self::line::{DeltaStream, DeltaStreamError};
use self::old::OldVersions;
use super::super::part::{Bitmap, ChunkError, Part};
use super::super::wire::delta::{Request, Want};
use super::{Inbox, Shared};

/// A chunk of which less than this part is here is fetched whole: other members can help with it.
const MIN_OLD_PART: u64 = 8;

/// Chunks to complete.
#[derive(Debug)]
pub(super) struct Completion {
    /// The member that is asked.
    pub(super) device: DeviceId,
    pub(super) part: Arc<Part>,
    pub(super) have: Bitmap,
    /// Older versions.
    pub(super) bases: Vec<ContentHash>,
    /// Whether these may as well be something else.
    pub(super) is_guess: bool,
    pub(super) cancelled: Arc<AtomicBool>,
    pub(super) skip_queue: Arc<Notify>,
}

/// Why chunks are left to be fetched whole.
#[derive(Debug, thiserror::Error)]
enum FallbackReason {
    #[error("No older version is stored here for a delta transfer")]
    NoOldVersion,
    #[error("The old version is too different for a delta transfer")]
    Unlike,
    #[error("The transfer was cancelled")]
    Cancelled,
    #[error(transparent)]
    Stream(#[from] DeltaStreamError),
    #[error("Internal error during a delta transfer")]
    Thread(#[from] JoinError),
}

/// A chunk and what it consists of.
#[derive(Debug)]
struct Patch {
    index: usize,
    segments: Vec<Segment>,
}

impl Patch {
    /// Returns how many bytes have to be asked for.
    fn missing(&self) -> u64 {
        let missing = self.segments.iter().filter(|segment| segment.old.is_none());
        missing.map(|segment| segment.len).sum()
    }
}

impl Completion {
    /// Completes what can be, then hands the part on to be completed by whole chunks.
    pub(super) async fn run(mut self, shared: Arc<Shared>) {
        let before = self.have.count();
        let turn = tokio::select! {
            turn = shared.completions.acquire() => turn.ok(),
            () = self.skip_queue.notified() => None,
        };
        let result = self.complete(&shared).await;
        drop(turn);
        let content = self.part.manifest().content();
        let (completed, missing) = (self.have.count() - before, self.have.missing().count());
        debug!(content = %content.to_hex(), completed, missing, ?result, "Chunks completed from older versions");
        shared.send(Inbox::Completed {
            part: self.part,
            have: self.have,
        });
    }

    async fn complete(&mut self, shared: &Arc<Shared>) -> Result<(), FallbackReason> {
        self.go_on()?;
        let (folder, index) = (Arc::clone(&shared.folder), Arc::clone(&shared.index));
        let (bases, part) = (std::mem::take(&mut self.bases), Arc::clone(&self.part));
        let opening =
            tokio::task::spawn_blocking(move || OldVersions::open(&folder, &*index, &bases, part.manifest()));
        let old = Arc::new(opening.await?);
        if old.ranges.is_empty() {
            return Err(FallbackReason::NoOldVersion);
        }
        let mut line = DeltaStream::open(shared, self.device, Arc::clone(&self.cancelled)).await?;
        if self.is_guess && !self.begins_alike(&mut line, &old).await? {
            return Err(FallbackReason::Unlike);
        }
        let segments = self.compare(&mut line, &old).await?;
        self.fill(shared, &mut line, &old, &segments).await
    }

    /// Asks for the bytes that are nowhere on this device, and writes chunks as soon as they are complete.
    async fn fill(
        &mut self,
        shared: &Arc<Shared>,
        line: &mut DeltaStream<'_>,
        old: &Arc<OldVersions>,
        segments: &[Segment],
    ) -> Result<(), FallbackReason> {
        let patches = self.patches(segments);
        let mut requests = Vec::new();
        for patch in &patches {
            let gaps = patch.segments.iter().filter(|segment| segment.old.is_none());
            requests.extend(gaps.map(|segment| self.request(Want::Bytes, segment.range())));
        }
        let mut writing = Writing {
            shared,
            part: Arc::clone(&self.part),
            have: self.have.clone(),
            old,
            patches: patches.into(),
            new: Vec::new(),
            threads: JoinSet::new(),
        };
        let asked = self.receive(line, &requests, &mut writing).await;
        while let Some(written) = writing.threads.join_next().await {
            writing.note(written?);
        }
        self.have = writing.have;
        asked
    }

    async fn receive(
        &self,
        line: &mut DeltaStream<'_>,
        requests: &[Request],
        writing: &mut Writing<'_>,
    ) -> Result<(), FallbackReason> {
        line.ask(requests);
        writing.write_complete().await?;
        for request in requests {
            match line.answer(request).await? {
                Some(payload) => writing.new.extend_from_slice(payload),
                // The chunk will not match, and be fetched whole.
                None => writing.new.resize(writing.new.len() + request.len as usize, 0),
            }
            writing.write_complete().await?;
            self.go_on()?;
        }
        Ok(())
    }

    /// Returns the missing chunks that are worth to be completed.
    fn patches(&self, segments: &[Segment]) -> Vec<Patch> {
        let size = self.part.manifest().size();
        let mut patches = Vec::new();
        for index in self.have.missing() {
            let start = index as u64 * CHUNK_SIZE;
            let len = chunk_len(size, index as u64);
            let chunk = start..start + len;
            let first = segments.partition_point(|segment| segment.range().end <= start);
            let there = segments[first..]
                .iter()
                .map_while(|segment| segment.within(&chunk));
            let patch = Patch {
                index,
                segments: there.collect(),
            };
            let listed: u64 = patch.segments.iter().map(|segment| segment.len).sum();
            if listed == len && len - patch.missing() >= len / MIN_OLD_PART {
                patches.push(patch);
            }
        }
        patches
    }

    fn request(&self, want: Want, range: Range<u64>) -> Request {
        let manifest = self.part.manifest();
        Request {
            content: manifest.content(),
            size: manifest.size(),
            from: range.start,
            // Nothing longer is ever asked for.
            len: u32::try_from(range.end - range.start).unwrap_or(u32::MAX),
            want,
        }
    }

    fn go_on(&self) -> Result<(), FallbackReason> {
        if self.cancelled.load(Ordering::Relaxed) {
            return Err(FallbackReason::Cancelled);
        }
        Ok(())
    }
}

/// Chunks that are written while the bytes of others are still on their way.
struct Writing<'a> {
    shared: &'a Arc<Shared>,
    part: Arc<Part>,
    have: Bitmap,
    old: &'a Arc<OldVersions>,
    /// In the order of the bytes that were asked for.
    patches: VecDeque<Patch>,
    /// Bytes that came and are not written.
    new: Vec<u8>,
    /// They return the chunk that they completed.
    threads: JoinSet<Option<usize>>,
}

impl Writing<'_> {
    /// Notes that a thread is done, and which chunk it completed.
    fn note(&mut self, written: Option<usize>) {
        if let Some(index) = written {
            self.have.set(index);
            let manifest = self.part.manifest();
            let stats = &self.shared.stats;
            stats.note_coming(manifest.content(), manifest.size(), self.have.count());
        }
    }

    /// Writes the next chunks, as far as their bytes are here.
    async fn write_complete(&mut self) -> Result<(), FallbackReason> {
        while let Some(patch) = self
            .patches
            .pop_front_if(|patch| patch.missing() <= self.new.len() as u64)
        {
            let rest = self
                .new
                .split_off(usize::try_from(patch.missing()).unwrap_or(usize::MAX));
            let new = std::mem::replace(&mut self.new, rest);
            let permit = Arc::clone(&self.shared.workers).acquire_owned().await;
            let mut buffer = self.shared.pool.take().await;
            let (part, old) = (Arc::clone(&self.part), Arc::clone(self.old));
            let stats = Arc::clone(&self.shared.stats);
            self.threads.spawn_blocking(move || {
                let written = write(&part, &old, &patch, &new, buffer.spare());
                drop(permit);
                stats.add_content(new.len());
                written.then_some(patch.index)
            });
            while let Some(written) = self.threads.try_join_next() {
                self.note(written?);
            }
        }
        Ok(())
    }
}

/// Puts a chunk together in `buffer` and writes it; returns whether it is what it should be, and the disk took it.
fn write(part: &Part, old: &OldVersions, patch: &Patch, mut new: &[u8], buffer: &mut [u8]) -> bool {
    let mut filled = 0;
    for segment in &patch.segments {
        let end = filled + usize::try_from(segment.len).unwrap_or(usize::MAX);
        let Some(out) = buffer.get_mut(filled..end) else {
            return false;
        };
        match segment.old {
            Some(at) if old.read(at, out).is_err() => return false,
            Some(_) => {}
            None => {
                let (bytes, rest) = new.split_at(out.len());
                out.copy_from_slice(bytes);
                new = rest;
            }
        }
        filled = end;
    }
    match part.store(patch.index as u64, &buffer[..filled]) {
        Ok(()) => true,
        // A full disk shows again when the chunk is fetched, and is reported there.
        Err(ChunkError::Bad | ChunkError::Disk(_)) => false,
    }
}
