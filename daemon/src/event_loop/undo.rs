//! Passes restores of mass changes to the engine, and their reports back.

use p2p_sync_core::engine::{Command, CommandError, CommandId, Input, Reply, RestoreOutcome, RestoreReport};

use super::{EventLoop, LoopError, Waiting};
use crate::control::{ControlError, ReplyTo, UndoCommand};

impl EventLoop {
    pub(super) fn undo(&mut self, command: UndoCommand) -> Result<(), LoopError> {
        let UndoCommand {
            device,
            dry_run,
            reply,
        } = command;
        if dry_run {
            let report = match device {
                Some(device) => self
                    .services
                    .view
                    .together(|view| self.engine.preview_restore(&device, view)),
                None => self.preview_held_deletions(),
            };
            let _ = reply.send(report.map_err(ControlError::from));
            return Ok(());
        }
        let command = match device {
            Some(device) => Command::ReviewChanges {
                device,
                restore: true,
            },
            None => Command::ConfirmDeletes { restore: true },
        };
        self.next_command += 1;
        let id = CommandId(self.next_command);
        self.waiting.insert(id, Waiting::Undo(reply));
        self.input(Input::Command { id, command })
    }

    fn preview_held_deletions(&self) -> Result<RestoreReport, CommandError> {
        let held = self.engine.held_deletions();
        if held.is_empty() {
            return Err(CommandError::Invalid("No deletions await confirmation"));
        }
        Ok(held
            .iter()
            .map(|path| (path.clone(), RestoreOutcome::Undeleted))
            .collect())
    }

    pub(super) fn answer_undo(
        &mut self,
        id: CommandId,
        to: ReplyTo<RestoreReport>,
        reply: Result<Reply, CommandError>,
    ) {
        let report = self.engine.take_restore_report(id);
        let report = report.map_or_else(|| reply.map(|_| Vec::new()), Ok);
        let _ = to.send(report.map_err(ControlError::from));
    }
}
