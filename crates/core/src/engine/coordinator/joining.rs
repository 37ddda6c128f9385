//! Takes the layers through a start, the founding of a group, and the entry into one.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{CommandError, CommandId, PairCommand, RecoveredInstall, Reply};
use crate::engine::membership::entry::Admission;
use crate::engine::membership::startup::Startup;
use crate::ledger::EventKind;

impl Parts {
    /// Resumes work after a start.
    pub(super) fn start(&mut self, installs: Vec<RecoveredInstall>, cx: &mut Context<'_>) {
        match self
            .joining
            .start_up(installs, &self.global, &mut self.folder, &mut self.peers, cx)
        {
            Startup::Wait => return,
            Startup::Found => return self.found_group(cx),
            Startup::Resume => {}
        }
        self.voting.start_voting(&self.global, cx);
        if self.joining.is_removed(&self.global) {
            self.folder.state.phase = Phase::Removed;
            return;
        }
        self.holding.start_holding(cx.now, &self.global, cx.store());
        self.joining.resume_folder(&self.global, &mut self.folder, cx);
    }

    /// Founds a group with only this device.
    pub(super) fn found_group(&mut self, cx: &mut Context<'_>) {
        self.voting.founded_as_voter(cx);
        let items = self.joining.genesis(&self.global, cx);
        let advertisement = self.global.replica.upgrades.advertisement();
        self.publish_annotated(EventKind::Genesis, items, advertisement, cx);
        self.joining.enter_group(&self.global, cx);
        self.folder.scan(false, &self.global, cx);
    }

    /// Leaves the group of one and enters the group that has admitted this device.
    pub(super) fn joined(&mut self, admission: &Admission, cx: &mut Context<'_>) {
        let Some(entry) = self
            .joining
            .check_admission(admission, &self.global, &mut self.folder, cx)
        else {
            return;
        };
        let is_new = entry.is_other_group || self.global.replica.group.is_none();
        if entry.is_other_group {
            self.leave_group(cx);
        }
        self.joining.enter(
            admission,
            entry,
            &mut self.global,
            &mut self.folder,
            &mut self.peers,
            cx,
        );
        self.voting.joined_as_voter(cx);
        if is_new {
            self.folder.selection.await_room(true, cx);
        }
    }

    /// Starts to compare the folder with the group's ledger, once that is complete.
    pub(super) fn ledger_complete(&mut self, cx: &mut Context<'_>) {
        if let Some(item) = self.joining.departure_withdrawal(&self.global, &self.peers) {
            self.publish(EventKind::Admin, vec![item], cx);
        }
        self.peers.compare_folder(&mut self.global, &mut self.folder, cx);
    }

    /// Handles a user's command for pairing by name.
    pub(super) fn pair_command(&mut self, id: CommandId, command: PairCommand, cx: &mut Context<'_>) {
        match command {
            PairCommand::List => self
                .joining
                .start_asking(id, None, &mut self.global, &mut self.peers, cx),
            PairCommand::Join { name } => {
                self.joining
                    .start_asking(id, Some(name), &mut self.global, &mut self.peers, cx);
            }
            PairCommand::Cancel { join } => {
                self.joining.cancel_join(join, cx);
                cx.reply(id, Ok(Reply::Done));
            }
            PairCommand::Approve {
                device,
                code,
                role,
                person,
            } => {
                let reply = self.approve(&device, &code, (role, person), cx);
                cx.reply(id, reply);
            }
            PairCommand::Refuse { device } => {
                let refused = self.joining.requests.refuse(&device, cx.now);
                cx.reply(id, refused.map(|()| Reply::Done).map_err(CommandError::Pair));
            }
        }
    }
}
