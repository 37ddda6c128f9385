//! Restores a git directory that one device deleted while another committed to it.

use p2p_sync_core::engine::{InstallAction, InstallJob};
use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use tokio::runtime::Handle;

use super::{CheckError, GitRepair};
use crate::sync::api::ControlError;
use crate::sync::history::source::PinnedContent;

/// The number of files that are fetched before they are written.
const BATCH: usize = 128;

impl GitRepair {
    /// Restores the files that the core selects, from old versions here or on connected devices. Replaces nothing. Blocks.
    pub(super) fn undelete_repository(&self, dir: &GitDir) -> Result<(), CheckError> {
        let files = self.source.read(|view| {
            let next = |after: Option<&RelPath>| view.next_with_history(dir.path(), after);
            Ok(dir.files_to_restore(view, std::iter::successors(next(None), |path| next(Some(path)))))
        })?;
        // Without its configuration, git misreads a repository in any format but the default.
        let config = files
            .iter()
            .find(|(path, _)| dir.name_of(path) == Some("config") && !self.source.installer.is_taken(path));
        let _config = config
            .map(|(_, entries)| self.fetch_any(entries)?.ok_or(CheckError::HalfDeleted))
            .transpose()?;
        self.restore_repository_files(&files)
    }

    /// Writes the missing ones of these files in order, each from its first available entry. Blocks.
    pub(super) fn restore_repository_files(&self, files: &[(RelPath, Vec<Entry>)]) -> Result<(), CheckError> {
        let Some((_, last)) = files.last() else {
            return Ok(());
        };
        for batch in batches(files, |(path, _)| !self.source.installer.is_taken(path)) {
            // Without this check, files would be skipped for good while the device that has them is offline.
            let _last = self.fetch_any(last)?.ok_or(CheckError::HalfDeleted)?;
            let (mut jobs, mut held) = (Vec::new(), Vec::new());
            for (path, entries) in batch {
                if let Some((entry, content)) = self.fetch_any(entries)? {
                    held.push(content);
                    jobs.push(InstallJob {
                        path: path.clone(),
                        expect: None,
                        action: InstallAction::Put { entry, keep: true },
                    });
                }
            }
            self.change_repository(jobs)?;
            drop(held);
        }
        Err(CheckError::Changing)
    }

    /// Returns the first entry whose content is available.
    fn fetch_any(&self, entries: &[Entry]) -> Result<Option<(Entry, Option<PinnedContent>)>, ControlError> {
        for entry in entries {
            let Node::File {
                content,
                size: size @ 1..,
            } = entry.node
            else {
                return Ok(Some((entry.clone(), None)));
            };
            match Handle::current().block_on(self.source.get(content, size)) {
                Err(ControlError::NotAtHand) => {}
                held => return Ok(Some((entry.clone(), Some(held?)))),
            }
        }
        Ok(None)
    }
}

/// Splits the missing files into batches, each to be written only if the one before has succeeded.
///
/// A restore is not resumed once its last file exists, and any job of a batch can fail alone, for example if an install takes its
/// content. So the last file has its own batch. It is examined first, because the deletion may still be removing the others.
fn batches<T>(files: &[T], is_missing: impl Fn(&T) -> bool) -> impl Iterator<Item = Vec<&T>> {
    let last = files.last().filter(|last| is_missing(last));
    let others = files[..files.len().saturating_sub(1)].chunks(BATCH);
    let others = others.map(move |batch| batch.iter().filter(|file| is_missing(file)).collect());
    others.chain(last.map(|last| vec![last]))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const FILES: [&str; 3] = ["index", "config", "HEAD"];

    #[test]
    fn the_last_file_is_written_alone() {
        let batches: Vec<_> = batches(&FILES, |_| true).collect();
        assert_eq!(batches, [vec![&"index", &"config"], vec![&"HEAD"]]);
    }

    #[test]
    fn a_deletion_in_progress_does_not_complete_the_restore() {
        for checks_before_deletion in 1..=FILES.len() {
            let checks = Cell::new(0);
            let is_missing = |_: &_| checks.replace(checks.get() + 1) >= checks_before_deletion;
            assert!(batches(&FILES, is_missing).flatten().all(|name| *name != "HEAD"));
        }
    }
}
