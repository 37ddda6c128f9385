//! The state of a restore, which fetches the former contents in batches and publishes the files whose bytes are here.
//!
//! Progress is not stored. A restored file leaves the mass change through its own Put, so after a crash or a failure exactly
//! the remaining files still await an answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::MassChanges;
use super::change::content_of;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::io::{
    CommandError, CommandId, FetchFailure, InstallOutcome, Reply, RestoreFailure, RestoreOutcome,
    RestoreReport,
};
use crate::engine::merge::Merge;
use crate::ids::{ContentHash, DeviceId, ShortId};
use crate::ledger::{Put, Restore};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// How long a restore waits for the mass change to stop growing and for other devices' leases to end or lapse.
const MAX_WAIT: Duration = Duration::from_secs(65);

/// The number of reports that are kept for callers.
const MAX_REPORTS: usize = 4;

/// A path, and the log that changed it.
pub(in crate::engine) type Target = (ShortId, RelPath);

/// A restore in progress.
#[derive(Debug)]
pub(in crate::engine) struct Restoring {
    /// `None` if a member with release a19c34f asked for it.
    pub(in crate::engine) command: Option<CommandId>,
    pub(in crate::engine) answer: Restore,
    /// The directory to which the user has limited it.
    pub(in crate::engine) within: Option<RelPath>,
    pub(in crate::engine) wait_until: BootInstant,
    pub(in crate::engine) wake_at: Option<BootInstant>,
    pub(in crate::engine) is_planned: bool,
    pub(in crate::engine) queue: BTreeSet<Target>,
    /// Files under another device's lease, which are tried again.
    pub(in crate::engine) leased: BTreeSet<Target>,
    pub(in crate::engine) batch: Vec<Target>,
    pub(in crate::engine) fetching: BTreeSet<ContentHash>,
    /// The contents of the batch that have yet to be made durable, with their sizes.
    pub(in crate::engine) unflushed: BTreeMap<ContentHash, u64>,
    pub(in crate::engine) flushing: BTreeSet<ContentHash>,
    pub(in crate::engine) fetched: BTreeMap<ContentHash, Result<(), RestoreFailure>>,
    pub(in crate::engine) report: RestoreReport,
}

impl Restoring {
    /// Creates a restore of the mass changes in at most the first `size` events of a device.
    pub(in crate::engine) fn new(
        command: Option<CommandId>,
        device: DeviceId,
        size: u64,
        now: BootInstant,
    ) -> Self {
        Self {
            command,
            answer: Restore {
                device,
                from: size,
                size,
            },
            within: None,
            wait_until: now.after(MAX_WAIT),
            wake_at: None,
            is_planned: false,
            queue: BTreeSet::new(),
            leased: BTreeSet::new(),
            batch: Vec::new(),
            fetching: BTreeSet::new(),
            unflushed: BTreeMap::new(),
            flushing: BTreeSet::new(),
            fetched: BTreeMap::new(),
            report: Vec::new(),
        }
    }

    pub(in crate::engine) fn covers(&self, path: &RelPath) -> bool {
        self.within.as_ref().is_none_or(|dir| path.is_within(dir))
    }

    pub(in crate::engine) fn fail(&mut self, path: RelPath, failure: RestoreFailure) {
        self.report.push((path, RestoreOutcome::Failed(failure)));
    }
}

impl MassChanges {
    pub(in crate::engine) fn reply_with_report(
        &mut self,
        id: CommandId,
        mut report: RestoreReport,
        cx: &mut Context<'_>,
    ) {
        let has_failed = report
            .iter()
            .any(|(_, it)| matches!(it, RestoreOutcome::Failed(_)));
        let error = CommandError::Invalid("Some files could not be restored");
        cx.reply(id, if has_failed { Err(error) } else { Ok(Reply::Done) });
        report.sort_by(|a, b| a.0.cmp(&b.0));
        if self.reports.len() >= MAX_REPORTS {
            self.reports.pop_first();
        }
        self.reports.insert(id, report);
    }
}

impl Folder {
    /// Passes the result of a fetch to a restore that waits for it.
    pub(in crate::engine) fn restore_fetched(
        &mut self,
        content: ContentHash,
        result: Result<(), &FetchFailure>,
    ) {
        if let Some(run) = &mut self.mass.restoring
            && run.fetching.remove(&content)
        {
            if result.is_ok() {
                self.work.pin(content);
            } else {
                run.unflushed.remove(&content);
            }
            let result = result.map_err(|failure| match failure {
                FetchFailure::NoSource => RestoreFailure::NoSource,
                FetchFailure::Disk(text) => RestoreFailure::Disk(text.clone()),
            });
            run.fetched.insert(content, result);
        }
    }

    /// Passes the result of a flush to a restore that waits for it.
    pub(in crate::engine::folder) fn restore_flushed(
        &mut self,
        content: ContentHash,
        outcome: InstallOutcome,
    ) {
        if let Some(run) = &mut self.mass.restoring
            && run.flushing.remove(&content)
        {
            match outcome {
                InstallOutcome::Done(_) => return,
                InstallOutcome::Failed(text) => run.fetched.insert(content, Err(RestoreFailure::Disk(text))),
                // An install for another path has used the file, so it is fetched again.
                _ => run.fetched.remove(&content),
            };
            self.work.unpin(content);
        }
    }

    pub(in crate::engine) fn release_fetched(&mut self, run: &mut Restoring) {
        for (content, result) in std::mem::take(&mut run.fetched) {
            if result.is_ok() {
                self.work.unpin(content);
            }
        }
    }

    /// Returns the content that must be fetched before a Put is published; `None` if the file is still in place.
    pub(in crate::engine) fn missing_content(&self, put: &Put, store: Store<'_>) -> Option<ContentHash> {
        let path = &put.path;
        let is_installed = store
            .installed(path)
            .is_some_and(|have| have.entry.node == put.entry.node && !have.is_set_aside());
        let is_changing = self.unpublished.guard().covers(path)
            || self.unpublished.is_waiting(path)
            || self.work.is_busy(path);
        content_of(&put.entry).filter(|_| !is_installed || is_changing)
    }

    /// Returns the Put that restores a deleted directory with its mode.
    pub(in crate::engine) fn directory_put(
        &self,
        log: ShortId,
        dir: &RelPath,
        merge: &Merge,
        store: Store<'_>,
    ) -> Option<(RelPath, Put)> {
        let change = self.mass.target().current(log, dir, store);
        let put = change
            .filter(|change| change.before.node.is_dir() && !store.is_live(dir))?
            .inverse(dir, store);
        merge
            .restore_obstacle(&put, store)
            .is_none()
            .then(|| (dir.clone(), put))
    }
}
