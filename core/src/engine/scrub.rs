//! Scrubbing: reads installed files again to find damage (docs/internals/scrubbing.md).
//!
//! The engine chooses the files in batches, and the shell hashes them. A mismatch is handled like any report of the scanner
//! (`publish/screen.rs`), so a scrub decides nothing that a rescan or a failed upload would not.
//!
//! A crash loses the scrubs that users started, and up to `SAVE_EVERY` of a scheduled one.

mod findings;
mod schedule;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub use self::findings::{Damage, DamageKind, DamageState};
pub(super) use self::findings::{Finding, Findings, Stage};
use self::schedule::Schedule;
use super::publish::Suspects;
use super::{
    Cause, Context, Folder, FoundBy, LocalChange, Merge, Observed, Output, Phase, StateView, Store,
    SyncEngine,
};
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};
use crate::tree::{Fingerprint, Installed};

/// The most paths that one job covers.
const JOB_PATHS: usize = 512;
/// A job takes no more files once it has this many bytes.
const JOB_BYTES: u64 = 256 << 20;
/// The most failures that a report names.
const MAX_FAILURES: usize = 100;
/// How often the position of a scheduled scrub is stored.
const SAVE_EVERY: Duration = Duration::from_secs(60);
/// How long a report waits for the verdicts on its files; a lock can delay them indefinitely.
const VERDICT_WAIT: Duration = Duration::from_secs(10);

/// What the folder's file system reveals about writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Timestamps {
    /// Every write updates the file's change time.
    Reliable,
    /// Some writes update no time: memory-mapped ones on tmpfs, or remote ones on a network share.
    Unreliable,
    /// There is no change time, so resetting the modification time hides a write.
    NoChangeTime,
}

/// Identifies a scrub within one run of the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScrubId(u64);

const SCHEDULED: ScrubId = ScrubId(0);

/// Files to hash. Return it to [`SyncEngine::scrubbed`].
#[derive(Debug)]
pub struct ScrubJob {
    id: ScrubId,
    /// The files, with the state that they should have.
    pub files: Vec<(RelPath, Installed)>,
}

impl ScrubJob {
    /// Returns whether no user waits for the job, so that it should run at low priority.
    #[must_use]
    pub fn is_scheduled(&self) -> bool {
        self.id == SCHEDULED
    }
}

/// The result of hashing one file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Check {
    /// It has the recorded content.
    Intact,
    /// It has the recorded fingerprint, but another content.
    Differs(Observed),
    /// The disk cannot return its bytes. It has this fingerprint, with the recorded inode, size and modification time.
    Unreadable(Fingerprint),
    /// It was changed or removed since it was recorded.
    Changed,
    /// It cannot be checked, for this reason.
    Failed(String),
}

/// The result of a scrub.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubReport {
    /// The number of files that were checked.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
    /// The number of files that were skipped because they were being changed.
    pub skipped: u64,
    /// The number of files that could not be checked.
    pub failed: u64,
    /// Some of those, with the reasons.
    pub failures: Vec<(RelPath, String)>,
    /// The damage within the scrubbed paths, including that found earlier.
    pub damage: Vec<Damage>,
}

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScrubError {
    /// There is nothing to compare the files with.
    #[error("Cannot scrub until this device is in a group and has its ledger; see: syncctl status")]
    NotReady,
    /// Nothing could be repaired.
    #[error("Cannot scrub while sync is paused; run: syncctl resume")]
    Paused,
    /// The path has no installed entry.
    #[error("Cannot scrub {0}: it is not a synced file or directory on this device")]
    Unknown(RelPath),
    /// The file has no readable suspect bytes.
    #[error("Cannot accept {0}: it is unreadable or does not await repair; see: syncctl scrub")]
    NotDamaged(RelPath),
    /// The role is too low.
    #[error("Cannot accept {0}: this device has no write access to it")]
    NotAllowed(RelPath),
}

