//! Keeps the synced contents of small mergeable files. When two devices overwrite a file concurrently, neither folder has the
//! common ancestor any more.
//!
//! Single saves are copied at once. A throttled sweep, newest files first, covers the start and bulk changes such as a first sync.

mod cache;

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::{Notification, StateView as _};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Entry;
use p2p_sync_texts::is_text;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

pub(crate) use self::cache::AncestorCache;
use self::cache::seconds;
use crate::sync::api::{ControlError, blocking};
use crate::sync::history::{Mergers, Source};

/// The largest text that is kept.
const MAX_TEXT: u64 = 256 << 10;
/// The largest file that is kept for a merge program.
const MAX_FILE: u64 = 4 << 20;
/// Files written within this time are copied in one batch.
const GATHER: Duration = Duration::from_millis(20);
/// A batch with more files is a bulk change: its new files are left to a sweep.
const MAX_SAVES: usize = 16;
/// A sweep begins when bulk changes have ceased for this long, and a bulk batch gathers edits for as long. Hashes are random, so each
/// transaction writes much of the cache's index twice.
const QUIET: Duration = Duration::from_secs(2);
/// After each step, a sweep rests this many times as long as the step took.
const REST_FACTOR: u32 = 9;
/// Rows that one step of a sweep lists, and files that one transaction copies.
const STEP: usize = 4096;
/// The number of newest files that a sweep considers.
const MAX_SWEPT: usize = 50_000;

/// A file to keep; ordered by its last change, in seconds since 1970.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    changed: i64,
    path: RelPath,
    content: ContentHash,
    size: u64,
}

/// Copies mergeable files to the [`AncestorCache`].
#[derive(Debug)]
pub(crate) struct AncestorKeeper {
    pub(super) source: Arc<Source>,
    pub(super) mergers: Arc<Mergers>,
}

/// Runs until the folder stops.
pub(crate) async fn keep_ancestors(keeper: Weak<AncestorKeeper>, notifications: Receiver<Notification>) {
    let (missed, sweeps) = watch::channel(());
    tokio::select! {
        _ = follow_saves(&keeper, notifications, missed) => {}
        _ = run_sweeps(&keeper, sweeps) => {}
    }
}

async fn follow_saves(
    keeper: &Weak<AncestorKeeper>,
    mut notifications: Receiver<Notification>,
    missed: watch::Sender<()>,
) -> Option<()> {
    loop {
        let written = gather(&mut notifications, &missed).await?;
        if !written.is_empty()
            && !keeper
                .upgrade()?
                .blocking(move |this| this.keep_saves(written))
                .await
                .ok()?
        {
            missed.send_replace(());
        }
    }
}

/// Returns the next batch of written paths; `None` when the folder stops.
async fn gather(
    notifications: &mut Receiver<Notification>,
    missed: &watch::Sender<()>,
) -> Option<BTreeSet<RelPath>> {
    let (mut next, mut written) = (Ok(notifications.recv().await), BTreeSet::new());
    let began = Instant::now();
    while let Ok(notification) = next {
        match notification {
            Ok(
                Notification::PathPublished { path, removed: false }
                | Notification::PathSynced {
                    path, removed: false, ..
                },
            ) => drop(written.insert(path)),
            Ok(_) => {}
            Err(RecvError::Lagged(_)) => missed.send_replace(()),
            Err(RecvError::Closed) => return None,
        }
        let time = if written.len() > MAX_SAVES { QUIET } else { GATHER };
        next = timeout_at(began + time, notifications.recv()).await;
    }
    Some(written)
}

async fn run_sweeps(keeper: &Weak<AncestorKeeper>, mut missed: watch::Receiver<()>) -> Option<()> {
    loop {
        while let Ok(result) = timeout(QUIET, missed.changed()).await {
            result.ok()?;
        }
        let mut files = newest_files(keeper).await?.into_iter();
        while files.len() > 0 {
            let batch: Vec<_> = files.by_ref().take(STEP).map(|file| file.0).collect();
            if !throttled(keeper, move |this| Ok(this.keep(&batch))).await? {
                break;
            }
        }
        drop(files);
        missed.changed().await.ok()?;
    }
}

