//! The settings that the web UI can change, as text by key.

use std::collections::BTreeMap;

use p2p_sync_daemon_web::{Network, Origin};
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_folder::lock_files::Conventions;

use super::{ConfigError, MaxSize, Modes, Settings, ledger, monitoring, retention, scrub, values, web};
use p2p_sync_daemon_network::with_port;
use p2p_sync_daemon_support::address::{port_of, shortened};
use p2p_sync_daemon_support::logging;

pub(crate) const MODE: &str = "folder.mode";
pub(super) const KEEP: &str = "versions.keep";
pub(super) const MAX_SIZE: &str = "versions.max_size";
pub(super) const OWN_SAVES: &str = "versions.own_saves";
const PEERS: &str = "network.peers";
const RELAYS: &str = "network.relays";
pub(crate) const MIN_FREE: &str = "folder.min_free";
const SCAN_INTERVAL: &str = "folder.scan_interval";
const MERGE_TEXTS: &str = "folder.merge_texts";
const AUTOMATIC_LOCKS: &str = "lock.automatic";
const RELAY: &str = "network.relay";
pub(crate) const LABEL: &str = "folder.label";
const KEEP_DELETED: &str = "versions.keep_deleted";
const SCRUB_INTERVAL: &str = "folder.scrub_interval";
const DOCUMENT_LOCKS: &str = "lock.documents";
const DESKTOP: &str = "notify.desktop";
const ABSENT_AFTER: &str = "notify.absent_after";
const PERMISSIONS: &str = "folder.modes";
const DELETE_GUARD: &str = "folder.delete_guard";
const LAN_PAIRING: &str = "network.lan_pairing";
const LOCK_FILES: &str = "lock.files";
const AUTHOR_QUOTA: &str = "ledger.author_quota";
const LOG: &str = "daemon.log";
const THEME: &str = "web.theme";
const NAME: &str = "daemon.name";
pub(crate) const PORT: &str = "network.port";
const MDNS: &str = "network.mdns";
const MAP_PORT: &str = "network.map_port";
const WEB_LISTEN: &str = "web.listen";
const PUBLIC_URLS: &str = "web.public_urls";
const TRUSTED_PROXIES: &str = "web.trusted_proxies";
const DAY: u64 = 24 * 3_600;
/// The maximum length of a label in characters.
pub(crate) const MAX_LABEL: usize = 64;

/// Returns the cause of an error, without the key.
fn explain(error: ConfigError) -> String {
    match error {
        ConfigError::Value { why, .. } => why,
        other => other.to_string(),
    }
}

impl Settings {
    /// Returns a folder's values. Equal settings have equal texts, and [`Self::edit`] reads them back exactly.
    pub(crate) fn editable(&self) -> BTreeMap<String, String> {
        let keep = match self.keep_versions.as_secs() {
            seconds if seconds.is_multiple_of(DAY) => format!("{}d", seconds / DAY),
            // Stored overrides have this spelling.
            _ => retention::time(self.keep_versions).replace("min", "m"),
        };
        let max_size = match self.max_versions {
            MaxSize::Percent(percent) => format!("{percent}%"),
            MaxSize::Bytes(bytes) => exact_size(bytes),
        };
        let peers: Vec<String> = self.peers.iter().map(|it| shortened(it)).collect();
        let all = [
            (MODE, self.folders.mode.to_string()),
            (KEEP, keep),
            (
                MIN_FREE,
                match self.min_free {
                    Reserve::Default => String::new(),
                    reserve => reserve.to_string(),
                },
            ),
            (SCAN_INTERVAL, monitoring::duration_text(self.scan_interval)),
            (LABEL, self.folders.label.clone()),
            (KEEP_DELETED, self.keep_deleted.to_string()),
            (SCRUB_INTERVAL, scrub::show(self.scrub_interval)),
            (DOCUMENT_LOCKS, self.document_locks.to_string()),
            (DESKTOP, self.folders.notifies_desktop.to_string()),
            (ABSENT_AFTER, monitoring::duration_text(self.absent_after)),
            (MERGE_TEXTS, self.merge_texts.to_string()),
            (AUTOMATIC_LOCKS, self.automatic_locks.to_string()),
            (RELAY, self.relay.to_string()),
            (PERMISSIONS, self.modes.as_str().to_owned()),
            (DELETE_GUARD, self.delete_guard.to_string()),
            (LAN_PAIRING, self.lan_pairing.to_string()),
            (LOCK_FILES, self.folders.lock_files.join("\n")),
            (AUTHOR_QUOTA, exact_size(self.author_quota)),
            (MAX_SIZE, max_size),
            (OWN_SAVES, exact_size(self.folders.own_saves)),
            (PEERS, peers.join("\n")),
            (RELAYS, self.relays.join("\n")),
        ];
        all.into_iter()
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }

