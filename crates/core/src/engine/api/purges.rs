//! Orders, reviews and carries out purges (see [`purging`](crate::engine::purging)).

use crate::engine::SyncEngine;
use crate::engine::folder::purges::state::Order;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{CommandError, CommandId, Output, Reply, StateView};
use crate::engine::purging::{PurgeJob, PurgeOutcome, PurgePreview, PurgeReport, PurgeStage};
use crate::ids::EventId;
use crate::ledger::{Annotation as _, EventKind};
use crate::rel_path::RelPath;
use crate::time::Now;

/// The steps of a purge.
#[derive(Debug)]
pub enum PurgeInput<'a> {
    /// See [`SyncEngine::purge`].
    Order { id: CommandId, path: &'a RelPath },
    /// See [`SyncEngine::review_purges`].
    Review {
        id: CommandId,
        purges: &'a [EventId],
        approve: bool,
    },
    /// See [`SyncEngine::finish_purge`].
    Finish {
        job: &'a PurgeJob,
        outcome: PurgeOutcome,
    },
}

impl PurgeInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Order { id, path } => engine.with(now, view, |parts, cx| {
                let planned = parts.folder.plan_purge(path, &parts.global, cx.store());
                let reply = planned.and_then(|(purges, _)| {
                    for purge in &purges {
                        parts.publish_annotated(EventKind::Work, Vec::new(), vec![purge.encode()], cx);
                    }
                    purges.first().map(|_| Reply::Done).ok_or(CommandError::Invalid(
                        "This file's past versions are under a former name; see: syncctl history PATH",
                    ))
                });
                cx.emit(Output::Reply { id, reply });
            }),
            Self::Review { id, purges, approve } => engine.with(now, view, |parts, cx| {
                let mut reply = Err(CommandError::Invalid("No purge awaits approval on this device"));
                for order in &mut parts.purges.orders {
                    if order.stage == PurgeStage::Held && purges.contains(&order.id) {
                        order.stage = if approve {
                            PurgeStage::Approved
                        } else {
                            PurgeStage::Rejected
                        };
                        reply = Ok(Reply::Done);
                    }
                }
                parts.purges.changed();
                cx.emit(Output::Reply { id, reply });
            }),
            Self::Finish { job, outcome } => engine.with(now, view, |parts, _| {
                let purges = &mut parts.purges;
                purges.is_running = false;
                let Some(order) = purges.orders.iter_mut().find(|order| order.id == job.id) else {
                    return;
                };
                match outcome {
                    PurgeOutcome::Erased { files } => {
                        order.files = if order.stage == PurgeStage::Approved {
                            0
                        } else {
                            files
                        };
                        (order.stage, order.erased_at_ms) = (PurgeStage::Erased, now.wall_ms);
                    }
                    PurgeOutcome::OverLimit => order.stage = PurgeStage::Held,
                    PurgeOutcome::Failed => return purges.retry_later(now),
                }
                purges.changed();
            }),
        }
    }
}

impl SyncEngine {
    /// Returns what a purge of a file would do.
    ///
    /// # Errors
    /// If this device is not an admin, a mass change is held, or the file has no past versions.
    pub fn preview_purge(&self, path: &RelPath, view: &dyn StateView) -> Result<PurgePreview, CommandError> {
        Ok(self
            .parts
            .folder
            .plan_purge(path, &self.parts.global, self.store(view))?
            .1)
    }

    /// Orders a purge, with one order for each name of the file. The reply to `id` follows once it is durable, or has an error of [`Self::preview_purge`].
    pub fn purge(&mut self, id: CommandId, path: &RelPath, now: Now, view: &dyn StateView) {
        self.handle(PurgeInput::Order { id, path }, now, view);
    }

    /// Approves or rejects those of `purges` that are held on this device. The reply to `id` follows once that is durable.
    pub fn review_purges(
        &mut self,
        id: CommandId,
        purges: &[EventId],
        approve: bool,
        now: Now,
        view: &dyn StateView,
    ) {
        self.handle(PurgeInput::Review { id, purges, approve }, now, view);
    }

    /// Returns the next job; answer it with [`Self::finish_purge`].
    pub const fn poll_purge(&mut self) -> Option<PurgeJob> {
        self.parts.purges.job.take()
    }

    /// Records the result of a job.
    pub fn finish_purge(&mut self, job: &PurgeJob, outcome: PurgeOutcome, now: Now, view: &dyn StateView) {
        self.handle(PurgeInput::Finish { job, outcome }, now, view);
    }

    /// Returns the number of purges that wait for this device's user.
    #[must_use]
    pub fn held_purges(&self) -> usize {
        self.parts
            .purges
            .orders
            .iter()
            .filter(|order| order.stage == PurgeStage::Held)
            .count()
    }

    /// Returns whether old versions must not be removed automatically, because the ledger is incomplete or an undo may need them.
    #[must_use]
    pub fn needs_all_versions(&self) -> bool {
        self.parts.folder.state.phase == Phase::CatchingUp
            || self.parts.folder.has_mass_change(&self.parts.global)
    }

    /// Returns the known purges, oldest first.
    #[must_use]
    pub fn purges(&self) -> Vec<PurgeReport> {
        let replica = &self.parts.global.replica;
        let report = |order: &Order| {
            let members = replica
                .group
                .iter()
                .flat_map(|group| group.members())
                .map(|(device, ..)| *device);
            let (confirmed, waiting) = members.partition(|device| {
                if *device == replica.me {
                    order.stage == PurgeStage::Erased
                        && !self.parts.purges.awaits_vault(order, &self.parts.global)
                } else {
                    order.confirmed.contains(device)
                }
            });
            PurgeReport {
                id: order.id,
                path: order.purge.path.clone(),
                author: order.author,
                time_ms: order.hlc.wall_ms(),
                stage: order.stage,
                confirmed,
                waiting,
            }
        };
        self.parts.purges.orders.iter().map(report).collect()
    }
}
