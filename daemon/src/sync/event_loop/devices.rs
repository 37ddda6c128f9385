//! Passes commands about leaving and automatic voters to the engine, and reports problems with locks.

use std::time::Duration;

use p2p_sync_core::engine::{
    BrokenLock, CommandError, CommandId, FolderInput, LeaveError, MemberInput, Reply, Status,
};
use p2p_sync_folder::clock;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::escape;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{DeviceCommand, LeaveReply, Warning, missing_voters, other_members, warning};

/// How long a member must have been online to become an automatic lock voter: longer than a brief visit.
pub(crate) const VOTER_PROBATION: Duration = Duration::from_secs(90);

impl EventLoop {
    pub(super) fn device_command(&mut self, command: DeviceCommand) -> Result<(), LoopError> {
        match command {
            DeviceCommand::Leave { reply, .. }
                if self.scan_problems.has_unsent_database() && !self.engine.is_leave_unfinished() =>
            {
                let _ = reply.send(Err(LeaveError::Unpublished));
            }
            DeviceCommand::Leave { successor, reply } => {
                self.cancel_abandoned_leave();
                self.let_users_join()?;
                // The ticket from the command line must not be tried again before the answer is out.
                self.ticket = None;
                let id = self.callers.await_reply(Waiting::Departure(reply));
                self.input(MemberInput::Leave { id, successor })?;
            }
            DeviceCommand::AutomateVoters { is_forced, reply } => {
                let id = self.callers.await_reply(Waiting::Lock(reply));
                self.input(MemberInput::AutomateVoters { id, is_forced })?;
            }
            DeviceCommand::RenewRecovery(reply) => {
                let id = self.callers.await_reply(Waiting::Done(reply));
                self.input(MemberInput::RenewRecovery { id })?;
            }
            DeviceCommand::ResetLedger(reply) => {
                self.services.monitor.forget_omissions();
                let id = self.callers.await_reply(Waiting::Done(reply));
                self.input(MemberInput::ResetLedger { id })?;
            }
            DeviceCommand::Withdraw(paths, reply) => {
                self.services.monitor.forget_omissions();
                self.report_when_durable(reply, |this, id, result| {
                    this.input(FolderInput::Withdraw {
                        id,
                        paths: &paths,
                        result,
                    })
                })?;
            }
            DeviceCommand::LockStatus(reply) => {
                let _ = reply.send(self.engine.lock_status(clock::now().wall_ms));
            }
        }
        Ok(())
    }

    pub(super) fn answer_departure(
        &mut self,
        id: CommandId,
        to: LeaveReply,
        reply: Result<Reply, CommandError>,
    ) {
        if reply.is_ok() {
            self.join_choice = None;
        }
        let outcome = self.engine.take_leave_outcome(id);
        let _ = to.send(outcome.unwrap_or_else(|| Err(reply.err().unwrap_or(CommandError::NoGroup).into())));
    }

    /// Cancels a leave whose caller has gone, so that it cannot take effect hours after a Ctrl-C.
    pub(super) fn cancel_abandoned_leave(&mut self) {
        let is_abandoned = |waiting: &Waiting| matches!(waiting, Waiting::Departure(to) if to.is_closed());
        for id in self.callers.find(is_abandoned) {
            self.cancel_leave(id);
        }
    }

    /// Cancels a leave unless the departure is recorded already; if it did, returns the caller that waited.
    pub(super) fn cancel_leave(&mut self, id: CommandId) -> Option<Waiting> {
        let mut is_cancelled = false;
        self.apply(MemberInput::CancelLeave {
            id,
            is_cancelled: &mut is_cancelled,
        });
        is_cancelled.then(|| self.callers.waiting.remove(&id))?
    }

    pub(super) fn device_warnings(&self, status: &Status) -> Vec<Warning> {
        let locks = self.engine.lock_status(clock::now().wall_ms);
        let mut list: Vec<Warning> = locks.broken.iter().map(broken_lock).collect();
        // Missing voters are normal for a device that syncs only through its vault; `lock` reports them.
        let is_apart = || {
            other_members(status).all(|peer| !peer.connected)
                && self.services.vault.report().is_some_and(|it| it.is_shared())
        };
        if locks.lacks_quorum && (locks.is_required || !is_apart()) {
            list.push(warning!(
                LOCKS_UNAVAILABLE,
                "Files cannot be locked now: {}. Existing locks still hold. If a voter is gone for good, an owner can run: \
                 syncctl voters auto --force",
                missing_voters(&locks)
            ));
        }
        if self.engine.is_leave_unfinished() {
            list.push(Warning::new(
                Code::LEAVE_UNFINISHED,
                "This device has recorded its departure and no longer syncs. To finish: syncctl leave",
            ));
        }
        list
    }
}

fn broken_lock(lock: &BrokenLock) -> Warning {
    let BrokenLock { resource, by, .. } = lock;
    let reason = match lock.reason.as_str() {
        "" => String::new(),
        reason => format!(" ({})", escape(reason.as_bytes())),
    };
    warning!(
        LOCK_BROKEN,
        "{by} broke your lock on {resource}{reason}. Others can change it now; before you continue, run: \
         syncctl lock PATH"
    )
}
