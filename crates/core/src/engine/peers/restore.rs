//! Plans the restore of a mass change, and fetches its former contents from the members.

pub(in crate::engine) mod steps;

use std::time::Duration;

use super::Peers;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::publish::mass::change::content_of;
use crate::engine::folder::publish::mass::restore::{Restoring, Target};
use crate::engine::io::{FetchJob, Output, RestoreFailure, RestoreOutcome};
use crate::engine::merge::Merge;
use crate::ids::DeviceId;
use crate::ledger::Put;
use crate::time::BootInstant;

/// The maximum number of files in a batch; bounds the fetcher's queue.
const BATCH_FILES: usize = 2_048;
/// The bytes to fetch at which a batch is full.
const BATCH_BYTES: u64 = 256 << 20;
/// A restore starts when the mass change has not grown for this long, and checks leases at this interval.
pub(in crate::engine) const QUIET: Duration = Duration::from_secs(1);

impl Peers {
    pub(in crate::engine) fn requested_restore(
        &self,
        now: BootInstant,
        folder: &mut Folder,
    ) -> Option<Restoring> {
        if folder.mass.requested.is_empty() || folder.state.rests() || self.is_pulling() {
            return None;
        }
        let (device, size) = folder.mass.requested.pop_first()?;
        let mut run = Restoring::new(None, device, size, now);
        // The member publishes the files that it still has right after its answer.
        run.wake_at = Some(now.after(QUIET));
        Some(run)
    }

    pub(in crate::engine) fn plan_restore(
        &self,
        run: &mut Restoring,
        merge: &Merge,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let now = cx.now.boot;
        let is_growing = folder.mass.grew_at.is_some_and(|at| now < at.after(QUIET));
        if (is_growing || self.is_pulling() || self.waits_for_members(merge)) && now < run.wait_until {
            run.wake_at = Some(now.after(QUIET));
            return;
        }
        folder.mass.evaluate(merge, cx);
        folder.update_holds(merge, cx);
        let (mass, mut answer) = (folder.mass.target(), run.answer);
        answer.size = answer.size.min(merge.replica.log_size(answer.device));
        answer.from = answer.size;
        for (log, path, lost) in mass.pending_of(answer.device, merge) {
            if lost.seq < answer.size && run.covers(path) {
                answer.from = answer.from.min(lost.seq);
                run.queue.insert((log, path.clone()));
            }
        }
        let mut report = mass.left_alone(answer.device, merge, cx.store());
        report.retain(|(path, _)| run.covers(path));
        (run.answer, run.report, run.is_planned) = (answer, report, true);
    }

    /// Returns the Put that restores a file, if it can be published now. Otherwise records the reason, or defers the file.
    pub(in crate::engine) fn prepare_put(
        &self,
        target: &Target,
        run: &mut Restoring,
        merge: &Merge,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Option<Put> {
        let ((log, path), store) = (target, cx.store());
        let change = folder.mass.target().current(*log, path, store);
        let Some(change) = change.filter(|change| change.is_before_valid(store)) else {
            run.report.push((path.clone(), RestoreOutcome::Superseded));
            return None;
        };
        let put = change.inverse(path, store);
        match (
            merge.restore_obstacle(&put, store),
            merge.open_lock_of_other(path, store),
        ) {
            (Some(failure), _) => run.fail(path.clone(), failure),
            (None, Some(_)) if cx.now.boot < run.wait_until => drop(run.leased.insert(target.clone())),
            (None, Some(lease)) if self.get(&lease.holder).is_some() => {
                run.fail(path.clone(), RestoreFailure::Locked);
            }
            (None, _) => return Some(put),
        }
        None
    }

    pub(in crate::engine) fn fetch_batch(
        &self,
        run: &mut Restoring,
        merge: &Merge,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let connected = self.connected().map(|(device, _)| *device);
        let mut from: Vec<DeviceId> = connected
            .filter(|device| merge.replica.is_member(device))
            .collect();
        from.sort_by_key(|device| *device == run.answer.device);
        let (mut jobs, mut bytes) = (Vec::new(), 0_u64);
        while run.batch.len() < BATCH_FILES
            && bytes < BATCH_BYTES
            && let Some(target) = run.queue.pop_first()
        {
            let Some(put) = self.prepare_put(&target, run, merge, folder, cx) else {
                continue;
            };
            run.batch.push(target);
            let Some(content) = folder.missing_content(&put, cx.store()) else {
                continue;
            };
            let size = put.entry.node.size();
            run.fetching.insert(content);
            run.unflushed.insert(content, size);
            if folder.work.start_prefetch(content, size) {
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
}
