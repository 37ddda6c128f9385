//! Finds the paths that a request covers, and the entry that each should have.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::trace::{Touched, Trace};
use super::{Reason, RewindRequest, below, is_dir};
use crate::engine::io::StateView;
use crate::engine::lineage::former_versions;
use crate::fold::{Version, WriteOrder};
use crate::ids::Dot;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Node};

/// One path of a request.
#[derive(Debug, Clone)]
pub(super) struct PathTarget {
    pub(super) now: Option<Entry>,
    pub(super) wanted: Option<Entry>,
    /// The path whose earlier versions yield `wanted`, and its first write that is taken back.
    pub(super) source: Option<(RelPath, WriteOrder)>,
    pub(super) left: Option<Reason>,
}

impl PathTarget {
    pub(super) fn none(now: Option<Entry>) -> Self {
        Self {
            wanted: now.clone(),
            now,
            source: None,
            left: None,
        }
    }

    /// A directory's date follows its entries, and a link's is not synced.
    pub(super) fn differs(&self) -> bool {
        let key = |entry: &Entry| {
            (
                entry.node.clone(),
                entry.mode,
                entry.node.content().map(|_| entry.mtime_ns),
            )
        };
        self.now.as_ref().map(key) != self.wanted.as_ref().map(key)
    }

    pub(super) const fn outcome(&self) -> Option<&Entry> {
        if self.left.is_some() {
            self.now.as_ref()
        } else {
            self.wanted.as_ref()
        }
    }
}

/// What a request changes according to the ledger.
#[derive(Debug, Clone, Default)]
pub struct Reversal {
    pub(super) request: RewindRequest,
    /// Whether [`Self::restore`] adds the paths, and so has already decided about repositories and ignore rules.
    pub(super) is_restore: bool,
    /// The versions of the requested events that are not taken back.
    spared: BTreeSet<Dot>,
    /// The requested files that stay only because of their dates.
    pub(super) saved_before: Vec<RelPath>,
    pub(super) paths: BTreeMap<RelPath, PathTarget>,
    /// The path to which each moved entry returns, by its present one.
    pub(super) homes: BTreeMap<RelPath, RelPath>,
}

impl Reversal {
    /// Reads the events since the request's moment. The cost does not depend on the size of the folder.
    #[must_use]
    pub fn of(view: &dyn StateView, request: RewindRequest) -> Self {
        let mut trace = Trace::of(view, &request);
        let mut this = Self {
            request,
            spared: std::mem::take(&mut trace.spared),
            ..Self::default()
        };
        this.add_requested(view, &trace);
        this.add_moved(view, &trace);
        this.take_edits_along(&trace);
        this.add_copies(view, &trace);
        let is_unchanged = |path: &&RelPath| this.is_requested(path) && !trace.touched.contains_key(*path);
        this.saved_before = trace.saved_before.iter().filter(is_unchanged).cloned().collect();
        // The fold lets a directory win over a file of the same name.
        let is_crowded = |(path, it): &(&RelPath, &PathTarget)| {
            it.wanted.is_some()
                && !is_dir(it.wanted.as_ref())
                && below(&this.paths, path).any(|(_, it)| it.wanted.is_some())
        };
        for path in this
            .paths
            .iter()
            .filter(is_crowded)
            .map(|(path, _)| path.clone())
            .collect::<Vec<_>>()
        {
            let wanted = Some(directory(view, &path));
            this.paths.entry(path).and_modify(|it| it.wanted = wanted);
        }
        for (path, change) in this.paths.iter_mut().filter(|_| this.request.keep_new) {
            if change.wanted.is_none() && !this.homes.contains_key(path) {
                change.wanted.clone_from(&change.now);
            }
        }
        this.keep_work_of_others(view, &trace);
        this.narrow();
        this
    }

