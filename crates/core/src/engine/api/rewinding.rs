//! What a [rewind](crate::engine::rewind) needs from the engine.

use std::collections::BTreeSet;

use crate::engine::SyncEngine;
use crate::engine::io::{CommandId, StateView};
use crate::ids::DeviceId;
use crate::rel_path::RelPath;
use crate::time::Now;

/// The paths at which the folder differs from the ledger for a reason other than a transfer. Internal.
#[derive(Debug, Default)]
#[non_exhaustive]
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

#[doc(hidden)] // Internal.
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

    /// While set, the local changes that are published are marked as one rewind.
    pub const fn set_rewinding(&mut self, is_rewinding: bool) {
        self.parts.global.is_rewinding = is_rewinding;
        self.parts.folder.mass.begin_rewind();
    }

    /// Like [`Self::restore_changes`] for a device's held changes at these paths.
    pub fn restore_held(
        &mut self,
        id: CommandId,
        (device, paths): (DeviceId, BTreeSet<RelPath>),
        now: Now,
        view: &dyn StateView,
    ) {
        self.with(now, view, |parts, cx| {
            let (mass, deps) = parts.folder.split_mass();
            if let Err(error) = mass.begin_undo(id, (device, None), Some(paths), &deps, &parts.global, cx) {
                cx.reply(id, Err(error));
            }
        });
    }
}
