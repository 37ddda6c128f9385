//! Restores a single path or a directory tree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::join_all;
use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::rewind::Moment;
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::{GROUP_FILE, IgnoreRules as _};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::{Installer, RestoreJob, RestoreOutcome};
use tokio::sync::{mpsc, oneshot};

use super::locked::WITHHELD;
use super::renames::Scope;
use super::{Ask, History, PinnedContent, TRIES};
use crate::sync::api::ControlError;
use crate::sync::api::files::RestorePreview;
use crate::sync::api::history::{Pick, RestoreProblem, RestoreStep};
use p2p_sync_daemon_store::StoreView;

/// Paths restored at once.
pub(super) const BATCH_PATHS: usize = 256;
/// Bytes of content held in the temporary directory at once; one larger file is held alone.
pub(super) const BATCH_BYTES: u64 = 256 << 20;
/// Paths processed between two reports of progress.
const BATCH_LOOKED_AT: u64 = 10_000;
/// The pause before a file in use is tried again: the scanner or a transfer may have opened a database for a moment.
pub(super) const IN_USE_PAUSE: Duration = Duration::from_millis(600);

/// Failures for which another version is looked up; `syncctl` shows as many.
const MAX_EXPLAINED: u64 = 20;
/// Paths that a preview names.
const MAX_EXAMPLES: usize = 50;

const IGNORED: &str = "it is ignored, so its state at that time is unknown; restore this file by its name";

type Steps = mpsc::Sender<Result<RestoreStep, ControlError>>;

/// What a restore by time puts back.
#[derive(Debug)]
struct Target {
    scope: Scope,
    moment: Moment,
    /// The existing git directories below the requested path. Older refs would drop their later commits.
    repositories: BTreeSet<GitDir>,
    /// The rules whose files stay as they are; `None` if the requested directory is itself ignored.
    rules: Option<Arc<Rules>>,
}

/// The position of a walk over a directory, and its findings.
#[derive(Debug, Default)]
struct Batch {
    jobs: Vec<RestoreJob>,
    unchanged: u64,
    /// Paths that differ but are left as they are on purpose.
    skipped: Vec<RestoreProblem>,
    /// The last path that was looked at.
    at: Option<RelPath>,
    /// There is nothing behind it.
    is_last: bool,
}

