//! Keeps the health report current, and derives the warnings about connections from it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use p2p_sync_core::engine::{
    BatchNo, Cause, PeerStatus, StateView as _, Status, SyncEngine, UnseenRemoval, WhyReport,
};
use p2p_sync_core::ids::{DeviceId, ShortId};
use p2p_sync_core::time::BootInstant;
use p2p_sync_folder::{clock, word_file};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::zoned_time;
use p2p_sync_proto::words::{escape, listed};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::warn;

use super::EventLoop;
use super::omissions::Omissions;
use crate::sync::adapters::StreamLimits;
use crate::sync::api::{Warning, other_members, warning};
use crate::sync::health::{DeviceHealth, Health, LogSizes, Presence, Report, Sighting, VaultReport};
use p2p_sync_daemon_network::{DialLog, Halt, Markers, RelayState, unchecked_peer_of};
use p2p_sync_daemon_store::StoreView;
use p2p_sync_daemon_support::address::{host_port, port_of};

/// The longest time between two status snapshots: dials fail and devices become absent without any input to the engine.
pub(super) const INTERVAL: Duration = Duration::from_secs(5);
/// The same for an idle device that has no other members and no vault, and is not joining.
pub(super) const INTERVAL_ALONE: Duration = Duration::from_secs(30);
/// The name of [`Presence`]'s file in the state directory.
const FILE: &str = "last-seen";
const NAMED_DELETIONS: usize = 20;

pub(crate) struct Monitor {
    pub(super) health: Health,
    pub(super) dials: DialLog,
    pub(super) markers: watch::Sender<Markers>,
    pub(super) omissions: Omissions,
    pub(super) last_scan: Option<SystemTime>,
    presence: Presence,
    path: PathBuf,
    saving: Option<JoinHandle<()>>,
    /// The batch after which `logs` and `stamps` were read.
    read_after: Option<BatchNo>,
    logs: LogSizes,
    stamps: BTreeMap<ShortId, Stamp>,
}

/// The author's time in a log's newest event, and when this device first had that event.
struct Stamp {
    author: DeviceId,
    wall_ms: u64,
    read_at: BootInstant,
}

impl Monitor {
    /// Records the time at which the folder was deleted, so that a rebind can take back the deletions that led up to it.
    pub(super) fn note_lost_folder(&self) {
        let (state_dir, wall_ms) = (
            self.path.with_file_name(""),
            p2p_sync_folder::clock::now().wall_ms,
        );
        tokio::task::spawn_blocking(move || {
            if let Err(error) = crate::config::paths::states::mark_lost(&state_dir, wall_ms) {
                tracing::warn!(%error, "Cannot record when the folder was deleted");
            }
        });
    }

    pub(crate) fn new(
        health: Health,
        dials: DialLog,
        markers: watch::Sender<Markers>,
        state_dir: &Path,
    ) -> Self {
        let (path, now) = (state_dir.join(FILE), Instant::now());
        let presence = match word_file::read(&path) {
            Ok(None) => Some(Presence::new(now)),
            Ok(Some(text)) => Presence::decode(&text, now),
            Err(_) => None,
        };
        let presence = presence.unwrap_or_else(|| {
            warn!(path = %path.display(), "Cannot read when devices were last seen; starting a new record");
            Presence::new(now)
        });
        Self {
            health,
            dials,
            markers,
            last_scan: None,
            omissions: Omissions::default(),
            presence,
            path,
            saving: None,
            read_after: None,
            logs: LogSizes::new(),
            stamps: BTreeMap::new(),
        }
    }

    fn announce(&self, halt: Option<Halt>) {
        self.markers
            .send_if_modified(|markers| std::mem::replace(&mut markers.halt, halt) != halt);
    }

    pub(super) fn announce_unread(&self, paths: u64) {
        self.markers
            .send_if_modified(|markers| std::mem::replace(&mut markers.unread, paths) != paths);
    }

    /// Returns the number of paths that a member cannot read and send.
    pub(super) fn unread_on(&self, device: DeviceId) -> u64 {
        let identity = unchecked_peer_of(&device).and_then(|peer| self.dials.identity(peer));
        identity.map_or(0, |it| it.unread)
    }

