//! How a device founds a group or becomes a member of one (docs/internals/merge.md; docs/internals/joining.md).
//!
//! A joiner proves that it holds an invite's key, and receives the signed admin events that lead from genesis to its Grant.
//! It then leaves its own group of one, fetches the new group's ledger, and only then scans its folder.

mod admit;
mod byname;
mod causal_order;
mod elsewhere;
mod handshake;
mod lan;
mod leave;
mod membership;
mod recovering;
mod removal;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use self::admit::{newest_role, read_chain};
use self::byname::{Asking, Requests};
pub use self::byname::{JoinRequest, LanDevice, PairCode, PairCommand, PairError, PairReply};
use self::elsewhere::Elsewhere;
use self::handshake::ActiveJoin;
use self::lan::LAN_QUIET;
use super::group::{Group, grant_message, nonce_message};
use super::publish::JOIN_COUNTS;
use super::replication::Asked;
use super::{
    CommandError, CommandId, Context, Folder, Merge, Output, OwnLogSize, Parts, Peers, Pending, Phase,
    RecoveredInstall, RecoverySecret, Redeem, RefuseReason, Reply, Request, RequestFailed, Response,
    member_set,
};
use crate::access::{GrantFlags, Role, Scopes};
use crate::ids::{DeviceId, GroupId};
use crate::ledger::{EventKind, Genesis, Grant, GrantVia, Item, SignedEvent};
use crate::signature;
use crate::ticket::Ticket;
use crate::time::BootInstant;

/// Setting: the evaluated group.
pub(super) const GROUP: &str = "group";
/// Setting: present until the folder has been compared with the group's ledger: after a join, or when the state was bound to
/// another folder ([`COMPARE_NOW`]).
pub const COMPARE: &str = "joining";
/// The value of [`COMPARE`] when the ledger need not be completed first; otherwise it is empty.
pub const COMPARE_NOW: &[u8] = &[1];
/// Setting: devices that proved their membership before their Grant arrived in the ledger, 32 bytes each.
pub(super) const PRESENTED: &str = "presented";
/// Setting: addresses to keep dialling, one per line.
const DIAL: &str = "dial";
/// Setting: the secret half of the recovery key, until its words have been written down.
pub(super) const RECOVERY: &str = "recovery";

/// Setting: the group that this device left by command.
const LEFT: &str = "left";

/// The maximum number of nonces that were sent but not redeemed.
const MAX_NONCES: usize = 64;
/// The maximum number of devices that proved their membership but whose Grant has not arrived.
const MAX_PRESENTED: usize = 64;
/// The maximum number of addresses that are stored.
const MAX_DIAL: usize = 64;

/// The state of founding, joining and leaving groups.
#[derive(Debug, Default)]
pub(super) struct Joining {
    pub(super) name: String,
    /// Whether its user renamed it, which overrides the configuration.
    pub(super) is_renamed: bool,
    pub(super) trust_lan: bool,
    pub(super) lan_pairing: bool,
    /// Nonces that were sent but not redeemed, oldest first.
    nonces: VecDeque<(DeviceId, [u8; 32])>,
    active: Option<ActiveJoin>,
    must_compare: bool,
    /// Whether the folder can be compared at once, because the ledger is already complete.
    pub(super) compare_now: bool,
    dial: Vec<String>,
    /// Devices of the local network that are willing to share a group, with their groups and the times of their last
    /// announcements.
    lan: BTreeMap<DeviceId, (Option<GroupId>, BootInstant)>,
    lan_found_at: Option<BootInstant>,
    lan_asked: bool,
    /// When this device founded a group because nobody else on the local network had one.
    lan_founded_at: Option<BootInstant>,
    /// The device of the local network that was last asked for admission after a quiet period.
    lan_last: Option<DeviceId>,
    /// The group that this device left by command; it does not join it again by itself.
    left: Option<GroupId>,
    elsewhere: Elsewhere,
    /// A join by name that is in progress.
    asking: Option<Asking>,
    /// The device to notify that a join by name was cancelled, and since when.
    to_cancel: Option<(DeviceId, BootInstant)>,
    /// Open requests of other devices to join.
    pub(super) requests: Requests,
    /// The events by which other devices proved that this device is no longer a member, though its own ledger does not
    /// contain its removal.
    pub(super) removed: Option<Vec<SignedEvent>>,
    /// The secret of the recovery key, until its words have been written down.
    pub(super) recovery: Option<RecoverySecret>,
}

impl Joining {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let dial = settings.get(DIAL).map(|bytes| {
            String::from_utf8_lossy(bytes)
                .lines()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        });
        Self {
            dial: dial.unwrap_or_default(),
            must_compare: settings.contains_key(COMPARE),
            compare_now: settings.get(COMPARE).is_some_and(|value| value == COMPARE_NOW),
            removed: removal::shown_before(settings),
            recovery: settings
                .get(RECOVERY)
                .and_then(|bytes| RecoverySecret::from_slice(bytes)),
            left: settings
                .get(LEFT)
                .and_then(|bytes| <[u8; 32]>::try_from(&bytes[..]).ok())
                .map(GroupId::new),
            elsewhere: Elsewhere::recover(settings),
            ..Self::default()
        }
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let join = self
            .active
            .as_ref()
            .map(|join| (join.deadline.min(join.again), "join"));
        let lan = self
            .lan_found_at
            .map(|at| (at, "found a group on the local network"));
        let asking = self.asking.as_ref().map(|asking| (asking.due(), "join by name"));
        let to_cancel = self
            .to_cancel
            .map(|(_, since)| (since, "take a join by name back"));
        let lapse = self
            .requests
            .deadline()
            .map(|at| (at, "drop a request to be let in"));
        let all = join.into_iter().chain(lan).chain(asking).chain(to_cancel);
        all.chain(lapse).min()
    }
}

