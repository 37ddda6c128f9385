//! The device: one process with one key, port and control socket, which syncs any number of folders
//! (docs/internals/folders.md).
//!
//! Each folder runs on its own thread and runtime ([`supervisor`]), with its own swarm, so one that fails or hangs delays no
//! other. The device keeps the list of folders and what they share.

mod admin;
mod defaults;
mod error;
mod folder;
mod hosts;
mod initial_rules;
pub(crate) mod last_failure;
pub(crate) mod overrides;
pub(crate) mod owner;
mod pauses;
mod phrase;
mod plan;
mod program;
mod rebinding;
mod recovery;
mod refusals;
mod registry;
mod reload;
mod rpc;
mod settings;
mod sharing;
mod sockets;
mod supervisor;
mod web;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use p2p_sync_daemon_web::{WebAccess, WebUi};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

pub(crate) use self::admin::Addition;
pub use self::error::FolderError;
pub(crate) use self::folder::Folder;
use self::hosts::Hosts;
use self::plan::Plan;
pub(crate) use self::program::Program;
use self::registry::Registry;
pub(crate) use self::supervisor::runtime;
use crate::config::Settings;
use crate::control::metrics::Exporter;
use crate::daemon::DaemonError;
use crate::sync::adapters::Traffic;
use crate::sync::adapters::lending::Lenders;
use p2p_sync_daemon_network::ReceivedOffer;
use p2p_sync_daemon_support::systemd;
use p2p_sync_daemon_transfer::bandwidth::Limiter;

/// How long the start waits for one of several folders. A slower one keeps starting while the others are served.
const START_PATIENCE: Duration = Duration::from_secs(10);
/// Offers that wait to be stored.
const OFFER_QUEUE: usize = 8;

/// The state that all folders share.
#[derive(Debug)]
pub(crate) struct Device {
    /// The settings of the start, with the reloaded values of the keys that can change.
    settings: Mutex<Settings>,
    /// The same with the device's settings from the web UI.
    overridden: Mutex<Settings>,
    /// The primary folder first, then by name.
    folders: watch::Sender<Vec<Arc<Folder>>>,
    registry: Mutex<Registry>,
    /// Serialises changes to the set of folders.
    changing: tokio::sync::Mutex<()>,
    hosts: Hosts,
    pauses: pauses::Pauses,
    limiter: Arc<Limiter>,
    lenders: Lenders,
    started_at: SystemTime,
    /// By state directory, so that the totals outlive a folder's restart or move.
    traffic: Mutex<BTreeMap<PathBuf, Traffic>>,
    offers: mpsc::Sender<ReceivedOffer>,
    outbox: sharing::outbox::Outbox,
    metrics: Option<Exporter>,
    program: Option<Program>,
    runtime: tokio::runtime::Handle,
    stopping: watch::Sender<bool>,
    servers: Mutex<Vec<JoinHandle<()>>>,
    web_ui: WebUi,
    web_access: WebAccess,
}

