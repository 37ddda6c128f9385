//! Copies saves. A copy gets its name only after its hash was checked and its bytes are durable.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};

use p2p_sync_core::content::CHUNK_SIZE;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_platform::fs::{FileType, OFlags, clone_file};

use super::Saves;
use super::bundle::MAX_COPIES;
use super::eviction::Claim;
use super::order::Rank;
use super::store::{NEW, Writer};
use super::table::{Form, Save};
use crate::file_set::snapshots::open_snapshot;
use crate::installer::versions::chunks::{CHUNKS, ChunkStore, MAX_PACKED, Recipe, damaged};
use crate::installer::versions::pack::split;
use crate::vfs::Handle;
use crate::work_dir::make_dir;

/// The fastest level, because the scanner waits.
const LEVEL: i32 = 1;
/// Above this number of files, one `syncfs` is faster than an `fsync` for each.
const MANY_FILES: usize = 16;
/// The space that the smallest file takes on most file systems.
pub(super) const BLOCK: u64 = 4096;

/// The copying of one save.
struct Job<'a> {
    content: ContentHash,
    save: Save,
    /// Whether copies that no member holds may be removed for it.
    may_displace: bool,
    stop: &'a dyn Fn() -> bool,
}

impl Job<'_> {
    const fn claim(&self) -> Claim<'_> {
        Claim {
            path: &self.save.path,
            size: self.save.size,
            may_displace: self.may_displace && !self.save.is_held,
        }
    }
}

impl Saves {
    /// Copies the saves that [`Self::record`] returned. Ends early when `stop` returns `true`.
    pub fn copy(&self, contents: &[ContentHash], stop: &dyn Fn() -> bool) {
        self.copy_all(contents, true, stop);
    }

    pub(super) fn copy_all(&self, contents: &[ContentHash], may_displace: bool, stop: &dyn Fn() -> bool) {
        if contents.is_empty() {
            return;
        }
        let copy = |mut writer: Writer<'_>| {
            let result = writer.copy_all(contents, may_displace, stop);
            if result.is_err() {
                writer.reset();
            }
            result
        };
        if let Err(error) = self.writer().and_then(copy) {
            tracing::warn!(%error, "Cannot keep copies of own saves");
        }
        let mut table = self.table();
        for content in contents {
            if table
                .get(content)
                .is_some_and(|save| matches!(save.form, Form::Due { .. }))
            {
                table.update(content, |save| save.form = Form::Missing);
            }
        }
        drop(table);
        self.flush();
    }
}

