//! Assigns connections to the folders that share a key and a port (docs/internals/folders.md).
//!
//! Every folder has its own swarm, and every connection belongs to one folder. After the TLS handshake the dialer sends a
//! [`Selector`], which only a device that knows the group's id can recognise. A connection that matches no folder goes to
//! the *lobby*: the folder that answers strangers, such as those that ask to join by name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use libp2p::PeerId;
use libp2p::core::ConnectedPoint;
use p2p_sync_core::ids::GroupId;
use tokio::sync::{mpsc, watch};

use super::sockets::Cut;
use super::upgrade::Upgraded;

/// Connections that wait for one folder's swarm. A folder that hangs loses further ones, and delays no other.
const INBOX: usize = 64;
const NONCE_LEN: usize = 16;

/// A nonce and a MAC of it under the group's id. Two selectors of one group cannot be linked without that id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Selector(pub(super) [u8; 32]);

impl Selector {
    /// Covers the dialer's key, so that the listener cannot replay the selector to a third device.
    fn new(nonce: [u8; NONCE_LEN], group: &GroupId, dialer: &PeerId) -> Self {
        let mut mac = blake3::Hasher::new_derive_key("p2p-sync folder selector 1");
        mac.update(group.as_bytes())
            .update(&nonce)
            .update(&dialer.to_bytes());
        let mut bytes = *mac.finalize().as_bytes();
        bytes[..NONCE_LEN].copy_from_slice(&nonce);
        Self(bytes)
    }

    fn matches(&self, group: &GroupId, dialer: &PeerId) -> bool {
        let nonce = std::array::from_fn(|at| self.0[at]);
        // Hashes are compared in constant time.
        blake3::Hash::from(Self::new(nonce, group, dialer).0) == self.0
    }
}

/// The listener's answer to a selector; its value is the byte that is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The connection goes to the folder of that group.
    Matched = 0,
    /// It goes to the lobby, where the dialer is a stranger.
    Stranger = 1,
    /// It goes to the lobby, whose group lists the dialer as a member.
    Member = 2,
}

/// A connection for another folder than the one whose transport accepted it.
pub(super) struct Arrival {
    pub(super) connection: Upgraded,
    pub(super) endpoint: ConnectedPoint,
    pub(super) ends: Option<(SocketAddr, SocketAddr)>,
    pub(super) cut: Arc<Cut>,
}

/// Identifies a folder within [`Routing`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SlotId(u64);

/// The folders of one key.
#[derive(Debug, Clone, Default)]
pub(super) struct Routing(Arc<Mutex<Table>>);

#[derive(Debug, Default)]
struct Table {
    next: u64,
    slots: BTreeMap<SlotId, Folder>,
    /// Groups of removed folders, whose logs only the removed folder's state may continue (I18).
    retired: BTreeSet<GroupId>,
    /// The devices that the user has paused.
    paused: watch::Sender<BTreeSet<PeerId>>,
    /// Connections whose assignment may turn out wrong when a folder starts or joins.
    provisional: Vec<Provisional>,
}

#[derive(Debug, Default)]
struct Folder {
    is_primary: bool,
    group: Option<GroupId>,
    /// The group that is being joined.
    joining: Option<GroupId>,
    members: BTreeSet<PeerId>,
    /// Peers whose connections were cut for a join.
    redial: BTreeSet<PeerId>,
    /// Dialled peers whose latest connection has no selector.
    relays: BTreeSet<PeerId>,
    /// `None` or closed while the folder is not running.
    inbox: Option<mpsc::Sender<Arrival>>,
}

#[derive(Debug)]
struct Provisional {
    slot: SlotId,
    peer: PeerId,
    kind: Kind,
    cut: Weak<Cut>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// This device dialled and reached a lobby.
    Dialled,
    /// The peer's selector matched no folder.
    Unmatched(Selector),
}

impl Folder {
    fn wanted(&self) -> Option<GroupId> {
        self.joining.or(self.group)
    }

    fn is_running(&self) -> bool {
        self.inbox.as_ref().is_some_and(|inbox| !inbox.is_closed())
    }
}

impl Table {
    /// A pause applies to all folders, so that a join cannot be cut off once it has made the device a member. It does not apply
    /// to a device that no folder lists, because nothing would show it.
    fn is_paused(&self, peer: &PeerId) -> bool {
        self.paused.borrow().contains(peer) && self.slots.values().any(|folder| folder.members.contains(peer))
    }

    fn lobby(&self) -> Option<SlotId> {
        let is_alone = self.slots.len() == 1;
        let mut slots = self.slots.iter();
        slots
            .find(|(_, folder)| folder.is_primary || is_alone)
            .map(|(id, _)| *id)
    }

