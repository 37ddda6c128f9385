//! The thread that changes the folder: it runs the engine's installs one group after another.
//!
//! A group's old inodes are disposed of only when the store has recorded the group ([`DiskCommand::Finish`]); until
//! then a crash finds the intents in the journal.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::task::Waker;
use std::time::{Duration, Instant};

use p2p_sync_core::engine::{InstallContext, InstallJob, InstallResult, OwnLogSize};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::{InstallToken, Installer, RestoreJob, RestoreOutcome};
use p2p_sync_folder::journal::{OwnLog, Renewal, StampError};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;
use tracing::{debug, error, warn};

use p2p_sync_daemon_support::worker::{self, Job, Sender, Worker};

/// The shortest time between two checks of old inodes that a program may still be writing to, or that could not be moved away
/// yet.
const DISPLACED_INTERVAL: Duration = Duration::from_secs(1);

/// The time between two journal records of the paths in use.
const NOTE_INTERVAL: Duration = Duration::from_secs(1);

/// The longest time without a check. Other threads may have made the journal fail.
const IDLE_INTERVAL: Duration = Duration::from_mins(1);

/// A command for the thread.
#[derive(Debug)]
pub(crate) enum DiskCommand {
    /// Install a group.
    Install(Vec<InstallJob>, InstallContext),
    /// The store has recorded a group.
    Finish(InstallToken),
    /// Put versions at their paths as the user's edits.
    Restore {
        /// The versions to restore.
        jobs: Vec<RestoreJob>,
        /// The outcome of each, or why none was tried.
        reply: oneshot::Sender<Result<Vec<RestoreOutcome>, String>>,
    },
    /// Make changes that a user asked for, and keep what they replace.
    Change {
        /// The changes.
        jobs: Vec<InstallJob>,
        /// The outcome of each, or why none was tried.
        reply: oneshot::Sender<Result<Vec<RestoreOutcome>, String>>,
    },
    /// These temporary files are not needed any more.
    Drop(Vec<ContentHash>),
    /// This device has made so many events.
    OwnLog(OwnLog, OwnLogSize),
    /// The ignore rules have changed, so every earlier backup is outdated.
    RulesChanged,
    /// Whatever the last run left half done was looked at.
    EndRecovery,
}

/// Events of the thread.
#[derive(Debug)]
pub(crate) enum DiskEvent {
    /// A group is done and durable.
    Installed {
        /// In the order of the jobs.
        results: Vec<InstallResult>,
        /// To be given back with [`DiskCommand::Finish`].
        token: InstallToken,
    },
    /// Bytes that a program wrote to a file after it was replaced now lie here.
    Displaced(Vec<RelPath>),
    /// The [`Installer::closed_dirs`] have changed.
    Closed(Vec<RelPath>),
    /// The journal has failed; reported before the outcome of the group during which it did.
    JournalFailed,
}

/// Starts the worker; it ends when the sender is dropped. `versions` is woken when old versions need maintenance.
pub(crate) fn spawn(
    installer: Arc<Installer>,
    stamp: Renewal,
    events: UnboundedSender<DiskEvent>,
    versions: Waker,
) -> std::io::Result<(Sender<DiskCommand>, Worker)> {
    worker::start("install", |waker| Installing {
        installer,
        stamp,
        events,
        versions,
        waker,
        is_reported: false,
        noted_at: Instant::now(),
        is_noted: false,
        closed: Vec::new(),
    })
}

struct Installing {
    installer: Arc<Installer>,
    stamp: Renewal,
    events: UnboundedSender<DiskEvent>,
    versions: Waker,
    waker: Waker,
    /// Whether the journal's failure was reported.
    is_reported: bool,
    /// When the paths in use were last recorded, and whether that record had all of them.
    noted_at: Instant,
    is_noted: bool,
    closed: Vec<RelPath>,
}

impl Job for Installing {
    type Command = DiskCommand;

    fn step(&mut self, command: Option<DiskCommand>, _: &Receiver<DiskCommand>) -> ControlFlow<()> {
        self.report_failure();
        if let Some(command) = command {
            self.handle(command);
        }
        if !self.installer.journal_failed() {
            self.note_in_use();
            self.look_after();
        }
        self.report_failure();
        ControlFlow::Continue(())
    }

    fn due(&mut self) -> Option<Instant> {
        if self.is_reported {
            return None;
        }
        let now = Instant::now();
        let is_noted = self.is_noted && self.installer.in_use().is_unchanged();
        let note = (!is_noted).then(|| self.noted_at + NOTE_INTERVAL);
        let check = self
            .installer
            .next_check()
            .map(|at| at.max(now + DISPLACED_INTERVAL));
        [note, check, self.stamp.due(), Some(now + IDLE_INTERVAL)]
            .into_iter()
            .flatten()
            .min()
    }
}

impl Installing {
    fn report_failure(&mut self) {
        if !self.is_reported && self.installer.journal_failed() {
            self.is_reported = true;
            let _ = self.events.send(DiskEvent::JournalFailed);
        }
    }

