//! The order in which admin events are sent to a device that does not have the logs that contain them.
//!
//! The receiver ([`read_chain`](super::proofs::read_chain)) cannot look up which events an author had received. It assumes
//! that the author knew of all earlier events in the message that concern it. The hybrid clocks do not guarantee that: a
//! device's role may have been lowered by an event with an earlier clock that the device had not received. So an event that
//! takes rights from a device is sent after those events of the device that had not seen it. Where two devices took each
//! other's rights, no order can express that, and the clocks decide. Nor can an order express that a device gave rights after
//! it had received the event that took another's: then the event whose header proves that is sent too.

use std::collections::BTreeMap;

use super::Replica;
use super::proofs::takes_rights;
use crate::access::{AdminEvent, RoleChange};
use crate::engine::context::Store;
use crate::engine::io::MAX_PRESENT_BYTES;
use crate::ids::{EventId, ShortId};
use crate::ledger::{Header, SignedEvent};

/// The maximum number of events that are searched for those that prove what their author had received; usually rights are
/// given soon after the event to which they respond.
const MAX_READ: usize = 4_096;

impl Replica {
    /// Returns events, given in the order of their hybrid clocks, in the order in which they are to be sent.
    pub(super) fn in_causal_order(&self, events: Vec<SignedEvent>, store: Store<'_>) -> Vec<SignedEvent> {
        let Some(group) = &self.group else {
            return events;
        };
        let all: BTreeMap<EventId, &AdminEvent> =
            group.admin_events().map(|event| (event.id, event)).collect();
        let known: Vec<Option<&AdminEvent>> =
            events.iter().map(|event| all.get(&event.id()).copied()).collect();
        let ordered = order(&known);
        let ordered_events = ordered
            .into_iter()
            .filter_map(|at| Some((events.get(at)?.clone(), *known.get(at)?)));
        self.with_proofs_of_seen(ordered_events.collect(), store)
    }

    /// Inserts before each event those that prove that its author had received the events that took rights, as far as there
    /// is room.
    fn with_proofs_of_seen(
        &self,
        ordered_events: Vec<(SignedEvent, Option<&AdminEvent>)>,
        store: Store<'_>,
    ) -> Vec<SignedEvent> {
        let takers: Vec<&AdminEvent> = ordered_events
            .iter()
            .filter_map(|(event, known)| known.filter(|_| takes(event)))
            .collect();
        let size: usize = ordered_events.iter().map(|(event, _)| event.len()).sum();
        let mut room = MAX_PRESENT_BYTES.saturating_sub(size);
        let mut reads = MAX_READ;
        let mut proved: BTreeMap<ShortId, BTreeMap<ShortId, u64>> = BTreeMap::new();
        let mut all = Vec::with_capacity(ordered_events.len());
        for (event, known) in ordered_events {
            let Some(known) = known else {
                all.push(event);
                continue;
            };
            let own = proved.entry(known.log).or_default();
            add_seen(own, &event);
            for taker in &takers {
                let is_proved = own.get(&taker.log).is_some_and(|next| *next > taker.seq);
                if is_proved || known.log == taker.log || !has_seen(known, taker) {
                    continue;
                }
                let found = self.find_proof_of_seen(known, taker, &mut reads, store);
                if let Some(found) = found.filter(|found| found.len() <= room) {
                    room -= found.len();
                    add_seen(own, &found);
                    all.push(found);
                }
            }
            all.push(event);
        }
        all
    }

    /// Returns the event whose header proves that the author of `event` had received `taker`.
    fn find_proof_of_seen(
        &self,
        event: &AdminEvent,
        taker: &AdminEvent,
        reads: &mut usize,
        store: Store<'_>,
    ) -> Option<SignedEvent> {
        for seq in (0..event.seq).rev() {
            *reads = reads.checked_sub(1)?;
            let stored = store.event(event.log, seq)?;
            if lists_as_seen(&stored.event, taker) && !takes(&stored.event) {
                return Some(stored.event);
            }
        }
        None
    }
}

/// Returns whether an event takes rights from any device.
fn takes(event: &SignedEvent) -> bool {
    let read = event.read_stored();
    read.is_ok_and(|read| read.body.items.iter().any(takes_rights))
}

/// Returns whether an event's own header lists `other` as seen.
fn lists_as_seen(event: &SignedEvent, other: &AdminEvent) -> bool {
    let header = Header::from_bytes(&event.header);
    header.is_ok_and(|header| {
        let mut seen = header.seen.iter();
        seen.any(|seen| seen.device == other.log && seen.next_seq > other.seq)
    })
}

