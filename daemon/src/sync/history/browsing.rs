//! Answers the file browser: missing, matching, past and deleted entries.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::rewind::Moment;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;
use p2p_sync_core::tree::Entry;

use super::events::Events;
use super::lookup::{self, path_then};
use super::renames::Renamed;
use super::source::Source;
use super::tree::Tree;
use crate::sync::api::ControlError;
use crate::sync::api::files::{Deleted, Listed, MAX_MATCHES, NameFilter};
use p2p_sync_daemon_store::StoreView;

/// Deletions this close before that of their directory count as part of it.
const SAME_DELETION_MS: u64 = 60_000;

impl Tree {
    /// Lists the children of a directory that may not be on this device.
    pub(crate) async fn missing(&self, dir: Option<RelPath>) -> Result<Vec<Listed>, ControlError> {
        self.source
            .query(move |view| listed(view.missing_children(dir.as_ref())))
            .await
    }

    /// Lists up to [`MAX_MATCHES`] paths below a directory.
    pub(crate) async fn search(
        &self,
        dir: Option<RelPath>,
        filter: NameFilter,
    ) -> Result<Vec<Listed>, ControlError> {
        self.source
            .query(move |view| search(view, dir.as_ref(), &filter))
            .await
    }

    /// Lists the children that a directory had before a time.
    pub(crate) async fn before(
        &self,
        dir: Option<RelPath>,
        time: SystemTime,
    ) -> Result<Vec<Listed>, ControlError> {
        let moment = self.source.moment(time).await?;
        self.source
            .query(move |view| before(view, dir.as_ref(), &moment))
            .await
    }

    /// Lists deletions below a directory, newest first.
    pub(crate) async fn deleted(
        &self,
        dir: Option<RelPath>,
        filter: NameFilter,
        skip: usize,
        limit: usize,
    ) -> Result<Vec<Deleted>, ControlError> {
        let source = Arc::clone(&self.source);
        self.source
            .query(move |view| deleted(view, dir.as_ref(), &filter, skip, limit, &source))
            .await
    }
}

pub(super) fn listed(entries: BTreeMap<RelPath, Option<Entry>>) -> Vec<Listed> {
    let entries = entries.into_iter();
    entries.map(|(path, entry)| Listed { path, entry }).collect()
}

fn search(view: &StoreView, dir: Option<&RelPath>, filter: &NameFilter) -> Vec<Listed> {
    let mut found = Vec::new();
    view.for_each_containing(dir, filter.ascii_part(), |path, entry| {
        if filter.matches(&path) && !path.is_own() {
            found.push(Listed { path, entry });
        }
        found.len() < MAX_MATCHES
    });
    found
}

/// Like a restore by time, this follows a rename of the directory. The children are returned below its present name.
pub(super) fn before(view: &StoreView, dir: Option<&RelPath>, moment: &Moment) -> Vec<Listed> {
    let source = dir.map(|dir| path_then(view, dir, moment));
    let depth = source.as_ref().map_or(0, |source| source.components().count());
    let mut children = BTreeMap::new();
    let mut after = None;
    while let Some(path) = view.next_with_history(source.as_ref(), after.as_ref()) {
        after = Some(path.clone());
        let Some(entry) = moment.version_at(view, &path).and_then(|version| version.entry) else {
            continue;
        };
        let mut names = path.components().skip(depth);
        let (Some(name), is_deeper) = (names.next(), names.next().is_some()) else {
            continue;
        };
        let below = |dir: Option<&RelPath>| dir.map_or_else(|| RelPath::parse(name), |dir| dir.join(name));
        let Ok(child) = below(dir) else { continue };
        let known: &mut Option<Entry> = children.entry(child).or_default();
        if is_deeper {
            known.take_if(|entry| !entry.node.is_dir());
            // One entry proves that the subdirectory existed; skip the others.
            let last = below(source.as_ref()).and_then(|child| child.join(&[0xff; RelPath::MAX_COMPONENT]));
            after = after.max(last.ok());
        } else {
            *known = Some(entry);
        }
    }
    listed(children)
}

fn below<'a, T>(
    all: &'a BTreeMap<RelPath, T>,
    dir: &'a RelPath,
) -> impl Iterator<Item = (&'a RelPath, &'a T)> {
    let end = dir.below_range().1;
    let after = all.range((Bound::Excluded(dir), Bound::Unbounded));
    let near = after.take_while(move |(other, _)| other.as_bytes() < &end[..]);
    near.filter(move |(other, _)| other.is_below(dir))
}

