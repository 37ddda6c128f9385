//! Advances a restore from one published batch to the next.

use std::collections::{BTreeMap, BTreeSet};

use super::{RestoreFile, Restoring, confirmation};
use crate::engine::context::{Context, Store};
use crate::engine::folder::connections::Connections;
use crate::engine::folder::mass::change::content_of;
use crate::engine::folder::mass::{MassChanges, MassDeps};
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::{FetchJob, Output, RestoreFailure, RestoreOutcome};
use crate::engine::timers;
use crate::ids::{ContentHash, DeviceId, ShortId};
use crate::ledger::{EndReason, Item, LockEnd, Put, Restore};
use crate::rel_path::RelPath;

/// The maximum number of files in a batch; bounds the fetcher's queue.
const BATCH_FILES: usize = 2_048;

/// The bytes to fetch at which a batch is full.
const BATCH_BYTES: u64 = 256 << 20;

/// The next step of a restore.
pub(in crate::engine) enum RestoreStep {
    Publish(Vec<Draft>),
    Wait,
    Done,
}

impl MassChanges {
    /// Takes the restore in progress, or fails it if it is no longer allowed.
    pub(in crate::engine) fn next_restore(
        &mut self,
        deps: &mut MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Restoring> {
        let mut run = self.restoring.take()?;
        run.wake_at.take_if(|at| *at <= cx.now.boot);
        if let Err(error) = deps.state.check_may_answer(true, global) {
            run.release_fetched(deps.work);
            self.undoing = None;
            cx.reply(run.command, Err(error));
            return None;
        }
        Some(run)
    }

    /// Does all work that is possible before the next event.
    pub(in crate::engine) fn step_restore(
        &mut self,
        run: &mut Restoring,
        peers: &impl Connections,
        deps: &mut MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> RestoreStep {
        while deps.state.phase == Phase::Running
            && deps.pace.may_publish()
            && run.fetching.is_empty()
            && run.flushing.is_empty()
            && run.wake_at.is_none()
            && !self.sources.is_waiting()
        {
            if !run.is_planned {
                self.plan_restore(run, peers, deps, global, cx);
            } else if !run.unflushed.is_empty() {
                run.flushing.extend(run.unflushed.keys());
                deps.work
                    .flush_contents(std::mem::take(&mut run.unflushed).into_iter(), cx);
            } else if !run.batch.is_empty() {
                let paths = run.batch.iter().map(|(_, path)| path);
                let in_place: BTreeSet<_> = paths
                    .filter(|path| cx.store().installed(path).is_some())
                    .cloned()
                    .collect();
                if in_place.is_subset(&self.sources.take_seen()) {
                    return RestoreStep::Publish(self.draft_batch(run, peers, deps, global, cx));
                }
                self.sources.request(in_place, cx);
            } else if !run.queue.is_empty() {
                self.fetch_batch(run, peers, deps, global, cx);
            } else if !run.leased.is_empty() {
                run.queue = std::mem::take(&mut run.leased);
                run.wake_at = Some(cx.now.boot.after(timers::RESTORE_QUIET));
            } else {
                return RestoreStep::Done;
            }
        }
        RestoreStep::Wait
    }

    fn draft_batch(
        &self,
        run: &mut Restoring,
        peers: &impl Connections,
        deps: &MassDeps<'_>,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Vec<Draft> {
        let (mut puts, mut dirs, mut lapsed) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
        let mut members = global.replica.group.iter().flat_map(|group| group.members());
        let are_all_connected =
            members.all(|(device, ..)| *device == global.replica.me || peers.is_connected(device));
        for target in std::mem::take(&mut run.batch) {
            // Events may have arrived during the fetch.
            let Some(put) = self.prepare_put(&target, run, peers, deps, global, cx) else {
                continue;
            };
            let ((log, path), store) = (target, cx.store());
            match self
                .missing_content(deps, &put, store)
                .map(|content| run.fetched.get(&content).cloned())
            {
                Some(None) => drop(run.queue.insert((log, path))),
                // The last version may have been only on the device that deleted it.
                Some(Some(Err(RestoreFailure::NoSource))) if are_all_connected => {
                    run.gone.extend(content_of(&put.entry));
                    run.queue.insert((log, path));
                }
                Some(Some(Err(failure))) => run.fail(path, failure),
                None | Some(Some(Ok(()))) => {
                    match self.target().current(log, &path, store) {
                        Some(change) if change.before == put.entry => {
                            change.report_restored(&path, &mut run.report);
                        }
                        _ => run.report.push((path.clone(), RestoreOutcome::Earlier)),
                    }
                    lapsed.extend(global.open_lock_of_other(&path, store).map(|lease| lease.dot));
                    dirs.extend(path.ancestors().map(|dir| (log, dir)));
                    puts.insert(path, put);
                }
            }
        }
        puts.extend(
            dirs.iter()
                .filter_map(|(log, dir)| self.directory_put(*log, dir, global, cx.store())),
        );
        let ends = lapsed.into_iter().map(|grant| {
            Item::LockEnd(LockEnd {
                grant,
                reason: EndReason::Lapsed,
            })
        });
        restore_drafts(ends.chain(puts.into_values().map(Item::Put)), run.answer)
    }

    /// Returns the content that must be fetched before a Put is published; `None` if the file is still in place, or a
    /// member will have it.
    fn missing_content(&self, deps: &MassDeps<'_>, put: &Put, store: Store<'_>) -> Option<ContentHash> {
        let path = &put.path;
        let is_kept = |content: &ContentHash| {
            self.kept_by_members.get(path) == Some(content) && store.installed(path).is_none()
        };
        let is_installed = store
            .installed(path)
            .is_some_and(|have| have.entry.node == put.entry.node && !have.is_set_aside());
        let is_changing = deps.unpublished.guard().covers(path)
            || deps.unpublished.is_waiting(path)
            || deps.work.is_busy(path);
        content_of(&put.entry).filter(|content| (!is_installed || is_changing) && !is_kept(content))
    }

    fn plan_restore(
        &mut self,
        run: &mut Restoring,
        peers: &impl Connections,
        deps: &mut MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let now = cx.now.boot;
        let is_growing = self
            .grew_at
            .is_some_and(|at| now < at.after(timers::RESTORE_QUIET));
        if (is_growing || peers.is_pulling() || peers.waits_for_members(global)) && now < run.wait_until {
            run.wake_at = Some(now.after(timers::RESTORE_QUIET));
            return;
        }
        self.evaluate(global, cx);
        self.update_holds(deps, global, cx);
        let (losses, mut answer) = (self.target(), run.answer);
        answer.size = answer.size.min(global.replica.log_size(answer.device));
        answer.from = answer.size;
        for (log, path, lost) in losses.pending_of(answer.device, global) {
            if lost.seq < answer.size && run.covers(path) {
                answer.from = answer.from.min(lost.seq);
                run.queue.insert((log, path.clone()));
            }
        }
        let mut report = losses.left_alone(answer.device, global, cx.store());
        report.retain(|(path, _)| run.covers(path));
        (run.answer, run.report, run.is_planned) = (answer, report, true);
    }

    /// Returns the Put that restores a file, if it can be published now. Otherwise records the reason, or defers the file.
    fn prepare_put(
        &self,
        target: &RestoreFile,
        run: &mut Restoring,
        peers: &impl Connections,
        deps: &MassDeps<'_>,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Option<Put> {
        let ((log, path), store) = (target, cx.store());
        let change = self.target().current(*log, path, store);
        let Some(change) = change.filter(|change| change.is_before_valid(store)) else {
            run.report.push((path.clone(), RestoreOutcome::Superseded));
            return None;
        };
        if deps.ignoring.is_ignored(path, None, None) {
            run.report.push((path.clone(), RestoreOutcome::Ignored));
            return None;
        }
        let Some(put) = change.available_inverse(path, &run.gone, store) else {
            run.fail(path.clone(), RestoreFailure::NoSource);
            return None;
        };
        match (
            global.restore_obstacle(&put, store),
            global.open_lock_of_other(path, store),
        ) {
            (Some(failure), _) => run.fail(path.clone(), failure),
            (None, Some(_)) if cx.now.boot < run.wait_until => drop(run.leased.insert(target.clone())),
            (None, Some(lease)) if peers.is_connected(&lease.holder) => {
                run.fail(path.clone(), RestoreFailure::Locked);
            }
            (None, _) => return Some(put),
        }
        None
    }

    fn fetch_batch(
        &self,
        run: &mut Restoring,
        peers: &impl Connections,
        deps: &mut MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let mut from: Vec<DeviceId> = peers
            .devices()
            .filter(|device| global.replica.is_member(device))
            .collect();
        from.sort_by_key(|device| *device == run.answer.device);
        let (mut jobs, mut bytes) = (Vec::new(), 0_u64);
        while run.batch.len() < BATCH_FILES
            && bytes < BATCH_BYTES
            && let Some(target) = run.queue.pop_first()
        {
            let Some(put) = self.prepare_put(&target, run, peers, deps, global, cx) else {
                continue;
            };
            run.batch.push(target);
            let Some(content) = self.missing_content(deps, &put, cx.store()) else {
                continue;
            };
            let size = put.entry.node.size();
            run.fetching.insert(content);
            run.unflushed.insert(content, size);
            if deps.work.fetching_mut().add_prefetch(content, size) {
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

    /// Returns the events that restore the empty directories and close the question. It stays open if a file is left: closing it
    /// lets the other devices delete their copies.
    pub(in crate::engine) fn closing_drafts(
        &mut self,
        run: &Restoring,
        deps: &mut MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Vec<Draft> {
        let answer @ Restore { device, size, .. } = run.answer;
        self.update_holds(deps, global, cx);
        let (losses, store) = (self.target(), cx.store());
        let left = || {
            let files = losses.pending_of(device, global);
            files.filter(|(log, path, lost)| lost.seq < size && losses.current(*log, path, store).is_some())
        };
        if left().any(|(_, path, _)| run.covers(path)) {
            return Vec::new();
        }
        let mut empty_dirs = BTreeMap::new();
        for (log, tracker) in losses.trackers_of(device, global) {
            let changes = tracker.bursts().flat_map(|burst| &burst.changes);
            let dirs =
                changes.filter(|(dir, it)| it.before.node.is_dir() && it.seq < size && run.covers(dir));
            empty_dirs.extend(dirs.filter_map(|(dir, _)| self.directory_put(log, dir, global, store)));
        }
        let dirs = empty_dirs.into_values().map(Item::Put);
        let is_answered = self.undoing.is_none() && left().next().is_none();
        let closing = is_answered.then(|| confirmation(device, size));
        restore_drafts(dirs.chain(closing), answer)
    }

    /// Returns the Put that restores a deleted directory with its mode.
    fn directory_put(
        &self,
        log: ShortId,
        dir: &RelPath,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Option<(RelPath, Put)> {
        let change = self.target().current(log, dir, store);
        let put = change
            .filter(|change| change.before.node.is_dir() && !store.is_live(dir))?
            .inverse(dir, store);
        global
            .restore_obstacle(&put, store)
            .is_none()
            .then(|| (dir.clone(), put))
    }
}

/// Returns the events that publish items as part of a restore.
fn restore_drafts(items: impl Iterator<Item = Item>, answer: Restore) -> Vec<Draft> {
    Draft::split(items, || {
        let mut draft = Draft::default();
        draft.annotate(&answer);
        draft
    })
}
