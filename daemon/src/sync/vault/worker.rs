//! The thread that serves one vault. It polls for news, and updates the vault on request, shortly after changes, and daily.

mod deleting;

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use p2p_sync_core::engine::VaultSetting;
use p2p_sync_folder::{clock, error_chain};
use p2p_sync_vault::{Depth, Error, Location, Outcome, Reader, Reading, Step, Storage, Writer};
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::source::Folder;
use super::task::{Request, State, Updated, time};
use super::{FolderFacts, Shared, credentials, location, lock, open_writer};
use crate::sync::health::VaultState;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_daemon_support::identity::random32;

/// How often the task checks what is due. Changes are collected for one to two of these.
const TICK: Duration = Duration::from_secs(5);
/// Other devices' changes wait for a random number of further ticks, up to this, in case their author shares the vault.
const MAX_TICKS_FOR_AUTHOR: u8 = 12;
/// The wait after a failure; it doubles with each further one, up to [`HOUR_MS`].
const RETRY_MS: u64 = 30_000;
/// The time between two polls, for each request that a poll takes. It doubles after an hour without changes.
const POLL_MS: u64 = 60_000;
/// The longest time between updates of an incomplete vault, and of a complete one; the time between verifications of the log.
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const WEEK_MS: u64 = 7 * DAY_MS;
/// The missing files that a report names.
const MAX_NAMED: usize = 100;

struct Opened {
    storage: Arc<dyn Storage>,
    writer: Writer,
    reader: Arc<Reader>,
}

pub(super) struct Worker {
    shared: Arc<Shared>,
    setting: VaultSetting,
    state: Arc<State>,
    opened: Option<Opened>,
    /// When the last update ended, the last poll or reading, and the last one that found or made a change.
    updated_ms: u64,
    polled_ms: u64,
    changed_ms: u64,
    /// The requests that a poll takes; `None` unless the last reading was complete.
    poll_cost: Option<u64>,
    has_merged: bool,
    /// The attempts that have failed since the last update that did not.
    failures: u32,
    upkeep: deleting::Upkeep,
    /// The size of the ledger when the backlog was last noted.
    noted: Option<(u64, u64)>,
}

/// A task that has panicked must not go on reporting its last state.
impl Drop for Worker {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.state.set(VaultState::Failed(
                "This is a bug; the log has the details".to_owned(),
            ));
            self.set_online(false);
        }
    }
}

impl Worker {
    pub(super) fn new(shared: Arc<Shared>, setting: VaultSetting, state: Arc<State>) -> Self {
        Self {
            shared,
            setting,
            state,
            opened: None,
            updated_ms: 0,
            polled_ms: 0,
            changed_ms: 0,
            poll_cost: None,
            has_merged: false,
            failures: 0,
            noted: None,
            upkeep: deleting::Upkeep::default(),
        }
    }

    pub(super) fn run(mut self, inbox: &mpsc::Receiver<Request>) {
        // The ticks that pending changes still wait.
        let mut countdown = Some(0);
        loop {
            match inbox.recv_timeout(TICK) {
                _ if self.state.is_ended() => return,
                Err(RecvTimeoutError::Disconnected) => return,
                Ok(Request::Update(_, reply)) if reply.is_closed() => continue,
                Ok(Request::Update(depth, reply)) => self.answer(depth, reply),
                Ok(Request::Reopen) => {
                    (self.opened, self.poll_cost, self.failures, countdown) = (None, None, 0, Some(0));
                    self.state.set(VaultState::Pending(None));
                    continue;
                }
                // A caller that has gone needs no reply.
                Ok(Request::Prune(mode, keeps_all, reply)) => {
                    let result = self.prune(mode, keeps_all, &|| reply.is_closed());
                    let _ = reply.send(result);
                }
                Ok(Request::Forget(path, is_dry_run, reply)) => {
                    let result = self.forget(&path, is_dry_run, &|| reply.is_closed());
                    let _ = reply.send(result);
                }
                Ok(Request::Wake) | Err(RecvTimeoutError::Timeout) if self.tick(&mut countdown) => {}
                Ok(Request::Wake) | Err(RecvTimeoutError::Timeout) => continue,
            }
            countdown = None;
        }
    }

