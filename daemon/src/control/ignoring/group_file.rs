//! Ensures that an edit of the group's ignore file can be published. If it stayed local or became a conflict copy, the other
//! devices would go on sharing the files that it ignores.

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::rule_files::patterns;
use p2p_sync_folder::ignore_rules::GROUP_FILE;
use p2p_sync_proto::words::device_text;
use p2p_sync_proto::{reason, v1};
use tonic::Status;

use super::RuleEditor;
use crate::control::convert;
use crate::control::locks::LockClient;
use crate::control::status::{cannot_run, refused};

/// Ends the lock of an edit that was interrupted.
const LOCK_FOR: Duration = Duration::from_secs(60);

fn locked_path() -> v1::LockedPath {
    v1::LockedPath {
        path: GROUP_FILE.into(),
        directory: false,
    }
}

impl RuleEditor {
    /// Runs [`Self::write`], under a lock if the file requires one.
    pub(super) async fn edit(
        &self,
        locks: &LockClient,
        of_group: bool,
        added: &[String],
        removed: &[String],
        write: impl FnOnce(&Path) -> io::Result<bool> + Send + 'static,
    ) -> Result<bool, Status> {
        let took_lock = of_group
            && match self.prepare_group_edit(locks).await {
                Ok(took_lock) => took_lock,
                Err(_) if self.is_in_effect(added, removed).await? => return Ok(false),
                Err(error) => return Err(error),
            };
        let written = self.write(of_group, added, removed, write).await;
        if took_lock {
            let path = Some(locked_path());
            // The edit is in effect, so it must not be reported as failed.
            if let Err(error) = locks.release(path).await {
                tracing::warn!("The lock on {GROUP_FILE} is left to expire: {}", error.message());
            }
        }
        written
    }

    /// Returns whether the group's rules already are as requested, as when a setup script runs on every device.
    async fn is_in_effect(&self, added: &[String], removed: &[String]) -> Result<bool, Status> {
        self.current().await?;
        let text = self.text(true).await?;
        let has = |pattern: &String| patterns(&text).any(|(_, line)| line == pattern);
        Ok(added.len() + removed.len() > 0 && added.iter().all(has) && !removed.iter().any(has))
    }

    /// Fails unless this device can publish the file. Returns whether it took a lock for that.
    async fn prepare_group_edit(&self, locks: &LockClient) -> Result<bool, Status> {
        let path = RelPath::parse(GROUP_FILE).map_err(|error| cannot_run(&error.to_string()))?;
        self.0.handle.may_change_group_rules(path.clone()).await?;
        let report = self.0.why(path).await?.report;
        if let Some(lock) = report.locks.iter().find(|lock| lock.durable && !lock.is_own) {
            let holder = device_text(&convert::named(lock.holder, &self.0.status()));
            let why =
                format!("The rules were not changed, because their file {GROUP_FILE} is locked by {holder}");
            return Err(refused(reason::LOCKED, why));
        }
        if !(report.needs_lock && report.present) {
            return Ok(false);
        }
        if report.paused {
            let why = "The rules were not changed, because this folder requires locks and is paused. Resume it first";
            return Err(refused(reason::LOCKED, why.to_owned()));
        }
        let request = v1::AcquireLockRequest {
            path: Some(locked_path()),
            until: Some((SystemTime::now() + LOCK_FOR).into()),
            note: "Changing the ignore rules".to_owned(),
            wait: None,
        };
        locks.acquire(request).await.map_err(|error| {
            let why = format!(
                "The rules were not changed, because this folder requires locks. {}",
                error.message()
            );
            refused(reason::LOCKED, why)
        })?;
        Ok(true)
    }
}
