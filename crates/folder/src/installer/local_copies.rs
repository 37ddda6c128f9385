//! Copies a file that this device may not publish to a path beside it, before an install replaces it.
//!
//! The copy is made like a restore: it is not reported to the engine, and an earlier copy becomes an old version.

use std::collections::BTreeMap;

use p2p_sync_core::engine::{
    InstallAction, InstallContext, InstallJob, InstallOutcome, InstallResult, LocalCopy,
};
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Entry;

use super::{InstallBatch, Installer};
use crate::journal::IntentAction;

/// An installer whose groups of installs begin with the copies that they need.
pub(super) struct WithCopies<'a>(pub(super) &'a Installer);

impl WithCopies<'_> {
    /// Processes a group of installs after making the copies that it needs. A job whose copy fails is not attempted.
    pub(super) fn install_group(
        &self,
        jobs: &[InstallJob],
        context: &InstallContext,
        batch: &mut InstallBatch,
    ) {
        let (mut copies, mut failed) = (Vec::new(), BTreeMap::new());
        for (path, copy) in &context.local_copies {
            match jobs
                .iter()
                .any(|job| job.path == copy.of)
                .then(|| self.copy_job(path, copy))
            {
                Some(Ok(job)) => copies.extend(job),
                Some(Err(outcome)) => drop(failed.insert(&copy.of, outcome)),
                None => {}
            }
        }
        if !copies.is_empty() {
            let first = batch.results.len();
            self.0
                .install_group(&copies, IntentAction::Restore, context, batch);
            for InstallResult { path, outcome, .. } in batch.results.drain(first..) {
                let outcome = match outcome {
                    InstallOutcome::Done(_) => continue,
                    InstallOutcome::NotEmpty(_) => InstallOutcome::Failed(format!(
                        "Cannot keep a copy of the local file, because {path} is a directory"
                    )),
                    InstallOutcome::Failed(why) => InstallOutcome::Failed(why),
                    _ => InstallOutcome::Changed,
                };
                failed.extend(context.local_copies.get(&path).map(|copy| (&copy.of, outcome)));
            }
        }
        for run in jobs.chunk_by(|a, b| !failed.contains_key(&a.path) && !failed.contains_key(&b.path)) {
            match failed.get(&run[0].path) {
                None => self.0.install_group(run, IntentAction::Put, context, batch),
                Some(outcome) => batch.results.push(InstallResult {
                    path: run[0].path.clone(),
                    outcome: outcome.clone(),
                    made: Vec::new(),
                    date_ns: 0,
                }),
            }
        }
    }

    /// Returns the job that makes a copy; `None` if an earlier attempt has made it.
    fn copy_job(&self, path: &RelPath, copy: &LocalCopy) -> Result<Option<InstallJob>, InstallOutcome> {
        // A database's newest changes may be in its log.
        self.0.checkpoint(&copy.of)?;
        if self
            .0
            .database_obstacle(&copy.of)
            .or_else(|| self.0.database_obstacle(path))
            .is_some()
        {
            return Err(InstallOutcome::Failed(IN_USE.to_owned()));
        }
        let there = (self.0.root.lstat(path))
            .map_err(|error| InstallOutcome::Failed(format!("Cannot inspect {path}: {error}")))?;
        let is_made =
            there.is_some_and(|it| it.size == copy.entry.node.size()) && self.has_content(path, &copy.entry);
        Ok((!is_made).then(|| InstallJob {
            path: path.clone(),
            expect: there.map(|stat| stat.fingerprint()),
            action: InstallAction::Put {
                entry: copy.entry.clone(),
                keep: true,
            },
        }))
    }

    fn has_content(&self, path: &RelPath, entry: &Entry) -> bool {
        let hash = |file| {
            blake3::Hasher::new()
                .update_reader(&file)
                .ok()
                .map(|it| it.finalize())
        };
        let found = self.0.root.open_file(path).ok().and_then(hash);
        found.map(|it| ContentHash::new(it.into())) == entry.node.content()
    }
}