impl Writer<'_> {
    fn copy_all(
        &mut self,
        contents: &[ContentHash],
        may_displace: bool,
        stop: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let saves = self.saves;
        self.trim()?;
        if let Err(error) = self.bundle_new_files(contents, may_displace, stop) {
            tracing::debug!(%error, "Cannot bundle the copies of saves");
        }
        let mut staged = Vec::new();
        for content in BTreeSet::from_iter(contents.iter().copied()) {
            let save = saves.table().get(&content).cloned();
            let Some(save) = save.filter(|it| !it.form.is_stored() && !it.is_obsolete()) else {
                continue;
            };
            let job = Job {
                content,
                save,
                may_displace,
                stop: &|| stop() || saves.table().get(&content).is_none_or(Save::is_obsolete),
            };
            match self.stage(&job) {
                Ok(form) => {
                    self.staged_bytes += form.disk();
                    self.staged_size += job.save.size;
                    staged.push((content, form));
                }
                Err(error) => {
                    tracing::debug!(%error, "Cannot copy a save");
                    // The next start removes what remains.
                    let _ = self.dir.remove(new_name(&content));
                    let is_gone =
                        matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound);
                    let is_outdated = is_gone && job.save.form != Form::Missing;
                    let form = if is_outdated {
                        Form::Outdated
                    } else {
                        Form::Missing
                    };
                    saves.table().update(&content, |save| save.form = form);
                }
            }
        }
        self.commit(&staged)
    }

    /// Copies the small new files into bundles, if there are many. What it leaves out is copied by itself.
    fn bundle_new_files(
        &mut self,
        contents: &[ContentHash],
        may_displace: bool,
        stop: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let saves = self.saves;
        let job = |content: &ContentHash| {
            let save = saves.table().get(content)?.clone();
            let is_wanted = !save.form.is_stored() && !save.is_obsolete();
            (is_wanted && !save.is_edit && save.size <= CHUNK_SIZE).then_some(Job {
                content: *content,
                save,
                may_displace,
                stop,
            })
        };
        let contents = BTreeSet::from_iter(contents);
        let mut jobs: Vec<_> = contents.into_iter().filter_map(job).collect();
        // The files of a directory are often removed together, so that whole bundles can go.
        jobs.sort_by(|a, b| a.save.path.cmp(&b.save.path));
        for jobs in jobs
            .chunks(MAX_COPIES)
            .filter(|jobs| jobs.len() > MANY_FILES && !stop())
        {
            let size = jobs.iter().map(|job| job.save.size.next_multiple_of(BLOCK)).sum();
            self.make_room(
                size,
                Claim {
                    size,
                    ..jobs[0].claim()
                },
            )?;
            self.write_bundle(jobs.len(), |index, bytes| {
                let job = &jobs[index];
                copy_verified(job, &saves.root.open_file(&job.save.path).ok()?, bytes).ok()?;
                Some(job.content)
            })?;
        }
        Ok(())
    }

    /// Writes a copy under its temporary name.
    fn stage(&mut self, job: &Job<'_>) -> io::Result<Form> {
        let (root, size) = (&self.saves.root, job.save.size);
        let can_evict = job.may_displace || self.saves.table().order.of_rank(Rank::Held).next().is_some();
        if self.excess(size) > if can_evict { self.used() } else { 0 } {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let source = open_snapshot(root, &job.content).map_or_else(|| root.open_file(&job.save.path), Ok)?;
        let stat = source.stat()?;
        if stat.file_type() != FileType::RegularFile || stat.size < size {
            return Err(damaged());
        }
        let name = new_name(&job.content);
        let target = self
            .dir
            .open(&name, OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC)?;
        let is_large = size > CHUNK_SIZE;
        let is_clone = (target.kernel().zip(source.kernel()))
            .is_some_and(|(to, from)| size > BLOCK && clone_file(to, from).is_ok());
        let is_changing = job.save.is_edit || job.save.form == Form::Due { is_changing: true };
        // Only the changed chunks of a large file are written, however often it is saved.
        let form = if !is_clone && is_changing && is_large && size <= MAX_PACKED {
            self.write_packed(job, &source, &target)?;
            Form::Packed
        } else {
            self.make_room(size.next_multiple_of(BLOCK), job.claim())?;
            if is_clone {
                target.truncate(size)?;
                copy_verified(job, &target, &mut io::sink())?;
            } else {
                copy_verified(job, &source, &mut &target)?;
            }
            Form::Plain
        };
        Ok(form(self.dir.allocated_at(name.as_bytes())))
    }

    fn write_packed(&mut self, job: &Job<'_>, source: &Handle, mut target: &Handle) -> io::Result<()> {
        let mut recipe = Recipe {
            record: Some(job.save.to_record(job.content)),
            chunks: Vec::new(),
        };
        let result = self.write_chunks(job, source, &mut recipe.chunks).and_then(|()| {
            let bytes = recipe.to_bytes();
            self.make_room((bytes.len() as u64).next_multiple_of(BLOCK), job.claim())?;
            target.write_all(&bytes)
        });
        if result.is_err() {
            recipe
                .chunks
                .iter()
                .for_each(|(chunk, _)| self.release_chunk(*chunk));
        }
        result
    }

    /// Stores the chunks of a save, and adds each to `retained`, also if it fails later.
    fn write_chunks(
        &mut self,
        job: &Job<'_>,
        source: &Handle,
        retained: &mut Vec<(ContentHash, u32)>,
    ) -> io::Result<()> {
        let chunks = ChunkStore(make_dir(&self.dir, CHUNKS.as_bytes())?);
        let mut compressor = zstd::bulk::Compressor::new(LEVEL)?;
        let content = split(source.take(job.save.size), |bytes| {
            if (job.stop)() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let chunk = ContentHash::of(bytes);
            retained.push((chunk, bytes.len() as u32));
            if !self.retain_chunk(chunk) {
                let (frame, name) = (compressor.compress(bytes)?, chunk.to_hex());
                self.make_room((frame.len() as u64).next_multiple_of(BLOCK), job.claim())?;
                chunks.write(&chunk, &frame)?;
                self.set_chunk_size(
                    chunk,
                    chunks.0.open_dir(&name[..1])?.allocated_at(name.as_bytes()),
                );
                self.store.unsynced.insert(chunk);
            }
            Ok(())
        })?;
        (content == job.content).then_some(()).ok_or_else(damaged)
    }

    /// Makes the staged copies durable, and names them.
    fn commit(&mut self, staged: &[(ContentHash, Form)]) -> io::Result<()> {
        if staged.is_empty() {
            return Ok(());
        }
        let unsynced = std::mem::take(&mut self.store.unsynced);
        let is_many = staged.len() + unsynced.len() > MANY_FILES;
        if !(is_many && self.saves.root.volume().syncs_at_once && self.dir.sync_all().is_ok()) {
            if !unsynced.is_empty() {
                ChunkStore(self.dir.open_dir(CHUNKS)?).sync(&unsynced)?;
            }
            for (content, _) in staged {
                self.dir.open_file(new_name(content))?.sync_if_it_can()?;
            }
        }
        for (content, form) in staged {
            self.dir.rename(
                new_name(content),
                &self.dir,
                form.name(content).unwrap_or_default(),
            )?;
            let mut table = self.saves.table();
            table.update(content, |save| save.form = *form);
        }
        Ok(self.dir.sync_if_it_can()?)
    }
}

fn new_name(content: &ContentHash) -> String {
    format!("{}{NEW}", content.to_hex())
}

/// Copies as many bytes as the save has, which a file that has grown still starts with. Fails if their hash differs.
fn copy_verified(job: &Job<'_>, source: &Handle, target: &mut dyn io::Write) -> io::Result<()> {
    let (mut hasher, mut left) = (blake3::Hasher::new(), job.save.size);
    let mut buffer = vec![0; left.min(CHUNK_SIZE) as usize];
    while left > 0 {
        if (job.stop)() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let count = source.take(left).read(&mut buffer)?;
        if count == 0 {
            return Err(damaged());
        }
        hasher.update(&buffer[..count]);
        target.write_all(&buffer[..count])?;
        left -= count as u64;
    }
    (hasher.finalize().as_bytes() == job.content.as_bytes())
        .then_some(())
        .ok_or_else(damaged)
}
