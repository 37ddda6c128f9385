//! The settings that were changed in the web UI.
//!
//! They are JSON: `{"version": 1, "settings": {KEY: {"value": TEXT, "replaces": TEXT}}}`. A folder's are in its state directory.
//! An override ends when the configured value is no longer the one that it replaced, so the later change wins. **A folder never
//! runs without its overrides**: it could publish private files or erase old versions.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use p2p_sync_folder::{free_space, word_file};
use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;

use super::plan::{Origin, Plan};
use super::{Device, FolderError, START_PATIENCE, locked};
use crate::config::paths::states;
use crate::config::table::{LABEL, MIN_FREE, MODE};
use crate::config::{Scope, Settings};
use crate::daemon::DaemonError;

const VERSION: u64 = 1;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Overrides {
    version: u64,
    settings: BTreeMap<String, Override>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Override {
    value: String,
    replaces: String,
}

pub(super) fn file(state_dir: &Path) -> PathBuf {
    state_dir.join("overrides.json")
}

fn failure(state_dir: &Path, source: io::Error) -> DaemonError {
    DaemonError::Overrides {
        path: file(state_dir),
        source,
    }
}

impl Overrides {
    fn read(file: &Path) -> io::Result<Self> {
        let bytes = match std::fs::read(file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            read => read?,
        };
        match serde_json::from_slice::<Self>(&bytes) {
            Ok(read) if read.version == VERSION => Ok(read),
            _ => Err(io::Error::other(
                "it is damaged or from a newer release; to use the configured settings, delete it",
            )),
        }
    }

    /// Returns the overrides that turn `configured` into `edited`.
    pub(super) fn between(configured: BTreeMap<String, String>, edited: BTreeMap<String, String>) -> Self {
        let pairs = edited.into_iter().zip(configured.into_values());
        let differing = pairs.filter(|((_, value), configured)| value != configured);
        Self {
            version: VERSION,
            settings: differing
                .map(|((key, value), replaces)| (key, Override { value, replaces }))
                .collect(),
        }
    }

    /// Reads a file, and deletes the overrides that have ended from it.
    pub(super) fn load(file: &Path, configured: &BTreeMap<String, String>) -> io::Result<Self> {
        let stored = Self::read(file)?;
        let mut valid = stored.clone().valid(configured);
        if valid != stored {
            valid.write(file)?;
        }
        Ok(valid)
    }

    fn valid(mut self, configured: &BTreeMap<String, String>) -> Self {
        self.settings
            .retain(|key, it| configured.get(key).is_none_or(|value| *value == it.replaces));
        self
    }

    /// Returns the configured values with these overrides.
    pub(super) fn over(self, mut configured: BTreeMap<String, String>) -> BTreeMap<String, String> {
        configured.extend(self.settings.into_iter().map(|(key, it)| (key, it.value)));
        configured
    }

    pub(super) fn is_empty(&self) -> bool {
        self.settings.is_empty()
    }

    pub(super) fn apply(&self, settings: &mut Settings) -> io::Result<()> {
        for (key, Override { value, .. }) in &self.settings {
            settings
                .edit(key, value)
                .map_err(|why| io::Error::other(format!("{key}: {why}")))?;
            tracing::info!(key, value, "Using a setting from the web UI");
        }
        Ok(())
    }

    pub(super) fn write(&mut self, file: &Path) -> io::Result<()> {
        self.version = VERSION;
        word_file::write(file, serde_json::to_vec_pretty(self)?)
    }
}

/// Describes the settings from the web UI that replace configured ones, for `--check-config`. Changes nothing.
#[must_use]
pub(crate) fn overridden_settings(settings: &Settings) -> Vec<String> {
    let declared = settings.folders.declared.values();
    let folders = std::iter::once(settings)
        .chain(declared)
        .map(|it| (file(&it.state_dir), it.editable(Scope::Folder)));
    let mut notes = Vec::new();
    for (file, configured) in
        folders.chain([(super::settings::file(settings), settings.editable(Scope::Device))])
    {
        let place = file.display();
        match Overrides::read(&file) {
            Ok(stored) => notes.extend(
                stored
                    .valid(&configured)
                    .settings
                    .iter()
                    .map(|(key, it)| format!("the web UI has set {key} to {:?} ({place})", it.value)),
            ),
            // The daemon may run as another user.
            Err(error) if error.raw_os_error().is_some() => {}
            Err(error) => notes.push(format!("{place}: {error}")),
        }
    }
    notes
}

impl Plan {
    /// Applies the overrides once. If that fails, [`Self::check_overrides`] keeps the folder from running.
    pub(super) fn with_overrides(self) -> Self {
        match self.overrides {
            Some(_) => self,
            None => self.overridden().unwrap_or(self),
        }
    }

    fn overridden(&self) -> io::Result<Self> {
        let overrides = Overrides::load(&file(self.state_dir()), &self.settings.editable(Scope::Folder))?;
        let mut plan = self.clone();
        tracing::info_span!("folder", name = self.name).in_scope(|| overrides.apply(&mut plan.settings))?;
        plan.overrides = Some(overrides);
        Ok(plan)
    }

    /// Fails unless the stored overrides are the applied ones.
    pub(super) fn check_overrides(&self) -> Result<(), DaemonError> {
        let stored =
            Overrides::read(&file(self.state_dir())).map_err(|error| failure(self.state_dir(), error))?;
        if stored.settings == self.overrides.clone().unwrap_or_default().settings {
            return Ok(());
        }
        Err(failure(
            self.state_dir(),
            io::Error::other("it was not applied at the start; check it, and reload the daemon"),
        ))
    }

    /// Ends the override of the mode, for a folder that is added again with a mode of its own.
    pub(super) fn forget_mode_override(&self) -> Result<(), DaemonError> {
        let forget = |mut overrides: Overrides| match overrides.settings.remove(MODE) {
            Some(_) => overrides.write(&file(self.state_dir())),
            None => Ok(()),
        };
        Overrides::read(&file(self.state_dir()))
            .and_then(forget)
            .map_err(|error| failure(self.state_dir(), error))
    }
}

/// Starts the message with the setting's key, by which the web UI finds the field.
pub(super) fn refusal(key: &str) -> impl FnOnce(String) -> FolderError {
    move |why| FolderError::Refused(format!("{key}: {why}"))
}

/// Applies the valid values, and returns the refusals of the others.
pub(super) fn edit_each(settings: &mut Settings, values: &BTreeMap<String, String>) -> Vec<FolderError> {
    values
        .iter()
        .filter_map(|(key, value)| settings.edit(key, value).map_err(refusal(key)).err())
        .collect()
}

/// Fails with one line for each fault, if there are any.
pub(super) fn refuse_all(faults: &[FolderError]) -> Result<(), FolderError> {
    if faults.is_empty() {
        return Ok(());
    }
    let lines: Vec<_> = faults.iter().map(ToString::to_string).collect();
    Err(FolderError::Refused(lines.join("\n")))
}

/// Refuses a reserve that would stop every download.
pub(super) fn check_reserve(settings: &Settings) -> Result<(), String> {
    match block_in_place(|| free_space::size_of(std::fs::File::open(&settings.folder).ok()?)) {
        Some((total, _)) if settings.min_free.of(total) >= total => Err(format!(
            "Cannot keep {} free on a disk of {}",
            settings.min_free,
            free_space::Size(total)
        )),
        _ => Ok(()),
    }
}

impl Device {
    /// Two folders that look alike could make a user share the wrong one.
    fn check_label(&self, own: &Plan, label: &str) -> Result<(), FolderError> {
        let (folders, wanted) = (self.folders(), label.to_lowercase());
        let mut others = folders
            .iter()
            .map(|folder| &folder.plan)
            .filter(|plan| plan.name != own.name);
        match others.find(|plan| plan.name == wanted || plan.label().to_lowercase() == wanted) {
            Some(other) => Err(refusal(LABEL)(format!(
                "{} is already called {label}",
                other.path().display()
            ))),
            None => Ok(()),
        }
    }

    /// Returns a folder's plan by the current configuration, without overrides.
    pub(super) fn configured_plan(&self, name: &str) -> Result<Plan, FolderError> {
        let (folder, settings) = (self.folder(name)?, locked(&self.settings).clone());
        let plans = Plan::all(&settings, &locked(&self.registry))?;
        let plan = plans.into_iter().find(|plan| plan.path() == folder.plan.path());
        let plan = plan.ok_or_else(|| FolderError::Starting(name.to_owned()))?;
        Ok(Plan {
            name: folder.plan.name.clone(),
            ..plan
        })
    }

    pub(super) fn editable_settings(&self, name: &str) -> Result<BTreeMap<String, String>, FolderError> {
        let values = self.configured_plan(name)?.settings.editable(Scope::Folder);
        let overrides = self.folder(name)?.plan.overrides.clone().unwrap_or_default();
        Ok(overrides.over(values))
    }

    /// Stores the changes, and restarts the folder with them. Nothing changes if one is invalid.
    pub(super) async fn edit_settings(
        self: &Arc<Self>,
        name: &str,
        changes: BTreeMap<String, String>,
        may_prune: bool,
    ) -> Result<(), FolderError> {
        let _changing = self.begin_change().await?;
        let (folder, current) = (self.folder(name)?, self.editable_settings(name)?);
        let mut plan = self.configured_plan(name)?;
        let mut before = plan.settings.clone();
        refuse_all(&edit_each(&mut before, &current))?;
        let mut edited = before.clone();
        let mut faults = edit_each(&mut edited, &changes);
        if edited.label != before.label {
            faults.extend(self.check_label(&folder.plan, &edited.label).err());
        }
        if edited.min_free != before.min_free {
            faults.extend(check_reserve(&edited).map_err(refusal(MIN_FREE)).err());
        }
        refuse_all(&faults)?;
        if !may_prune && edited.may_keep_fewer_versions_than(&before) {
            return Err(FolderError::Refused(
                "The new limits may permanently delete old versions. Tick the box below to confirm that, and save again"
                    .to_owned(),
            ));
        }
        if edited.editable(Scope::Folder) == current {
            return Ok(());
        }
        let mode = edited.mode;
        if mode != folder.plan.settings.mode && states::is_read_only(plan.state_dir()) {
            return Err(FolderError::Refused(
                "A read-only directory can only be send-only".to_owned(),
            ));
        }
        // The list of folders has the mode of an added one.
        let is_listed = plan.origin == Origin::Added && !plan.is_primary;
        if is_listed {
            plan.settings.mode = mode;
        }
        let mut overrides = Overrides::between(
            plan.settings.editable(Scope::Folder),
            edited.editable(Scope::Folder),
        );
        block_in_place(|| overrides.write(&file(plan.state_dir())))
            .map_err(|error| failure(plan.state_dir(), error))?;
        self.change_registry(|contents| {
            let entries = contents
                .folders
                .iter_mut()
                .filter(|entry| is_listed && entry.path == plan.path());
            entries.for_each(|entry| entry.mode = mode.to_string());
        })?;
        self.stop_folder(&folder).await?;
        let folder = self.start_declared(plan)?;
        let _slow = tokio::time::timeout(START_PATIENCE, folder.started()).await;
        // The next page must not show the placeholder status of a start.
        folder.status().await;
        Ok(())
    }
}
