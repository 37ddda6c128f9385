//! Records the edits that were carried from a visible path into a hidden directory, where their authors would not look.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Followers, came_from};
use crate::engine::codec::{self, Format, fields};
use crate::engine::context::{Context, Store};
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::DirMoves;
use crate::engine::timers;
use crate::fold::Version;
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;

/// Setting: a [`Record`], once there has been such an edit.
const HIDDEN_EDITS: &str = "hidden_edits";
/// The number of edits that the status names; the newest stay.
const MAX_EDITS: usize = 10;

type Record = (Format<1>, Vec<HiddenEdit>);

/// An edit that followed a move into a hidden directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HiddenEdit {
    /// The path at which it was saved.
    pub from: RelPath,
    /// Its path now.
    pub to: RelPath,
    /// When this device learned of that, in milliseconds since 1970.
    wall_ms: u64,
}

fields! { HiddenEdit { from: RelPath, to: RelPath, wall_ms: u64 } }

fn is_in_hidden_dir(path: &RelPath) -> bool {
    path.ancestors().any(|dir| dir.file_name().starts_with(b"."))
}

impl Followers {
    pub(in crate::engine::folder) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let record = settings
            .get(HIDDEN_EDITS)
            .and_then(|bytes| codec::decode::<Record>(bytes).ok());
        Self {
            hidden: record.map(|(_, edits)| edits).unwrap_or_default(),
            ..Self::default()
        }
    }

    /// Returns the recent edits whose files are still in the hidden directory.
    pub(in crate::engine) fn hidden_edits(&self, wall_ms: u64, store: Store<'_>) -> Vec<HiddenEdit> {
        let is_recent =
            |it: &HiddenEdit| Duration::from_millis(wall_ms.saturating_sub(it.wall_ms)) < timers::FILE_NOTICE;
        self.hidden
            .iter()
            .filter(|it| is_recent(it) && store.is_live(&it.to))
            .cloned()
            .collect()
    }

    /// Records such carries in an event that is about to be applied, if this device made the edit or the move.
    pub(in crate::engine::folder) fn note_hidden(
        &mut self,
        event: &VerifiedEvent,
        dir_moves: &DirMoves,
        replica: &Replica,
        cx: &mut Context<'_>,
    ) {
        // The later events of a large move carry nothing.
        if !event.dir_moves().is_empty() {
            return;
        }
        let carried = event.body.items.iter().filter_map(|item| {
            let Item::Put(put) = item else { return None };
            let from =
                came_from(put).filter(|from| is_in_hidden_dir(&put.path) && !is_in_hidden_dir(from))?;
            let is_left_behind = |edit: &Version| {
                let route = self.router(dir_moves).route(from, edit, replica, cx.store());
                route.is_some_and(|it| replica.is_own(edit.dot.device) || replica.is_own(it.moved.0.device))
            };
            let state = cx.store().path_state(from)?;
            let mut edits = state.standing().filter(|it| it.node() == Some(&put.entry.node));
            edits.any(is_left_behind).then(|| HiddenEdit {
                from: from.clone(),
                to: put.path.clone(),
                wall_ms: cx.now.wall_ms,
            })
        });
        for edit in carried.take(MAX_EDITS).collect::<Vec<_>>() {
            self.hidden.retain(|known| known.to != edit.to);
            self.hidden.insert(0, edit);
            self.hidden.truncate(MAX_EDITS);
            let record: Record = (Format, self.hidden.clone());
            cx.pending.set_setting(HIDDEN_EDITS, Some(codec::encode(&record)));
        }
    }
}
