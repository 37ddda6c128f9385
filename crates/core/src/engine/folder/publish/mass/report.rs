//! Reports on the outcome of a restore.

use std::collections::BTreeSet;

use super::MassChanges;
use super::change::{Change, Effect, Kind};
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::io::{
    CommandError, CommandId, Output, Reply, RestoreFailure, RestoreOutcome, RestoreReport,
};
use crate::engine::merge::Merge;
use crate::ids::DeviceId;
use crate::ledger::Item;
use crate::rel_path::RelPath;

/// The number of reports that are kept for callers.
const MAX_REPORTS: usize = 4;

impl MassChanges {
    pub(in crate::engine) fn reply_with_report(
        &mut self,
        id: CommandId,
        mut report: RestoreReport,
        cx: &mut Context<'_>,
    ) {
        let has_failed = report
            .iter()
            .any(|(_, outcome)| matches!(outcome, RestoreOutcome::Failed(_)));
        let error = CommandError::Invalid("Some files could not be restored");
        let reply = if has_failed { Err(error) } else { Ok(Reply::Done) };
        cx.emit(Output::Reply { id, reply });
        report.sort_by(|a, b| a.0.cmp(&b.0));
        if self.reports.len() >= MAX_REPORTS {
            self.reports.pop_first();
        }
        self.reports.insert(id, report);
    }
}

impl Change {
    /// Returns the path to which the replaced content was moved.
    fn moved_to(&self, path: &RelPath, store: Store<'_>) -> Option<RelPath> {
        let deletions = store.path_state(path)?.heads_with(None);
        deletions.into_iter().find_map(|dot| match store.item_at(dot)? {
            Item::Del { moved_to, .. } => {
                moved_to.filter(|to| !store.versions_with(to, &self.before.node).is_empty())
            }
            _ => None,
        })
    }

    pub(in crate::engine) fn report_restored(&self, path: &RelPath, report: &mut RestoreReport) {
        let outcome = match self.kind {
            _ if self.keep_both => RestoreOutcome::KeptBoth,
            Kind::Deletion => RestoreOutcome::Undeleted,
            Kind::Rewrite => RestoreOutcome::Reverted,
        };
        report.push((path.clone(), outcome));
        if self.lost_copy {
            report.push((path.clone(), RestoreOutcome::Failed(RestoreFailure::ConflictCopy)));
        }
    }
}

impl Folder {
    /// Lists the files in a device's bursts that a restore does not touch.
    pub(in crate::engine) fn left_alone(
        &self,
        device: DeviceId,
        merge: &Merge,
        store: Store<'_>,
    ) -> RestoreReport {
        let mass = &self.mass;
        let mut report = Vec::new();
        for (_, tracker) in mass.trackers_of(device, merge) {
            let changes = tracker.bursts().flat_map(|burst| &burst.changes);
            let files =
                changes.filter(|(_, change)| tracker.is_unanswered(change) && !change.before.node.is_dir());
            for path in files.map(|(path, _)| path).collect::<BTreeSet<_>>() {
                match tracker.change(path) {
                    None if tracker.relocated.old_paths.contains(path) => {}
                    None => report.push((path.clone(), RestoreOutcome::Unrelated)),
                    Some(change) if mass.effect(&change, path, store) == Effect::Superseded => {
                        let outcome = change
                            .moved_to(path, store)
                            .map_or(RestoreOutcome::Superseded, RestoreOutcome::Moved);
                        report.push((path.clone(), outcome));
                    }
                    Some(_) => {}
                }
            }
        }
        report
    }
}