impl History {
    /// Puts versions at their paths, telling how far it is.
    pub(crate) fn restore(self: &Arc<Self>, path: Option<RelPath>, pick: Pick, steps: Steps) {
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let result = tokio::select! {
                () = steps.closed() => return,
                result = this.run_restore(path, pick, &steps) => result,
            };
            let last = result.map(|step| RestoreStep { done: true, ..step });
            let _ = steps.send(last).await;
        });
    }

    async fn run_restore(
        self: &Arc<Self>,
        path: Option<RelPath>,
        pick: Pick,
        steps: &Steps,
    ) -> Result<RestoreStep, ControlError> {
        let _permit = self
            .restoring
            .try_acquire()
            .map_err(|_| ControlError::Restoring)?;
        match (pick, path) {
            (Pick::Before(time), path) => self.restore_below(path, time, steps).await,
            (pick, Some(path)) => self.restore_one(path, pick).await,
            (Pick::Newest | Pick::Id(_), None) => {
                let why = "To restore the whole folder, specify a time".to_owned();
                Err(ControlError::NoVersion(why))
            }
        }
    }

    async fn restore_one(self: &Arc<Self>, path: RelPath, pick: Pick) -> Result<RestoreStep, ControlError> {
        let (this, at) = (Arc::clone(self), path.clone());
        let is_missing =
            self.query(move |view| view.installed(&at).is_some() && !this.installer.is_taken(&at));
        // The ledger does not show a deletion that is held.
        let pick = match pick {
            Pick::Newest if is_missing.await? => Pick::Before(SystemTime::now()),
            pick => pick,
        };
        let version = self.picked(path.clone(), pick).await?;
        let mut total = RestoreStep::default();
        if let Some(entry) = version.entry.clone() {
            let job = RestoreJob { path, entry };
            let (at, node) = (job.path.clone(), job.entry.node.clone());
            let is_unpublished = self.query(move |view| {
                let is_deleted = view
                    .path_state(&at)
                    .is_some_and(|it| it.winner().is_some_and(|it| it.entry.is_none()));
                is_deleted
                    && view
                        .installed(&at)
                        .is_some_and(|row| row.dots.is_empty() && row.entry.node == node && !node.is_dir())
            });
            if is_unpublished.await? {
                let why = "That version is already in this folder, but not published; see: syncctl leftovers";
                return Err(ControlError::NoVersion(why.to_owned()));
            }
            let stands = self.stands(&job).await?;
            if stands {
                total.unchanged = 1;
            } else {
                self.restore_allowed(vec![job], false, &mut total).await?;
            }
        }
        total.version = Some(version);
        Ok(total)
    }

    async fn restore_target(
        self: &Arc<Self>,
        path: Option<RelPath>,
        time: SystemTime,
    ) -> Result<Arc<Target>, ControlError> {
        let (rules, moment) = (self.ignore_rules().await?, self.moment(time).await?);
        let rules = Some(rules).filter(|rules| path.iter().all(|dir| !rules.is_ignored(dir, true)));
        let this = Arc::clone(self);
        let target = self.query(move |view| {
            let heads = view
                .live_ending_in(b"HEAD")
                .into_iter()
                .filter(|head| this.installer.is_taken(head));
            let dirs = heads.filter_map(|head| Some(GitDir::member(&head, |it| view.has_history(it))?.0));
            let is_below = |dir: &GitDir| {
                path.as_ref()
                    .is_none_or(|top| dir.path().is_some_and(|dir| dir.is_below(top)))
            };
            Target {
                scope: Scope::of(view, path.as_ref(), &moment),
                repositories: dirs.filter(is_below).collect(),
                moment,
                rules,
            }
        });
        target.await.map(Arc::new)
    }

    async fn next_batch(
        self: &Arc<Self>,
        target: &Arc<Target>,
        after: Option<RelPath>,
    ) -> Result<Batch, ControlError> {
        let target = Arc::clone(target);
        self.blocking(move |this| this.read(|view| Ok(next_batch(view, &this.installer, &target, after))))
            .await
    }

    async fn restore_below(
        self: &Arc<Self>,
        dir: Option<RelPath>,
        time: SystemTime,
        steps: &Steps,
    ) -> Result<RestoreStep, ControlError> {
        let mut total = RestoreStep::default();
        let (target, mut at) = (self.restore_target(dir.clone(), time).await?, None);
        loop {
            let batch = self.next_batch(&target, at.take()).await?;
            total.unchanged += batch.unchanged + batch.skipped.len() as u64;
            total.problems.extend(batch.skipped);
            self.restore_allowed(batch.jobs, true, &mut total).await?;
            if batch.is_last {
                break;
            }
            at = batch.at;
            let problems = std::mem::take(&mut total.problems);
            let step = RestoreStep {
                problems,
                ..total.clone()
            };
            if steps.send(Ok(step)).await.is_err() {
                break;
            }
        }
        if total.restored + total.unchanged + total.failed == 0 {
            let place = dir.map_or_else(|| "the folder".to_owned(), |dir| dir.to_string());
            let why = format!("No files existed in {place} at that time");
            return Err(ControlError::NoVersion(why));
        }
        Ok(total)
    }

    /// Returns what a restore by time would change.
    pub(super) async fn preview_restore(
        self: &Arc<Self>,
        path: Option<RelPath>,
        time: SystemTime,
    ) -> Result<RestorePreview, ControlError> {
        let target = self.restore_target(path, time).await?;
        let (mut preview, mut at) = (RestorePreview::default(), None);
        loop {
            let mut batch = self.next_batch(&target, at).await?;
            let mut jobs = std::mem::take(&mut batch.jobs);
            let refused = self.take_refused(&mut jobs).await?;
            preview.locked += refused.iter().filter(|it| it.reason != WITHHELD).count() as u64;
            let room = MAX_EXAMPLES.saturating_sub(preview.problems.len());
            let problems = batch.skipped.into_iter().chain(refused).take(room);
            preview.problems.extend(problems.map(|it| (it.path, it.reason)));
            preview.has_effect |= !jobs.is_empty();
            preview = self
                .blocking(move |this| {
                    for job in jobs.into_iter().filter(|job| !job.entry.node.is_dir()) {
                        let exists = this.installer.is_taken(&job.path);
                        preview.reverted += u64::from(exists);
                        preview.recreated += u64::from(!exists);
                        if preview.examples.len() < MAX_EXAMPLES {
                            preview.examples.push((job.path, exists));
                        }
                    }
                    Ok(preview)
                })
                .await?;
            if batch.is_last {
                return Ok(preview);
            }
            at = batch.at;
        }
    }

    /// Restores a few paths. Those that another device has locked fail; so do withheld ones, except as part of a tree.
    async fn restore_allowed(
        self: &Arc<Self>,
        mut jobs: Vec<RestoreJob>,
        is_tree: bool,
        total: &mut RestoreStep,
    ) -> Result<(), ControlError> {
        for problem in self.take_refused(&mut jobs).await? {
            match is_tree && problem.reason == WITHHELD {
                true => total.unchanged += 1,
                false => total.failed += 1,
            }
            total.problems.push(problem);
        }
        self.restore_batch(jobs, total).await
    }

    /// Returns whether exactly this stands at its path, on disk too.
    pub(super) async fn stands(self: &Arc<Self>, job: &RestoreJob) -> Result<bool, ControlError> {
        let job = job.clone();
        self.blocking(move |this| this.read(|view| Ok(stands(view, &this.installer, &job.path, &job.entry))))
            .await
    }

    /// Restores a few paths; counts and problems go to `total`.
    pub(super) async fn restore_batch(
        self: &Arc<Self>,
        mut jobs: Vec<RestoreJob>,
        total: &mut RestoreStep,
    ) -> Result<(), ControlError> {
        for round in 1..=TRIES {
            if jobs.is_empty() {
                break;
            }
            let held = self.get_all(&mut jobs, total).await?;
            let done = self.put_all(&jobs).await?;
            drop(held);
            if round < TRIES && done.contains(&RestoreOutcome::Failed(IN_USE.to_owned())) {
                tokio::time::sleep(IN_USE_PAUSE).await;
            }
            let mut again = Vec::new();
            for (job, outcome) in jobs.into_iter().zip(done) {
                match outcome {
                    RestoreOutcome::Done => total.restored += 1,
                    RestoreOutcome::ContentMissing if round < TRIES => again.push(job),
                    RestoreOutcome::ContentMissing => {
                        fail(total, job.path, false, ControlError::TakenAway.to_string());
                    }
                    RestoreOutcome::Failed(why) if why == IN_USE && round < TRIES => again.push(job),
                    RestoreOutcome::Failed(why) => fail(total, job.path, false, why),
                }
            }
            jobs = again;
        }
        Ok(())
    }

    /// Gets the contents of all jobs; those whose bytes cannot be had go.
    async fn get_all(
        self: &Arc<Self>,
        jobs: &mut Vec<RestoreJob>,
        total: &mut RestoreStep,
    ) -> Result<Vec<PinnedContent>, ControlError> {
        let mut contents: BTreeMap<ContentHash, u64> = BTreeMap::new();
        for job in jobs.iter() {
            if let Node::File {
                content,
                size: size @ 1..,
            } = job.entry.node
            {
                contents.insert(content, size);
            }
        }
        let results = join_all(contents.iter().map(|(content, size)| self.get(*content, *size))).await;
        let mut held = Vec::new();
        let mut missing: BTreeMap<ContentHash, ControlError> = BTreeMap::new();
        for (content, result) in contents.into_keys().zip(results) {
            match result {
                Ok(content) => held.push(content),
                Err(ControlError::Stopping) => return Err(ControlError::Stopping),
                Err(error) => {
                    missing.insert(content, error);
                }
            }
        }
        let (lost, rest) = std::mem::take(jobs).into_iter().partition(|job| {
            job.entry
                .node
                .content()
                .is_some_and(|content| missing.contains_key(&content))
        });
        *jobs = rest;
        let lost: Vec<RestoreJob> = lost;
        for job in lost {
            let error = job.entry.node.content().and_then(|content| missing.get(&content));
            let not_at_hand = matches!(error, Some(ControlError::NotAtHand));
            let mut why = error
                .map(|error| p2p_sync_folder::error_chain(error))
                .unwrap_or_default();
            if not_at_hand && total.failed < MAX_EXPLAINED {
                why = self
                    .explain_missing(job.path.clone(), &job.entry)
                    .await
                    .unwrap_or(why);
            }
            fail(total, job.path, not_at_hand, why);
        }
        Ok(held)
    }

    async fn put_all(self: &Arc<Self>, jobs: &[RestoreJob]) -> Result<Vec<RestoreOutcome>, ControlError> {
        if jobs.is_empty() {
            return Ok(Vec::new());
        }
        let wanted = jobs.iter().map(|job| job.path.clone()).collect();
        let parents = self
            .blocking(move |this| this.read(|view| Ok(private_parents(view, &this.installer, &wanted))))
            .await?;
        let (reply, answer) = oneshot::channel();
        self.ask(Ask::Restore {
            jobs: [&parents, jobs].concat(),
            reply,
        })?;
        let outcomes = answer
            .await
            .map_err(|_| ControlError::Stopping)?
            .map_err(ControlError::Read)?;
        let paths = jobs.iter().map(|job| job.path.clone()).collect();
        self.ask(Ask::Rescan(paths))?;
        Ok(outcomes.into_iter().skip(parents.len()).collect())
    }
}

