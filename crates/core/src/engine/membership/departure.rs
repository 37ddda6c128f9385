//! Leaves a group without harming it (docs/internals/roles.md, "Leaving").
//!
//! **A device deletes its copy of the ledger only after a member has its changes and its departure, and the group keeps an
//! owner and a majority of its voters.** It scans the folder, waits until a member is in sync, has the members verify their
//! copies of its files, and hands over its vote. Then it releases its locks, appoints its successor and records the departure in one batch, and waits for a member to confirm.
//!
//! A crash or a refusal before that batch leaves an ordinary member. After it, the device has stopped syncing, and repeating
//! the command only waits for the confirmation.
//!
//! In the last step, which is all that a forced leave does, the device deletes the group's state and founds a group of its own;
//! its files stay where they are. Members that have no record of the departure may continue to dial it and to present their
//! grants; it refuses them, and they ask only rarely.

use std::ops::ControlFlow;

use super::Joining;
use super::elsewhere::Elsewhere;
use super::leaving::{Attempt, Leaving, Step};
use crate::access::Role;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::NextStep;
use crate::engine::io::{CommandError, CommandId, CopyDepth, LeaveError, LeaveReport, Output, Reply};
use crate::engine::peers::Peers;
use crate::engine::peers::holders::{Scope, VerifiedFiles};
use crate::engine::replica::group::Group;
use crate::engine::timers;
use crate::ids::{DeviceId, Dot, GroupId};
use crate::ledger::Item;
use crate::lock::quorum;

const NOT_ASKED: &str = "this device could not ask the members for their copies";

impl Leaving {
    /// Begins an attempt to leave. Returns the report if there is nothing to wait for, and the group's state can be deleted.
    pub(in crate::engine) fn begin(
        &mut self,
        command: CommandId,
        successor: Option<DeviceId>,
        is_joining: bool,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) -> Result<Option<LeaveReport>, LeaveError> {
        let replica = &global.replica;
        let group = replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if self.is_active() {
            return Err(CommandError::Invalid("This device is already leaving the group").into());
        }
        if is_joining {
            return Err(CommandError::Busy.into());
        }
        let report = LeaveReport::new(group.id);
        let has_others = group.members().any(|(device, ..)| *device != replica.me);
        let is_unconfirmed =
            global.replica.has_departed() && folder.state.phase == Phase::Removed && has_others;
        if !is_unconfirmed {
            // A departure from a forked log would also remove the other machine with this key.
            let can_record =
                folder.state.group_to_change(global).is_ok() && !replica.forks.forked(replica.me.short());
            if successor.is_some() {
                folder.state.group_to_change(global)?;
                if !can_record {
                    let text = "Cannot hand over: another machine may have this device's key";
                    return Err(CommandError::Blocked(text, NextStep::Status).into());
                }
                global.replica.successor(group, successor)?;
            }
            if !can_record || !has_others {
                let is_still_listed = has_others && folder.state.phase != Phase::Removed;
                let report = LeaveReport {
                    is_still_listed,
                    unverified: has_others.then(|| NOT_ASKED.to_owned()),
                    ..report
                };
                return Ok(Some(report));
            }
            global.replica.successor(group, successor)?;
        }
        let is_scanning = replica.my_role().is_some_and(Role::may_write);
        if is_scanning {
            folder.ask_scan(cx);
        }
        self.attempt = Some(Attempt {
            command,
            successor,
            is_scanning,
            has_tried_handover: false,
            checked: None,
            verified: Some(VerifiedFiles::default()),
            backlog: 0,
            poll_at: cx.now.boot,
            until: cx.now.boot.after(timers::LEAVE_TIMEOUT),
            report,
        });
        Ok(None)
    }

