//! Claims: a version that this device wrote while another device held the lock becomes the file once the lock has ended, if the
//! holder changed nothing. So is a save that [the group has not accepted](crate::engine::global::rejected), if the role allows it.
//!
//! The file stays in place in the meantime; its need is suspended until the version has been published again.

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::global::rejected::Unaccepted;
use crate::engine::io::Observed;
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Folder {
    /// Queues an installed entry to be published again.
    pub(in crate::engine::folder) fn wait_to_claim(
        &mut self,
        path: &RelPath,
        have: Installed,
        cx: &mut Context<'_>,
    ) {
        let after = Observed {
            entry: have.entry,
            fingerprint: have.fingerprint,
            manifest: None,
        };
        let change = Change {
            after: Some(after),
            seen_at: None,
            import: false,
            claims: true,
        };
        self.unpublished.requeue(path.clone(), change);
        // The stored need makes the next start check the path again after a crash.
        self.work.set(path, None);
        cx.pending.set_need(path, true);
    }

    pub(super) fn claim(
        &mut self,
        path: RelPath,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if !self.work.needs(&path) {
            cx.pending.set_need(&path, false);
        }
        draft.adopted.push(path.clone());
        let Some(have) = cx.store().installed(&path) else {
            return;
        };
        let import = match global.unaccepted(&path, &have, &self.unaccepted.lost_here, cx.store()) {
            Some(Unaccepted::Repeat { import }) => import,
            _ if global.may_claim(&path, &have, cx.store()) => false,
            _ => return,
        };
        // An event has one Put for a path. The other claim follows when the need is updated.
        if !draft.written.contains(have.copy_of.as_ref().unwrap_or(&path)) {
            let row = global.put_again(&path, have, (!import).then(Vec::new), draft, cx.store());
            self.record_installed(&path, Some(row), cx);
        }
    }
}
