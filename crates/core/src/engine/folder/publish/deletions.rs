//! Passes the deletions of a first sync to the [guard](crate::engine::folder::unpublished::guard), and acts on its answers.

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::{CommandError, Reply};
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Folder {
    /// Holds the deletion of a recorded entry if the first sync requires that; returns whether it must not be published.
    pub(super) fn hold_deletion(
        &mut self,
        (path, have): (&RelPath, &Installed),
        draft: &Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> bool {
        if !self.mass.asks()
            || !self
                .unpublished
                .needs_answer((path, have), draft, global, cx.store())
        {
            return false;
        }
        if have.entry.node.is_dir() && self.work.needs_below(path) {
            // The downloads create it again whatever the answer is.
            self.record_installed(path, None, cx);
        } else {
            self.unpublished.hold(path.clone(), cx);
        }
        true
    }

    /// Ends the first sync if only stuck paths are left. That says nothing while no member is connected: then all are stuck.
    pub(in crate::engine) fn review_first_sync(&mut self, is_connected: bool, cx: &mut Context<'_>) {
        let stuck = if is_connected { self.work.stuck_count() } else { 0 };
        if self.state.phase == Phase::Running && self.work.outstanding() as u64 <= stuck {
            self.unpublished.end_first_sync(cx);
        }
    }

    /// Handles the user's answer about held deletions.
    pub(in crate::engine) fn confirm_deletes(
        &mut self,
        restore: bool,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        if restore {
            global.replica.mode.check_receives()?;
        }
        let held = self.unpublished.answer(restore, cx)?;
        if restore {
            for path in held {
                self.unpublished.forget_missing(&path);
                self.replace_row(&path, None, global, cx);
            }
            self.unpublished.release_in_place(cx.now);
        } else {
            self.mass.note_confirmed(held, cx.now.boot);
            self.ask_scan(cx);
        }
        Ok(Reply::Done)
    }

    /// Handles a join of the folder's own group.
    pub(in crate::engine) fn rejoined(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        self.unpublished.note_rejoined(cx);
        // Otherwise the first scan may find more, and downloads all of them when it ends.
        if self.state.phase == Phase::Running {
            self.download_after_gap(global, cx);
        }
    }

    /// Downloads the held entries if the user has asked for that by joining. A send-only folder keeps holding them.
    pub(in crate::engine::folder) fn download_after_gap(
        &mut self,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if self.unpublished.guard().wants_download() {
            let _nothing_to_download = self.confirm_deletes(true, global, cx);
        }
    }
}