    fn handle(&mut self, command: DiskCommand) {
        match command {
            DiskCommand::Install(jobs, context) => {
                let started = Instant::now();
                let batch = self.installer.install_with(&jobs, &context);
                self.stamp.changed();
                debug!(
                    jobs = jobs.len(),
                    ms = started.elapsed().as_millis(),
                    "Installed a batch"
                );
                self.report_failure();
                let _ = self.events.send(DiskEvent::Installed {
                    results: batch.results,
                    token: batch.token,
                });
            }
            DiskCommand::Finish(token) => {
                if let Err(error) = self.installer.finish(token) {
                    error!(error = %p2p_sync_folder::error_chain(&error), "Cannot record a finished install");
                }
            }
            DiskCommand::Restore { jobs, reply } => {
                let outcomes = self
                    .installer
                    .restore(&jobs)
                    .map_err(|error| p2p_sync_folder::error_chain(&error));
                // The caller may have gone; the result stays.
                let _ = reply.send(outcomes);
            }
            DiskCommand::Change { jobs, reply } => {
                let outcomes = self.installer.change_for_user(&jobs);
                let _ = reply.send(outcomes.map_err(|error| p2p_sync_folder::error_chain(&error)));
            }
            DiskCommand::Drop(contents) => {
                for content in contents {
                    if let Err(error) = self.installer.drop_content(&content) {
                        warn!(error = %p2p_sync_folder::error_chain(&error), "Cannot remove a temporary file");
                    }
                }
            }
            DiskCommand::OwnLog(log, size) => {
                self.stamp.changed();
                if let Err(error) = self.installer.note_own_log(log, size) {
                    error!(error = %p2p_sync_folder::error_chain(&error), "Cannot record this device's event count");
                }
            }
            DiskCommand::RulesChanged => self
                .stamp
                .renew_now()
                .unwrap_or_else(|error| warn_of_stamp(&error)),
            DiskCommand::EndRecovery => {
                if let Err(error) = self.installer.end_recovery() {
                    debug!(error = %p2p_sync_folder::error_chain(&error), "Cannot clear the list of paths in use; they will be rescanned at the next start");
                }
            }
        }
    }

    fn note_in_use(&mut self) {
        let now = Instant::now();
        if now.duration_since(self.noted_at) < NOTE_INTERVAL {
            return;
        }
        self.noted_at = now;
        self.is_noted = self.installer.in_use().wake_on_change(&self.waker, now);
        if let Err(error) = self.installer.note_in_use(now) {
            self.is_noted = false;
            debug!(error = %p2p_sync_folder::error_chain(&error), "Cannot record the paths in use");
        }
    }

    /// Checks replaced files and renews the stamp, if that is due.
    fn look_after(&mut self) {
        if let Err(error) = self.installer.finish_late(Instant::now()) {
            warn!(error = %p2p_sync_folder::error_chain(&error), "Cannot save replaced files as old versions yet");
        }
        let displaced = self
            .installer
            .check_displaced(Instant::now())
            .unwrap_or_else(|error| {
                error!(error = %p2p_sync_folder::error_chain(&error), "Cannot check replaced files");
                Vec::new()
            });
        if !displaced.is_empty() {
            let paths = displaced.into_iter().map(|displaced| displaced.kept_at).collect();
            let _ = self.events.send(DiskEvent::Displaced(paths));
        }
        let closed = self.installer.closed_dirs();
        if closed != self.closed {
            self.closed.clone_from(&closed);
            let _ = self.events.send(DiskEvent::Closed(closed));
        }
        if self.installer.kept().may_need_maintenance() {
            self.versions.wake_by_ref();
        }
        if let Err(error) = self.stamp.renew(Instant::now()) {
            warn_of_stamp(&error);
        }
    }
}

fn warn_of_stamp(error: &StampError) {
    warn!(error = %p2p_sync_folder::error_chain(error), "Cannot update the folder's stamp; a restore from backup may go undetected");
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::engine::{InstallAction, InstallOutcome};
    use p2p_sync_core::tree::{Entry, Node};
    use p2p_sync_folder::journal::{FolderStamp, JournalService};
    use p2p_sync_folder::vfs::Modes;
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;

    #[test]
    fn a_failed_journal_is_reported_before_the_installs_that_it_failed() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Arc::new(JournalService::new(dir.path()).unwrap());
        let installer = Arc::new(Installer::new(dir.path(), journal.clone(), Modes::Full).unwrap());
        let (events, mut reported) = unbounded_channel();
        let stamp = FolderStamp::new(dir.path(), journal.clone());
        let (commands, worker) =
            spawn(installer, Renewal::new(stamp), events, Waker::noop().clone()).unwrap();
        journal.refuse("the disk is gone");
        let entry = Entry {
            node: Node::Dir,
            mode: 0o755,
            mtime_ns: 0,
        };
        let job = InstallJob {
            path: RelPath::parse("made").unwrap(),
            expect: None,
            action: InstallAction::Put { entry, keep: false },
        };
        commands
            .send(DiskCommand::Install(vec![job], InstallContext::default()))
            .unwrap();
        assert!(matches!(reported.blocking_recv(), Some(DiskEvent::JournalFailed)));
        let Some(DiskEvent::Installed { results, .. }) = reported.blocking_recv() else {
            panic!("the group has no outcome")
        };
        assert!(matches!(results[0].outcome, InstallOutcome::Failed(_)));
        assert!(!dir.path().join("made").exists());
        drop(commands);
        worker.join();
    }
}
