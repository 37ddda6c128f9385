//! Starts the services of a folder in stages. Each stage returns its handles, and the channels that the event loop reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::{BatchNo, StateView as _, Summary, SyncEngine};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::checksums::Checksums;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::Saves;
use p2p_sync_folder::journal::Renewal;
use p2p_sync_folder::own_dir;
use p2p_sync_folder::root_dir::RootDir;
use p2p_sync_folder::scanner::{ScanError, Scanner};
use p2p_sync_folder::vfs::Root;
use tokio::sync::mpsc::{self, Receiver, UnboundedReceiver};
use tokio::sync::watch;

use super::network::Prepared;
use super::opened::Opened;
use super::running::{Ends, Workers};
use super::{DaemonError, DeviceServices};
use crate::config::Settings;
use crate::sync::adapters::serving::Served;
use crate::sync::adapters::vault::{VaultContents, shaper};
use crate::sync::adapters::{SharedStore, SwarmStreams};
use crate::sync::documents::Documents;
use crate::sync::event_loop::changing::Changing;
use crate::sync::event_loop::{
    Activity, ContentRequests, LockFiles, Monitor, SaveChecks, Services, Transfers,
};
use crate::sync::health::Health;
use crate::sync::history::git::committed::Committed;
use crate::sync::history::{AncestorCache, History, Mergers, Source, ancestors, cache};
use crate::sync::ledger::Ledger;
use crate::sync::samba::Samba;
use crate::sync::tasks::install::{self, DiskCommand, DiskEvent};
use crate::sync::tasks::scan::{self, ScanEvent, ScanTask};
use crate::sync::tasks::scrub::{Scrubbed, Scrubber};
use crate::sync::tasks::versions::{OldVersions, VersionsTask};
use crate::sync::vault::{Local, Vault};
use crate::watcher::{FileWatcher, Hints};
use p2p_sync_daemon_store::{StoreError, StoreWriter};
use p2p_sync_daemon_support::worker::{self, Worker};
use p2p_sync_daemon_transfer::{FetchEvent, FetchTiming, Fetcher, Provider, TransferStats};

/// The capacity of the fetcher's event channel, in batches.
const FETCH_EVENTS: usize = 64;

/// The inputs that all stages share.
pub(super) struct Wiring<'a> {
    settings: &'a Settings,
    device: &'a DeviceServices,
    opened: &'a Opened,
    ends: &'a Ends,
    pub(super) writer: Arc<StoreWriter>,
    saves: Arc<Saves>,
    checksums: Checksums,
}

/// The services that detect local changes.
pub(super) struct Scanning {
    watcher: Arc<FileWatcher>,
    documents: Documents,
    scrubber: Scrubber,
    activity: Activity,
    task: ScanTask,
}

/// The services that install files and keep their old versions.
pub(super) struct Storage {
    history: Arc<History>,
    versions: VersionsTask,
    disk: worker::Sender<DiskCommand>,
    install: Worker,
}

impl<'a> Wiring<'a> {
    /// Starts the store's writer, which reports each commit to `persisted`.
    pub(super) fn new(
        settings: &'a Settings,
        device: &'a DeviceServices,
        opened: &'a Opened,
        ends: &'a Ends,
        persisted: mpsc::UnboundedSender<Result<BatchNo, StoreError>>,
    ) -> Result<Self, DaemonError> {
        let writer = Arc::new(opened.store.writer(move |result| drop(persisted.send(result)))?);
        let is_first_scan = opened.store.view()?.next_installed_below(None, None).is_none();
        let saves =
            Saves::open(&opened.installer, settings.own_saves(), is_first_scan).map_err(ScanError::Io)?;
        let kept = opened.installer.kept();
        writer.prune_manifests(move |content| !kept.with_content(content, 1).is_empty());
        Ok(Self {
            settings,
            device,
            opened,
            ends,
            writer,
            saves,
            checksums: Checksums::default(),
        })
    }

    fn store(&self) -> SharedStore {
        let Opened { store, installer, .. } = self.opened;
        SharedStore::new(store.pooled_view(), self.writer.clone(), installer.kept())
    }

    pub(super) fn save_checks(&self, engine: &SyncEngine, rules: &Arc<Rules>) -> SaveChecks {
        let checks = SaveChecks::new(self.saves.clone(), Arc::new(self.store()), &engine.status());
        checks.set_rules(rules);
        checks
    }

