//! Passes inputs to the engine, and its outputs to the services.

use std::collections::BTreeMap;

use p2p_sync_core::engine::{Command, CommandId, Fact, Input, Output};
use p2p_sync_core::lock::Resource;
use p2p_sync_folder::clock;

use super::{EventLoop, LoopError, Waiting, scrubbing};
use crate::sync::tasks::install::DiskCommand;
use crate::sync::tasks::scan::ScanCommand;
use p2p_sync_daemon_network::NetworkCommand;

/// The commands that the engine has not answered yet, and the source of their ids.
#[derive(Default)]
pub(super) struct Callers {
    pub(super) waiting: BTreeMap<CommandId, Waiting>,
    next_command: u64,
    /// Granted locks whose requesters have gone, until they are released.
    pub(super) abandoned_locks: Vec<Resource>,
    pub(super) leases: super::marks::Leases,
}

impl Callers {
    pub(super) const fn new_command(&mut self) -> CommandId {
        self.next_command += 1;
        CommandId(self.next_command)
    }

    /// Returns the id for a command whose reply a caller waits for.
    pub(super) fn await_reply(&mut self, waiting: Waiting) -> CommandId {
        let id = self.new_command();
        self.waiting.insert(id, waiting);
        id
    }

    /// Returns the ids of the commands whose callers match, oldest first.
    pub(super) fn find(&self, matches: impl Fn(&Waiting) -> bool) -> Vec<CommandId> {
        let found = self.waiting.iter().filter(|(_, waiting)| matches(waiting));
        found.map(|(id, _)| *id).collect()
    }
}

impl EventLoop {
    /// Handles an input, and carries out the outputs.
    pub(super) fn input(&mut self, input: Input) -> Result<(), LoopError> {
        let was_paused = self.engine.is_paused();
        let mut editors = None;
        (self.services.lock_files.documents.samba).pass_editors(|files| editors = Some(files));
        if let Some(files) = editors {
            self.record(Fact::Editors(files));
        }
        self.apply(input);
        self.check_restore(was_paused)?;
        self.drain()
    }

    /// Passes a command to the engine; its reply goes to `waiting`.
    pub(super) fn submit(&mut self, command: Command, waiting: Waiting) -> Result<(), LoopError> {
        let id = self.callers.await_reply(waiting);
        self.input(Input::Command { id, command })
    }

    pub(super) fn record(&mut self, fact: Fact) {
        self.apply(Input::Fact(fact));
    }

    /// Passes a command to the engine, and discards its reply.
    pub(super) fn submit_unawaited(&mut self, command: Command) -> Result<(), LoopError> {
        let id = self.callers.new_command();
        self.input(Input::Command { id, command })
    }

    /// Handles an input with one snapshot of the store. Any outputs wait for the next [`Self::drain`].
    fn apply(&mut self, input: Input) {
        (self.services.view).together(|view| self.engine.handle(input, clock::now(), view));
    }

    /// Carries out the engine's outputs.
    pub(super) fn drain(&mut self) -> Result<(), LoopError> {
        if self.services.view.any_failed() {
            return Err(LoopError::View);
        }
        self.ignore.feed(&self.engine, &self.services);
        self.cancel_abandoned_scrubs();
        self.transfers.provider.set_paused(self.engine.is_paused());
        while let Some(output) = self.engine.poll_output() {
            self.output(output)?;
        }
        self.release_abandoned_locks()
    }

    #[deny(clippy::wildcard_enum_match_arm, reason = "a new output needs an arm")]
    fn output(&mut self, output: Output) -> Result<(), LoopError> {
        match output {
            Output::Persist(batch) => {
                self.own_notes.issued(batch.no, &self.engine);
                self.submitted = batch.no;
                self.services.writer.submit(batch).map_err(LoopError::Store)?;
            }
            Output::Request { to, id, request } => {
                self.services.send(NetworkCommand::Request { to, id, request });
            }
            Output::Respond { id, response } => self.services.send(NetworkCommand::Respond { id, response }),
            Output::Gossip(message) => self.services.send(NetworkCommand::Gossip(message)),
            Output::Members(members) => {
                let status = self.engine.status();
                self.services.slot.set_group(status.group);
                self.transfers.lender.set_members(&status);
                self.services.saves.set_members(&status);
                self.services.send(NetworkCommand::Members(members));
            }
            Output::SeekLan => self.services.send(NetworkCommand::SeekLan),
            Output::Announce { group } => self.services.send(NetworkCommand::Announce { group }),
            Output::Dial { address } => self.services.send(NetworkCommand::Dial { address }),
            Output::Undial { address } => self.services.send(NetworkCommand::Forget { address }),
            Output::Fetch(jobs) => self.transfers.start_fetches(&self.engine, jobs),
            Output::DropContent(contents) => self.drop_content(contents),
            Output::Install(jobs, context) => {
                self.echoes.begin(&jobs);
                self.services.to_disk(DiskCommand::Install(jobs, *context));
            }
            Output::Scan(no) => {
                self.scan_asked = no;
                self.services.to_scan(ScanCommand::Full(no));
            }
            Output::Rescan(paths) => self.services.rescan(paths),
            Output::Look { no, paths } => self.services.to_scan(ScanCommand::Look(no, paths)),
            Output::Reply { id, reply } => self.reply(id, reply),
            Output::Notify(notification) => {
                self.repositories.note(&self.services.view, &notification);
                self.services.lock_files.note(&notification);
                self.notices
                    .note_fenced(&self.engine, &self.services.view, &notification);
                self.arrivals.note(&notification);
                self.services.saves.note(&notification);
                self.services.notify(notification);
            }
            Output::KeptBack(pages) => self.ignore.copy_kept_back(pages, &self.engine, &self.services),
            // Summaries are hints.
            Output::Summary(to, summary) => drop(self.services.summaries.try_send((to, summary))),
            Output::FetchChanges(changes) => self.transfers.steer(&self.engine, changes),
            Output::Merge(plan) => self.services.history.merges.start(*plan),
            Output::Merged(record) => self.services.log_merge(&record),
            Output::Scrub(job) => self.services.scrubber.start(job),
            Output::Damage(damage) => scrubbing::log_damage(&damage),
            Output::Scrubbed(report) => scrubbing::log_report(&report),
            Output::Purge(job) => self.start_purge(job),
        }
        Ok(())
    }
}
