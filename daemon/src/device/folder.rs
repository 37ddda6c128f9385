//! The device's handle to one folder, across the folder's runs.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::Notification;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_daemon_web::LastKnown;
use p2p_sync_platform::process::open_file_below;
use tokio::sync::{broadcast, watch};
use tokio::time::timeout;

use super::hosts::FolderEndpoint;
use super::plan::Plan;
use super::{Device, FolderError, locked};
use crate::config::Settings;
use crate::control::Served;
use crate::daemon::{DaemonError, Grace};
use crate::sync::api::{ControlError, StatusSnapshot, other_members};
use crate::sync::handle::LoopHandle;
use crate::sync::health::{Health, OtherFolders};
use p2p_sync_daemon_network::StreamOpener;

/// How long a call waits for a folder that is between two runs.
const RESTART_PATIENCE: Duration = Duration::from_secs(3);
/// How long a folder may take to report its status before it counts as hung.
const STATUS_PATIENCE: Duration = Duration::from_secs(2);

/// One run of a folder, or the report of why it cannot run.
#[derive(Debug, Clone)]
pub(super) struct Run {
    pub(super) served: Served,
    pub(super) handle: LoopHandle,
    /// These are `None` while the folder cannot run.
    pub(super) device: Option<DeviceId>,
    pub(super) applied: Option<watch::Receiver<Arc<Settings>>>,
    pub(super) opener: Option<StreamOpener>,
    pub(super) grace: Option<Grace>,
}

/// What the supervisor's thread publishes.
#[derive(Debug, Clone, Default)]
pub(super) enum Stage {
    /// Before the first run, or between two.
    #[default]
    Starting,
    Running(Box<Run>),
    Ended,
}

/// A folder of the device.
#[derive(Debug)]
pub(crate) struct Folder {
    pub(crate) plan: Plan,
    pub(super) stage: watch::Sender<Stage>,
    pub(super) stopping: watch::Sender<bool>,
    /// Whether the folder is ejected, or is to be.
    pub(super) ejecting: watch::Sender<bool>,
    /// Outlives the runs, so that a subscriber does too.
    pub(super) notifications: broadcast::Sender<Notification>,
    /// `None` until the key could be read.
    pub(super) place: Mutex<Option<FolderEndpoint>>,
    /// The plan's settings, with the reloaded values of the keys that can change.
    pub(super) settings: watch::Sender<Arc<Settings>>,
    /// Set while its directory is missing.
    pub(super) last_known: Mutex<Option<LastKnown>>,
    /// Why the supervisor ended.
    pub(super) error: Mutex<Option<DaemonError>>,
    /// The socket named after the folder.
    pub(super) server: Mutex<Option<tokio::task::JoinHandle<()>>>,
}

/// All folders except the one named `of`.
#[derive(Debug)]
pub(super) struct Siblings {
    pub(super) device: Weak<Device>,
    pub(super) of: String,
}

impl OtherFolders for Siblings {
    fn awaited_offer(&self) -> Option<(String, String)> {
        self.device.upgrade()?.awaited_offer(&self.of)
    }

    fn connected(&self) -> BTreeSet<DeviceId> {
        let folders = self
            .device
            .upgrade()
            .map(|device| device.folders())
            .unwrap_or_default();
        let statuses: Vec<_> = folders
            .iter()
            .filter(|it| it.plan.name != self.of)
            .map(|it| it.last_status())
            .collect();
        let running = statuses.iter().filter(|status| status.failure.is_none());
        running
            .flat_map(|status| other_members(&status.engine))
            .filter(|peer| peer.connected)
            .map(|peer| peer.device)
            .collect()
    }
}

fn starting(plan: &Plan) -> Arc<StatusSnapshot> {
    let (name, path) = (plan.settings.name.clone(), plan.path().to_owned());
    Arc::new(StatusSnapshot::starting(name, path, SystemTime::now()))
}

