//! `[limit]`: bandwidth limits.

use super::ConfigError;
use super::layer::Limit;
use super::mistakes::Mistakes;
use p2p_sync_daemon_transfer::bandwidth::{Both, Limits, Rule};

/// Reads the section; without a key there is no limit.
pub(super) fn limits(section: &Limit, mistakes: &mut Mistakes) -> Option<Limits> {
    let mut rule = |key, text: &Option<String>| {
        let rule = text.as_deref().map_or_else(|| Ok(Rule::default()), Rule::parse);
        mistakes.take(rule.map_err(|why| ConfigError::Value { key, why }))
    };
    let upload = rule("limit.upload", &section.upload);
    let download = rule("limit.download", &section.download);
    let upload_each = rule("limit.upload_each", &section.upload_each);
    let download_each = rule("limit.download_each", &section.download_each);
    let mut limits = Limits::default();
    let mut lines = section.devices.iter().flatten();
    let devices = lines.try_for_each(|line| limits.add_device(line));
    let key = "limit.devices";
    mistakes.take(devices.map_err(|why| ConfigError::Value { key, why }))?;
    Some(Limits {
        all: Both {
            upload: Some(upload?),
            download: Some(download?),
        },
        each: Both {
            upload: Some(upload_each?),
            download: Some(download_each?),
        },
        exempt_lan: Some(section.exempt_lan.unwrap_or(false)),
        ..limits
    })
}
