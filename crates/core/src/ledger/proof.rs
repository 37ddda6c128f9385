//! Proof files: one item of one event, verifiable with nothing but the group's id (docs/internals/ledger.md).
//!
//! A proof contains the item with its salt and its path in the body's tree, so that the event's other items stay hidden; the
//! event's signed header; the author's newest signed header, whose `prev_root` commits to all previous events; the Grants and
//! Invites that lead from the Genesis event to the author, each proven in the same way; and signed headers of other members whose
//! `seen` covers the event. It also proves that each grant precedes the events that depend on it.
//!
//! ```text
//! Proof     = ["p2p-sync-proof", version 0, [Link…], Link, null | Newest, [Witness…]]    the second Link is the proven item
//! Link      = [Signed, index uint, salt bstr16, item bstr, Path, null | Power]           the Power is its additional dependency
//! Signed    = [header bstr, sig bstr64, null | Power]                                    null: the Genesis event itself
//! Power     = [link uint, Past]                                                          an earlier Link
//! Past      = [Path]                                           an earlier event of the same log; no hash: the same event
//!           | [null | Committed, null | Committed]             an earlier header of the log that has seen it (null: this one),
//!                                                              the newest event that it had seen (null: the event itself)
//! Committed = [header bstr, Path]                              a header, and the path of it or of the earlier event in a log
//! Newest    = [header bstr, sig bstr64, Path]
//! Witness   = [Signed, null | Committed]                       in order of device ids
//! Path      = bstr of 32-byte hashes, deepest first
//! ```
//!
//! In addition to its author's role, a Grant by invite depends on the Invite; a LockGrant on the Voters of its epoch, except in
//! epoch 0, whose only voter is the founder; a LockEnd and a LockBreak on the LockGrant.
//!
//! A proof is one deterministic CBOR document. Every part of it is verified or covered by a verified part, and every link must be
//! used, so that a proof with a single changed bit is invalid.
//!
//! A proof does **not** show that nobody revoked the author's role, or the role of the device that granted it, or cancelled the
//! invite, before the event; that a Revoke had power over its device; that no other item of the event, which stays hidden, makes
//! the event void; that the version is still the current one at its path; that the voters of a lock were not replaced by others
//! for the same epoch, or that the lock had not already ended; that the author's clock was right (`wall_ms` is the author's
//! claim); or that the author signed no second history for other readers.

mod check;
#[cfg(any(test, fuzzing))]
pub(super) mod fuzzing;
mod locks;
mod make;
mod wire;

#[cfg(test)]
mod tests;

use super::event::EventError;
use super::item::Item;
use crate::access::{GrantFlags, Role, Scopes};
use crate::encoding::{EncodingError, ShapeError};
use crate::ids::{DeviceId, Dot, EventId, GroupId};
use crate::time::Hlc;

pub use check::check;
pub use make::{MakeError, Source, make};

/// The maximum size of a proof in bytes; each of its headers has at most 8 KiB, and there are few.
pub const MAX_PROOF: usize = 512 << 10;
/// The version that this daemon writes and reads.
pub const VERSION: u64 = 0;
/// The maximum number of links before the item; actual chains are far shorter.
const MAX_LINKS: usize = 32;
/// The maximum number of witnesses; more would add bytes, but no trust.
const MAX_WITNESSES: usize = 8;
/// The maximum number of hashes in a path; no log has 2^64 events.
const MAX_PATH: usize = 64;

/// The statement that a valid proof proves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    /// The group for which it was verified.
    pub group: GroupId,
    /// The event that contains the item.
    pub event: EventId,
    /// The name of the item.
    pub dot: Dot,
    /// The author, with the role that follows from the grants in the proof.
    pub author: Member,
    /// The signed item.
    pub item: Item,
    /// The event's hybrid clock.
    pub hlc: Hlc,
    /// The time of the event in milliseconds since 1970, by the author's clock.
    pub wall_ms: u64,
    /// The number of events of the author's log to which its newest header in the proof commits, including that header's event.
    pub log_size: u64,
    /// The Genesis, Grants and Invites from which the roles of the author and the witnesses follow, in order.
    pub chain: Vec<Step>,
    /// Other members that signed that they had the event, in order of their ids.
    pub seen_by: Vec<Sighting>,
}

/// A member, as described by the grants in the proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The device.
    pub device: DeviceId,
    /// Its name, for display.
    pub name: String,
    /// Its role.
    pub role: Role,
    /// The paths where it may write.
    pub scopes: Scopes,
    /// Its additional permissions.
    pub flags: GrantFlags,
}

/// A Genesis, Grant or Invite from which a role follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The member that signed it.
    pub by: Member,
    /// The signed item.
    pub item: Item,
    /// The event that contains it.
    pub event: EventId,
    /// The time of the event in milliseconds since 1970, by its author's clock.
    pub wall_ms: u64,
}

/// A member's signed confirmation that it had the event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sighting {
    /// The member that had the event.
    pub member: Member,
    /// The member's event that confirms it.
    pub event: EventId,
    /// The time of that event in milliseconds since 1970, by the member's clock.
    pub wall_ms: u64,
}

/// Why bytes are not a valid proof for this group.
#[derive(Debug, thiserror::Error)]
pub enum ProofError {
    /// The proof is larger than allowed, or has too many parts.
    #[error("The proof is too large")]
    TooLarge,
    /// The bytes are not a proof file.
    #[error("This is not a proof file")]
    NotAProof,
    /// The proof has a later version.
    #[error("Unsupported proof version {0} (this release supports version {VERSION})")]
    Version(u64),
    /// The proof is not deterministic CBOR.
    #[error("The proof file is damaged: invalid encoding")]
    Encoding(#[from] EncodingError),
    /// The proof does not have the documented shape.
    #[error("The proof file is damaged: a field is missing or has the wrong type")]
    Shape(#[from] ShapeError),
    /// A header in it is malformed.
    #[error("An event in the proof is malformed")]
    Event(#[from] EventError),
    /// The first event belongs to another group.
    #[error("The proof belongs to another group")]
    OtherGroup,
    /// A signature is wrong.
    #[error("A signature is invalid, or the proof belongs to another group")]
    Signature,
    /// An item is not in the tree of its event.
    #[error("The proof is damaged or forged: a change in it does not match the signed event")]
    Item,
    /// The event is not in the log that the newest header commits to.
    #[error("The proof is damaged or forged: its event does not match the author's signed history")]
    Log,
    /// A role does not follow from the grants in the proof.
    #[error("The proof does not show how a signing device got its role")]
    Power,
    /// The role does not allow what was signed.
    #[error("A device in the proof signed a change that its role does not allow")]
    Role,
    /// A grant was not known to the device that depends on it, or a witness did not have the event.
    #[error("The proof does not establish the order of its events")]
    Past,
    /// The proof contains an unused part.
    #[error("The proof file is invalid: it contains data that is not part of the proof")]
    Unused,
}
