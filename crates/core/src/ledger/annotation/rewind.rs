//! The annotations that mark the events of a rewind or undo, so that they form one burst:
//! `[38, time_ms, is_undo, path bstr or null]` and `[39]`. Release 0.4.0 wrote `[38]`, which is only a mark.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError, infallible, optional};
use crate::ledger::{Item, VerifiedEvent, read_path};
use crate::rel_path::RelPath;

/// Marks the first event of a rewind or undo. Its fields are for display.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rewind {
    /// Nothing before this time is taken back.
    pub time_ms: u64,
    /// Whether it takes back one burst.
    pub is_undo: bool,
    /// The path to which it is limited.
    pub path: Option<RelPath>,
}

impl Annotation for Rewind {
    const TAG: u64 = 38;
    const FIELDS: u64 = 3;

    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.u64(self.time_ms));
        infallible(e.bool(self.is_undo));
        match &self.path {
            Some(path) => infallible(e.bytes(path.as_bytes())),
            None => infallible(e.null()),
        };
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self {
            time_ms: d.u64()?,
            is_undo: d.bool()?,
            path: optional(d, read_path)?,
        })
    }
}

/// Marks each further event.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RewindContinued;

impl Annotation for RewindContinued {
    const TAG: u64 = 39;
    const FIELDS: u64 = 0;

    fn write(&self, _: &mut Encoder<'_>) {}

    fn read(_: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self)
    }
}

impl VerifiedEvent {
    pub(crate) fn is_rewind(&self) -> bool {
        [Rewind::TAG, RewindContinued::TAG]
            .into_iter()
            .any(|tag| self.body.items.contains(&Item::Unknown { tag }))
    }

    /// Returns what the first event of a rewind or undo says about it.
    #[must_use]
    pub fn rewind(&self) -> Option<Rewind> {
        self.annotations().pop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let rewind = Rewind {
            time_ms: 5,
            is_undo: true,
            path: RelPath::parse(&b"a"[..]).ok(),
        };
        assert_eq!(rewind.encode(), b"\x84\x18\x26\x05\xf5\x41a");
        assert_eq!(Rewind::decode(&rewind.encode()), Some(rewind));
        assert_eq!(RewindContinued.encode(), b"\x81\x18\x27");
    }
}
