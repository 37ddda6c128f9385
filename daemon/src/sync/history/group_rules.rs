//! Fetches the current versions of the group's ignore file, and stores them where the rules are read from.

use std::io::{self, Read as _};
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_folder::ignore_rules::GroupVersions;
use tokio::sync::watch;

use super::source::Source;
use crate::sync::api::ControlError;
use p2p_sync_daemon_support::backoff::next_wait;

/// The first and the longest delay before a missing version is requested again.
const RETRY_MIN: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(10);
/// The number of stored versions above which superseded ones are removed although a current one is missing.
const MAX_STORED: usize = 64;

/// The versions that the engine wants stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CurrentRules {
    pub(crate) versions: Vec<(ContentHash, u64)>,
    /// Whether superseded rule files are kept.
    pub(crate) keeps_old: bool,
}

/// Stores the versions of the group's ignore file.
#[derive(Debug, Clone)]
pub(crate) struct GroupRules {
    pub(super) source: Arc<Source>,
}

impl GroupRules {
    /// Starts a task that keeps the stored versions equal to `current`, until its sender is dropped.
    pub(crate) fn follow(&self, mut current: watch::Receiver<CurrentRules>) {
        let source = Arc::downgrade(&self.source);
        tokio::spawn(async move {
            let mut wait = RETRY_MIN;
            while let Some(this) = source.upgrade().map(|source| Self { source }) {
                let CurrentRules { versions, keeps_old } = current.borrow_and_update().clone();
                let failure = this.store_versions(versions, !keeps_old).await.err();
                let reason = failure.as_ref().map(|error| p2p_sync_folder::error_chain(error));
                this.source.handle.report_missing_group_rules(reason);
                drop(this);
                tokio::select! {
                    changed = current.changed() => match changed {
                        Ok(()) => wait = RETRY_MIN,
                        Err(_) => return,
                    },
                    () = tokio::time::sleep(wait), if failure.is_some() => wait = next_wait(wait, RETRY_MAX),
                }
            }
        });
    }

    async fn store_versions(
        &self,
        versions: Vec<(ContentHash, u64)>,
        prunes: bool,
    ) -> Result<(), ControlError> {
        let stored = self.with_group_versions(GroupVersions::read).await?;
        let mut result = Ok(());
        for (content, size) in &versions {
            if !stored.contains_key(content) {
                result = result.and(self.store_version(*content, *size).await);
            }
        }
        // A superseded version applies until its successor does.
        let current: Vec<ContentHash> = versions.into_iter().map(|(content, _)| content).collect();
        if ((prunes && result.is_ok()) || stored.len() > MAX_STORED)
            && stored.keys().any(|old| !current.contains(old))
        {
            self.with_group_versions(move |store| store.retain(&current))
                .await?;
            self.source.handle.reload_rules();
        }
        result
    }

    async fn store_version(&self, content: ContentHash, size: u64) -> Result<(), ControlError> {
        let (file, _, _held) = self.source.open(content, size).await?;
        self.with_group_versions(move |store| {
            let mut text = Vec::new();
            file.take(size).read_to_end(&mut text)?;
            if ContentHash::of(&text) != content {
                return Err(io::Error::other("the file changed while it was read"));
            }
            store.add(&text)
        })
        .await?;
        self.source.handle.reload_rules();
        Ok(())
    }

    async fn with_group_versions<T: Send + 'static>(
        &self,
        act: impl FnOnce(&GroupVersions) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ControlError> {
        self.source
            .blocking(move |source| {
                let path = source.installer.folder().to_owned();
                act(&GroupVersions::of(&path)).map_err(|source| ControlError::Io { path, source })
            })
            .await
    }
}
