//! The stored form of the group: the admin events that affect roles, voters, locks or persons, and the items that devices had
//! seen.
//!
//! ```text
//! [group, null or [founder, recovery, name], [event…], [[log, dot, seq]…], [[device, hlc, name]…]]
//! event = [id, hlc, author, log, seq, [[log, next]…], [[item number, item bytes, [[size, root, log, size]…]]…]]
//! dot   = device, seq, item
//! ```
//!
//! The `seen` of an event contains only the changes since the previous event of the same log.

use std::collections::BTreeMap;

use super::{Group, KnownItem};
use crate::access::{History, LogPoint};
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::io::Recovered;
use crate::engine::replica::GROUP;
use crate::ids::{DeviceId, Dot, EventId, GroupId, ShortId};
use crate::ledger::{Item, LogHead, LogState};
use crate::merkle::Peaks;
use crate::time::Hlc;

type Stored = (
    GroupId,
    Option<(DeviceId, DeviceId, String)>,
    Vec<EventRow>,
    Vec<(ShortId, ShortId, u64, u32, u64)>,
    Vec<(DeviceId, Hlc, String)>,
);

type EventRow = (
    EventId,
    Hlc,
    DeviceId,
    ShortId,
    u64,
    BTreeMap<ShortId, u64>,
    Vec<(u32, KnownItem)>,
);

codec::fields! { KnownItem { item: Item, points: Vec<(LogHead, LogPoint)> } }
codec::fields! { LogHead { size: u64, root: [u8; 32] } }
codec::fields! { LogPoint { log: ShortId, size: u64 } }

impl Group {
    /// Encodes the group for the store.
    pub(in crate::engine) fn to_bytes(&self) -> Vec<u8> {
        let founding = self
            .history
            .as_ref()
            .map(|history| (history.founder, history.recovery, self.name.clone()));
        let met = self
            .met
            .iter()
            .map(|((log, dot), seq)| (*log, dot.device, dot.seq, dot.item, *seq));
        let names = self
            .names
            .iter()
            .map(|(device, (hlc, name))| (*device, *hlc, name.clone()));
        codec::encode::<Stored>(&(
            self.id,
            founding,
            self.event_rows(),
            met.collect(),
            names.collect(),
        ))
    }

    fn event_rows(&self) -> Vec<EventRow> {
        let mut rows = Vec::new();
        let mut before: BTreeMap<ShortId, &BTreeMap<ShortId, u64>> = BTreeMap::new();
        for event in self.history.iter().flat_map(History::events) {
            let known = before.insert(event.log, &event.seen);
            let changed = event
                .seen
                .iter()
                .filter(|(log, next)| known.is_none_or(|known| known.get(log) != Some(next)));
            let changed = changed.map(|(log, next)| (*log, *next)).collect();
            let from = Dot {
                device: event.log,
                seq: event.seq,
                item: 0,
            };
            let to = Dot {
                item: u32::MAX,
                ..from
            };
            let items = self.items.range(from..=to);
            let items = items.map(|(dot, known)| (dot.item, known.clone())).collect();
            rows.push((
                event.id,
                event.hlc,
                event.author,
                event.log,
                event.seq,
                changed,
                items,
            ));
        }
        rows
    }

    /// Decodes the output of [`to_bytes`](Self::to_bytes).
    pub(in crate::engine) fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let (id, founding, events, met, names) = codec::decode::<Stored>(bytes)?;
        let mut group = Self::new(id);
        if let Some((founder, recovery, name)) = founding {
            group.name = name;
            group.history = Some(History::new(founder, recovery));
        }
        group.add_event_rows(events);
        for (log, device, seq, item, seen_in) in met {
            let dot = Dot { device, seq, item };
            group.met.insert((log, dot), seen_in);
            if let Some(history) = &mut group.history {
                history.note_seen(log, dot, seen_in);
            }
        }
        for (device, hlc, name) in names {
            group.names.insert(device, (hlc, name));
        }
        group.settle();
        Ok(group)
    }

    fn add_event_rows(&mut self, rows: Vec<EventRow>) {
        let mut logs: BTreeMap<ShortId, LogState> = BTreeMap::new();
        for (id, hlc, author, device, seq, seen, items) in rows {
            let log = logs.entry(device).or_insert_with(|| LogState {
                name: device,
                ..LogState::empty(author)
            });
            log.peaks = Peaks::unknown(seq + 1);
            log.seen.extend(seen);
            let items = items
                .into_iter()
                .map(|(item, known)| (Dot { device, seq, item }, known));
            self.add(id, hlc, log, items.collect());
        }
    }
}

impl Recovered {
    /// Returns whether the stored group can be decoded. One of an earlier format cannot, and an engine that started with it
    /// would found another group.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        let group = self.settings.get(GROUP);
        group.is_none_or(|bytes| Group::from_bytes(bytes).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{GrantFlags, Role, Scopes};
    use crate::golden;
    use crate::ledger::{Grant, GrantVia, Keep, Revoke};

    const FOUNDER: DeviceId = DeviceId::new([1; 32]);
    const OTHER: DeviceId = DeviceId::new([2; 32]);

    /// Returns a group whose founder admitted and removed a device.
    fn group() -> Group {
        let mut group = Group::new(GroupId::new([7; 32]));
        group.name = "home".into();
        group.history = Some(History::new(FOUNDER, DeviceId::new([3; 32])));
        let grant = Grant {
            device: OTHER,
            role: Role::Editor,
            name: "laptop".into(),
            via: GrantVia::Author,
            scopes: Scopes::whole(),
            flags: GrantFlags::default(),
            person: None,
        };
        let head = LogHead {
            size: 4,
            root: [5; 32],
        };
        let revoke = Revoke {
            device: OTHER,
            keep: Keep::Heads(vec![head]),
            reason: "Lost".into(),
        };
        let point = LogPoint {
            log: OTHER.short(),
            size: 4,
        };
        let mut log = LogState::empty(FOUNDER);
        let mut add = |seq, item, points| {
            log.peaks = Peaks::unknown(seq + 1);
            log.seen.insert(OTHER.short(), seq);
            let dot = Dot {
                device: log.name,
                seq,
                item: 1,
            };
            let id = EventId::new([u8::try_from(seq).unwrap(); 32]);
            let known = KnownItem { item, points };
            group.add(id, Hlc::from_bits(seq << 16), &log, vec![(dot, known)]);
            dot
        };
        let granted = add(0, Item::Grant(grant), Vec::new());
        add(4, Item::Revoke(revoke), vec![(head, point)]);
        group.met.insert((OTHER.short(), granted), 6);
        group.names.insert(OTHER, (Hlc::from_bits(8), "desk".into()));
        group
    }

    #[test]
    fn a_group_is_written_as_ever_and_read_again() {
        let bytes = group().to_bytes();
        golden::assert_setting(GROUP, &bytes);
        let read = Group::from_bytes(&bytes).unwrap();
        assert!(read.was_granted(&OTHER) && !read.is_member(&OTHER));
        assert_eq!(read.name_of(&OTHER), "desk");
        assert_eq!(read.to_bytes(), bytes);
    }

    #[test]
    fn a_group_of_another_format_is_not_taken_for_none() {
        let mut recovered = Recovered::default();
        assert!(recovered.is_readable());
        let group = Group::new(GroupId::new([7; 32]));
        recovered.settings.insert(GROUP.to_owned(), group.to_bytes());
        assert!(recovered.is_readable());
        recovered.settings.insert(GROUP.to_owned(), vec![0x83, 0, 0, 0]);
        assert!(!recovered.is_readable());
    }
}
