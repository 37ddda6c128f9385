//! Parses and validates configuration values given as text.

use std::net::SocketAddr;
use std::time::Duration;

use libp2p::multiaddr::Protocol;
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_folder::ignore_rules;
use p2p_sync_folder::lock_files::Conventions;

use super::merge_with::{self, Programs};
use super::mistakes::Mistakes;
use super::retention::{self, MaxSize};
use super::{ConfigError, Layer, Web, ledger, limit, monitoring, notify, scrub};
use crate::config::paths::Environment;
use p2p_sync_daemon_support::address;
use p2p_sync_daemon_transfer::bandwidth::Limits;

/// Between two scans where changes may go unheard, by default.
const DEFAULT_SCAN_INTERVAL: &str = "10s";
/// Bytes a device's name may have; the engine's limit.
const MAX_NAME_LEN: usize = 256;

/// The values as they are meant.
#[derive(Debug)]
pub(super) struct Values {
    pub(super) name: String,
    pub(super) merge_with: Programs,
    pub(super) notify_command: Vec<String>,
    pub(super) absent_after: Duration,
    pub(super) metrics_listen: Option<SocketAddr>,
    pub(super) min_free: Reserve,
    pub(super) scan_interval: Duration,
    pub(super) scrub_interval: Option<Duration>,
    /// Empty: the default.
    pub(super) listen: Vec<String>,
    pub(super) peers: Vec<String>,
    pub(super) relays: Vec<String>,
    pub(super) keep_versions: Duration,
    pub(super) max_versions: MaxSize,
    pub(super) own_saves: u64,
    pub(super) author_quota: u64,
    pub(super) speed_limits: Limits,
    pub(super) web: Web,
}

impl Values {
    /// Reads all values of a layer; `None` if there are mistakes.
    pub(super) fn read(layer: &Layer, environment: &Environment, mistakes: &mut Mistakes) -> Option<Self> {
        let (folder, network, versions) = (&layer.folder, &layer.network, &layer.versions);
        let listen = network.listen.as_deref().unwrap_or_default();
        let name = mistakes.take(name(layer.daemon.name.as_deref(), environment));
        let ignore = mistakes.take(patterns(folder.ignore.as_deref().unwrap_or_default()));
        let merge_with = mistakes.take(merge_with::programs(folder.merge_with.as_ref(), environment));
        let notify_command = mistakes.take(notify::command(layer.notify.command.as_deref()));
        let absent_after = mistakes.take(monitoring::absent_after(layer.notify.absent_after.as_deref()));
        let metrics_listen = mistakes.take(monitoring::listen(layer.metrics.listen.as_deref()));
        let min_free = mistakes.take(min_free(folder.min_free.as_deref()));
        let scan_interval = mistakes.take(scan_interval(folder.scan_interval.as_deref()));
        let scrub_interval = mistakes.take(scrub::interval(folder.scrub_interval.as_deref()));
        let listen = mistakes.take(listen_addresses(listen));
        let peers = mistakes.take(peers(network.peers.as_deref().unwrap_or_default()));
        let relays = mistakes.take(relays(network.relays.as_deref().unwrap_or_default()));
        let keep_versions = mistakes.take(retention::keep(versions.keep.as_deref()));
        let max_versions = mistakes.take(retention::max_size(versions.max_size.as_deref()));
        let own_saves = mistakes.take(retention::own_saves(versions.own_saves.as_deref()));
        let author_quota = mistakes.take(ledger::author_quota(layer.ledger.author_quota.as_deref()));
        let speed_limits = limit::limits(&layer.limit, mistakes);
        let web = super::web::read(&layer.web, environment, mistakes);
        let lock_files = Conventions::with(layer.lock.files.as_deref().unwrap_or_default());
        mistakes.take(lock_files.map_err(|why| ConfigError::Value {
            key: "lock.files",
            why,
        }))?;
        ignore?;
        Some(Self {
            name: name?,
            merge_with: merge_with?,
            notify_command: notify_command?,
            absent_after: absent_after?,
            metrics_listen: metrics_listen?,
            min_free: min_free?,
            scan_interval: scan_interval?,
            scrub_interval: scrub_interval?,
            listen: listen?,
            peers: peers?,
            relays: relays?,
            keep_versions: keep_versions?,
            max_versions: max_versions?,
            own_saves: own_saves?,
            author_quota: author_quota?,
            speed_limits: speed_limits?,
            web: web?,
        })
    }
}

