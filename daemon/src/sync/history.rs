//! The jobs that read a folder's past or change its files for a user. Each has its own type, and all share one [`Source`].
//!
//! A job reads the store and the old versions directly. For everything else it calls the event loop, which alone
//! drives the engine, the fetcher and the installer. The scanner reports a file that a job has written like any edit.
//!
//! A crash interrupts a restore between two files. Restored files stay, and the files they replaced are kept.

pub(crate) mod ancestors;
mod availability;
mod browsing;
pub(crate) mod cache;
pub(crate) mod choice;
mod conflicts;
mod events;
mod file_actions;
pub(crate) mod git;
pub(crate) mod group_rules;
mod inventory;
mod listing;
mod lookup;
mod merge_program;
mod merging;
mod parts;
mod quarantine;
mod renames;
mod rewind;
mod source;
pub(crate) mod tree;
mod unmerge;
mod uploads;
mod versions;
mod withdrawal;

use std::sync::Arc;

pub(crate) use self::ancestors::AncestorCache;
use self::ancestors::AncestorKeeper;
use self::availability::Availability;
use self::choice::SelectiveSync;
use self::conflicts::Conflicts;
use self::file_actions::FileActions;
use self::git::GitRepair;
use self::group_rules::GroupRules;
use self::inventory::Inventory;
pub(crate) use self::inventory::installed_size;
use self::listing::Listings;
pub(crate) use self::merge_program::Mergers;
use self::merging::Merges;
use self::quarantine::Quarantine;
use self::rewind::Rewinder;
pub(crate) use self::source::{Driver, Outcomes, Source};
use self::tree::Tree;
use self::uploads::Uploads;
use self::versions::Versions;
use p2p_sync_daemon_store::StoreWriter;

/// The jobs of one running folder.
#[derive(Debug)]
pub(crate) struct History {
    pub(crate) versions: Versions,
    pub(crate) tree: Tree,
    pub(crate) inventory: Inventory,
    pub(crate) availability: Availability,
    pub(crate) uploads: Uploads,
    pub(crate) file_actions: FileActions,
    pub(crate) conflicts: Conflicts,
    pub(crate) merges: Merges,
    pub(crate) ancestors: Arc<AncestorKeeper>,
    pub(crate) quarantine: Quarantine,
    pub(crate) rewinder: Rewinder,
    pub(crate) selection: SelectiveSync,
    pub(crate) listings: Listings,
    pub(crate) git: GitRepair,
    pub(crate) group_rules: GroupRules,
}

impl History {
    pub(crate) fn new(source: Source, writer: Arc<StoreWriter>, mergers: Arc<Mergers>) -> Self {
        let shared = Arc::new(source);
        let source = || Arc::clone(&shared);
        let availability = Availability { source: source() };
        let tree = Tree { source: source() };
        let merges = Merges::new(source(), Arc::clone(&mergers));
        let uploads = Uploads::new(source(), tree.clone());
        let rewinder = Rewinder {
            source: source(),
            availability: availability.clone(),
        };
        Self {
            versions: Versions::new(source(), tree.clone()),
            inventory: Inventory { source: source() },
            file_actions: FileActions {
                source: source(),
                uploads: uploads.clone(),
            },
            conflicts: Conflicts {
                source: source(),
                merges: merges.clone(),
            },
            ancestors: Arc::new(AncestorKeeper {
                source: source(),
                mergers,
            }),
            quarantine: Quarantine {
                source: source(),
                rewinder: rewinder.clone(),
                writer,
            },
            selection: SelectiveSync::new(source()),
            listings: Listings {
                source: source(),
                availability: availability.clone(),
            },
            git: GitRepair { source: source() },
            group_rules: GroupRules { source: source() },
            tree,
            availability,
            uploads,
            merges,
            rewinder,
        }
    }
}
