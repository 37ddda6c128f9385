//! Formats times in the local time zone.

use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Returns a time to the second.
pub(super) fn local(time: prost_types::Timestamp) -> String {
    shown(time.seconds, "%Y-%m-%d %H:%M:%S")
}

/// Returns a time of a file to the minute.
pub(super) fn of_nanos(nanos: i64) -> String {
    shown(nanos.div_euclid(1_000_000_000), "%Y-%m-%d %H:%M")
}

fn shown(seconds: i64, format: &str) -> String {
    // A clock beyond the calendar shows nothing.
    Timestamp::from_second(seconds).map_or_else(
        |_| String::new(),
        |at| {
            let there = at.to_zoned_datetime(TimeZone::system());
            there.strftime(format).to_string()
        },
    )
}
