//! Restores a version, or a directory as of a time, as a rewind that deletes and moves nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::rewind::{Disk, Plan, Reason, Reversal, RewindStep};
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_daemon_store::StoreView;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::{Installer, RestoreJob, RestoreOutcome};
use p2p_sync_folder::vfs::is_dir_fingerprint;
use p2p_sync_proto::action::see;
use tokio::sync::mpsc;

use super::apply::{BATCH_PATHS, Replacing, next_batch};
use super::facts::Known;
use super::{Rewinder, digest};
use crate::sync::api::ControlError;
use crate::sync::api::files::RestorePreview;
use crate::sync::api::history::{Pick, RestoreProblem, RestoreStep};
use crate::sync::history::renames::Scope;
use crate::sync::history::source::locked::WITHHELD;

/// The paths that are read before other queries get the database.
const BATCH_READ: usize = 10_000;
/// Failures for which another version is looked up; `syncctl` shows as many.
const MAX_EXPLAINED: u64 = 20;
/// Paths that a preview names.
const MAX_EXAMPLES: usize = 50;

type Steps = mpsc::Sender<Result<RestoreStep, ControlError>>;

struct Folder<'f>(&'f StoreView, &'f Installer, Option<&'f Rules>);

impl Disk for Folder<'_> {
    fn entry(&self, path: &RelPath) -> Option<Entry> {
        let Self(view, installer, _) = self;
        if let Some(row) = view
            .installed(path)
            .filter(|it| installer.stands(path, &it.fingerprint))
        {
            // A lock or a lock policy installs a version without its write permission.
            let versions = row.dots.iter().filter(|_| row.entry.mode & 0o222 == 0);
            let mut entries = versions.filter_map(|dot| view.version(path, *dot)?.entry);
            let writable = entries.find(|it| {
                Entry {
                    mode: it.mode & !0o222,
                    ..it.clone()
                } == row.entry
            });
            return writable.or(Some(row.entry));
        }
        let found = installer.examine(path).ok()??;
        let (content, size) = (ContentHash::new([0; 32]), found.size);
        Some(Entry {
            node: if is_dir_fingerprint(&found) {
                Node::Dir
            } else {
                Node::File { content, size }
            },
            mode: found.mode & 0o777,
            mtime_ns: found.mtime_ns,
        })
    }

    fn is_ignored(&self, path: &RelPath, is_dir: bool) -> bool {
        self.2.is_some_and(|rules| rules.is_ignored(path, is_dir))
    }
}

/// The entries of a restore.
#[derive(Default)]
struct Wanted {
    changes: Reversal,
    /// See [`Known::for_restore`].
    discarded: BTreeSet<RelPath>,
    unchanged: u64,
}

impl Wanted {
    fn new(top: Option<RelPath>) -> Self {
        Self {
            changes: Reversal::restoring(top),
            ..Self::default()
        }
    }

    fn add(&mut self, folder: &Folder<'_>, path: RelPath, entry: Entry) {
        let node = entry.node.clone();
        if !self.changes.restore(folder.0, folder, path.clone(), entry) {
            self.unchanged += 1;
        } else if (folder.0.installed(&path))
            .is_none_or(|row| row.copy_of.is_some() || row.entry.node == node)
        {
            self.discarded.insert(path);
        }
    }
}

impl Rewinder {
    /// Puts versions at their paths, and reports the progress. A closed receiver cancels it.
    pub(crate) fn restore(&self, path: Option<RelPath>, pick: Pick, steps: Steps) {
        let this = self.clone();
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
        &self,
        path: Option<RelPath>,
        pick: Pick,
        steps: &Steps,
    ) -> Result<RestoreStep, ControlError> {
        self.source.handle.may_restore().await?;
        let _permit = self.source.begin_restore()?;
        match (pick, path) {
            (Pick::Before(time), path) => self.restore_tree(path, time, steps).await,
            (pick, Some(path)) => self.restore_one(path, pick).await,
            (Pick::Newest | Pick::Id(_), None) => {
                let why = "To restore the whole folder, specify a time".to_owned();
                Err(ControlError::NoVersion(why))
            }
        }
    }

