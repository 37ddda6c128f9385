//! Starts all services around the event loop, and stops them in order.
//!
//! Startup: lock the folder and replay its journal, open the store, recover from a crash, start the network,
//! transfer, scanner and watcher, and serve the control socket last, so that no caller sees a half-started daemon.
//!
//! Shutdown: (1) stop accepting calls, (2) end the event loop, (3) finish pending installs and writes, (4)
//! disconnect from peers, (5) stop the scanner, watcher and installer, (6) close the store, (7) mark the
//! journal clean. After a store or journal failure, steps 3 and 7 are skipped.

mod binding;
mod error;
mod monitoring;
mod network;
mod opened;
mod options;
mod repair;
mod socket;
pub mod standby;
mod unasked;

pub use self::error::DaemonError;
pub use repair::repair;
pub use socket::refuse_callers;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::{DELETE_GUARD, EngineConfig, Input, Notification, SyncEngine};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::Ticket;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;
use tracing::{error, info};

use self::binding::Bound;
use self::opened::Opened;
pub use self::options::Options;
use self::unasked::Unasked;
use crate::checksums::Checksums;
use crate::content_index::{SharedStore, StreamLimits, SwarmStreams};
use crate::control::{Backend, COMMAND_QUEUE, ControlCommand, NOTIFICATION_QUEUE, StatusSnapshot};
pub use crate::event_loop::changing::{Changeable, Changer};
use crate::event_loop::changing::{Changes, Changing};
use crate::event_loop::{Activity, Channels, EventLoop, LoopError, Monitor, Services};
use crate::health::Health;
use crate::history::{History, LastTexts, Mergers};
use crate::identity::{self};
use crate::ignore_rules::Rules;
use crate::install_task;
use crate::installer::InstallToken;
use crate::journal::{FolderStamp, Renewal};
use crate::ledger::Ledger;
use crate::network::{NetworkCommand, peer_of};
use crate::scan_task::{self, CHANGE_BATCHES, ScanTask};
use crate::scanner::{ScanError, Scanner};
use crate::scrub_task::Scrubber;
use crate::speed_limits::Limiter;
use crate::store::{Store, StoreError, StoreWriter};
use crate::transfer::{FetchTiming, Fetcher, Provider, TransferStats};
use crate::versions_task::{OldVersions, VersionsTask};
use crate::vfs::{Modes, Root};
use crate::watcher::FileWatcher;

/// Contents reported by the fetcher and not taken yet, in batches.
const FETCH_EVENTS: usize = 64;

/// Name of the database in the state directory.
const STORE: &str = "store.sqlite";
/// Name of the directory with the last texts there.
const TEXTS: &str = "texts";

/// A running daemon.
#[derive(Debug)]
pub struct Daemon {
    device: DeviceId,
    fresh: bool,
    control: mpsc::Sender<ControlCommand>,
    changer: Changer,
    health: Health,
    status: watch::Receiver<Arc<StatusSnapshot>>,
    notifications: broadcast::Sender<Notification>,
    socket: Option<PathBuf>,
    stop: watch::Sender<bool>,
    has_failed: watch::Receiver<bool>,
    task: JoinHandle<Result<(), DaemonError>>,
}