    /// Returns whether a file or link at this path is to be changed.
    #[must_use]
    pub fn changes_file(&self, path: &RelPath) -> bool {
        let change = self.paths.get(path);
        change.is_some_and(|it| it.differs() && it.left.is_none() && !is_dir(it.wanted.as_ref()))
    }

    /// Reads the present entry of a path again, after the caller has had it changed.
    pub fn refresh(&mut self, view: &dyn StateView, path: &RelPath) {
        self.paths
            .entry(path.clone())
            .and_modify(|it| it.now = present(view, path));
    }

    pub(super) fn is_requested(&self, path: &RelPath) -> bool {
        self.request.path.as_ref().is_none_or(|top| path.is_within(top))
    }

    /// Returns the requested path's former and present name, if it was renamed.
    fn rename(&self) -> Option<(&RelPath, &RelPath)> {
        self.request.former_path.as_ref().zip(self.request.path.as_ref())
    }

    fn add_requested(&mut self, view: &dyn StateView, trace: &Trace) {
        for (path, touched) in &trace.touched {
            let renamed = self.rename().and_then(|(old, new)| path.rebased(old, new));
            for path in renamed.into_iter().chain([path.clone()]) {
                // Another event may have moved it out of the requested path since.
                if self.is_requested(&path)
                    || (self.request.events.is_some() && self.is_requested(&touched.path))
                {
                    self.add(view, path, touched);
                }
            }
        }
        for path in self
            .request
            .missing
            .iter()
            .filter(|path| self.is_requested(path))
            .cloned()
            .collect::<Vec<_>>()
        {
            let unchanged = || PathTarget::none(present(view, &path));
            self.paths.entry(path.clone()).or_insert_with(unchanged).now = None;
        }
    }

    /// Adds the other end of each move into or out of the requested path.
    fn add_moved(&mut self, view: &dyn StateView, trace: &Trace) {
        let mut origins = Vec::new();
        for (path, origin) in &trace.origins {
            let home = self.rename().and_then(|(old, new)| origin.path.rebased(old, new));
            origins.push((
                path,
                home.unwrap_or_else(|| origin.path.clone()),
                origin.is_successor,
            ));
        }
        let is_wanted =
            |this: &Self, home: &RelPath| this.paths.get(home).is_some_and(|it| it.wanted.is_some());
        let moved_out = origins.iter().filter(|(path, home, is_successor)| {
            !is_successor && !self.is_requested(path) && is_wanted(self, home)
        });
        let moved_out: BTreeSet<&RelPath> = moved_out.map(|(path, ..)| *path).collect();
        for (path, touched) in trace.touched.iter().filter(|_| !moved_out.is_empty()) {
            if moved_out.contains(path) || path.ancestors().any(|dir| moved_out.contains(&dir)) {
                self.add(view, path.clone(), touched);
            }
        }
        origins.retain(|(path, home, _)| self.paths.contains_key(*path) && *path != home);
        let inside: BTreeSet<RelPath> = self.paths.keys().cloned().collect();
        for (path, home, is_successor) in origins {
            if inside.contains(&home) {
                if is_successor || !is_wanted(self, &home) {
                    continue;
                }
            } else if !self.add_home(view, trace, path, &home, is_successor) {
                continue;
            }
            self.homes.insert(path.clone(), home);
        }
    }

    /// Adds the path outside the request from which an entry was moved in; returns whether the entry goes back there.
    fn add_home(
        &mut self,
        view: &dyn StateView,
        trace: &Trace,
        path: &RelPath,
        home: &RelPath,
        is_successor: bool,
    ) -> bool {
        let (Some(touched), Some(now)) = (trace.touched.get(home), present(view, path)) else {
            return false;
        };
        let mut change = self.change(view, home, touched);
        if is_successor || change.wanted.is_none() {
            // For a single file, that is a save through a temporary name.
            if self.request.path.as_ref() == Some(path) && !now.node.is_dir() {
                return false;
            }
            (change.wanted, change.source) = (Some(now.clone()), None);
        }
        if change.now.is_some() {
            let is_done = !change.differs();
            if let Some(moved) = self
                .paths
                .get_mut(path)
                .filter(|it| !is_done && !now.node.is_dir() && it.wanted.is_none())
            {
                moved.left = Some(Reason::Blocked);
            }
            return is_done;
        }
        self.paths.insert(home.clone(), change);
        true
    }

