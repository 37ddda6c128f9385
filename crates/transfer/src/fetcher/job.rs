//! A fetch job for one content, from the local search to the final rename.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use p2p_sync_core::content::{ChunkHash, Manifest};
use p2p_sync_core::engine::{FetchFailure, FetchJob};
use p2p_sync_core::ids::{ContentHash, DeviceId};
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use super::super::disk::{DiskError, chunks_of};
use super::super::part::{Bitmap, Part};
use super::super::prepare::{Found, Prepared, Preparer};
use super::super::wire::{Request, Want};
use super::chunks::{Chunks, MAX_WINDOW};
use super::delta::Completion;
use super::lane::Lane;
use super::store::{Ask, Outcome};
use super::swarm::{Rank, Swarm};
use super::{FetchEvent, Fetcher, Inbox, Shared};
use crate::vault::VAULT;

/// Bytes after which the bitmap of a content under way is saved.
const SAVE_BYTES: u64 = 64 << 20;
/// Missing chunks from which on members that are getting a content are asked for what they have of it.
pub(super) const SHARED_FROM: usize = 16;
/// A content to get.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) content: ContentHash,
    pub(super) size: u64,
    /// Members that have it as far as is known, best first; if there are none, those that may.
    pub(super) sources: Vec<DeviceId>,
    /// Members that are asked once none of these is left.
    pub(super) others: Vec<DeviceId>,
    /// All connected members that may have it or be getting it, too.
    pub(super) named: Vec<DeviceId>,
    /// Its author, most likely.
    pub(super) origin: Option<DeviceId>,
    /// Members that are asked what they have of it.
    pub(super) watched: BTreeMap<DeviceId, AbortHandle>,
    /// Older versions, which may have some of its chunks.
    pub(super) bases: Vec<ContentHash>,
    /// Whether these are only contents that may have much in common with it.
    bases_are_guessed: bool,
    pub(super) phase: Phase,
    /// Tells a thread to stop; a job with this set is only waiting for its thread.
    pub(super) cancelled: Arc<AtomicBool>,
    /// Wanted again after it was cancelled.
    pub(super) again: Option<FetchJob>,
    /// Whether its cancellation is to be answered when its thread is done.
    pub(super) owes_answer: bool,
    /// Whether somebody is waiting for it.
    pub(super) is_urgent: bool,
    /// Whether it is a small file that was just saved.
    pub(super) is_recent: bool,
    /// Tells a delta transfer not to wait for its turn, because the job is urgent or cancelled.
    pub(super) skip_queue: Arc<Notify>,
}

/// How far a job is.
#[derive(Debug)]
pub(super) enum Phase {
    /// Waits to be looked for on this device.
    Queued,
    /// Something else works on it, and will say when it is done.
    OnThread,
    /// Content of at most one chunk: in a member's queue or asked from it.
    Small,
    /// The pages of the manifest had so far, all from one member.
    Manifest {
        from: Option<DeviceId>,
        asked: bool,
        hashes: Vec<ChunkHash>,
    },
    /// Chunks are asked for.
    Chunks(Box<Chunks>),
}

impl Job {
    pub(super) fn new(mut wanted: FetchJob) -> Self {
        let mut job = Self {
            content: wanted.content,
            size: wanted.size,
            named: wanted.from.clone(),
            origin: wanted.from.first().copied().filter(|_| wanted.sure > 0),
            watched: BTreeMap::new(),
            others: wanted.from.split_off(wanted.sure.min(wanted.from.len())),
            sources: wanted.from,
            bases_are_guessed: wanted.bases.is_empty(),
            bases: wanted.bases.into_iter().chain(wanted.similar).collect(),
            phase: Phase::Queued,
            cancelled: Arc::default(),
            again: None,
            owes_answer: false,
            is_urgent: false,
            is_recent: false,
            skip_queue: Arc::default(),
        };
        job.keep_sources(|_| true);
        job
    }

