//! One run of one folder: starts all services around the event loop, and stops them in order.
//!
//! Startup: lock the folder and replay its journal, open the store, recover from a crash, and start the network,
//! transfer, scanner and watcher. The device routes calls to the run only after that.
//!
//! Shutdown: (1) end the event loop, (2) finish pending installs and writes, (3) disconnect from peers, (4) stop the
//! scanner, watcher and installer, (5) close the store, (6) mark the journal clean. After a store or journal failure,
//! steps 2 and 6 are skipped.

mod binding;
mod error;
mod grace;
mod network;
mod opened;
pub(crate) mod read_only;
mod repair;
mod running;
mod socket;
pub(crate) mod standby;
mod wiring;

use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::engine::{DELETE_GUARD, EngineConfig, Notification, SyncEngine};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_folder::own_dir;
use p2p_sync_folder::scanner::ScanError;
use p2p_sync_folder::vfs::Modes;
use p2p_sync_folder::vfs::Root;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;
use tracing::info;

use self::binding::Bound;
pub(crate) use self::error::DaemonError;
use self::opened::Opened;
use self::running::{Ends, Running};
use crate::config::Settings;
use crate::control::{ControlService, Readers, RunServices, Served};
use crate::sync::api::StatusSnapshot;
use crate::sync::event_loop::EventLoop;
use crate::sync::handle::LoopHandle;
use crate::sync::health::Health;
use crate::sync::history::Mergers;
pub(crate) use binding::{
    check_not_vanished, has_synced_files, is_present, make_folder_dir, make_private_dir,
};
pub(crate) use grace::Grace;
use p2p_sync_daemon_network::{Attachment, ReceivedOffer, StreamOpener};
use p2p_sync_daemon_support::identity;
use p2p_sync_daemon_transfer::bandwidth::Limiter;
pub(crate) use repair::repair;
pub(crate) use socket::{bind_socket, refuse_callers};

/// Name of the database in the state directory.
pub(crate) const STORE: &str = "store.sqlite";

/// The services of the device, which outlive a run of the folder.
#[derive(Debug)]
pub(crate) struct DeviceServices {
    /// The settings of each reload.
    pub(crate) reloads: watch::Receiver<Arc<Settings>>,
    pub(crate) attachment: Attachment,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) traffic: crate::sync::adapters::Traffic,
    pub(crate) lenders: crate::sync::adapters::lending::Lenders,
    pub(crate) offers: mpsc::Sender<ReceivedOffer>,
    pub(crate) notifications: broadcast::Sender<Notification>,
}

/// One run of a folder, from its start to its stop or failure.
#[derive(Debug)]
pub(crate) struct FolderRun {
    device: DeviceId,
    pub(crate) handle: LoopHandle,
    /// The settings that the event loop has applied.
    pub(crate) applied: watch::Receiver<Arc<Settings>>,
    health: Health,
    documents: Arc<crate::sync::documents::Documents>,
    pub(crate) arrivals: crate::sync::hooks::arrivals::Arrivals,
    /// The gRPC services, for a device's socket.
    served: Served,
    opener: StreamOpener,
    stop: watch::Sender<bool>,
    has_failed: watch::Receiver<bool>,
    task: JoinHandle<Result<(), DaemonError>>,
}

impl FolderRun {
    /// Starts all services. Blocks during crash recovery, so it needs a multi-threaded tokio runtime.
    pub(crate) fn start(settings: &Settings, services: &DeviceServices) -> Result<Self, DaemonError> {
        let started = SystemTime::now();
        binding::check(settings)?;
        binding::make_folder_dir(&settings.folder)?;
        binding::make_private_dir(&settings.state_dir)?;
        let (secret, _) = identity::load_or_create(&settings.state_dir)?;
        let mut opened = tokio::task::block_in_place(|| Opened::open(settings))?;
        let (stop, stopping) = watch::channel(false);
        let (confirm, applied) = watch::channel(Arc::new(settings.clone()));
        let mut snapshot = StatusSnapshot::starting(settings.name.clone(), settings.folder.clone(), started);
        snapshot.author_quota = settings.author_quota;
        snapshot.was_put_back = opened.bound == Bound::PutBack;
        snapshot.was_bare = opened.bound == Bound::Bare;
        let (status, status_view) = watch::channel(Arc::new(snapshot));
        let (handle, requests) = LoopHandle::new(status_view);
        let own_dir = own_dir::resolve(&settings.folder, ".p2p-sync");
        let mergers = Mergers::new(settings.merge_texts, &settings.merge_with, &own_dir)?;
        let engine = tokio::task::block_in_place(|| open_engine(settings, secret, &mut opened, &mergers))?;
        let device = engine.device();
        let ends = Ends {
            handle: handle.clone(),
            requests,
            confirm,
            status,
            stopping: stopping.clone(),
        };
        let running = Running::start(settings, services, secret, (engine, mergers), opened, ends)?;
        let health = running.event_loop.health();
        let documents = Arc::new(running.event_loop.documents());
        let arrivals = running.event_loop.arrivals.clone();
        health.lock().absent_after = settings.absent_after;
        let service = ControlService {
            handle: handle.clone(),
            notifications: services.notifications.clone(),
            health: health.clone(),
            run: Some(run_services(&running.event_loop)),
        };
        let served = service.into_served(stopping);
        let opener = running.opener.clone();
        info!(device = %device.short(), folder = %settings.folder.display(), "Started");
        let join = settings.join.clone();
        let has_failed = running.has_failed.subscribe();
        // On a thread of its own: a large event keeps no connection waiting, and the engine's memory is not spread over the heaps
        // of all the runtime's threads.
        let runtime = tokio::runtime::Handle::current();
        let span = tracing::Span::current();
        let run = move || span.in_scope(|| runtime.block_on(running.run(join, started)));
        let task = tokio::task::spawn_blocking(run);
        Ok(Self {
            device,
            handle,
            applied,
            health,
            documents,
            arrivals,

            served,
            opener,
            stop,
            task,
            has_failed,
        })
    }

