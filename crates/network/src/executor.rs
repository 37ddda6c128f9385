//! Runs libp2p's connection tasks and reports their panics.
//!
//! The swarm does not notice when such a task panics. It lists the peer as connected forever, so the peer is never dialled
//! again. Only a new swarm clears that.

use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// The shortest time between two restarts for a connection's panic. The other connections still work, so a peer that causes
/// one each time must not keep the device offline.
const RESTART_INTERVAL: Duration = Duration::from_mins(10);
/// The time of the last such restart. It is global because it must outlive the swarm and its runtime.
static LAST_RESTART: Mutex<Option<Instant>> = Mutex::new(None);

/// Spawns tasks on tokio.
#[derive(Debug, Clone, Default)]
pub(super) struct Executor {
    has_panicked: watch::Sender<bool>,
}

impl Executor {
    /// Completes when a task has panicked and the swarm should be replaced.
    pub(super) fn restart_due(&self) -> impl Future<Output = ()> + use<> {
        let sender = self.has_panicked.clone();
        let last_restart = || LAST_RESTART.lock().unwrap_or_else(PoisonError::into_inner);
        async move {
            // This cannot fail while `sender` exists.
            let _ = sender.subscribe().wait_for(|has_panicked| *has_panicked).await;
            let last = *last_restart();
            if let Some(last) = last {
                sleep_until(last + RESTART_INTERVAL).await;
            }
            *last_restart() = Some(Instant::now());
        }
    }
}

impl libp2p::swarm::Executor for Executor {
    fn exec(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let has_panicked = self.has_panicked.clone();
        tokio::spawn(async move {
            if AssertUnwindSafe(task).catch_unwind().await.is_err() {
                tracing::error!("A connection crashed; the network will restart within ten minutes");
                has_panicked.send_replace(true);
            }
        });
    }
}
