//! Keeps the excluded files on this device within `[folder] cache`, and makes room for downloads.
//!
//! This module orders the files by their last use and leaves out the open ones. The engine decides which of them go.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use p2p_sync_core::engine::{FolderCommand, SelectionRules, TrimRequest};
use p2p_sync_core::file_set::sqlite::Sidecar;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Installed;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_platform::ext::{MetadataExt as _, OsStrExt as _};
use p2p_sync_platform::process;
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{sleep, timeout};

use super::History;
use super::choice::{Selection, free};
use super::source::Source;
use crate::sync::api::selection::Amount;
use crate::sync::api::{ControlError, StatusSnapshot, other_members};

/// The installed rows that are read at once.
const PAGE: usize = 4096;
/// The pause after a trim, as a multiple of the time that listing the files took.
const REST: u32 = 20;
const MIN_REST: Duration = Duration::from_secs(1);
/// The first and the longest wait before files that had to stay are tried again. No event tells that a file was closed.
const RETRY: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(300)];
/// How long a download waits for old versions to give way; their thread looks every three seconds.
const PRUNE_PATIENCE: Duration = Duration::from_secs(10);

/// The sizes of a download that does not fit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shortage {
    pub(crate) needed: u64,
    pub(crate) room: u64,
}

impl From<Shortage> for ControlError {
    fn from(Shortage { needed, room }: Shortage) -> Self {
        Self::NoRoom { needed, room }
    }
}

/// Returns the files that are here although they are excluded, with their sizes.
pub(crate) fn cached_files(view: &StoreView, rules: &SelectionRules) -> impl Iterator<Item = (RelPath, u64)> {
    let next = |page: &Vec<(RelPath, Installed)>| Some(view.installed_after(Some(&page.last()?.0), PAGE));
    std::iter::successors(Some(view.installed_after(None, PAGE)), next)
        .flatten()
        .map(|(path, row)| {
            (
                path,
                if row.is_set_aside() {
                    0
                } else {
                    row.entry.node.size()
                },
            )
        })
        .filter(|(path, size)| *size > 0 && rules.excludes(path))
}

#[derive(Debug, Clone)]
pub(super) struct Cache {
    source: Arc<Source>,
    evicting: Arc<Mutex<()>>,
}

impl Cache {
    pub(super) fn new(source: Arc<Source>) -> Self {
        let evicting = Arc::default();
        Self { source, evicting }
    }

