//! Selective sync: files that this device does not download.
//!
//! An exclusion has one effect: a path within it that is absent here gets no need. Files that are present there, because the
//! user fetched or put them there, are scanned, published and updated like any others. So a move into an excluded directory is an
//! ordinary move, and an absent file has no installed row that could be mistaken for a deletion or for the base of an edit.
//!
//! `rules` decides what is excluded, `evict` removes local copies, and `renames` makes the rules follow their paths.
//!
//! The setting is `[3, mode uint, exclusions…, inclusions…, [download bstr, …], cache uint / null]`. Each of the two sets is
//! `[path bstr, …], [[old name bstr, log bstr, seq uint], …]`. The mode has the flags 1 for opt-in and 2 for waiting for room.
//! Version 1 has only the exclusions. Version 2 is opt-in mode with both sets, where exclusions override the inclusions in them.

pub(in crate::engine) mod evict;
mod renames;
pub(in crate::engine) mod rules;

use std::collections::{BTreeMap, BTreeSet};

use self::evict::Eviction;
use self::rules::{PathSet, SelectionRules, covers, has_below};
use super::ignoring::Ignoring;
use super::work::Work;
use super::work::waiting::missing_copy;
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::{EngineConfig, EvictionReport, Recovered, SelectionError};
use crate::engine::replica::versions::Want;
use crate::ids::ShortId;
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// Setting: the rules and the requested downloads.
const SELECTION: &str = "selection";

/// The maximum number of exclusions, and of inclusions; they are stored as one value.
const MAX_RULES: usize = 4096;

const OPT_IN: u64 = 1;
const AWAITS_ROOM: u64 = 2;

type Stored = (
    Format<3>,
    u64,
    StoredSet,
    StoredSet,
    BTreeSet<RelPath>,
    Option<u64>,
);

#[derive(Default)]
struct StoredSet {
    paths: BTreeSet<RelPath>,
    renamed: Vec<(RelPath, ShortId, u64)>,
}

codec::fields! { StoredSet { paths: BTreeSet<RelPath>, renamed: Vec<(RelPath, ShortId, u64)> } }

impl From<StoredSet> for PathSet {
    fn from(StoredSet { paths, renamed }: StoredSet) -> Self {
        let renamed = renamed.into_iter().map(|(path, log, seq)| (path, (log, seq)));
        Self {
            paths,
            renamed: renamed.collect(),
            ..Self::default()
        }
    }
}

impl From<&PathSet> for StoredSet {
    fn from(set: &PathSet) -> Self {
        let renamed = set.renamed.iter();
        Self {
            paths: set.paths.clone(),
            renamed: renamed
                .map(|(path, (log, seq))| (path.clone(), *log, *seq))
                .collect(),
        }
    }
}

/// What this device downloads.
#[derive(Debug, Default)]
pub(in crate::engine) struct Selection {
    pub(in crate::engine) rules: SelectionRules,
    /// Excluded paths that are downloaded once, with everything below them. Each stays here until that is done.
    requested: BTreeSet<RelPath>,
    /// The path that was asked for last. It is about to be used, so no [`Trim`](crate::engine::FolderCommand::Trim) removes it.
    pub(super) latest: Option<RelPath>,
    /// Whether nothing is downloaded after a join, until the shell has found that the folder fits on the disk.
    pub(in crate::engine) awaits_room: bool,
    checks_room: bool,
    /// The bytes of cached files that the shell allows unless it is configured otherwise. It ends with opt-in mode.
    pub(in crate::engine) default_cache: Option<u64>,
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
    pub(super) fn recover(config: &EngineConfig, recovered: &Recovered) -> Self {
        let stored = recovered.settings.get(SELECTION);
        let mut selection = stored
            .and_then(|bytes| Self::decode(bytes).ok())
            .unwrap_or_default();
        let resumed = recovered.needs.iter().filter(|path| selection.excludes(path));
        selection.resumed = resumed.cloned().collect();
        selection.checks_room = config.checks_room;
        selection
    }

