//! Finds the ignored entries that a withdrawal covers.

use std::ffi::OsStr;
use std::sync::Arc;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::History;
use crate::sync::api::ControlError;
use crate::sync::api::files::{Withdrawable, WithdrawalScope};

impl History {
    /// Leaves out what the user has deleted here, because the other devices may have its last copies.
    pub(crate) async fn withdrawable(
        self: &Arc<Self>,
        scope: WithdrawalScope,
    ) -> Result<Withdrawable, ControlError> {
        let (scope, root) = (Arc::new(scope), self.installer.folder().to_owned());
        self.fold_live(Withdrawable::default(), move |found, view, path| {
            let WithdrawalScope {
                rules,
                paths,
                unconfirmed_by,
            } = &*scope;
            let is_selected = |path: &RelPath| {
                paths
                    .as_ref()
                    .is_none_or(|paths| paths.iter().any(|it| it == path || path.is_below(it)))
            };
            if !(rules.is_ignored(path, true) || rules.is_ignored(path, false)) || !is_selected(path) {
                return;
            }
            let Some(row) = view.installed(path) else { return };
            let is_dir = row.entry.node.is_dir();
            let is_delivered = || {
                unconfirmed_by
                    .as_ref()
                    .is_some_and(|members| view.versions_of(path).iter().any(|it| members.is_delivered(it)))
            };
            let exists = || {
                root.join(OsStr::from_bytes(path.as_bytes()))
                    .symlink_metadata()
                    .is_ok_and(|it| it.is_dir() == is_dir)
            };
            if !rules.is_ignored(path, is_dir) || is_delivered() || !exists() {
                return;
            }
            found.paths.insert(path.clone());
            if !is_dir {
                let top = path
                    .ancestors()
                    .filter(|dir| rules.is_ignored(dir, true) && is_selected(dir))
                    .min();
                *found
                    .files
                    .entry(top.unwrap_or_else(|| path.clone()))
                    .or_default() += 1;
            }
        })
        .await
    }
}
