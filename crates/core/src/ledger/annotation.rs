//! Annotations: items that record the intent behind the other items of an event.
//!
//! An annotation is a non-critical item `[tag, …]` that follows the ordinary items. It does not affect the fold, so a release
//! that does not know its tag still computes the same folder. [`Item`] decodes it as [`Item::Unknown`];
//! [`VerifiedEvent::annotations`] decodes its fields. A malformed annotation is ignored, because earlier releases accept it.

mod capabilities;
mod circumstances;
mod dir_move;
pub(crate) mod merge_note;
pub(crate) mod purge;
mod restore;
mod rewind;
mod saved_by;
mod uncut;
pub(crate) mod withdrawal;
mod written_down;

pub(crate) use self::capabilities::Capabilities;
pub(crate) use self::circumstances::Circumstances;
pub use self::dir_move::DirMove;
pub use self::restore::Restore;
pub use self::rewind::Rewind;
pub(crate) use self::rewind::RewindContinued;
pub(crate) use self::saved_by::SavedBy;
pub(crate) use self::uncut::Uncut;
pub(crate) use self::written_down::WrittenDown;
use super::{Item, VerifiedEvent};
use crate::encoding::{self, Decoder, Encoder, ShapeError, array_of, infallible};

/// A kind of annotation.
pub(crate) trait Annotation: Sized {
    /// The item's tag, from 24 to 127.
    const TAG: u64;
    /// The number of fields after the tag.
    const FIELDS: u64;

    /// Writes the fields.
    fn write(&self, e: &mut Encoder<'_>);

    /// Reads the fields.
    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError>;

    /// Returns the encoded item.
    fn encode(&self) -> Vec<u8> {
        encoding::to_vec(|e| {
            infallible(e.array(Self::FIELDS + 1));
            infallible(e.u64(Self::TAG));
            self.write(e);
        })
    }

    /// Decodes an item; `None` if it has another tag or is malformed.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut d = Decoder::new(bytes);
        array_of(&mut d, Self::FIELDS + 1).ok()?;
        (d.u64().ok()? == Self::TAG).then(|| Self::read(&mut d).ok())?
    }
}

impl VerifiedEvent {
    /// Returns the event's annotations of one kind. The caller checks that the author was allowed to make them.
    pub(crate) fn annotations<A: Annotation>(&self) -> Vec<A> {
        if !self.body.items.contains(&Item::Unknown { tag: A::TAG }) {
            return Vec::new();
        }
        self.signed
            .raw_items()
            .into_iter()
            .filter_map(A::decode)
            .collect()
    }
}
