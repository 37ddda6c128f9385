//! Carries out the steps of leaving a group, which `membership::departure` decides, in every layer.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::locks::Locks;
use crate::engine::io::{CommandError, CommandId, LeaveError, LeaveReport, MembersCommand, Reply};
use crate::engine::locks::status::Breaks;
use crate::engine::locks::voting::Voting;
use crate::engine::membership::LEFT;
use crate::engine::membership::commands::plan_succession;
use crate::engine::membership::leaving::Leaving;
use crate::engine::membership::leaving::{Attempt, Step};
use crate::engine::replica::group::departures::departure_item;
use crate::ids::{DeviceId, GroupId};
use crate::ledger::{EventKind, Item};

impl Parts {
    pub(in crate::engine) fn start_leaving(
        &mut self,
        command: CommandId,
        successor: Option<DeviceId>,
        cx: &mut Context<'_>,
    ) -> Result<Option<LeaveReport>, LeaveError> {
        let report = self.leaving.begin(
            command,
            successor,
            self.joining.is_joining(),
            &self.global,
            &mut self.folder,
            cx,
        )?;
        report
            .map(|report| self.delete_group_state(report, cx))
            .transpose()
    }

    /// Advances the attempt to leave, if there is one.
    pub(super) fn settle_leaving(&mut self, cx: &mut Context<'_>) {
        let Some((mut attempt, step)) = self.leaving.next_step(
            self.election.is_busy(),
            &self.global,
            &self.folder,
            &mut self.peers,
            cx,
        ) else {
            return;
        };
        let command = attempt.command;
        let waiting = match step {
            Ok(Step::Wait(reason)) => Ok(reason),
            Ok(Step::HandOver(successor)) => {
                match self
                    .election
                    .replace_own_vote(successor, &self.global, &self.folder, &self.peers, cx)
                {
                    Ok(()) => {
                        self.choose(cx);
                        Ok(LeaveError::StillVoter)
                    }
                    Err(_) => Err(LeaveError::StillVoter),
                }
            }
            Ok(Step::Depart(successor)) => self
                .depart(&mut attempt, successor, cx)
                .map(|()| LeaveError::Unconfirmed)
                .map_err(LeaveError::from),
            Ok(Step::Done) => {
                let outcome = self.delete_group_state(attempt.report, cx);
                return cx.reply(command, Leaving::reply(outcome));
            }
            Err(error) => Err(error),
        };
        match waiting {
            Ok(reason) => self.leaving.wait(attempt, reason, cx),
            Err(error) => cx.reply(command, Leaving::reply(Err(error))),
        }
        if !self.leaving.is_active() {
            self.peers.cancel_check(command);
        }
    }

    /// Appoints the successor, releases this device's locks and records the departure.
    fn depart(
        &mut self,
        attempt: &mut Attempt,
        successor: Option<DeviceId>,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        if let Some(device) = successor {
            let items = plan_succession(&self.folder.state, device, &self.global, cx.store())?;
            self.publish(EventKind::Admin, items, cx);
            attempt.report.new_owner = Some(self.global.replica.display_name(&device));
        }
        let places = attempt.locks_to_release(&self.global, cx.store());
        self.publish_ends(&places, cx);
        self.publish(EventKind::Admin, vec![departure_item(self.global.replica.me)], cx);
        attempt.departed(&self.global, &mut self.peers, cx);
        Ok(())
    }

    fn delete_group_state(
        &mut self,
        report: LeaveReport,
        cx: &mut Context<'_>,
    ) -> Result<LeaveReport, LeaveError> {
        self.leave(cx)?;
        let group = self
            .global
            .replica
            .group
            .as_ref()
            .ok_or(CommandError::NoGroup)?
            .id;
        Ok(LeaveReport { group, ..report })
    }

    /// Revokes the grants of a device that has just sent its departure, if this device outranks it, so that its key loses its
    /// authority in every release. A departure that arrives indirectly may be old: a Revoke could then void the device's work
    /// after a readmission.
    pub(super) fn revoke_if_departed(&mut self, device: DeviceId, cx: &mut Context<'_>) {
        if let Some(how) = self.global.replica.removal_after_departure(device) {
            let devices = vec![device];
            // A refusal means that this device does not outrank it.
            let _ = self.members_command(MembersCommand::Remove { devices, how }, cx);
        }
    }

    pub(super) fn leave(&mut self, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let left = match self.joining.quit(&mut self.global, cx)? {
            ControlFlow::Break(reply) => return Ok(reply),
            ControlFlow::Continue(group) => group,
        };
        self.refound(Some(left), cx)
    }

    /// Replaces a ledger that no other device has seen with one that has only its lock policies. The scan that follows skips
    /// what is ignored now.
    pub(in crate::engine) fn reset_ledger(&mut self, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let group = self.joining.unshared_group(&self.global, &self.folder)?;
        let policies: BTreeMap<_, _> = group
            .rules()
            .iter()
            .map(|rule| (rule.path.clone(), rule.policy))
            .collect();
        let reply = self.refound(self.joining.left, cx)?;
        for (path, policy) in policies {
            self.publish(EventKind::Admin, vec![Item::Policy { path, policy }], cx);
        }
        Ok(reply)
    }

    /// Deletes the group's state and founds a group of one. The members of `left` are refused from then on.
    fn refound(&mut self, left: Option<GroupId>, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let modes = self
            .global
            .write_bits_back(self.folder.outdated.read_only(), cx.store());
        self.leave_group(cx);
        self.folder.work.installs_mut().restore_modes(modes, cx);
        self.global.replica.group = None;
        // Otherwise founding would count as the readmission of a removed device, which waits for a member's ledger.
        self.folder.state.phase = Phase::NoGroup;
        self.peers.forget_group();
        cx.pending
            .set_setting(LEFT, left.map(|id| id.as_bytes().to_vec()));
        self.found_group(cx);
        let group = self
            .global
            .replica
            .group
            .as_ref()
            .ok_or(CommandError::NoGroup)?
            .id;
        Ok(Reply::Left { group })
    }

    /// Deletes all state of the group, but keeps this device's name, its vault and whether it is paused.
    pub(super) fn leave_group(&mut self, cx: &mut Context<'_>) {
        cx.pending.forget();
        self.global.replica.forget_logs();
        self.joining.forget_membership();
        self.purges.forget_group();
        self.leaving.forget_group(cx);
        self.breaks = Breaks::default();
        self.folder.state.halted = false;
        self.global.locks = Locks::default();
        self.holding.forget_holding(&self.global, &mut self.folder, cx);
        self.election.forget_choosing(cx);
        self.voting = Voting::default();
        self.peers.heads_moved();
        self.folder.forget_folder(cx);
        self.joining.keep_name(cx);
        if self.global.replica.vault.is_some() {
            self.global.replica.save_vault(cx);
        }
    }
}
