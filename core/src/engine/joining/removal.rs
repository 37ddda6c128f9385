//! How a device learns that it is no longer a member. It then leaves its folder as it is, reports this to its user, and waits
//! to be admitted again.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::admit::read_chain;
use crate::access::LiveGrant;
use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, bytes_of, infallible};
use crate::engine::joining::Joining;
use crate::engine::{Context, MAX_PRESENT_BYTES, Merge, Parts, Phase, Replica, Store, StoredEvent};
use crate::ids::{DeviceId, Dot, EventId};
use crate::ledger::{Header, SignedEvent};
use crate::time::Hlc;

/// Setting: present while other devices have proved that this device is no longer a member, though its own ledger does not
/// contain the removal; the events that prove it, as an array of [header, signature, body].
const REMOVED: &str = "removed";
/// The maximum number of other devices' removals that are sent: each requires the chain of its author's grants.
const MAX_OTHERS: usize = 64;
/// The maximum number of events in the setting: more than fit into the message that transfers them.
const MAX_SHOWN: u64 = MAX_PRESENT_BYTES as u64;

impl Replica {
    /// Returns an event and the events that lead from genesis to its author's grants, in the order of their hybrid clocks.
    fn event_with_chain(&self, at: Dot, store: Store<'_>) -> Option<BTreeMap<(u64, EventId), SignedEvent>> {
        let stored = store.event(at.device, at.seq)?;
        let chain = self.chain_events(&stored.author, store);
        let clocked = |stored: StoredEvent| {
            let hlc = header_of(&stored)?.hlc;
            Some(((hlc.bits(), stored.id), stored.event))
        };
        Some(chain.into_iter().chain([stored]).filter_map(clocked).collect())
    }

    /// Returns whether these events, added to the known ones, end this device's membership.
    fn ends_membership(&self, events: &[SignedEvent]) -> bool {
        let group = self.group.as_ref();
        let shown = group.and_then(|group| read_chain(group.id, Some(group), events));
        shown.is_some_and(|shown| !shown.is_member(&self.me))
    }
}

impl Joining {
    /// Returns whether this device is no longer a member, as far as it knows.
    pub(super) fn is_removed(&self, merge: &Merge) -> bool {
        let ended = |group: &crate::engine::group::Group| {
            group.was_granted(&merge.replica.me) && !group.is_member(&merge.replica.me) && !self.must_compare
        };
        self.removed.is_some() || merge.replica.group.as_ref().is_some_and(ended)
    }
}

impl Parts {
    /// Returns the events that ended a device's grants, with the grants of their authors; then, as far as there is room, the
    /// newest events that ended other devices' grants: the device may know of an event that they invalidate.
    pub(super) fn removal_of(&self, device: &DeviceId, store: Store<'_>) -> Vec<SignedEvent> {
        let Some(group) = &self.merge.replica.group else {
            return Vec::new();
        };
        let ended = |grant: &LiveGrant| grant.ended_by.clone();
        let ends = group.grants(device).iter().flat_map(ended);
        let own: BTreeSet<Dot> = ends.chain(group.departure(device)).collect();
        let all = group.effective_revokes();
        let newest = |end: &Dot| {
            let stored = store.event(end.device, end.seq)?;
            Some((header_of(&stored)?.hlc, *end))
        };
        let mut others: Vec<(Hlc, Dot)> = all.difference(&own).filter_map(newest).collect();
        others.sort_unstable_by_key(|other| Reverse(*other));
        let others = others.into_iter().take(MAX_OTHERS).map(|(_, end)| end);
        let ends = own.iter().copied().chain(others);
        let mut events: BTreeMap<(u64, EventId), SignedEvent> = BTreeMap::new();
        let mut room = MAX_PRESENT_BYTES;
        for mut shown in ends.filter_map(|end| self.merge.replica.event_with_chain(end, store)) {
            shown.retain(|at, _| !events.contains_key(at));
            let size: usize = shown.values().map(SignedEvent::len).sum();
            if size <= room {
                room -= size;
                events.append(&mut shown);
            }
        }
        self.in_causal_order(events.into_values().collect(), store)
    }

