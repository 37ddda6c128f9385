//! Creates the new entry of an install in its slot, and removes it again.

use std::io;

use p2p_sync_core::engine::{InstallAction, InstallContext, InstallJob, InstallOutcome, InstallResult};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint, Node};
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::{FileType, Mode, OFlags};

use super::session::{sync, sync_many};
use super::{Installer, Step, meta, slots};
use crate::journal::{Intent, IntentAction};
use crate::vfs::{Handle, is_dir_fingerprint, lstat_at};

/// The reason why a link cannot be installed.
const NO_LINKS: &str = "This file system does not support symbolic links; ignore the path on this device, \
    or move the folder to another disk; see docs/disks.md";

/// The size from which on the disk takes longer for a file than for one more sync.
pub(super) const LARGE: u64 = 8 << 20;

impl Installer {
    /// Writes a large content to disk while it still has its name. That can take minutes, and a slot without an intent is
    /// removed after a crash: all of it would be fetched again.
    pub(super) fn flush_content(&self, job: &InstallJob) -> Result<(), InstallOutcome> {
        let InstallAction::Put { entry, keep: false } = &job.action else {
            return Ok(());
        };
        let Node::File {
            content,
            size: LARGE..,
        } = &entry.node
        else {
            return Ok(());
        };
        let name = content.to_hex();
        // Staging says what is wrong with one that cannot be opened.
        if let Ok(file) = self.own.tmp.get().open_file(&name) {
            self.sync_temporary(&file)
                .map_err(|e| self.not_taken(&name, &e))?;
            self.at(Step::Flushed, &job.path);
        }
        Ok(())
    }

    /// Runs jobs that have an [`InstallJob::content_to_flush`].
    pub(super) fn flush_fetched(&self, jobs: &[InstallJob]) -> Vec<InstallResult> {
        let contents = jobs.iter().filter_map(InstallJob::content_to_flush);
        let names: Vec<String> = contents.map(|content| content.to_hex()).collect();
        let synced = self.sync_temporaries(&names);
        let results = jobs.iter().zip(&names).zip(synced).map(|((job, name), synced)| {
            let outcome = match (lstat_at(&self.own.tmp.get(), name.as_bytes()), synced) {
                (Ok(None), _) => InstallOutcome::ContentMissing,
                (Err(error), _) | (_, Err(error)) => self.not_taken(name, &error),
                (Ok(Some(_)), Ok(())) => InstallOutcome::Done(None),
            };
            InstallResult {
                path: job.path.clone(),
                outcome,
                made: Vec::new(),
                date_ns: 0,
            }
        });
        results.collect()
    }

    /// Makes entries of the temporary directory durable, with their names.
    fn sync_temporaries(&self, names: &[String]) -> Vec<io::Result<()>> {
        let mut results = sync_many(&self.root, names, |name| self.sync_slot(name));
        if let Err(e) = sync(&self.own.tmp.get(), &self.root) {
            results.fill_with(|| Err(e.into()));
        }
        results
    }

    fn sync_temporary(&self, file: &Handle) -> io::Result<()> {
        #[cfg(test)]
        if self.refuses_sync {
            return Err(Errno::IO.into());
        }
        Ok(sync(file, &self.root)?)
    }

    /// Removes a temporary file whose sync failed. The kernel reports that once: the file would read well from memory, and a
    /// second sync would succeed without writing it.
    fn not_taken(&self, name: &str, error: &io::Error) -> InstallOutcome {
        self.discard(name);
        InstallOutcome::Failed(format!("Cannot write the file to disk: {error}"))
    }

    fn discard(&self, name: &str) {
        if let Err(error) = remove_tmp(&self.own.tmp.get(), name.as_bytes()) {
            tracing::debug!(%error, "Cannot remove a temporary file");
        }
    }

