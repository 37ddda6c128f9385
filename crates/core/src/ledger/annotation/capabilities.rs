//! The annotation by which a device advertises the item tags that it understands: `[24, [tag uint …]]`.

use std::collections::BTreeSet;

use super::merge_note::MergeNote;
use super::purge::{Purge, PurgeDone};
use super::{Annotation, DirMove, Restore};
use crate::encoding::{Decoder, Encoder, ShapeError, array_len, infallible};

/// The tags from 24 on that this release understands. Adding one replays the stored events that contain it.
const SUPPORTED: [u64; 6] = [
    Capabilities::TAG,
    DirMove::TAG,
    MergeNote::TAG,
    Restore::TAG,
    Purge::TAG,
    PurgeDone::TAG,
];
/// The maximum number of tags in an advertisement; every device keeps them in memory for every member.
const MAX_TAGS: u64 = 256;

/// The item tags from 24 on that a release understands. Releases that predate this annotation have none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Capabilities(pub(crate) BTreeSet<u64>);

impl Capabilities {
    /// Returns the capabilities of this release.
    pub(crate) fn current() -> Self {
        Self(SUPPORTED.into())
    }

    pub(crate) fn contains(&self, tag: u64) -> bool {
        self.0.contains(&tag)
    }

    pub(crate) fn includes(&self, other: &Self) -> bool {
        self.0.is_superset(&other.0)
    }
}

impl Annotation for Capabilities {
    const TAG: u64 = 24;
    const FIELDS: u64 = 1;

    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.array(self.0.len() as u64));
        for tag in &self.0 {
            infallible(e.u64(*tag));
        }
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        let len = array_len(d)?;
        if len > MAX_TAGS {
            return Err(ShapeError::new());
        }
        Ok(Self((0..len).map(|_| d.u64()).collect::<Result<_, _>>()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let capabilities = Capabilities([24, 300].into());
        let bytes = b"\x82\x18\x18\x82\x18\x18\x19\x01\x2c";
        assert_eq!(capabilities.encode(), bytes);
        assert_eq!(Capabilities::decode(bytes), Some(capabilities));
    }

    #[test]
    fn malformed_and_oversized_advertisements_are_ignored() {
        let of_len = |len| Capabilities::decode(&Capabilities((0..len).collect()).encode());
        assert!(of_len(MAX_TAGS).is_some());
        assert_eq!(of_len(MAX_TAGS + 1), None);
        assert_eq!(Capabilities::decode(b"\x82\x18\x18\x81\x41a"), None);
    }
}
