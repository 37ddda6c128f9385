//! The group's side of a join: admitting devices, and sending and verifying the events that prove a membership.

use std::collections::{BTreeMap, BTreeSet};

use super::{MAX_NONCES, MAX_PRESENTED};
use crate::access::{GrantFlags, LogPoint, Role};
use crate::engine::group::{Group, grant_message, nonce_message};
use crate::engine::joining::Joining;
use crate::engine::replication::Asked;
use crate::engine::{
    CommandError, Context, InboundId, MAX_PRESENT_BYTES, Merge, Parts, Redeem, RefuseReason, Replica, Reply,
    Request, Response, Store, StoredEvent,
};
use crate::ids::{DeviceId, Dot, EventId, GroupId, ShortId};
use crate::ledger::{
    EventKind, Grant, GrantVia, Header, Invite, Item, Keep, Left, LogHead, LogState, Person, Revoke,
    SignedEvent,
};
use crate::merkle::Peaks;
use crate::signature;
use crate::time::Now;

/// What a new member's Grant contains.
#[derive(Debug)]
pub(super) struct NewMember {
    pub(super) role: Role,
    /// The name that it sent.
    pub(super) name: String,
    pub(super) via: GrantVia,
    /// The person whose device it is, if given; for a device that redeems an invite, taken from the invite.
    pub(super) person: Option<Person>,
}

impl Replica {
    pub(super) fn chain_events(&self, device: &DeviceId, store: Store<'_>) -> Vec<StoredEvent> {
        let Some(group) = &self.group else {
            return Vec::new();
        };
        let mut chain: BTreeMap<(u64, EventId), StoredEvent> = BTreeMap::new();
        let mut open = vec![*device];
        let mut visited = BTreeSet::new();
        while let Some(device) = open.pop() {
            if !visited.insert(device) {
                continue;
            }
            for grant in group.grants(&device) {
                let invite = grant
                    .invite
                    .as_ref()
                    .and_then(|key| group.invite(key))
                    .map(|known| known.dot);
                let genesis = Dot {
                    device: group.founder().unwrap_or(device).short(),
                    seq: 0,
                    item: 0,
                };
                for dot in [Some(grant.place.unwrap_or(genesis)), invite]
                    .into_iter()
                    .flatten()
                {
                    let Some(stored) = store.event(dot.device, dot.seq) else {
                        continue;
                    };
                    open.push(stored.author);
                    if let Ok(read) = stored.event.read_stored() {
                        chain.insert((read.header.hlc.bits(), stored.id), stored);
                    }
                }
            }
        }
        chain.into_values().collect()
    }

    /// Returns whether none of these events conflicts with a known event at the same place in the log of a device that lost
    /// rights: such a device could sign an event for a time when it still had them. If it lost none, both events count,
    /// because its log forked.
    pub(super) fn contradicts_nothing(&self, events: &[SignedEvent], store: Store<'_>) -> bool {
        let lost = |author: &DeviceId| {
            let mut grants = self.group.iter().flat_map(|group| group.grants(author));
            grants.any(|grant| !grant.is_current())
        };
        events.iter().all(|event| {
            let Ok(header) = Header::from_bytes(&event.header) else {
                return false;
            };
            let known = store.event(header.author.short(), header.seq);
            known.is_none_or(|known| known.id == event.id()) || !lost(&header.author)
        })
    }
}

impl Joining {
    /// A repeated hello gets the same nonce, because the redemption for the first may still be in flight.
    pub(in crate::engine) fn join_hello(&mut self, from: DeviceId, id: InboundId, cx: &mut Context<'_>) {
        let fresh = cx.random.bytes32();
        let nonce = self.take_nonce(&from).unwrap_or(fresh);
        if self.nonces.len() >= MAX_NONCES {
            self.nonces.pop_front();
        }
        self.nonces.push_back((from, nonce));
        cx.respond(id, Response::Challenge { nonce });
    }

    fn take_nonce(&mut self, device: &DeviceId) -> Option<[u8; 32]> {
        let index = self.nonces.iter().position(|(to, _)| to == device)?;
        self.nonces.remove(index).map(|(_, nonce)| nonce)
    }

