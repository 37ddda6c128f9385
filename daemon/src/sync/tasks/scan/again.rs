//! Schedules the retries of files that could not be scanned yet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use p2p_sync_core::rel_path::RelPath;

use p2p_sync_daemon_support::backoff::next_wait;

/// The first wait before a file is scanned again that changed while, or just before, it was read; it doubles each time.
const RETRY_AFTER: Duration = Duration::from_millis(60);
/// Longest wait for a file that changes all the time.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// Files to look at again. Each waits longer the more often it was found unfit, and none waits for another.
#[derive(Debug, Default)]
pub(super) struct Again {
    due: BTreeSet<(Instant, RelPath)>,
    /// The last wait of each recent path, and when it is due.
    waits: BTreeMap<RelPath, (Duration, Instant)>,
}

impl Again {
    pub(super) fn add(&mut self, path: RelPath, now: Instant) {
        let before = self.waits.get(&path).copied();
        if let Some((_, due)) = before
            && !self.due.insert((due, path.clone()))
        {
            return;
        }
        let wait = before.map_or(RETRY_AFTER, |(wait, due)| {
            self.due.remove(&(due, path.clone()));
            if now.saturating_duration_since(due) > RETRY_MAX {
                RETRY_AFTER
            } else {
                next_wait(wait, RETRY_MAX)
            }
        });
        let at = now + wait;
        self.due.insert((at, path.clone()));
        self.waits.insert(path, (wait, at));
    }

    /// Brings later retries forward to this time, once.
    pub(super) fn hasten(&mut self, latest: Instant) {
        for (path, (_, due)) in &mut self.waits {
            if *due > latest && self.due.remove(&(*due, path.clone())) {
                *due = latest;
                self.due.insert((latest, path.clone()));
            }
        }
    }

    /// Cancels the retry of a path that was just scanned, unless it is among those to retry.
    pub(super) fn cancel_unless(&mut self, path: &RelPath, retry: &[RelPath]) {
        if let Some((_, due)) = self.waits.get(path)
            && !retry.contains(path)
        {
            self.due.remove(&(*due, path.clone()));
        }
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Returns the paths at or below these that are to be looked at again.
    pub(super) fn within(&self, paths: &[RelPath]) -> impl Iterator<Item = &RelPath> {
        let due = self.due.iter().map(|(_, path)| path);
        due.filter(|path| paths.iter().any(|above| *path == above || path.is_below(above)))
    }

    pub(super) fn take_due(&mut self, now: Instant) -> BTreeSet<RelPath> {
        let mut paths = BTreeSet::new();
        while let Some((at, path)) = self.due.pop_first() {
            if at > now {
                self.due.insert((at, path));
                break;
            }
            paths.insert(path);
        }
        self.waits
            .retain(|_, (_, due)| now.saturating_duration_since(*due) <= RETRY_MAX);
        paths
    }
}

#[cfg(test)]
mod tests {
    use super::super::RETRY_AWAITED;
    use super::*;

    #[test]
    fn a_file_that_never_rests_waits_longer_and_keeps_no_other_waiting() {
        let (hot, calm) = (RelPath::parse("hot").unwrap(), RelPath::parse("calm").unwrap());
        let mut again = Again::default();
        let mut now = Instant::now();
        let mut waits = Vec::new();
        for _ in 0..12 {
            again.add(hot.clone(), now);
            again.add(hot.clone(), now);
            waits.push(again.next().unwrap() - now);
            now = again.next().unwrap();
            assert_eq!(again.take_due(now), BTreeSet::from([hot.clone()]));
        }
        assert!(waits.windows(2).all(|pair| pair[0] <= pair[1]), "{waits:?}");
        assert_eq!((waits[0], waits[11]), (RETRY_AFTER, RETRY_MAX));
        again.add(hot, now);
        again.add(calm.clone(), now);
        assert_eq!(again.next(), Some(now + RETRY_AFTER));
        assert_eq!(again.take_due(now + RETRY_AFTER), BTreeSet::from([calm]));
        again.hasten(now + RETRY_AWAITED);
        assert_eq!(again.next(), Some(now + RETRY_AWAITED));
    }
}
