//! Leaves a group without harming it (docs/internals/roles.md, "Leaving").
//!
//! **A device deletes its copy of the ledger only after a member has its changes and its departure, and the group keeps an
//! owner and a majority of its voters.** It scans the folder, waits until a member is in sync, and hands over its vote. Then it
//! releases its locks, appoints its successor and records the departure in one batch, and waits for a member to confirm.
//!
//! A crash or a refusal before that batch leaves an ordinary member. After it, the device has stopped syncing, and repeating
//! the command only waits for the confirmation.
//!
//! In the last step, which is all that a forced leave does, the device deletes the group's state and founds a group of its own;
//! its files stay where they are. Members that have no record of the departure may continue to dial it and to present their
//! grants; it refuses them, and they ask only rarely.

use std::time::Duration;

use super::Parts;
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::io::{
    CommandError, CommandId, LeaveError, LeaveReport, MembersCommand, Membership, Output, Removal, Reply,
};
use crate::engine::locks::status::Breaks;
use crate::engine::locks::voting::Voting;
use crate::engine::membership::elsewhere::Elsewhere;
use crate::engine::membership::leaving::{Attempt, INTRODUCTIONS, Step};
use crate::engine::membership::{Joining, LEFT};
use crate::engine::merge::locks::Locks;
use crate::engine::replica::forks::Forks;
use crate::engine::replica::group::Group;
use crate::engine::replica::group::departures::{LEFT_THE_GROUP, departure_item};
use crate::engine::replica::rollback::OwnLogSize;
use crate::ids::{DeviceId, Dot};
use crate::ledger::{EventKind, Item};
use crate::lock::quorum;

/// How long a step may make no progress before the command fails.
const PATIENCE: Duration = Duration::from_secs(20);
/// The time between two checks of the progress, and between two requests for a confirmation.
const POLL: Duration = Duration::from_secs(1);

