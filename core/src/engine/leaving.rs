//! Leaves a group without harming it (docs/internals/roles.md, "Leaving").
//!
//! **A device deletes its copy of the ledger only after a member has its changes and its departure, and the group keeps an
//! owner and a majority of its voters.** It scans the folder, waits until a member is in sync, and hands over its vote. Then it
//! releases its locks, appoints its successor and records the departure in one batch, and waits for a member to confirm.
//!
//! A crash or a refusal before that batch leaves an ordinary member. After it, the device has stopped syncing, and repeating
//! the command only waits for the confirmation.

mod types;

use std::time::Duration;

use self::types::Delivery;
pub use self::types::{LeaveError, LeaveReport};
use super::group::{Group, LEFT_THE_GROUP, departure_item};
use super::replication::Asked;
use super::{
    CommandError, CommandId, Context, MembersCommand, Membership, Output, Parts, Phase, Removal, Reply,
    RequestFailed, Response, StateView, SyncEngine,
};
use crate::access::Role;
use crate::ids::{DeviceId, Dot};
use crate::ledger::{EventKind, Item};
use crate::lock::quorum;
use crate::time::{BootInstant, Now};

/// How long a step may make no progress before the command fails.
const PATIENCE: Duration = Duration::from_secs(20);
/// The time between two checks of the progress, and between two requests for a confirmation.
const POLL: Duration = Duration::from_secs(1);

/// How long after a new connection the departure waits. The network service passes members' addresses on every five seconds,
/// and a device that has just joined may know no other member's.
const INTRODUCTIONS: Duration = Duration::from_secs(8);

/// The state of leaving, and what must be known beforehand.
#[derive(Debug, Default)]
pub(super) struct Leaving {
    attempt: Option<Attempt>,
    outcome: Option<(CommandId, Result<LeaveReport, LeaveError>)>,
    /// The latest delivery in this run.
    delivered: Option<Delivery>,
    /// When the latest connection's addresses will have been passed on.
    introduced_at: BootInstant,
}

#[derive(Debug)]
struct Attempt {
    command: CommandId,
    /// The device that the user chose as an owner.
    successor: Option<DeviceId>,
    is_scanning: bool,
    has_tried_handover: bool,
    /// A measure of the unpublished and undelivered work at the last check.
    backlog: u64,
    poll_at: BootInstant,
    until: BootInstant,
    report: LeaveReport,
}

/// The result of advancing an attempt.
enum Step {
    /// Something is under way; if it stalls, the command fails for this reason.
    Wait(LeaveError),
    /// The group's state can be deleted.
    Done,
}

impl Leaving {
    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        Some((self.attempt.as_ref()?.poll_at, "continue leaving the group"))
    }

    /// Handles the end of a full scan that began after the attempt.
    pub(super) const fn scan_ended(&mut self) {
        if let Some(attempt) = &mut self.attempt {
            attempt.is_scanning = false;
        }
    }

    /// Handles a new connection.
    pub(super) fn connected(&mut self, now: BootInstant) {
        self.introduced_at = now.after(INTRODUCTIONS);
    }

    pub(super) const fn is_active(&self) -> bool {
        self.attempt.is_some()
    }

    /// Fails a waiting command, because the group's state is being deleted.
    pub(super) fn forget_group(&mut self, cx: &mut Context<'_>) {
        self.delivered = None;
        if let Some(attempt) = self.attempt.take() {
            self.finish(attempt.command, Err(CommandError::NoGroup.into()), cx);
        }
    }

    fn finish(&mut self, id: CommandId, outcome: Result<LeaveReport, LeaveError>, cx: &mut Context<'_>) {
        let reply = match &outcome {
            Ok(report) => Ok(Reply::Left { group: report.group }),
            Err(LeaveError::Command(error)) => Err(error.clone()),
            Err(_) => Err(CommandError::Invalid("Cannot leave the group now")),
        };
        self.outcome = Some((id, outcome));
        cx.emit(Output::Reply { id, reply });
    }
}

