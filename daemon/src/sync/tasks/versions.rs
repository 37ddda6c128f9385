//! The thread that maintains old versions and the cache of merge ancestors, and the requests that remove from both.
//!
//! New versions are packed within seconds. A full pass runs hourly, when they may exceed the size limit, and when a write was
//! refused for lack of disk space.

use std::io;
use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::task::Waker;
use std::time::{Duration, Instant, SystemTime};

use p2p_sync_core::engine::purging::{PurgeJob, PurgeOutcome};
use p2p_sync_core::engine::{MassReport, StateView as _, VaultSetting};
use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::{ContentHash, DeviceId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_folder::free_space::SharedReserve;
use p2p_sync_folder::installer::{Installer, Maintenance, Prune, Purged, Retention, Saves, Usage};
use tracing::{info, warn};

use crate::sync::api::ControlError;
use crate::sync::handle::LoopHandle;
use crate::sync::history::AncestorCache;
use crate::sync::vault::count_files;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_daemon_support::worker::{self, Job, Sender, Worker};

/// The maximum time between two passes.
const PASS_INTERVAL: Duration = Duration::from_secs(3600);
/// The shortest time between two checks for work.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// A full pass lists all versions. Unless disk space is short, the next one waits this many times as long as that took.
const REST_FACTOR: u32 = 30;
/// The maximum of that wait.
const MAX_REST: Duration = Duration::from_secs(300);
/// The number of files with one content that are looked for on the disk.
const MAX_COPIES_CHECKED: usize = 8;

/// Everything that holds the bytes of past versions.
#[derive(Debug)]
pub(crate) struct OldVersions {
    installer: Arc<Installer>,
    view: Mutex<StoreView>,
    texts: AncestorCache,
    reserve: SharedReserve,
    handle: LoopHandle,
    settings: Mutex<Maintenance>,
    /// The events of the listed mass changes.
    listed: Mutex<Vec<(ShortId, Range<u64>)>>,
    reports: Mutex<Vec<MassReport>>,
    stop: AtomicBool,
    waker: OnceLock<Waker>,
}

/// The thread's handles.
#[derive(Debug)]
pub(crate) struct VersionsTask {
    pub(crate) shared: Arc<OldVersions>,
    retention: Sender<Retention>,
    worker: Worker,
}

impl VersionsTask {
    /// Returns the channel for new limits.
    pub(crate) fn retention(&self) -> Sender<Retention> {
        self.retention.clone()
    }

    /// Returns a waker that causes a check for work.
    pub(crate) fn waker(&self) -> Waker {
        self.worker.waker()
    }

    /// Ends the thread and waits for it.
    pub(crate) fn end(self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        drop(self.retention);
        self.worker.join();
    }
}

impl OldVersions {
    pub(crate) fn new(
        installer: Arc<Installer>,
        view: StoreView,
        texts: AncestorCache,
        reserve: SharedReserve,
        handle: LoopHandle,
    ) -> Self {
        Self {
            installer,
            view: Mutex::new(view),
            texts,
            reserve,
            handle,
            settings: Mutex::default(),
            listed: Mutex::default(),
            reports: Mutex::default(),
            stop: AtomicBool::new(false),
            waker: OnceLock::new(),
        }
    }

    /// Starts the thread. It removes nothing until [`Self::set_frozen`] allows it.
    pub(crate) fn spawn(self, retention: Retention, keep_deleted: bool) -> io::Result<VersionsTask> {
        let mut settings = self.settings();
        (settings.retention, settings.keep_deleted, settings.is_frozen) = (retention, keep_deleted, true);
        drop(settings);
        let shared = Arc::new(self);
        let (retention, worker) = worker::start("versions", |waker| {
            shared.reserve.wake_on_need(waker.clone());
            shared.waker.get_or_init(|| waker);
            let now = Instant::now();
            Schedule {
                versions: Arc::clone(&shared),
                pass_at: now,
                rested_at: now,
                check_at: now,
                is_postponed: false,
                was_frozen: true,
            }
        })?;
        Ok(VersionsTask {
            shared,
            retention,
            worker,
        })
    }

    /// Suspends or resumes the automatic removal of versions.
    pub(crate) fn set_frozen(&self, is_frozen: bool) {
        let was_frozen = std::mem::replace(&mut self.settings().is_frozen, is_frozen);
        if let Some(waker) = self.waker.get().filter(|_| was_frozen != is_frozen) {
            waker.wake_by_ref();
        }
    }

    /// Sets the mass changes, and the events whose replaced versions are kept like the last copies of deleted files.
    pub(crate) fn set_mass_changes(&self, events: Vec<(ShortId, Range<u64>)>, reports: Vec<MassReport>) {
        *self.listed.lock().unwrap_or_else(PoisonError::into_inner) = events;
        *self.reports.lock().unwrap_or_else(PoisonError::into_inner) = reports;
    }

    /// Registers this as a folder of a device, and returns the device's other running folders.
    pub(crate) fn siblings(self: &Arc<Self>, device: DeviceId) -> Vec<Arc<Self>> {
        static FOLDERS: Mutex<Vec<(DeviceId, Weak<OldVersions>)>> = Mutex::new(Vec::new());
        let mut all = FOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(_, it)| it.strong_count() > 0 && it.as_ptr() != Arc::as_ptr(self));
        let others = all.iter().filter(|(of, _)| *of == device);
        let others = others.filter_map(|(_, it)| it.upgrade()).collect();
        all.push((device, Arc::downgrade(self)));
        others
    }

    /// Returns whether a file in the folder has this content. It checks the disk, since the store of a paused or busy folder
    /// still lists deleted files.
    pub(crate) fn is_in_folder(&self, content: &ContentHash) -> bool {
        let files = self.read(|view| view.paths_with_content(content, MAX_COPIES_CHECKED));
        (files.iter().flatten()).any(|(path, row)| self.installer.has_version(path, &row.fingerprint))
    }

    /// Carries out a purge in the background and reports to the engine.
    pub(crate) fn start_purge(self: &Arc<Self>, job: PurgeJob) {
        let this = Arc::clone(self);
        tokio::task::spawn_blocking(move || {
            let outcome = this.erase(&job).unwrap_or_else(|error| {
                if error.kind() != io::ErrorKind::WouldBlock {
                    warn!(%error, "Cannot erase the versions of a purged file; will retry");
                }
                PurgeOutcome::Failed
            });
            // After a shutdown, the next start repeats the job.
            this.handle.finish_purge(job, outcome);
        });
    }

    /// Returns whether a file was edited or deleted since it was last published.
    pub(crate) fn has_changed(&self, path: &RelPath, view: &StoreView) -> bool {
        view.installed(path)
            .is_some_and(|file| !file.entry.node.is_dir() && !self.installer.stands(path, &file.fingerprint))
    }

    fn erase(&self, job: &PurgeJob) -> io::Result<PurgeOutcome> {
        // A vault may have versions that this device lacks.
        let in_vault =
            self.read(|view| VaultSetting::stored(view).map_or(0, |_| count_files(view, &job.contents)))?;
        if in_vault > job.max_files {
            return Ok(PurgeOutcome::OverLimit);
        }
        let outcome = match self.installer.erase(job)? {
            PurgeOutcome::Erased { files } => PurgeOutcome::Erased {
                files: files.max(in_vault),
            },
            outcome => outcome,
        };
        if outcome != PurgeOutcome::OverLimit {
            self.texts.erase(&job.contents)?;
            info!(
                versions = job.contents.len(),
                "Purged the past versions of a file"
            );
        }
        Ok(outcome)
    }

    fn is_outdated(&self, job: &Maintenance) -> bool {
        self.stop.load(Ordering::Relaxed) || (self.settings().is_frozen && !job.is_frozen)
    }

    /// Packs the new versions, and returns whether a full pass is due.
    fn pack_recent(&self, job: &Maintenance) -> bool {
        let kept = self.installer.kept();
        // The full pass reports an error that lasts.
        kept.has_grown() && !kept.pack_recent(job, &|| self.is_outdated(job)).unwrap_or(false)
    }

    /// Runs a full pass and returns the time that it spent on packing.
    fn maintain(&self, job: &Maintenance) -> Duration {
        let kept = self.installer.kept();
        let stop = || self.is_outdated(job);
        match kept.maintain(job, &|path| self.history(path), SystemTime::now(), &stop) {
            Ok(done) => {
                let own = self.own_saves().map_or(0, |(copies, _)| copies.bytes);
                self.reserve.set_old_versions(done.disk_bytes + own);
                if done.removed.files > 0 {
                    info!(
                        files = done.removed.files,
                        bytes = done.removed.bytes,
                        "Removed old versions"
                    );
                }
                done.packing_time
            }
            Err(error) => {
                warn!(path = %kept.path().display(), %error, "Cannot clean up old versions");
                Duration::ZERO
            }
        }
    }

    fn maintain_saves(&self, job: &Maintenance) {
        let is_in_folder = |content: &_| {
            self.read(|view| view.path_with_content(content).is_some())
                .unwrap_or(true)
        };
        let (kept, stop) = (self.installer.kept(), || self.is_outdated(job));
        if let Err(error) = kept.maintain_saves(job, &is_in_folder, SystemTime::now(), &stop) {
            warn!(%error, "Cannot clean up the copies of own saves");
        }
    }

    fn expire_texts(&self, keep: Duration) -> io::Result<()> {
        self.texts.expire(keep, |content| {
            self.read(|view| view.path_with_content(content).is_some())
                .unwrap_or(true)
        })
    }

    fn history(&self, path: &RelPath) -> io::Result<Vec<Option<ContentHash>>> {
        let mut versions = self.read(|view| view.versions_of(path))?;
        versions.sort_by_key(|version| (version.order(), version.dot));
        let listed = self.listed.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(contents(&versions, &listed))
    }

    fn read<T>(&self, read: impl FnOnce(&StoreView) -> T) -> io::Result<T> {
        let view = self.view.lock().unwrap_or_else(PoisonError::into_inner);
        let result = read(&view);
        if view.failed() {
            return Err(io::Error::other("cannot read the database"));
        }
        Ok(result)
    }

    fn settings(&self) -> MutexGuard<'_, Maintenance> {
        self.settings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn error(&self, source: io::Error) -> ControlError {
        ControlError::Io {
            path: self.installer.kept().path().to_owned(),
            source,
        }
    }
}

