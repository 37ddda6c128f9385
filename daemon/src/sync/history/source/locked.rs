//! Finds paths that a command must not write. Under another device's lock, the result would only become a conflict copy. A
//! withheld file would become an old version, whose restore publishes it. Without a required lock, the result would stay local.

use std::sync::Arc;

use p2p_sync_core::engine::rewind::Reason;
use p2p_sync_core::engine::{Cause, StateView as _};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_proto::words::escape;

use super::Source;
use crate::sync::api::{ControlError, WITHHELD_REASON};

pub(crate) const WITHHELD: &str = "it is withheld as possibly private; first move it away, or release it";

impl Source {
    /// Fails if a write of `node` is refused. For a merge, the engine checks everything but required locks.
    pub(crate) async fn check_write(
        self: &Arc<Self>,
        path: RelPath,
        node: &Node,
        is_merge: bool,
    ) -> Result<(), ControlError> {
        match self.write_refusal(path.clone(), node).await? {
            Some(why) if !is_merge || why == Reason::NeedsLock => Err(ControlError::NotChanged {
                path,
                why: why.to_string(),
            }),
            _ => Ok(()),
        }
    }

    /// Returns the reason for refusing a write of `node`, if there is one.
    async fn write_refusal(
        self: &Arc<Self>,
        path: RelPath,
        node: &Node,
    ) -> Result<Option<Reason>, ControlError> {
        let report = self.handle.why(path).await?.report;
        if matches!(&report.cause, Cause::Parked { reason: Some(reason), .. } if reason == WITHHELD_REASON) {
            return Ok(Some(Reason::Refused(WITHHELD.to_owned())));
        }
        // A write waits for a lease to end, so only durable locks are refused.
        let lock = report.locks.iter().find(|lock| lock.durable && !lock.is_own);
        let Some(device) = lock.map(|lock| lock.holder) else {
            if !report.needs_lock {
                return Ok(None);
            }
            // Neither a new file nor discarding an unpublished edit needs the lock.
            let installed = self.query(move |view| view.installed(&report.path)).await?;
            let is_change = installed.is_some_and(|row| row.copy_of.is_none() && row.entry.node != *node);
            return Ok(is_change.then_some(Reason::NeedsLock));
        };
        let name = self.handle.device_name(device).await?;
        Ok(Some(Reason::Refused(format!(
            "it is locked by {}",
            escape(name.as_bytes())
        ))))
    }
}
