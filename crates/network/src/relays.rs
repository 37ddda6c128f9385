//! Selects the devices that relay connections for this one. Like `dialer`, it does no IO.
//!
//! Two devices behind NAT can both connect to a third, which forwards their encrypted traffic. A device makes
//! reservations at some connected peers, called helpers. Other devices find these without coordination: both
//! sides choose the helpers whose keys are closest to the destination's key.
//!
//! Relays are helpers that are not members. They come from the configuration or a ticket, and all are always used.
//!
//! A reservation is kept until its connection ends, even when nearer helpers appear. libp2p panics if a listener is removed
//! while its request or renewal is in flight, and does not report when one is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libp2p::core::transport::ListenerId;
use libp2p::{Multiaddr, PeerId};
use p2p_sync_daemon_support::backoff::next_wait;
use tokio::time::Instant;

/// Places that a device reserves at members in its own network, and as many at members elsewhere: who looks for it may reach
/// only the latter.
const PLACES: usize = 2;
/// Helpers that are asked for one device at a time. More than its places, since this device may know nearer ones.
const ASKED: usize = 6;
/// How long a direct connection is waited for; the side with the greater id waits longer, so that rarely both ask.
const HEAD_START: Duration = Duration::from_secs(1);
const SECOND_SIDE_HEAD_START: Duration = Duration::from_secs(4);
/// The waits between two searches for a device.
const FIRST_WAIT: Duration = Duration::from_secs(2);
const LONGEST_WAIT: Duration = Duration::from_secs(60);
/// The longest wait is multiplied by the number of absent devices, up to this many, so that their searches together cost no more
/// than one a minute. A device that returns searches for the others itself.
const MAX_WAIT_FACTOR: u32 = 30;
/// The waits before a helper is asked again that refused a place: it may be an older version, or not want to forward.
const FIRST_REFUSAL: Duration = Duration::from_secs(5);
const LONGEST_REFUSAL: Duration = Duration::from_secs(3600);
/// Searches that begin at one tick.
const MAX_SEARCHES: usize = 8;
/// Relays that are used; further ones are ignored.
const MAX_RELAYS: usize = 8;

/// A device that may forward for this one: it has a direct connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Helper {
    pub(super) peer: PeerId,
    pub(super) kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A member in the same network as this device.
    Near,
    /// Another member.
    Far,
    Relay,
}

/// The state; see the module.
#[derive(Debug)]
pub(super) struct Relays {
    local: PeerId,
    places: BTreeMap<PeerId, Reservation>,
    refusals: BTreeMap<PeerId, Pause>,
    searches: BTreeMap<PeerId, Pause>,
    helpers: BTreeSet<PeerId>,
    /// The relays, with their addresses as they were named.
    relays: BTreeMap<PeerId, Multiaddr>,
}

#[derive(Debug)]
struct Reservation {
    listener: ListenerId,
    is_given: bool,
}

/// When something is done again, and the wait that follows.
#[derive(Debug, Clone, Copy)]
struct Pause {
    until: Instant,
    next: Duration,
}

impl Pause {
    /// Waits from now on; the next time longer.
    fn begin(&mut self, now: Instant, longest: Duration) {
        self.until = now + self.next;
        self.next = next_wait(self.next, longest);
    }
}

impl Relays {
    pub(super) const fn new(local: PeerId) -> Self {
        Self {
            local,
            places: BTreeMap::new(),
            refusals: BTreeMap::new(),
            searches: BTreeMap::new(),
            helpers: BTreeSet::new(),
            relays: BTreeMap::new(),
        }
    }

    /// Adds a relay; returns whether it is one that was not known.
    pub(super) fn add_relay(&mut self, peer: PeerId, address: Multiaddr) -> bool {
        let is_room = self.relays.len() < MAX_RELAYS && peer != self.local;
        is_room && self.relays.insert(peer, address).is_none()
    }

    pub(super) fn is_relay(&self, peer: &PeerId) -> bool {
        self.relays.contains_key(peer)
    }

