//! The daemon's further folders: `[folders.NAME]`, and the places of those that `syncctl folder add` adds.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use p2p_sync_core::engine::FolderMode;
use p2p_sync_folder::word_file;
use p2p_sync_proto::socket_path::folder_hash;

use super::row::Row;
use super::table::{FOLDER, STATE_DIR};
use super::{ConfigError, Layer, PATHS, Settings};
use crate::config::paths::{Environment, states};

/// The maximum length of a folder's name; it must fit a column of `syncctl status`.
const MAX_NAME: usize = 32;
/// The extension of a file that names the list of added folders to use in place of its own, as `1 NAME`.
const ALIAS: &str = "alias";

/// The settings that concern the set of folders.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Folders {
    /// Whether [`Settings::folder`] is synced. The default path is not if other folders are declared instead.
    pub(crate) has_primary: bool,
    pub(crate) declared: BTreeMap<String, Settings>,
    /// The file that lists the added folders.
    pub(crate) registry: PathBuf,
    /// The path that identifies this daemon among those of the user; `None` if its state directory does.
    pub(crate) anchor: Option<PathBuf>,
    /// The directory with the states of all further folders.
    pub(crate) states: PathBuf,
}

/// Checks a name that a user chose.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    if name == name_for(name) {
        return Ok(());
    }
    Err(format!(
        "{name:?} is not a valid folder name; use at most {MAX_NAME} lower-case letters, digits, '.', '_' and '-', \
         such as {:?}",
        name_for(name)
    ))
}

/// Derives a valid name from any text.
pub(crate) fn name_for(text: &str) -> String {
    let text = text.to_ascii_lowercase();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    let mut name = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-");
    name.truncate(MAX_NAME);
    match name.trim_matches(['.', '-']) {
        "" => "folder".to_owned(),
        name => name.to_owned(),
    }
}

pub(crate) fn name_of_path(path: &Path) -> String {
    name_for(&path.file_name().unwrap_or_default().to_string_lossy())
}

/// Returns the list of added folders for the hash of an anchor.
pub(crate) fn registry_path(base: &Path, hash: &str) -> PathBuf {
    let own = base.join(format!("folders-{hash}.json"));
    let alias = word_file::read(&own.with_extension(ALIAS)).ok().flatten();
    let other = alias.as_ref().and_then(|line| line.strip_prefix("1 "));
    other.map_or(own, |name| base.join(name))
}

/// Makes [`registry_path`] return another list in the same directory.
pub(crate) fn write_alias(own: &Path, other: &Path) -> std::io::Result<()> {
    let name = other.file_name().unwrap_or_default().display();
    word_file::write(&own.with_extension(ALIAS), format!("1 {name}"))
}

/// Returns whether one path is the other or lies below it.
pub(crate) fn overlap(a: &Path, b: &Path) -> bool {
    a.starts_with(b) || b.starts_with(a)
}

impl Settings {
    /// Adds the declared folders. `anchor` identifies this daemon among those of the user.
    pub(super) fn with_folders(
        mut self,
        layer: &Layer,
        declared: BTreeMap<String, Layer>,
        anchor: &Path,
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        // Writing the default state directory into the configuration must not hide the added folders.
        let is_elsewhere = |dir: &&PathBuf| dir.parent() != environment.states_dir().ok().as_deref();
        let configured = layer.has(STATE_DIR).then_some(&self.state_dir);
        (self.folders.states, self.folders.registry) = match configured.filter(is_elsewhere) {
            Some(_) => (
                self.state_dir.join("folders"),
                self.state_dir.join("folders.json"),
            ),
            None => {
                let base = environment.states_dir()?;
                let registry = registry_path(&base, &folder_hash(anchor));
                self.folders.anchor = Some(anchor.to_owned());
                (base, registry)
            }
        };
        self.folders.has_primary = declared.is_empty()
            || layer.has(FOLDER)
            || self.join.is_some()
            || states::id_of_state(&self.state_dir).is_some();
        let inherited = Row::in_file().filter(|row| row.is_inherited);
        let inherited = inherited.filter_map(|row| Some((row.key, layer.0.get(row.key)?.clone())));
        for (name, mut own) in declared {
            own.fill_from(inherited.clone());
            let mut folder = Self::from_layer(&own, environment, Some(&self.folders.states))?;
            folder.drop_primary_settings();
            let folder = folder.with_checked_hooks(environment);
            self.check_declared(&name, &folder)?;
            self.folders.declared.insert(name, folder);
        }
        Ok(self)
    }

    /// Returns whether `[folder]` names no synced folder, because others are declared instead.
    pub(super) fn lacks_primary(&self) -> bool {
        !self.folders.has_primary && !self.folders.declared.is_empty()
    }

    fn check_declared(&self, name: &str, folder: &Self) -> Result<(), ConfigError> {
        let mistake = |why: String| Err(ConfigError::Mistakes(vec![format!("[folders.{name}]: {why}")]));
        let primary = self.folders.has_primary.then_some(self);
        if primary.is_some_and(|primary| name_of_path(&primary.folder) == name) {
            return mistake(format!("{} has this name already", self.folder.display()));
        }
        for other in primary.into_iter().chain(self.folders.declared.values()) {
            let (path, other_path) = (folder.folder.display(), other.folder.display());
            if overlap(&folder.folder, &other.folder) {
                return mistake(format!("{path} overlaps {other_path}; folders cannot be nested"));
            }
            let is_exposed =
                folder.state_dir.starts_with(&other.folder) || other.state_dir.starts_with(&folder.folder);
            if is_exposed || folder.state_dir == other.state_dir {
                return mistake(format!(
                    "{path} and {other_path} need separate state directories outside both folders"
                ));
            }
        }
        Ok(())
    }

    /// Returns the settings of a folder that is not in the configuration. It inherits those of `[folder]`, but always withholds.
    pub(crate) fn for_added(
        &self,
        folder: &Path,
        state_dir: &Path,
        mode: FolderMode,
        is_primary: bool,
    ) -> Self {
        let mut settings = Self {
            folder: folder.to_owned(),
            state_dir: state_dir.to_owned(),
            mode,
            withhold: true,
            folders: Folders::default(),
            ..self.clone()
        };
        if !is_primary {
            settings.drop_primary_settings();
        }
        settings
    }

    /// Removes what was written for one particular folder.
    fn drop_primary_settings(&mut self) {
        (self.join, self.trust_lan) = (None, false);
        // Without absolute paths the hook cannot tell the folders apart.
        if !self.arrived_command.iter().any(|word| word == PATHS) {
            self.arrived_command.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_gives_a_valid_name() {
        let long = "x".repeat(31) + " y";
        for (text, name) in [
            ("Work", "work"),
            ("My Documents", "my-documents"),
            (".config", "config"),
            ("--help", "help"),
            ("../..", "folder"),
            ("写真", "folder"),
            (&long, &long[..31]),
        ] {
            assert_eq!(name_for(text), name);
            assert_eq!(check_name(name), Ok(()));
            assert!(check_name(text).is_err());
        }
    }
}
