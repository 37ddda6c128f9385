//! Tracks bursts of new entries. Unpacking a project can write its ignore rules after the files that they cover, so new files are
//! reported only once their burst has ended. Nothing records that a program is done; a pause is the only sign.

use std::time::{Duration, Instant};

use super::{FileWatcher, State};

/// A pause of this length ends a burst.
const PAUSE: Duration = Duration::from_millis(100);
/// The longest wait for one burst, so that a large copy is synced while it lasts.
const WAIT_MAX: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy)]
pub(super) struct Burst {
    first: Instant,
    last: Instant,
}

impl State {
    pub(super) fn note_new_entry(&mut self, now: Instant) {
        let current = self.burst.filter(|burst| now < burst.last + PAUSE);
        self.burst = Some(Burst {
            first: current.map_or(now, |burst| burst.first),
            last: now,
        });
    }
}

impl FileWatcher {
    /// Blocks until the current burst has ended.
    pub(crate) fn wait_for_burst(&self) {
        loop {
            // On a busy machine, a pause may only mean that events are still queued.
            let state = self.drained();
            let end = state
                .burst
                .map(|burst| (burst.last + PAUSE).min(burst.first + WAIT_MAX));
            let Some(rest) = end.and_then(|end| end.checked_duration_since(Instant::now())) else {
                return;
            };
            drop(self.shared.drained.wait_timeout(state, rest));
        }
    }
}