impl Folder {
    fn scan(&mut self, joining: bool, merge: &Merge, cx: &mut Context<'_>) {
        self.phase = Phase::Scanning { joining };
        self.ignoring.load_group_versions(merge, cx.store());
        if !self.ignoring.is_walking() && !self.defer_scan() {
            self.ask_scan(cx);
        }
    }
}

impl Joining {
    /// Returns whether a join is in progress.
    pub(super) const fn is_joining(&self) -> bool {
        self.active.is_some() || self.asking.is_some()
    }

    fn keep_join_settings(&mut self, pending: &mut Pending, merge: &Merge) {
        let Some(group) = &merge.replica.group else {
            return;
        };
        let bytes = group.to_bytes();
        pending.set_setting(GROUP, Some(bytes));
        pending.set_setting(COMPARE, Some(Vec::new()));
        let presented = merge
            .replica
            .presented
            .iter()
            .flat_map(|id| *id.as_bytes())
            .collect();
        pending.set_setting(PRESENTED, Some(presented));
        pending.set_setting(DIAL, Some(self.dial.join("\n").into_bytes()));
    }

    /// Handles that the folder has been compared.
    pub(super) const fn compared(&mut self) {
        self.must_compare = false;
    }

    /// Returns whether the folder will be compared when the ledger is complete.
    pub(super) fn is_about_to_compare(&self, folder: &Folder) -> bool {
        folder.phase == Phase::CatchingUp && self.must_compare
    }
}

impl Joining {
    /// Starts to redeem a ticket. A result that is known at once is returned as the error.
    pub(super) fn start_join(
        &mut self,
        id: CommandId,
        ticket: &str,
        merge: &Merge,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Result<(), Result<Reply, CommandError>> {
        let ticket = Ticket::parse(ticket).map_err(|_| Err(CommandError::BadTicket))?;
        if self.is_joining() {
            return Err(Err(CommandError::Busy));
        }
        match &merge.replica.group {
            Some(group) if group.id == ticket.group => {
                // A device without a role was admitted by a Grant that no longer counts, and needs another.
                if let Some(role) = group.role(&merge.replica.me)
                    && folder.phase != Phase::Removed
                {
                    let group = group.id;
                    return Err(Ok(Reply::Joined { group, role }));
                }
            }
            Some(group) if group.members().count() > 1 => return Err(Err(CommandError::AlreadyInGroup)),
            Some(_) | None => {}
        }
        for address in &ticket.addresses {
            cx.emit(Output::Dial {
                address: address.clone(),
            });
        }
        self.lan_found_at = None;
        self.active = Some(ActiveJoin::new(ticket, id, cx.now.boot));
        peers.request_nonces(cx);
        Ok(())
    }

    /// Handles the connection of a device that is not a member.
    pub(super) fn stranger_connected(
        &mut self,
        device: DeviceId,
        merge: &Merge,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if self.active.is_some() {
            peers.request_nonce(device, cx);
        } else {
            self.ask_lan(device, merge, peers, cx);
            self.pair_connected(device, merge, peers, cx);
        }
    }

    pub(super) fn redeem(
        &mut self,
        to: DeviceId,
        nonce: &[u8; 32],
        merge: &Merge,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let Some(join) = &self.active else { return };
        let key = signature::key_pair(&join.ticket.secret);
        let group = join.ticket.group;
        let redeem = Redeem {
            group,
            invite: key.verifying_key().to_bytes(),
            name: self.name.clone(),
            nonce_sig: signature::sign(&key, &nonce_message(nonce, &group, &merge.replica.me)),
            grant_sig: signature::sign(&key, &grant_message(&group, &merge.replica.me)),
        };
        peers.ask(to, Asked::Redeem, Request::JoinRedeem(Box::new(redeem)), cx);
    }
}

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
            self.recover_install(install, cx);
        }
        self.peers.meet(cx.now.boot);
        self.enter_group(cx);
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

    /// Passes the group's members to the network service.
    fn enter_group(&mut self, cx: &mut Context<'_>) {
        let Some(group) = &self.merge.replica.group else {
            return;
        };
        let members = member_set(group, &self.merge.replica.presented, &self.merge.replica.me);
        let id = group.id;
        cx.emit(Output::Members(members));
        if self.joining.trust_lan {
            cx.emit(Output::Announce { group: Some(id) });
        }
    }

    /// Founds a group with only this device.
    fn found_group(&mut self, cx: &mut Context<'_>) {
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
        self.enter_group(cx);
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
                if self.folder.phase == Phase::Removed && !self.has_departed() {
                    self.admitted_again(cx);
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
            self.admitted_again(cx);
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
        self.enter_group(cx);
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

    /// Deletes the settings of a join, once the folder has been compared and its new files are published. Not earlier: after
    /// a restart between the two, the files must be compared again, or they would be taken for edits.
    pub(super) fn forget_joining(&mut self, cx: &mut Context<'_>) {
        cx.pending.set_setting(COMPARE, None);
        cx.pending.set_setting(JOIN_COUNTS, None);
        cx.pending.set_setting(PRESENTED, None);
    }
}
