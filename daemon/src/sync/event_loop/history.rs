//! Handles requests from the tasks that read and restore versions.

use p2p_sync_core::engine::{
    Command, CommandError, FolderCommand, FolderState, Input, Reply, StateView as _,
};
use p2p_sync_core::rel_path::RelPath;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{ConflictCommand, ControlError, QuarantineCommand, ReplyTo, other_members};
use crate::sync::history::{Ask, HeldDecision};
use crate::sync::tasks::install::DiskCommand;

impl EventLoop {
    pub(super) fn ask(&mut self, ask: Ask) -> Result<(), LoopError> {
        match ask {
            Ask::Get { content, size, reply } => {
                self.transfers.wanted.add(content, reply);
                self.transfers.fetch_for_task(&self.engine, content, size);
            }
            Ask::Survey {
                contents,
                limit,
                reply,
            } => {
                let status = self.engine.status();
                let members: Vec<_> = other_members(&status)
                    .cloned()
                    .chain(super::vault::as_holder(self))
                    .collect();
                let connected = members.iter().filter(|it| it.connected).map(|it| it.device);
                let answers = self
                    .transfers
                    .fetcher
                    .find_holders(contents, connected.collect(), limit);
                let _ = reply.send((members, answers));
            }
            Ask::Rewind(ask) => return super::rewinding::answer(self, ask),
            Ask::Purge(command) => return self.purge_command(command),
            Ask::Purged(job, outcome) => return self.input(Input::Purged(*job, outcome)),
            Ask::Merge(ask) => return self.answer_merge(*ask),
            Ask::Release(content) => {
                let is_awaited = self.transfers.wanted.is_awaited(&content);
                if self.transfers.wanted.release(&content) && !self.engine.uses_content(&content) {
                    if is_awaited {
                        self.transfers.cancel_for_task(content);
                    } else {
                        self.drop_content(vec![content]);
                    }
                }
            }
            Ask::Drop(content) if self.engine.uses_content(&content) => {}
            Ask::Drop(content) => self.drop_content(vec![content]),
            Ask::Restore { jobs, reply } => self.services.to_disk(DiskCommand::Restore { jobs, reply }),
            Ask::Change { jobs, reply } => self.services.to_disk(DiskCommand::Change { jobs, reply }),
            Ask::DecideHeld(decision, reply) => return self.decide_held(decision, reply),
            Ask::Rescan(paths) => self.services.rescan(paths),
            Ask::Selection(ask) => return self.selection_asked(ask),
            Ask::Roles { events, reply } => {
                let role = |(log, seq)| self.engine.role_at(log, seq);
                // The caller may have been cancelled.
                let _ = reply.send(events.into_iter().map(role).collect());
            }
            Ask::Writable { path, reply } => match self.may_not_accept(&path) {
                Some(error) => drop(reply.send(Err(error))),
                None => return self.submit(Command::Why { path }, Waiting::Why(reply)),
            },
            Ask::Rules(reply) => drop(reply.send(self.ignore.rules.clone())),
            Ask::KeepsVersions(reply) => {
                let _ = reply.send(!self.services.changing.now.retention.keep.is_zero());
            }
            Ask::Why { path, reply } => return self.submit(Command::Why { path }, Waiting::Why(reply)),
            Ask::Name { device, reply } => drop(reply.send(self.name_of(device))),
            Ask::Cause { path, reply } => return self.submit(Command::Why { path }, Waiting::Cause(reply)),
        }
        Ok(())
    }

    pub(super) fn name_of(&self, device: p2p_sync_core::ids::DeviceId) -> String {
        let status = self.services.status.borrow();
        let peer = status.engine.known_devices().find(|peer| peer.device == device);
        let name = peer.map(|peer| peer.name.clone()).filter(|name| !name.is_empty());
        name.unwrap_or_else(|| device.short().to_hex())
    }

    fn decide_held(
        &mut self,
        HeldDecision { within, accept }: HeldDecision,
        reply: ReplyTo<Vec<RelPath>>,
    ) -> Result<(), LoopError> {
        self.submit_for(
            FolderCommand::DecideHeld { within, accept },
            reply,
            |it| match it {
                Reply::Paths(paths) => Some(paths),
                _ => None,
            },
        )
    }