    fn assign(&self, peer: &PeerId, selector: Selector) -> Option<(SlotId, Outcome)> {
        let is_meant = |folder: &Folder| {
            folder
                .wanted()
                .is_some_and(|group| selector.matches(&group, peer))
        };
        if let Some((id, _)) = self.slots.iter().find(|(_, folder)| is_meant(folder)) {
            return Some((*id, Outcome::Matched));
        }
        let lobby = self.lobby()?;
        match &self.slots[&lobby] {
            // The join would be sent to the wrong folder of the inviter.
            folder if folder.joining.is_some() => None,
            folder if folder.members.contains(peer) => Some((lobby, Outcome::Member)),
            _ => Some((lobby, Outcome::Stranger)),
        }
    }

    /// Returns whether a connection that `slot` dialled is usable.
    fn keeps(&self, slot: SlotId, peer: &PeerId, outcome: Outcome) -> bool {
        let Some(own) = self.slots.get(&slot) else {
            return false;
        };
        match outcome {
            _ if self.slots.len() == 1 => true,
            Outcome::Matched => true,
            // The peer would take this connection for that of another folder of this device.
            Outcome::Member => false,
            Outcome::Stranger => !own.members.contains(peer),
        }
    }

    fn remember(&mut self, slot: SlotId, peer: PeerId, kind: Kind, cut: &Arc<Cut>) {
        self.provisional.retain(|known| known.cut.strong_count() > 0);
        let cut = Arc::downgrade(cut);
        self.provisional.push(Provisional {
            slot,
            peer,
            kind,
            cut,
        });
    }

    /// Ends connections, so that they are made and assigned again. Returns their peers.
    fn reassign(&mut self, is_wrong: impl Fn(&Provisional) -> bool) -> BTreeSet<PeerId> {
        let wrong = self.provisional.extract_if(.., |known| is_wrong(known));
        let cut = wrong.filter_map(|known| known.cut.upgrade().map(|cut| cut.cut()).and(Some(known.peer)));
        cut.collect()
    }

    /// Ends the connections in other folders that are meant for `slot`.
    fn claim_connections(&mut self, slot: SlotId) {
        let Some(folder) = self.slots.get(&slot) else {
            return;
        };
        let group = folder.wanted();
        self.reassign(|known| {
            known.slot != slot
                && match known.kind {
                    Kind::Unmatched(selector) => {
                        group.is_some_and(|group| selector.matches(&group, &known.peer))
                    }
                    Kind::Dialled => false,
                }
        });
    }
}

impl Routing {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a folder. The primary folder is the lobby; without one, a sole folder is.
    pub(super) fn add(&self, is_primary: bool) -> Slot {
        let mut table = self.table();
        table.next += 1;
        let id = SlotId(table.next);
        let folder = Folder {
            is_primary,
            ..Folder::default()
        };
        table.slots.insert(id, folder);
        Slot(Arc::new(Registration {
            routing: self.clone(),
            id,
        }))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.table().slots.is_empty()
    }

    /// Replaces the groups of removed folders.
    pub(super) fn set_retired(&self, groups: BTreeSet<GroupId>) {
        self.table().retired = groups;
    }

    pub(super) fn set_paused(&self, peers: BTreeSet<PeerId>) {
        crate::publish(&self.table().paused, peers);
    }

    pub(super) fn paused(&self) -> watch::Receiver<BTreeSet<PeerId>> {
        self.table().paused.subscribe()
    }

    /// Chooses the folder for an inbound connection; `None` refuses it.
    pub(super) fn assign(
        &self,
        peer: PeerId,
        selector: Selector,
        cut: &Arc<Cut>,
    ) -> Option<(SlotId, Outcome)> {
        let mut table = self.table();
        let (slot, outcome) = table.assign(&peer, selector)?;
        if !table.slots[&slot].is_running() || table.is_paused(&peer) {
            return None;
        }
        if outcome != Outcome::Matched {
            table.remember(slot, peer, Kind::Unmatched(selector), cut);
        }
        Some((slot, outcome))
    }

    /// Passes a connection to a folder, or drops it if the folder does not keep up.
    pub(super) fn deliver(&self, slot: SlotId, arrival: Arrival) {
        let inbox = self
            .table()
            .slots
            .get(&slot)
            .and_then(|folder| folder.inbox.clone());
        if inbox.is_none_or(|inbox| inbox.try_send(arrival).is_err()) {
            tracing::debug!("Dropped a connection for a folder that is not responding");
        }
    }
}