impl Daemon {
    /// Starts everything; returns when the control socket answers. Blocks while it recovers what a crash left; must run
    /// on a tokio runtime with several threads.
    ///
    /// # Errors
    /// Any [`DaemonError`].
    pub fn start(options: Options) -> Result<Self, DaemonError> {
        let started = SystemTime::now();
        binding::check(&options)?;
        binding::make_private_dir(&options.folder)?;
        binding::make_private_dir(&options.state_dir)?;
        let (secret, fresh) = identity::load_or_create(&options.state_dir)?;
        let mut opened = tokio::task::block_in_place(|| Opened::open(&options))?;
        let (stop, stopping) = watch::channel(false);
        let (control, control_inbox) = mpsc::channel(COMMAND_QUEUE);
        let (undo, undo_inbox) = mpsc::channel(COMMAND_QUEUE);
        let (devices, devices_inbox) = mpsc::channel(COMMAND_QUEUE);
        let (scrub, scrub_inbox) = mpsc::channel(COMMAND_QUEUE);
        let (changer, changes) = Changer::new();
        let (notifications, _) = broadcast::channel(NOTIFICATION_QUEUE);
        let mut snapshot = StatusSnapshot::starting(options.name.clone(), options.folder.clone(), started);
        snapshot.author_quota = options.author_quota;
        snapshot.was_put_back = opened.bound == Bound::PutBack;
        snapshot.was_bare = opened.bound == Bound::Bare;
        let (status, status_view) = watch::channel(Arc::new(snapshot));
        let socket = socket::bind(&options)?;
        let socket_path = socket.as_ref().map(|socket| socket.path().to_owned());
        let backend = Backend {
            commands: control.clone(),
            status: status_view.clone(),
            notifications: notifications.clone(),
        };
        let config = EngineConfig {
            secret,
            name: options.name.clone(),
            seed: identity::random32()?,
            trust_lan: options.trust_lan,
            lan_pairing: options.lan_pairing,
            // What another folder lacks was not deleted by accident.
            delete_guard: (options.delete_guard && opened.bound == Bound::AsLeft).then_some(DELETE_GUARD),
            automatic_locks: options.automatic_locks,
            keeps_modes: options.modes == Modes::Full && opened.installer.volume().keeps_modes,
        };
        let mut engine = tokio::task::block_in_place(|| {
            binding::engine(&options, &config, &opened.journal, &mut opened.store)
        })?;
        engine.guard_mass_changes(options.delete_guard.then_some(DELETE_GUARD));
        engine.manage_voters(crate::event_loop::VOTER_PROBATION);
        let device = engine.device();
        let running = Running::start(
            &options,
            secret,
            engine,
            opened,
            Ends {
                control: control.downgrade(),
                control_inbox,
                undo_inbox,
                devices_inbox,
                scrub_inbox,
                changes,
                status,
                notifications: notifications.clone(),
                stopping: stopping.clone(),
            },
        )?;
        let health = running.event_loop.health();
        let undo = (undo, devices, scrub);
        let server = socket
            .map(|socket| socket::serve(socket, backend, &running.event_loop, undo, &options, stopping));
        info!(device = %device.short(), folder = %options.folder.display(), "Started");
        let join = options.join.clone();
        let has_failed = running.has_failed.subscribe();
        // On a thread of its own: a large event keeps no connection waiting, and the engine's memory is not spread over the heaps
        // of all the runtime's threads.
        let runtime = tokio::runtime::Handle::current();
        let task = tokio::task::spawn_blocking(move || runtime.block_on(running.run(join, server, started)));
        Ok(Self {
            device,
            fresh,
            control,
            changer,
            health,
            status: status_view,
            notifications,
            socket: socket_path,
            stop,
            task,
            has_failed,
        })
    }

    /// Returns this device's id.
    #[must_use]
    pub const fn device(&self) -> DeviceId {
        self.device
    }

    /// Returns whether the device's key was made by this start.
    #[must_use]
    pub const fn is_fresh(&self) -> bool {
        self.fresh
    }

    /// Returns where the control socket is.
    #[must_use]
    pub fn socket(&self) -> Option<&Path> {
        self.socket.as_deref()
    }

    /// Returns the way to give commands.
    #[must_use]
    pub fn control(&self) -> mpsc::Sender<ControlCommand> {
        self.control.clone()
    }

    /// Returns the way to change settings.
    #[must_use]
    pub fn changer(&self) -> Changer {
        self.changer.clone()
    }

    /// Returns the newest status, and those to come.
    #[must_use]
    pub fn status(&self) -> watch::Receiver<Arc<StatusSnapshot>> {
        self.status.clone()
    }

    /// Returns what happens from now on.
    #[must_use]
    pub fn notifications(&self) -> broadcast::Receiver<Notification> {
        self.notifications.subscribe()
    }

