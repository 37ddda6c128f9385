//! Copies saves. A copy gets its name only after its hash was checked and its bytes are durable.
//!
//! The small saves of a scan are copied together, under the lock of the directory. `large` copies the others.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};

use p2p_sync_core::content::CHUNK_SIZE;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::fs::{FileType, OFlags, WriteBehind, clone_file};

use super::Saves;
use super::bundle::MAX_COPIES;
use super::eviction::Claim;
use super::order::Rank;
use super::store::{NEW, Writer};
use super::table::{Form, Save};
use crate::file_set::snapshots::open_snapshot;
use crate::installer::versions::chunks::damaged;
use crate::installer::versions::lock;
use crate::vfs::Handle;

/// Above this number of files, one `syncfs` is faster than an `fsync` for each.
const MANY_FILES: usize = 16;
/// The space that the smallest file takes on most file systems.
pub(super) const BLOCK: u64 = 4096;

/// The copying of one save.
pub(super) struct Job<'a> {
    pub(super) content: ContentHash,
    pub(super) save: Save,
    /// Whether copies that no member holds may be removed for it.
    pub(super) may_displace: bool,
    pub(super) stop: &'a dyn Fn() -> bool,
}

impl Job<'_> {
    pub(super) const fn claim(&self) -> Claim<'_> {
        Claim {
            path: &self.save.path,
            size: self.save.size,
            may_displace: self.may_displace && !self.save.is_held,
        }
    }
}

/// The file of a save, and its copy under the temporary name.
pub(super) struct Files {
    pub(super) source: Handle,
    pub(super) target: Handle,
}

impl Files {
    /// Returns whether the copy now shares the blocks of the file.
    pub(super) fn try_clone(&self, job: &Job<'_>) -> bool {
        (self.target.kernel().zip(self.source.kernel()))
            .is_some_and(|(to, from)| job.save.size > BLOCK && clone_file(to, from).is_ok())
    }

    /// Writes a plain copy, or verifies a clone.
    pub(super) fn write_plain(&self, job: &Job<'_>, is_clone: bool) -> io::Result<()> {
        if is_clone {
            self.target.truncate(job.save.size)?;
            return read_verified(job, &self.target, |_| Ok(()));
        }
        let behind = WriteBehind::default();
        read_verified(job, &self.source, |bytes| {
            (&self.target).write_all(bytes)?;
            if let Some(file) = self.target.kernel() {
                behind.wait_for(file, bytes.len())?;
            }
            Ok(())
        })
    }
}

impl Saves {
    /// Copies the saves that [`Self::record`] returned, the small ones first. Ends early when `stop` returns `true`.
    /// Several threads may call this, and none waits for another's large copy.
    pub fn copy(&self, contents: &[ContentHash], stop: &dyn Fn() -> bool) {
        self.copy_all(contents, true, stop);
    }

    /// Divides saves into the small ones and the large ones, which are sorted by size.
    #[must_use]
    pub fn split_by_size(&self, contents: &[ContentHash]) -> (Vec<ContentHash>, Vec<ContentHash>) {
        let table = self.table();
        let size = |content: &ContentHash| table.get(content).map_or(0, |save| save.size);
        let (small, mut large): (_, Vec<_>) = contents.iter().partition(|it| size(it) <= CHUNK_SIZE);
        large.sort_by_key(size);
        (small, large)
    }

    /// Returns a save that needs a copy.
    pub(super) fn wanted(&self, content: &ContentHash) -> Option<Save> {
        let save = self.table().get(content).cloned();
        save.filter(|it| !it.form.is_stored() && !it.is_obsolete())
    }

    /// Syncs the whole file system if that is faster than syncing so many files; returns whether it did.
    pub(super) fn sync_at_once(&self, dir: &Handle, files: usize) -> bool {
        files > MANY_FILES && self.root.volume().syncs_at_once && dir.sync_all().is_ok()
    }