    /// Returns the address of a relay, as it was named.
    pub(super) fn relay_address(&self, peer: &PeerId) -> Option<&Multiaddr> {
        self.relays.get(peer)
    }

    /// Returns the helpers at which to reserve a place now. Each is followed by [`Self::reserving`].
    pub(super) fn to_reserve(&self, helpers: &[Helper], now: Instant) -> Vec<PeerId> {
        let wanted = self.wanted(helpers, now);
        let is_new = |peer: &PeerId| !self.places.contains_key(peer);
        wanted.into_iter().filter(is_new).collect()
    }

    #[cfg(test)]
    pub(super) fn is_accepted(&self, peer: &PeerId) -> bool {
        self.places.get(peer).is_some_and(|place| place.is_given)
    }

    pub(super) fn reserving(&mut self, peer: PeerId, listener: ListenerId) {
        let is_given = false;
        self.places.insert(peer, Reservation { listener, is_given });
    }

    /// Records that a helper could not even be asked.
    pub(super) fn refused(&mut self, peer: PeerId, now: Instant) {
        let first = Pause {
            until: now,
            next: FIRST_REFUSAL,
        };
        let refusal = self.refusals.entry(peer).or_insert(first);
        refusal.begin(now, LONGEST_REFUSAL);
    }

    /// Records that a helper has given a place.
    pub(super) fn given(&mut self, peer: &PeerId) {
        self.refusals.remove(peer);
        if let Some(place) = self.places.get_mut(peer) {
            place.is_given = true;
        }
    }

    /// Records that a listener is closed; returns the helper if it was that of a place, and whether the place was given.
    pub(super) fn closed(&mut self, listener: ListenerId, now: Instant) -> Option<(PeerId, bool)> {
        let mut places = self.places.iter();
        let (peer, was_given) = places
            .find(|(_, place)| place.listener == listener)
            .map(|(peer, place)| (*peer, place.is_given))?;
        self.places.remove(&peer);
        if !was_given {
            self.refused(peer, now);
        }
        Some((peer, was_given))
    }

    /// Returns the devices to look for now, each with the helpers to ask. `missing` are the members without any connection.
    pub(super) fn searches_due(
        &mut self,
        missing: &BTreeSet<PeerId>,
        helpers: &[Helper],
        now: Instant,
    ) -> Vec<(PeerId, Vec<PeerId>)> {
        self.searches.retain(|peer, _| missing.contains(peer));
        let present: BTreeSet<PeerId> = helpers.iter().map(|helper| helper.peer).collect();
        let new: BTreeSet<PeerId> = present.difference(&self.helpers).copied().collect();
        // Otherwise every connection in a large group would restart the searches for all absent members.
        let is_helped =
            |peer: PeerId| !new.is_empty() && asked_for(peer, helpers).iter().any(|it| new.contains(it));
        for peer in missing {
            let head_start = if self.local < *peer {
                HEAD_START
            } else {
                SECOND_SIDE_HEAD_START
            };
            let first = Pause {
                until: now + head_start,
                next: FIRST_WAIT,
            };
            let search = self.searches.entry(*peer).or_insert(first);
            if search.until > first.until && is_helped(*peer) {
                *search = first;
            }
        }
        self.helpers = present;
        let absent = u32::try_from(missing.len()).unwrap_or(u32::MAX);
        let longest = LONGEST_WAIT * absent.min(MAX_WAIT_FACTOR);
        let mut found = Vec::new();
        for (peer, search) in &mut self.searches {
            if search.until > now || found.len() == MAX_SEARCHES || helpers.is_empty() {
                continue;
            }
            search.begin(now, longest);
            found.push((*peer, asked_for(*peer, helpers)));
        }
        found
    }

