//! The settings that the web UI can change, as text by key.

use std::collections::BTreeMap;

use super::{ConfigError, MaxSize, Settings, retention, values};
use crate::support::address::{host_port, parse_address};

pub(crate) const MODE: &str = "folder.mode";
const KEEP: &str = "versions.keep";
const MAX_SIZE: &str = "versions.max_size";
const PEERS: &str = "network.peers";
const RELAYS: &str = "network.relays";
const DAY: u64 = 24 * 3_600;

impl Settings {
    /// Returns the values. Equal settings have equal texts, and [`Self::edit`] reads them back exactly.
    pub(crate) fn editable(&self) -> BTreeMap<String, String> {
        let keep = match self.keep_versions.as_secs() {
            seconds if seconds.is_multiple_of(DAY) => format!("{}d", seconds / DAY),
            _ => retention::time(self.keep_versions),
        };
        let max_size = match self.max_versions {
            MaxSize::Percent(percent) => format!("{percent}%"),
            MaxSize::Bytes(bytes) => {
                let unit = (bytes.trailing_zeros() as usize / 10).min(4);
                format!(
                    "{}{}",
                    bytes >> (10 * unit),
                    ["B", "KiB", "MiB", "GiB", "TiB"][unit]
                )
            }
        };
        let peers: Vec<String> = self
            .peers
            .iter()
            .map(|it| shortened(it).unwrap_or_else(|| it.clone()))
            .collect();
        let all = [
            (MODE, self.folders.mode.to_string()),
            (KEEP, keep),
            (MAX_SIZE, max_size),
            (PEERS, peers.join("\n")),
            (RELAYS, self.relays.join("\n")),
        ];
        all.into_iter()
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }

    pub(crate) fn may_keep_fewer_versions_than(&self, other: &Self) -> bool {
        self.keep_versions < other.keep_versions
            || match (self.max_versions, other.max_versions) {
                (MaxSize::Bytes(own), MaxSize::Bytes(other)) => own < other,
                (MaxSize::Percent(own), MaxSize::Percent(other)) => own < other,
                _ => true,
            }
    }

    pub(crate) fn edit(&mut self, key: &str, text: &str) -> Result<(), String> {
        let explain = |error| match error {
            ConfigError::Value { why, .. } => why,
            other => other.to_string(),
        };
        match key {
            MODE => {
                self.folders.mode = text
                    .parse()
                    .map_err(|_| format!("{text:?} is not a folder mode"))?;
            }
            KEEP => self.keep_versions = retention::keep(Some(text)).map_err(explain)?,
            // Next to "25%", a bare 50 does not mean bytes.
            MAX_SIZE if text.parse::<u64>().is_ok() => {
                return Err(format!("{text} needs a unit, such as {text}% or {text}GiB"));
            }
            MAX_SIZE => self.max_versions = retention::max_size(Some(text)).map_err(explain)?,
            PEERS => self.peers = values::peers(&list(text)).map_err(explain)?,
            RELAYS => self.relays = values::relays(&list(text)).map_err(explain)?,
            _ => return Err(format!("{key:?} is not a setting of this release")),
        }
        Ok(())
    }
}

fn list(text: &str) -> Vec<String> {
    text.split(['\n', ','])
        .map(|it| it.trim().to_owned())
        .filter(|it| !it.is_empty())
        .collect()
}

/// Returns a multiaddress as `HOST:PORT`, if that means the same.
fn shortened(address: &str) -> Option<String> {
    let address = address.parse().ok()?;
    Some(host_port(&address)).filter(|text| parse_address(text).is_ok_and(|read| read == address))
}
