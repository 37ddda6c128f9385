//! Reads, checks and frames answers; runs on blocking threads.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use p2p_sync_core::content::{ChunkHash, Manifest, chunk_count};
use p2p_sync_core::file_set::sqlite::is_database_size;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Installed;
use p2p_sync_folder::checksums::Checksums;
use p2p_sync_folder::in_use::{InUse, Purpose, Using};

use crate::ContentIndex;
use crate::disk::{Folder, TempKind, is_zero, read_unchecked};
use crate::local_copy::LocalCopy;
use crate::places::Places;
use crate::pool::Buffer;
use crate::wire::{Answer, HEADER_LEN, Request, Want};

/// Chunk hashes kept in memory for all streams: 2 Mi of 32 bytes, the manifests of 2 TiB. One larger manifest is kept
/// alone.
const MAX_CACHED_HASHES: usize = 2 << 20;
/// Manifests kept in memory.
const MAX_CACHED_MANIFESTS: usize = 256;
/// Files of more than one chunk that a stream keeps open between requests; a fetcher rarely has more under way.
const MAX_OPEN_FILES: usize = 16;
/// How long a file is not reported again for the same content. Each report has all of it hashed.
const REPORT_AGAIN: Duration = Duration::from_secs(30);

/// What all streams serve from.
pub(super) struct Source {
    folder: Folder,
    index: Arc<dyn ContentIndex>,
    on_stale: Arc<dyn Fn(RelPath) + Send + Sync>,
    /// Most recently used last.
    manifests: Mutex<Vec<Arc<Manifest>>>,
    /// The files in which a chunk was wrong, oldest first. Several streams read one file.
    reported: Mutex<VecDeque<(ContentLocation, ContentHash, Instant)>>,
    pub(super) paused: AtomicBool,
    /// Counts the times at which the index may have stopped offering a file that a stream has open.
    pub(super) generation: AtomicU64,
}

impl Source {
    pub(super) fn new(
        folder: Folder,
        index: Arc<dyn ContentIndex>,
        on_stale: Arc<dyn Fn(RelPath) + Send + Sync>,
    ) -> Self {
        Self {
            folder,
            index,
            on_stale,
            manifests: Mutex::new(Vec::new()),
            reported: Mutex::default(),
            paused: AtomicBool::new(false),
            generation: AtomicU64::new(0),
        }
    }

    fn manifest(&self, content: &ContentHash) -> Option<Arc<Manifest>> {
        let lock = || self.manifests.lock().unwrap_or_else(PoisonError::into_inner);
        {
            let mut cache = lock();
            if let Some(at) = cache.iter().position(|known| known.content() == *content) {
                let manifest = cache.remove(at);
                cache.push(Arc::clone(&manifest));
                return Some(manifest);
            }
        }
        let manifest = Arc::new(self.index.manifest(content)?);
        let mut cache = lock();
        cache.push(Arc::clone(&manifest));
        let mut hashes: usize = cache.iter().map(|known| known.chunks().len()).sum();
        while cache.len() > 1 && (hashes > MAX_CACHED_HASHES || cache.len() > MAX_CACHED_MANIFESTS) {
            hashes -= cache.remove(0).chunks().len();
        }
        Some(manifest)
    }

    /// Returns the files that should hold this content, each looked up only when those before were no good. After the
    /// folder's `files` come the temporary directory, which holds contents that are fetched and not installed yet and
    /// chunks of those under way, and what was replaced and is kept.
    fn candidates(
        self: &Arc<Self>,
        content: &ContentHash,
        files: Vec<(RelPath, Installed)>,
    ) -> impl Iterator<Item = ContentLocation> + use<> {
        // A busy database differs from its snapshot. Reporting that would publish a new state for each one that is fetched.
        let may_be_database = files
            .iter()
            .any(|(_, row)| is_database_size(row.entry.node.size()));
        let snapshot = may_be_database.then(|| self.folder.snapshot(content)).flatten();
        let files = files.into_iter().map(|(path, _)| ContentLocation::User(path));
        let (source, content) = (Arc::clone(self), *content);
        snapshot
            .map(ContentLocation::Kept)
            .into_iter()
            .chain(files)
            .chain([
                ContentLocation::Temp(TempKind::Complete),
                ContentLocation::Temp(TempKind::Part),
            ])
            .chain(
                std::iter::once_with(move || source.index.kept(&content))
                    .flatten()
                    .map(ContentLocation::Kept),
            )
    }

