//! Holds back new and truncated files that are still being written, so that a stalled copy is not synced half-finished.
//!
//! The watcher tracks these files. The scanner still reads them, but the engine does not publish them.

use std::collections::BTreeSet;
use std::sync::Arc;

use p2p_sync_core::engine::{Fact, Input, LocalChange, StateView as _, WriteEvidence};
use p2p_sync_core::rel_path::RelPath;

use super::{EventLoop, LoopError, time_zone};
use crate::watcher::FileWatcher;

/// Answers the engine's questions about suspect files from the watcher's events.
struct Witness(Arc<FileWatcher>);

impl WriteEvidence for Witness {
    fn written_at(&self, path: &RelPath, recorded_at: &RelPath) -> Option<i64> {
        self.0.written_at(path, recorded_at)
    }

    fn touched_at(&self, path: &RelPath, since: i64) -> Option<i64> {
        self.0.touched_at(path, since)
    }

    fn is_linked(&self, path: &RelPath) -> bool {
        self.0.is_linked(path)
    }
}

impl EventLoop {
    /// Passes the scanner's changes to the engine. Unfinished files are marked before their changes and finished ones
    /// after them: any earlier change shows a part of the file.
    pub(super) fn changed(&mut self, changes: Vec<LocalChange>) -> Result<(), LoopError> {
        let mut now = self.unfinished.clone();
        for change in &changes {
            let is_dir = change
                .after
                .as_ref()
                .is_some_and(|after| after.entry.node.is_dir());
            if !is_dir {
                now.retain(|path| !path.is_below(&change.path));
            }
            if let Some(after) = &change.after {
                let recorded = || Some(self.services.view.installed(&change.path)?.entry.node.size());
                (self.services.watcher).note_size(&change.path, after.entry.node.size(), recorded);
            }
            if change.after.is_some() && self.services.watcher.is_unfinished(&change.path) {
                now.insert(change.path.clone());
            } else {
                now.remove(&change.path);
            }
        }
        self.set_unfinished(now.union(&self.unfinished).cloned().collect())?;
        self.record(Fact::UtcOffset(time_zone::utc_offset()));
        let evidence = Box::new(Witness(self.services.watcher.clone()));
        self.input(Input::LocalChanges(changes, Some(evidence)))?;
        self.set_unfinished(now)
    }

    /// Removes finished files without a further change, once a full scan has passed them.
    pub(super) fn drop_unfinished(&mut self) -> Result<(), LoopError> {
        if self.is_looking() {
            return Ok(());
        }
        let mut now = self.unfinished.clone();
        now.retain(|path| self.services.watcher.is_unfinished(path));
        self.set_unfinished(now)
    }

    fn set_unfinished(&mut self, now: BTreeSet<RelPath>) -> Result<(), LoopError> {
        if now == self.unfinished {
            return Ok(());
        }
        self.unfinished.clone_from(&now);
        self.input(Input::Unfinished(now))
    }
}
