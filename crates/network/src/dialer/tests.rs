use super::*;

#[test]
fn an_address_is_dialled_at_once_and_then_ever_more_rarely() {
    let mut dialer = Dialer::new(peer(1), 7);
    let start = Instant::now();
    assert!(dialer.add_given(address(1), start));
    let mut now = start;
    let mut waits = Vec::new();
    for id in 0..10 {
        let due = dialer.due(now);
        assert_eq!(due, vec![Attempt::Address(address(1))]);
        dialer.started(&due[0], ConnectionId::new_unchecked(id));
        assert_eq!(dialer.next_due(), None, "one attempt at a time");
        dialer.failed(ConnectionId::new_unchecked(id), now);
        let next = dialer.next_due().unwrap();
        waits.push(next - now);
        now = next;
    }
    assert!(waits[0] <= BACKOFF_MIN);
    assert!(waits[9] <= BACKOFF_MAX && waits[9] >= BACKOFF_MAX * 3 / 4);
}

#[test]
fn many_absent_peers_are_dialled_every_few_minutes_until_the_network_changes() {
    let (mut dialer, start) = (Dialer::new(peer(1), 7), Instant::now());
    for byte in 2..47 {
        dialer.add_given(of(peer(byte), 1), start);
    }
    let (hour, mut in_second_hour) = (Duration::from_secs(3_600), 0);
    while let Some(now) = dialer.next_due().filter(|due| *due < start + 2 * hour) {
        let connection = ConnectionId::new_unchecked(0);
        dialer.started(&dialer.due(now)[0], connection);
        dialer.failed(connection, now);
        in_second_hour += usize::from(now >= start + hour);
    }
    assert!((45 * 11..=45 * 13).contains(&in_second_hour), "{in_second_hour}");
    dialer.wake(start + 2 * hour);
    assert_eq!(dialer.due(start + 2 * hour).len(), MAX_DIALING);
}

#[test]
fn the_greater_peer_leaves_the_first_attempt_to_the_smaller() {
    let (small, great) = (peer(1).min(peer(2)), peer(1).max(peer(2)));
    let now = Instant::now();
    let mut first = Dialer::new(small, 1);
    first.discovered(great, &address(1), now);
    assert_eq!(first.next_due(), Some(now));
    let mut second = Dialer::new(great, 1);
    second.discovered(small, &address(1), now);
    assert_eq!(second.next_due(), Some(now + SECOND_SIDE_DELAY));
}

#[test]
fn a_lost_member_is_dialled_soon_and_a_lost_stranger_late() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.set_members(BTreeSet::from([peer(2)]), now);
    for other in [peer(2), peer(3)] {
        dialer.discovered(other, &address(1), now);
        dialer.connected(ConnectionId::new_unchecked(9), other, now);
    }
    assert_eq!(dialer.next_due(), None);
    let later = now + STABLE;
    dialer.disconnected(peer(3), later);
    assert!(dialer.next_due().unwrap() >= later + BACKOFF_MAX * 3 / 4);
    dialer.disconnected(peer(2), later);
    assert!(dialer.next_due().unwrap() <= later + BACKOFF_MIN);
}

#[test]
fn a_silent_stranger_is_not_dialled_until_a_join_looks_for_devices() {
    let mut now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.discovered(peer(2), &address(1), now);
    let mut waits = Vec::new();
    for _ in 0..8 {
        dialer.connected(ConnectionId::new_unchecked(9), peer(2), now);
        dialer.set_welcome(peer(2), false);
        dialer.disconnected(peer(2), now);
        waits.push(dialer.next_due().unwrap() - now);
        now += waits[waits.len() - 1];
    }
    assert!(waits[0] <= BACKOFF_MAX, "it may have been restarted");
    assert!(waits[7] > 20 * BACKOFF_MAX, "{waits:?}");
    dialer.disconnected(peer(2), now);
    dialer.seek(now);
    assert_eq!(dialer.next_due(), Some(now));
}

#[test]
fn a_member_that_is_restarted_again_and_again_is_dialled_soon_each_time() {
    let mut now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.set_members(BTreeSet::from([peer(2)]), now);
    dialer.discovered(peer(2), &address(1), now);
    for _ in 0..10 {
        dialer.connected(ConnectionId::new_unchecked(9), peer(2), now);
        dialer.disconnected(peer(2), now);
        let due = dialer.next_due().unwrap();
        assert!(due <= now + UNSTABLE_MAX);
        now = due;
    }
}