impl Folder {
    pub(super) fn new(plan: Plan, device: &Device) -> Self {
        if device.is_service() {
            p2p_sync_daemon_support::user_program::distrust(plan.path());
        }
        if let Some(metrics) = &device.metrics {
            metrics.attach(
                plan.path(),
                watch::channel(starting(&plan)).1,
                Health::of(&plan.settings),
            );
        }
        Self {
            place: Mutex::new(device.hosts.attach(&plan).ok()),
            settings: watch::Sender::new(Arc::new(plan.settings.clone())),
            plan,
            stage: watch::Sender::default(),
            stopping: watch::Sender::new(false),
            ejecting: watch::Sender::new(false),
            notifications: broadcast::channel(crate::sync::api::NOTIFICATION_QUEUE).0,
            last_known: Mutex::default(),
            error: Mutex::default(),
            server: Mutex::default(),
        }
    }

    /// Waits until the folder runs or reports why it cannot.
    pub(super) async fn started(&self) -> Result<(), DaemonError> {
        self.wait_for(|stage| !matches!(stage, Stage::Starting)).await;
        locked(&self.error).take().map_or(Ok(()), Err)
    }

    /// Stops the folder in order.
    pub(super) async fn stop(&self) -> Result<(), DaemonError> {
        self.stopping.send_replace(true);
        let server = locked(&self.server).take();
        if let Some(server) = server {
            let _ended = server.await;
        }
        self.wait_for(|stage| matches!(stage, Stage::Ended)).await;
        locked(&self.error).take().map_or(Ok(()), Err)
    }

    /// Closes everything on the folder's disk. Returns whether other members may lack its last changes.
    pub(super) async fn eject(&self) -> Result<bool, FolderError> {
        let mut has_unsent = false;
        if let Some(grace) = self.current().and_then(|run| run.grace) {
            has_unsent = !grace.run(" before ejecting").await
                && other_members(&self.last_status().engine).next().is_some();
        }
        self.ejecting.send_replace(true);
        let is_closed = |stage: &Stage| match stage {
            Stage::Starting => false,
            Stage::Running(run) => run.handle.status.borrow().ejection().is_some(),
            Stage::Ended => true,
        };
        self.wait_for(is_closed).await;
        match open_file_below(self.plan.path()) {
            Some(path) => Err(FolderError::Refused(format!(
                "Sync has stopped, but {} is still open, as for a download from the web UI; try again when that has ended",
                path.display()
            ))),
            None => Ok(has_unsent),
        }
    }

    async fn wait_for(&self, test: impl FnMut(&Stage) -> bool) {
        // The sender is `self`'s, so this cannot fail.
        let _reached = self.stage.subscribe().wait_for(test).await.map(drop);
    }

    pub(super) fn current(&self) -> Option<Run> {
        match &*self.stage.borrow() {
            Stage::Running(run) => Some(Run::clone(run)),
            Stage::Starting | Stage::Ended => None,
        }
    }

    /// Returns the current run, after a short wait if there is none.
    pub(super) async fn run(&self) -> Option<Run> {
        let started = self.wait_for(|stage| !matches!(stage, Stage::Starting));
        timeout(RESTART_PATIENCE, started).await.ok()?;
        self.current()
    }

    /// Calls the event loop of the current run.
    pub(crate) async fn ask<T>(
        &self,
        request: impl AsyncFnOnce(LoopHandle) -> Result<T, ControlError>,
    ) -> Result<T, ControlError> {
        request(self.run().await.ok_or(ControlError::Stopping)?.handle).await
    }

    /// Returns the last published status, which may be outdated.
    pub(super) fn last_status(&self) -> Arc<StatusSnapshot> {
        self.current()
            .map_or_else(|| starting(&self.plan), |run| run.handle.status.borrow().clone())
    }

    /// Returns the current status. A folder that hangs is reported as failed, never with its last state.
    pub(crate) async fn status(&self) -> Arc<StatusSnapshot> {
        let is_running = self.current().is_some();
        let is_hung = is_running
            && timeout(STATUS_PATIENCE, self.ask(async |it| it.refresh().await))
                .await
                .is_err();
        let mut status = self.last_status();
        if is_hung {
            let why = "The folder is not responding; it is very busy or its disk hangs";
            Arc::make_mut(&mut status)
                .failure
                .get_or_insert_with(|| why.to_owned());
        }
        status
    }

    pub(super) fn device_id(&self) -> Option<DeviceId> {
        self.current()?.device
    }

    pub(crate) fn subscribe(&self) -> broadcast::Receiver<Notification> {
        self.notifications.subscribe()
    }
}
