//! Formats times in the local time zone.

use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Returns a time to the minute.
pub(super) fn local(time: prost_types::Timestamp) -> String {
    shown(time.seconds)
}

/// Returns a time of a file to the minute.
pub(super) fn of_nanos(nanos: i64) -> String {
    shown(nanos.div_euclid(1_000_000_000))
}

fn shown(seconds: i64) -> String {
    // A clock beyond the calendar shows nothing.
    Timestamp::from_second(seconds).map_or_else(
        |_| String::new(),
        |at| {
            let there = at.to_zoned_datetime(TimeZone::system());
            there.strftime("%Y-%m-%d %H:%M").to_string()
        },
    )
}
