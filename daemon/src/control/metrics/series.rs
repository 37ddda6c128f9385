//! Builds the time series of one scrape. Every series has the label `folder`, and no label contains a path inside it.

use std::collections::BTreeMap;
use std::fmt;

use p2p_sync_proto::findings::Kind;
use p2p_sync_proto::v1::{self, FolderState, PeerState, RelayState};
use p2p_sync_proto::words::{escape, folder_state, is_relayed, short};
use prometheus_client::encoding::prometheus_text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::control::doctor::findings;
use crate::control::health::peer_list;
use crate::sync::api::StatusSnapshot;
use crate::sync::health::{Disk, DiskSpace, Report, VaultReport, VaultState};

const PREFIX: &str = "p2psync";
const STATES: [FolderState; 7] = [
    FolderState::Starting,
    FolderState::Scanning,
    FolderState::Syncing,
    FolderState::InSync,
    FolderState::Paused,
    FolderState::Failed,
    FolderState::Removed,
];

type Labels = Vec<(&'static str, String)>;

/// Returns the metrics in Prometheus's text format.
pub(super) fn render<'a>(
    folders: impl IntoIterator<Item = (&'a StatusSnapshot, &'a Report, &'a [Disk])>,
) -> Result<String, fmt::Error> {
    let mut series = Series {
        registry: Registry::with_prefix(PREFIX),
        folder: String::new(),
        gauges: BTreeMap::new(),
        counters: BTreeMap::new(),
    };
    for (snapshot, report, disks) in folders {
        let status = snapshot.to_proto();
        let folder = status.folder.clone().unwrap_or_default();
        series.folder = escape(&folder.path);
        series.add_daemon(&status);
        series.add_state(folder.state());
        series.add_disks(disks);
        series.add_findings(&findings(snapshot, report, disks));
        // After a storage failure these values are unknown, and neither zero nor the last value would be true.
        if report.is_live {
            series.add_folder(&folder, status.events);
            series.add_peers(&peer_list(snapshot, report), status.peers.unwrap_or_default());
            if let Some(vault) = &report.vault {
                series.add_vault(vault);
            }
        }
    }
    let mut text = String::new();
    encode(&mut text, &series.registry)?;
    Ok(text)
}

struct Series {
    registry: Registry,
    /// The folder whose values are being added.
    folder: String,
    /// The registered families by name; all folders share them.
    gauges: BTreeMap<String, Family<Labels, Gauge>>,
    counters: BTreeMap<&'static str, Family<Labels, Counter>>,
}

impl Series {
    fn add_daemon(&mut self, status: &v1::Status) {
        let version = vec![("version", status.version.clone())];
        self.gauges("build_info", "The daemon's version", [(version, 1)]);
        let started = status.started_at.and_then(seconds).unwrap_or(0);
        self.gauge("start_time_seconds", "When sync last started", started);
        self.counter("received_bytes", "File content received", status.bytes_in);
        self.counter("sent_bytes", "File content sent", status.bytes_out);
        let mut warnings: BTreeMap<&str, u64> = BTreeMap::new();
        for warning in &status.warnings {
            *warnings.entry(&warning.code).or_default() += 1;
        }
        let warnings = warnings
            .into_iter()
            .map(|(code, count)| (vec![("code", code.to_owned())], count));
        self.gauges("warnings", "Current status warnings", warnings);
    }

    fn add_findings(&mut self, findings: &[v1::Finding]) {
        self.gauge(
            "problems",
            "Findings that need attention",
            Kind::Problem.count(findings),
        );
        let mut counts: BTreeMap<Labels, u64> = BTreeMap::new();
        for finding in findings.iter().filter(|finding| !finding.code.is_empty()) {
            let labels = vec![
                ("code", finding.code.clone()),
                ("kind", Kind::among(finding, findings).label().to_owned()),
            ];
            *counts.entry(labels).or_default() += 1;
        }
        self.gauges("findings", "Current findings", counts);
    }

    fn add_state(&mut self, current: FolderState) {
        let states = STATES.map(|state| {
            (
                vec![("state", folder_state(state).to_owned())],
                u64::from(state == current),
            )
        });
        self.gauges("folder_state", "1 for the folder's current state", states);
    }

    fn add_folder(&mut self, folder: &v1::FolderStatus, events: u64) {
        let mass_changes: u64 = folder.mass_changes.iter().map(|change| change.count).sum();
        let held = folder.join_held + folder.deletions_held + mass_changes;
        self.gauge("folder_items", "Files, directories and links", folder.files_total);
        self.gauge(
            "folder_needed_items",
            "Paths that are not up to date",
            folder.files_needed,
        );
        self.gauge(
            "folder_needed_bytes",
            "Bytes still to download",
            folder.bytes_needed,
        );
        self.gauge(
            "folder_stuck_items",
            "Paths that cannot be synced",
            folder.stuck_total,
        );
        self.gauge("folder_held_items", "Changes that await confirmation", held);
        self.gauge("folder_conflicts", "Conflict copies", folder.conflicts);
        self.gauge("ledger_events", "Events in the ledger", events);
    }

    fn add_vault(&mut self, vault: &VaultReport) {
        self.gauge(
            "vault_last_complete_timestamp_seconds",
            "When the vault last held every current file; 0 if never",
            vault.complete_at.map(Into::into).and_then(seconds).unwrap_or(0),
        );
        self.gauge(
            "vault_missing_files",
            "Current files that the vault lacks and this device cannot supply",
            vault.missing.0,
        );
        let is_online = !matches!(vault.state, VaultState::Offline(_));
        self.gauge("vault_online", "0 if the vault is offline", is_online.into());
        // No vault is empty, so 0 means that it has not been read in this run.
        if vault.size > 0 {
            self.gauge("vault_size_bytes", "Size of the vault's objects", vault.size);
        }
    }

    fn add_disks(&mut self, disks: &[Disk]) {
        let each = |value: fn(&DiskSpace) -> u64| {
            disks.iter().filter_map(move |disk| {
                let space = disk.space.as_ref().ok().filter(|space| space.total > 0)?;
                Some((vec![("disk", disk.name.to_owned())], value(space)))
            })
        };
        self.gauges(
            "disk_size_bytes",
            "Size of the file system",
            each(|space| space.total),
        );
        self.gauges(
            "disk_free_bytes",
            "Free space on the file system",
            each(|space| space.free),
        );
        self.gauges(
            "disk_reserved_bytes",
            "Free space below which sync stops writing",
            each(|space| space.reserved),
        );
    }

    fn add_peers(&mut self, list: &v1::ListPeersResponse, counts: v1::PeerCounts) {
        self.gauge("peers", "Other members of the group", counts.total.into());
        self.gauge(
            "peers_connected",
            "Other members that are connected",
            counts.connected.into(),
        );
        let mut add = |name, help, value: fn(&v1::Peer, &v1::PeerHealth) -> Option<u64>| {
            let values = list.peers.iter().filter_map(|peer| {
                let (device, health) = (peer.device.as_ref()?, peer.health.as_ref()?);
                let labels = vec![
                    ("device", short(&device.id).to_owned()),
                    ("name", escape(device.name.as_bytes())),
                ];
                Some((labels, value(peer, health)?))
            });
            self.gauges(name, help, values);
        };
        add("peer_connected", "1 if the member is connected", |peer, _| {
            Some((peer.state() == PeerState::Connected).into())
        });
        add("peer_relayed", "1 if its connection is relayed", |peer, _| {
            Some(is_relayed(peer).into())
        });
        add(
            "peer_in_sync",
            "1 if it is connected and up to date",
            |peer, _| Some(peer.in_sync.into()),
        );
        add(
            "peer_last_seen_timestamp_seconds",
            "When it was last connected; 0 if never",
            |_, health| Some(health.last_seen.and_then(seconds).unwrap_or(0)),
        );
        add(
            "peer_backlog_items",
            "Paths that it has to update",
            |_, health| health.backlog_files,
        );
        add(
            "peer_backlog_bytes",
            "Bytes that it has to download",
            |_, health| health.backlog_bytes,
        );
        add(
            "peer_backlog_events",
            "Ledger events that it has not confirmed",
            |_, health| health.backlog_events,
        );
        let relays = list.relays.iter().map(|relay| {
            (
                vec![("relay", relay.address.clone())],
                u64::from(relay.state() == RelayState::Up),
            )
        });
        self.gauges(
            "relay_up",
            "1 if this device can be reached through the relay",
            relays,
        );
    }

    fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.gauges(name, help, [(Labels::new(), value)]);
    }

    fn gauges(&mut self, name: &str, help: &str, values: impl IntoIterator<Item = (Labels, u64)>) {
        let family = self.gauges.entry(name.to_owned()).or_insert_with(|| {
            let family = Family::<Labels, Gauge>::default();
            self.registry.register(name, help, family.clone());
            family
        });
        for (mut labels, value) in values {
            labels.insert(0, ("folder", self.folder.clone()));
            family
                .get_or_create(&labels)
                .set(i64::try_from(value).unwrap_or(i64::MAX));
        }
    }

    fn counter(&mut self, name: &'static str, help: &str, value: u64) {
        let family = self.counters.entry(name).or_insert_with(|| {
            let family = Family::<Labels, Counter>::default();
            self.registry.register(name, help, family.clone());
            family
        });
        family
            .get_or_create(&vec![("folder", self.folder.clone())])
            .inc_by(value);
    }
}

fn seconds(time: prost_types::Timestamp) -> Option<u64> {
    time.seconds.try_into().ok()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn only_a_folder_with_a_vault_has_its_series_and_an_unknown_size_is_absent() {
        let snapshot = StatusSnapshot::starting(String::new(), "/data".into(), UNIX_EPOCH);
        let scrape = |vault| {
            let report = Report {
                is_live: true,
                vault,
                ..Report::default()
            };
            let text = render([(&snapshot, &report, &[][..])]).unwrap();
            let series = text
                .lines()
                .filter_map(|line| line.strip_prefix("p2psync_vault_"));
            Vec::from_iter(series.map(|line| line.replace("{folder=\"/data\"}", "")))
        };
        assert_eq!(scrape(None), [""; 0]);
        let vault = VaultReport {
            state: VaultState::Offline(UNIX_EPOCH),
            complete_at: Some(UNIX_EPOCH + Duration::from_secs(7)),
            missing: (2, Vec::new()),
            ..VaultReport::new(p2p_sync_vault::Location::decode(b"/mnt/usb"), UNIX_EPOCH)
        };
        assert_eq!(
            scrape(Some(vault)),
            ["last_complete_timestamp_seconds 7", "missing_files 2", "online 0"]
        );
    }
}
