//! The durable state of a voter, and its encoding.

use std::collections::BTreeMap;

use super::super::claim::{Claim, Nonce};
use super::Voter;
use crate::encoding::{
    self, Decoder, Encoder, ShapeError, array_len, array_of, bytes_of, infallible, optional,
};
use crate::ids::DeviceId;

/// Identifies a slot: [`Claim::id`].
pub type SlotId = (DeviceId, Nonce);

/// A claim that a voter has granted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot {
    /// The claim that was granted.
    pub claim: Claim,
    /// Whether it lasts until it is released or broken; otherwise it expires according to the claim.
    pub durable: bool,
}

/// A pending handover to another set of voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sealed {
    /// The next set of voters: [`Next::hash`](crate::lock::reconfiguration::Next::hash).
    pub next: [u8; 32],
    /// The device that requested the handover.
    pub by: DeviceId,
}

/// The state that a voter must not lose.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoterState {
    /// The epoch of its set of voters.
    pub epoch: u64,
    /// The hash of this set: [`Next::hash`](crate::lock::reconfiguration::Next::hash); zeros for the group's first one.
    pub set: [u8; 32],
    /// The last sets for which it agreed to stand, the newest last. It may vote in one of these, because it has not done so
    /// before.
    pub stands: Vec<[u8; 32]>,
    /// The set to which it hands over; while this is set, it grants nothing.
    pub sealed: Option<Sealed>,
    /// The last cancelled sets, the newest last: requests to be sealed for one of these arrived late.
    pub unsealed: Vec<[u8; 32]>,
    /// The greatest token number of this epoch that it has released.
    pub floor: u64,
    /// Whether part of the state was lost, so that it must not answer.
    pub forgot: bool,
    /// The granted claims.
    pub slots: BTreeMap<SlotId, Slot>,
}

impl VoterState {
    /// Encodes the state as CBOR: `[epoch uint, set bstr32, [stands bstr32…], sealed null|[next bstr32, by bstr32], [unsealed
    /// bstr32…], floor uint, forgot bool, slots]`, the slots as in [`slots_to_bytes`].
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        encoding::to_vec(|e| {
            infallible(e.array(8));
            infallible(e.u64(self.epoch));
            infallible(e.bytes(&self.set));
            write_sets(e, &self.stands);
            match &self.sealed {
                Some(sealed) => {
                    infallible(e.array(2));
                    infallible(e.bytes(&sealed.next));
                    infallible(e.bytes(sealed.by.as_bytes()));
                }
                None => infallible(e.null()),
            }
            write_sets(e, &self.unsealed);
            infallible(e.u64(self.floor));
            infallible(e.bool(self.forgot));
            write_slots(e, &self.slots);
        })
    }

    /// Decodes the result of [`Self::to_bytes`].
    ///
    /// # Errors
    /// [`ShapeError`] if the bytes are invalid.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let d = &mut Decoder::new(bytes);
        array_of(d, 8)?;
        let (epoch, set, stands) = (d.u64()?, bytes_of(d)?, read_sets(d)?);
        let sealed = optional(d, |d| {
            array_of(d, 2)?;
            let (next, by) = (bytes_of(d)?, DeviceId::new(bytes_of(d)?));
            Ok(Sealed { next, by })
        })?;
        let unsealed = read_sets(d)?;
        let (floor, forgot) = (d.u64()?, d.bool()?);
        Ok(Self {
            epoch,
            set,
            stands,
            sealed,
            unsealed,
            floor,
            forgot,
            slots: read_slots(d)?,
        })
    }

    /// Returns the initial state of a voter in a new epoch, with the slots taken over from the previous one.
    #[must_use]
    pub const fn new(epoch: u64, slots: BTreeMap<SlotId, Slot>) -> Self {
        Self {
            epoch,
            set: [0; 32],
            stands: Vec::new(),
            sealed: None,
            unsealed: Vec::new(),
            floor: 0,
            forgot: false,
            slots,
        }
    }
}

fn write_sets(e: &mut Encoder<'_>, sets: &[[u8; 32]]) {
    infallible(e.array(sets.len() as u64));
    for set in sets {
        infallible(e.bytes(set));
    }
}

fn read_sets(d: &mut Decoder<'_>) -> Result<Vec<[u8; 32]>, ShapeError> {
    (0..array_len(d)?).map(|_| bytes_of(d)).collect()
}

/// Adds a set, and removes the oldest one if there are too many.
pub(super) fn note_set(sets: &mut Vec<[u8; 32]>, set: [u8; 32]) {
    if !sets.contains(&set) {
        sets.drain(..(sets.len() + 1).saturating_sub(Voter::MAX_SETS));
        sets.push(set);
    }
}

/// Encodes slots as CBOR: `[[claim, durable bool]…]`, in order, each claim as in [`Claim::to_bytes`].
#[must_use]
pub fn slots_to_bytes(slots: &BTreeMap<SlotId, Slot>) -> Vec<u8> {
    encoding::to_vec(|e| write_slots(e, slots))
}

/// Decodes the result of [`slots_to_bytes`].
///
/// # Errors
/// [`ShapeError`] if the bytes are invalid, including duplicate or unsorted slots.
pub fn slots_from_bytes(bytes: &[u8]) -> Result<BTreeMap<SlotId, Slot>, ShapeError> {
    encoding::check(bytes).map_err(|_| ShapeError::new())?;
    read_slots(&mut Decoder::new(bytes))
}

pub(in crate::lock) fn write_slots(e: &mut Encoder<'_>, slots: &BTreeMap<SlotId, Slot>) {
    infallible(e.array(slots.len() as u64));
    for slot in slots.values() {
        infallible(e.array(2));
        slot.claim.write(e);
        infallible(e.bool(slot.durable));
    }
}

fn read_slots(d: &mut Decoder<'_>) -> Result<BTreeMap<SlotId, Slot>, ShapeError> {
    let mut slots: BTreeMap<SlotId, Slot> = BTreeMap::new();
    for _ in 0..array_len(d)? {
        array_of(d, 2)?;
        let (claim, durable) = (Claim::read(d)?, d.bool()?);
        let id = claim.id();
        if slots.last_key_value().is_some_and(|(last, _)| *last >= id) {
            return Err(ShapeError::new());
        }
        slots.insert(id, Slot { claim, durable });
    }
    Ok(slots)
}
