//! `[metrics] listen` and `[notify] absent_after`.

use std::net::SocketAddr;
use std::time::Duration;

use super::ConfigError;
use super::listen::socket_address;

/// The default of `notify.absent_after`: a long weekend does not reach it.
pub(crate) const DEFAULT_ABSENT_AFTER: Duration = Duration::from_secs(7 * 24 * 3600);

/// Units of time with their seconds, the largest first.
const UNITS: [(&str, u64); 4] = [("d", 24 * 3600), ("h", 3600), ("m", 60), ("s", 1)];

/// Reads `metrics.listen`; `None` disables the endpoint.
pub(super) fn listen(text: Option<&str>) -> Result<Option<SocketAddr>, ConfigError> {
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    match socket_address(text) {
        Some(address) if address.port() != 0 => Ok(Some(address)),
        _ => Err(ConfigError::Value {
            key: "metrics.listen",
            why: format!("{text:?} is not an IP address and port like \"127.0.0.1:9464\""),
        }),
    }
}

/// Reads `notify.absent_after`; zero disables the warning.
pub(super) fn absent_after(text: Option<&str>) -> Result<Duration, ConfigError> {
    let text = match text {
        None => return Ok(DEFAULT_ABSENT_AFTER),
        Some("0") => return Ok(Duration::ZERO),
        Some(text) => text,
    };
    p2p_sync_units::seconds(text)
        .map(Duration::from_secs)
        .ok_or_else(|| ConfigError::Value {
            key: "notify.absent_after",
            why: format!("{text:?} is not a duration like \"12h\" or \"7d\", or \"0\" for no warning"),
        })
}

/// Formats a duration as [`absent_after`] reads it.
pub(super) fn duration_text(duration: Duration) -> String {
    let total = duration.as_secs();
    let unit = UNITS
        .into_iter()
        .find(|(_, seconds)| total.is_multiple_of(*seconds));
    let (unit, seconds) = unit.unwrap_or(("s", 1));
    format!("{}{unit}", total / seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_off_unless_a_complete_address_is_given() {
        assert_eq!((listen(None).unwrap(), listen(Some("")).unwrap()), (None, None));
        assert!(listen(Some("[::1]:9464")).unwrap().is_some());
        for bad in ["9464", ":9464", "nas:9464", "127.0.0.1", "127.0.0.1:0"] {
            assert!(listen(Some(bad)).is_err(), "{bad}");
        }
    }

    #[test]
    fn durations_have_units_and_are_read_back() {
        for text in ["7d", "36h", "90m", "5s", "0d"] {
            assert_eq!(duration_text(absent_after(Some(text)).unwrap()), text);
        }
        assert!(absent_after(Some("0")).unwrap().is_zero());
        for bad in ["", "7", "-1d", "6M", "999999999999999999d"] {
            assert!(absent_after(Some(bad)).is_err(), "{bad}");
        }
    }
}
