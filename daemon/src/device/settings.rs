//! The device's settings that the web UI can change: its name, port, local discovery, port mapping, log level and remote access.
//!
//! They are [`Overrides`] in a file beside the list of folders, and apply without a restart.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tokio::task::block_in_place;

use super::overrides::{Overrides, refusal};
use super::{Device, FolderError, locked, registry};
use crate::config::table::PORT;
use crate::config::{Scope, Settings};
use crate::daemon::DaemonError;

pub(super) fn file(settings: &Settings) -> PathBuf {
    registry::sibling(&settings.folders.registry, "device")
}

/// Returns the settings with the device's overrides.
pub(super) fn overridden(configured: &Settings) -> Result<Settings, DaemonError> {
    let (mut settings, path) = (configured.clone(), file(configured));
    Overrides::load(&path, &configured.editable(Scope::Device))
        .and_then(|overrides| overrides.apply(&mut settings))
        .map_err(|source| DaemonError::Overrides { path, source })?;
    Ok(settings)
}

impl Device {
    /// Stores and applies the changes and a new web password. Nothing changes if one is invalid.
    pub(super) async fn edit_device(
        &self,
        changes: BTreeMap<String, String>,
        password: Option<String>,
    ) -> Result<(), FolderError> {
        let _changing = self.begin_change().await?;
        let mut edited = locked(&self.settings).clone();
        let (configured, current) = (
            edited.editable(Scope::Device),
            locked(&self.overridden).editable(Scope::Device),
        );
        for (key, value) in &current {
            let value = changes.get(key).unwrap_or(value);
            if *value != configured[key] {
                edited.edit(key, value).map_err(refusal(key))?;
            }
        }
        let values = edited.editable(Scope::Device);
        if values[PORT] != current[PORT] {
            let checked = self.hosts.check_port(&edited);
            checked.map_err(|error| {
                refusal(PORT)(format!("Cannot use port {}: {}", values[PORT], error.kind()))
            })?;
        }
        self.web_access
            .prepare(&edited.web, password)
            .await
            .map_err(FolderError::Refused)?;
        let path = file(&edited);
        block_in_place(|| Overrides::between(configured, values).write(&path))
            .map_err(|source| DaemonError::Overrides { path, source })?;
        self.hosts.configure(&edited);
        self.web_access.configure(edited.web.clone()).await;
        self.set_overridden(edited);
        Ok(())
    }
}
