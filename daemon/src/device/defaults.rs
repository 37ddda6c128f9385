//! The web UI's defaults for new folders.
//!
//! They are [`Overrides`] in a file beside the list of folders, and are copied into each new state. **A change never reaches an
//! existing state**, where a shorter retention would erase old versions.

use std::collections::BTreeMap;
use std::path::PathBuf;

use p2p_sync_core::engine::FolderMode;
use tokio::task::block_in_place;

use super::overrides::{self, Overrides};
use super::plan::Plan;
use super::{Device, FolderError, locked, registry};
use crate::config::Settings;
use crate::daemon::{DaemonError, make_private_dir};

fn file(settings: &Settings) -> PathBuf {
    registry::sibling(&settings.folders.registry, "defaults")
}

fn load(settings: &Settings) -> Result<Overrides, DaemonError> {
    let path = file(settings);
    block_in_place(|| Overrides::load(&path, &settings.editable_defaults()))
        .map_err(|source| DaemonError::Overrides { path, source })
}

fn store(mut overrides: Overrides, path: PathBuf) -> Result<(), DaemonError> {
    block_in_place(|| {
        path.parent().map_or(Ok(()), make_private_dir)?;
        overrides
            .write(&path)
            .map_err(|source| DaemonError::Overrides { path, source })
    })
}

impl Device {
    pub(super) fn defaults(&self) -> Result<BTreeMap<String, String>, FolderError> {
        let settings = locked(&self.settings).clone();
        Ok(load(&settings)?.over(settings.editable_defaults()))
    }

    /// Nothing changes if one value is invalid.
    pub(super) async fn edit_defaults(&self, changes: BTreeMap<String, String>) -> Result<(), FolderError> {
        let _changing = self.begin_change().await?;
        let mut edited = locked(&self.settings).clone();
        let configured = edited.editable_defaults();
        let mut values = self.defaults()?;
        values.extend(changes);
        overrides::refuse_all(&overrides::edit_each(&mut edited, &values))?;
        Ok(store(
            Overrides::between(configured, edited.editable_defaults()),
            file(&edited),
        )?)
    }

    /// Gives the defaults to a folder that has no state yet.
    pub(super) fn copy_defaults(&self, plan: &Plan) -> Result<(), FolderError> {
        let settings = locked(&self.settings).clone();
        let (defaults, own) = (load(&settings)?, overrides::file(plan.state_dir()));
        if defaults.is_empty() || own.exists() {
            return Ok(());
        }
        let mut edited = plan.settings.clone();
        let path = file(&settings);
        defaults
            .apply(&mut edited)
            .map_err(|source| DaemonError::Overrides { path, source })?;
        if edited.min_free != settings.min_free && edited.mode != FolderMode::SendOnly {
            overrides::check_reserve(&edited).map_err(|why| {
                FolderError::Refused(format!(
                    "{why}; change the defaults for new folders in the web UI's Device settings"
                ))
            })?;
        }
        Ok(store(defaults, own)?)
    }
}
