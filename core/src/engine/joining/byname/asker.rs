//! The joining side of pairing: from the user's command to entering the group.

use super::asking::{Asking, Decision};
use super::{LanDevice, PairCommand, PairError, PairReply};
use crate::engine::group::Group;
use crate::engine::joining::Joining;
use crate::engine::joining::admit::read_chain;
use crate::engine::replication::Asked;
use crate::engine::{
    CommandError, CommandId, Context, Merge, Output, Parts, Peers, Reply, Request, RequestFailed, Response,
};
use crate::ids::DeviceId;
use crate::ledger::SignedEvent;
use crate::ticket::Ticket;
use crate::time::Now;

/// A nonce that matches no commitment: sending it ends the sender's request, on devices of every release.
const UNCOMMITTED_NONCE: [u8; 32] = [0; 32];

impl Context<'_> {
    pub(in crate::engine) fn reply(&mut self, id: CommandId, reply: Result<Reply, CommandError>) {
        self.emit(Output::Reply { id, reply });
    }

    fn pair_failed(&mut self, id: CommandId, error: PairError) {
        self.reply(id, Err(CommandError::Pair(error)));
    }
}

impl Joining {
    /// Schedules the cancellation of the request on the other device, so that its user does not approve a join that was given
    /// up.
    fn schedule_cancel(&mut self, asking: &Asking, now: Now) {
        self.to_cancel = asking.to().map(|to| (to, now.boot));
    }
}

impl Joining {
    fn start_asking(
        &mut self,
        id: CommandId,
        name: Option<String>,
        merge: &mut Merge,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if self.is_joining() {
            cx.reply(id, Err(CommandError::Busy));
            return;
        }
        let alone = |group: &Group| group.members().count() <= 1;
        if name.is_some() && !merge.replica.group.as_ref().is_none_or(alone) {
            cx.reply(id, Err(CommandError::AlreadyInGroup));
            return;
        }
        self.asking = Some(Asking::new(name, id, cx.now));
        cx.emit(Output::SeekLan);
        self.ask_who_is_there(merge, peers, cx);
    }

    /// Requests the names of nearby devices that are not members and have not sent them yet.
    fn ask_who_is_there(&mut self, merge: &Merge, peers: &mut Peers, cx: &mut Context<'_>) {
        let Some(asking) = &self.asking else {
            return;
        };
        let is_wanted = |device: &DeviceId| !asking.knows(device) && !merge.replica.is_member(device);
        let near: Vec<DeviceId> = peers
            .connected()
            .filter(|(device, peer)| peer.near && is_wanted(device))
            .map(|(device, _)| *device)
            .collect();
        for device in near {
            peers.ask(device, Asked::Who, Request::JoinWho, cx);
        }
    }

    /// Handles the connection of a device that is not a member: it may be the one that is being looked for or asked.
    pub(in crate::engine) fn pair_connected(
        &mut self,
        device: DeviceId,
        merge: &Merge,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if !peers.get(&device).is_some_and(|peer| peer.near) {
            return;
        }
        match &self.asking {
            Some(asking) if asking.is_looking() => peers.ask(device, Asked::Who, Request::JoinWho, cx),
            Some(_) => self.ask_on(Some(device), merge, peers, cx),
            None => {}
        }
    }

    /// Sends the next request of the exchange, if the device is connected and matches `only`.
    fn ask_on(&mut self, only: Option<DeviceId>, merge: &Merge, peers: &mut Peers, cx: &mut Context<'_>) {
        let me = merge.replica.me;
        let Some(asking) = &mut self.asking else {
            return;
        };
        let Some(to) = asking.to().filter(|to| only.is_none_or(|only| only == *to)) else {
            return;
        };
        if peers.get(&to).is_none() {
            cx.emit(Output::SeekLan);
            return;
        }
        if let Some((asked, request)) = asking.next_question(me, &self.name) {
            peers.ask(to, asked, request, cx);
        }
    }

    pub(in crate::engine) fn pair_timeout(
        &mut self,
        merge: &mut Merge,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        self.requests.expire(cx.now);
        let to_cancel = self.to_cancel.take().map(|(to, _)| to);
        if let Some(to) = to_cancel.filter(|to| peers.get(to).is_some()) {
            let nonce = UNCOMMITTED_NONCE;
            peers.ask(to, Asked::PairEnd, Request::JoinReveal { nonce }, cx);
        }
        let Some(asking) = &mut self.asking else {
            return;
        };
        if asking.deadline <= cx.now.boot {
            if let Some(asking) = self.asking.take() {
                self.schedule_cancel(&asking, cx.now);
                cx.pair_failed(asking.reply, PairError::TimeIsUp);
            }
            return;
        }
        if asking.again > cx.now.boot {
            return;
        }
        asking.ask_again(cx.now);
        if !asking.is_looking() {
            self.ask_on(None, merge, peers, cx);
            return;
        }
        match asking.decide(cx.now) {
            Decision::Look => {
                cx.emit(Output::SeekLan);
                self.ask_who_is_there(merge, peers, cx);
            }
            decision => self.decided(decision, merge, peers, cx),
        }
    }

    fn decided(&mut self, decision: Decision, merge: &mut Merge, peers: &mut Peers, cx: &mut Context<'_>) {
        match decision {
            Decision::Look => {}
            Decision::Ask(device) => {
                let nonce = cx.random.bytes32();
                if let Some(asking) = &mut self.asking {
                    asking.begin(device, nonce);
                }
                self.ask_on(None, merge, peers, cx);
            }
            Decision::List(found) => {
                if let Some(asking) = self.asking.take() {
                    cx.reply(asking.reply, Ok(Reply::Pair(PairReply::Found(found))));
                }
            }
            Decision::Fail(error) => {
                if let Some(asking) = self.asking.take() {
                    cx.pair_failed(asking.reply, error);
                }
            }
        }
    }
}

impl Parts {
    /// Handles a user's command for pairing by name.
    pub(in crate::engine) fn pair_command(
        &mut self,
        id: CommandId,
        command: PairCommand,
        cx: &mut Context<'_>,
    ) {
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
    pub(in crate::engine) fn pair_answered(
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
}
