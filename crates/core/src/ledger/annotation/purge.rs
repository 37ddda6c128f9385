//! The annotations of a purge: the order `[29, path bstr, keep [content bstr32 …]]`, and a device's confirmation
//! `[30, [event bstr32 …]]`.

use std::collections::BTreeSet;

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError, array_len, bytes_of, infallible};
use crate::ids::{ContentHash, EventId};
use crate::ledger::VerifiedEvent;
use crate::rel_path::RelPath;

/// Orders every device to erase the earlier versions of one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Purge {
    pub(crate) path: RelPath,
    /// The contents that were current. They are exempt even on a device that hears of the purge after they were replaced.
    pub(crate) keep: BTreeSet<ContentHash>,
}

impl Annotation for Purge {
    const TAG: u64 = 29;
    const FIELDS: u64 = 2;

    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.bytes(self.path.as_bytes()));
        write_ids(e, self.keep.iter().map(ContentHash::as_bytes));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self {
            path: RelPath::parse(d.bytes()?).map_err(|_| ShapeError::new())?,
            keep: read_ids(d, ContentHash::new)?,
        })
    }
}

/// Confirms that the author has carried out the purges in these events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PurgeDone(pub(crate) BTreeSet<EventId>);

impl Annotation for PurgeDone {
    const TAG: u64 = 30;
    const FIELDS: u64 = 1;

    fn write(&self, e: &mut Encoder<'_>) {
        write_ids(e, self.0.iter().map(EventId::as_bytes));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        read_ids(d, EventId::new).map(Self)
    }
}

/// The maximum length of a list of ids; the lists are kept in memory.
pub(crate) const MAX_IDS: usize = 1024;

fn write_ids<'a>(e: &mut Encoder<'_>, ids: impl ExactSizeIterator<Item = &'a [u8; 32]>) {
    infallible(e.array(ids.len().min(MAX_IDS) as u64));
    ids.take(MAX_IDS).for_each(|id| infallible(e.bytes(id)));
}

fn read_ids<T: Ord>(d: &mut Decoder<'_>, new: fn([u8; 32]) -> T) -> Result<BTreeSet<T>, ShapeError> {
    let len = array_len(d)?;
    if len > MAX_IDS as u64 {
        return Err(ShapeError::new());
    }
    (0..len).map(|_| bytes_of(d).map(new)).collect()
}

impl VerifiedEvent {
    /// Returns the file that the event purges, whether or not its author was allowed to.
    #[must_use]
    pub fn purged_path(&self) -> Option<RelPath> {
        self.annotations::<Purge>().pop().map(|purge| purge.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let purge = Purge {
            path: RelPath::parse("a").unwrap(),
            keep: [ContentHash::new([7; 32])].into(),
        };
        let bytes = [&b"\x83\x18\x1d\x41a\x81\x58\x20"[..], &[7; 32]].concat();
        assert_eq!(purge.encode(), bytes);
        assert_eq!(Purge::decode(&bytes), Some(purge));
        assert_eq!(Purge::decode(b"\x83\x18\x1d\x42..\x80"), None);
        let done = PurgeDone([EventId::new([7; 32])].into());
        assert_eq!(
            done.encode(),
            [&b"\x82\x18\x1e\x81\x58\x20"[..], &[7; 32]].concat()
        );
    }
}
