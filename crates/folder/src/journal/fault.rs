//! Writes to the journal, and handles failed writes.
//!
//! A write that failed for lack of space or because the file system is read-only has no effect once the file is truncated to its
//! last complete record: it is an ordinary error, and the write can be retried. After any other failure, and after every failed
//! fsync, the contents of the disk are unknown (the kernel may have dropped the pages and report success for the next fsync), so
//! the journal accepts nothing until the daemon is restarted.

use std::io::{self, Write};
use std::sync::PoisonError;

use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::OFlags;

use super::{JOURNAL, JOURNAL_NEW, JournalError, JournalService, State, Sync};
use crate::vfs::{Handle, PathError};

/// The operations that can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Write,
    Sync,
    Rename,
}

/// A failure requested by a test.
#[cfg(test)]
pub(super) type Planned = (Operation, Errno);

impl JournalService {
    /// Returns why the journal accepts nothing any more; `None` while it works.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.broken.clone()
    }

    /// Makes the journal refuse everything because something else that it depends on failed: no install begins after this.
    pub fn refuse(&self, why: &str) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.broken.get_or_insert_with(|| why.to_owned());
    }

    /// Appends bytes, either completely or not at all.
    pub(super) fn write(&self, state: &mut State, bytes: &[u8], sync: Sync) -> Result<(), JournalError> {
        let written = self
            .may(Operation::Write)
            .and_then(|()| (&state.file).write_all(bytes));
        let may_try_again = match &written {
            Err(source) if is_no_room(source) => cut_back(state).is_ok(),
            _ => false,
        };
        let result = written.and_then(|()| match sync {
            Sync::Now => self
                .may(Operation::Sync)
                .and_then(|()| Ok(state.file.sync_data()?)),
            Sync::Later => Ok(()),
        });
        result
            .map_err(PathError::of("write", self.dir_path.join(JOURNAL)))
            .inspect_err(|error| {
                if !may_try_again {
                    state.broken = Some(crate::error_chain(error));
                }
            })?;
        Ok(())
    }

    /// Replaces the journal by one with these bytes; the old one stays if there is no space.
    pub(super) fn replace(&self, state: &mut State, bytes: &[u8]) -> Result<Handle, JournalError> {
        let made = self.make_new(bytes);
        let may_try_again = made.as_ref().is_err_and(is_no_room);
        let replaced = made.and_then(|file| {
            self.may(Operation::Rename)?;
            self.dir.rename(JOURNAL_NEW, &self.dir, JOURNAL)?;
            self.dir.sync_if_it_can()?;
            Ok(file)
        });
        Ok(replaced
            .map_err(PathError::of("write", self.dir_path.join(JOURNAL_NEW)))
            .inspect_err(|error| {
                if !may_try_again {
                    state.broken = Some(crate::error_chain(error));
                }
            })?)
    }

    fn make_new(&self, bytes: &[u8]) -> io::Result<Handle> {
        let flags = OFlags::WRONLY | OFlags::APPEND | OFlags::CREATE | OFlags::TRUNC;
        let file = self.dir.open(JOURNAL_NEW, flags)?;
        self.may(Operation::Write)?;
        (&file).write_all(bytes)?;
        file.sync()?;
        Ok(file)
    }

    #[cfg(test)]
    fn may(&self, act: Operation) -> io::Result<()> {
        let mut planned = self.planned.lock().unwrap();
        match planned.take_if(|(at, _)| *at == act) {
            Some((_, errno)) => Err(errno.into()),
            None => Ok(()),
        }
    }

    #[cfg(not(test))]
    #[expect(clippy::unused_self, clippy::unnecessary_wraps, reason = "tests let it fail")]
    fn may(&self, _act: Operation) -> io::Result<()> {
        Ok(())
    }

    /// Makes the next operation of this kind fail.
    #[cfg(test)]
    pub(crate) fn fail_next(&self, act: &str, errno: Errno) {
        let act = match act {
            "write" => Operation::Write,
            "sync" => Operation::Sync,
            _ => Operation::Rename,
        };
        *self.planned.lock().unwrap() = Some((act, errno));
    }
}

fn is_no_room(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::NOSPC | Errno::DQUOT | Errno::ROFS)
    )
}

/// Removes an incomplete record.
fn cut_back(state: &State) -> io::Result<()> {
    if state.file.stat()?.size != state.len {
        state.file.truncate(state.len)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::tests::{intent, set as paths};
    use super::*;

    #[test]
    fn a_write_without_room_is_taken_back_and_may_be_tried_again() {
        for errno in [Errno::NOSPC, Errno::DQUOT, Errno::ROFS] {
            let dir = tempfile::tempdir().unwrap();
            let journal = JournalService::new(dir.path()).unwrap();
            journal.log_activity(&paths(&["before"])).unwrap();
            journal.fail_next("write", errno);
            assert!(matches!(
                journal.log_activity(&paths(&["a"])),
                Err(JournalError::Io(_))
            ));
            assert_eq!(journal.failure(), None);
            journal.log_activity(&paths(&["a", "b"])).unwrap();
            drop(journal);
            let journal = JournalService::new(dir.path()).unwrap();
            assert!(!journal.was_damaged());
            assert_eq!(journal.check_for_recovery().unwrap(), paths(&["a", "b"]));
        }
    }

    #[test]
    fn half_a_record_without_room_for_the_rest_is_cut_away() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        let state = journal.state.lock().unwrap();
        let whole = state.len;
        (&state.file).write_all(b"half a rec").unwrap();
        cut_back(&state).unwrap();
        assert_eq!(state.file.stat().unwrap().size, whole);
    }

    #[test]
    fn after_a_failed_fsync_nothing_is_accepted_even_if_the_next_would_succeed() {
        for (act, errno) in [("sync", Errno::IO), ("sync", Errno::NOSPC), ("write", Errno::IO)] {
            let dir = tempfile::tempdir().unwrap();
            let journal = JournalService::new(dir.path()).unwrap();
            let tx = journal.next_tx().unwrap();
            journal.begin_installs(&[intent(tx, "a")]).unwrap();
            journal.fail_next(act, errno);
            assert!(journal.abandoned(&[tx]).is_err());
            let why = journal.failure().unwrap();
            assert!(why.contains("journal"), "{why}");
            for _ in 0..2 {
                let again = journal.log_activity(&paths(&["b"]));
                assert!(matches!(again, Err(JournalError::Broken)), "{act} {errno}");
            }
            assert!(matches!(journal.clear(), Err(JournalError::Broken)));
        }
    }

    #[test]
    fn a_journal_that_cannot_be_shortened_for_lack_of_room_goes_on_long() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        journal.log_activity(&paths(&["a"])).unwrap();
        let mut state = journal.state.lock().unwrap();
        journal.fail_next("write", Errno::NOSPC);
        assert!(journal.rewrite(&mut state).is_err());
        assert_eq!(state.broken, None);
        journal.fail_next("rename", Errno::IO);
        assert!(journal.rewrite(&mut state).is_err());
        assert!(state.broken.is_some());
        drop(state);
        drop(journal);
        let journal = JournalService::new(dir.path()).unwrap();
        assert_eq!(journal.check_for_recovery().unwrap(), paths(&["a"]));
    }

    #[test]
    fn a_journal_that_must_refuse_reports_the_first_reason() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        journal.refuse("the store failed");
        journal.refuse("later");
        assert_eq!(journal.failure().as_deref(), Some("the store failed"));
        assert!(matches!(journal.next_tx(), Err(JournalError::Broken)));
    }
}
