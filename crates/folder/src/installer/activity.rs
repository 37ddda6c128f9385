//! Records in the journal which paths are in use: those that installs change, and those that other components read.

use std::time::Instant;

use p2p_sync_core::engine::{InstallAction, InstallJob};

use super::{Installer, InstallerError};
use crate::in_use::{InUse, Purpose, Using};

impl Installer {
    /// Sets the list in which the installer registers the paths that it changes. The paths in it are recorded in the journal.
    #[must_use]
    pub fn with_in_use(self, in_use: InUse) -> Self {
        Self { in_use, ..self }
    }

    /// Returns the list of paths in use.
    #[must_use]
    pub const fn in_use(&self) -> &InUse {
        &self.in_use
    }

    /// Records in the journal which paths have been in use for longer than a moment; to be called about once a second.
    ///
    /// # Errors
    /// [`InstallerError`]; after a crash, only the information about which paths to examine first is missing.
    pub fn note_in_use(&self, now: Instant) -> Result<(), InstallerError> {
        Ok(self.journal.log_activity(&self.in_use.lasting(now))?)
    }

    /// Records in the journal that everything the last run left unfinished has been examined.
    ///
    /// # Errors
    /// [`InstallerError`]; the next start examines it again.
    pub fn end_recovery(&self) -> Result<(), InstallerError> {
        Ok(self.journal.end_recovery()?)
    }

    pub(super) fn use_paths(&self, jobs: &[InstallJob]) -> Using {
        let sources = jobs.iter().filter_map(|job| match &job.action {
            InstallAction::Move { from, .. } => Some(from),
            _ => None,
        });
        let paths = jobs.iter().map(|job| &job.path).chain(sources);
        self.in_use.begin(paths, Purpose::Change)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::path::PathBuf;
    use std::sync::Arc;
    use std::time::Duration;

    use p2p_sync_core::rel_path::RelPath;
    use p2p_sync_core::tree::{Entry, Node};

    use super::super::{Modes, Step};
    use super::*;
    use crate::journal::JournalService;

    #[test]
    fn a_path_is_in_use_while_something_is_put_there_and_the_journal_hears_of_what_lasts() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Arc::new(JournalService::new(dir.path()).unwrap());
        let in_use = InUse::default();
        let installer = Installer::new(dir.path(), journal.clone(), Modes::Full).unwrap();
        let installer = installer.with_in_use(in_use.clone());
        let path = RelPath::parse("made").unwrap();
        let entry = Entry {
            node: Node::Dir,
            mode: 0o755,
            mtime_ns: 0,
        };
        let job = InstallJob {
            path: path.clone(),
            expect: None,
            action: InstallAction::Put { entry, keep: false },
        };
        let seen = in_use.clone();
        *installer.hook.lock().unwrap() = Some(Box::new(move |step, path| {
            if step == Step::Changed {
                assert!(seen.now()[path].contains(&Purpose::Change));
            }
        }));
        let batch = installer.install(&[job]);
        assert!(dir.path().join("made").exists());
        assert!(in_use.now().is_empty());
        installer.finish(batch.token).unwrap();
        let _reading = in_use.begin([&path], Purpose::Hash);
        installer.note_in_use(Instant::now()).unwrap();
        let later = Instant::now() + Duration::from_secs(2);
        installer.note_in_use(later).unwrap();
        drop((installer, journal));
        let journal = JournalService::new(dir.path()).unwrap();
        let found = journal.check_for_recovery().unwrap();
        assert_eq!(found, HashSet::from([PathBuf::from("made")]));
    }
}
