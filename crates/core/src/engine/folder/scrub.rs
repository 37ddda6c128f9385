//! Runs scrubs: chooses the batches of files and collects the results (see [`scrub`](crate::engine::scrub)).

mod findings;
mod schedule;
pub(in crate::engine) mod screen;
pub(super) mod verdict;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use self::findings::Findings;
use self::schedule::Schedule;
use self::screen::Suspects;
use super::run_state::{Phase, RunState};
use super::unpublished::Unpublished;
use super::vanished::Vanished;
use super::work::Work;
use crate::engine::context::{Context, Store};
use crate::engine::io::scrub::{Check, SCHEDULED, ScrubError, ScrubId, ScrubJob, ScrubReport, Timestamps};
use crate::engine::io::{Cause, CommandId, EngineConfig, Observed, Reply};
use crate::engine::timers;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Installed;

/// The most paths that one job covers.
const JOB_PATHS: usize = 512;
/// A job takes no more files once it has this many bytes.
const JOB_BYTES: u64 = 256 << 20;
/// The most failures that a report names.
const MAX_FAILURES: usize = 100;

/// A scrub in progress.
#[derive(Debug, Default)]
pub(in crate::engine) struct Run {
    /// The command that started it; `None` for a scheduled scrub.
    command: Option<CommandId>,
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

/// The other parts that scrubbing reads.
#[derive(Clone, Copy)]
pub(in crate::engine) struct ScrubDeps<'a> {
    pub(super) state: &'a RunState,
    pub(super) unpublished: &'a Unpublished,
    pub(super) work: &'a Work,
    pub(super) vanished: &'a Vanished,
}

/// The next step for a file that a scrub has read.
pub(super) enum FollowUp {
    /// Its content differs from its row, and is to be screened like a report of the scanner.
    Screen(Observed),
    /// This row is to be recorded. The path then needs the intact version.
    Repair(Installed),
    Rescan,
}

/// Scrubs, and the damage found by any means.
#[derive(Debug, Default)]
pub(in crate::engine) struct Scrub {
    /// `None` until the shell has described the file system; no report is screened before that.
    timestamps: Option<Timestamps>,
    suspects: Suspects,
    findings: Findings,
    schedule: Schedule,
    runs: BTreeMap<ScrubId, Run>,
    last_id: u64,
    jobs: VecDeque<ScrubJob>,
    reports: VecDeque<ScrubReport>,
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

    pub(in crate::engine) const fn configure(&mut self, config: &EngineConfig) {
        self.timestamps = config.timestamps;
        self.schedule.interval = config.scrub_interval;
    }

    /// Starts a scrub of these files and directories, or of the whole folder if there are none.
    pub(in crate::engine) fn start(
        &mut self,
        command: CommandId,
        mut paths: Vec<RelPath>,
        store: Store<'_>,
    ) -> Result<(), ScrubError> {
        if let Some(unknown) = paths.iter().find(|path| store.installed(path).is_none()) {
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
            command: Some(command),
            scopes,
            ..Run::default()
        };
        self.findings.dismiss_shown(|path| run.covers(path));
        let id = self.next_id();
        self.runs.insert(id, run);
        Ok(())
    }

    /// Issues a job for files that belong to no scrub.
    pub(super) fn hash(&mut self, files: Vec<(RelPath, Installed)>) -> ScrubId {
        let id = self.next_id();
        self.jobs.push_back(ScrubJob { id, files });
        id
    }

    const fn next_id(&mut self) -> ScrubId {
        self.last_id += 1;
        ScrubId(self.last_id)
    }

    pub(in crate::engine) fn abandon(&mut self, command: CommandId) {
        self.runs.retain(|_, run| run.command != Some(command));
    }

    pub(in crate::engine) fn next_job(&mut self) -> Option<ScrubJob> {
        self.jobs.pop_front()
    }

    pub(in crate::engine) fn next_report(&mut self) -> Option<ScrubReport> {
        self.reports.pop_front()
    }

    /// Records the end of a scrub's job; returns `false` if there is no such scrub any more.
    pub(in crate::engine) fn end_job(&mut self, id: ScrubId) -> bool {
        self.runs.get_mut(&id).map(|run| run.is_reading = false).is_some()
    }