    /// Returns whether a member may have it.
    pub(super) fn may_ask(&self, device: &DeviceId) -> bool {
        self.sources.contains(device) || self.others.contains(device)
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.cancelled.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Takes the sources of a second request for the same content.
    pub(super) fn add_sources(&mut self, wanted: FetchJob) {
        if self.is_cancelled() {
            self.again = Some(wanted);
            return;
        }
        for (device, number) in wanted.from.into_iter().zip(0..) {
            let known = if number < wanted.sure {
                &mut self.sources
            } else {
                &mut self.others
            };
            if !known.contains(&device) {
                known.push(device);
            }
            if !self.named.contains(&device) {
                self.named.push(device);
            }
        }
    }

    /// Leaves out members that are of no use, and turns to others if none is left.
    pub(super) fn keep_sources(&mut self, keep: impl Fn(&DeviceId) -> bool) {
        self.sources.retain(&keep);
        self.others.retain(&keep);
        if self.sources.is_empty() {
            self.sources = std::mem::take(&mut self.others);
        }
    }

    /// Returns whether other members are getting it, too.
    pub(super) fn is_shared(&self) -> bool {
        matches!(&self.phase, Phase::Chunks(chunks) if chunks.is_shared())
    }

    /// Returns how many chunks may be asked of one member and not answered.
    pub(super) fn window(&self) -> usize {
        match &self.phase {
            Phase::Chunks(chunks) => chunks.window(Instant::now()),
            _ => MAX_WINDOW,
        }
    }

    /// Forgets what a member has of it that is not connected any more.
    pub(super) fn forget(&mut self, device: &DeviceId) {
        self.named.retain(|named| named != device);
        if let Some(watching) = self.watched.remove(device) {
            watching.abort();
        }
        if let Phase::Chunks(chunks) = &mut self.phase {
            chunks.forget(device);
        }
    }

    /// Returns the next thing to ask of a member for a content of more than one chunk.
    pub(super) fn next_ask(&mut self, device: DeviceId) -> Option<Ask> {
        let has_all = self.sources.contains(&device);
        let (want, part) = match &mut self.phase {
            Phase::Manifest { from, asked, hashes }
                if has_all && !*asked && from.is_none_or(|it| it == device) =>
            {
                *from = Some(device);
                *asked = true;
                (Want::Page(hashes.len() as u64), None)
            }
            Phase::Chunks(chunks) => (
                Want::Chunk(chunks.next(device, has_all, Instant::now())? as u64),
                Some(Arc::clone(&chunks.part)),
            ),
            Phase::Manifest { .. } | Phase::Queued | Phase::OnThread | Phase::Small => return None,
        };
        let request = Request {
            content: self.content,
            size: self.size,
            want,
        };
        // A manifest is short, and its job can do nothing without it.
        let lane = if part.is_some() { Lane::Bulk } else { Lane::Express };
        Some(Ask { request, lane, part })
    }

    /// Keeps the bitmap of chunks in the store.
    pub(super) fn save(&mut self, shared: &Arc<Shared>) {
        let Phase::Chunks(chunks) = &mut self.phase else {
            return;
        };
        chunks.unsaved_bytes = 0;
        chunks.saved_at = Instant::now();
        let (part, have) = (Arc::clone(&chunks.part), chunks.have.as_bytes().to_vec());
        let shared = Arc::clone(shared);
        tokio::task::spawn_blocking(move || part.save(&*shared.index, have));
    }

    fn restart_manifest(&mut self) {
        self.phase = Phase::Manifest {
            from: None,
            asked: false,
            hashes: Vec::new(),
        };
    }
}

impl Fetcher {
    pub(super) fn handle_prepared(&mut self, prepared: Prepared) {
        let Prepared {
            content,
            found,
            stale,
        } = prepared;
        self.pending_events
            .extend(stale.into_iter().map(FetchEvent::Stale));
        let Some(job) = self.jobs.get_mut(&content) else {
            return;
        };
        if job.is_cancelled() {
            self.revive(content);
            return;
        }
        match found {
            Found::Complete => self.complete(content),
            Found::Disk(text) => self.fail(content, FetchFailure::Disk(text)),
            Found::Nothing => {
                job.phase = Phase::Small;
                self.assign(content);
            }
            Found::NoManifest => {
                job.restart_manifest();
                self.fail_if_orphaned(content);
            }
            Found::Part(part, have) => {
                self.shared.stats.note_coming(content, job.size, have.count());
                match job
                    .sources
                    .iter()
                    .find(|it| !self.banned.contains(it) && **it != VAULT)
                {
                    Some(device) if !job.bases.is_empty() => {
                        let completion = Completion {
                            device: *device,
                            is_guess: job.bases_are_guessed && have.is_empty(),
                            part,
                            have,
                            bases: job.bases.clone(),
                            cancelled: Arc::clone(&job.cancelled),
                            skip_queue: Arc::clone(&job.skip_queue),
                        };
                        job.phase = Phase::OnThread;
                        tokio::spawn(completion.run(Arc::clone(&self.shared)));
                    }
                    _ => self.ask_for_chunks(part, have),
                }
            }
        }
    }

