//! Starts scrubs, exchanges their jobs with the shell, and reports damage (see [`scrub`](crate::engine::scrub)).

use std::time::Duration;

use super::callback::Callback;
use crate::engine::SyncEngine;
use crate::engine::context::Store;
use crate::engine::folder::scrub::screen::evidence::Evidence;
use crate::engine::io::{LocalChange, StateView};
use crate::engine::scrub::{Check, Damage, ScrubError, ScrubId, ScrubJob, ScrubReport, Timestamps};
use crate::rel_path::RelPath;
use crate::time::Now;

type WrittenAt<'a> = dyn Fn(&RelPath, &RelPath) -> Option<i64> + 'a;
type TouchedAt<'a> = dyn Fn(&RelPath, i64) -> Option<i64> + 'a;

/// Local changes with the evidence that tells edits from damage, and the steps of a scrub.
#[derive(Debug)]
pub enum ScrubInput<'a> {
    /// Like [`SyncEngine::handle_fs_event`], with evidence of writes that timestamps may hide. Times are in nanoseconds since 1970.
    Changes {
        changes: Vec<LocalChange>,
        /// Returns when a suspect file was last known to be written or created. It gets the file's present path and the one at
        /// which it is recorded, so that it can leave out the writes to another file that has taken the latter.
        written_at: Callback<'a, WrittenAt<'a>>,
        /// Returns when the watcher last saw a file's metadata set, unless it saw a write to the file after the given time.
        touched_at: Callback<'a, TouchedAt<'a>>,
        /// Returns whether a file has several hard links, which may account for a new change time.
        is_linked: Callback<'a, dyn Fn(&RelPath) -> bool + 'a>,
    },
    /// See [`SyncEngine::start_scrub`].
    Start {
        paths: Vec<RelPath>,
        result: &'a mut Result<ScrubId, ScrubError>,
    },
    /// See [`SyncEngine::cancel_scrub`].
    Cancel { id: ScrubId },
    /// See [`SyncEngine::scrubbed`].
    Checked { job: ScrubJob, checks: Vec<Check> },
    /// See [`SyncEngine::accept_damage`].
    Accept {
        path: &'a RelPath,
        result: &'a mut Result<(), ScrubError>,
    },
}

impl ScrubInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Changes {
                changes,
                written_at,
                touched_at,
                is_linked,
            } => {
                let evidence = Evidence {
                    written_at: written_at.0,
                    touched_at: touched_at.0,
                    is_linked: is_linked.0,
                };
                engine.with(now, view, |parts, cx| {
                    parts.folder.local_changes(changes, evidence, cx);
                });
            }
            Self::Start { paths, result } => {
                let (folder, pending) = (&mut engine.parts.folder, &engine.pending);
                *result = folder
                    .state
                    .check_may_scrub()
                    .and_then(|()| folder.scrub.start(paths, Store { pending, view }));
                if result.is_ok() {
                    engine.with(now, view, |_, _| {});
                }
            }
            Self::Cancel { id } => engine.cancel_scrub(id),
            Self::Checked { job, checks } => engine.with(now, view, |parts, cx| {
                if parts.peers.copies_hashed(&job, &checks) || parts.folder.scrub.end_job(job.id) {
                    parts.folder.scrubbed(job, checks, &parts.global, cx);
                }
            }),
            Self::Accept { path, result } => {
                *result = engine.parts.folder.state.check_may_scrub();
                if result.is_ok() {
                    engine.with(now, view, |parts, cx| {
                        *result = parts.folder.accept_damage(path, &parts.global, cx);
                    });
                }
            }
        }
    }
}

impl SyncEngine {
    /// Enables the detection of damage, and schedules a scrub of the whole folder at an interval. Call it before
    /// [`Input::Start`](crate::engine::Input::Start).
    pub const fn configure_scrub(&mut self, timestamps: Timestamps, interval: Option<Duration>) {
        self.parts.folder.scrub.configure(timestamps, interval);
    }

    /// Starts a scrub of these files and directories, or of the whole folder if there are none. It ends, with a report from
    /// [`Self::poll_scrub_report`], when every repair is complete or cannot proceed.
    ///
    /// # Errors
    /// [`ScrubError`]
    pub fn start_scrub(
        &mut self,
        paths: Vec<RelPath>,
        now: Now,
        view: &dyn StateView,
    ) -> Result<ScrubId, ScrubError> {
        let mut result = Err(ScrubError::NotReady);
        self.handle(
            ScrubInput::Start {
                paths,
                result: &mut result,
            },
            now,
            view,
        );
        result
    }

    /// Abandons a scrub; it has no report.
    pub fn cancel_scrub(&mut self, id: ScrubId) {
        self.parts.folder.scrub.cancel(id);
    }

    /// Returns the next files to hash. Each scrub has one job at a time; members that check for copies cause jobs too.
    pub fn poll_scrub(&mut self) -> Option<ScrubJob> {
        self.parts.folder.scrub.next_job()
    }

    /// Handles the results of a job, in the order of its files.
    pub fn scrubbed(&mut self, job: ScrubJob, checks: Vec<Check>, now: Now, view: &dyn StateView) {
        self.handle(ScrubInput::Checked { job, checks }, now, view);
    }

    /// Returns the next report of a scrub that has ended, scheduled or not.
    pub fn poll_scrub_report(&mut self) -> Option<(ScrubId, ScrubReport)> {
        self.parts.folder.scrub.next_report()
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
        let mut result = Ok(());
        self.handle(
            ScrubInput::Accept {
                path,
                result: &mut result,
            },
            now,
            view,
        );
        result
    }

    /// Returns the damage that is unresolved or was repaired recently.
    #[must_use]
    pub fn damage(&self, now: Now, view: &dyn StateView) -> Vec<Damage> {
        self.parts.folder.damage(now, self.store(view))
    }

    /// Returns the next damage that was found, or whose state has changed; for the log.
    pub fn poll_damage(&mut self) -> Option<Damage> {
        self.parts.folder.scrub.next_news()
    }
}
