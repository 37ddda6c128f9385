//! The thread that updates one vault: on request, shortly after changes, when the storage returns, and daily.

use std::ffi::OsStr;
use std::fs::DirBuilder;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::VaultSetting;
use p2p_sync_folder::{clock, error_chain};
use p2p_sync_platform::ext::{DirBuilderExt as _, OsStrExt as _};
use p2p_sync_vault::{Depth, Directory, Error, Outcome, Step, Writer};
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::source::Folder;
use super::{FolderFacts, Shared, location, lock};
use crate::support::identity::random32;
use crate::sync::health::{VaultReport, VaultState};

/// How often the task checks whether an update is due. Changes are collected for one to two of these.
const TICK: Duration = Duration::from_secs(5);
/// Other devices' changes wait for a random number of further ticks, up to this, in case their author shares the vault.
const MAX_TICKS_FOR_AUTHOR: u8 = 12;
/// The wait after a failure; it doubles with each further one, up to [`HOUR_MS`].
const RETRY_MS: u64 = 30_000;
/// The longest time between updates of an incomplete vault, and of a complete one; the time between verifications of the log.
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const WEEK_MS: u64 = 7 * DAY_MS;
/// The missing files that a report names.
const MAX_NAMED: usize = 100;

type Request = (Depth, oneshot::Sender<Result<Outcome, Error>>);

/// The handle of a task. Dropping it ends the task.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) setting: VaultSetting,
    requests: mpsc::Sender<Request>,
    state: Arc<State>,
}

#[derive(Debug)]
struct State {
    is_ended: AtomicBool,
    /// The report, and the facts at the start of the update that made it.
    last: Mutex<(VaultReport, FolderFacts)>,
}

impl State {
    /// Returns the report, corrected for what has changed in the folder since.
    fn report(&self, now: &FolderFacts) -> VaultReport {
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
    }

    fn set(&self, state: VaultState) -> VaultState {
        std::mem::replace(&mut lock(&self.last).0.state, state)
    }
}

impl Task {
    pub(super) fn start(shared: Arc<Shared>, setting: VaultSetting, index: PathBuf) -> Self {
        let report = VaultReport {
            location: location_of(&setting).to_owned(),
            state: VaultState::Pending(None),
            added_at: time(setting.added_ms),
            complete_at: None,
            size: 0,
            missing: (0, Vec::new()),
            damaged: 0,
        };
        let state = Arc::new(State {
            is_ended: AtomicBool::new(false),
            last: Mutex::new((report, FolderFacts::default())),
        });
        lock(&state.last).0.complete_at = Writer::last_complete(&index).map(time);
        let (requests, inbox) = mpsc::channel();
        let storage = Arc::new(Directory::new(
            location_of(&setting),
            setting.group,
            &shared.secret,
        ));
        let worker = Worker {
            shared,
            setting: setting.clone(),
            state: state.clone(),
            storage,
            index,
            writer: None,
            updated_ms: 0,
            failures: 0,
        };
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

    pub(super) fn request(&self, depth: Depth) -> oneshot::Receiver<Result<Outcome, Error>> {
        let (reply, answer) = oneshot::channel();
        // A request that cannot be sent drops its reply channel.
        let _ = self.requests.send((depth, reply));
        answer
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.state.is_ended.store(true, Ordering::Relaxed);
    }
}

struct Worker {
    shared: Arc<Shared>,
    setting: VaultSetting,
    state: Arc<State>,
    storage: Arc<Directory>,
    index: PathBuf,
    writer: Option<Writer>,
    /// When the last update ended.
    updated_ms: u64,
    /// The updates that have failed in a row.
    failures: u32,
}

/// A task that has panicked must not go on reporting its last state.
impl Drop for Worker {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.state.set(VaultState::Failed(
                "This is a bug; the log has the details".to_owned(),
            ));
        }
    }
}

impl Worker {
    fn run(mut self, inbox: &mpsc::Receiver<Request>) {
        // The ticks that pending changes still wait.
        let mut countdown = Some(0);
        loop {
            match inbox.recv_timeout(TICK) {
                _ if self.state.is_ended.load(Ordering::Relaxed) => return,
                Err(RecvTimeoutError::Disconnected) => return,
                Ok((_, reply)) if reply.is_closed() => continue,
                Ok((depth, reply)) => self.answer(depth, reply),
                Err(RecvTimeoutError::Timeout) if self.is_due(&mut countdown) => {
                    // The report has the result.
                    let _ = self.update(Depth::Listing, &|| false);
                }
                Err(RecvTimeoutError::Timeout) => continue,
            }
            countdown = None;
        }
    }

    fn answer(&mut self, depth: Depth, reply: oneshot::Sender<Result<Outcome, Error>>) {
        let is_check = depth > Depth::Listing;
        let result = self.update(depth, &|| is_check && reply.is_closed());
        let is_reported = is_check && result.is_ok() && !reply.is_closed();
        if is_reported
            && self
                .writer
                .as_ref()
                .is_some_and(|writer| writer.set_reported().is_ok())
        {
            lock(&self.state.last).0.damaged = 0;
        }
        // The caller may have been cancelled.
        let _ = reply.send(result);
    }

