//! Drafts the event for the queued local changes, and updates the folder once it is published.
//!
//! Leases belong to a higher layer. The caller adds them to the draft between [`Drafting::start`] and [`Drafting::fill`].

use std::collections::BTreeSet;

use super::move_sources::find_moves;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::{JoinCounts, Output};
use crate::rel_path::RelPath;

/// The state that is kept from the start of a draft until its event is published.
pub(in crate::engine) struct Drafting {
    /// The counts of a join before the event.
    join_counts: JoinCounts,
    /// The paths whose needs must be updated after the event ([`Draft::adopted`]).
    adopted: Vec<RelPath>,
    /// The paths that changed again, and must be scanned.
    outdated: Vec<RelPath>,
}

impl Drafting {
    /// Starts a draft that has no items yet, but knows which of the queued changes are moves.
    pub(in crate::engine) fn start(global: &GlobalState, folder: &Folder, cx: &Context<'_>) -> (Self, Draft) {
        let mut draft = Draft {
            seq: global.replica.own_log().size(),
            ..Draft::default()
        };
        find_moves(&folder.unpublished, &mut draft, cx.store());
        let drafting = Self {
            join_counts: folder.join.counts,
            adopted: Vec::new(),
            outdated: Vec::new(),
        };
        (drafting, draft)
    }

    /// Adds as many queued changes as fit. The paths in `leased`, whose leases the draft records, go first.
    pub(in crate::engine) fn fill(
        &mut self,
        draft: &mut Draft,
        leased: BTreeSet<RelPath>,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        self.outdated = folder.fill_draft(draft, leased, global, cx);
        folder.mass.note_circumstances(draft, &folder.state, global);
        self.adopted = std::mem::take(&mut draft.adopted);
    }

    /// Must be called after the draft was published, or dropped because it had no items.
    pub(in crate::engine) fn finish(self, global: &GlobalState, folder: &mut Folder, cx: &mut Context<'_>) {
        for path in self.adopted {
            folder.update_need(&path, global, cx);
        }
        if self.join_counts != folder.join.counts {
            folder.join.save(cx);
        }
        folder.join.finish(&folder.state, &folder.unpublished, cx);
        if !self.outdated.is_empty() {
            cx.emit_now(Output::Rescan(self.outdated));
        }
    }
}
