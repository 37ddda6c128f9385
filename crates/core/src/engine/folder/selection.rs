//! Selective sync: directories whose files this device does not download.
//!
//! An exclusion has one effect: a path within it that is absent here gets no need. Files that are present there, because the
//! user put them there, are scanned, published and updated like any others. So a move into an excluded directory is an ordinary
//! move, and an absent file has no installed row that could be mistaken for a deletion or for the base of an edit.
//!
//! In opt-in mode everything outside the included directories is excluded as well, except the group's ignore file.
//!
//! `evict` removes the local copies when a directory is excluded, and `renames` makes exclusions and inclusions follow their
//! directories.
//!
//! The setting is `[1, [dir bstr, …], [[dir bstr, log bstr, seq uint], …]]`: the exclusions, then the renamed ones. In opt-in
//! mode its version is 2, and the same two lists follow for the inclusions.

pub(in crate::engine) mod evict;
mod renames;

use std::collections::{BTreeMap, BTreeSet};

use self::evict::Eviction;
use super::ignoring::Ignoring;
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::{EvictionReport, Recovered, SelectionError};
use crate::engine::replica::versions::Want;
use crate::ids::ShortId;
use crate::ignore::GROUP_FILE;
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// Setting: the excluded directories.
const SELECTION: &str = "selection";

/// The maximum number of excluded directories, and of included ones; they are stored as one value.
const MAX_EXCLUDED: usize = 4096;

/// A set of directories that follows renames.
#[derive(Debug, Default)]
pub(in crate::engine) struct DirSet {
    pub(in crate::engine) dirs: BTreeSet<RelPath>,
    /// Old names of the directories, each with the log and number of the event that renamed it.
    renamed: BTreeMap<RelPath, (ShortId, u64)>,
    /// Directories from which files were just moved, each with their new directory and the log and number of the event.
    suspected: BTreeMap<RelPath, (RelPath, (ShortId, u64))>,
}

type Stored = (Format<1>, StoredDirs);

type StoredOptIn = (Format<2>, StoredDirs, StoredDirs);

struct StoredDirs {
    dirs: BTreeSet<RelPath>,
    renamed: Vec<(RelPath, ShortId, u64)>,
}

codec::fields! { StoredDirs { dirs: BTreeSet<RelPath>, renamed: Vec<(RelPath, ShortId, u64)> } }

impl DirSet {
    fn from_stored(StoredDirs { dirs, renamed }: StoredDirs) -> Self {
        let renamed = renamed.into_iter().map(|(dir, log, seq)| (dir, (log, seq)));
        Self {
            dirs,
            renamed: renamed.collect(),
            ..Self::default()
        }
    }

    fn to_stored(&self) -> StoredDirs {
        let renamed = self.renamed.iter();
        StoredDirs {
            dirs: self.dirs.clone(),
            renamed: renamed
                .map(|(dir, (log, seq))| (dir.clone(), *log, *seq))
                .collect(),
        }
    }

    fn insert(&mut self, dir: &RelPath) {
        self.dirs.insert(dir.clone());
        self.renamed.remove(dir);
    }

    /// Returns whether a path is one of the directories or lies below one.
    fn covers(&self, path: &RelPath) -> bool {
        let is_below = || path.ancestors().any(|dir| self.dirs.contains(&dir));
        !self.dirs.is_empty() && (self.dirs.contains(path) || is_below())
    }

    fn has_below(&self, path: &RelPath) -> bool {
        let after = self.dirs.range(path.clone()..);
        let mut near = after.take_while(|dir| dir.as_bytes().starts_with(path.as_bytes()));
        near.any(|dir| dir.is_below(path))
    }

    fn remove_within(&mut self, path: &RelPath) {
        self.dirs.retain(|dir| !dir.is_within(path));
        self.renamed.retain(|dir, _| !dir.is_within(path));
    }
}

/// The directories that this device excludes and includes.
#[derive(Debug, Default)]
pub(in crate::engine) struct Selection {
    pub(in crate::engine) excluded: DirSet,
    /// `Some` in opt-in mode. Exclusions override it.
    pub(in crate::engine) included: Option<DirSet>,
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
    pub(super) fn recover(recovered: &Recovered) -> Self {
        let stored = recovered.settings.get(SELECTION);
        let mut selection = stored
            .and_then(|bytes| Self::decode(bytes).ok())
            .unwrap_or_default();
        let resumed = recovered.needs.iter().filter(|path| selection.excludes(path));
        selection.resumed = resumed.cloned().collect();
        selection
    }

    fn decode(bytes: &[u8]) -> Result<Self, ShapeError> {
        let (excluded, included) = match codec::decode::<StoredOptIn>(bytes) {
            Ok((_, excluded, included)) => (excluded, Some(included)),
            Err(_) => (codec::decode::<Stored>(bytes)?.1, None),
        };
        Ok(Self {
            excluded: DirSet::from_stored(excluded),
            included: included.map(DirSet::from_stored),
            is_stored: true,
            ..Self::default()
        })
    }

    fn encode(&self) -> Vec<u8> {
        let excluded = self.excluded.to_stored();
        match &self.included {
            None => codec::encode::<Stored>(&(Format, excluded)),
            Some(included) => codec::encode::<StoredOptIn>(&(Format, excluded, included.to_stored())),
        }
    }