/// Returns the contents of a path's versions. Its first and last write in a listed mass change also count as a deletion.
fn contents(versions: &[Version], listed: &[(ShortId, Range<u64>)]) -> Vec<Option<ContentHash>> {
    let mut losses = Vec::new();
    for (log, events) in listed {
        let is_write =
            |it: &&Version| it.dot.device == *log && events.contains(&it.dot.seq) && it.origins.is_empty();
        let mut writes = versions.iter().filter(is_write).map(|it| it.dot);
        losses.extend(writes.next().into_iter().chain(writes.next_back()));
    }
    let contents = versions.iter().flat_map(|version| {
        let loss = losses.contains(&version.dot).then_some(None);
        loss.into_iter().chain([version.node().and_then(Node::content)])
    });
    contents.collect()
}

/// Decides when a pass runs.
struct Schedule {
    versions: Arc<OldVersions>,
    /// The next periodic pass.
    pass_at: Instant,
    /// The earliest full pass for new versions.
    rested_at: Instant,
    /// The earliest check for work, and whether one was requested before then.
    check_at: Instant,
    is_postponed: bool,
    was_frozen: bool,
}

impl Job for Schedule {
    type Command = Retention;

    fn step(&mut self, retention: Option<Retention>, _: &Receiver<Retention>) -> ControlFlow<()> {
        let (versions, now) = (&*self.versions, Instant::now());
        if versions.stop.load(Ordering::Relaxed) {
            return ControlFlow::Break(());
        }
        if let Some(retention) = retention {
            versions.settings().retention = retention;
            (self.pass_at, self.check_at) = (now, now);
        }
        self.is_postponed = now < self.check_at;
        if self.is_postponed {
            return ControlFlow::Continue(());
        }
        let mut job = versions.settings().clone();
        (job.reserve, job.needs) = (versions.reserve.get(), versions.reserve.take_needs());
        let has_thawed = std::mem::replace(&mut self.was_frozen, job.is_frozen) && !job.is_frozen;
        let is_periodic = has_thawed || self.pass_at <= now;
        if is_periodic || !job.needs.is_empty() || (versions.pack_recent(&job) && self.rested_at <= now) {
            let began = Instant::now();
            let packing_time = versions.maintain(&job);
            self.rested_at =
                Instant::now() + (began.elapsed().saturating_sub(packing_time) * REST_FACTOR).min(MAX_REST);
        }
        if is_periodic {
            self.pass_at = now + PASS_INTERVAL;
            versions.maintain_saves(&job);
            if !job.is_frozen
                && let Err(error) = versions.expire_texts(job.retention.keep)
            {
                warn!(%error, "Cannot remove expired merge ancestors");
            }
        }
        self.check_at = Instant::now() + CHECK_INTERVAL;
        ControlFlow::Continue(())
    }

