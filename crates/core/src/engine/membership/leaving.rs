//! The progress of an attempt to leave the group. `membership::departure` describes the steps.

use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, LeaveError, LeaveReport, Reply, RequestFailed, Response};
use crate::engine::peers::holders::VerifiedFiles;
use crate::engine::peers::{Asked, Peers};
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::time::BootInstant;

/// The state of leaving, and what must be known beforehand.
#[derive(Debug, Default)]
pub(in crate::engine) struct Leaving {
    pub(in crate::engine) attempt: Option<Attempt>,
    /// The size of this device's log when a member was last in sync with it, in this run.
    pub(in crate::engine) delivered: Option<u64>,
    /// When the latest connection's addresses will have been passed on.
    pub(in crate::engine) introduced_at: BootInstant,
}

#[derive(Debug)]
pub(in crate::engine) struct Attempt {
    pub(in crate::engine) command: CommandId,
    /// The device that the user chose as an owner.
    pub(in crate::engine) successor: Option<DeviceId>,
    pub(in crate::engine) is_scanning: bool,
    pub(in crate::engine) has_tried_handover: bool,
    /// The size of this device's log when the last check for copies began.
    pub(in crate::engine) checked: Option<u64>,
    /// The files that members have verified; `None` while a check has them.
    pub(in crate::engine) verified: Option<VerifiedFiles>,
    /// A measure of the unpublished and undelivered work at the last check.
    pub(in crate::engine) backlog: u64,
    pub(in crate::engine) poll_at: BootInstant,
    pub(in crate::engine) until: BootInstant,
    pub(in crate::engine) report: LeaveReport,
}

/// The result of advancing an attempt.
pub(in crate::engine) enum Step {
    /// Something is under way; if it stalls, the command fails for this reason.
    Wait(LeaveError),
    /// The voters must be replaced by a set without this device, preferably with this successor.
    HandOver(Option<DeviceId>),
    /// The departure can be recorded, after this successor has been made an owner.
    Depart(Option<DeviceId>),
    /// The group's state can be deleted.
    Done,
}

impl Leaving {
    pub(in crate::engine) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        Some((self.attempt.as_ref()?.poll_at, "continue leaving the group"))
    }

    /// Handles the end of a full scan that began after the attempt.
    pub(in crate::engine) const fn scan_ended(&mut self) {
        if let Some(attempt) = &mut self.attempt {
            attempt.is_scanning = false;
        }
    }

    /// Handles a new connection.
    pub(in crate::engine) fn connected(&mut self, now: BootInstant) {
        self.introduced_at = now.after(timers::LEAVE_INTRODUCTIONS);
    }

    pub(in crate::engine) const fn is_active(&self) -> bool {
        self.attempt.is_some()
    }

    /// Fails a waiting command, because the group's state is being deleted.
    pub(in crate::engine) fn forget_group(&mut self, cx: &mut Context<'_>) {
        self.delivered = None;
        if let Some(attempt) = self.attempt.take() {
            cx.reply(attempt.command, Err(CommandError::NoGroup));
        }
    }

    /// Returns the reply to a departure that has ended.
    pub(in crate::engine) fn reply(outcome: Result<LeaveReport, LeaveError>) -> Result<Reply, CommandError> {
        match outcome {
            Ok(report) => Ok(Reply::Departed(report.into())),
            Err(LeaveError::Command(error)) => Err(error),
            Err(error) => Err(CommandError::Leave(error.into())),
        }
    }

    /// Records that a member is in sync with this device.
    pub(in crate::engine) fn note_delivery(&mut self, global: &GlobalState, peers: &mut Peers) {
        let size = Some(global.replica.own_seq());
        if self.delivered == size {
            return;
        }
        if self.is_active() {
            peers.digest(global);
        }
        if (peers.connected()).any(|(device, peer)| peers.holds_all(peer) && peers.is_online(device, global))
        {
            self.delivered = size;
        }
    }

    /// Checks whether a response proves that its sender has stored this device's departure. An older release shows that in its
    /// heads; this one refuses the request for them, and answers the proof of membership that follows with the removal.
    pub(in crate::engine) fn note_confirmation(
        &mut self,
        from: DeviceId,
        asked: Asked,
        result: &Result<Response, RequestFailed>,
        global: &GlobalState,
    ) {
        if !self.is_active() || !global.replica.has_departed() || !global.replica.is_member(&from) {
            return;
        }
        let replica = &global.replica;
        let confirms = match (asked, result) {
            (Asked::Heads, Ok(Response::Same)) | (Asked::Present, Ok(Response::Removed { .. })) => true,
            (Asked::Heads, Ok(Response::Heads(heads))) => {
                (heads.iter()).any(|head| head.device == replica.me.short() && head.size >= replica.own_seq())
            }
            _ => false,
        };
        if confirms && let Some(attempt) = &mut self.attempt {
            attempt.report.confirmed_by = Some(replica.display_name(&from));
        }
    }
}