    fn save(&mut self, cx: &mut Context<'_>) {
        self.is_stored = true;
        cx.pending.set_setting(SELECTION, Some(self.encode()));
    }

    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.excluded.dirs.is_empty() && self.included.is_none()
    }

    /// Returns whether a path is within an excluded directory or, in opt-in mode, neither within nor above an included one.
    pub(in crate::engine) fn excludes(&self, path: &RelPath) -> bool {
        let is_outside = |included: &DirSet| {
            !included.covers(path) && !included.has_below(path) && path.as_bytes() != GROUP_FILE.as_bytes()
        };
        self.excluded.covers(path) || self.included.as_ref().is_some_and(is_outside)
    }

    /// Returns whether an exclusion is needed only to override inclusions within it, so that it can be replaced by removing them.
    fn only_overrides(&self, dir: &RelPath) -> bool {
        let is_outside = |included: &DirSet| dir.parent().is_none_or(|parent| !included.covers(&parent));
        self.included.as_ref().is_some_and(is_outside)
    }

    /// Returns whether selective sync keeps the wanted entry of a path off this device.
    pub(super) fn skips(
        &mut self,
        path: &RelPath,
        want: &Want,
        have: Option<&Installed>,
        global: &GlobalState,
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
                && global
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
        for set in std::iter::once(&mut self.excluded).chain(&mut self.included) {
            set.renamed.clear();
        }
        self.admitted.clear();
        if self.is_stored {
            self.save(cx);
        }
    }

    /// Ends exclusions. The walk that follows creates the needs, and starts again after a crash.
    pub(in crate::engine) fn remove_exclusions(
        &mut self,
        dirs: &[RelPath],
        ignoring: &mut Ignoring,
        cx: &mut Context<'_>,
    ) {
        let excluded = &mut self.excluded;
        let before = excluded.dirs.len();
        excluded.dirs.retain(|dir| !dirs.contains(dir));
        excluded.renamed.retain(|dir, _| !dirs.contains(dir));
        if excluded.dirs.len() < before {
            self.save(cx);
            ignoring.restart_walk(cx);
        }
    }

    /// Starts opt-in mode with nothing included, or ends it. No file is removed. Returns whether more is excluded now.
    pub(in crate::engine) fn set_opt_in(
        &mut self,
        is_opt_in: bool,
        ignoring: &mut Ignoring,
        cx: &mut Context<'_>,
    ) -> bool {
        if is_opt_in == self.included.is_some() {
            return false;
        }
        self.included = is_opt_in.then(DirSet::default);
        self.save(cx);
        if !is_opt_in {
            ignoring.restart_walk(cx);
        }
        is_opt_in
    }

    /// Includes directories in opt-in mode. The rest of an excluded directory above them stays excluded.
    pub(super) fn add_inclusions(&mut self, dirs: &[RelPath], ignoring: &mut Ignoring, cx: &mut Context<'_>) {
        let Self {
            excluded,
            included: Some(included),
            ..
        } = self
        else {
            return;
        };
        for above in dirs.iter().flat_map(RelPath::ancestors) {
            if excluded.dirs.remove(&above) {
                excluded.renamed.remove(&above);
                included.remove_within(&above);
            }
        }
        for dir in dirs {
            if dir.parent().is_none_or(|parent| !included.covers(&parent)) {
                included.remove_within(dir);
                included.insert(dir);
            }
        }
        self.save(cx);
        ignoring.restart_walk(cx);
    }

    pub(super) fn check_include(&self, dirs: &[RelPath]) -> Result<(), SelectionError> {
        if self.eviction.is_some() {
            return Err(SelectionError::Busy);
        }
        if (self.included.as_ref()).is_some_and(|set| set.dirs.len() + dirs.len() > MAX_EXCLUDED) {
            return Err(SelectionError::TooMany);
        }
        for dir in dirs {
            let is_excluded = |above: &RelPath| self.excluded.dirs.contains(above);
            let outermost = dir.ancestors().filter(is_excluded).last();
            if outermost.is_some_and(|above| self.only_overrides(&above)) {
                continue;
            }
            if let Some(above) = dir
                .ancestors()
                .find(|above| is_excluded(above) && !dirs.contains(above))
            {
                return Err(SelectionError::ExcludedAbove {
                    path: dir.clone(),
                    above,
                });
            }
        }
        Ok(())
    }

    pub(in crate::engine) fn add_exclusions(&mut self, dirs: &[RelPath], cx: &mut Context<'_>) {
        for dir in dirs {
            self.excluded.insert(dir);
        }
        self.save(cx);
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

    #[test]
    fn opt_in_mode_excludes_what_is_neither_within_nor_above_an_inclusion() {
        let bytes = b"\x85\x02\x81\x45a/b/c\x80\x82\x43a.x\x43a/b\x80";
        let selection = Selection::decode(bytes).unwrap();
        let excludes = |path: &&str| selection.excludes(&RelPath::parse(*path).unwrap());
        assert!(!["a", "a/b", "a/b/d", GROUP_FILE].iter().any(excludes));
        assert!(["a/b/c/d", "a/bb", "a.", "top"].iter().all(excludes));
        assert_eq!(selection.encode(), bytes);
        assert!((0..bytes.len()).all(|len| Selection::decode(&bytes[..len]).is_err()));
    }
}
