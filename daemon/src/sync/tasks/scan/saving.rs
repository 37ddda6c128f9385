//! Keeps copies of the saves that a scan finds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::Saves;
use tokio::sync::watch;

use super::copiers::Copiers;
use crate::sync::adapters::{Recorded, SharedStore};
use crate::sync::api::StatusSnapshot;

#[derive(Debug)]
pub(crate) struct Saving {
    pub(crate) saves: Arc<Saves>,
    pub(crate) store: Arc<SharedStore>,
    pub(crate) status: watch::Receiver<Arc<StatusSnapshot>>,
}

impl Saving {
    /// Copies the saves among the changes, and passes the changes to `publish`. If a member is connected, its download need not
    /// wait for the copies, and later saves need not wait for the large ones.
    pub(super) fn keep(
        &self,
        changes: Vec<LocalChange>,
        rules: &Rules,
        is_unfinished: &dyn Fn(&RelPath) -> bool,
        (copiers, stop): (&Copiers, &Arc<AtomicBool>),
        publish: impl FnOnce(Vec<LocalChange>),
    ) {
        // The scanner may not have the newest rules yet.
        let synced = changes.iter().filter(|it| !rules.is_ignored(&it.path, false));
        let record = |view: &StoreView| self.saves.record(synced, &Recorded(view), is_unfinished);
        let due = self.store.read(|view| view.together(record));
        let (saves, stop) = (Arc::clone(&self.saves), Arc::clone(stop));
        let copy = move |contents: &[_]| saves.copy(contents, &|| stop.load(Ordering::Relaxed));
        if !self.has_connected_member() {
            copy(&due);
            return publish(changes);
        }
        let ((small, large), copy_there) = (self.saves.split_by_size(&due), copy.clone());
        let is_split = !large.is_empty() && copiers.start(move || copy_there(&large)).is_ok();
        publish(changes);
        copy(if is_split { &small } else { &due });
    }

    fn has_connected_member(&self) -> bool {
        let status = Arc::clone(&self.status.borrow());
        let mut peers = status.engine.peers.iter();
        peers.any(|peer| peer.connected && Some(peer.device) != status.engine.device)
    }
}
