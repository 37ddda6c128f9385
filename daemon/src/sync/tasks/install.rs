//! The thread that changes the folder: it runs the engine's installs one group after another.
//!
//! A group's old inodes are disposed of only when the store has recorded the group ([`DiskCommand::Finish`]); until
//! then a crash finds the intents in the journal.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use p2p_sync_core::engine::{InstallJob, InstallResult, OwnLogSize};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::{InstallToken, Installer, RestoreJob, RestoreOutcome};
use p2p_sync_folder::journal::{OwnLog, Renewal};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;
use tracing::{debug, error, warn};

/// The time between two checks of old inodes that a program may still be writing to, or that could not be moved away
/// yet.
const DISPLACED_INTERVAL: Duration = Duration::from_secs(1);

/// The time between two journal records of the paths in use.
const NOTE_INTERVAL: Duration = Duration::from_secs(1);

/// A command for the thread.
#[derive(Debug)]
pub(crate) enum DiskCommand {
    /// Install a group.
    Install(Vec<InstallJob>),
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
    /// The journal has failed; reported before the outcome of the group during which it did.
    JournalFailed,
}

/// Starts the thread; it ends when the sender is dropped.
pub(crate) fn spawn(
    installer: Arc<Installer>,
    mut stamp: Renewal,
    events: UnboundedSender<DiskEvent>,
) -> std::io::Result<(Sender<DiskCommand>, JoinHandle<()>)> {
    let (commands, inbox) = channel();
    let thread = std::thread::Builder::new()
        .name("install".to_owned())
        .spawn(move || run(&installer, &mut stamp, &inbox, &events))?;
    Ok((commands, thread))
}

fn run(
    installer: &Installer,
    stamp: &mut Renewal,
    inbox: &Receiver<DiskCommand>,
    events: &UnboundedSender<DiskEvent>,
) {
    let mut reported = false;
    let mut noted = Instant::now();
    loop {
        if !reported && installer.journal_failed() {
            reported = true;
            let _ = events.send(DiskEvent::JournalFailed);
        }
        match inbox.recv_timeout(DISPLACED_INTERVAL) {
            Ok(DiskCommand::Install(jobs)) => {
                let started = Instant::now();
                let batch = installer.install(&jobs);
                stamp.changed();
                debug!(
                    jobs = jobs.len(),
                    ms = started.elapsed().as_millis(),
                    "Installed a batch"
                );
                if !reported && installer.journal_failed() {
                    reported = true;
                    let _ = events.send(DiskEvent::JournalFailed);
                }
                let _ = events.send(DiskEvent::Installed {
                    results: batch.results,
                    token: batch.token,
                });
            }
            Ok(DiskCommand::Finish(token)) => {
                if let Err(error) = installer.finish(token) {
                    error!(error = %p2p_sync_folder::error_chain(&error), "Cannot record a finished install");
                }
            }
            Ok(DiskCommand::Restore { jobs, reply }) => {
                let outcomes = installer
                    .restore(&jobs)
                    .map_err(|error| p2p_sync_folder::error_chain(&error));
                // The caller may have gone; the result stays.
                let _ = reply.send(outcomes);
            }
            Ok(DiskCommand::Change { jobs, reply }) => {
                let outcomes = installer.change_for_user(&jobs);
                let _ = reply.send(outcomes.map_err(|error| p2p_sync_folder::error_chain(&error)));
            }
            Ok(DiskCommand::Drop(contents)) => {
                for content in contents {
                    if let Err(error) = installer.drop_content(&content) {
                        warn!(error = %p2p_sync_folder::error_chain(&error), "Cannot remove a temporary file");
                    }
                }
            }
            Ok(DiskCommand::OwnLog(log, size)) => {
                stamp.changed();
                if let Err(error) = installer.note_own_log(log, size) {
                    error!(error = %p2p_sync_folder::error_chain(&error), "Cannot record this device's event count");
                }
            }
            Ok(DiskCommand::EndRecovery) => {
                if let Err(error) = installer.end_recovery() {
                    debug!(error = %p2p_sync_folder::error_chain(&error), "Cannot clear the list of paths in use; they will be rescanned at the next start");
                }
            }
            Err(RecvTimeoutError::Timeout) => crate::support::memory::give_back_now_and_then(),
            Err(RecvTimeoutError::Disconnected) => return,
        }
        if installer.journal_failed() {
            continue;
        }
        look_after(installer, &mut noted, events);
        if let Err(error) = stamp.renew(Instant::now()) {
            warn!(error = %p2p_sync_folder::error_chain(&error), "Cannot update the folder's stamp; a restore from backup may go undetected");
        }
    }
}

/// Does what is due now and then.
fn look_after(installer: &Installer, noted: &mut Instant, events: &UnboundedSender<DiskEvent>) {
    let now = Instant::now();
    if now.duration_since(*noted) >= NOTE_INTERVAL {
        *noted = now;
        if let Err(error) = installer.note_in_use(now) {
            debug!(error = %p2p_sync_folder::error_chain(&error), "Cannot record the paths in use");
        }
    }
    if let Err(error) = installer.finish_late(now) {
        warn!(error = %p2p_sync_folder::error_chain(&error), "Cannot save replaced files as old versions yet");
    }
    let displaced = installer.check_displaced(Instant::now()).unwrap_or_else(|error| {
        error!(error = %p2p_sync_folder::error_chain(&error), "Cannot check replaced files");
        Vec::new()
    });
    if !displaced.is_empty() {
        let paths = displaced.into_iter().map(|displaced| displaced.kept_at).collect();
        let _ = events.send(DiskEvent::Displaced(paths));
    }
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
        let (commands, thread) = spawn(installer, Renewal::new(stamp), events).unwrap();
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
        commands.send(DiskCommand::Install(vec![job])).unwrap();
        assert!(matches!(reported.blocking_recv(), Some(DiskEvent::JournalFailed)));
        let Some(DiskEvent::Installed { results, .. }) = reported.blocking_recv() else {
            panic!("the group has no outcome")
        };
        assert!(matches!(results[0].outcome, InstallOutcome::Failed(_)));
        assert!(!dir.path().join("made").exists());
        drop(commands);
        thread.join().unwrap();
    }
}