    fn decode(bytes: &[u8]) -> Result<Self, ShapeError> {
        let second = |_| {
            let (_, excluded, mut included): (Format<2>, StoredSet, StoredSet) = codec::decode(bytes)?;
            included.paths.retain(|path| !covers(&excluded.paths, path));
            Ok((Format, OPT_IN, excluded, included, BTreeSet::new(), None))
        };
        let first = |_: ShapeError| {
            let (_, excluded): (Format<1>, StoredSet) = codec::decode(bytes)?;
            Ok::<_, ShapeError>((Format, 0, excluded, StoredSet::default(), BTreeSet::new(), None))
        };
        let (_, mode, excluded, included, requested, default_cache) =
            codec::decode::<Stored>(bytes).or_else(second).or_else(first)?;
        Ok(Self {
            rules: SelectionRules {
                excluded: excluded.into(),
                included: included.into(),
                is_opt_in: mode & OPT_IN != 0,
            },
            requested,
            default_cache,
            awaits_room: mode & AWAITS_ROOM != 0,
            is_stored: true,
            ..Self::default()
        })
    }

    fn encode(&self) -> Vec<u8> {
        let rules = &self.rules;
        let mode = u64::from(rules.is_opt_in) * OPT_IN + u64::from(self.awaits_room) * AWAITS_ROOM;
        let (excluded, included) = ((&rules.excluded).into(), (&rules.included).into());
        codec::encode::<Stored>(&(
            Format,
            mode,
            excluded,
            included,
            self.requested.clone(),
            self.default_cache,
        ))
    }

    fn save(&mut self, cx: &mut Context<'_>) {
        self.is_stored = true;
        cx.pending.set_setting(SELECTION, Some(self.encode()));
    }

    pub(in crate::engine) fn excludes(&self, path: &RelPath) -> bool {
        self.rules.excludes(path)
    }

