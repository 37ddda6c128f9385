//! The paths that are in use, which are examined first after a crash.
//!
//! **What is written, and when.** A crash can damage a file only while an entry is being put at its path, and for that there are
//! intents, which are durable beforehand. Everything else that was in progress is found by the full scan after the start, only
//! later. So a set of paths in use is worth a few bytes but no fsync: it reaches the disk when the kernel writes it, or with the
//! next record that is synced. If only the daemon is killed, nothing is lost; a power cut loses at most the last few seconds.
//! Only paths that are in use for longer than a moment are recorded, all in one record per second, so that a million small files
//! cost nothing.
//!
//! Each set replaces the previous one. Until the paths of the last run have been examined ([`JournalService::end_recovery`]),
//! they are included, so that they are still known after another crash.

use std::collections::{BTreeSet, HashSet};
use std::ffi::OsString;
use std::path::{Component, PathBuf};

use p2p_sync_platform::ext::{OsStrExt, OsStringExt};

use super::record::Record;
use super::{JournalError, JournalService, State, Sync};

/// The maximum number of paths in one in-use set. A larger set is stored as `{"."}`, because a full scan is as good then.
pub const MAX_IN_USE: usize = 8192;
/// The maximum size in bytes of the paths in one in-use set, which keeps the record small.
pub const MAX_IN_USE_BYTES: usize = 1 << 20;

impl JournalService {
    /// Records all paths that are in use; becomes durable some time later, see the module documentation. An unchanged set is not
    /// written again.
    ///
    /// # Errors
    /// [`JournalError::NotInFolder`], [`JournalError::Io`], [`JournalError::Broken`].
    pub fn log_activity(&self, in_use_paths: &HashSet<PathBuf>) -> Result<(), JournalError> {
        let mut set = BTreeSet::new();
        for path in in_use_paths {
            let inside = path
                .components()
                .all(|c| matches!(c, Component::Normal(_) | Component::CurDir));
            if !inside || path.as_os_str().is_empty() {
                return Err(JournalError::NotInFolder(path.clone()));
            }
            set.insert(path.as_os_str().as_bytes().to_vec());
        }
        let set = bounded(set);
        let mut state = self.lock()?;
        if set == state.in_use {
            return Ok(());
        }
        let before = std::mem::replace(&mut state.in_use, set);
        let written = self.name_in_use(&mut state);
        if written.is_err() {
            state.in_use = before;
        }
        written
    }

    /// Returns the paths, relative to the folder, at which the last run may have left work unfinished: none after a clean
    /// shutdown, `{"."}` for everything. The result stays the same until [`end_recovery`](Self::end_recovery) or
    /// [`clear`](Self::clear) is called, even across restarts.
    ///
    /// # Errors
    /// [`JournalError::Broken`].
    pub fn check_for_recovery(&self) -> Result<HashSet<PathBuf>, JournalError> {
        let state = self.lock()?;
        Ok(state
            .recover
            .iter()
            .map(|p| PathBuf::from(OsString::from_vec(p.clone())))
            .collect())
    }

    /// Records that the paths of the last run were examined, so that from now on only the current ones are recorded.
    ///
    /// # Errors
    /// [`JournalError::Io`], [`JournalError::Broken`].
    pub fn end_recovery(&self) -> Result<(), JournalError> {
        let mut state = self.lock()?;
        if state.recover.is_empty() {
            return Ok(());
        }
        let before = std::mem::take(&mut state.recover);
        let written = self.name_in_use(&mut state);
        if written.is_err() {
            state.recover = before;
        }
        written
    }

    fn name_in_use(&self, state: &mut State) -> Result<(), JournalError> {
        let record = Record::InUse(state.named().into_iter().collect());
        self.append(state, &[record], Sync::Later)
    }
}

impl State {
    /// Returns the paths to examine first after a crash at this moment, except those of installs.
    pub(super) fn named(&self) -> BTreeSet<Vec<u8>> {
        bounded(self.in_use.union(&self.recover).cloned().collect())
    }
}

fn bounded(set: BTreeSet<Vec<u8>>) -> BTreeSet<Vec<u8>> {
    let bytes: usize = set.iter().map(Vec::len).sum();
    if set.len() > MAX_IN_USE || bytes > MAX_IN_USE_BYTES {
        return BTreeSet::from([b".".to_vec()]);
    }
    set
}

#[cfg(test)]
mod tests {
    use super::super::tests::{journal_path, set};
    use super::*;

    #[test]
    fn paths_in_use_are_recovered_until_they_were_looked_at() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        journal.log_activity(&set(&["a", "b/c"])).unwrap();
        drop(journal);
        for _ in 0..2 {
            let journal = JournalService::new(dir.path()).unwrap();
            assert_eq!(journal.check_for_recovery().unwrap(), set(&["a", "b/c"]));
            journal.log_activity(&set(&["d"])).unwrap();
            journal.log_activity(&set(&[])).unwrap();
        }
        let journal = JournalService::new(dir.path()).unwrap();
        journal.log_activity(&set(&["e"])).unwrap();
        journal.end_recovery().unwrap();
        assert_eq!(journal.check_for_recovery().unwrap(), set(&[]));
        drop(journal);
        let journal = JournalService::new(dir.path()).unwrap();
        assert_eq!(journal.check_for_recovery().unwrap(), set(&["e"]));
        assert!(!journal.was_clean());
    }

    #[test]
    fn the_same_set_again_writes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        let len = || std::fs::metadata(journal_path(&dir)).unwrap().len();
        let first = len();
        journal.log_activity(&set(&[])).unwrap();
        journal.end_recovery().unwrap();
        assert_eq!(len(), first);
        journal.log_activity(&set(&["a"])).unwrap();
        let second = len();
        journal.log_activity(&set(&["a"])).unwrap();
        assert!(first < second && len() == second);
    }

    #[test]
    fn a_set_costs_no_fsync() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        journal.fail_next("sync", p2p_sync_platform::Errno::IO);
        journal.log_activity(&set(&["a"])).unwrap();
        journal.log_activity(&set(&[])).unwrap();
        assert_eq!(journal.failure(), None);
    }

    #[test]
    fn a_set_that_found_no_room_is_tried_again() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        for _ in 0..2 {
            journal.fail_next("write", p2p_sync_platform::Errno::NOSPC);
            assert!(journal.log_activity(&set(&["a"])).is_err());
        }
        journal.log_activity(&set(&["a"])).unwrap();
        drop(journal);
        let journal = JournalService::new(dir.path()).unwrap();
        journal.fail_next("write", p2p_sync_platform::Errno::NOSPC);
        assert!(journal.end_recovery().is_err());
        assert_eq!(journal.check_for_recovery().unwrap(), set(&["a"]));
    }

    #[test]
    fn paths_outside_are_refused_and_too_many_mean_everything() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        for bad in ["/etc/passwd", "../x", ""] {
            assert!(matches!(
                journal.log_activity(&set(&[bad])),
                Err(JournalError::NotInFolder(_))
            ));
        }
        let many = |from: usize| (from..from + MAX_IN_USE).map(|i| PathBuf::from(i.to_string()));
        journal.log_activity(&many(0).collect()).unwrap();
        drop(journal);
        let journal = JournalService::new(dir.path()).unwrap();
        assert_eq!(journal.check_for_recovery().unwrap().len(), MAX_IN_USE);
        // Together with the paths of the last run, there are too many.
        journal.log_activity(&many(1).collect()).unwrap();
        drop(journal);
        let journal = JournalService::new(dir.path()).unwrap();
        assert_eq!(journal.check_for_recovery().unwrap(), set(&["."]));
    }
}
