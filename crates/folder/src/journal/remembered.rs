//! The newest stamp of the folder's journal, as stored in the state directory.
//!
//! A new stamp is written to the journal first and to the state directory second, so that after a crash in between, the folder
//! still contains the stamp in the state directory. Stamps are renewed at each start, at each proper shutdown, and every
//! [`INTERVAL`] while the folder changes. If a backup was taken within the last such interval before a crash, changes after it
//! look as if a user had undone them.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::{Age, JournalError, JournalService, Stamp};
use crate::word_file::{read, write};

/// The interval between two stamps while the folder changes.
const INTERVAL: Duration = Duration::from_secs(60);
/// The file in the state directory.
const NAME: &str = "folder-stamp";

/// Why the folder's stamp cannot be read or stored.
#[derive(Debug, thiserror::Error)]
pub enum StampError {
    /// The file in the state directory cannot be read or written.
    #[error("Cannot access {}", path.display())]
    State {
        /// The path of the file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// The folder's journal failed.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// The stamp of a folder, in its journal and in the state directory.
#[derive(Debug, Clone)]
pub struct FolderStamp {
    journal: Arc<JournalService>,
    path: PathBuf,
    was_restored: Arc<AtomicBool>,
}

impl FolderStamp {
    pub fn new(state_dir: &Path, journal: Arc<JournalService>) -> Self {
        let path = state_dir.join(NAME);
        Self {
            journal,
            path,
            was_restored: Arc::default(),
        }
    }

    /// Returns whether the folder is in a state from before the last use of the state directory.
    pub fn is_older(&self) -> Result<bool, StampError> {
        Ok(self.age()? == Some(Age::Older))
    }

    /// Returns the folder's age relative to the last use of the state directory; `None` if that has no stamp.
    pub fn age(&self) -> Result<Option<Age>, StampError> {
        let known = read(&self.path).map_err(|source| self.error(source))?;
        let known = known.as_deref().and_then(Stamp::from_hex);
        Ok(known.map(|known| self.journal.age(known)))
    }

    /// Stores the newest stamp in the state directory.
    pub fn keep(&self) -> Result<(), StampError> {
        let stamp = self.journal.stamp()?;
        write(&self.path, stamp.to_hex()).map_err(|source| self.error(source))
    }

    /// Returns whether a backup was copied over the journal during this run. Internal.
    #[must_use]
    pub fn is_restored(&self) -> bool {
        self.was_restored() || self.journal.is_replaced()
    }

    /// Like [`Self::is_restored`], and records a restore for this run and the next. Internal.
    #[must_use]
    pub fn detect_restore(&self) -> bool {
        let is_restored = self.is_restored();
        if is_restored && let Err(error) = self.note_restore() {
            tracing::error!(%error, "Cannot record that the folder was restored");
        }
        is_restored
    }

    /// Returns whether a restore was recorded, without any I/O. Internal.
    #[must_use]
    pub fn was_restored(&self) -> bool {
        self.was_restored.load(Ordering::Relaxed)
    }

    /// Stores a stamp that no journal contains, so that the next run finds the folder older.
    fn note_restore(&self) -> Result<(), StampError> {
        if !self.was_restored() {
            let unwritten = Stamp::after(Some(&self.journal.stamp()?), &self.journal.dir)?;
            write(&self.path, unwritten.to_hex()).map_err(|source| self.error(source))?;
            self.was_restored.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Creates a new stamp and stores it.
    pub fn renew(&self) -> Result<(), StampError> {
        // A new stamp would make a restored journal look current.
        if self.is_restored() {
            return Ok(());
        }
        self.journal.renew_stamp()?;
        self.keep()
    }

    /// Ends a run properly. A snapshot taken during the run is then recognised as older.
    pub fn end(&self) -> Result<(), StampError> {
        if self.is_restored() {
            return self.note_restore();
        }
        self.renew()?;
        Ok(self.journal.clear()?)
    }

    fn error(&self, source: io::Error) -> StampError {
        let path = self.path.clone();
        StampError::State { path, source }
    }
}

/// Renews a stamp at intervals.
#[derive(Debug)]
pub struct Renewal {
    stamp: FolderStamp,
    renewed: Instant,
    has_changed: bool,
}

impl Renewal {
    pub fn new(stamp: FolderStamp) -> Self {
        Self {
            stamp,
            renewed: Instant::now(),
            has_changed: false,
        }
    }

    /// Records that the folder changed.
    pub const fn changed(&mut self) {
        self.has_changed = true;
    }

    /// Renews the stamp at once, after a change that leaves no other record in the journal. Internal.
    pub fn renew_now(&self) -> Result<(), StampError> {
        self.stamp.renew()
    }

    /// Returns when [`renew`](Self::renew) next has work.
    #[must_use]
    pub fn due(&self) -> Option<Instant> {
        self.has_changed.then(|| self.renewed + INTERVAL)
    }

    /// Renews the stamp if the interval is over and the folder changed.
    pub fn renew(&mut self, now: Instant) -> Result<(), StampError> {
        if !self.has_changed || now.duration_since(self.renewed) < INTERVAL {
            return Ok(());
        }
        self.renewed = now;
        self.has_changed = false;
        self.stamp.renew()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stamp_is_renewed_once_in_a_while_and_only_if_the_folder_changed() {
        let (folder, state) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let journal = Arc::new(JournalService::new(folder.path()).unwrap());
        let stamp = FolderStamp::new(state.path(), journal.clone());
        assert!(!stamp.is_older().unwrap(), "nothing is remembered yet");
        stamp.keep().unwrap();
        let first = journal.stamp().unwrap();
        let mut renewal = Renewal::new(stamp);
        let later = Instant::now() + INTERVAL;
        renewal.renew(later).unwrap();
        assert_eq!(journal.stamp().unwrap(), first);
        renewal.changed();
        renewal.renew(later).unwrap();
        let second = journal.stamp().unwrap();
        assert_ne!(second, first);
        renewal.changed();
        renewal.renew(later).unwrap();
        assert_eq!(journal.stamp().unwrap(), second);
        let kept = read(&state.path().join(NAME)).unwrap();
        assert_eq!(kept, Some(second.to_hex()));
    }
}