    /// Returns why versions cannot be restored on this device; `None` if they can.
    pub(super) fn may_not_restore(&self) -> Option<ControlError> {
        if let Err(error) = self.engine.mode().check_sends() {
            return Some(error.into());
        }
        let status = self.engine.status();
        match status.role {
            None => Some(CommandError::NoGroup.into()),
            Some(role) if !role.may_write() => Some(CommandError::NotAllowed.into()),
            // Until the first scan is over a change could be taken for an old copy.
            Some(_) if matches!(status.state, FolderState::Starting | FolderState::Scanning) => {
                Some(ControlError::NotReady)
            }
            Some(_) => None,
        }
    }

    /// Returns why directories cannot be left out now; `None` if they can.
    pub(super) fn may_not_choose(&self) -> Option<ControlError> {
        let status = self.engine.status();
        match status.state {
            _ if status.role.is_none() => Some(CommandError::NoGroup.into()),
            FolderState::Starting | FolderState::Scanning => Some(ControlError::NotReady),
            _ => None,
        }
    }

    /// Hands on what is asked about the quarantine.
    pub(super) fn quarantine(&self, command: QuarantineCommand) {
        let history = &self.services.history;
        match command {
            QuarantineCommand::List { after, limit, reply } => history.quarantine.list(after, limit, reply),
            QuarantineCommand::Accept { path, version, reply } => {
                match (path.as_ref()).map_or_else(|| self.may_not_restore(), |path| self.may_not_accept(path))
                {
                    // The caller may have gone.
                    Some(error) => drop(reply.send(Err(error))),
                    None => history.quarantine.accept(path, version, reply),
                }
            }
            QuarantineCommand::Drop { path, version, reply } => {
                history.quarantine.drop_quarantined(path, version, reply);
            }
        }
    }

    /// Hands on what is asked about conflicts.
    pub(super) fn conflict(&self, command: ConflictCommand) {
        let history = &self.services.history;
        match command {
            ConflictCommand::List(wanted, reply) => history.conflicts.list(wanted, reply),
            ConflictCommand::Merge(path, reply) => match self.may_not_accept(&path) {
                // The caller may have gone.
                Some(error) => drop(reply.send(Err(error))),
                None => history.merges.merge_with_program(path, reply),
            },
            ConflictCommand::Settle(choice, reply) => {
                let mut places = std::iter::once(&choice.path).chain(choice.own.iter().map(|own| &own.path));
                match places.find_map(|path| self.may_not_accept(path)) {
                    // The caller may have gone.
                    Some(error) => drop(reply.send(Err(error))),
                    None => history.conflicts.settle(choice, reply),
                }
            }
        }
    }

    /// Returns why a change of a path would not be published; `None` if it would.
    pub(super) fn may_not_accept(&self, path: &RelPath) -> Option<ControlError> {
        if let Err(error) = self.engine.mode().check_sends() {
            return Some(error.into());
        }
        self.path_refusal(path).or_else(|| self.may_not_restore())
    }

    /// Returns the part of [`Self::may_not_accept`] that depends on the path.
    pub(super) fn path_refusal(&self, path: &RelPath) -> Option<ControlError> {
        let path = path.clone();
        if !self.engine.may_write(&path)
            && let role @ Some(_) = self.engine.status().role
        {
            return Some(ControlError::MayNotWrite { path, role });
        }
        if self.engine.is_excluded(&path) && self.services.view.installed(&path).is_none() {
            let excluded = path
                .ancestors()
                .find(|dir| self.engine.excluded_dirs().contains(dir));
            let itself = self.engine.excluded_dirs().get(&path).cloned();
            return Some(match excluded.or(itself).or_else(|| path.parent()) {
                Some(above) => ControlError::LeftOutAbove { path, above },
                None => {
                    CommandError::Invalid("This device syncs only included directories; see: syncctl choose")
                        .into()
                }
            });
        }
        self.ignore
            .is_ignored(&path, false)
            .then_some(ControlError::Ignored { path })
    }
}
