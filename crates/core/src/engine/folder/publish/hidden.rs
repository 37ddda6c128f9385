//! Changes in the daemon's own directory, which contains the conflict copies that cannot be placed next to their path.

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::Observed;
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
        global: &GlobalState,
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
            global.discard_copy(Some(&have), draft, cx.store());
            self.record_installed(path, None, cx);
        }
        draft.adopted.push(path.clone());
    }

    /// Handles an unknown entry at the path of a conflict copy in the daemon's own directory. It makes way for the copy: names pass
    /// from one copy to the next, so nothing shows that the user has seen the version that is wanted there.
    pub(super) fn hidden_path_taken(
        &mut self,
        path: RelPath,
        change: Change,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let want = global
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
                .is_some_and(|origin| !global.replica.may_write(origin))
        {
            // This device may not change the path, so the entry is a refused change.
            self.record_refused(&path, &after, cx);
            self.notify_rejected(&path, cx);
            draft.adopted.push(path);
            return;
        }
        if is_other {
            self.record_unversioned(&path, &after, cx);
        } else {
            if let Some(manifest) = after.manifest {
                cx.pending.add_manifest(manifest);
            }
            let installed = Installed {
                entry: after.entry,
                fingerprint: after.fingerprint,
                dots: want.dots,
                copy_of: want.copy_of,
            };
            self.record_installed(&path, Some(installed), cx);
        }
        draft.adopted.push(path);
    }
}