impl Parts {
    pub(in crate::engine) fn start_leaving(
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
        let is_unconfirmed =
            self.merge.replica.has_departed() && self.folder.phase == Phase::Removed && has_others;
        if !is_unconfirmed {
            // A departure from a forked log would also remove the other machine with this key.
            let can_record =
                self.folder.group_to_change(&self.merge).is_ok() && !replica.forks.forked(replica.me.short());
            if successor.is_some() {
                self.folder.group_to_change(&self.merge)?;
                if !can_record {
                    let text =
                        "Cannot hand over: another machine may have this device's key; see: syncctl status";
                    return Err(CommandError::Invalid(text).into());
                }
                self.merge.replica.successor(group, successor)?;
            }
            if !can_record || !has_others {
                let is_still_listed = has_others && self.folder.phase != Phase::Removed;
                let report = LeaveReport {
                    is_still_listed,
                    ..report
                };
                return self.delete_group_state(report, cx).map(Some);
            }
            self.merge.replica.successor(group, successor)?;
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

    /// Advances the attempt to leave, if there is one.
    pub(super) fn settle_leaving(&mut self, cx: &mut Context<'_>) {
        self.leaving.note_delivery(&self.merge, &mut self.peers);
        let Some(mut attempt) = self.leaving.attempt.take() else {
            return;
        };
        let is_due = attempt.poll_at <= cx.now.boot;
        if is_due {
            attempt.poll_at = cx.now.boot.after(POLL);
        }
        let step = if self.merge.replica.has_departed() {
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

    /// Does everything that precedes the departure, and records it when that is done.
    fn prepare_departure(&mut self, attempt: &mut Attempt, cx: &mut Context<'_>) -> Result<Step, LeaveError> {
        if self.folder.phase == Phase::Removed {
            return Ok(Step::Done);
        }
        let successor = self
            .merge
            .replica
            .successor(self.folder.group_to_change(&self.merge)?, attempt.successor)?;
        let online = self.peers.online_members(&self.merge);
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
        if may_write && self.folder.has_unpublished_changes() {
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
                .merge
                .duty(is_delivered, cx)
                .map_or(Ok(Step::Done), |duty| Err(LeaveError::Alone(duty)));
        }
        if let Some(device) = successor.filter(|device| !online.contains(device)) {
            return Err(LeaveError::SuccessorOffline(
                self.merge.replica.display_name(&device),
            ));
        }
        if !is_delivered {
            return Ok(Step::Wait(LeaveError::Undelivered(
                self.merge.replica.display_names(&online),
            )));
        }
        if !self.hand_over_vote(attempt, successor.or(attempt.successor), cx)? {
            return Ok(Step::Wait(LeaveError::StillVoter));
        }
        // Connections that keep changing must not delay the departure until the command fails.
        let is_patient = cx.now.boot.after(INTRODUCTIONS) < attempt.until;
        if online.len() > 1 && cx.now.boot < self.leaving.introduced_at && is_patient {
            return Ok(Step::Wait(LeaveError::Undelivered(
                self.merge.replica.display_names(&online),
            )));
        }
        self.depart(attempt, successor, cx)?;
        Ok(Step::Wait(LeaveError::Unconfirmed))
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
                attempt.report.new_voters = self.merge.replica.display_names(&voters);
            }
            return Ok(true);
        }
        // Only an owner can change the voters. For any other device an owner does so later, which the others must suffice for.
        let is_owner = self.merge.replica.my_role() == Some(Role::Owner);
        let counts =
            |voter: &&DeviceId| self.peers.is_online(voter, &self.merge) && (is_owner || **voter != me);
        if voters.iter().filter(counts).count() < quorum(voters.len()) {
            let is_offline = |voter: &DeviceId| {
                self.merge.replica.is_member(voter) && !self.peers.is_online(voter, &self.merge)
            };
            let offline: Vec<DeviceId> = voters.into_iter().filter(is_offline).collect();
            return Err(if offline.is_empty() {
                LeaveError::StillVoter
            } else {
                LeaveError::VotersOffline(self.merge.replica.display_names(&offline))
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
            let group = self.folder.group_to_change(&self.merge)?;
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
        if has_authority && self.merge.replica.has_departed() && !self.peers.awaits_lost_events(&self.merge) {
            self.publish(EventKind::Admin, vec![Item::Name(self.joining.name.clone())], cx);
        }
    }

    pub(super) fn leave(&mut self, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if self.joining.is_joining() {
            return Err(CommandError::Busy);
        }
        if group
            .members()
            .all(|(device, ..)| *device == self.merge.replica.me)
            && !self.joining.must_compare
            && !self.merge.replica.has_departed()
        {
            let alone =
                CommandError::Invalid("Nothing to leave: this device is the only member of its group");
            return self.joining.leave_former(&self.merge, cx).ok_or(alone);
        }
        let left = group.id;
        let former = std::mem::take(&mut self.joining);
        for address in former.dial {
            cx.emit(Output::Undial { address });
        }
        self.joining = Joining {
            name: former.name,
            is_renamed: former.is_renamed,
            trust_lan: former.trust_lan,
            lan_pairing: former.lan_pairing,
            lan: former.lan,
            left: Some(left),
            ..Joining::default()
        };
        self.merge.replica.presented.clear();
        let modes = self.merge.write_bits_back(cx.store());
        self.leave_group(cx);
        self.folder.put_modes_back(modes, cx);
        self.merge.replica.group = None;
        // Otherwise founding would count as the readmission of a removed device, which waits for a member's ledger.
        self.folder.phase = Phase::NoGroup;
        self.peers.forget_group();
        cx.pending.set_setting(LEFT, Some(left.as_bytes().to_vec()));
        self.found_group(cx);
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?.id;
        Ok(Reply::Left { group })
    }

    /// Deletes all state of the group, but keeps this device's name and whether it is paused.
    pub(super) fn leave_group(&mut self, cx: &mut Context<'_>) {
        self.merge.replica.expected_log = OwnLogSize::default();
        self.merge.replica.rebuild = None;
        self.joining.requests.clear();
        cx.pending.forget();
        self.joining.recovery = None;
        self.joining.elsewhere = Elsewhere::default();
        self.merge.replica.logs.clear();
        self.merge.replica.forks = Forks::default();
        self.merge.replica.upgrades.forget_group();
        self.purges.forget_group();
        self.leaving.forget_group(cx);
        self.breaks = Breaks::default();
        self.folder.halted = false;
        self.merge.locks = Locks::default();
        self.holding.forget_holding(&self.merge, &mut self.folder, cx);
        self.choosing.forget_choosing(cx);
        self.voting = Voting::default();
        self.peers.heads_moved();
        self.folder.work.forget();
        self.folder.local.clear();
        self.folder.scrub.forget_group();
        self.folder.mass.clear(cx);
        self.folder.installed_count = 0;
        self.folder.copies_count = 0;
        self.folder.ignoring_left_group(cx);
        if self.folder.paused {
            self.folder.save_pause(cx);
        }
        self.joining.keep_name(cx);
    }
}
