//! Selects and converts the items of an event that are shown.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use p2p_sync_core::engine::merging::MergeRecord;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::ledger::{DirMove, Item, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::bursts::{TAG_REWIND, TAG_REWIND_CONTINUED};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use p2p_sync_proto::v1::other_item::Annotation;

use crate::control::client::LoopClient;
use crate::control::{convert, history, merges};
use crate::sync::api::StatusSnapshot;
use crate::sync::api::ledger::{EventRef, JudgedEvent};

/// The parts of an event that are shown.
#[derive(Debug, Clone)]
pub(super) struct Shown {
    /// Items at most.
    pub(super) items: usize,
    /// Only items at or below this path.
    pub(super) path: Option<RelPath>,
    /// The signed bytes, too.
    pub(super) bytes: bool,
    /// Set to omit bookkeeping; holds the automatic locks that the events end.
    pub(super) brief: Option<BTreeSet<Dot>>,
}

impl Shown {
    pub(super) const fn all() -> Self {
        Self {
            items: usize::MAX,
            path: None,
            bytes: true,
            brief: None,
        }
    }
}

const TAG_CAPABILITIES: u64 = 24;
const TAG_DIR_MOVE: u64 = 25;
const TAG_MERGE: u64 = 26;
const TAG_RESTORE: u64 = 27;
const TAG_PURGE: u64 = 29;
const TAG_PURGE_DONE: u64 = 30;
const TAG_CIRCUMSTANCES: u64 = 33;
const TAG_WITHDRAWAL: u64 = 35;
const TAG_CANCELLATION: u64 = 36;
const TAG_LOSS: u64 = 37;
const TAG_UNCUT: u64 = 40;
const TAG_WRITTEN_DOWN: u64 = 41;

/// Returns the items to show, and how many there would be without a limit.
pub(super) fn of(judged: &JudgedEvent, shown: &Shown, names: &StatusSnapshot) -> (Vec<v1::EventItem>, usize) {
    let JudgedEvent { read, verdict, .. } = judged;
    let is_void = |index: &u32| verdict.unauthorized.binary_search(index).is_ok();
    let mut moves = read.dir_moves();
    let is_restore = read.restore().is_some();
    let merged = MergeRecord::all_in(read, read.header.author.short());
    // A byline is shown as the event's author and time, and a merge note as part of its Put.
    let mut items: Vec<(u32, &Item)> = (0..).zip(&read.body.items).collect();
    items.retain(|(_, item)| {
        !matches!(
            item,
            Item::Byline(_)
                | Item::Unknown {
                    tag: TAG_MERGE | TAG_CIRCUMSTANCES | TAG_UNCUT
                }
        )
    });
    let mut total = items.len();
    let is_wanted = |path: &RelPath| shown.path.as_ref().is_none_or(|wanted| path.is_within(wanted));
    let is_wanted_move = |moved: &DirMove| is_wanted(&moved.from) || is_wanted(&moved.to);
    let mut each_move = moves.iter();
    items.retain(|(_, item)| match item {
        _ if shown.path.is_none() => true,
        Item::Unknown { tag: TAG_DIR_MOVE } => each_move.next().is_some_and(is_wanted_move),
        _ => item.path().is_some_and(is_wanted) || applies_to_all(item),
    });
    let moved_dirs = moved_dirs(read, &moves);
    moves.retain(is_wanted_move);
    if let Some(leases) = &shown.brief {
        let is_implied = |item: &Item| match item {
            Item::LockGrant(grant) => !grant.durable,
            Item::LockEnd(end) => leases.contains(&end.grant),
            Item::Reviewed { .. } => is_restore,
            Item::Unknown {
                tag: TAG_CAPABILITIES,
            } => true,
            _ => moves.iter().any(|moved| is_part_of(item, moved)),
        };
        items.retain(|(index, item)| is_void(index) || !is_implied(item));
        // Annotations summarize the event, so the limit must not cut them off.
        items.sort_by_key(|(_, item)| !matches!(item, Item::Unknown { .. }));
        total = items.len();
    }
    let mut moves = moves.into_iter();
    let message = |(index, item): (u32, &Item)| {
        let mut what = match item {
            Item::Unknown { tag: TAG_DIR_MOVE } => Some(
                moves
                    .next()
                    .map_or_else(|| describe(TAG_DIR_MOVE, read, names), dir_move),
            ),
            Item::Unknown { tag } => Some(describe(*tag, read, names)),
            _ => convert::what(item, convert::persons_device),
        };
        let void = is_void(&index) || (verdict.is_unauthorized && matches!(what, Some(What::DirMove(_))));
        if let Some(What::Put(put)) = what.as_mut().filter(|_| !void) {
            let record = merged.iter().find(|record| record.dot.item == index);
            put.merge = record.and_then(|record| merges::message(record, names));
        }
        if let (Some(What::Del(del)), Some(to)) = (&mut what, item.path().and_then(|it| moved_dirs.get(it))) {
            del.moved_to = to.as_bytes().to_vec();
        }
        if let Some(What::Reviewed(reviewed)) = &mut what {
            // A restore is encoded as a confirmation, so that older releases do not restore a second time.
            reviewed.restore |= is_restore;
        }
        v1::EventItem { index, what, void }
    };
    (items.into_iter().take(shown.items).map(message).collect(), total)
}

