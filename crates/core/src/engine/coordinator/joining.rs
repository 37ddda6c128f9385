//! Starts the engine, founds or enters a group, and handles this device's removal.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Parts;
use crate::access::{GrantFlags, Role, Scopes};
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::io::{
    CommandError, CommandId, LanDevice, Output, PairCommand, PairError, PairReply, RecoveredInstall,
    RecoverySecret, RefuseReason, Reply, RequestFailed, Response,
};
use crate::engine::membership::RECOVERY;
use crate::engine::membership::admit::newest_role;
use crate::engine::membership::handshake::ActiveJoin;
use crate::engine::membership::lan::{LAN_QUIET, LAN_WAIT, founded_by};
use crate::engine::membership::removal::{REMOVED, write};
use crate::engine::peers::Asked;
use crate::engine::replica::group::Group;
use crate::engine::replica::proofs::read_chain;
use crate::engine::replica::rollback::OwnLogSize;
use crate::ids::{DeviceId, GroupId};
use crate::ledger::{EventKind, Genesis, Grant, GrantVia, Item, SignedEvent};
use crate::signature;
use crate::ticket::Ticket;

/// The maximum number of addresses that are stored.
const MAX_DIAL: usize = 64;

impl Parts {
    /// Resumes work after a start.
    pub(super) fn start(&mut self, installs: Vec<RecoveredInstall>, cx: &mut Context<'_>) {
        for address in self.joining.dial.clone() {
            cx.emit(Output::Dial { address });
        }
        if self.merge.replica.group.is_none() {
            if self.joining.trust_lan {
                self.joining.lan_found_at = Some(cx.now.boot.after(LAN_QUIET));
                cx.emit(Output::Announce { group: None });
            } else {
                self.found_group(cx);
            }
            return;
        }
        for install in installs {
            self.joining
                .recover_install(install, &self.merge, &mut self.folder, cx);
        }
        self.peers.meet(cx.now.boot);
        self.joining.enter_group(&self.merge, cx);
        self.voting.start_voting(&self.merge, cx);
        if self.joining.is_removed(&self.merge) {
            self.folder.phase = Phase::Removed;
            return;
        }
        self.holding.start_holding(cx.now, &self.merge, cx.store());
        // An old copy of the state may even lack this device's own Grant; changes found before that is back could not be
        // published.
        let is_member = self
            .merge
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&self.merge.replica.me));
        if self.joining.must_compare && !(self.joining.compare_now && is_member) {
            self.folder.phase = Phase::CatchingUp;
        } else {
            self.folder.recover_needs(&self.merge, cx);
            self.folder.scan(self.joining.must_compare, &self.merge, cx);
        }
    }

    /// Founds a group with only this device.
    pub(super) fn found_group(&mut self, cx: &mut Context<'_>) {
        let secret = cx.random.bytes32();
        let recovery = signature::key_pair(&secret).verifying_key().to_bytes();
        let items = vec![
            Item::Genesis(Genesis {
                name: self.joining.name.clone(),
                recovery,
            }),
            Item::Grant(Grant {
                device: self.merge.replica.me,
                role: Role::Owner,
                name: self.joining.name.clone(),
                via: GrantVia::Author,
                scopes: Scopes::whole(),
                flags: GrantFlags::default(),
                person: None,
            }),
        ];
        self.voting.founded_as_voter(cx);
        self.joining.lan_found_at = None;
        cx.pending.set_setting(RECOVERY, Some(secret.to_vec()));
        self.joining.recovery = Some(RecoverySecret::new(secret));
        let advertisement = self.merge.replica.upgrades.advertisement();
        self.publish_annotated(EventKind::Genesis, items, advertisement, cx);
        self.joining.enter_group(&self.merge, cx);
        self.folder.scan(false, &self.merge, cx);
    }

    pub(super) fn join_timeout(&mut self, cx: &mut Context<'_>) {
        if self
            .joining
            .active
            .as_ref()
            .is_some_and(|join| join.deadline <= cx.now.boot)
        {
            let join = self.joining.active.take();
            if let Some(ActiveJoin { reply, refusal, .. }) = join {
                let error = refusal.map_or(CommandError::Unreachable, CommandError::Refused);
                cx.emit(Output::Reply {
                    id: reply,
                    reply: Err(error),
                });
            }
        }
        if let Some(join) = &mut self.joining.active
            && join.again <= cx.now.boot
        {
            join.retry(&mut self.peers, cx);
        }
        self.joining.pair_timeout(&mut self.merge, &mut self.peers, cx);
        if self.joining.lan_found_at.is_some_and(|at| at <= cx.now.boot) {
            self.lan_is_quiet(cx);
        }
    }

    /// Handles the response to a request of the join protocol.
    pub(super) fn join_answered(
        &mut self,
        from: DeviceId,
        asked: Asked,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        match (asked, result) {
            (Asked::Hello, Ok(Response::Challenge { nonce })) => {
                self.joining
                    .redeem(from, &nonce, &self.merge, &mut self.peers, cx);
            }
            (Asked::Redeem, Ok(Response::Accepted { events })) => {
                // A device that cannot refuse must not end the join with an invalid proof either.
                let me = self.merge.replica.me;
                let is_valid =
                    |group| read_chain(group, None, &events).is_some_and(|shown| shown.is_member(&me));
                let ends = |join: &mut ActiveJoin| join.may_refuse(&from) || is_valid(join.ticket.group);
                if let Some(join) = self.joining.active.take_if(ends) {
                    self.joined(from, &join.ticket, &events, Some(join.reply), cx);
                }
            }
            (Asked::Hello | Asked::Redeem, Ok(Response::Refused(reason))) => {
                self.joining.join_refused(&from, reason, cx);
            }
            (Asked::TrustLan, result) => self.lan_answered(from, result, cx),
            (Asked::Present, Ok(Response::Refused(RefuseReason::NotMember))) => {
                self.peers.not_wanted_by(from, cx.now);
            }
            (Asked::Present, Ok(Response::Removed { events })) => {
                self.shown_removal(from, &events, cx);
            }
            (Asked::Present, Ok(Response::Accepted { .. })) => {
                // A member that has not received this device's departure yet still accepts it.
                if self.folder.phase == Phase::Removed && !self.merge.replica.has_departed() {
                    self.joining.admitted_again(&self.merge, &mut self.folder, cx);
                }
                self.peers
                    .ask_at(&from, cx.now.boot.after(Duration::from_millis(200)));
            }
            _ => {}
        }
    }

    /// Leaves the group of one and enters the group of the ticket.
    fn joined(
        &mut self,
        from: DeviceId,
        ticket: &Ticket,
        events: &[SignedEvent],
        reply: Option<CommandId>,
        cx: &mut Context<'_>,
    ) {
        let shown =
            read_chain(ticket.group, None, events).filter(|shown| shown.is_member(&self.merge.replica.me));
        let Some(shown) = shown else {
            if let Some(id) = reply {
                let reply = Err(CommandError::Refused(RefuseReason::BadInvite));
                cx.emit(Output::Reply { id, reply });
            }
            return;
        };
        let me = &self.merge.replica.me;
        let role = newest_role(events, me)
            .or_else(|| shown.role(me))
            .unwrap_or(Role::Viewer);
        let mut members: BTreeSet<DeviceId> = shown.members().map(|(device, ..)| *device).collect();
        members.insert(from);
        members.remove(&self.merge.replica.me);
        let here = self
            .merge
            .replica
            .group
            .as_ref()
            .filter(|group| group.id == ticket.group);
        let removed = self.folder.phase == Phase::Removed;
        if here.is_some_and(|group| group.is_member(&self.merge.replica.me)) && !removed {
            // The ledger has meanwhile arrived from another member, and the comparison of the folder is done or in progress.
            if let Some(id) = reply {
                let group = ticket.group;
                let reply = Ok(Reply::Joined { group, role });
                cx.emit(Output::Reply { id, reply });
            }
            return;
        }
        if removed && here.is_some() {
            self.joining.admitted_again(&self.merge, &mut self.folder, cx);
        } else if here.is_none() {
            self.leave_group(cx);
            self.merge.replica.group = Some(Group::new(ticket.group));
            self.joining.must_compare = true;
            self.joining.left = None;
            self.joining.lan_found_at = None;
            self.folder.phase = Phase::CatchingUp;
        }
        self.merge.replica.presented = members;
        self.joining.dial = ticket.addresses.iter().take(MAX_DIAL).cloned().collect();
        self.joining.keep_join_settings(cx.pending, &self.merge);
        self.voting.joined_as_voter(cx);
        self.joining.enter_group(&self.merge, cx);
        if let Some(id) = reply {
            cx.emit(Output::Reply {
                id,
                reply: Ok(Reply::Joined {
                    group: ticket.group,
                    role,
                }),
            });
        }
        self.peers
            .ask_at(&from, cx.now.boot.after(Duration::from_millis(500)));
    }

    /// Starts to compare the folder with the group's ledger, once that is complete.
    pub(super) fn ledger_complete(&mut self, cx: &mut Context<'_>) {
        self.withdraw_departure(cx);
        let granted = self
            .merge
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&self.merge.replica.me));
        if granted && !self.peers.awaits_lost_events(&self.merge) {
            self.merge.replica.expected_log = OwnLogSize::default();
            self.merge.replica.end_rebuild(cx.pending);
            self.folder.recover_needs(&self.merge, cx);
            self.folder.scan(true, &self.merge, cx);
        }
    }

    /// Handles the response to a request for admission.
    fn lan_answered(
        &mut self,
        from: DeviceId,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        self.joining.lan_asked = false;
        let Ok(Response::Accepted { events }) = result else {
            return;
        };
        let group = founded_by(&events);
        let ours = self.merge.replica.group.as_ref().map(|group| group.id);
        let other = |group: &GroupId| Some(*group) != ours && Some(*group) != self.joining.left;
        if let Some(group) = group.filter(|group| other(group) && self.joining.is_alone(&self.merge)) {
            let ticket = Ticket::new(group, [0; 32], []);
            self.joined(from, &ticket, &events, None, cx);
        }
    }

    /// Founds a group if no smaller device id is on the local network; the other devices wait for it.
    fn lan_is_quiet(&mut self, cx: &mut Context<'_>) {
        let connected = |device: &DeviceId| self.peers.get(device).is_some();
        self.joining
            .lan
            .retain(|device, (_, seen_at)| connected(device) || cx.now.boot.since(*seen_at) < LAN_WAIT);
        self.joining.lan_asked = false;
        if self.merge.replica.group.is_some() {
            self.joining
                .look_for_earlier_group(&self.merge, &mut self.peers, cx);
            return;
        }
        let grouped = self.joining.grouped(|_, _| true);
        let smaller = self
            .joining
            .lan
            .keys()
            .any(|device| *device < self.merge.replica.me);
        if grouped.is_empty() && !smaller {
            self.found_group(cx);
            self.joining.lan_founded_at = Some(cx.now.boot);
        }
        self.joining.lan_found_at = Some(cx.now.boot.after(LAN_QUIET));
        self.joining.ask_next(grouped, &mut self.peers, cx);
    }

    /// Handles a user's command for pairing by name.
    pub(super) fn pair_command(&mut self, id: CommandId, command: PairCommand, cx: &mut Context<'_>) {
        match command {
            PairCommand::List => self
                .joining
                .start_asking(id, None, &mut self.merge, &mut self.peers, cx),
            PairCommand::Join { name } => {
                self.joining
                    .start_asking(id, Some(name), &mut self.merge, &mut self.peers, cx);
            }
            PairCommand::Cancel { join } => {
                let asking = self.joining.asking.take_if(|asking| asking.reply == join);
                let active = self.joining.active.take_if(|active| active.reply == join);
                if let Some(asking) = &asking {
                    self.joining.schedule_cancel(asking, cx.now);
                }
                if asking.is_some() || active.is_some() {
                    cx.pair_failed(join, PairError::GivenUp);
                }
                cx.reply(id, Ok(Reply::Done));
            }
            PairCommand::Approve {
                device,
                code,
                role,
                person,
            } => {
                let reply = self.approve(&device, &code, (role, person), cx);
                cx.reply(id, reply);
            }
            PairCommand::Refuse { device } => {
                let refused = self.joining.requests.refuse(&device, cx.now);
                cx.reply(id, refused.map(|()| Reply::Done).map_err(CommandError::Pair));
            }
        }
    }

    /// Handles the response to a request of pairing by name.
    pub(super) fn pair_answered(
        &mut self,
        from: DeviceId,
        asked: Asked,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        let me = self.merge.replica.me;
        let Some(asking) = &mut self.joining.asking else {
            return;
        };
        match (asked, result) {
            (Asked::Who, Ok(Response::Here(here))) => asking.add_found(LanDevice { device: from, here }),
            (Asked::PairAsk | Asked::PairReveal, _) if asking.to() != Some(from) => {}
            (Asked::PairAsk | Asked::PairReveal, Err(RequestFailed)) => asking.unanswered(),
            (Asked::PairAsk, Ok(Response::Challenge { nonce })) => {
                asking.challenged(me, &nonce);
                self.joining.ask_on(None, &self.merge, &mut self.peers, cx);
            }
            (Asked::PairReveal, Ok(answer @ (Response::Ack | Response::Accepted { .. }))) => {
                let id = asking.reply;
                match (asking.acknowledged(), answer) {
                    // The digits are displayed first, even if the device was admitted at once.
                    (Some((asked, code)), _) => {
                        cx.reply(id, Ok(Reply::Pair(PairReply::Code { asked, code })));
                    }
                    (None, Response::Accepted { events }) => self.pair_accepted(from, &events, cx),
                    (None, _) => {}
                }
            }
            (Asked::PairAsk | Asked::PairReveal, Ok(Response::Refused(reason))) => {
                let decision = asking.refused(reason);
                self.joining
                    .decided(decision, &mut self.merge, &mut self.peers, cx);
            }
            _ => {}
        }
    }

    /// Enters the group if the response comes from the device that was asked, the digits have been displayed, and the events
    /// prove this device's membership.
    fn pair_accepted(&mut self, from: DeviceId, events: &[SignedEvent], cx: &mut Context<'_>) {
        let Some(asking) = &self.joining.asking else {
            return;
        };
        let (id, Some(group)) = (asking.reply, asking.accepted(&from)) else {
            return;
        };
        self.joining.asking = None;
        if !read_chain(group, None, events).is_some_and(|shown| shown.is_member(&self.merge.replica.me)) {
            cx.pair_failed(id, PairError::BadAnswer);
            return;
        }
        let ticket = Ticket::new(group, [0; 32], []);
        self.joined(from, &ticket, events, Some(id), cx);
    }

    /// Handles the proof by a member that this device is no longer one.
    fn shown_removal(&mut self, from: DeviceId, events: &[SignedEvent], cx: &mut Context<'_>) {
        self.peers.leave_alone(&from, cx.now);
        if self.folder.phase == Phase::Removed || !self.merge.replica.contradicts_nothing(events, cx.store())
        {
            return;
        }
        let Some(group) = &self.merge.replica.group else {
            return;
        };
        // A device that was admitted again gets its old removal from members that have not received the new Grant, and must
        // ignore it; but not if its state is an old copy, from before it was removed.
        let is_settled = !self.joining.must_compare || self.merge.replica.own_events_missing() > 0;
        if group.is_member(&self.merge.replica.me) && is_settled && self.merge.replica.ends_membership(events)
        {
            self.joining.removed = Some(events.to_vec());
            cx.pending.set_setting(REMOVED, Some(write(events)));
            self.holding.become_removed(&self.merge, &mut self.folder, cx);
        }
    }

    /// Handles that the ledger ended or restored this device's membership.
    pub(super) fn own_membership_changed(&mut self, cx: &mut Context<'_>) {
        // The events that proved a removal may since have become invalid.
        let shown = self.joining.removed.take();
        self.joining.removed = shown.filter(|events| self.merge.replica.ends_membership(events));
        if self.folder.phase != Phase::Removed && self.joining.is_removed(&self.merge) {
            self.holding.become_removed(&self.merge, &mut self.folder, cx);
            self.folder.note_released(cx);
        } else if self.folder.phase == Phase::Removed && !self.joining.is_removed(&self.merge) {
            self.joining.admitted_again(&self.merge, &mut self.folder, cx);
        }
    }
}
