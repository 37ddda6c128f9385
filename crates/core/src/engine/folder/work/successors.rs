//! Keeps a file that was renamed and edited under its old name until the new content is here.
//!
//! If the rename was published first, the deletion names the successor. Otherwise the ledger has only a deletion and a new file,
//! in one event or in adjacent ones. Any of those new files may be the successor, so the removal waits for all of them. That is
//! limited to files of several chunks: the others arrive with one request.
//!
//! A removal waits only for a download, never for an install or for disk space, which may depend on the removal.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::{Need, NeedStage, Work};
use crate::content::CHUNK_SIZE;
use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::ids::{Dot, ShortId};
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The maximum number of successive renames that are followed.
pub(in crate::engine::folder) const MAX_RENAMES: usize = 16;

#[derive(Debug, Default)]
pub(in crate::engine) struct Successors {
    /// The removals that wait, each with the path whose download it waits for.
    waiting: BTreeMap<RelPath, RelPath>,
    /// The same by the latter path.
    by_successor: BTreeMap<RelPath, Vec<RelPath>>,
    /// Removals come in path order, so their events would be decoded again and again.
    events: BTreeMap<(ShortId, u64), EventFiles>,
}

#[derive(Debug, Default)]
struct EventFiles {
    has_moves: bool,
    new_large_files: Vec<RelPath>,
}

impl Successors {
    /// Returns whether the removal of an entry must wait, and holds it back if so.
    pub(in crate::engine::folder) fn hold(
        &mut self,
        path: &RelPath,
        have: &Installed,
        work: &mut Work,
        store: Store<'_>,
    ) -> bool {
        let successor = match have.entry.node.content() {
            None => below(&self.waiting, path).next().map(|(_, it)| it.clone()),
            Some(content) if work.bytes() == 0 || work.is_wanted(&content) => None,
            // A rejected change is no earlier version of the successor.
            Some(_) if have.dots.is_empty() => None,
            Some(_) => self.find(path, have.entry.node.size(), work, store),
        };
        let Some(successor) = successor else { return false };
        work.hold_back(path);
        self.waiting.insert(path.clone(), successor.clone());
        self.by_successor.entry(successor).or_default().push(path.clone());
        true
    }

    /// Resumes the removals whose wait is over.
    pub(in crate::engine::folder) fn release(&mut self, work: &mut Work) {
        let over = self
            .by_successor
            .extract_if(.., |successor, _| !awaits_download(work, successor));
        for path in over.flat_map(|(_, paths)| paths).collect::<Vec<_>>() {
            self.waiting.remove(&path);
            work.resume(&path);
        }
        if work.ready_removes.is_empty() {
            self.events.clear();
        }
    }

    /// Returns the path to which a deleted file was moved.
    pub(in crate::engine::folder) fn moved_to(
        &mut self,
        path: &RelPath,
        store: Store<'_>,
    ) -> Option<RelPath> {
        let deletion = deletion_of(path, store)?;
        let has_moves = self.summary(deletion, store)?.has_moves;
        has_moves.then(|| store.moved_to(deletion)).flatten()
    }

    /// Returns a path that may continue a deleted file, and whose content has yet to arrive.
    fn find(&mut self, path: &RelPath, size: u64, work: &Work, store: Store<'_>) -> Option<RelPath> {
        let mut path = path.clone();
        for _ in 0..MAX_RENAMES {
            let deletion = deletion_of(&path, store)?;
            match self.moved_to(&path, store) {
                Some(to) if awaits_download(work, &to) => return Some(to),
                Some(to) => path = to,
                None if size <= CHUNK_SIZE => break,
                None => {
                    return (deletion.seq.saturating_sub(1)..=deletion.seq + 1).find_map(|seq| {
                        let files = &self.summary(Dot { seq, ..deletion }, store)?.new_large_files;
                        files.iter().rfind(|file| awaits_download(work, file)).cloned()
                    });
                }
            }
        }
        None
    }

    fn summary(&mut self, dot: Dot, store: Store<'_>) -> Option<&EventFiles> {
        let vacant = match self.events.entry((dot.device, dot.seq)) {
            Entry::Occupied(known) => return Some(known.into_mut()),
            Entry::Vacant(vacant) => vacant,
        };
        let mut summary = EventFiles::default();
        for item in &store.event_of(dot)?.body.items {
            match item {
                Item::Del { moved_to, .. } => summary.has_moves |= moved_to.is_some(),
                Item::Put(put)
                    if put.moved_from.is_none()
                        && put.entry.node.size() > CHUNK_SIZE
                        && store.installed(&put.path).is_none() =>
                {
                    summary.new_large_files.push(put.path.clone());
                }
                _ => {}
            }
        }
        Some(vacant.insert(summary))
    }
}

fn deletion_of(path: &RelPath, store: Store<'_>) -> Option<Dot> {
    Some(
        store
            .path_state(path)?
            .winner()
            .filter(|it| it.entry.is_none())?
            .dot,
    )
}

/// Returns whether a path's content is about to be downloaded, is being downloaded, or has no source now.
fn awaits_download(work: &Work, path: &RelPath) -> bool {
    work.state(path).is_some_and(|state| {
        matches!(state.need, Need::Put { content: Some(_), .. })
            && (matches!(state.stage, NeedStage::Ready | NeedStage::Fetching)
                || work.unsourced.contains(path))
    })
}
