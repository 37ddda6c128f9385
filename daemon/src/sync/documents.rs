//! Locks a document while it is open, so that it becomes read-only on other devices before the first edit.
//!
//! A document is open if an [SMB client](super::samba) is editing it, or if a program on this device has written its
//! [lock file](p2p_sync_folder::lock_files). The engine takes the lock ([`LockCommand::DocumentOpened`]) and records it in the
//! ledger, so this module stores nothing: after a restart, all such locks are compared with the documents that are open.
//!
//! If a user deliberately ends the lock on an open document, it is not taken again until the document is reopened.

mod copies;
mod lookup;
mod schedule;
mod step;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use p2p_sync_core::engine::{LockCommand, LockReply, LockReport};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::lock_files::Conventions;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::debug;

use self::lookup::{Look, beside, look};
use crate::sync::api::ControlError;
use crate::sync::handle::LoopHandle;
use crate::sync::samba::{Bridge, Clients, Samba};

/// The number of locks from which no further document is locked. It leaves a tenth of a device's limit for manual locks.
pub(crate) const LOCKS_MAX: usize = 900;
/// The wait before a document counts as closed: programs may recreate its lock file when they save.
const SAVED: Duration = Duration::from_millis(200);
/// How long a shutdown waits for open documents. When a session ends, their programs are signalled together with the daemon.
const CLOSING: Duration = Duration::from_secs(3);

/// Finds a folder's open documents, and reaches their locks.
#[derive(Debug, Clone)]
pub(crate) struct Documents {
    pub(crate) folder: Arc<Path>,
    pub(crate) conventions: Conventions,
    pub(crate) copies: Arc<copies::Copies>,
    pub(crate) samba: Arc<Samba>,
    pub(crate) handle: LoopHandle,
    /// `[lock] documents`.
    pub(crate) is_wanted: Arc<AtomicBool>,
    /// The number of open documents beyond [`LOCKS_MAX`].
    pub(crate) excess: Arc<AtomicUsize>,
}

impl Documents {
    /// Starts the task. The result takes the lock files that may have changed, and dropping it ends the task.
    pub(crate) fn spawn(self) -> mpsc::UnboundedSender<Vec<RelPath>> {
        let (lock_files, inbox) = mpsc::unbounded_channel();
        tokio::spawn(schedule::run(self, inbox));
        lock_files
    }

    /// Releases the locks of documents that are closed, or are being closed. A program that is terminated leaves its lock file, so
    /// the task would notice only a minute later.
    pub(crate) async fn release_closed(&self) {
        let (mut locked, deadline) = (self.locked().await, Instant::now() + CLOSING);
        let mut is_last = false;
        while !locked.is_empty() && !is_last {
            sleep(SAVED).await;
            is_last = Instant::now() >= deadline;
            let mut clients = self.samba.clients();
            // There is no more time to see whether a closed file is opened again.
            if is_last && clients.bridge == Bridge::Connected {
                let samba = self.samba.clone();
                clients = spawn_blocking(move || samba.clients_now())
                    .await
                    .unwrap_or(clients);
            }
            let Ok(looks) = self.look(std::mem::take(&mut locked), &clients).await else {
                return;
            };
            for (path, look) in looks {
                if look == Look::Open || clients.bridge == Bridge::Awaited {
                    locked.push(path);
                } else if let Err(error) = self.handle.lock(LockCommand::DocumentClosed { path }).await {
                    debug!(%error, "Cannot release a document lock");
                }
            }
        }
    }

    /// Returns the documents that this device has locked.
    async fn locked(&self) -> Vec<RelPath> {
        let (locks, _) = self.list().await.unwrap_or_default();
        let own = locks.iter().filter(|lock| lock.is_own && lock.is_of_document());
        own.flat_map(|lock| &lock.resources)
            .map(|resource| resource.path().clone())
            .collect()
    }

    /// Returns the explicit locks of all devices, and whether enough voters are online to grant another.
    async fn list(&self) -> Result<(Vec<LockReport>, bool), ControlError> {
        let LockReply::List { mut locks, voters } = self.handle.lock(LockCommand::List).await? else {
            return Ok(Default::default());
        };
        locks.retain(|lock| lock.durable);
        Ok((
            locks,
            2 * voters.iter().filter(|voter| voter.is_reached).count() > voters.len(),
        ))
    }

    /// Checks whether documents are open on this device.
    async fn look(
        &self,
        paths: Vec<RelPath>,
        clients: &Clients,
    ) -> Result<Vec<(RelPath, Look)>, ControlError> {
        let (edited, others): (Vec<_>, Vec<_>) = paths
            .into_iter()
            .partition(|path| clients.files.contains_key(path));
        let (this, has_bridge) = (
            self.clone(),
            matches!(clients.bridge, Bridge::Connected | Bridge::Awaited),
        );
        let find = move |path| (look(&this.folder, &this.conventions, &path, has_bridge), path);
        let found = spawn_blocking(move || others.into_iter().map(find).collect::<Vec<_>>());
        let found = found.await.map_err(|_| ControlError::Stopping)?;
        let lock_files = found
            .iter()
            .flat_map(|(files, _)| files)
            .map(|(file, _)| file.clone())
            .collect();
        let own = self.handle.own_lock_files(lock_files).await?;
        let own = BTreeSet::from_iter(own);
        let looks = found.into_iter().map(|(files, path)| {
            let looks = files
                .iter()
                .filter(|(file, _)| own.contains(file) && !self.copies.contains(file))
                .map(|(_, look)| *look);
            (path, looks.max().unwrap_or(Look::Closed))
        });
        Ok(looks
            .chain(edited.into_iter().map(|path| (path, Look::Open)))
            .collect())
    }

    /// Returns the documents to which lock files belong.
    async fn of_lock_files(&self, lock_files: Vec<RelPath>) -> Vec<RelPath> {
        let this = self.clone();
        let document = move |path: &RelPath| {
            let document = this.conventions.document_of(path, || beside(&this.folder, path));
            this.copies.note(&this.folder, path, document.as_ref());
            document
        };
        spawn_blocking(move || lock_files.iter().filter_map(document).collect())
            .await
            .unwrap_or_default()
    }
}
