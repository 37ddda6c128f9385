//! Finds paths that another device has locked. A write there would only become a conflict copy.

use futures::future::try_join_all;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::RestoreJob;
use p2p_sync_proto::words::escape;
use tokio::sync::oneshot;

use super::{Ask, History};
use crate::sync::api::ControlError;
use crate::sync::api::history::RestoreProblem;

impl History {
    /// Returns the reason for refusing a write if another device has locked the path.
    pub(super) async fn lock_refusal(&self, path: RelPath) -> Result<Option<String>, ControlError> {
        let (reply, answer) = oneshot::channel();
        self.ask(Ask::Why { path, reply })?;
        let locks = answer.await.map_err(|_| ControlError::Stopping)??.report.locks;
        // A write waits for a lease to end, so only durable locks are refused.
        let lock = locks.iter().find(|lock| lock.durable && !lock.is_own);
        let Some(device) = lock.map(|lock| lock.holder) else {
            return Ok(None);
        };
        let (reply, answer) = oneshot::channel();
        self.ask(Ask::Name { device, reply })?;
        let name = answer.await.map_err(|_| ControlError::Stopping)?;
        Ok(Some(format!("it is locked by {}", escape(name.as_bytes()))))
    }

    /// Removes the jobs whose paths another device has locked, and returns them as problems.
    pub(super) async fn take_locked(
        &self,
        jobs: &mut Vec<RestoreJob>,
    ) -> Result<Vec<RestoreProblem>, ControlError> {
        let refusals = try_join_all(jobs.iter().map(|job| self.lock_refusal(job.path.clone()))).await?;
        let mut problems = Vec::new();
        for (job, refusal) in std::mem::take(jobs).into_iter().zip(refusals) {
            match refusal {
                Some(reason) => problems.push(RestoreProblem {
                    path: job.path,
                    not_at_hand: false,
                    reason,
                }),
                None => jobs.push(job),
            }
        }
        Ok(problems)
    }
}
