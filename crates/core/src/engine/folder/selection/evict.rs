//! Removes the local copies of excluded files, if that loses nothing.
//!
//! 1. The exclusion is stored. From then on this device downloads nothing there and vouches for none of these files, so two
//!    devices that exclude a directory at the same time do not rely on each other.
//! 2. Each file must be the group's current version, and a connected member must have hashed its copy. Otherwise
//!    the exclusion is withdrawn and nothing is removed.
//! 3. The files are removed by ordinary installs: journaled, only if unchanged, and never mistaken for the user's deletions.
//!
//! After a crash the exclusion applies and the remaining files stay synced; the same command removes them.
//!
//! A trim frees part of the files that are excluded already. It has no step 1, and skips the files that fail step 2.

use std::collections::{BTreeMap, BTreeSet};

use super::rules::{RuleChange, covers};
use super::{MAX_RULES, Selection};
use crate::engine::context::{Context, Store};
use crate::engine::folder::ignoring::Ignoring;
use crate::engine::folder::run_state::{Phase, RunState};
use crate::engine::folder::unpublished::Unpublished;
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::io::{
    CommandError, CommandId, CopyState, EvictionReport, ExcludeRequest, FileAt, Output, Reply,
    SelectionError, TrimRequest,
};
use crate::file_set::WITHHELD;
use crate::rel_path::RelPath;
use crate::tree::{Fingerprint, Node};

/// The number of files that are checked together, and of entries that one group of installs removes.
const BATCH: usize = 256;

/// An exclusion or a trim in progress.
#[derive(Debug)]
pub(in crate::engine) struct Eviction {
    pub(in crate::engine) id: CommandId,
    dirs: Vec<RelPath>,
    change: RuleChange,
    /// `None` for an exclusion.
    trim: Option<Trim>,
    verified: BTreeMap<RelPath, Fingerprint>,
    open: BTreeSet<RelPath>,
    /// The directories that are still to be listed, and the position in the last of them.
    unlisted: Vec<RelPath>,
    cursor: Option<RelPath>,
    /// Paths to check that the listing of the store does not yield.
    unchecked: BTreeSet<RelPath>,
    removable: BTreeMap<RelPath, (Node, Fingerprint)>,
    removing: Vec<(RelPath, Node, Fingerprint)>,
}

#[derive(Debug)]
struct Trim {
    /// The next one is the last.
    candidates: Vec<RelPath>,
    /// The bytes to free.
    wanted: u64,
    /// The bytes of the removable files.
    found: u64,
}

impl Eviction {
    fn new(id: CommandId) -> Self {
        Self {
            id,
            dirs: Vec::new(),
            change: RuleChange::default(),
            trim: None,
            verified: BTreeMap::new(),
            open: BTreeSet::new(),
            unlisted: Vec::new(),
            cursor: None,
            unchecked: BTreeSet::new(),
            removable: BTreeMap::new(),
            removing: Vec::new(),
        }
    }

    /// Like [`Self::check_next`], for a trim; `None` for an exclusion.
    pub(in crate::engine::folder) fn check_next_cached(
        &mut self,
        may_trim: impl Fn(&RelPath) -> bool,
        store: Store<'_>,
    ) -> Option<Vec<(FileAt, u64)>> {
        let (trim, mut files) = (self.trim.as_mut()?, Vec::new());
        while files.len() < BATCH
            && trim.found < trim.wanted
            && let Some(path) = trim.candidates.pop()
        {
            if let Some(have) = store.installed(&path)
                && let Node::File { content, size } = have.entry.node
                && !have.is_set_aside()
                && have.fingerprint != WITHHELD
                && may_trim(&path)
            {
                trim.found += size;
                (self.removable).insert(path.clone(), (have.entry.node, have.fingerprint));
                files.push((FileAt { path, content }, size));
            }
        }
        Some(files)
    }

    fn next_path(&mut self, cx: &Context<'_>) -> Option<RelPath> {
        while let Some(dir) = self.unlisted.last() {
            if self.cursor.is_none() {
                self.unchecked.insert(dir.clone());
                self.unchecked.extend(cx.store().installed_below(Some(dir)));
            }
            self.cursor = cx.view.next_installed_below(Some(dir), self.cursor.as_ref());
            if self.cursor.is_some() {
                return self.cursor.clone();
            }
            self.unlisted.pop();
        }
        self.unchecked.pop_first()
    }

