//! The handle of the thread that serves one vault, and the report that they share.

use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::VaultSetting;
use p2p_sync_vault::{Depth, Error, Location, Loss, Outcome, Prune, Pruning, Reader, Writer};
use tokio::sync::oneshot;

use super::worker::Worker;
use super::{FolderFacts, Shared, lock};
use crate::sync::adapters::vault::VaultContents;
use crate::sync::health::{VaultReport, VaultState};

/// The outcome of an update, and the number of events that it imported.
pub(super) type Updated = Result<(Outcome, u64), Error>;

/// A job for the thread. All but a plain update end with their caller.
#[derive(Debug)]
pub(crate) enum Request {
    /// Check what is due.
    Wake,
    /// The credentials have changed.
    Reopen,
    /// A check also clears the warning about damage.
    Update(Depth, oneshot::Sender<Updated>),
    /// First sets whether the vault keeps everything, if that is given.
    Prune(Prune, Option<bool>, oneshot::Sender<Result<Pruning, Error>>),
    /// Gives up an object, or with `true` only lists the loss.
    Forget(String, bool, oneshot::Sender<Result<Option<Vec<Loss>>, Error>>),
}

/// The handle of a task. Dropping it ends the task.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) setting: VaultSetting,
    requests: mpsc::Sender<Request>,
    state: Arc<State>,
}

#[derive(Debug)]
pub(super) struct State {
    /// `None` once the task has ended, so that a blocked thread cannot replace the reader of its successor.
    contents: Mutex<Option<Arc<VaultContents>>>,
    /// The report, and the facts on which the update that made it was based.
    pub(super) last: Mutex<(VaultReport, FolderFacts)>,
}

impl State {
    /// Returns the report, corrected for what has changed in the folder since.
    pub(super) fn report(&self, now: &FolderFacts) -> VaultReport {
        let (mut report, then) = lock(&self.last).clone();
        let is_outdated = match &report.state {
            VaultState::Pending(_) => true,
            VaultState::Complete => now.ledger != then.ledger || now.unread.is_some() || now.halt.is_some(),
            VaultState::Incomplete(_) => *now != then,
            _ => false,
        };
        if is_outdated {
            report.state = now
                .halt
                .clone()
                .map_or(VaultState::Pending(now.unread.clone()), VaultState::Waiting);
        }
        report
            .writers
            .retain_mut(|(id, name, _)| now.members.get(id).map(|it| name.clone_from(it)).is_some());
        report
    }

    pub(super) fn set(&self, state: VaultState) -> VaultState {
        std::mem::replace(&mut lock(&self.last).0.state, state)
    }

    pub(super) fn is_ended(&self) -> bool {
        lock(&self.contents).is_none()
    }

    /// Starts or stops downloads from the vault.
    pub(super) fn offer(&self, reader: Option<Arc<Reader>>) {
        if let Some(contents) = &*lock(&self.contents) {
            contents.set(reader);
        }
    }
}

impl Task {
    pub(super) fn start(shared: Arc<Shared>, setting: VaultSetting, index: &Path) -> Self {
        let mut report = VaultReport::new(Location::decode(&setting.location), time(setting.added_ms));
        report.complete_at = Writer::last_complete(index).map(time);
        let state = Arc::new(State {
            contents: Mutex::new(Some(shared.contents.clone())),
            last: Mutex::new((report, FolderFacts::default())),
        });
        let (requests, inbox) = mpsc::channel();
        let worker = Worker::new(shared, setting.clone(), state.clone());
        let span = tracing::Span::current();
        let thread = std::thread::Builder::new().name("vault".to_owned());
        if let Err(error) = thread.spawn(move || span.in_scope(|| worker.run(&inbox))) {
            state.set(VaultState::Failed(format!("Cannot start a thread: {error}")));
        }
        Self {
            setting,
            requests,
            state,
        }
    }

    pub(super) fn report(&self, facts: &FolderFacts) -> VaultReport {
        self.state.report(facts)
    }

    /// A request that cannot be sent drops its reply channel.
    pub(super) fn send(&self, request: Request) {
        let _ = self.requests.send(request);
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        if let Some(contents) = lock(&self.state.contents).take() {
            contents.set(None);
        }
    }
}

pub(super) fn time(ms: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(ms)
}
