//! Decides whether a directory move is plain: one `rename` leaves the disk in a state that ordinary installs could have reached.

use std::collections::BTreeMap;

use crate::engine::context::Store;
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::replica::versions::Want;
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Fingerprint, Installed};

/// The maximum number of entries. Their rows change in one step, which must not outlast the watchdog on a slow machine.
const MAX_ENTRIES: usize = 1 << 16;

/// Returns the rows at and below a directory; at most `limit` of the durable ones below it.
pub(super) fn rows_within(dir: &RelPath, limit: usize, store: Store<'_>) -> BTreeMap<RelPath, Installed> {
    let paths = store
        .saved_below(dir)
        .take(limit)
        .chain(store.installed_below(Some(dir)))
        .chain([dir.clone()]);
    paths
        .filter_map(|path| store.installed(&path).map(|row| (path, row)))
        .collect()
}

/// Returns the versions that an entry has at its new path. Later events may have replaced them already.
pub(super) fn version_at(path: &RelPath, entry: Entry, global: &GlobalState, store: Store<'_>) -> Want {
    match global
        .want(path, store)
        .filter(|want| want.entry.node == entry.node)
    {
        Some(mut want) => {
            if entry.node.is_dir() && want.entry.mtime_ns != entry.mtime_ns {
                // The date on disk must not be taken for that of this version.
                want.dots.retain(|dot| Some(*dot) != want.dot);
            }
            Want { entry, ..want }
        }
        None => Want {
            dots: store.versions_with(path, &entry.node),
            entry,
            dot: None,
            copy_of: None,
        },
    }
}

/// Returns whether an entry is or was wanted at a path.
fn is_version(path: &RelPath, entry: &Entry, global: &GlobalState, store: Store<'_>) -> bool {
    let is_it = |other: &Entry| other == entry || (other.node.is_dir() && entry.node.is_dir());
    let was_wanted = || {
        let versions = store.named_versions(path, &store.versions_with(path, &entry.node));
        versions
            .iter()
            .any(|version| version.entry.as_ref().is_some_and(is_it))
    };
    global.want(path, store).is_some_and(|want| is_it(&want.entry)) || was_wanted()
}

impl Folder {
    /// Returns the row of the directory and the fingerprints of all recorded entries, if a move is plain.
    pub(super) fn plain_entries(
        &self,
        DirMove { from, to }: &DirMove,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Option<(Installed, BTreeMap<RelPath, Fingerprint>)> {
        let top = store.installed(from).filter(|row| row.entry.node.is_dir())?;
        let is_replaced = || {
            global
                .want(from, store)
                .is_some_and(|want| !want.entry.node.is_dir())
        };
        let is_vacated = (self.work.removes(from) || is_replaced()) && global.replica.mode.receives();
        let is_free = store.installed(to).is_none() && !store.is_below_file(to) && !to.is_within(from);
        let lacks_parent = to
            .ancestors()
            .any(|dir| self.work.needs(&dir) && store.installed(&dir).is_none());
        if !is_vacated
            || !is_free
            || lacks_parent
            || self.unpublished.has_changes_near(from)
            || self.unpublished.has_changes_near(to)
        {
            return None;
        }
        let rows = rows_within(from, MAX_ENTRIES, store);
        let is_plain = |(old, row): (&RelPath, &Installed)| {
            let is_held = |path: &RelPath| {
                self.mass.holds(path) || self.renames.covers(path) || self.ignoring.holds(path)
            };
            old.rebased(from, to).is_some_and(|new| {
                let is_synced =
                    !self.ignoring.is_ignored(&new, None, Some(row)) && !self.selection.excludes(&new);
                (old == from || self.work.removes(old))
                    && row.copy_of.is_none()
                    && is_synced
                    && !is_held(old)
                    && !is_held(&new)
                    && is_version(&new, &row.entry, global, store)
            })
        };
        let is_plain = rows.len() <= MAX_ENTRIES && rows.iter().all(is_plain);
        is_plain.then(|| {
            (
                top,
                rows.into_iter()
                    .map(|(path, row)| (path, row.fingerprint))
                    .collect(),
            )
        })
    }
}
