//! Routes user commands.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::purges::NO_VERSIONS_UNDER_NAME;
use crate::engine::io::{Command, CommandError, CommandId, Output, Reply};
use crate::engine::membership::leaving::Leaving;
use crate::ledger::{Annotation as _, EventKind, Invite};
use crate::rel_path::RelPath;
use crate::signature;

impl Parts {
    /// Executes a command. Those that `return` send their reply themselves.
    pub(super) fn command(&mut self, id: CommandId, command: Command, cx: &mut Context<'_>) {
        let Self {
            global,
            folder,
            peers,
            ..
        } = self;
        let reply = match command {
            Command::CreateInvite {
                role,
                expires_ms,
                max_uses,
                scopes,
                person,
                secret,
            } => {
                let key = signature::key_pair(&secret).verifying_key().to_bytes();
                Some(self.create_invite(
                    Invite {
                        key,
                        role,
                        expires_ms,
                        max_uses,
                        scopes,
                        person,
                    },
                    secret,
                    cx,
                ))
            }
            Command::Members(command) => Some(self.members_command(command, cx)),
            Command::Join { ticket } => self
                .joining
                .start_join(id, &ticket, global, folder, peers, cx)
                .err(),
            Command::Pair(command) => return self.pair_command(id, command, cx),
            Command::Lock(command) => return self.lock_command(id, command, cx),
            Command::Rescan { path } => Some(Ok(self.rescan(path, cx))),
            Command::ResolveJoin { choice } => {
                return self.joining.resolve_join(id, choice, global, folder, cx);
            }
            Command::ConfirmDeletes { restore } => Some(folder.confirm_deletes(restore, global, cx)),
            Command::ReviewChanges { device, restore } => {
                return self.review_changes(id, device, restore, cx);
            }
            Command::Why { path } => {
                let locks = self.holding.reports(cx.now, global, cx.store());
                Some(Ok(Reply::Why(
                    peers.explain(path, locks, global, folder, cx).into(),
                )))
            }
            Command::SetPaused { paused } => Some(Ok(self.set_paused(paused, cx))),
            Command::Leave => Some(self.leave(cx)),
            Command::Depart { successor } => self
                .start_leaving(id, successor, cx)
                .transpose()
                .map(Leaving::reply),
            Command::ResetLedger => Some(self.reset_ledger(cx)),
            Command::RenewRecovery => Some(self.renew_recovery(cx)),
            Command::AutomateVoters { is_forced } => {
                let chosen = (self.election).choose_automatically(id, is_forced, global, folder, peers, cx);
                chosen.map(|it| it.map(|it| Reply::Lock(it.into()))).transpose()
            }
            Command::RestoreChanges { change, within } => {
                let (mass, deps) = folder.split_mass();
                (mass.begin_undo(id, change, within, &deps, global, cx).err()).map(Err)
            }
            Command::RestoreDeletions => self.restore_deletions(id, cx).err().map(Err),
            Command::Purge(path) => Some(self.order_purge(&path, cx)),
            Command::ReviewPurges { purges, approve } => Some(self.purges.review(&purges, approve)),
            Command::SetVault(location) => Some(self.set_vault(location.as_deref(), cx)),
            Command::Folder(command) => match self.folder_command(id, command, cx).transpose() {
                Some(reply @ Err(_)) => return cx.emit_now(Output::Reply { id, reply }),
                reply => reply,
            },
        };
        if let Some(reply) = reply {
            cx.reply(id, reply);
        }
    }

    fn rescan(&mut self, path: Option<RelPath>, cx: &mut Context<'_>) -> Reply {
        match path {
            None => self.folder.ask_scan(cx),
            Some(path) => cx.emit(Output::Rescan(vec![path])),
        }
        Reply::Done
    }

    fn set_paused(&mut self, paused: bool, cx: &mut Context<'_>) -> Reply {
        if self.folder.set_paused(paused, cx) {
            // Members that were refused content meanwhile ask again when they hear that this device is in sync.
            self.peers.announce_again();
        }
        Reply::Done
    }

    fn order_purge(&mut self, path: &RelPath, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let (purges, _) = self.folder.plan_purge(path, &self.global, cx.store())?;
        for purge in &purges {
            self.publish_annotated(EventKind::Work, Vec::new(), vec![purge.encode()], cx);
        }
        purges.first().map(|_| Reply::Done).ok_or(NO_VERSIONS_UNDER_NAME)
    }
}