    fn check_redeem(
        &mut self,
        from: DeviceId,
        redeem: &Redeem,
        now: Now,
        merge: &Merge,
    ) -> Result<Role, RefuseReason> {
        let group = merge.replica.group.as_ref().ok_or(RefuseReason::Busy)?;
        if group.id != redeem.group {
            return Err(RefuseReason::OtherGroup);
        }
        let nonce = self.take_nonce(&from).ok_or(RefuseReason::Busy)?;
        let live = group.invite(&redeem.invite).ok_or(RefuseReason::BadInvite)?;
        if !signature::holds(
            &redeem.invite,
            &redeem.grant_sig,
            &grant_message(&group.id, &from),
        ) {
            return Err(RefuseReason::BadInvite);
        }
        // The ticket is valid, but the device signed an earlier nonce; it will try again.
        if !signature::holds(
            &redeem.invite,
            &redeem.nonce_sig,
            &nonce_message(&nonce, &group.id, &from),
        ) {
            return Err(RefuseReason::Busy);
        }
        if group.is_member(&from) {
            return Ok(live.invite.role);
        }
        if live.invite.expires_ms.is_some_and(|ms| ms <= now.wall_ms) {
            return Err(RefuseReason::Expired);
        }
        if group.uses(&redeem.invite) >= live.invite.max_uses {
            return Err(RefuseReason::UsedUp);
        }
        if !group.could_admit(&merge.replica.next_own_log(), &redeem.invite) {
            let strong = group
                .role(&merge.replica.me)
                .is_some_and(|mine| mine >= Role::Admin);
            let reason = if strong {
                RefuseReason::BadInvite
            } else {
                RefuseReason::MayNotAdmit
            };
            return Err(reason);
        }
        Ok(live.invite.role)
    }
}

impl Parts {
    pub(in crate::engine) fn create_invite(
        &mut self,
        invite: Invite,
        secret: [u8; 32],
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if invite.role == Role::Owner || invite.max_uses == 0 {
            return Err(CommandError::Invalid(
                "An invite needs the role admin, editor or viewer, and at least one use",
            ));
        }
        if !group.may_give(&self.merge.replica.me, invite.role, &invite.scopes) {
            return Err(CommandError::NotAllowed);
        }
        if self.merge.replica.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        let group = group.id;
        self.joining.is_meant_to_be_here(cx);
        self.publish(EventKind::Admin, vec![Item::Invite(invite)], cx);
        Ok(Reply::Invited { group, secret })
    }

    pub(in crate::engine) fn join_redeem(
        &mut self,
        from: DeviceId,
        id: InboundId,
        redeem: &Redeem,
        cx: &mut Context<'_>,
    ) {
        let response = match self.joining.check_redeem(from, redeem, cx.now, &self.merge) {
            Ok(role) => {
                let via = GrantVia::Invite {
                    key: redeem.invite,
                    sig: redeem.grant_sig,
                };
                let member = NewMember {
                    role,
                    name: redeem.name.clone(),
                    via,
                    person: None,
                };
                self.admit(from, member, cx)
            }
            Err(reason) => Response::Refused(reason),
        };
        cx.respond(id, response);
    }