    pub(super) fn handle_completed(&mut self, part: Arc<Part>, have: Bitmap) {
        let content = part.manifest().content();
        if self.jobs.get(&content).is_none_or(Job::is_cancelled) {
            let shared = Arc::clone(&self.shared);
            tokio::task::spawn_blocking(move || part.save(&*shared.index, have.as_bytes().to_vec()));
            self.revive(content);
        } else if have.is_full() {
            self.finish(part);
        } else {
            self.ask_for_chunks(part, have);
        }
    }

    fn ask_for_chunks(&mut self, part: Arc<Part>, have: Bitmap) {
        let content = part.manifest().content();
        if let Some(job) = self.jobs.get_mut(&content) {
            let is_long = have.chunks() - have.count() >= SHARED_FROM;
            let members = job.named.iter().copied();
            let members = members.filter(|device| is_long && job.origin != Some(*device) && *device != VAULT);
            let members: Vec<DeviceId> = members.collect();
            let rank = Rank::among(&self.device, &members);
            let swarm = Swarm::new(rank, self.interval, Instant::now());
            job.phase = Phase::Chunks(Box::new(Chunks::new(part, have, swarm)));
            for device in members {
                self.watch(content, device);
            }
            self.fail_if_orphaned(content);
        }
    }

    /// Has a complete part get its final name.
    fn finish(&mut self, part: Arc<Part>) {
        let content = part.manifest().content();
        if let Some(job) = self.jobs.get_mut(&content) {
            job.phase = Phase::OnThread;
            let shared = Arc::clone(&self.shared);
            tokio::task::spawn_blocking(move || {
                let result = part.finish(&*shared.index);
                shared.send(Inbox::Finished { content, result });
            });
        }
    }

    pub(super) fn handle_finished(&mut self, content: ContentHash, result: Result<(), DiskError>) {
        let cancelled = self.jobs.get(&content).is_none_or(Job::is_cancelled);
        match result {
            _ if cancelled => self.revive(content),
            Ok(()) => self.complete(content),
            Err(e) => self.fail(content, FetchFailure::Disk(e.text())),
        }
    }

    /// Takes up one ask's outcome; wrong bytes end the peer.
    pub(super) fn handle_answer(&mut self, device: DeviceId, ask: &Ask, outcome: Outcome) {
        self.settle(device, ask);
        let content = ask.request.content;
        match outcome {
            Outcome::Stored => {
                self.peer(device)
                    .lane(ask.lane)
                    .note_received(ask, Instant::now());
                self.peer(device).worked();
                self.handle_stored(device, ask);
                self.drop_useless(content);
            }
            Outcome::Page(hashes) => {
                self.peer(device).worked();
                self.handle_page(device, content, hashes);
            }
            Outcome::NotFound => {
                self.peer(device).worked();
                if !self.note_lacking(device, ask) {
                    self.drop_source(content, device);
                }
                self.ask_again(ask);
                self.drop_useless(content);
            }
            Outcome::Bad => {
                self.ban(device, "It sent data that does not match its hash");
                self.ask_again(ask);
            }
            Outcome::Disk(_) if self.jobs.get(&content).is_some_and(Job::is_cancelled) => {}
            Outcome::Disk(text) => self.fail(content, FetchFailure::Disk(text)),
        }
    }

    /// Notes that a member lacks one chunk of a content; `false` if that was not what it was asked for.
    fn note_lacking(&mut self, device: DeviceId, ask: &Ask) -> bool {
        let job = self.jobs.get_mut(&ask.request.content);
        let (Some(Phase::Chunks(chunks)), Want::Chunk(index)) =
            (job.map(|job| &mut job.phase), ask.request.want)
        else {
            return false;
        };
        chunks.note_lacking(device, usize::try_from(index).unwrap_or(usize::MAX));
        true
    }

    /// Removes those from a job's sources that can give nothing more.
    fn drop_useless(&mut self, content: ContentHash) {
        let Some(job) = self.jobs.get(&content) else {
            return;
        };
        let Phase::Chunks(chunks) = &job.phase else { return };
        let sources = job.sources.iter().copied();
        let done: Vec<DeviceId> = sources.filter(|source| chunks.is_done(*source)).collect();
        for device in done {
            self.drop_source(content, device);
        }
    }

