//! Serves callers that wait for recent changes to be synced, or for a check for copies.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::{
    BatchNo, CommandError, CommandId, CopyCheck, CopyDepth, CopyReport, Fact, FolderCommand, Input, Reply,
    StateView as _,
};
use p2p_sync_core::rel_path::RelPath;
use tokio::sync::watch;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::waiting::{CopyStep, Outgoing};
use crate::sync::api::{ControlError, ReplyTo};
use crate::sync::handle::LoopHandle;
use crate::watcher::Hint;

/// A check of one file reads no more than this on each member, so that `why` answers at once.
const MAX_POLLED_BYTES: u64 = 64 << 20;

/// The callers that wait.
#[derive(Debug, Default)]
pub(super) struct Waits {
    settling: Vec<(Stage, ReplyTo<Option<String>>)>,
    checks: BTreeMap<CommandId, watch::Sender<CopyStep>>,
}

impl LoopHandle {
    /// Waits until the changes that the watcher has received are scanned and, with `until_synced`, synced. `scan` adds a full
    /// scan. Describes the files that could not be read.
    pub(crate) async fn settle(
        &self,
        until_synced: bool,
        scan: bool,
    ) -> Result<Option<String>, ControlError> {
        self.call(move |this, reply| this.settle(until_synced, scan, reply))
            .await?
    }

    /// Waits until everything that the engine has recorded so far is durable.
    pub(crate) async fn wait_until_stored(&self) -> Result<(), ControlError> {
        let stored = self.call(|this, reply| {
            this.waits.settling.push((Stage::Stored(this.submitted), reply));
            Ok(())
        });
        stored.await?.map(drop)
    }

    /// Returns what remains to be sent; `None` if nothing can be. `hurry` ends the watcher's debouncing.
    pub(crate) async fn outgoing(&self, hurry: bool) -> Option<Outgoing> {
        let outgoing = self.run(move |this| {
            if hurry {
                this.services.watcher.hurry();
            }
            Ok(this.outgoing())
        });
        outgoing.await.ok()?
    }

    /// Checks the copies of one file, or of all. Dropping the receiver cancels it.
    pub(crate) async fn check_copies(
        &self,
        path: Option<RelPath>,
        depth: CopyDepth,
    ) -> watch::Receiver<CopyStep> {
        self.start_check(move |this| {
            let row = path.as_ref().and_then(|path| this.services.view.installed(path));
            let is_large = row.is_some_and(|row| row.entry.node.size() > MAX_POLLED_BYTES);
            let depth = if is_large { CopyDepth::Records } else { depth };
            path.map_or(CopyCheck::Folder(depth), |path| CopyCheck::File(path, depth))
        })
        .await
    }

    /// Asks which members still have the files that were withdrawn at these paths.
    pub(crate) async fn check_withdrawn(&self, paths: Vec<RelPath>) -> watch::Receiver<CopyStep> {
        self.start_check(|_| CopyCheck::Withdrawn(paths)).await
    }

    /// The channel is closed if the folder does not run.
    async fn start_check(
        &self,
        check: impl FnOnce(&EventLoop) -> CopyCheck + Send + 'static,
    ) -> watch::Receiver<CopyStep> {
        let (steps, receiver) = watch::channel(CopyStep::default());
        self.send(|this| {
            let command = FolderCommand::CheckCopies(check(this)).into();
            let id = this.callers.await_reply(Waiting::Copies);
            this.waits.checks.insert(id, steps);
            this.input(Input::Command { id, command })
        })
        .await;
        receiver
    }
}

impl Waits {
    /// Sends the report of a check that has ended. Without one, the caller finds its channel closed.
    pub(super) fn end_check(&mut self, id: CommandId, reply: Result<Reply, CommandError>) {
        if let (Some(steps), Ok(Reply::Copies(report))) = (self.checks.remove(&id), reply) {
            let (report, is_done) = (report.into(), true);
            steps.send_replace(CopyStep { report, is_done });
        }
    }
}

/// What a caller waits for, in this order.
#[derive(Debug, Clone, Copy)]
enum Stage {
    /// The watcher's hints about earlier changes, and the scans that they cause.
    Scanned {
        until_synced: bool,
    },
    Synced,
    Stored(BatchNo),
}

impl EventLoop {
    /// See [`LoopHandle::settle`].
    pub(super) fn settle(
        &mut self,
        until_synced: bool,
        scan: bool,
        reply: ReplyTo<Option<String>>,
    ) -> Result<(), LoopError> {
        self.services.watcher.hurry();
        if scan || self.services.is_shared || self.services.watcher.degraded().is_some() {
            // Only a full scan finds the changes that the watcher cannot see.
            self.hint(Hint::Overflow)?;
        }
        self.waits.settling.push((Stage::Scanned { until_synced }, reply));
        Ok(())
    }

    /// Answers the callers whose wait is over. It runs after every event.
    pub(super) fn advance_waits(&mut self) -> Result<(), LoopError> {
        for (stage, reply) in std::mem::take(&mut self.waits.settling) {
            if reply.is_closed() {
                continue;
            }
            if let Some(stage) = self.next_stage(stage)? {
                self.waits.settling.push((stage, reply));
            } else {
                let _ = reply.send(Ok(self.scan_problems.unread(&self.engine)));
            }
        }
        for (id, _) in Vec::from_iter(self.waits.checks.extract_if(.., |_, steps| steps.is_closed())) {
            self.callers.waiting.remove(&id);
            self.record(Fact::Abandoned(id));
        }
        for (id, steps) in &self.waits.checks {
            let Some(now) = self.engine.copy_progress(*id) else {
                continue;
            };
            steps.send_if_modified(|step| {
                let is_news = step.report.files != now.files || step.report.devices != now.devices;
                if is_news {
                    let mut report = CopyReport::default();
                    (report.files, report.bytes) = (now.files, now.bytes);
                    report.devices.clone_from(&now.devices);
                    step.report = Arc::new(report);
                }
                is_news
            });
        }
        Ok(())
    }

    /// Returns the stage at which a caller still waits; `None` if its wait is over.
    fn next_stage(&mut self, mut stage: Stage) -> Result<Option<Stage>, LoopError> {
        loop {
            stage = match stage {
                // The caller finds the reason in the status.
                _ if self.failure.is_some() => return Ok(None),
                Stage::Scanned { .. } if self.has_unscanned_changes() => return Ok(Some(stage)),
                Stage::Scanned { until_synced: false } => return Ok(None),
                Stage::Scanned { until_synced: true } => {
                    self.input(Input::Compare)?;
                    Stage::Synced
                }
                Stage::Synced if self.engine.is_syncing() => return Ok(Some(stage)),
                Stage::Synced => Stage::Stored(self.submitted),
                Stage::Stored(batch) => return Ok((self.durable < batch).then_some(stage)),
            };
        }
    }

    pub(super) fn has_unscanned_changes(&self) -> bool {
        self.scan_problems.has_unsent_database()
            || self.services.watcher.is_hurrying()
            || self.echoes.is_any_waiting()
            || self.progress.is_looking()
    }
}
