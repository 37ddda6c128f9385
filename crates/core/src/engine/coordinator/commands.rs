//! Routes user commands.

use super::Dispatch;
use crate::engine::folder::purges::NO_VERSIONS_UNDER_NAME;
use crate::engine::io::{Command, CommandError, CommandId, Output, Reply};
use crate::engine::membership::leaving::Leaving;
use crate::engine::replica::vault::VaultSetting;
use crate::ledger::{Annotation as _, EventKind, Invite};
use crate::rel_path::RelPath;
use crate::signature;

impl Dispatch<'_, '_> {
    /// Executes a command. Those that `return` send their reply themselves.
    pub(super) fn command(&mut self, id: CommandId, command: Command) {
        let cx = &mut *self.cx;
        let (global, folder) = (&self.parts.global, &mut self.parts.folder);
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
                Some(self.parts.create_invite(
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
            Command::Members(command) => Some(self.parts.members_command(command, cx)),
            Command::Join { ticket } => self.join(id, &ticket),
            Command::Pair(command) => return self.parts.pair_command(id, command, cx),
            Command::Lock(command) => return self.parts.lock_command(id, command, cx),
            Command::Rescan { path } => Some(Ok(self.rescan(path))),
            Command::ResolveJoin { choice } => {
                return self.parts.joining.resolve_join(id, choice, global, folder, cx);
            }
            Command::ConfirmDeletes { restore } => Some(folder.confirm_deletes(restore, global, cx)),
            Command::ReviewChanges { device, restore } => {
                return self.parts.review_changes(id, device, restore, cx);
            }
            Command::Why { path } => Some(Ok(self.explain(path))),
            Command::SetPaused { paused } => Some(Ok(self.set_paused(paused))),
            Command::Leave => Some(self.parts.leave(cx)),
            Command::Depart { successor } => self
                .parts
                .start_leaving(id, successor, cx)
                .transpose()
                .map(Leaving::reply),
            Command::ResetLedger => Some(self.parts.reset_ledger(cx)),
            Command::RenewRecovery => Some(self.parts.renew_recovery(cx)),
            Command::AutomateVoters { is_forced } => self.automate_voters(id, is_forced).transpose(),
            Command::RestoreChanges { change, within } => {
                let (mass, deps) = folder.split_mass();
                (mass.begin_undo(id, change, within, &deps, global, cx).err()).map(Err)
            }
            Command::RestoreDeletions => self.restore_deletions(id).err().map(Err),
            Command::Purge(path) => Some(self.order_purge(&path)),
            Command::ReviewPurges { purges, approve } => Some(self.parts.purges.review(&purges, approve)),
            Command::SetVault(location) => Some(self.set_vault(location.as_deref())),
            Command::Folder(command) => match self.folder_command(id, command).transpose() {
                Some(reply @ Err(_)) => return self.cx.emit_now(Output::Reply { id, reply }),
                reply => reply,
            },
        };
        if let Some(reply) = reply {
            self.cx.reply(id, reply);
        }
    }

    fn rescan(&mut self, path: Option<RelPath>) -> Reply {
        match path {
            None => self.parts.folder.ask_scan(self.cx),
            Some(path) => self.cx.emit(Output::Rescan(vec![path])),
        }
        Reply::Done
    }

    fn set_paused(&mut self, paused: bool) -> Reply {
        if self.parts.folder.set_paused(paused, self.cx) {
            // Members that were refused content meanwhile ask again when they hear that this device is in sync.
            self.parts.peers.announce_again();
        }
        Reply::Done
    }

    fn order_purge(&mut self, path: &RelPath) -> Result<Reply, CommandError> {
        let (purges, _) = self
            .parts
            .folder
            .plan_purge(path, &self.parts.global, self.cx.store())?;
        for purge in &purges {
            self.parts
                .publish_annotated(EventKind::Work, Vec::new(), vec![purge.encode()], self.cx);
        }
        purges.first().map(|_| Reply::Done).ok_or(NO_VERSIONS_UNDER_NAME)
    }

    fn join(&mut self, id: CommandId, ticket: &str) -> Option<Result<Reply, CommandError>> {
        (self.parts.joining.start_join(
            id,
            ticket,
            &self.parts.global,
            &self.parts.folder,
            &mut self.parts.peers,
            self.cx,
        ))
        .err()
    }

    fn explain(&mut self, path: RelPath) -> Reply {
        let locks = self
            .parts
            .holding
            .reports(self.cx.now, &self.parts.global, self.cx.store());
        Reply::Why(
            (self
                .parts
                .peers
                .explain(path, locks, &self.parts.global, &self.parts.folder, self.cx))
            .into(),
        )
    }

    fn automate_voters(&mut self, id: CommandId, is_forced: bool) -> Result<Option<Reply>, CommandError> {
        let chosen = (self.parts.election).choose_automatically(
            id,
            is_forced,
            &self.parts.global,
            &self.parts.folder,
            &self.parts.peers,
            self.cx,
        )?;
        Ok(chosen.map(|reply| Reply::Lock(reply.into())))
    }

    fn set_vault(&mut self, location: Option<&[u8]>) -> Result<Reply, CommandError> {
        self.parts.global.replica.vault = match location {
            Some(location) => {
                let group = self.parts.folder.state.group_to_change(&self.parts.global)?.id;
                self.parts.folder.unsent.clear(self.cx);
                // Adding it again only replaces its credentials.
                let known = self
                    .parts
                    .global
                    .replica
                    .vault
                    .as_ref()
                    .filter(|it| it.group == group && *it.location == *location);
                Some(VaultSetting {
                    group,
                    location: location.into(),
                    added_ms: known.map_or(self.cx.now.wall_ms, |it| it.added_ms),
                })
            }
            None => None,
        };
        self.parts.global.replica.save_vault(self.cx);
        self.parts.vault_changed(self.cx);
        Ok(Reply::Done)
    }

    /// Starts to restore the held deletions; the reply follows when they are back.
    fn restore_deletions(&mut self, id: CommandId) -> Result<(), CommandError> {
        let folder = &mut self.parts.folder;
        let files = folder.unpublished.guard().held_files(self.cx.store());
        folder.state.check_may_restore()?;
        folder.confirm_deletes(true, &self.parts.global, self.cx)?;
        files.iter().for_each(|path| folder.work.prioritize(path));
        folder.mass.await_files(id, files);
        Ok(())
    }
}
