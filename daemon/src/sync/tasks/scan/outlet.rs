//! Passes the changes of one scan to the engine, except for deletions that may be the first half of a save.

use std::sync::Arc;

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::rel_path::RelPath;
use tokio::sync::mpsc;

use super::{ScanEvent, ScanReport, ScanWorker, send};
use crate::watcher::FileWatcher;

pub(super) struct Outlet {
    events: mpsc::Sender<ScanEvent>,
    watcher: Option<Arc<FileWatcher>>,
    postponed: Vec<RelPath>,
}

impl Outlet {
    pub(super) fn of(worker: &ScanWorker) -> Self {
        Self {
            events: worker.events.clone(),
            watcher: worker.watcher.clone(),
            postponed: Vec::new(),
        }
    }

    pub(super) fn send(&mut self, mut changes: Vec<LocalChange>) {
        if let Some(watcher) = &self.watcher {
            self.postponed.extend(watcher.take_early_deletions(&mut changes));
        }
        if !changes.is_empty() {
            send(&self.events, changes);
        }
    }

    /// Adds the postponed deletions to the paths that are scanned again.
    pub(super) fn finish(self, mut report: ScanReport) -> ScanReport {
        report.retry.extend(self.postponed);
        report
    }
}