    /// Returns those of [`Self::editable`] that can be defaults for new folders.
    pub(crate) fn editable_defaults(&self) -> BTreeMap<String, String> {
        let mut values = self.editable();
        values.retain(|key, _| ![LABEL, MODE].contains(&key.as_str()));
        values
    }

    /// Like [`Self::editable`], for the device. The port is empty if the daemon chooses it.
    pub(crate) fn editable_of_device(&self) -> BTreeMap<String, String> {
        let port = self
            .listen
            .iter()
            .find_map(|address| port_of(&address.parse().ok()?));
        let port = port.filter(|port| *port != 0 && !self.listen_is_default);
        [
            (PORT, port.map(|port| port.to_string()).unwrap_or_default()),
            (NAME, self.name.clone()),
            (LOG, self.log.clone()),
            (THEME, self.folders.theme.clone()),
            (MDNS, self.mdns.to_string()),
            (MAP_PORT, self.map_port.to_string()),
            (PUBLIC_URLS, joined(&self.web.public_urls)),
            (TRUSTED_PROXIES, joined(&self.web.trusted_proxies)),
            (
                WEB_LISTEN,
                self.web
                    .listen
                    .map(|address| address.to_string())
                    .unwrap_or_default(),
            ),
        ]
        .map(|(key, value)| (key.to_owned(), value))
        .into()
    }

    /// Keeps the interfaces, so that a device that listens only on a VPN is not exposed.
    fn set_port(&mut self, text: &str) -> Result<(), String> {
        let port: std::num::NonZeroU16 = text
            .parse()
            .map_err(|_| format!("{text:?} is not a port from 1 to 65535"))?;
        let moved = self
            .listen
            .iter()
            .filter_map(|address| Some(with_port(&address.parse().ok()?, port.get()).to_string()));
        self.listen = Vec::from_iter(moved.collect::<std::collections::BTreeSet<_>>());
        self.listen_is_default = false;
        Ok(())
    }

    pub(crate) fn may_keep_fewer_versions_than(&self, other: &Self) -> bool {
        self.keep_versions < other.keep_versions
            || self.folders.own_saves < other.folders.own_saves
            || (other.keep_deleted && !self.keep_deleted)
            || match (self.max_versions, other.max_versions) {
                (MaxSize::Bytes(own), MaxSize::Bytes(other)) => own < other,
                (MaxSize::Percent(own), MaxSize::Percent(other)) => own < other,
                _ => true,
            }
    }

