//! `[folder] scrub_interval`.

use std::time::Duration;

use super::ConfigError;

pub(crate) const DEFAULT: Duration = Duration::from_secs(30 * 24 * 3600);
const OFF: &str = "off";
/// The units with their seconds, largest first.
const UNITS: [(&str, u64); 4] = [("d", 24 * 3600), ("h", 3600), ("m", 60), ("s", 1)];
/// The longest interval in seconds: ten years.
const MAX: u64 = 3650 * 24 * 3600;

/// Parses the interval; `None` if scheduled scrubs are off.
pub(super) fn interval(text: Option<&str>) -> Result<Option<Duration>, ConfigError> {
    let Some(text) = text else {
        return Ok(Some(DEFAULT));
    };
    if text == OFF {
        return Ok(None);
    }
    match p2p_sync_units::seconds(text) {
        Some(seconds @ 1..=MAX) => Ok(Some(Duration::from_secs(seconds))),
        _ => Err(ConfigError::Value {
            key: "folder.scrub_interval",
            why: format!("{text:?} is neither \"off\" nor a duration from \"1s\" to \"3650d\""),
        }),
    }
}

/// Formats an interval as [`interval`] parses it.
pub(super) fn show(interval: Option<Duration>) -> String {
    let shown = interval.and_then(|interval| {
        let total = interval.as_secs();
        let (unit, seconds) = UNITS.iter().find(|(_, seconds)| total.is_multiple_of(*seconds))?;
        Some(format!("{}{unit}", total / seconds))
    });
    shown.unwrap_or_else(|| OFF.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_has_a_unit_or_is_off() {
        assert_eq!(interval(None).unwrap(), Some(Duration::from_hours(720)));
        for text in ["off", "7d", "36h", "90s"] {
            assert_eq!(show(interval(Some(text)).unwrap()), text);
        }
        for bad in ["", "0d", "30", "-1d", "6M", "3651d", "999999999999999999d"] {
            assert!(interval(Some(bad)).is_err(), "{bad}");
        }
    }
}