    fn answer(&mut self, depth: Depth, reply: oneshot::Sender<Updated>) {
        let is_check = depth > Depth::Listing;
        let is_cancelled = &|| is_check && reply.is_closed();
        self.expect_space();
        let mut result = self.update(depth, is_cancelled);
        if self.poll_cost.is_some()
            && self.purge(is_cancelled)
            && let Ok((_, imported)) = result
        {
            result = self
                .update(Depth::Listing, is_cancelled)
                .map(|(outcome, more)| (outcome, imported + more));
        }
        let is_reported = is_check && result.is_ok() && !reply.is_closed();
        if is_reported
            && self
                .opened
                .as_ref()
                .is_some_and(|it| it.writer.set_reported().is_ok())
        {
            lock(&self.state.last).0.damaged = 0;
        }
        // The caller may have been cancelled.
        let _ = reply.send(result);
    }

    /// Does what is due, and returns whether that was an update. The report has the results.
    fn tick(&mut self, countdown: &mut Option<u8>) -> bool {
        let facts = lock(&self.shared.facts).clone();
        self.keep_time();
        if self.noted != Some(facts.ledger) {
            self.note_backlog(&facts);
        }
        if !facts.may_read {
            return false;
        }
        let shared = self.shared.clone();
        let is_paused = &|| !lock(&shared.facts).may_read;
        let state = self.state.report(&facts).state;
        let is_failed = matches!(state, VaultState::Failed(_));
        let may_upload = facts.halt.is_none() && (!is_failed || since(self.updated_ms) >= self.backoff());
        if may_upload && self.is_update_due(&state, &facts, countdown) {
            let _ = self.update(Depth::Listing, is_paused);
            return true;
        }
        if !self.is_poll_due(&state) || !self.has_news() {
            if facts.halt.is_none() && self.poll_cost.is_some() {
                self.delete_what_is_due(is_paused);
            }
            return false;
        }
        self.changed_ms = self.polled_ms;
        if may_upload {
            let _ = self.update(Depth::Listing, is_paused);
        } else if self.read(Depth::Listing, is_paused).is_ok() {
            // Reading goes on while uploads fail, as on a full disk.
            self.state.set(if is_failed {
                state
            } else {
                VaultState::Pending(None)
            });
        }
        may_upload
    }

    fn expect_space(&mut self) {
        self.opened.iter_mut().for_each(|it| it.writer.expect_space());
    }

    /// Finds out since when the vault has lacked a change, even while it is offline. After a failure, the next tick tries again.
    fn note_backlog(&mut self, facts: &FolderFacts) {
        if let Some(opened) = &self.opened
            && let Ok(Some((last, _))) = self.shared.read(StoreView::last_event)
            && let Ok(since) = opened.writer.behind_since(last, clock::now().wall_ms)
        {
            lock(&self.state.last).0.behind_since = since.map(time);
            self.noted = Some(facts.ledger);
        }
    }

    fn backoff(&self) -> u64 {
        (RETRY_MS << self.failures.saturating_sub(1).min(7)).min(HOUR_MS)
    }

    fn is_present(&self) -> Option<bool> {
        self.opened.as_ref()?.storage.is_present()
    }

    fn is_update_due(&self, state: &VaultState, facts: &FolderFacts, countdown: &mut Option<u8>) -> bool {
        match state {
            VaultState::Offline(_) => false,
            VaultState::Failed(_) => true,
            // A new member can read nothing until the keys are stored for it.
            VaultState::Pending(_) if facts.members != lock(&self.state.last).1.members => true,
            VaultState::Pending(_) => {
                let is_own = facts.ledger.0 != lock(&self.state.last).1.ledger.0;
                let jitter = random32().map_or(0, |bytes| bytes[0] % (MAX_TICKS_FOR_AUTHOR + 1));
                let ticks = countdown.get_or_insert(1 + jitter);
                *ticks = (*ticks).min(if is_own { 1 } else { u8::MAX });
                std::mem::replace(ticks, ticks.saturating_sub(1)) == 0
            }
            VaultState::Complete if !self.has_merged => since(self.updated_ms) >= DAY_MS,
            _ => since(self.updated_ms) >= HOUR_MS,
        }
    }

