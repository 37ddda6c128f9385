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
use crate::encoding::{
    self, Decoder, Encoder, ShapeError, array_len, array_of, bytes_of, infallible, optional,
};
use crate::engine::io::Recovered;
use crate::engine::replica::GROUP;
use crate::ids::{DeviceId, Dot, EventId, GroupId, ShortId};
use crate::ledger::{Item, LogHead, LogState};
use crate::merkle::Peaks;
use crate::time::Hlc;

impl Group {
    /// Encodes the group for the store.
    pub(in crate::engine) fn to_bytes(&self) -> Vec<u8> {
        encoding::to_vec(|e| {
            infallible(e.array(5));
            infallible(e.bytes(self.id.as_bytes()));
            match &self.history {
                None => infallible(e.null()),
                Some(history) => {
                    infallible(e.array(3));
                    infallible(e.bytes(history.founder.as_bytes()));
                    infallible(e.bytes(history.recovery.as_bytes()));
                    infallible(e.str(&self.name));
                }
            }
            self.write_events(e);
            infallible(e.array(self.met.len() as u64));
            for ((log, place), seq) in &self.met {
                infallible(e.array(5));
                infallible(e.bytes(log.as_bytes()));
                write_dot(e, *place);
                infallible(e.u64(*seq));
            }
            infallible(e.array(self.names.len() as u64));
            for (device, (hlc, name)) in &self.names {
                infallible(e.array(3));
                infallible(e.bytes(device.as_bytes()));
                infallible(e.u64(hlc.bits()));
                infallible(e.str(name));
            }
        })
    }

    fn write_events(&self, e: &mut Encoder<'_>) {
        let events: Vec<_> = self.history.iter().flat_map(History::events).collect();
        let mut before: BTreeMap<ShortId, &BTreeMap<ShortId, u64>> = BTreeMap::new();
        infallible(e.array(events.len() as u64));
        for event in events {
            infallible(e.array(7));
            infallible(e.bytes(event.id.as_bytes()));
            infallible(e.u64(event.hlc.bits()));
            infallible(e.bytes(event.author.as_bytes()));
            infallible(e.bytes(event.log.as_bytes()));
            infallible(e.u64(event.seq));
            let known = before.insert(event.log, &event.seen);
            let changed = event
                .seen
                .iter()
                .filter(|(log, next)| known.is_none_or(|known| known.get(log) != Some(next)));
            let changed: Vec<_> = changed.collect();
            infallible(e.array(changed.len() as u64));
            for (log, next) in changed {
                infallible(e.array(2));
                infallible(e.bytes(log.as_bytes()));
                infallible(e.u64(*next));
            }
            let from = Dot {
                device: event.log,
                seq: event.seq,
                item: 0,
            };
            let to = Dot {
                item: u32::MAX,
                ..from
            };
            let items: Vec<_> = self.items.range(from..=to).collect();
            infallible(e.array(items.len() as u64));
            for (place, known) in items {
                write_item(e, place.item, known);
            }
        }
    }

    /// Decodes the output of [`to_bytes`](Self::to_bytes).
    pub(in crate::engine) fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let mut d = Decoder::new(bytes);
        array_of(&mut d, 5)?;
        let mut group = Self::new(GroupId::new(bytes_of(&mut d)?));
        if let Some((founder, recovery, name)) = optional(&mut d, read_founding)? {
            group.name = name;
            group.history = Some(History::new(founder, recovery));
        }
        group.read_events(&mut d)?;
        for _ in 0..array_len(&mut d)? {
            array_of(&mut d, 5)?;
            let log = ShortId::new(bytes_of(&mut d)?);
            let place = read_dot(&mut d)?;
            let seq = d.u64()?;
            group.met.insert((log, place), seq);
            if let Some(history) = &mut group.history {
                history.note_seen(log, place, seq);
            }
        }
        for _ in 0..array_len(&mut d)? {
            array_of(&mut d, 3)?;
            let device = DeviceId::new(bytes_of(&mut d)?);
            let named = (Hlc::from_bits(d.u64()?), d.str()?.to_owned());
            group.names.insert(device, named);
        }
        group.settle();
        Ok(group)
    }

    fn read_events(&mut self, d: &mut Decoder<'_>) -> Result<(), ShapeError> {
        let mut logs: BTreeMap<ShortId, LogState> = BTreeMap::new();
        for _ in 0..array_len(d)? {
            array_of(d, 7)?;
            let id = EventId::new(bytes_of(d)?);
            let hlc = Hlc::from_bits(d.u64()?);
            let author = DeviceId::new(bytes_of(d)?);
            let name = ShortId::new(bytes_of(d)?);
            let seq = d.u64()?;
            let log = logs.entry(name).or_insert_with(|| LogState {
                name,
                ..LogState::empty(author)
            });
            log.peaks = Peaks::unknown(seq + 1);
            for _ in 0..array_len(d)? {
                array_of(d, 2)?;
                let device = ShortId::new(bytes_of(d)?);
                log.seen.insert(device, d.u64()?);
            }
            let mut items = Vec::new();
            for _ in 0..array_len(d)? {
                let (item, known) = read_item(d)?;
                let place = Dot {
                    device: name,
                    seq,
                    item,
                };
                items.push((place, known));
            }
            let log = log.clone();
            self.add(id, hlc, &log, items);
        }
        Ok(())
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

fn read_founding(d: &mut Decoder<'_>) -> Result<(DeviceId, DeviceId, String), ShapeError> {
    array_of(d, 3)?;
    let founder = DeviceId::new(bytes_of(d)?);
    let recovery = DeviceId::new(bytes_of(d)?);
    Ok((founder, recovery, d.str()?.to_owned()))
}

fn write_item(e: &mut Encoder<'_>, number: u32, known: &KnownItem) {
    infallible(e.array(3));
    infallible(e.u32(number));
    infallible(e.bytes(&known.item.to_bytes()));
    infallible(e.array(known.points.len() as u64));
    for (head, point) in &known.points {
        infallible(e.array(4));
        infallible(e.u64(head.size));
        infallible(e.bytes(&head.root));
        infallible(e.bytes(point.log.as_bytes()));
        infallible(e.u64(point.size));
    }
}

fn read_item(d: &mut Decoder<'_>) -> Result<(u32, KnownItem), ShapeError> {
    array_of(d, 3)?;
    let number = d.u32()?;
    let item = Item::from_bytes(d.bytes()?)?;
    let mut points = Vec::new();
    for _ in 0..array_len(d)? {
        array_of(d, 4)?;
        let head = LogHead {
            size: d.u64()?,
            root: bytes_of(d)?,
        };
        let log = ShortId::new(bytes_of(d)?);
        points.push((head, LogPoint { log, size: d.u64()? }));
    }
    Ok((number, KnownItem { item, points }))
}

fn write_dot(e: &mut Encoder<'_>, dot: Dot) {
    infallible(e.bytes(dot.device.as_bytes()));
    infallible(e.u64(dot.seq));
    infallible(e.u32(dot.item));
}

fn read_dot(d: &mut Decoder<'_>) -> Result<Dot, ShapeError> {
    Ok(Dot {
        device: ShortId::new(bytes_of(d)?),
        seq: d.u64()?,
        item: d.u32()?,
    })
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
            let place = Dot {
                device: log.name,
                seq,
                item: 1,
            };
            let id = EventId::new([u8::try_from(seq).unwrap(); 32]);
            let known = KnownItem { item, points };
            group.add(id, Hlc::from_bits(seq << 16), &log, vec![(place, known)]);
            place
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
