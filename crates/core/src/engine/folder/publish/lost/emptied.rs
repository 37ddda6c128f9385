//! Takes back the deletions with which the loss of the folder began.
//!
//! `rm -r` removes files before the daemon can tell that the whole folder is going. Nothing is published after that, so these
//! deletions are the end of this device's log.

use std::collections::BTreeMap;

use super::{may_write, revert};
use crate::engine::context::Store;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::fold::Version;
use crate::ids::Dot;
use crate::ignore::IgnoreRules;
use crate::ledger::Item;
use crate::rel_path::RelPath;

/// The longest pause between these deletions, and between the last of them and the loss. It is that of an undo's burst.
const PAUSE_MS: u64 = 10_000;

/// Returns the events that restore those entries. The folder was found deleted at `lost_ms`.
pub(in crate::engine) fn draft(
    lost_ms: u64,
    rules: &dyn IgnoreRules,
    global: &GlobalState,
    store: Store<'_>,
) -> Vec<Draft> {
    let (device, mut next_ms, mut items) = (global.replica.me.short(), lost_ms, BTreeMap::new());
    for seq in (0..global.replica.own_seq()).rev() {
        let first = Dot { device, seq, item: 0 };
        let Some(event) = store.event_of(first) else { break };
        let (time, changes) = (event.header.hlc.wall_ms(), &event.body.items);
        let is_later = time > lost_ms + PAUSE_MS;
        // A later save shows that the folder has survived.
        if time + PAUSE_MS < next_ms || (is_later && changes.iter().any(|it| matches!(it, Item::Put(_)))) {
            break;
        }
        for (item, change) in (0..).zip(changes).filter(|_| !is_later) {
            if let Item::Del {
                path, moved_to: None, ..
            } = change
                && let Some((heads, last)) = deleted(path, Dot { item, ..first }, store)
                && !rules.is_ignored(path, last.node().is_some_and(|it| it.is_dir()))
                && may_write(path, global, store)
            {
                items.insert(path.clone(), revert(path.clone(), heads, Some(last)));
            }
        }
        if changes
            .iter()
            .any(|it| matches!(it, Item::Del { moved_to: None, .. }))
        {
            next_ms = next_ms.min(time);
        }
    }
    Draft::split(items.into_values(), Draft::default)
}

/// Returns the heads of a path and the version that a deletion removed, unless another change has touched that version since.
fn deleted(path: &RelPath, dot: Dot, store: Store<'_>) -> Option<(Vec<Dot>, Version)> {
    let state = store.path_state(path)?;
    let removed = state
        .head(dot)?
        .base
        .iter()
        .filter_map(|it| store.version(path, *it));
    let last = removed
        .filter(|it| it.entry.is_some())
        .max_by_key(Version::order)?;
    let mut others = state.heads.iter().filter(|it| it.dot != dot);
    (others.all(|it| it.entry.is_none() && !it.base.contains(&last.dot)))
        .then(|| (state.heads_with(None), last))
}
