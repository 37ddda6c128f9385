//! Serves callers that wait for recent changes to be synced, or for a check for copies.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::{
    BatchNo, CommandError, CommandId, CopyCheck, CopyDepth, CopyReport, Fact, FolderCommand, Input, Reply,
    StateView as _,
};
use tokio::sync::watch;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::ReplyTo;
use crate::sync::api::waiting::{CopyStep, WaitCommand};
use crate::watcher::Hint;

/// A check of one file reads no more than this on each member, so that `why` answers at once.
const MAX_POLLED_BYTES: u64 = 64 << 20;

/// The callers that wait.
#[derive(Debug, Default)]
pub(super) struct Waits {
    settling: Vec<(Stage, ReplyTo<Option<String>>)>,
    checks: BTreeMap<CommandId, watch::Sender<CopyStep>>,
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
    pub(super) fn wait_command(&mut self, command: WaitCommand) -> Result<(), LoopError> {
        match command {
            WaitCommand::Settle {
                until_synced,
                scan,
                reply,
            } => {
                self.services.watcher.hurry();
                if scan || self.services.is_shared || self.services.watcher.degraded().is_some() {
                    // Only a full scan finds the changes that the watcher cannot see.
                    self.hint(Hint::Overflow)?;
                }
                self.waits.settling.push((Stage::Scanned { until_synced }, reply));
            }
            WaitCommand::Stored(reply) => self.waits.settling.push((Stage::Stored(self.submitted), reply)),
            WaitCommand::Outgoing { hurry, reply } => {
                if hurry {
                    self.services.watcher.hurry();
                }
                let _ = reply.send(self.outgoing());
            }
            WaitCommand::CheckWithdrawn(paths, steps) => {
                self.check_copies(CopyCheck::Withdrawn(paths), steps)?
            }
            WaitCommand::CheckCopies { path, depth, steps } => {
                let row = path.as_ref().and_then(|path| self.services.view.installed(path));
                let is_large = row.is_some_and(|row| row.entry.node.size() > MAX_POLLED_BYTES);
                let depth = if is_large { CopyDepth::Records } else { depth };
                let check = path.map_or(CopyCheck::Folder(depth), |path| CopyCheck::File(path, depth));
                self.check_copies(check, steps)?;
            }
        }
        Ok(())
    }

    fn check_copies(&mut self, check: CopyCheck, steps: watch::Sender<CopyStep>) -> Result<(), LoopError> {
        let (id, command) = (
            self.callers.await_reply(Waiting::Copies),
            FolderCommand::CheckCopies(check).into(),
        );
        self.waits.checks.insert(id, steps);
        self.input(Input::Command { id, command })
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
