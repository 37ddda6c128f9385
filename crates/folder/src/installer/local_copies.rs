//! Copies a file that this device may not publish to a path beside it, before an install replaces it.
//!
//! The copy is made like a restore: it is not reported to the engine, and an earlier copy becomes an old version. Any other
//! entry keeps its name, as does a copy that the user has changed.

use std::collections::BTreeMap;
use std::io;

use p2p_sync_core::engine::{
    InstallAction, InstallContext, InstallJob, InstallOutcome, InstallResult, LocalCopy,
};
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_core::fold::names::local_copy_name;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::{InstallBatch, Installer, KeptFile};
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
        let (mut copies, mut failed, mut placed) = (Vec::new(), BTreeMap::new(), InstallContext::default());
        let is_due = |(_, copy): &(_, &LocalCopy)| jobs.iter().any(|job| *job.vacated() == copy.of);
        for (first, copy) in context.local_copies.iter().filter(is_due) {
            let further = (2..).map_while(|number| local_copy_name(&copy.of, number));
            let names = std::iter::once(first.clone()).chain(further);
            match self.copy_job(names.filter(|name| !placed.local_copies.contains_key(name)), copy) {
                Ok(Some(job)) => {
                    placed.local_copies.insert(job.path.clone(), copy.clone());
                    copies.push(job);
                }
                Ok(None) => {}
                Err(outcome) => drop(failed.insert(&copy.of, outcome)),
            }
        }
        if !copies.is_empty() {
            let first = batch.results.len();
            (self.0).install_group(&copies, IntentAction::Restore, &placed, batch);
            for InstallResult { path, outcome, .. } in batch.results.drain(first..) {
                let outcome = match outcome {
                    InstallOutcome::Done(_) => continue,
                    InstallOutcome::Failed(why) => InstallOutcome::Failed(why),
                    _ => InstallOutcome::Changed,
                };
                failed.extend(placed.local_copies.get(&path).map(|copy| (&copy.of, outcome)));
            }
        }
        for run in
            jobs.chunk_by(|a, b| !failed.contains_key(a.vacated()) && !failed.contains_key(b.vacated()))
        {
            match failed.get(run[0].vacated()) {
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

    /// Returns the job that makes a copy under the first usable name; `None` if an earlier attempt has made it.
    fn copy_job(
        &self,
        names: impl Iterator<Item = RelPath>,
        copy: &LocalCopy,
    ) -> Result<Option<InstallJob>, InstallOutcome> {
        // A database's newest changes may be in its log.
        self.0.checkpoint(&copy.of)?;
        if self.0.database_obstacle(&copy.of).is_some() {
            return Err(InstallOutcome::Failed(IN_USE.to_owned()));
        }
        let failed = |error| InstallOutcome::Failed(format!("Cannot keep a copy of the local file: {error}"));
        for path in names {
            let expect = (self.0.root.lstat(&path).map_err(failed)?).map(|stat| stat.fingerprint());
            if let Some(there) = expect {
                let (found, kept) = (self.content_at(&path), self.0.kept());
                if found.is_some() && found == copy.entry.node.content() {
                    return Ok(None);
                }
                // The file of which an earlier copy was made has become an old version.
                let is_original = |old: &KeptFile| {
                    old.mtime_ns == there.mtime_ns && found.is_some() && kept.content_of(old).ok() == found
                };
                let is_unchanged_copy = kept.of_path(&copy.of).map_err(failed)?.iter().any(is_original);
                if !is_unchanged_copy || self.0.database_obstacle(&path).is_some() {
                    continue;
                }
            }
            let (entry, keep) = (copy.entry.clone(), true);
            let action = InstallAction::Put { entry, keep };
            return Ok(Some(InstallJob { path, expect, action }));
        }
        Err(failed(io::ErrorKind::InvalidFilename.into()))
    }

    fn content_at(&self, path: &RelPath) -> Option<ContentHash> {
        let file = self.0.root.open_file(path).ok()?;
        let hash = blake3::Hasher::new().update_reader(&file).ok()?.finalize();
        Some(ContentHash::new(hash.into()))
    }
}
