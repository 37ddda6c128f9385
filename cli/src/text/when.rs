//! Formats and parses times in the local time zone. JSON output uses RFC 3339 in UTC instead.

use std::time::SystemTime;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use p2p_sync_proto::when;

/// Returns a time like `2026-11-22 17:00`.
pub(crate) fn local(time: prost_types::Timestamp) -> String {
    shown(time, zone())
}

/// Returns a time to the second, with its zone.
pub(crate) fn exact(time: prost_types::Timestamp) -> String {
    let at = Timestamp::from_second(time.seconds).unwrap_or_default();
    at.to_zoned_datetime(zone())
        .strftime("%Y-%m-%d %H:%M:%S %Z")
        .to_string()
}

/// Reads a time as [`local`] writes it, or in another form that [`when::read`] accepts.
pub(crate) fn read(text: &str) -> Option<SystemTime> {
    when::read(text, &zone())
}

/// The tests run anywhere.
fn zone() -> TimeZone {
    if cfg!(test) {
        TimeZone::UTC
    } else {
        TimeZone::system()
    }
}

fn shown(time: prost_types::Timestamp, zone: TimeZone) -> String {
    match Timestamp::from_second(time.seconds) {
        Ok(at) => at.to_zoned_datetime(zone).strftime("%Y-%m-%d %H:%M").to_string(),
        Err(_) => prost_types::Timestamp { nanos: 0, ..time }.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_those_of_the_wall_and_read_back() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let at = |seconds| prost_types::Timestamp { seconds, nanos: 5 };
        let winter = shown(at(1_795_366_800), berlin.clone());
        let summer = shown(at(1_782_147_600), berlin.clone());
        assert_eq!(
            [winter.as_str(), summer.as_str()],
            ["2026-11-22 18:00", "2026-06-22 19:00"]
        );
        for (text, seconds) in [
            (winter.as_str(), 1_795_366_800),
            ("2026-11-22 18:00", 1_795_366_800),
            ("2026-11-22", 1_795_302_000),
            ("2026-11-22T17:00:00Z", 1_795_366_800),
            ("2026-11-22T19:00:00+02:00", 1_795_366_800),
        ] {
            let read = when::read(text, &berlin).unwrap();
            let since = read.duration_since(SystemTime::UNIX_EPOCH).unwrap();
            assert_eq!(since.as_secs(), seconds, "{text}");
        }
    }
}
