//! The annotation with facts that only the author of a change knows: `[33, flags uint, [item uint …]]`.

use std::collections::BTreeSet;

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError, array_len, infallible};

/// The circumstances of an event's changes. They can spare a question about a mass change, but never its listing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags of the format")]
pub(crate) struct Circumstances {
    /// Flag 1: the author's folder is send-only.
    pub(crate) is_send_only: bool,
    /// Flag 2: the author had the files when it joined.
    pub(crate) is_joining: bool,
    /// Flag 4: the daemon made the changes by itself, to follow others.
    pub(crate) is_automatic: bool,
    /// Flag 8: the scan of a start found them, so they may be much older than the event.
    pub(crate) is_from_start: bool,
    /// The items that replace a file which git can recreate.
    pub(crate) dispensable: BTreeSet<u32>,
}

impl Annotation for Circumstances {
    const TAG: u64 = 33;
    const FIELDS: u64 = 2;

    fn write(&self, e: &mut Encoder<'_>) {
        let flags = [
            self.is_send_only,
            self.is_joining,
            self.is_automatic,
            self.is_from_start,
        ];
        infallible(
            e.u64(
                flags
                    .into_iter()
                    .zip(0..)
                    .map(|(is_set, bit)| u64::from(is_set) << bit)
                    .sum(),
            ),
        );
        infallible(e.array(self.dispensable.len() as u64));
        self.dispensable.iter().for_each(|item| infallible(e.u32(*item)));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        let flags = d.u64()?;
        Ok(Self {
            is_send_only: flags & 1 != 0,
            is_joining: flags & 2 != 0,
            is_automatic: flags & 4 != 0,
            is_from_start: flags & 8 != 0,
            dispensable: (0..array_len(d)?).map(|_| d.u32()).collect::<Result<_, _>>()?,
        })
    }
}
