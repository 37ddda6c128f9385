//! Fills and stores packs, on several threads.

use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Mutex};

use p2p_sync_core::content::{CHUNK_SIZE, ChunkHash, chunk_len};
use zstd::bulk::Decompressor;

use super::{Content, Source, Step, Writer};
use crate::pack::{Chunk, PackBuilder, TARGET_SIZE};
use crate::storage::{ObjectId, Storage};
use crate::{Error, in_parallel, lock, object};

/// A thread takes consecutive chunks up to these limits, so that neighbouring files share a pack.
const RUN_BYTES: u64 = 4 << 20;
const RUN_CHUNKS: usize = 256;

/// Collects one thread's chunks in a pack.
struct Packer<'a, 'w> {
    writer: &'a Mutex<&'w mut Writer>,
    storage: Arc<dyn Storage>,
    source: &'a dyn Source,
    pack: Option<PackBuilder>,
}

impl<'a, 'w> Packer<'a, 'w> {
    fn new(writer: &'a Mutex<&'w mut Writer>, source: &'a dyn Source) -> Self {
        let storage = Arc::clone(&lock(writer).storage);
        Self {
            writer,
            storage,
            source,
            pack: None,
        }
    }

    fn add(&mut self, chunk: Chunk, bytes: &[u8]) -> Result<(), Error> {
        let pack = match &mut self.pack {
            Some(pack) => pack,
            none => {
                let writer = lock(self.writer);
                none.insert(PackBuilder::new(&writer.key(self.source)?, writer.group)?)
            }
        };
        pack.add(chunk, bytes)?;
        if pack.is_full() { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), Error> {
        let Some(pack) = self.pack.take() else {
            return Ok(());
        };
        let (pack, bytes) = pack.finish()?;
        self.storage.put(pack.id(), &bytes)?;
        let mut writer = lock(self.writer);
        let index = &writer.index;
        let no = index.together(|| {
            let no = index.add_pack(&pack)?;
            index.add_object(pack.id(), bytes.len(), None, writer.observed_ms)?;
            index.set_verified(no).map(|()| no)
        })?;
        writer.usable.insert(no);
        Ok(())
    }
}

/// The chunks that remain to be uploaded.
struct Queue<'a> {
    contents: std::slice::Iter<'a, Content>,
    /// The rest of the current content.
    chunks: VecDeque<(Content, Chunk)>,
    /// The chunks that a thread has taken.
    taken: HashSet<ChunkHash>,
    /// The bytes that are taken or need no upload.
    done: u64,
}

impl Queue<'_> {
    fn take(&mut self, writer: &Writer, source: &dyn Source) -> Result<Vec<(Content, Chunk)>, Error> {
        let (mut run, mut bytes) = (Vec::new(), 0);
        while bytes < RUN_BYTES && run.len() < RUN_CHUNKS {
            if let Some((content, chunk)) = self.chunks.pop_front() {
                let len = chunk_len(content.size, chunk.index());
                self.done = self.done.saturating_add(len);
                if !writer.has_chunk(&chunk.hash)? && self.taken.insert(chunk.hash) {
                    run.push((content, chunk));
                    bytes += len;
                }
            } else if let Some(&content @ Content { hash, size }) = self.contents.next() {
                let manifest =
                    (size > CHUNK_SIZE).then(|| source.manifest(hash).filter(|it| it.size() == size));
                let hashes = match &manifest {
                    None => std::slice::from_ref(hash.as_bytes()),
                    Some(Some(manifest)) => manifest.chunks(),
                    Some(None) => {
                        self.done = self.done.saturating_add(size);
                        continue;
                    }
                };
                let chunk =
                    |(index, it): (usize, &ChunkHash)| (content, Chunk::new(*it, index, hashes.len()));
                self.chunks.extend(hashes.iter().enumerate().map(chunk));
            } else {
                break;
            }
        }
        Ok(run)
    }

    /// Skips the rest of a content that cannot be read. Another content may still supply the chunk.
    fn give_up(&mut self, content: Content, chunk: Chunk) {
        self.taken.remove(&chunk.hash);
        if self.chunks.front().is_some_and(|(next, _)| *next == content) {
            self.done = self.done.saturating_add(self.chunks.len() as u64 * CHUNK_SIZE);
            self.chunks.clear();
        }
    }
}

