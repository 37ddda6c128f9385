//! What a [rewind](crate::engine::rewind) needs from the engine.

use std::collections::BTreeSet;

use crate::engine::SyncEngine;
use crate::ids::DeviceId;
use crate::rel_path::RelPath;

/// The paths at which the folder differs from the ledger for a reason other than a transfer.
#[derive(Debug, Default)]
pub struct Unsettled {
    /// Missing entries whose deletion is held.
    pub missing: BTreeSet<RelPath>,
    /// Paths that keep their entry until a mass change is answered.
    pub held: BTreeSet<RelPath>,
    /// The authors of the mass changes that await an answer.
    pub questioned: Vec<DeviceId>,
    /// Local changes that wait to be published, or never will be.
    pub unpublished: BTreeSet<RelPath>,
    /// Files that stay private because a rule once ignored them.
    pub withheld: BTreeSet<RelPath>,
}

impl SyncEngine {
    /// Returns the paths that a rewind cannot treat like others.
    #[must_use]
    pub fn unsettled(&self, wall_ms: u64) -> Unsettled {
        let folder = &self.parts.folder;
        let reports = self.mass_reports(wall_ms).into_iter();
        let reported = folder.unpublished.reports().map(|(path, _)| path);
        let unpublished = reported
            .chain(self.local_only())
            .filter(|path| !self.held_deletions().contains(*path));
        Unsettled {
            missing: self.held_deletions().clone(),
            held: folder.mass.held_paths().cloned().collect(),
            questioned: reports
                .filter(|it| it.listed.is_none())
                .map(|it| it.device)
                .collect(),
            unpublished: unpublished.cloned().collect(),
            withheld: self.withheld().cloned().collect(),
        }
    }
}
