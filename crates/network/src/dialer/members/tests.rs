use std::collections::BTreeSet;

use libp2p::swarm::ConnectionId;

use super::*;
use crate::dialer::Attempt;
use crate::dialer::tests::{address, peer};

/// A device that makes the first attempt, with two members.
fn three() -> (Dialer, PeerId, PeerId, Instant) {
    let mut peers = [peer(1), peer(2), peer(3)];
    peers.sort_unstable();
    let now = Instant::now();
    let mut dialer = Dialer::new(peers[0], 1);
    dialer.set_members(BTreeSet::from([peers[1], peers[2]]), now);
    (dialer, peers[1], peers[2], now)
}

#[test]
fn a_member_is_dialled_at_an_address_that_another_reports() {
    let (mut dialer, reporter, other, now) = three();
    dialer.reported(reporter, other, vec![address(1)], now);
    assert_eq!(dialer.due(now), vec![Attempt::Peer(other, vec![address(1)])]);
    // Reports about this device, or about the reporter, are ignored.
    dialer.reported(reporter, dialer.local, vec![address(2)], now);
    dialer.reported(reporter, reporter, vec![address(2)], now);
    assert_eq!(dialer.due(now).len(), 1);
}

#[test]
fn announced_addresses_take_precedence_over_reported_ones() {
    let (mut dialer, reporter, other, now) = three();
    dialer.reported(reporter, other, vec![address(1), address(2)], now);
    dialer.announced(other, vec![address(3)], now);
    let expected = vec![address(3), address(1), address(2)];
    assert_eq!(dialer.due(now), vec![Attempt::Peer(other, expected)]);
    // The new announcement replaces the earlier one, and only it is shared.
    dialer.announced(other, vec![address(4)], now);
    assert_eq!(dialer.for_others(), vec![(other, vec![address(4)])]);
    dialer.reached(other, &address(1), now);
    assert_eq!(dialer.for_others(), vec![(other, vec![address(1), address(4)])]);
}

#[test]
fn a_report_does_not_displace_those_of_other_members() {
    let (mut dialer, reporter, other, now) = three();
    dialer.reported(reporter, other, vec![address(1)], now);
    for port in 100..200 {
        let many = (0..50).map(|n| address(port * 50 + n)).collect();
        dialer.reported(peer(9), other, many, now);
    }
    let Attempt::Peer(_, addresses) = dialer.due(now).remove(0) else {
        panic!("a peer")
    };
    assert!(addresses.contains(&address(1)));
    assert_eq!(addresses.len(), 5);
}

#[test]
fn reports_of_a_device_count_once_it_is_a_member() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1).min(peer(2)), 1);
    let other = peer(1).max(peer(2));
    dialer.reported(peer(3), other, vec![address(1)], now);
    assert_eq!(dialer.next_due(), None);
    dialer.set_members(BTreeSet::from([other]), now);
    let due = dialer.due(now + SECOND_SIDE_DELAY);
    assert_eq!(due, vec![Attempt::Peer(other, vec![address(1)])]);
    dialer.set_members(BTreeSet::new(), now);
    assert_eq!(dialer.next_due(), None);
}

#[test]
fn the_next_start_knows_the_same_in_the_same_order() {
    let (mut dialer, reporter, other, now) = three();
    for port in 1..=3 {
        dialer.reached(other, &address(port), now);
    }
    dialer.announced(other, vec![address(4), address(5)], now);
    dialer.reported(reporter, other, vec![address(6), address(7)], now);
    let mut next = Dialer::new(dialer.local, 1);
    for (peer, provenance, address) in dialer.memory() {
        next.remember(*peer, provenance, address);
    }
    next.set_members(BTreeSet::from([reporter, other]), now);
    let now = now + SECOND_SIDE_DELAY;
    assert_eq!(next.due(now), dialer.due(now));
    let expected = [3, 2, 1, 4, 5, 6, 7].map(address).to_vec();
    assert_eq!(next.due(now), vec![Attempt::Peer(other, expected)]);
}

#[test]
fn announced_addresses_are_forgotten_after_very_many_failures() {
    let (mut dialer, reporter, other, mut now) = three();
    dialer.reported(reporter, other, vec![address(1)], now);
    dialer.reached(other, &address(2), now);
    let mut attempts = 0;
    while let Some(Attempt::Peer(_, addresses)) = dialer.due(now).first().cloned()
        && addresses.len() == 2
    {
        let connection = ConnectionId::new_unchecked(attempts);
        dialer.started(&Attempt::Peer(other, addresses), connection);
        dialer.failed(connection, now);
        now = dialer.next_due().unwrap();
        attempts += 1;
    }
    assert_eq!(u32::try_from(attempts), Ok(FORGET_AFTER));
    assert_eq!(dialer.due(now), vec![Attempt::Peer(other, vec![address(2)])]);
}

#[test]
fn each_change_of_what_is_known_has_a_number_and_a_repetition_none() {
    let (mut dialer, reporter, other, now) = three();
    let mut last = dialer.revision();
    let mut changed = |dialer: &Dialer| std::mem::replace(&mut last, dialer.revision()) != dialer.revision();
    for is_new in [true, false] {
        dialer.reached(other, &address(1), now);
        assert_eq!(changed(&dialer), is_new);
        dialer.announced(other, vec![address(2)], now);
        assert_eq!(changed(&dialer), is_new);
        dialer.reported(reporter, other, vec![address(3)], now);
        assert_eq!(changed(&dialer), is_new);
    }
}

#[test]
fn a_newcomer_is_told_of_both_protocols_by_which_a_member_is_on_the_internet() {
    let (mut dialer, server, neighbour, now) = three();
    let [ip6, ip4, near, private] = [
        "/ip6/2001:db8::3/tcp/1",
        "/ip4/203.0.113.3/tcp/1",
        "/ip6/2001:db8:1::2/tcp/1",
        "/ip4/192.168.1.2/tcp/1",
    ]
    .map(|text| text.parse::<Multiaddr>().unwrap());
    for (number, peer, seen, own) in [
        (1, neighbour, &near, vec![private.clone(), near.clone()]),
        (2, server, &ip6, vec![ip4.clone(), ip6.clone()]),
    ] {
        dialer.announced(peer, own, now);
        assert!(!dialer.connected(ConnectionId::new_unchecked(number), peer, now));
        dialer.reached(peer, seen, now);
    }
    let of = |peer, address: &Multiaddr| address.clone().with(Protocol::P2p(peer));
    let expected = [
        vec![of(server, &ip4), of(server, &ip6)],
        vec![of(neighbour, &near)],
    ];
    assert_eq!(dialer.public_members(), expected);
    dialer.disconnected(server, now);
    assert_eq!(dialer.public_members(), expected[1..]);
}

#[test]
fn an_address_at_which_libp2p_failed_by_itself_is_dialled_as_any_other() {
    let (mut dialer, other, _, now) = three();
    assert!(!dialer.failed(ConnectionId::new_unchecked(1), now));
    dialer.reported(dialer.local, other, vec![address(1)], now);
    assert_eq!(dialer.due(now), vec![Attempt::Peer(other, vec![address(1)])]);
}
