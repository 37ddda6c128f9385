//! Previews and reports purges (see [`purging`](crate::engine::purging)).

use crate::engine::SyncEngine;
use crate::engine::folder::purges::state::Order;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::purging::{PurgePreview, PurgeReport, PurgeStage};
use crate::engine::io::{CommandError, StateView};
use crate::rel_path::RelPath;

impl SyncEngine {
    /// Returns what a purge of a file would do.
    ///
    /// # Errors
    /// If this device is not an admin, a mass change is held, or the file has no past versions.
    pub fn preview_purge(&self, path: &RelPath, view: &dyn StateView) -> Result<PurgePreview, CommandError> {
        Ok(self
            .parts
            .folder
            .plan_purge(path, &self.parts.global, self.store(view))?
            .1)
    }

    /// Returns the number of purges that wait for this device's user.
    #[must_use]
    pub fn held_purges(&self) -> usize {
        self.parts
            .purges
            .orders
            .iter()
            .filter(|order| order.stage == PurgeStage::Held)
            .count()
    }

    /// Returns whether old versions must not be removed automatically, because the ledger is incomplete or an undo may need them.
    #[must_use]
    pub fn needs_all_versions(&self) -> bool {
        self.parts.folder.state.phase == Phase::CatchingUp
            || self.parts.folder.has_mass_change(&self.parts.global)
    }

    /// Returns the known purges, oldest first.
    #[must_use]
    pub fn purges(&self) -> Vec<PurgeReport> {
        let replica = &self.parts.global.replica;
        let report = |order: &Order| {
            let members = replica
                .group
                .iter()
                .flat_map(|group| group.members())
                .map(|(device, ..)| *device);
            let (confirmed, waiting) = members.partition(|device| {
                if *device == replica.me {
                    order.stage == PurgeStage::Erased
                        && !self.parts.purges.awaits_vault(order, &self.parts.global)
                } else {
                    order.confirmed.contains(device)
                }
            });
            PurgeReport {
                id: order.id,
                path: order.purge.path.clone(),
                author: order.author,
                time_ms: order.hlc.wall_ms(),
                stage: order.stage,
                confirmed,
                waiting,
            }
        };
        self.parts.purges.orders.iter().map(report).collect()
    }
}
