//! Member addresses, learned from connections, announcements and other members, so that every reachable pair
//! connects. They persist across restarts, since the member that reported them may be offline then.

use std::collections::BTreeMap;

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use super::addresses::{Addresses, Source};
use super::{Dialer, Peer, SECOND_SIDE_DELAY};
use crate::address::Reach;

/// Possible members with known addresses: the events that admit them may not have arrived.
const MAX_UNCONFIRMED: usize = 1024;
/// Failed attempts, one a minute for a week, after which a member's announced and reported addresses are forgotten.
pub(super) const FORGET_AFTER: u32 = 10_000;

/// The source of a member's address, for the next start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Provenance {
    /// It answered there.
    Reached,
    /// It announced the address.
    Own,
    /// Others reported it.
    Reported,
}

/// Addresses of possible members, and the revision of all known addresses.
#[derive(Debug, Default)]
pub(super) struct Learned {
    unconfirmed: BTreeMap<PeerId, Addresses>,
    revision: u64,
}

impl Dialer {
    /// Records that a member answered at an address; others' are not kept.
    pub(crate) fn reached(&mut self, peer: PeerId, address: &Multiaddr, now: Instant) {
        let known = self.peers.get(&peer);
        let newest = known.and_then(|entry| entry.addresses.of(Source::Reached).next());
        if self.members.contains(&peer) && newest != Some(address) {
            self.add(peer, Source::Reached, address, now);
            self.learned.revision += 1;
        }
    }

    /// Records that a non-member answered at an address, which counts once it is a member, as after a join. Devices that mDNS
    /// lists are left out: it finds them again, and they could fill the table.
    pub(crate) fn reached_stranger(&mut self, peer: PeerId, address: &Multiaddr) {
        if !self.is_discovered(&peer) {
            self.remember(peer, Provenance::Reached, address);
        }
    }

    /// Takes the addresses that a member announces for itself, the best first. They replace its earlier announcement.
    pub(crate) fn announced(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        let known = self.peers.get(&peer);
        let is_same = known.is_some_and(|entry| entry.addresses.of(Source::Own).eq(addresses.iter()));
        if self.members.contains(&peer) && peer != self.local && !is_same {
            let entry = self.peers.entry(peer).or_insert_with(|| Peer::new(now));
            if entry.addresses.announce(addresses) {
                entry.backoff.reset(now);
            }
            self.forget_if_useless(peer);
            self.learned.revision += 1;
        }
    }

    /// Takes the addresses that a member reports for another, the best first.
    pub(crate) fn reported(&mut self, reporter: PeerId, of: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        if of == self.local || of == reporter {
            return;
        }
        if !self.members.contains(&of) {
            self.unconfirmed(of, |entry| {
                entry.report(reporter, addresses);
            });
            return;
        }
        let due = self.first_turn(&of, now);
        let entry = self.peers.entry(of).or_insert_with(|| Peer::new(due));
        if entry.addresses.report(reporter, addresses) {
            entry.backoff.hint(due);
            self.learned.revision += 1;
        }
        self.forget_if_useless(of);
    }

    /// Takes up what an earlier run knew, before the members are known.
    pub(crate) fn remember(&mut self, peer: PeerId, provenance: Provenance, address: &Multiaddr) {
        let add = |entry: &mut Addresses| {
            match provenance {
                Provenance::Reached => entry.add(Source::Reached, address),
                Provenance::Own => entry.add(Source::Own, address),
                Provenance::Reported => {
                    let reported = entry.reported().cloned().chain([address.clone()]).collect();
                    entry.report(peer, reported)
                }
            };
        };
        self.unconfirmed(peer, add);
    }

    /// Returns what the next start shall know, in the order in which it is to be remembered.
    pub(crate) fn memory(&self) -> impl Iterator<Item = (&PeerId, Provenance, &Multiaddr)> {
        let members = self.peers.iter().filter(|(peer, _)| self.members.contains(peer));
        members.flat_map(|(peer, entry)| {
            let of = |source| entry.addresses.of(source).collect::<Vec<_>>().into_iter().rev();
            let reached = of(Source::Reached).map(|address| (Provenance::Reached, address));
            let own = of(Source::Own).map(|address| (Provenance::Own, address));
            let reported = entry
                .addresses
                .reported()
                .map(|address| (Provenance::Reported, address));
            let all = reached.chain(own).chain(reported);
            all.map(move |(provenance, address)| (peer, provenance, address))
        })
    }

