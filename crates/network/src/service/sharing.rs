//! Members share the addresses of members.
//!
//! Each member is sent the addresses at which this device reached the others, and those that they announce; reported
//! ones are not passed on, so that no stale address circulates for ever. A new connection gets all of them, and later only
//! the entries that changed, so that a join does not make every device send its whole table to every other.
//! Devices of an earlier version do not know this protocol: after a few failed requests they are
//! sent no more.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::request_response::{self, OutboundFailure};
use libp2p::{Multiaddr, PeerId};
use p2p_sync_daemon_support::backoff::next_wait;
use tokio::time::Instant;

use super::NetworkService;
use crate::address::{can_be_dialled, is_loopback};
use crate::codec::{MAX_SHARED_ADDRESSES, MAX_SHARED_MEMBERS, MemberAddresses};

/// The shortest time between two messages to one member; changes in between are sent together.
const SHARE_INTERVAL: Duration = Duration::from_secs(5);
/// That time is multiplied by the number of connections divided by this. A newcomer dials the members itself, so it needs their
/// reports to each other only where it cannot reach one.
const CONNECTIONS_PER_INTERVAL: usize = 8;
/// The longest wait after a failed message.
const MAX_WAIT: Duration = Duration::from_secs(80);
/// Failed messages after which a member is sent no more until it is connected anew.
const MAX_FAILURES: u32 = 4;

/// The addresses that connected members have been sent.
#[derive(Debug, Default)]
pub(super) struct Sharing {
    sent: BTreeMap<PeerId, Sent>,
}

#[derive(Debug)]
struct Sent {
    /// Sorted.
    addresses: MemberAddresses,
    /// The revision of the known addresses at that time.
    revision: Option<u64>,
    not_before: Instant,
    failures: u32,
    /// The last wait; it doubles with each failure.
    wait: Duration,
}

impl Sharing {
    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.sent.remove(peer);
    }

    fn is_due(&self, peer: &PeerId, revision: u64, now: Instant) -> bool {
        self.sent.get(peer).is_none_or(|sent| {
            sent.revision != Some(revision) && sent.not_before <= now && sent.failures < MAX_FAILURES
        })
    }

    /// Records the sorted addresses for a member; returns the entries that it has not been sent yet.
    fn record(
        &mut self,
        peer: PeerId,
        addresses: MemberAddresses,
        revision: u64,
        now: Instant,
    ) -> MemberAddresses {
        let factor = u32::try_from(self.sent.len() / CONNECTIONS_PER_INTERVAL).unwrap_or(u32::MAX);
        let sent = self.sent.entry(peer).or_insert_with(|| Sent {
            addresses: Vec::new(),
            revision: None,
            not_before: now,
            failures: 0,
            wait: SHARE_INTERVAL,
        });
        sent.revision = Some(revision);
        let changed = addresses
            .iter()
            .filter(|entry| sent.addresses.binary_search(entry).is_err());
        let changed: MemberAddresses = changed.cloned().collect();
        sent.addresses = addresses;
        if !changed.is_empty() {
            sent.not_before = now + SHARE_INTERVAL * factor.max(1);
        }
        changed
    }

    fn failed(&mut self, peer: &PeerId, now: Instant) {
        if let Some(sent) = self.sent.get_mut(peer) {
            sent.failures += 1;
            sent.revision = None;
            sent.addresses.clear();
            sent.wait = next_wait(sent.wait, MAX_WAIT);
            sent.not_before = now + sent.wait;
        }
    }

    fn acknowledged(&mut self, peer: &PeerId) {
        if let Some(sent) = self.sent.get_mut(peer) {
            sent.failures = 0;
            sent.wait = SHARE_INTERVAL;
        }
    }
}

impl NetworkService {
    /// Sends connected members the addresses that have changed.
    pub(super) fn share_addresses(&mut self, now: Instant) {
        let revision = self.dialer.revision();
        let members = &self.swarm.behaviour().members;
        let is_due = |peer: &&PeerId| {
            members.is_member(peer) && members.is_open(peer) && self.sharing.is_due(peer, revision, now)
        };
        let due: Vec<PeerId> = self.links.peers().filter(is_due).copied().collect();
        if due.is_empty() {
            return;
        }
        let known = self.dialer.for_others();
        for peer in due {
            let Some(seen_at) = self.seen_at(&peer) else {
                continue;
            };
            let addresses = addresses_for(&known, &peer, &seen_at);
            let changed = self.sharing.record(peer, addresses, revision, now);
            if !changed.is_empty() {
                let members = self.swarm.behaviour_mut().members.inner_mut();
                members.addresses.send_request(&peer, changed);
            }
        }
    }

    pub(super) fn handle_addresses(&mut self, event: request_response::Event<MemberAddresses, ()>) {
        match event {
            request_response::Event::Message { peer, message, .. } => match message {
                request_response::Message::Request { request, channel, .. } => {
                    self.receive_addresses(peer, request);
                    let members = self.swarm.behaviour_mut().members.inner_mut();
                    // An error means that the connection is gone.
                    let _gone = members.addresses.send_response(channel, ());
                }
                request_response::Message::Response { .. } => self.sharing.acknowledged(&peer),
            },
            request_response::Event::OutboundFailure { peer, error, .. } => {
                tracing::debug!(%peer, %error, "Cannot share addresses with a member");
                if matches!(error, OutboundFailure::ConnectionClosed) {
                    self.sharing.forget(&peer);
                } else {
                    self.sharing.failed(&peer, Instant::now());
                }
            }
            request_response::Event::InboundFailure { .. } | request_response::Event::ResponseSent { .. } => {
            }
        }
    }

