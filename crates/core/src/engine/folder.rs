//! The folder on this device: local changes to publish, contents to fetch, versions to install, and ignored paths.

pub(super) mod answers;
mod births;
mod copies;
mod dir_inodes;
pub(super) mod drafts;
pub(super) mod events;
mod explain;
mod ignoring;
pub(super) mod leases;
mod lifecycle;
pub(super) mod locks;
mod merges;
mod needs;
pub(super) mod publish;
pub(super) mod purges;
pub(super) mod reconcile;
pub(super) mod run_state;
mod scans;
pub(super) mod scrub;
pub(super) mod selection;
pub(super) mod work;

use self::ignoring::Ignoring;
use self::leases::Leasing;
use self::merges::Merging;
use self::publish::Local;
use self::publish::guard::DELETIONS_HELD;
use self::publish::joiner::JOIN_COUNTS;
use self::publish::mass::MassChanges;
use self::run_state::RunState;
use self::scrub::Scrub;
use self::selection::Selection;
use self::work::Work;
use crate::engine::context::Context;
use crate::engine::io::{EngineConfig, Recovered, ScanNo};
use crate::engine::replica::{COMPARE, PRESENTED};

/// The state of the folder on this device.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) state: RunState,
    pub(super) local: Local,
    pub(super) mass: MassChanges,
    pub(super) work: Work,
    pub(super) ignoring: Ignoring,
    pub(super) selection: Selection,
    pub(super) leasing: Leasing,
    pub(super) merging: Merging,
    pub(super) scrub: Scrub,
    pub(super) installed_count: u64,
    pub(super) copies_count: u64,
    /// The newest full scan that was requested.
    pub(super) scan_no: ScanNo,
    /// Whether that scan has yet to end.
    awaits_scan: bool,
    /// The number of local changes that were not published because this device's role does not allow them.
    pub(super) rejected: u64,
}

impl Folder {
    /// Takes up the durable state.
    pub(super) fn recover(config: &EngineConfig, recovered: &Recovered) -> Self {
        let settings = &recovered.settings;

        Self {
            state: RunState::recover(settings),
            local: Local::new(
                config.delete_guard,
                settings.contains_key(DELETIONS_HELD),
                settings.get(JOIN_COUNTS),
            )
            .with_stored(settings),
            mass: MassChanges::new(config.delete_guard, settings),
            work: Work::new(recovered.needs.clone()),
            ignoring: Ignoring::recover(settings),
            selection: Selection::recover(recovered),
            leasing: Leasing::new(config.automatic_locks),
            merging: Merging::recover(settings),
            scrub: Scrub::recover(settings),
            installed_count: recovered.installed_count,
            copies_count: recovered.copies_count,
            scan_no: ScanNo::default(),
            awaits_scan: false,
            rejected: 0,
        }
    }

    /// Deletes the settings of a join, once the folder has been compared and its new files are published. Not earlier: after
    /// a restart between the two, the files must be compared again, or they would be taken for edits.
    fn forget_joining(&self, cx: &mut Context<'_>) {
        cx.pending.set_setting(COMPARE, None);
        cx.pending.set_setting(JOIN_COUNTS, None);
        cx.pending.set_setting(PRESENTED, None);
    }
}

#[cfg(test)]
mod tests;