impl Parts {
    fn start_leaving(
        &mut self,
        command: CommandId,
        successor: Option<DeviceId>,
        cx: &mut Context<'_>,
    ) -> Result<Option<LeaveReport>, LeaveError> {
        let replica = &self.merge.replica;
        let group = replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if self.leaving.is_active() {
            return Err(CommandError::Invalid("This device is already leaving the group").into());
        }
        if self.joining.is_joining() {
            return Err(CommandError::Busy.into());
        }
        let report = LeaveReport::new(group.id);
        let has_others = group.members().any(|(device, ..)| *device != replica.me);
        let is_unconfirmed = self.has_departed() && self.folder.phase == Phase::Removed && has_others;
        if !is_unconfirmed {
            // A departure from a forked log would also remove the other machine with this key.
            let can_record = self.group_to_change().is_ok() && !replica.forks.forked(replica.me.short());
            if successor.is_some() {
                self.group_to_change()?;
                if !can_record {
                    let text =
                        "Cannot hand over: another machine may have this device's key; see: syncctl status";
                    return Err(CommandError::Invalid(text).into());
                }
                self.successor(group, successor)?;
            }
            if !can_record || !has_others {
                let is_still_listed = has_others && self.folder.phase != Phase::Removed;
                let report = LeaveReport {
                    is_still_listed,
                    ..report
                };
                return self.delete_group_state(report, cx).map(Some);
            }
            self.successor(group, successor)?;
        }
        let is_scanning = replica.my_role().is_some_and(Role::may_write);
        if is_scanning {
            self.folder.ask_scan(cx);
        }
        self.leaving.attempt = Some(Attempt {
            command,
            successor,
            is_scanning,
            has_tried_handover: false,
            backlog: 0,
            poll_at: cx.now.boot,
            until: cx.now.boot.after(PATIENCE),
            report,
        });
        Ok(None)
    }

    /// Returns whether this device's ledger contains its own departure.
    pub(super) fn has_departed(&self) -> bool {
        let replica = &self.merge.replica;
        (replica.group.as_ref()).is_some_and(|group| group.departure(&replica.me).is_some())
    }

    /// Returns the device that must become an owner: the chosen one, or the only other member if the group has no other owner.
    fn successor(&self, group: &Group, chosen: Option<DeviceId>) -> Result<Option<DeviceId>, LeaveError> {
        let me = self.merge.replica.me;
        let is_owner = |device: &DeviceId| group.role(device) == Some(Role::Owner);
        let members = group.members().map(|(device, ..)| *device);
        let others: Vec<DeviceId> = members.filter(|device| *device != me).collect();
        match (chosen, others.as_slice()) {
            (Some(device), _) if device == me => {
                Err(CommandError::Invalid("The next owner must be another device").into())
            }
            (Some(device), _) if !others.contains(&device) => Err(CommandError::NoMember.into()),
            (Some(_), _) if !is_owner(&me) => Err(CommandError::NotAllowed.into()),
            (Some(device), _) => Ok(Some(device).filter(|device| !is_owner(device))),
            (None, _) if !is_owner(&me) || others.iter().any(is_owner) => Ok(None),
            (None, [only]) => Ok(Some(*only)),
            (None, _) => Err(LeaveError::OnlyOwner {
                members: self.names(&others),
            }),
        }
    }

    fn names(&self, devices: &[DeviceId]) -> Vec<String> {
        let name = |device| self.merge.replica.display_name(device);
        devices.iter().map(name).collect()
    }

    /// Advances the attempt to leave, if there is one.
    pub(super) fn settle_leaving(&mut self, cx: &mut Context<'_>) {
        self.note_delivery();
        let Some(mut attempt) = self.leaving.attempt.take() else {
            return;
        };
        let is_due = attempt.poll_at <= cx.now.boot;
        if is_due {
            attempt.poll_at = cx.now.boot.after(POLL);
        }
        let step = if self.has_departed() {
            Ok(self.await_confirmation(&attempt, is_due, cx))
        } else {
            self.prepare_departure(&mut attempt, cx)
        };
        let outcome = match step {
            Ok(Step::Wait(_)) if cx.now.boot < attempt.until => {
                self.leaving.attempt = Some(attempt);
                return;
            }
            Ok(Step::Wait(error)) | Err(error) => Err(error),
            Ok(Step::Done) => self.delete_group_state(attempt.report, cx),
        };
        self.leaving.finish(attempt.command, outcome, cx);
    }

