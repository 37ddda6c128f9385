//! The annotation of a removal for which the user named no cut: `[40]`.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError};
use crate::ledger::{Item, VerifiedEvent};

/// The event's Revokes end at the events that its author happened to have. Nobody asked to undo later ones.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Uncut;

impl Annotation for Uncut {
    const TAG: u64 = 40;
    const FIELDS: u64 = 0;

    fn write(&self, _: &mut Encoder<'_>) {}

    fn read(_: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self)
    }
}

impl VerifiedEvent {
    /// Returns whether the event removes devices without a cut that the user named.
    pub(crate) fn is_uncut_removal(&self) -> bool {
        self.body.items.contains(&Item::Unknown { tag: Uncut::TAG })
    }
}