/// Returns the new path of each directory that an event moves, which its deletion does not name.
fn moved_dirs(event: &VerifiedEvent, moves: &[DirMove]) -> BTreeMap<RelPath, RelPath> {
    let pairs = event.body.items.iter().filter_map(|item| match item {
        Item::Put(put) if put.entry.node.is_dir() => {
            let from = moves.iter().find_map(|it| put.path.rebased(&it.to, &it.from))?;
            Some((from, put.path.clone()))
        }
        _ => None,
    });
    pairs
        .chain(moves.iter().map(|it| (it.from.clone(), it.to.clone())))
        .collect()
}

fn dir_move(moved: DirMove) -> What {
    What::DirMove(v1::DirMoveItem {
        from: moved.from.as_bytes().to_vec(),
        to: moved.to.as_bytes().to_vec(),
    })
}

/// Returns whether an item says something about all changes of its event.
const fn applies_to_all(item: &Item) -> bool {
    matches!(
        item,
        Item::Unknown {
            tag: TAG_WITHDRAWAL | TAG_CANCELLATION | TAG_LOSS
        }
    )
}

fn describe(tag: u64, event: &VerifiedEvent, names: &StatusSnapshot) -> What {
    let annotation = annotation(tag, event, names);
    let words = annotation.as_ref().and_then(Annotation::words);
    What::Other(v1::OtherItem {
        tag,
        description: words
            .map(|(verb, object)| format!("{verb} {object}"))
            .unwrap_or_default(),
        annotation,
    })
}

fn annotation(tag: u64, event: &VerifiedEvent, names: &StatusSnapshot) -> Option<Annotation> {
    let marker = |marker: v1::Marker| Annotation::Marker(marker.into());
    Some(match tag {
        TAG_WRITTEN_DOWN => marker(v1::Marker::PhraseWrittenDown),
        TAG_CAPABILITIES => marker(v1::Marker::Capabilities),
        TAG_WITHDRAWAL => marker(v1::Marker::Withdrawal),
        TAG_CANCELLATION => marker(v1::Marker::Cancellation),
        TAG_LOSS => marker(v1::Marker::Loss),
        TAG_REWIND if let Some(rewind) = event.rewind() => Annotation::Rewind(v1::RewindAnnotation {
            path: rewind
                .path
                .map(|path| path.as_bytes().to_vec())
                .unwrap_or_default(),
            time: UNIX_EPOCH
                .checked_add(Duration::from_millis(rewind.time_ms))
                .map(Into::into),
            is_undo: rewind.is_undo,
        }),
        TAG_REWIND => marker(v1::Marker::Rewind),
        TAG_REWIND_CONTINUED => marker(v1::Marker::RewindContinued),
        TAG_PURGE => Annotation::Purge(v1::PurgeAnnotation {
            path: event.purged_path()?.as_bytes().to_vec(),
        }),
        TAG_PURGE_DONE => marker(v1::Marker::PurgeDone),
        TAG_RESTORE => Annotation::Restore(v1::RestoreAnnotation {
            device: history::author(event.restore()?.device.short(), names).0,
        }),
        _ => return None,
    })
}

/// Returns whether an item only moves an entry along with its directory.
fn is_part_of(item: &Item, moved: &DirMove) -> bool {
    fn inside<'a>(path: &'a RelPath, dir: &RelPath) -> Option<&'a [u8]> {
        let rest = path.as_bytes().strip_prefix(dir.as_bytes());
        rest.filter(|rest| rest.is_empty() || rest.starts_with(b"/"))
    }
    let (from, to) = match item {
        Item::Put(put) => (put.moved_from.as_ref(), Some(&put.path)),
        Item::Del { path, moved_to, .. } => (Some(path), moved_to.as_ref()),
        _ => return false,
    };
    match (
        from.map(|from| inside(from, &moved.from)),
        to.map(|to| inside(to, &moved.to)),
    ) {
        (Some(Some(from)), Some(Some(to))) => from == to,
        (Some(Some(rest)), None) | (None, Some(Some(rest))) => rest.is_empty(),
        _ => false,
    }
}

impl LoopClient {
    /// Returns the automatic locks that these events end. A lock whose grant cannot be read counts as a user's.
    pub(super) async fn ended_leases(&self, events: &[JudgedEvent]) -> BTreeSet<Dot> {
        let items = events.iter().flat_map(|event| &event.read.body.items);
        let ended: BTreeSet<Dot> = items.filter_map(Item::ended_lock).collect();
        let mut leases = BTreeSet::new();
        for grant in ended {
            let event = EventRef::At(grant.device, grant.seq);
            let found = self.ask(async { self.ledger()?.event(event).await }).await;
            let item = found
                .as_ref()
                .ok()
                .and_then(|(event, _)| event.read.body.items.get(grant.item as usize));
            if matches!(item, Some(Item::LockGrant(lock)) if !lock.durable) {
                leases.insert(grant);
            }
        }
        leases
    }
}