/// A scrub in progress.
#[derive(Debug, Default)]
struct Run {
    /// The paths to scrub, none below another; `None` is the whole folder.
    scopes: Vec<Option<RelPath>>,
    /// The index of the current scope, and the last path that was taken from it.
    position: (usize, Option<RelPath>),
    is_reading: bool,
    /// Set when all files have been read.
    verdicts_by: Option<BootInstant>,
    report: ScrubReport,
}

impl Run {
    fn covers(&self, path: &RelPath) -> bool {
        let mut scopes = self.scopes.iter();
        scopes.any(|scope| scope.as_ref().is_none_or(|scope| path.is_within(scope)))
    }

    /// Returns the next files; `None` after the last.
    fn next_files(&mut self, store: Store<'_>) -> Option<Vec<(RelPath, Installed)>> {
        let (index, cursor) = &mut self.position;
        let scope = self.scopes.get(*index)?.as_ref();
        let row = |path: &RelPath| Some((path.clone(), store.installed(path)?));
        let is_file = |(_, row): &(RelPath, Installed)| row.entry.node.size() > 0 && !row.is_set_aside();
        let own = scope.filter(|_| cursor.is_none()).and_then(row);
        let mut files: Vec<_> = own.filter(is_file).into_iter().collect();
        let mut bytes = 0;
        for _ in 0..JOB_PATHS {
            *cursor = store.ask(|view| view.next_installed_below(scope, cursor.as_ref()));
            let Some(path) = cursor.as_ref() else {
                *index += 1;
                break;
            };
            if let Some(file) = row(path).filter(is_file) {
                bytes += file.1.entry.node.size();
                files.push(file);
            }
            if bytes >= JOB_BYTES {
                break;
            }
        }
        Some(files)
    }
}

/// Scrubs, and the damage found by any means.
#[derive(Debug, Default)]
pub(super) struct Scrub {
    /// `None` until the shell has described the file system; no report is screened before that.
    pub(super) timestamps: Option<Timestamps>,
    pub(super) suspects: Suspects,
    pub(super) findings: Findings,
    schedule: Schedule,
    runs: BTreeMap<ScrubId, Run>,
    last_id: u64,
    jobs: VecDeque<ScrubJob>,
    reports: VecDeque<(ScrubId, ScrubReport)>,
    wake_at: Option<BootInstant>,
}

impl Scrub {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        Self {
            findings: Findings::recover(settings),
            schedule: Schedule::recover(settings),
            ..Self::default()
        }
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.wake_at.map(|at| (at, "start or end a scrub"))
    }

    /// Drops what was stored with the group's state.
    pub(super) fn forget_group(&mut self) {
        self.suspects.clear();
        self.findings = Findings::default();
        self.schedule.reset();
        self.runs.remove(&SCHEDULED);
    }
}

impl Folder {
    /// Starts jobs, and ends the scrubs that are complete. Must run after fetches and installs are scheduled.
    pub(super) fn settle_scrubs(&mut self, cx: &mut Context<'_>) {
        let may_read = self.phase == Phase::Running && !self.rests();
        let scrub = &mut self.scrub;
        scrub.wake_at = None;
        if may_read && !scrub.runs.contains_key(&SCHEDULED) {
            match scrub.schedule.due_in(cx) {
                Some(Duration::ZERO) => {
                    let run = Run {
                        scopes: vec![None],
                        position: (0, scrub.schedule.cursor()),
                        ..Run::default()
                    };
                    scrub.runs.insert(SCHEDULED, run);
                }
                wait => scrub.wake_at = wait.map(|wait| cx.now.boot.after(wait)),
            }
        }
        for (id, mut run) in std::mem::take(&mut self.scrub.runs) {
            let is_turn = may_read || (id != SCHEDULED && !matches!(self.phase, Phase::Scanning { .. }));
            if is_turn && !run.is_reading && self.advance(id, &mut run, cx) {
                self.end_scrub(id, run, cx);
            } else {
                self.scrub.runs.insert(id, run);
            }
        }
        self.scrub.findings.save(cx);
    }