    fn is_poll_due(&self, state: &VaultState) -> bool {
        let is_offline = matches!(state, VaultState::Offline(_));
        let period = match (self.is_present(), self.poll_cost) {
            (Some(is_present), _) if is_offline || !is_present => return is_offline == is_present,
            (_, None) if matches!(state, VaultState::Failed(_)) => self.backoff(),
            (_, cost) => poll_period(cost.unwrap_or(1), since(self.changed_ms)),
        };
        since(self.polled_ms) >= period
    }

    /// A failed poll counts as news, so that the reading which follows reports its cause.
    fn has_news(&mut self) -> bool {
        self.polled_ms = clock::now().wall_ms;
        let is_current = self.poll_cost.is_some() && !self.shared.contents.take_failure();
        let opened = self.opened.as_mut().filter(|_| is_current);
        let has_news = opened.is_none_or(|it| it.writer.has_news(self.polled_ms).unwrap_or(true));
        if !has_news {
            lock(&self.state.last).0.read_at = Some(time(self.polled_ms));
        }
        has_news
    }

    fn open(&self) -> Result<Opened, Error> {
        let (shared, setting) = (&self.shared, &self.setting);
        let place = credentials::load(&shared.state_dir, Location::decode(&setting.location))?;
        let storage = place
            .site(Some(shared.shaper.clone()))?
            .storage(setting.group, &shared.secret);
        let writer = open_writer(&shared.state_dir, setting, &shared.secret, storage.clone())?;
        let reader = Arc::new(writer.reader()?);
        Ok(Opened {
            storage,
            writer,
            reader,
        })
    }

