//! The marks by which a mount learns that its caches are outdated.
//!
//! Invariant: no purge is carried out while a client may rely on an earlier purge mark. A mark comes with a short lease, a purge
//! starts only after all leases have expired, and none is granted until it is done.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::engine::BatchNo;
use p2p_sync_core::engine::purging::{PurgeJob, PurgeReport, PurgeStage};
use p2p_sync_core::ids::DeviceId;
use tokio::time::Instant;

use super::EventLoop;
use crate::sync::api::{ControlError, other_members};
use crate::sync::handle::LoopHandle;

/// How long a client may rely on a purge mark, and so the longest delay of a purge.
const LEASE: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(crate) struct Marks {
    /// Changes whenever a purge is ordered, or carried out on any device.
    pub(crate) purge: u64,
    pub(crate) lease: Duration,
    /// The store's last batch in this run; `None` while one is being written.
    pub(crate) batch: Option<BatchNo>,
}

/// The time at which the last lease expires.
#[derive(Debug)]
pub(super) struct Leases(Instant);

impl Default for Leases {
    /// The previous run may have just granted one.
    fn default() -> Self {
        Self(Instant::now() + LEASE)
    }
}

impl LoopHandle {
    pub(crate) async fn marks(&self) -> Result<Marks, ControlError> {
        self.run(|this| Ok(this.marks())).await
    }
}

impl EventLoop {
    /// Starts a purge once all leases have expired.
    pub(super) fn start_purge(&self, job: PurgeJob) {
        let (versions, expiry) = (Arc::clone(&self.services.versions), self.callers.leases.0);
        tokio::spawn(async move {
            tokio::time::sleep_until(expiry).await;
            versions.start_purge(job);
        });
    }

    fn marks(&mut self) -> Marks {
        let status = Arc::clone(&self.services.status.borrow());
        let connected = other_members(&status.engine).filter(|peer| peer.connected);
        let connected: Vec<_> = connected.map(|peer| peer.device).collect();
        let (mut hasher, mut lease) = (DefaultHasher::new(), LEASE);
        for purge in self.engine.purges() {
            (purge.id.as_bytes(), purge.stage as u8, purge.confirmed.len()).hash(&mut hasher);
            if is_in_progress(&purge, self.engine.device(), &connected) {
                lease = Duration::ZERO;
            }
        }
        self.callers.leases.0 = self.callers.leases.0.max(Instant::now() + lease);
        Marks {
            purge: hasher.finish(),
            lease,
            batch: (self.submitted == self.durable).then_some(self.durable),
        }
    }
}

/// Returns whether a source of reads may erase contents at any moment: this device, its vault or a connected member.
fn is_in_progress(purge: &PurgeReport, me: DeviceId, connected: &[DeviceId]) -> bool {
    let is_running_here = match purge.stage {
        PurgeStage::Pending | PurgeStage::Approved => true,
        PurgeStage::Held | PurgeStage::Rejected => false,
        PurgeStage::Erased => purge.waiting.contains(&me),
    };
    is_running_here || connected.iter().any(|device| purge.waiting.contains(device))
}
