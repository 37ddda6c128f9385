//! Builds and verifies the chains of admin events that prove an admission or a removal.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Replica;
use super::group::Group;
use crate::access::{LiveGrant, LogPoint};
use crate::engine::context::Store;
use crate::engine::io::{MAX_PRESENT_BYTES, StoredEvent};
use crate::ids::{DeviceId, Dot, EventId, GroupId, ShortId};
use crate::ledger::{Header, Item, Keep, Left, LogHead, LogState, Revoke, SignedEvent};
use crate::merkle::Peaks;
use crate::time::Hlc;

/// The maximum number of other devices' removals that are sent: each requires the chain of its author's grants.
const MAX_OTHERS: usize = 64;

impl Replica {
    fn chain_events(&self, device: &DeviceId, store: Store<'_>) -> Vec<StoredEvent> {
        let Some(group) = &self.group else {
            return Vec::new();
        };
        let mut chain: BTreeMap<(u64, EventId), StoredEvent> = BTreeMap::new();
        let mut open = vec![*device];
        let mut visited = BTreeSet::new();
        while let Some(device) = open.pop() {
            if !visited.insert(device) {
                continue;
            }
            for grant in group.grants(&device) {
                let invite = grant
                    .invite
                    .as_ref()
                    .and_then(|key| group.invite(key))
                    .map(|known| known.dot);
                let genesis = Dot {
                    device: group.founder().unwrap_or(device).short(),
                    seq: 0,
                    item: 0,
                };
                for dot in [Some(grant.place.unwrap_or(genesis)), invite]
                    .into_iter()
                    .flatten()
                {
                    let Some(stored) = store.event(dot.device, dot.seq) else {
                        continue;
                    };
                    open.push(stored.author);
                    if let Ok(read) = stored.event.read_stored() {
                        chain.insert((read.header.hlc.bits(), stored.id), stored);
                    }
                }
            }
        }
        chain.into_values().collect()
    }

    /// Returns whether none of these events conflicts with a known event at the same position in the log of a device that lost
    /// rights: such a device could sign an event for a time when it still had them. If it lost none, both events count,
    /// because its log forked.
    pub(in crate::engine) fn contradicts_nothing(&self, events: &[SignedEvent], store: Store<'_>) -> bool {
        let lost = |author: &DeviceId| {
            let mut grants = self.group.iter().flat_map(|group| group.grants(author));
            grants.any(|grant| !grant.is_current())
        };
        events.iter().all(|event| {
            let Ok(header) = Header::from_bytes(&event.header) else {
                return false;
            };
            let known = store.event(header.author.short(), header.seq);
            known.is_none_or(|known| known.id == event.id()) || !lost(&header.author)
        })
    }

    /// Returns the admin events that lead from genesis to a device's Grant, in the order in which they are to be sent.
    pub(in crate::engine) fn chain_of(&self, device: &DeviceId, store: Store<'_>) -> Vec<SignedEvent> {
        let chain = self.chain_events(device, store);
        self.in_causal_order(chain.into_iter().map(|stored| stored.event).collect(), store)
    }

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
    pub(in crate::engine) fn ends_membership(&self, events: &[SignedEvent]) -> bool {
        let group = self.group.as_ref();
        let shown = group.and_then(|group| read_chain(group.id, Some(group), events));
        shown.is_some_and(|shown| !shown.is_member(&self.me))
    }

