//! Passes restores of mass changes to the engine, and their reports back.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::{
    Command, CommandError, FolderCommand, Reply, RestoreFailure, RestoreOutcome, RestoreReport,
};

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{ControlError, ReplyTo, UndoCommand, UndoTarget, other_members};

/// With the longest paths, a list stays below gRPC's limit of 4 MiB.
const MAX_LISTED: usize = 1000;

impl EventLoop {
    pub(super) fn undo(&mut self, command: UndoCommand) -> Result<(), LoopError> {
        match command {
            UndoCommand::Restore {
                target,
                dry_run: true,
                reply,
            } => self.preview_undo(target, reply),
            UndoCommand::Restore { target, reply, .. } => self.begin_undo(target, reply)?,
            UndoCommand::Override { dry_run, reply } => self.override_group(dry_run, reply)?,
            UndoCommand::Leftovers(reply) => {
                let all = self.engine.leftovers();
                let _ = reply.send(Ok((
                    all.iter().take(MAX_LISTED).cloned().collect(),
                    all.len() as u64,
                )));
            }
            UndoCommand::ResolveLeftovers { keep, reply } => {
                self.submit_for(FolderCommand::ResolveLeftovers { keep }, reply, |it| match it {
                    Reply::Count(count) => Some(count),
                    _ => None,
                })?
            }
            UndoCommand::Mode(reply) => drop(reply.send(Ok(self.engine.mode()))),
        }
        Ok(())
    }

    fn begin_undo(
        &mut self,
        target: Option<UndoTarget>,
        reply: ReplyTo<RestoreReport>,
    ) -> Result<(), LoopError> {
        let command = target.map_or(Command::RestoreDeletions, |it| Command::RestoreChanges {
            change: (it.device, it.listed),
            within: it.within.map(|dir| [dir].into()),
        });
        self.submit(command, Waiting::Undo(reply))
    }

    /// Replies with the expected outcomes, once the connected members have said which contents they have.
    fn preview_undo(&self, target: Option<UndoTarget>, reply: ReplyTo<RestoreReport>) {
        let (device, change, within) = target
            .map(|it| (Some(it.device), it.listed, it.within))
            .unwrap_or_default();
        let (mut report, mut contents) = self.services.view.together(|view| {
            if let Some(change) = device.zip(change) {
                return match self.engine.preview_listed(change, view) {
                    Ok((report, contents)) => (Ok(report), contents),
                    Err(error) => (Err(error), BTreeMap::new()),
                };
            }
            let report = match &device {
                Some(device) => self.engine.preview_restore(device, view),
                None => self.engine.preview_held_deletions(view),
            };
            (report, self.engine.contents_to_restore(device, view))
        });
        if let (Some(dir), Ok(report)) = (within, &mut report) {
            report.retain(|(path, _)| *path == dir || path.is_below(&dir));
            contents.retain(|path, _| *path == dir || path.is_below(&dir));
        }
        let status = self.engine.status();
        let members = other_members(&status).filter(|peer| peer.connected);
        let missing = self.transfers.fetcher.find_missing(
            contents.values().copied().collect(),
            members
                .map(|peer| peer.device)
                .chain(self.transfers.vault.source())
                .collect(),
        );
        let may_use_earlier = device.is_some() && other_members(&status).all(|peer| peer.connected);
        let history = Arc::clone(&self.services.history);
        tokio::spawn(async move {
            let Ok(missing) = missing.await else { return };
            contents.retain(|_, content| missing.contains(content));
            let gone = contents.clone().into_iter().filter(|_| may_use_earlier);
            let earlier = history
                .availability
                .with_earlier(gone.collect())
                .await
                .unwrap_or_default();
            for (path, outcome) in report
                .iter_mut()
                .flatten()
                .filter(|(path, _)| contents.contains_key(path))
            {
                *outcome = match outcome {
                    RestoreOutcome::Failed(_) => continue,
                    RestoreOutcome::Undeleted | RestoreOutcome::Reverted if earlier.contains(path) => {
                        RestoreOutcome::Earlier
                    }
                    _ => RestoreOutcome::Failed(RestoreFailure::NoSource),
                };
            }
            let _ = reply.send(report.map_err(ControlError::from));
        });
    }
}

pub(super) fn answer_undo(to: ReplyTo<RestoreReport>, reply: Result<Reply, CommandError>) {
    let _ = to.send(match reply {
        Ok(Reply::Restored(report)) | Err(CommandError::NotRestored(report)) => Ok(report),
        reply => reply.map(|_| Vec::new()).map_err(ControlError::from),
    });
}
