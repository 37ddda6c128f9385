//! Counts the shared files that this device has, and those that it leaves out.

use std::sync::Arc;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::fold::Version;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::backlog::{BacklogQuery, Backlogs};
use p2p_sync_daemon_api::folder::LocalSize;
use p2p_sync_folder::ignore_rules::{Pattern, Place};

use super::source::Source;
use crate::sync::api::ControlError;
use crate::sync::health::Report;
use p2p_sync_daemon_network::Omitted;
use p2p_sync_daemon_store::StoreView;

/// The paths of one query, for which other readers wait.
const PAGE: usize = 1_000;
const MAX_NAMED: usize = 20;

/// Counts the files of the ledger by their state on this device.
#[derive(Debug, Clone)]
pub(crate) struct Inventory {
    pub(super) source: Arc<Source>,
}

impl Inventory {
    /// Counts the changes that the members of a report have not confirmed.
    pub(crate) async fn backlogs(
        &self,
        report: Arc<Report>,
        query: BacklogQuery,
    ) -> Result<Backlogs, ControlError> {
        self.source.query(move |view| report.backlogs(view, &query)).await
    }

    /// Counts the synced files on this device, and their bytes.
    pub(crate) async fn local_size(&self) -> Result<LocalSize, ControlError> {
        let mut size = self.source.query(installed_size).await?;
        let of_group = |pattern: &Pattern| matches!(pattern.place, Place::Group(_));
        if let Ok(rules) = self.source.handle.ignore_rules().await
            && rules.patterns().iter().any(of_group)
        {
            let ignored = self
                .count_omitted(move |path| {
                    rules.is_ignored(path, false) && rules.decider(path, false).is_some_and(of_group)
                })
                .await?;
            size.group_ignored = (ignored.files, ignored.bytes);
        }
        Ok(size)
    }

    /// Lists the first ignored files that the ledger has, and counts all. Asks the rules, not the
    /// installed rows, which learn of a new rule only gradually.
    pub(crate) async fn ignored_but_recorded(&self) -> Result<(Vec<RelPath>, u64), ControlError> {
        let rules = self.source.handle.ignore_rules().await?;
        self.fold_live((Vec::new(), 0), move |(named, total), view, path| {
            if rules.is_ignored(path, false) && file_size(view, path).is_some() {
                named.extend((named.len() < MAX_NAMED).then(|| path.clone()));
                *total += 1;
            }
        })
        .await
    }

    pub(crate) async fn count_omitted(
        &self,
        filter: impl Fn(&RelPath) -> bool + Clone + Send + 'static,
    ) -> Result<Omitted, ControlError> {
        self.fold_live(Omitted::default(), move |sum, view, path| {
            if filter(path)
                && view.installed(path).is_none_or(|row| row.is_set_aside())
                && let Some(size) = file_size(view, path)
            {
                sum.files += 1;
                sum.bytes = sum.bytes.saturating_add(size);
            }
        })
        .await
    }

    /// Visits every live path of the ledger.
    pub(super) async fn fold_live<T: Send + 'static>(
        &self,
        mut sum: T,
        add: impl Fn(&mut T, &StoreView, &RelPath) + Clone + Send + 'static,
    ) -> Result<T, ControlError> {
        let mut after = None;
        loop {
            let add = add.clone();
            let page = move |view: &StoreView| {
                for _ in 0..PAGE {
                    after = view.next_live_below(None, after.as_ref());
                    let Some(path) = &after else { break };
                    add(&mut sum, view, path);
                }
                (sum, after)
            };
            (sum, after) = self.source.query(page).await?;
            if after.is_none() {
                return Ok(sum);
            }
        }
    }
}

/// Returns the size of a live file; `None` for a directory.
fn file_size(view: &StoreView, path: &RelPath) -> Option<u64> {
    let state = view.path_state(path)?;
    let node = state.winner().and_then(Version::node)?;
    (!node.is_dir()).then(|| node.size())
}

pub(crate) fn installed_size(view: &StoreView) -> LocalSize {
    let (mut size, mut after) = (LocalSize::default(), None);
    loop {
        let page = view.installed_after(after.as_ref(), PAGE);
        if page.is_empty() {
            return size;
        }
        for (path, row) in page {
            if row.copy_of.is_none() && !row.is_set_aside() {
                let is_dir = row.entry.node.is_dir();
                size.directories += u64::from(is_dir);
                size.files += u64::from(!is_dir);
                size.bytes = size.bytes.saturating_add(row.entry.node.size());
            }
            after = Some(path);
        }
    }
}
