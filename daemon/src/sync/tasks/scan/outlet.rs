//! Passes the changes of one scan to the engine, after the ignore rules that were written before or along with them, and without
//! deletions that may be the first half of a save.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::ignore::MovedPattern;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::{IgnoreError, RuleSource, Rules};
use tokio::sync::mpsc;

use super::{Committed, Copiers, Saving, ScanEvent, ScanReport, ScanWorker, Scanner, send};
use crate::watcher::FileWatcher;

pub(super) struct Outlet<'s> {
    scanner: &'s Scanner,
    events: mpsc::Sender<ScanEvent>,
    watcher: Option<Arc<FileWatcher>>,
    committed: Option<Arc<Committed>>,
    saving: Option<Arc<(Saving, Copiers)>>,
    stop: Arc<AtomicBool>,
    rules: Arc<Rules>,
    source: RuleSource,
    moved: Vec<MovedPattern>,
    rules_stamp: u64,
    postponed: Vec<RelPath>,
}

impl<'s> Outlet<'s> {
    pub(super) fn of(worker: &ScanWorker, scanner: &'s Scanner) -> Self {
        Self {
            scanner,
            events: worker.events.clone(),
            watcher: worker.watcher.clone(),
            committed: worker.committed.clone(),
            saving: worker.saving.clone(),
            stop: worker.stop.clone(),
            rules: worker.rules.clone(),
            source: worker.source.clone(),
            moved: worker.moved.clone(),
            rules_stamp: worker.rules_stamp,
            postponed: Vec::new(),
        }
    }

    pub(super) fn send(&mut self, mut changes: Vec<LocalChange>) {
        if let Some(watcher) = &self.watcher {
            self.postponed.extend(watcher.take_early_deletions(&mut changes));
            let is_new =
                |change: &LocalChange| change.after.is_some() && !self.scanner.is_recorded(&change.path);
            if changes.iter().any(is_new) {
                watcher.find_missed_writers(&changes);
                watcher.wait_for_burst();
            }
        }
        let answers = self.committed.as_ref().map(|it| it.check(&changes, &self.stop));
        if let Some(answers) = answers.filter(|answers| !answers.is_empty()) {
            let _ = self.events.blocking_send(ScanEvent::Committed(answers));
        }
        let found = changes.iter().filter(|change| change.after.is_some());
        if self.source.find_nested(found.map(|change| &change.path)).is_err() {
            self.postponed.extend(changes.drain(..).map(|change| change.path));
        }
        let stamp = self.source.stamp();
        if std::mem::replace(&mut self.rules_stamp, stamp) != stamp {
            // The worker reports a failure with its next command.
            let _ = send_rules(&self.source, &self.moved, &mut self.rules, &self.events);
        }
        let publish = |changes| send(&self.events, changes);
        let is_unfinished = |path: &RelPath| self.watcher.as_ref().is_some_and(|it| it.is_unfinished(path));
        match self.saving.as_deref() {
            _ if changes.is_empty() => {}
            Some((saving, copiers)) => saving.keep(
                changes,
                &self.rules,
                &is_unfinished,
                (copiers, &self.stop),
                publish,
            ),
            None => publish(changes),
        }
    }

    /// Adds the postponed deletions to the paths that are scanned again.
    pub(super) fn finish(self, mut report: ScanReport) -> ScanReport {
        report.retry.extend(self.postponed);
        report
    }
}

/// Reads the ignore rules, and passes them to the event loop. If that fails, the current ones stay and new files are withheld.
pub(super) fn send_rules(
    source: &RuleSource,
    moved: &[MovedPattern],
    current: &mut Arc<Rules>,
    events: &mpsc::Sender<ScanEvent>,
) -> Result<(), IgnoreError> {
    let read_at = Instant::now();
    let (rules, result) = match source.read().and_then(|rules| rules.following(moved)) {
        Ok(rules) => (rules, Ok(())),
        Err(error) => (current.outdated()?, Err(error)),
    };
    *current = Arc::new(rules);
    let _ = events.blocking_send(ScanEvent::Rules(current.clone(), read_at));
    result
}
