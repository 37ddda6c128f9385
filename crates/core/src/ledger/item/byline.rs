//! The byline item: the display name and UTC offset of an event's author.
//!
//! Conflict copies are named after it ([`crate::fold::names`]). Their names must be the same on all devices, so they cannot
//! depend on what else a device has received; hence the name and the offset are in the event itself.

use super::{TAG_BYLINE, admin, header};
use crate::encoding::{Decoder, Encoder, ShapeError, infallible};

/// The author of an event as people know it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Byline {
    /// What the author was called.
    pub name: String,
    /// The minutes by which its local time was ahead of UTC.
    pub utc_offset: i16,
}

pub(super) fn write_byline(e: &mut Encoder<'_>, byline: &Byline) {
    header(e, TAG_BYLINE, 2);
    infallible(e.str(&byline.name));
    infallible(e.i16(byline.utc_offset));
}

pub(super) fn read_byline(d: &mut Decoder<'_>) -> Result<Byline, ShapeError> {
    Ok(Byline {
        name: admin::read_name(d)?,
        utc_offset: d.i16()?,
    })
}
