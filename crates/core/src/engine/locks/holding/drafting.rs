//! Drafts the event for waiting local changes, together with the leases that they need.

use super::Holding;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::publish::move_sources::find_moves;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::{JoinCounts, Output};
use crate::engine::peers::Peers;
use crate::lock::LockNo;
use crate::rel_path::RelPath;

/// What remains to be done when an event with local changes has been published.
pub(in crate::engine) struct Drafted {
    /// The leases that the event records.
    recorded: Vec<LockNo>,
    adopted: Vec<RelPath>,
    /// The counts of a join before the event.
    counts: JoinCounts,
    /// The paths that changed again, and must be scanned.
    outdated: Vec<RelPath>,
}

impl Holding {
    pub(in crate::engine) fn draft_local(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> (Draft, Drafted) {
        let mut draft = Draft {
            seq: global.replica.own_log().size(),
            wall_ms: cx.now.wall_ms,
            ..Draft::default()
        };
        let counts = folder.join.counts;
        find_moves(&folder.unpublished, &mut draft, cx.store());
        let (recorded, locked) = self.record_leases(&mut draft, cx.now, global, folder, peers, cx.store());
        let lapsed = self.ask_leases(&draft, global, folder, peers, cx);
        lapsed.into_iter().for_each(|item| draft.add(item));
        let outdated = folder.fill_draft(&mut draft, locked, global, cx);
        folder.mass.note_circumstances(&mut draft, &folder.state, global);
        let adopted = std::mem::take(&mut draft.adopted);
        (
            draft,
            Drafted {
                recorded,
                adopted,
                counts,
                outdated,
            },
        )
    }

    pub(in crate::engine) fn local_published(
        &mut self,
        drafted: Drafted,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let Drafted {
            recorded,
            adopted,
            counts,
            outdated,
        } = drafted;
        for lock in recorded {
            self.manager.recorded(lock, cx.now.boot);
        }
        for path in adopted {
            folder.update_need(&path, global, cx);
        }
        if counts != folder.join.counts {
            folder.join.save(cx);
        }
        folder.join.finish(&folder.state, &folder.unpublished, cx);
        if !outdated.is_empty() {
            cx.emit_now(Output::Rescan(outdated));
        }
    }
}
