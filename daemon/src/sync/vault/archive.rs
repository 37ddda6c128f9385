//! Opens a vault with a secret key, and rebuilds a ledger from its events. Export and recovery share this.

use std::collections::{HashMap, HashSet};
use std::time::SystemTime;

use p2p_sync_core::engine::rewind::Timeline;
use p2p_sync_core::engine::{DELETE_GUARD, Rebuilder};
use p2p_sync_core::ids::ShortId;
use p2p_sync_core::ledger::{Body, Header, Item, SignedEvent, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::{clock, error_chain};
use p2p_sync_proto::words::{counted, escape};
use p2p_sync_vault::{Archive, Error, Kind, Site, Unusable};

use super::task::time;
use p2p_sync_daemon_store::{Store, StoreError, StoreView};

/// The events of one transaction end with the one that takes them to this size.
const PAGE_BYTES: usize = 1 << 20;
const DAY_MS: u64 = 24 * 3_600_000;
const MAX_NAMES: usize = 3;

/// A group that a key opens.
pub(crate) struct Found {
    pub(crate) archive: Archive,
    pub(crate) events: Vec<SignedEvent>,
    pub(crate) summary: Summary,
}

/// What a user needs to recognise a group.
pub(crate) struct Summary {
    /// In hexadecimal.
    pub(crate) id: String,
    /// Empty if the first event is lost.
    pub(crate) founder: String,
    pub(crate) changed_at: Option<SystemTime>,
    /// Some of the folder's top-level names, the most recently changed first.
    pub(crate) names: Vec<String>,
    /// The size and the start of the last mass deletion on its last day.
    pub(crate) deleted: Option<(u64, SystemTime)>,
    /// The objects that the key does not open, and the other unusable ones.
    pub(crate) locked: u64,
    pub(crate) damaged: u64,
}

/// Why no group was opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error(transparent)]
    Storage(#[from] Error),
    #[error(
        "There is no vault at this location. If a bucket with versioning was emptied, remove its delete markers to get the objects back"
    )]
    Empty,
    #[error(
        "This {0} opens no vault at this location. A vault does not know a phrase that was created after its last backup{1}"
    )]
    WrongKey(&'static str, String),
}

/// Returns the groups that a secret opens, at least one. `key` is what the user calls it; `notify` gets the storage's troubles.
pub(crate) fn open_all(
    site: &Site,
    secret: &[u8; 32],
    key: &'static str,
    notify: fn(&str),
) -> Result<Vec<Found>, OpenError> {
    let (groups, mut found, mut notes) = (site.find_all_patiently(notify)?, Vec::new(), String::new());
    let mut has_keys = false;
    for (name, storage) in groups {
        let opened = Archive::open(storage.clone(), &name, secret);
        has_keys = has_keys || !matches!(opened, Ok(Err(0))) || !storage.list(Kind::Key)?.is_empty();
        match opened {
            Ok(Ok((archive, events))) => {
                let summary = summarize(&archive, &events);
                found.push(Found {
                    archive,
                    events,
                    summary,
                });
            }
            Ok(Err(0)) => {}
            Ok(Err(damaged)) => {
                let objects = counted(
                    damaged as u64,
                    "damaged or archived key object",
                    "damaged or archived key objects",
                );
                notes += &format!("\n{name} has {objects}");
            }
            // Another user's directory may be unreadable, but a server fails for all groups alike.
            Err(error @ Error::Io { .. }) => notes += &format!("\n{}", error_chain(&error)),
            Err(error) => return Err(error.into()),
        }
    }
    if !has_keys {
        Err(OpenError::Empty)
    } else if found.is_empty() {
        Err(OpenError::WrongKey(key, notes))
    } else {
        Ok(found)
    }
}

