//! The folder on this device: local changes to publish, contents to fetch, versions to install, and ignored paths.
//!
//! [`Folder`] consists of parts, which ARCHITECTURE.md lists. A part owns its state, gets the parts that it uses as arguments
//! ([`deps`]), and never names `Folder`. Changing an installed row or a need concerns most parts, so a part returns that decision,
//! and a method of `Folder` carries it out.

mod auto_merge;
mod births;
pub(super) mod connections;
mod copies;
mod deps;
mod dir_inodes;
pub(super) mod drafts;
mod events;
pub(super) mod exclusions;
pub(super) mod explain;
pub(super) mod follow;
mod ignoring;
pub(super) mod join_progress;
pub(super) mod leases;
pub(super) mod leftovers;
mod lifecycle;
pub(super) mod local_only;
pub(super) mod locks;
pub(super) mod mass;
mod needs;
mod outdated;
mod own_events;
mod pace;
pub(super) mod publish;
pub(super) mod purges;
pub(super) mod reconcile;
mod renames;
mod repair;
pub(super) mod revived;
pub(super) mod run_state;
mod scans;
pub(super) mod scrub;
pub(super) mod selection;
mod taken_back;
pub(super) mod unaccepted;
pub(super) mod unpublished;
mod unsent;
mod vanished;
pub(super) mod work;

use std::collections::{BTreeMap, BTreeSet};

use self::auto_merge::AutoMerge;
use self::follow::Followers;
use self::ignoring::Ignoring;
use self::join_progress::JoinProgress;
use self::leases::Leasing;
use self::local_only::LocalOnly;
use self::mass::MassChanges;
use self::outdated::OutdatedFiles;
use self::pace::Pace;
use self::reconcile::Reconciler;
use self::renames::Renames;
use self::run_state::RunState;
use self::scrub::Scrub;
use self::selection::Selection;
use self::unaccepted::UnacceptedFiles;
use self::unpublished::Unpublished;
use self::unsent::Unsent;
use self::vanished::Vanished;
use self::work::Work;
use self::work::successors::Successors;
use crate::engine::io::{EngineConfig, Recovered, ScanNo};
use crate::engine::replica::dir_moves::DirMoves;
use crate::rel_path::RelPath;

/// The state of the folder on this device.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) state: RunState,
    pub(super) unpublished: Unpublished,
    pub(super) unsent: Unsent,
    pub(super) pace: Pace,
    pub(super) renames: Renames,
    pub(super) followers: Followers,
    pub(super) dir_moves: DirMoves,
    vanished: Vanished,
    pub(super) local_only: LocalOnly,
    pub(super) unaccepted: UnacceptedFiles,
    pub(super) leftovers: leftovers::Leftovers,
    pub(super) join: JoinProgress,
    pub(super) mass: MassChanges,
    pub(super) work: Work,
    pub(super) reconciler: Reconciler,
    pub(super) outdated: OutdatedFiles,
    /// Whether a file server shares the folder.
    pub(super) is_shared: bool,
    successors: Successors,
    pub(super) ignoring: Ignoring,
    pub(super) selection: Selection,
    pub(super) leasing: Leasing,
    pub(super) auto_merge: AutoMerge,
    pub(super) scrub: Scrub,
    /// Paths whose conflict copy may be ready to get its name (`global::orphans`).
    orphans: BTreeSet<RelPath>,
    /// Ignored paths at which another device's change has met a withdrawn edit.
    overtaken: BTreeSet<RelPath>,
    pub(super) lost: Option<publish::lost::LostChanges>,
    /// When the directory that this one replaces was found deleted, until its last deletions are taken back.
    pub(super) lost_at_ms: Option<u64>,
    pub(super) revived: BTreeMap<RelPath, revived::RevivedDir>,
    pub(super) installed_count: u64,
    pub(super) copies_count: u64,
    /// The newest full scan that was requested.
    pub(super) scan_no: ScanNo,
    /// Whether that scan has yet to end.
    awaits_scan: bool,
    /// The number of local changes that were not published because this device's role does not allow them.
    pub(super) rejected: u64,
    /// The last files whose edits were reverted for that reason, newest first.
    pub(super) reverted_edits: Vec<RelPath>,
    /// The minutes by which local time is ahead of UTC.
    pub(super) utc_offset: i16,
}

impl Folder {
    /// Creates the parts from the stored state.
    pub(super) fn recover(config: &EngineConfig, recovered: &Recovered) -> Self {
        let settings = &recovered.settings;
        Self {
            state: RunState::recover(settings),
            unpublished: Unpublished::recover(config.delete_guard, settings),
            unsent: Unsent::recover(settings),
            pace: Pace::default(),
            renames: Renames::recover(settings),
            followers: Followers::recover(settings),
            dir_moves: DirMoves::recover(settings),
            vanished: Vanished::default(),
            local_only: LocalOnly::default(),
            join: JoinProgress::recover(settings),
            mass: MassChanges::new(config.mass_guard, settings),
            work: Work::default(),
            reconciler: Reconciler::new(recovered.needs.clone()),
            outdated: OutdatedFiles::recover(settings),
            is_shared: false,
            successors: Successors::default(),
            ignoring: Ignoring::recover(settings),
            selection: Selection::recover(config, recovered),
            leasing: Leasing::new(config.automatic_locks),
            auto_merge: AutoMerge::recover(settings),
            scrub: Scrub::recover(settings),
            orphans: BTreeSet::new(),
            overtaken: BTreeSet::new(),
            lost: None,
            lost_at_ms: None,
            revived: BTreeMap::new(),
            installed_count: recovered.installed_count,
            copies_count: recovered.copies_count,
            scan_no: ScanNo::default(),
            awaits_scan: false,
            rejected: 0,
            reverted_edits: Vec::new(),
            unaccepted: UnacceptedFiles::default(),
            leftovers: leftovers::Leftovers::default(),
            utc_offset: 0,
        }
    }
}

#[cfg(test)]
mod tests;