    pub(in crate::engine) fn join_trust_lan(
        &mut self,
        from: DeviceId,
        id: InboundId,
        name: String,
        cx: &mut Context<'_>,
    ) {
        let local = self.peers.get(&from).is_some_and(|peer| peer.local);
        let may = self
            .merge
            .replica
            .my_role()
            .is_some_and(|mine| mine.may_give(Role::Editor));
        let known = self
            .merge
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&from));
        let response = if self.joining.gives_way(&from, &self.merge) {
            Response::Refused(RefuseReason::Busy)
        } else if self.joining.trust_lan && local && (may || known) {
            let member = NewMember {
                role: Role::Editor,
                name,
                via: GrantVia::Author,
                person: None,
            };
            self.admit(from, member, cx)
        } else {
            Response::Refused(RefuseReason::MayNotAdmit)
        };
        cx.respond(id, response);
    }

    /// Makes a device a member, unless it is one, and returns the events that prove its membership.
    pub(super) fn admit(&mut self, device: DeviceId, member: NewMember, cx: &mut Context<'_>) -> Response {
        let NewMember {
            role,
            mut name,
            via,
            mut person,
        } = member;
        while name.len() > crate::ledger::MAX_NAME {
            name.pop();
        }
        if !self
            .merge
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&device))
        {
            if self.merge.replica.own_events_missing() > 0 {
                return Response::Refused(RefuseReason::Busy);
            }
            let group = self.merge.replica.group.as_ref();
            let scopes = match &via {
                GrantVia::Invite { key, .. } => {
                    let invite = group.and_then(|group| Some(&group.invite(key)?.invite));
                    person = invite.and_then(|invite| invite.person.clone());
                    invite.map(|invite| invite.scopes.clone())
                }
                GrantVia::Author => {
                    group.and_then(|group| group.scopes_to_give(&self.merge.replica.me, role))
                }
            };
            let grant = Item::Grant(Grant {
                device,
                role,
                name,
                via,
                scopes: scopes.unwrap_or_default(),
                flags: GrantFlags::default(),
                person,
            });
            self.joining.is_meant_to_be_here(cx);
            self.publish(EventKind::Admin, vec![grant], cx);
        }
        Response::Accepted {
            events: self.chain_of(&device, cx.store()),
        }
    }

    /// Returns the admin events that lead from genesis to a device's Grant, in the order in which they are to be sent.
    pub(super) fn chain_of(&self, device: &DeviceId, store: Store<'_>) -> Vec<SignedEvent> {
        let chain = self.merge.replica.chain_events(device, store);
        self.in_causal_order(chain.into_iter().map(|stored| stored.event).collect(), store)
    }

    /// Sends the events that prove this device's membership to a member that does not know of it.
    pub(in crate::engine) fn present(&mut self, to: DeviceId, cx: &mut Context<'_>) {
        let me = self.merge.replica.me;
        let events = self.chain_of(&me, cx.store());
        let size: usize = events.iter().map(SignedEvent::len).sum();
        if !events.is_empty() && size <= MAX_PRESENT_BYTES {
            self.peers
                .ask(to, Asked::Present, Request::Present { events }, cx);
        }
    }

    pub(in crate::engine) fn present_received(
        &mut self,
        from: DeviceId,
        id: InboundId,
        events: &[SignedEvent],
        cx: &mut Context<'_>,
    ) {
        let Some(group) = &self.merge.replica.group else {
            cx.respond(id, Response::Refused(RefuseReason::Busy));
            self.joining
                .shown_other_group(from, events, &self.merge, &mut self.peers, cx);
            return;
        };
        if self.merge.replica.is_member(&from) {
            cx.respond(id, Response::Accepted { events: Vec::new() });
            return;
        }
        let lets_in = |known| read_chain(group.id, known, events).is_some_and(|shown| shown.is_member(&from));
        let shown = self.merge.replica.contradicts_nothing(events, cx.store()) && lets_in(Some(group));
        // A device that was admitted by a removed one may have no Grant here, and must receive the removal that invalidated
        // its own.
        if !shown && (group.was_granted(&from) || lets_in(None)) {
            let events = self.removal_of(&from, cx.store());
            cx.respond(id, Response::Removed { events });
            return;
        }
        if !shown || self.merge.replica.presented.len() >= MAX_PRESENTED {
            cx.respond(id, Response::Refused(RefuseReason::NotMember));
            if !shown {
                self.joining
                    .shown_other_group(from, events, &self.merge, &mut self.peers, cx);
            }
            return;
        }
        self.merge.replica.presented.insert(from);
        cx.respond(id, Response::Accepted { events: Vec::new() });
        self.enter_group(cx);
    }
}