    async fn restore_one(&self, path: RelPath, pick: Pick) -> Result<RestoreStep, ControlError> {
        let (source, at) = (Arc::clone(&self.source), path.clone());
        let is_missing = self
            .source
            .query(move |view| view.installed(&at).is_some() && !source.installer.is_taken(&at));
        // The ledger does not show a deletion that is held.
        let pick = match pick {
            Pick::Newest if is_missing.await? => Pick::Before(SystemTime::now()),
            pick => pick,
        };
        let version = self.source.picked(path.clone(), pick).await?;
        let mut total = RestoreStep::default();
        if let Some(entry) = version.entry.clone() {
            let (at, node) = (path.clone(), entry.node.clone());
            let is_unpublished = self.source.query(move |view| {
                let is_deleted = view
                    .path_state(&at)
                    .is_some_and(|it| it.winner().is_some_and(|it| it.entry.is_none()));
                is_deleted
                    && view
                        .installed(&at)
                        .is_some_and(|row| row.dots.is_empty() && row.entry.node == node && !node.is_dir())
            });
            if is_unpublished.await? {
                let why = "That version is already in this folder, but not published";
                return Err(ControlError::NoVersion(why.to_owned()).suggest(see("leftovers")));
            }
            total = self.restore_entry(path, entry, true).await?;
        }
        total.version = Some(version);
        Ok(total)
    }

    /// Puts an entry at its path. Without `is_checked`, it does so in spite of locks.
    pub(in crate::sync::history) async fn restore_entry(
        &self,
        path: RelPath,
        entry: Entry,
        is_checked: bool,
    ) -> Result<RestoreStep, ControlError> {
        let (source, at) = (Arc::clone(&self.source), path.clone());
        let read = self.source.query(move |view| {
            let mut wanted = Wanted::new(Some(at.clone()));
            wanted.add(&Folder(view, &source.installer, None), at, entry);
            (wanted.changes.plan(view, &mut Known::default()), wanted)
        });
        let (mut plan, wanted) = read.await?;
        let unchanged = wanted.unchanged;
        if is_checked {
            plan = self.plan_restore(wanted).await?;
        }
        for reason in plan.left.values_mut().filter(|it| !it.is_failure()) {
            *reason = Reason::Refused(explanation(reason));
        }
        self.carry_out(Some(&path), plan, unchanged, None).await
    }

    /// Returns what a restore by time would change.
    pub(crate) async fn preview_restore(
        &self,
        path: Option<RelPath>,
        time: SystemTime,
    ) -> Result<RestorePreview, ControlError> {
        let plan = self.plan_restore(self.wanted_at(path, time).await?).await?;
        let (own, copy) = (self.source.handle.unsettled().await?.device, plan.clone());
        let digest = self.source.query(move |view| digest(view, &copy, own)).await?;
        let files = plan.steps.iter().filter_map(|step| match step {
            RewindStep::Put { path, entry, was } if !entry.node.is_dir() => {
                Some((path.clone(), was.is_some()))
            }
            _ => None,
        });
        let failed = plan.left.iter().filter(|(_, reason)| reason.is_failure());
        Ok(RestorePreview {
            recreated: files.clone().filter(|(_, exists)| !exists).count() as u64,
            reverted: files.clone().filter(|(_, exists)| *exists).count() as u64,
            examples: files.take(MAX_EXAMPLES).collect(),
            failed: failed.clone().count() as u64,
            problems: (failed
                .take(MAX_EXAMPLES)
                .map(|(path, it)| (path.clone(), explanation(it))))
            .collect(),
            has_effect: !plan.steps.is_empty(),
            plan: digest,
        })
    }

    /// Reads the entries that a path had at a time, under their present paths.
    async fn wanted_at(&self, top: Option<RelPath>, time: SystemTime) -> Result<Wanted, ControlError> {
        let (rules, moment) = (
            self.source.handle.ignore_rules().await?,
            self.source.moment(time).await?,
        );
        let read = self.source.blocking(move |source| {
            let scope = source.read(|view| Ok(Scope::of(view, top.as_ref(), &moment)))?;
            let (dir, mut wanted) = (scope.source.as_ref(), Wanted::new(top));
            let mut next =
                source.read(|view| Ok(dir.cloned().or_else(|| view.next_with_history(None, None))))?;
            while next.is_some() {
                next = source.read(|view| {
                    let mut paths = std::iter::successors(next, |it| view.next_with_history(dir, Some(it)));
                    for path in paths.by_ref().take(BATCH_READ) {
                        if let Some(entry) = moment.version_at(view, &path).and_then(|it| it.entry) {
                            wanted.add(
                                &Folder(view, &source.installer, Some(&rules)),
                                scope.target(&path),
                                entry,
                            );
                        }
                    }
                    Ok(paths.next())
                })?;
            }
            Ok(wanted)
        });
        read.await
    }

