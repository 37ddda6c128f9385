//! Conflict copies in the daemon's own directory.

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::rel_path::{OWN_DIR, RelPath};
use p2p_sync_core::tree::{Installed, Node};
use p2p_sync_platform::fs::FileType;

use super::super::ScanError;
use super::super::observe::observe;
use super::super::problems::SPECIAL;
use super::{Found, Walk};

impl Walk<'_> {
    /// Compares the conflict copies in the daemon's own directory with the index.
    pub(in crate::scanner) fn hidden_copies(&mut self) -> Result<(), ScanError> {
        let Ok(dir) = RelPath::parse([OWN_DIR, b"/conflicts"].concat()) else {
            return Ok(());
        };
        self.seen_at = self.scanner.now();
        for (path, installed) in self.scanner.index.below(&dir) {
            if self.stopped() {
                break;
            }
            self.hidden_copy(&path, Some(installed))?;
        }
        Ok(())
    }

    /// Compares one conflict copy in the daemon's own directory with the index. This includes a copy that is wanted but not
    /// installed, because whatever is in its place prevents its installation; a directory there is not entered. Other contents of
    /// the daemon's directory are not synced.
    pub(super) fn hidden_copy(
        &mut self,
        path: &RelPath,
        installed: Option<Installed>,
    ) -> Result<(), ScanError> {
        if installed.is_none() && !self.scanner.index.is_hidden_copy(path) {
            return Ok(());
        }
        self.report.files += 1;
        match self.scanner.root.lstat(path) {
            Ok(Some(stat)) => {
                let fingerprint = stat.fingerprint();
                match stat.file_type() {
                    _ if installed
                        .as_ref()
                        .is_some_and(|installed| installed.fingerprint == fingerprint) => {}
                    FileType::RegularFile => {
                        self.push(Found::Hash(path.clone(), installed), fingerprint.size);
                    }
                    FileType::Symlink => self.link(path.clone(), fingerprint, installed.as_ref()),
                    FileType::Directory => {
                        let after =
                            observe(Node::Dir, fingerprint, installed.as_ref(), self.scanner.habits());
                        let change = LocalChange {
                            path: path.clone(),
                            seen_at: self.seen_at,
                            found_by: self.found_by,
                            after: Some(after),
                        };
                        self.push(Found::Ready(change), 0);
                    }
                    _ => self.name_problem(path.clone(), SPECIAL),
                }
            }
            Ok(None) if installed.is_none() => {}
            Ok(None) => self.held.push(path.clone()),
            Err(e) => self.problem(path.clone(), &e),
        }
        self.flush_if_due()
    }
}