/// Evaluates a chain of admin events without the logs that contain them, in addition to what is known of the group; `None` if
/// one is malformed, not signed, or founds another group. The result suffices to let a device request the ledger, which then
/// confirms or refutes it.
pub(super) fn read_chain(group: GroupId, known: Option<&Group>, events: &[SignedEvent]) -> Option<Group> {
    let mut shown = known.cloned().unwrap_or_else(|| Group::new(group));
    let size: usize = events.iter().map(SignedEvent::len).sum();
    if size > MAX_PRESENT_BYTES {
        return None;
    }
    let mut before: BTreeMap<ShortId, u64> = BTreeMap::new();
    let mut listed: BTreeMap<ShortId, BTreeMap<ShortId, u64>> = BTreeMap::new();
    let mut next_seqs: BTreeMap<ShortId, u64> = BTreeMap::new();
    for event in events {
        let verified = event.verify(&group).ok()?;
        let header = &verified.header;
        // The logs are not available, so these events count as seen: earlier ones in the chain that gave rights, and those
        // that the author's headers list. Earlier events that took rights may be concurrent; only devices that received a
        // Grant from their author have certainly seen them. The order of the chain accounts for that.
        let own = listed.entry(header.author.short()).or_default();
        for other in &header.seen {
            raise(own, other.device, other.next_seq);
        }
        for (device, head) in retained_heads(&verified.body.items) {
            raise(own, device.short(), head.size);
        }
        let mut seen = before.clone();
        for (device, next) in own {
            raise(&mut seen, *device, *next);
        }
        let mut log = LogState {
            peaks: Peaks::unknown(header.seq + 1),
            seen,
            ..LogState::empty(header.author)
        };
        // The events of one log are sent in order, so this one belongs to another branch of a forked log.
        let next = next_seqs.entry(log.name).or_default();
        if header.seq < *next && !shown.has_event(&verified) {
            let left = Left {
                log: log.name,
                size: header.seq,
            };
            log.left = Some(left);
            log.name = ShortId::from_slice(&verified.id.as_bytes()[..ShortId::LEN]).ok()?;
            shown.add_forks(log.fork().map(|fork| (log.name, fork)));
        }
        *next = (*next).max(header.seq + 1);
        if !shown.has_event(&verified) {
            // An author that retains the events up to a head has received them.
            let point = |device: &DeviceId, head: &LogHead| LogPoint {
                log: device.short(),
                size: head.size,
            };
            shown.apply(&verified, &log, |device, head| Some(point(device, head)));
        }
        let (author, next) = (header.author.short(), header.seq + 1);
        if !verified.body.items.iter().any(takes_rights) {
            raise(&mut before, author, next);
        }
        for item in &verified.body.items {
            if let Item::Grant(grant) = item {
                raise(listed.entry(grant.device.short()).or_default(), author, next);
            }
        }
    }
    Some(shown)
}

/// Returns the role in a device's newest grant. A chain also contains grants that were ended, but not what ended them.
pub(super) fn newest_role(events: &[SignedEvent], device: &DeviceId) -> Option<Role> {
    let read = events.iter().rev().filter_map(|event| event.read_stored().ok());
    let mut items = read.flat_map(|event| event.body.items.into_iter().rev());
    items.find_map(|item| match item {
        Item::Grant(grant) if grant.device == *device => Some(grant.role),
        _ => None,
    })
}

fn raise(seen: &mut BTreeMap<ShortId, u64>, device: ShortId, next_seq: u64) {
    let known = seen.entry(device).or_default();
    *known = next_seq.max(*known);
}

/// Returns the heads up to which Revokes retain the logs of the removed devices.
fn retained_heads(items: &[Item]) -> impl Iterator<Item = (DeviceId, LogHead)> + '_ {
    let revokes = items.iter().filter_map(|item| match item {
        Item::Revoke(Revoke {
            device,
            keep: Keep::Heads(heads),
            ..
        }) => Some((*device, heads)),
        _ => None,
    });
    revokes.flat_map(|(device, heads)| heads.iter().map(move |head| (device, *head)))
}

pub(super) fn takes_rights(item: &Item) -> bool {
    matches!(item, Item::Revoke(_) | Item::Cancel { .. })
}
