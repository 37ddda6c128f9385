//! The joining side of pairing: finds the named device and sends the requests.

use super::asking::{Asking, Decision};
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, Output, PairError, PairReply, Reply, Request};
use crate::engine::membership::Joining;
use crate::engine::peers::{Asked, Peers};
use crate::engine::replica::group::Group;
use crate::ids::DeviceId;
use crate::time::Now;

/// A nonce that matches no commitment: sending it ends the sender's request, on devices of every release.
const UNCOMMITTED_NONCE: [u8; 32] = [0; 32];

impl Joining {
    /// Schedules the cancellation of the request on the other device, so that its user does not approve a join that was given
    /// up.
    pub(in crate::engine) fn schedule_cancel(&mut self, asking: &Asking, now: Now) {
        self.to_cancel = asking.to().map(|to| (to, now.boot));
    }

    pub(in crate::engine) fn start_asking(
        &mut self,
        id: CommandId,
        name: Option<String>,
        global: &mut GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if self.is_joining() {
            cx.reply(id, Err(CommandError::Busy));
            return;
        }
        let alone = |group: &Group| group.members().count() <= 1;
        if name.is_some() && !global.replica.group.as_ref().is_none_or(alone) {
            cx.reply(id, Err(CommandError::AlreadyInGroup));
            return;
        }
        self.asking = Some(Asking::new(name, id, cx.now));
        cx.emit(Output::SeekLan);
        self.ask_who_is_there(global, peers, cx);
    }

    /// Requests the names of nearby devices that are not members and have not sent them yet.
    fn ask_who_is_there(&mut self, global: &GlobalState, peers: &mut Peers, cx: &mut Context<'_>) {
        let Some(asking) = &self.asking else {
            return;
        };
        let is_wanted = |device: &DeviceId| !asking.knows(device) && !global.replica.is_member(device);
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
    pub(in crate::engine::membership) fn pair_connected(
        &mut self,
        device: DeviceId,
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if !peers.get(&device).is_some_and(|peer| peer.near) {
            return;
        }
        match &self.asking {
            Some(asking) if asking.is_looking() => peers.ask(device, Asked::Who, Request::JoinWho, cx),
            Some(_) => self.ask_on(Some(device), global, peers, cx),
            None => {}
        }
    }

    /// Sends the next request of the exchange, if the device is connected and matches `only`.
    pub(in crate::engine) fn ask_on(
        &mut self,
        only: Option<DeviceId>,
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let me = global.replica.me;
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
        global: &mut GlobalState,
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
            self.ask_on(None, global, peers, cx);
            return;
        }
        match asking.decide(cx.now) {
            Decision::Look => {
                cx.emit(Output::SeekLan);
                self.ask_who_is_there(global, peers, cx);
            }
            decision => self.decided(decision, global, peers, cx),
        }
    }

    pub(in crate::engine) fn decided(
        &mut self,
        decision: Decision,
        global: &mut GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        match decision {
            Decision::Look => {}
            Decision::Ask(device) => {
                let nonce = cx.random.bytes32();
                if let Some(asking) = &mut self.asking {
                    asking.begin(device, nonce);
                }
                self.ask_on(None, global, peers, cx);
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
