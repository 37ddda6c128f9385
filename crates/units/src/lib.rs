//! Parses sizes and durations as people write them, so that flags and configuration keys accept the same forms. Internal.

use std::time::Duration;

/// A number is parsed into billionths, so that `1.1GB` is exact.
const SCALE: u128 = 1_000_000_000;
const SCALE_DIGITS: usize = 9;

const DAY: u64 = 86_400_000;
/// The names of each unit of time, and its milliseconds. Months and years are the longest ones, so that nothing expires early.
const TIMES: [(&str, u64); 8] = [
    ("ms msec millisecond milliseconds", 1),
    ("s sec secs second seconds", 1_000),
    ("m min mins minute minutes", 60_000),
    ("h hr hrs hour hours", 3_600_000),
    ("d day days", DAY),
    ("w wk wks week weeks", 7 * DAY),
    ("mo month months", 31 * DAY),
    ("y yr yrs year years", 366 * DAY),
];

/// Parses a size into bytes: `1.5GiB`, `500 MB`, `10G` or `4096`. A bare prefix is binary, as in `du` and systemd.
#[must_use]
pub fn size(text: &str) -> Option<u64> {
    let (number, unit, "") = quantity(text.trim())? else {
        return None;
    };
    let unit = unit.to_ascii_lowercase();
    let factor: u64 = match unit.as_bytes() {
        b"" | b"b" | b"byte" | b"bytes" => 1,
        [prefix] | [prefix, b'i'] | [prefix, b'i', b'b'] => 1024_u64.pow(power(*prefix)?),
        [prefix, b'b'] => 1000_u64.pow(power(*prefix)?),
        _ => return None,
    };
    // Zero turns several limits off, so a fraction of a byte must not become that.
    times(number, factor).filter(|bytes| *bytes > 0 || number == 0)
}

fn power(prefix: u8) -> Option<u32> {
    let mut powers = b"kmgt".iter().zip(1..);
    powers.find_map(|(known, power)| (*known == prefix).then_some(power))
}

/// Parses a duration: `30s`, `1.5h`, `1h30m` or `2 weeks`. Every number needs a unit, and `M` is ambiguous.
#[must_use]
pub fn duration(text: &str) -> Option<Duration> {
    let (mut rest, mut total) = (text.trim(), 0_u64);
    loop {
        let (number, unit, after) = quantity(rest).filter(|(_, unit, _)| *unit != "M")?;
        let is_meant = |names: &str| names.split(' ').any(|name| name.eq_ignore_ascii_case(unit));
        let (_, millis) = TIMES.iter().find(|(names, _)| is_meant(names))?;
        total = total.checked_add(times(number, *millis)?)?;
        if after.is_empty() {
            return Some(Duration::from_millis(total));
        }
        rest = after;
    }
}

/// Like [`duration`], for settings that are stored in whole seconds.
#[must_use]
pub fn seconds(text: &str) -> Option<u64> {
    let whole = duration(text).filter(|duration| duration.subsec_nanos() == 0)?;
    Some(whole.as_secs())
}

/// Returns the number of a duration such as `6m`, which a writer may mean as months.
#[must_use]
pub fn may_be_months(text: &str) -> Option<&str> {
    let is_match = matches!(quantity(text.trim())?, (1.., "m", ""));
    is_match.then(|| text.trim().trim_end_matches('m').trim_end())
}

/// Returns a size without a unit that is too small to be meant as bytes.
#[must_use]
pub fn may_lack_unit(text: &str) -> Option<u64> {
    size(text).filter(|bytes| *bytes < 1 << 20 && !text.contains(char::is_alphabetic))
}

/// Splits off a leading number, in billionths, and its unit.
fn quantity(text: &str) -> Option<(u128, &str, &str)> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let (number, rest) = split_while(text, |c| c.is_ascii_digit() || c == '.');
    let (unit, rest) = split_while(rest.trim_start(), |c| c.is_ascii_alphabetic());
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if fraction.len() > SCALE_DIGITS || (whole.is_empty() && fraction.is_empty()) {
        return None;
    }
    let number = format!("{whole}{fraction:0<SCALE_DIGITS$}").parse().ok()?;
    Some((number, unit, rest.trim_start()))
}

fn split_while(text: &str, belongs: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !belongs(c)).unwrap_or(text.len()))
}

fn times(number: u128, factor: u64) -> Option<u64> {
    u64::try_from(number.checked_mul(factor.into())? / SCALE).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_decimal_or_binary() {
        for (text, bytes) in [
            ("0", 0),
            ("4096", 4096),
            ("1500B", 1500),
            ("1.5GiB", 3 << 29),
            (" 500 MB ", 500_000_000),
            ("1.1gb", 1_100_000_000),
            ("10G", 10 << 30),
            (".5 TiB", 1 << 39),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(size(text), Some(bytes), "{text}");
        }
        for bad in [
            "",
            ".",
            "GiB",
            "-1",
            "1,5GB",
            "1.2.3GB",
            "1GB 2MB",
            "5%",
            "1Gbit",
            "0.5",
            "1e3",
            "99999999TiB",
        ] {
            assert_eq!(size(bad), None, "{bad}");
        }
    }

    #[test]
    fn durations_are_sums_of_units() {
        for (text, expected) in [
            ("0s", 0),
            ("5m", 300),
            ("1.5h", 5_400),
            ("1h30m", 5_400),
            ("1 Hour 30 min", 5_400),
            ("2 weeks", 14 * 86_400),
            ("6mo", 186 * 86_400),
            ("1y", 366 * 86_400),
        ] {
            assert_eq!(seconds(text), Some(expected), "{text}");
        }
        assert_eq!(
            (duration("500ms"), seconds("500ms")),
            (Some(Duration::from_millis(500)), None)
        );
        for bad in [
            "",
            "s",
            "30",
            "1h30",
            "6M",
            "-1s",
            "1:30",
            "2 fortnights",
            "999999999999999999d",
        ] {
            assert_eq!(duration(bad), None, "{bad}");
        }
    }

    /// Tries every short text over an alphabet with all kinds of characters.
    #[test]
    fn no_text_panics_or_is_both_a_size_and_a_duration_in_days() {
        let alphabet = [
            "", "0", "9", ".", " ", "+", "-", "d", "k", "b", "\u{b5}", "\u{a0}",
        ];
        for index in 0..alphabet.len().pow(5) {
            let letter = |place| alphabet[index / alphabet.len().pow(place) % alphabet.len()];
            let text: String = (0..5).map(letter).collect();
            assert!(size(&text).and(seconds(&text)).is_none(), "{text}");
        }
    }
}
