//! Routes user commands.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::io::{Command, CommandId, Output, Reply};
use crate::ledger::Invite;
use crate::signature;

impl Parts {
    /// Executes a user's command.
    pub(super) fn command(&mut self, id: CommandId, command: Command, cx: &mut Context<'_>) {
        match command {
            Command::CreateInvite {
                role,
                expires_ms,
                max_uses,
                scopes,
                person,
                secret,
            } => {
                let invite = Invite {
                    key: signature::key_pair(&secret).verifying_key().to_bytes(),
                    role,
                    expires_ms,
                    max_uses,
                    scopes,
                    person,
                };
                let reply = self.create_invite(invite, secret, cx);
                cx.emit(Output::Reply { id, reply });
            }
            Command::Members(command) => {
                let reply = self.members_command(command, cx);
                cx.emit(Output::Reply { id, reply });
            }
            Command::Join { ticket } => {
                if let Err(error) =
                    self.joining
                        .start_join(id, &ticket, &self.global, &self.folder, &mut self.peers, cx)
                {
                    cx.emit(Output::Reply { id, reply: error });
                }
            }
            Command::Pair(command) => self.pair_command(id, command, cx),
            Command::Lock(command) => self.lock_command(id, command, cx),
            Command::Rescan { path } => {
                match path {
                    None => self.folder.ask_scan(cx),
                    Some(path) => cx.emit(Output::Rescan(vec![path])),
                }
                let reply = Ok(Reply::Done);
                cx.emit(Output::Reply { id, reply });
            }
            Command::ResolveJoin { choice } => {
                self.joining
                    .resolve_join(id, choice, &self.global, &mut self.folder, cx);
            }
            Command::ConfirmDeletes { restore } => {
                let reply = self.folder.confirm_deletes(restore, &self.global, cx);
                cx.emit(Output::Reply { id, reply });
            }
            Command::ReviewChanges { device, restore } => self.review_changes(id, device, restore, cx),
            Command::Why { path } => {
                let locks = self.holding.reports(cx.now, &self.global, cx.store());
                let report = self.peers.explain(path, locks, &self.global, &self.folder, cx);
                cx.reply(id, Ok(Reply::Why(Box::new(report))));
            }
            Command::SetPaused { paused } => {
                if self.folder.set_paused(paused, cx) {
                    // Members that were refused content meanwhile ask again when they hear that this device is in sync.
                    self.peers.announce_again();
                }
                let reply = Ok(Reply::Done);
                cx.emit(Output::Reply { id, reply });
            }
            Command::Leave => {
                let reply = self.leave(cx);
                cx.emit(Output::Reply { id, reply });
            }
        }
    }
}
