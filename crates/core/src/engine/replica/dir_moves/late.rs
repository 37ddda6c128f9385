//! Recognises this device's work that belongs to a moved directory although its event comes after the move.
//!
//! A device that was stopped or paused receives the others' events before it publishes its own changes. The ledger then shows
//! these as written with knowledge of the move, that is, in the new directory of the old name. Only this device knows better: the
//! moved files are still installed at their old paths. A restart before it has carried the work leaves it in the new directory.

use std::collections::BTreeSet;

use super::{DirMoves, Recorded};
use crate::engine::context::Store;
use crate::engine::replica::Replica;
use crate::ids::{Dot, ShortId};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// The number of installed entries by which a directory is judged.
const SAMPLE: usize = 64;

/// Which of this device's events were written before a move was applied to its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Lateness {
    /// Those with a smaller number.
    until: u64,
    /// Whether the move has been applied since.
    is_over: bool,
}

impl Lateness {
    /// Returns whether there are any.
    pub(super) const fn is_any(&self) -> bool {
        self.until > 0
    }
}

impl Recorded {
    /// Returns whether this device wrote an item while its disk still had the moved directory at the old path.
    pub(in crate::engine) fn is_late(&self, item: Dot, replica: &Replica) -> bool {
        item.seq < self.lateness.until && replica.is_own(item.device)
    }
}

impl DirMoves {
    /// Notes that this device's event `seq` changes a path. Must be called before the change is recorded as installed.
    /// `may_have_installed` is false if nothing was installed since the previous call.
    pub(in crate::engine) fn note_change(
        &mut self,
        path: &RelPath,
        seq: u64,
        may_have_installed: bool,
        replica: &Replica,
        store: Store<'_>,
    ) {
        if self.0.is_empty() {
            return;
        }
        for dir in path.ancestors() {
            let moves = self.0.get_mut(&dir).into_iter().flatten();
            let open = moves.filter(|moved| {
                !moved.lateness.is_over && moved.lateness.until <= seq && !replica.is_own(moved.at.0.device)
            });
            let mut pending = None;
            for moved in open {
                let (dot, hlc) = moved.at;
                let (events, newest) = pending.get_or_insert_with(|| pending_events(&dir, replica, store));
                let is_pending = events.contains(&(dot.device, dot.seq)) && *newest < Some(hlc);
                if is_pending || (moved.lateness.is_any() && !may_have_installed) {
                    moved.lateness.until = seq + 1;
                } else {
                    moved.lateness.is_over = true;
                }
            }
        }
    }
}

/// Returns the events that have replaced files which are still installed in a directory, and the time of the newest file there
/// that came from another device.
fn pending_events(
    dir: &RelPath,
    replica: &Replica,
    store: Store<'_>,
) -> (BTreeSet<(ShortId, u64)>, Option<Hlc>) {
    let next = |after: Option<&RelPath>| store.ask(|view| view.next_installed_below(Some(dir), after));
    let (mut events, mut newest) = (BTreeSet::new(), None);
    for path in std::iter::successors(next(None), |path| next(Some(path))).take(SAMPLE) {
        let row = store.installed(&path);
        let Some(row) = row.filter(|row| !row.entry.node.is_dir() && !row.is_set_aside()) else {
            continue;
        };
        let versions = row.dots.iter().filter_map(|dot| store.version(&path, *dot));
        let Some(installed) = versions.max_by_key(|version| version.hlc) else {
            continue;
        };
        // A file that the new directory shares with the old one takes its new version without being installed.
        let is_new = || store.view.versions_with(&path, &row.entry.node).len() == 1;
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
