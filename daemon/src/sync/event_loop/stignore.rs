//! Translates a `.stignore` that has appeared between the folder's start and its first join, and reports inexact lines.

use p2p_sync_core::engine::SyncEngine;
use p2p_sync_folder::ignore_rules::IGNORE_FILE;
use p2p_sync_folder::{own_dir, stignore};

use super::{IgnoreState, Services};
use crate::sync::api::{ControlCommand, ControlError, PairingCommand, Warning, other_members, warning};

impl IgnoreState {
    /// Runs before each command. Returns `None` after refusing a join whose patterns cannot be stored.
    pub(super) fn prepare_stignore(
        &mut self,
        engine: &SyncEngine,
        services: &Services,
        command: ControlCommand,
    ) -> Option<ControlCommand> {
        match &command {
            ControlCommand::Join { .. } | ControlCommand::Pairing(PairingCommand::Join { .. }) => {}
            ControlCommand::Rescan { .. } => {
                self.read_stignore_problems();
                return Some(command);
            }
            _ => return Some(command),
        }
        // In a shared folder, the file may come from another device.
        if other_members(&engine.status()).next().is_some() {
            return Some(command);
        }
        let Err(source) = stignore::import(&self.folder) else {
            self.read_stignore_problems();
            self.reload(services);
            return Some(command);
        };
        let path = own_dir::resolve(&self.folder, IGNORE_FILE);
        let error = ControlError::Write { path, source };
        match command {
            ControlCommand::Join { reply, .. } => drop(reply.send(Err(error))),
            ControlCommand::Pairing(PairingCommand::Join { steps, .. }) => drop(steps.try_send(Err(error))),
            _ => {}
        }
        None
    }

    pub(super) fn read_stignore_problems(&mut self) {
        self.stignore_problems = stignore::imported(&self.folder).unwrap_or_default();
    }

    pub(super) fn stignore_warnings(&self) -> impl Iterator<Item = Warning> {
        self.stignore_problems.iter().map(|problem| warning!(
            STIGNORE_INEXACT,
            "{problem}. Check the patterns in {IGNORE_FILE}, delete this note there, and run: syncctl rescan"
        ))
    }
}
