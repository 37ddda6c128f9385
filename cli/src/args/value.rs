//! Parsers for paths, durations and times.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::builder::{PathBufValueParser, TypedValueParser};
use p2p_sync_proto::home_path;

use crate::text::when;

/// Reads the path of an option: the `~` of `--socket=~/x` is one that no shell has seen.
pub(super) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| {
        let home = std::env::var_os("HOME").map(PathBuf::from);
        let home = home.filter(|home| home.is_absolute());
        let here = std::env::current_dir().unwrap_or_else(|_| PathBuf::from("/"));
        home_path::expand(&path, home.as_deref(), &here)
    })
}

/// Reads a duration. A bare number means seconds.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    p2p_sync_units::duration(text)
        .or_else(|| {
            Some(Duration::from_millis(
                text.parse::<u64>().ok()?.checked_mul(1_000)?,
            ))
        })
        .ok_or_else(|| "expected a duration such as 500ms, 30s, 5m, 1h30m or 7d".to_owned())
}

/// Reads the age above which versions are removed. A form that could mean a longer time is refused.
pub(super) fn age(text: &str) -> Result<Duration, String> {
    match p2p_sync_units::may_be_months(text) {
        Some(n) => Err(format!("write {n}min for minutes, or {n}mo for months")),
        None if text == "0" => Ok(Duration::ZERO),
        None => p2p_sync_units::duration(text)
            .ok_or_else(|| "expected an age with a unit, such as 12h or 7d".to_owned()),
    }
}

/// Reads a time: as it is shown here, as RFC 3339 writes it, or how long ago.
pub(super) fn past(text: &str) -> Result<SystemTime, String> {
    let usage = || "expected a time such as '2026-11-22 17:00', or an age such as 2h".to_owned();
    if let Ok(ago) = duration(text.strip_suffix(" ago").unwrap_or(text)) {
        return SystemTime::now().checked_sub(ago).ok_or_else(usage);
    }
    when::read(text).ok_or_else(usage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units() {
        for (text, millis) in [
            ("500ms", 500),
            ("30s", 30_000),
            ("30", 30_000),
            ("5m", 300_000),
            ("1.5 hours", 5_400_000),
            ("7d", 604_800_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for bad in [
            "",
            "s",
            "-1s",
            "1h30",
            "99999999999999999999d",
            "999999999999999999d",
        ] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_time_is_a_date_or_a_distance() {
        let at = |text| past(text).map(|time| time.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs());
        assert_eq!(at("1970-01-02T00:00:05Z"), Ok(86_405));
        assert_eq!(at("1970-01-02T01:00:05+01:00"), Ok(86_405));
        assert_eq!(at("1970-01-02 00:00:05"), Ok(86_405));
        let now = past("0s").unwrap();
        let ago = past("2 hours ago").unwrap();
        assert!(ago < now, "{ago:?} {now:?}");
        for bad in ["", "last week", "2026-13-01T00:00:00Z", "999999999999999999d"] {
            assert!(past(bad).is_err(), "{bad}");
        }
    }
}
