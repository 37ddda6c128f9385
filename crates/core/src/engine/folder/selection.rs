//! Selective sync: directories whose files this device does not download.
//!
//! An exclusion has one effect: a path within it that is absent here gets no need. Files that are present there, because the
//! user put them there, are scanned, published and updated like any others. So a move into an excluded directory is an ordinary
//! move, and an absent file has no installed row that could be mistaken for a deletion or for the base of an edit.
//!
//! `evict` removes the local copies when a directory is excluded, and `renames` makes exclusions follow their directories.
//!
//! The setting is `[1, [dir bstr, …], [[dir bstr, log bstr, seq uint], …]]`: the exclusions, then the renamed ones.

pub(in crate::engine) mod evict;
mod renames;

use std::collections::{BTreeMap, BTreeSet};

use self::evict::{Eviction, EvictionReport};
use super::Folder;
use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, bytes_of, infallible};
use crate::engine::context::{Context, Store};
use crate::engine::io::Recovered;
use crate::engine::merge::Merge;
use crate::engine::replica::versions::Want;
use crate::ids::ShortId;
use crate::ledger::{DirMove, read_path};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// Setting: the excluded directories.
const SELECTION: &str = "selection";
const FORMAT: u64 = 1;
/// The maximum number of excluded directories; they are stored as one value.
const MAX_EXCLUDED: usize = 4096;

/// Why the set of excluded directories was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SelectionError {
    /// The first scan has not ended.
    #[error("The initial scan is still in progress")]
    NotReady,
    /// Another directory is being excluded.
    #[error("Another directory is being excluded")]
    Busy,
    /// The path is not a directory of the group's folder.
    #[error("No such directory in the synced folder: {0}")]
    NoDirectory(RelPath),
    /// A directory cannot be included while one of its ancestors is excluded.
    #[error("{path} is inside the excluded directory {above}")]
    ExcludedAbove {
        /// The directory to include.
        path: RelPath,
        /// The excluded ancestor.
        above: RelPath,
    },
    /// The limit on the number of exclusions is reached.
    #[error("Too many excluded directories")]
    TooMany,
}

/// The directories that this device excludes.
#[derive(Debug, Default)]
pub(in crate::engine) struct Selection {
    pub(in crate::engine) excluded: BTreeSet<RelPath>,
    /// Old names of excluded directories, each with the log and number of the event that renamed it.
    pub(in crate::engine) renamed: BTreeMap<RelPath, (ShortId, u64)>,
    /// Excluded directories from which files were just moved, each with their new directory and the log and number of the event.
    pub(in crate::engine) suspected: BTreeMap<RelPath, (RelPath, (ShortId, u64))>,
    /// The newest event of each log with directory moves, and these moves. A large move repeats them in the next event.
    pub(in crate::engine) last_moves: BTreeMap<ShortId, (u64, Vec<DirMove>)>,
    /// Excluded paths that are installed nevertheless, because a file that is present here moves to them.
    pub(in crate::engine) admitted: BTreeSet<RelPath>,
    /// Excluded paths with a stored need, which may have been admitted before a restart.
    pub(in crate::engine) resumed: BTreeSet<RelPath>,
    /// Whether the setting exists. Earlier releases stored ignore patterns instead.
    pub(in crate::engine) is_stored: bool,
    pub(in crate::engine) eviction: Option<Eviction>,
    pub(in crate::engine) report: EvictionReport,
}

impl Selection {
    pub(in crate::engine) fn recover(recovered: &Recovered) -> Self {
        let stored = recovered.settings.get(SELECTION);
        let mut selection = stored
            .and_then(|bytes| Self::decode(bytes).ok())
            .unwrap_or_default();
        let resumed = recovered.needs.iter().filter(|path| selection.excludes(path));
        selection.resumed = resumed.cloned().collect();
        selection
    }

    fn decode(bytes: &[u8]) -> Result<Self, ShapeError> {
        let d = &mut Decoder::new(bytes);
        array_of(d, 3)?;
        if d.u64()? != FORMAT {
            return Err(ShapeError::new());
        }
        let excluded = (0..array_len(d)?)
            .map(|_| read_path(d))
            .collect::<Result<_, _>>()?;
        let mut renamed = BTreeMap::new();
        for _ in 0..array_len(d)? {
            array_of(d, 3)?;
            renamed.insert(read_path(d)?, (ShortId::new(bytes_of(d)?), d.u64()?));
        }
        Ok(Self {
            excluded,
            renamed,
            is_stored: true,
            ..Self::default()
        })
    }

    fn encode(&self) -> Vec<u8> {
        encoding::to_vec(|e| {
            infallible(e.array(3));
            infallible(e.u64(FORMAT));
            infallible(e.array(self.excluded.len() as u64));
            for dir in &self.excluded {
                infallible(e.bytes(dir.as_bytes()));
            }
            infallible(e.array(self.renamed.len() as u64));
            for (dir, (log, seq)) in &self.renamed {
                infallible(e.array(3));
                infallible(e.bytes(dir.as_bytes()));
                infallible(e.bytes(log.as_bytes()));
                infallible(e.u64(*seq));
            }
        })
    }

