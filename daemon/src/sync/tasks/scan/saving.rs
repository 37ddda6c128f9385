//! Keeps copies of the saves that a scan finds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::Saves;
use tokio::sync::watch;

use crate::sync::adapters::SharedStore;
use crate::sync::api::StatusSnapshot;

#[derive(Debug, Clone)]
pub(crate) struct Saving {
    pub(crate) saves: Arc<Saves>,
    pub(crate) store: Arc<SharedStore>,
    pub(crate) status: watch::Receiver<Arc<StatusSnapshot>>,
}

impl Saving {
    /// Copies the saves among the changes, and passes the changes to `publish`. If a member is connected, its download need not
    /// wait for the copies.
    pub(super) fn keep(
        &self,
        changes: Vec<LocalChange>,
        rules: &Rules,
        is_unfinished: &dyn Fn(&RelPath) -> bool,
        stop: &AtomicBool,
        publish: impl FnOnce(Vec<LocalChange>),
    ) {
        // The scanner may not have the newest rules yet.
        let synced = changes.iter().filter(|it| !rules.is_ignored(&it.path, false));
        let due = self.saves.record(synced, &*self.store, is_unfinished);
        let copy = || self.saves.copy(&due, &|| stop.load(Ordering::Relaxed));
        let status = Arc::clone(&self.status.borrow());
        if status
            .engine
            .peers
            .iter()
            .any(|peer| peer.connected && Some(peer.device) != status.engine.device)
        {
            publish(changes);
            copy();
        } else {
            copy();
            publish(changes);
        }
    }
}
