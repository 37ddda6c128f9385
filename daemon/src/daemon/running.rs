//! Connects the services of a folder to its event loop, runs them, and stops them in order.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::{Input, Notification, StateView as _, SyncEngine};
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::checksums::Checksums;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::{InstallToken, Saves};
use p2p_sync_folder::journal::{FolderStamp, Renewal};
use p2p_sync_folder::root_dir::RootDir;
use p2p_sync_folder::scanner::{ScanError, Scanner};
use p2p_sync_folder::vfs::Root;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;
use tracing::error;

use super::opened::Opened;
use super::{DaemonError, Options, Shared, TEXTS, network};
use crate::network::{NetworkCommand, StreamOpener, peer_of};
use crate::store::{Store, StoreWriter};
use crate::support::worker::Worker;
use crate::sync::adapters::serving::Served;
use crate::sync::adapters::{SharedStore, StreamLimits, SwarmStreams};
use crate::sync::api::{ControlCommand, StatusSnapshot};
use crate::sync::documents::Documents;
use crate::sync::event_loop::changing::{Changes, Changing};
use crate::sync::event_loop::{Activity, Channels, EventLoop, LoopError, Monitor, SaveChecks, Services};
use crate::sync::history::git::committed::Committed;
use crate::sync::history::{AncestorCache, History, Mergers, ancestors};
use crate::sync::ledger::Ledger;
use crate::sync::samba::Samba;
use crate::sync::tasks::install;
use crate::sync::tasks::scan::{self, CHANGE_BATCHES, ScanTask};
use crate::sync::tasks::scrub::Scrubber;
use crate::sync::tasks::versions::{OldVersions, VersionsTask};
use crate::transfer::bandwidth::Limiter;
use crate::transfer::{FetchTiming, Fetcher, Provider, TransferStats};
use crate::watcher::FileWatcher;

/// Contents reported by the fetcher and not taken yet, in batches.
const FETCH_EVENTS: usize = 64;

/// The ends of channels that the loop takes.
pub(super) struct Ends {
    pub(super) control: mpsc::WeakSender<ControlCommand>,
    pub(super) requests: mpsc::WeakSender<crate::sync::api::LoopRequest>,
    pub(super) inbox: crate::sync::event_loop::Inbox,
    pub(super) changes: Changes,
    pub(super) status: watch::Sender<Arc<StatusSnapshot>>,
    pub(super) notifications: broadcast::Sender<Notification>,
    pub(super) stopping: watch::Receiver<bool>,
}

/// All services, wired.
pub(super) struct Running {
    /// Whether no device reports to systemd for this folder.
    is_standalone: bool,
    pub(super) opener: StreamOpener,
    database: crate::store::LedgerFile,
    pub(super) has_failed: watch::Sender<bool>,
    pub(super) event_loop: EventLoop,
    channels: Channels,
    first: Option<(Arc<Rules>, Input, InstallToken)>,
    stamp: FolderStamp,
    writer: Arc<StoreWriter>,
    network: mpsc::UnboundedSender<NetworkCommand>,
    network_task: JoinHandle<()>,
    scan: ScanTask,
    install: Worker,
    watcher: Arc<FileWatcher>,
    versions: VersionsTask,
}

fn open_saves(device: Option<&Shared>, opened: &Opened) -> Result<Arc<Saves>, DaemonError> {
    let budget = device.map_or(crate::config::DEFAULT_OWN_SAVES, |device| device.own_saves);
    let is_first_scan = opened.store.view()?.next_installed_below(None, None).is_none();
    Ok(Saves::open(&opened.installer, budget, is_first_scan).map_err(ScanError::Io)?)
}

