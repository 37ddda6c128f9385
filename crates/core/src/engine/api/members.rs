//! Leaving the group, recovery phrases, and the members that need an upgrade.

use crate::engine::SyncEngine;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{CommandError, CommandId, LeaveError, LeaveReport, Output, StateView};
use crate::engine::replica::recovery_keys::{RecoveryKeys, RecoveryStatus};
use crate::engine::replica::upgrade::capabilities::UpgradeStatus;
use crate::ids::DeviceId;
use crate::ledger::annotation::Capabilities;
use crate::time::Now;

/// Commands about membership.
#[derive(Debug)]
pub enum MemberInput<'a> {
    /// See [`SyncEngine::leave_group`].
    Leave {
        id: CommandId,
        successor: Option<DeviceId>,
    },
    /// See [`SyncEngine::cancel_leave`].
    CancelLeave {
        id: CommandId,
        is_cancelled: &'a mut bool,
    },
    /// See [`SyncEngine::set_refused`].
    Refused { reason: Option<CommandError> },
    /// See [`SyncEngine::renew_recovery`].
    RenewRecovery { id: CommandId },
    /// See [`SyncEngine::reset_ledger`].
    ResetLedger { id: CommandId },
    /// See [`SyncEngine::set_automatic_voters`].
    AutomateVoters { id: CommandId, is_forced: bool },
}

impl MemberInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Leave { id, successor } => engine.with(now, view, |parts, cx| {
                if let Some(outcome) = parts.start_leaving(id, successor, cx).transpose() {
                    parts.leaving.finish(id, outcome, cx);
                }
            }),
            Self::CancelLeave { id, is_cancelled } => *is_cancelled = engine.cancel_leave(id),
            Self::Refused { reason } => engine.set_refused(reason),
            Self::RenewRecovery { id } => engine.with(now, view, |parts, cx| {
                let reply = parts.renew_recovery(cx);
                cx.emit(Output::Reply { id, reply });
            }),
            Self::ResetLedger { id } => engine.with(now, view, |parts, cx| {
                let reply = parts.reset_ledger(cx);
                cx.emit(Output::Reply { id, reply });
            }),
            Self::AutomateVoters { id, is_forced } => engine.with(now, view, |parts, cx| {
                if let Some(reply) = parts
                    .election
                    .choose_automatically(id, is_forced, &parts.global, &parts.folder, &parts.peers, cx)
                    .transpose()
                {
                    cx.reply_lock(id, reply);
                }
            }),
        }
    }
}

impl SyncEngine {
    /// Leaves the group after handing over this device's changes, locks, vote and ownership; `successor` becomes an owner.
    /// [`Command::Leave`](crate::engine::Command::Leave) skips all of that. The command waits as long as there is progress. Once its
    /// reply has arrived, [`take_leave_outcome`](Self::take_leave_outcome) returns the details.
    pub fn leave_group(
        &mut self,
        id: CommandId,
        successor: Option<DeviceId>,
        now: Now,
        view: &dyn StateView,
    ) {
        self.handle(MemberInput::Leave { id, successor }, now, view);
    }

    /// Returns the outcome of [`leave_group`](Self::leave_group), once.
    pub fn take_leave_outcome(&mut self, id: CommandId) -> Option<Result<LeaveReport, LeaveError>> {
        let outcome = self.parts.leaving.outcome.take_if(|(command, _)| *command == id);
        outcome.map(|(_, outcome)| outcome)
    }

    /// Abandons [`leave_group`](Self::leave_group) without a reply, unless the departure is recorded already; returns whether
    /// it did.
    pub fn cancel_leave(&mut self, id: CommandId) -> bool {
        let may_cancel = !self.parts.global.replica.has_departed();
        self.parts.peers.cancel_check(id);
        let attempt = &mut self.parts.leaving.attempt;
        attempt
            .take_if(|attempt| may_cancel && attempt.command == id)
            .is_some()
    }

    /// Returns whether this device has recorded its departure but still has the group's state.
    #[must_use]
    pub fn is_leave_unfinished(&self) -> bool {
        self.parts.folder.state.phase == Phase::Removed && self.parts.global.replica.has_departed()
    }

    /// Creates a replacement recovery phrase, which [`MembersCommand::ShowRecovery`](crate::engine::MembersCommand::ShowRecovery)
    /// then returns.
    pub fn renew_recovery(&mut self, id: CommandId, now: Now, view: &dyn StateView) {
        self.handle(MemberInput::RenewRecovery { id }, now, view);
    }

    /// Founds the group with this public recovery key, and creates no phrase. Does nothing if there is a group already; call it
    /// before [`Input::Start`](crate::engine::Input::Start).
    pub fn reuse_recovery_key(&mut self, key: Option<DeviceId>) {
        self.parts.joining.reused_recovery = key.filter(|_| self.parts.global.replica.group.is_none());
    }

    /// Starts a new ledger for a folder that was never shared, so that it forgets the files that are ignored now. Only lock
    /// policies are kept. The reply is that of [`Command::Leave`](crate::engine::Command::Leave).
    pub fn reset_ledger(&mut self, id: CommandId, now: Now, view: &dyn StateView) {
        self.handle(MemberInput::ResetLedger { id }, now, view);
    }

    /// Returns whether [`reset_ledger`](Self::reset_ledger) would succeed.
    #[must_use]
    pub fn can_reset_ledger(&self) -> bool {
        let parts = &self.parts;
        parts.joining.unshared_group(&parts.global, &parts.folder).is_ok()
    }

    /// Returns the state of the group's recovery phrases; `None` without the group's ledger.
    #[must_use]
    pub fn recovery_status(&self) -> Option<RecoveryStatus> {
        let is_current = !matches!(self.parts.folder.state.phase, Phase::CatchingUp | Phase::Removed);
        RecoveryKeys(&self.parts.global.replica)
            .status()
            .filter(|_| is_current)
    }

    /// Returns which members run another release, and whether this device has stopped until it is upgraded.
    #[must_use]
    pub fn upgrade_status(&self) -> UpgradeStatus {
        let replica = &self.parts.global.replica;
        let mut status = UpgradeStatus {
            required_by: replica.upgrade_required_by(),
            ..UpgradeStatus::default()
        };
        if matches!(self.parts.folder.state.phase, Phase::CatchingUp | Phase::Removed) {
            return status;
        }
        let own = &replica.upgrades.supported;
        status
            .older
            .extend(own.0.iter().flat_map(|tag| replica.members_lacking(*tag)));
        status.older.sort_unstable();
        status.older.dedup();
        // A new member advertises in its first event, and before it reports being in sync.
        let peers = &self.parts.peers;
        status.older.retain(|device| {
            !replica.upgrades.newcomers.contains_key(device)
                || replica.logs.contains_key(&device.short())
                || peers.get(device).is_some_and(|peer| peers.holds_all(peer))
        });
        let is_newer = |device: &DeviceId| {
            replica
                .upgrades
                .advertised_by(device)
                .is_some_and(|has| !own.includes(has))
        };
        status.newer.extend(replica.other_members().filter(is_newer));
        status
    }

    /// Makes the engine advertise, skip and replay items like a release that understands these tags from 24 on. For
    /// simulations of mixed groups; call it before [`Input::Start`](crate::engine::Input::Start).
    pub fn emulate_release(&mut self, tags: impl IntoIterator<Item = u64>) {
        self.parts.global.replica.upgrades.supported = Capabilities(tags.into_iter().collect());
    }
}