    /// Returns where connected members that answered on the Internet are there, each address with the member's id: one of IPv4
    /// and one of IPv6 at most, since the newcomer may have only the one that this device lacks. Members with IPv4 come first:
    /// who answered by IPv6 may be in this device's own network, behind a firewall.
    pub(crate) fn public_members(&self) -> Vec<Vec<Multiaddr>> {
        let connected = self.connected.keys().filter(|peer| self.members.contains(peer));
        let public = |peer: &PeerId| {
            let addresses = &self.peers.get(peer)?.addresses;
            let at = |source, reach| {
                let mut addresses = addresses.of(source);
                addresses.find(|address| Reach::of(address) == Some(reach))
            };
            let protocols = [Reach::Public, Reach::Public6];
            protocols.iter().find_map(|reach| at(Source::Reached, *reach))?;
            let named = protocols
                .iter()
                .filter_map(|reach| at(Source::Reached, *reach).or_else(|| at(Source::Own, *reach)));
            Some(
                named
                    .map(|address| address.clone().with(Protocol::P2p(*peer)))
                    .collect(),
            )
        };
        let mut members: Vec<Vec<Multiaddr>> = connected.filter_map(public).collect();
        members.sort_by_key(|addresses| addresses.first().and_then(Reach::of));
        members
    }

    /// Returns the addresses to share with other members, those of connected ones first.
    pub(crate) fn for_others(&self) -> Vec<(PeerId, Vec<Multiaddr>)> {
        let members = self.peers.iter().filter(|(peer, _)| self.members.contains(peer));
        let mut members: Vec<_> = members
            .map(|(peer, entry)| (*peer, entry.addresses.for_others()))
            .filter(|(_, addresses)| !addresses.is_empty())
            .collect();
        members.sort_by_key(|(peer, _)| !self.connected.contains_key(peer));
        members
    }

    /// Returns a number that grows with each change of what [`Self::memory`] and [`Self::for_others`] return.
    pub(crate) const fn revision(&self) -> u64 {
        self.learned.revision
    }

    /// A device became a member: its known addresses count from now on. Returns whether it was unknown otherwise.
    pub(super) fn confirm(&mut self, peer: PeerId, now: Instant) -> bool {
        self.learned.revision += 1;
        let Some(known) = self.learned.unconfirmed.remove(&peer) else {
            return false;
        };
        if peer == self.local {
            return false;
        }
        let is_new = !self.peers.contains_key(&peer);
        let due = now + SECOND_SIDE_DELAY;
        let entry = self.peers.entry(peer).or_insert_with(|| Peer::new(due));
        entry.addresses.absorb(known);
        is_new
    }

    /// Devices are no members any more: their addresses as members are set aside until they are members again.
    pub(super) fn forget_members(&mut self) {
        self.learned.revision += 1;
        let strangers = self.peers.iter_mut();
        let strangers = strangers.filter(|(peer, _)| !self.members.contains(peer));
        let known: Vec<_> = strangers
            .map(|(peer, entry)| (*peer, entry.addresses.split_off_member()))
            .filter(|(_, known)| !known.is_empty())
            .collect();
        for (peer, known) in known {
            self.unconfirmed(peer, |entry| entry.absorb(known));
        }
        self.peers.retain(|_, entry| !entry.addresses.is_empty());
    }

    fn unconfirmed(&mut self, peer: PeerId, change: impl FnOnce(&mut Addresses)) {
        let unconfirmed = &mut self.learned.unconfirmed;
        if unconfirmed.len() < MAX_UNCONFIRMED || unconfirmed.contains_key(&peer) {
            change(unconfirmed.entry(peer).or_default());
        }
    }
}

#[cfg(test)]
mod tests;