    /// Returns whether a path is part of a requested download, or a directory above one.
    fn is_requested(&self, path: &RelPath) -> bool {
        covers(&self.requested, path) || has_below(&self.requested, path)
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
        let is_requested = self.is_requested(path) || origin.is_some_and(|it| self.is_requested(it));
        if is_requested || self.completes_repository(origin.unwrap_or(path), store) {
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

    /// Returns the git directories on this device of the repositories that a path belongs to, within its exclusion.
    fn repositories_of(&self, path: &RelPath, store: Store<'_>) -> impl Iterator<Item = RelPath> {
        let dirs = path
            .ancestors()
            .take_while(|dir| self.rules.lies_in_exclusion(dir));
        dirs.flat_map(|dir| dir.join(b".git").into_iter().chain([dir]))
            .filter(move |dir| is_git_dir(dir, store))
    }

    /// Returns whether a path belongs to a git repository that the user put into an excluded directory. It must stay complete:
    /// its refs and index are present, and so are updated to name new objects and files.
    fn completes_repository(&self, path: &RelPath, store: Store<'_>) -> bool {
        !self.is_evicting(path)
            && (self.repositories_of(path, store)).any(|git| self.rules.lies_in_exclusion(&git))
    }

    /// Notes that a path has no need.
    pub(super) fn settled(&mut self, path: &RelPath) {
        self.admitted.remove(path);
    }

    /// Keeps the rules when all other state of the group is deleted.
    pub(super) fn left_group(&mut self, cx: &mut Context<'_>) {
        self.abort_eviction(cx);
        self.rules.excluded.renamed.clear();
        self.rules.included.renamed.clear();
        self.admitted.clear();
        self.requested.clear();
        self.awaits_room = false;
        if self.is_stored {
            self.save(cx);
        }
    }

    /// Starts or ends the wait for room, if the shell checks that.
    pub(in crate::engine) fn await_room(&mut self, awaits: bool, cx: &mut Context<'_>) {
        let awaits = awaits && self.checks_room;
        if std::mem::replace(&mut self.awaits_room, awaits) != awaits {
            self.save(cx);
        }
    }

    /// Requests the download of those paths that are excluded. Returns whether any is new, so that its needs must be updated.
    pub(in crate::engine) fn request<'p>(
        &mut self,
        paths: impl IntoIterator<Item = &'p RelPath>,
        cx: &mut Context<'_>,
    ) -> bool {
        let before = self.requested.len();
        (self.requested).extend(
            paths
                .into_iter()
                .filter(|path| self.rules.lies_in_exclusion(path))
                .cloned(),
        );
        let is_new = self.requested.len() > before;
        if is_new {
            self.save(cx);
        }
        is_new
    }

    /// Drops the requests that are complete. All needs must be known.
    pub(in crate::engine) fn end_requests(&mut self, work: &Work, cx: &mut Context<'_>) {
        // A file that is being removed gets its need afterwards.
        if self.requested.is_empty() || self.is_removing() {
            return;
        }
        let is_done = |path: &RelPath| {
            !work.needs(path) && !work.needs_below(path) && missing_copy(work, path, cx.store()).is_none()
        };
        if self.requested.extract_if(.., is_done).count() > 0 {
            self.save(cx);
        }
    }

    /// Includes paths, or ends opt-in mode if there are none. The walk that follows creates the needs, and starts again after a
    /// crash.
    pub(in crate::engine) fn include(
        &mut self,
        paths: &[RelPath],
        ignoring: &mut Ignoring,
        cx: &mut Context<'_>,
    ) {
        if !self.rules.is_empty() {
            self.rules.include(paths);
            self.default_cache.take_if(|_| paths.is_empty());
            self.save(cx);
            ignoring.restart_walk(cx);
        }
    }

    pub(super) fn check_include(&self, paths: &[RelPath]) -> Result<(), SelectionError> {
        if self.is_excluding() {
            Err(SelectionError::Busy)
        } else if self.rules.included().len() + paths.len() > MAX_RULES {
            Err(SelectionError::TooMany)
        } else {
            Ok(())
        }
    }

    pub(in crate::engine) fn set_default_cache(&mut self, bytes: u64, cx: &mut Context<'_>) {
        self.default_cache.get_or_insert(bytes);
        self.save(cx);
    }

    /// Starts opt-in mode. No file is removed.
    pub(in crate::engine) fn opt_in(&mut self, cx: &mut Context<'_>) {
        self.rules.opt_in();
        self.save(cx);
    }

    pub(in crate::engine) fn add_exclusions(&mut self, dirs: &[RelPath], cx: &mut Context<'_>) {
        self.rules.excluded.paths.extend(dirs.iter().cloned());
        self.save(cx);
    }
}

fn is_git_dir(dir: &RelPath, store: Store<'_>) -> bool {
    let has = |name: &[u8]| {
        let row = dir.join(name).ok().and_then(|path| store.installed(&path));
        row.is_some_and(|row| !row.is_set_aside())
    };
    has(b"HEAD") && has(b"objects")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(bytes: &[u8], excluded: &[&[u8]], synced: &[&[u8]]) -> Selection {
        assert!((0..bytes.len()).all(|len| Selection::decode(&bytes[..len]).is_err()));
        let selection = Selection::decode(bytes).unwrap();
        let excludes = |path: &&[u8]| selection.excludes(&RelPath::parse(*path).unwrap());
        assert!(excluded.iter().all(excludes) && !synced.iter().any(excludes));
        selection
    }

    #[test]
    fn encoding_is_stable() {
        let bytes = b"\x88\x03\x02\x81\x41a\x80\x81\x43a/b\x80\x81\x43a/c\x05";
        let selection = decode(bytes, &[b"a/c"], &[b"a", b"a/b/c", b"b"]);
        assert!(selection.awaits_room && selection.requested.len() == 1);
        assert_eq!(selection.encode(), bytes);
    }

    #[test]
    fn version_1_keeps_its_exclusions_and_old_names() {
        let bytes = b"\x83\x01\x81\x43b/\xff\x81\x83\x41a\x4812345678\x07";
        let encoded = decode(bytes, &[b"b/\xff/x"], &[b"a"]).encode();
        assert_eq!(
            encoded,
            [b"\x88\x03\x00", &bytes[2..], b"\x80\x80\x80\xf6"].concat()
        );
    }

    #[test]
    fn version_2_is_opt_in_mode_in_which_exclusions_override() {
        let bytes = b"\x85\x02\x82\x45a/b/c\x41e\x80\x83\x43a.x\x43a/b\x43e/f\x80";
        let excluded: [&[u8]; 5] = [b"a/b/c/d", b"a/bb", b"a.", b"top", b"e/f/g"];
        decode(bytes, &excluded, &[b"a", b"a/b", b"a/b/d", b".p2psyncignore"]);
    }
}
