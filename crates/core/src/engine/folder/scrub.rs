//! Runs scrubs: chooses the batches of files and collects the results (see [`scrub`](crate::engine::scrub)).

pub(super) mod findings;
mod schedule;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use self::findings::Findings;
use self::schedule::Schedule;
use super::Folder;
use super::publish::screen::Suspects;
use super::run_state::Phase;
use crate::engine::context::{Context, Store};
use crate::engine::io::{Cause, FoundBy, LocalChange, Output};
use crate::engine::merge::Merge;
use crate::engine::scrub::{Check, SCHEDULED, ScrubId, ScrubJob, ScrubReport, Timestamps};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Installed;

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

/// A scrub in progress.
#[derive(Debug, Default)]
pub(in crate::engine) struct Run {
    /// The paths to scrub, none below another; `None` is the whole folder.
    pub(in crate::engine) scopes: Vec<Option<RelPath>>,
    /// The index of the current scope, and the last path that was taken from it.
    pub(in crate::engine) position: (usize, Option<RelPath>),
    pub(in crate::engine) is_reading: bool,
    /// Set when all files have been read.
    pub(in crate::engine) verdicts_by: Option<BootInstant>,
    pub(in crate::engine) report: ScrubReport,
}

impl Run {
    pub(in crate::engine) fn covers(&self, path: &RelPath) -> bool {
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
pub(in crate::engine) struct Scrub {
    /// `None` until the shell has described the file system; no report is screened before that.
    pub(in crate::engine) timestamps: Option<Timestamps>,
    pub(in crate::engine) suspects: Suspects,
    pub(in crate::engine) findings: Findings,
    pub(in crate::engine) schedule: Schedule,
    pub(in crate::engine) runs: BTreeMap<ScrubId, Run>,
    pub(in crate::engine) last_id: u64,
    pub(in crate::engine) jobs: VecDeque<ScrubJob>,
    pub(in crate::engine) reports: VecDeque<(ScrubId, ScrubReport)>,
    wake_at: Option<BootInstant>,
}

impl Scrub {
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        Self {
            findings: Findings::recover(settings),
            schedule: Schedule::recover(settings),
            ..Self::default()
        }
    }

    pub(in crate::engine) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.wake_at.map(|at| (at, "start or end a scrub"))
    }

    /// Drops what was stored with the group's state.
    pub(in crate::engine) fn forget_group(&mut self) {
        self.suspects.clear();
        self.findings = Findings::default();
        self.schedule.reset();
        self.runs.remove(&SCHEDULED);
    }
}

impl Folder {
    /// Starts jobs, and ends the scrubs that are complete. Must run after fetches and installs are scheduled.
    pub(in crate::engine) fn settle_scrubs(&mut self, cx: &mut Context<'_>) {
        let may_read = self.state.phase == Phase::Running && !self.state.rests();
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
            let is_turn =
                may_read || (id != SCHEDULED && !matches!(self.state.phase, Phase::Scanning { .. }));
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
        if id == SCHEDULED || self.state.rests() || self.state.phase != Phase::Running {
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
        let is_undecided = cx.now.boot < until && paths().any(|path| self.unpublished.is_waiting(path));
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

    pub(in crate::engine) fn take_checks(
        &mut self,
        job: ScrubJob,
        checks: Vec<Check>,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let Some(mut run) = self.scrub.runs.remove(&job.id) else {
            return;
        };
        run.is_reading = false;
        self.act_on_checks(job.files, checks, &mut run.report, merge, cx);
        self.scrub.runs.insert(job.id, run);
    }

    /// Counts the results of a job, and has damaged files repaired.
    pub(in crate::engine) fn act_on_checks(
        &mut self,
        files: Vec<(RelPath, Installed)>,
        checks: Vec<Check>,
        report: &mut ScrubReport,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let (mut changes, mut rescan) = (Vec::new(), Vec::new());
        for ((path, row), check) in files.into_iter().zip(checks) {
            let is_row = |now: Installed| now.fingerprint == row.fingerprint && now.entry == row.entry;
            let is_current = cx.store().installed(&path).is_some_and(is_row)
                && !self.work.is_busy(&path)
                && !self.unpublished.is_waiting(&path);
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
        if !changes.is_empty() {
            self.screened_changes(changes, cx);
        }
        if !rescan.is_empty() {
            cx.emit(Output::Rescan(rescan));
        }
    }
}
