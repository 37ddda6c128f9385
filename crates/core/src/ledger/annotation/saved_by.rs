//! The annotation that names the user of a file server who saved files: `[34, user text, [item uint …]]`.

use std::collections::BTreeSet;

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError, array_len, infallible};
use crate::ledger::VerifiedEvent;

/// The author's claim about who made some of its event's items. It is for display, and grants nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SavedBy {
    pub(crate) user: String,
    pub(crate) items: BTreeSet<u32>,
}

impl SavedBy {
    /// The maximum length of a user's name in bytes.
    pub(crate) const MAX_USER: usize = 128;
}

impl Annotation for SavedBy {
    const TAG: u64 = 34;
    const FIELDS: u64 = 2;

    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.str(&self.user));
        infallible(e.array(self.items.len() as u64));
        self.items.iter().for_each(|item| infallible(e.u32(*item)));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        let user = Some(d.str()?).filter(|user| user.len() <= Self::MAX_USER);
        Ok(Self {
            user: user.ok_or_else(ShapeError::new)?.to_owned(),
            items: (0..array_len(d)?).map(|_| d.u32()).collect::<Result<_, _>>()?,
        })
    }
}

impl VerifiedEvent {
    /// Returns the user of a file server who made an item, according to the event's author.
    #[must_use]
    pub fn saved_by(&self, item: u32) -> Option<String> {
        let mut claims = self.annotations::<SavedBy>().into_iter();
        Some(claims.find(|claim| claim.items.contains(&item))?.user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let mut claim = SavedBy {
            user: "anna".to_owned(),
            items: [0, 2].into(),
        };
        let bytes = b"\x83\x18\x22\x64anna\x82\x00\x02";
        assert_eq!(claim.encode(), bytes);
        assert_eq!(SavedBy::decode(bytes).as_ref(), Some(&claim));
        claim.user = "x".repeat(SavedBy::MAX_USER + 1);
        assert_eq!(SavedBy::decode(&claim.encode()), None);
    }
}
