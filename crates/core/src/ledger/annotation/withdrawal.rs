//! The annotations that mark an event as a withdrawal: `[35]`, `[36]` and `[37]`.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError};
use crate::ledger::{Item, VerifiedEvent};

/// The author ignores the event's paths, and keeps the replaced entries in its folder.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Withdrawal;

impl Annotation for Withdrawal {
    const TAG: u64 = 35;
    const FIELDS: u64 = 0;

    fn write(&self, _: &mut Encoder<'_>) {}

    fn read(_: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self)
    }
}

/// A withdrawal of versions whose contents no other member has.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cancellation;

impl Annotation for Cancellation {
    const TAG: u64 = 36;
    const FIELDS: u64 = 0;

    fn write(&self, _: &mut Encoder<'_>) {}

    fn read(_: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self)
    }
}

/// A cancellation of versions whose contents their author has lost too.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Loss;

impl Annotation for Loss {
    const TAG: u64 = 37;
    const FIELDS: u64 = 0;

    fn write(&self, _: &mut Encoder<'_>) {}

    fn read(_: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self)
    }
}

impl VerifiedEvent {
    /// Returns whether the event withdraws versions that no member has, not even their author.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        self.body.items.contains(&Item::Unknown { tag: Loss::TAG })
    }

    /// Returns whether the event withdraws versions that no other member has.
    #[must_use]
    pub fn is_cancellation(&self) -> bool {
        self.body.items.contains(&Item::Unknown {
            tag: Cancellation::TAG,
        }) || self.is_loss()
    }

    /// Returns whether the event takes back versions of paths that its author ignores or has lost.
    #[must_use]
    pub fn is_withdrawal(&self) -> bool {
        self.body.items.contains(&Item::Unknown { tag: Withdrawal::TAG }) || self.is_cancellation()
    }
}