    pub(super) fn copy_all(&self, contents: &[ContentHash], may_displace: bool, stop: &dyn Fn() -> bool) {
        if contents.is_empty() {
            return;
        }
        let (small, large) = self.split_by_size(contents);
        let copied = (self.writer()).and_then(|mut writer| writer.copy_small(&small, may_displace, stop));
        if let Err(error) = copied.and_then(|()| self.copy_large(&large, may_displace, stop)) {
            tracing::warn!(%error, "Cannot keep copies of own saves");
            self.reset(&mut lock(&self.store));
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
    fn copy_small(
        &mut self,
        contents: &[ContentHash],
        may_displace: bool,
        stop: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let saves = self.saves;
        self.trim()?;
        if let Err(error) = self.bundle(contents, may_displace, stop) {
            tracing::debug!(%error, "Cannot bundle the copies of saves");
        }
        let mut staged = Vec::new();
        for content in BTreeSet::from_iter(contents.iter().copied()) {
            let Some(save) = saves.wanted(&content) else {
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
                Err(error) => self.give_up(&job, &error),
            }
        }
        self.commit(&staged)
    }

    /// Copies small saves into bundles, if there are many. What it leaves out is copied by itself.
    fn bundle(
        &mut self,
        contents: &[ContentHash],
        may_displace: bool,
        stop: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let saves = self.saves;
        let job = |content: &ContentHash| {
            let save = saves.wanted(content)?;
            Some(Job {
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
                let source = saves.root.open_file(&job.save.path).ok()?;
                read_verified(job, &source, |read| bytes.write_all(read)).ok()?;
                Some(job.content)
            })?;
        }
        Ok(())
    }

    /// Writes a small copy under its temporary name.
    fn stage(&mut self, job: &Job<'_>) -> io::Result<Form> {
        let files = self.open_files(job, &job.save.path, 0)?;
        let is_clone = files.try_clone(job);
        self.make_room(job.save.size.next_multiple_of(BLOCK), job.claim())?;
        files.write_plain(job, is_clone)?;
        Ok(Form::Plain(
            self.dir.allocated_at(new_name(&job.content).as_bytes()),
        ))
    }

    /// Opens a file with the content of a save, and creates its copy. Fails if that cannot fit beside `spared` bytes of copies.
    pub(super) fn open_files(&self, job: &Job<'_>, path: &RelPath, spared: u64) -> io::Result<Files> {
        let (root, size) = (&self.saves.root, job.save.size);
        let can_evict = job.may_displace || self.saves.table().order.of_rank(Rank::Held).next().is_some();
        let evictable = if can_evict { self.used() } else { 0 };
        if self.excess(size) > evictable.saturating_sub(spared) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let source = open_snapshot(root, &job.content).map_or_else(|| root.open_file(path), Ok)?;
        let stat = source.stat()?;
        if stat.file_type() != FileType::RegularFile || stat.size < size {
            return Err(damaged());
        }
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC;
        let target = self.dir.open(new_name(&job.content), flags)?;
        Ok(Files { source, target })
    }

    /// Removes a copy that failed, and notes the reason.
    pub(super) fn give_up(&mut self, job: &Job<'_>, error: &io::Error) {
        tracing::debug!(%error, "Cannot copy a save");
        if error.kind() == io::ErrorKind::StorageFull && job.may_displace {
            let running = Vec::from_iter(self.store.running.keys().copied());
            let _is_deferred = running.into_iter().any(|other| self.defer(job.content, other));
        }
        // The next start removes what remains.
        let _ = self.dir.remove(new_name(&job.content));
        let mut table = self.saves.table();
        let is_replaced = table.get(&job.content).is_some_and(|save| save.gone_ms.is_some());
        match has_changed(error) {
            // The scan that would forget it is over.
            true if is_replaced => table.forget(job.content),
            true if job.save.form != Form::Missing => {
                table.update(&job.content, |save| save.form = Form::Outdated);
            }
            _ => table.update(&job.content, |save| save.form = Form::Missing),
        }
    }

    /// Makes the staged copies durable, and names them.
    fn commit(&self, staged: &[(ContentHash, Form)]) -> io::Result<()> {
        if staged.is_empty() {
            return Ok(());
        }
        if !self.saves.sync_at_once(&self.dir, staged.len()) {
            for (content, _) in staged {
                self.dir.open_file(new_name(content))?.sync_if_it_can()?;
            }
        }
        for (content, form) in staged {
            self.name_copy(content, *form)?;
        }
        Ok(self.dir.sync_if_it_can()?)
    }

    /// Gives a durable copy its name.
    pub(super) fn name_copy(&self, content: &ContentHash, form: Form) -> io::Result<()> {
        let name = form.name(content).unwrap_or_default();
        self.dir.rename(new_name(content), &self.dir, name)?;
        self.saves.table().update(content, |save| save.form = form);
        Ok(())
    }
}

pub(super) fn new_name(content: &ContentHash) -> String {
    format!("{}{NEW}", content.to_hex())
}

/// Returns whether a copy failed because its file no longer has the content.
pub(super) fn has_changed(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound)
}

/// Reads as many bytes as the save has, which a file that has grown still starts with. Fails if their hash differs.
fn read_verified(
    job: &Job<'_>,
    source: &Handle,
    mut each: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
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
        each(&buffer[..count])?;
        left -= count as u64;
    }
    (hasher.finalize().as_bytes() == job.content.as_bytes())
        .then_some(())
        .ok_or_else(damaged)
}