    /// Opens a file that should hold this content; reports it as stale if that fails.
    fn open(&self, place: &ContentLocation, content: &ContentHash, size: u64) -> Option<LocalCopy> {
        let opened = match place {
            ContentLocation::User(path) => self.folder.open_user(path).map(LocalCopy::of),
            ContentLocation::Kept(path) => LocalCopy::kept(&self.folder, &*self.index, path),
            ContentLocation::Temp(kind) => self.folder.open_temp(content, *kind).map(LocalCopy::of),
        };
        match opened {
            Ok((file, actual)) if actual == size => Some(file),
            Err(e) if e.kind() == io::ErrorKind::PermissionDenied => None,
            Ok(_) | Err(_) => {
                self.report_stale(place);
                None
            }
        }
    }

    fn report_wrong_chunk(&self, open: &OpenFile) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        reported.retain(|(_, _, at)| at.elapsed() < REPORT_AGAIN);
        if (reported.iter()).any(|(place, content, _)| *place == open.place && *content == open.content) {
            return;
        }
        if reported.len() >= MAX_OPEN_FILES {
            reported.pop_front();
        }
        reported.push_back((open.place.clone(), open.content, Instant::now()));
        drop(reported);
        self.report_stale(&open.place);
    }

    fn report_stale(&self, place: &ContentLocation) {
        match place {
            ContentLocation::User(path) => (self.on_stale)(path.clone()),
            ContentLocation::Temp(_) | ContentLocation::Kept(_) => {}
        }
    }
}

/// Where a content may be.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ContentLocation {
    User(RelPath),
    Temp(TempKind),
    Kept(RelPath),
}

/// Answers one stream's requests.
pub(super) struct Answerer {
    source: Arc<Source>,
    in_use: InUse,
    checksums: Checksums,
    /// Most recently used last.
    open: Vec<OpenFile>,
    places: Places,
    /// The source's generation before `open` and `places` were looked up.
    generation: u64,
    /// Whether the requester only asks what is here.
    pub(super) is_query: bool,
}

struct OpenFile {
    content: ContentHash,
    place: ContentLocation,
    file: LocalCopy,
    /// Of a file of the user's, for as long as it is open.
    _using: Option<Using>,
}

impl Answerer {
    pub(super) fn new(source: Arc<Source>, in_use: InUse, checksums: Checksums) -> Self {
        Self {
            generation: source.generation.load(Ordering::Acquire),
            source,
            in_use,
            checksums,
            open: Vec::new(),
            places: Places::default(),
            is_query: false,
        }
    }

    /// Closes the files kept open for further chunks.
    pub(super) fn close_files(&mut self) {
        self.open.clear();
    }

    /// Answers requests from the front of the queue, as many as fit the buffer; at least one if the buffer is empty. `had`
    /// is told of those whose content was had.
    pub(super) fn fill(
        &mut self,
        queue: &mut VecDeque<Request>,
        buffer: &mut Buffer,
        had: impl Fn(&Request),
    ) {
        self.look_up(queue, buffer.room());
        // A query sends no payloads. They still count, so that its first answers do not wait for all reads.
        let mut unsent = 0;
        while let Some(request) = queue.front().copied() {
            if buffer.room() < unsent + HEADER_LEN + request.payload_len() {
                break;
            }
            queue.pop_front();
            let mut answer = self.answer(&request, &mut buffer.spare()[HEADER_LEN..]);
            if self.is_query && answer == Answer::Data {
                (answer, unsent) = (Answer::Zero, unsent + request.payload_len());
            } else if !self.is_query && answer != Answer::NotFound {
                had(&request);
            }
            let (count, payload) = match answer {
                Answer::Data | Answer::Page => (request.expected_count(), request.payload_len()),
                Answer::Zero => (request.expected_count(), 0),
                Answer::NotFound => (0, 0),
            };
            let count = u32::try_from(count).unwrap_or(u32::MAX);
            buffer.spare()[..HEADER_LEN].copy_from_slice(&answer.header(count));
            buffer.advance(HEADER_LEN + payload);
        }
    }

    /// Looks up together where the small contents are whose answers fit the room.
    fn look_up(&mut self, queue: &VecDeque<Request>, mut room: usize) {
        let fits = queue.iter().take_while(|request| {
            let len = HEADER_LEN + request.payload_len();
            let fits = len <= room;
            room = room.saturating_sub(len);
            fits
        });
        let whole = fits.filter(|request| matches!(request.want, Want::Whole));
        let contents = whole.map(|request| request.content).collect();
        self.places.look_up(&*self.source.index, contents);
    }

    /// Puts the payload of the answer to the start of `payload`.
    fn answer(&mut self, request: &Request, payload: &mut [u8]) -> Answer {
        if self.source.paused.load(Ordering::Relaxed) && !self.is_query {
            return Answer::NotFound;
        }
        let generation = self.source.generation.load(Ordering::Acquire);
        if std::mem::replace(&mut self.generation, generation) != generation {
            self.close_files();
            self.places = Places::default();
        }
        self.find(request, payload)
    }

