//! The annotation that records the rename of a directory: `[25, from bstr, to bstr]`.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError, infallible};
use crate::ledger::{VerifiedEvent, read_path};
use crate::rel_path::RelPath;

/// The rename of a directory. Its entries are moved by ordinary Put and Del items; a move that fills several events is
/// recorded in each.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirMove {
    /// The directory's old path.
    pub from: RelPath,
    /// The directory's new path.
    pub to: RelPath,
}

impl Annotation for DirMove {
    const TAG: u64 = 25;
    const FIELDS: u64 = 2;

    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.bytes(self.from.as_bytes()));
        infallible(e.bytes(self.to.as_bytes()));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        let (from, to) = (read_path(d)?, read_path(d)?);
        if to.is_within(&from) || from.is_below(&to) {
            return Err(ShapeError::new());
        }
        Ok(Self { from, to })
    }
}

impl VerifiedEvent {
    /// Returns the directory renames that the event records, whether or not its author was allowed to make them.
    #[must_use]
    pub fn dir_moves(&self) -> Vec<DirMove> {
        self.annotations()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let [from, to] = ["a", "b/c"].map(|path| RelPath::parse(path).expect("a valid path"));
        let (moved, bytes) = (DirMove { from, to }, b"\x83\x18\x19\x41a\x43b/c");
        assert_eq!(moved.encode(), bytes);
        assert_eq!(DirMove::decode(bytes), Some(moved));
    }

    #[test]
    fn malformed_moves_are_ignored() {
        for bytes in [
            &b"\x83\x18\x19\x41a\x41a"[..],
            b"\x83\x18\x19\x41a\x43a/b",
            b"\x83\x18\x19\x41a\x42..",
            b"\x83\x18\x19\x41a\x49.p2p-sync",
            b"\x82\x18\x19\x41a",
            b"\x83\x18\x1a\x41a\x41b",
        ] {
            assert_eq!(DirMove::decode(bytes), None, "{bytes:?}");
        }
    }
}