    fn is_due(&self, countdown: &mut Option<u8>) -> bool {
        let facts = lock(&self.shared.facts).clone();
        // A clock that was set back makes it due.
        let waited = clock::now()
            .wall_ms
            .checked_sub(self.updated_ms)
            .unwrap_or(u64::MAX);
        match self.state.report(&facts).state {
            _ if facts.halt.is_some() => false,
            VaultState::Offline(_) => self.storage.is_online(),
            VaultState::Failed(_) => {
                waited >= (RETRY_MS << self.failures.saturating_sub(1).min(7)).min(HOUR_MS)
            }
            VaultState::Pending(_) => {
                let is_own = facts.ledger.0 != lock(&self.state.last).1.ledger.0;
                let jitter = random32().map_or(0, |bytes| bytes[0] % (MAX_TICKS_FOR_AUTHOR + 1));
                let ticks = countdown.get_or_insert(1 + jitter);
                *ticks = (*ticks).min(if is_own { 1 } else { u8::MAX });
                std::mem::replace(ticks, ticks.saturating_sub(1)) == 0
            }
            VaultState::Complete => waited >= DAY_MS || !self.storage.is_online(),
            _ => waited >= HOUR_MS || !self.storage.is_online(),
        }
    }

    fn update(&mut self, depth: Depth, is_cancelled: &(dyn Fn() -> bool + Sync)) -> Result<Outcome, Error> {
        let mut facts = lock(&self.shared.facts).clone();
        let before = lock(&self.state.last).0.state.clone();
        let result = self.shared.ledger_bytes().and_then(|ledger| {
            facts.ledger = ledger;
            self.write(depth, is_cancelled)
        });
        let times = self.writer.as_ref().map(Writer::times).unwrap_or_default();
        self.updated_ms = clock::now().wall_ms;
        let state = match &result {
            Ok(outcome) if outcome.is_complete() => VaultState::Complete,
            Ok(outcome) => VaultState::Incomplete(outcome.gap.clone()),
            Err(Error::Offline) => VaultState::Offline(time(times.offline.unwrap_or(self.updated_ms))),
            Err(Error::Cancelled) => VaultState::Pending(None),
            Err(error) => VaultState::Failed(error_chain(error)),
        };
        match &state {
            _ if state == before => {}
            VaultState::Failed(error) => warn!(error, "Cannot update the vault"),
            VaultState::Offline(_) => info!("The vault is offline"),
            _ => {}
        }
        self.failures = if matches!(state, VaultState::Failed(_)) {
            self.failures.saturating_add(1)
        } else {
            0
        };
        if matches!(result, Err(Error::Index(_))) {
            // Opening it again replaces a damaged index.
            self.writer = None;
        }
        let (report, then) = &mut *lock(&self.state.last);
        (report.state, *then) = (state, facts);
        report.complete_at = times.complete.map(time).or(report.complete_at);
        if let Ok(outcome) = &result {
            report.size = outcome.size;
            report.missing = (
                outcome.missing.len() as u64,
                outcome.missing.iter().take(MAX_NAMED).cloned().collect(),
            );
            report.damaged = outcome.faults.iter().filter(|fault| fault.is_unreported).count() as u64;
        }
        result
    }

    fn write(&mut self, depth: Depth, is_cancelled: &(dyn Fn() -> bool + Sync)) -> Result<Outcome, Error> {
        let (shared, setting, state) = (&*self.shared, &self.setting, &self.state);
        let writer = match &mut self.writer {
            Some(writer) => writer,
            none => {
                // Opening the index reports a failure.
                let _ = DirBuilder::new().mode(0o700).create(&shared.index_dir);
                let keys = (setting.group, &shared.secret);
                none.insert(Writer::open(
                    self.storage.clone(),
                    keys,
                    (&self.index, &setting.location),
                )?)
            }
        };
        // The folder may have been moved since. Backing up the vault into itself would never end.
        location::check_outside(location_of(setting), &shared.folder)
            .map_err(|error| Error::Folder(error.to_string()))?;
        self.storage.clean();
        let progress = |step, done, total| {
            state.set(match step {
                Step::Checking => VaultState::Checking(done, total),
                Step::Uploading => VaultState::Uploading(done, total),
            });
            match state.is_ended.load(Ordering::Relaxed) || is_cancelled() {
                true => Err(Error::Cancelled),
                false => Ok(()),
            }
        };
        let now = clock::now().wall_ms;
        let is_verified = writer
            .times()
            .verified
            .is_some_and(|at| (at..at + WEEK_MS).contains(&now));
        let source = Folder {
            shared,
            group: setting.group,
            progress: &progress,
        };
        writer.update(
            &source,
            if is_verified { depth } else { depth.max(Depth::Log) },
            now,
        )
    }
}

fn location_of(setting: &VaultSetting) -> &Path {
    Path::new(OsStr::from_bytes(&setting.location))
}

fn time(ms: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(ms)
}
