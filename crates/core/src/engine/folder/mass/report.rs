//! Reports mass changes, and previews their restore.

use std::collections::BTreeMap;
use std::ops::Range;

use super::MassChanges;
use super::burst::reverts::MAX_UNLISTED;
use super::change::{LossKind, content_of};
use super::losses::Losses;
use crate::engine::context::Store;
use crate::engine::folder::ignoring::Ignoring;
use crate::engine::global::GlobalState;
use crate::engine::io::{DELETE_GUARD, MassChange, MassCounts, RestoreOutcome, RestoreReport};
use crate::ids::{ContentHash, DeviceId, ShortId};
use crate::rel_path::RelPath;
use crate::tree::Entry;

/// The number of paths that the status names for each device.
const MAX_EXAMPLES: usize = 5;

/// Many files that one device deleted or rewrote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MassReport {
    /// The device.
    pub device: DeviceId,
    /// The number that identifies an applied change, and when this device saw it, in milliseconds since 1970. `None` if the
    /// change awaits an answer.
    pub listed: Option<(u64, u64)>,
    /// The numbers of files.
    pub counts: MassCounts,
    /// The number of them that this device holds back.
    pub held: u64,
    /// The innermost directory that contains all files of a change that awaits an answer.
    pub directory: Option<RelPath>,
    /// Whether it would have been held if it had been faster or denser, and no user has accepted it.
    pub is_unexpected: bool,
    /// The number of files that returned to earlier contents, if they are many and no user has accepted or undone that.
    pub reverts: Option<u64>,
}

/// The expected result of a restore, and the content and size of each non-empty file that it needs.
pub type RestorePreview = (RestoreReport, BTreeMap<RelPath, (ContentHash, u64)>);

impl MassChanges {
    /// Returns the mass changes that await an answer.
    pub(in crate::engine) fn questions(&self, global: &GlobalState) -> Vec<MassChange> {
        let changes = self.held.pending.iter().filter_map(|(log, files)| {
            Some(MassChange {
                device: global.replica.logs.get(log)?.author,
                count: files.len() as u64,
                examples: files.keys().take(MAX_EXAMPLES).cloned().collect(),
            })
        });
        changes.collect()
    }

    pub(in crate::engine) fn counts(&self, device: &DeviceId, global: &GlobalState) -> MassCounts {
        let mut counts = MassCounts::default();
        for (_, _, lost) in self.held.pending_of(*device, global) {
            counts.deletions += u64::from(lost.kind == LossKind::Deletion);
            counts.rewrites += u64::from(lost.kind == LossKind::Rewrite);
        }
        counts
    }

    /// Returns the changes that await an answer, and then the listed ones, newest first.
    pub(in crate::engine) fn reports(&self, wall_ms: u64, global: &GlobalState) -> Vec<MassReport> {
        let mut reports = Vec::new();
        let limit = self.limit.unwrap_or(DELETE_GUARD) as u64;
        for log in global.replica.logs.values() {
            let report = MassReport {
                device: log.author,
                listed: None,
                counts: MassCounts::default(),
                held: 0,
                directory: None,
                is_unexpected: false,
                reverts: None,
            };
            let files = self.held.pending.get(&log.name);
            reports.extend(files.map(|files| {
                let held = files.iter().filter(|(path, lost)| {
                    lost.at
                        .iter()
                        .chain([*path])
                        .any(|it| self.waiting.contains_key(it))
                });
                let (first, last) = (files.keys().next(), files.keys().next_back());
                let directory = first
                    .zip(last)
                    .and_then(|(first, last)| first.ancestors().find(|dir| last.is_below(dir)));
                MassReport {
                    counts: self.counts(&log.author, global),
                    held: held.count() as u64,
                    directory,
                    ..report.clone()
                }
            }));
            for listing in self.listings.get(&log.name).into_iter().flat_map(|it| &it.all) {
                let asked = files
                    .into_iter()
                    .flat_map(BTreeMap::values)
                    .filter(|lost| (listing.from..listing.to).contains(&lost.seq));
                let left = (listing.deletions + listing.rewrites)
                    .saturating_sub(listing.restored + asked.count() as u64);
                if listing.is_listed(wall_ms) && left > limit / 10 {
                    reports.push(MassReport {
                        listed: Some((listing.from, listing.seen_ms)),
                        counts: MassCounts {
                            deletions: listing.deletions,
                            rewrites: listing.rewrites,
                        },
                        is_unexpected: listing.unexpected > limit && listing.restored == 0,
                        reverts: (listing.reverts > MAX_UNLISTED as u64 && listing.restored == 0)
                            .then_some(listing.reverts),
                        ..report.clone()
                    });
                }
            }
        }
        reports.sort_by_key(|report| report.listed.map(|(id, time)| std::cmp::Reverse((time, id))));
        reports
    }

    pub(in crate::engine) fn listed_events(&self, wall_ms: u64) -> Vec<(ShortId, Range<u64>)> {
        let logs = self.listings.iter();
        let all = logs.flat_map(|(log, listings)| listings.all.iter().map(move |it| (*log, it)));
        all.filter(|(_, it)| it.is_listed(wall_ms))
            .map(|(log, it)| (log, it.from..it.to))
            .collect()
    }

    pub(in crate::engine) fn installs_held(&self) -> usize {
        self.waiting.len()
    }

    pub(in crate::engine) fn own_held_deletions(
        &self,
        global: &GlobalState,
    ) -> impl Iterator<Item = (&RelPath, Option<ContentHash>)> {
        let (me, held) = (global.replica.me, &self.held);
        let are_deletions = self.counts(&me, global).rewrites == 0;
        let files = held.pending_of(me, global).filter(move |_| are_deletions);
        files.map(|(_, path, lost)| (path, lost.content))
    }

    /// Previews the restore of a device's held changes.
    pub(in crate::engine) fn preview_held(
        &self,
        device: DeviceId,
        ignoring: &Ignoring,
        global: &GlobalState,
        store: Store<'_>,
    ) -> RestorePreview {
        self.held.preview(device, ignoring, global, store)
    }
}

impl Losses {
    /// Returns the expected result of restoring a device's changes, provided that all contents can be fetched.
    pub(in crate::engine) fn preview(
        &self,
        device: DeviceId,
        ignoring: &Ignoring,
        global: &GlobalState,
        store: Store<'_>,
    ) -> RestorePreview {
        let (mut report, mut contents) = (self.left_alone(device, global, store), BTreeMap::new());
        for (log, path, _) in self.pending_of(device, global) {
            let Some(change) = self.current(log, path, store) else {
                continue;
            };
            if ignoring.is_ignored(path, None, None) {
                report.push((path.clone(), RestoreOutcome::Ignored));
                continue;
            }
            contents.extend(needed_content(path, &change.before));
            match global.restore_obstacle(&change.inverse(path, store), store) {
                Some(failure) => report.push((path.clone(), RestoreOutcome::Failed(failure))),
                None => change.report_restored(path, &mut report),
            }
        }
        report.sort_by(|a, b| a.0.cmp(&b.0));
        (report, contents)
    }
}

/// Returns the path, content and size of a file that is not empty.
pub(in crate::engine) fn needed_content(
    path: &RelPath,
    entry: &Entry,
) -> Option<(RelPath, (ContentHash, u64))> {
    Some((path.clone(), (content_of(entry)?, entry.node.size())))
}