    /// Waits for the eviction in progress: the engine runs one at a time.
    pub(super) async fn turn(&self) -> MutexGuard<'_, ()> {
        self.evicting.lock().await
    }

    async fn room(&self, selection: &Selection) -> Result<u64, ControlError> {
        room(&self.source, selection).await
    }

    /// Returns the files that may be trimmed, and their total size.
    async fn files(&self, selection: &Selection) -> Result<(Vec<RelPath>, u64), ControlError> {
        let Some(rules) = selection.cache.map(|_| selection.rules.clone()) else {
            return Ok((Vec::new(), 0));
        };
        let list = move |view: &StoreView| cached_files(view, &rules).unzip::<_, _, Vec<_>, Vec<_>>();
        let (paths, sizes) = self.source.query(list).await?;
        Ok((paths, sizes.into_iter().sum()))
    }

    /// Makes room for a download by trimming the cache, or fails if it cannot fit. Old versions give way to each file by
    /// themselves; with `is_awaited`, that is waited for.
    pub(super) async fn make_room(
        &self,
        selection: &Selection,
        amount: Amount,
        is_awaited: bool,
    ) -> Result<(), ControlError> {
        let needed = amount.on_disk();
        if amount.bytes == 0 || needed <= self.room(selection).await? {
            return Ok(());
        }
        let _turn = self.turn().await;
        let (files, cached) = self.files(selection).await?;
        let versions = self.source.blocking(|source| Ok(expendable(source))).await?;
        let mut room = self.room(selection).await?;
        if needed > room + cached + versions {
            let room = room + cached + versions;
            return Err(Shortage { needed, room }.into());
        }
        self.evict(files, needed.saturating_sub(room), true).await?;
        let start = Instant::now();
        loop {
            room = self.room(selection).await?;
            if needed <= room || (needed <= room + versions && !is_awaited) {
                return Ok(());
            } else if needed > room + versions || start.elapsed() > PRUNE_PATIENCE {
                return Err(Shortage { needed, room }.into());
            }
            let reserve = selection.reserve.clone();
            let ask = move |source: &Source| {
                let folder = File::open(source.installer.folder());
                Ok(folder.and_then(|folder| reserve.check(folder, needed)))
            };
            let _refused = self.source.blocking(ask).await?;
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Removes files until the cache is within its limit and the pending downloads fit. Returns whether that succeeded, and the
    /// time that listing the files took.
    async fn trim(&self) -> Result<(bool, Duration), ControlError> {
        let _turn = self.turn().await;
        let (selection, start) = (self.source.handle.selection().get().await?, Instant::now());
        let (files, cached) = self.files(&selection).await?;
        let (listing, limit) = (start.elapsed(), selection.cache.unwrap_or(u64::MAX));
        let room = self.room(&selection).await?;
        if room < limit && selection.cache.is_some() {
            // Programs need room for their saves, and cannot wait for it.
            let freed = self
                .source
                .blocking(move |source| free_held_saves(source, limit - room));
            freed
                .await
                .unwrap_or_else(|error| tracing::warn!(%error, "Cannot remove copies of own saves"));
        }
        let short = selection.pending.bytes.saturating_sub(room);
        let excess = cached
            .saturating_sub(limit)
            .max(if short <= cached { short } else { 0 });
        Ok((self.evict(files, excess, false).await? >= excess, listing))
    }

    /// Returns the bytes that were removed from the folder.
    async fn evict(
        &self,
        files: Vec<RelPath>,
        bytes: u64,
        is_for_download: bool,
    ) -> Result<u64, ControlError> {
        let is_connected = other_members(&self.source.handle.status.borrow().engine).any(|it| it.connected);
        if bytes == 0 || files.is_empty() || !is_connected {
            return Ok(0);
        }
        let order = move |source: &Source| Ok(by_last_use(source.installer.folder(), files));
        let request = TrimRequest {
            candidates: self.source.blocking(order).await?,
            bytes,
            is_for_download,
        };
        let report = self
            .source
            .handle
            .selection()
            .evict(FolderCommand::Trim(request))
            .await?;
        let bytes = report.removed.iter().map(|(_, node, _)| node.size()).sum();
        free(&self.source, report.removed).await?;
        Ok(bytes)
    }
}

/// Returns the bytes that downloads may use now.
pub(super) async fn room(source: &Arc<Source>, selection: &Selection) -> Result<u64, ControlError> {
    let reserve = selection.reserve.clone();
    let ask = move |source: &Source| {
        Ok(File::open(source.installer.folder())
            .ok()
            .and_then(|it| reserve.room(it)))
    };
    Ok(source.blocking(ask).await?.unwrap_or(u64::MAX))
}

/// Returns the disk space of the old versions and own saves, most of which give way to a download.
fn expendable(source: &Source) -> u64 {
    let kept = source.old_versions.all().unwrap_or_default();
    let saves = source.old_versions.saves().and_then(|saves| saves.usage().ok());
    kept.iter().map(|file| file.size).sum::<u64>() + saves.map_or(0, |(copies, _)| copies.bytes)
}

fn free_held_saves(source: &Source, bytes: u64) -> Result<(), ControlError> {
    let freed = source
        .old_versions
        .saves()
        .map_or(Ok(()), |saves| saves.free_held(bytes));
    freed.map_err(|error| ControlError::Read(error.to_string()))
}

/// Sorts files by their last use, and leaves out the open ones and the databases with a sidecar. A file's change time is that of its
/// download, or of its last edit.
fn by_last_use(folder: &Path, files: Vec<RelPath>) -> Vec<RelPath> {
    let open = BTreeSet::from_iter(process::open_below(folder));
    let stat = |path: &[u8]| folder.join(OsStr::from_bytes(path)).symlink_metadata().ok();
    let last_use = |path: RelPath| {
        let has_sidecar = |kind: &Sidecar| stat(&[path.as_bytes(), kind.suffix()].concat()).is_some();
        let is_in_use = open.contains(Path::new(OsStr::from_bytes(path.as_bytes())))
            || Sidecar::ALL.iter().any(has_sidecar)
            || Sidecar::by_name(&path).is_some_and(|(_, database)| stat(database.as_bytes()).is_some());
        let file = stat(path.as_bytes()).filter(|_| !is_in_use)?;
        Some((
            (file.atime(), file.atime_nsec()).max((file.ctime(), file.ctime_nsec())),
            path,
        ))
    };
    let sorted: BTreeSet<_> = files.into_iter().filter_map(last_use).collect();
    sorted.into_iter().map(|(_, path)| path).collect()
}

/// Trims a folder's cache after each change, until the folder stops.
pub(crate) async fn keep_trimmed(
    history: Weak<History>,
    mut status: watch::Receiver<Arc<StatusSnapshot>>,
) -> Option<()> {
    let cause = |status: &StatusSnapshot| {
        let engine = &status.engine;
        let connected = other_members(engine).filter(|peer| peer.connected).count();
        let counts = (engine.events, engine.files_total, engine.files_needed, connected);
        Some((status.cache_limit?, engine.state, counts))
    };
    let (mut handled, mut retry) = (None, None);
    loop {
        let changed = status.wait_for(|now| cause(now).is_some() && cause(now) != handled);
        let is_retry = match timeout(retry.unwrap_or(Duration::MAX), changed).await {
            Ok(changed) => changed.map(|_| false).ok()?,
            Err(_) => true,
        };
        handled = cause(&status.borrow());
        let cache = history.upgrade()?.selection.cache.clone();
        let (is_done, listing) = cache.trim().await.unwrap_or_default();
        drop(cache);
        let last = retry.filter(|_| is_retry);
        retry = (!is_done).then(|| last.map_or(RETRY[0], |last| RETRY[1].min(last * 2)));
        sleep(MIN_REST.max(listing * REST)).await;
    }
}