    fn save(&mut self, is_stopping: bool) {
        if self.saving.as_ref().is_none_or(JoinHandle::is_finished)
            && let Some(text) = self.presence.take_unsaved(Instant::now(), is_stopping)
        {
            let path = self.path.clone();
            self.saving = Some(tokio::task::spawn_blocking(move || {
                if let Err(error) = word_file::write(&path, text) {
                    warn!(path = %path.display(), %error, "Cannot save when devices were last seen");
                }
            }));
        }
    }

    async fn finish_saving(&mut self) {
        if let Some(saving) = self.saving.take() {
            // The task logs its own errors.
            let _ended = saving.await;
        }
    }

    fn observe(
        &mut self,
        status: &Status,
        knows_members: bool,
        streams: &StreamLimits,
        engine: &SyncEngine,
        vault: Option<&VaultReport>,
    ) -> BTreeMap<DeviceId, DeviceHealth> {
        let (wall, now) = (SystemTime::now(), Instant::now());
        let members = other_members(status).map(|peer| Sighting {
            device: peer.device,
            is_connected: peer.connected,
            is_in_sync: peer.in_sync,
            lacks: engine.lacked_by(&peer.device),
        });
        let members: Vec<Sighting> = members.collect();
        if let Some(group) = status.group.filter(|_| knows_members) {
            self.presence.retain(group, &members);
        }
        let limit = self.health.lock().absent_after;
        let devices = members.into_iter().map(|member| {
            self.presence.observe(member, &self.logs, wall, now);
            let device = &member.device;
            if let Some(lacking) = engine.paths_lacked_by(device).filter(|_| !member.is_in_sync) {
                self.presence.note_receipt(device, &self.logs, lacking);
            }
            let peer = unchecked_peer_of(device);
            let identity = peer
                .filter(|_| member.is_connected)
                .and_then(|peer| self.dials.identity(peer));
            if let Some(identity) = &identity {
                self.presence.note_contact(device, identity);
            }
            let health = DeviceHealth {
                last_seen: self.presence.last_seen(device),
                last_error: peer.and_then(|peer| self.dials.failure(peer, member.is_connected)),
                events_behind: self.presence.events_behind(device, &self.logs),
                receipt: self.presence.receipt(device),
                reported: self.presence.reported(device),
                is_absent: self.presence.is_absent(device, limit, wall, now)
                    && !vault.is_some_and(|it| it.has_heard_from(device, limit, wall)),
                identity: identity.unwrap_or_default(),
                contact: self.presence.contact(device),
                traffic: streams.counters(*device),
            };
            (member.device, health)
        });
        devices.collect()
    }

    fn online_elsewhere(&self, status: &Status) -> BTreeSet<DeviceId> {
        let away: BTreeSet<_> = other_members(status)
            .filter(|peer| !peer.connected)
            .map(|peer| peer.device)
            .collect();
        let folders = self
            .health
            .lock()
            .other_folders
            .clone()
            .filter(|_| !away.is_empty());
        folders
            .map(|folders| &away & &folders.connected())
            .unwrap_or_default()
    }

    fn unconfirmed_removals(&self, engine: &SyncEngine, status: &Status) -> impl Iterator<Item = Warning> {
        UnseenRemoval::of(engine).into_iter().filter_map(|UnseenRemoval { name, dot, by }| {
            let lacks_it = |peer: &&PeerStatus| by.contains(&peer.device) && !self.presence.receipt(&peer.device).has(dot);
            let names = status.peers.iter().filter(lacks_it).map(|peer| escape(peer.name.as_bytes()));
            Some(warning!(
                REMOVAL_UNCONFIRMED,
                "The removal of {} is not confirmed by {}. A member keeps syncing with a removed device until it hears of the \
                 removal, so connect or resume it",
                escape(name.as_bytes()),
                listed(names.collect())?
            ))
        })
    }

    fn queued_join(&self, status: &Status) -> Option<Warning> {
        let folders = self.health.lock().other_folders.clone();
        let (offer, sender) = folders
            .filter(|_| other_members(status).next().is_none())?
            .awaited_offer()?;
        Some(warning!(JOIN_QUEUED, "Waiting for {}", escape(sender.as_bytes())).fill("NAME", &offer))
    }

