//! Finds paths that a command must not write. Under another device's lock, the result would only become a conflict copy. A
//! withheld file would become an old version, whose restore publishes it.

use futures::future::try_join_all;
use p2p_sync_core::engine::Cause;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::RestoreJob;
use p2p_sync_proto::words::escape;
use tokio::sync::oneshot;

use super::{Ask, History};
use crate::sync::api::history::RestoreProblem;
use crate::sync::api::{ControlError, WITHHELD_REASON};

pub(super) const WITHHELD: &str = "it is withheld; move it away first, or run: syncctl ignore release PATH";

impl History {
    /// Returns the reason for refusing a write if the path is withheld, or locked by another device.
    pub(super) async fn write_refusal(&self, path: RelPath) -> Result<Option<String>, ControlError> {
        let (reply, answer) = oneshot::channel();
        self.ask(Ask::Why { path, reply })?;
        let report = answer.await.map_err(|_| ControlError::Stopping)??.report;
        if matches!(&report.cause, Cause::Parked { reason: Some(reason), .. } if reason == WITHHELD_REASON) {
            return Ok(Some(WITHHELD.to_owned()));
        }
        // A write waits for a lease to end, so only durable locks are refused.
        let lock = report.locks.iter().find(|lock| lock.durable && !lock.is_own);
        let Some(device) = lock.map(|lock| lock.holder) else {
            return Ok(None);
        };
        let (reply, answer) = oneshot::channel();
        self.ask(Ask::Name { device, reply })?;
        let name = answer.await.map_err(|_| ControlError::Stopping)?;
        Ok(Some(format!("it is locked by {}", escape(name.as_bytes()))))
    }

    /// Removes the jobs whose writes are refused, and returns them as problems.
    pub(super) async fn take_refused(
        &self,
        jobs: &mut Vec<RestoreJob>,
    ) -> Result<Vec<RestoreProblem>, ControlError> {
        let refusals = try_join_all(jobs.iter().map(|job| self.write_refusal(job.path.clone()))).await?;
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