    fn due(&mut self) -> Option<Instant> {
        let is_pending = self.is_postponed || self.versions.installer.kept().may_need_maintenance();
        Some(if is_pending {
            self.check_at
        } else {
            self.pass_at.max(self.check_at)
        })
    }
}

impl OldVersions {
    /// Returns the disk usage of the versions, and how long they are kept. Blocks.
    pub(crate) fn usage(&self) -> Result<(Usage, Duration), ControlError> {
        let retention = self.settings().retention;
        let usage = self
            .installer
            .kept()
            .usage(retention.max_size, &|path| self.history(path));
        Ok((usage.map_err(|error| self.error(error))?, retention.keep))
    }

    /// Returns the disk usage of the copies of own saves, and their budget. Blocks.
    pub(crate) fn own_saves(&self) -> Result<(Purged, u64), ControlError> {
        let usage = self.installer.kept().saves().map(Saves::usage).transpose();
        Ok(usage.map_err(|error| self.error(error))?.unwrap_or_default())
    }

    /// Returns `[versions] keep_deleted`.
    pub(crate) fn keeps_deleted(&self) -> bool {
        self.settings().keep_deleted
    }

    /// Removes versions. Blocks.
    pub(crate) fn prune(&self, prune: &Prune) -> Result<Purged, ControlError> {
        let pruned = self.installer.kept().prune(prune, &|path| self.history(path));
        pruned.map_err(|error| self.error(error))
    }

    /// Returns the other files that lose an old version when these paths are purged, since it has the same bytes. Blocks.
    pub(crate) fn also_purged(&self, paths: &[RelPath]) -> Result<Vec<RelPath>, ControlError> {
        let found = self.read(|view| {
            let current = |path: &RelPath| {
                let state = view.path_state(path).unwrap_or_default();
                Vec::from_iter(state.standing().filter_map(Version::node).cloned())
            };
            let exempt: Vec<_> = paths.iter().flat_map(current).collect();
            let versions = paths.iter().flat_map(|path| view.versions_of(path));
            let mut past: Vec<_> = versions.filter_map(|it| it.node().cloned()).collect();
            past.retain(|node| node.size() > 0 && node.content().is_some() && !exempt.contains(node));
            let mut others = view.paths_with_any_version(&past);
            others.retain(|other| {
                let (has, versions) = (current(other), view.versions_of(other));
                let mut nodes = versions.iter().filter_map(Version::node);
                !paths.contains(other) && nodes.any(|node| past.contains(node) && !has.contains(node))
            });
            others
        });
        found.map_err(|error| self.error(error))
    }

    /// Returns the held and the listed mass changes.
    pub(crate) fn mass_changes(&self) -> Vec<MassReport> {
        self.reports
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}
