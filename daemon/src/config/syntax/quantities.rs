//! The syntax of durations, sizes and rates.

use std::collections::BTreeMap;
use std::time::Duration;

use p2p_sync_daemon_transfer::bandwidth::{Both, Limits, Rule};
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_folder::installer::SizeLimit;
use p2p_sync_units::{seconds, size};

use super::{Parsed, Syntax};

const DAY: u64 = 24 * 3600;
/// Units of time with their seconds, the largest first.
const UNITS: [(&str, u64); 3] = [("d", DAY), ("h", 3600), ("m", 60)];

pub(crate) const fn days(count: u64) -> Duration {
    Duration::from_secs(count * DAY)
}

/// Parses a duration whose seconds pass a test.
fn duration(text: &str, is_valid: fn(&u64) -> bool) -> Option<Duration> {
    seconds(text).filter(is_valid).map(Duration::from_secs)
}

/// Uses the largest unit that divides the duration.
fn exact_duration(duration: &Duration) -> String {
    let total = duration.as_secs();
    let unit = UNITS
        .into_iter()
        .find(|(_, seconds)| total.is_multiple_of(*seconds));
    let (unit, seconds) = unit.unwrap_or(("s", 1));
    format!("{}{unit}", total / seconds)
}

/// Uses the largest unit that divides the size.
fn exact_size(bytes: &u64) -> String {
    let unit = (bytes.trailing_zeros() as usize / 10).min(4);
    format!(
        "{}{}",
        bytes >> (10 * unit),
        ["B", "KiB", "MiB", "GiB", "TiB"][unit]
    )
}

/// Refuses a bare number in a form: next to "25%", 50 does not mean bytes.
fn require_unit(text: &str) -> Parsed<()> {
    match text.parse::<u64>() {
        Ok(_) => Err(format!("{text} needs a unit, such as {text}% or {text}GiB")),
        Err(_) => Ok(()),
    }
}

pub(crate) const SCAN_INTERVAL: Syntax<Duration> =
    Syntax::text(scan_interval, |it| format!("{}s", it.as_secs()))
        .shown(exact_duration)
        .entered(|text, _| {
            scan_interval(text).or(Err("The scan interval is from 1 second to 1 hour".to_owned()))
        });

/// Every folder is scanned once an hour anyway.
fn scan_interval(text: &str) -> Parsed<Duration> {
    duration(text, |seconds| (1..=3600).contains(seconds))
        .ok_or_else(|| format!("{text:?} is not a duration from \"1s\" to \"1h\""))
}

pub(crate) const SCRUB_INTERVAL: Syntax<Option<Duration>> = Syntax::text(scrub_interval, |it| {
    it.as_ref().map_or_else(|| "off".to_owned(), exact_duration)
})
.entered(|text, _| scrub_interval(text).or(Err("The longest interval is 3,650 days".to_owned())));

fn scrub_interval(text: &str) -> Parsed<Option<Duration>> {
    match duration(text, |seconds| (1..=3650 * DAY).contains(seconds)) {
        None if text != "off" => Err(format!(
            "{text:?} is neither \"off\" nor a duration from \"1s\" to \"3650d\""
        )),
        interval => Ok(interval),
    }
}

pub(crate) const ABSENCE: Syntax<Duration> = Syntax::text(absence, exact_duration);

fn absence(text: &str) -> Parsed<Duration> {
    let seconds = if text == "0" { Some(0) } else { seconds(text) };
    seconds
        .map(Duration::from_secs)
        .ok_or_else(|| format!("{text:?} is not a duration like \"12h\" or \"7d\", or \"0\" for no warning"))
}

/// Whole minutes. The file gets `min`, because `m` is ambiguous there.
pub(crate) const AGE: Syntax<Duration> = Syntax::text(age, |age| match age.as_secs() / 60 {
    minutes if minutes.is_multiple_of(60) => format!("{}h", minutes / 60),
    minutes => format!("{minutes}min"),
})
.shown(exact_duration);

fn age(text: &str) -> Parsed<Duration> {
    duration(text, |seconds| seconds.is_multiple_of(60))
        .ok_or_else(|| format!("{text:?} is not a duration like \"12h\" or \"30d\""))
}

pub(crate) const RESERVE: Syntax<Reserve> = Syntax::text(Reserve::parse, Reserve::to_string)
    .shown(|reserve| match reserve {
        Reserve::Default => String::new(),
        _ => reserve.to_string(),
    })
    .entered(|text, _| match text {
        "" => Ok(Reserve::Default),
        "0" => Ok(Reserve::Bytes(0)),
        _ => require_unit(text).and_then(|()| Reserve::parse(text)),
    });

/// The limit on the excluded files that a device keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CacheLimit {
    Default,
    Off,
    Bytes(u64),
}

impl CacheLimit {
    pub(crate) const fn or(self, default: Option<u64>) -> Option<u64> {
        match self {
            Self::Default => default,
            Self::Off => None,
            Self::Bytes(bytes) => Some(bytes),
        }
    }
}

pub(crate) const CACHE: Syntax<CacheLimit> = Syntax::text(cache_limit, |limit| match limit {
    CacheLimit::Default => String::new(),
    CacheLimit::Off => "off".to_owned(),
    CacheLimit::Bytes(bytes) => exact_size(bytes),
});

