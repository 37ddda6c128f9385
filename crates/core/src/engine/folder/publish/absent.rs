//! Publishes changes of entries that are not on this device, as ordinary items.
//!
//! **A change replaces only the version that its user was shown.** It passes the same role and lock checks as a change on disk, and
//! a directory moves whole or not at all.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::withdrawing;
use crate::engine::context::Store;
use crate::engine::folder::Folder;
use crate::engine::folder::connections::Connections;
use crate::engine::folder::run_state::RunState;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::{AbsentChange, AbsentChanges, CommandError, LEASED};
use crate::ids::{DeviceId, Dot};
use crate::ledger::{DirMove, EndReason, Item, LockEnd, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::tree::Entry;

const CHANGED: &str = "it was changed in the meantime";

/// The change of one path, or of the two ends of a move.
#[derive(Debug)]
struct PathChange {
    path: RelPath,
    seen: Option<Entry>,
    entry: Option<Entry>,
    from: Option<RelPath>,
}

impl PathChange {
    /// Returns each path with the entry that it must have now.
    fn ends(&self) -> impl Iterator<Item = (&RelPath, Option<&Entry>)> {
        let from = self.from.iter().map(|from| (from, self.entry.as_ref()));
        from.chain([(&self.path, self.seen.as_ref())])
    }

    fn add_to(self, draft: &mut Draft, global: &GlobalState, store: Store<'_>) {
        let base = |path: &RelPath, seen: Option<&Entry>| {
            let state = store.path_state(path).unwrap_or_default();
            let seen = state.heads_with(seen.map(|entry| &entry.node));
            global.base_of(path, None, seen, &state, store)
        };
        draft.written.extend(self.ends().map(|(path, _)| path.clone()));
        let is_file = self.entry.as_ref().is_some_and(|entry| !entry.node.is_dir());
        let old_end = self.from.clone().map(|path| Item::Del {
            base: base(&path, self.entry.as_ref()),
            moved_to: is_file.then(|| self.path.clone()),
            path,
        });
        let (base, path) = (base(&self.path, self.seen.as_ref()), self.path);
        draft.add(match self.entry {
            Some(entry) => Item::Put(Put {
                flags: PutFlags {
                    import: false,
                    metadata: is_file && self.seen.is_some_and(|seen| seen.node == entry.node),
                },
                moved_from: self.from.filter(|_| is_file),
                path,
                entry,
                base,
            }),
            None => Item::Del {
                path,
                base,
                moved_to: None,
            },
        });
        old_end.into_iter().for_each(|item| draft.add(item));
    }
}

/// Drafts the events of one command. Each is published before the next is drafted, since later changes may depend on it.
#[derive(Debug)]
pub(in crate::engine) struct AbsentDrafts {
    changes: VecDeque<AbsentChange>,
    has_waited: bool,
    /// The rest of the change that has passed its checks, and the move of its directory.
    writes: VecDeque<PathChange>,
    moved: Option<DirMove>,
    ended_leases: BTreeSet<Dot>,
    pub(in crate::engine) skipped: BTreeMap<RelPath, &'static str>,
}

impl AbsentDrafts {
    pub(in crate::engine) fn new(
        command: AbsentChanges,
        state: &RunState,
        global: &GlobalState,
    ) -> Result<Self, CommandError> {
        state.check_may_restore()?;
        withdrawing::check(state, global)?;
        Ok(Self {
            changes: command.changes.into(),
            has_waited: command.has_waited,
            writes: VecDeque::new(),
            moved: None,
            ended_leases: BTreeSet::new(),
            skipped: BTreeMap::new(),
        })
    }

    pub(in crate::engine) fn next(
        &mut self,
        folder: &mut Folder,
        global: &GlobalState,
        peers: &impl Connections,
        store: Store<'_>,
    ) -> Option<Draft> {
        let mut draft = Draft::default();
        while !draft.is_full() {
            if let Some(write) = self.writes.pop_front() {
                if let Some(moved) = self.moved.as_ref().filter(|it| !draft.dir_moves.contains(*it)) {
                    draft.annotate(moved);
                    draft.dir_moves.insert(moved.clone());
                }
                let leases = write
                    .ends()
                    .filter_map(|(path, _)| global.open_lock_of_other(path, store));
                for lease in leases.filter(|lease| self.ended_leases.insert(lease.dot)) {
                    let (grant, reason) = (lease.dot, EndReason::Lapsed);
                    draft.add(Item::LockEnd(LockEnd { grant, reason }));
                }
                write.add_to(&mut draft, global, store);
            } else if let Some(change) = self.changes.pop_front_if(|next| !depends_on(next, &draft)) {
                let (path, writes, moved) = expand(change, store);
                let is_over = |holder: &_| self.has_waited && !peers.is_connected(holder);
                let obstacle = writes
                    .iter()
                    .flat_map(PathChange::ends)
                    .find_map(|end| obstacle(end, &is_over, folder, global, store));
                match obstacle.or(writes.is_empty().then_some(CHANGED)) {
                    Some(reason) => drop(self.skipped.insert(path, reason)),
                    None => (self.writes, self.moved) = (writes, moved),
                }
            } else {
                break;
            }
        }
        folder.mass.note_circumstances(&mut draft, &folder.state, global);
        (!draft.items.is_empty()).then_some(draft)
    }
}

/// Returns whether a change concerns paths that a draft writes.
fn depends_on(change: &AbsentChange, draft: &Draft) -> bool {
    let is_written = |top: &RelPath| {
        let mut near =
            (draft.written.range(top..)).take_while(|it| it.as_bytes().starts_with(top.as_bytes()));
        near.any(|path| path.is_within(top))
    };
    match change {
        AbsentChange::Set { path, .. } => draft.written.contains(path),
        AbsentChange::Move { from, to } => is_written(from) || is_written(to),
    }
}

fn current(path: &RelPath, store: Store<'_>) -> Option<Entry> {
    store.path_state(path)?.winner()?.entry.clone()
}

/// Returns the path that names a change, its writes, and the directory that it moves. An impossible move has no writes.
fn expand(change: AbsentChange, store: Store<'_>) -> (RelPath, VecDeque<PathChange>, Option<DirMove>) {
    match change {
        AbsentChange::Set { path, seen, entry } => {
            let (name, from) = (path.clone(), None);
            let write = PathChange {
                path,
                seen,
                entry,
                from,
            };
            (name, [write].into(), None)
        }
        AbsentChange::Move { from, to } => {
            let is_possible = !to.is_within(&from) && !from.is_below(&to) && !store.has_live_below(&to);
            let entries = store.live_within(&from).into_iter().filter(|_| is_possible);
            let writes = entries
                .filter_map(|old| Some((current(&old, store)?, old)))
                .map(|(entry, old)| {
                    Some(PathChange {
                        path: old.rebased(&from, &to)?,
                        seen: None,
                        entry: Some(entry),
                        from: Some(old),
                    })
                });
            let writes = writes.collect::<Option<_>>().unwrap_or_default();
            let is_dir = current(&from, store).is_none_or(|entry| entry.node.is_dir());
            (to.clone(), writes, is_dir.then_some(DirMove { from, to }))
        }
    }
}

/// Returns why a path that should have the entry `seen` must stay as it is.
fn obstacle(
    (path, seen): (&RelPath, Option<&Entry>),
    is_lease_over: &dyn Fn(&DeviceId) -> bool,
    folder: &Folder,
    global: &GlobalState,
    store: Store<'_>,
) -> Option<&'static str> {
    let is_here = store.installed(path).is_some()
        || folder.unpublished.is_waiting(path)
        || folder.renames.covers(path)
        || folder.work.is_busy(path);
    let lock = global.open_lock_of_other(path, store);
    Some(if is_here || current(path, store).as_ref() != seen {
        CHANGED
    } else if path.is_own() || folder.ignoring.is_ignored(path, None, None) {
        "it is ignored on this device"
    } else if !global.replica.may_write(path) {
        "this device's role does not allow changing it"
    } else if lock.as_ref().is_some_and(|lock| lock.item.durable) {
        "another device has locked it"
    } else if seen.is_some() && global.lacks_lock(path, &store.path_state(path).unwrap_or_default()) {
        "it requires a lock; lock it or its directory first"
    } else if lock.is_some_and(|lease| !is_lease_over(&lease.holder)) {
        LEASED
    } else {
        return None;
    })
}