    /// Issues the next job of a scrub; returns whether the scrub is complete.
    fn advance(&mut self, id: ScrubId, run: &mut Run, cx: &mut Context<'_>) -> bool {
        if id == SCHEDULED {
            self.scrub.schedule.note_progress(run.position.1.as_ref(), cx);
        }
        if let Some(files) = run.next_files(cx.store()) {
            run.is_reading = true;
            self.scrub.jobs.push_back(ScrubJob { id, files });
            return false;
        }
        if id == SCHEDULED || self.rests() || self.phase != Phase::Running {
            return true;
        }
        let until = *run.verdicts_by.get_or_insert(cx.now.boot.after(VERDICT_WAIT));
        let paths = || {
            let all = self.scrub.suspects.keys().chain(self.scrub.findings.paths());
            all.filter(|path| run.covers(path))
        };
        let is_repairing = paths().any(|path| {
            matches!(
                self.work.cause(path, cx.now.boot),
                Some(Cause::Waiting | Cause::Fetching { .. } | Cause::Queued | Cause::Installing)
            )
        });
        let is_undecided = cx.now.boot < until && paths().any(|path| self.local.is_waiting(path));
        if is_undecided {
            self.scrub.wake_at = Some(self.scrub.wake_at.map_or(until, |at| at.min(until)));
        }
        !is_repairing && !is_undecided
    }

    fn end_scrub(&mut self, id: ScrubId, mut run: Run, cx: &mut Context<'_>) {
        let mut damage = self.damage(cx.now, cx.store());
        damage.retain(|damage| run.covers(&damage.path));
        if id == SCHEDULED {
            self.scrub.schedule.restart(cx);
            let wait = self.scrub.schedule.due_in(cx);
            self.scrub.wake_at = wait.map(|wait| cx.now.boot.after(wait));
        } else {
            self.scrub.findings.mark_shown(&damage);
        }
        run.report.damage = damage;
        self.scrub.reports.push_back((id, run.report));
    }

    fn take_checks(&mut self, job: ScrubJob, checks: Vec<Check>, merge: &Merge, cx: &mut Context<'_>) {
        let Some(mut run) = self.scrub.runs.remove(&job.id) else {
            return;
        };
        run.is_reading = false;
        let report = &mut run.report;
        let (mut changes, mut rescan) = (Vec::new(), Vec::new());
        for ((path, row), check) in job.files.into_iter().zip(checks) {
            let is_row = |now: Installed| now.fingerprint == row.fingerprint && now.entry == row.entry;
            let is_current = cx.store().installed(&path).is_some_and(is_row)
                && !self.work.is_busy(&path)
                && !self.local.is_waiting(&path);
            match check {
                Check::Intact => {}
                Check::Failed(why) => {
                    report.failed += 1;
                    if report.failures.len() < MAX_FAILURES {
                        report.failures.push((path, why));
                    }
                    continue;
                }
                Check::Differs(after) if is_current => changes.push(LocalChange {
                    path,
                    seen_at: cx.now.boot,
                    after: Some(after),
                    found_by: FoundBy::Look,
                }),
                Check::Unreadable(fingerprint) if is_current => {
                    self.mark_unreadable(&path, fingerprint, merge, cx);
                }
                Check::Changed | Check::Differs(_) | Check::Unreadable(_) => {
                    report.skipped += 1;
                    rescan.push(path);
                    continue;
                }
            }
            report.files += 1;
            report.bytes += row.entry.node.size();
        }
        self.scrub.runs.insert(job.id, run);
        if !changes.is_empty() {
            self.screened_changes(changes, &|_| None, cx);
        }
        if !rescan.is_empty() {
            cx.emit(Output::Rescan(rescan));
        }
    }

    fn check_may_scrub(&self) -> Result<(), ScrubError> {
        if !self.takes_changes() {
            Err(ScrubError::NotReady)
        } else if self.rests() {
            Err(ScrubError::Paused)
        } else {
            Ok(())
        }
    }
}

impl SyncEngine {
    /// Enables the detection of damage, and schedules a scrub of the whole folder at an interval. Call it before
    /// [`Input::Start`](super::Input::Start).
    pub const fn configure_scrub(&mut self, timestamps: Timestamps, interval: Option<Duration>) {
        self.parts.folder.scrub.timestamps = Some(timestamps);
        self.parts.folder.scrub.schedule.interval = interval;
    }