    /// Takes the attempt, if there is one, and returns it with its next step. `is_choosing` while the voters are being changed.
    pub(in crate::engine) fn next_step(
        &mut self,
        is_choosing: bool,
        global: &GlobalState,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Option<(Attempt, Result<Step, LeaveError>)> {
        self.note_delivery(global, peers);
        let mut attempt = self.attempt.take()?;
        let is_due = attempt.poll_at <= cx.now.boot;
        if is_due {
            attempt.poll_at = cx.now.boot.after(timers::LEAVE_POLL);
        }
        let step = if global.replica.has_departed() {
            Ok(attempt.await_confirmation(is_due, global, peers, cx))
        } else {
            self.prepare_departure(&mut attempt, is_choosing, global, folder, peers, cx)
        };
        Some((attempt, step))
    }

    /// Keeps the attempt for its next step, or fails it for this reason if it has stalled.
    pub(in crate::engine) fn wait(&mut self, attempt: Attempt, reason: LeaveError, cx: &mut Context<'_>) {
        if cx.now.boot < attempt.until {
            self.attempt = Some(attempt);
        } else {
            cx.reply(attempt.command, Self::reply(Err(reason)));
        }
    }

    /// Checks everything that precedes the departure.
    fn prepare_departure(
        &self,
        attempt: &mut Attempt,
        is_choosing: bool,
        global: &GlobalState,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Result<Step, LeaveError> {
        if folder.state.phase == Phase::Removed {
            attempt.report.unverified = Some(NOT_ASKED.to_owned());
            return Ok(Step::Done);
        }
        let successor = global
            .replica
            .successor(folder.state.group_to_change(global)?, attempt.successor)?;
        let online = peers.online_members(global);
        let lacks = online.iter().filter_map(|device| peers.lacked_by(device));
        let backlog = lacks.fold(folder.unpublished.queue().len() as u64, |sum, lacks| {
            sum.saturating_add(lacks.bytes).saturating_add(lacks.paths)
        });
        let has_shrunk = backlog < std::mem::replace(&mut attempt.backlog, backlog);
        let is_checking = peers.is_checking(attempt.command);
        if has_shrunk || attempt.is_scanning || is_choosing || is_checking {
            attempt.until = cx.now.boot.after(timers::LEAVE_TIMEOUT);
        }
        if attempt.is_scanning || peers.connect_deadline.is_some() && online.is_empty() {
            return Ok(Step::Wait(LeaveError::Unpublished));
        }
        let may_write = global.replica.my_role().is_some_and(Role::may_write);
        if may_write && folder.has_unpublished_changes() {
            if folder.state.paused {
                return Err(LeaveError::Paused);
            }
            return Ok(Step::Wait(LeaveError::Unpublished));
        }
        let is_delivered = self.delivered == Some(global.replica.own_seq()) || !may_write;
        if online.is_empty() {
            if let Some(duty) = global.duty(is_delivered, cx) {
                return Err(LeaveError::Alone(duty));
            }
            attempt.report.is_still_listed = attempt.has_copies(global, folder, peers, cx)?;
            return Ok(if attempt.report.is_still_listed {
                Step::Done
            } else {
                Step::Wait(LeaveError::Alone("may have the only copy of some files"))
            });
        }
        if let Some(device) = successor.filter(|device| !online.contains(device)) {
            return Err(LeaveError::SuccessorOffline(global.replica.display_name(&device)));
        }
        if !is_delivered {
            return Ok(Step::Wait(LeaveError::Undelivered(
                global.replica.display_names(&online),
            )));
        }
        if is_choosing {
            return Ok(Step::Wait(LeaveError::StillVoter));
        }
        if !attempt.has_copies(global, folder, peers, cx)? {
            return Ok(Step::Wait(LeaveError::Undelivered(
                global.replica.display_names(&online),
            )));
        }
        if attempt.must_hand_over(global, peers)? {
            return Ok(Step::HandOver(successor.or(attempt.successor)));
        }
        // Connections that keep changing must not delay the departure until the command fails.
        let is_patient = cx.now.boot.after(timers::LEAVE_INTRODUCTIONS) < attempt.until;
        if online.len() > 1 && cx.now.boot < self.introduced_at && is_patient {
            return Ok(Step::Wait(LeaveError::Undelivered(
                global.replica.display_names(&online),
            )));
        }
        Ok(Step::Depart(successor))
    }
}

impl Attempt {
    /// Returns whether members have all of this device's files; `false` while that is being checked. After further events of this
    /// device the check is repeated for the files that are not verified yet.
    fn has_copies(
        &mut self,
        global: &GlobalState,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Result<bool, LeaveError> {
        let size = Some(global.replica.own_seq());
        loop {
            if let Some((Scope::Folder(verified), report)) = peers.take_check(self.command) {
                if let Some(files) = report.describe_lacking() {
                    return Err(LeaveError::OnlyCopy(files));
                }
                self.verified = verified;
                self.until = cx.now.boot.after(timers::LEAVE_TIMEOUT);
                self.report.unverified = if !folder.local_only.entries().is_empty() {
                    Some("this device may not publish some of its files".to_owned())
                } else if folder.ignoring.withheld().next().is_some() {
                    Some("some files are withheld and exist only here".to_owned())
                } else {
                    None
                };
            }
            let Some(verified) = self.verified.take_if(|_| self.checked != size) else {
                return Ok(self.verified.is_some());
            };
            self.checked = size;
            let scope = Scope::Folder(Some(verified));
            peers.start_check(self.command, scope, CopyDepth::Bytes, global, folder, cx);
        }
    }

    /// Returns whether the voters must be changed before locks can be granted without this device.
    fn must_hand_over(&mut self, global: &GlobalState, peers: &Peers) -> Result<bool, LeaveError> {
        let (me, voters) = (global.replica.me, global.electorate().voters);

        if !voters.contains(&me) {
            if self.has_tried_handover {
                self.report.new_voters = global.replica.display_names(&voters);
            }
            return Ok(false);
        }
        // Only an owner can change the voters. For any other device an owner does so later, which the others must suffice for.
        let is_owner = global.replica.my_role() == Some(Role::Owner);
        let counts = |voter: &&DeviceId| peers.is_online(voter, global) && (is_owner || **voter != me);
        if voters.iter().filter(counts).count() < quorum(voters.len()) {
            let is_offline =
                |voter: &DeviceId| global.replica.is_member(voter) && !peers.is_online(voter, global);
            let offline: Vec<DeviceId> = voters.into_iter().filter(is_offline).collect();
            return Err(if offline.is_empty() {
                LeaveError::StillVoter
            } else {
                LeaveError::VotersOffline(global.replica.display_names(&offline))
            });
        }
        if !is_owner {
            return Ok(false);
        }
        if std::mem::replace(&mut self.has_tried_handover, true) {
            return Err(LeaveError::StillVoter);
        }
        Ok(true)
    }

    fn await_confirmation(
        &self,
        is_due: bool,
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Step {
        if self.report.confirmed_by.is_some() {
            return Step::Done;
        }
        if is_due {
            let connected = peers.connected().map(|(device, _)| *device);
            let members: Vec<DeviceId> = connected
                .filter(|device| global.replica.is_member(device))
                .collect();
            for device in members {
                peers.ask_heads(device, global, cx);
            }
        }
        Step::Wait(LeaveError::Unconfirmed)
    }

    /// Returns this device's locks, which it releases as it departs.
    pub(in crate::engine) fn locks_to_release(&mut self, global: &GlobalState, store: Store<'_>) -> Vec<Dot> {
        let mut locks = global.held_locks(store);
        locks.retain(|lock| lock.holder == global.replica.me);
        self.report.released_locks = locks.iter().filter(|lock| lock.item.durable).count() as u64;
        locks.iter().map(|lock| lock.dot).collect()
    }

    /// Starts to wait for a confirmation of the departure.
    pub(in crate::engine) fn departed(&mut self, global: &GlobalState, peers: &mut Peers, cx: &Context<'_>) {
        // Answers to earlier requests say nothing about the departure.
        peers.compare_again(global, cx.now.boot);
        self.until = cx.now.boot.after(timers::LEAVE_TIMEOUT);
    }
}

impl Joining {
    /// Returns the item that withdraws this device's departure after it has joined again through a member that had not seen
    /// it, and so issued no new Grant.
    pub(in crate::engine) fn departure_withdrawal(
        &self,
        global: &GlobalState,
        peers: &Peers,
    ) -> Option<Item> {
        let replica = &global.replica;
        let has_authority = (replica.group.as_ref()).is_some_and(|group| group.has_authority(&replica.me));
        let is_due = has_authority && replica.has_departed() && !peers.awaits_lost_events(global);
        is_due.then(|| Item::Name(self.name.clone()))
    }

    /// Ends this device's membership of its group, and returns the group. Breaks with the reply if it is the only member.
    pub(in crate::engine) fn quit(
        &mut self,
        global: &mut GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<ControlFlow<Reply, GroupId>, CommandError> {
        let group = global.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if self.is_joining() {
            return Err(CommandError::Busy);
        }
        if group.members().all(|(device, ..)| *device == global.replica.me)
            && !self.must_compare
            && !global.replica.has_departed()
        {
            let alone =
                CommandError::Invalid("Nothing to leave: this device is the only member of its group");
            return self.leave_former(global, cx).map(ControlFlow::Break).ok_or(alone);
        }
        let left = group.id;
        let former = std::mem::take(self);
        for address in former.dial {
            cx.emit(Output::Undial { address });
        }
        *self = Self {
            name: former.name,
            is_renamed: former.is_renamed,
            trust_lan: former.trust_lan,
            lan_pairing: former.lan_pairing,
            lan: former.lan,
            left: Some(left),
            ..Self::default()
        };
        global.replica.presented.clear();
        Ok(ControlFlow::Continue(left))
    }

    /// Returns the group if this device has always been its only member, and is not meant to be in another.
    pub(in crate::engine) fn unshared_group<'g>(
        &self,
        global: &'g GlobalState,
        folder: &Folder,
    ) -> Result<&'g Group, CommandError> {
        let group = folder.state.group_to_change(global)?;
        if self.is_joining() || self.must_compare || self.refused().is_some() {
            return Err(CommandError::Busy);
        }
        if !group.was_never_shared() || self.former_group().is_some() {
            return Err(CommandError::Invalid(
                "This folder has been shared, so other devices may already have its files",
            ));
        }
        if global.replica.has_vault() {
            return Err(CommandError::Invalid(
                "This folder has a vault, which may already have its files",
            ));
        }
        Ok(group)
    }

    /// Drops what belongs to the group whose state is being deleted.
    pub(in crate::engine) fn forget_membership(&mut self) {
        self.requests.clear();
        (self.recovery, self.may_have_lost_recovery) = (None, false);
        self.elsewhere = Elsewhere::default();
    }
}
