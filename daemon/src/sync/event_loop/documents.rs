//! Connects the loop to the task that locks open documents.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use p2p_sync_core::engine::{FolderCommand, Notification};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::counted;

use super::EventLoop;
use crate::sync::api::{ControlError, Warning, warning};
use crate::sync::documents::{Documents, LOCKS_MAX};
use crate::sync::handle::LoopHandle;
use crate::sync::samba::Bridge;

const MAX_LISTED: usize = 5;

impl LoopHandle {
    /// Returns those of the lock files that are this device's: ignored, or published by it.
    pub(crate) async fn own_lock_files(&self, mut paths: Vec<RelPath>) -> Result<Vec<RelPath>, ControlError> {
        self.read(|this| {
            let is_ignored = |path: &RelPath| this.ignore.is_ignored(path, false);
            paths.retain(|path| is_ignored(path) || this.engine.has_written(path, &this.services.view));
            paths
        })
        .await
    }

    /// Makes the outdated files at and below a path writable, and returns their number.
    pub(crate) async fn unlock_outdated(&self, path: Option<RelPath>) -> Result<usize, ControlError> {
        Ok(self
            .command_for_paths(FolderCommand::UnlockOutdated(path))
            .await?
            .len())
    }
}

impl EventLoop {
    pub(crate) fn documents(&self) -> Documents {
        self.services.lock_files.documents.clone()
    }
}

/// The loop's handle to the task that locks open documents.
pub(crate) struct LockFiles {
    pub(crate) documents: Documents,
    /// Takes the lock files that may have changed.
    pub(crate) changed: tokio::sync::mpsc::UnboundedSender<Vec<RelPath>>,
}

impl LockFiles {
    /// Passes on the lock files among paths that may have changed.
    pub(super) fn report(&self, paths: &[RelPath]) {
        let conventions = &self.documents.conventions;
        let paths: Vec<RelPath> = paths
            .iter()
            .filter(|path| conventions.is_lock_file(path))
            .cloned()
            .collect();
        if !paths.is_empty() {
            self.documents.samba.lock_files_changed(&paths);
            // The task ends only with the daemon.
            let _ = self.changed.send(paths);
        }
    }

    /// Reports a synced lock file again when its author is recorded.
    pub(super) fn note(&self, notification: &Notification) {
        if let Notification::PathPublished { path, .. } | Notification::PathSynced { path, .. } = notification
        {
            self.report(std::slice::from_ref(path));
        }
    }

    pub(super) fn warnings(&self, outdated: &BTreeSet<RelPath>) -> impl Iterator<Item = Warning> {
        let documents = &self.documents;
        let bridge = (documents.samba.bridge() == Bridge::Lost).then(|| Warning::new(
            Code::SAMBA_BRIDGE_DOWN,
            "The Samba bridge is not reporting, so files that SMB clients open are neither locked nor protected; \
                      run: sudo systemctl restart p2p-sync-samba",
        ));
        let excess = documents.excess.load(Ordering::Relaxed) as u64;
        let overflow = (excess > 0).then(|| {
            warning!(
                TOO_MANY_OPEN_DOCUMENTS,
                "{} not locked, because this device already holds {LOCKS_MAX} locks",
                counted(excess, "open file is", "open files are")
            )
        });
        let outdated = (!outdated.is_empty()).then(|| {
            let mut names: Vec<String> = outdated
                .iter()
                .take(MAX_LISTED)
                .map(ToString::to_string)
                .collect();
            names.extend(
                (outdated.len() > MAX_LISTED).then(|| format!("and {} more", outdated.len() - MAX_LISTED)),
            );
            warning!(
                FILES_OUTDATED,
                "Read-only until a newer version is installed: {}",
                names.join(", ")
            )
        });
        bridge.into_iter().chain(overflow).chain(outdated)
    }
}