fn summarize(archive: &Archive, events: &[SignedEvent]) -> Summary {
    let (group, unusable) = (archive.group(), archive.unusable());
    let locked = unusable.iter().filter(|(_, why)| *why == Unusable::NoKey).count() as u64;
    let mut first = events.iter().filter(|event| event.id().as_group() == group);
    let items = first
        .find_map(|event| event.verify(&group).ok())
        .map(|event| event.body.items);
    let name = items.into_iter().flatten().find_map(|item| match item {
        Item::Genesis(genesis) => Some(escape(genesis.name.as_bytes())),
        _ => None,
    });
    let parse = |it: &SignedEvent| {
        Some((
            Header::from_bytes(&it.header).ok()?,
            Body::from_bytes(&it.body).ok()?.items,
        ))
    };
    // A removed device may go on uploading, but its events do not count.
    let mut removed = HashMap::new();
    for (header, items) in events.iter().filter_map(parse) {
        for item in items {
            match item {
                Item::Revoke(revoke) => removed.insert(revoke.device, header.wall_ms),
                Item::Grant(grant) => removed.remove(&grant.device),
                _ => None,
            };
        }
    }
    let newest_first = || {
        let all = events.iter().rev().filter_map(parse);
        all.filter(|(it, _)| removed.get(&it.author).is_none_or(|ms| it.wall_ms <= *ms))
            .map(|(header, items)| (header.wall_ms, items))
    };
    let mut names = Vec::new();
    for item in newest_first().flat_map(|(_, items)| items) {
        match item {
            _ if names.len() == MAX_NAMES => break,
            Item::Put(put) => names.extend(
                put.path
                    .components()
                    .next()
                    .map(escape)
                    .filter(|top| !names.contains(top)),
            ),
            _ => {}
        }
    }
    let newest_ms = newest_first().next().map(|(ms, _)| ms);
    let is_last_day = |ms: u64| ms.saturating_add(DAY_MS) >= newest_ms.unwrap_or(0);
    let last_day = newest_first().take_while(|(ms, _)| is_last_day(*ms));
    let is_recent = |it: &&SignedEvent| parse(it).is_some_and(|(header, _)| is_last_day(header.wall_ms));
    let recent = events
        .iter()
        .rev()
        .take_while(is_recent)
        .filter_map(|event| event.verify(&group).ok());
    Summary {
        id: group.to_hex(),
        founder: name.unwrap_or_default(),
        changed_at: newest_ms.map(time),
        names,
        deleted: last_mass_deletion(last_day, renamed(recent)).map(|(count, ms)| (count as u64, time(ms))),
        locked,
        damaged: unusable.len() as u64 - locked,
    }
}

/// Returns the old paths of the directories that were renamed, which their deletions do not say.
fn renamed(events: impl Iterator<Item = VerifiedEvent>) -> HashSet<RelPath> {
    let (mut moves, mut dirs) = (Vec::new(), Vec::new());
    for event in events {
        moves.extend(event.dir_moves());
        dirs.extend(event.body.items.into_iter().filter_map(|item| match item {
            Item::Put(put) if put.entry.node.is_dir() => Some(put.path),
            _ => None,
        }));
    }
    let old_paths = moves
        .iter()
        .flat_map(|it| dirs.iter().filter_map(|dir| dir.rebased(&it.to, &it.from)));
    old_paths.collect()
}

/// Returns the size and the start of the newest series of deletions that other devices would hold back. A save ends a series.
/// Paths that are in `saved` or were saved again do not count.
fn last_mass_deletion(
    newest_first: impl Iterator<Item = (u64, Vec<Item>)>,
    mut saved: HashSet<RelPath>,
) -> Option<(usize, u64)> {
    let (mut count, mut start_ms) = (0, 0);
    for (time, items) in newest_first {
        let deletions = items
            .iter()
            .filter(|item| matches!(item, Item::Del { path, moved_to: None, .. } if !saved.contains(path)))
            .count();
        if deletions > 0 {
            (count, start_ms) = (count + deletions, time);
        } else if items.iter().any(|item| matches!(item, Item::Put(_))) {
            if count > DELETE_GUARD {
                break;
            }
            count = 0;
        }
        saved.extend(items.into_iter().filter_map(|item| match item {
            Item::Put(put) => Some(put.path),
            _ => None,
        }));
    }
    (count > DELETE_GUARD).then_some((count, start_ms))
}

/// Dates all events as `rewind` does. Also returns each one's number in order of arrival, its log and its position there.
pub(crate) fn date_events(view: &StoreView) -> (Timeline, Vec<(u64, ShortId, u64)>) {
    let (mut timeline, mut all, mut after) = (Timeline::default(), Vec::new(), 0);
    while let page @ [.., (last, ..)] = &view.headers_after(after)[..] {
        for (arrival, _, log, header) in page {
            timeline.add(*log, header, clock::now().wall_ms, view);
            all.push((*arrival, *log, header.seq));
        }
        after = *last;
    }
    (timeline, all)
}

/// Applies events to a new store. Leaves the others in `events`, and returns the number of those that are forged, or follow a gap.
pub(crate) fn replay(
    rebuilder: &mut Rebuilder,
    (store, view): (&Store, &StoreView),
    events: &mut Vec<SignedEvent>,
) -> Result<u64, StoreError> {
    // A later grant can lift the limit that a removal had put on a log.
    loop {
        let (offered, mut failed) = (events.len(), 0);
        let mut rest = std::mem::take(events).into_iter().peekable();
        while rest.peek().is_some() {
            let (mut page, mut size) = (Vec::new(), 0);
            while let Some(event) = rest.next_if(|_| size < PAGE_BYTES) {
                size += event.len();
                page.push(event);
            }
            let (batch, refused) = view.together(|view| rebuilder.offer(&mut page, clock::now(), view));
            batch.map_or(Ok(()), |batch| store.write(&batch.writes))?;
            events.append(&mut page);
            failed += refused;
        }
        if events.len() == offered {
            return Ok(failed);
        }
    }
}
