//! The device key and its port.
//!
//! A new folder's state gets a copy of the device key, so every state directory is complete by itself. An adopted state with
//! another key keeps it, because the key is its membership; since peers expect that key in the handshake, it gets its own port.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use libp2p::{Multiaddr, PeerId};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_core::signature::key_pair;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::locked;
use super::plan::Plan;
use crate::config::Settings;
use crate::daemon::{DaemonError, make_private_dir};
use p2p_sync_daemon_network::{Attachment, Host, HostConfig, HostTask};
use p2p_sync_daemon_support::identity;

/// The file in a state directory that keeps a port which the system chose.
const PORT_FILE: &str = "port";

type Secret = [u8; 32];

pub(super) struct Hosts {
    /// The device's own host.
    main: Mutex<HostConfig>,
    pub(super) secret: Secret,
    /// The public key of `secret`.
    pub(super) id: DeviceId,
    /// The configured listen addresses.
    pub(super) addresses: watch::Sender<Vec<Multiaddr>>,
    hosts: Mutex<BTreeMap<Secret, Entry>>,
    retired: Mutex<BTreeSet<GroupId>>,
    paused: Mutex<BTreeSet<PeerId>>,
}

impl std::fmt::Debug for Hosts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hosts").finish_non_exhaustive()
    }
}

struct Entry {
    host: Host,
    state_dir: PathBuf,
    /// `None` once it runs. It starts with its first folder, so a daemon that cannot start never takes the port.
    task: Option<HostTask>,
    running: Option<(watch::Sender<()>, JoinHandle<()>)>,
}

/// A folder's key and its place at the port.
#[derive(Clone)]
pub(super) struct FolderEndpoint {
    secret: Secret,
    pub(super) attachment: Attachment,
    /// Whether the device key was created by this start.
    pub(super) is_fresh: bool,
}

impl std::fmt::Debug for FolderEndpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FolderEndpoint").finish_non_exhaustive()
    }
}

impl Hosts {
    /// The device key is that of the first folder that has one, else the one in `home`, else a new one.
    pub(super) fn new(settings: &Settings, home: &Path, plans: &[Plan]) -> Result<Self, DaemonError> {
        // A state that has lost its key gets a new one: that is how a cloned machine becomes a device of its own.
        let has_lost_key =
            |plan: &Plan| crate::config::paths::states::id_of_state(plan.state_dir()).is_some();
        let keyed = plans
            .iter()
            .find(|plan| plan.state_dir().join(identity::FILE).exists() || has_lost_key(plan));
        let key_dir = keyed.map_or(home, Plan::state_dir);
        let known = identity::load(key_dir).ok().flatten();
        // `home` keeps the port and the limits, even if it is no folder's state. A sole folder can run without them.
        if plans.len() != 1 {
            make_private_dir(home)?;
        } else if plans[0].state_dir() != home
            && let Err(error) = make_private_dir(home)
        {
            tracing::warn!(
                error = p2p_sync_folder::error_chain(&error),
                "Cannot keep the port and the bandwidth limits"
            );
        }
        let main = HostConfig {
            secret: known.map_or_else(identity::random32, Ok)?,
            listen: settings.listen.addresses.clone(),
            fallback_port: settings.listen.is_default,
            port_file: Some(home.join(PORT_FILE)),
            mdns: settings.mdns,
            map_port: settings.map_port,
        };
        Ok(Self {
            secret: main.secret,
            id: DeviceId::new(key_pair(&main.secret).verifying_key().to_bytes()),
            addresses: watch::Sender::new(main.listen.clone()),
            main: Mutex::new(main),
            hosts: Mutex::default(),
            retired: Mutex::default(),
            paused: Mutex::default(),
        })
    }

