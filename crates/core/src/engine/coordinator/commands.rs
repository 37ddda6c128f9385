//! Routes user commands, and answers the queries that read several layers.

use std::time::Duration;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::io::{Cause, Command, CommandId, FolderState, Output, Reply, WhyReport};
use crate::engine::replica::versions::author_of;
use crate::ledger::Invite;
use crate::rel_path::RelPath;
use crate::signature;

/// The longest time between two looks at the wall clock, which can be set while the folder is paused.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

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
                        .start_join(id, &ticket, &self.merge, &self.folder, &mut self.peers, cx)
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
                    .resolve_join(id, choice, &self.merge, &mut self.folder, cx);
            }
            Command::ConfirmDeletes { restore } => {
                let reply = self.folder.confirm_deletes(restore, &self.merge, cx);
                cx.emit(Output::Reply { id, reply });
            }
            Command::ReviewChanges { device, restore } => self.review_changes(id, device, restore, cx),
            Command::Why { path } => self.explain(id, path, cx),
            Command::WhoHolds(files) => self
                .peers
                .ask_holders(id, files, &self.merge, &mut self.folder, cx),
            Command::SetPaused { paused } => {
                self.set_paused(paused, cx);
                let reply = Ok(Reply::Done);
                cx.emit(Output::Reply { id, reply });
            }
            Command::Leave => {
                let reply = self.leave(cx);
                cx.emit(Output::Reply { id, reply });
            }
        }
    }

    /// Pauses indefinitely, or resumes.
    fn set_paused(&mut self, paused: bool, cx: &mut Context<'_>) {
        let folder = &mut self.folder;
        if folder.pause_end.take().is_none() && folder.paused == paused {
            return;
        }
        folder.paused = paused;
        folder.save_pause(cx);
        if paused {
            return;
        }
        // Results of the scan were not compared while the folder was paused.
        if folder.phase == (Phase::Scanning { joining: true }) {
            folder.ask_scan(cx);
        }
        // Members that were refused content meanwhile ask again when they hear that this device is in sync.
        self.peers.announce_again();
    }

    /// Resumes if a timed pause is over.
    pub(super) fn end_timed_pause(&mut self, cx: &mut Context<'_>) {
        let Some(end) = &mut self.folder.pause_end else {
            return;
        };
        match end.wall_ms.saturating_sub(cx.now.wall_ms) {
            0 => self.set_paused(false, cx),
            left => end.check_at = cx.now.boot.after(Duration::from_millis(left).min(CHECK_INTERVAL)),
        }
    }

    /// Replies with the reasons why a path is not in sync.
    fn explain(&mut self, id: CommandId, path: RelPath, cx: &mut Context<'_>) {
        let want = self.merge.want(&path, cx.store());
        let have = cx.store().installed(&path);
        let state = cx.store().path_state(&path).unwrap_or_default();
        let author = want.as_ref().and_then(|want| author_of(want.dot));
        let author = author.or_else(|| Some(state.heads.first()?.dot.device));
        let known_author = author.and_then(|short| self.merge.replica.group.as_ref()?.device(short));
        let cause = self.folder.cause_of(&path, cx.now, &self.merge, cx.store());
        let cause = match cause {
            Cause::Fetching { size, .. } => {
                let from = want
                    .as_ref()
                    .map(|want| self.peers.sources(want, &self.merge).0)
                    .unwrap_or_default();
                Cause::Fetching { size, from }
            }
            other => other,
        };
        let copies = state.shown.iter().map(|(name, _)| name.clone()).collect();
        let mut locks = self.holding.reports(cx.now, &self.merge, cx.store());
        locks.retain(|lock| lock.resources.iter().any(|resource| resource.covers(&path)));
        let report = WhyReport {
            locks,
            needs_lock: self.merge.lacks_lock(&path, &state),
            removal: self.folder.work.is_removal(&path),
            copy_of: want.as_ref().and_then(|want| want.copy_of.clone()),
            present: have.is_some(),
            paused: self.folder.paused,
            author: known_author,
            behind: self.peers.behind(&self.merge),
            cause,
            copies,
            path,
        };
        let reply = Ok(Reply::Why(Box::new(report)));
        cx.emit(Output::Reply { id, reply });
    }

    pub(super) fn folder_state(&self) -> FolderState {
        match self.folder.phase {
            Phase::NoGroup | Phase::CatchingUp => FolderState::Starting,
            Phase::Removed => FolderState::Removed,
            _ if self.folder.paused || self.folder.halted => FolderState::Paused,
            Phase::Scanning { .. } => FolderState::Scanning,
            Phase::Running
                if self.folder.work.outstanding() > 0
                    || self.folder.ignoring.is_walking()
                    || !self.folder.local.is_empty()
                    || self.peers.is_pulling() =>
            {
                FolderState::Syncing
            }
            Phase::Running if self.joining.is_joining() || self.joining.is_turned_away(&self.merge) => {
                FolderState::Starting
            }
            Phase::Running if self.peers.waits_for_members(&self.merge) => FolderState::Syncing,
            Phase::Running => FolderState::InSync,
        }
    }
}
