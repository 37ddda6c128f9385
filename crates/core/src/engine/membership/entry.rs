//! The joiner's side of the join protocols: timeouts, the members' answers, and the entry into the group.

use std::collections::BTreeSet;

use super::Joining;
use super::admit::newest_role;
use super::handshake::ActiveJoin;
use super::lan::founded_by;
use super::removal::{REMOVED, write};
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::{
    CommandError, CommandId, LanDevice, Output, PairError, PairReply, RefuseReason, Reply, RequestFailed,
    Response,
};
use crate::engine::peers::{Asked, Peers};
use crate::engine::replica::group::Group;
use crate::engine::replica::proofs::read_chain;
use crate::engine::timers;
use crate::ids::{DeviceId, GroupId};
use crate::ledger::SignedEvent;
use crate::ticket::Ticket;

/// The maximum number of addresses that are stored.
const MAX_DIAL: usize = 64;

/// A member's claim that this device belongs to its group.
pub(in crate::engine) struct Admission {
    from: DeviceId,
    ticket: Ticket,
    /// The events that must prove the claim.
    events: Vec<SignedEvent>,
    /// The command that waits for the result.
    reply: Option<CommandId>,
}

/// An answer that changes this device's membership.
pub(in crate::engine) enum JoinOutcome {
    Admitted(Box<Admission>),
    Removed,
}

/// A verified admission that is still to be carried out.
pub(in crate::engine) struct Entry {
    role: Role,
    /// The other devices whose membership it proves.
    members: BTreeSet<DeviceId>,
    /// Whether the state of the present group must be deleted first.
    pub(in crate::engine) is_other_group: bool,
}

