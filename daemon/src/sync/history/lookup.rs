//! Looks up a path's versions: those in the ledger, also under former names, and unpublished ones that were replaced locally.
//!
//! Unauthorized versions are listed, but are selected only when named explicitly.

use std::time::SystemTime;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::lineage::{DirRenames, former_versions};
use p2p_sync_core::engine::rewind::{Moment, Timeline};
use p2p_sync_core::fold::names::{self, Words};
use p2p_sync_core::fold::{PathState, Version};
use p2p_sync_core::ids::{ContentHash, Dot};
use p2p_sync_core::ledger::{Item, Put};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_folder::installer::{Kept, KeptFile};
use p2p_sync_proto::action::see;

use super::events::Events;
use crate::sync::api::ControlError;
use crate::sync::api::history::{AtHand, HistoryPage, PathVersion, Pick};
use p2p_sync_daemon_store::StoreView;

/// A version, and where it is known from.
struct Row {
    version: PathVersion,
    dot: Option<Dot>,
}

/// Returns versions of a path, newest first.
pub(super) fn page(
    view: &StoreView,
    timeline: &Timeline,
    old_versions: &Kept,
    path: &RelPath,
    skip: usize,
    limit: usize,
) -> Result<HistoryPage, ControlError> {
    let rows = all_rows(view, timeline, old_versions, path)?;
    if rows.is_empty() {
        return Err(match view.copy_origin(path) {
            Some(origin) => ControlError::NoVersion(format!("{path} is a conflict copy of {origin}"))
                .suggest(see("history PATH").fill("PATH", origin.as_bytes())),
            None => ControlError::NoVersion(format!("No versions of {path} found")),
        });
    }
    let more = rows.len() > skip.saturating_add(limit);
    let shown = rows.into_iter().skip(skip).take(limit);
    let versions = shown.map(|row| complete(view, old_versions, row)).collect();
    Ok(HistoryPage { versions, more })
}

/// Returns all versions of a path, newest first, without `moved` and `at_hand`.
pub(super) fn all(
    view: &StoreView,
    timeline: &Timeline,
    old_versions: &Kept,
    path: &RelPath,
) -> Result<Vec<PathVersion>, ControlError> {
    let rows = all_rows(view, timeline, old_versions, path)?;
    Ok(rows.into_iter().map(|row| row.version).collect())
}

/// Returns the version that is meant; it is no deletion.
pub(super) fn pick(
    view: &StoreView,
    timeline: &Timeline,
    old_versions: &Kept,
    path: &RelPath,
    pick: &Pick,
) -> Result<PathVersion, ControlError> {
    let found = match pick {
        // A file that was moved over another restores that one first.
        Pick::Newest => match newest(rows(view, timeline, old_versions, path)?) {
            None => newest(all_rows(view, timeline, old_versions, path)?),
            found => found,
        },
        Pick::Id(id) => by_id(all_rows(view, timeline, old_versions, path)?, id),
        Pick::Before(time) => {
            let moment = timeline.before(millis(*time));
            let version = moment.version_at(view, &path_then(view, path, &moment));
            version.map(|version| dated(row(&version, &PathState::default()), timeline))
        }
    };
    let missing = || {
        ControlError::NoVersion(match pick {
            Pick::Newest => format!("No other version of {path} found"),
            Pick::Id(id) => format!("Version {id} of {path} is unknown or ambiguous"),
            Pick::Before(_) => format!("{path} did not exist at that time"),
        })
    };
    let found = found.ok_or_else(missing)?;
    if found.version.entry.is_none() {
        let why = format!("That version is a deletion of {path}; choose an earlier one");
        return Err(ControlError::NoVersion(why));
    }
    Ok(complete(view, old_versions, found))
}

fn newest(rows: Vec<Row>) -> Option<Row> {
    let current = rows.iter().find(|row| row.version.current);
    let current = current
        .and_then(|row| row.version.entry.as_ref())
        .map(|entry| entry.node.clone());
    rows.into_iter().filter(|row| !row.version.void).find(|row| {
        let node = row.version.entry.as_ref().map(|entry| &entry.node);
        node.is_some() && node != current.as_ref()
    })
}

fn by_id(rows: Vec<Row>, id: &str) -> Option<Row> {
    let at = named(rows.iter().map(|row| row.version.id.as_str()), id)?;
    rows.into_iter().nth(at)
}

/// Returns the place of what has this id, or whose alone begins so.
pub(super) fn named<'a>(ids: impl Iterator<Item = &'a str> + Clone, id: &str) -> Option<usize> {
    let exact = ids.clone().position(|known| known == id);
    let mut matching = ids.enumerate().filter(|(_, known)| known.starts_with(id));
    match (exact, matching.next(), matching.next()) {
        (Some(at), _, _) => Some(at),
        (None, Some((at, _)), None) if !id.is_empty() => Some(at),
        _ => None,
    }
}

