//! Changes in the daemon's own directory, which contains the conflict copies that cannot be placed next to their path.

use super::Change;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::io::Observed;
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Folder {
    /// Handles a change of a conflict copy in the daemon's own directory: its new content belongs to the user, and is not synced.
    pub(super) fn hidden_copy_changed(
        &mut self,
        path: &RelPath,
        have: Option<Installed>,
        after: Observed,
        draft: &mut Draft,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let Some(have) = have else { return };
        if have.entry.node == after.entry.node {
            let installed = Installed {
                entry: after.entry,
                fingerprint: after.fingerprint,
                ..have
            };
            self.record_installed(path, Some(installed), cx);
        } else {
            merge.discard_copy(Some(&have), draft, cx.store());
            self.record_installed(path, None, cx);
        }
        draft.adopted.push(path.clone());
    }

    /// Handles an unknown file at the path of a conflict copy in the daemon's own directory. Only a user who edited the copy when
    /// it was shown before puts a file there, so the file resolves the conflict: the version of the copy is discarded.
    pub(super) fn hidden_place_taken(
        &mut self,
        path: RelPath,
        change: Change,
        draft: &mut Draft,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let want = merge
            .want(&path, cx.store())
            .filter(|want| want.copy_of.is_some());
        let (Some(after), Some(want)) = (change.after, want) else {
            // The entry that recovery found installed there has been removed.
            self.record_installed(&path, None, cx);
            draft.adopted.push(path);
            return;
        };
        let is_other = after.entry.node != want.entry.node;
        if is_other
            && want
                .copy_of
                .as_ref()
                .is_some_and(|origin| !merge.replica.may_write(origin))
        {
            // This device may not discard the version.
            self.record_refused(&path, &after, cx);
            self.notify_rejected(&path, cx);
            draft.adopted.push(path);
            return;
        }
        let elsewhere = want
            .content()
            .and_then(|content| cx.view.path_with_content(&content));
        let elsewhere = elsewhere.and_then(|other| cx.store().installed(&other));
        if is_other && elsewhere.is_some_and(|copy| copy.copy_of == want.copy_of && copy.dots == want.dots) {
            // The copy is only about to inherit this name from the one that the user replaced. The entry makes way for it.
            self.record_unversioned(&path, &after, cx);
            draft.adopted.push(path);
            return;
        }
        let installed = Installed {
            entry: after.entry,
            fingerprint: after.fingerprint,
            dots: want.dots,
            copy_of: want.copy_of,
        };
        if installed.entry.node == want.entry.node {
            if let Some(manifest) = after.manifest {
                cx.pending.add_manifest(manifest);
            }
            self.record_installed(&path, Some(installed), cx);
        } else {
            merge.discard_copy(Some(&installed), draft, cx.store());
        }
        draft.adopted.push(path);
    }
}
