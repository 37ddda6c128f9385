//! The handles through which callers reach a running folder.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use p2p_sync_core::engine::merging::MergeRecord;
use p2p_sync_core::engine::{MassReport, Notification};
use p2p_sync_core::ids::ShortId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::{Prune, Purged, Usage};
use tokio::sync::{broadcast, mpsc, watch};

use super::{ControlCommand, ControlError, PurgeCommand, StatusSnapshot};

/// Commands that may wait for the event loop. Each belongs to a call that waits, so more would only wait longer.
pub(crate) const COMMAND_QUEUE: usize = 64;

/// Notifications buffered for a slow watcher; one that falls further behind receives the number of dropped ones.
pub(crate) const NOTIFICATION_QUEUE: usize = 1_024;

/// A caller's ends of the channels to the event loop.
#[derive(Debug, Clone)]
pub(crate) struct Backend {
    /// Takes commands; make it with room for [`COMMAND_QUEUE`].
    pub commands: mpsc::Sender<ControlCommand>,
    /// The newest snapshot.
    pub status: watch::Receiver<Arc<StatusSnapshot>>,
    /// Notifications; each watcher subscribes. Its capacity is [`NOTIFICATION_QUEUE`].
    pub notifications: broadcast::Sender<Notification>,
}

/// Looks up and undoes merges.
pub(crate) trait MergeBackend: Send + Sync {
    /// Returns the recent merges, newest first, without blocking.
    fn recent(&self) -> Vec<MergeRecord>;

    /// Returns the merges of a file and their undos, oldest first.
    fn merges_of(
        self: Arc<Self>,
        path: RelPath,
    ) -> BoxFuture<'static, Result<Vec<MergeRecord>, ControlError>>;

    /// Undoes the merge with this version id, or the last merge of `path` if the id is empty.
    fn unmerge(
        self: Arc<Self>,
        path: Option<RelPath>,
        version: String,
        name_for: NameFor,
    ) -> BoxFuture<'static, Result<Unmerged, ControlError>>;
}

/// Returns the name for a device's version of a file; `None` if no valid name exists.
pub(crate) type NameFor = Box<dyn Fn(&RelPath, ShortId) -> Option<RelPath> + Send + Sync>;

/// The result of [`MergeBackend::unmerge`].
#[derive(Debug)]
pub(crate) struct Unmerged {
    pub(crate) path: RelPath,
    pub(crate) is_restored: bool,
    pub(crate) files: Vec<RelPath>,
}

/// A merge in the words that clients use for it, for the log.
#[derive(Debug)]
pub(crate) struct MergeText {
    pub(crate) sentence: String,
    pub(crate) version: String,
}

/// Measures and removes old versions.
pub(crate) trait VersionsBackend: Send + Sync {
    /// Returns the disk usage of the versions, and how long they are kept. Blocks.
    fn usage(&self) -> Result<(Usage, Duration), ControlError>;
    /// Returns the disk usage of the copies of own saves, and their budget. Blocks.
    fn own_saves(&self) -> Result<(Purged, u64), ControlError>;
    /// Returns `[versions] keep_deleted`.
    fn keeps_deleted(&self) -> bool;
    /// Removes versions. Blocks.
    fn prune(&self, prune: &Prune) -> Result<Purged, ControlError>;
    /// Returns the other files that lose an old version when these paths are purged, since it has the same bytes. Blocks.
    fn also_purged(&self, paths: &[RelPath]) -> Result<Vec<RelPath>, ControlError>;
    /// Returns the held and the listed mass changes.
    fn mass_changes(&self) -> Vec<MassReport>;
    /// Passes a command to the engine.
    fn send(&self, command: PurgeCommand);
}
