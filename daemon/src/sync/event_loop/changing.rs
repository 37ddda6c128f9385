//! Applies reloaded settings. They have already been validated and nothing here can fail, so a reload is
//! never partial.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::engine::{Fact, SyncEngine};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_folder::free_space::{Reserve, SharedReserve};
use p2p_sync_folder::ignore_rules::RuleSource;
use p2p_sync_folder::installer::Retention;
use tokio::sync::{mpsc, oneshot};

use super::{EventLoop, Transfers};
use crate::sync::api::{ControlError, ReplyTo};
use crate::sync::tasks::scan::ScanCommand;
use p2p_sync_daemon_network::NetworkCommand;
use p2p_sync_daemon_support::worker;
use p2p_sync_daemon_transfer::bandwidth::{Choice, Limits, Report};

/// Settings that can change while the daemon runs; each as in the `Options` that it started with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Changeable {
    /// Addresses to keep dialling.
    pub peers: Vec<String>,
    /// Whether devices of the local network receive this one's name and may request to join.
    pub lan_pairing: bool,
    /// The source of the ignore patterns. They apply from the next scan on.
    pub ignore: RuleSource,
    /// The retention of old versions.
    pub retention: Retention,
    /// A message for each limit that has two likely readings.
    pub ambiguous: Vec<String>,
    /// The space to leave free on the folder's file system.
    pub min_free: Reserve,
    /// Bytes of one author's events in the ledger above which there is a warning; 0: never.
    pub author_quota: u64,
    /// Whether a file is locked for as long as it is being changed.
    pub automatic_locks: bool,
    /// Whether a document is locked for as long as an office program has it open.
    pub document_locks: bool,
    /// How fast contents may travel.
    pub speed_limits: Limits,
}

/// A change of settings, and the sender that confirms it.
#[derive(Debug)]
pub(crate) struct Change {
    to: Changeable,
    done: oneshot::Sender<()>,
}

/// The loop's end of a [`Changer`].
pub(crate) type Changes = mpsc::Receiver<Change>;

/// Changes settings of a running daemon.
#[derive(Debug, Clone)]
pub(crate) struct Changer(mpsc::Sender<Change>);

impl Changer {
    pub(crate) fn new() -> (Self, Changes) {
        let (sender, changes) = mpsc::channel(1);
        (Self(sender), changes)
    }

    /// Puts settings in force, all of them; returns whether the daemon still runs to do so.
    pub(crate) async fn change(&self, to: Changeable) -> bool {
        let (done, is_done) = oneshot::channel();
        self.0.send(Change { to, done }).await.is_ok() && is_done.await.is_ok()
    }
}

/// The receivers of the settings that are not the engine's.
#[derive(Debug)]
pub(crate) struct Changing {
    /// The current settings.
    pub(crate) now: Changeable,
    pub(crate) reserve: SharedReserve,
    pub(crate) retention: worker::Sender<Retention>,
    pub(crate) document_locks: Arc<AtomicBool>,
}

impl Transfers {
    /// Applies the limits that a user chose, and replies with all limits. Another thread saves them, so the loop does not wait.
    pub(super) fn change_limits(&self, engine: &SyncEngine, choices: Vec<Choice>, reply: ReplyTo<Report>) {
        let members: Vec<DeviceId> = engine.status().peers.iter().map(|peer| peer.device).collect();
        let limiter = self.limits.limiter.clone();
        tokio::task::spawn_blocking(move || {
            let chosen = if choices.is_empty() {
                Ok(())
            } else {
                limiter.choose(choices)
            };
            let report = chosen.map(|()| limiter.report(&members));
            // The caller may have gone.
            let _ = reply.send(report.map_err(|source| ControlError::Write {
                path: limiter.path().to_owned(),
                source,
            }));
        });
    }
}

impl EventLoop {
    pub(super) fn change(&mut self, change: Change) {
        let Change { to, done } = change;
        self.record(Fact::Reconfigured {
            lan_pairing: to.lan_pairing,
            automatic_locks: to.automatic_locks,
        });
        let before = std::mem::replace(&mut self.services.changing.now, to.clone());
        let gone = before.peers.iter().filter(|address| !to.peers.contains(address));
        let new = to.peers.iter().filter(|address| !before.peers.contains(address));
        let gone = gone.cloned().map(|address| NetworkCommand::Forget { address });
        let new = new.cloned().map(|address| NetworkCommand::Dial { address });
        gone.chain(new).for_each(|command| self.services.send(command));
        self.services.changing.reserve.set(to.min_free);
        let document_locks = &self.services.changing.document_locks;
        document_locks.store(to.document_locks, Ordering::Relaxed);
        if before.retention != to.retention {
            // The thread ends only after this loop.
            let _ = self.services.changing.retention.send(to.retention);
        }
        self.transfers.limits.limiter.configure(to.speed_limits);
        if before.ignore != to.ignore {
            self.services.to_scan(ScanCommand::Rules(to.ignore));
        }
        self.services.status.send_modify(|status| {
            let status = Arc::make_mut(status);
            status.author_quota = to.author_quota;
        });
        // The caller may have gone.
        let _ = done.send(());
    }
}
