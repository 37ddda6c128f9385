//! Passes commands about leaving and automatic voters to the engine, and reports problems with locks.

use p2p_sync_core::engine::{
    BrokenLock, Command, CommandError, CommandId, Fact, FolderCommand, LeaveError, Reply, Status,
};
use p2p_sync_folder::clock;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::escape;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{DeviceCommand, LeaveReply, Warning, missing_voters, other_members, warning};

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
                self.submit(Command::Depart { successor }, Waiting::Departure(reply))?;
            }
            DeviceCommand::AutomateVoters { is_forced, reply } => {
                self.submit(Command::AutomateVoters { is_forced }, Waiting::Lock(reply))?;
            }
            DeviceCommand::RenewRecovery(reply) => {
                self.submit(Command::RenewRecovery, Waiting::Done(reply))?;
            }
            DeviceCommand::ResetLedger(reply) => {
                self.services.monitor.forget_omissions();
                self.submit(Command::ResetLedger, Waiting::Done(reply))?;
            }
            DeviceCommand::Withdraw(paths, reply) => {
                self.services.monitor.forget_omissions();
                self.submit_for(FolderCommand::Withdraw(paths), reply, |it| match it {
                    Reply::Withdrawn(report) => Some(report),
                    _ => None,
                })?;
            }
            DeviceCommand::LockStatus(reply) => {
                let _ = reply.send(self.engine.lock_status(clock::now().wall_ms));
            }
        }
        Ok(())
    }

    pub(super) fn answer_departure(&mut self, to: LeaveReply, reply: Result<Reply, CommandError>) {
        if reply.is_ok() {
            self.join_choice = None;
        }
        let _ = to.send(match reply {
            Ok(Reply::Departed(report)) => Ok(*report),
            Err(CommandError::Leave(error)) => Err(*error),
            reply => Err(reply.err().unwrap_or(CommandError::NoGroup).into()),
        });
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
        self.engine
            .is_departing(id)
            .then(|| self.record(Fact::Abandoned(id)))?;
        (!self.engine.is_departing(id)).then(|| self.callers.waiting.remove(&id))?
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
