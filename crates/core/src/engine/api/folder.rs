//! The folder's mode, pause, local-only files, damage and remaining work.

use std::collections::BTreeSet;

use crate::engine::SyncEngine;
use crate::engine::folder::work::urgent::Remaining;
use crate::engine::io::scrub::Damage;
use crate::engine::io::{CommandError, FolderMode, OverrideReport, StateView};
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Fingerprint;

const S_IFMT: u32 = 0o170_000;
const S_IFDIR: u32 = 0o040_000;

impl SyncEngine {
    /// Returns the folder's mode.
    #[must_use]
    pub const fn mode(&self) -> FolderMode {
        self.parts.global.replica.mode
    }

    /// Returns whether the user has paused the folder. The shell then serves no content.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        self.parts.folder.state.paused
    }

    /// Returns the end of a timed pause, in milliseconds since 1970.
    #[must_use]
    pub fn paused_until(&self) -> Option<u64> {
        self.parts.folder.state.pause_end.map(|end| end.wall_ms)
    }

    /// Returns whether an entry is recorded as present at a path, durably or not.
    #[must_use]
    pub fn is_installed(&self, path: &RelPath, view: &dyn StateView) -> bool {
        self.store(view).installed(path).is_some()
    }

    /// Returns the last files since the start whose edits were reverted because of the role or mode, newest first.
    #[must_use]
    pub fn reverted_edits(&self) -> &[RelPath] {
        &self.parts.folder.reverted_edits
    }

    /// Returns the files and links that exist only here because this device's role does not allow publishing them.
    pub fn local_only(&self) -> impl Iterator<Item = &RelPath> {
        let is_file = |(_, found): &(&RelPath, &Fingerprint)| found.mode & S_IFMT != S_IFDIR;
        self.parts
            .folder
            .local_only
            .entries()
            .iter()
            .filter(is_file)
            .map(|(path, _)| path)
    }

    /// Returns whether a changed file has not been published yet, including one that waits for the other end of its move.
    #[must_use]
    pub fn has_unpublished_files(&self) -> bool {
        self.parts.folder.unpublished_files().next().is_some() || !self.parts.folder.renames.is_empty()
    }

    /// Returns the expected result of an override.
    ///
    /// # Errors
    /// [`CommandError`] if the folder is not send-only or cannot publish now.
    pub fn preview_override(&self, view: &dyn StateView) -> Result<OverrideReport, CommandError> {
        self.parts.folder.check_may_override(&self.parts.global)?;
        Ok(self
            .parts
            .folder
            .differences(&self.parts.purges, &self.parts.global, self.store(view)))
    }

    /// Returns the entries that a removed device wrote after the last event that its remover had. They stay in place, unpublished,
    /// until [`FolderCommand::DecideHeld`](crate::engine::FolderCommand::DecideHeld).
    #[must_use]
    pub const fn held_entries(&self) -> &BTreeSet<RelPath> {
        &self.parts.folder.unaccepted.held
    }

    /// Returns the files that a comparison found although the group has deleted them. They stay in place, unpublished, until
    /// [`FolderCommand::ResolveLeftovers`](crate::engine::FolderCommand::ResolveLeftovers).
    #[must_use]
    pub const fn leftovers(&self) -> &BTreeSet<RelPath> {
        &self.parts.folder.leftovers.files
    }

    /// Returns the damage that is unresolved or was repaired recently.
    #[must_use]
    pub fn damage(&self, now: Now, view: &dyn StateView) -> Vec<Damage> {
        self.parts.folder.damage(now, self.store(view))
    }

    /// Returns what remains to be fetched and installed at and below a path.
    #[must_use]
    pub fn remaining(&self, path: &RelPath) -> Remaining {
        self.parts.folder.work.remaining(path)
    }
}
