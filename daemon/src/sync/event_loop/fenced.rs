//! Warns about this run's last save that became a conflict copy under another device's lock.

use p2p_sync_core::engine::{Notification, StateView as _};
use p2p_sync_proto::words::escape;

use super::EventLoop;
use crate::sync::api::Warning;

impl EventLoop {
    pub(super) fn note_fenced(&mut self, notification: &Notification) {
        if let Notification::ConflictCopy { path, .. } = notification
            && let Some(holder) = self.engine.fenced_by(path, &self.services.view)
        {
            self.fenced = Some((path.clone(), holder));
        }
    }

    pub(super) fn fenced_warning(&self) -> Option<Warning> {
        let (copy, holder) = self.fenced.as_ref().filter(|_| self.fatal.is_none())?;
        let path = self.services.view.copy_origin(copy)?;
        Some(Warning {
            code: "SAVED_UNDER_LOCK",
            message: format!(
                "{} had locked {path}, so your save is in {copy}",
                escape(holder.as_bytes())
            ),
        })
    }
}