    /// An event is never received before it is written, so its author's clock is now at least its time plus the time since.
    fn clock_leads(&self, own: Option<DeviceId>) -> BTreeMap<DeviceId, Duration> {
        let now = clock::now();
        let leads = self.stamps.values().map(|stamp| {
            let mut theirs = Duration::from_millis(stamp.wall_ms);
            if Some(stamp.author) != own {
                theirs = theirs.saturating_add(now.boot.since(stamp.read_at));
            }
            (
                stamp.author,
                theirs.saturating_sub(Duration::from_millis(now.wall_ms)),
            )
        });
        leads.collect()
    }

    fn read_log_ends(&mut self, view: &StoreView, durable: BatchNo) {
        if self.read_after.replace(durable) == Some(durable) {
            return;
        }
        let (sizes, mut stamps) = (std::mem::take(&mut self.logs), std::mem::take(&mut self.stamps));
        for (log, header) in view.log_ends() {
            let size = header.seq.saturating_add(1);
            let unchanged = stamps.remove(&log).filter(|_| sizes.get(&log) == Some(&size));
            let stamp = unchanged.unwrap_or_else(|| Stamp {
                author: header.author,
                wall_ms: header.wall_ms,
                read_at: clock::now().boot,
            });
            self.logs.insert(log, size);
            self.stamps.insert(log, stamp);
        }
    }

    /// Returns the offline members that are not known to have the path's current state.
    pub(super) fn offline_without(
        &self,
        engine: &SyncEngine,
        view: &StoreView,
        report: &WhyReport,
    ) -> Vec<DeviceId> {
        if !matches!(report.cause, Cause::InSync | Cause::Deleted) {
            return Vec::new();
        }
        let Self { presence, logs, .. } = self;
        let path = report.copy_of.as_ref().unwrap_or(&report.path);
        let heads = view.path_state(path).unwrap_or_default().heads;
        let has_it = |device: &DeviceId| {
            if heads.is_empty() {
                presence.events_behind(device, logs) == Some(0)
            } else {
                heads
                    .iter()
                    .all(|head| presence.has_confirmed(device, path, head.dot))
            }
        };
        let status = engine.status();
        let offline = other_members(&status).filter(|peer| !peer.connected);
        offline
            .map(|peer| peer.device)
            .filter(|device| !has_it(device))
            .collect()
    }
}

impl EventLoop {
    pub(super) fn is_alone(&self) -> bool {
        let status = self.services.status.borrow();
        self.ticket.is_none()
            && self.callers.waiting.is_empty()
            && !self.services.vault.is_set()
            && other_members(&status.engine).next().is_none()
    }

    pub(crate) fn health(&self) -> Health {
        self.services.monitor.health.clone()
    }

