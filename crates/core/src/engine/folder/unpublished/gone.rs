//! Entries below a path where the directory was removed or replaced by another one.
//!
//! The scanner reports everything that it finds missing compared with the store. Entries that it reported a moment ago are still
//! in the queue, or were recorded but not yet durable when it looked: the scanner did not know of them, and nothing else would
//! check those paths again.

use super::change::Change;
use super::{Unpublished, WaitsFor};
use crate::engine::context::path_map::below;
use crate::engine::context::{Context, Store};
use crate::engine::folder::work::Work;
use crate::engine::io::{Observed, Output};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The maximum number of paths that are remembered as recorded; for reports older than these, the paths are rescanned.
pub(super) const MAX_RECORDED: usize = 65_536;

impl Unpublished {
    /// Records the paths whose installed rows have become durable.
    pub(in crate::engine) fn persisted(&mut self, paths: Vec<RelPath>, now: BootInstant) {
        for path in paths {
            self.recorded.note(path, now);
        }
    }

    /// Returns whether a change at, above or below a path waits for a decision.
    pub(in crate::engine::folder) fn has_changes_near(&self, path: &RelPath) -> bool {
        let is_gone = |dir: RelPath| self.report(&dir).is_some_and(|change| !change.is_dir());
        self.is_waiting(path)
            || path.ancestors().any(is_gone)
            || self.guard.covers_at_or_below(path)
            || !self.known_below(path).is_empty()
    }

    /// Returns the paths below another with changes that wait for a decision.
    fn known_below(&self, path: &RelPath) -> Vec<RelPath> {
        let reasons = [
            WaitsFor::Event,
            WaitsFor::JoinChoice,
            WaitsFor::MoveSource,
            WaitsFor::Rename,
        ];
        let changes = reasons
            .into_iter()
            .flat_map(|reason| below(&self.changes[reason], path));
        changes.map(|(other, _)| other.clone()).collect()
    }

    /// Handles the consequences of a report for the entries below its path.
    pub(in crate::engine::folder) fn update_below(
        &mut self,
        path: &RelPath,
        change: &Change,
        work: &mut Work,
        cx: &mut Context<'_>,
    ) {
        match change.after.as_ref().filter(|after| after.entry.node.is_dir()) {
            None => self.report_missing_below(path, change.seen_at, work, cx),
            Some(dir) if self.is_other_dir(path, dir, cx.store()) => {
                self.rescan_known_below(path, change.seen_at, work, cx);
            }
            Some(_) => {}
        }
    }

    /// Returns whether a directory replaced the one that was last observed at a path.
    fn is_other_dir(&self, path: &RelPath, after: &Observed, store: Store<'_>) -> bool {
        let before = match self.report(path) {
            Some(waiting) => waiting.after.as_ref().map(|before| before.fingerprint.ino),
            None => store.installed(path).map(|have| have.fingerprint.ino),
        };
        before.is_some_and(|ino| ino != after.fingerprint.ino)
    }

    /// Returns the paths below another that the scanner may have missed when it read the store at `seen_at`.
    fn missed_below(
        &self,
        path: &RelPath,
        seen_at: Option<BootInstant>,
        cx: &mut Context<'_>,
    ) -> Vec<RelPath> {
        let mut missed = self.known_below(path);
        missed.extend(cx.store().installed_below(Some(path)));
        if let Some(seen_at) = seen_at {
            let recorded = &self.recorded;
            missed.extend(recorded.below_since(path, seen_at).cloned());
            if recorded.has_forgotten(seen_at) {
                cx.emit_now(Output::Rescan(vec![path.clone()]));
            }
        }
        missed
    }

    /// Reports everything below a path as missing. Paths with an install in progress are rescanned when that has ended.
    pub(super) fn report_missing_below(
        &mut self,
        path: &RelPath,
        seen_at: Option<BootInstant>,
        work: &mut Work,
        cx: &mut Context<'_>,
    ) {
        work.installs_mut().rescan_below_after(path);
        let mut missed = self.missed_below(path, seen_at, cx);
        missed.retain(|path| !self.guard.holds(path));
        for path in missed {
            self.add(path, Change::seen(None, seen_at), None, cx.now.boot);
        }
    }

    /// Requests a rescan, by name, of all known paths below a path.
    fn rescan_known_below(
        &mut self,
        path: &RelPath,
        seen_at: Option<BootInstant>,
        work: &mut Work,
        cx: &mut Context<'_>,
    ) {
        work.installs_mut().rescan_below_after(path);
        let paths = self.missed_below(path, seen_at, cx);
        if !paths.is_empty() {
            cx.emit_now(Output::Rescan(paths));
        }
    }
}