    /// Returns this device's id.
    #[must_use]
    pub(crate) const fn device(&self) -> DeviceId {
        self.device
    }

    pub(crate) fn health(&self) -> Health {
        self.health.clone()
    }

    pub(crate) fn served(&self) -> Served {
        self.served.clone()
    }

    pub(crate) fn opener(&self) -> StreamOpener {
        self.opener.clone()
    }

    /// Returns the newest status, and those to come.
    #[must_use]
    pub(crate) fn status(&self) -> watch::Receiver<Arc<StatusSnapshot>> {
        self.handle.status.clone()
    }

    /// Completes when the store, the journal or a service such as the network has failed. Only a new start resumes syncing.
    pub(crate) fn storage_failed(&self) -> impl Future<Output = ()> + use<> {
        let mut has_failed = self.has_failed.clone();
        async move {
            if has_failed.wait_for(|has_failed| *has_failed).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Runs until `shutdown` is done or something fails, then stops in order.
    ///
    /// # Errors
    /// [`DaemonError::Loop`] if the event loop failed.
    ///
    /// # Cancel safety
    /// Not cancel safe: dropping the future stops nothing in order.
    pub(crate) async fn run_until(mut self, shutdown: impl Future<Output = ()>) -> Result<(), DaemonError> {
        tokio::select! {
            () = shutdown => {
                let _ = self.stop.send(true);
                self.task.await
            }
            result = &mut self.task => result,
        }
        .unwrap_or_else(|error| Err(DaemonError::Loop(error.to_string())))
    }
}

/// How long a member must have been online to become an automatic lock voter: longer than a brief visit.
const VOTER_PROBATION: std::time::Duration = std::time::Duration::from_secs(90);

/// Loads the engine's state from the store and the journal. Blocks.
fn open_engine(
    settings: &Settings,
    secret: [u8; 32],
    opened: &mut Opened,
    mergers: &Mergers,
) -> Result<SyncEngine, DaemonError> {
    let (volume, guard) = (
        opened.installer.volume(),
        settings.delete_guard.then_some(DELETE_GUARD),
    );
    let root = Root::open(&settings.folder)
        .map_err(ScanError::Io)?
        .with_volume(volume);
    let config = EngineConfig {
        secret,
        name: settings.name.clone(),
        seed: identity::random32()?,
        mode: settings.mode,
        trust_lan: settings.trust_lan,
        lan_pairing: settings.lan_pairing,
        recovery_key: settings.recovery_key,
        // What another folder lacks was not deleted by accident.
        delete_guard: guard.filter(|_| opened.bound == Bound::AsLeft),
        mass_guard: guard,
        automatic_locks: settings.automatic_locks,
        checks_room: true,
        keeps_modes: settings.modes == Modes::Full && volume.keeps_modes,
        enforces_locks: volume.keeps_modes,
        voter_probation: Some(VOTER_PROBATION),
        timestamps: Some(p2p_sync_folder::scrub::timestamps(&root)),
        scrub_interval: settings.scrub_interval,
        merge_rules: mergers.rules.clone(),
        emulated_release: None,
    };
    binding::engine(settings, &config, &opened.journal, &mut opened.store)
}

fn run_services(event_loop: &EventLoop) -> RunServices {
    let services = &event_loop.services;
    RunServices {
        samba: event_loop.documents().samba,
        vault: services.vault.clone(),
        readers: Readers {
            history: Arc::downgrade(&services.history),
            ledger: Arc::downgrade(&services.ledger),
            versions: Arc::downgrade(&services.versions),
        },
    }
}

/// Keeps a folder's part of the line in `systemctl status` current.
pub(crate) async fn report_to_systemd(name: String, mut status: watch::Receiver<Arc<StatusSnapshot>>) {
    status.mark_changed();
    while status.changed().await.is_ok() {
        let summary = crate::control::summary(&status.borrow_and_update());
        p2p_sync_daemon_support::systemd::folder_status(&name, Some(summary));
    }
}
