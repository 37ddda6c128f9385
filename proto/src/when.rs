//! Parses the times that users type.

use std::time::SystemTime;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;

/// Reads a time like `2026-11-22 17:00` in a zone, perhaps without the time of day, or as RFC 3339 writes it. The date may be
/// `today` or `yesterday`, and is today's if it is missing.
#[must_use]
pub fn read(text: &str, zone: &TimeZone) -> Option<SystemTime> {
    let today = Timestamp::now().to_zoned_datetime(zone.clone()).date();
    meant(text, zone.clone()).or_else(|| meant(&with_date(text, today)?, zone.clone()))
}

fn with_date(text: &str, today: Date) -> Option<String> {
    let text = text.trim().to_ascii_lowercase();
    let (date, clock) = match text.split_once(' ').unwrap_or((&text, "0:00")) {
        ("today", clock) => (today, clock),
        ("yesterday", clock) => (today.yesterday().ok()?, clock),
        _ => (today, &*text),
    };
    let (hours, rest) = clock.trim().split_once(':')?;
    Some(format!("{date} {hours:0>2}:{rest}"))
}

fn meant(text: &str, zone: TimeZone) -> Option<SystemTime> {
    if let Ok(at) = text.parse::<Timestamp>() {
        return at.try_into().ok();
    }
    let civil: DateTime = text.parse().ok()?;
    let at = civil.to_zoned_datetime(zone).ok()?;
    at.timestamp().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_day_gets_its_date() {
        let read = |text| with_date(text, jiff::civil::date(2026, 3, 1));
        assert_eq!(read("14:30").unwrap(), "2026-03-01 14:30");
        assert_eq!(read("Yesterday 7:05:09").unwrap(), "2026-02-28 07:05:09");
        assert_eq!(read("yesterday").unwrap(), "2026-02-28 00:00");
        assert_eq!([read("yesterday 17"), read("tomorrow")], [None, None]);
        assert_eq!(
            [
                super::read("25:00", &TimeZone::UTC),
                super::read("someday 17:00", &TimeZone::UTC)
            ],
            [None, None]
        );
    }
}
