//! The task that checks documents when they are due, and takes and releases their locks.
//!
//! All due documents are checked against one list of locks. Requests to the voters run concurrently, at most one per document,
//! so that a lock that waits for a download delays no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use p2p_sync_core::engine::{CommandError, LockCommand, LockReply, LockReport};
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::lookup::Look;
use super::step::{Had, LASTS_MS, Step};
use super::{Documents, LOCKS_MAX, SAVED};
use crate::sync::api::ControlError;
use crate::sync::samba::{Bridge, Clients};
use p2p_sync_daemon_support::backoff::next_wait;

/// The time between two checks of an open document, and the longest wait after a failure.
const AGAIN: Duration = Duration::from_secs(60);
/// The first wait after a failure, and the wait while the list of locks shows that a request would fail.
const SOON: Duration = Duration::from_secs(1);
/// Concurrent requests; a connection allows 100.
const REQUESTS_MAX: usize = 32;
/// The number of documents above which those with only a leftover lock file are forgotten.
const LEFT_MAX: usize = 64;

#[derive(Debug)]
struct Document {
    due: Instant,
    /// The wait after the next failure.
    wait: Duration,
    had: Had,
    /// Whether the last check found it open.
    was_open: bool,
    /// Whether it is unlocked because of [`LOCKS_MAX`].
    is_excess: bool,
    /// The step that is being carried out.
    busy: Option<Step>,
}

struct Schedule {
    service: Documents,
    clients: Clients,
    documents: BTreeMap<RelPath, Document>,
    requests: JoinSet<(RelPath, Had, Result<(), ControlError>)>,
    permits: Arc<Semaphore>,
}

/// Runs until `lock_files` is closed.
pub(super) async fn run(service: Documents, mut lock_files: mpsc::UnboundedReceiver<Vec<RelPath>>) {
    let mut schedule = Schedule {
        service: service.clone(),
        clients: Clients::default(),
        documents: BTreeMap::new(),
        requests: JoinSet::new(),
        permits: Arc::new(Semaphore::new(REQUESTS_MAX)),
    };
    schedule.make_due(service.locked().await);
    schedule.update_clients();
    loop {
        let idle = schedule
            .documents
            .values()
            .filter(|document| document.busy.is_none());
        let due = idle.map(|document| document.due).min();
        tokio::select! {
            biased;
            paths = lock_files.recv() => match paths {
                Some(paths) => schedule.make_due(service.of_lock_files(paths).await),
                None => return,
            },
            () = service.samba.changed(schedule.clients.bridge) => schedule.update_clients(),
            Some(Ok((path, had, result))) = schedule.requests.join_next() => schedule.finish(&path, had, result),
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => schedule.check_due().await,
        }
    }
}

impl Schedule {
    fn make_due(&mut self, paths: Vec<RelPath>) {
        let due = Instant::now();
        for path in paths {
            let new = Document {
                due,
                wait: SOON,
                had: Had::None,
                was_open: false,
                is_excess: false,
                busy: None,
            };
            self.documents.entry(path).or_insert(new).due = due;
        }
    }

    fn update_clients(&mut self) {
        let (old, new) = (&self.clients, self.service.samba.clients());
        let paths = self.documents.keys().chain(new.files.keys());
        let changed =
            paths.filter(|path| old.bridge != new.bridge || old.files.get(*path) != new.files.get(*path));
        self.make_due(changed.cloned().collect());
        self.clients = new;
    }

    async fn check_due(&mut self) {
        let now = Instant::now();
        let due = self
            .documents
            .iter()
            .filter(|(_, document)| document.busy.is_none() && document.due <= now);
        let due: Vec<RelPath> = due.map(|(path, _)| path.clone()).collect();
        match tokio::try_join!(self.service.look(due.clone(), &self.clients), self.service.list()) {
            Ok((looks, (locks, has_quorum))) => self.check(looks, &locks, has_quorum),
            Err(error) => {
                debug!(%error, "Cannot check the document locks yet");
                for path in &due {
                    self.documents
                        .entry(path.clone())
                        .and_modify(|document| document.due = document.retry_at(now));
                }
            }
        }
        let excess = self
            .documents
            .values()
            .filter(|document| document.is_excess)
            .count();
        self.service.excess.store(excess, Ordering::Relaxed);
    }

