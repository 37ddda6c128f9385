//! Event loop shutdown: finishes pending work and delivers this device's last events to its peers.

use std::time::{Duration, Instant, SystemTime};

use p2p_sync_core::engine::{Input, SyncEngine};
use tracing::{error, info, warn};

use super::{Channels, EventLoop, LoopError};
use crate::sync::api::other_members;
use crate::sync::api::waiting::Outgoing;
use p2p_sync_daemon_transfer::TransferStats;

/// How long a daemon that stops waits for its peers to have its last events.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The time-out of installs and writes under way.
const END_LIMIT: Duration = Duration::from_secs(3);
/// A member that has requested nothing for this long is not waited for. It may be paused, full or asleep, and cannot always say so.
const STALLED: Duration = Duration::from_secs(4);

/// When this device last found, published or uploaded something.
#[derive(Debug, Default)]
pub(super) struct Sent {
    counters: (usize, u64, u64),
    changed_at: Option<Instant>,
}

impl Sent {
    pub(super) fn observe(&mut self, engine: &SyncEngine, stats: &TransferStats) {
        let counters = (engine.local_backlog(), engine.own_seq(), stats.bytes_out());
        if std::mem::replace(&mut self.counters, counters) != counters {
            self.changed_at = Some(Instant::now());
        }
    }
}

impl EventLoop {
    /// Returns what remains to be sent; `None` if nothing can be.
    pub(super) fn outgoing(&mut self) -> Option<Outgoing> {
        self.sent.observe(&self.engine, &self.transfers.stats);
        let status = self.engine.status();
        let connected = || other_members(&status).filter(|peer| peer.connected);
        if connected().next().is_none() || self.engine.is_paused() || self.failure.is_some() {
            return None;
        }
        let is_owed = self.engine.local_backlog() > 0
            || self.engine.has_unpublished_files()
            || self.durable < self.submitted
            || connected().any(|peer| !peer.in_sync);
        // The end of a large file may still be in the connection's buffers.
        let is_moving = self.sent.changed_at.is_some_and(|at| at.elapsed() < STALLED)
            || !self.transfers.stats.going().is_empty();
        Some(Outgoing {
            is_scanning: self.services.watcher.is_hurrying() || self.progress.is_looking(),
            is_sending: is_owed && is_moving,
        })
    }

    /// Ends the locks of saves, and waits for installs and writes under way, so that a stop is clean.
    pub(crate) async fn wind_down(&mut self, channels: &mut Channels, started: SystemTime) {
        if self.fatal.is_none() {
            let stopped = self.input(Input::Stop);
            self.note_failed_end(stopped);
        }
        if tokio::time::timeout(END_LIMIT, self.end(channels)).await.is_err() {
            warn!("Some file updates are unfinished; they will resume at the next start");
        }
        let _slow_disk = tokio::time::timeout(ANSWER_TIMEOUT, self.save_presence()).await;
        let up = started.elapsed().unwrap_or_default().as_secs();
        info!(up_s = up, "Stopping");
    }

    async fn end(&mut self, channels: &mut Channels) {
        let mut patience = std::pin::pin!(tokio::time::sleep(ANSWER_TIMEOUT));
        let mut is_patient = true;
        while self.fatal.is_none() {
            let is_telling = is_patient && self.engine.is_telling();
            let is_writing = self.durable < self.submitted || !self.tokens.is_empty();
            if !is_telling && !is_writing && !self.engine.is_installing() {
                return;
            }
            let result = tokio::select! {
                Some(result) = channels.persisted.recv() => self.persisted(result),
                Some(event) = channels.disk.recv() => self.disk(event),
                Some(event) = channels.network.recv(), if is_telling => self.network(event),
                () = &mut patience, if is_patient => {
                    is_patient = false;
                    Ok(())
                }
                else => return,
            };
            self.note_failed_end(result);
        }
    }

    fn note_failed_end(&mut self, result: Result<(), LoopError>) {
        if let Err(error) = result {
            error!(error = %p2p_sync_folder::error_chain(&error), "Cannot finish pending work before shutdown");
            self.fatal = Some((None, p2p_sync_folder::error_chain(&error)));
        }
    }
}
