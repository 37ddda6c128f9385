//! Records the length of this device's log, to detect a store restored from a backup.

use p2p_sync_folder::journal::OwnLog;

use super::EventLoop;
use crate::sync::tasks::install::DiskCommand;

impl EventLoop {
    /// Has the journal remember how long the own log is.
    pub(super) fn note_own_log(&mut self) {
        let journal = &self.services.journal;
        let note = self.own_notes.durable(self.durable, &mut self.engine, |log| {
            journal.own_log(&OwnLog::from(*log)).unwrap_or_default()
        });
        if let Some((log, size)) = note {
            self.services.to_disk(DiskCommand::OwnLog(log.into(), size));
        }
    }
}