    /// Starts the provider and the fetcher. The second channel names files that differ from their records.
    pub(super) fn start_transfers(
        &self,
        own: DeviceId,
        network: &Prepared,
        rules: &Arc<Rules>,
    ) -> Result<(Transfers, Receiver<FetchEvent>, UnboundedReceiver<RelPath>), DaemonError> {
        let (folder, opened) = (&self.settings.folder, self.opened);
        let (stale_sender, stale) = mpsc::unbounded_channel();
        let stats = Arc::new(TransferStats::default());
        let on_stale = Arc::new(move |path| drop(stale_sender.send(path)));
        let served_rules = watch::Sender::new(rules.clone());
        let provider = |is_backup| {
            let served = Served {
                device: own.short(),
                store: Arc::new(self.store()),
                rules: served_rules.subscribe(),
                older: std::sync::Mutex::default(),
                is_backup,
            };
            let provider = Provider::new(folder, Arc::new(served), on_stale.clone(), stats.clone());
            provider.map(|it| {
                it.with_in_use(opened.in_use.clone())
                    .with_checksums(self.checksums.clone())
            })
        };
        let (provider, backup_provider) = (provider(false)?, provider(true)?);
        let root = RootDir::open(folder).map_err(ScanError::Io)?;
        let lender = self.device.lenders.add(root, Arc::new(self.store()));
        let (opener, limits) = (network.opener.clone(), network.limits.clone());
        let vault = Arc::<VaultContents>::default();
        let (fetch_sender, fetch) = mpsc::channel(FETCH_EVENTS);
        let (fetch_task, fetcher) = Fetcher::new(
            folder,
            opened.reserve.clone(),
            Arc::new(self.store().with_lender(lender.clone())),
            Arc::new(SwarmStreams {
                opener,
                limits,
                vault: vault.clone(),
            }),
            fetch_sender,
            stats.clone(),
            FetchTiming::default(),
        )?;
        let chunk_reader = Arc::new(fetch_task.chunk_reader(provider.clone()));
        tokio::spawn(fetch_task.with_device(own).run());
        let transfers = Transfers {
            fetcher,
            lender,
            provider,
            backup_provider,
            vault,
            served_rules,
            chunk_reader,
            limits: network.limits.clone(),
            stats,
            wanted: ContentRequests::default(),
            cancelled: BTreeMap::new(),
        };
        Ok((transfers, fetch, stale))
    }

    /// Starts the watcher, and the scanner, which reports to `events`.
    pub(super) fn start_scanning(
        &self,
        rules: &Arc<Rules>,
        events: mpsc::Sender<ScanEvent>,
    ) -> Result<(Scanning, Hints, UnboundedReceiver<Scrubbed>), DaemonError> {
        let (settings, opened) = (self.settings, self.opened);
        let folder = &settings.folder;
        let (watcher, hints) = FileWatcher::start(folder);
        let watcher = Arc::new(watcher);
        let conventions = settings.conventions();
        let documents = Documents {
            folder: folder.as_path().into(),
            samba: Arc::new(Samba::new(
                &settings.state_dir,
                folder,
                conventions.clone(),
                &watcher,
            )),
            conventions,
            handle: self.ends.handle.clone(),
            is_wanted: Arc::new(settings.locks_documents().into()),
            excess: Arc::default(),
            copies: Arc::default(),
        };
        opened.installer.set_file_server(documents.samba.clone());
        let store = Arc::new(self.store());
        let scanner = Scanner::new(folder, store, settings.modes, watcher.clone(), rules.clone())?
            .with_in_use(opened.in_use.clone())
            .with_checksums(self.checksums.clone())
            .with_birth_times()
            .with_conventions(documents.conventions.clone())
            .with_reserve(opened.reserve.clone())
            .with_volume(opened.installer.volume());
        let root = Root::open(folder).map_err(ScanError::Io)?;
        let root = root.with_volume(opened.installer.volume());
        let (scrubber, scrubbed) = Scrubber::new(root);
        let activity = Activity::new(opened.in_use.clone(), opened.journal_recovered.clone());
        let store = Arc::new(self.store());
        let saving = scan::Saving {
            saves: self.saves.clone(),
            store: store.clone(),
            status: self.ends.status.subscribe(),
        };
        let task = scan::spawn(
            (scanner, opened.stamp.clone()),
            watcher.clone(),
            (Committed::new(folder.clone(), store), saving),
            (settings.rule_source(), rules.clone()),
            activity.first(),
            settings.scan_interval,
            events,
        )
        .map_err(DaemonError::Thread)?;
        let scanning = Scanning {
            watcher,
            documents,
            scrubber,
            activity,
            task,
        };
        Ok((scanning, hints, scrubbed))
    }

