//! Has the installer take the steps of a plan. Each replaces only the file that was checked, and keeps it as an old version.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use p2p_sync_core::engine::rewind::{Plan, Reason, RewindStep};
use p2p_sync_core::engine::{InstallAction, InstallJob};
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint};
use p2p_sync_folder::installer::{Installer, RestoreOutcome, removal, untracked_move};
use p2p_sync_folder::vfs::is_dir_fingerprint;

use super::Rewinder;
use crate::sync::api::ControlError;
use crate::sync::api::history::Content;
use crate::sync::history::source::TRIES;

/// The steps that are taken at once.
pub(super) const BATCH_PATHS: usize = 256;
/// Bytes of content held in the temporary directory at once; one larger file is held alone.
const BATCH_BYTES: u64 = 256 << 20;
/// The pause before a file in use is tried again: the scanner or a transfer may have opened a database for a moment.
const IN_USE_PAUSE: Duration = Duration::from_millis(600);

type Fingerprints = BTreeMap<RelPath, Fingerprint>;

/// The files that steps may replace.
pub(super) enum Replacing<'r> {
    Checked(&'r mut Fingerprints),
    /// Any, for a restore of this path.
    Any(Option<&'r RelPath>),
}

impl Rewinder {
    /// Afterwards the plan has the steps that were taken, and the others among its `left` paths.
    pub(super) async fn apply(
        &self,
        plan: &mut Plan,
        mut found: Fingerprints,
        is_cancelled: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), ControlError> {
        let mut steps = std::mem::take(&mut plan.steps);
        let moves = steps
            .iter()
            .rposition(|step| matches!(step, RewindStep::Move { .. }));
        let rest = steps.split_off(moves.map_or(0, |last| last + 1));
        // Later steps assume that a move was made, so they leave both ends of a failed one alone.
        let mut unmoved = BTreeSet::new();
        for (mut steps, is_last) in [(steps, false), (rest, true)] {
            if is_last && !is_cancelled() {
                steps.retain(|step| !is_within(step.path(), &unmoved));
                for (step, failure) in self.take_absent(&mut steps, is_cancelled).await? {
                    record(plan, step, failure, &mut unmoved);
                }
            }
            let mut steps = steps.into_iter().peekable();
            while steps.peek().is_some() && !is_cancelled() {
                let mut batch = next_batch(&mut steps);
                batch.retain(|step| {
                    !is_within(step.path(), &unmoved)
                        && step.moved_from().is_none_or(|it| !is_within(it, &unmoved))
                });
                let mut results = self.take_absent_moves(&mut batch).await?;
                results.extend(self.take_steps(batch, Replacing::Checked(&mut found)).await?);
                for (step, failure) in results {
                    record(plan, step, failure, &mut unmoved);
                }
            }
            // A file that is edited before its move is published would lose its history.
            if is_last || moves.is_some() {
                self.publish().await?;
            }
        }
        Ok(())
    }

    /// Returns each step with the reason for its failure, if it failed.
    pub(super) async fn take_steps(
        &self,
        mut steps: Vec<RewindStep>,
        mut replacing: Replacing<'_>,
    ) -> Result<Vec<(RewindStep, Option<Reason>)>, ControlError> {
        let mut results = Vec::new();
        for round in 1..=TRIES {
            let contents: BTreeSet<Content> = steps.iter().filter_map(needed_content).collect();
            let pinned = join_all(contents.iter().map(|(hash, size)| self.source.get(*hash, *size))).await;
            let pinned: BTreeMap<_, _> = contents.into_iter().zip(pinned).collect();
            let mut ready = Vec::new();
            for step in std::mem::take(&mut steps) {
                match needed_content(&step).map(|content| &pinned[&content]) {
                    Some(Err(ControlError::Stopping | ControlError::Failed(_))) => {
                        return Err(self.source.handle.no_answer());
                    }
                    Some(Err(ControlError::NotAtHand)) => results.push((step, Some(Reason::Offline))),
                    Some(Err(error)) => {
                        results.push((step, Some(Reason::Refused(p2p_sync_folder::error_chain(error)))));
                    }
                    _ => ready.push(step),
                }
            }
            let outcomes = match &mut replacing {
                Replacing::Checked(found) => self.install(&ready, found).await?,
                Replacing::Any(top) => self.put(&ready, *top).await?,
            };
            drop(pinned);
            for (step, outcome) in ready.into_iter().zip(outcomes) {
                let failure = match outcome {
                    RestoreOutcome::Done => None,
                    RestoreOutcome::Failed(why) if why == IN_USE => Some(Reason::InUse),
                    RestoreOutcome::Failed(_) if self.has_entries(&step).await? => Some(Reason::NotEmpty),
                    RestoreOutcome::Failed(why) => Some(Reason::Refused(why)),
                    RestoreOutcome::ContentMissing => Some(Reason::Offline),
                };
                // The scanner may have opened a database, or an install may have taken the content.
                match failure {
                    Some(Reason::InUse | Reason::Offline) if round < TRIES => steps.push(step),
                    failure => results.push((step, failure)),
                }
            }
            if steps.is_empty() {
                break;
            }
            tokio::time::sleep(IN_USE_PAUSE).await;
        }
        Ok(results)
    }

    /// Runs the installer, reports the paths to the scanner, and follows moves in `found`.
    async fn install(
        &self,
        steps: &[RewindStep],
        found: &mut Fingerprints,
    ) -> Result<Vec<RestoreOutcome>, ControlError> {
        let known = steps
            .iter()
            .map(|step| (step.clone(), found.get(step.path()).copied()));
        let known: Vec<_> = known.collect();
        let jobs = self.source.blocking(move |source| {
            Ok(known
                .into_iter()
                .map(|(step, file)| job(&source.installer, step, file))
                .collect())
        });
        let outcomes: Vec<_> = self
            .source
            .change(jobs.await?)
            .await?
            .into_iter()
            .map(|(_, outcome)| outcome)
            .collect();
        let paths = steps
            .iter()
            .flat_map(|step| [Some(step.path()), step.moved_from()]);
        self.source.handle.scan_paths(paths.flatten().cloned().collect());
        let mut files = Vec::new();
        for (step, _) in steps
            .iter()
            .zip(&outcomes)
            .filter(|(_, outcome)| **outcome == RestoreOutcome::Done)
        {
            if let RewindStep::Move { from, to, is_dir } = step {
                let inside = found
                    .range(from..)
                    .take_while(|(path, _)| path.as_bytes().starts_with(from.as_bytes()));
                let moved: Vec<_> = inside
                    .filter_map(|(path, it)| Some((path.rebased(from, to)?, *it)))
                    .collect();
                if *is_dir {
                    found.extend(moved);
                } else {
                    files.extend(moved);
                }
            }
        }
        let moved_files = self.source.blocking(move |source| {
            // A rename changes nothing but the change time.
            let again = |(path, before): (RelPath, Fingerprint)| {
                let now = source.installer.examine(&path).ok()??;
                ((now.size, now.mtime_ns, now.mode) == (before.size, before.mtime_ns, before.mode))
                    .then_some((path, now))
            };
            Ok(files.into_iter().filter_map(again).collect::<Vec<_>>())
        });
        found.extend(moved_files.await?);
        Ok(outcomes)
    }

    /// Returns whether a step removes a directory that still has entries, such as ignored files.
    async fn has_entries(&self, step: &RewindStep) -> Result<bool, ControlError> {
        let RewindStep::Remove { path, .. } = step.clone() else {
            return Ok(false);
        };
        let list = self.source.blocking(move |source| {
            let root = p2p_sync_folder::vfs::Root::open(source.installer.folder()).ok();
            Ok(root.and_then(|root| root.open_dir(Some(&path)).ok()?.names().ok()))
        });
        Ok(list.await?.is_some_and(|names| !names.is_empty()))
    }
}

/// Adds the result of a step to a plan, and both ends of a failed move to `unmoved`.
fn record(plan: &mut Plan, step: RewindStep, failure: Option<Reason>, unmoved: &mut BTreeSet<RelPath>) {
    let Some(reason) = failure else {
        return plan.steps.push(step);
    };
    if let Some(from) = step.moved_from() {
        unmoved.extend([from.clone(), step.path().clone()]);
    }
    plan.left.insert(step.path().clone(), reason);
}

/// `file` is the fingerprint of the file that was checked at the step's path.
fn job(installer: &Installer, step: RewindStep, file: Option<Fingerprint>) -> InstallJob {
    match step {
        RewindStep::Move { from, to, .. } => untracked_move(from, to),
        RewindStep::Remove { path, was } if was.node.is_dir() => {
            let found = installer.examine(&path).ok().flatten().filter(is_dir_fingerprint);
            removal(&path, found.unwrap_or_default())
        }
        RewindStep::Remove { path, .. } => removal(&path, file.unwrap_or_default()),
        RewindStep::Put { path, entry, was } => InstallJob {
            path,
            expect: file.filter(|_| was.is_some()),
            action: match was.is_some_and(|was| was.node == entry.node && entry.node.content().is_some()) {
                true => InstallAction::SetMeta { entry },
                false => InstallAction::Put { entry, keep: true },
            },
        },
    }
}

/// Takes steps of one kind. A directory's move is alone, since later steps depend on it.
pub(super) fn next_batch(
    steps: &mut std::iter::Peekable<impl Iterator<Item = RewindStep>>,
) -> Vec<RewindStep> {
    let (mut batch, mut bytes) = (Vec::<RewindStep>::new(), 0);
    let is_alone = |step: &RewindStep| matches!(step, RewindStep::Move { is_dir: true, .. });
    while batch.len() < BATCH_PATHS
        && bytes < BATCH_BYTES
        && let Some(step) = steps.next_if(|next| {
            batch.last().is_none_or(|last| {
                std::mem::discriminant(last) == std::mem::discriminant(next)
                    && !is_alone(last)
                    && !is_alone(next)
            })
        })
    {
        bytes += needed_content(&step).map_or(0, |(_, size)| size);
        batch.push(step);
    }
    batch
}

pub(super) fn needed_content(step: &RewindStep) -> Option<Content> {
    let RewindStep::Put {
        entry: Entry { node, .. },
        was,
        ..
    } = step
    else {
        return None;
    };
    let is_needed = node.size() > 0 && was.as_ref().is_none_or(|was| was.node != *node);
    Some((node.content().filter(|_| is_needed)?, node.size()))
}

fn is_within(path: &RelPath, tops: &BTreeSet<RelPath>) -> bool {
    !tops.is_empty() && (tops.contains(path) || path.ancestors().any(|dir| tops.contains(&dir)))
}
