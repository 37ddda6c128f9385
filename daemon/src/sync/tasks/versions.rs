//! The thread that maintains old versions and the cache of merge ancestors, and the requests that remove from both.
//!
//! A pass runs hourly, after files were replaced, and when a write was refused for lack of disk space.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::purging::{PurgeJob, PurgeOutcome};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::free_space::SharedReserve;
use p2p_sync_folder::installer::{Installer, Maintenance, Prune, Purged, Retention, Usage};
use tokio::sync::mpsc::UnboundedSender;
use tracing::{info, warn};

use crate::store::StoreView;
use crate::sync::api::{ControlError, PurgeCommand, VersionsBackend};
use crate::sync::history::{Ask, LastTexts};

/// The maximum time between two passes.
const PASS_INTERVAL: Duration = Duration::from_secs(3600);
/// The time between two checks for work.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// A pass lists all versions. Unless disk space is short, the next one waits this many times as long as that took.
const REST_FACTOR: u32 = 30;
/// The maximum of that wait.
const MAX_REST: Duration = Duration::from_secs(300);

/// Everything that holds the bytes of past versions.
#[derive(Debug)]
pub(crate) struct OldVersions {
    installer: Arc<Installer>,
    view: Mutex<StoreView>,
    texts: LastTexts,
    reserve: SharedReserve,
    asks: UnboundedSender<Ask>,
    settings: Mutex<Maintenance>,
    stop: AtomicBool,
}

/// The thread's handles.
#[derive(Debug)]
pub(crate) struct VersionsTask {
    pub(crate) shared: Arc<OldVersions>,
    retention: Sender<Retention>,
    thread: JoinHandle<()>,
}

impl VersionsTask {
    /// Returns the channel for new limits.
    pub(crate) fn retention(&self) -> Sender<Retention> {
        self.retention.clone()
    }

    /// Ends the thread and waits for it.
    pub(crate) fn end(self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        drop(self.retention);
        // The thread has no result.
        let _ = self.thread.join();
    }
}

impl OldVersions {
    pub(crate) fn new(
        installer: Arc<Installer>,
        view: StoreView,
        texts: LastTexts,
        reserve: SharedReserve,
        asks: UnboundedSender<Ask>,
    ) -> Self {
        Self {
            installer,
            view: Mutex::new(view),
            texts,
            reserve,
            asks,
            settings: Mutex::default(),
            stop: AtomicBool::new(false),
        }
    }

    /// Starts the thread. It removes nothing until [`Self::set_frozen`] allows it.
    pub(crate) fn spawn(self, retention: Retention, keep_deleted: bool) -> io::Result<VersionsTask> {
        let mut settings = self.settings();
        (settings.retention, settings.keep_deleted, settings.is_frozen) = (retention, keep_deleted, true);
        drop(settings);
        let (retention, changes) = channel();
        let shared = Arc::new(self);
        let this = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("versions".to_owned())
            .spawn(move || this.run(&changes))?;
        Ok(VersionsTask {
            shared,
            retention,
            thread,
        })
    }

    /// Suspends or resumes the automatic removal of versions.
    pub(crate) fn set_frozen(&self, is_frozen: bool) {
        self.settings().is_frozen = is_frozen;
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
            let _ = this.asks.send(Ask::Purged(Box::new(job), outcome));
        });
    }

    /// Returns whether a file was edited or deleted since it was last published.
    pub(crate) fn has_changed(&self, path: &RelPath, view: &StoreView) -> bool {
        view.installed(path)
            .is_some_and(|file| !file.entry.node.is_dir() && !self.installer.stands(path, &file.fingerprint))
    }

    fn erase(&self, job: &PurgeJob) -> io::Result<PurgeOutcome> {
        let outcome = self.installer.erase(job)?;
        if outcome != PurgeOutcome::OverLimit {
            self.texts.erase(&job.contents)?;
            info!(
                versions = job.contents.len(),
                "Purged the past versions of a file"
            );
        }
        Ok(outcome)
    }

    fn run(&self, changes: &Receiver<Retention>) {
        let (mut due, mut rested) = (Instant::now(), Instant::now());
        let mut was_frozen = true;
        while !self.stop.load(Ordering::Relaxed) {
            let mut job = self.settings().clone();
            (job.reserve, job.needs) = (self.reserve.get(), self.reserve.take_needs());
            let now = Instant::now();
            let has_thawed = std::mem::replace(&mut was_frozen, job.is_frozen) && !job.is_frozen;
            let is_periodic = has_thawed || due <= now;
            if is_periodic || !job.needs.is_empty() || (rested <= now && self.installer.kept().has_grown()) {
                let packing_time = self.maintain(&job);
                rested =
                    Instant::now() + (now.elapsed().saturating_sub(packing_time) * REST_FACTOR).min(MAX_REST);
            }
            if is_periodic {
                due = now + PASS_INTERVAL;
                if !job.is_frozen
                    && let Err(error) = self.expire_texts(job.retention.keep)
                {
                    warn!(%error, "Cannot remove expired merge ancestors");
                }
            }
            match changes.recv_timeout(CHECK_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => {}
                Ok(retention) => {
                    self.settings().retention = retention;
                    due = now;
                }
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Runs a pass and returns the time that it spent on packing.
    fn maintain(&self, job: &Maintenance) -> Duration {
        let kept = self.installer.kept();
        let stop = || self.stop.load(Ordering::Relaxed) || (self.settings().is_frozen && !job.is_frozen);
        match kept.maintain(job, &|path| self.history(path), SystemTime::now(), &stop) {
            Ok(done) => {
                self.reserve.set_old_versions(done.disk_bytes);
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

    fn expire_texts(&self, keep: Duration) -> io::Result<()> {
        self.texts.expire(keep, |content| {
            self.read(|view| view.path_with_content(content).is_some())
        })
    }

    fn history(&self, path: &RelPath) -> io::Result<Vec<Option<ContentHash>>> {
        let mut versions = self.read(|view| view.versions_of(path))?;
        versions.sort_by_key(|version| (version.order(), version.dot));
        Ok(versions.iter().map(|version| version.node()?.content()).collect())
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

impl VersionsBackend for OldVersions {
    fn usage(&self) -> Result<(Usage, Duration), ControlError> {
        let retention = self.settings().retention;
        let usage = self
            .installer
            .kept()
            .usage(retention.max_size, &|path| self.history(path));
        Ok((usage.map_err(|error| self.error(error))?, retention.keep))
    }

    fn prune(&self, prune: &Prune) -> Result<Purged, ControlError> {
        let pruned = self.installer.kept().prune(prune, &|path| self.history(path));
        pruned.map_err(|error| self.error(error))
    }

    fn send(&self, command: PurgeCommand) {
        // A command that cannot be sent drops its reply channel.
        let _ = self.asks.send(Ask::Purge(command));
    }
}
