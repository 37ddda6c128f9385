//! Locks a document while a local office program has it open, so that it becomes read-only on other devices
//! before the first edit, not after the first save.
//!
//! Open documents are detected by their [lock files](p2p_sync_folder::lock_files), which the watcher and full scans
//! report. A document is checked before each action, and every minute while it has a lock file (`lookup`).
//! The engine takes the lock ([`LockCommand::DocumentOpened`]) and records it in the ledger, so this module
//! stores nothing: after a restart, all such locks are compared with the documents that are open.
//!
//! If a user deliberately ends the lock on an open document, it is not taken again until the document is reopened.

mod lookup;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use p2p_sync_core::engine::{CommandError, LockCommand, LockReply, LockReport};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::debug;

use self::lookup::{Look, document_of, look};
use crate::support::backoff::next_wait;
use crate::sync::api::{ControlCommand, ControlError};

/// The time between two looks at an open document, and the longest wait after a failure: voters may be back by then.
const AGAIN: Duration = Duration::from_secs(60);
/// The first wait after a failure: a document that was only just made is published a moment later.
const SOON: Duration = Duration::from_secs(1);
/// The wait before a document counts as closed that was open: programs may make its lock file anew when they save.
const SAVED: Duration = Duration::from_millis(200);
/// How long a lock lasts, in milliseconds: a working day, after which any editor may end that of a machine which sleeps.
const LASTS_MS: u64 = 12 * 3_600_000;
/// How long before its end a lock is replaced, in milliseconds.
const REPLACED_MS: u64 = 600_000;
/// Documents that are looked after at most: far more than one person has open, and less than a tenth of what a device may lock.
const DOCUMENTS_MAX: usize = 64;
/// How long a shutdown waits for open documents. When a session ends, their programs are signalled together with the daemon.
const CLOSING: Duration = Duration::from_secs(3);

/// Releases the locks of documents that are closed, or are being closed. A program that is terminated leaves its lock file, so
/// [`run`] would notice only a minute later.
pub(crate) async fn release_closed(folder: PathBuf, control: mpsc::WeakSender<ControlCommand>) {
    let service = Service {
        folder: folder.into(),
        control,
        is_wanted: Arc::new(true.into()),
    };
    let (mut locked, deadline) = (service.locked_documents().await, Instant::now() + CLOSING);
    while !locked.is_empty() && Instant::now() < deadline {
        sleep(SAVED).await;
        for path in std::mem::take(&mut locked) {
            if service.look(&path).await == Look::Open {
                locked.push(path);
            } else if let Err(error) = service.ask(LockCommand::DocumentClosed { path }).await {
                debug!(%error, "Cannot release a document lock");
            }
        }
    }
}

/// Runs until the daemon stops. `lock_files` names what may have come or gone.
pub(crate) async fn run(
    folder: PathBuf,
    control: mpsc::WeakSender<ControlCommand>,
    mut lock_files: mpsc::UnboundedReceiver<Vec<RelPath>>,
    is_wanted: Arc<AtomicBool>,
) {
    let service = Service {
        folder: folder.into(),
        control,
        is_wanted,
    };
    let of_earlier_run = service.locked_documents().await.into_iter();
    let mut documents: BTreeMap<RelPath, Document> =
        of_earlier_run.map(|path| (path, Document::new())).collect();
    loop {
        let next = documents.iter().min_by_key(|(_, document)| document.due);
        let next = next.map(|(path, document)| (document.due, path.clone()));
        let due = next.as_ref().map_or_else(Instant::now, |(due, _)| *due);
        tokio::select! {
            biased;
            paths = lock_files.recv() => {
                let Some(paths) = paths else { return };
                for path in service.documents_of(paths).await {
                    if let Some(document) = documents.get_mut(&path) {
                        document.due = Instant::now();
                        continue;
                    }
                    let room = match service.look(&path).await {
                        Look::Closed => 0,
                        // What crashes left must not keep others out.
                        Look::Left => DOCUMENTS_MAX / 2,
                        Look::Open => DOCUMENTS_MAX,
                    };
                    if documents.len() < room {
                        documents.insert(path, Document::new());
                    }
                }
            }
            () = sleep_until(due), if next.is_some() => {
                let Some((path, mut document)) = next.and_then(|(_, path)| documents.remove_entry(&path)) else {
                    continue;
                };
                match service.settle(&path, &mut document).await {
                    Ok(Step::Forget) => continue,
                    Ok(_) => document.rest(),
                    Err(ControlError::Stopping) => return,
                    Err(error) => {
                        debug!(%path, %error, "Cannot update a document lock yet");
                        document.fail();
                    }
                }
                documents.insert(path, document);
            }
        }
    }
}

