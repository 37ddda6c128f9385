//! Combines the configuration and the registry into the list of folders, and checks that they do not overlap.

use std::path::Path;

use p2p_sync_core::engine::FolderMode;
use p2p_sync_folder::word_file;

use super::FolderError;
use super::overrides::Overrides;
use super::registry::{Entry, Registry};
use crate::config::Settings;
use crate::config::folders::{name_of_path, overlap};
use crate::config::paths::states;
use crate::daemon::{DaemonError, make_folder_dir, read_only};

/// Where a folder is defined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// `[folder]`, `--sync-dir` or the default path.
    Configured,
    /// `[folders.NAME]`.
    Declared,
    /// The registry.
    Added,
}

/// A folder that is to be synced.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) name: String,
    pub(crate) origin: Origin,
    /// Whether it gets the calls that name no folder, and the requests of strangers.
    pub(crate) is_primary: bool,
    pub(crate) settings: Settings,
    /// The changes from the web UI, once `settings` includes them.
    pub(super) overrides: Option<Overrides>,
}

impl Plan {
    /// Returns all folders, the primary one first.
    pub(super) fn all(settings: &Settings, registry: &Registry) -> Result<Vec<Self>, DaemonError> {
        let contents = registry.contents();
        let is_replaced = contents.replaced.as_ref() == Some(&settings.folder);
        let mut plans = Vec::new();
        if settings.folders.has_primary && !is_replaced {
            plans.push(Self {
                name: name_of_path(&settings.folder),
                origin: Origin::Configured,
                is_primary: true,
                settings: settings.clone(),
                overrides: None,
            });
        }
        plans.extend(settings.folders.declared.iter().map(|(name, settings)| Self {
            name: name.clone(),
            origin: Origin::Declared,
            is_primary: false,
            settings: settings.clone(),
            overrides: None,
        }));
        for entry in &contents.folders {
            let is_configured =
                |plan: &Self| plan.path() == entry.path || plan.state_dir() == entry.state_dir;
            if plans.iter().any(is_configured) {
                // The configuration has taken it over.
                continue;
            }
            let mut plan = Self::added(settings, entry, entry.is_primary && is_replaced);
            if let Some(other) = plans.iter().find(|other| overlap(other.path(), plan.path())) {
                return Err(DaemonError::Nested {
                    configured: other.path().to_owned(),
                    added: entry.path.clone(),
                });
            }
            plan.name = unique(&plan.name, |name| plans.iter().any(|other| other.name == name));
            plans.push(plan);
        }
        plans.sort_by_key(|plan| !plan.is_primary);
        Ok(plans)
    }

    pub(super) fn added(settings: &Settings, entry: &Entry, is_primary: bool) -> Self {
        let mode = if is_primary { settings.mode } else { entry.mode() };
        Self {
            name: entry.name.clone(),
            origin: Origin::Added,
            is_primary,
            settings: settings.for_added(&entry.path, &entry.state_dir, mode, is_primary),
            overrides: None,
        }
    }

    pub(super) fn entry(&self) -> Entry {
        Entry {
            name: self.name.clone(),
            path: self.path().to_owned(),
            state_dir: self.state_dir().to_owned(),
            mode: self.settings.mode.to_string(),
            is_primary: self.is_primary,
        }
    }

