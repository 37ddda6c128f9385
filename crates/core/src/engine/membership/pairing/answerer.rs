//! The approving side of pairing: answers join requests.

use super::Exchange;
use super::requests::Revealed;
use crate::access::{Role, Scopes};
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::{Here, InboundId, Notification, RefuseReason, Response};
use crate::engine::membership::Joining;
use crate::engine::peers::Peers;
use crate::engine::replica::group::Group;
use crate::ids::{DeviceId, GroupId};

impl Joining {
    /// Returns whether a device may request this one's names and ask to join: it must be nearby, and pairing by name enabled.
    fn may_be_asked_by(&self, device: &DeviceId, peers: &Peers) -> bool {
        self.lan_pairing && peers.get(device).is_some_and(|peer| peer.near)
    }

    /// Sends the names of this device and its group, and nothing else, to a device that is not a member.
    pub(in crate::engine) fn join_who(
        &mut self,
        from: DeviceId,
        id: InboundId,
        global: &GlobalState,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) {
        let response = match (&global.replica.group, self.may_be_asked_by(&from, peers)) {
            (_, false) => Response::Refused(RefuseReason::MayNotAdmit),
            (Some(group), true) if self.requests.may_say_who(cx.now) => Response::Here(Here {
                group: group.id,
                group_name: global.replica.group_name(cx.store()).unwrap_or_default(),
                device_name: self.name.clone(),
            }),
            (_, true) => Response::Refused(RefuseReason::Busy),
        };
        cx.respond(id, response);
    }

    /// Handles a nearby device's request to join, which contains the hash of its nonce.
    pub(in crate::engine) fn join_ask(
        &mut self,
        from: DeviceId,
        id: InboundId,
        (group, name, commitment): (GroupId, String, [u8; 32]),
        global: &GlobalState,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) {
        let ours = global.replica.group.as_ref().map(|group| group.id);
        let may_give = |group: &Group| group.may_give(&global.replica.me, Role::Viewer, &Scopes::whole());
        let may = global.replica.group.as_ref().is_some_and(may_give);
        let response = if !may || !self.may_be_asked_by(&from, peers) {
            Response::Refused(RefuseReason::MayNotAdmit)
        } else if ours != Some(group) {
            Response::Refused(RefuseReason::OtherGroup)
        } else {
            let nonce = cx.random.bytes32();
            match self.requests.ask(from, name, commitment, nonce, cx.now) {
                Ok(()) => Response::Challenge { nonce },
                Err(reason) => Response::Refused(reason),
            }
        };
        cx.respond(id, response);
    }

    /// Handles the asker's nonce, which it sends first to reveal it, and then repeats to learn whether it was admitted.
    pub(in crate::engine) fn join_reveal(
        &mut self,
        from: DeviceId,
        id: InboundId,
        nonce: &[u8; 32],
        global: &GlobalState,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) {
        let revealed = match &global.replica.group {
            Some(group) if self.may_be_asked_by(&from, peers) => {
                let exchange = Exchange {
                    group: group.id,
                    asker: from,
                    answerer: global.replica.me,
                };
                self.requests.reveal(exchange, nonce, cx.now)
            }
            _ => Err(RefuseReason::NotAsked),
        };
        let response = match revealed {
            Ok(Revealed::Shown(request)) => {
                cx.notify(Notification::JoinRequested(request));
                Response::Ack
            }
            Ok(Revealed::Waiting) => Response::Ack,
            Ok(Revealed::Approved) => Response::Accepted {
                events: global.replica.chain_of(&from, cx.store()),
            },
            Err(reason) => Response::Refused(reason),
        };
        cx.respond(id, response);
    }
}
