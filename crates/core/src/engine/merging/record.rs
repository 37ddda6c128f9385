//! Reads merges from the ledger.

use std::collections::BTreeSet;

use super::MergeRecord;
use super::sources::{MAX_RENAMES, moved_from, previous_name, read_event, source_of};
use crate::engine::context::event_queries::note_in;
use crate::engine::io::StateView;
use crate::fold::Version;
use crate::ids::{Dot, ShortId};
use crate::ledger::VerifiedEvent;
use crate::ledger::annotation::merge_note::{MergeKind, MergeNote, same_item};
use crate::rel_path::RelPath;

/// How long a merge counts as recent: a week.
const RECENT_MS: u64 = 7 * 24 * 3_600_000;

impl MergeRecord {
    /// Returns the records in an event of a log, whether or not its author was allowed to write the files.
    #[must_use]
    pub fn all_in(event: &VerifiedEvent, log: ShortId) -> Vec<Self> {
        let record = |(item, note)| Self {
            dot: Dot {
                device: log,
                seq: event.header.seq,
                item,
            },
            time_ms: event.header.hlc.wall_ms(),
            note,
            is_undone: false,
        };
        event.merge_notes().into_iter().map(record).collect()
    }

    pub(in crate::engine) const fn is_recent(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.time_ms) < RECENT_MS
    }
}

/// Returns the merges of a path and the versions that undid them, oldest first. For a file that was not merged under
/// this name, returns its last merge under an earlier one.
#[must_use]
pub fn merges_of(view: &dyn StateView, path: &RelPath) -> Vec<MergeRecord> {
    let mut records = merges_at(view, path);
    if records.is_empty() {
        let names = std::iter::successors(previous_name(view, path), |name| previous_name(view, name));
        let mut earlier = names
            .take(MAX_RENAMES)
            .filter_map(|name| merges_at(view, &name).pop());
        records.extend(earlier.find(|record| record.current_path(view) == *path));
    }
    if let Some(last) = records.last_mut() {
        last.is_undone |= last.is_undone_after_rename(view);
    }
    records
}

fn merges_at(view: &dyn StateView, path: &RelPath) -> Vec<MergeRecord> {
    let mut versions = view.versions_of(path);
    versions.sort_by_key(Version::order);
    let mut records: Vec<MergeRecord> = Vec::new();
    let mut merged = BTreeSet::new();
    for version in &versions {
        let replaced = || {
            version
                .base
                .iter()
                .filter_map(|dot| view.version(path, *dot)?.entry)
                .map(|entry| entry.node)
        };
        // Most versions are plain edits, whose events need not be read.
        if version.base.len() < 2 && (merged.is_empty() || !replaced().any(|node| merged.contains(&node))) {
            continue;
        }
        let Some(note) = read_event(view, version.dot).and_then(|event| note_in(&event, version.dot)) else {
            continue;
        };
        match note.kind {
            MergeKind::Partial => continue,
            MergeKind::Undo => {
                let undone: Vec<Dot> = replaced()
                    .flat_map(|node| view.versions_with(path, &node))
                    .collect();
                for record in &mut records {
                    record.is_undone |= undone.contains(&record.dot);
                }
            }
            _ => merged.extend(version.node().cloned()),
        }
        records.push(MergeRecord {
            dot: version.dot,
            time_ms: version.hlc.wall_ms(),
            note,
            is_undone: false,
        });
    }
    records
}

/// Returns the parents that a version's note names; `None` if one cannot be identified.
pub(super) fn parents_of(view: &dyn StateView, version: &Version, note: &MergeNote) -> Option<Vec<Version>> {
    let mut unused = version.base.clone();
    let find = |parent: &Dot| {
        let at = unused.iter().position(|dot| same_item(*dot, *parent))?;
        view.version(&note.path, unused.remove(at))
    };
    note.parents.iter().map(find).collect()
}

/// Returns the devices that wrote a version's content, rather than those that merged, moved or touched it.
pub(super) fn authors_of(view: &dyn StateView, version: &Version) -> Vec<ShortId> {
    let dot = version.origins.first().map_or(version.dot, |origin| origin.dot);
    let indirect = read_event(view, dot).and_then(|event| match note_in(&event, dot) {
        Some(note) => note.kind.is_merge().then_some(note.authors),
        None => Some(vec![
            source_of(view, moved_from(&event, dot)?, version)?.dot.device,
        ]),
    });
    indirect.unwrap_or_else(|| vec![dot.device])
}
