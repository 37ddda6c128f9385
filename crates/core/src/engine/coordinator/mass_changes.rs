//! Publishes the answers to mass changes, the files that a restore brings back, and the confirmations of purges.

use std::collections::{BTreeMap, BTreeSet};

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::folder::publish::mass::restore::Restoring;
use crate::engine::folder::purges::SETTING;
use crate::engine::folder::purges::state::{self, Order};
use crate::engine::io::{CommandError, CommandId, Output, Reply};
use crate::engine::merge::draft::Draft;
use crate::engine::peers::restore::QUIET;
use crate::engine::purging::PurgeStage;
use crate::ids::{DeviceId, EventId};
use crate::ledger::annotation::purge::PurgeDone;
use crate::ledger::{Annotation as _, EndReason, EventKind, Item, LockEnd, Restore};

impl Parts {
    /// Brings the guard up to date; must run before installs are scheduled.
    pub(super) fn settle_mass_changes(&mut self, cx: &mut Context<'_>) {
        if self.folder.mass.evaluate_at.is_some_and(|at| at <= cx.now.boot) {
            self.folder.mass.evaluate(cx.store());
        }
        self.folder.update_holds(&self.merge, cx);
        self.forward_confirmation(cx);
        self.advance_restore(cx);
        self.folder.update_holds(&self.merge, cx);
    }

    /// Handles the user's answer about a device's mass change. A restore replies when it has finished.
    pub(super) fn review_changes(
        &mut self,
        id: CommandId,
        device: DeviceId,
        restore: bool,
        cx: &mut Context<'_>,
    ) {
        // Other members may hold changes that this device does not: an older release holds more, and near the limit the count
        // depends on the order of concurrent events. A viewer cannot answer for itself.
        let replica = &self.merge.replica;
        let has_viewer = replica
            .group
            .iter()
            .any(|group| group.members().any(|(_, role, _)| !role.may_write()));
        let may_be_for_others = has_viewer || replica.members_lacking(Restore::TAG).next().is_some();
        let asked = if !restore && may_be_for_others {
            Ok(())
        } else {
            self.folder.check_pending(device, &self.merge)
        };
        let reply = match asked.and_then(|()| self.folder.check_may_answer(restore, &self.merge)) {
            Err(error) => Err(error),
            Ok(()) if self.folder.mass.restoring.is_some() => Err(CommandError::Invalid(
                "A restore is in progress; answer again when it has finished",
            )),
            Ok(()) if restore => {
                self.folder.mass.restoring = Some(Restoring::new(Some(id), device, u64::MAX, cx.now.boot));
                return;
            }
            Ok(()) => {
                self.publish_confirmation(device, cx);
                Ok(Reply::Done)
            }
        };
        cx.emit(Output::Reply { id, reply });
    }

    fn publish_confirmation(&mut self, device: DeviceId, cx: &mut Context<'_>) {
        let size = self.merge.replica.log_size(device);
        self.publish(
            EventKind::Work,
            vec![Item::Reviewed {
                device,
                size,
                restore: false,
            }],
            cx,
        );
    }

    /// Confirms this device's mass change if its user has already confirmed each deletion to the local guard.
    fn forward_confirmation(&mut self, cx: &mut Context<'_>) {
        let (me, mass) = (self.merge.replica.me, &mut self.folder.mass);
        mass.confirmed.take_if(|(_, until)| *until < cx.now.boot);
        let Some((confirmed, _)) = &mass.confirmed else {
            return;
        };
        let covers_all = mass
            .pending_of(me, &self.merge)
            .all(|(_, path, _)| confirmed.contains(path));
        let is_evaluated = mass.evaluate_at.is_none();
        if covers_all
            && is_evaluated
            && self
                .folder
                .check_pending(me, &self.merge)
                .and(self.folder.check_may_answer(false, &self.merge))
                .is_ok()
        {
            self.publish_confirmation(me, cx);
        }
    }

