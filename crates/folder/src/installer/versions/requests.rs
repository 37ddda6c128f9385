//! User requests: showing the disk usage of old versions, pruning them, and erasing those of a purged file.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use p2p_sync_core::engine::purging::{PurgeJob, PurgeOutcome};
use p2p_sync_core::rel_path::RelPath;

use super::inventory::{Item, if_present};
use super::maintain::URGENT_QUIET_MS;
use super::policy::{PathHistory, Rank, rank};
use super::saves::content_at;
use super::{Kept, KeptFile, Purged, SizeLimit, millis, place};
use crate::installer::Installer;

/// The number of files that [`Usage`] lists.
const LARGEST: usize = 10;

/// The disk space of old versions. A shared chunk counts for the most valuable version that uses it.
#[derive(Debug, Clone, Default)]
pub struct Usage {
    /// Versions of which a newer old version exists.
    pub intermediate: Purged,
    /// The newest old versions of files that still exist.
    pub previous: Purged,
    /// The last copies of deleted files and of unpublished changes.
    pub last_copies: Purged,
    /// The sum of the versions' lengths.
    pub original_bytes: u64,
    /// The size limit in bytes.
    pub limit: u64,
    /// The files whose versions take the most space, largest first.
    pub largest: Vec<(RelPath, Purged)>,
}

/// Selects the versions for [`Kept::prune`].
#[derive(Debug, Clone, Default)]
pub struct Prune {
    /// Only versions of this file, or of the files in this directory.
    pub path: Option<RelPath>,
    /// Only versions that were replaced at least this long ago.
    pub older_than: Duration,
    /// Previous versions and last copies as well as intermediate versions.
    pub all: bool,
    /// Only count the versions.
    pub dry_run: bool,
}

impl Purged {
    const fn count(&mut self, bytes: u64) {
        self.files += 1;
        self.bytes += bytes;
    }
}

impl Kept {
    /// Measures the old versions.
    ///
    /// # Errors
    /// If the versions or the history cannot be read.
    pub fn usage(&self, max_size: SizeLimit, history: PathHistory<'_>) -> io::Result<Usage> {
        let items = self.items()?;
        let mut references = self.references(&items)?;
        let mut ranked: Vec<(Rank, &Item)> = rank(&items, history)?.into_iter().zip(&items).collect();
        ranked.sort_by_key(|(rank, _)| *rank);
        let mut usage = Usage {
            limit: self.limit(max_size),
            ..Usage::default()
        };
        let mut by_path: BTreeMap<RelPath, Purged> = BTreeMap::new();
        for (rank, item) in ranked {
            let bytes = references.release(self, item)?;
            match rank {
                Rank::LastCopy => usage.last_copies.count(bytes),
                Rank::Previous => usage.previous.count(bytes),
                Rank::Brief | Rank::Hourly | Rank::Daily => usage.intermediate.count(bytes),
            }
            usage.original_bytes = usage.original_bytes.saturating_add(item.record.size);
            if let Some(path) = &item.record.path {
                by_path.entry(path.clone()).or_default().count(bytes);
            }
        }
        usage.largest.extend(by_path);
        usage
            .largest
            .sort_by_key(|(_, used)| std::cmp::Reverse(used.bytes));
        usage.largest.truncate(LARGEST);
        Ok(usage)
    }

    /// Removes the selected versions, except those that a program may still write to. Returns the disk space that this frees.
    ///
    /// # Errors
    /// If the versions or the history cannot be read, or a version cannot be removed.
    pub fn prune(&self, prune: &Prune, history: PathHistory<'_>) -> io::Result<Purged> {
        let mut maintainer = self.interrupt();
        let (items, mut references) = self.collect_garbage()?;
        let (mut doomed, mut pruned) = (Vec::new(), Purged::default());
        for (item, rank) in items.iter().zip(rank(&items, history)?) {
            let age = millis(self.dir.get().wall()).saturating_sub(item.record.kept_at_ms);
            let is_within = |dir: &RelPath| {
                item.record
                    .path
                    .as_ref()
                    .is_some_and(|path| path == dir || path.is_below(dir))
            };
            if (prune.all || rank < Rank::Previous)
                && prune.path.as_ref().is_none_or(is_within)
                && u128::from(age) >= prune.older_than.as_millis()
                && (prune.dry_run || self.is_settled(&mut maintainer.probes, item, age, URGENT_QUIET_MS))
            {
                pruned.count(references.release(self, item)?);
                doomed.push(item);
            }
        }
        if !prune.dry_run {
            self.remove_with_chunks(&doomed)?;
        }
        if let Some(saves) = self.saves() {
            let own = saves.prune(prune)?;
            (pruned.files, pruned.bytes) = (pruned.files + own.files, pruned.bytes + own.bytes);
        }
        Ok(pruned)
    }