/// Adds the events that an event's header lists as seen.
fn add_seen(proved: &mut BTreeMap<ShortId, u64>, event: &SignedEvent) {
    for seen in Header::from_bytes(&event.header)
        .iter()
        .flat_map(|header| &header.seen)
    {
        let known = proved.entry(seen.device).or_default();
        *known = seen.next_seq.max(*known);
    }
}

/// Returns the indexes of events in the order in which they are to be sent; unknown events keep their places as far as
/// possible.
fn order(events: &[Option<&AdminEvent>]) -> Vec<usize> {
    let both = |a: usize, b: usize| Some((events[a]?, events[b]?));
    let follows = |a, b| a != b && both(a, b).is_some_and(|(a, b)| has_seen(a, b));
    let waits = |a, b| a != b && both(a, b).is_some_and(|(a, b)| takes_unseen(a, b));
    let count = |a: usize, of: &dyn Fn(usize, usize) -> bool| (0..events.len()).filter(|b| of(a, *b)).count();
    let mut left: Vec<(usize, usize, usize)> = (0..events.len())
        .map(|a| (a, count(a, &follows), count(a, &waits)))
        .collect();
    let mut indexes = Vec::with_capacity(events.len());
    while !left.is_empty() {
        let free = left
            .iter()
            .position(|(_, follows, waits)| *follows == 0 && *waits == 0);
        let next = free.or_else(|| left.iter().position(|(_, follows, _)| *follows == 0));
        let (at, ..) = left.remove(next.unwrap_or(0));
        for (other, before, later) in &mut left {
            *before -= usize::from(follows(*other, at));
            *later -= usize::from(waits(*other, at));
        }
        indexes.push(at);
    }
    indexes
}

/// Returns whether the author of `event` had received `other`.
fn has_seen(event: &AdminEvent, other: &AdminEvent) -> bool {
    if event.log == other.log {
        return other.seq < event.seq;
    }
    event.seen.get(&other.log).is_some_and(|next| *next > other.seq)
}

/// Returns whether `event` takes rights from the author of `other`, and neither event had seen the other.
fn takes_unseen(event: &AdminEvent, other: &AdminEvent) -> bool {
    let takes = event
        .role_changes
        .iter()
        .any(|(_, role_change)| match role_change {
            RoleChange::Revoke { device, .. } => *device == other.author,
            RoleChange::Grant(_) | RoleChange::Invite { .. } | RoleChange::Cancel { .. } => false,
        });
    takes && !has_seen(event, other) && !has_seen(other, event)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Kept;
    use crate::ids::{DeviceId, ShortId};
    use crate::time::Hlc;

    fn event(by: u8, seq: u64, seen: &[(u8, u64)], takes: &[u8]) -> AdminEvent {
        let device = |n: u8| DeviceId::new([n; 32]);
        let revoke = |n: &u8| {
            let device = device(*n);
            (
                0,
                RoleChange::Revoke {
                    device,
                    keep: Kept::UntilSeen,
                },
            )
        };
        AdminEvent {
            id: EventId::new([by.wrapping_mul(16) + u8::try_from(seq).unwrap(); 32]),
            hlc: Hlc::from_bits(seq),
            author: device(by),
            log: device(by).short(),
            seq,
            seen: seen
                .iter()
                .map(|(n, next)| (device(*n).short(), *next))
                .collect::<BTreeMap<ShortId, u64>>(),
            role_changes: takes.iter().map(revoke).collect(),
        }
    }

    fn order_of(events: &[AdminEvent]) -> Vec<usize> {
        order(&events.iter().map(Some).collect::<Vec<_>>())
    }

    #[test]
    fn what_takes_rights_is_sent_after_events_that_had_not_seen_it() {
        let lowered = event(1, 1, &[], &[2]);
        let unseen = event(2, 0, &[(1, 1)], &[3]);
        assert_eq!(order_of(&[lowered.clone(), unseen.clone()]), [1, 0]);
        assert_eq!(order_of(&[unseen, lowered]), [0, 1]);
    }

    #[test]
    fn events_that_had_seen_it_are_sent_after_it() {
        let lowered = event(1, 1, &[], &[2]);
        let seen_it = event(2, 0, &[(1, 2)], &[3]);
        assert_eq!(order_of(&[lowered, seen_it]), [0, 1]);
    }

    #[test]
    fn the_past_of_an_event_is_sent_before_it() {
        let lowered = event(1, 1, &[], &[2]);
        let after_it = event(1, 2, &[], &[]);
        let unseen = event(2, 0, &[(1, 1)], &[]);
        assert_eq!(order_of(&[lowered, after_it, unseen]), [2, 0, 1]);
    }

    #[test]
    fn two_who_take_each_others_rights_keep_the_order_of_their_clocks() {
        let one = event(1, 1, &[], &[2]);
        let other = event(2, 1, &[], &[1]);
        assert_eq!(order_of(&[one, other]), [0, 1]);
    }
}