    fn save(&mut self, cx: &mut Context<'_>) {
        self.is_stored = true;
        cx.pending.set_setting(SELECTION, Some(self.encode()));
    }

    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.excluded.is_empty()
    }

    /// Returns whether a path is an excluded directory or lies below one.
    pub(in crate::engine) fn excludes(&self, path: &RelPath) -> bool {
        let is_below = || path.ancestors().any(|dir| self.excluded.contains(&dir));
        !self.is_empty() && (self.excluded.contains(path) || is_below())
    }

    /// Returns whether selective sync keeps the wanted entry of a path off this device.
    pub(super) fn skips(
        &mut self,
        path: &RelPath,
        want: &Want,
        have: Option<&Installed>,
        merge: &Merge,
        store: Store<'_>,
    ) -> bool {
        // A row that is set aside says nothing about the disk until a scan has confirmed or dropped it.
        let is_present = have.is_some_and(|have| !have.is_set_aside());
        let origin = want.copy_of.as_ref();
        if is_present || !self.excludes(origin.unwrap_or(path)) || self.admitted.contains(path) {
            return false;
        }
        if self.is_in_present_repository(origin.unwrap_or(path), store) {
            return false;
        }
        // A local file that loses a conflict stays as the copy: no other device may have its bytes yet.
        let is_displaced = |at: &RelPath| {
            let node = &want.entry.node;
            store.installed(at).is_some_and(|have| have.entry.node == *node)
                && merge
                    .want(at, store)
                    .is_none_or(|there| there.entry.node != *node)
        };
        let elsewhere = || store.view.path_with_content(&want.content()?);
        let may_move = self.resumed.remove(path) || origin.is_some();
        if origin.is_some_and(is_displaced) || (may_move && elsewhere().as_ref().is_some_and(is_displaced)) {
            self.admitted.insert(path.clone());
            return false;
        }
        true
    }

    /// Returns whether a path belongs to a git repository that the user put into an excluded directory. It must stay complete:
    /// its refs and index are present, and so are updated to name new objects and files.
    fn is_in_present_repository(&self, path: &RelPath, store: Store<'_>) -> bool {
        let has = |dir: &RelPath, name: &[u8]| {
            let row = dir.join(name).ok().and_then(|path| store.installed(&path));
            row.is_some_and(|row| !row.is_set_aside())
        };
        let is_git_dir = |dir: &RelPath| has(dir, b"HEAD") && has(dir, b"objects");
        let mut dirs = path.ancestors().take_while(|dir| self.excludes(dir));
        !self.is_evicting(path)
            && dirs.any(|dir| is_git_dir(&dir) || dir.join(b".git").is_ok_and(|git| is_git_dir(&git)))
    }

    /// Notes that a path has no need.
    pub(super) fn settled(&mut self, path: &RelPath) {
        self.admitted.remove(path);
    }

    /// Keeps the exclusions when all other state of the group is deleted.
    pub(super) fn left_group(&mut self, cx: &mut Context<'_>) {
        self.abort_eviction(cx);
        self.renamed.clear();
        self.admitted.clear();
        if self.is_stored {
            self.save(cx);
        }
    }
}

impl Folder {
    /// Excludes directories and cancels the downloads within them.
    pub(in crate::engine) fn add_exclusions(
        &mut self,
        dirs: &[RelPath],
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        for dir in dirs {
            self.selection.excluded.insert(dir.clone());
            self.selection.renamed.remove(dir);
        }
        self.selection.save(cx);
        let needed = self
            .work
            .all_needed()
            .filter(|path| self.selection.excludes(path));
        for path in needed.cloned().collect::<Vec<_>>() {
            self.update_need(&path, merge, cx);
        }
    }

    /// Ends exclusions. The walk that follows creates the needs, and starts again after a crash.
    pub(in crate::engine) fn remove_exclusions(&mut self, dirs: &[RelPath], cx: &mut Context<'_>) {
        let before = self.selection.excluded.len();
        self.selection.excluded.retain(|dir| !dirs.contains(dir));
        self.selection.renamed.retain(|dir, _| !dirs.contains(dir));
        if self.selection.excluded.len() < before {
            self.selection.save(cx);
            self.ignoring.restart_walk(cx);
        }
    }

    pub(in crate::engine) fn include(
        &mut self,
        dirs: &[RelPath],
        cx: &mut Context<'_>,
    ) -> Result<(), SelectionError> {
        if self.selection.eviction.is_some() {
            return Err(SelectionError::Busy);
        }
        for dir in dirs {
            let stays = |above: &RelPath| self.selection.excluded.contains(above) && !dirs.contains(above);
            if let Some(above) = dir.ancestors().find(stays) {
                return Err(SelectionError::ExcludedAbove {
                    path: dir.clone(),
                    above,
                });
            }
        }
        for dir in dirs {
            if self.selection.excludes(dir) {
                self.drop_unconfirmed_rows(dir, cx);
            }
        }
        self.remove_exclusions(dirs, cx);
        Ok(())
    }

    /// Drops the rows that earlier releases kept for evicted files. A new file at such a path would count as an edit of a
    /// version that its user could not see. Ignored files keep theirs, or their outdated contents would count as new.
    fn drop_unconfirmed_rows(&mut self, dir: &RelPath, cx: &mut Context<'_>) {
        let mut after = None;
        while let Some(path) = cx.view.next_installed_below(Some(dir), after.as_ref()) {
            if cx
                .store()
                .installed(&path)
                .is_some_and(|have| have.is_set_aside() && !self.is_ignored(&path, None, Some(&have)))
            {
                self.record_installed(&path, None, cx);
            }
            after = Some(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let bytes = b"\x83\x01\x81\x43b/\xff\x81\x83\x41a\x4812345678\x07";
        let selection = Selection::decode(bytes).unwrap();
        assert!(selection.excludes(&RelPath::parse(&b"b/\xff/x"[..]).unwrap()));
        assert!(!selection.excludes(&RelPath::parse("a").unwrap()));
        assert_eq!(selection.encode(), bytes);
        assert!((0..bytes.len()).all(|len| Selection::decode(&bytes[..len]).is_err()));
    }
}