    /// Returns what the web UI calls the folder.
    pub(super) fn label(&self) -> &str {
        match &*self.settings.label {
            "" => {
                let directory = self.path().file_name().and_then(|name| name.to_str());
                directory
                    .filter(|_| name_of_path(self.path()) == self.name)
                    .unwrap_or(&self.name)
            }
            label => label,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.settings.folder
    }

    pub(super) fn state_dir(&self) -> &Path {
        &self.settings.state_dir
    }
}

/// The file in a state directory with the mode of the last run, as `1 MODE`. A one-way folder that is removed and added again
/// must not start to sync in both directions.
const MODE_FILE: &str = "mode";

/// Returns `None` if the record is damaged or from a later release.
pub(super) fn last_mode(state_dir: &Path) -> Option<FolderMode> {
    match word_file::read(&state_dir.join(MODE_FILE)).ok()? {
        Some(line) => line.strip_prefix("1 ")?.parse().ok(),
        None => Some(FolderMode::default()),
    }
}

pub(super) fn record_mode(plan: &Plan) -> Result<(), DaemonError> {
    let (mode, path) = (plan.settings.mode, plan.state_dir().join(MODE_FILE));
    if last_mode(plan.state_dir()) == Some(mode) {
        return Ok(());
    }
    word_file::write(&path, format!("1 {mode}")).map_err(|source| DaemonError::MakeDir { path, source })
}

pub(super) fn mark_unsynced(state_dir: &Path) -> Result<(), DaemonError> {
    states::mark_unsynced(state_dir).map_err(|source| DaemonError::MakeDir {
        path: state_dir.to_owned(),
        source,
    })
}

/// Marks the folders that the configuration no longer declares as unsynced, and records those that it does.
pub(super) fn note_declared(plans: &[Plan], registry: &mut Registry) -> Result<(), DaemonError> {
    let is_planned = |state: &Path| plans.iter().any(|plan| plan.state_dir() == state);
    for state in &registry.contents().declared {
        if !is_planned(state) {
            mark_unsynced(state)?;
        }
    }
    let declared = plans.iter().filter(|plan| plan.origin == Origin::Declared);
    registry.change(|contents| contents.declared = declared.map(|plan| plan.state_dir().to_owned()).collect())
}

/// Appends a number to a name if that is needed to make it unique.
pub(super) fn unique(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let stem = name.get(..name.len().min(28)).unwrap_or(name);
    let numbered = (2_u32..).map(|number| format!("{stem}-{number}"));
    let mut names = std::iter::once(name.to_owned()).chain(numbered);
    names.find(|name| !is_taken(name)).unwrap_or_default()
}

/// Refuses a path that overlaps a synced folder or the daemon's own files. `own_id` is the id of a folder that is being moved.
pub(super) fn check_place(
    path: &Path,
    settings: &Settings,
    others: &[&Plan],
    own_id: Option<&str>,
) -> Result<(), FolderError> {
    let refuse = |why: String| {
        Err(FolderError::Refused(format!(
            "Cannot sync {}: {why}",
            path.display()
        )))
    };
    check_visible(path)?;
    if let Some(other) = others.iter().find(|other| overlap(path, other.path())) {
        let (name, place) = (&other.name, other.path().display());
        return refuse(
            match (path.starts_with(other.path()), other.path().starts_with(path)) {
                (true, true) => format!("it is already synced as {name}"),
                (true, false) => {
                    format!("it is inside the folder {name} ({place}), and folders cannot be nested")
                }
                _ => format!("it contains the folder {name} ({place}), and folders cannot be nested"),
            },
        );
    }
    let states = others.iter().map(|other| other.state_dir());
    let mut own = states.chain([settings.folders.states.as_path(), &settings.state_dir]);
    if let Some(own) = own.find(|own| overlap(path, own)) {
        return refuse(format!(
            "it overlaps {}, which holds the daemon's key and state",
            own.display()
        ));
    }
    if let Some(file) = settings.file.as_ref().filter(|file| file.starts_with(path)) {
        return refuse(format!(
            "other devices could change the configuration {}",
            file.display()
        ));
    }
    let is_foreign = |dir: &&Path| states::id_of_folder(dir).is_some_and(|id| Some(&*id) != own_id);
    match path.ancestors().skip(1).find(is_foreign) {
        Some(outer) => refuse(format!(
            "it is inside the synced folder {0}, and folders cannot be nested. If nothing syncs that folder any \
             more, delete {0}/.p2p-sync",
            outer.display()
        )),
        None => Ok(()),
    }
}

/// Creates a directory if it is missing, and checks that the daemon can write to it.
pub(super) fn prepare(path: &Path) -> Result<(), FolderError> {
    let made = match make_folder_dir(path) {
        Err(_) if path.is_file() => Err(std::io::Error::other("it is a file, not a directory")),
        Err(DaemonError::MakeDir { source, .. }) => Err(source),
        _ => tempfile::tempfile_in(path).map(drop),
    };
    made.map_err(|error| unreachable(path, error))
}

/// Like [`prepare`], for a new folder: a send-only one may be read-only.
pub(super) fn prepare_new(path: &Path, mode: FolderMode) -> Result<(), FolderError> {
    let mut result = prepare(path);
    if let Err(FolderError::Unreachable { remedy, .. }) = &mut result
        && read_only::is_unwritable(path)
    {
        if mode == FolderMode::SendOnly {
            return Ok(());
        }
        remedy.push_str("\nTo send its files without writing to it, use: --mode send-only");
    }
    result
}

/// Explains why a directory cannot be written.
pub(super) fn unreachable(path: &Path, error: std::io::Error) -> FolderError {
    FolderError::Unreachable {
        path: path.to_owned(),
        remedy: p2p_sync_daemon_support::sandbox::remedy(path, error.kind()),
        error,
    }
}

/// Refuses a folder that no user could see.
pub(super) fn check_visible(folder: &Path) -> Result<(), DaemonError> {
    let folder = folder.to_owned();
    p2p_sync_daemon_support::sandbox::private_dir_above(&folder)
        .map_or(Ok(()), |dir| Err(DaemonError::PrivateTmp { folder, dir }))
}
