//! Passes restores of mass changes to the engine, and their reports back.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::{
    Command, CommandError, FolderCommand, Reply, RestoreFailure, RestoreOutcome, RestoreReport,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;

use super::EventLoop;
use crate::sync::api::{ControlError, ReplyTo, UndoTarget, other_members};
use crate::sync::handle::LoopHandle;

/// With the longest paths, a list stays below gRPC's limit of 4 MiB.
const MAX_LISTED: usize = 1000;

impl LoopHandle {
    /// Publishes the deletions that the local guard holds, or starts restoring their files.
    pub(crate) async fn confirm_deletes(&self, restore: bool) -> Result<(), ControlError> {
        self.command(Command::ConfirmDeletes { restore }).await.map(drop)
    }

    /// Applies the held changes of a device, or starts restoring their files.
    pub(crate) async fn review_changes(&self, device: DeviceId, restore: bool) -> Result<(), ControlError> {
        self.command(Command::ReviewChanges { device, restore })
            .await
            .map(drop)
    }

    /// Restores the files of a mass change; without a target, those of the deletions that the local guard holds.
    pub(crate) async fn undo(&self, target: Option<UndoTarget>) -> Result<RestoreReport, ControlError> {
        let command = target.map_or(Command::RestoreDeletions, |it| Command::RestoreChanges {
            change: (it.device, it.listed),
            within: it.within.map(|dir| [dir].into()),
        });
        match self.command(command).await {
            Ok(Reply::Restored(report)) | Err(ControlError::Command(CommandError::NotRestored(report))) => {
                Ok(report)
            }
            reply => reply.map(|_| Vec::new()),
        }
    }

    /// Returns the expected result of [`Self::undo`].
    pub(crate) async fn preview_undo(
        &self,
        target: Option<UndoTarget>,
    ) -> Result<RestoreReport, ControlError> {
        self.call(|this, reply| {
            this.preview_undo(target, reply);
            Ok(())
        })
        .await?
    }

    /// Lists the first leftovers, and counts all.
    pub(crate) async fn leftovers(&self) -> Result<(Vec<RelPath>, u64), ControlError> {
        self.read(|this| {
            let all = this.engine.leftovers();
            (all.iter().take(MAX_LISTED).cloned().collect(), all.len() as u64)
        })
        .await
    }

    /// Keeps or removes all leftovers, and returns their number.
    pub(crate) async fn resolve_leftovers(&self, keep: bool) -> Result<u64, ControlError> {
        self.command_for_count(FolderCommand::ResolveLeftovers { keep })
            .await
    }
}

impl EventLoop {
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
