//! Confirms a mass deletion that moved the files to other folders of this device.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use p2p_sync_core::engine::Input;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{EventLoop, LoopError};

/// The least time between two checks, each of which may look up every deleted file.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Signals each commit to the store of any folder in this process.
static COMMITS: LazyLock<watch::Sender<()>> = LazyLock::new(|| watch::Sender::new(()));

pub(super) fn note_commit() {
    COMMITS.send_replace(());
}

/// Schedules [`confirm_moves`] after either end of a move may have changed.
pub(super) struct MoveChecks {
    /// Whether this folder has handled an event since the last check.
    pub(super) has_changed: bool,
    commits: watch::Receiver<()>,
    earliest: Instant,
}

impl MoveChecks {
    pub(super) fn new() -> Self {
        Self {
            has_changed: true,
            commits: COMMITS.subscribe(),
            earliest: Instant::now(),
        }
    }

    /// Waits until a check is due. Cancelling the call loses none.
    pub(super) async fn due(&mut self) {
        if !self.has_changed {
            // The sender is never dropped.
            self.has_changed = self.commits.changed().await.is_ok();
        }
        tokio::time::sleep_until(self.earliest).await;
        self.commits.mark_unchanged();
        (self.has_changed, self.earliest) = (false, Instant::now() + CHECK_INTERVAL);
    }
}

/// Confirms this device's mass deletion if all of its contents are in the device's other folders; returns whether it did.
pub(super) fn confirm_moves(event_loop: &mut EventLoop) -> Result<bool, LoopError> {
    let engine = &event_loop.engine;
    let others = event_loop.services.versions.siblings(engine.device());
    if others.is_empty() {
        return Ok(false);
    }
    let moved = engine.own_held_deletions().map(|(path, content)| {
        let is_moved = content.is_none_or(|it| others.iter().any(|other| other.is_in_folder(&it)));
        is_moved.then(|| path.clone())
    });
    match moved.collect::<Option<BTreeSet<_>>>() {
        Some(paths) if !paths.is_empty() => event_loop.input(Input::MovedOut(paths)).map(|()| true),
        _ => Ok(false),
    }
}