    /// Checks the next installed entries. Returns the files, with their sizes, that members must have; none after the last.
    /// Also returns the entries that are not up to date.
    pub(in crate::engine::folder) fn check_next(
        &mut self,
        is_in_sync: impl Fn(&RelPath) -> bool,
        cx: &Context<'_>,
    ) -> (Vec<(FileAt, u64)>, Vec<RelPath>) {
        let (mut files, mut outdated) = (Vec::new(), Vec::new());
        while files.len() < BATCH
            && let Some(path) = self.next_path(cx)
        {
            let Some(have) = cx.store().installed(&path).filter(|_| !self.open.contains(&path)) else {
                continue;
            };
            let scanned = (!have.is_set_aside()).then_some(have.fingerprint);
            let Some(fingerprint) = scanned.or(self.verified.remove(&path)) else {
                continue;
            };
            let node = have.entry.node;
            if !node.is_dir() && !is_in_sync(&path) {
                outdated.push(path);
                continue;
            }
            // Directories and links need no holder: the ledger has all of them.
            if let Some(content) = node.content() {
                let path = path.clone();
                files.push((FileAt { path, content }, node.size()));
            }
            self.removable.insert(path, (node, fingerprint));
        }
        (files, outdated)
    }
}

impl Selection {
    /// Returns whether the installs in progress are those of an eviction.
    pub(in crate::engine::folder) fn is_removing(&self) -> bool {
        self.eviction
            .as_ref()
            .is_some_and(|eviction| !eviction.removing.is_empty())
    }

    pub(super) fn is_excluding(&self) -> bool {
        self.eviction.as_ref().is_some_and(|it| it.trim.is_none())
    }

    pub(super) fn is_evicting(&self, path: &RelPath) -> bool {
        self.eviction
            .iter()
            .flat_map(|eviction| &eviction.dirs)
            .any(|dir| path.is_within(dir))
    }

    pub(super) fn abort_eviction(&mut self, cx: &mut Context<'_>) {
        if let Some(Eviction { id, .. }) = self.eviction.take() {
            cx.emit(Output::Reply {
                id,
                reply: Err(CommandError::NoGroup),
            });
        }
    }

    /// Returns whether a file is only cached here, and neither in demand nor locked, in conflict or part of a repository.
    pub(in crate::engine::folder) fn may_trim(
        &self,
        path: &RelPath,
        global: &GlobalState,
        store: Store<'_>,
    ) -> bool {
        // A conflict copy has no state of its own.
        let is_plain = || {
            store
                .path_state(path)
                .is_some_and(|it| it.is_live(path) && it.shown.is_empty())
        };
        self.excludes(path)
            && !covers(&self.requested, path)
            && self.latest.as_ref().is_none_or(|latest| !path.is_within(latest))
            && is_plain()
            && global.open_fences(path, store).is_empty()
            && self.repositories_of(path, store).next().is_none()
            && !(self.rules.is_opt_in
                && RelPath::parse(".git").is_ok_and(|git| super::is_git_dir(&git, store)))
    }

    /// Starts to remove cached files.
    pub(in crate::engine) fn begin_trim(
        &mut self,
        id: CommandId,
        request: TrimRequest,
        state: &RunState,
        global: &GlobalState,
    ) -> Result<(), SelectionError> {
        // A folder that receives nothing could not get the files back.
        if state.phase != Phase::Running || state.is_suspended() || !global.replica.mode.receives() {
            return Err(SelectionError::NotReady);
        } else if self.eviction.is_some() {
            return Err(SelectionError::Busy);
        }
        let TrimRequest {
            mut candidates,
            bytes,
            is_for_download,
        } = request;
        self.latest.take_if(|_| is_for_download);
        candidates.reverse();
        self.eviction = Some(Eviction {
            trim: Some(Trim {
                candidates,
                wanted: bytes,
                found: 0,
            }),
            ..Eviction::new(id)
        });
        Ok(())
    }