    /// Handles the proof by a member that this device is no longer one.
    pub(super) fn shown_removal(&mut self, from: DeviceId, events: &[SignedEvent], cx: &mut Context<'_>) {
        self.peers.leave_alone(&from, cx.now);
        if self.folder.phase == Phase::Removed || !self.merge.replica.contradicts_nothing(events, cx.store())
        {
            return;
        }
        let Some(group) = &self.merge.replica.group else {
            return;
        };
        // A device that was admitted again gets its old removal from members that have not received the new Grant, and must
        // ignore it; but not if its state is an old copy, from before it was removed.
        let is_settled = !self.joining.must_compare || self.merge.replica.own_events_missing() > 0;
        if group.is_member(&self.merge.replica.me) && is_settled && self.merge.replica.ends_membership(events)
        {
            self.joining.removed = Some(events.to_vec());
            cx.pending.set_setting(REMOVED, Some(write(events)));
            self.become_removed(cx);
        }
    }

    /// Handles that the ledger ended or restored this device's membership.
    pub(super) fn own_membership_changed(&mut self, cx: &mut Context<'_>) {
        // The events that proved a removal may since have become invalid.
        let shown = self.joining.removed.take();
        self.joining.removed = shown.filter(|events| self.merge.replica.ends_membership(events));
        if self.folder.phase != Phase::Removed && self.joining.is_removed(&self.merge) {
            self.become_removed(cx);
            self.note_released(cx);
        } else if self.folder.phase == Phase::Removed && !self.joining.is_removed(&self.merge) {
            self.admitted_again(cx);
        }
    }

    /// Stops work in the group. The removal has ended this device's locks, and voters no longer answer it.
    fn become_removed(&mut self, cx: &mut Context<'_>) {
        self.folder.phase = Phase::Removed;
        self.holding.forget_holding(&self.merge, &mut self.folder, cx);
    }

    /// Returns to the group after other devices accepted this device as a member again: it fetches the group's ledger, and
    /// compares its folder as a joiner does.
    pub(in crate::engine) fn admitted_again(&mut self, cx: &mut Context<'_>) {
        self.joining.removed = None;
        self.joining.must_compare = true;
        cx.pending.set_setting(REMOVED, None);
        self.folder.phase = Phase::CatchingUp;
        self.joining.keep_join_settings(cx.pending, &self.merge);
        // These observations refer to the earlier state of the ledger, and may include held deletions.
        self.folder.local.forget_seen();
    }
}

fn header_of(stored: &StoredEvent) -> Option<Header> {
    Header::from_bytes(&stored.event.header).ok()
}

/// Returns the events of a removal that is in the settings but not in the ledger.
pub(super) fn shown_before(settings: &BTreeMap<String, Vec<u8>>) -> Option<Vec<SignedEvent>> {
    let bytes = settings.get(REMOVED)?;
    Some(read(bytes).unwrap_or_default())
}

fn write(events: &[SignedEvent]) -> Vec<u8> {
    encoding::to_vec(|e| {
        infallible(e.array(events.len() as u64));
        for event in events {
            infallible(e.array(3));
            infallible(e.bytes(&event.header));
            infallible(e.bytes(&event.signature));
            infallible(e.bytes(&event.body));
        }
    })
}

fn read(bytes: &[u8]) -> Result<Vec<SignedEvent>, ShapeError> {
    encoding::check(bytes).map_err(|_| ShapeError::new())?;
    let mut d = Decoder::new(bytes);
    let len = array_len(&mut d)?;
    if len > MAX_SHOWN {
        return Err(ShapeError::new());
    }
    let event = |d: &mut Decoder<'_>| {
        array_of(d, 3)?;
        Ok(SignedEvent {
            header: d.bytes()?.into(),
            signature: bytes_of(d)?,
            body: d.bytes()?.into(),
        })
    };
    (0..len).map(|_| event(&mut d)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden;

    #[test]
    fn what_others_showed_is_written_as_ever() {
        let event = |n| SignedEvent {
            header: [n; 3].as_slice().into(),
            signature: [n; 64],
            body: [n; 2].as_slice().into(),
        };
        let events = vec![event(1), event(2)];
        let bytes = write(&events);
        golden::assert_setting(REMOVED, &bytes);
        assert_eq!(read(&bytes).unwrap(), events);
    }
}