    fn wanted(&self, helpers: &[Helper], now: Instant) -> BTreeSet<PeerId> {
        let refuses = |peer| self.refusals.get(peer).is_some_and(|pause| pause.until > now);
        let willing = helpers.iter().filter(|helper| !refuses(&helper.peer));
        let willing: Vec<Helper> = willing.copied().collect();
        let of_kind = |kind| {
            let helpers = willing.iter().filter(move |helper| helper.kind == kind);
            nearest(self.local, helpers, PLACES)
        };
        let members = [Kind::Near, Kind::Far].into_iter().flat_map(of_kind);
        all_relays(&willing).chain(members).collect()
    }
}

/// Returns the helpers through which a device is searched for.
fn asked_for(peer: PeerId, helpers: &[Helper]) -> Vec<PeerId> {
    let members = helpers.iter().filter(|helper| helper.kind != Kind::Relay);
    all_relays(helpers).chain(nearest(peer, members, ASKED)).collect()
}

fn all_relays(helpers: &[Helper]) -> impl Iterator<Item = PeerId> {
    let relays = helpers.iter().filter(|helper| helper.kind == Kind::Relay);
    relays.map(|helper| helper.peer)
}

/// Returns the helpers whose keys are nearest to that of a device, the nearest first.
fn nearest<'a>(to: PeerId, helpers: impl Iterator<Item = &'a Helper>, count: usize) -> Vec<PeerId> {
    let distance = |peer: &PeerId| -> Vec<u8> {
        let pairs = peer.to_bytes().into_iter().zip(to.to_bytes());
        pairs.map(|(one, other)| one ^ other).collect()
    };
    let mut peers: Vec<PeerId> = helpers
        .map(|helper| helper.peer)
        .filter(|peer| *peer != to)
        .collect();
    peers.sort_by_cached_key(distance);
    peers.truncate(count);
    peers
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn helpers(count: usize, kind: Kind) -> Vec<Helper> {
        let helper = |_| Helper {
            peer: PeerId::random(),
            kind,
        };
        (0..count).map(helper).collect()
    }

    fn reserve_all(relays: &mut Relays, helpers: &[Helper], now: Instant) -> Vec<PeerId> {
        let asked = relays.to_reserve(helpers, now);
        for peer in &asked {
            relays.reserving(*peer, ListenerId::next());
            relays.given(peer);
        }
        asked
    }

    #[test]
    fn who_looks_for_a_device_asks_those_that_keep_a_place_for_it() {
        for _ in 0..100 {
            let (sought, seeker) = (PeerId::random(), PeerId::random());
            let (mut there, mut here) = (Relays::new(sought), Relays::new(seeker));
            let (all, now) = (helpers(20, Kind::Far), Instant::now());
            let places = reserve_all(&mut there, &all[..18], now);
            assert_eq!(places.len(), PLACES);
            let missing = BTreeSet::from([sought]);
            assert!(here.searches_due(&missing, &all, now).is_empty(), "a head start");
            let asked = here.searches_due(&missing, &all, now + SECOND_SIDE_HEAD_START);
            assert_eq!(asked[0].0, sought);
            assert!(places.iter().all(|place| asked[0].1.contains(place)));
        }
    }

    #[test]
    fn reservations_are_made_in_both_networks_and_added_at_nearer_helpers() {
        let mut relays = Relays::new(PeerId::random());
        let now = Instant::now();
        let [near, mut far] = [helpers(5, Kind::Near), helpers(1, Kind::Far)];
        let few = [near.clone(), far.clone()].concat();
        assert_eq!(reserve_all(&mut relays, &few, now).len(), PLACES + 1);
        far.extend(helpers(50, Kind::Far));
        let many = [near, far].concat();
        let added = reserve_all(&mut relays, &many, now).len();
        assert!((1..=PLACES).contains(&added));
        assert_eq!(relays.places.len(), PLACES + 1 + added);
    }

    #[test]
    fn relays_are_always_used_beside_members() {
        let mut relays = Relays::new(PeerId::random());
        let now = Instant::now();
        let [rented, members] = [helpers(2, Kind::Relay), helpers(30, Kind::Far)];
        let all = [members, rented.clone()].concat();
        let places = reserve_all(&mut relays, &all, now);
        let missing = BTreeSet::from([PeerId::random()]);
        relays.searches_due(&missing, &all, now);
        let asked = relays.searches_due(&missing, &all, now + SECOND_SIDE_HEAD_START);
        for Helper { peer, .. } in rented {
            assert!(places.contains(&peer) && asked[0].1.contains(&peer));
        }
    }

    #[test]
    fn a_helper_that_refuses_is_passed_over_and_asked_again_ever_more_rarely() {
        let mut relays = Relays::new(PeerId::random());
        let (helpers, mut now) = (helpers(1, Kind::Far), Instant::now());
        let mut asked = Vec::new();
        for second in 0..7_200 {
            for peer in relays.to_reserve(&helpers, now) {
                let listener = ListenerId::next();
                relays.reserving(peer, listener);
                assert_eq!(relays.closed(listener, now), Some((peer, false)));
                asked.push(second);
            }
            now += SECOND;
        }
        assert_eq!(asked[..4], [0, 5, 15, 35]);
        assert!(asked.len() < 15);
    }

    #[test]
    fn a_place_that_was_lost_with_its_connection_is_reserved_at_once() {
        let mut relays = Relays::new(PeerId::random());
        let (helpers, now) = (helpers(1, Kind::Far), Instant::now());
        assert_eq!(reserve_all(&mut relays, &helpers, now).len(), 1);
        let listener = relays.places.values().next().unwrap().listener;
        assert_eq!(relays.closed(listener, now), Some((helpers[0].peer, true)));
        assert_eq!(relays.to_reserve(&helpers, now).len(), 1);
    }

    #[test]
    fn many_absent_devices_cost_few_more_searches_than_one() {
        let mut relays = Relays::new(PeerId::random());
        let (helpers, start) = (helpers(4, Kind::Far), Instant::now());
        let missing = (0..45).map(|_| PeerId::random()).collect();
        let due = |tick: u32| {
            relays
                .searches_due(&missing, &helpers, start + SECOND * 5 * tick)
                .len()
        };
        let second_hour: usize = (0..1_440).map(due).collect::<Vec<_>>()[720..].iter().sum();
        assert!((45..=135).contains(&second_hour), "{second_hour}");
    }

    #[test]
    fn a_new_helper_restarts_only_the_searches_that_would_ask_it() {
        let mut relays = Relays::new(PeerId::random());
        let (all, start) = (helpers(50, Kind::Far), Instant::now());
        let missing: BTreeSet<PeerId> = (0..40).map(|_| PeerId::random()).collect();
        relays.searches_due(&missing, &all[1..], start);
        let later = start + LONGEST_WAIT;
        for search in relays.searches.values_mut() {
            search.until = later;
        }
        relays.searches_due(&missing, &all, start);
        for (peer, search) in &relays.searches {
            assert_eq!(
                search.until < later,
                asked_for(*peer, &all).contains(&all[0].peer)
            );
        }
    }

    #[test]
    fn a_device_that_is_away_is_sought_ever_more_rarely_until_a_helper_comes() {
        let mut relays = Relays::new(PeerId::random());
        let (mut helpers, mut now) = (helpers(3, Kind::Far), Instant::now());
        let missing = BTreeSet::from([PeerId::random()]);
        let mut count = |relays: &mut Relays, helpers: &[Helper], seconds: u64| {
            (0..seconds)
                .map(|_| {
                    now += SECOND;
                    relays.searches_due(&missing, helpers, now).len()
                })
                .sum::<usize>()
        };
        assert!(count(&mut relays, &helpers, 600) < 20);
        assert!((59..=61).contains(&count(&mut relays, &helpers, 3_600)));
        helpers.push(Helper {
            peer: PeerId::random(),
            kind: Kind::Far,
        });
        assert!(count(&mut relays, &helpers, 5) > 0);
    }
}