    /// Reads or creates a folder's key, and gives the folder a place at that key's port.
    pub(super) fn attach(&self, plan: &Plan) -> Result<FolderEndpoint, DaemonError> {
        make_private_dir(plan.state_dir())?;
        let known = identity::load(plan.state_dir())?;
        let secret = known.unwrap_or(self.secret);
        if known.is_none() {
            identity::store(plan.state_dir(), secret)?;
        }
        let mut hosts = locked(&self.hosts);
        let entry = match hosts.entry(secret) {
            std::collections::btree_map::Entry::Occupied(entry) => entry.into_mut(),
            std::collections::btree_map::Entry::Vacant(vacant) => {
                let (host, task) = Host::new(self.config(secret, plan.state_dir()))?;
                host.set_retired(locked(&self.retired).clone());
                host.set_paused(locked(&self.paused).clone());
                vacant.insert(Entry {
                    host,
                    state_dir: plan.state_dir().to_owned(),
                    task: Some(task),
                    running: None,
                })
            }
        };
        Ok(FolderEndpoint {
            secret,
            attachment: entry.host.attach(plan.is_primary),
            is_fresh: known.is_none(),
        })
    }

    fn config(&self, secret: Secret, state_dir: &Path) -> HostConfig {
        let main = locked(&self.main).clone();
        if secret == main.secret {
            return main;
        }
        HostConfig {
            secret,
            listen: main
                .listen
                .iter()
                .map(|address| p2p_sync_daemon_network::with_port(address, 0))
                .collect(),
            fallback_port: true,
            port_file: Some(state_dir.join(PORT_FILE)),
            ..main
        }
    }

    pub(super) fn check_port(&self, settings: &Settings) -> std::io::Result<()> {
        match locked(&self.hosts).get(&self.secret) {
            Some(entry) if !settings.listen.is_default => settings
                .listen
                .addresses
                .iter()
                .try_for_each(|address| entry.host.check_port(address)),
            _ => Ok(()),
        }
    }

    /// Changes the port, local discovery and port mapping.
    pub(super) fn configure(&self, settings: &Settings) {
        let hosts = locked(&self.hosts);
        {
            let mut main = locked(&self.main);
            main.listen.clone_from(&settings.listen.addresses);
            (main.fallback_port, main.mdns, main.map_port) =
                (settings.listen.is_default, settings.mdns, settings.map_port);
        }
        self.addresses.send_replace(settings.listen.addresses.clone());
        for (secret, entry) in &*hosts {
            entry.host.configure(self.config(*secret, &entry.state_dir));
        }
    }

    /// Starts listening for a folder that has started.
    pub(super) fn listen(&self, place: &FolderEndpoint, runtime: &Handle) {
        let mut hosts = locked(&self.hosts);
        if let Some(entry) = hosts.get_mut(&place.secret)
            && let Some(task) = entry.task.take()
        {
            let (stop, mut stopped) = watch::channel(());
            let task = runtime.spawn(task.run(async move { drop(stopped.changed().await) }));
            entry.running = Some((stop, task));
        }
    }

    /// Closes the port of an adopted key whose last folder was removed.
    pub(super) fn release(&self, place: &FolderEndpoint) {
        place.attachment.slot.release();
        let mut hosts = locked(&self.hosts);
        hosts.retain(|secret, entry| *secret == self.secret || entry.host.has_folders());
    }

    pub(super) fn set_retired(&self, groups: BTreeSet<GroupId>) {
        let hosts = locked(&self.hosts);
        hosts
            .values()
            .for_each(|entry| entry.host.set_retired(groups.clone()));
        *locked(&self.retired) = groups;
    }

    pub(super) fn set_paused(&self, peers: BTreeSet<PeerId>) {
        let hosts = locked(&self.hosts);
        hosts
            .values()
            .for_each(|entry| entry.host.set_paused(peers.clone()));
        *locked(&self.paused) = peers;
    }

    pub(super) async fn stop(&self) {
        let hosts = std::mem::take(&mut *locked(&self.hosts));
        let tasks: Vec<_> = hosts
            .into_values()
            .filter_map(|entry| Some(entry.running?.1))
            .collect();
        futures::future::join_all(tasks).await;
    }
}