#[test]
fn a_member_that_does_not_take_us_for_one_is_dialled_ever_more_rarely() {
    let mut now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.set_members(BTreeSet::from([peer(2)]), now);
    dialer.reached(peer(2), &address(1), now);
    let mut wait = Duration::ZERO;
    for id in 0..20 {
        let attempt = dialer.due(now).remove(0);
        dialer.started(&attempt, ConnectionId::new_unchecked(id));
        dialer.connected(ConnectionId::new_unchecked(id), peer(2), now);
        dialer.set_welcome(peer(2), false);
        // It closes the connection when it finds that there is nothing to talk about.
        now += STABLE * 3;
        dialer.disconnected(peer(2), now);
        let due = dialer.next_due().unwrap();
        wait = due - now;
        now = due;
    }
    assert!(wait > Duration::from_secs(20 * 60), "{wait:?}");
    let attempt = dialer.due(now).remove(0);
    dialer.started(&attempt, ConnectionId::new_unchecked(99));
    dialer.connected(ConnectionId::new_unchecked(99), peer(2), now);
    dialer.set_welcome(peer(2), true);
    dialer.disconnected(peer(2), now + STABLE);
    assert!(dialer.next_due().unwrap() <= now + STABLE + BACKOFF_MIN);
}

#[test]
fn all_are_dialled_at_once_when_this_device_comes_to_another_network_but_for_who_removed_it() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.set_members(BTreeSet::from([peer(2), peer(3)]), now);
    dialer.reached(peer(2), &address(2), now);
    dialer.reached(peer(3), &address(3), now);
    dialer.set_welcome(peer(3), false);
    for attempt in dialer.due(now) {
        dialer.refused(&attempt, now);
    }
    assert_eq!(dialer.due(now), vec![]);
    dialer.wake(now);
    assert_eq!(dialer.due(now), vec![Attempt::Peer(peer(2), vec![address(2)])]);
}

#[test]
fn who_is_admitted_again_is_dialled_where_it_was() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.set_members(BTreeSet::from([peer(2)]), now);
    dialer.reached(peer(2), &address(1), now);
    dialer.set_members(BTreeSet::new(), now);
    assert_eq!(dialer.next_due(), None);
    dialer.set_members(BTreeSet::from([peer(2)]), now);
    let due = dialer.due(now + SECOND_SIDE_DELAY);
    assert_eq!(due, vec![Attempt::Peer(peer(2), vec![address(1)])]);
}

#[test]
fn strangers_of_the_local_network_are_dialled_at_once_for_a_join() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.add_given(address(2), now);
    dialer.discovered(peer(3), &address(3), now);
    for attempt in dialer.due(now) {
        dialer.refused(&attempt, now);
    }
    for id in [4, 5] {
        dialer.connected(ConnectionId::new_unchecked(id), peer(3), now);
        dialer.disconnected(peer(3), now);
    }
    assert_eq!(dialer.due(now), vec![]);
    dialer.seek(now);
    assert_eq!(dialer.due(now).len(), 2);
}

#[test]
fn only_members_addresses_are_remembered_and_they_outlive_mdns() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.reached(peer(2), &address(2), now);
    assert_eq!(dialer.next_due(), None);
    dialer.set_members(BTreeSet::from([peer(2)]), now);
    dialer.reached(peer(2), &address(2), now);
    dialer.discovered(peer(2), &address(3), now);
    dialer.expired(peer(2), &address(3));
    assert_eq!(dialer.due(now), vec![Attempt::Peer(peer(2), vec![address(2)])]);
    dialer.set_members(BTreeSet::new(), now);
    assert_eq!(dialer.next_due(), None);
}

#[test]
fn a_bare_address_rests_while_its_peer_is_connected() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.add_given(address(1), now);
    let due = dialer.due(now);
    let connection = ConnectionId::new_unchecked(1);
    dialer.started(&due[0], connection);
    dialer.connected(connection, peer(2), now);
    assert_eq!(dialer.next_due(), None);
    dialer.disconnected(peer(2), now);
    assert!(dialer.next_due().is_some());
    dialer.remove_given(&address(1));
    assert_eq!(dialer.next_due(), None);
}

#[test]
fn all_addresses_of_a_peer_are_one_attempt() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.set_members(BTreeSet::from([peer(2)]), now);
    assert!(dialer.add_given(of(peer(2), 1), now));
    assert!(dialer.add_given(of(peer(2), 2), now));
    dialer.discovered(peer(2), &address(3), now);
    dialer.reached(peer(2), &address(1), now);
    let all = vec![address(3), address(1), address(2)];
    assert_eq!(dialer.due(now), vec![Attempt::Peer(peer(2), all)]);
    dialer.remove_given(&of(peer(2), 2));
    let rest = vec![address(3), address(1)];
    assert_eq!(dialer.due(now), vec![Attempt::Peer(peer(2), rest)]);
}