    /// Runs a step of the writer, and reports its failure. Also returns the facts on which its snapshot was based.
    fn run_step<T>(
        &mut self,
        is_cancelled: &(dyn Fn() -> bool + Sync),
        step: impl FnOnce(&mut Writer, &Folder<'_>) -> Result<T, Error>,
    ) -> Result<(T, FolderFacts), Error> {
        let before = lock(&self.state.last).0.state.clone();
        let result = self
            .opened
            .take()
            .map_or_else(|| self.open(), Ok)
            .and_then(|opened| {
                let (opened, state) = (self.opened.insert(opened), &self.state);
                let progress = |step, done, total| {
                    state.set(match step {
                        Step::Checking => VaultState::Checking(done, total),
                        Step::Uploading => VaultState::Uploading(done, total),
                    });
                    if state.is_ended() || is_cancelled() {
                        Err(Error::Cancelled)
                    } else {
                        Ok(())
                    }
                };
                let source = Folder {
                    shared: &self.shared,
                    group: self.setting.group,
                    progress: &progress,
                    before_import: &|| state.offer(Some(opened.reader.clone())),
                    facts: Mutex::default(),
                };
                let result = step(&mut opened.writer, &source)?;
                Ok((result, std::mem::take(&mut *lock(&source.facts))))
            });
        result.inspect_err(|error| self.report_failure(error, &before))
    }

    fn report_failure(&mut self, error: &Error, before: &VaultState) {
        if matches!(error, Error::Refused(_)) {
            self.state.set(before.clone());
            return;
        }
        self.updated_ms = clock::now().wall_ms;
        let offline_ms = self.opened.as_ref().and_then(|it| it.writer.times().offline);
        let state = match error {
            Error::Offline => VaultState::Offline(time(offline_ms.unwrap_or(self.updated_ms))),
            Error::Cancelled => VaultState::Pending(None),
            error => VaultState::Failed(error_chain(error)),
        };
        match &state {
            _ if state == *before => {}
            VaultState::Failed(error) => warn!(error, "Cannot update the vault"),
            VaultState::Offline(_) => info!("The vault is offline"),
            _ => {}
        }
        self.failures = self
            .failures
            .saturating_add(matches!(state, VaultState::Failed(_)).into());
        self.state.set(state);
        if matches!(error, Error::Index(_)) {
            // Opening it again replaces a damaged index.
            self.opened = None;
        }
        if matches!(error, Error::Offline | Error::Index(_)) {
            self.set_online(false);
        }
    }

    fn set_online(&mut self, is_online: bool) {
        self.poll_cost = self.poll_cost.filter(|_| is_online);
        self.state.offer(
            self.opened
                .as_ref()
                .filter(|_| is_online)
                .map(|it| it.reader.clone()),
        );
        if !self.state.is_ended() {
            self.shared
                .handle
                .report_vault_read(self.setting.group, is_online);
        }
    }

    fn read(&mut self, depth: Depth, is_cancelled: &(dyn Fn() -> bool + Sync)) -> Result<Reading, Error> {
        let (now, before) = (clock::now().wall_ms, lock(&self.state.last).0.state.clone());
        let result = self.run_step(is_cancelled, |writer, source| {
            let is_verified = writer
                .times()
                .verified
                .is_some_and(|at| (at..at + WEEK_MS).contains(&now));
            writer.read(
                source,
                if is_verified { depth } else { depth.max(Depth::Log) },
                now,
            )
        });
        self.polled_ms = clock::now().wall_ms;
        self.set_online(result.is_ok());
        let (reading, _) = result?;
        self.poll_cost = Some(reading.poll_cost);
        let report = &mut lock(&self.state.last).0;
        report.state = before;
        (report.read_at, report.waiting, report.locked) = (Some(time(now)), reading.waiting, reading.locked);
        report.writers = Vec::from_iter(
            reading
                .writers
                .iter()
                .map(|(id, ms)| (*id, String::new(), time(*ms))),
        );
        Ok(reading)
    }

    fn update(&mut self, depth: Depth, is_cancelled: &(dyn Fn() -> bool + Sync)) -> Updated {
        let reading = self.read(depth, is_cancelled)?;
        let location = Location::decode(&self.setting.location);
        let (outcome, facts): (Outcome, _) = self.run_step(is_cancelled, |writer, source| {
            // The folder may have been moved since. Backing up the vault into itself would never end.
            if let Location::Directory(path) = &location {
                location::check_outside(path, &source.shared.folder)
                    .map_err(|error| Error::Folder(error.to_string()))?;
            }
            writer.update(source, &reading)
        })?;
        (self.updated_ms, self.failures, self.has_merged) = (clock::now().wall_ms, 0, outcome.has_merged);
        self.note_backlog(&facts);
        let (report, then) = &mut *lock(&self.state.last);
        if facts.ledger != std::mem::replace(then, facts.clone()).ledger {
            self.changed_ms = self.updated_ms;
        }
        report.state = match outcome.is_complete() {
            true => VaultState::Complete,
            false => VaultState::Incomplete(outcome.gap.clone()),
        };
        report.complete_at = self
            .opened
            .as_ref()
            .and_then(|it| it.writer.times().complete)
            .map(time)
            .or(report.complete_at);
        (report.size, report.lack_of_space) = (outcome.size, outcome.lack_of_space.clone());
        report.skipped = outcome.skipped.iter().take(MAX_NAMED).cloned().collect();
        report.missing = (
            outcome.missing.len() as u64,
            outcome.missing.iter().take(MAX_NAMED).cloned().collect(),
        );
        report.damaged = outcome.faults.iter().filter(|fault| fault.is_unreported).count() as u64;
        self.upkeep.is_outdated |= !outcome.faults.is_empty() || report.prunable.is_err();
        Ok((outcome, reading.imported))
    }
}

/// A clock that was set back makes everything due.
fn since(ms: u64) -> u64 {
    clock::now().wall_ms.checked_sub(ms).unwrap_or(u64::MAX)
}

const fn poll_period(cost: u64, idle_ms: u64) -> u64 {
    cost * if idle_ms < HOUR_MS { POLL_MS } else { 2 * POLL_MS }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// That leaves 700 of the promised 1,500 requests for the daily update and the weekly verification of a merged log.
    #[test]
    fn an_idle_day_takes_at_most_800_requests_for_polls_however_long_the_listing_is() {
        for cost in [1, 2, 3, 40] {
            let times = std::iter::successors(Some(0), |idle_ms| Some(idle_ms + poll_period(cost, *idle_ms)));
            assert!(times.take_while(|it| *it < DAY_MS).count() as u64 * cost <= 800);
        }
    }
}
