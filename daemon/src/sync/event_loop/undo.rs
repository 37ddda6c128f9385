//! Passes restores of mass changes to the engine, and their reports back.

use p2p_sync_core::engine::{
    Command, CommandError, CommandId, Input, Reply, RestoreFailure, RestoreOutcome, RestoreReport,
};
use p2p_sync_core::ids::DeviceId;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{ControlError, ReplyTo, UndoCommand};

impl EventLoop {
    pub(super) fn undo(&mut self, command: UndoCommand) -> Result<(), LoopError> {
        match command {
            UndoCommand::Restore {
                device,
                dry_run,
                reply,
            } => self.undo_mass_change(device, dry_run, reply),
            UndoCommand::Override { dry_run, reply } => self.override_group(dry_run, reply),
            UndoCommand::Mode(reply) => {
                let _ = reply.send(Ok(self.engine.mode()));
                Ok(())
            }
        }
    }

    fn undo_mass_change(
        &mut self,
        device: Option<DeviceId>,
        dry_run: bool,
        reply: ReplyTo<RestoreReport>,
    ) -> Result<(), LoopError> {
        if dry_run {
            self.preview_undo(device, reply);
            return Ok(());
        }
        self.next_command += 1;
        let id = CommandId(self.next_command);
        self.waiting.insert(id, Waiting::Undo(reply));
        if let Some(device) = device {
            let command = Command::ReviewChanges {
                device,
                restore: true,
            };
            return self.input(Input::Command { id, command });
        }
        self.with_engine(|engine, now, view| engine.restore_held_deletions(id, now, view))
    }

    /// Replies with the expected outcomes, once the connected members have said which contents they have.
    fn preview_undo(&self, device: Option<DeviceId>, reply: ReplyTo<RestoreReport>) {
        let (mut report, contents) = self.services.view.together(|view| {
            let report = match &device {
                Some(device) => self.engine.preview_restore(device, view),
                None => self.engine.preview_held_deletions(view),
            };
            (report, self.engine.contents_to_restore(device, view))
        });
        let peers = self.engine.status().peers.into_iter();
        let members =
            peers.filter(|peer| peer.connected && peer.role.is_some() && peer.device != self.engine.device());
        let missing = self.services.fetcher.find_missing(
            contents.values().copied().collect(),
            members.map(|peer| peer.device).collect(),
        );
        tokio::spawn(async move {
            let Ok(missing) = missing.await else { return };
            for (path, outcome) in report.iter_mut().flatten() {
                if contents
                    .get(&*path)
                    .is_some_and(|content| missing.contains(content))
                    && !matches!(outcome, RestoreOutcome::Failed(_))
                {
                    *outcome = RestoreOutcome::Failed(RestoreFailure::NoSource);
                }
            }
            let _ = reply.send(report.map_err(ControlError::from));
        });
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