/// A bare number is refused: read as bytes, or 0 as "no limit", it would remove files that were meant to stay.
fn cache_limit(text: &str) -> Parsed<CacheLimit> {
    match (text, size(text).filter(|_| text.trim().parse::<f64>().is_err())) {
        ("", _) => Ok(CacheLimit::Default),
        ("off", _) => Ok(CacheLimit::Off),
        (_, Some(bytes)) => Ok(CacheLimit::Bytes(bytes)),
        (_, None) => Err(format!("{text:?} is neither a size like \"10GiB\" nor \"off\"")),
    }
}

pub(crate) const SIZE_LIMIT: Syntax<SizeLimit> = Syntax::text(size_limit, |limit| match limit {
    SizeLimit::Bytes(bytes) => format!("{bytes}B"),
    SizeLimit::Percent(percent) => format!("{percent}%"),
})
.shown(|limit| match limit {
    SizeLimit::Bytes(bytes) => exact_size(bytes),
    SizeLimit::Percent(percent) => format!("{percent}%"),
})
.entered(|text, _| {
    require_unit(text)?;
    size_limit(text).or(Err("Enter a size, or at most 100% of the disk".to_owned()))
});

fn size_limit(text: &str) -> Parsed<SizeLimit> {
    let limit = match text.trim().strip_suffix('%') {
        Some(percent) => (percent.trim_end().parse().ok())
            .filter(|percent| *percent <= 100)
            .map(SizeLimit::Percent),
        None => size(text).map(SizeLimit::Bytes),
    };
    limit.ok_or_else(|| {
        format!("{text:?} is not a size like \"10GiB\" or a percentage of the disk like \"25%\"")
    })
}

pub(crate) const BUDGET: Syntax<u64> = Syntax::text(
    |text| size(text).ok_or_else(|| format!("{text:?} is not a size like \"2GiB\", or \"0\" for no copies")),
    |bytes| format!("{bytes}B"),
)
.shown(exact_size);

pub(crate) const QUOTA: Syntax<u64> = Syntax::text(quota, |bytes| format!("{bytes}B"))
    .shown(exact_size)
    .entered(|text, _| quota(text).or(Err("That size is too large".to_owned())));

fn quota(text: &str) -> Parsed<u64> {
    size(text).ok_or_else(|| format!("{text:?} is not a size like \"4GiB\", or \"0\" for no warning"))
}

pub(crate) const RATE: Syntax<Option<Rule>> = Syntax::text(
    |text| Rule::parse(text).map(Some),
    |rule| rule.clone().unwrap_or_default().to_string(),
);

pub(crate) const DEVICE_RATES: Syntax<BTreeMap<String, Both<Option<Rule>>>> = Syntax::list(
    |lines| {
        let mut limits = Limits::default();
        lines.iter().try_for_each(|line| limits.add_device(line))?;
        Ok(limits.devices)
    },
    |devices| {
        let devices = devices.clone();
        Limits {
            devices,
            ..Limits::default()
        }
        .device_lines()
    },
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_is_a_size() {
        for (text, expected) in [
            ("0", Some(0)),
            ("512", Some(512)),
            ("3MiB", Some(3 << 20)),
            ("25%", None),
            ("much", None),
            ("99999999999TiB", None),
        ] {
            assert_eq!(quota(text).ok(), expected, "{text:?}");
        }
    }

    #[test]
    fn an_absence_has_a_unit_and_is_read_back() {
        for text in ["7d", "36h", "90m", "5s", "0d"] {
            assert_eq!(ABSENCE.show(&absence(text).unwrap()), text);
        }
        assert!(absence("0").unwrap().is_zero());
        for bad in ["", "7", "-1d", "6M", "999999999999999999d"] {
            assert!(absence(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_scrub_interval_has_a_unit_or_is_off() {
        for text in ["off", "7d", "36h", "90s"] {
            assert_eq!(SCRUB_INTERVAL.show(&scrub_interval(text).unwrap()), text);
        }
        for bad in ["", "0d", "30", "-1d", "6M", "3651d", "999999999999999999d"] {
            assert!(scrub_interval(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_limits_of_old_versions_have_units() {
        assert_eq!(age("12h").unwrap(), days(1) / 2);
        for (text, count) in [("30 days", 30), ("6mo", 186), ("1y", 366), ("0d", 0)] {
            assert_eq!(age(text).unwrap(), days(count));
        }
        for printed in ["720h", "0h", "90min"] {
            assert_eq!(AGE.print(&age(printed).unwrap()).joined(""), printed);
        }
        assert_eq!(size_limit("10GiB").unwrap(), SizeLimit::Bytes(10 << 30));
        assert_eq!(size_limit("1 MiB").unwrap(), SizeLimit::Bytes(1 << 20));
        assert_eq!(size_limit("7").unwrap(), SizeLimit::Bytes(7));
        for bad in [
            "",
            "d",
            "30",
            "-1d",
            "30s",
            "99999999999999999999d",
            "999999999999999999d",
        ] {
            assert!(age(bad).is_err(), "{bad}");
        }
        for bad in ["", "GiB", "101%", "1.5%", "10 GB free", "99999999999TiB"] {
            assert!(size_limit(bad).is_err(), "{bad}");
        }
    }
}