    /// Publishes the health report, and returns its warnings.
    pub(super) fn update_health(&mut self, status: &Status) -> Vec<Warning> {
        if self.fatal.is_some() {
            Arc::make_mut(&mut self.services.monitor.health.lock().report).is_live = false;
            self.services.monitor.announce(Some(Halt::Blocked));
            return Vec::new();
        }
        let (monitor, rules) = (&mut self.services.monitor, self.ignore.rules.as_ref());
        monitor.read_log_ends(&self.services.view, self.durable);
        monitor.announce_omissions(&self.engine, rules, &self.services.history, self.durable, status);
        let knows_members = status.role.is_some() && !self.engine.is_rebuilding();
        let listen = {
            let configured = &mut monitor.health.lock().listen;
            let current = configured.borrow_and_update();
            if current.has_changed() {
                self.listening.keep_errors_of(&current);
            }
            current.clone()
        };
        let is_blocked = self.failure.is_some()
            || status.stuck_count > 0
            || status.deletions_held > 0
            || status.join_held > 0
            || !status.mass_changes.is_empty();
        let halt = match self.engine.is_paused() {
            true => Some(Halt::Paused),
            false => is_blocked.then_some(Halt::Blocked),
        };
        monitor.announce(halt);
        let paused = monitor
            .health
            .lock()
            .paused
            .as_ref()
            .map(|it| it.borrow().clone());
        let locks = self.engine.lock_status(clock::now().wall_ms);
        let (vault, limits) = (self.services.vault.report(), &self.transfers.limits);
        let report = Report {
            online_elsewhere: monitor.online_elsewhere(status),
            is_live: true,
            paused: paused.unwrap_or_default(),
            last_scan: monitor.last_scan,
            mode: self.engine.mode(),
            held_deletions: self
                .engine
                .held_deletions()
                .iter()
                .take(NAMED_DELETIONS)
                .cloned()
                .collect(),
            devices: monitor.observe(status, knows_members, limits, &self.engine, vault.as_ref()),
            relays: monitor.dials.relays(self.listening.addresses(), Instant::now()),
            clock_leads: monitor.clock_leads(status.device),
            listen_error: self.listening.error(),
            ports: listen
                .iter()
                .filter_map(port_of)
                .filter(|port| *port != 0)
                .collect(),
            lacks_required_locks: locks.is_required && locks.lacks_quorum,
            can_reset_ledger: self.engine.can_reset_ledger(),
            voters: locks.voters,
            recovery: self.engine.recovery_status(),
            vault,
            reverted_edits: self.engine.reverted_edits().to_vec(),
        };
        monitor.save(false);
        let mut warnings = warnings(&report, status);
        warnings.extend(self.listening.warning());
        warnings.extend(monitor.queued_join(status));
        warnings.extend(monitor.unconfirmed_removals(&self.engine, status));
        let mut shared = monitor.health.lock();
        let metrics_error = shared.metrics_error.clone();
        warnings.extend(metrics_error.map(|message| Warning::new(Code::METRICS_UNAVAILABLE, message)));
        let web_problem = shared
            .web_problem
            .as_ref()
            .and_then(|problem| problem.borrow().clone());
        warnings.extend(web_problem.map(|message| Warning::new(Code::WEB_UNAVAILABLE, message)));
        shared.min_free = self.services.changing.now.min_free;
        shared.report = Arc::new(report);
        warnings
    }

    /// Saves the members' presence at shutdown.
    pub(super) async fn save_presence(&mut self) {
        self.services.monitor.finish_saving().await;
        if self.fatal.is_none() {
            self.update_health(&self.engine.status());
            self.services.monitor.finish_saving().await;
            self.services.monitor.save(true);
            self.services.monitor.finish_saving().await;
        }
    }
}

/// The messages contain no elapsed times, so that the status changes, and the hook runs, only when the facts change.
fn warnings(report: &Report, status: &Status) -> Vec<Warning> {
    let mut list = Vec::new();
    let members = || other_members(status).filter(|_| status.role.is_some());
    if members().any(|peer| !report.paused.contains_key(&peer.device))
        && members().all(|peer| !peer.connected)
        && !report.vault.as_ref().is_some_and(VaultReport::is_shared)
    {
        list.push(warning!(
            ALL_PEERS_OFFLINE,
            "No other device is connected, so changes stay on this one"
        ));
    }
    for relay in report
        .relays
        .iter()
        .filter(|relay| relay.state == RelayState::Down)
    {
        let address = host_port(&relay.address);
        list.push(warning!(
            RELAY_DOWN,
            "This device cannot be reached through the relay {address}"
        ));
    }
    for peer in members() {
        let id = peer.device.short().label();
        let name = if peer.name.is_empty() { &id } else { &peer.name };
        if report.paused.contains_key(&peer.device) {
            list.push(warning!(DEVICE_PAUSED, "The connection to {name} is paused").fill("DEVICE", &id));
            continue;
        }
        let Some(device) = report.devices.get(&peer.device).filter(|device| device.is_absent) else {
            continue;
        };
        let state = match device.last_seen {
            Some(at) => format!("has been offline since {}", zoned_time(at.into())),
            None => "has not connected for a long time".to_owned(),
        };
        list.push(warning!(DEVICE_ABSENT, "{name} {state}").fill("DEVICE", &id));
    }
    list
}