impl Running {
    pub(super) fn start(
        options: &Options,
        device: Option<&Shared>,
        secret: [u8; 32],
        mut engine: SyncEngine,
        opened: Opened,
        ends: Ends,
    ) -> Result<Self, DaemonError> {
        let (persisted_sender, persisted) = mpsc::unbounded_channel();
        let writer = Arc::new(opened.store.writer(move |result| {
            let _ = persisted_sender.send(result);
        })?);
        let saves = open_saves(device, &opened)?;
        let kept = opened.installer.kept();
        writer.prune_manifests(move |content| !kept.with_content(content, 1).is_empty());
        let shared = |store: &Store| {
            let kept = opened.installer.kept();
            Arc::new(SharedStore::new(store.pooled_view(), writer.clone(), kept))
        };
        let (network, network_events, opener, places, mut network_service) =
            network::prepare(options, device, secret)?;
        network_service.slot().set_group(engine.status().group);
        let limiter = match device {
            Some(device) => Arc::clone(&device.limiter),
            None => Limiter::new(&options.state_dir, options.speed_limits.clone()),
        };
        let limits = StreamLimits {
            limiter,
            ends: places,
            traffic: device
                .map(|device| Arc::clone(&device.traffic))
                .unwrap_or_default(),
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
        let rules = Arc::new(options.ignore.read()?);
        let save_checks = SaveChecks::new(saves.clone(), shared(&opened.store), &engine.status());
        save_checks.set_rules(&rules);
        let served_rules = watch::Sender::new(rules.clone());
        let served = Served {
            device: engine.device().short(),
            store: shared(&opened.store),
            rules: served_rules.subscribe(),
            older: std::sync::Mutex::default(),
        };
        let provider = Provider::new(&options.folder, Arc::new(served), on_stale, stats.clone())?
            .with_in_use(opened.in_use.clone())
            .with_checksums(checksums.clone());
        let lenders = device.map(|device| device.lenders.clone()).unwrap_or_default();
        let lender = lenders.add(
            RootDir::open(&options.folder).map_err(ScanError::Io)?,
            shared(&opened.store),
        );
        let sources = SharedStore::new(
            opened.store.pooled_view(),
            writer.clone(),
            opened.installer.kept(),
        );
        let (fetch_sender, fetch) = mpsc::channel(FETCH_EVENTS);
        let (fetch_task, fetcher) = Fetcher::new(
            &options.folder,
            opened.reserve.clone(),
            Arc::new(sources.with_lender(lender.clone())),
            Arc::new(SwarmStreams {
                opener: opener.clone(),
                limits: limits.clone(),
            }),
            fetch_sender,
            stats.clone(),
            FetchTiming::default(),
        )?;
        let chunk_reader = Arc::new(fetch_task.chunk_reader(provider.clone()));
        tokio::spawn(fetch_task.with_device(engine.device()).run());
        let (watcher, hints) = FileWatcher::start(&options.folder);
        let watcher = Arc::new(watcher);
        let documents = Documents {
            folder: options.folder.as_path().into(),
            conventions: device
                .map(|device| device.conventions.clone())
                .unwrap_or_default(),
            samba: Arc::new(Samba::new(&options.state_dir, &watcher)),
            control: ends.control,
            requests: ends.requests,
            is_wanted: Arc::new(options.document_locks.into()),
            excess: Arc::default(),
            copies: Arc::default(),
        };
        opened.installer.set_file_server(documents.samba.clone());
        let scanner = Scanner::new(
            &options.folder,
            shared(&opened.store),
            options.modes,
            watcher.clone(),
            rules.clone(),
        )?
        .with_in_use(opened.in_use.clone())
        .with_checksums(checksums)
        .with_birth_times()
        .with_conventions(documents.conventions.clone())
        .with_reserve(opened.reserve.clone())
        .with_volume(opened.installer.volume());
        let root = Root::open(&options.folder).map_err(ScanError::Io)?;
        let root = root.with_volume(opened.installer.volume());
        engine.configure_scrub(
            p2p_sync_folder::scrub::timestamps(&root),
            device.map_or(Some(crate::config::DEFAULT_SCRUB_INTERVAL), |device| {
                device.scrub_interval
            }),
        );
        let (scrubber, scrubbed) = Scrubber::new(root);
        let activity = Activity::new(opened.in_use, opened.journal_recovered);
        let (scan_sender, scan_events) = mpsc::channel(CHANGE_BATCHES);
        let (source, first) = (options.ignore.clone(), activity.first());
        let (every, store) = (options.scan_interval, shared(&opened.store));
        let saving = scan::Saving {
            saves,
            store: store.clone(),
            status: ends.status.subscribe(),
        };
        let scan = scan::spawn(
            (scanner, opened.stamp.clone()),
            watcher.clone(),
            (Committed::new(options.folder.clone(), store), saving),
            (source, rules.clone()),
            first,
            every,
            scan_sender,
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
        let (view, installer) = (opened.store.pooled_view(), opened.installer.clone());
        let texts = AncestorCache::new(options.state_dir.join(TEXTS));
        let mergers = Mergers::new(options.merge_texts, &options.merge_with, &options.state_dir)?;
        engine.set_merge_rules(mergers.rules.clone());
        let mergers = Arc::new(mergers);
        let versions = OldVersions::new(
            installer.clone(),
            opened.store.pooled_view(),
            texts.clone(),
            opened.reserve.clone(),
            ask_sender.clone(),
        )
        .spawn(options.retention, options.keep_deleted)
        .map_err(DaemonError::Thread)?;
        let (disk_sender, disk_events) = mpsc::unbounded_channel();
        let stamp = Renewal::new(opened.stamp.clone());
        let (disk, install) = install::spawn(installer.clone(), stamp, disk_sender, versions.waker())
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
        if !mergers.rules.is_empty() {
            tokio::spawn(ancestors::keep_ancestors(
                Arc::downgrade(&history),
                ends.notifications.subscribe(),
            ));
        }
        let summaries = network_service.summaries();
        let services = Services {
            damaged_copy: opened.store.damaged_copy(),
            view: opened.store.view()?,
            writer: writer.clone(),
            journal: opened.journal,
            stamp: opened.stamp.clone(),
            activity,
            disk,
            scan: scan.commands.clone(),
            scrubber,
            watcher: watcher.clone(),
            network: network.clone(),
            summaries: summaries.sender,
            slot: network_service.slot(),
            peer_id,
            doors: network_service.doors(),
            monitor: Monitor::new(
                options.health(),
                network_service.dial_log(),
                network_service.markers(),
                &options.state_dir,
            ),
            changing: Changing {
                now: options.changeable(),
                reserve: opened.reserve,
                retention: versions.retention(),
                document_locks: documents.is_wanted.clone(),
            },
            fetcher,
            lender,
            served_rules,
            provider,
            chunk_reader,
            limits,
            history,
            describe_merge: crate::control::describe_merge,
            versions: versions.shared.clone(),
            saves: save_checks,
            ledger: Arc::new(Ledger::new(opened.store.ledger(), judge_sender)),
            stats,
            status: ends.status,
            notifications: ends.notifications,
            degraded,
            is_shared: opened.installer.volume().is_shared,
            is_unfinished: Arc::new(move |path| written_by.is_unfinished(path)),
            lock_files: documents.clone().spawn(),
            documents,
            unseen: Arc::new(move || seen_by.waiting()),
            catch_up: Arc::new(move || caught_up_by.catch_up()),
        };
        let channels = Channels {
            persisted,
            disk: disk_events,
            scan: scan_events,
            hints,
            network: network_events,
            summaries: summaries.receiver,
            fetch,
            stale,
            requests: ends.inbox,
            scrubbed,
            changes: ends.changes,
            asks,
            judges,
            shutdown: ends.stopping,
        };
        Ok(Self {
            is_standalone: device.is_none(),
            opener,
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
            install,
            watcher,
            versions,
        })
    }

    pub(super) async fn run(
        mut self,
        join: Option<Ticket>,
        server: Option<JoinHandle<()>>,
        started: SystemTime,
    ) -> Result<(), DaemonError> {
        if self.is_standalone {
            crate::support::systemd::ready();
        }
        let mut result = self.run_loop(join).await;
        if let Err(error) = &mut result {
            error.find_cause(&mut self.channels).await;
            // Only the user knows when a restore is complete, so the folder is not reopened.
            let is_restored = matches!(error, LoopError::Restored);
            self.has_failed.send_replace(!is_restored);
            self.event_loop.run_failed(&mut self.channels, error).await;
            if is_restored {
                result = Ok(());
            }
        } else if self.is_standalone {
            crate::support::systemd::stopping();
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
            install,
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
            let ScanTask { commands, worker, .. } = scan;
            drop(commands);
            worker.join();
            install.join();
            versions.end();
            writer.close();
            if clean { stamp.end() } else { Ok(()) }
        });
        if let Ok(Err(error)) = end.await {
            error!(error = %p2p_sync_folder::error_chain(&error), "Cannot mark the journal clean");
        }
        result.map_err(|error| DaemonError::Loop(p2p_sync_folder::error_chain(&error)))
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