    pub(crate) fn edit(&mut self, key: &str, text: &str) -> Result<(), String> {
        let flag = || text.parse().map_err(|_| format!("{key} must be true or false"));
        if self.editable().get(key).is_some_and(|value| value != text) {
            self.ambiguous.remove(key);
        }
        match key {
            MODE => {
                self.folders.mode = text
                    .parse()
                    .map_err(|_| format!("{text:?} is not a folder mode"))?;
            }
            KEEP => self.keep_versions = retention::keep(Some(text)).map_err(explain)?,
            // Next to "25%", a bare 50 does not mean bytes.
            MAX_SIZE | MIN_FREE if text.parse::<u64>().is_ok() && (key, text) != (MIN_FREE, "0") => {
                return Err(format!("{text} needs a unit, such as {text}% or {text}GiB"));
            }
            MAX_SIZE => {
                self.max_versions =
                    retention::max_size(Some(text)).or(Err("Enter a size, or at most 100% of the disk"))?;
            }
            OWN_SAVES => self.folders.own_saves = retention::own_saves(Some(text)).map_err(explain)?,
            PEERS => self.peers = values::peers(&list(text)).map_err(explain)?,
            RELAYS => self.relays = values::relays(&list(text)).map_err(explain)?,
            MIN_FREE => {
                self.min_free =
                    values::min_free(Some(text).filter(|text| !text.is_empty())).map_err(explain)?;
            }
            SCAN_INTERVAL => {
                self.scan_interval = values::scan_interval(Some(text))
                    .or(Err("The scan interval is from 1 second to 1 hour"))?;
            }
            MERGE_TEXTS => self.merge_texts = flag()?,
            AUTOMATIC_LOCKS => self.automatic_locks = flag()?,
            RELAY => self.relay = flag()?,
            DELETE_GUARD => self.delete_guard = flag()?,
            LAN_PAIRING => self.lan_pairing = flag()?,
            PERMISSIONS => {
                self.modes = [Modes::Full, Modes::Exec]
                    .into_iter()
                    .find(|modes| modes.as_str() == text)
                    .ok_or("Choose which permissions to sync")?;
            }
            LABEL if text.chars().count() > MAX_LABEL || text.contains(char::is_control) => {
                return Err(format!(
                    "A label has at most {MAX_LABEL} characters, and no control characters"
                ));
            }
            LABEL => text.clone_into(&mut self.folders.label),
            KEEP_DELETED => self.keep_deleted = flag()?,
            SCRUB_INTERVAL => {
                self.scrub_interval =
                    scrub::interval(Some(text)).or(Err("The longest interval is 3,650 days"))?;
            }
            DOCUMENT_LOCKS => self.document_locks = flag()?,
            DESKTOP => self.folders.notifies_desktop = flag()?,
            ABSENT_AFTER => self.absent_after = monitoring::absent_after(Some(text)).map_err(explain)?,
            LOCK_FILES => {
                // The manual shows them in quotes.
                let lines = text
                    .lines()
                    .map(|line| line.trim_matches([' ', '\t', '"', '\'', ',']));
                let lines = lines.filter(|line| !line.is_empty());
                let lines: Vec<String> = lines.map(str::to_owned).collect();
                Conventions::with(&lines)?;
                self.folders.lock_files = lines;
            }
            AUTHOR_QUOTA => {
                self.author_quota = ledger::author_quota(Some(text)).or(Err("That size is too large"))?;
            }
            LOG => self.log = logging::check(text).map(|()| text.to_owned())?,
            THEME if matches!(text, "" | "light" | "dark") => text.clone_into(&mut self.folders.theme),
            THEME => return Err(format!("{text:?} is not a theme")),
            NAME => self.name = values::checked_name(text).map_err(explain)?,
            PORT if text.is_empty() => {}
            PORT => self.set_port(text)?,
            MDNS => self.mdns = flag()?,
            MAP_PORT => self.map_port = flag()?,
            WEB_LISTEN => self.web.listen = web::listen(Some(text)).map_err(explain)?,
            PUBLIC_URLS => self.web.public_urls = parsed(text, Origin::parse)?,
            TRUSTED_PROXIES => self.web.trusted_proxies = parsed(text, Network::parse)?,
            _ => return Err(format!("{key:?} is not a setting of this release")),
        }
        Ok(())
    }
}

/// Uses the largest unit that divides the size.
fn exact_size(bytes: u64) -> String {
    let unit = (bytes.trailing_zeros() as usize / 10).min(4);
    format!(
        "{}{}",
        bytes >> (10 * unit),
        ["B", "KiB", "MiB", "GiB", "TiB"][unit]
    )
}

fn joined<T: ToString>(values: &[T]) -> String {
    values.iter().map(T::to_string).collect::<Vec<_>>().join(", ")
}

fn parsed<T>(text: &str, parse: fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
    list(text).iter().map(|item| parse(item)).collect()
}

fn list(text: &str) -> Vec<String> {
    text.split(['\n', ','])
        .map(|it| it.trim().to_owned())
        .filter(|it| !it.is_empty())
        .collect()
}
