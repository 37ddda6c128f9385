//! Gathers what the planner asks about paths and contents, and plans again until it has no new question.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use p2p_sync_core::engine::rewind::{Facts, Plan, Reason, Reversal};
use p2p_sync_core::engine::{StateView as _, Unsettled};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_folder::vfs::is_dir_fingerprint;

use super::Rewinder;
use crate::sync::api::ControlError;
use crate::sync::api::history::{Content, Location};
use crate::sync::history::source::Source;

/// The paths, or contents, that are asked about at once.
const BATCH: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Known {
    obstacles: BTreeMap<RelPath, Option<Reason>>,
    absences: BTreeMap<Content, Option<Reason>>,
    /// The files that may be replaced, as they were found.
    pub(super) fingerprints: BTreeMap<RelPath, Fingerprint>,
    /// Paths at which the disk may differ from the ledger.
    expected: BTreeSet<RelPath>,
    /// A restore replaces whatever the disk has, and finds out about contents by fetching them.
    is_restore: bool,
    /// The questions without an answer, which the planner was told are no obstacle.
    open_paths: BTreeMap<RelPath, bool>,
    open_contents: BTreeSet<Content>,
}

impl Known {
    /// `discarded` has the paths that only return to their recorded entries, which needs no lock.
    pub(super) fn for_restore(discarded: BTreeSet<RelPath>) -> Self {
        Self {
            expected: discarded,
            is_restore: true,
            ..Self::default()
        }
    }

    /// `may_restore_held` says whether held mass changes are yet to be undone.
    pub(super) fn new(unsettled: &Unsettled, may_restore_held: bool) -> Self {
        let held = unsettled.held.iter().filter(|_| may_restore_held);
        let withheld = unsettled
            .withheld
            .iter()
            .map(|path| (path.clone(), Some(Reason::Withheld)));
        Self {
            obstacles: withheld.collect(),
            expected: held.chain(&unsettled.missing).cloned().collect(),
            ..Self::default()
        }
    }
}

impl Facts for Known {
    fn obstacle(&mut self, path: &RelPath, is_dir: bool) -> Option<Reason> {
        if !self.obstacles.contains_key(path) {
            self.open_paths.insert(path.clone(), is_dir);
        }
        self.obstacles.get(path)?.clone()
    }

    fn absence(&mut self, content: ContentHash, size: u64) -> Option<Reason> {
        if !self.is_restore && !self.absences.contains_key(&(content, size)) {
            self.open_contents.insert((content, size));
        }
        self.absences.get(&(content, size))?.clone()
    }
}

impl Rewinder {
    pub(super) async fn plan(
        &self,
        changes: &Arc<Reversal>,
        known: &mut Known,
    ) -> Result<Plan, ControlError> {
        loop {
            let (changes, mut facts) = (Arc::clone(changes), std::mem::take(known));
            let plan;
            (plan, *known) = self
                .source
                .query(move |view| (changes.plan(view, &mut facts), facts))
                .await?;
            let paths: Vec<_> = std::mem::take(&mut known.open_paths).into_iter().collect();
            let contents: Vec<_> = std::mem::take(&mut known.open_contents).into_iter().collect();
            for batch in paths.chunks(BATCH) {
                self.check_paths(batch, known).await?;
            }
            for batch in contents.chunks(BATCH) {
                let found = self
                    .availability
                    .locate(batch.iter().copied().collect())
                    .await?
                    .contents;
                known.absences.extend(
                    found
                        .into_iter()
                        .map(|(content, location)| (content, absence(&location))),
                );
            }
            let is_as_assumed = paths.iter().all(|(path, _)| known.obstacles[path].is_none())
                && contents.iter().all(|content| known.absences[content].is_none());
            if is_as_assumed {
                return Ok(plan);
            }
        }
    }

    async fn check_paths(&self, paths: &[(RelPath, bool)], known: &mut Known) -> Result<(), ControlError> {
        let rules = self.source.handle.ignore_rules().await?;
        let asked = paths
            .iter()
            .map(|(path, _)| (path.clone(), known.is_restore || known.expected.contains(path)))
            .collect();
        let reasons = self.source.handle.refusals(asked).await?;
        let mut unchecked = Vec::new();
        for ((path, is_dir), reason) in paths.iter().zip(reasons) {
            let is_expected = known.expected.contains(path);
            let reason = (!known.is_restore && rules.is_ignored(path, *is_dir))
                .then_some(Reason::Ignored)
                .or_else(|| reason.filter(|it| !is_expected || *it != Reason::NeedsLock));
            unchecked.extend((reason.is_none() && !is_expected && !known.is_restore).then(|| path.clone()));
            known.obstacles.insert(path.clone(), reason);
        }
        let source = Arc::clone(&self.source);
        let examine = move |view: &p2p_sync_daemon_store::StoreView| {
            let rows = unchecked.into_iter().map(|path| (view.installed(&path), path));
            rows.map(|(row, path)| (on_disk(&source, &path, row.map(|it| it.fingerprint)), path))
                .collect::<Vec<_>>()
        };
        for (found, path) in self.source.query(examine).await? {
            match found {
                Ok(found) => known.fingerprints.extend(found.map(|it| (path, it))),
                Err(reason) => drop(known.obstacles.insert(path, Some(reason))),
            }
        }
        Ok(())
    }
}

/// Returns the fingerprint of the file at a path, unless the disk has something other than the recorded entry.
fn on_disk(source: &Source, path: &RelPath, row: Option<Fingerprint>) -> Result<Option<Fingerprint>, Reason> {
    // A path below a file or a missing directory is free, too.
    match (source.installer.examine(path).ok().flatten(), row) {
        (None, None) => Ok(None),
        (Some(found), row) if is_dir_fingerprint(&found) && row.is_none_or(|it| is_dir_fingerprint(&it)) => {
            Ok(None)
        }
        (Some(found), Some(row)) if source.installer.stands(path, &row) => Ok(Some(found)),
        _ => Err(Reason::Unpublished),
    }
}

fn absence(location: &Location) -> Option<Reason> {
    match location {
        Location::Gone => Some(Reason::Gone),
        _ => (!location.can_be_fetched()).then_some(Reason::Offline),
    }
}