    /// Records that a member is in sync with this device. One that leaves out directories counts only if no other is connected.
    fn note_delivery(&mut self) {
        let size = self.merge.replica.own_seq();
        let is_known = |known: Delivery| known.size == size && known.partial.is_none();
        if self.leaving.delivered.is_some_and(is_known) {
            return;
        }
        if self.leaving.is_active() {
            self.peers.digest(&self.merge);
        }
        let members = || {
            self.peers
                .connected()
                .filter(|(device, _)| self.is_online(device))
        };
        let delivery = members()
            .filter(|(_, peer)| self.peers.holds_all(peer))
            .find(|(_, peer)| !peer.leaves_out || members().all(|(_, peer)| peer.leaves_out))
            .map(|(device, peer)| Delivery {
                size,
                partial: peer.leaves_out.then_some(*device),
            });
        self.leaving.delivered = delivery.or(self.leaving.delivered);
    }

    /// Does everything that precedes the departure, and records it when that is done.
    fn prepare_departure(&mut self, attempt: &mut Attempt, cx: &mut Context<'_>) -> Result<Step, LeaveError> {
        if self.folder.phase == Phase::Removed {
            return Ok(Step::Done);
        }
        let successor = self.successor(self.group_to_change()?, attempt.successor)?;
        let online = self.online_members();
        let lacks = online.iter().filter_map(|device| self.peers.lacked_by(device));
        let backlog = lacks.fold(self.folder.local.queue_len() as u64, |sum, lacks| {
            sum.saturating_add(lacks.bytes).saturating_add(lacks.paths)
        });
        let has_shrunk = backlog < std::mem::replace(&mut attempt.backlog, backlog);
        if has_shrunk || attempt.is_scanning || self.choosing.is_busy() {
            attempt.until = cx.now.boot.after(PATIENCE);
        }
        if attempt.is_scanning || self.peers.connect_deadline.is_some() && online.is_empty() {
            return Ok(Step::Wait(LeaveError::Unpublished));
        }
        let may_write = self.merge.replica.my_role().is_some_and(Role::may_write);
        if may_write && self.has_unpublished_changes() {
            if self.folder.paused {
                return Err(LeaveError::Paused);
            }
            return Ok(Step::Wait(LeaveError::Unpublished));
        }
        let delivery = (self.leaving.delivered).filter(|known| known.size == self.merge.replica.own_seq());
        let is_delivered = delivery.is_some() || !may_write;
        let partial = delivery.and_then(|delivery| delivery.partial);
        attempt.report.partial_copy_on = partial.map(|device| self.merge.replica.display_name(&device));
        if online.is_empty() {
            attempt.report.is_still_listed = true;
            return self
                .duty(is_delivered, cx)
                .map_or(Ok(Step::Done), |duty| Err(LeaveError::Alone(duty)));
        }
        if let Some(device) = successor.filter(|device| !online.contains(device)) {
            return Err(LeaveError::SuccessorOffline(
                self.merge.replica.display_name(&device),
            ));
        }
        if !is_delivered {
            return Ok(Step::Wait(LeaveError::Undelivered(self.names(&online))));
        }
        if !self.hand_over_vote(attempt, successor.or(attempt.successor), cx)? {
            return Ok(Step::Wait(LeaveError::StillVoter));
        }
        // Connections that keep changing must not delay the departure until the command fails.
        let is_patient = cx.now.boot.after(INTRODUCTIONS) < attempt.until;
        if online.len() > 1 && cx.now.boot < self.leaving.introduced_at && is_patient {
            return Ok(Step::Wait(LeaveError::Undelivered(self.names(&online))));
        }
        self.depart(attempt, successor, cx)?;
        Ok(Step::Wait(LeaveError::Unconfirmed))
    }

    /// Deletions that await confirmation do not count: the group loses nothing without them.
    fn has_unpublished_changes(&self) -> bool {
        let local = &self.folder.local;
        let is_queued = local.queue_len() > 0 || local.deletions_held() == 0 && !local.is_empty();
        is_queued || self.folder.phase != Phase::Running || !local.unfinished.is_empty()
    }

