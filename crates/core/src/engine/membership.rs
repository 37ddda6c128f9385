//! How a device founds a group or becomes a member of one (docs/internals/merge.md; docs/internals/joining.md).
//!
//! A joiner proves that it holds an invite's key, and receives the signed admin events that lead from genesis to its Grant.
//! It then leaves its own group of one, fetches the new group's ledger, and only then scans its folder.

pub(super) mod admit;
pub(super) mod commands;
mod departure;
pub(super) mod elsewhere;
pub(super) mod entry;
mod first_scan;
mod grants;
pub(super) mod handshake;
pub(super) mod identity;
pub(super) mod lan;
pub(super) mod leaving;
mod pairing;
pub(super) mod removal;
pub(super) mod startup;

use std::collections::{BTreeMap, VecDeque};

use self::elsewhere::Elsewhere;
use self::handshake::ActiveJoin;
use self::identity::renamed;
use self::pairing::asking::Asking;
use self::pairing::requests::Requests;
use self::removal::shown_before;
use crate::engine::context::Context;
use crate::engine::context::pending::Pending;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unpublished::gap::GAP;
use crate::engine::global::GlobalState;
use crate::engine::io::{
    CommandError, CommandId, EngineConfig, Output, RecoverySecret, Redeem, Reply, Request,
};
use crate::engine::peers::{Asked, Peers};
use crate::engine::replica::group::role_changes::nonce_message;
use crate::engine::replica::{COMPARE, COMPARE_NOW, GROUP, PRESENTED, Replica, member_set};
use crate::ids::{DeviceId, GroupId};
use crate::ledger::{MAX_NAME, SignedEvent, grant_message};
use crate::signature;
use crate::ticket::Ticket;
use crate::time::BootInstant;

/// Setting: addresses to keep dialling, one per line.
const DIAL: &str = "dial";
/// Setting: the secret half of the recovery key, until its words have been written down. It is empty if the store was
/// replaced, so that a secret may have been lost with it.
pub(super) const RECOVERY: &str = "recovery";
/// Setting: the group that this device left by command.
pub(super) const LEFT: &str = "left";
/// The maximum number of nonces that were sent but not redeemed.
const MAX_NONCES: usize = 64;
/// The maximum number of devices that proved their membership but whose Grant has not arrived.
const MAX_PRESENTED: usize = 64;

/// The state of founding, joining and leaving groups.
#[derive(Debug, Default)]
pub(super) struct Joining {
    pub(super) name: String,
    /// Whether its user renamed it, which overrides the configuration.
    pub(super) is_renamed: bool,
    pub(super) trust_lan: bool,
    pub(super) lan_pairing: bool,
    /// Nonces that were sent but not redeemed, oldest first.
    pub(super) nonces: VecDeque<(DeviceId, [u8; 32])>,
    pub(super) active: Option<ActiveJoin>,
    pub(super) must_compare: bool,
    /// Whether the folder can be compared at once, because the ledger is already complete.
    pub(super) compare_now: bool,
    /// Whether this run began after a gap and has not joined since. The device may have been removed meanwhile, so a ticket for
    /// its own group must be redeemed.
    pub(super) is_resumed: bool,
    pub(super) dial: Vec<String>,
    /// Devices of the local network that are willing to share a group, with their groups and the times of their last
    /// announcements.
    pub(super) lan: BTreeMap<DeviceId, (Option<GroupId>, BootInstant)>,
    pub(super) lan_found_at: Option<BootInstant>,
    pub(super) lan_asked: bool,
    /// When this device founded a group because nobody else on the local network had one.
    pub(super) lan_founded_at: Option<BootInstant>,
    /// The device of the local network that was last asked for admission after a quiet period.
    pub(super) lan_last: Option<DeviceId>,
    /// The group that this device left by command; it does not join it again by itself.
    pub(super) left: Option<GroupId>,
    pub(super) elsewhere: Elsewhere,
    /// A join by name that is in progress.
    pub(super) asking: Option<Asking>,
    /// The device to notify that a join by name was cancelled, and since when.
    pub(super) to_cancel: Option<(DeviceId, BootInstant)>,
    /// Open requests of other devices to join.
    pub(super) requests: Requests,
    /// The events by which other devices proved that this device is no longer a member, though its own ledger does not
    /// contain its removal.
    pub(super) removed: Option<Vec<SignedEvent>>,
    /// The secret of the recovery key, until its words have been written down.
    pub(super) recovery: Option<RecoverySecret>,
    /// Whether the absence of that secret proves nothing, because the store was replaced.
    pub(super) may_have_lost_recovery: bool,
    /// Whether the ledger is known to name all phrases that were written down from this device.
    pub(super) has_recorded_phrases: bool,
    /// The public key of an existing phrase, for the first group that this run founds.
    pub(super) reused_recovery: Option<DeviceId>,
}