/// The deletion of a path.
struct Deletion {
    hlc: Hlc,
    dot: Dot,
    time_ms: u64,
    /// The time of the newest version that it deleted.
    written_ms: u64,
}

fn deletions(view: &StoreView, dir: Option<&RelPath>, source: &Source) -> BTreeMap<RelPath, Deletion> {
    let (mut all, dates) = (BTreeMap::new(), source.dates(view));
    view.for_each_deleted(dir, |path, version| {
        let written = version
            .base
            .iter()
            .filter_map(|dot| dates.timeline.date(dot.device, dot.seq));
        let deletion = Deletion {
            hlc: version.hlc,
            dot: version.dot,
            time_ms: dates.timeline.date_of(version),
            written_ms: written.max().unwrap_or(0),
        };
        all.insert(path, deletion);
    });
    all
}

/// Returns when the deletion of a directory began. That is after the last save in it, which a restore to that time must include.
fn began(all: &BTreeMap<RelPath, Deletion>, dir: &RelPath, time_ms: u64) -> u64 {
    // The deletion itself changes the times of subdirectories.
    let files = below(all, dir).filter(|(path, _)| below(all, path).next().is_none());
    let written_ms = files.map(|(_, it)| it.written_ms).max().unwrap_or(0);
    let times = below(all, dir).map(|(_, it)| it.time_ms);
    times
        .filter(|time| *time > written_ms && time.saturating_add(SAME_DELETION_MS) >= time_ms)
        .fold(time_ms, u64::min)
}

pub(super) fn deleted(
    view: &StoreView,
    dir: Option<&RelPath>,
    filter: &NameFilter,
    skip: usize,
    limit: usize,
    source: &Source,
) -> Vec<Deleted> {
    let all = deletions(view, dir, source);
    let mut matching: Vec<_> = all.iter().filter(|(path, _)| filter.matches(path)).collect();
    // The sort is stable, so the paths of one event stay in order.
    matching.sort_by_key(|(_, deletion)| Reverse(deletion.hlc));
    let has_old_version = |path: &RelPath| {
        let mut contents = view
            .versions_of(path)
            .into_iter()
            .filter_map(|it| it.node()?.content());
        contents.any(|content| !source.old_versions.with_content(&content, 1).is_empty())
    };
    // A withdrawal deleted nothing here if this device keeps the file, or never had it.
    let was_removed_here = |path: &RelPath| {
        !source.installer.is_taken(path)
            && (has_old_version(path) || below(&all, path).any(|(it, _)| has_old_version(it)))
    };
    let (mut events, mut renamed) = (Events::default(), None);
    let mut row = |path: &RelPath,
                   Deletion {
                       hlc, dot, time_ms, ..
                   }: &Deletion| {
        let is_kept = events.is_withdrawal(view, *dot) && !was_removed_here(path);
        if is_kept || events.is_move(view, *dot) || view.next_live_below(Some(path), None).is_some() {
            return None;
        }
        let puts = view.versions_of(path).into_iter().filter(|it| it.entry.is_some());
        let last = puts.max_by_key(|version| (version.order(), version.dot))?;
        if last.entry.as_ref()?.node.is_dir() {
            let renamed = renamed.get_or_insert_with(|| Renamed::of(view));
            if events.is_dir_move(view, *dot, path)
                || renamed.reappeared(view, path, hlc.wall_ms().saturating_sub(SAME_DELETION_MS))
            {
                return None;
            }
        }
        Some(Deleted {
            path: path.clone(),
            version: lookup::id_of(last.dot),
            entry: last.entry?,
            by: dot.device,
            seq: dot.seq,
            time_ms: *time_ms,
            began_ms: began(&all, path, *time_ms),
        })
    };
    // A deleted directory stands for the entries that went with it, except in a search and in its own list.
    let mut parents: BTreeMap<RelPath, Option<u64>> = BTreeMap::new();
    let rows = matching.into_iter().filter_map(|(path, deletion)| {
        let parent = path.parent().filter(|it| filter.is_empty() && Some(it) != dir);
        let began_ms = parent.and_then(|parent| {
            *parents.entry(parent).or_insert_with_key(|parent| {
                let listed = row(parent, all.get(parent)?)?;
                listed.entry.node.is_dir().then_some(listed.began_ms)
            })
        });
        if began_ms.is_some_and(|began_ms| deletion.time_ms >= began_ms) {
            return None;
        }
        row(path, deletion)
    });
    rows.skip(skip).take(limit).collect()
}
