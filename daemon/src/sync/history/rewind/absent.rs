//! Takes the steps of a plan that need no file on this device, by having the engine publish them.
//!
//! **A version is published without a download only if a connected member syncs its path, and a member or the vault has its
//! content.** Otherwise a deleted file is downloaded, and a changed one is named as a failure.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use p2p_sync_core::engine::rewind::{Reason, RewindStep};
use p2p_sync_core::engine::{AbsentChange, AbsentChanges, FileAt, LEASED, StateView as _};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_store::StoreView;

use super::Rewinder;
use super::apply::{BATCH_PATHS, needed_content};
use crate::sync::api::ControlError;
use crate::sync::history::cache;

/// The changes of one command to the engine, which blocks the event loop.
const MAX_CHANGES: usize = 2048;
/// How long another device's lease is waited for: until it has lapsed, even if that device is offline.
const LEASE_PATIENCE: Duration = Duration::from_secs(65);
const NO_KEEPER: &str =
    "it is not on this device, and no connected device that syncs it can get that version; fetch it first";

type Results = Vec<(RewindStep, Option<Reason>)>;

/// What this device has at the path of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Presence {
    /// An entry, or a file above the path.
    Here,
    /// Nothing, and the entry belongs here: the path is synced, or this device's user deleted it.
    Expected,
    Excluded,
}

impl Rewinder {
    async fn presence(&self, paths: Vec<RelPath>) -> Result<Vec<Presence>, ControlError> {
        let rules = self.source.handle.selection().get().await?.rules;
        let own = self
            .source
            .handle
            .status
            .borrow()
            .engine
            .device
            .map(|it| it.short());
        let read = move |view: &StoreView| {
            let is_file = |dir: RelPath| view.installed(&dir).is_some_and(|row| !row.entry.node.is_dir());
            let was_deleted_here = |path: &RelPath| {
                let state = view.path_state(path).unwrap_or_default();
                (state.winner()).is_some_and(|it| it.entry.is_none() && Some(it.dot.device) == own)
            };
            let presence = |path: &RelPath| match view.installed(path) {
                Some(_) => Presence::Here,
                None if path.ancestors().any(is_file) => Presence::Here,
                None if rules.excludes(path) && !was_deleted_here(path) => Presence::Excluded,
                None => Presence::Expected,
            };
            paths.iter().map(presence).collect()
        };
        self.source.query(read).await
    }

    /// Takes those moves of a batch whose entries are not on this device, and removes them from it.
    pub(super) async fn take_absent_moves(
        &self,
        batch: &mut Vec<RewindStep>,
    ) -> Result<Results, ControlError> {
        let sources: Vec<_> = batch.iter().filter_map(RewindStep::moved_from).cloned().collect();
        if sources.is_empty() || self.source.handle.selection().get().await?.rules.is_empty() {
            return Ok(Vec::new());
        }
        // The paths are those after the earlier steps.
        self.publish().await?;
        let mut presence = self.presence(sources).await?.into_iter();
        let absent = batch.extract_if(.., |_| presence.next() == Some(Presence::Excluded));
        self.publish_absent(absent.collect()).await
    }