    fn handle_stored(&mut self, device: DeviceId, ask: &Ask) {
        let content = ask.request.content;
        let shared = Arc::clone(&self.shared);
        shared.stats.note_receiving(&ask.request, 0);
        shared.stats.add_content(ask.request.payload_len());
        let Some(job) = self.jobs.get_mut(&content) else {
            // The job was cancelled meanwhile; unless the file is reported, nobody removes it.
            self.fetched.extend(ask.is_whole().then_some(content));
            return;
        };
        let interval = job.interval(self.interval);
        match (&mut job.phase, ask.request.want) {
            (Phase::Small, Want::Whole) => self.complete(content),
            (Phase::Chunks(chunks), Want::Chunk(index)) if chunks.asked(ask) => {
                let index = usize::try_from(index).unwrap_or(usize::MAX);
                chunks.got(device, index, Instant::now());
                chunks.unsaved_bytes += ask.request.payload_len() as u64;
                shared.stats.note_coming(content, job.size, chunks.have.count());
                if chunks.have.is_full() {
                    let part = Arc::clone(&chunks.part);
                    self.finish(part);
                } else if chunks.unsaved_bytes >= SAVE_BYTES || chunks.saved_at.elapsed() >= interval {
                    // This is also what other devices are told.
                    job.save(&shared);
                }
            }
            _ => {}
        }
    }

    fn handle_page(&mut self, device: DeviceId, content: ContentHash, page: Vec<ChunkHash>) {
        let Some(job) = self.jobs.get_mut(&content) else {
            return;
        };
        let Phase::Manifest { from, asked, hashes } = &mut job.phase else {
            return;
        };
        if *from != Some(device) || !*asked {
            return;
        }
        *asked = false;
        hashes.extend(page);
        if hashes.len() < chunks_of(job.size) {
            return;
        }
        let hashes = std::mem::take(hashes);
        let Ok(manifest) = Manifest::new(content, job.size, hashes) else {
            job.restart_manifest();
            self.ban(device, "It sent an invalid manifest");
            return;
        };
        job.phase = Phase::OnThread;
        let (shared, cancelled) = (Arc::clone(&self.shared), Arc::clone(&job.cancelled));
        let bases = job.bases.clone();
        tokio::task::spawn_blocking(move || {
            let mut preparer = Preparer::new(&shared.folder, &*shared.index);
            let results = vec![preparer.resume(manifest, device, &bases, &cancelled)];
            shared.send(Inbox::Prepared {
                small: false,
                results,
            });
        });
    }

    /// Returns an unanswered request to the queue, for any member that has the content.
    pub(super) fn ask_again(&mut self, ask: &Ask) {
        let content = ask.request.content;
        let Some(job) = self.jobs.get_mut(&content) else {
            return;
        };
        match (&mut job.phase, ask.request.want) {
            (Phase::Small, Want::Whole) => self.assign(content),
            (Phase::Manifest { .. }, Want::Page(_)) => job.restart_manifest(),
            (Phase::Chunks(chunks), Want::Chunk(index)) if chunks.asked(ask) => {
                chunks.ask_again(usize::try_from(index).unwrap_or(usize::MAX));
            }
            _ => {}
        }
    }

    /// Removes a member from a job's sources.
    pub(super) fn drop_source(&mut self, content: ContentHash, device: DeviceId) {
        if let Some(job) = self.jobs.get_mut(&content) {
            job.keep_sources(|source| *source != device);
            if let Phase::Manifest { from, .. } = &job.phase
                && *from == Some(device)
            {
                job.restart_manifest();
            }
            self.fail_if_orphaned(content);
        }
    }

    /// Fails a job without a member left to ask. A small one in a queue fails when it is assigned.
    fn fail_if_orphaned(&mut self, content: ContentHash) {
        let banned = &self.banned;
        if let Some(job) = self.jobs.get_mut(&content) {
            job.keep_sources(|source| !banned.contains(source));
            let asking = matches!(job.phase, Phase::Manifest { .. } | Phase::Chunks(_));
            if asking && job.sources.is_empty() {
                self.fail(content, FetchFailure::NoSource);
            }
        }
    }

    fn complete(&mut self, content: ContentHash) {
        self.jobs.remove(&content);
        self.leave_large(content);
        self.fetched.push(content);
    }

    pub(super) fn fail(&mut self, content: ContentHash, reason: FetchFailure) {
        if let Some(mut job) = self.jobs.remove(&content) {
            job.save(&self.shared);
            self.leave_large(content);
            self.pending_events.push(FetchEvent::Failed { content, reason });
        }
    }

    /// Ends a cancelled job whose thread is done, and starts it again if it is wanted again.
    fn revive(&mut self, content: ContentHash) {
        let Some(job) = self.jobs.remove(&content) else {
            return;
        };
        if job.owes_answer {
            let reason = FetchFailure::NoSource;
            self.pending_events.push(FetchEvent::Failed { content, reason });
        }
        if let Some(again) = job.again {
            self.add(again);
            if job.is_urgent {
                self.prioritize(&[content]);
            }
        }
    }

    pub(super) fn leave_large(&mut self, content: ContentHash) {
        self.large.retain(|it| *it != content);
    }
}
