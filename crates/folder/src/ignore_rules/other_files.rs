//! Further files of rules: the ignore files of subdirectories, and a `.stignore` that differs from its stored translation.
//!
//! They are matched separately from the folder's own rules, so their `!` lines cancel none of those. The directories that have
//! such files are listed in `.p2p-sync/ignore-dirs` before any change below them is reported.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::dir_list::DirList;
use super::{GROUP_FILE, IGNORE_FILE, IgnoreError, Place, RuleSource, Rules, as_path, read_bounded};
use crate::stignore;

const NAMES: [&str; 2] = [GROUP_FILE, IGNORE_FILE];
const DIRS: DirList = DirList {
    file: ".p2p-sync/ignore-dirs",
    belongs: |dir| NAMES.iter().any(|name| exists(&dir.join(name))),
};

fn exists(path: &Path) -> bool {
    path.symlink_metadata()
        .is_ok_and(|meta| meta.is_file() || meta.is_symlink())
}

/// Reads a synced file of rules, if there is one. A link is not followed, because any editor can point it at a private file.
pub(super) fn read_synced(path: &Path) -> io::Result<Vec<u8>> {
    match exists(path) {
        true if path.is_symlink() => Err(io::Error::other("it is a symbolic link")),
        true => read_bounded(path),
        false => Ok(Vec::new()),
    }
}

impl RuleSource {
    /// Finds the ignore files of the subdirectories above some paths. They apply from the next reading on.
    ///
    /// # Errors
    /// One was found but cannot be recorded, so these paths must not be published yet.
    pub fn find_nested<'p>(&self, paths: impl Iterator<Item = &'p RelPath>) -> io::Result<()> {
        let dirs: BTreeSet<&[u8]> = paths.flat_map(|path| super::above(path.as_bytes())).collect();
        let mut dirs = dirs.into_iter().filter(|dir| !dir.starts_with(b".p2p-sync/"));
        dirs.try_for_each(|dir| DIRS.add(&self.folder, as_path(dir)).map(drop))
    }

    /// Returns each nested file and its directory, relative to the folder. Parents come first, so that they have lower precedence.
    pub(super) fn nested_files(&self) -> impl Iterator<Item = (PathBuf, PathBuf)> {
        let dirs = DIRS.read(&self.folder).into_iter();
        dirs.flat_map(|dir| NAMES.map(|name| (dir.join(name), dir.clone())))
            .filter(|(file, _)| exists(&self.folder.join(file)))
    }

    /// Compiles the nested files of the directories that `main` does not ignore, and the current `.stignore` unless this device's patterns have its translation.
    pub(super) fn other_rules(&self, main: &Rules, own: &[u8]) -> Result<Vec<Rules>, IgnoreError> {
        let mut nested = self.builder();
        for (file, dir) in self.nested_files() {
            let dir = RelPath::parse(dir.as_os_str().as_bytes()).ok();
            let Some(dir) = dir.filter(|dir| !main.is_ignored(dir, true)) else {
                continue;
            };
            let name = file.to_string_lossy();
            match read_synced(&self.folder.join(&file)) {
                Ok(text) => {
                    nested.add_lines(text, Some(&dir), |line| Place::File(name.as_ref().into(), line));
                }
                Err(why) => nested.unusable(format_args!("{name}: cannot be read: {why}")),
            }
        }
        let mut changed = self.builder();
        changed.add_translated(stignore::untranslated(&self.folder, own).unwrap_or_default());
        let used = [nested, changed].into_iter().filter(|it| !it.is_empty());
        used.map(super::RulesBuilder::build).collect()
    }
}