    /// Takes the removals and puts that need no file on this device, and removes them from `steps`.
    pub(super) async fn take_absent(
        &self,
        steps: &mut Vec<RewindStep>,
        is_cancelled: &(dyn Fn() -> bool + Sync),
    ) -> Result<Results, ControlError> {
        let selection = self.source.handle.selection().get().await?;
        let room = cache::room(&self.source, &selection).await?;
        let sizes = steps.iter().filter_map(|step| Some(needed_content(step)?.1));
        if selection.rules.is_empty() && sizes.sum::<u64>() <= room {
            return Ok(Vec::new());
        }
        let presence = self
            .presence(steps.iter().map(|it| it.path().clone()).collect())
            .await?;
        let all = || steps.iter().zip(presence.iter().copied());
        let to_download = all().filter(|(_, at)| *at != Presence::Excluded);
        let bytes: u64 = to_download
            .filter_map(|(step, _)| Some(needed_content(step)?.1))
            .sum();
        let fits = bytes <= room;
        let is_candidate = |(step, at): &(&RewindStep, Presence)| {
            *at == Presence::Excluded
                || (*at == Presence::Expected && !fits && needed_content(step).is_some())
        };
        let candidates: Vec<_> = all().filter(is_candidate).map(|(step, _)| step).collect();
        let files = candidates.iter().filter_map(|step| {
            let ((content, size), path) = (needed_content(step)?, step.path().clone());
            Some((FileAt { path, content }, size))
        });
        let unkept = self.without_keeper(&files.collect::<Vec<_>>()).await?;
        let absent: BTreeSet<RelPath> = candidates.iter().map(|step| step.path().clone()).collect();
        let mut results = Vec::new();
        for step in steps.extract_if(
            ..,
            |it| matches!(it, RewindStep::Put { path, was: Some(_), .. } if unkept.contains(path)),
        ) {
            results.push((step, Some(Reason::Refused(NO_KEEPER.to_owned()))));
        }
        // A file that is written here needs its directories here. The removal of what it replaces stays absent.
        let is_put = |step: &&RewindStep| matches!(step, RewindStep::Put { .. });
        let is_on_disk = |path: &&RelPath| !absent.contains(*path) || unkept.contains(*path);
        let written = steps
            .iter()
            .filter(is_put)
            .map(RewindStep::path)
            .filter(is_on_disk);
        let on_disk: BTreeSet<RelPath> = written
            .flat_map(|path| path.ancestors().chain([path.clone()]))
            .collect();
        let is_absent = |step: &mut RewindStep| {
            let is_new = matches!(step, RewindStep::Put { was: None, .. });
            absent.contains(step.path()) && !(is_new && on_disk.contains(step.path()))
        };
        let mut absent = steps
            .extract_if(.., is_absent)
            .collect::<Vec<_>>()
            .into_iter()
            .peekable();
        while absent.peek().is_some() && !is_cancelled() {
            results.extend(
                self.publish_absent(absent.by_ref().take(MAX_CHANGES).collect())
                    .await?,
            );
        }
        Ok(results)
    }

    /// Lets the restore of a mass change that follows skip the same downloads as a rewind.
    pub(crate) async fn spare_downloads(
        &self,
        device: DeviceId,
        listed: Option<u64>,
    ) -> Result<(), ControlError> {
        let handle = self.source.handle.selection();
        let (selection, mut files) = (handle.get().await?, handle.to_restore(device, listed).await?);
        let synced = files
            .iter()
            .filter(|(file, _)| !selection.rules.excludes(&file.path));
        if synced.map(|(_, size)| size).sum::<u64>() <= cache::room(&self.source, &selection).await? {
            files.retain(|(file, _)| selection.rules.excludes(&file.path));
        }
        let unkept = self.without_keeper(&files).await?;
        let kept = files
            .into_iter()
            .map(|(file, _)| file)
            .filter(|file| !unkept.contains(&file.path));
        handle.set_kept_by_members(kept.collect());
        Ok(())
    }

    /// Returns the paths of the files that would reach no member's folder.
    async fn without_keeper(&self, files: &[(FileAt, u64)]) -> Result<BTreeSet<RelPath>, ControlError> {
        let mut unkept = BTreeSet::new();
        for files in files.chunks(BATCH_PATHS) {
            let contents = files.iter().map(|(file, size)| (file.content, *size));
            let offered = self.availability.offered(contents.collect()).await?;
            let missing = files
                .iter()
                .filter(|(file, size)| !offered.contains(&(file.content, *size)));
            unkept.extend(missing.map(|(file, _)| file.path.clone()));
            unkept.extend(self.source.handle.selection().unsynced(files.to_vec()).await?);
        }
        Ok(unkept)
    }

    async fn publish_absent(&self, mut steps: Vec<RewindStep>) -> Result<Results, ControlError> {
        let (mut results, start) = (Vec::new(), Instant::now());
        while !steps.is_empty() {
            let has_waited = start.elapsed() > LEASE_PATIENCE;
            let changes = steps.iter().cloned().map(change).collect();
            let command = AbsentChanges { changes, has_waited };
            let skipped = self.source.handle.selection().change_absent(command).await?;
            for step in std::mem::take(&mut steps) {
                match skipped.get(step.path()) {
                    Some(&LEASED) if !has_waited => steps.push(step),
                    reason => results.push((step, reason.map(|it| Reason::Refused((*it).to_owned())))),
                }
            }
            if !steps.is_empty() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
        Ok(results)
    }
}

fn change(step: RewindStep) -> AbsentChange {
    let (path, seen, entry) = match step {
        RewindStep::Move { from, to, .. } => return AbsentChange::Move { from, to },
        RewindStep::Remove { path, was } => (path, Some(was), None),
        RewindStep::Put { path, entry, was } => (path, was, Some(entry)),
    };
    AbsentChange::Set { path, seen, entry }
}