/// Returns jobs for the deleted directories above these paths that a default mode would open to other users.
fn private_parents(view: &StoreView, installer: &Installer, paths: &BTreeSet<RelPath>) -> Vec<RestoreJob> {
    let parents: BTreeSet<RelPath> = paths
        .iter()
        .flat_map(|path| std::iter::successors(path.parent(), RelPath::parent))
        .collect();
    let job = |path: &RelPath| {
        let versions = view.versions_of(path).into_iter();
        let entry = versions
            .filter(|it| it.entry.as_ref().is_some_and(|entry| entry.node.is_dir()))
            .max_by_key(Version::order)?
            .entry?;
        (entry.mode & 0o055 != 0o055).then(|| RestoreJob {
            path: path.clone(),
            entry,
        })
    };
    parents
        .difference(paths)
        .filter(|dir| !installer.is_taken(dir))
        .filter_map(job)
        .collect()
}

fn fail(total: &mut RestoreStep, path: RelPath, not_at_hand: bool, reason: String) {
    total.failed += 1;
    total.problems.push(RestoreProblem {
        path,
        not_at_hand,
        reason,
    });
}

/// Returns whether exactly this stands at a path, on disk too.
fn stands(view: &StoreView, installer: &Installer, path: &RelPath, entry: &Entry) -> bool {
    // A lock or a lock policy installs a version without its write permission.
    let read_only = Entry {
        mode: entry.mode & !0o222,
        ..entry.clone()
    };
    let installed = view.installed(path).filter(|installed| {
        let is_installed =
            |it: &Version| installed.dots.contains(&it.dot) && it.entry.as_ref() == Some(entry);
        installed.entry == *entry
            || (installed.entry == read_only && view.versions_of(path).iter().any(is_installed))
    });
    installed.is_some_and(|installed| installer.stands(path, &installed.fingerprint))
}

