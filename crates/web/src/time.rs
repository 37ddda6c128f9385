//! Formats times in the local time zone.

use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Returns a time to the minute.
pub(crate) fn local(time: prost_types::Timestamp) -> String {
    shown(time.seconds)
}

/// Like [`local`], without today's date.
pub(crate) fn recent(time: prost_types::Timestamp) -> String {
    let (text, now) = (local(time), shown(Timestamp::now().as_second()));
    match text.split_once(' ') {
        Some((date, clock)) if now.starts_with(date) => clock.to_owned(),
        _ => text,
    }
}

/// Returns when a version was saved. Its event's time is that of the scan, which may be long after an edit on a stopped or paused device.
pub(crate) fn modified(version: &p2p_sync_proto::v1::PathVersion) -> String {
    match version.mtime_ns {
        0 => version.time.map(local).unwrap_or_default(),
        nanos => of_nanos(nanos),
    }
}

/// Returns a time of a file to the minute.
pub(crate) fn of_nanos(nanos: i64) -> String {
    shown(nanos.div_euclid(1_000_000_000))
}

pub(crate) fn shown(seconds: i64) -> String {
    // A clock beyond the calendar shows nothing.
    Timestamp::from_second(seconds).map_or_else(
        |_| String::new(),
        |at| {
            let there = at.to_zoned_datetime(TimeZone::system());
            there.strftime("%Y-%m-%d %H:%M").to_string()
        },
    )
}

/// Returns a time to the second, with its zone.
pub(crate) fn exact(at: Timestamp) -> String {
    let there = at.to_zoned_datetime(TimeZone::system());
    there.strftime("%Y-%m-%d %H:%M:%S %Z").to_string()
}

/// Returns a time as the value of a `datetime-local` field.
pub(crate) fn field(at: Timestamp) -> String {
    let there = at.to_zoned_datetime(TimeZone::system());
    there.strftime("%Y-%m-%dT%H:%M:%S").to_string()
}

/// Reads an RFC 3339 time, or a local date with an optional time. Empty text is `None`.
pub(crate) fn parse(text: &str) -> Result<Option<Timestamp>, tonic::Status> {
    if text.is_empty() {
        return Ok(None);
    }
    let local = |_| TimeZone::system().to_timestamp(text.parse()?);
    let at = text.parse().or_else(local).map(Some);
    at.map_err(|_: jiff::Error| {
        tonic::Status::invalid_argument("Invalid date; write it like 2026-03-14T09:30.")
    })
}

/// A time before 1970 becomes its start, where no ledger has events.
pub(crate) fn system(at: Timestamp) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(u64::try_from(at.as_millisecond()).unwrap_or_default())
}