    async fn plan_restore(&self, wanted: Wanted) -> Result<Plan, ControlError> {
        self.plan(
            &Arc::new(wanted.changes),
            &mut Known::for_restore(wanted.discarded),
        )
        .await
    }

    async fn restore_tree(
        &self,
        top: Option<RelPath>,
        time: SystemTime,
        progress: &Steps,
    ) -> Result<RestoreStep, ControlError> {
        let wanted = self.wanted_at(top.clone(), time).await?;
        let (unchanged, plan) = (wanted.unchanged, self.plan_restore(wanted).await?);
        if unchanged == 0 && plan.steps.is_empty() && plan.left.is_empty() {
            let place = top.map_or_else(|| "the folder".to_owned(), |dir| dir.to_string());
            let why = format!("No files existed in {place} at that time");
            return Err(ControlError::NoVersion(why));
        }
        self.carry_out(top.as_ref(), plan, unchanged, Some(progress))
            .await
    }

    /// Carries out the plan of a restore. The result has the problems that were not sent to `progress`.
    async fn carry_out(
        &self,
        top: Option<&RelPath>,
        plan: Plan,
        unchanged: u64,
        progress: Option<&Steps>,
    ) -> Result<RestoreStep, ControlError> {
        let mut total = RestoreStep {
            unchanged,
            ..RestoreStep::default()
        };
        // An entry of another kind is not removed first: the installer exchanges it.
        let puts = plan.steps.into_iter().filter_map(|step| match step {
            RewindStep::Put { path, entry, .. } => Some(RewindStep::Put {
                path,
                entry,
                was: None,
            }),
            _ => None,
        });
        let (mut puts, mut left) = (Vec::from_iter(puts).into_iter().peekable(), plan.left.into_iter());
        while puts.len() + left.len() > 0 {
            for (path, reason) in left.by_ref().take(BATCH_PATHS) {
                note(&mut total, path, &reason, None);
            }
            for (step, failure) in self
                .take_steps(next_batch(&mut puts), Replacing::Any(top))
                .await?
            {
                let RewindStep::Put { path, entry, .. } = step else {
                    continue;
                };
                let Some(reason) = failure else {
                    total.restored += u64::from(top.is_none_or(|top| path.is_within(top)));
                    continue;
                };
                let text = match reason == Reason::Offline && total.failed < MAX_EXPLAINED {
                    true => self.availability.explain_missing(path.clone(), &entry).await.ok(),
                    false => None,
                };
                note(&mut total, path, &reason, text);
            }
            if let Some(progress) = progress {
                let problems = std::mem::take(&mut total.problems);
                let _ = progress
                    .send(Ok(RestoreStep {
                        problems,
                        ..total.clone()
                    }))
                    .await;
            }
        }
        Ok(total)
    }

    /// Puts entries at their paths. The directories above `top` are not created if nothing can be put into them.
    pub(super) async fn put(
        &self,
        steps: &[RewindStep],
        top: Option<&RelPath>,
    ) -> Result<Vec<RestoreOutcome>, ControlError> {
        if steps
            .iter()
            .all(|step| top.is_some_and(|top| top.is_below(step.path())))
        {
            return Ok(Vec::new());
        }
        let jobs = steps.iter().cloned().filter_map(|step| match step {
            RewindStep::Put { path, entry, .. } => Some(RestoreJob { path, entry }),
            _ => None,
        });
        let outcomes = self.source.driver.restore(jobs.collect()).await?;
        self.source
            .handle
            .scan_paths(steps.iter().map(|step| step.path().clone()).collect());
        outcomes.map_err(ControlError::Read)
    }
}

/// Counts and lists a path that was not restored.
fn note(total: &mut RestoreStep, path: RelPath, reason: &Reason, text: Option<String>) {
    total.failed += u64::from(reason.is_failure());
    total.unchanged += u64::from(!reason.is_failure());
    total.problems.push(RestoreProblem {
        path,
        not_at_hand: *reason == Reason::Offline,
        reason: text.unwrap_or_else(|| explanation(reason)),
    });
}

fn explanation(reason: &Reason) -> String {
    match reason {
        Reason::Ignored => {
            "it is ignored, so its state at that time is unknown; restore this file by its name".to_owned()
        }
        Reason::IgnoreRules => format!("{reason}; restore this file by its name"),
        Reason::Withheld => WITHHELD.to_owned(),
        Reason::InUse => IN_USE.to_owned(),
        reason => reason.to_string(),
    }
}
