//! Warns about this run's last save that became a conflict copy under another device's lock.

use p2p_sync_core::engine::{Notification, StateView as _, SyncEngine};
use p2p_sync_proto::words::escape;

use super::Notices;
use crate::sync::api::{Warning, warning};
use p2p_sync_daemon_store::StoreView;

impl Notices {
    pub(super) fn note_fenced(&mut self, engine: &SyncEngine, view: &StoreView, notification: &Notification) {
        if let Notification::ConflictCopy { path, .. } = notification
            && let Some(holder) = engine.fenced_by(path, view)
        {
            self.fenced = Some((path.clone(), holder));
        }
    }

    pub(super) fn fenced_warning(&self, view: Option<&StoreView>) -> Option<Warning> {
        let (copy, holder) = self.fenced.as_ref()?;
        let path = view?.copy_origin(copy)?;
        Some(warning!(
            SAVED_UNDER_LOCK,
            "{} had locked {path}, so your save is in {copy}",
            escape(holder.as_bytes())
        ))
    }
}
