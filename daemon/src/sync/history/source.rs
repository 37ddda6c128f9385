//! The source that all jobs share: the store, the contents of versions, and the way to the event loop.
//!
//! A content is fetched into the temporary directory from local files, old versions or peers, and stays there while it is pinned.

mod dates;
pub(super) mod locked;
pub(super) mod settling;
pub(super) mod writing;

use std::fmt::Debug;
use std::fs::File;
use std::io::Read as _;
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::BoxFuture;
use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Cause, FetchFailure};
use p2p_sync_core::ids::{ContentHash, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Installed;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_folder::file_set::find_snapshot;
use p2p_sync_folder::ignore_rules::GroupVersions;
use p2p_sync_folder::installer::{Installer, Kept, RestoreJob, RestoreOutcome};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

use super::{AncestorCache, lookup};
use crate::sync::api::history::{AtHand, PathVersion, Pick};
use crate::sync::api::{ControlError, blocking};
use crate::sync::handle::LoopHandle;

/// The number of attempts to get a content that was taken from the temporary directory before it was used.
pub(super) const TRIES: u32 = 3;
/// The files with one content that are examined.
const MAX_COPIES: usize = 16;

/// The outcome of each job of the installer, or the reason why none was run.
pub(crate) type Outcomes = Result<Vec<RestoreOutcome>, String>;

/// The event loop's part in getting and restoring contents. It is a trait so that tests can choose what races with a job.
pub(crate) trait Driver: Debug + Send + Sync {
    /// Starts fetching a content into the temporary directory, and keeps it there until [`Self::unpin`], even if the fetch fails.
    fn pin(&self, content: ContentHash, size: u64) -> oneshot::Receiver<Result<(), FetchFailure>>;
    fn unpin(&self, content: ContentHash);
    /// Puts versions at their paths, after all installs in progress.
    fn restore(&self, jobs: Vec<RestoreJob>) -> BoxFuture<'_, Result<Outcomes, ControlError>>;
    /// Returns the role in which each event was made; an event is named by its log and its number.
    fn roles(&self, events: Vec<(ShortId, u64)>) -> BoxFuture<'_, Result<Vec<Option<Role>>, ControlError>>;
    /// Returns why a path differs from the group's version.
    fn cause(&self, path: RelPath) -> BoxFuture<'_, Result<Cause, ControlError>>;
}

/// Reads the store, and gets and writes contents.
#[derive(Debug)]
pub(crate) struct Source {
    view: Mutex<StoreView>,
    /// Locked after `view`.
    dates: Mutex<dates::Dates>,
    pub(super) installer: Arc<Installer>,
    pub(super) old_versions: Arc<Kept>,
    pub(super) ancestors: AncestorCache,
    pub(super) handle: LoopHandle,
    pub(super) driver: Arc<dyn Driver>,
    restoring: Semaphore,
}

impl Source {
    pub(crate) fn new(
        view: StoreView,
        installer: Arc<Installer>,
        ancestors: AncestorCache,
        handle: LoopHandle,
    ) -> Self {
        Self {
            view: Mutex::new(view),
            dates: Mutex::default(),
            old_versions: installer.kept(),
            installer,
            ancestors,
            driver: Arc::new(handle.clone()),
            handle,
            restoring: Semaphore::new(1),
        }
    }

    /// Fails while another job puts versions into the folder: a restore, a rewind, or a decision about a conflict or the quarantine.
    pub(super) fn begin_restore(&self) -> Result<SemaphorePermit<'_>, ControlError> {
        self.restoring.try_acquire().map_err(|_| ControlError::Restoring)
    }

    pub(super) fn read<T>(
        &self,
        read: impl FnOnce(&StoreView) -> Result<T, ControlError>,
    ) -> Result<T, ControlError> {
        // A reader that panicked leaves nothing half done behind.
        let view = self.view.lock().unwrap_or_else(PoisonError::into_inner);
        let result = read(&view)?;
        if view.failed() {
            return Err(ControlError::Read("the database cannot be read".to_owned()));
        }
        Ok(result)
    }

    pub(super) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, ControlError> + Send + 'static,
    ) -> Result<T, ControlError> {
        let this = Arc::clone(self);
        blocking(move || work(&this)).await
    }

    pub(super) async fn picked(
        self: &Arc<Self>,
        path: RelPath,
        pick: Pick,
    ) -> Result<PathVersion, ControlError> {
        let mut version = self
            .blocking(move |this| {
                this.read(|view| {
                    lookup::pick(view, &this.dates(view).timeline, &this.old_versions, &path, &pick)
                })
            })
            .await?;
        self.add_roles(std::iter::once(&mut version)).await?;
        Ok(version)
    }

    /// Fills in the roles in which versions that count were written.
    pub(super) async fn add_roles<'v>(
        &self,
        versions: impl Iterator<Item = &'v mut PathVersion> + Send,
    ) -> Result<(), ControlError> {
        let counting: Vec<&mut PathVersion> = versions.filter(|version| !version.void).collect();
        let (mut events, mut authored) = (Vec::new(), Vec::new());
        for version in counting {
            if let (Some(author), Some(seq)) = (version.author, version.seq) {
                events.push((author, seq));
                authored.push(version);
            }
        }
        let roles = self.driver.roles(events).await?;
        for (version, role) in authored.into_iter().zip(roles) {
            version.role_then = role;
        }
        Ok(())
    }

    /// Gets a content and opens it.
    pub(super) async fn open(
        self: &Arc<Self>,
        content: ContentHash,
        size: u64,
    ) -> Result<(File, u64, PinnedContent), ControlError> {
        for _ in 0..TRIES {
            let held = self.get(content, size).await?;
            match self.installer.open_content(&content) {
                Ok(file) => return Ok((file, size, held)),
                // An install took it, so it is available again from there.
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
                Err(e) => return Err(ControlError::Read(e.to_string())),
            }
        }
        Err(ControlError::TakenAway)
    }

    /// Fetches a content into the temporary directory, and pins it there.
    pub(super) async fn get(
        self: &Arc<Self>,
        content: ContentHash,
        size: u64,
    ) -> Result<PinnedContent, ControlError> {
        self.blocking(move |this| {
            if let Some(text) = this.cached(&content) {
                // If the disk is full, other devices are asked, which fails for the same reason.
                let _ = this.installer.provide(&text);
            }
            Ok(())
        })
        .await?;
        match self.get_once(content, size).await {
            Err(ControlError::NotAtHand) if self.was_moving(content).await? => {
                self.get_once(content, size).await
            }
            result => result,
        }
    }

    async fn get_once(&self, content: ContentHash, size: u64) -> Result<PinnedContent, ControlError> {
        let driver = Arc::clone(&self.driver);
        let held = PinnedContent { content, driver };
        match self.handle.reply(self.driver.pin(content, size)).await? {
            Ok(()) => Ok(held),
            Err(FetchFailure::NoSource) => Err(ControlError::NotAtHand),
            Err(FetchFailure::Disk(why)) => Err(ControlError::Read(why)),
        }
    }

    pub(super) async fn query<T: Send + 'static>(
        self: &Arc<Self>,
        query: impl FnOnce(&StoreView) -> T + Send + 'static,
    ) -> Result<T, ControlError> {
        self.blocking(move |this| this.read(|view| Ok(view.together(query))))
            .await
    }

    /// Returns a content that this device keeps outside its old versions: a merge ancestor, or former ignore rules.
    pub(super) fn cached(&self, content: &ContentHash) -> Option<Vec<u8>> {
        let group_rules = || GroupVersions::of(self.installer.folder()).get(content);
        self.ancestors.read(content).or_else(group_rules)
    }

    /// Returns where this device has a content. A file of the folder may have been changed or deleted since its scan.
    pub(super) fn stored(&self, view: &StoreView, content: &ContentHash) -> AtHand {
        let is_unchanged = |(path, row): &(RelPath, Installed)| {
            let found = self.installer.examine(path).ok().flatten();
            found.is_some_and(|it| (it.size, it.mtime_ns) == (row.fingerprint.size, row.fingerprint.mtime_ns))
        };
        if view
            .paths_with_content(content, MAX_COPIES)
            .iter()
            .any(is_unchanged)
        {
            AtHand::Folder
        } else if !self.old_versions.with_content(content, 1).is_empty()
            || find_snapshot(self.old_versions.path(), content).is_some()
            || self.cached(content).is_some()
        {
            AtHand::Versions
        } else {
            AtHand::No
        }
    }
}

/// A content in the temporary directory that stays there until this is dropped.
#[derive(Debug)]
pub(super) struct PinnedContent {
    content: ContentHash,
    driver: Arc<dyn Driver>,
}

impl Drop for PinnedContent {
    fn drop(&mut self) {
        // After a shutdown, the next start removes it.
        self.driver.unpin(self.content);
    }
}

pub(super) fn read_part(file: &Mutex<File>, len: usize) -> std::io::Result<Vec<u8>> {
    let mut bytes = vec![0; len];
    let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}
