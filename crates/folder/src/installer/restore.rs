//! Restores old versions at their paths, as edits of this device's user.
//!
//! A restore works like an install, with the same journal and the same exchange, and the replaced entry is kept as a version
//! first. But it is not reported to the engine: the scanner finds the difference and publishes it like any other edit.
//!
//! Other changes that a user asks for are made in the same way ([`Installer::change_for_user`]). If the daemon crashes during a
//! removal, the removed entry may be installed again. A rename is an untracked move: recovery would take a journaled one for an
//! install, and revert it.

use std::fs::File;
use std::io::{self, Read as _, Write as _};

use p2p_sync_core::engine::{InstallAction, InstallContext, InstallJob, InstallOutcome};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint};
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::OFlags;

use super::{GROUP_MAX, InstallBatch, InstallToken, Installer, InstallerError, meta};
use crate::journal::IntentAction;
use crate::vfs::is_dir_fingerprint;

/// An entry to restore at a path. The bytes of a file are in the temporary directory, and stay there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreJob {
    /// The path to restore.
    pub path: RelPath,
    /// The entry to put there.
    pub entry: Entry,
}

/// The result of a [`RestoreJob`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestoreOutcome {
    /// The entry is at the path and durable.
    Done,
    /// The temporary file is missing; the content must be provided again.
    ContentMissing,
    /// The entry could not be restored; nothing was changed.
    Failed(String),
}

impl Installer {
    /// Restores entries at their paths, in order, whatever is there now; replaced entries are kept as versions. Blocks.
    ///
    /// # Errors
    /// [`InstallerError`] if a replaced entry cannot be kept; this is retried as for installs.
    pub fn restore(&self, jobs: &[RestoreJob]) -> Result<Vec<RestoreOutcome>, InstallerError> {
        let mut outcomes = Vec::with_capacity(jobs.len());
        for group in jobs.chunks(GROUP_MAX) {
            let mut batch = InstallBatch {
                results: Vec::new(),
                token: InstallToken::default(),
            };
            let jobs: Vec<Result<InstallJob, RestoreOutcome>> =
                group.iter().map(|job| self.job_of(job)).collect();
            let installs: Vec<InstallJob> = jobs.iter().flatten().cloned().collect();
            self.install_group(
                &installs,
                IntentAction::Restore,
                &InstallContext::default(),
                &mut batch,
            );
            let mut results = batch.results.into_iter().map(|result| outcome(result.outcome));
            for job in jobs {
                outcomes.push(match job {
                    Ok(_) => results.next().unwrap_or_else(|| {
                        RestoreOutcome::Failed("The restore was not attempted".to_owned())
                    }),
                    Err(outcome) => outcome,
                });
            }
            self.finish(batch.token)?;
        }
        Ok(outcomes)
    }

    /// Makes changes that a user asked for, in order, each only if its path has the expected entry. Replaced and removed
    /// entries are kept as versions; the bytes of new files are in the temporary directory, and stay there. Blocks.
    ///
    /// # Errors
    /// As [`restore`](Self::restore).
    pub fn change_for_user(&self, jobs: &[InstallJob]) -> Result<Vec<RestoreOutcome>, InstallerError> {
        let mut outcomes = Vec::with_capacity(jobs.len());
        for group in jobs.chunks(GROUP_MAX) {
            let mut batch = InstallBatch {
                results: Vec::new(),
                token: InstallToken::default(),
            };
            if group.iter().all(|job| job.untracked_source().is_some()) {
                self.move_untracked(group, &mut batch);
            } else {
                let context = InstallContext::default();
                self.install_group(group, IntentAction::Restore, &context, &mut batch);
            }
            outcomes.extend(batch.results.into_iter().map(|result| outcome(result.outcome)));
            self.finish(batch.token)?;
        }
        Ok(outcomes)
    }

    /// Writes bytes into the temporary directory, from where they can be put in the folder.
    ///
    /// # Errors
    /// If the disk refuses, or has no room but for the reserve.
    pub fn provide(&self, bytes: &[u8]) -> io::Result<ContentHash> {
        let content = ContentHash::of(bytes);
        // A complete file is left as it is; whoever uses one checks all of it first.
        let file = match self
            .own
            .tmp
            .get()
            .open(content.to_hex(), OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)
        {
            Err(Errno::EXIST) => return Ok(content),
            other => other?,
        };
        let size = bytes.len() as u64;
        let has_room = |fd| self.reserve.check(fd, size);
        let written = file
            .kernel()
            .map_or(Ok(()), has_room)
            .and_then(|()| (&file).write_all(bytes));
        if written.is_err() {
            // Whoever wants the content finds out that it is not whole.
            let _ = self.own.tmp.get().remove(content.to_hex());
        }
        written.map(|()| content)
    }

    /// Returns whether the entry at a path has this fingerprint.
    #[must_use]
    pub fn stands(&self, path: &RelPath, fingerprint: &Fingerprint) -> bool {
        let now = self
            .root
            .lstat(path)
            .ok()
            .flatten()
            .map(|stat| stat.fingerprint());
        meta::is_expected(Some(fingerprint), now.as_ref())
    }

    /// Returns whether something has this path; so does a path that cannot be looked at.
    #[must_use]
    pub fn is_taken(&self, path: &RelPath) -> bool {
        !matches!(self.root.lstat(path), Ok(None))
    }

    /// Returns the bytes of a file of the folder; of a larger one, as many as `max`.
    ///
    /// # Errors
    /// If there is no regular file, or it cannot be read.
    pub fn read_up_to(&self, path: &RelPath, max: u64) -> io::Result<Vec<u8>> {
        let dir = self.root.open_dir(path.parent().as_ref())?;
        let file = dir.open_file(path.file_name())?;
        // Without room, the buffer would grow from 32 bytes, with a system call for each step.
        let mut bytes = Vec::with_capacity(usize::try_from(max.min(file.stat()?.size)).unwrap_or_default());
        io::Read::take(&file, max).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Opens a complete content in the temporary directory for reading.
    ///
    /// # Errors
    /// `NotFound` if the content is not there.
    pub fn open_content(&self, content: &ContentHash) -> io::Result<File> {
        self.own.tmp.get().open_file(content.to_hex())?.into_file()
    }

    fn job_of(&self, job: &RestoreJob) -> Result<InstallJob, RestoreOutcome> {
        self.checkpoint(&job.path).map_err(outcome)?;
        let failed = |e: io::Error| RestoreOutcome::Failed(format!("Cannot inspect the path: {e}"));
        let now = self
            .root
            .lstat(&job.path)
            .map_err(failed)?
            .map(|stat| stat.fingerprint());
        // An existing directory only gets its mode.
        let is_there = job.entry.node.is_dir() && now.as_ref().is_some_and(is_dir_fingerprint);
        Ok(InstallJob {
            path: job.path.clone(),
            expect: now.filter(|_| !is_there),
            action: InstallAction::Put {
                entry: job.entry.clone(),
                keep: true,
            },
        })
    }
}

fn outcome(outcome: InstallOutcome) -> RestoreOutcome {
    match outcome {
        InstallOutcome::Done(_) => RestoreOutcome::Done,
        InstallOutcome::ContentMissing => RestoreOutcome::ContentMissing,
        InstallOutcome::Changed | InstallOutcome::Gone => {
            RestoreOutcome::Failed("The file changed during the operation; try again".to_owned())
        }
        InstallOutcome::NotEmpty(_) => {
            RestoreOutcome::Failed("A non-empty directory exists at this path".to_owned())
        }
        InstallOutcome::Failed(why) => RestoreOutcome::Failed(why),
    }
}