/// Returns a version that counts nowhere, as one of its path.
pub(super) fn void_row(view: &StoreView, old_versions: &Kept, version: &Version) -> PathVersion {
    let mut row = row(version, &PathState::default());
    row.version.void = true;
    complete(view, old_versions, row)
}

/// Returns a version that stands at its path, or as a conflict copy.
pub(super) fn standing_row(
    view: &StoreView,
    old_versions: &Kept,
    version: &Version,
    state: &PathState,
) -> PathVersion {
    let mut shown = complete(view, old_versions, row(version, state));
    // The sides of a conflict are known by the devices that wrote them, not by the one that renamed the file.
    let sources = shown.moved.iter().flat_map(|from| view.versions_of(from));
    let written = sources.filter(|source| source.entry == version.entry && source.hlc < version.hlc);
    if let Some(source) = written.max_by_key(Version::order) {
        shown.author = Some(source.dot.device);
    }
    shown
}

/// Returns all versions of a file under its present and former names, newest first.
fn all_rows(
    view: &StoreView,
    timeline: &Timeline,
    old_versions: &Kept,
    path: &RelPath,
) -> Result<Vec<Row>, ControlError> {
    let mut rows = rows(view, timeline, old_versions, path)?;
    let mut former: Vec<Version> = former_versions(view, path).into_values().flatten().collect();
    former.sort_by_key(|version| std::cmp::Reverse((version.order(), version.dot)));
    // The deletion of a former name, such as an editor's temporary file, would read as a deletion of this file.
    if rows.iter().any(|row| row.dot.is_some()) {
        former.retain(|version| version.entry.is_some());
    }
    // An old version that was replaced under this name may be in the ledger under another.
    rows.retain(|row| {
        let node = row.version.entry.as_ref().map(|entry| &entry.node);
        row.dot.is_some() || former.iter().all(|version| version.node() != node)
    });
    rows.extend(
        former
            .iter()
            .map(|version| dated(row(version, &PathState::default()), timeline)),
    );
    rows.sort_by_key(|row| std::cmp::Reverse(row.version.time_ms));
    Ok(rows)
}

/// Returns all versions of a path, newest first.
fn rows(
    view: &StoreView,
    timeline: &Timeline,
    old_versions: &Kept,
    path: &RelPath,
) -> Result<Vec<Row>, ControlError> {
    let state = view.path_state(path).unwrap_or_default();
    let mut versions = view.versions_of(path);
    versions.sort_by_key(|version| std::cmp::Reverse((version.order(), version.dot)));
    let mut rows: Vec<Row> = versions.iter().map(|version| row(version, &state)).collect();
    let mut events = Events::default();
    let void = view.mentions(path).into_iter();
    for version in void.filter_map(|dot| events.version(view, dot)) {
        let mut row = row(&version, &PathState::default());
        row.version.void = true;
        rows.push(row);
    }
    let mut rows: Vec<Row> = rows.into_iter().map(|row| dated(row, timeline)).collect();
    let entries = rows.iter().filter_map(|row| row.version.entry.as_ref());
    let mut known: Vec<Node> = entries.map(|entry| entry.node.clone()).collect();
    let files = old_versions.of_path(path).map_err(|source| ControlError::Io {
        path: old_versions.path().to_owned(),
        source,
    })?;
    for file in files {
        let Some(entry) = entry_of(old_versions, &file) else {
            continue;
        };
        if !known.contains(&entry.node) {
            known.push(entry.node.clone());
            rows.push(old_version_row(&file, entry));
        }
    }
    rows.sort_by_key(|row| std::cmp::Reverse(row.version.time_ms));
    Ok(rows)
}

fn row(version: &Version, state: &PathState) -> Row {
    let current = state.winner().is_some_and(|winner| winner.dot == version.dot);
    let conflict = state.copies().iter().any(|copy| copy.dot == version.dot);
    Row {
        version: PathVersion {
            id: id_of(version.dot),
            author: Some(version.dot.device),
            time_ms: version.hlc.wall_ms(),
            entry: version.entry.clone(),
            current,
            conflict,
            moved: None,
            at_hand: AtHand::NotNeeded,
            seq: Some(version.dot.seq),
            role_then: None,
            void: false,
        },
        dot: Some(version.dot),
    }
}

fn dated(mut row: Row, timeline: &Timeline) -> Row {
    let date = row.dot.and_then(|dot| timeline.date(dot.device, dot.seq));
    row.version.time_ms = date.unwrap_or(row.version.time_ms);
    row
}

