//! The approving side of pairing: answers join requests, and admits devices that the user approves.

use super::requests::Revealed;
use super::{Exchange, JoinRequest, PairReply};
use crate::access::{Role, Scopes};
use crate::engine::group::Group;
use crate::engine::joining::Joining;
use crate::engine::joining::admit::NewMember;
use crate::engine::{
    CommandError, Context, Here, InboundId, Merge, Notification, Parts, Peers, RefuseReason, Replica, Reply,
    Response, Store,
};
use crate::ids::{DeviceId, GroupId};
use crate::ledger::{GrantVia, Item, Person};

impl Replica {
    /// Returns the name with which the group was founded.
    pub(in crate::engine) fn group_name(&self, store: Store<'_>) -> Option<String> {
        let group = self.group.as_ref()?;
        let founder = group.founder()?;
        let genesis = store.event(founder.short(), 0)?;
        let items = genesis.event.read_stored().ok()?.body.items;
        items.into_iter().find_map(|item| match item {
            Item::Genesis(genesis) => Some(genesis.name),
            _ => None,
        })
    }
}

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
        merge: &Merge,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) {
        let response = match (&merge.replica.group, self.may_be_asked_by(&from, peers)) {
            (_, false) => Response::Refused(RefuseReason::MayNotAdmit),
            (Some(group), true) if self.requests.may_say_who(cx.now) => Response::Here(Here {
                group: group.id,
                group_name: merge.replica.group_name(cx.store()).unwrap_or_default(),
                device_name: self.name.clone(),
            }),
            (_, true) => Response::Refused(RefuseReason::Busy),
        };
        cx.respond(id, response);
    }
}

impl Parts {
    /// Handles a nearby device's request to join, which contains the hash of its nonce.
    pub(in crate::engine) fn join_ask(
        &mut self,
        from: DeviceId,
        id: InboundId,
        group: GroupId,
        name: String,
        commitment: [u8; 32],
        cx: &mut Context<'_>,
    ) {
        let ours = self.merge.replica.group.as_ref().map(|group| group.id);
        let may_give = |group: &Group| group.may_give(&self.merge.replica.me, Role::Viewer, &Scopes::whole());
        let may = self.merge.replica.group.as_ref().is_some_and(may_give);
        let response = if !may || !self.joining.may_be_asked_by(&from, &self.peers) {
            Response::Refused(RefuseReason::MayNotAdmit)
        } else if ours != Some(group) {
            Response::Refused(RefuseReason::OtherGroup)
        } else {
            let nonce = cx.random.bytes32();
            match self.joining.requests.ask(from, name, commitment, nonce, cx.now) {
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
        cx: &mut Context<'_>,
    ) {
        let revealed = match &self.merge.replica.group {
            Some(group) if self.joining.may_be_asked_by(&from, &self.peers) => {
                let exchange = Exchange {
                    group: group.id,
                    asker: from,
                    answerer: self.merge.replica.me,
                };
                self.joining.requests.reveal(exchange, nonce, cx.now)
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
                events: self.chain_of(&from, cx.store()),
            },
            Err(reason) => Response::Refused(reason),
        };
        cx.respond(id, response);
    }

    /// Admits the device that displays these digits.
    pub(super) fn approve(
        &mut self,
        device: &str,
        code: &str,
        (role, person): (Role, Option<Person>),
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if role == Role::Owner {
            let why = "The role must be admin, editor or viewer";
            return Err(CommandError::Invalid(why));
        }
        if !group.may_give(&self.merge.replica.me, role, &Scopes::whole()) {
            return Err(CommandError::NotAllowed);
        }
        if self.merge.replica.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        let request = self
            .joining
            .requests
            .approve(device, code, cx.now)
            .map_err(CommandError::Pair)?;
        let JoinRequest { device, name, .. } = request;
        // The device receives the result when it next repeats its nonce.
        let member = NewMember {
            role,
            name: name.clone(),
            via: GrantVia::Author,
            person,
        };
        self.admit(device, member, cx);
        let role = self
            .merge
            .replica
            .group
            .as_ref()
            .and_then(|group| group.role(&device))
            .unwrap_or(role);
        Ok(Reply::Pair(PairReply::Approved { device, name, role }))
    }
}
