//! `[versions]`: age and disk space limits for old versions.

use std::time::Duration;

use p2p_sync_units::{seconds, size};

use super::ConfigError;

/// How much room old versions may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MaxSize {
    /// So many bytes.
    Bytes(u64),
    /// So many hundredths of the file system that the folder lies on.
    Percent(u8),
}

/// What is kept by default.
const DEFAULT_KEEP: &str = "30d";
const DEFAULT_MAX_SIZE: &str = "25%";
pub(crate) const DEFAULT_OWN_SAVES: u64 = 2 << 30;

/// Reads `versions.keep`, in whole minutes.
pub(super) fn keep(text: Option<&str>) -> Result<Duration, ConfigError> {
    let text = text.unwrap_or(DEFAULT_KEEP);
    seconds(text)
        .filter(|seconds| seconds.is_multiple_of(60))
        .map(Duration::from_secs)
        .ok_or_else(|| ConfigError::Value {
            key: "versions.keep",
            why: format!("{text:?} is not a duration like \"12h\" or \"30d\""),
        })
}

/// Returns a time as [`keep`] reads it.
pub(super) fn time(time: Duration) -> String {
    let minutes = time.as_secs() / 60;
    if minutes.is_multiple_of(60) {
        format!("{}h", minutes / 60)
    } else {
        format!("{minutes}min")
    }
}

/// Reads `versions.max_size`.
pub(super) fn max_size(text: Option<&str>) -> Result<MaxSize, ConfigError> {
    let text = text.unwrap_or(DEFAULT_MAX_SIZE);
    let limit = match text.trim().strip_suffix('%') {
        Some(percent) => (percent.trim_end().parse().ok())
            .filter(|percent| *percent <= 100)
            .map(MaxSize::Percent),
        None => size(text).map(MaxSize::Bytes),
    };
    limit.ok_or_else(|| ConfigError::Value {
        key: "versions.max_size",
        why: format!("{text:?} is not a size like \"10GiB\" or a percentage of the disk like \"25%\""),
    })
}

/// Reads `versions.own_saves`.
pub(super) fn own_saves(text: Option<&str>) -> Result<u64, ConfigError> {
    text.map_or(Ok(DEFAULT_OWN_SAVES), |text| {
        size(text).ok_or_else(|| ConfigError::Value {
            key: "versions.own_saves",
            why: format!("{text:?} is not a size like \"2GiB\", or \"0\" for no copies"),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_sizes_have_units() {
        let day = Duration::from_secs(24 * 3600);
        assert_eq!(keep(None).unwrap(), 30 * day);
        assert_eq!(keep(Some("12h")).unwrap(), day / 2);
        for (text, days) in [("30 days", 30), ("6mo", 186), ("1y", 366)] {
            assert_eq!(keep(Some(text)).unwrap(), days * day);
        }
        assert_eq!(keep(Some("0d")).unwrap(), Duration::ZERO);
        for shown in ["720h", "0h", "90min"] {
            assert_eq!(time(keep(Some(shown)).unwrap()), shown);
        }
        assert_eq!(max_size(None).unwrap(), MaxSize::Percent(25));
        assert_eq!(max_size(Some("10GiB")).unwrap(), MaxSize::Bytes(10 << 30));
        assert_eq!(max_size(Some("1 MiB")).unwrap(), MaxSize::Bytes(1 << 20));
        assert_eq!(max_size(Some("7")).unwrap(), MaxSize::Bytes(7));
        for bad in [
            "",
            "d",
            "30",
            "-1d",
            "30s",
            "99999999999999999999d",
            "999999999999999999d",
        ] {
            assert!(keep(Some(bad)).is_err(), "{bad}");
        }
        for bad in ["", "GiB", "101%", "1.5%", "10 GB free", "99999999999TiB"] {
            assert!(max_size(Some(bad)).is_err(), "{bad}");
        }
    }
}
