//! Withdraws ignored entries: deletes them from the group or returns them to an earlier version, and leaves them on this device.
//!
//! **A withdrawal changes no local file, and replaces only content that this device recorded before it ignored the path.**
//! The items are ordinary Dels and Puts, which every release applies.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::RunState;
use crate::engine::folder::unsent::is_in_ignored_repository;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::NextStep;
use crate::engine::io::{CommandError, WithdrawalReport};
use crate::fold::{PathState, Version};
use crate::ids::{ContentHash, Dot, ShortId};
use crate::ledger::annotation::Annotation;
use crate::ledger::annotation::withdrawal::{Cancellation, Withdrawal};
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::tree::{Fingerprint, Installed, Node};

/// A paused folder may withdraw, because no local file changes.
pub(in crate::engine) fn check(state: &RunState, global: &GlobalState) -> Result<(), CommandError> {
    state.check_may_answer(false, global)?;
    global.replica.mode.check_sends()?;
    if !state.takes_changes() || state.is_joining() || state.halted || state.stopping {
        return Err(CommandError::Blocked(
            "Cannot withdraw files while the folder is starting or stopped",
            NextStep::Status,
        ));
    }
    Ok(())
}

fn has_other_content(state: &PathState, node: &Node) -> bool {
    state
        .standing()
        .filter_map(Version::node)
        .any(|other| other != node)
}

fn obstacle(
    folder: &Folder,
    path: &RelPath,
    node: &Node,
    global: &GlobalState,
    store: Store<'_>,
) -> Option<&'static str> {
    let state = store.path_state(path).unwrap_or_default();
    if !folder.ignoring.rules().is_ignored(path, node.is_dir()) {
        Some("it is not ignored")
    } else if !global.replica.may_write(path) {
        Some("this device has no write access to it")
    } else if has_other_content(&state, node)
        && !state
            .heads_with(Some(node))
            .iter()
            .any(|dot| global.replica.is_own(dot.device))
    {
        Some("another device has changed it")
    } else if folder.work.is_busy(path) {
        Some("it is being updated; try again")
    } else if global.open_lock_of_other(path, store).is_some() {
        Some("another device has locked it")
    } else if global.lacks_lock(path, &state) {
        Some("it requires a lock")
    } else {
        None
    }
}

/// Withdraws the entries that a user has chosen.
pub(in crate::engine) fn draft_chosen(
    folder: &mut Folder,
    paths: &BTreeMap<RelPath, Option<Dot>>,
    global: &GlobalState,
    cx: &mut Context<'_>,
) -> (Vec<Draft>, WithdrawalReport) {
    let (mut known, mut unknown) = (BTreeMap::new(), Vec::new());
    for (path, dot) in paths {
        let earlier = dot
            .and_then(|dot| cx.store().version(path, dot))
            .filter(|it| it.entry.is_some());
        if dot.is_some() && earlier.is_none() {
            unknown.push((path.clone(), "its earlier version is unknown"));
        } else {
            known.insert(path.clone(), earlier);
        }
    }
    let (drafts, mut report) = draft(folder, &known, &Withdrawal, global, cx);
    report.skipped.extend(unknown);
    (drafts, report)
}

/// Withdraws the changes that were ignored before any member could get them.
pub(in crate::engine) fn draft_unsent(
    folder: &mut Folder,
    global: &GlobalState,
    cx: &mut Context<'_>,
) -> Vec<Draft> {
    let (replica, log) = (&global.replica, global.replica.me.short());
    // These are signs of a restored or cloned state.
    if folder.unsent.is_doubtful || replica.own_events_missing() > 0 || replica.forks.forked(log) {
        folder.unsent.clear(cx);
    }
    // Until the first member joins, the user can still hide the names too, by resetting the ledger.
    let is_private = replica.group.as_ref().is_none_or(|it| it.was_never_shared());
    if is_private || check(&folder.state, global).is_err() {
        return Vec::new();
    }
    let paths = folder.unsent.take_ignored(log, &*folder.ignoring.rules(), cx);
    if paths.is_empty() {
        return Vec::new();
    }
    draft(folder, &paths, &Cancellation, global, cx).0
}

/// Withdraws the changes that every member lacks. `stuck` has the content that they have at each path instead.
pub(in crate::engine) fn draft_stuck(
    folder: &mut Folder,
    stuck: &BTreeMap<RelPath, Option<ContentHash>>,
    global: &GlobalState,
    cx: &mut Context<'_>,
) -> Vec<Draft> {
    let (log, rules, store) = (global.replica.me.short(), folder.ignoring.rules(), cx.store());
    if check(&folder.state, global).is_err() || global.replica.forks.forked(log) {
        return Vec::new();
    }
    let paths: BTreeMap<_, _> = stuck
        .iter()
        .filter(|(path, _)| !is_in_ignored_repository(path, &*rules, store, |_| true))
        .filter_map(
            |(path, held)| match trace_back(path, held.as_slice(), log, store)? {
                Start::Created => Some((path.clone(), None)),
                Start::Edited(earlier) => Some((path.clone(), Some(*earlier))),
            },
        )
        .collect();
    if paths.is_empty() {
        return Vec::new();
    }
    draft(folder, &paths, &Cancellation, global, cx).0
}

/// How a series of this device's changes to a file began.
pub(super) enum Start {
    Created,
    Edited(Box<Version>),
}

