//! The last step of installs, after the store has their results: replaced files become old versions.
//!
//! If this fails (no file descriptor is free, the disk is temporarily full), the old file stays in its slot and its intent stays
//! open, and both are retried at increasing intervals. Installs that failed together are retried together, so that a lasting
//! failure costs little. This state need not survive the process: recovery does the same from the intents.

use std::collections::VecDeque;
use std::sync::{MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::{InstallToken, Installer, InstallerError, Unfinished};
use crate::journal::Tx;

/// The first delay before finishing an install is retried; doubles up to [`WAIT_MAX`].
const WAIT_MIN: Duration = Duration::from_secs(1);
/// The longest delay, short enough for a user who has just freed space.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The maximum number of installs to retry, a few hundred bytes each. Further ones are left to recovery after the next start.
const LATE_MAX: usize = 16_384;

/// Installs that could not be finished.
#[derive(Debug, Default)]
pub(super) struct FinishRetry {
    groups: VecDeque<Group>,
}

/// Installs that failed together.
#[derive(Debug)]
struct Group {
    entries: Vec<Unfinished>,
    wait: Duration,
    due: Instant,
}

impl FinishRetry {
    fn add(&mut self, mut entries: Vec<Unfinished>, wait: Duration, now: Instant) {
        let held: usize = self.groups.iter().map(|group| group.entries.len()).sum();
        let room = LATE_MAX.saturating_sub(held);
        if entries.len() > room {
            let count = entries.len() - room;
            tracing::warn!(
                count,
                "Some replaced files become old versions only after the next start"
            );
            entries.truncate(room);
        }
        if !entries.is_empty() {
            let due = now + wait;
            self.groups.push_back(Group { entries, wait, due });
        }
    }

    fn take_due(&mut self, now: Instant) -> VecDeque<Group> {
        let (due, rest) = self.groups.drain(..).partition(|group| group.due <= now);
        self.groups = rest;
        due
    }
}

impl Installer {
    /// Closes installs whose results are stored, and keeps the replaced files as versions. A failure does not stop the others.
    ///
    /// # Errors
    /// The first [`InstallerError`]; failed installs are retried by [`finish_late`](Self::finish_late).
    pub fn finish(&self, token: InstallToken) -> Result<(), InstallerError> {
        self.finish_or_wait(token.entries, WAIT_MIN, self.root.instant())
    }

    /// Retries installs that [`finish`](Self::finish) could not close, when their delay is over; to be called about once a
    /// second.
    ///
    /// # Errors
    /// The first [`InstallerError`]; failed installs are retried again.
    pub fn finish_late(&self, now: Instant) -> Result<(), InstallerError> {
        let due = self.finish_retry().take_due(now);
        let mut first_error = None;
        for group in due {
            let wait = (group.wait * 2).min(WAIT_MAX);
            if let Err(error) = self.finish_or_wait(group.entries, wait, now) {
                first_error.get_or_insert(error);
            }
        }
        first_error.map_or(Ok(()), Err)
    }

    /// Returns when [`finish_late`](Self::finish_late) or [`check_displaced`](Self::check_displaced) next has work.
    #[must_use]
    pub fn next_check(&self) -> Option<Instant> {
        let retry = self.finish_retry().groups.iter().map(|group| group.due).min();
        let index = self.own.kept.has_unindexed().then(|| self.root.instant());
        [retry, index, self.next_displaced_check()]
            .into_iter()
            .flatten()
            .min()
    }

    fn finish_or_wait(
        &self,
        entries: Vec<Unfinished>,
        wait: Duration,
        now: Instant,
    ) -> Result<(), InstallerError> {
        let mut left = Vec::new();
        let result = self.finish_entries(entries, &mut left);
        self.finish_retry().add(left, wait, now);
        result
    }

    /// Like [`finish`](Self::finish); installs to retry are added to `left`.
    fn finish_entries(
        &self,
        entries: Vec<Unfinished>,
        left: &mut Vec<Unfinished>,
    ) -> Result<(), InstallerError> {
        let (replaced, rest): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|entry| entry.displaced.is_some());
        let mut done: Vec<Tx> = rest.iter().map(|entry| entry.tx).collect();
        let mut result = Ok(());
        if !replaced.is_empty() {
            let txs: Vec<Tx> = replaced.iter().map(|entry| entry.tx).collect();
            if let Err(error) = self.journal.recorded(&txs) {
                left.extend(replaced.into_iter().chain(rest));
                return Err(error.into());
            }
            result = self.keep_replaced(replaced, &mut done, left);
        }
        self.own.kept.defer_unindexed(&mut done);
        self.journal.done(&done)?;
        result
    }

    fn finish_retry(&self) -> MutexGuard<'_, FinishRetry> {
        self.finish_retry.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::rel_path::RelPath;

    use super::*;

    fn entries(count: usize) -> Vec<Unfinished> {
        let entry = |n: usize| Unfinished {
            tx: Tx(n as u64),
            path: RelPath::parse("p").unwrap(),
            displaced: None,
            content: None,
            noted_on: None,
        };
        (0..count).map(entry).collect()
    }

    #[test]
    fn what_is_tried_again_is_bounded_and_comes_when_its_wait_is_over() {
        let (mut finish_retry, now) = (FinishRetry::default(), Instant::now());
        finish_retry.add(Vec::new(), WAIT_MIN, now);
        finish_retry.add(entries(LATE_MAX - 1), WAIT_MIN, now);
        finish_retry.add(entries(2), WAIT_MAX, now);
        finish_retry.add(entries(1), WAIT_MIN, now);
        assert!(finish_retry.take_due(now).is_empty());
        let sizes = |due: VecDeque<Group>| due.iter().map(|group| group.entries.len()).collect::<Vec<_>>();
        assert_eq!(sizes(finish_retry.take_due(now + WAIT_MIN)), [LATE_MAX - 1]);
        assert_eq!(sizes(finish_retry.take_due(now + WAIT_MAX)), [1]);
        finish_retry.add(entries(1), WAIT_MIN, now);
        assert_eq!(finish_retry.groups.len(), 1, "there is room again");
    }
}
