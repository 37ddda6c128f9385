//! What a [rewind](crate::engine::rewind) needs from the engine.

use std::collections::BTreeSet;

use crate::engine::SyncEngine;
use crate::engine::io::{StateView, WhyReport};
use crate::ids::{DeviceId, ShortId};
use crate::rel_path::RelPath;
use crate::time::Now;

/// The paths at which the folder differs from the ledger for a reason other than a transfer.
#[derive(Debug, Default)]
pub struct Unsettled {
    /// This device.
    pub device: Option<ShortId>,
    /// Missing entries whose deletion is held.
    pub missing: BTreeSet<RelPath>,
    /// Paths that keep their entry until a mass change is answered.
    pub held: BTreeSet<RelPath>,
    /// The authors of the mass changes that await an answer.
    pub questioned: Vec<DeviceId>,
    /// Local changes that wait to be published, or never will be.
    pub unpublished: BTreeSet<RelPath>,
    /// Local changes that are published when the folder is resumed.
    pub paused: BTreeSet<RelPath>,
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
        let queued = folder.unpublished.queue().keys();
        Unsettled {
            device: Some(self.device().short()),
            missing: self.held_deletions().clone(),
            held: folder.mass.held_paths().cloned().collect(),
            questioned: reports
                .filter(|it| it.listed.is_none())
                .map(|it| it.device)
                .collect(),
            unpublished: unpublished.cloned().collect(),
            paused: queued.filter(|_| self.is_paused()).cloned().collect(),
            withheld: self.withheld().cloned().collect(),
        }
    }
}

impl WhyReport {
    /// Explains many paths at once.
    pub fn of_all(paths: Vec<RelPath>, engine: &mut SyncEngine, now: Now, view: &dyn StateView) -> Vec<Self> {
        let mut reports = Vec::new();
        engine.with(now, view, |parts, cx| {
            let locks = parts.holding.reports(cx.now, &parts.global, cx.store());
            let explain = |path| (parts.peers).explain(path, locks.clone(), &parts.global, &parts.folder, cx);
            reports.extend(paths.into_iter().map(explain));
        });
        reports
    }
}
