//! Finds the ignored entries that a withdrawal covers.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::sync::Arc;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::fold::Version;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_platform::ext::OsStrExt as _;

use super::events::Events;
use super::inventory::Inventory;
use crate::sync::api::ControlError;
use crate::sync::api::files::{IgnoredEntry, Withdrawable, WithdrawalScope};
use crate::sync::health::Report;
use p2p_sync_daemon_store::StoreView;

impl Inventory {
    pub(crate) async fn withdrawable(&self, scope: WithdrawalScope) -> Result<Withdrawable, ControlError> {
        let (scope, root) = (Arc::new(scope), self.source.installer.folder().to_owned());
        let start = (Withdrawable::new(), Events::default());
        let found = self.fold_live(start, move |(found, events), view, path| {
            if !covers(&scope, path, true) && !covers(&scope, path, false) {
                return;
            }
            let state = view.path_state(path).unwrap_or_default();
            // In a conflict, the version that the others lack need not be the winner.
            let lacked = state
                .standing()
                .find(|it| it.entry.is_some() && !scope.members.is_delivered(path, it));
            let Some(current) = lacked.or_else(|| state.winner()) else {
                return;
            };
            let is_dir = current.node().is_some_and(Node::is_dir);
            if !covers(&scope, path, is_dir) {
                return;
            }
            let top = path.ancestors().filter(|dir| covers(&scope, dir, true)).min();
            let entry = found.entry(top.unwrap_or_else(|| path.clone())).or_default();
            let is_known = || {
                view.versions_of(path)
                    .iter()
                    .any(|it| scope.members.is_delivered(path, it))
            };
            entry.has_shared_repository |= path.file_name() == b"HEAD" && is_known();

            let exists = || {
                root.join(OsStr::from_bytes(path.as_bytes()))
                    .symlink_metadata()
                    .is_ok_and(|it| it.is_dir() == is_dir)
            };
            // A withdrawn file has no row when another member restores it.
            let was_deleted = || view.versions_of(path).iter().any(|it| it.entry.is_none());
            if view.installed(path).is_none() && !(was_deleted() && exists()) {
                entry.lacks_commits |= path.components().any(|name| name == b".git");
                return;
            }
            if !exists() {
                entry.missing += u64::from(!is_dir);
                if !scope.include_missing {
                    return;
                }
            }
            if is_dir {
                entry.dirs.push(path.clone());
                entry.unsent_dirs.extend((!is_known()).then(|| path.clone()));
            } else {
                entry.files.push(path.clone());
                if !scope.members.is_delivered(path, current) {
                    let delivered = last_delivered(path, current, &scope.members, events, view);
                    note_change(
                        entry,
                        path,
                        current,
                        delivered.as_ref().and_then(Version::node),
                        view,
                    );
                }
            }
        });
        let mut found = found.await?.0;
        // Deletions are not cancelled, so a repository that was packed would be left without its objects.
        for entry in found.values_mut().filter(|entry| entry.has_shared_repository) {
            entry.unsent.clear();
        }
        Ok(found)
    }
}

fn covers(scope: &WithdrawalScope, path: &RelPath, is_dir: bool) -> bool {
    let is_selected = |paths: &Vec<RelPath>| paths.iter().any(|it| it == path || path.is_below(it));
    scope.rules.is_ignored(path, is_dir) && scope.paths.as_ref().is_none_or(is_selected)
}

/// Counts a file if the other members lack its content. One that was edited and renamed at once has no version to return to.
fn note_change(
    entry: &mut IgnoredEntry,
    path: &RelPath,
    current: &Version,
    delivered: Option<&Node>,
    view: &StoreView,
) {
    if delivered == current.node() {
        return;
    }
    entry.undelivered += 1;
    let earlier = view
        .versions_of(path)
        .into_iter()
        .filter(|it| delivered.is_some() && it.node() == delivered);
    let earlier = earlier.max_by_key(Version::order).map(|it| it.dot);
    if earlier.is_some() || delivered.is_none() {
        entry.unsent.insert(path.clone(), earlier);
    }
}

/// Returns the newest version of a file that another member has, under this name or an earlier one. One with the `current` content
/// comes first, because it may have been moved over another file.
fn last_delivered(
    path: &RelPath,
    current: &Version,
    members: &Report,
    events: &mut Events,
    view: &StoreView,
) -> Option<Version> {
    let (mut names, mut seen) = (vec![path.clone()], BTreeSet::new());
    let mut first = None;
    while let Some(name) = names.pop() {
        let (delivered, later): (Vec<_>, Vec<_>) = view
            .versions_of(&name)
            .into_iter()
            .partition(|it| members.is_delivered(&name, it));
        let last = delivered
            .into_iter()
            .max_by_key(Version::order)
            .filter(|it| it.entry.is_some());
        if last.as_ref().and_then(Version::node) == current.node() {
            return last;
        }
        first = first.or(last);
        let former = later.iter().filter_map(|it| events.moved_from(view, it.dot));
        names.extend(former.filter(|name| seen.insert(name.clone())));
    }
    first
}
