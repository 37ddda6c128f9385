//! The task that owns the engine: it converts service events to inputs and executes the outputs.
//!
//! Priority order: shutdown, store commits, install results, timers, requests, transfers, the network, the
//! scanner. The scanner comes last and is throttled while many changes are queued, since the disk can always
//! be rescanned. This task never waits for a service; services wait for it.

mod activity;
mod at_start;
pub(crate) mod changing;
mod choice;
mod commands;
mod devices;
mod documents;
mod driving;
mod echoes;
mod ending;
mod failed;
mod fenced;
mod history;
mod listening;
mod marks;
mod merging;
mod modes;
mod monitor;
mod network;
mod omissions;
mod own_log;
mod pairing;
mod pinned;
mod purging;
mod refreshing;
mod repositories;
mod requests;
mod rewinding;
mod room;
mod rules;
mod saves;
mod scrubbing;
mod services;
mod siblings;
mod status;
mod stignore;
mod time_zone;
mod transfers;
mod undo;
mod unfinished;
mod unread;
mod vault;
mod waits;
mod why;
mod withheld;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::engine::{
    BatchNo, Fact, FolderState, Input, JoinChoice, LockReply, OwnLogNotes, Reply, ScanNo, SyncEngine,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_daemon_api::folder::Failure;
use p2p_sync_folder::clock;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::InstallToken;
use tracing::trace;

pub(crate) use self::activity::Activity;
pub(crate) use self::documents::LockFiles;
use self::driving::Callers;
use self::echoes::Echoes;
use self::listening::Listening;
pub(crate) use self::monitor::Monitor;
pub(crate) use self::pinned::ContentRequests;
use self::refreshing::Refreshing;
use self::rules::IgnoreState;
pub(crate) use self::saves::SaveChecks;
pub(crate) use self::services::{Channels, Services};
use self::status::Notices;
pub(crate) use self::transfers::Transfers;
use self::unread::ScanProblems;
use crate::sync::api::{Joined, ReplyTo, WhyAnswer};
use crate::sync::hooks::arrivals::Arrivals;
use crate::sync::tasks::install::{DiskCommand, DiskEvent};
use crate::sync::tasks::scan::{ScanCommand, ScanEvent};
use crate::watcher::Hint;
use p2p_sync_daemon_store::StoreError;
use p2p_sync_daemon_support::memory;

/// Local changes that may wait in the engine before the scanner is held back.
const MAX_LOCAL_BACKLOG: usize = 8192;
/// The time between two snapshots for `status`.
const STATUS_INTERVAL: Duration = Duration::from_millis(100);

/// The error that ended the loop.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoopError {
    /// The store failed; nothing can be recorded any more.
    #[error("The database failed")]
    Store(#[source] StoreError),
    /// The store can no longer be read.
    #[error("The database can no longer be read")]
    View,
    /// The journal failed; nothing can be installed any more.
    #[error("The journal failed: {0}")]
    Journal(String),
    /// A backup has replaced the journal, so the queued changes may be its old files.
    #[error("A backup was restored into the folder")]
    Restored,
    /// A service ended by itself.
    #[error("The {0} service stopped unexpectedly")]
    ServiceEnded(&'static str),
}

/// A command of a user's that the engine has not answered yet.
enum Waiting {
    Invite(ReplyTo<Ticket>),
    Join(ReplyTo<Joined>, Option<JoinChoice>),
    Done(ReplyTo<()>),
    /// Takes the reply as it is.
    Reply(ReplyTo<Reply>),
    Lock(ReplyTo<LockReply>),
    Why(ReplyTo<WhyAnswer>),
    Departure(devices::LeaveReply),
    Pair(pairing::WaitingPair),
    Scrub(scrubbing::ScrubReply),
    Copies,
    Saves(Vec<p2p_sync_core::engine::FileAt>),
    AtStart,
}

/// Owns the engine, and routes between it, the services, and the parts that keep the state of each job.
pub(crate) struct EventLoop {
    engine: SyncEngine,
    pub(crate) services: Services,
    transfers: Transfers,
    callers: Callers,
    refreshing: Refreshing,
    waits: waits::Waits,
    sent: ending::Sent,
    repositories: repositories::Repositories,
    submitted: BatchNo,
    durable: BatchNo,
    /// Finished groups whose record is not durable yet.
    tokens: VecDeque<(BatchNo, InstallToken)>,
    echoes: Echoes,
    pub(crate) arrivals: Arrivals,
    listening: Listening,
    /// The ticket that the daemon was started with, until it is settled.
    ticket: Option<Ticket>,
    /// The choice for differing files once a join has found them.
    join_choice: Option<JoinChoice>,
    scan_problems: ScanProblems,
    notices: Notices,
    /// New files that a program was still writing when they were looked at last.
    unfinished: BTreeSet<RelPath>,
    ignore: IgnoreState,
    failure: Option<(Option<Failure>, String)>,
    /// The failure after which nothing is processed until the next start.
    fatal: Option<(Option<Failure>, String)>,
    own_notes: OwnLogNotes,
    /// The newest full scan that the engine has asked for.
    scan_asked: ScanNo,
    last_state: Option<FolderState>,
    /// Contents that an earlier run had fetched, or begun to: dropped once nothing is needed any more.
    left: Vec<ContentHash>,
    progress: status::Measured,
}

impl EventLoop {
    /// Makes the loop; `left` are contents that an earlier run had fetched, or begun to.
    pub(crate) fn new(
        engine: SyncEngine,
        services: Services,
        transfers: Transfers,
        peer_id: String,
        left: Vec<ContentHash>,
    ) -> Self {
        let own_log = engine.own_log_name();
        let listening = Listening::new(peer_id);
        let folder = services.status.borrow().folder.clone();
        Self {
            ignore: IgnoreState::new(folder),
            engine,
            services,
            transfers,
            callers: Callers::default(),
            refreshing: Refreshing::default(),
            waits: waits::Waits::default(),
            sent: ending::Sent::default(),
            repositories: repositories::Repositories::default(),
            submitted: BatchNo(0),
            durable: BatchNo(0),
            tokens: VecDeque::new(),
            echoes: Echoes::default(),
            arrivals: Arrivals::default(),
            listening,
            ticket: None,
            join_choice: None,
            scan_problems: ScanProblems::default(),
            notices: Notices::default(),
            unfinished: BTreeSet::new(),
            failure: None,
            fatal: None,
            own_notes: OwnLogNotes::new(own_log),
            scan_asked: ScanNo::default(),
            last_state: None,
            left,
            progress: status::Measured::default(),
        }
    }

    /// Gives the engine its first inputs: the ignore rules, and `first`; `token` stands for the installs that recovery found.
    ///
    /// # Errors
    /// One of [`LoopError`].
    pub(crate) fn begin(
        &mut self,
        rules: Arc<Rules>,
        first: Input,
        token: InstallToken,
    ) -> Result<(), LoopError> {
        self.new_rules(rules, std::time::Instant::now())?;
        self.input(first)?;
        self.migrate_exclusions()?;
        self.tokens.push_back((self.submitted, token));
        self.finish_installs();
        Ok(())
    }

    /// Runs until shutdown is asked for or the store fails.
    ///
    /// # Errors
    /// One of [`LoopError`].
    pub(crate) async fn run(&mut self, channels: &mut Channels) -> Result<(), LoopError> {
        let mut status = tokio::time::interval(STATUS_INTERVAL);
        status.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut stale_status = true;
        let mut measure = tokio::time::interval(status::MEASURE_INTERVAL);
        measure.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut stale_progress = true;
        let mut alive = p2p_sync_daemon_support::systemd::alive_ticks();
        let mut rest = tokio::time::interval(memory::REST_AFTER);
        let mut has_worked = false;
        let mut moves = siblings::MoveChecks::new();
        let mut monitor = tokio::time::interval(monitor::INTERVAL);
        monitor.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let deadline = self.sleep_until();
            let may_scan =
                self.engine.local_backlog() < MAX_LOCAL_BACKLOG && !self.services.writer.is_behind();
            let may_listen = !self.services.writer.is_behind();
            tokio::select! {
                biased;
                _ = channels.shutdown.changed() => return Ok(()),
                _ = alive.tick() => {
                    p2p_sync_daemon_support::systemd::alive();
                    continue;
                }
                _ = monitor.tick() => {
                    if !has_worked && self.is_alone() {
                        monitor.reset_after(monitor::INTERVAL_ALONE);
                    }
                    stale_status = true;
                    continue;
                }
                Some(result) = channels.persisted.recv() => self.persisted(result)?,
                Some(event) = channels.disk.recv() => self.disk(event)?,
                () = tokio::time::sleep(deadline) => self.input(Input::Timeout)?,
                _ = measure.tick(), if stale_progress => {
                    stale_progress = self.measure()?;
                    stale_status = true;
                    continue;
                }
                () = moves.due() => {
                    stale_status |= siblings::confirm_moves(self)?;
                    continue;
                }
                _ = status.tick(), if stale_status => {
                    stale_status = status::tick(self)?;
                    continue;
                }
                Some(request) = channels.requests.recv() => self.request(request)?,
                Ok(()) = channels.reloads.changed() => self.change(&mut channels.reloads),
                event = channels.fetch.recv() => {
                    let Some(event) = event else { return Err(LoopError::ServiceEnded("content")) };
                    self.fetch(event)?;
                }
                Some(path) = channels.stale.recv() => self.services.to_scan(ScanCommand::Doubt(vec![path])),
                event = channels.network.recv(), if may_listen => {
                    let Some(event) = event else { return Err(LoopError::ServiceEnded("network")) };
                    self.network(event)?;
                }
                Some((from, it)) = channels.summaries.recv(), if may_listen => self.input(Input::Summary(from, it))?,
                hint = channels.hints.next() => self.hint(hint)?,
                Some(event) = channels.scan.recv(), if may_scan => self.scan(event)?,
                Some((job, checks)) = channels.scrubbed.recv() => self.input(Input::ScrubChecked(job, checks))?,
                _ = rest.tick(), if has_worked => {
                    self.services.view.release_memory();
                    memory::give_back();
                    has_worked = false;
                    continue;
                }
            }
            self.advance_waits()?;
            if !std::mem::replace(&mut has_worked, true) {
                rest.reset();
                monitor.reset();
            }
            (stale_status, stale_progress, moves.has_changed) = (true, true, true);
        }
    }

    fn sleep_until(&self) -> Duration {
        let Some((at, reason)) = self.engine.poll_timeout() else {
            return Duration::from_secs(3600);
        };
        let wait = at.since(clock::now().boot);
        trace!(reason, ms = wait.as_millis(), "Next deadline");
        wait
    }

    fn drop_content(&self, mut contents: Vec<ContentHash>) {
        contents.retain(|content| !self.transfers.wanted.contains(content));
        contents
            .iter()
            .for_each(|content| self.services.writer.clear_partial(*content));
        self.services.to_disk(DiskCommand::Drop(contents));
    }

    fn persisted(&mut self, result: Result<BatchNo, StoreError>) -> Result<(), LoopError> {
        let no = result.map_err(LoopError::Store)?;
        self.durable = no;
        self.finish_installs();
        self.note_own_log();
        self.services.ledger.grown();
        self.services.vault.follow_setting(&self.services.view);
        siblings::note_commit();
        self.input(Input::Persisted(no))
    }

    fn finish_installs(&mut self) {
        while self.tokens.front().is_some_and(|(no, _)| *no <= self.durable) {
            if let Some((_, token)) = self.tokens.pop_front() {
                self.services.to_disk(DiskCommand::Finish(token));
            }
        }
        let hinted = self.echoes.durable(self.durable);
        if !hinted.is_empty() {
            self.look_at(hinted);
        }
    }

    fn disk(&mut self, event: DiskEvent) -> Result<(), LoopError> {
        match event {
            DiskEvent::Installed { results, token } => {
                self.input(Input::Installed(results))?;
                self.tokens.push_back((self.submitted, token));
                self.echoes.installed(self.submitted);
                self.finish_installs();
            }
            DiskEvent::Closed(dirs) => self.notices.closed_dirs = dirs,
            DiskEvent::Displaced(paths) => {
                self.notices.note_displaced(&paths);
                self.services.rescan(paths);
            }
            DiskEvent::JournalFailed => self.services.check_journal()?,
        }
        Ok(())
    }

    fn scan(&mut self, event: ScanEvent) -> Result<(), LoopError> {
        match event {
            ScanEvent::Changes(changes) => self.changed(changes)?,
            ScanEvent::Committed(answers) => self.record(Fact::GitTracked(answers)),
            ScanEvent::Sighted(found) => self.input(Input::Sightings(found))?,
            ScanEvent::Rules(rules, read_at) => self.new_rules(rules, read_at)?,
            ScanEvent::RulesFailed(reason) => self.ignore.reload_error = reason,
            ScanEvent::LockFiles(paths) => self.services.lock_files.report(&paths),
            ScanEvent::Problems(problems) => self.scan_problems = ScanProblems(problems),
            ScanEvent::Finished(no) => {
                self.failure = None;
                if self.services.activity.end_recovery() {
                    self.services.to_disk(DiskCommand::EndRecovery);
                }
                self.services.monitor.last_scan = Some(std::time::SystemTime::now());
                if no == self.scan_asked {
                    self.refuse_leave_if_unread();
                }
                self.input(Input::ScanFinished(no))?;
                self.choose_held()?;
            }
            ScanEvent::Looked(no) => self.input(Input::Looked(no))?,
            ScanEvent::Rested(no) => {
                self.progress.looks_ended(no);
                self.drop_unfinished()?;
            }
            ScanEvent::BeingDeleted => self.services.monitor.note_lost_folder(),
            ScanEvent::Failed(kind, reason) => {
                self.failure = Some((kind, reason));
                self.input(Input::ScanFailed)?;
            }
        }
        Ok(())
    }

    fn hint(&mut self, hint: Hint) -> Result<(), LoopError> {
        match hint {
            Hint::CaughtUp => return self.caught_up(),
            Hint::Paths(paths) => {
                self.services.lock_files.report(&paths);
                let paths = self.echoes.keep(paths);
                if !paths.is_empty() {
                    self.look_at(paths);
                }
            }
            Hint::Overflow => {
                self.services.to_scan(ScanCommand::Full(self.scan_asked));
                self.begin_look();
            }
        }
        Ok(())
    }

    fn look_at(&mut self, hinted: Vec<RelPath>) {
        self.services.to_scan(ScanCommand::Hint(hinted));
        self.begin_look();
    }

    /// Requests a notification once all hinted paths are scanned.
    fn begin_look(&mut self) {
        let no = self.progress.looks_begin();
        self.services.to_scan(ScanCommand::Rest(no));
    }

    /// Returns whether a change in the folder has yet to be scanned.
    fn is_looking(&self) -> bool {
        self.services.watcher.waiting() > 0 || self.progress.is_looking() || self.echoes.is_any_waiting()
    }
}