    fn receive_addresses(&mut self, reporter: PeerId, sent: MemberAddresses) {
        let seen_at = self.seen_at(&reporter);
        let Some(seen_at) = seen_at.filter(|_| self.swarm.behaviour().members.is_member(&reporter)) else {
            return;
        };
        let now = Instant::now();
        for (peer, mut addresses) in sent {
            addresses.retain(|address| can_be_dialled(address, &seen_at));
            tracing::debug!(%reporter, %peer, ?addresses, "Received a member's addresses");
            self.dialer.reported(reporter, peer, addresses, now);
        }
    }

    /// Returns the other end of a connection with a peer.
    fn seen_at(&self, peer: &PeerId) -> Option<Multiaddr> {
        let link = self.links.get(peer)?.links.values().next()?;
        Some(link.address.clone())
    }

    /// Stores the addresses if they have changed.
    pub(super) fn keep_book(&mut self, now: Instant) {
        if let Some(book) = &mut self.book
            && book.is_due(self.dialer.revision(), now)
        {
            book.write(self.dialer.revision(), self.dialer.memory(), now);
        }
    }

    /// Stores the last changes before the end.
    pub(super) async fn close_book(&mut self) {
        if let Some(mut book) = self.book.take() {
            book.close(self.dialer.revision(), self.dialer.memory()).await;
        }
    }
}

/// Returns the addresses for one member: those of the others, with loopback addresses only if it is on this machine,
/// too.
fn addresses_for(known: &MemberAddresses, to: &PeerId, seen_at: &Multiaddr) -> MemberAddresses {
    let is_good = |address: &&Multiaddr| !is_loopback(address) || is_loopback(seen_at);
    let others = known.iter().filter(|(peer, _)| peer != to);
    let sent = others.map(|(peer, addresses)| {
        let good = addresses.iter().filter(is_good).take(MAX_SHARED_ADDRESSES);
        (*peer, good.cloned().collect::<Vec<_>>())
    });
    let mut sent: MemberAddresses = sent
        .filter(|(_, addresses)| !addresses.is_empty())
        .take(MAX_SHARED_MEMBERS)
        .collect();
    sent.sort_unstable();
    sent
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(port: u16) -> MemberAddresses {
        let address = format!("/ip4/192.0.2.7/tcp/{port}").parse().unwrap();
        vec![(PeerId::random(), vec![address])]
    }

    #[test]
    fn a_member_is_sent_changed_addresses_and_not_too_often() {
        let (mut sharing, peer, now) = (Sharing::default(), PeerId::random(), Instant::now());
        let (first, second) = (sent(1), sent(2));
        assert!(sharing.is_due(&peer, 1, now));
        assert_eq!(sharing.record(peer, first.clone(), 1, now), first);
        assert!(
            !sharing.is_due(&peer, 1, now + SHARE_INTERVAL),
            "nothing has changed"
        );
        assert!(!sharing.is_due(&peer, 2, now), "too soon");
        assert!(sharing.is_due(&peer, 2, now + SHARE_INTERVAL));
        assert_eq!(sharing.record(peer, first, 2, now), vec![], "it knows that");
        assert_eq!(sharing.record(peer, second.clone(), 3, now), second);
    }

    #[test]
    fn only_changed_entries_are_sent_unless_a_message_was_lost() {
        let (mut sharing, peer, now) = (Sharing::default(), PeerId::random(), Instant::now());
        let mut table: MemberAddresses = (1..50).flat_map(sent).collect();
        table.sort_unstable();
        assert_eq!(sharing.record(peer, table.clone(), 1, now), table);
        let newcomer = sent(50);
        table.extend(newcomer.clone());
        table.sort_unstable();
        assert_eq!(sharing.record(peer, table.clone(), 2, now), newcomer);
        sharing.failed(&peer, now);
        assert_eq!(sharing.record(peer, table.clone(), 2, now), table);
    }

    #[test]
    fn a_member_that_fails_is_sent_no_more_until_it_is_connected_anew() {
        let (mut sharing, peer, mut now) = (Sharing::default(), PeerId::random(), Instant::now());
        let mut asked = 0;
        for _ in 0..1000 {
            if sharing.is_due(&peer, 1, now) {
                assert_eq!(sharing.record(peer, sent(1), 1, now).len(), 1);
                sharing.failed(&peer, now);
                asked += 1;
            }
            now += SHARE_INTERVAL;
        }
        assert_eq!(asked, MAX_FAILURES);
        sharing.forget(&peer);
        assert!(sharing.is_due(&peer, 1, now));
    }

    #[test]
    fn loopback_addresses_are_shared_only_on_this_machine() {
        let peers = [PeerId::random(), PeerId::random()];
        let far: Multiaddr = "/ip4/192.0.2.7/tcp/1".parse().unwrap();
        let here: Multiaddr = "/ip4/127.0.0.1/tcp/1".parse().unwrap();
        let known = vec![
            (peers[0], vec![far.clone()]),
            (peers[1], vec![here.clone(), far.clone()]),
        ];
        assert_eq!(
            addresses_for(&known, &peers[0], &far),
            vec![(peers[1], vec![far.clone()])]
        );
        assert_eq!(
            addresses_for(&known, &peers[0], &here),
            vec![(peers[1], vec![here, far.clone()])]
        );
        assert_eq!(addresses_for(&known[1..].to_vec(), &peers[1], &far), vec![]);
    }
}
