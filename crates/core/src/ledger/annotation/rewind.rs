//! The annotations that mark the events of a rewind or undo, so that they form one burst: `[38]` and `[39]`.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError};
use crate::ledger::{Item, VerifiedEvent};

/// Tag 38 marks the first event, and 39 each further one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rewind<const IS_FIRST: bool>;

impl<const IS_FIRST: bool> Annotation for Rewind<IS_FIRST> {
    const TAG: u64 = if IS_FIRST { 38 } else { 39 };
    const FIELDS: u64 = 0;

    fn write(&self, _: &mut Encoder<'_>) {}

    fn read(_: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self)
    }
}

impl VerifiedEvent {
    pub(crate) fn is_rewind(&self) -> bool {
        let tags = [Rewind::<true>::TAG, Rewind::<false>::TAG];
        tags.into_iter()
            .any(|tag| self.body.items.contains(&Item::Unknown { tag }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        assert_eq!(
            [Rewind::<true>.encode(), Rewind::<false>.encode()],
            [b"\x81\x18\x26", b"\x81\x18\x27"]
        );
    }
}