/// A folder's place at the shared port. It outlives the folder's runs, and ends with its last clone.
#[derive(Debug, Clone)]
pub struct Slot(Arc<Registration>);

#[derive(Debug)]
struct Registration {
    routing: Routing,
    id: SlotId,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.routing.table().slots.remove(&self.id);
    }
}

/// This device already has a folder in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupTaken;

impl Slot {
    pub(super) fn id(&self) -> SlotId {
        self.0.id
    }

    pub(super) fn routing(&self) -> &Routing {
        &self.0.routing
    }

    fn with<T>(&self, act: impl FnOnce(&mut Folder) -> T) -> T {
        match self.routing().table().slots.get_mut(&self.id()) {
            Some(folder) => act(folder),
            None => act(&mut Folder::default()),
        }
    }

    /// Ends the slot now, although clones of it may linger.
    pub fn release(&self) {
        self.routing().table().slots.remove(&self.id());
    }

    /// Returns the connections that arrive for the folder from now on.
    pub(super) fn open(&self) -> mpsc::Receiver<Arrival> {
        let (sender, inbox) = mpsc::channel(INBOX);
        self.with(|folder| (folder.inbox, folder.joining) = (Some(sender), None));
        inbox
    }

    pub(super) fn is_paused(&self, peer: &PeerId) -> bool {
        self.routing().table().is_paused(peer)
    }

    /// Records a dialled peer that takes no selector as a relay. Returns false if it is a member.
    pub(super) fn admit_as_relay(&self, peer: PeerId) -> bool {
        self.with(|folder| {
            let is_stranger = !folder.members.contains(&peer);
            folder.relays.extend(is_stranger.then_some(peer));
            is_stranger
        })
    }

    pub(super) fn is_relay(&self, peer: &PeerId) -> bool {
        self.with(|folder| folder.relays.contains(peer))
    }

    pub(super) fn is_lobby(&self) -> bool {
        self.routing().table().lobby() == Some(self.id())
    }

    /// Returns whether a connection with the peer was cut to be assigned again, and forgets that.
    pub(super) fn take_redial(&self, peer: &PeerId) -> bool {
        self.with(|folder| folder.redial.remove(peer))
    }

    pub fn set_group(&self, group: Option<GroupId>) {
        self.with(|folder| folder.group = group);
        self.routing().table().claim_connections(self.id());
    }

    pub(super) fn set_members(&self, members: BTreeSet<PeerId>) {
        self.with(|folder| folder.members = members);
        // The pauses of all folders depend on the members.
        self.routing()
            .table()
            .paused
            .send_if_modified(|paused| !paused.is_empty());
    }

    /// Directs this folder's connections to the group that it is joining, until [`Self::end_join`].
    ///
    /// # Errors
    /// Two folders in one group would both write this device's log.
    pub fn begin_join(&self, group: GroupId) -> Result<(), GroupTaken> {
        let (id, mut table) = (self.id(), self.routing().table());
        let mut others = table.slots.iter().filter(|(other, _)| **other != id);
        let is_taken = others.any(|(_, other)| [other.group, other.joining].contains(&Some(group)));
        if is_taken || table.retired.contains(&group) {
            return Err(GroupTaken);
        }
        let redial = table.reassign(|known| {
            known.slot == id
                && match known.kind {
                    Kind::Dialled => true,
                    Kind::Unmatched(selector) => !selector.matches(&group, &known.peer),
                }
        });
        table
            .slots
            .entry(id)
            .and_modify(|folder| (folder.joining, folder.redial) = (Some(group), redial));
        table.claim_connections(id);
        Ok(())
    }

    pub fn end_join(&self) {
        self.with(|folder| folder.joining = None);
    }

    /// Returns the selector for a connection that this folder dials; without a group it matches nothing.
    pub(super) fn selector(&self, local: &PeerId, random: [u8; 32]) -> Selector {
        let nonce = std::array::from_fn(|at| random[at]);
        self.with(|folder| folder.wanted())
            .map_or(Selector(random), |group| Selector::new(nonce, &group, local))
    }

    /// Returns whether a connection that this folder dialled is usable.
    pub(super) fn keeps(&self, peer: PeerId, outcome: Outcome, cut: &Arc<Cut>) -> bool {
        self.with(|folder| folder.relays.remove(&peer));
        let mut table = self.routing().table();
        if outcome != Outcome::Matched {
            table.remember(self.id(), peer, Kind::Dialled, cut);
        }
        table.keeps(self.id(), &peer, outcome)
    }
}

#[cfg(test)]
mod tests;