/// No invariant spans a panic under these locks.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Device {
    /// Starts all folders in the background; [`Self::started`] waits for them. Must be called on a runtime.
    pub(crate) fn launch(
        mut settings: Settings,
        rebind: bool,
        program: Option<Program>,
    ) -> Result<Arc<Self>, DaemonError> {
        let mut registry = Registry::of(&mut settings)?;
        let plans = Plan::all(&settings, &registry)?;
        // A full disk must not keep the other folders from starting.
        if let Err(error) = plan::note_declared(&plans, &mut registry) {
            let error = p2p_sync_folder::error_chain(&error);
            tracing::warn!(error, "Cannot record the declared folders");
        }
        let home = registry
            .primary_state(&settings.folder)
            .unwrap_or(&settings.state_dir);
        let metrics = settings.metrics_listen.map(Exporter::start).transpose();
        let (offers, received) = mpsc::channel(OFFER_QUEUE);
        let web_ui = WebUi::default();
        let overridden = settings::overridden(&settings)?;
        if let Some(program) = &program {
            program.log.show(&overridden.log);
        }
        let device = Arc::new(Self {
            hosts: Hosts::new(&overridden, home, &plans)?,
            overridden: Mutex::new(overridden),
            pauses: pauses::Pauses::open(&settings.folders.registry)?,
            limiter: Limiter::new(home, settings.speed_limits.clone()),
            metrics: metrics.map_err(DaemonError::Thread)?,
            web_access: WebAccess::new(&settings.folders.registry, web_ui.clone()),
            web_ui,
            lenders: Lenders::default(),
            started_at: SystemTime::now(),
            traffic: Mutex::default(),
            settings: Mutex::new(settings),
            folders: watch::Sender::default(),
            registry: Mutex::new(registry),
            changing: tokio::sync::Mutex::default(),
            offers,
            outbox: sharing::outbox::Outbox::default(),
            program,
            runtime: tokio::runtime::Handle::current(),
            stopping: watch::Sender::new(false),
            servers: Mutex::default(),
        });
        device.publish_retired();
        device.apply_pauses();
        tokio::spawn(pauses::expire(
            Arc::downgrade(&device),
            device.pauses.devices.subscribe(),
        ));
        // All get their place at the port before the first one runs.
        let folders: Vec<_> = plans.into_iter().map(|plan| device.register(plan)).collect();
        let is_alone = folders.len() == 1;
        let is_restarted = device.program.as_ref().is_some_and(|it| it.is_restarted);
        for folder in folders {
            let rebind = rebind && (is_alone || folder.plan.is_primary);
            folder.start(&device, rebind, is_alone && !is_restarted)?;
        }
        tokio::spawn(sharing::keep_offers(Arc::downgrade(&device), received));
        tokio::spawn(sharing::accepted::run(Arc::downgrade(&device)));
        tokio::spawn(sharing::outbox::run(Arc::downgrade(&device)));
        Ok(device)
    }

    /// Returns whether this is the daemon program, which serves sockets and reports to systemd.
    const fn is_service(&self) -> bool {
        self.program.is_some()
    }

    /// Waits for the folders, then serves the control socket. Fails if the only folder cannot start.
    pub(crate) async fn started(self: &Arc<Self>) -> Result<(), DaemonError> {
        let settled = async {
            match &self.folders()[..] {
                [only] => only.started().await,
                several => {
                    let all = futures::future::join_all(several.iter().map(|folder| folder.started()));
                    let _slow = tokio::time::timeout(START_PATIENCE, all).await;
                    Ok(())
                }
            }
        };
        if !self.is_service() {
            return settled.await;
        }
        tokio::select! {
            result = settled => result?,
            () = systemd::keep_alive() => {}
        }
        self.serve_web_ui().await;
        self.serve_sockets()?;
        tokio::spawn(feed_watchdog(self.folders.subscribe()));
        systemd::ready();
        Ok(())
    }

    /// Gives all folders a bounded time to send their last changes.
    pub(crate) async fn run_grace_periods(&self) {
        let graces = self
            .folders()
            .into_iter()
            .filter_map(|folder| folder.current()?.grace);
        futures::future::join_all(graces.map(|grace| grace.run("; to stop now, repeat the signal"))).await;
    }

    /// Stops everything in order. Fails if the only folder had failed.
    pub(crate) async fn stop(&self) -> Result<(), DaemonError> {
        self.stopping.send_replace(true);
        let _changing = self.changing.lock().await;
        self.web_access.stop().await;
        let folders = self.folders.send_replace(Vec::new());
        let mut results = futures::future::join_all(folders.iter().map(|folder| folder.stop())).await;
        self.hosts.stop().await;
        let servers = std::mem::take(&mut *locked(&self.servers));
        futures::future::join_all(servers).await;
        if results.len() == 1 {
            results.remove(0)
        } else {
            Ok(())
        }
    }

    pub(crate) fn folders(&self) -> Vec<Arc<Folder>> {
        self.folders.borrow().clone()
    }

    pub(crate) fn folder(&self, name: &str) -> Result<Arc<Folder>, FolderError> {
        let folders = self.folders();
        let found = folders
            .iter()
            .find(|folder| folder.plan.name.eq_ignore_ascii_case(name));
        found.cloned().ok_or_else(|| FolderError::Unknown {
            name: name.to_owned(),
            known: names(&folders),
        })
    }

    /// Returns the folder for calls that name none: the primary folder, or the only one.
    fn default_folder(&self) -> Result<Arc<Folder>, FolderError> {
        match &self.folders()[..] {
            [] => Err(FolderError::NoFolders),
            [only] => Ok(Arc::clone(only)),
            [first, ..] if first.plan.is_primary => Ok(Arc::clone(first)),
            several => Err(FolderError::Ambiguous(names(several))),
        }
    }

    fn register(&self, mut plan: Plan) -> Arc<Folder> {
        plan.settings.name.clone_from(&locked(&self.overridden).name);
        let folder = Arc::new(Folder::new(plan.with_overrides(), self));
        self.folders.send_modify(|folders| {
            folders.push(Arc::clone(&folder));
            folders.sort_by_key(|folder| (!folder.plan.is_primary, folder.plan.name.clone()));
        });
        folder
    }

    fn publish_retired(&self) {
        self.hosts.set_retired(locked(&self.registry).retired_groups());
    }
}

fn names(folders: &[Arc<Folder>]) -> Vec<String> {
    folders.iter().map(|folder| folder.plan.name.clone()).collect()
}

/// A sole folder feeds the watchdog itself, so that systemd restarts the daemon if it hangs. One of several must not take
/// the others down; `syncctl status` reports it instead.
async fn feed_watchdog(folders: watch::Receiver<Vec<Arc<Folder>>>) {
    let mut ticks = systemd::alive_ticks();
    while folders.has_changed().is_ok() {
        ticks.tick().await;
        if folders.borrow().len() != 1 {
            systemd::alive();
        }
    }
}