/// Looks at the paths behind `after`, the directory itself first.
fn next_batch(view: &StoreView, installer: &Installer, target: &Target, after: Option<RelPath>) -> Batch {
    let scope = &target.scope;
    let dir = scope.source.as_ref();
    let mut batch = Batch {
        at: after,
        ..Batch::default()
    };
    let (mut bytes, mut looked_at) = (0, 0);
    while batch.jobs.len() < BATCH_PATHS && bytes < BATCH_BYTES && looked_at < BATCH_LOOKED_AT {
        looked_at += 1;
        let next = match (&batch.at, dir) {
            (None, Some(dir)) => Some(dir.clone()),
            (at, _) => view.next_with_history(dir, at.as_ref()),
        };
        let Some(path) = next else {
            batch.is_last = true;
            break;
        };
        batch.at = Some(path.clone());
        let Some(mut entry) = target
            .moment
            .version_at(view, &path)
            .and_then(|version| version.entry)
        else {
            continue;
        };
        let path = scope.target(&path);
        let repository = GitDir::member(&path, |it| view.has_history(it));
        if repository.is_some_and(|(dir, _)| target.repositories.contains(&dir))
            || stands(view, installer, &path, &entry)
        {
            batch.unchanged += 1;
            continue;
        }
        let is_ignored = |rules: &Arc<Rules>| rules.is_ignored(&path, entry.node.is_dir());
        let is_requested = batch.at.as_ref() == dir;
        if !is_requested && target.rules.iter().any(is_ignored) && installer.is_taken(&path) {
            if entry.node.is_dir() {
                batch.unchanged += 1;
            } else {
                batch.skipped.push(RestoreProblem {
                    path,
                    not_at_hand: false,
                    reason: IGNORED.to_owned(),
                });
            }
            continue;
        }
        if dir.is_none() && path.as_bytes() == GROUP_FILE.as_bytes() {
            if installer.is_taken(&path) {
                batch.skipped.push(RestoreProblem {
                    path,
                    not_at_hand: false,
                    reason: "older ignore rules could publish ignored files; restore this file by its name"
                        .to_owned(),
                });
                continue;
            }
            // A deleted file comes back with the rules that still apply.
            let mut versions = view.versions_of(&path);
            versions.retain(|version| version.entry.is_some() && !version.standing.fenced);
            let last = versions.into_iter().max_by_key(Version::order);
            entry = last.and_then(|version| version.entry).unwrap_or(entry);
        }
        bytes += entry.node.size();
        batch.jobs.push(RestoreJob { path, entry });
    }
    batch
}