#[test]
fn a_new_address_does_not_wait_for_a_dead_one() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1).min(peer(2)), 1);
    let other = peer(1).max(peer(2));
    dialer.add_given(of(other, 1), now);
    let ids = [1, 2].map(ConnectionId::new_unchecked);
    dialer.started(&dialer.due(now)[0].clone(), ids[0]);
    assert_eq!(dialer.due(now), vec![], "one attempt at a time");
    dialer.discovered(other, &address(2), now);
    let both = Attempt::Peer(other, vec![address(2), address(1)]);
    assert_eq!(dialer.due(now), vec![both.clone()]);
    dialer.started(&both, ids[1]);
    dialer.add_given(of(other, 3), now);
    assert_eq!(dialer.due(now), vec![], "two at most");
    dialer.failed(ids[0], now);
    assert!(!dialer.connected(ids[1], other, now));
    assert_eq!(dialer.next_due(), None);
}

#[test]
fn a_peer_that_mdns_finds_again_does_not_wait_for_its_back_off() {
    let mut now = Instant::now();
    let mut dialer = Dialer::new(peer(1).min(peer(2)), 1);
    let other = peer(1).max(peer(2));
    dialer.set_members(BTreeSet::from([other]), now);
    dialer.reached(other, &address(1), now);
    for id in 0..8 {
        let attempt = dialer.due(now).remove(0);
        dialer.started(&attempt, ConnectionId::new_unchecked(id));
        dialer.failed(ConnectionId::new_unchecked(id), now);
        now = dialer.next_due().unwrap();
    }
    let attempt = dialer.due(now).remove(0);
    dialer.refused(&attempt, now);
    assert!(dialer.next_due().unwrap() > now + BACKOFF_MAX / 2);
    // At the address that it had, too.
    dialer.discovered(other, &address(1), now);
    assert_eq!(dialer.next_due(), Some(now));
}

#[test]
fn only_failures_of_an_address_grow_its_back_off() {
    let mut now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.add_given(of(peer(2), 1), now);
    for _ in 0..10 {
        let attempt = dialer.due(now).remove(0);
        dialer.not_now(&attempt, now);
        assert_eq!(dialer.next_due(), Some(now + BACKOFF_MIN));
        now += BACKOFF_MIN;
    }
}

#[test]
fn of_one_attempt_one_connection_is_enough() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.add_given(address(1), now);
    let attempt = dialer.due(now).remove(0);
    let ids = [1, 2, 3].map(ConnectionId::new_unchecked);
    ids.iter().for_each(|id| dialer.started(&attempt, *id));
    assert!(!dialer.connected(ids[0], peer(2), now));
    assert!(dialer.connected(ids[1], peer(2), now), "the same device again");
    assert!(!dialer.connected(ids[2], peer(3), now), "another device");
    // After a loss the next one is wanted.
    dialer.disconnected(peer(2), now);
    dialer.disconnected(peer(3), now);
    dialer.started(&attempt, ids[0]);
    assert!(!dialer.connected(ids[0], peer(2), now));
}

#[test]
fn everything_has_a_bound() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    for port in 0..2000 {
        dialer.add_given(address(port), now);
        dialer.discovered(PeerId::random(), &address(port), now);
    }
    assert_eq!(dialer.given.len(), MAX_GIVEN);
    assert_eq!(dialer.peers.len(), MAX_PEERS);
    assert_eq!(dialer.due(now).len(), MAX_DIALING);
}

pub(super) fn peer(byte: u8) -> PeerId {
    let keypair = crate::identity::keypair_of([byte; 32]).unwrap();
    keypair.public().to_peer_id()
}

pub(super) fn address(port: u16) -> Multiaddr {
    format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()
}

fn of(peer: PeerId, port: u16) -> Multiaddr {
    address(port).with(Protocol::P2p(peer))
}

#[test]
fn an_address_through_a_relay_rests_while_the_peer_is_connected_so() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    let relayed = address(1)
        .with(Protocol::P2p(peer(3)))
        .with(Protocol::P2pCircuit)
        .with(Protocol::P2p(peer(2)));
    assert_eq!(peer_in(&relayed), Some(peer(2)));
    assert!(dialer.add_given(relayed.clone(), now));
    let attempt = Attempt::Address(relayed);
    assert_eq!(dialer.due(now), std::slice::from_ref(&attempt));
    let connection = ConnectionId::new_unchecked(1);
    dialer.started(&attempt, connection);
    dialer.connected_through_other(connection, peer(2), now);
    assert_eq!(dialer.next_due(), None);
    dialer.disconnected_through_other(&peer(2), now);
    let due = dialer.next_due().unwrap();
    assert!(due > now && due <= now + BACKOFF_MIN);
}

#[test]
fn a_relay_is_dialled_as_soon_as_a_member() {
    let now = Instant::now();
    let mut dialer = Dialer::new(peer(1), 1);
    dialer.keep(peer(2));
    dialer.add_given(address(1).with(Protocol::P2p(peer(2))), now);
    dialer.connected(ConnectionId::new_unchecked(9), peer(2), now);
    dialer.disconnected(peer(2), now + STABLE);
    assert!(dialer.next_due().unwrap() <= now + STABLE + BACKOFF_MIN);
}
