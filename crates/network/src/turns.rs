//! Queues ledger requests to limit concurrency per peer.
//!
//! libp2p limits the requests in flight on a connection, counting both directions, and fails further requests
//! and responses immediately. A brief stall makes both sides hit that limit. So each side keeps only a few
//! requests in flight per peer, and queues the rest in order.

use std::collections::{BTreeMap, VecDeque};

use libp2p::PeerId;

/// Requests to one peer under way at a time. Twice that is below what a connection takes, with room for answers that this side
/// has and the other still counts.
pub(super) const MAX_UNDER_WAY: usize = 12;
/// Requests that wait for one peer; the engine has fewer, so this is only an end.
const MAX_WAITING: usize = 256;

/// The requests; see the module.
#[derive(Debug)]
pub(super) struct Turns<T> {
    peers: BTreeMap<PeerId, Turn<T>>,
}

#[derive(Debug)]
struct Turn<T> {
    under_way: usize,
    waiting: VecDeque<T>,
}

/// The decision about a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admitted<T> {
    /// It is to be sent, and counts as under way.
    Now(T),
    /// It is returned by [`Turns::ended`] later.
    Later,
    /// Too many wait.
    Never(T),
}

impl<T> Default for Turns<T> {
    fn default() -> Self {
        Self {
            peers: BTreeMap::new(),
        }
    }
}

impl<T> Turns<T> {
    pub(super) fn admit(&mut self, peer: PeerId, request: T) -> Admitted<T> {
        let turn = self.peers.entry(peer).or_insert_with(|| Turn {
            under_way: 0,
            waiting: VecDeque::new(),
        });
        if turn.under_way < MAX_UNDER_WAY {
            turn.under_way += 1;
            return Admitted::Now(request);
        }
        if turn.waiting.len() >= MAX_WAITING {
            return Admitted::Never(request);
        }
        turn.waiting.push_back(request);
        Admitted::Later
    }

    /// Records that a request to a peer is over, or could not be sent; returns the next one, which counts as under way.
    pub(super) fn ended(&mut self, peer: &PeerId) -> Option<T> {
        let turn = self.peers.get_mut(peer)?;
        let next = turn.waiting.pop_front();
        if next.is_none() {
            turn.under_way = turn.under_way.saturating_sub(1);
            if turn.under_way == 0 {
                self.peers.remove(peer);
            }
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_over_the_bound_follow_in_order() {
        let (mut turns, peer, other) = (Turns::default(), PeerId::random(), PeerId::random());
        for number in 0..MAX_UNDER_WAY {
            assert_eq!(turns.admit(peer, number), Admitted::Now(number));
        }
        assert_eq!(turns.admit(peer, 100), Admitted::Later);
        assert_eq!(turns.admit(peer, 101), Admitted::Later);
        assert_eq!(turns.admit(other, 1), Admitted::Now(1));
        assert_eq!(turns.ended(&peer), Some(100));
        assert_eq!(turns.admit(peer, 102), Admitted::Later, "the place was given on");
        assert_eq!(turns.ended(&peer), Some(101));
        assert_eq!(turns.ended(&peer), Some(102));
        assert_eq!(turns.ended(&peer), None);
        assert_eq!(turns.admit(peer, 103), Admitted::Now(103));
    }

    #[test]
    fn there_is_an_end_to_what_waits_and_nothing_is_left_of_a_peer() {
        let (mut turns, peer) = (Turns::default(), PeerId::random());
        let all = MAX_UNDER_WAY + MAX_WAITING;
        for number in 0..all {
            assert_ne!(turns.admit(peer, number), Admitted::Never(number));
        }
        assert_eq!(turns.admit(peer, all), Admitted::Never(all));
        for _ in 0..all {
            turns.ended(&peer);
        }
        assert!(turns.peers.is_empty());
    }
}
