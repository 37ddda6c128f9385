//! Converts between times and the names of the days' directories.

use std::time::SystemTime;

use crate::installer::slots::day_name;

pub(super) fn day_of(name: &[u8]) -> Option<u32> {
    let is_day = name.len() == 8 && name.iter().all(u8::is_ascii_digit);
    is_day.then(|| std::str::from_utf8(name).ok()?.parse().ok())?
}

pub(super) fn day_text(day: u32) -> String {
    format!("{day:08}")
}

pub(super) fn day_number(now: SystemTime) -> u32 {
    day_name(now).parse().unwrap_or_default()
}

/// Returns the start of a day in milliseconds since 1970 UTC.
pub(super) fn day_start_ms(day: u32) -> u64 {
    let (year, month, of_month) = (
        u64::from(day / 10_000),
        u64::from(day / 100 % 100),
        u64::from(day % 100),
    );
    // The number of days before each month, in a year that begins in March.
    let shifted = (month + 9) % 12;
    let year = year - u64::from(month <= 2);
    let of_year = (153 * shifted + 2) / 5 + of_month.saturating_sub(1);
    let days = year * 365 + year / 4 - year / 100 + year / 400 + of_year;
    days.saturating_sub(719_468) * 86_400_000
}

pub(super) fn millis(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
