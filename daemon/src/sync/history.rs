//! The jobs that read a folder's past or change its files for a user. Each has its own type, and all share one [`Source`].
//!
//! A job reads the store and the old versions directly. It asks the event loop for everything else, since only the loop
//! drives the engine, the fetcher and the installer. The scanner reports a file that a job has written like any edit.
//!
//! A crash interrupts a restore between two files. Restored files stay, and the files they replaced are kept.

pub(crate) mod ancestors;
mod availability;
mod browsing;
pub(crate) mod choice;
mod conflicts;
mod events;
mod file_actions;
pub(crate) mod git;
pub(crate) mod group_rules;
mod inventory;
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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::purging::{PurgeJob, PurgeOutcome};
use p2p_sync_core::engine::{Cause, FetchFailure, InstallJob, PeerStatus};
use p2p_sync_core::ids::{ContentHash, DeviceId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::{RestoreJob, RestoreOutcome};
use tokio::sync::oneshot;

pub(crate) use self::ancestors::AncestorCache;
use self::ancestors::AncestorKeeper;
use self::availability::Availability;
use self::choice::SelectionAsk;
use self::choice::SelectiveSync;
use self::conflicts::Conflicts;
use self::file_actions::FileActions;
use self::git::GitRepair;
use self::group_rules::GroupRules;
use self::inventory::Inventory;
pub(crate) use self::inventory::installed_size;
pub(crate) use self::merge_program::Mergers;
pub(crate) use self::merging::MergeAsk;
use self::merging::Merges;
pub(crate) use self::quarantine::HeldDecision;
use self::quarantine::Quarantine;
use self::rewind::Rewinder;
pub(crate) use self::source::Source;
use self::tree::Tree;
use self::uploads::Uploads;
use self::versions::Versions;
use crate::sync::api::history::Content;
use crate::sync::api::rewind::RewindAsk;
use crate::sync::api::{PurgeCommand, ReplyTo, WhyAnswer};
use p2p_sync_daemon_store::StoreWriter;
use p2p_sync_daemon_transfer::Holdings;

type Answers = oneshot::Receiver<BTreeMap<DeviceId, Holdings>>;

/// A task's request to the event loop.
#[derive(Debug)]
pub(crate) enum Ask {
    /// Get a content into the temporary directory and hold it there.
    Get {
        content: ContentHash,
        size: u64,
        reply: oneshot::Sender<Result<(), FetchFailure>>,
    },
    /// Hold it no longer.
    Release(ContentHash),
    /// Ask the members which of these contents they have. The reply has all other members, and their answers within `limit`.
    Survey {
        contents: BTreeSet<Content>,
        limit: Duration,
        reply: oneshot::Sender<(Vec<PeerStatus>, Answers)>,
    },
    Rewind(RewindAsk),
    /// Take a step of a merge.
    Merge(Box<MergeAsk>),
    /// Pass on a request about purges.
    Purge(PurgeCommand),
    /// Report the result of a purge.
    Purged(Box<PurgeJob>, PurgeOutcome),
    /// Remove a content that the task itself provided, unless it is needed.
    Drop(ContentHash),
    /// Put versions at their paths.
    Restore {
        jobs: Vec<RestoreJob>,
        reply: oneshot::Sender<Result<Vec<RestoreOutcome>, String>>,
    },
    /// Make changes in the folder as its user.
    Change {
        jobs: Vec<InstallJob>,
        reply: oneshot::Sender<Result<Vec<RestoreOutcome>, String>>,
    },
    /// Decide about the held entries of removed devices, and return their paths.
    DecideHeld(HeldDecision, ReplyTo<Vec<RelPath>>),
    /// Have these paths looked at.
    Rescan(Vec<RelPath>),
    /// Act on selective sync or the ignore rules.
    Selection(SelectionAsk),
    /// Return the role in which each event was made; an event is named by its log and its number in it.
    Roles {
        events: Vec<(ShortId, u64)>,
        reply: oneshot::Sender<Vec<Option<Role>>>,
    },
    /// Explain a path; fail if a change of it would not be published.
    Writable {
        path: RelPath,
        reply: ReplyTo<WhyAnswer>,
    },
    /// Return the ignore rules, if they have been read.
    Rules(oneshot::Sender<Option<Arc<Rules>>>),
    /// Return whether old versions are kept at all.
    KeepsVersions(oneshot::Sender<bool>),
    /// Explain a path.
    Why {
        path: RelPath,
        reply: ReplyTo<WhyAnswer>,
    },
    /// Return the name of another device, or its short id.
    Name {
        device: DeviceId,
        reply: oneshot::Sender<String>,
    },
    /// Return what stands between a path and what the group wants there.
    Cause {
        path: RelPath,
        reply: oneshot::Sender<Cause>,
    },
}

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

/// Contents that tasks hold or wait for, as the event loop sees them.
#[derive(Debug, Default)]
pub(crate) struct ContentRequests {
    contents: BTreeMap<ContentHash, Want>,
}

#[derive(Debug, Default)]
struct Want {
    holders: usize,
    waiting: Vec<oneshot::Sender<Result<(), FetchFailure>>>,
}

impl ContentRequests {
    /// Records a task that waits for a content.
    pub(crate) fn add(&mut self, content: ContentHash, reply: oneshot::Sender<Result<(), FetchFailure>>) {
        let want = self.contents.entry(content).or_default();
        want.holders += 1;
        want.waiting.push(reply);
    }

    /// Returns whether a task holds a content or waits for it.
    pub(crate) fn contains(&self, content: &ContentHash) -> bool {
        self.contents.contains_key(content)
    }

    /// Returns whether a content is still being fetched for a task.
    pub(crate) fn is_awaited(&self, content: &ContentHash) -> bool {
        self.contents
            .get(content)
            .is_some_and(|want| !want.waiting.is_empty())
    }

    /// Sends the outcome of a content to the tasks that wait for it.
    pub(crate) fn answer(&mut self, content: &ContentHash, result: &Result<(), FetchFailure>) {
        let want = self.contents.get_mut(content);
        for reply in want
            .map(|want| std::mem::take(&mut want.waiting))
            .unwrap_or_default()
        {
            // A task that went away lets go of it by itself.
            let _ = reply.send(result.clone());
        }
    }

    /// Records that a task lets go of a content; returns whether it was the last.
    pub(crate) fn release(&mut self, content: &ContentHash) -> bool {
        let Some(want) = self.contents.get_mut(content) else {
            return false;
        };
        want.holders = want.holders.saturating_sub(1);
        if want.holders > 0 {
            return false;
        }
        self.contents.remove(content);
        true
    }
}
