//! Writes to the folder like its user: the installer makes the change, and the scanner publishes it.

use std::sync::Arc;

use p2p_sync_core::engine::{InstallAction, InstallJob, StateView as _};
use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_folder::installer::RestoreOutcome;
use tokio::time::{Instant, sleep};

use super::settling::{ASK_AGAIN, PATIENCE};
use super::{Source, TRIES};
use crate::sync::api::ControlError;

impl Source {
    /// Puts files into the folder, with contents that are here, on other devices, or in `bytes`.
    pub(crate) async fn put_files(
        self: &Arc<Self>,
        bytes: Option<Arc<[u8]>>,
        mut jobs: Vec<InstallJob>,
    ) -> Result<(), ControlError> {
        for _ in 0..TRIES {
            let Some(path) = jobs.last().map(|job| job.path.clone()) else {
                return Ok(());
            };
            if let Some(bytes) = bytes.clone().filter(|bytes| !bytes.is_empty()) {
                let failed = |error: std::io::Error| ControlError::NotChanged {
                    path,
                    why: error.to_string(),
                };
                self.blocking(move |this| this.installer.provide(&bytes).map_err(failed))
                    .await?;
            }
            let mut held = Vec::new();
            for (content, size) in jobs.iter().filter_map(content_of) {
                held.push(self.get(content, size).await?);
            }
            let outcomes = self.change(std::mem::take(&mut jobs)).await?;
            drop(held);
            for (job, outcome) in outcomes {
                match outcome {
                    // An install took it.
                    RestoreOutcome::ContentMissing => jobs.push(job),
                    other => done(&job.path, other)?,
                }
            }
        }
        if jobs.is_empty() {
            return Ok(());
        }
        Err(ControlError::TakenAway)
    }

    pub(crate) async fn change(
        &self,
        jobs: Vec<InstallJob>,
    ) -> Result<Vec<(InstallJob, RestoreOutcome)>, ControlError> {
        let outcomes = self.handle.change_files(jobs.clone()).await?;
        let outcomes = outcomes.map_err(ControlError::Read)?;
        Ok(jobs.into_iter().zip(outcomes).collect())
    }

    /// Waits briefly until the ledger has `node` at `path` and none of the `gone` entries, so that the next query shows the change.
    pub(crate) async fn recorded(
        self: &Arc<Self>,
        path: &RelPath,
        gone: &[RelPath],
        node: Option<Node>,
    ) -> Result<(), ControlError> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let (path, gone, node) = (path.clone(), gone.to_vec(), node.clone());
            let is_recorded = self.blocking(move |this| {
                this.read(|view| {
                    let state = view.path_state(&path).unwrap_or_default();
                    let stands = state.winner().and_then(Version::node);
                    let is_shown = |copy: &RelPath| {
                        view.installed(copy).is_some() || state.shown.iter().any(|(name, _)| name == copy)
                    };
                    Ok(!gone.iter().any(is_shown) && node.is_none_or(|node| stands == Some(&node)))
                })
            });
            if is_recorded.await? || Instant::now() >= deadline {
                return Ok(());
            }
            sleep(ASK_AGAIN).await;
        }
    }
}

pub(crate) fn done(path: &RelPath, outcome: RestoreOutcome) -> Result<(), ControlError> {
    let path = path.clone();
    match outcome {
        RestoreOutcome::Done => Ok(()),
        RestoreOutcome::ContentMissing => Err(ControlError::TakenAway),
        RestoreOutcome::Failed(why) => Err(ControlError::NotChanged { path, why }),
    }
}

/// Returns the content that a job needs in the temporary directory.
fn content_of(job: &InstallJob) -> Option<(ContentHash, u64)> {
    match &job.action {
        InstallAction::Put { entry, .. } => match entry.node {
            Node::File {
                content,
                size: size @ 1..,
            } => Some((content, size)),
            _ => None,
        },
        _ => None,
    }
}
