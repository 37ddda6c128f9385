//! The installs that are queued or in progress.
//!
//! One group is in progress at a time. Its paths are busy until it ends, and reports from before that end are outdated.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{INSTALL_GROUP, Queued};
use crate::engine::context::Context;
use crate::engine::context::path_map::any_below;
use crate::engine::context::times::Times;
use crate::engine::io::{InstallAction, InstallJob, LocalChange, Output};
use crate::engine::replica::versions::Want;
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Fingerprint, Node};

/// The number of installs whose end is remembered individually: those of the last groups. Reports older than these are checked
/// again for every path.
const MAX_DONE: usize = 16_384;
/// The number of paths for which the end of a rename is remembered.
const MAX_RENAMED: usize = 4_096;
/// The maximum number of obstructed paths, each of which retains its temporary file.
const MAX_OBSTRUCTED: usize = 4_096;

#[derive(Debug)]
pub(in crate::engine::folder) struct Installing {
    pub(in crate::engine::folder) path: RelPath,
    pub(in crate::engine::folder) want: Option<Want>,
    pub(in crate::engine::folder) move_from: Option<RelPath>,
    /// Whether the result is not recorded: the job is one of [`Installs::unrecorded`], or its group has been left since.
    pub(in crate::engine::folder) is_unrecorded: bool,
}

#[derive(Debug, Default)]
pub(in crate::engine) struct Installs {
    queue: VecDeque<Queued>,
    /// Paths that left the queue because another path is in their way ([`super::waiting`]).
    obstructed: Vec<Queued>,
    /// Whether a need has changed or a group has ended since `obstructed` was last queued.
    may_be_unobstructed: bool,
    /// Jobs whose results are not recorded: they move untracked entries, flush contents, or restore the modes of files that are no longer synced.
    unrecorded: Vec<InstallJob>,
    /// The group in progress, in the order of its jobs.
    running: Vec<Installing>,
    /// The paths that this group changes.
    busy: BTreeSet<RelPath>,
    /// The old and new paths of the directory renames in progress.
    renaming: BTreeSet<RelPath>,
    /// The paths to scan when the group has ended.
    rescan: BTreeSet<RelPath>,
    /// When the newest installs ended.
    done: Times<MAX_DONE>,
    /// When directory renames at these paths ended.
    renamed: BTreeMap<RelPath, BootInstant>,
}

impl Installs {
    pub(in crate::engine::folder) fn queue_len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn push(&mut self, queued: Queued) {
        self.queue.push_back(queued);
    }

    /// Takes the paths for the next group from the queue.
    pub(in crate::engine::folder) fn take_queued(&mut self) -> Vec<Queued> {
        self.queue.drain(..self.queue.len().min(INSTALL_GROUP)).collect()
    }

    pub(super) const fn admits_obstructed(&self) -> bool {
        self.obstructed.len() < MAX_OBSTRUCTED
    }

    pub(in crate::engine::folder) fn add_obstructed(&mut self, queued: Queued) {
        self.obstructed.push(queued);
    }

    pub(super) const fn note_need_changed(&mut self) {
        self.may_be_unobstructed = true;
    }

    /// Queues the obstructed paths again if anything has changed.
    pub(in crate::engine::folder) fn requeue_obstructed(&mut self) {
        if std::mem::take(&mut self.may_be_unobstructed) {
            self.queue.extend(self.obstructed.drain(..));
        }
    }

    /// Returns the paths that are queued, obstructed or being installed.
    pub(super) fn paths(&self) -> impl Iterator<Item = &RelPath> {
        let queued = self
            .queue
            .iter()
            .chain(&self.obstructed)
            .map(|queued| &queued.path);
        queued.chain(self.running.iter().map(|job| &job.path))
    }

    pub(in crate::engine) const fn is_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Adds a job to the group that is about to start.
    pub(in crate::engine::folder) fn begin(
        &mut self,
        path: RelPath,
        want: Option<Want>,
        move_from: Option<RelPath>,
    ) {
        self.busy.insert(path.clone());
        self.busy.extend(move_from.clone());
        self.running.push(Installing {
            path,
            want,
            move_from,
            is_unrecorded: false,
        });
    }

    /// Like [`Self::begin`], for the rename of a directory. The paths below both ends are busy too, until [`Self::end_rename`].
    pub(in crate::engine::folder) fn begin_rename(&mut self, DirMove { from, to }: &DirMove) {
        self.renaming.extend([from.clone(), to.clone()]);
        self.begin(to.clone(), None, Some(from.clone()));
    }

    /// Starts a group of installs that removes entries which the ledger still wants. No other group may be in progress.
    pub(in crate::engine::folder) fn start_removals(
        &mut self,
        entries: impl Iterator<Item = (RelPath, Fingerprint)>,
        cx: &mut Context<'_>,
    ) {
        let mut jobs = Vec::new();
        for (path, fingerprint) in entries {
            self.begin(path.clone(), None, None);
            jobs.push(InstallJob {
                path,
                expect: Some(fingerprint),
                action: InstallAction::Remove,
            });
        }
        if !jobs.is_empty() {
            cx.emit(Output::Install(jobs, Box::default()));
        }
    }

