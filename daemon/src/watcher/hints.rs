//! Delivers the hints that are due.

use std::ffi::OsStr;
use std::time::{Duration, Instant, SystemTime};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::coalesce::Due;
use super::open_files::Filled;
use super::{Hint, Hints};

/// The shortest time between two hints at paths: a stream of changes wakes its reader once for many of them.
const GATHER: Duration = Duration::from_millis(3);

impl Hints {
    /// Waits for the next hint.
    ///
    /// # Cancel safety
    /// Nothing is lost if the future is dropped.
    pub async fn next(&mut self) -> Hint {
        if let Some(until) = self.gathering {
            tokio::time::sleep_until(until.into()).await;
            self.gathering = None;
        }
        loop {
            let notified = self.shared.changed.notified();
            let due = {
                let mut state = self.shared.lock();
                if state.catching_up.take_over(Instant::now()) {
                    return Hint::CaughtUp;
                }
                let due = state.coalescer.poll(Instant::now());
                if let Some(Due::Paths(paths)) = &due {
                    let now = SystemTime::now();
                    paths
                        .iter()
                        .for_each(|path| state.hinted.insert(path.clone(), now));
                }
                due.ok_or_else(|| {
                    let deadlines = [state.coalescer.deadline(), state.catching_up.until];
                    deadlines.into_iter().flatten().min()
                })
            };
            match due {
                Ok(Due::Paths(paths)) => {
                    self.gathering = Some(Instant::now() + GATHER);
                    return Hint::Paths(paths);
                }
                Ok(Due::Overflow) => return Hint::Overflow,
                Ok(Due::Look(files)) => self.look_for_holes(files).await,
                Err(Some(at)) => {
                    let _ = tokio::time::timeout_at(at.into(), notified).await;
                }
                Err(None) => notified.await,
            }
        }
    }

    /// Looks how much of new files has been written, which may take a while on a slow disk.
    async fn look_for_holes(&self, files: Vec<RelPath>) {
        let root = self.root.clone();
        let look = move || {
            let look = |path: RelPath| {
                let filled = Filled::of(&root.join(OsStr::from_bytes(path.as_bytes())));
                (path, filled)
            };
            files.into_iter().map(look).collect()
        };
        let Ok(seen) = tokio::task::spawn_blocking(look).await else {
            // The runtime is ending.
            return std::future::pending().await;
        };
        self.shared.lock().coalescer.looked_at(seen, Instant::now());
    }
}
