//! Translates a `.stignore` that has appeared between the folder's start and its first join, and reports inexact lines.

use p2p_sync_core::engine::SyncEngine;
use p2p_sync_folder::ignore_rules::IGNORE_FILE;
use p2p_sync_folder::{own_dir, stignore};

use super::{IgnoreState, Services};
use crate::sync::api::{ControlError, Warning, other_members, warning};

impl IgnoreState {
    /// Runs before a join, which must not begin if the patterns cannot be stored.
    pub(super) fn import_stignore(
        &mut self,
        engine: &SyncEngine,
        services: &Services,
    ) -> Result<(), ControlError> {
        // In a shared folder, the file may come from another device.
        if other_members(&engine.status()).next().is_some() {
            return Ok(());
        }
        stignore::import(&self.folder).map_err(|source| ControlError::Write {
            path: own_dir::resolve(&self.folder, IGNORE_FILE),
            source,
        })?;
        self.read_stignore_problems();
        self.reload(services);
        Ok(())
    }

    pub(super) fn read_stignore_problems(&mut self) {
        self.stignore_problems = stignore::imported(&self.folder).unwrap_or_default();
    }

    pub(super) fn stignore_warnings(&self) -> impl Iterator<Item = Warning> {
        self.stignore_problems.iter().map(|problem| {
            warning!(
                STIGNORE_INEXACT,
                "{problem}. Check the patterns in {IGNORE_FILE}, and delete this note there"
            )
        })
    }
}
