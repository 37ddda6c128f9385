//! Counts the shared files that this device has, and those that it leaves out.

use std::sync::Arc;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::fold::Version;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::folder::LocalSize;
use p2p_sync_folder::ignore_rules::{Pattern, Place};

use super::History;
use crate::network::Omitted;
use crate::store::StoreView;
use crate::sync::api::ControlError;

/// The paths of one query, for which other readers wait.
const PAGE: usize = 1_000;

impl History {
    pub(super) async fn local_size(self: &Arc<Self>) -> Result<LocalSize, ControlError> {
        let mut size = self.query(installed_size).await?;
        let of_group = |pattern: &Pattern| matches!(pattern.place, Place::Group(_));
        if let Ok(rules) = self.ignore_rules().await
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

    pub(crate) async fn count_omitted(
        self: &Arc<Self>,
        filter: impl Fn(&RelPath) -> bool + Clone + Send + 'static,
    ) -> Result<Omitted, ControlError> {
        let (mut omitted, mut after) = (Omitted::default(), None);
        loop {
            let filter = filter.clone();
            (omitted, after) = self
                .query(move |view| add_page(view, filter, omitted, after))
                .await?;
            if after.is_none() {
                return Ok(omitted);
            }
        }
    }
}

/// Returns the new sum, and the last path unless the end was reached.
fn add_page(
    view: &StoreView,
    filter: impl Fn(&RelPath) -> bool,
    mut sum: Omitted,
    mut after: Option<RelPath>,
) -> (Omitted, Option<RelPath>) {
    for _ in 0..PAGE {
        after = view.next_live_below(None, after.as_ref());
        let Some(path) = &after else { break };
        if view.installed(path).is_none_or(|row| row.is_set_aside())
            && filter(path)
            && let Some(state) = view.path_state(path)
            && let Some(node) = state
                .winner()
                .and_then(Version::node)
                .filter(|node| !node.is_dir())
        {
            sum.files += 1;
            sum.bytes = sum.bytes.saturating_add(node.size());
        }
    }
    (sum, after)
}

fn installed_size(view: &StoreView) -> LocalSize {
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
