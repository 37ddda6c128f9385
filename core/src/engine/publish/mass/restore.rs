//! Carries out a restore: fetches the former contents in batches, and publishes the files whose bytes are here.
//!
//! Progress is not stored. A restored file leaves the mass change through its own Put, so after a crash or a failure exactly
//! the remaining files still await an answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::change::content_of;
use super::report::{RestoreFailure, RestoreOutcome, RestoreReport};
use crate::engine::publish::Draft;
use crate::engine::{
    CommandError, CommandId, Context, FetchFailure, FetchJob, Folder, InstallOutcome, Output, Parts, Phase,
    Reply, Store,
};
use crate::ids::{ContentHash, DeviceId, ShortId};
use crate::ledger::{EndReason, Item, LockEnd, Put, Restore};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The maximum number of files in a batch; bounds the fetcher's queue.
const BATCH_FILES: usize = 2_048;
/// The bytes to fetch at which a batch is full.
const BATCH_BYTES: u64 = 256 << 20;
/// A restore starts when the mass change has not grown for this long, and checks leases at this interval.
const QUIET: Duration = Duration::from_secs(1);
/// How long a restore waits for the mass change to stop growing and for other devices' leases to end or lapse.
const MAX_WAIT: Duration = Duration::from_secs(65);

/// A path, and the log that changed it.
type Target = (ShortId, RelPath);

/// A restore in progress.
#[derive(Debug)]
pub(super) struct Restoring {
    /// `None` if a member with release a19c34f asked for it.
    command: Option<CommandId>,
    answer: Restore,
    wait_until: BootInstant,
    pub(super) wake_at: Option<BootInstant>,
    is_planned: bool,
    queue: BTreeSet<Target>,
    /// Files under another device's lease, which are tried again.
    leased: BTreeSet<Target>,
    batch: Vec<Target>,
    fetching: BTreeSet<ContentHash>,
    /// The contents of the batch that have yet to be made durable, with their sizes.
    unflushed: BTreeMap<ContentHash, u64>,
    flushing: BTreeSet<ContentHash>,
    fetched: BTreeMap<ContentHash, Result<(), RestoreFailure>>,
    report: RestoreReport,
}