    /// Like [`Self::answer`], even while serving is paused.
    pub(super) fn find(&mut self, request: &Request, payload: &mut [u8]) -> Answer {
        match request.want {
            Want::Whole => {
                let expected = *request.content.as_bytes();
                self.read(request, 0, &expected, payload)
            }
            Want::Chunk(index) => match self.manifest_and_place(request, index) {
                Some((manifest, at)) => self.read(request, index, &manifest.chunks()[at], payload),
                None => Answer::NotFound,
            },
            Want::Page(first) => match self.manifest_and_place(request, first) {
                Some((manifest, at)) => {
                    let page = &manifest.chunks()[at..];
                    for (hash, out) in page
                        .iter()
                        .zip(payload[..request.payload_len()].as_chunks_mut::<32>().0)
                    {
                        out.copy_from_slice(hash);
                    }
                    Answer::Page
                }
                None => Answer::NotFound,
            },
        }
    }

    /// Returns a bitmap of the chunks that are there, as of [`ContentIndex::partial`]; `None` if there are none.
    pub(super) fn held(&self, content: &ContentHash, size: u64) -> Option<Vec<u8>> {
        let source = &self.source;
        if source.paused.load(Ordering::Relaxed) {
            return None;
        }
        let len = usize::try_from(chunk_count(size).div_ceil(8)).ok()?;
        let is_complete = source.folder.open_temp(content, TempKind::Complete).is_ok()
            || !source.index.files(content).is_empty()
            || !source.index.kept(content).is_empty();
        if is_complete {
            return Some(vec![u8::MAX; len]);
        }
        source.index.partial(content).filter(|held| held.len() == len)
    }

    /// Reads a chunk to the start of `out`; returns whether it was had.
    pub(super) fn chunk(&mut self, content: ContentHash, size: u64, index: u64, out: &mut [u8]) -> bool {
        let want = Want::Chunk(index);
        let request = Request { content, size, want };
        !matches!(self.answer(&request, out), Answer::NotFound)
    }

    fn manifest_and_place(&self, request: &Request, index: u64) -> Option<(Arc<Manifest>, usize)> {
        let manifest = self.source.manifest(&request.content)?;
        let at = usize::try_from(index).ok()?;
        (manifest.size() == request.size && at < manifest.chunks().len()).then_some((manifest, at))
    }

    fn read(&mut self, request: &Request, index: u64, expected: &ChunkHash, out: &mut [u8]) -> Answer {
        let open = self.open.iter().position(|open| open.content == request.content);
        let mut lacking = None;
        if let Some(at) = open {
            let mut open = self.open.remove(at);
            if let Some(answer) = self.try_read(&mut open, request, index, expected, out) {
                self.keep_open(open, request);
                return answer;
            }
            lacking = Some(open);
        }
        let files = self.places.take(&*self.source.index, &request.content);
        for place in self.source.candidates(&request.content, files) {
            let is_partial = self.is_query && place == ContentLocation::Temp(TempKind::Part);
            if is_partial || lacking.as_ref().is_some_and(|open| open.place == place) {
                continue;
            }
            let Some(file) = self.source.open(&place, &request.content, request.size) else {
                continue;
            };
            let content = request.content;
            let _using = match &place {
                ContentLocation::User(path) => Some(self.in_use.begin([path], Purpose::Serve)),
                ContentLocation::Temp(_) | ContentLocation::Kept(_) => None,
            };
            let mut open = OpenFile {
                content,
                place,
                file,
                _using,
            };
            if let Some(answer) = self.try_read(&mut open, request, index, expected, out) {
                self.keep_open(open, request);
                return answer;
            }
            lacking.get_or_insert(open);
        }
        // A program goes on writing to it: what it has not changed yet can still be had.
        if let Some(open) = lacking {
            self.keep_open(open, request);
        }
        Answer::NotFound
    }

    fn try_read(
        &self,
        open: &mut OpenFile,
        request: &Request,
        index: u64,
        expected: &ChunkHash,
        out: &mut [u8],
    ) -> Option<Answer> {
        let read = read_unchecked(open.file.reader(), request.size, index, out);
        let is_right = |bytes: &&[u8]| self.checksums.matches(request.size, index, bytes, expected);
        let Some(bytes) = read.ok().flatten().filter(is_right) else {
            self.source.report_wrong_chunk(open);
            return None;
        };
        Some(if is_zero(bytes) {
            Answer::Zero
        } else {
            Answer::Data
        })
    }

    /// Keeps a file open from which more chunks will be asked for.
    fn keep_open(&mut self, open: OpenFile, request: &Request) {
        if !matches!(request.want, Want::Whole) {
            if self.open.len() >= MAX_OPEN_FILES {
                self.open.remove(0);
            }
            self.open.push(open);
        }
    }
}