    fn check(&mut self, looks: Vec<(RelPath, Look)>, locks: &[LockReport], has_quorum: bool) {
        let (now, wall_ms) = (Instant::now(), clock::now().wall_ms);
        let own = locks.iter().filter(|lock| lock.is_own);
        let own: BTreeMap<&RelPath, _> = own
            .filter_map(|lock| Some((lock.resources.first()?.path(), lock)))
            .collect();
        let locked: BTreeSet<&Resource> = locks.iter().flat_map(|lock| &lock.resources).collect();
        let requested = self
            .documents
            .iter()
            .filter(|(path, document)| document.busy == Some(Step::Lock) && !own.contains_key(path));
        let mut count = own.len() + requested.count();
        let is_wanted = self.service.is_wanted.load(Ordering::Relaxed);
        for (path, look) in looks {
            let Some(mut document) = self.documents.remove(&path) else {
                continue;
            };
            let (look, lock) = (
                if is_wanted { look } else { look.min(Look::Left) },
                own.get(&path).copied(),
            );
            let was_open = std::mem::replace(&mut document.was_open, look == Look::Open);
            (document.due, document.is_excess) = (now + AGAIN, false);
            if was_open && look != Look::Open {
                document.due = now + SAVED;
            } else if lock.is_none() || self.clients.bridge != Bridge::Awaited {
                match document.had.next(lock, look, wall_ms) {
                    Step::Forget => continue,
                    Step::Rest if look == Look::Left && self.documents.len() >= LEFT_MAX => continue,
                    Step::Rest if has_quorum && self.has_other_user(&path, lock) => {
                        self.start(&path, &mut document, Step::Replace);
                    }
                    Step::Rest => {}
                    Step::Lock if !has_quorum || is_covered(&path, &locked) => document.due = now + SOON,
                    Step::Lock if count >= LOCKS_MAX => {
                        (document.due, document.is_excess) = (now + SOON, true);
                    }
                    step => {
                        count += usize::from(step == Step::Lock);
                        self.start(&path, &mut document, step);
                    }
                }
            }
            self.documents.insert(path, document);
        }
    }

    /// Returns whether a document's lock does not name the SMB user who has it open.
    fn has_other_user(&self, path: &RelPath, lock: Option<&LockReport>) -> bool {
        let user = self.clients.files.get(path).and_then(Option::as_deref);
        lock.and_then(LockReport::user)
            .zip(user)
            .is_some_and(|(named, user)| named != user)
    }

    fn start(&mut self, path: &RelPath, document: &mut Document, step: Step) {
        document.busy = Some(step);
        let (service, permits, path, mut had) = (
            self.service.clone(),
            self.permits.clone(),
            path.clone(),
            document.had,
        );
        self.requests.spawn(async move {
            let _permit = permits.acquire().await;
            let result = carry_out(&service, &path, step, &mut had).await;
            (path, had, result)
        });
    }

    fn finish(&mut self, path: &RelPath, had: Had, result: Result<(), ControlError>) {
        let Some(document) = self.documents.get_mut(path) else {
            return;
        };
        (document.had, document.busy) = (had, None);
        match result {
            Ok(()) => document.wait = SOON,
            Err(error) => {
                debug!(%path, %error, "Cannot update a document lock yet");
                document.due = document.retry_at(Instant::now()).min(document.due);
            }
        }
    }
}

impl Document {
    fn retry_at(&mut self, now: Instant) -> Instant {
        let due = now + self.wait;
        self.wait = next_wait(self.wait, AGAIN);
        due
    }
}

fn is_covered(path: &RelPath, locked: &BTreeSet<&Resource>) -> bool {
    let covering = path
        .ancestors()
        .map(Resource::subtree)
        .chain([Resource::file(path.clone())]);
    covering.flatten().any(|resource| locked.contains(&resource))
}

async fn carry_out(
    service: &Documents,
    path: &RelPath,
    step: Step,
    had: &mut Had,
) -> Result<(), ControlError> {
    if let Step::Unlock | Step::Replace = step {
        match service
            .handle
            .lock(LockCommand::DocumentClosed { path: path.clone() })
            .await
        {
            Ok(_) | Err(ControlError::Command(CommandError::NoLock)) => *had = Had::None,
            Err(error) => return Err(error),
        }
    }
    if let Step::Lock | Step::Replace = step {
        let (path, until_ms) = (path.clone(), clock::now().wall_ms + LASTS_MS);
        if let LockReply::Held(lock) = service
            .handle
            .lock(LockCommand::DocumentOpened { path, until_ms })
            .await?
        {
            *had = Had::Lock(lock.until_ms);
        }
    }
    Ok(())
}