    pub(in crate::engine::folder) fn add_unrecorded(&mut self, job: InstallJob) {
        self.unrecorded.push(job);
    }

    /// Starts jobs that restore file modes for the group that was just left.
    pub(in crate::engine) fn restore_modes(&mut self, jobs: Vec<InstallJob>, cx: &mut Context<'_>) {
        self.unrecorded = jobs;
        self.start_unrecorded(cx);
    }

    /// Starts a group of unrecorded jobs, unless another group is in progress.
    pub(in crate::engine::folder) fn start_unrecorded(&mut self, cx: &mut Context<'_>) {
        let count = self.unrecorded.len().min(INSTALL_GROUP);
        if count == 0 || self.is_running() {
            return;
        }
        let jobs: Vec<InstallJob> = self.unrecorded.drain(..count).collect();
        for job @ InstallJob { path, .. } in &jobs {
            self.busy.insert(path.clone());
            self.running.push(Installing {
                path: path.clone(),
                want: None,
                move_from: job.untracked_source().cloned(),
                is_unrecorded: true,
            });
        }
        cx.emit(Output::Install(jobs, Box::default()));
    }

    /// Ends the group in progress; returns its jobs, and the paths to scan.
    pub(in crate::engine::folder) fn end_group(&mut self) -> (Vec<Installing>, BTreeSet<RelPath>) {
        self.busy.clear();
        self.may_be_unobstructed = true;
        (
            std::mem::take(&mut self.running),
            std::mem::take(&mut self.rescan),
        )
    }

    /// Records the end of an install at a path; it may have created the directories above.
    pub(in crate::engine::folder) fn note_done(&mut self, path: &RelPath, at: BootInstant) {
        for path in std::iter::once(path.clone()).chain(path.ancestors()) {
            self.done.note(path, at);
        }
    }

    pub(in crate::engine::folder) fn end_rename(&mut self, ends: [&RelPath; 2], now: BootInstant) {
        if self.renamed.len() >= MAX_RENAMED {
            let oldest = self.renamed.values().min().copied();
            self.renamed.retain(|_, at| Some(*at) != oldest);
        }
        for end in ends {
            self.renaming.remove(end);
            self.renamed.insert(end.clone(), now);
            self.note_done(end, now);
        }
    }

    /// Drops everything but the installs in progress, whose results will not be recorded.
    pub(super) fn forget(mut self) -> Self {
        self.running.iter_mut().for_each(|job| job.is_unrecorded = true);
        Self {
            running: self.running,
            busy: self.busy,
            ..Self::default()
        }
    }

    pub(super) fn is_busy(&self, path: &RelPath) -> bool {
        self.busy.contains(path) || covers(&self.renaming, path)
    }

    /// Returns whether the group in progress may put this node at a path.
    pub(in crate::engine::folder) fn may_bring(&self, path: &RelPath, node: &Node) -> bool {
        let brings_another = |job: &Installing| {
            job.path == *path && job.want.as_ref().is_some_and(|want| want.entry.node != *node)
        };
        self.is_busy(path) && !self.running.iter().any(brings_another)
    }

    /// Returns whether an install is in progress below a directory.
    pub(in crate::engine::folder) fn is_busy_below(&self, dir: &RelPath) -> bool {
        any_below(&self.busy, dir)
    }

    /// Returns the old and new paths of the directory renames in progress.
    pub(in crate::engine::folder) const fn renaming(&self) -> &BTreeSet<RelPath> {
        &self.renaming
    }

    /// Returns whether an install at a path, successful or not, ended after the path was observed.
    pub(in crate::engine::folder) fn is_outdated(&self, path: &RelPath, seen_at: BootInstant) -> bool {
        Some(seen_at) <= self.done.last(path).max(self.renamed_at(path))
    }

    /// Returns whether a report may be from before a rename at or above its path, both ends of which are scanned again.
    pub(in crate::engine::folder) fn rename_outdates(&self, change: &LocalChange) -> bool {
        covers(&self.renaming, &change.path) || Some(change.seen_at) < self.renamed_at(&change.path)
    }

    /// Returns when the last rename at or above a path ended.
    fn renamed_at(&self, path: &RelPath) -> Option<BootInstant> {
        let first = (!self.renamed.is_empty()).then(|| path.clone());
        let dirs = std::iter::successors(first, RelPath::parent);
        dirs.filter_map(|dir| self.renamed.get(&dir).copied()).max()
    }

    /// Requests a rescan of a path for when its install has ended.
    pub(in crate::engine::folder) fn rescan_after(&mut self, path: RelPath) {
        self.rescan.insert(path);
    }

    /// Like [`Self::rescan_after`], for all paths below another with an install in progress.
    pub(in crate::engine::folder) fn rescan_below_after(&mut self, path: &RelPath) {
        let busy = self.busy.iter().filter(|busy| busy.is_below(path));
        self.rescan.extend(busy.cloned());
    }
}

/// Returns whether a path is at or below one of these directories.
pub(in crate::engine::folder) fn covers(dirs: &BTreeSet<RelPath>, path: &RelPath) -> bool {
    !dirs.is_empty() && (dirs.contains(path) || path.ancestors().any(|dir| dirs.contains(&dir)))
}