    fn add(&mut self, view: &dyn StateView, path: RelPath, touched: &Touched) {
        let change = self.change(view, &path, touched);
        self.paths.insert(path, change);
    }

    fn change(&self, view: &dyn StateView, path: &RelPath, touched: &Touched) -> PathTarget {
        let source = match self.rename() {
            Some((old, new)) => path.rebased(new, old).unwrap_or_else(|| path.clone()),
            None => touched.path.clone(),
        };
        let before = self.before(view.versions_of(&source), touched.first);
        let wanted = self
            .request
            .since
            .state_of(view, &source, before)
            .winner()
            .and_then(|it| it.entry.clone());
        let (now, key) = (present(view, path), |entry: &Entry| {
            (entry.node.clone(), entry.mode)
        });
        let is_mixed = touched.other.as_ref().is_some_and(|(node, is_followed)| {
            *is_followed && node.as_ref() != wanted.as_ref().map(|entry| &entry.node)
        });
        let is_changed = is_mixed
            || (touched.is_renamed && wanted.is_none())
            || now.as_ref().map(key) != touched.result.as_ref().map(key);
        let left = match () {
            () if touched.is_withdrawn => Some(Reason::Ignored),
            () if self.request.events.is_some() && is_changed => Some(Reason::ChangedSince),
            () => None,
        };
        PathTarget {
            left: left.filter(|_| now.as_ref().map(key) != wanted.as_ref().map(key)),
            now,
            wanted,
            source: Some((source, touched.first)),
        }
    }

    /// Keeps the versions that precede a write which is taken back.
    fn before(&self, mut versions: Vec<Version>, first: WriteOrder) -> Vec<Version> {
        // An earlier write of the requested events belongs to a file that others have moved away, and may have replaced versions.
        let counts = |it: &Version| self.request.events.is_some() || self.stays(it.dot);
        versions.retain(|it| self.request.since.includes(it.dot) || (it.order() < first && counts(it)));
        versions
    }

    /// Returns whether a version is not taken back.
    pub(super) fn stays(&self, dot: Dot) -> bool {
        self.request.since.includes(dot)
            || !self.request.takes(dot.device, dot.seq)
            || self.spared.contains(&dot)
    }

    /// Returns the versions of a file that precede the wanted one, newest first.
    pub(super) fn earlier(&self, view: &dyn StateView, change: &PathTarget) -> Vec<Entry> {
        let Some((path, first)) = &change.source else {
            return Vec::new();
        };
        let former = former_versions(view, path).into_values().flatten();
        let mut versions = self.before(view.versions_of(path).into_iter().chain(former).collect(), *first);
        versions.sort_by_key(|version| Reverse(version.order()));
        let entries = versions
            .into_iter()
            .filter(|it| !it.standing.fenced)
            .filter_map(|it| it.entry);
        entries.filter(|entry| entry.node.content().is_some()).collect()
    }
}

pub(super) fn present(view: &dyn StateView, path: &RelPath) -> Option<Entry> {
    view.path_state(path)?.winner()?.entry.clone()
}

/// Returns the entry for a directory that is needed only for its contents: its last one, which may be private.
pub(super) fn directory(view: &dyn StateView, path: &RelPath) -> Entry {
    let versions = view.versions_of(path).into_iter();
    let last = versions
        .filter(|it| is_dir(it.entry.as_ref()))
        .max_by_key(Version::order);
    last.and_then(|version| version.entry).unwrap_or(Entry {
        node: Node::Dir,
        mode: 0o755,
        mtime_ns: 0,
    })
}