/// A document that has a lock file, or had one when it was looked at last.
#[derive(Debug)]
struct Document {
    due: Instant,
    /// The wait after the next failure.
    wait: Duration,
    had: Had,
}

/// What this device had of locks on a document since it was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Had {
    /// None.
    None,
    /// One that lasts until then, in milliseconds since 1970.
    Lock(Option<u64>),
    /// One that somebody ended.
    Enough,
}

/// What is to be done about a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// It is closed and not locked.
    Forget,
    Lock,
    Unlock,
    /// Unlock it and lock it again.
    Replace,
    /// All is as it should be.
    Rest,
}

impl Document {
    fn new() -> Self {
        Self {
            due: Instant::now(),
            wait: SOON,
            had: Had::None,
        }
    }

    fn rest(&mut self) {
        self.wait = SOON;
        self.due = Instant::now() + AGAIN;
    }

    fn fail(&mut self) {
        self.due = Instant::now() + self.wait;
        self.wait = next_wait(self.wait, AGAIN);
    }
}

impl Had {
    /// Notes which lock this device has on a document, and returns what is to be done.
    fn next(&mut self, lock: Option<&LockReport>, look: Look, now_ms: u64) -> Step {
        let own = lock.filter(|lock| lock.is_of_document());
        if look != Look::Open {
            *self = Self::None;
            return match look {
                _ if own.is_some() => Step::Unlock,
                Look::Closed => Step::Forget,
                Look::Left | Look::Open => Step::Rest,
            };
        }
        match (lock, *self) {
            (Some(lock), _) => {
                *self = Self::Lock(lock.until_ms);
                let ends_soon =
                    |lock: &LockReport| lock.until_ms.is_some_and(|until| until < now_ms + REPLACED_MS);
                if own.is_some_and(ends_soon) {
                    Step::Replace
                } else {
                    Step::Rest
                }
            }
            (None, Self::Lock(until)) if until.is_none_or(|until| now_ms < until) => {
                *self = Self::Enough;
                Step::Rest
            }
            (None, Self::Enough) => Step::Rest,
            (None, Self::None | Self::Lock(_)) => Step::Lock,
        }
    }
}

struct Service {
    folder: Arc<Path>,
    control: mpsc::WeakSender<ControlCommand>,
    is_wanted: Arc<AtomicBool>,
}

impl Service {
    /// Has a document locked if it is open, and only then; returns what was done.
    async fn settle(&self, path: &RelPath, document: &mut Document) -> Result<Step, ControlError> {
        let mut look = self.look(path).await;
        if look != Look::Open && matches!(document.had, Had::Lock(_)) {
            sleep(SAVED).await;
            look = self.look(path).await;
        }
        let locks = self.locked().await?;
        let lock = locks
            .iter()
            .find(|lock| matches!(&lock.resources[..], [one] if one.path() == path));
        let step = document.had.next(lock, look, clock::now().wall_ms);
        if let Step::Unlock | Step::Replace = step {
            let path = path.clone();
            match self.ask(LockCommand::DocumentClosed { path }).await {
                Ok(_) | Err(ControlError::Command(CommandError::NoLock)) => document.had = Had::None,
                Err(error) => return Err(error),
            }
        }
        if let Step::Lock | Step::Replace = step {
            let until_ms = clock::now().wall_ms + LASTS_MS;
            let path = path.clone();
            if let LockReply::Held(lock) = self.ask(LockCommand::DocumentOpened { path, until_ms }).await? {
                document.had = Had::Lock(lock.until_ms);
            }
        }
        Ok(step)
    }

    async fn locked_documents(&self) -> Vec<RelPath> {
        let locks = self.locked().await.unwrap_or_default().into_iter();
        let resources = locks
            .filter(LockReport::is_of_document)
            .flat_map(|lock| lock.resources);
        resources.map(|resource| resource.path().clone()).collect()
    }