    /// Counts the result for one file of a job.
    pub(super) fn checked(
        &mut self,
        id: ScrubId,
        (path, row): (&RelPath, &Installed),
        check: Check,
        deps: ScrubDeps<'_>,
        cx: &Context<'_>,
    ) -> Option<FollowUp> {
        let is_row = |now: Installed| now.fingerprint == row.fingerprint && now.entry == row.entry;
        let is_current = cx.store().installed(path).is_some_and(is_row)
            && !deps.work.is_busy(path)
            && !deps.unpublished.is_waiting(path);
        let next = match check {
            Check::Intact => None,
            Check::Failed(why) => {
                let report = &mut self.runs.get_mut(&id)?.report;
                report.failed += 1;
                if report.failures.len() < MAX_FAILURES {
                    report.failures.push((path.clone(), why));
                }
                return None;
            }
            Check::Differs(after) if is_current => Some(FollowUp::Screen(after)),
            Check::Unreadable(fingerprint) if is_current => {
                self.mark_unreadable(path, fingerprint, cx).map(FollowUp::Repair)
            }
            Check::Changed | Check::Differs(_) | Check::Unreadable(_) => Some(FollowUp::Rescan),
        };
        if let Some(Run { report, .. }) = self.runs.get_mut(&id) {
            if matches!(next, Some(FollowUp::Rescan)) {
                report.skipped += 1;
            } else {
                report.files += 1;
                report.bytes += row.entry.node.size();
            }
        }
        next
    }

    /// Starts jobs, and ends the scrubs that are complete. Must run after fetches and installs are scheduled.
    pub(in crate::engine) fn settle(&mut self, deps: ScrubDeps<'_>, cx: &mut Context<'_>) {
        let may_read = deps.state.phase == Phase::Running && !deps.state.is_suspended();
        self.wake_at = None;
        if may_read && !self.runs.contains_key(&SCHEDULED) {
            match self.schedule.due_in(cx) {
                Some(Duration::ZERO) => {
                    let run = Run {
                        scopes: vec![None],
                        position: (0, self.schedule.cursor()),
                        ..Run::default()
                    };
                    self.runs.insert(SCHEDULED, run);
                }
                wait => self.wake_at = wait.map(|wait| cx.now.boot.after(wait)),
            }
        }
        for (id, mut run) in std::mem::take(&mut self.runs) {
            let is_turn =
                may_read || (id != SCHEDULED && !matches!(deps.state.phase, Phase::Scanning { .. }));
            if is_turn && !run.is_reading && self.advance(id, &mut run, deps, cx) {
                self.end_scrub(id, run, deps, cx);
            } else {
                self.runs.insert(id, run);
            }
        }
        self.findings.save(cx);
    }

    /// Issues the next job of a scrub; returns whether the scrub is complete.
    fn advance(&mut self, id: ScrubId, run: &mut Run, deps: ScrubDeps<'_>, cx: &mut Context<'_>) -> bool {
        if id == SCHEDULED {
            self.schedule.note_progress(run.position.1.as_ref(), cx);
        }
        if let Some(files) = run.next_files(cx.store()) {
            run.is_reading = true;
            self.jobs.push_back(ScrubJob { id, files });
            return false;
        }
        if id == SCHEDULED || deps.state.is_suspended() || deps.state.phase != Phase::Running {
            return true;
        }
        let until = *run
            .verdicts_by
            .get_or_insert(cx.now.boot.after(timers::SCRUB_VERDICT_WAIT));
        let paths = || {
            let all = self.suspects.keys().chain(self.findings.paths());
            all.filter(|path| run.covers(path))
        };
        let is_repairing = paths().any(|path| {
            matches!(
                deps.work.cause(path, cx.now.boot),
                Some(Cause::Waiting | Cause::Fetching { .. } | Cause::Queued | Cause::Installing)
            )
        });
        let is_undecided = cx.now.boot < until && paths().any(|path| deps.unpublished.is_waiting(path));
        if is_undecided {
            self.wake_at = Some(self.wake_at.map_or(until, |at| at.min(until)));
        }
        !is_repairing && !is_undecided
    }

    fn end_scrub(&mut self, id: ScrubId, mut run: Run, deps: ScrubDeps<'_>, cx: &mut Context<'_>) {
        let mut damage = self.damage(cx.now, deps, cx.store());
        damage.retain(|damage| run.covers(&damage.path));
        if id == SCHEDULED {
            self.schedule.restart(cx);
            let wait = self.schedule.due_in(cx);
            self.wake_at = wait.map(|wait| cx.now.boot.after(wait));
        } else {
            self.findings.mark_shown(&damage);
        }
        run.report.damage = damage;
        match run.command {
            Some(id) => cx.reply(id, Ok(Reply::Scrubbed(run.report.into()))),
            None => self.reports.push_back(run.report),
        }
    }
}