    /// Returns the events that ended a device's grants, with the grants of their authors; then, as far as there is room, the
    /// newest events that ended other devices' grants: the device may know of an event that they invalidate.
    pub(in crate::engine) fn removal_of(&self, device: &DeviceId, store: Store<'_>) -> Vec<SignedEvent> {
        let Some(group) = &self.group else {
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
        for mut shown in ends.filter_map(|end| self.event_with_chain(end, store)) {
            shown.retain(|at, _| !events.contains_key(at));
            let size: usize = shown.values().map(SignedEvent::len).sum();
            if size <= room {
                room -= size;
                events.append(&mut shown);
            }
        }
        self.in_causal_order(events.into_values().collect(), store)
    }
}

/// Evaluates a chain of admin events without the logs that contain them, in addition to what is known of the group; `None` if
/// one is malformed, not signed, or founds another group. The result suffices to let a device request the ledger, which then
/// confirms or refutes it.
pub(in crate::engine) fn read_chain(
    group: GroupId,
    known: Option<&Group>,
    events: &[SignedEvent],
) -> Option<Group> {
    let mut shown = known.cloned().unwrap_or_else(|| Group::new(group));
    let size: usize = events.iter().map(SignedEvent::len).sum();
    if size > MAX_PRESENT_BYTES {
        return None;
    }
    let mut before: BTreeMap<ShortId, u64> = BTreeMap::new();
    let mut listed: BTreeMap<ShortId, BTreeMap<ShortId, u64>> = BTreeMap::new();
    let mut next_seqs: BTreeMap<ShortId, u64> = BTreeMap::new();
    for event in events {
        let verified = event.verify(&group).ok()?;
        let header = &verified.header;
        // The logs are not available, so these events count as seen: earlier ones in the chain that gave rights, and those
        // that the author's headers list. Earlier events that took rights may be concurrent; only devices that received a
        // Grant from their author have certainly seen them. The order of the chain accounts for that.
        let own = listed.entry(header.author.short()).or_default();
        for other in &header.seen {
            raise(own, other.device, other.next_seq);
        }
        for (device, head) in retained_heads(&verified.body.items) {
            raise(own, device.short(), head.size);
        }
        let mut seen = before.clone();
        for (device, next) in own {
            raise(&mut seen, *device, *next);
        }
        let mut log = LogState {
            peaks: Peaks::unknown(header.seq + 1),
            seen,
            ..LogState::empty(header.author)
        };
        // The events of one log are sent in order, so this one belongs to another branch of a forked log.
        let next = next_seqs.entry(log.name).or_default();
        if header.seq < *next && !shown.has_event(&verified) {
            let left = Left {
                log: log.name,
                size: header.seq,
            };
            log.left = Some(left);
            log.name = ShortId::from_slice(&verified.id.as_bytes()[..ShortId::LEN]).ok()?;
            shown.add_forks(log.fork().map(|fork| (log.name, fork)));
        }
        *next = (*next).max(header.seq + 1);
        if !shown.has_event(&verified) {
            // An author that retains the events up to a head has received them.
            let point = |device: &DeviceId, head: &LogHead| LogPoint {
                log: device.short(),
                size: head.size,
            };
            shown.apply(&verified, &log, |device, head| Some(point(device, head)));
        }
        // Rights that a branch gave count only for those who have seen that branch, which includes the start of its log.
        let known = shown.admin_events().find(|known| known.id == verified.id);
        for name in [header.author.short(), known.map_or(log.name, |known| known.log)] {
            if !verified.body.items.iter().any(takes_rights) {
                raise(&mut before, name, header.seq + 1);
            }
            for item in &verified.body.items {
                if let Item::Grant(grant) = item {
                    raise(
                        listed.entry(grant.device.short()).or_default(),
                        name,
                        header.seq + 1,
                    );
                }
            }
        }
    }
    Some(shown)
}

fn raise(seen: &mut BTreeMap<ShortId, u64>, device: ShortId, next_seq: u64) {
    let known = seen.entry(device).or_default();
    *known = next_seq.max(*known);
}

/// Returns the heads up to which Revokes retain the logs of the removed devices.
fn retained_heads(items: &[Item]) -> impl Iterator<Item = (DeviceId, LogHead)> + '_ {
    let revokes = items.iter().filter_map(|item| match item {
        Item::Revoke(Revoke {
            device,
            keep: Keep::Heads(heads),
            ..
        }) => Some((*device, heads)),
        _ => None,
    });
    revokes.flat_map(|(device, heads)| heads.iter().map(move |head| (device, *head)))
}

pub(super) fn takes_rights(item: &Item) -> bool {
    matches!(item, Item::Revoke(_) | Item::Cancel { .. })
}

fn header_of(stored: &StoredEvent) -> Option<Header> {
    Header::from_bytes(&stored.event.header).ok()
}