impl Joining {
    pub(super) fn recover(
        config: &EngineConfig,
        settings: &BTreeMap<String, Vec<u8>>,
        replica: &Replica,
    ) -> Self {
        let renamed = renamed(settings, replica.group.as_ref(), &replica.me);
        let is_renamed = renamed.is_some();
        let mut name = renamed.unwrap_or(config.name.clone());
        while name.len() > MAX_NAME {
            name.pop();
        }
        let dial = settings.get(DIAL).map(|bytes| {
            String::from_utf8_lossy(bytes)
                .lines()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        });
        Self {
            name,
            is_renamed,
            trust_lan: config.trust_lan,
            lan_pairing: config.lan_pairing,
            dial: dial.unwrap_or_default(),
            must_compare: settings.contains_key(COMPARE),
            compare_now: settings
                .get(COMPARE)
                .is_some_and(|value| value.starts_with(COMPARE_NOW)),
            is_resumed: settings.contains_key(GAP),
            removed: shown_before(settings),
            recovery: settings
                .get(RECOVERY)
                .and_then(|bytes| RecoverySecret::from_slice(bytes)),
            may_have_lost_recovery: settings.get(RECOVERY).is_some_and(Vec::is_empty),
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

    /// Returns whether a join is in progress.
    pub(super) const fn is_joining(&self) -> bool {
        self.active.is_some() || self.asking.is_some()
    }

    pub(super) fn keep_join_settings(&mut self, pending: &mut Pending, global: &GlobalState) {
        let Some(group) = &global.replica.group else {
            return;
        };
        let bytes = group.to_bytes();
        pending.set_setting(GROUP, Some(bytes));
        pending.set_setting(COMPARE, Some(Vec::new()));
        let presented = global
            .replica
            .presented
            .iter()
            .flat_map(|id| *id.as_bytes())
            .collect();
        pending.set_setting(PRESENTED, Some(presented));
        pending.set_setting(DIAL, Some(self.dial.join("\n").into_bytes()));
    }

    /// Handles that the folder has been compared.
    const fn compared(&mut self) {
        self.must_compare = false;
    }

    /// Returns whether the folder will be compared when the ledger is complete.
    pub(super) fn is_about_to_compare(&self, folder: &Folder) -> bool {
        folder.state.phase == Phase::CatchingUp && self.must_compare
    }

    /// Starts to redeem a ticket. A result that is known at once is returned as the error.
    pub(super) fn start_join(
        &mut self,
        id: CommandId,
        ticket: &str,
        global: &GlobalState,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Result<(), Result<Reply, CommandError>> {
        let ticket = Ticket::parse(ticket).map_err(|_| Err(CommandError::BadTicket))?;
        if self.is_joining() {
            return Err(Err(CommandError::Busy));
        }
        match &global.replica.group {
            Some(group) if group.id == ticket.group => {
                // A device without a role was admitted by a Grant that no longer counts, and needs another.
                if let Some(role) = group.role(&global.replica.me)
                    && folder.state.phase != Phase::Removed
                    && !(self.is_resumed && group.members().count() > 1)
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
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if self.active.is_some() {
            peers.request_nonce(device, cx);
        } else {
            self.ask_lan(device, global, peers, cx);
            self.pair_connected(device, global, peers, cx);
        }
    }

    pub(super) fn redeem(
        &mut self,
        to: DeviceId,
        nonce: &[u8; 32],
        global: &GlobalState,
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
            nonce_sig: signature::sign(&key, &nonce_message(nonce, &group, &global.replica.me)),
            grant_sig: signature::sign(&key, &grant_message(&group, &global.replica.me)),
        };
        peers.ask(to, Asked::Redeem, Request::JoinRedeem(Box::new(redeem)), cx);
    }

    /// Passes the group's members to the network service.
    pub(super) fn enter_group(&self, global: &GlobalState, cx: &mut Context<'_>) {
        let Some(group) = &global.replica.group else {
            return;
        };
        let members = member_set(group, &global.replica.presented, &global.replica.me);
        let id = group.id;
        cx.emit(Output::Members(members));
        if self.trust_lan {
            cx.emit(Output::Announce { group: Some(id) });
        }
    }
}