    /// Removes these versions at the user's request and returns their lengths. A version that was written to since it was listed
    /// stays, because its content is a different one, and so does one that a program is known to have open.
    ///
    /// # Errors
    /// If a version cannot be removed.
    pub fn forget(&self, files: &[KeptFile]) -> io::Result<Purged> {
        self.forget_together(files, 0)
    }

    /// Like [`Self::forget`], but several times as fast for small files. An open one may keep up to `shared_size` bytes of others.
    pub(in crate::installer) fn forget_together(
        &self,
        files: &[KeptFile],
        shared_size: u64,
    ) -> io::Result<Purged> {
        let mut maintainer = self.interrupt();
        let listed: BTreeSet<_> = files
            .iter()
            .map(|file| (Some(file.place.clone()), file.size, file.mtime_ns))
            .collect();
        let items = self.items()?;
        let is_listed = |item: &&Item| {
            listed.contains(&(
                place(item.day, &item.record.name),
                item.record.size,
                item.record.mtime_ns,
            ))
        };
        let mut doomed: Vec<&Item> = items.iter().filter(is_listed).collect();
        let is_plain = |item: &&Item| !item.is_packed && !item.record.is_link() && !self.is_displaced(item);
        let (plain, probes) = (
            Vec::from_iter(doomed.iter().copied().filter(is_plain)),
            &mut maintainer.probes,
        );
        probes.start_all(self, &plain, shared_size);
        // Where open files cannot be detected, the caller's pause must suffice.
        doomed.retain(|item| self.is_final(item, || !probes.is_known_open(&item.record.name)));
        self.remove_with_chunks(&doomed)?;
        let mut removed = Purged::default();
        doomed.iter().for_each(|item| removed.count(item.record.size));
        let own = files
            .iter()
            .filter_map(|file| Some((content_at(&file.place)?, file.size)));
        let own: BTreeMap<_, _> = own.collect();
        if let Some(saves) = self.saves() {
            saves.erase(&own.keys().copied().collect())?;
            own.values().for_each(|size| removed.count(*size));
        }
        Ok(removed)
    }

    /// Removes versions and the chunks that only they use. The caller holds the maintenance lock.
    pub(super) fn remove_with_chunks(&self, items: &[&Item]) -> io::Result<()> {
        self.remove_items(items)?;
        if items.iter().any(|item| item.is_packed) {
            self.collect_garbage()?;
        }
        Ok(())
    }
}

impl Installer {
    /// Durably erases a purge's contents from the old versions, temporary files and database snapshots, unless that would affect
    /// more files than the job allows.
    ///
    /// # Errors
    /// If something cannot be removed; `WouldBlock` while one of the contents is still on its way to the old versions.
    pub fn erase(&self, job: &PurgeJob) -> io::Result<PurgeOutcome> {
        let kept = &self.own.kept;
        let _maintainer = kept.interrupt();
        if kept.state().slots.iter().any(|(content, tx)| {
            job.contents.contains(content) && self.own.tmp.get().stat_at(tx.slot().as_bytes()).is_ok()
        }) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        kept.recover_probes()?;
        let mut items = kept.items()?;
        kept.complete_items(&mut items, &|| false);
        let is_covered = |item: &&Item| {
            job.covers(
                item.record.path.as_ref(),
                item.record.content,
                item.record.kept_at_ms,
            )
        };
        let doomed: Vec<&Item> = items.iter().filter(is_covered).collect();
        let (own, own_paths) = kept.saves().map(|saves| saves.covered(job)).unwrap_or_default();
        let paths = doomed.iter().map(|item| item.record.path.as_ref());
        let paths: BTreeSet<_> = paths.chain(own_paths.iter().map(Some)).collect();
        if paths.len() as u64 > job.max_files {
            return Ok(PurgeOutcome::OverLimit);
        }
        kept.remove_items(&doomed)?;
        kept.collect_garbage()?;
        kept.saves().map_or(Ok(()), |saves| saves.erase(&own))?;
        let own = self
            .root
            .own_parent()
            .open_dir(p2p_sync_core::rel_path::OWN_DIR)?;
        let snapshots = if_present(own.open_dir("snapshots"))?;
        for content in &job.contents {
            self.drop_content(content).map_err(io::Error::other)?;
            if let Some(snapshots) = &snapshots {
                if_present(snapshots.remove(content.to_hex()))?;
            }
        }
        own.sync_all()?;
        Ok(PurgeOutcome::Erased {
            files: paths.len() as u64,
        })
    }
}
