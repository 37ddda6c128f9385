//! Groups the file changes of each burst.

use std::collections::BTreeSet;

use p2p_sync_proto::bursts::{Splitter, is_mark};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::counted;

use super::filter::Found;
use crate::state::changes::{self, Change, kind};

/// Returns the verb under which a summary counts a change; `None` if the change must stay visible.
fn verb(change: &Change) -> Option<&'static str> {
    match (&change.item.what, kind(&change.item).1) {
        _ if change.item.void => None,
        (Some(v1::event_item::What::DirMove(_)), _) => None,
        _ if change.withdrawal == Some(changes::Withdrawn::Lost) => None,
        (_, "change" | "delete") if change.withdrawal.is_some() => Some("withdrew"),
        (_, "add" | "change") if change.origin == Some(changes::Origin::Restore) => Some("restored"),
        (_, "add") => Some("added"),
        (_, "change" | "metadata") => Some("changed"),
        (_, "delete") => Some("deleted"),
        (_, "move") => Some("moved"),
        (_, "move-away") => Some("moved away"),
        _ => None,
    }
}

pub(super) fn is_routine(change: &Change) -> bool {
    verb(change).is_some()
}

pub(super) fn split(found: &Found) -> impl Iterator<Item = &[(v1::Event, Vec<Change>)]> {
    let can_join = |changes: &[Change]| {
        !changes.is_empty() && changes.iter().all(|it| is_routine(it) || is_mark(&it.item))
    };
    let mut splitter = Splitter::default();
    found.chunk_by(move |a, b| {
        let pair = [a, b].map(|(event, changes)| (event, changes.iter().map(|it| &it.item)));
        splitter.continues(pair) && can_join(&a.1) && can_join(&b.1)
    })
}

/// Returns a text such as `added 40 items, deleted 1 item`.
pub(super) fn summary(changes: &[&Change]) -> String {
    let count = |wanted| {
        let matching = changes.iter().filter(|change| verb(change) == Some(wanted));
        matching
            .map(|change| &change.paths)
            .collect::<BTreeSet<_>>()
            .len() as u64
    };
    let counts = [
        ("added", count("added")),
        ("restored", count("restored")),
        ("changed", count("changed")),
        // A move is recorded at both of its paths.
        ("moved", count("moved").max(count("moved away"))),
        ("deleted", count("deleted")),
        ("withdrew", count("withdrew")),
    ];
    let parts = counts.into_iter().filter(|(_, count)| *count > 0);
    let parts = parts.map(|(verb, count)| format!("{verb} {}", counted(count, "item", "items")));
    parts.collect::<Vec<_>>().join(", ")
}
