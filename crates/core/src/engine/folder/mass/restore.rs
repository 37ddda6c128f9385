//! The state of a restore, which fetches the former contents in batches and publishes the files whose bytes are here.
//!
//! Progress is not stored. A restored file leaves the mass change through its own Put, so after a crash or a failure exactly
//! the remaining files still await an answer.

pub(in crate::engine) mod steps;

use std::collections::{BTreeMap, BTreeSet};

use super::MassChanges;
use crate::engine::context::Context;
use crate::engine::folder::work::Work;
use crate::engine::global::draft::Draft;
use crate::engine::io::{
    CommandError, CommandId, FetchFailure, InstallOutcome, Reply, RestoreFailure, RestoreOutcome,
    RestoreReport,
};
use crate::engine::timers;
use crate::ids::{ContentHash, DeviceId, ShortId};
use crate::ledger::{Item, Restore};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// A path, and the log that changed it.
pub(in crate::engine) type RestoreFile = (ShortId, RelPath);

/// A restore in progress.
#[derive(Debug)]
pub(in crate::engine) struct Restoring {
    command: CommandId,
    answer: Restore,
    /// The files and directories to which the user has limited it.
    within: Option<BTreeSet<RelPath>>,
    /// Contents that no member has, for which an earlier version is restored.
    gone: BTreeSet<ContentHash>,
    wait_until: BootInstant,
    wake_at: Option<BootInstant>,
    is_planned: bool,
    queue: BTreeSet<RestoreFile>,
    /// Files under another device's lease, which are tried again.
    leased: BTreeSet<RestoreFile>,
    batch: Vec<RestoreFile>,
    fetching: BTreeSet<ContentHash>,
    /// The contents of the batch that have yet to be made durable, with their sizes.
    unflushed: BTreeMap<ContentHash, u64>,
    flushing: BTreeSet<ContentHash>,
    fetched: BTreeMap<ContentHash, Result<(), RestoreFailure>>,
    report: RestoreReport,
}

impl Restoring {
    /// Creates a restore of a device's mass changes.
    pub(super) fn new(
        command: CommandId,
        device: DeviceId,
        within: Option<BTreeSet<RelPath>>,
        now: BootInstant,
    ) -> Self {
        Self {
            command,
            answer: Restore {
                device,
                from: u64::MAX,
                size: u64::MAX,
            },
            within,
            gone: BTreeSet::new(),
            wait_until: now.after(timers::RESTORE_WAIT_MAX),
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

    fn covers(&self, path: &RelPath) -> bool {
        let is_within =
            |tops: &BTreeSet<RelPath>| tops.contains(path) || path.ancestors().any(|dir| tops.contains(&dir));
        self.within.as_ref().is_none_or(is_within)
    }

    fn fail(&mut self, path: RelPath, failure: RestoreFailure) {
        self.report.push((path, RestoreOutcome::Failed(failure)));
    }

    pub(super) const fn command(&self) -> CommandId {
        self.command
    }

    pub(super) const fn deadline(&self) -> Option<BootInstant> {
        self.wake_at
    }

    /// Releases the temporary files of the last batch.
    pub(in crate::engine) fn release_fetched(&mut self, work: &mut Work) {
        for (content, result) in std::mem::take(&mut self.fetched) {
            if result.is_ok() {
                work.unpin(content);
            }
        }
    }
}

/// Ends the command that started a restore.
pub(super) fn reply_with_report(id: CommandId, mut report: RestoreReport, cx: &mut Context<'_>) {
    report.sort_by(|a, b| a.0.cmp(&b.0));
    let has_failed = report
        .iter()
        .any(|(_, it)| matches!(it, RestoreOutcome::Failed(_)));
    let reply = match has_failed {
        true => Err(CommandError::NotRestored(report)),
        false => Ok(Reply::Restored(report)),
    };
    cx.reply(id, reply);
}

impl MassChanges {
    /// Puts back a restore that has to wait.
    pub(in crate::engine) fn suspend_restore(&mut self, run: Restoring) {
        self.restoring = Some(run);
    }

    pub(in crate::engine) fn set_kept_by_members(&mut self, files: BTreeMap<RelPath, ContentHash>) {
        self.kept_by_members = files;
    }

    /// Returns the files that a restore is about to publish and no member syncs. Unless they stay here, they are in no folder.
    pub(in crate::engine) fn unkept<'d>(&self, drafts: &'d [Draft]) -> impl Iterator<Item = &'d RelPath> {
        let files = drafts
            .iter()
            .flat_map(|draft| &draft.items)
            .filter_map(|item| match item {
                Item::Put(put) if !put.entry.node.is_dir() => Some(&put.path),
                _ => None,
            });
        files.filter(|path| !self.kept_by_members.contains_key(*path))
    }

    /// Ends a restore whose last event is published.
    pub(in crate::engine) fn end_restore(&mut self, run: Restoring, cx: &mut Context<'_>) {
        reply_with_report(run.command, run.report, cx);
        self.kept_by_members.clear();
        self.undoing = None;
    }

    /// Passes the result of a fetch to a restore that waits for it.
    pub(in crate::engine) fn restore_fetched(
        &mut self,
        content: ContentHash,
        result: Result<(), &FetchFailure>,
        work: &mut Work,
    ) {
        if let Some(run) = &mut self.restoring
            && run.fetching.remove(&content)
        {
            if result.is_ok() {
                work.pin(content);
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
        work: &mut Work,
    ) {
        if let Some(run) = &mut self.restoring
            && run.flushing.remove(&content)
        {
            match outcome {
                InstallOutcome::Done(_) => return,
                InstallOutcome::Failed(text) => run.fetched.insert(content, Err(RestoreFailure::Disk(text))),
                // An install for another path has used the file, so it is fetched again.
                _ => run.fetched.remove(&content),
            };
            work.unpin(content);
        }
    }
}

/// Returns the item that closes the question about the first `size` events of a device.
pub(super) const fn confirmation(device: DeviceId, size: u64) -> Item {
    Item::Reviewed {
        device,
        size,
        restore: false,
    }
}
