//! Tracks the local time zone, in which a user's changes are dated.

use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Returns the minutes by which local time is ahead of UTC now.
pub(super) fn utc_offset() -> i16 {
    let offset = TimeZone::system().to_offset(Timestamp::now());
    i16::try_from(offset.seconds() / 60).unwrap_or_default()
}