    /// Creates the slot of a job, if it needs one, and its intent; `put` is the journal action of a `Put` job.
    pub(super) fn stage(
        &self,
        job: &InstallJob,
        put: IntentAction,
        context: &InstallContext,
    ) -> Result<Intent, InstallOutcome> {
        check_place(&job.path)?;
        let tx = self
            .journal
            .next_tx()
            .map_err(|e| InstallOutcome::Failed(e.to_string()))?;
        let mut intent = Intent {
            tx,
            action: IntentAction::Remove,
            path: job.path.clone(),
            expect: job.expect,
            new: None,
            staged: None,
            from: None,
        };
        match &job.action {
            InstallAction::Put { entry, keep } => {
                intent.action = put;
                intent.new = Some(entry.clone());
                let origin = self.origin(&job.path, context);
                intent.staged = self.stage_put(&tx.slot(), entry, *keep, job, origin, context)?;
                if let (Some(origin), None) = (origin, intent.staged) {
                    intent.from = Some((origin.clone(), Fingerprint::default()));
                }
            }
            InstallAction::SetMeta { entry } => {
                intent.staged = self.stage_mode_copy(&tx.slot(), job, entry, context)?;
                intent.action = intent.staged.map_or(IntentAction::SetMeta, |_| put);
                intent.new = Some(entry.clone());
            }
            InstallAction::Move {
                from,
                from_expect,
                entry,
            } => {
                check_place(from)?;
                intent.action = IntentAction::Move;
                intent.new = Some(entry.clone());
                intent.from = Some((from.clone(), *from_expect));
            }
            InstallAction::Remove => {}
        }
        Ok(intent)
    }

    fn stage_put(
        &self,
        slot: &str,
        entry: &Entry,
        keep: bool,
        job: &InstallJob,
        origin: Option<&RelPath>,
        context: &InstallContext,
    ) -> Result<Option<Fingerprint>, InstallOutcome> {
        let replaces_file = job.expect.is_some_and(|old| !is_dir_fingerprint(&old));
        let old = if replaces_file { Some(&job.path) } else { origin };
        if let Some(copy) = context.local_copies.get(&job.path) {
            let failed =
                |error| InstallOutcome::Failed(format!("Cannot keep a copy of the local file: {error}"));
            return self
                .stage_copy(slot, (&copy.of, copy.fingerprint), entry, failed)
                .map(Some);
        }
        let made = match &entry.node {
            Node::File { content, size } => {
                let mode = meta::with_lock(
                    meta::file_mode(self.modes, entry.mode),
                    context.locked.contains(&job.path),
                );
                self.stage_file(slot, (content, *size), (mode, entry.mtime_ns), keep, old)
            }
            Node::Link { target } => self.stage_link(slot, target, entry),
            Node::Dir if replaces_file => self.stage_dir(slot, entry, &job.path, origin),
            Node::Dir => return Ok(None),
        };
        match made {
            Ok(Some(fingerprint)) => Ok(Some(fingerprint)),
            Ok(None) => Err(InstallOutcome::ContentMissing),
            Err(e) => {
                // Best effort: the cleanup at the next start removes what remains.
                let _ = remove_tmp(&self.own.tmp.get(), slot.as_bytes());
                Err(InstallOutcome::Failed(match entry.node {
                    Node::Link { .. } if cannot_link(&e) => NO_LINKS.to_owned(),
                    _ => format!("Cannot write a temporary file: {e}"),
                }))
            }
        }
    }

    fn stage_file(
        &self,
        slot: &str,
        (content, size): (&ContentHash, u64),
        (mode, mtime_ns): (Mode, i64),
        keep: bool,
        old: Option<&RelPath>,
    ) -> io::Result<Option<Fingerprint>> {
        let tmp = &self.own.tmp.get();
        let name = content.to_hex();
        let file = if size == 0 {
            slots::create(tmp, slot)?
        } else {
            let Some(stat) = lstat_at(tmp, name.as_bytes())? else {
                return Ok(None);
            };
            if stat.file_type() != FileType::RegularFile || stat.size != size {
                return Ok(None);
            }
            if keep {
                let has_room = |data| tmp.kernel().map_or(Ok(()), |fd| self.reserve.check(fd, data));
                slots::copy(tmp, &tmp.open_file(&name)?, slot, has_room)?
            } else {
                // A temporary file that an earlier install prepared may be read-only.
                let file = match tmp.open_file(&name) {
                    Err(Errno::ACCESS) => tmp.open(&name, OFlags::PATH)?.open_for_owner(Mode::WUSR)?,
                    other => other?,
                };
                tmp.rename(&name, tmp, slot)?;
                file
            }
        };
        self.prepare_file(&file, old, mode, mtime_ns)?;
        Ok(Some(file.stat()?.fingerprint()))
    }