async fn newest_files(keeper: &Weak<AncestorKeeper>) -> Option<Vec<Reverse<Candidate>>> {
    let (mut newest, mut after) = (BinaryHeap::new(), None);
    loop {
        let list = move |this: &AncestorKeeper| {
            let rows = this
                .source
                .read(|view| Ok(view.installed_after(after.as_ref(), STEP)))?;
            let last = rows.get(STEP - 1).map(|(path, _)| path.clone());
            let is_synced = |(_, row): &(_, p2p_sync_core::tree::Installed)| !row.dots.is_empty();
            let rows = rows
                .into_iter()
                .filter(is_synced)
                .filter(|(path, _)| this.mergers.rules.needs_ancestor(path));
            Ok((
                rows.filter_map(|(path, row)| this.candidate(path, &row.entry))
                    .collect::<Vec<_>>(),
                last,
            ))
        };
        let (files, last) = throttled(keeper, list).await?;
        newest.extend(files.into_iter().map(Reverse));
        while newest.len() > MAX_SWEPT {
            newest.pop();
        }
        if last.is_none() {
            return Some(newest.into_sorted_vec());
        }
        after = last;
    }
}

async fn throttled<T: Send + 'static>(
    keeper: &Weak<AncestorKeeper>,
    step: impl FnOnce(&AncestorKeeper) -> Result<T, ControlError> + Send + 'static,
) -> Option<T> {
    let began = Instant::now();
    let result = keeper.upgrade()?.blocking(step).await.ok()?;
    sleep(began.elapsed() * REST_FACTOR).await;
    Some(result)
}

impl AncestorKeeper {
    async fn blocking<T: Send + 'static>(
        self: Arc<Self>,
        step: impl FnOnce(&Self) -> Result<T, ControlError> + Send + 'static,
    ) -> Result<T, ControlError> {
        blocking(move || step(&self)).await
    }

    /// Keeps files that were just synced; returns `false` if it left some to a sweep. An edited text of any kind is kept, since a
    /// user may merge it by command.
    fn keep_saves(&self, paths: BTreeSet<RelPath>) -> Result<bool, ControlError> {
        let is_mergeable = |path: &RelPath| self.mergers.rules.needs_ancestor(path);
        let (mut edited, new): (Vec<_>, Vec<_>) = self.source.read(|view| {
            Ok(view.together(|view| {
                paths
                    .into_iter()
                    .partition(|path| view.has_several_versions(path))
            }))
        })?;
        edited.retain(|path| self.mergers.lines || is_mergeable(path));
        let new: Vec<_> = new.into_iter().filter(is_mergeable).take(MAX_SAVES + 1).collect();
        let is_complete = new.len() <= MAX_SAVES;
        let paths = edited.into_iter().chain(new.into_iter().filter(|_| is_complete));
        let changed = seconds(SystemTime::now());
        let files: Vec<_> = self.source.read(|view| {
            let files = paths.filter_map(|path| self.candidate(path.clone(), &view.installed(&path)?.entry));
            Ok(files.map(|file| Candidate { changed, ..file }).collect())
        })?;
        for batch in files.chunks(STEP) {
            self.keep(batch);
        }
        Ok(is_complete)
    }

    fn candidate(&self, path: RelPath, entry: &Entry) -> Option<Candidate> {
        let limit = self.mergers.program(&path).map_or(MAX_TEXT, |_| MAX_FILE);
        Some(Candidate {
            changed: (entry.mtime_ns / 1_000_000_000).min(seconds(SystemTime::now())),
            content: entry.node.content()?,
            size: Some(entry.node.size()).filter(|size| (1..=limit).contains(size))?,
            path,
        })
    }

    /// Copies files to the cache; returns whether it has room for older ones.
    fn keep(&self, files: &[Candidate]) -> bool {
        let result = self.source.ancestors.write(|cache| {
            for file in files {
                if cache.renew(&file.content, file.changed)? {
                    continue;
                }
                if !cache.has_room(file.changed)? {
                    return Ok(false);
                }
                // A purge could not name bytes that were never published.
                if let Ok(text) = self.source.installer.read_up_to(&file.path, file.size)
                    && (is_text(&text) || self.mergers.program(&file.path).is_some())
                    && ContentHash::of(&text) == file.content
                {
                    cache.add(&file.content, &text, file.changed, seconds(SystemTime::now()))?;
                }
            }
            Ok(true)
        });
        result
            .inspect_err(|error| tracing::debug!(%error, "Cannot save merge ancestors"))
            .unwrap_or(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_bursts_of_a_bulk_change_are_one_batch() {
        let (sender, mut notifications) = tokio::sync::broadcast::channel(64);
        let publish = |numbers: std::ops::Range<usize>| {
            for path in numbers.map(|number| RelPath::parse(number.to_string()).unwrap()) {
                let removed = false;
                sender
                    .send(Notification::PathPublished { path, removed })
                    .unwrap();
            }
        };
        let writer = async {
            publish(0..20);
            sleep(GATHER * 5).await;
            publish(20..40);
        };
        let missed = watch::Sender::new(());
        let ((), batch) = tokio::join!(biased; writer, gather(&mut notifications, &missed));
        assert_eq!(batch.unwrap().len(), 40);
    }
}
