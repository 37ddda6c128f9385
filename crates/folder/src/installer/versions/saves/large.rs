//! Copies saves of more than a chunk, one by one, and mostly without the lock of the directory.
//!
//! **A copy in progress is counted, gives way and is purged as if it were complete**, so nobody needs to wait for it. Its save is
//! [`Form::Copying`] and has a [`Running`]. Whoever removes the copy removes both, and its thread then adds nothing to the directory.
//!
//! **Overtaking a copy costs a save nothing.** If it finds no room meanwhile, or is displaced by that copy, it is tried again afterwards.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::sync::{Arc, Weak};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::fs::evict;

use super::Saves;
use super::copy::{BLOCK, Files, Job, has_changed, new_name};
use super::store::Writer;
use super::table::{Form, Save};
use crate::installer::versions::chunks::{CHUNKS, ChunkStore, MAX_PACKED, Recipe, damaged};
use crate::installer::versions::lock;
use crate::installer::versions::pack::split;
use crate::vfs::Handle;
use crate::work_dir::make_dir;

/// The fastest level, because the file may be overwritten soon.
const LEVEL: i32 = 1;

/// The shared state of a copy in progress. Dropping it cancels the copy.
#[derive(Debug)]
pub(super) struct Running {
    _token: Arc<()>,
    /// The chunks that it has retained.
    pub(super) chunks: Vec<ContentHash>,
    /// Where a scan has found the content since the copy began. It is read if the first file has changed.
    pub(super) other_source: Option<RelPath>,
    /// Whether its chunks may stay for the next save if it fails. Not after a purge: they may be of another content.
    pub(super) may_leave_chunks: bool,
}

/// The thread's side of a copy in progress.
struct LargeCopy<'a> {
    saves: &'a Saves,
    job: Job<'a>,
    token: &'a Weak<()>,
}

impl Saves {
    /// Copies saves in this order. It starts none that could fit only in place of the earlier ones.
    pub(super) fn copy_large(
        &self,
        contents: &[ContentHash],
        may_displace: bool,
        stop: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let mut spared = 0;
        for content in contents.iter().take_while(|_| !stop()) {
            let mut source = None;
            while let Some(other) = self.attempt(*content, source, (may_displace, spared), stop)? {
                source = Some(other);
            }
            let deferred = lock(&self.store).deferred.remove(content);
            self.copy_all(&deferred.unwrap_or_default(), true, stop);
            spared += self.table().get(content).map_or(0, |save| save.form.disk());
        }
        if spared > 0 {
            self.dir()?.sync_if_it_can()?;
        }
        Ok(())
    }

    /// Copies a save from its path, or from `source`. If that file has changed, returns another to try.
    fn attempt(
        &self,
        content: ContentHash,
        source: Option<RelPath>,
        (may_displace, spared): (bool, u64),
        stop: &dyn Fn() -> bool,
    ) -> io::Result<Option<RelPath>> {
        let mut writer = self.writer()?;
        let Some(save) = self.wanted(&content) else {
            return Ok(None);
        };
        let (source, owner) = (source.unwrap_or_else(|| save.path.clone()), Arc::new(()));
        let token = &Arc::downgrade(&owner);
        let is_obsolete = || self.table().get(&content).is_none_or(Save::is_obsolete);
        let job = Job {
            content,
            save,
            may_displace,
            stop: &|| stop() || token.strong_count() == 0 || is_obsolete(),
        };
        let files = writer.open_files(&job, &source, spared);
        let Ok(files) = files.inspect_err(|error| writer.give_up(&job, error)) else {
            return Ok(None);
        };
        let running = Running {
            _token: owner,
            chunks: Vec::new(),
            other_source: None,
            may_leave_chunks: true,
        };
        writer.store.running.insert(content, running);
        let copy = LargeCopy {
            saves: self,
            job,
            token,
        };
        copy.set_reserved(0);
        drop(writer);
        let result = match copy.write(&files) {
            Ok(form) => copy.commit(&files.target, form).map(|()| None),
            Err(error) => copy.abandon(&error),
        };
        match result {
            // Whoever cancelled the copy has removed its files.
            Err(error) if error.kind() == io::ErrorKind::Interrupted && token.strong_count() == 0 => Ok(None),
            result => result,
        }
    }
}

impl Writer<'_> {
    /// Defers a save until a copy in progress has ended, if it is later than that one and its file is in place. Returns whether it did.
    pub(super) fn defer(&mut self, content: ContentHash, running: ContentHash) -> bool {
        let table = self.saves.table();
        let is_later = (table.get(&content).zip(table.get(&running))).is_some_and(|(save, other)| {
            save.saved_ms > other.saved_ms && save.gone_ms.is_none() && !save.is_held
        });
        if is_later {
            self.store.deferred.entry(running).or_default().push(content);
        }
        is_later
    }
}