impl Joining {
    /// Repeats or fails the joins that are due; returns whether this device is to found a group on the local network.
    pub(in crate::engine) fn join_timeout(
        &mut self,
        global: &mut GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> bool {
        if self
            .active
            .as_ref()
            .is_some_and(|join| join.deadline <= cx.now.boot)
        {
            let join = self.active.take();
            if let Some(ActiveJoin { reply, refusal, .. }) = join {
                let error = refusal.map_or(CommandError::Unreachable, CommandError::Refused);
                cx.emit(Output::Reply {
                    id: reply,
                    reply: Err(error),
                });
            }
        }
        if let Some(join) = &mut self.active
            && join.again <= cx.now.boot
        {
            join.retry(peers, cx);
        }
        self.pair_timeout(global, peers, cx);
        self.lan_found_at.is_some_and(|at| at <= cx.now.boot) && self.lan_is_quiet(global, peers, cx)
    }

    /// Returns whether to found a group: no smaller device id is on the local network, and the other devices wait for it.
    fn lan_is_quiet(&mut self, global: &GlobalState, peers: &mut Peers, cx: &mut Context<'_>) -> bool {
        let connected = |device: &DeviceId| peers.get(device).is_some();
        self.lan.retain(|device, (_, seen_at)| {
            connected(device) || cx.now.boot.since(*seen_at) < timers::LAN_WAIT
        });
        self.lan_asked = false;
        if global.replica.group.is_some() {
            self.look_for_earlier_group(global, peers, cx);
            return false;
        }
        let grouped = self.grouped(|_, _| true);
        let smaller = self.lan.keys().any(|device| *device < global.replica.me);
        if grouped.is_empty() && !smaller {
            return true;
        }
        self.lan_found_at = Some(cx.now.boot.after(timers::LAN_QUIET));
        self.ask_next(grouped, peers, cx);
        false
    }

    pub(in crate::engine) fn founded_on_lan(&mut self, peers: &mut Peers, cx: &mut Context<'_>) {
        self.lan_founded_at = Some(cx.now.boot);
        self.lan_found_at = Some(cx.now.boot.after(timers::LAN_QUIET));
        self.ask_next(Vec::new(), peers, cx);
    }

    /// Handles the response to a request of the join protocol.
    pub(in crate::engine) fn join_answered(
        &mut self,
        from: DeviceId,
        exchange: (Asked, Result<Response, RequestFailed>),
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Option<JoinOutcome> {
        match exchange {
            (Asked::Hello, Ok(Response::Challenge { nonce })) => {
                self.redeem(from, &nonce, global, peers, cx);
            }
            (Asked::Redeem, Ok(Response::Accepted { events })) => {
                // A device that cannot refuse must not end the join with an invalid proof either.
                let me = global.replica.me;
                let is_valid =
                    |group| read_chain(group, None, &events).is_some_and(|shown| shown.is_member(&me));
                let ends = |join: &mut ActiveJoin| join.may_refuse(&from) || is_valid(join.ticket.group);
                let ActiveJoin { ticket, reply, .. } = self.active.take_if(ends)?;
                let admission = Admission {
                    from,
                    ticket,
                    events,
                    reply: Some(reply),
                };
                return Some(JoinOutcome::Admitted(Box::new(admission)));
            }
            (Asked::Hello | Asked::Redeem, Ok(Response::Refused(reason))) => {
                self.join_refused(&from, reason, cx);
            }
            (Asked::TrustLan, result) => {
                let admission = self.lan_answered(from, result, global)?;
                return Some(JoinOutcome::Admitted(Box::new(admission)));
            }
            (Asked::Present, Ok(Response::Refused(RefuseReason::NotMember))) => {
                peers.not_wanted_by(from, cx.now);
            }
            (Asked::Present, Ok(Response::Removed { events })) => {
                return self
                    .shown_removal(from, &events, global, folder, peers, cx)
                    .then_some(JoinOutcome::Removed);
            }
            (Asked::Present, Ok(Response::Accepted { .. })) => {
                // A member that has not received this device's departure yet still accepts it.
                if folder.state.phase == Phase::Removed && !global.replica.has_departed() {
                    self.admitted_again(global, folder, cx);
                }
                peers.ask_at(&from, cx.now.boot.after(timers::HEADS_AFTER_WELCOME));
            }
            _ => {}
        }
        None
    }

    /// Handles the response to a request for admission.
    fn lan_answered(
        &mut self,
        from: DeviceId,
        result: Result<Response, RequestFailed>,
        global: &GlobalState,
    ) -> Option<Admission> {
        self.lan_asked = false;
        let Ok(Response::Accepted { events }) = result else {
            return None;
        };
        let group = founded_by(&events);
        let ours = global.replica.group.as_ref().map(|group| group.id);
        let other = |group: &GroupId| Some(*group) != ours && Some(*group) != self.left;
        let group = group.filter(|group| other(group) && self.is_alone(global))?;
        let ticket = Ticket::new(group, [0; 32], []);
        Some(Admission {
            from,
            ticket,
            events,
            reply: None,
        })
    }

    /// Handles the response to a request of pairing by name.
    pub(in crate::engine) fn pair_answered(
        &mut self,
        from: DeviceId,
        asked: Asked,
        result: Result<Response, RequestFailed>,
        global: &mut GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Option<Admission> {
        let me = global.replica.me;
        let asking = self.asking.as_mut()?;
        match (asked, result) {
            (Asked::Who, Ok(Response::Here(here))) => asking.add_found(LanDevice { device: from, here }),
            (Asked::PairAsk | Asked::PairReveal, _) if asking.to() != Some(from) => {}
            (Asked::PairAsk | Asked::PairReveal, Err(RequestFailed)) => asking.unanswered(),
            (Asked::PairAsk, Ok(Response::Challenge { nonce })) => {
                asking.challenged(me, &nonce);
                self.ask_on(None, global, peers, cx);
            }
            (Asked::PairReveal, Ok(answer @ (Response::Ack | Response::Accepted { .. }))) => {
                let id = asking.reply;
                match (asking.acknowledged(), answer) {
                    // The digits are displayed first, even if the device was admitted at once.
                    (Some((asked, code)), _) => {
                        cx.reply(id, Ok(Reply::Pair(PairReply::Code { asked, code })));
                    }
                    (None, Response::Accepted { events }) => {
                        return self.pair_accepted(from, events, global, cx);
                    }
                    (None, _) => {}
                }
            }
            (Asked::PairAsk | Asked::PairReveal, Ok(Response::Refused(reason))) => {
                let decision = asking.refused(reason);
                self.decided(decision, global, peers, cx);
            }
            _ => {}
        }
        None
    }

    /// Returns the admission if the response comes from the device that was asked, the digits have been displayed, and the
    /// events prove this device's membership.
    fn pair_accepted(
        &mut self,
        from: DeviceId,
        events: Vec<SignedEvent>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Admission> {
        let asking = self.asking.as_ref()?;
        let (id, group) = (asking.reply, asking.accepted(&from)?);
        self.asking = None;
        if !read_chain(group, None, &events).is_some_and(|shown| shown.is_member(&global.replica.me)) {
            cx.pair_failed(id, PairError::BadAnswer);
            return None;
        }
        let ticket = Ticket::new(group, [0; 32], []);
        Some(Admission {
            from,
            ticket,
            events,
            reply: Some(id),
        })
    }

    /// Gives up the join that this command started.
    pub(in crate::engine) fn cancel_join(&mut self, join: CommandId, cx: &mut Context<'_>) {
        let asking = self.asking.take_if(|asking| asking.reply == join);
        let active = self.active.take_if(|active| active.reply == join);
        if let Some(asking) = &asking {
            self.schedule_cancel(asking, cx.now);
        }
        if asking.is_some() || active.is_some() {
            cx.pair_failed(join, PairError::GivenUp);
        }
    }

    /// Handles the proof by a member that this device is no longer one; returns whether it is believed.
    fn shown_removal(
        &mut self,
        from: DeviceId,
        events: &[SignedEvent],
        global: &GlobalState,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> bool {
        peers.leave_alone(&from, cx.now);
        if folder.state.phase == Phase::Removed || !global.replica.contradicts_nothing(events, cx.store()) {
            return false;
        }
        let Some(group) = &global.replica.group else {
            return false;
        };
        // A device that was admitted again gets its old removal from members that have not received the new Grant, and must
        // ignore it; but not if its state is an old copy, from before it was removed.
        let is_settled = !self.must_compare || global.replica.own_events_missing() > 0;
        if group.is_member(&global.replica.me) && is_settled && global.replica.ends_membership(events) {
            self.removed = Some(events.to_vec());
            cx.pending.set_setting(REMOVED, Some(write(events)));
            return true;
        }
        false
    }

    /// Verifies an admission. Replies at once if it is invalid, or if this device is a member already.
    pub(in crate::engine) fn check_admission(
        &mut self,
        admission: &Admission,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) -> Option<Entry> {
        let Admission {
            from,
            ref ticket,
            ref events,
            reply,
        } = *admission;
        let shown =
            read_chain(ticket.group, None, events).filter(|shown| shown.is_member(&global.replica.me));
        let Some(shown) = shown else {
            if let Some(id) = reply {
                cx.pair_failed(id, PairError::BadAnswer);
            }
            return None;
        };
        let me = &global.replica.me;
        let role = newest_role(events, me)
            .or_else(|| shown.role(me))
            .unwrap_or(Role::Viewer);
        let mut members: BTreeSet<DeviceId> = shown.members().map(|(device, ..)| *device).collect();
        members.insert(from);
        members.remove(&global.replica.me);
        let here = global
            .replica
            .group
            .as_ref()
            .filter(|group| group.id == ticket.group);
        let removed = folder.state.phase == Phase::Removed;
        let is_other_group = here.is_none();
        self.is_resumed = false;
        if removed && !is_other_group {
            self.admitted_again(global, folder, cx);
        }
        if !is_other_group {
            folder.rejoined(global, cx);
        }
        if here.is_some_and(|group| group.is_member(&global.replica.me)) && !removed {
            // The ledger has meanwhile arrived from another member, and the comparison of the folder is done or in progress.
            if let Some(id) = reply {
                let group = ticket.group;
                let reply = Ok(Reply::Joined { group, role });
                cx.emit(Output::Reply { id, reply });
            }
            return None;
        }
        Some(Entry {
            role,
            members,
            is_other_group,
        })
    }

    /// Enters the group of an admission.
    pub(in crate::engine) fn enter(
        &mut self,
        admission: &Admission,
        entry: Entry,
        global: &mut GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let Admission {
            from,
            ref ticket,
            reply,
            ..
        } = *admission;
        let Entry {
            role,
            members,
            is_other_group,
        } = entry;
        if is_other_group {
            global.replica.group = Some(Group::new(ticket.group));
            self.must_compare = true;
            self.left = None;
            self.lan_found_at = None;
            folder.state.phase = Phase::CatchingUp;
        }
        global.replica.presented = members;
        self.dial = ticket.addresses.iter().take(MAX_DIAL).cloned().collect();
        self.keep_join_settings(cx.pending, global);

        self.enter_group(global, cx);
        if let Some(id) = reply {
            cx.emit(Output::Reply {
                id,
                reply: Ok(Reply::Joined {
                    group: ticket.group,
                    role,
                }),
            });
        }
        peers.ask_at(&from, cx.now.boot.after(timers::HEADS_AFTER_JOIN));
    }
}