impl Restoring {
    /// Creates a restore of the mass changes in at most the first `size` events of a device.
    pub(super) fn new(command: Option<CommandId>, device: DeviceId, size: u64, now: BootInstant) -> Self {
        Self {
            command,
            answer: Restore {
                device,
                from: size,
                size,
            },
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

    pub(super) fn reply(&self, reply: Result<Reply, CommandError>, cx: &mut Context<'_>) {
        if let Some(id) = self.command {
            cx.emit(Output::Reply { id, reply });
        }
    }

    fn fail(&mut self, path: RelPath, failure: RestoreFailure) {
        self.report.push((path, RestoreOutcome::Failed(failure)));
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
    pub(in crate::engine) fn restore_flushed(&mut self, content: ContentHash, outcome: InstallOutcome) {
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

    fn release_fetched(&mut self, run: &mut Restoring) {
        for (content, result) in std::mem::take(&mut run.fetched) {
            if result.is_ok() {
                self.work.unpin(content);
            }
        }
    }

    /// Returns the content that must be fetched before a Put is published; `None` if the file is still in place.
    fn missing_content(&self, put: &Put, store: Store<'_>) -> Option<ContentHash> {
        let path = &put.path;
        let is_installed = store
            .installed(path)
            .is_some_and(|have| have.entry.node == put.entry.node && !have.is_set_aside());
        let is_changing =
            self.local.guard.covers(path) || self.local.is_waiting(path) || self.work.is_busy(path);
        content_of(&put.entry).filter(|_| !is_installed || is_changing)
    }
}

impl Parts {
    /// Advances the restore in progress, or starts one that a member with release a19c34f asked for.
    pub(super) fn advance_restore(&mut self, cx: &mut Context<'_>) {
        while let Some(mut run) = self
            .folder
            .mass
            .restoring
            .take()
            .or_else(|| self.requested_restore(cx.now.boot))
        {
            run.wake_at.take_if(|at| *at <= cx.now.boot);
            if let Err(error) = self.check_may_answer(true) {
                self.folder.release_fetched(&mut run);
                run.reply(Err(error), cx);
            } else if self.run_restore(&mut run, cx) {
                self.finish_restore(run, cx);
            } else {
                self.folder.mass.restoring = Some(run);
                return;
            }
        }
    }

    fn requested_restore(&mut self, now: BootInstant) -> Option<Restoring> {
        if self.folder.mass.requested.is_empty() || self.folder.rests() || self.peers.is_pulling() {
            return None;
        }
        let (device, size) = self.folder.mass.requested.pop_first()?;
        let mut run = Restoring::new(None, device, size, now);
        // The member publishes the files that it still has right after its answer.
        run.wake_at = Some(now.after(QUIET));
        Some(run)
    }

    /// Does all work that is possible now; returns whether the restore is over.
    fn run_restore(&mut self, run: &mut Restoring, cx: &mut Context<'_>) -> bool {
        while self.folder.phase == Phase::Running
            && self.folder.may_publish()
            && run.fetching.is_empty()
            && run.flushing.is_empty()
            && run.wake_at.is_none()
        {
            if !run.is_planned {
                self.plan_restore(run, cx);
            } else if !run.unflushed.is_empty() {
                run.flushing.extend(run.unflushed.keys());
                self.folder
                    .flush_contents(std::mem::take(&mut run.unflushed).into_iter(), cx);
            } else if !run.batch.is_empty() {
                self.publish_batch(run, cx);
            } else if !run.queue.is_empty() {
                self.fetch_batch(run, cx);
            } else if !run.leased.is_empty() {
                run.queue = std::mem::take(&mut run.leased);
                run.wake_at = Some(cx.now.boot.after(QUIET));
            } else {
                return true;
            }
        }
        false
    }

    fn plan_restore(&mut self, run: &mut Restoring, cx: &mut Context<'_>) {
        let now = cx.now.boot;
        let is_growing = self.folder.mass.grew_at.is_some_and(|at| now < at.after(QUIET));
        if (is_growing || self.peers.is_pulling() || self.peers.waits_for_members(&self.merge))
            && now < run.wait_until
        {
            run.wake_at = Some(now.after(QUIET));
            return;
        }
        self.folder.mass.evaluate(cx.store());
        self.folder.update_holds(&self.merge, cx);
        let (mass, answer) = (&self.folder.mass, &mut run.answer);
        answer.size = answer.size.min(self.merge.replica.log_size(answer.device));
        answer.from = answer.size;
        for (log, path, _) in mass.pending_of(answer.device, &self.merge) {
            if let Some(change) = mass
                .current(log, path, cx.store())
                .filter(|change| change.first.seq < answer.size)
            {
                answer.from = answer.from.min(change.first.seq);
                run.queue.insert((log, path.clone()));
            }
        }
        run.report = self.left_alone(answer.device, cx.store());
        run.is_planned = true;
    }

    /// Returns the Put that restores a file, if it can be published now. Otherwise records the reason, or defers the file.
    fn prepare_put(&self, target: &Target, run: &mut Restoring, cx: &Context<'_>) -> Option<Put> {
        let ((log, path), store) = (target, cx.store());
        let change = self.folder.mass.current(*log, path, store);
        let Some(change) = change.filter(|change| change.is_before_valid(store)) else {
            run.report.push((path.clone(), RestoreOutcome::Superseded));
            return None;
        };
        let put = change.inverse(path, store);
        match (
            self.merge.restore_obstacle(&put, store),
            self.merge.open_lock_of_other(path, store),
        ) {
            (Some(failure), _) => run.fail(path.clone(), failure),
            (None, Some(_)) if cx.now.boot < run.wait_until => drop(run.leased.insert(target.clone())),
            (None, Some(lease)) if self.peers.get(&lease.holder).is_some() => {
                run.fail(path.clone(), RestoreFailure::Locked);
            }
            (None, _) => return Some(put),
        }
        None
    }

    fn fetch_batch(&mut self, run: &mut Restoring, cx: &mut Context<'_>) {
        let connected = self.peers.connected().map(|(device, _)| *device);
        let mut from: Vec<DeviceId> = connected
            .filter(|device| self.merge.replica.is_member(device))
            .collect();
        from.sort_by_key(|device| *device == run.answer.device);
        let (mut jobs, mut bytes) = (Vec::new(), 0_u64);
        while run.batch.len() < BATCH_FILES
            && bytes < BATCH_BYTES
            && let Some(target) = run.queue.pop_first()
        {
            let Some(put) = self.prepare_put(&target, run, cx) else {
                continue;
            };
            run.batch.push(target);
            let Some(content) = self.folder.missing_content(&put, cx.store()) else {
                continue;
            };
            let size = put.entry.node.size();
            run.fetching.insert(content);
            run.unflushed.insert(content, size);
            if self.folder.work.start_prefetch(content, size) {
                bytes = bytes.saturating_add(size);
                let installed = cx.store().installed(&put.path);
                let bases = installed
                    .iter()
                    .filter_map(|have| content_of(&have.entry))
                    .collect();
                jobs.push(FetchJob {
                    content,
                    size,
                    from: from.clone(),
                    sure: 0,
                    bases,
                    similar: None,
                });
            }
        }
        if !jobs.is_empty() {
            cx.emit_now(Output::Fetch(jobs));
        }
    }

    fn publish_batch(&mut self, run: &mut Restoring, cx: &mut Context<'_>) {
        let (mut puts, mut dirs, mut lapsed) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
        for target in std::mem::take(&mut run.batch) {
            // Events may have arrived during the fetch.
            let Some(put) = self.prepare_put(&target, run, cx) else {
                continue;
            };
            let ((log, path), store) = (target, cx.store());
            match self
                .folder
                .missing_content(&put, store)
                .map(|content| run.fetched.get(&content).cloned())
            {
                Some(None) => drop(run.queue.insert((log, path))),
                Some(Some(Err(failure))) => run.fail(path, failure),
                None | Some(Some(Ok(()))) => {
                    if let Some(change) = self.folder.mass.current(log, &path, store) {
                        change.report_restored(&path, &mut run.report);
                    }
                    lapsed.extend(
                        self.merge
                            .open_lock_of_other(&path, store)
                            .map(|lease| lease.place),
                    );
                    dirs.extend(path.ancestors().map(|dir| (log, dir)));
                    puts.insert(path, put);
                }
            }
        }
        puts.extend(
            dirs.iter()
                .filter_map(|(log, dir)| self.directory_put(*log, dir, cx.store())),
        );
        let ends = lapsed.into_iter().map(|grant| {
            Item::LockEnd(LockEnd {
                grant,
                reason: EndReason::Lapsed,
            })
        });
        self.publish_restored(ends.chain(puts.into_values().map(Item::Put)), run.answer, cx);
        self.folder.release_fetched(run);
    }

    /// Returns the Put that restores a deleted directory with its mode.
    fn directory_put(&self, log: ShortId, dir: &RelPath, store: Store<'_>) -> Option<(RelPath, Put)> {
        let change = self.folder.mass.current(log, dir, store);
        let put = change
            .filter(|change| change.before.node.is_dir() && !store.is_live(dir))?
            .inverse(dir, store);
        self.merge
            .restore_obstacle(&put, store)
            .is_none()
            .then(|| (dir.clone(), put))
    }

    fn publish_restored(&mut self, items: impl Iterator<Item = Item>, answer: Restore, cx: &mut Context<'_>) {
        let mut items = items.peekable();
        while items.peek().is_some() {
            let mut draft = Draft::default();
            draft.annotate(&answer);
            while !draft.is_full()
                && let Some(item) = items.next()
            {
                draft.add(item);
            }
            self.publish_draft(draft, cx);
        }
    }

    /// Replies, and closes the question unless a file is left: closing it lets the other devices delete their copies.
    fn finish_restore(&mut self, run: Restoring, cx: &mut Context<'_>) {
        let Some(id) = run.command else { return };
        let Restore { device, size, .. } = run.answer;
        self.folder.update_holds(&self.merge, cx);
        let (mass, store) = (&self.folder.mass, cx.store());
        let is_left = |log, path| {
            mass.current(log, path, store)
                .is_some_and(|change| change.first.seq < size)
        };
        if !mass
            .pending_of(device, &self.merge)
            .any(|(log, path, _)| is_left(log, path))
        {
            let mut empty_dirs = BTreeMap::new();
            for (log, tracker) in mass.trackers_of(device, &self.merge) {
                let changes = tracker.bursts().flat_map(|burst| &burst.changes);
                let dirs =
                    changes.filter(|(_, change)| change.before.node.is_dir() && change.first.seq < size);
                empty_dirs.extend(dirs.filter_map(|(dir, _)| self.directory_put(log, dir, store)));
            }
            let reviewed = Item::Reviewed {
                device,
                size,
                restore: false,
            };
            self.publish_restored(
                empty_dirs.into_values().map(Item::Put).chain([reviewed]),
                run.answer,
                cx,
            );
        }
        self.folder.mass.reply_with_report(id, run.report, cx);
    }
}
