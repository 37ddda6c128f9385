//! Parsers for paths, durations and times.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::builder::{PathBufValueParser, TypedValueParser};
use p2p_sync_proto::home_path;

use crate::when;

/// Reads the path of an option: the `~` of `--socket=~/x` is one that no shell has seen.
pub(super) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| {
        let home = std::env::var_os("HOME").map(PathBuf::from);
        let home = home.filter(|home| home.is_absolute());
        let here = std::env::current_dir().unwrap_or_else(|_| PathBuf::from("/"));
        home_path::expand(&path, home.as_deref(), &here)
    })
}

/// Reads a duration: a number and one of `ms`, `s`, `m`, `h`, `d`; without a unit seconds.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let millis: u64 = match unit {
        "ms" => 1,
        "" | "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return Err("expected a duration such as 500ms, 30s, 5m, 24h or 7d".to_owned()),
    };
    let number: u64 = number
        .parse()
        .map_err(|_| "expected a duration such as 500ms, 30s, 5m, 24h or 7d".to_owned())?;
    number
        .checked_mul(millis)
        .map(Duration::from_millis)
        .ok_or_else(|| "the duration is too long".to_owned())
}

/// Reads a time: as it is shown here, as RFC 3339 writes it, or how long ago.
pub(super) fn past(text: &str) -> Result<SystemTime, String> {
    let usage = || "expected a time such as '2026-11-22 17:00', or an age such as 2h".to_owned();
    if let Ok(ago) = duration(text) {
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
            ("7d", 604_800_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for bad in [
            "",
            "s",
            "5 m",
            "-1s",
            "1.5h",
            "5w",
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
        let ago = past("2h").unwrap();
        assert!(ago < now, "{ago:?} {now:?}");
        for bad in ["", "last week", "2026-13-01T00:00:00Z", "999999999999999999d"] {
            assert!(past(bad).is_err(), "{bad}");
        }
    }
}