impl Writer {
    /// Stores the chunks of these contents that the vault lacks and the source has.
    pub(super) fn upload(&mut self, source: &dyn Source, contents: &[Content]) -> Result<(), Error> {
        let total = contents
            .iter()
            .fold(0_u64, |total, it| total.saturating_add(it.size));
        let queue = Mutex::new(Queue {
            contents: contents.iter(),
            chunks: VecDeque::new(),
            taken: HashSet::new(),
            done: 0,
        });
        let writer = Mutex::new(self);
        let work = || {
            let mut packer = Packer::new(&writer, source);
            loop {
                let (run, done) = {
                    let mut queue = lock(&queue);
                    (queue.take(&lock(&writer), source)?, queue.done)
                };
                if run.is_empty() {
                    return packer.flush();
                }
                source.progress(Step::Uploading, done.min(total), total)?;
                for (content, chunk) in run {
                    match source.chunk(content, chunk.index()) {
                        Some(bytes) => packer.add(chunk, &bytes)?,
                        None => lock(&queue).give_up(content, chunk),
                    }
                }
            }
        };
        let pieces = total.div_ceil(TARGET_SIZE as u64 / 2);
        in_parallel(pieces, || {
            work().inspect_err(|_| {
                let mut queue = lock(&queue);
                (queue.contents, queue.chunks) = ([].iter(), VecDeque::new());
            })
        })
    }

    /// Copies the wanted chunks of these packs into new ones, and stops relying on the old. With `is_fresh` it also copies those that
    /// another pack has. Returns the packs with a wanted chunk that is unreadable and stored nowhere else.
    pub(super) fn evacuate(
        &mut self,
        source: &dyn Source,
        packs: &[ObjectId],
        is_wanted: &dyn Fn(&ChunkHash) -> bool,
        is_fresh: bool,
    ) -> Result<Vec<ObjectId>, Error> {
        for id in packs {
            for (no, _) in self.index.descriptions(id.name)? {
                self.usable.remove(&no);
            }
        }
        let writer = Mutex::new(self);
        let (mut packer, mut context) = (Packer::new(&writer, source), Decompressor::default());
        let (mut copied, mut unread) = (HashSet::new(), Vec::new());
        for (done, &id) in (0..).zip(packs) {
            source.progress(
                Step::Uploading,
                done * TARGET_SIZE as u64,
                (packs.len() * TARGET_SIZE) as u64,
            )?;
            let descriptions = lock(&writer).best_descriptions(id)?;
            for pack in descriptions {
                let cipher = lock(&writer)
                    .cipher(pack.header)?
                    .filter(|(_, is_accepted)| *is_accepted);
                let mut whole = None;
                for entry in pack.entries() {
                    let (hash, offset, len) = (entry.chunk.hash, entry.offset as usize, entry.len as usize);
                    if !is_wanted(&hash)
                        || copied.contains(&hash)
                        || (!is_fresh && lock(&writer).has_chunk(&hash)?)
                    {
                        continue;
                    }
                    if whole.is_none() {
                        whole = Some(object::fetch(&*packer.storage, id, pack.size.into())?);
                    }
                    // A truncated pack, or one on a bad sector, can still be read in parts.
                    let sealed = match &whole {
                        Some(Some(whole)) => Some(whole[offset..][..len].to_vec()),
                        _ => packer.storage.get(id, offset as u64, len)?,
                    };
                    let open = |((cipher, _), mut sealed): (&(_, _), Vec<u8>)| {
                        entry
                            .chunk
                            .open(cipher, offset as u64, &mut sealed, &mut context)
                            .ok()
                    };
                    match cipher.as_ref().zip(sealed).and_then(open) {
                        Some(bytes) => {
                            packer.add(entry.chunk, &bytes)?;
                            copied.insert(hash);
                        }
                        None => unread.push((id, hash)),
                    }
                }
            }
        }
        packer.flush()?;
        let mut unsaved = Vec::new();
        for (id, hash) in unread {
            if unsaved.last() != Some(&id) && !lock(&writer).has_chunk(&hash)? {
                unsaved.push(id);
            }
        }
        Ok(unsaved)
    }
}
