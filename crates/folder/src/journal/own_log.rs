//! The number of events that this device has created, and of its votes on locks, as recorded in the folder.
//!
//! The store has these numbers too, but it may have been replaced by an old copy. The device would then reuse the number of an
//! event, which forks its log, or grant a second lock on one file. The folder's journal is not part of such a copy and reveals
//! the difference.
//!
//! A record becomes durable some time later, and at the latest with each [`SYNC_EVERY`]th event. Records that are lost in a crash
//! of the machine matter only if an old copy of the store is restored after the same crash.

use p2p_sync_core::engine::OwnLogSize;
use p2p_sync_core::ids::{GroupId, ShortId};

use super::record::Record;
use super::{JournalError, JournalService, Sync};

/// The number of events after which a record is made durable at once.
const SYNC_EVERY: u64 = 64;
/// The maximum number of logs to retain: a device that leaves a group and rejoins continues its old log.
const MAX_LOGS: usize = 16;

/// Identifies the log of a device in a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OwnLog {
    /// The group.
    pub group: GroupId,
    /// The device; a different one if the state was lost and a new key was created.
    pub device: ShortId,
}

impl From<(GroupId, ShortId)> for OwnLog {
    fn from((group, device): (GroupId, ShortId)) -> Self {
        Self { group, device }
    }
}

/// Logs with their sizes, the last recorded one at the end.
#[derive(Debug, Clone, Default)]
pub(super) struct OwnLogs(Vec<(OwnLog, OwnLogSize)>);

impl OwnLogs {
    /// Returns the recorded size of a log; zero if there is none.
    pub(super) fn get(&self, log: &OwnLog) -> OwnLogSize {
        let found = self.0.iter().find(|(other, _)| other == log);
        found.map_or_else(OwnLogSize::default, |(_, size)| *size)
    }

    /// Returns the log that was recorded last.
    pub(super) fn last(&self) -> Option<(OwnLog, OwnLogSize)> {
        self.0.last().copied()
    }

    /// Records the size of a log; a size without events and votes removes the log.
    pub(super) fn note(&mut self, log: OwnLog, size: OwnLogSize) {
        self.0.retain(|(other, _)| *other != log);
        if size.events > 0 || size.votes > 0 {
            self.0.push((log, size));
        }
        let over = self.0.len().saturating_sub(MAX_LOGS);
        self.0.drain(..over);
    }

    /// Returns the equivalent journal records.
    pub(super) fn records(&self) -> impl Iterator<Item = Record> + '_ {
        self.0.iter().map(|(log, size)| Record::OwnSeq(*log, *size))
    }
}

impl JournalService {
    /// Records the size of this device's log; a size without events and votes removes the log. The record becomes durable some
    /// time later, see the module documentation. Fewer events than before mean that events which no other device has were given
    /// up.
    ///
    /// # Errors
    /// [`JournalError::Io`], [`JournalError::Broken`].
    pub fn note_own_log(&self, log: OwnLog, size: OwnLogSize) -> Result<(), JournalError> {
        let mut state = self.lock()?;
        let known = state.own_logs.get(&log);
        if size == known {
            return Ok(());
        }
        let due = size.events < known.events
            || size.members != known.members
            || size.events / SYNC_EVERY > known.events / SYNC_EVERY;
        let sync = if due { Sync::Now } else { Sync::Later };
        // The state is updated first, so that the size is included if the journal is rewritten because of its length.
        state.own_logs.note(log, size);
        self.append(&mut state, &[Record::OwnSeq(log, size)], sync)
    }

    /// Returns the minimum size of this device's log.
    ///
    /// # Errors
    /// [`JournalError::Broken`].
    pub fn own_log(&self, log: &OwnLog) -> Result<OwnLogSize, JournalError> {
        Ok(self.lock()?.own_logs.get(log))
    }

    /// Returns the log that was last written to in this folder, with its size; `None` in a new folder.
    ///
    /// # Errors
    /// [`JournalError::Broken`].
    pub fn last_own_log(&self) -> Result<Option<(OwnLog, OwnLogSize)>, JournalError> {
        Ok(self.lock()?.own_logs.last())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(group: u8, device: u8) -> OwnLog {
        OwnLog {
            group: GroupId::new([group; 32]),
            device: ShortId::new([device; 8]),
        }
    }

    fn size(events: u64) -> OwnLogSize {
        OwnLogSize {
            events,
            members: 2,
            votes: events / 2,
        }
    }

    #[test]
    fn notes_outlive_the_run() {
        let dir = tempfile::tempdir().unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        for events in [1, 2, 90, 70] {
            journal.note_own_log(log(1, 1), size(events)).unwrap();
        }
        journal.note_own_log(log(1, 2), size(5)).unwrap();
        journal.clear().unwrap();
        drop(journal);
        let journal = JournalService::new(dir.path()).unwrap();
        assert_eq!(journal.own_log(&log(1, 1)).unwrap(), size(70));
        assert_eq!(journal.own_log(&log(1, 2)).unwrap(), size(5));
        assert_eq!(journal.last_own_log().unwrap(), Some((log(1, 2), size(5))));
        assert_eq!(journal.own_log(&log(2, 1)).unwrap(), OwnLogSize::default());
        journal.note_own_log(log(1, 1), size(0)).unwrap();
        drop(journal);
        let journal = JournalService::new(dir.path()).unwrap();
        assert_eq!(journal.own_log(&log(1, 1)).unwrap(), OwnLogSize::default());
        assert_eq!(journal.own_log(&log(1, 2)).unwrap(), size(5));
    }

    #[test]
    fn the_logs_noted_last_are_remembered() {
        let mut logs = OwnLogs::default();
        for group in 0..=u8::try_from(MAX_LOGS).unwrap() {
            logs.note(log(group, 0), size(9));
            logs.note(log(0, 0), size(9));
        }
        assert_eq!(logs.get(&log(0, 0)), size(9));
        assert_eq!(logs.get(&log(1, 0)), OwnLogSize::default());
        assert_eq!(logs.records().count(), MAX_LOGS);
    }
}
