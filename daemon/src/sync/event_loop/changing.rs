//! Applies reloaded settings. They have already been validated and nothing here can fail, so a reload is
//! never partial.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::engine::{Fact, SyncEngine};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_folder::free_space::SharedReserve;
use p2p_sync_folder::installer::Retention;
use tokio::sync::watch;

use super::{EventLoop, Transfers};
use crate::config::Settings;
use crate::sync::api::{ControlError, ReplyTo};
use crate::sync::tasks::scan::ScanCommand;
use p2p_sync_daemon_network::NetworkCommand;
use p2p_sync_daemon_support::worker;
use p2p_sync_daemon_transfer::bandwidth::{Choice, Report};

/// The receivers of the settings that are not the engine's.
#[derive(Debug)]
pub(crate) struct Changing {
    /// The current settings.
    pub(crate) now: Arc<Settings>,
    /// Reports applied settings to the device. A failed loop applies none, and drops this.
    pub(crate) confirm: Option<watch::Sender<Arc<Settings>>>,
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
    pub(super) fn change(&mut self, reloads: &mut watch::Receiver<Arc<Settings>>) {
        let to = reloads.borrow_and_update().clone();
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
        document_locks.store(to.locks_documents(), Ordering::Relaxed);
        if before.retention() != to.retention() {
            // The thread ends only after this loop.
            let _ = self.services.changing.retention.send(to.retention());
        }
        self.transfers.limits.limiter.configure(to.speed_limits.clone());
        if before.rule_source() != to.rule_source() {
            self.services.to_scan(ScanCommand::Rules(to.rule_source()));
        }
        self.services.status.send_modify(|status| {
            let status = Arc::make_mut(status);
            status.author_quota = to.author_quota;
        });
        if let Some(confirm) = &self.services.changing.confirm {
            confirm.send_replace(to);
        }
    }
}