    fn stage_link(&self, slot: &str, target: &[u8], entry: &Entry) -> io::Result<Option<Fingerprint>> {
        self.own.tmp.get().make_link(slot.as_bytes(), target)?;
        if self.root.volume().has_link_times {
            meta::set_link(&self.own.tmp.get(), slot.as_bytes(), entry.mtime_ns)?;
        }
        Ok(lstat_at(&self.own.tmp.get(), slot.as_bytes())?.map(|s| s.fingerprint()))
    }

    fn stage_dir(
        &self,
        slot: &str,
        entry: &Entry,
        path: &RelPath,
        origin: Option<&RelPath>,
    ) -> io::Result<Option<Fingerprint>> {
        let mode = meta::dir_mode(self.modes, entry.mode);
        slots::new_dir(&self.own.tmp.get(), slot.as_bytes(), mode)?;
        let dir = self.own.tmp.get().open_dir(slot)?;
        match self.open_origin(origin) {
            Some(old) => self.carry_dir(&old, &dir, path, Some(mode))?,
            None => meta::set_dir(&dir, mode)?,
        }
        Ok(Some(dir.stat()?.fingerprint()))
    }

    /// Makes the slots of a group durable. A job whose slot cannot be synced is replaced by its error.
    pub(super) fn sync_slots(&self, staged: &mut [Result<Intent, InstallOutcome>]) {
        let mut slots: Vec<&mut Result<Intent, InstallOutcome>> = staged
            .iter_mut()
            .filter(|s| s.as_ref().is_ok_and(|i| i.staged.is_some()))
            .collect();
        if slots.is_empty() {
            return;
        }
        let names: Vec<_> = slots
            .iter()
            .map(|s| s.as_ref().map(|i| i.tx.slot()).unwrap_or_default())
            .collect();
        let results = self.sync_temporaries(&names);
        for (slot, result) in slots.iter_mut().zip(results) {
            if let (Ok(intent), Err(e)) = (slot.as_ref(), result) {
                **slot = Err(self.not_taken(&intent.tx.slot(), &e));
            }
        }
    }

    fn sync_slot(&self, slot: &str) -> io::Result<()> {
        match self.own.tmp.get().open_file(slot) {
            Ok(file) => self.sync_temporary(&file),
            // A link has no contents to sync; a file may be unreadable with its new mode.
            Err(Errno::LOOP) => Ok(()),
            Err(Errno::ACCESS) => Ok(self.root.dir().sync_all()?),
            Err(e) => Err(e.into()),
        }
    }

    /// Removes a slot that was never moved to the folder. The bytes of a file are still verified, so it gets the name of its
    /// content again.
    pub(super) fn unstage(&self, intent: &Intent) {
        if intent.staged.is_none() {
            return;
        }
        let slot = intent.tx.slot();
        let tmp = &self.own.tmp.get();
        if let Some(Node::File { content, size: 1.. }) = intent.new.as_ref().map(|e| &e.node) {
            let name = content.to_hex();
            if slots::rename_new(tmp, slot.as_bytes(), tmp, name.as_bytes()).is_ok() {
                return;
            }
        }
        self.discard(&slot);
    }
}

/// Returns whether a link could not be created because the file system does not support links.
fn cannot_link(error: &io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    matches!(errno, Some(Errno::PERM | Errno::NOSYS | Errno::NOTSUP))
}

/// Removes a file, link or empty directory from the temporary directory.
pub(super) fn remove_tmp(tmp: &Handle, name: &[u8]) -> io::Result<()> {
    match lstat_at(tmp, name)? {
        Some(stat) if stat.is_dir() => tmp.remove_dir(name)?,
        Some(_) => tmp.remove(name)?,
        None => {}
    }
    Ok(())
}

/// In the daemon's own directory, only conflict copies can be installed.
fn check_place(path: &RelPath) -> Result<(), InstallOutcome> {
    let mut parts = path.components().skip(1);
    if path.is_own() && (parts.next() != Some(b"conflicts") || parts.next().is_none()) {
        return Err(InstallOutcome::Failed(
            "This path is reserved for p2p-sync".to_owned(),
        ));
    }
    Ok(())
}