    /// Returns what the group would miss if this device left without telling it; completes "this device ...".
    fn duty(&self, is_delivered: bool, cx: &Context<'_>) -> Option<&'static str> {
        let me = self.merge.replica.me;
        if self.merge.replica.my_role() == Some(Role::Owner) {
            Some("is an owner")
        } else if self.merge.electorate().voters.contains(&me) {
            Some("is a lock voter")
        } else if (self.merge.held_locks(cx.store()).iter())
            .any(|lock| lock.holder == me && lock.item.durable)
        {
            Some("holds locks")
        } else {
            (!is_delivered).then_some("may have changes that the others lack")
        }
    }

    /// Returns whether locks can be granted without this device; starts a change of the voters if that is needed.
    fn hand_over_vote(
        &mut self,
        attempt: &mut Attempt,
        successor: Option<DeviceId>,
        cx: &mut Context<'_>,
    ) -> Result<bool, LeaveError> {
        let (me, voters) = (self.merge.replica.me, self.merge.electorate().voters);
        if self.choosing.is_busy() {
            return Ok(false);
        }
        if !voters.contains(&me) {
            if attempt.has_tried_handover {
                attempt.report.new_voters = self.names(&voters);
            }
            return Ok(true);
        }
        // Only an owner can change the voters. For any other device an owner does so later, which the others must suffice for.
        let is_owner = self.merge.replica.my_role() == Some(Role::Owner);
        let counts = |voter: &&DeviceId| self.is_online(voter) && (is_owner || **voter != me);
        if voters.iter().filter(counts).count() < quorum(voters.len()) {
            let is_offline = |voter: &DeviceId| self.merge.replica.is_member(voter) && !self.is_online(voter);
            let offline: Vec<DeviceId> = voters.into_iter().filter(is_offline).collect();
            return Err(if offline.is_empty() {
                LeaveError::StillVoter
            } else {
                LeaveError::VotersOffline(self.names(&offline))
            });
        }
        if !is_owner {
            return Ok(true);
        }
        if std::mem::replace(&mut attempt.has_tried_handover, true) {
            return Err(LeaveError::StillVoter);
        }
        self.replace_own_vote(successor, cx)
            .map_err(|_| LeaveError::StillVoter)?;
        Ok(false)
    }

    /// Appoints the successor, releases this device's locks and records the departure.
    fn depart(
        &mut self,
        attempt: &mut Attempt,
        successor: Option<DeviceId>,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let me = self.merge.replica.me;
        if let Some(device) = successor {
            let group = self.group_to_change()?;
            let flags = group.current_grants(&device).map(|grant| grant.flags).max();
            let wanted = Membership {
                role: Role::Owner,
                scopes: group.scopes_to_give(&me, Role::Owner).unwrap_or_default(),
                flags: flags.unwrap_or_default(),
            };
            let at_once = false;
            self.members_command(
                MembersCommand::ChangeRole {
                    device,
                    wanted,
                    at_once,
                },
                cx,
            )?;
            attempt.report.new_owner = Some(self.merge.replica.display_name(&device));
        }
        let mut locks = self.merge.held_locks(cx.store());
        locks.retain(|lock| lock.holder == me);
        attempt.report.released_locks = locks.iter().filter(|lock| lock.item.durable).count() as u64;
        let places: Vec<Dot> = locks.iter().map(|lock| lock.place).collect();
        self.publish_ends(&places, cx);
        self.publish(EventKind::Admin, vec![departure_item(me)], cx);
        // Answers to earlier requests say nothing about the departure.
        self.peers.compare_again(&self.merge, cx.now.boot);
        attempt.until = cx.now.boot.after(PATIENCE);
        Ok(())
    }

    fn await_confirmation(&mut self, attempt: &Attempt, is_due: bool, cx: &mut Context<'_>) -> Step {
        if attempt.report.confirmed_by.is_some() {
            return Step::Done;
        }
        if is_due {
            let connected = self.peers.connected().map(|(device, _)| *device);
            let members: Vec<DeviceId> = connected
                .filter(|device| self.merge.replica.is_member(device))
                .collect();
            for device in members {
                self.peers.ask_heads(device, &self.merge, cx);
            }
        }
        Step::Wait(LeaveError::Unconfirmed)
    }

    /// Checks whether a response proves that its sender has stored this device's departure. An older release shows that in its
    /// heads; this one refuses the request for them, and answers the proof of membership that follows with the removal.
    pub(super) fn note_confirmation(
        &mut self,
        from: DeviceId,
        asked: Asked,
        result: &Result<Response, RequestFailed>,
    ) {
        if !self.leaving.is_active() || !self.has_departed() || !self.merge.replica.is_member(&from) {
            return;
        }
        let replica = &self.merge.replica;
        let confirms = match (asked, result) {
            (Asked::Heads, Ok(Response::Same)) | (Asked::Present, Ok(Response::Removed { .. })) => true,
            (Asked::Heads, Ok(Response::Heads(heads))) => {
                (heads.iter()).any(|head| head.device == replica.me.short() && head.size >= replica.own_seq())
            }
            _ => false,
        };
        if confirms && let Some(attempt) = &mut self.leaving.attempt {
            attempt.report.confirmed_by = Some(replica.display_name(&from));
        }
    }

    fn delete_group_state(
        &mut self,
        report: LeaveReport,
        cx: &mut Context<'_>,
    ) -> Result<LeaveReport, LeaveError> {
        self.leave(cx)?;
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?.id;
        Ok(LeaveReport { group, ..report })
    }

    /// Revokes the grants of a device that has just sent its departure, if this device outranks it, so that its key loses its
    /// authority in every release. A departure that arrives indirectly may be old: a Revoke could then void the device's work
    /// after a readmission.
    pub(super) fn revoke_if_departed(&mut self, device: DeviceId, cx: &mut Context<'_>) {
        let has_left = |group: &Group| group.departure(&device).is_some() && group.has_authority(&device);
        if self.merge.replica.group.as_ref().is_some_and(has_left) {
            let how = Removal {
                reason: LEFT_THE_GROUP.to_owned(),
                ..Removal::default()
            };
            let devices = vec![device];
            // A refusal means that this device does not outrank it.
            let _ = self.members_command(MembersCommand::Remove { devices, how }, cx);
        }
    }

    /// Withdraws this device's departure after it has joined again through an older release, which issued no new Grant.
    pub(super) fn withdraw_departure(&mut self, cx: &mut Context<'_>) {
        let replica = &self.merge.replica;
        let has_authority = (replica.group.as_ref()).is_some_and(|group| group.has_authority(&replica.me));
        if has_authority && self.has_departed() && !self.peers.awaits_lost_events(&self.merge) {
            self.publish(EventKind::Admin, vec![Item::Name(self.joining.name.clone())], cx);
        }
    }
}

impl SyncEngine {
    /// Leaves the group after handing over this device's changes, locks, vote and ownership; `successor` becomes an owner.
    /// [`Command::Leave`](super::Command::Leave) skips all of that. The command waits as long as there is progress. Once its
    /// reply has arrived, [`take_leave_outcome`](Self::take_leave_outcome) returns the details.
    pub fn leave_group(
        &mut self,
        id: CommandId,
        successor: Option<DeviceId>,
        now: Now,
        view: &dyn StateView,
    ) {
        self.with(now, view, |parts, cx| {
            if let Some(outcome) = parts.start_leaving(id, successor, cx).transpose() {
                parts.leaving.finish(id, outcome, cx);
            }
        });
    }

    /// Returns the outcome of [`leave_group`](Self::leave_group), once.
    pub fn take_leave_outcome(&mut self, id: CommandId) -> Option<Result<LeaveReport, LeaveError>> {
        let outcome = self.parts.leaving.outcome.take_if(|(command, _)| *command == id);
        outcome.map(|(_, outcome)| outcome)
    }

    /// Abandons [`leave_group`](Self::leave_group) without a reply, unless the departure is recorded already; returns whether
    /// it did.
    pub fn cancel_leave(&mut self, id: CommandId) -> bool {
        let may_cancel = !self.parts.has_departed();
        let attempt = &mut self.parts.leaving.attempt;
        attempt
            .take_if(|attempt| may_cancel && attempt.command == id)
            .is_some()
    }

    /// Returns whether this device has recorded its departure but still has the group's state.
    #[must_use]
    pub fn is_leave_unfinished(&self) -> bool {
        self.parts.folder.phase == Phase::Removed && self.parts.has_departed()
    }
}
