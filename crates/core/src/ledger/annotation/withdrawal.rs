//! The annotation that marks an event's deletions as a withdrawal: `[35]`.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError};

/// The author ignores the deleted entries, and keeps them in its folder.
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