/// Returns what is wrong with the value of one key.
pub(super) fn mistake(layer: &Layer, name: &str, environment: &Environment) -> Option<String> {
    let mut mistakes = Mistakes::default();
    Values::read(layer, environment, &mut mistakes);
    mistakes.0.into_iter().find_map(|error| match error {
        ConfigError::Value { key, why } if key == name => Some(why),
        _ => None,
    })
}

fn name(given: Option<&str>, environment: &Environment) -> Result<String, ConfigError> {
    checked_name(given.unwrap_or(&environment.host_name))
}

pub(super) fn checked_name(name: &str) -> Result<String, ConfigError> {
    let name = name.trim();
    let bad = |why: &str| {
        Err(ConfigError::Value {
            key: "daemon.name",
            why: why.to_owned(),
        })
    };
    if name.is_empty() {
        return bad("the device name is empty; set one with --name");
    }
    if name.len() > MAX_NAME_LEN || name.chars().any(char::is_control) {
        return bad("the name must be at most 256 bytes long, without control characters");
    }
    Ok(name.to_owned())
}

fn patterns(list: &[String]) -> Result<(), ConfigError> {
    list.iter()
        .try_for_each(|pattern| ignore_rules::check(pattern))
        .map_err(|why| ConfigError::Value {
            key: "folder.ignore",
            why,
        })
}

/// Reads a time from a second to an hour, which is how often every folder is scanned.
pub(super) fn scan_interval(text: Option<&str>) -> Result<Duration, ConfigError> {
    let text = text.unwrap_or(DEFAULT_SCAN_INTERVAL);
    p2p_sync_units::seconds(text)
        .filter(|seconds| (1..=3600).contains(seconds))
        .map(Duration::from_secs)
        .ok_or_else(|| ConfigError::Value {
            key: "folder.scan_interval",
            why: format!("{text:?} is not a duration from \"1s\" to \"1h\""),
        })
}

pub(super) fn min_free(text: Option<&str>) -> Result<Reserve, ConfigError> {
    let reserve = text.map(Reserve::parse).transpose();
    Ok(reserve
        .map_err(|why| ConfigError::Value {
            key: "folder.min_free",
            why,
        })?
        .unwrap_or_default())
}

/// Returns what the user typed as multiaddresses.
pub(super) fn peers(list: &[String]) -> Result<Vec<String>, ConfigError> {
    let address = |text: &String| match address::parse_address(text) {
        Ok(address) => Ok(address.to_string()),
        Err(error) => Err(ConfigError::Value {
            key: "network.peers",
            why: error.to_string(),
        }),
    };
    list.iter().map(address).collect()
}

pub(super) fn relays(list: &[String]) -> Result<Vec<String>, ConfigError> {
    let relay = |text: &String| {
        let address = address::parse_address(text).map_err(|error| error.to_string())?;
        let is_named = address.iter().any(|part| matches!(part, Protocol::P2p(_)));
        let unnamed = || {
            format!(
                "{text:?} does not end with /p2p/ and the relay's id; copy the full address that the \
                relay prints"
            )
        };
        is_named.then(|| address.to_string()).ok_or_else(unnamed)
    };
    let relays = list.iter().map(relay).collect::<Result<_, String>>();
    relays.map_err(|why| ConfigError::Value {
        key: "network.relays",
        why,
    })
}

fn listen_addresses(list: &[String]) -> Result<Vec<String>, ConfigError> {
    let each = list.iter().map(|text| super::listen::multiaddresses(text));
    let all = each
        .collect::<Result<Vec<_>, _>>()
        .map_err(|why| ConfigError::Value {
            key: "network.listen",
            why,
        })?;
    Ok(all.concat())
}
