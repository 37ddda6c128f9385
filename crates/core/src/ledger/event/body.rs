//! The body of an event: its items, each under a salted leaf of a tree, so that one can be shown without the others.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use super::{EventError, Header, MAX_BODY, MAX_ITEMS};
use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, bytes_of, infallible};
use crate::ledger::item::Item;
use crate::merkle;

/// The fields of a body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Body {
    /// The seed from which the salts are derived.
    pub seed: [u8; 16],
    /// The items of the event.
    pub items: Vec<Item>,
}

/// One item of an event, with the proof that it belongs to the event, without the other items.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemProof {
    /// The salt of the item, which prevents guessing the other leaves of the tree.
    pub salt: [u8; 16],
    /// The encoded item.
    pub item: Vec<u8>,
    /// Its audit path in the tree over the salted items.
    pub path: Vec<merkle::Hash>,
}

/// Why a body does not match its header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// Length, number of items or tree head differ.
    #[error("The length, item count or Merkle root does not match the header")]
    Mismatch,
}

/// A body whose items are not yet decoded.
struct RawBody<'a> {
    seed: [u8; 16],
    items: Vec<&'a [u8]>,
}

impl<'a> RawBody<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, EventError> {
        if bytes.len() > MAX_BODY {
            return Err(EventError::TooLarge);
        }
        encoding::check(bytes)?;
        let mut d = Decoder::new(bytes);
        array_of(&mut d, 2)?;
        let seed = bytes_of(&mut d)?;
        let count = array_len(&mut d)?;
        if count > MAX_ITEMS as u64 {
            return Err(EventError::TooLarge);
        }
        let items = (0..count)
            .map(|_| Ok(d.bytes()?))
            .collect::<Result<_, ShapeError>>()?;
        Ok(Self { seed, items })
    }

    fn root(&self) -> merkle::Hash {
        body_root(&self.seed, self.items.iter().copied())
    }

    fn parse(&self) -> Result<Body, EventError> {
        let mut items = Vec::with_capacity(self.items.len());
        for bytes in &self.items {
            encoding::check(bytes)?;
            items.push(Item::from_bytes(bytes)?);
        }
        Ok(Body {
            seed: self.seed,
            items,
        })
    }
}

impl Body {
    /// Returns the deterministic encoding.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let items: Vec<Vec<u8>> = self.items.iter().map(Item::to_bytes).collect();
        write_body(&self.seed, &items)
    }

    /// Decodes a body without its header.
    ///
    /// # Errors
    /// [`EventError`]: size, encoding or shape.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, EventError> {
        RawBody::read(bytes)?.parse()
    }

    /// Decodes the body of an event, if it is the one that the header names.
    pub(super) fn of_event(bytes: &[u8], header: &Header) -> Result<Self, EventError> {
        if bytes.len() > MAX_BODY {
            return Err(EventError::TooLarge);
        }
        if bytes.len() as u64 != u64::from(header.body_len) {
            return Err(BodyError::Mismatch.into());
        }
        let raw = RawBody::read(bytes)?;
        if raw.items.len() as u64 != u64::from(header.n_items) || raw.root() != header.body_root {
            return Err(BodyError::Mismatch.into());
        }
        raw.parse()
    }
}

impl ItemProof {
    /// Returns the proof of item `index` of the event with this body; `None` if there is none, or the bytes are damaged.
    pub(super) fn of(body: &[u8], index: u32) -> Option<Self> {
        let RawBody { seed, items } = RawBody::read(body).ok()?;
        let salts = Salts::new(&seed);
        let leaves: Vec<merkle::Hash> = (items.iter().zip(0..))
            .map(|(item, i)| item_leaf(&salts.of(i), item))
            .collect();
        let at = usize::try_from(index).ok()?;
        Some(Self {
            salt: salts.of(index),
            item: items.get(at)?.to_vec(),
            path: merkle::inclusion_proof(&leaves, at),
        })
    }

    /// Returns whether this is item `index` of an event with this header.
    #[must_use]
    pub fn holds(&self, index: u32, header: &Header) -> bool {
        let leaf = item_leaf(&self.salt, &self.item);
        let (index, size) = (u64::from(index), u64::from(header.n_items));
        merkle::verify_inclusion(&leaf, index, size, &self.path, &header.body_root)
    }
}

impl super::SignedEvent {
    /// Returns the encoded items; none if the body is damaged.
    pub(in crate::ledger) fn raw_items(&self) -> Vec<&[u8]> {
        RawBody::read(&self.body).map(|raw| raw.items).unwrap_or_default()
    }
}

pub(super) fn write_body(seed: &[u8; 16], items: &[Vec<u8>]) -> Vec<u8> {
    encoding::to_vec(|e| {
        infallible(e.array(2));
        infallible(e.bytes(seed));
        infallible(e.array(items.len() as u64));
        for item in items {
            infallible(e.bytes(item));
        }
    })
}

pub(super) fn body_root<'a>(seed: &[u8; 16], items: impl Iterator<Item = &'a [u8]>) -> merkle::Hash {
    let mut peaks = merkle::Peaks::default();
    let salts = Salts::new(seed);
    for (i, item) in items.enumerate() {
        let salt = salts.of(u32::try_from(i).unwrap_or(u32::MAX));
        peaks.push(item_leaf(&salt, item));
    }
    peaks.root()
}

fn item_leaf(salt: &[u8; 16], item: &[u8]) -> merkle::Hash {
    merkle::leaf_hash(&[&salt[..], item].concat())
}

/// Returns the tree head for a header with this body.
#[cfg(any(test, fuzzing))]
pub(in crate::ledger) fn root_of_body(bytes: &[u8]) -> Option<merkle::Hash> {
    RawBody::read(bytes).ok().map(|raw| raw.root())
}

/// The salts of a body's items. The key schedule is computed once for all of them, which saves half of the work.
struct Salts(Hmac<Sha256>);

impl Salts {
    fn new(seed: &[u8; 16]) -> Self {
        Self(Hmac::new_from_slice(seed).expect("HMAC takes keys of any length"))
    }

    fn of(&self, index: u32) -> [u8; 16] {
        let mut mac = self.0.clone();
        mac.update(&index.to_be_bytes());
        let mut salt = [0; 16];
        salt.copy_from_slice(&mac.finalize().into_bytes()[..16]);
        salt
    }
}
