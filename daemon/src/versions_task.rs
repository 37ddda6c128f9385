//! The maintenance thread for old versions: fills in missing content hashes and enforces the age and size
//! limits, hourly and after many replacements.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use p2p_sync_core::rel_path::RelPath;
use tracing::{info, warn};

use crate::installer::{Installer, Kept, Retention};

/// The time between two periodic purges.
const PURGE_INTERVAL: Duration = Duration::from_secs(3600);
/// The time between two checks for new old versions.
const GROWTH_INTERVAL: Duration = Duration::from_secs(10);

/// The thread's handles.
#[derive(Debug)]
pub(crate) struct VersionsTask {
    retention: Sender<Retention>,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl VersionsTask {
    /// Returns the way to change what is old_versions; to be dropped before [`VersionsTask::end`].
    pub(crate) fn retention(&self) -> Sender<Retention> {
        self.retention.clone()
    }

    /// Ends the thread and waits for it. Blocks for as long as it takes to read a block or remove a file.
    pub(crate) fn end(self) {
        self.stop.store(true, Ordering::Relaxed);
        drop(self.retention);
        // It has nothing to hand over.
        let _ = self.thread.join();
    }
}

/// Starts the thread. With `keep_deleted` the last versions of files that are not in the folder any more stay for good.
pub(crate) fn spawn(
    installer: Arc<Installer>,
    retention: Retention,
    keep_deleted: bool,
) -> std::io::Result<VersionsTask> {
    let (sender, changes) = channel();
    let stop = Arc::new(AtomicBool::new(false));
    let stopping = stop.clone();
    let thread = std::thread::Builder::new()
        .name("versions".to_owned())
        .spawn(move || run(&installer, retention, keep_deleted, &changes, &stopping))?;
    Ok(VersionsTask {
        retention: sender,
        stop,
        thread,
    })
}

fn run(
    installer: &Installer,
    mut retention: Retention,
    keep_deleted: bool,
    changes: &Receiver<Retention>,
    stop: &AtomicBool,
) {
    let old_versions = &installer.kept();
    let mut next = Instant::now();
    loop {
        if next <= Instant::now() || old_versions.has_grown() {
            next = Instant::now() + PURGE_INTERVAL;
            let spared = match keep_deleted {
                true => old_versions.last_of_deleted(|path| installer.is_taken(path)),
                false => Ok(BTreeSet::new()),
            };
            purge(old_versions, &retention, spared);
            if let Err(error) = old_versions.complete(&|| stop.load(Ordering::Relaxed)) {
                warn!(path = %old_versions.path().display(), %error, "Cannot read old versions");
            }
        }
        match changes.recv_timeout(GROWTH_INTERVAL) {
            Err(RecvTimeoutError::Timeout) => {}
            Ok(changed) => {
                retention = changed;
                next = Instant::now();
            }
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn purge(old_versions: &Kept, retention: &Retention, spared: io::Result<BTreeSet<RelPath>>) {
    // Without knowing what to spare nothing is removed.
    match spared.and_then(|spared| old_versions.purge_but(retention, &spared, SystemTime::now())) {
        Ok(purged) if purged.files > 0 => {
            info!(files = purged.files, bytes = purged.bytes, "Removed old versions");
        }
        Ok(_) => {}
        Err(error) => warn!(path = %old_versions.path().display(), %error, "Cannot remove old versions"),
    }
}
