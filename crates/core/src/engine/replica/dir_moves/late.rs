//! Recognises this device's work that belongs to a moved directory although its event comes after the move.
//!
//! A device that was stopped or paused receives the others' events before it publishes its own changes. The ledger then shows
//! these as written with knowledge of the move, that is, in the new directory of the old name. Only this device knows better: the
//! moved files are still installed at their old paths. A restart before it has carried the work leaves it in the new directory.

use std::collections::{BTreeMap, BTreeSet};

use super::{DirMoves, Recorded};
use crate::engine::context::Store;
use crate::engine::replica::Replica;
use crate::ids::{Dot, ShortId};
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::Node;

/// The number of installed entries by which a directory is judged.
const SAMPLE: usize = 64;

/// Which of this device's events were written before a move was applied to its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Lateness {
    events: BTreeSet<u64>,
    /// Whether the move has been applied since.
    is_over: bool,
}

/// The moves that are not applied yet, by old path, for the directories that one draft has looked at.
#[derive(Debug, Default)]
pub(in crate::engine) struct Unapplied(BTreeMap<RelPath, Vec<Dot>>);

impl Lateness {
    /// Returns whether there are any.
    pub(super) fn is_any(&self) -> bool {
        !self.events.is_empty()
    }
}

impl Recorded {
    /// Returns whether this device wrote an item while its disk still had the moved directory at the old path.
    pub(in crate::engine) fn is_late(&self, item: Dot, replica: &Replica) -> bool {
        self.lateness.events.contains(&item.seq) && replica.is_own(item.device)
    }
}

impl DirMoves {
    /// Finds the moves above a changed path that are not applied yet. Must be called before the change is recorded as
    /// installed. `may_have_installed` is false if nothing was installed since the previous event. `found_in` lists a
    /// joiner's files in a directory that are not recorded durably yet.
    pub(in crate::engine) fn find_unapplied(
        &mut self,
        path: &RelPath,
        found: &mut Unapplied,
        may_have_installed: bool,
        found_in: impl Fn(&RelPath) -> Vec<(RelPath, Node)>,
        replica: &Replica,
        store: Store<'_>,
    ) {
        if self.0.is_empty() {
            return;
        }
        for dir in path.ancestors() {
            let Some(moves) = self.0.get_mut(&dir).filter(|_| !found.0.contains_key(&dir)) else {
                continue;
            };
            let (mut pending, mut unapplied) = (None, Vec::new());
            for moved in moves {
                let (dot, hlc) = moved.at;
                if moved.lateness.is_over || replica.is_own(dot.device) {
                    continue;
                }
                let (events, newest) =
                    pending.get_or_insert_with(|| pending_events(&dir, found_in(&dir), replica, store));
                let is_pending = events.contains(&(dot.device, dot.seq)) && *newest < Some(hlc);
                if is_pending || (moved.lateness.is_any() && !may_have_installed) {
                    unapplied.push(dot);
                } else {
                    moved.lateness.is_over = true;
                }
            }
            found.0.insert(dir, unapplied);
        }
    }

    /// Records that this device's event `seq` was written before these moves were applied.
    pub(in crate::engine) fn note_late(&mut self, unapplied: &Unapplied, seq: u64) {
        for (dir, dots) in &unapplied.0 {
            let moves = self.0.get_mut(dir).into_iter().flatten();
            for moved in moves.filter(|moved| dots.contains(&moved.at.0)) {
                moved.lateness.events.insert(seq);
            }
        }
    }
}

/// Returns the events that have replaced files which are still installed in a directory, and the time of the newest file there
/// that came from another device.
fn pending_events(
    dir: &RelPath,
    found: Vec<(RelPath, Node)>,
    replica: &Replica,
    store: Store<'_>,
) -> (BTreeSet<(ShortId, u64)>, Option<Hlc>) {
    let (mut events, mut newest) = (BTreeSet::new(), None);
    let recorded = store.saved_below(dir).take(SAMPLE).filter_map(|path| {
        let row = store.installed(&path).filter(|row| !row.is_set_aside())?;
        Some((row.dots, path, row.entry.node))
    });
    let found = (found.into_iter()).map(|(path, node)| (store.versions_with(&path, &node), path, node));
    for (dots, path, node) in recorded.chain(found).filter(|(.., node)| !node.is_dir()) {
        let versions = dots.iter().filter_map(|dot| store.version(&path, *dot));
        let Some(installed) = versions.max_by_key(|version| version.hlc) else {
            continue;
        };
        // A file that the new directory shares with the old one takes its new version without being installed.
        let is_new = || store.view.versions_with(&path, &node).len() == 1;
        if !replica.is_own(installed.dot.device) && is_new() {
            newest = newest.max(Some(installed.hlc));
        }
        if store
            .path_state(&path)
            .unwrap_or_default()
            .head(installed.dot)
            .is_none()
        {
            let later = store.versions_of(&path).into_values();
            let later = later.filter(|version| version.hlc > installed.hlc);
            events.extend(later.map(|version| (version.dot.device, version.dot.seq)));
        }
    }
    (events, newest)
}
