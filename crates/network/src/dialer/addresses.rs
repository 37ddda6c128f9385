//! The addresses of one peer, grouped by source.

use std::collections::{BTreeMap, VecDeque};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};

/// Addresses kept of each source but [`Source::Given`]; the oldest goes first.
pub(super) const MAX_ADDRESSES: usize = 8;
/// Members whose reports about one other are kept, the latest ones.
const MAX_REPORTERS: usize = 4;
/// Addresses that one member may name of another.
const MAX_REPORTED: usize = 4;

/// The first-hand source of an address; the better ones come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    /// mDNS lists it.
    Discovered,
    /// The peer answered there.
    Reached,
    /// The user named it, or a ticket.
    Given,
    /// The peer announces that it listens there.
    Own,
}

/// The addresses, without the peer's name; each source's best first, and none of its lists is empty.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    first_hand: BTreeMap<Source, VecDeque<Multiaddr>>,
    /// Reports of other members, the latest first. A report replaces only the earlier one of the same member.
    reported: VecDeque<(PeerId, Vec<Multiaddr>)>,
}

impl Addresses {
    /// Adds an address as the best of its source; returns whether it was not known at all.
    pub(super) fn add(&mut self, source: Source, address: &Multiaddr) -> bool {
        let address = without_peer(address);
        let is_new = !self.knows(&address);
        let list = self.first_hand.entry(source).or_default();
        list.retain(|known| *known != address);
        list.push_front(address);
        if source != Source::Given {
            list.truncate(MAX_ADDRESSES);
        }
        is_new
    }

    /// Replaces the peer's own announcement; returns whether it has an unknown address.
    pub(super) fn announce(&mut self, addresses: Vec<Multiaddr>) -> bool {
        let is_new = addresses.iter().any(|address| !self.knows(address));
        self.first_hand.remove(&Source::Own);
        if !addresses.is_empty() {
            let own = addresses.into_iter().take(MAX_ADDRESSES);
            self.first_hand.insert(Source::Own, own.collect());
        }
        is_new
    }

    /// Replaces another member's report; returns whether it has an unknown address.
    pub(super) fn report(&mut self, reporter: PeerId, mut addresses: Vec<Multiaddr>) -> bool {
        addresses.truncate(MAX_REPORTED);
        let is_new = addresses.iter().any(|address| !self.knows(address));
        self.reported.retain(|(known, _)| *known != reporter);
        if !addresses.is_empty() {
            self.reported.push_front((reporter, addresses));
            self.reported.truncate(MAX_REPORTERS);
        }
        is_new
    }

    pub(super) fn remove(&mut self, source: Source, address: &Multiaddr) {
        let address = without_peer(address);
        if let Some(list) = self.first_hand.get_mut(&source) {
            list.retain(|known| *known != address);
            if list.is_empty() {
                self.first_hand.remove(&source);
            }
        }
    }

    /// Takes out what is kept of members only.
    pub(super) fn split_off_member(&mut self) -> Self {
        let sources = [Source::Reached, Source::Own];
        let taken = sources.map(|source| Some((source, self.first_hand.remove(&source)?)));
        Self {
            first_hand: taken.into_iter().flatten().collect(),
            reported: std::mem::take(&mut self.reported),
        }
    }

    /// Forgets announcements and reports.
    pub(super) fn forget_announced(&mut self) {
        self.first_hand.remove(&Source::Own);
        self.reported.clear();
    }

    /// Adds what is known elsewhere.
    pub(super) fn absorb(&mut self, other: Self) {
        for (source, addresses) in other.first_hand {
            for address in addresses.iter().rev() {
                self.add(source, address);
            }
        }
        for (reporter, addresses) in other.reported.into_iter().rev() {
            self.report(reporter, addresses);
        }
    }

    pub(super) fn has(&self, source: Source, address: &Multiaddr) -> bool {
        let address = without_peer(address);
        self.of(source).any(|known| *known == address)
    }

    pub(super) fn count(&self, source: Source) -> usize {
        self.of(source).count()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first_hand.is_empty() && self.reported.is_empty()
    }

    /// Returns each address once, the best first.
    pub(super) fn all(&self) -> Vec<Multiaddr> {
        unique(self.first_hand.values().flatten().chain(self.reported()))
    }

    /// Returns those of one source.
    pub(super) fn of(&self, source: Source) -> impl Iterator<Item = &Multiaddr> {
        self.first_hand.get(&source).into_iter().flatten()
    }

    /// Returns the addresses that other members report.
    pub(super) fn reported(&self) -> impl Iterator<Item = &Multiaddr> {
        self.reported.iter().flat_map(|(_, addresses)| addresses)
    }

    /// Returns the addresses to share: those at which the peer answered, and those that it announces.
    pub(super) fn for_others(&self) -> Vec<Multiaddr> {
        unique(self.of(Source::Reached).chain(self.of(Source::Own)))
    }

    fn knows(&self, address: &Multiaddr) -> bool {
        let mut all = self.first_hand.values().flatten().chain(self.reported());
        all.any(|known| known == address)
    }
}

fn unique<'a>(addresses: impl Iterator<Item = &'a Multiaddr>) -> Vec<Multiaddr> {
    let mut all: Vec<Multiaddr> = Vec::new();
    for address in addresses {
        if !all.contains(address) {
            all.push(address.clone());
        }
    }
    all
}

fn without_peer(address: &Multiaddr) -> Multiaddr {
    let parts = address.iter().filter(|part| !matches!(part, Protocol::P2p(_)));
    parts.collect()
}
