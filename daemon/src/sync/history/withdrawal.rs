//! Finds the ignored entries that a withdrawal covers, and removes their snapshots afterwards.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::sync::Arc;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::file_set::sqlite::is_database_size;
use p2p_sync_core::fold::Version;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_folder::file_set::remove_snapshot;
use p2p_sync_platform::ext::OsStrExt as _;

use super::History;
use super::events::Events;
use crate::store::StoreView;
use crate::sync::api::ControlError;
use crate::sync::api::files::{Withdrawable, WithdrawalScope};
use crate::sync::health::Report;

impl History {
    pub(crate) async fn withdrawable(
        self: &Arc<Self>,
        scope: WithdrawalScope,
    ) -> Result<Withdrawable, ControlError> {
        let (scope, root) = (Arc::new(scope), self.installer.folder().to_owned());
        let start = (Withdrawable::new(), Events::default());
        let found = self.fold_live(start, move |(found, events), view, path| {
            if !covers(&scope, path, true) && !covers(&scope, path, false) {
                return;
            }
            let Some(current) = view.path_state(path).and_then(|state| state.winner().cloned()) else {
                return;
            };
            let is_dir = current.node().is_some_and(Node::is_dir);
            if !covers(&scope, path, is_dir) {
                return;
            }
            let top = path.ancestors().filter(|dir| covers(&scope, dir, true)).min();
            let entry = found.entry(top.unwrap_or_else(|| path.clone())).or_default();
            entry.is_known = entry.is_known || (!is_dir && is_known(path, &scope.members, events, view));

            let exists = || {
                root.join(OsStr::from_bytes(path.as_bytes()))
                    .symlink_metadata()
                    .is_ok_and(|it| it.is_dir() == is_dir)
            };
            // A withdrawn file has no row when another member restores it.
            let was_deleted = || view.versions_of(path).iter().any(|it| it.entry.is_none());
            if view.installed(path).is_none() && !(was_deleted() && exists()) {
                return;
            }
            if !scope.include_missing && !exists() {
                entry.missing += u64::from(!is_dir);
            } else if is_dir {
                entry.dirs.push(path.clone());
            } else {
                entry.files.push(path.clone());
                entry
                    .undelivered
                    .extend((!scope.members.is_delivered(&current)).then(|| path.clone()));
            }
        });
        Ok(found.await?.0)
    }

    /// An open database is served from its snapshot, which needs no installed row.
    pub(super) async fn remove_snapshots(
        self: &Arc<Self>,
        paths: BTreeSet<RelPath>,
    ) -> Result<(), ControlError> {
        let sibling = self.old_versions.path().to_owned();
        self.query(move |view| {
            for path in paths.iter().filter(|path| view.installed(path).is_none()) {
                let versions = view.versions_of(path);
                let databases = versions
                    .iter()
                    .filter_map(Version::node)
                    .filter(|node| is_database_size(node.size()));
                for content in databases.filter_map(Node::content) {
                    if view.path_with_content(&content).is_none()
                        && let Err(error) = remove_snapshot(&sibling, &content)
                    {
                        tracing::warn!(%error, "Cannot remove the snapshot of a withdrawn database");
                    }
                }
            }
        })
        .await
    }
}

fn covers(scope: &WithdrawalScope, path: &RelPath, is_dir: bool) -> bool {
    let is_selected = |paths: &Vec<RelPath>| paths.iter().any(|it| it == path || path.is_below(it));
    scope.rules.is_ignored(path, is_dir) && scope.paths.as_ref().is_none_or(is_selected)
}

/// Returns whether another member has had a version of a file, under this name or an earlier one.
fn is_known(path: &RelPath, members: &Report, events: &mut Events, view: &StoreView) -> bool {
    let (mut names, mut seen) = (vec![path.clone()], BTreeSet::new());
    while let Some(name) = names.pop() {
        let versions = view.versions_of(&name);
        if versions.iter().any(|it| members.is_delivered(it)) {
            return true;
        }
        let former = versions.iter().filter_map(|it| events.moved_from(view, it.dot));
        names.extend(former.filter(|name| seen.insert(name.clone())));
    }
    false
}
