//! Passes inputs to the engine, and its outputs to the services.

use p2p_sync_core::engine::{CommandId, EngineInput, EngineOutput, Output};
use p2p_sync_folder::clock;

use super::{EventLoop, LoopError, Waiting, scrubbing};
use crate::network::NetworkCommand;
use crate::sync::tasks::install::DiskCommand;
use crate::sync::tasks::scan::ScanCommand;

impl EventLoop {
    /// Handles an input, and carries out the outputs.
    pub(super) fn input<'a>(&mut self, input: impl Into<EngineInput<'a>>) -> Result<(), LoopError> {
        let was_paused = self.engine.is_paused();
        let mut editors = None;
        (self.services.documents.samba).pass_editors(|files| editors = Some(files));
        if let Some(files) = editors {
            self.apply(EngineInput::Editors(files));
        }
        self.apply(input);
        self.check_restore(was_paused)?;
        self.drain()
    }

    /// Handles an input with one snapshot of the store. Any outputs wait for the next [`Self::drain`].
    pub(super) fn apply<'a>(&mut self, input: impl Into<EngineInput<'a>>) {
        (self.services.view).together(|view| self.engine.handle(input, clock::now(), view));
    }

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

    /// Carries out the engine's outputs.
    #[deny(clippy::wildcard_enum_match_arm, reason = "a new output needs an arm")]
    pub(super) fn drain(&mut self) -> Result<(), LoopError> {
        if self.services.view.any_failed() {
            return Err(LoopError::View);
        }
        self.feed_rules();
        self.cancel_abandoned_scrubs();
        self.transfers.provider.set_paused(self.engine.is_paused());
        while let Some(output) = self.engine.poll() {
            match output {
                EngineOutput::Basic(output) => self.output(output)?,
                // Summaries are hints.
                EngineOutput::Summary(to, summary) => drop(self.services.summaries.try_send((to, summary))),
                EngineOutput::FetchChanges(changes) => self.steer_transfers(changes),
                EngineOutput::Merge(plan) => self.services.history.start_merge(plan),
                EngineOutput::Merged(record) => self.log_merge(&record),
                EngineOutput::Scrub(job) => self.services.scrubber.start(job),
                EngineOutput::Damage(damage) => scrubbing::log_damage(&damage),
                EngineOutput::Scrubbed(id, report) => self.report_scrub(id, report),
                EngineOutput::Purge(job) => self.services.versions.start_purge(job),
                _ => {}
            }
        }
        self.give_back()
    }

    fn output(&mut self, output: Output) -> Result<(), LoopError> {
        match output {
            Output::Persist(batch) => {
                self.own_notes.issued(batch.no, &self.engine);
                self.submitted = batch.no;
                self.services.writer.submit(batch).map_err(LoopError::Store)?;
            }
            Output::Request { to, id, request } => self.send(NetworkCommand::Request { to, id, request }),
            Output::Respond { id, response } => self.send(NetworkCommand::Respond { id, response }),
            Output::Gossip(message) => self.send(NetworkCommand::Gossip(message)),
            Output::Members(members) => {
                let status = self.engine.status();
                self.services.slot.set_group(status.group);
                self.transfers.lender.set_members(&status);
                self.services.saves.set_members(&status);
                self.send(NetworkCommand::Members(members));
            }
            Output::SeekLan => self.send(NetworkCommand::SeekLan),
            Output::Announce { group } => self.send(NetworkCommand::Announce { group }),
            Output::Dial { address } => self.send(NetworkCommand::Dial { address }),
            Output::Undial { address } => self.send(NetworkCommand::Forget { address }),
            Output::Fetch(jobs) => self.start_fetches(jobs),
            Output::DropContent(contents) => self.drop_content(contents),
            Output::Install(jobs) => {
                self.echoes.begin(&jobs);
                let context = self.engine.take_install_context();
                self.to_disk(DiskCommand::Install(jobs, context));
            }
            Output::Scan(no) => {
                self.scan_asked = no;
                self.to_scan(ScanCommand::Full(no));
            }
            Output::Rescan(paths) => self.rescan(paths),
            Output::Vouch(vouch) => self.vouch(vouch),
            Output::Look { no, paths } => self.to_scan(ScanCommand::Look(no, paths)),
            Output::Reply { id, reply } => self.reply(id, reply),
            Output::Notify(notification) => {
                self.note_repository(&notification);
                self.note_lock_file(&notification);
                self.note_fenced(&notification);
                self.arrivals.note(&notification);
                self.services.saves.note(&notification);
                self.notify(notification);
            }
        }
        Ok(())
    }
}