    /// Advances the restore in progress, or starts one that a member with release a19c34f asked for.
    fn advance_restore(&mut self, cx: &mut Context<'_>) {
        while let Some(mut run) = self
            .folder
            .mass
            .restoring
            .take()
            .or_else(|| self.peers.requested_restore(cx.now.boot, &mut self.folder))
        {
            run.wake_at.take_if(|at| *at <= cx.now.boot);
            if let Err(error) = self.folder.check_may_answer(true, &self.merge) {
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

    /// Does all work that is possible now; returns whether the restore is over.
    fn run_restore(&mut self, run: &mut Restoring, cx: &mut Context<'_>) -> bool {
        while self.folder.phase == Phase::Running
            && self.folder.may_publish()
            && run.fetching.is_empty()
            && run.flushing.is_empty()
            && run.wake_at.is_none()
        {
            if !run.is_planned {
                self.peers.plan_restore(run, &self.merge, &mut self.folder, cx);
            } else if !run.unflushed.is_empty() {
                run.flushing.extend(run.unflushed.keys());
                self.folder
                    .flush_contents(std::mem::take(&mut run.unflushed).into_iter(), cx);
            } else if !run.batch.is_empty() {
                self.publish_batch(run, cx);
            } else if !run.queue.is_empty() {
                self.peers.fetch_batch(run, &self.merge, &mut self.folder, cx);
            } else if !run.leased.is_empty() {
                run.queue = std::mem::take(&mut run.leased);
                run.wake_at = Some(cx.now.boot.after(QUIET));
            } else {
                return true;
            }
        }
        false
    }

    fn publish_batch(&mut self, run: &mut Restoring, cx: &mut Context<'_>) {
        let (mut puts, mut dirs, mut lapsed) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
        for target in std::mem::take(&mut run.batch) {
            // Events may have arrived during the fetch.
            let Some(put) = self
                .peers
                .prepare_put(&target, run, &self.merge, &self.folder, cx)
            else {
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
                .filter_map(|(log, dir)| self.folder.directory_put(*log, dir, &self.merge, cx.store())),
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
                empty_dirs.extend(
                    dirs.filter_map(|(dir, _)| self.folder.directory_put(log, dir, &self.merge, store)),
                );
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

    /// Applies the guard, starts the next job, and confirms finished ones.
    pub(super) fn settle_purges(&mut self, cx: &mut Context<'_>) {
        self.purges.retry_at.take_if(|at| *at <= cx.now.boot);
        let has_due = self.purges.orders.iter().any(Order::is_due);
        if has_due {
            self.purges.guard_purges(&self.merge, &self.folder);
        }
        if self.folder.phase == Phase::Running && !self.folder.rests() && !self.purges.is_running {
            if has_due && self.purges.retry_at.is_none() {
                let mut due = self.purges.orders.iter().filter(|order| order.is_due());
                let job = due.find_map(|order| self.purges.purge_job(order, &self.merge, &self.folder, cx));
                self.purges.is_running = job.is_some();
                match job {
                    Some(job) => self.purges.job = Some(job),
                    None => self.purges.retry_later(cx.now),
                }
            }
            if !self.purges.is_running {
                self.confirm_purges(cx);
            }
        }
        if std::mem::take(&mut self.purges.is_dirty) {
            cx.pending
                .set_setting(SETTING, Some(state::encode(&self.purges.orders)));
        }
    }

    fn confirm_purges(&mut self, cx: &mut Context<'_>) {
        let me = self.merge.replica.me;
        let erased = self
            .purges
            .orders
            .iter()
            .filter(|order| order.stage == PurgeStage::Erased && !order.confirmed.contains(&me));
        let ids: BTreeSet<EventId> = erased.map(|order| order.id).collect();
        // A device restored from a backup first gets its own events back; otherwise this would fork its log.
        if !ids.is_empty()
            && self.folder.group_to_change(&self.merge).is_ok()
            && self.peers.connected().any(|(_, peer)| peer.caught_up)
        {
            self.publish_annotated(EventKind::Work, Vec::new(), vec![PurgeDone(ids).encode()], cx);
        }
    }
}