    /// Starts the installer, the upkeep of old versions, and the cache of merge ancestors.
    pub(super) fn start_storage(
        &self,
        mergers: Mergers,
    ) -> Result<(Storage, UnboundedReceiver<DiskEvent>), DaemonError> {
        let (settings, opened, writer) = (self.settings, self.opened, self.writer.clone());
        let (view, installer) = (opened.store.pooled_view(), opened.installer.clone());
        // Contents stay on the folder's disk, which may be encrypted.
        let own_dir = own_dir::resolve(&settings.folder, ".p2p-sync");
        let is_read_only = own_dir::redirected(&settings.folder).is_some();
        let texts = AncestorCache::open(&own_dir, &settings.state_dir);
        let mergers = Arc::new(mergers);
        let versions = OldVersions::new(
            installer.clone(),
            opened.store.pooled_view(),
            texts.clone(),
            opened.reserve.clone(),
            self.ends.handle.clone(),
        )
        .spawn(settings.retention(), settings.keep_deleted)
        .map_err(DaemonError::Thread)?;
        let (disk_sender, disk_events) = mpsc::unbounded_channel();
        let stamp = Renewal::new(opened.stamp.clone());
        let (disk, install) = install::spawn(installer.clone(), stamp, disk_sender, versions.waker())
            .map_err(DaemonError::Thread)?;
        let source = Source::new(view, installer, texts, self.ends.handle.clone());
        let history = Arc::new(History::new(source, writer, mergers.clone()));
        if !mergers.rules.is_empty() && !is_read_only {
            let notifications = self.device.notifications.subscribe();
            tokio::spawn(ancestors::keep_ancestors(
                Arc::downgrade(&history.ancestors),
                notifications,
            ));
        }
        tokio::spawn(cache::keep_trimmed(
            Arc::downgrade(&history),
            self.ends.handle.status.clone(),
        ));
        let storage = Storage {
            history,
            versions,
            disk,
            install,
        };
        Ok((storage, disk_events))
    }

    /// Starts the vault's task, if the folder has a vault.
    pub(super) fn start_vault(&self, device: DeviceId, secret: [u8; 32], transfers: &Transfers) -> Vault {
        let local = Local {
            device,
            store: self.store(),
            provider: transfers.backup_provider.clone(),
        };
        let dirs = (&*self.settings.folder, &*self.settings.state_dir);
        let access = (transfers.vault.clone(), shaper(transfers.limits.limiter.clone()));
        Vault::new(dirs, secret, self.ends.handle.clone(), local, access)
    }

    /// Sorts the handles into those that the event loop calls and those that shutdown waits for.
    pub(super) fn finish(
        &self,
        (network, summaries): (&Prepared, mpsc::Sender<(DeviceId, Summary)>),
        scanning: Scanning,
        storage: Storage,
        (saves, vault): (SaveChecks, Vault),
    ) -> Result<(Services, Workers), DaemonError> {
        let (settings, opened, service) = (self.settings, self.opened, &network.service);
        let (dials, markers) = (service.dial_log(), service.markers());
        let services = Services {
            damaged_copy: opened.store.damaged_copy(),
            view: opened.store.view()?,
            writer: self.writer.clone(),
            journal: opened.journal.clone(),
            stamp: opened.stamp.clone(),
            activity: scanning.activity,
            disk: storage.disk,
            scan: scanning.task.commands.clone(),
            scrubber: scanning.scrubber,
            watcher: scanning.watcher.clone(),
            network: network.commands.clone(),
            summaries,
            slot: service.slot(),
            doors: service.doors(),
            monitor: Monitor::new(Health::of(settings), dials, markers, &settings.state_dir),
            changing: Changing {
                now: Arc::new(settings.clone()),
                confirm: Some(self.ends.confirm.clone()),
                reserve: opened.reserve.clone(),
                retention: storage.versions.retention(),
                document_locks: scanning.documents.is_wanted.clone(),
            },
            history: storage.history,
            describe_merge: crate::control::describe_merge,
            versions: storage.versions.shared.clone(),
            saves,
            vault: vault.clone(),
            ledger: Arc::new(Ledger::new(opened.store.ledger(), self.ends.handle.clone())),
            status: self.ends.status.clone(),
            notifications: self.device.notifications.clone(),
            is_shared: opened.installer.volume().is_shared,
            lock_files: LockFiles {
                changed: scanning.documents.clone().spawn(),
                documents: scanning.documents,
            },
        };
        let workers = Workers {
            scan: scanning.task,
            install: storage.install,
            watcher: scanning.watcher,
            versions: storage.versions,
            vault,
        };
        Ok((services, workers))
    }
}
