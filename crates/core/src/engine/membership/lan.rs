//! Joining without a ticket, between devices of the local network that trust each other (`--trust-lan`).
//!
//! Of the waiting devices, the one with the smallest id founds a group, and the others ask it for admission. If there is a
//! group already, its devices are asked in turn, since some may not be allowed to admit others. Admitting a device reopens
//! the connection to it, which may lose the response, so a device repeats its request until it is in a group, and does not
//! found one while it is connected to a device that has one. If it has founded one nevertheless and is alone in it, it leaves
//! that group when a device that admitted it connects, or when it hears of another group soon after.

use super::Joining;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::Request;
use crate::engine::peers::{Asked, Peers};
use crate::engine::replica::group::Group;
use crate::engine::timers;
use crate::ids::{DeviceId, GroupId};
use crate::ledger::{EventKind, Header, SignedEvent};

/// The maximum number of devices of the local network that are remembered.
const MAX_LAN: usize = 256;

impl Joining {
    /// Returns whether this device is in no group with others, and is not joining one.
    pub(in crate::engine) fn is_alone(&self, global: &GlobalState) -> bool {
        let alone = |group: &Group| group.members().count() == 1 && group.is_member(&global.replica.me);
        !self.is_joining() && global.replica.group.as_ref().is_none_or(alone)
    }

    /// Handles the announcement of a device of the local network.
    pub(in crate::engine) fn lan_peer(
        &mut self,
        device: DeviceId,
        group: Option<GroupId>,
        global: &mut GlobalState,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if !self.trust_lan || (self.lan.len() >= MAX_LAN && !self.lan.contains_key(&device)) {
            return;
        }
        let known = self.lan.insert(device, (group, cx.now.boot));
        if folder.state.phase != Phase::NoGroup || global.replica.group.is_some() {
            return;
        }
        if known.map(|(group, _)| group) != Some(group) {
            self.lan_found_at = Some(cx.now.boot.after(timers::LAN_QUIET));
        }
        self.ask_lan(device, global, peers, cx);
    }

    /// Asks a device of the local network for admission, if it has a group and this device has none.
    pub(super) fn ask_lan(
        &mut self,
        device: DeviceId,
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let has_group = self.lan.get(&device).is_some_and(|(group, _)| group.is_some());
        if has_group && global.replica.group.is_none() {
            self.ask_admission(device, peers, cx);
        }
    }

    /// Returns whether this device refuses another one because it is itself asking to leave the group that it has just founded.
    /// Of two that ask each other, the one with the smaller id admits.
    pub(in crate::engine) fn gives_way(&self, from: &DeviceId, global: &GlobalState) -> bool {
        self.lan_asked && *from < global.replica.me && self.is_alone(global)
    }

    /// Returns the devices of the local network that are in a group which passes the test.
    pub(in crate::engine) fn grouped(&self, is_wanted: impl Fn(DeviceId, GroupId) -> bool) -> Vec<DeviceId> {
        let groups = self
            .lan
            .iter()
            .filter_map(|(id, (group, _))| Some((*id, (*group)?)));
        groups
            .filter(|(id, group)| is_wanted(*id, *group))
            .map(|(id, _)| id)
            .collect()
    }

    /// Asks the next of these devices that is connected, in the order of their ids: the last one asked may not be allowed to
    /// admit others.
    pub(in crate::engine) fn ask_next(
        &mut self,
        mut grouped: Vec<DeviceId>,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        grouped.retain(|device| peers.get(device).is_some());
        let after = |device: &&DeviceId| Some(**device) > self.lan_last;
        if let Some(device) = grouped.iter().find(after).or(grouped.first()) {
            self.lan_last = Some(*device);
            self.ask_admission(*device, peers, cx);
        }
    }

    /// Asks a device of the local network for admission, unless another such request is open.
    fn ask_admission(&mut self, device: DeviceId, peers: &mut Peers, cx: &mut Context<'_>) {
        if self.trust_lan && !self.lan_asked && peers.get(&device).is_some() {
            self.lan_asked = true;
            let name = self.name.clone();
            peers.ask(device, Asked::TrustLan, Request::JoinTrustLan { name }, cx);
        }
    }

    /// Handles a member of another group that presents its grants. It does so because it admitted this device, which did not
    /// get the response. A device that is alone in its group asks again.
    pub(super) fn shown_other_group(
        &mut self,
        from: DeviceId,
        events: &[SignedEvent],
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if self.left.is_some() && founded_by(events) == self.left {
            return;
        }
        let local = peers.get(&from).is_some_and(|peer| peer.local);
        if local && self.is_alone(global) {
            self.ask_admission(from, peers, cx);
        }
    }

    /// Asks for admission to another group, if this device founded its own a moment ago and is still alone in it: devices that
    /// find each other only after the quiet period found one each. The device with the greater id asks first. The other one asks
    /// if that has not helped, since a group with several members does not give way.
    pub(in crate::engine) fn look_for_earlier_group(
        &mut self,
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let since = self.lan_founded_at.map(|at| cx.now.boot.since(at));
        let Some(since) = since.filter(|since| *since < timers::LAN_WAIT && self.is_alone(global)) else {
            self.lan_found_at = None;
            return;
        };
        let me = global.replica.me;
        let ours = global.replica.group.as_ref().map(|group| group.id);
        let left = self.left;
        let others = self.grouped(|device, group| {
            let is_other = Some(group) != ours && Some(group) != left;
            is_other && (device < me || since >= timers::LAN_WAIT / 2)
        });
        self.lan_found_at = Some(cx.now.boot.after(timers::LAN_QUIET));
        self.ask_next(others, peers, cx);
    }
}

/// Returns the group that one of these events founds.
pub(in crate::engine) fn founded_by(events: &[SignedEvent]) -> Option<GroupId> {
    let founds = |event: &&SignedEvent| {
        Header::from_bytes(&event.header).is_ok_and(|header| header.kind == EventKind::Genesis)
    };
    events.iter().find(founds).map(|event| event.id().as_group())
}