    /// Returns the locks that last and that this device holds.
    async fn locked(&self) -> Result<Vec<LockReport>, ControlError> {
        let LockReply::List { mut locks, .. } = self.ask(LockCommand::List).await? else {
            return Ok(Vec::new());
        };
        locks.retain(|lock| lock.is_own && lock.durable);
        Ok(locks)
    }

    async fn ask(&self, command: LockCommand) -> Result<LockReply, ControlError> {
        let control = self.control.upgrade().ok_or(ControlError::Stopping)?;
        let (reply, answer) = oneshot::channel();
        let command = ControlCommand::Lock { command, reply };
        control.send(command).await.map_err(|_| ControlError::Stopping)?;
        drop(control);
        answer.await.map_err(|_| ControlError::Stopping)?
    }

    /// Looks whether a document is open here. Where no lock is wanted, none is.
    async fn look(&self, path: &RelPath) -> Look {
        let (folder, path) = (self.folder.clone(), path.clone());
        let found = tokio::task::spawn_blocking(move || look(&folder, &path)).await;
        let most = if self.is_wanted.load(Ordering::Relaxed) {
            Look::Open
        } else {
            Look::Left
        };
        found.unwrap_or(Look::Closed).min(most)
    }

    /// Returns the documents to which lock files belong.
    async fn documents_of(&self, lock_files: Vec<RelPath>) -> Vec<RelPath> {
        let folder = self.folder.clone();
        let documents = move || {
            let documents = lock_files.iter().filter_map(|path| document_of(&folder, path));
            documents.collect()
        };
        tokio::task::spawn_blocking(documents).await.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ids::{DeviceId, Dot, ShortId};
    use p2p_sync_core::lock::{Resource, Token};

    use super::*;

    const NOON: u64 = 1_900_000_000_000;

    fn lock(note: &str, until_ms: Option<u64>) -> LockReport {
        LockReport {
            place: Dot {
                device: ShortId::new([1; 8]),
                seq: 1,
                item: 0,
            },
            resources: vec![Resource::parse(b"plan.odt").unwrap()],
            holder: DeviceId::new([1; 32]),
            token: Token { epoch: 0, n: 1 },
            durable: true,
            since_ms: NOON,
            until_ms,
            note: note.to_owned(),
            is_own: true,
            is_confirmed: true,
        }
    }

    fn of_document(until_ms: u64) -> LockReport {
        let lock = lock("[open in an office program]", Some(until_ms));
        assert!(lock.is_of_document());
        lock
    }

    #[test]
    fn a_document_is_locked_while_it_is_open_and_its_lock_is_replaced_before_it_ends() {
        let (until, mut had) = (NOON + LASTS_MS, Had::None);
        let lock = of_document(until);
        assert_eq!(had.next(None, Look::Open, NOON), Step::Lock);
        assert_eq!(had.next(Some(&lock), Look::Open, NOON), Step::Rest);
        assert_eq!(had.next(Some(&lock), Look::Open, until - 1), Step::Replace);
        // The machine slept for longer.
        assert_eq!(had.next(None, Look::Open, until), Step::Lock);
        assert_eq!(had.next(Some(&lock), Look::Closed, NOON), Step::Unlock);
        assert_eq!(had.next(None, Look::Closed, NOON), Step::Forget);
        // A program crashed, and comes back.
        assert_eq!(had.next(Some(&lock), Look::Left, NOON), Step::Unlock);
        assert_eq!(had.next(None, Look::Left, NOON), Step::Rest);
        assert_eq!(had.next(None, Look::Open, NOON), Step::Lock);
    }

    #[test]
    fn what_somebody_unlocked_by_hand_stays_so_and_a_users_own_lock_is_left_alone() {
        for lock in [of_document(NOON + LASTS_MS), lock("mine", None)] {
            let mut had = Had::None;
            assert_eq!(had.next(Some(&lock), Look::Open, NOON), Step::Rest);
            for minute in 1..3 {
                assert_eq!(had.next(None, Look::Open, NOON + minute * 60_000), Step::Rest);
            }
        }
        let mine = lock("mine", Some(NOON + 1));
        assert_eq!(Had::None.next(Some(&mine), Look::Open, NOON), Step::Rest);
        assert_eq!(Had::None.next(Some(&mine), Look::Closed, NOON), Step::Forget);
    }
}
