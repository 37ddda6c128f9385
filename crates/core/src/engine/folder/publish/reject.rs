//! Changes that this device's role, or the receive-only mode, does not let it make.
//!
//! They are not published. The group's version at the path is restored, and the edited file is kept as an old version; unless the
//! folder is receive-only, also [beside its path](crate::engine::folder::unaccepted). A file at a path where the group has nothing is
//! left alone, and checked again when the role changes.

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::own_events::source_copy;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::global::GlobalState;
use crate::engine::io::{Notification, Observed};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The number of reverted edits that the status can name.
const MAX_REVERTED_EDITS: usize = 20;

impl Folder {
    /// Handles a change that this device may not publish; returns `false` if it may.
    pub(super) fn reject(
        &mut self,
        path: &RelPath,
        change: &Change,
        have: Option<&Installed>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> bool {
        let origin = have.and_then(|have| have.copy_of.as_ref());
        // Giving up a copy is a change of its origin only, not of the path where the copy is shown.
        let is_of_origin = origin.is_some() && (path.is_own() || change.after.is_none());
        if global.replica.may_write(origin.unwrap_or(path))
            && (is_of_origin || global.replica.may_write(path))
        {
            return false;
        }
        let wanted = global.want(path, cx.store()).is_some();
        let known = change.after.as_ref().map(|after| after.fingerprint);
        // A file that was left alone may have become the group's in the meantime, and have been deleted from it again.
        let is_news = wanted || have.is_some();
        if !is_news && known.is_some() && self.local_only.entries().get(path) == known.as_ref() {
            return true;
        }
        self.local_only.remove(path);
        if let Some(copy) = change
            .after()
            .and_then(|file| source_copy(path, file, cx.store()))
            && !self.work.is_busy(&copy)
        {
            // Without its row, the copy is restored instead of discarded.
            self.unaccepted.note_refused_deletion(&copy, cx.store());
            self.replace_row(&copy, None, global, cx);
        }
        match &change.after {
            Some(after) if wanted => {
                if after.entry.node.content().is_some()
                    && have.is_some_and(|have| !has_same_content(have, after))
                {
                    self.reverted_edits.retain(|known| known != path);
                    self.reverted_edits.insert(0, path.clone());
                    self.reverted_edits.truncate(MAX_REVERTED_EDITS);
                }
                self.record_refused(path, after, cx);
            }
            // A change of its date or mode, as through a hard link, does not make a deleted file the user's own.
            Some(after) if have.is_some_and(|have| has_same_content(have, after)) => {
                self.record_refused(path, after, cx);
            }
            Some(after) => {
                self.local_only.insert(path, after.fingerprint);
                self.forget_row(path, have, cx);
            }
            None => {
                self.unaccepted.note_refused_deletion(path, cx.store());
                self.forget_row(path, have, cx);
            }
        }
        if change.after.is_some() || wanted {
            self.notify_rejected(path, cx);
        }
        true
    }

    /// Records the entry at a path where another one is wanted. The wanted one is then restored, and this one kept as an old
    /// version.
    pub(super) fn record_refused(&mut self, path: &RelPath, after: &Observed, cx: &mut Context<'_>) {
        // An override may publish the entry later.
        cx.keep_manifest(after);
        self.record_unversioned(path, after, cx);
    }

    /// Notifies the user that a change was not published.
    pub(in crate::engine) fn notify_rejected(&mut self, path: &RelPath, cx: &mut Context<'_>) {
        self.rejected += 1;
        cx.notify(Notification::ChangeRejected { path: path.clone() });
    }

    fn forget_row(&mut self, path: &RelPath, have: Option<&Installed>, cx: &mut Context<'_>) {
        if have.is_some() {
            self.record_installed(path, None, cx);
        }
    }

    /// Scans the folder again after a change of this device's rights, to check the files that were left alone.
    pub(in crate::engine) fn own_role_changed(&mut self, cx: &mut Context<'_>) {
        self.rejected = 0;
        self.local_only.clear();
        self.work.retry_given_up();
        if matches!(self.state.phase, Phase::Running) {
            self.ask_scan(cx);
        }
    }
}

fn has_same_content(have: &Installed, found: &Observed) -> bool {
    !have.is_set_aside() && have.entry.node.content().is_some() && have.entry.node == found.entry.node
}
