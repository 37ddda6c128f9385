//! Passes commands about leaving and automatic voters to the engine, and reports problems with locks.

use std::collections::BTreeMap;

use p2p_sync_core::engine::{
    BrokenLock, Command, CommandError, CommandId, Fact, FolderCommand, LeaveError, LeaveReport, LockStatus,
    Reply, Status, WithdrawalReport,
};
use p2p_sync_core::ids::{DeviceId, Dot, GroupId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::escape;
use tokio::sync::oneshot;

use super::{EventLoop, Waiting};
use crate::sync::api::{ControlError, Warning, missing_voters, other_members, own_reply, warning};
use crate::sync::handle::LoopHandle;

pub(super) type LeaveReply = oneshot::Sender<Result<LeaveReport, LeaveError>>;

impl LoopHandle {
    /// Hands over to the other members, and leaves the group. Dropping the future cancels it.
    pub(crate) async fn leave(
        &self,
        successor: Option<DeviceId>,
    ) -> Result<Result<LeaveReport, LeaveError>, ControlError> {
        self.call(move |this, reply| {
            if this.scan_problems.has_unsent_database() && !this.engine.is_leave_unfinished() {
                let _ = reply.send(Err(LeaveError::Unpublished));
                return Ok(());
            }
            this.cancel_abandoned_leave();
            this.let_users_join()?;
            // The ticket from the command line must not be tried again before the reply is sent.
            this.ticket = None;
            this.submit(Command::Depart { successor }, Waiting::Departure(reply))
        })
        .await
    }

    /// Leaves without any check; returns the new group, in which this device is alone.
    pub(crate) async fn force_leave(&self) -> Result<GroupId, ControlError> {
        let reply = self.call(|this, reply| {
            this.make_way_for_user()?;
            (this.join_choice, this.ticket) = (None, None);
            this.submit(Command::Leave, Waiting::Reply(reply))
        });
        own_reply(reply.await??, |reply| match reply {
            Reply::Left { group } => Some(group),
            _ => None,
        })
    }

    pub(crate) async fn automate_voters(&self, is_forced: bool) -> Result<(), ControlError> {
        self.command(Command::AutomateVoters { is_forced })
            .await
            .map(drop)
    }

    pub(crate) async fn lock_status(&self) -> Result<LockStatus, ControlError> {
        self.read(|this| this.engine.lock_status(clock::now().wall_ms))
            .await
    }

    pub(crate) async fn renew_recovery(&self) -> Result<(), ControlError> {
        self.command(Command::RenewRecovery).await.map(drop)
    }

    pub(crate) async fn reset_ledger(&self) -> Result<(), ControlError> {
        self.call(|this, reply| {
            this.services.monitor.forget_omissions();
            this.submit(Command::ResetLedger, Waiting::Done(reply))
        })
        .await?
    }

    /// Withdraws ignored files from the group. One with a version returns to that version instead.
    pub(crate) async fn withdraw(
        &self,
        paths: BTreeMap<RelPath, Option<Dot>>,
    ) -> Result<WithdrawalReport, ControlError> {
        let reply = self.call(|this, reply| {
            this.services.monitor.forget_omissions();
            this.submit(FolderCommand::Withdraw(paths).into(), Waiting::Reply(reply))
        });
        own_reply(reply.await??, |reply| match reply {
            Reply::Withdrawn(report) => Some(report),
            _ => None,
        })
    }
}

impl EventLoop {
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
                "Files cannot be locked now: {}. Existing locks still hold",
                missing_voters(&locks)
            ));
        }
        if self.engine.is_leave_unfinished() {
            list.push(Warning::new(
                Code::LEAVE_UNFINISHED,
                "This device has recorded its departure and no longer syncs",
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
        "{by} broke your lock on {resource}{reason}. Others can change it now"
    )
}