/// Follows this device's changes back to a content that the members have. Returns `None` if that would also take back a move, a
/// merge, a conflict or another device's work.
pub(super) fn trace_back(
    path: &RelPath,
    held: &[ContentHash],
    log: ShortId,
    store: Store<'_>,
) -> Option<Start> {
    let is_held = |version: &Version| {
        version
            .node()
            .and_then(Node::content)
            .is_some_and(|it| held.contains(&it))
    };
    let [mut version] = <[Version; 1]>::try_from(store.path_state(path)?.heads.clone()).ok()?;
    while version.dot.device == log && !is_held(&version) {
        let Item::Put(put) = store.item_at(version.dot)? else {
            return None;
        };
        let mut base = version
            .base
            .iter()
            .filter_map(|dot| store.version(path, *dot))
            .filter(|it| it.entry.is_some());
        let Some(before) = base.next() else {
            return (held.is_empty() && !store.is_moved_in(version.dot, &put)).then_some(Start::Created);
        };
        if put.moved_from.is_some() || base.any(|it| it.node() != before.node()) {
            return None;
        }
        if is_held(&before) {
            return Some(Start::Edited(Box::new(before)));
        }
        version = before;
    }
    None
}

/// Updates the rows of the entries that can be withdrawn, and returns the events. An earlier version may be one of a former name.
fn draft(
    folder: &mut Folder,
    paths: &BTreeMap<RelPath, Option<Version>>,
    annotation: &impl Annotation,
    global: &GlobalState,
    cx: &mut Context<'_>,
) -> (Vec<Draft>, WithdrawalReport) {
    let mut report = WithdrawalReport::default();
    let (mut items, mut withdrawn) = (Vec::new(), BTreeSet::new());
    // In reverse order, a directory follows its contents.
    for (path, earlier) in paths.iter().rev() {
        let store = cx.store();
        if !store.is_live(path) {
            continue;
        }
        let row = store.installed(path);
        let Some(node) = row
            .as_ref()
            .map(|row| row.entry.node.clone())
            .or_else(|| last_withdrawn(path, global, store))
        else {
            report
                .skipped
                .insert(path.clone(), "this device has not synced it");
            continue;
        };
        let is_dir = node.is_dir();
        if let Some(reason) = obstacle(folder, path, &node, global, store) {
            report.skipped.extend((!is_dir).then(|| (path.clone(), reason)));
        } else if !is_dir || is_emptied(path, &withdrawn, store) {
            let state = store.path_state(path).unwrap_or_default();
            // A deletion that lost earlier must not count as concurrent; see `overtaken`.
            let known = [state.heads_with(Some(&node)), state.heads_with(None)].concat();
            let base = global.base_of(path, row.as_ref(), known, &state, store);
            let is_conflict = has_other_content(&state, &node);
            if let Some(Version {
                dot,
                entry: Some(entry),
                ..
            }) = earlier.clone().filter(|_| !is_conflict)
            {
                // An empty fingerprint sets the row aside. With the file's own size and time, its newer content would pass for damage.
                let row = Installed {
                    entry: entry.clone(),
                    fingerprint: Fingerprint::default(),
                    dots: Vec::from_iter(store.version(path, dot).map(|_| dot)),
                    copy_of: None,
                };
                folder.record_installed(path, Some(row), cx);
                items.push(Item::Put(Put {
                    path: path.clone(),
                    entry,
                    base,
                    flags: PutFlags::default(),
                    moved_from: None,
                }));
            } else {
                items.push(Item::Del {
                    path: path.clone(),
                    base,
                    moved_to: None,
                });
                folder.record_installed(path, None, cx);
                withdrawn.extend((!is_conflict).then_some(path));
            }
            report.files += u64::from(!is_dir);
        }
    }
    let empty = || {
        let mut draft = Draft::default();
        draft.annotate(annotation);
        draft
    };
    (Draft::split(items.into_iter(), empty), report)
}

/// Returns what this device withdrew last at a path. Another member may have restored it since.
pub(in crate::engine) fn last_withdrawn(
    path: &RelPath,
    global: &GlobalState,
    store: Store<'_>,
) -> Option<Node> {
    let versions = store.view.versions_of(path);
    let own = versions.iter().filter(|it| global.replica.is_own(it.dot.device));
    let last = own
        .max_by_key(|it| it.order())
        .filter(|it| store.is_withdrawal(it))?;
    last.base
        .iter()
        .find_map(|dot| store.version(path, *dot)?.node().cloned())
}

fn is_emptied(dir: &RelPath, withdrawn: &BTreeSet<&RelPath>, store: Store<'_>) -> bool {
    store
        .live_within(dir)
        .iter()
        .all(|path| path == dir || withdrawn.contains(&path))
}

/// Returns this device's return to an earlier version if another device has changed the file concurrently. That change must win:
/// it may have overwritten the last copy of the earlier version.
pub(in crate::engine::folder) fn overtaken(
    path: &RelPath,
    global: &GlobalState,
    store: Store<'_>,
) -> Option<Dot> {
    let state = store
        .path_state(path)
        .filter(|state| state.standing().count() > 1)?;
    let own = state
        .standing()
        .find(|it| it.entry.is_some() && global.replica.is_own(it.dot.device) && store.is_withdrawal(it))?;
    let is_overtaken = state
        .heads
        .iter()
        .any(|it| it.node() != own.node() && !store.is_withdrawal(it));
    is_overtaken.then_some(own.dot)
}

/// Returns the events that discard the [`overtaken`] versions.
pub(in crate::engine) fn draft_overtaken(
    folder: &mut Folder,
    global: &GlobalState,
    store: Store<'_>,
) -> Vec<Draft> {
    if folder.overtaken.is_empty() || check(&folder.state, global).is_err() {
        return Vec::new();
    }
    let paths = std::mem::take(&mut folder.overtaken)
        .into_iter()
        .filter(|path| global.replica.may_write(path));
    let items = paths.filter_map(|path| {
        Some(Item::Discard {
            drop: vec![overtaken(&path, global, store)?],
            path,
        })
    });
    Draft::split(items, Draft::default)
}