fn old_version_row(file: &KeptFile, entry: Entry) -> Row {
    Row {
        version: PathVersion {
            id: format!("kept-{}", file.tx),
            author: None,
            time_ms: file.kept_at_ms,
            entry: Some(entry),
            current: false,
            conflict: false,
            moved: None,
            at_hand: AtHand::NotNeeded,
            seq: None,
            role_then: None,
            void: false,
        },
        dot: None,
    }
}

/// Returns what a kept file was; `None` if it cannot be read.
pub(super) fn entry_of(old_versions: &Kept, file: &KeptFile) -> Option<Entry> {
    let node = if file.is_link() {
        Node::Link {
            target: old_versions.link_text(file).ok()?,
        }
    } else {
        Node::File {
            content: old_versions.content_of(file).ok()?,
            size: file.size,
        }
    };
    Some(Entry {
        node,
        mode: file.mode & 0o777,
        mtime_ns: file.mtime_ns,
    })
}

/// Adds what is looked up for each version that is shown.
fn complete(view: &StoreView, old_versions: &Kept, row: Row) -> PathVersion {
    let Row { mut version, dot } = row;
    version.moved = dot.and_then(|dot| moved(view, dot));
    version.at_hand = match version.entry.as_ref().map(|entry| &entry.node) {
        Some(Node::File { content, size: 1.. }) => at_hand(view, old_versions, content),
        _ => AtHand::NotNeeded,
    };
    version
}

pub(super) fn at_hand(view: &StoreView, old_versions: &Kept, content: &ContentHash) -> AtHand {
    if view.path_with_content(content).is_some() {
        AtHand::Folder
    } else if old_versions.with_content(content, 1).is_empty() {
        AtHand::No
    } else {
        AtHand::Versions
    }
}

fn moved(view: &StoreView, dot: Dot) -> Option<RelPath> {
    let event = view.event(dot.device, dot.seq)?.event.read_stored().ok()?;
    let mut dirs = event.dir_moves().into_iter();
    match event
        .body
        .items
        .into_iter()
        .nth(usize::try_from(dot.item).ok()?)?
    {
        Item::Put(Put { path, entry, .. }) if entry.node.is_dir() => {
            dirs.find_map(|it| path.rebased(&it.to, &it.from))
        }
        Item::Put(Put { moved_from, .. }) => moved_from,
        Item::Del { path, moved_to, .. } => moved_to.or_else(|| {
            let is_dir = |to: &RelPath| {
                view.versions_of(to)
                    .iter()
                    .any(|it| it.node().is_some_and(Node::is_dir))
            };
            dirs.find_map(|it| path.rebased(&it.from, &it.to).filter(is_dir))
        }),
        _ => None,
    }
}

/// Returns the names that a version's conflict copy may have.
pub(super) fn copy_names(view: &StoreView, path: &RelPath, version: &Version) -> Vec<RelPath> {
    let event = view.event(version.dot.device, version.dot.seq);
    let read = event.and_then(|stored| stored.event.read_stored().ok());
    let words = read.as_ref().and_then(Words::of);
    names::all_copy_names(path, version.dot, &version.event.to_hex(), words.as_ref())
}

pub(super) fn id_of(dot: Dot) -> String {
    format!("{}-{}-{}", dot.device.label(), dot.seq, dot.item)
}

/// Returns the name that a file or directory had at a time. Whatever had the given name at that time takes precedence.
pub(super) fn path_then(view: &StoreView, path: &RelPath, moment: &Moment) -> RelPath {
    if existed(view, path, moment) {
        return path.clone();
    }
    let with_dir = DirRenames::of(view, |dot| !moment.includes(dot)).path_then(path);
    if with_dir != *path && existed(view, &with_dir, moment) {
        return with_dir;
    }
    let former = former_versions(view, path).into_iter().find(|(name, versions)| {
        moment
            .version_at(view, name)
            .is_some_and(|then| then.entry.is_some() && versions.iter().any(|own| own.dot == then.dot))
    });
    former.map_or_else(|| path.clone(), |(name, _)| name)
}

/// A directory can exist without a version of its own.
pub(super) fn existed(view: &StoreView, path: &RelPath, moment: &Moment) -> bool {
    was_there(view, path, moment) || had_children(view, path, moment)
}

pub(super) fn had_children(view: &StoreView, path: &RelPath, moment: &Moment) -> bool {
    let next = |after: Option<&RelPath>| view.next_with_history(Some(path), after);
    std::iter::successors(next(None), |after| next(Some(after))).any(|it| was_there(view, &it, moment))
}

fn was_there(view: &StoreView, path: &RelPath, moment: &Moment) -> bool {
    moment.version_at(view, path).is_some_and(|it| it.entry.is_some())
}

pub(super) fn millis(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