impl LargeCopy<'_> {
    /// Locks the directory; `Interrupted` if the copy was cancelled.
    fn writer(&self) -> io::Result<Writer<'_>> {
        let writer = self.saves.writer()?;
        (self.token.strong_count() > 0)
            .then_some(writer)
            .ok_or_else(|| io::ErrorKind::Interrupted.into())
    }

    fn set_form(&self, form: Form) {
        self.saves
            .table()
            .update(&self.job.content, |save| save.form = form);
    }

    fn set_reserved(&self, bytes: u64) {
        let is_retry = self.job.save.form == Form::Missing;
        self.set_form(Form::Copying { bytes, is_retry });
    }

    /// Frees the space for `len` more bytes, but not by removing this copy.
    fn make_room(&self, writer: &mut Writer<'_>, len: u64) -> io::Result<()> {
        self.set_form(Form::Due { is_changing: true });
        let result = writer.make_room(len.next_multiple_of(BLOCK), self.job.claim());
        self.set_reserved(0);
        for other in std::mem::take(&mut writer.displaced) {
            writer.defer(other, self.job.content);
        }
        result
    }

    /// Writes the copy under its temporary name, and returns its kind.
    fn write(&self, files: &Files) -> io::Result<fn(u64) -> Form> {
        let (save, is_clone) = (&self.job.save, files.try_clone(&self.job));
        let is_changing = save.is_edit || save.form == Form::Due { is_changing: true };
        // Only the changed chunks are written, however often the file is saved.
        if !is_clone && is_changing && save.size <= MAX_PACKED {
            return self.write_packed(files).map(|()| Form::Packed as _);
        }
        let mut writer = self.writer()?;
        self.make_room(&mut writer, save.size)?;
        self.set_reserved(save.size.next_multiple_of(BLOCK));
        drop(writer);
        files.write_plain(&self.job, is_clone)?;
        Ok(Form::Plain)
    }

    fn write_packed(&self, files: &Files) -> io::Result<()> {
        let job = &self.job;
        let mut recipe = Recipe {
            record: Some(job.save.to_record(job.content)),
            chunks: Vec::new(),
        };
        let store = ChunkStore(make_dir(&self.writer()?.dir, CHUNKS.as_bytes())?);
        let mut compressor = zstd::bulk::Compressor::new(LEVEL)?;
        let content = split((&files.source).take(job.save.size), |bytes| {
            if (job.stop)() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let chunk = ContentHash::of(bytes);
            recipe.chunks.push((chunk, bytes.len() as u32));
            if self.retain(chunk)? {
                return Ok(());
            }
            self.write_chunk(&store, chunk, &compressor.compress(bytes)?)
        })?;
        if content != job.content {
            return Err(damaged());
        }
        let (bytes, mut writer) = (recipe.to_bytes(), self.writer()?);
        self.make_room(&mut writer, bytes.len() as u64)?;
        self.set_reserved((bytes.len() as u64).next_multiple_of(BLOCK));
        (&files.target).write_all(&bytes)
    }

    /// Adds a reference to a chunk, and returns whether the chunk is stored.
    fn retain(&self, chunk: ContentHash) -> io::Result<bool> {
        let mut writer = self.writer()?;
        if let Some(running) = writer.store.running.get_mut(&self.job.content) {
            running.chunks.push(chunk);
        }
        Ok(writer.retain_chunk(chunk))
    }

    /// Stores a retained chunk, unless another copy has done so meanwhile.
    fn write_chunk(&self, store: &ChunkStore, chunk: ContentHash, frame: &[u8]) -> io::Result<()> {
        let (mut writer, name) = (self.writer()?, chunk.to_hex());
        if !writer.has_chunk(&chunk) {
            self.make_room(&mut writer, frame.len() as u64)?;
            store.write(&chunk, frame)?;
            writer.set_chunk_size(chunk, store.0.open_dir(&name[..1])?.allocated_at(name.as_bytes()));
            writer.store.unsynced.insert(chunk);
        }
        Ok(())
    }

    /// Makes the copy and its chunks durable, whichever copy wrote them, and names it.
    fn commit(&self, target: &Handle, form: fn(u64) -> Form) -> io::Result<()> {
        let (content, Writer { dir, store, .. }) = (&self.job.content, self.writer()?);
        let chunks = store.running.get(content).into_iter().flat_map(|it| &it.chunks);
        let unsynced: BTreeSet<_> = chunks.filter(|it| store.unsynced.contains(it)).copied().collect();
        drop(store);
        let sync = || -> io::Result<()> {
            if self.saves.sync_at_once(&dir, 1 + unsynced.len()) {
                return Ok(());
            }
            if !unsynced.is_empty() {
                ChunkStore(dir.open_dir(CHUNKS)?).sync(&unsynced)?;
            }
            Ok(target.sync_if_it_can()?)
        };
        let synced = match sync() {
            // Only a missing chunk can be the work of a cancellation. Any other failure concerns all copies that share one.
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            synced => synced,
        };
        // Copies are rarely read, and would push the user's files out of the page cache.
        let _ = target.kernel().map(|file| evict(file, 0, None));
        let mut writer = self.writer()?;
        synced?;
        writer.store.unsynced.retain(|chunk| !unsynced.contains(chunk));
        writer.name_copy(content, form(dir.allocated_at(new_name(content).as_bytes())))?;
        writer.store.running.remove(content);
        Ok(())
    }

    /// Removes the copy after a failure. Returns another file to try.
    fn abandon(&self, error: &io::Error) -> io::Result<Option<RelPath>> {
        let mut writer = self.writer()?;
        let Some(running) = writer.store.running.remove(&self.job.content) else {
            return Ok(None);
        };
        running
            .chunks
            .iter()
            .for_each(|chunk| writer.release_chunk(*chunk));
        let other = running.other_source.filter(|_| has_changed(error));
        if other.is_some() {
            let _ = writer.dir.remove(new_name(&self.job.content));
            self.set_form(self.job.save.form);
        } else {
            writer.give_up(&self.job, error);
        }
        if !running.may_leave_chunks {
            writer.remove_all_unused()?;
        }
        Ok(other)
    }
}