    /// Records the files that no member has verified. They stop an exclusion, and a trim takes others instead.
    pub(in crate::engine) fn note_lacking(&mut self, lacking: BTreeMap<RelPath, CopyState>) {
        for (path, state) in lacking {
            if let Some(Eviction {
                trim: Some(trim),
                removable,
                ..
            }) = &mut self.eviction
            {
                trim.found -= removable.remove(&path).map_or(0, |(node, _)| node.size());
            } else {
                self.report.obstacles.insert(path, state.reason());
            }
        }
    }

    /// Replies to the command of an eviction, and withdraws the exclusion if there were obstacles.
    pub(in crate::engine) fn end_eviction(
        &mut self,
        eviction: &Eviction,
        ignoring: &mut Ignoring,
        cx: &mut Context<'_>,
    ) {
        if !self.report.obstacles.is_empty() {
            self.rules.withdraw(&eviction.change);
            self.save(cx);
            ignoring.restart_walk(cx);
        }
        cx.reply(eviction.id, Ok(Reply::Excluded(std::mem::take(&mut self.report))));
    }

    /// Excludes paths. `unpublished` are the files within them that have unpublished changes.
    pub(in crate::engine::folder) fn begin_eviction(
        &mut self,
        id: CommandId,
        request: ExcludeRequest,
        unpublished: Vec<RelPath>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<(), SelectionError> {
        let ExcludeRequest {
            dirs,
            is_whole_folder,
            changed,
            verified,
            open,
        } = request;
        if self.eviction.is_some() {
            return Err(SelectionError::Busy);
        }
        let (store, named) = (cx.store(), if is_whole_folder { &[][..] } else { &dirs });
        // A conflict copy is excluded with its file.
        let exists = |path: &&RelPath| {
            let want = global.want(path, store).filter(|_| !path.is_own());
            want.is_some_and(|want| want.copy_of.is_none() || self.excludes(path))
        };
        if let Some(path) = named.iter().find(|path| !exists(path)) {
            return Err(SelectionError::NoDirectory(path.clone()));
        }
        let needs_rule = |path: &&RelPath| !self.rules.excluded().contains(*path);
        if self.rules.excluded().len() + named.iter().filter(needs_rule).count() > MAX_RULES {
            return Err(SelectionError::TooMany);
        }
        let change = match named.is_empty() && !is_whole_folder {
            true => RuleChange::default(),
            false => self.rules.exclude(named, |path| global.wants_dir(path, store)),
        };
        // Otherwise a file would be downloaded again as soon as it is removed.
        let overlaps = |path: &RelPath| dirs.iter().any(|dir| path.is_within(dir) || dir.is_below(path));
        self.requested.retain(|path| !is_whole_folder && !overlaps(path));
        self.report = EvictionReport {
            removed: Vec::new(),
            obstacles: unpublished
                .into_iter()
                .chain(changed)
                .filter(|path| !open.contains(path))
                .map(|path| (path, CopyState::Unpublished.reason()))
                .collect(),
        };
        self.eviction = Some(Eviction {
            change,
            verified,
            open,
            unlisted: dirs.clone(),
            dirs,
            ..Eviction::new(id)
        });
        self.save(cx);
        Ok(())
    }

    /// Records the last group of removals and starts the next, deepest paths first; returns `false` if nothing is left.
    pub(in crate::engine) fn evict_batch(
        &mut self,
        eviction: &mut Eviction,
        unpublished: &Unpublished,
        work: &mut Work,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> bool {
        let ended = eviction.removing.drain(..);
        let removed = ended.filter(|(path, node, _)| !node.is_dir() && cx.store().installed(path).is_none());
        self.report.removed.extend(removed);
        while eviction.removing.len() < BATCH
            && let Some((path, (node, fingerprint))) = eviction.removable.pop_last()
        {
            let is_same = cx
                .store()
                .installed(&path)
                .is_some_and(|have| have.entry.node == node);
            let is_unwanted = match eviction.trim {
                Some(_) => self.may_trim(&path, global, cx.store()),
                None => self.excludes(&path) && !self.is_requested(&path),
            };
            if is_same && is_unwanted && !work.needs(&path) && !unpublished.is_waiting(&path) {
                eviction.removing.push((path, node, fingerprint));
            }
        }
        let entries = eviction
            .removing
            .iter()
            .map(|(path, _, fingerprint)| (path.clone(), *fingerprint));
        work.installs_mut().start_removals(entries, cx);
        !eviction.removing.is_empty()
    }
}
