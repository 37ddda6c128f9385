//! Summarizes each burst of file changes in one row, whose event is an ID for `syncctl undo`.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_proto::bursts::{Splitter, is_continuation, is_mark};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;

use super::text::{change, lines, row};
use crate::text::{counted, escape};

/// More file changes than this become one row.
const FEW: usize = 3;

/// Returns the rows of the events, and whether any is a summary.
pub(in crate::commands::ledger) fn summarized(events: &[v1::Event]) -> (Vec<Vec<String>>, bool) {
    let (mut rows, mut has_summary) = (Vec::new(), false);
    for burst in bursts(events) {
        let items = || burst.iter().flat_map(|event| &event.items);
        let changes: Vec<_> = items().filter_map(routine).collect();
        if changes.len() <= FEW || !burst.iter().all(is_complete) {
            rows.extend(
                burst
                    .iter()
                    .flat_map(|event| lines(&without_repeats(event), false)),
            );
            continue;
        }
        let notable = items()
            .filter(|item| routine(item).is_none() && !is_continuation(item))
            .map(change);
        rows.extend(
            notable
                .chain([summary(&changes)])
                .map(|text| row(&burst[0], false, text)),
        );
        has_summary = true;
    }
    (rows, has_summary)
}

/// Returns how many events the first `count` are, together with the rest of their last burst.
pub(in crate::commands::ledger) fn end_of_burst(events: &[v1::Event], count: usize) -> usize {
    bursts(events).fold(0, |end, burst| if end < count { end + burst.len() } else { end })
}

fn bursts(events: &[v1::Event]) -> impl Iterator<Item = &[v1::Event]> {
    let mut splitter = Splitter::default();
    events.chunk_by(move |a, b| {
        splitter.continues([(a, &a.items), (b, &b.items)]) && can_join(a) && can_join(b)
    })
}

const fn is_complete(event: &v1::Event) -> bool {
    !event.void && event.items.len() == event.items_total as usize
}

/// A move is recorded at both of its paths, and its old end names both. A rewind is named by its first event.
fn without_repeats(event: &v1::Event) -> v1::Event {
    let is_new_end = |item: &v1::EventItem| {
        let Some(What::Put(put)) = &item.what else {
            return false;
        };
        let is_old_end = |it: &v1::EventItem| matches!(&it.what, Some(What::Del(del)) if del.moved_to == put.path && it.void == item.void);
        event.items.iter().any(is_old_end)
    };
    let mut shown = event.clone();
    for _ in shown
        .items
        .extract_if(.., |item| is_new_end(item) || is_continuation(item))
    {
        shown.items_total -= 1;
    }
    shown
}

fn can_join(event: &v1::Event) -> bool {
    is_complete(event)
        && event
            .items
            .iter()
            .all(|item| routine(item).is_some() || is_mark(item))
}

/// Returns the verb and path of a file change; `None` if the item must stay visible. Both items of a move give the same answer.
fn routine(item: &v1::EventItem) -> Option<(&'static str, &[u8])> {
    match item.what.as_ref().filter(|_| !item.void)? {
        What::Put(put) if put.merge.is_some() => None,
        What::Put(put) if put.moved_from.is_empty() => Some(("write", &put.path)),
        What::Put(put) => Some(("move", &put.path)),
        What::Del(del) if del.moved_to.is_empty() => Some(("delete", &del.path)),
        What::Del(del) => Some(("move", &del.moved_to)),
        _ => None,
    }
}

fn summary(changes: &[(&str, &[u8])]) -> String {
    let mut by_verb = BTreeMap::<&str, BTreeSet<&[u8]>>::new();
    for (verb, path) in changes {
        by_verb.entry(verb).or_default().insert(path);
    }
    let parts = by_verb.into_iter().map(|(verb, mut paths)| {
        let first = escape(paths.pop_first().unwrap_or_default());
        match paths.len() as u64 {
            0 => format!("{verb} {first}"),
            others => format!("{verb} {first} and {}", counted(others, "other", "others")),
        }
    });
    format!(
        "{} changes: {}",
        changes.len(),
        parts.collect::<Vec<_>>().join("; ")
    )
}
