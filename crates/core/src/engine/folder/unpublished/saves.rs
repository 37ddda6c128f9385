//! In a folder that a file server shares, the steps of a program's save are not published one by one
//! (docs/internals/samba.md#saves).
//!
//! A file that has appeared may be a scratch file, and one that has vanished may be about to return. Both wait in the queue, where
//! the next step replaces their reports.

use std::collections::BTreeMap;

use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::engine::global::GlobalState;
use crate::engine::io::{FoundBy, LocalChange};
use crate::engine::timers::SAVE_STEP;
use crate::file_set::git::GitDir;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

#[derive(Debug, Clone)]
struct SaveStep {
    until: BootInstant,
    /// The recorded file that has left its path: this one, or the one that was moved here.
    missing: Option<RelPath>,
}

#[derive(Debug, Default)]
pub(in crate::engine) struct Saves(BTreeMap<RelPath, SaveStep>);

impl Saves {
    /// Notes the reports that may be steps of a save. `is_unfinished` names the new files that were still being written.
    pub(super) fn note(
        &mut self,
        reports: &[LocalChange],
        is_unfinished: impl Fn(&RelPath) -> bool,
        now: BootInstant,
        store: Store<'_>,
    ) {
        let until = now.after(SAVE_STEP);
        // A ref must not be published before its objects.
        let reports =
            (reports.iter()).filter(|it| GitDir::member(&it.path, |entry| store.is_live(entry)).is_none());
        for LocalChange {
            path,
            after,
            found_by,
            ..
        } in reports.clone()
        {
            let row = store.installed(path);
            let is_step = match (after, &row) {
                (Some(after), None) => after.entry.node.content().is_some(),
                (None, Some(row)) => row.entry.node.content().is_some() && row.copy_of.is_none(),
                (Some(_), Some(_)) | (None, None) => false,
            };
            let missing = row.map(|_| path.clone());
            if !is_step {
                self.end(path, until);
            } else if *found_by == FoundBy::Watcher && (!self.0.contains_key(path) || is_unfinished(path)) {
                self.0.insert(path.clone(), SaveStep { until, missing });
            }
        }
        // The target of a move waits as long as its source.
        for LocalChange { path, after, .. } in reports {
            let source = after
                .as_ref()
                .and_then(|after| store.recorded_elsewhere(path, after));
            if let Some(step) = source.and_then(|source| self.0.get(&source)) {
                self.0.insert(path.clone(), step.clone());
            }
        }
    }

    /// If a document has returned, its old file gets the time to be removed.
    fn end(&mut self, path: &RelPath, until: BootInstant) {
        let is_of_path = |step: &SaveStep| step.missing.as_ref() == Some(path);
        if self.0.remove(path).is_some_and(|step| is_of_path(&step)) {
            for step in self.0.values_mut().filter(|step| is_of_path(step)) {
                *step = SaveStep { until, missing: None };
            }
        }
    }

    /// Ends the waits that are over. A missing file waits on while a client counts as editing it.
    pub(in crate::engine) fn expire(&mut self, now: BootInstant, global: &GlobalState) {
        let is_edited = |path: &RelPath| global.editors.as_ref().is_some_and(|it| it.get(path).is_some());
        self.0.retain(|_, step| {
            if step.until <= now && step.missing.as_ref().is_some_and(is_edited) {
                step.until = now.after(SAVE_STEP);
            }
            now < step.until
        });
    }

    /// Returns whether a change waits: at its path, or because it removes the directory of one that does.
    pub(in crate::engine::folder) fn holds(&self, path: &RelPath, is_dir: bool) -> bool {
        !self.is_empty() && (self.0.contains_key(path) || (!is_dir && below(&self.0, path).next().is_some()))
    }

    pub(in crate::engine::folder) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in crate::engine::folder) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let first = self.0.values().map(|step| step.until).min();
        first.map(|at| (at, "publish what was no step of a save"))
    }
}