    /// Completes when the store, the journal or a service such as the network has failed. Only a new start resumes syncing.
    pub fn storage_failed(&self) -> impl Future<Output = ()> + use<> {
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
    /// [`DaemonError::Loop`] if the daemon could not go on.
    ///
    /// # Cancel safety
    /// Not cancel safe: dropping the future stops nothing in order.
    pub async fn run_until(mut self, shutdown: impl Future<Output = ()>) -> Result<(), DaemonError> {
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

/// The ends of channels that the loop takes.
struct Ends {
    control: mpsc::WeakSender<ControlCommand>,
    control_inbox: mpsc::Receiver<ControlCommand>,
    undo_inbox: mpsc::Receiver<crate::control::LoopRequest>,
    devices_inbox: mpsc::Receiver<crate::control::devices::DeviceCommand>,
    scrub_inbox: mpsc::Receiver<crate::control::ScrubCommand>,
    changes: Changes,
    status: watch::Sender<Arc<StatusSnapshot>>,
    notifications: broadcast::Sender<Notification>,
    stopping: watch::Receiver<bool>,
}

/// All services, wired.
struct Running {
    database: crate::store::LedgerFile,
    has_failed: watch::Sender<bool>,
    event_loop: EventLoop,
    channels: Channels,
    first: Option<(Arc<Rules>, Input, InstallToken)>,
    stamp: FolderStamp,
    writer: Arc<StoreWriter>,
    network: mpsc::UnboundedSender<NetworkCommand>,
    network_task: JoinHandle<()>,
    scan: ScanTask,
    install_thread: std::thread::JoinHandle<()>,
    watcher: Arc<FileWatcher>,
    versions: VersionsTask,
}

impl Running {
    fn start(
        options: &Options,
        secret: [u8; 32],
        mut engine: SyncEngine,
        opened: Opened,
        ends: Ends,
    ) -> Result<Self, DaemonError> {
        let (persisted_sender, persisted) = mpsc::unbounded_channel();
        let writer = Arc::new(opened.store.writer(move |result| {
            let _ = persisted_sender.send(result);
        })?);
        let kept = opened.installer.kept();
        writer.prune_manifests(move |content| !kept.with_content(content, 1).is_empty());
        let shared = |store: &Store| -> Result<Arc<SharedStore>, StoreError> {
            let kept = opened.installer.kept();
            Ok(Arc::new(SharedStore::new(store.view()?, writer.clone(), kept)))
        };
        let (network, network_events, opener, places, network_service) = network::prepare(options, secret)?;
        let limiter = Limiter::new(&options.state_dir, options.speed_limits.clone());
        let limits = StreamLimits {
            limiter,
            ends: places,
        };
        network_service.limit_forwarded(limits.clone());
        for address in &options.peers {
            let _ = network.send(NetworkCommand::Dial {
                address: address.clone(),
            });
        }
        if engine.own_log_name().is_none() {
            // Without a group there are no members; an invite that is made at once needs an address.
            let _ = network.send(NetworkCommand::Members(BTreeSet::new()));
        }
        let (stale_sender, stale) = mpsc::unbounded_channel();
        let stats = Arc::new(TransferStats::default());
        let on_stale = Arc::new(move |path| drop(stale_sender.send(path)));
        let checksums = Checksums::default();
        let provider = Provider::new(&options.folder, shared(&opened.store)?, on_stale, stats.clone())?
            .with_in_use(opened.in_use.clone())
            .with_checksums(checksums.clone());
        let (fetch_sender, fetch) = mpsc::channel(FETCH_EVENTS);
        let (fetch_task, fetcher) = Fetcher::new(
            &options.folder,
            opened.reserve.clone(),
            shared(&opened.store)?,
            Arc::new(SwarmStreams {
                opener,
                limits: limits.clone(),
            }),
            fetch_sender,
            stats.clone(),
            FetchTiming::default(),
        )?;
        tokio::spawn(fetch_task.with_device(engine.device()).run());
        let (watcher, hints) = FileWatcher::start(&options.folder);
        let watcher = Arc::new(watcher);
        let rules = Arc::new(options.ignore.read()?);
        let scanner = Scanner::new(
            &options.folder,
            shared(&opened.store)?,
            options.modes,
            watcher.clone(),
            rules.clone(),
        )?
        .with_in_use(opened.in_use.clone())
        .with_checksums(checksums)
        .with_reserve(opened.reserve.clone())
        .with_volume(opened.installer.volume());
        let root = Root::open(&options.folder).map_err(ScanError::Io)?;
        let root = root.with_volume(opened.installer.volume());
        engine.configure_scrub(p2p_sync_folder::scrub::timestamps(&root), options.scrub_interval);
        let (scrubber, scrubbed) = Scrubber::new(root);
        let activity = Activity::new(opened.in_use, opened.journal_recovered);
        let (scan_sender, scan_events) = mpsc::channel(CHANGE_BATCHES);
        let (source, first) = (options.ignore.clone(), activity.first());
        let every = options.scan_interval;
        let scan = scan_task::spawn(
            scanner,
            watcher.clone(),
            source,
            rules.clone(),
            first,
            every,
            scan_sender,
        )
        .map_err(DaemonError::Thread)?;
        let (disk_sender, disk_events) = mpsc::unbounded_channel();
        let (disk, install_thread) = install_task::spawn(
            opened.installer.clone(),
            Renewal::new(opened.stamp.clone()),
            disk_sender,
        )
        .map_err(DaemonError::Thread)?;
        let peer_id = peer_of(&engine.device())
            .map_err(|_| DaemonError::DeviceId)?
            .to_string();
        let degraded = {
            let watcher = watcher.clone();
            Arc::new(move || watcher.degraded())
        };
        let seen_by = watcher.clone();
        let (written_by, caught_up_by) = (watcher.clone(), watcher.clone());
        let (ask_sender, asks) = mpsc::unbounded_channel();
        let (judge_sender, judges) = mpsc::unbounded_channel();
        let (view, installer) = (opened.store.view()?, opened.installer.clone());
        let texts = LastTexts::new(options.state_dir.join(TEXTS));
        let mergers = Mergers::new(options.merge_texts, &options.merge_with, &options.state_dir)?;
        engine.set_merge_rules(mergers.rules.clone());
        let mergers = Arc::new(mergers);
        let versions = OldVersions::new(
            installer.clone(),
            opened.store.view()?,
            texts.clone(),
            opened.reserve.clone(),
            ask_sender.clone(),
        )
        .spawn(options.retention, options.keep_deleted)
        .map_err(DaemonError::Thread)?;
        let history = History::new(
            view,
            writer.clone(),
            installer,
            texts,
            mergers.clone(),
            ask_sender,
        );
        let history = Arc::new(history);
        let news = ends.notifications.subscribe();
        let unasked = Unasked::start(options, &history, &mergers, news, ends.control);
        let services = Services {
            damaged_copy: opened.store.damaged_copy(),
            view: opened.store.view()?,
            writer: writer.clone(),
            journal: opened.journal,
            activity,
            disk,
            scan: scan.commands.clone(),
            scrubber,
            watcher: watcher.clone(),
            network: network.clone(),
            peer_id,
            doors: network_service.doors(),
            monitor: Monitor::new(options.health(), network_service.dial_log(), &options.state_dir),
            changing: Changing {
                now: options.changeable(),
                reserve: opened.reserve,
                retention: versions.retention(),
                document_locks: unasked.document_locks,
            },
            fetcher,
            provider,
            limits,
            history,
            versions: versions.shared.clone(),
            ledger: Arc::new(Ledger::new(opened.store.ledger(), judge_sender)),
            stats,
            status: ends.status,
            notifications: ends.notifications,
            degraded,
            is_shared: opened.installer.volume().is_shared,
            is_unfinished: Arc::new(move |path| written_by.is_unfinished(path)),
            lock_files: unasked.lock_files,
            unseen: Arc::new(move || seen_by.waiting()),
            catch_up: Arc::new(move || caught_up_by.catch_up()),
        };
        let channels = Channels {
            persisted,
            disk: disk_events,
            scan: scan_events,
            hints,
            network: network_events,
            fetch,
            stale,
            control: ends.control_inbox,
            undo: ends.undo_inbox,
            devices: ends.devices_inbox,
            scrub: ends.scrub_inbox,
            scrubbed,
            changes: ends.changes,
            asks,
            judges,
            shutdown: ends.stopping,
        };
        Ok(Self {
            event_loop: EventLoop::new(engine, services, opened.left),
            channels,
            first: Some((
                rules,
                Input::Start {
                    installs: opened.installs,
                },
                opened.recovery_token,
            )),
            stamp: opened.stamp,
            writer,
            database: opened.store.ledger(),
            has_failed: watch::Sender::new(false),
            network,
            network_task: network::run(network_service),
            scan,
            install_thread,
            watcher,
            versions,
        })
    }

    async fn run(
        mut self,
        join: Option<Ticket>,
        server: Option<JoinHandle<()>>,
        started: SystemTime,
    ) -> Result<(), DaemonError> {
        crate::service_manager::ready();
        let result = self.run_loop(join).await;
        if let Err(error) = &result {
            self.has_failed.send_replace(true);
            self.event_loop.run_failed(&mut self.channels, error).await;
        } else {
            crate::service_manager::stopping();
        }
        self.event_loop.wind_down(&mut self.channels, started).await;
        let _ = self.network.send(NetworkCommand::Shutdown);
        if tokio::time::timeout(Duration::from_secs(1), &mut self.network_task)
            .await
            .is_err()
        {
            self.network_task.abort();
            let _ = (&mut self.network_task).await;
        }
        if let Some(server) = server {
            server.abort();
        }
        self.scan.stop.store(true, Ordering::Relaxed);
        let clean = result.is_ok() && !self.event_loop.has_failed();
        let Self {
            event_loop,
            channels,
            scan,
            install_thread,
            watcher,
            versions,
            writer,
            stamp,
            ..
        } = self;
        let end = tokio::task::spawn_blocking(move || {
            drop(event_loop);
            drop(channels);
            drop(watcher);
            let ScanTask { commands, thread, .. } = scan;
            drop(commands);
            let _ = thread.join();
            let _ = install_thread.join();
            versions.end();
            writer.close();
            if clean { stamp.end() } else { Ok(()) }
        });
        if let Ok(Err(error)) = end.await {
            error!(error = %crate::error_chain(&error), "Cannot mark the journal clean");
        }
        result.map_err(|error| DaemonError::Loop(crate::error_chain(&error)))
    }

    async fn run_loop(&mut self, join: Option<Ticket>) -> Result<(), LoopError> {
        if let Some((rules, first, token)) = self.first.take() {
            self.event_loop.begin(rules, first, token)?;
        }
        if let Some(ticket) = join {
            self.event_loop.join_at_start(ticket)?;
        }
        tokio::select! {
            result = self.event_loop.run(&mut self.channels) => result,
            () = self.database.watch_for_faults() => Err(LoopError::View),
        }
    }
}