    /// Like [`Self::handle_fs_event`], with evidence of writes that timestamps may hide. `written_at` returns when a file was
    /// last known to be written or created, in nanoseconds since 1970; it is called only for suspect files.
    pub fn handle_watched_changes(
        &mut self,
        changes: Vec<LocalChange>,
        written_at: &dyn Fn(&RelPath) -> Option<i64>,
        now: Now,
        view: &dyn StateView,
    ) {
        self.with(now, view, |parts, cx| {
            parts.folder.screened_changes(changes, written_at, cx);
        });
    }

    /// Starts a scrub of these files and directories, or of the whole folder if there are none. It ends, with a report from
    /// [`Self::poll_scrub_report`], when every repair is complete or cannot proceed.
    ///
    /// # Errors
    /// [`ScrubError`]
    pub fn start_scrub(
        &mut self,
        mut paths: Vec<RelPath>,
        now: Now,
        view: &dyn StateView,
    ) -> Result<ScrubId, ScrubError> {
        self.parts.folder.check_may_scrub()?;
        if let Some(unknown) = paths
            .iter()
            .find(|path| self.store(view).installed(path).is_none())
        {
            return Err(ScrubError::Unknown(unknown.clone()));
        }
        paths.sort();
        paths.dedup();
        let is_nested = |path: &RelPath| path.ancestors().any(|dir| paths.binary_search(&dir).is_ok());
        let outermost = paths.iter().filter(|path| !is_nested(path));
        let mut scopes: Vec<_> = outermost.cloned().map(Some).collect();
        if scopes.is_empty() {
            scopes.push(None);
        }
        let run = Run {
            scopes,
            ..Run::default()
        };
        let scrub = &mut self.parts.folder.scrub;
        scrub.findings.dismiss_shown(|path| run.covers(path));
        scrub.last_id += 1;
        let id = ScrubId(scrub.last_id);
        scrub.runs.insert(id, run);
        self.with(now, view, |_, _| {});
        Ok(id)
    }

    /// Abandons a scrub; it has no report.
    pub fn cancel_scrub(&mut self, id: ScrubId) {
        self.parts.folder.scrub.runs.remove(&id);
    }

    /// Returns the next files to hash. Each scrub has one job at a time.
    pub fn poll_scrub(&mut self) -> Option<ScrubJob> {
        self.parts.folder.scrub.jobs.pop_front()
    }

    /// Handles the results of a job, in the order of its files.
    pub fn scrubbed(&mut self, job: ScrubJob, checks: Vec<Check>, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, cx| {
            parts.folder.take_checks(job, checks, &parts.merge, cx);
        });
    }

    /// Returns the next report of a scrub that has ended, scheduled or not.
    pub fn poll_scrub_report(&mut self) -> Option<(ScrubId, ScrubReport)> {
        self.parts.folder.scrub.reports.pop_front()
    }

    /// Publishes the suspect bytes at a path as an edit, in place of the version that they differ from.
    ///
    /// # Errors
    /// [`ScrubError`]
    pub fn accept_damage(
        &mut self,
        path: &RelPath,
        now: Now,
        view: &dyn StateView,
    ) -> Result<(), ScrubError> {
        let mut result = self.parts.folder.check_may_scrub();
        if result.is_ok() {
            self.with(now, view, |parts, cx| {
                result = parts.folder.accept_damage(path, &parts.merge, cx);
            });
        }
        result
    }

    /// Returns the damage that is unresolved or was repaired recently.
    #[must_use]
    pub fn damage(&self, now: Now, view: &dyn StateView) -> Vec<Damage> {
        self.parts.folder.damage(now, self.store(view))
    }

    /// Returns the next damage that was found, or whose state has changed; for the log.
    pub fn poll_damage(&mut self) -> Option<Damage> {
        self.parts.folder.scrub.findings.next_news()
    }
}
