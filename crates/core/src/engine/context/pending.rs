//! An overlay on the store's view for writes that are not durable yet.
//!
//! Every change of state goes through this module: the engine sees it at once, and [`Pending::close`] turns what changed since
//! the last call into one [`Batch`]. When the batch is durable, its entries are dropped.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::event_cache::EventCache;
use super::path_map::{OrderedPathMap, PathMap};
use super::row_cache::Recent;
use crate::content::Manifest;
use crate::engine::io::{Batch, BatchNo, StateView, StoredEvent, Write, is_known_setting};
use crate::fold::{PathState, Version, WriteOrder};
use crate::ids::{Dot, ShortId};
use crate::ledger::{LogState, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::{Installed, Node};

/// A row that a batch wrote.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Path(RelPath),
    Installed(RelPath),
    CopyName(RelPath),
    Replaced(RelPath, Node),
    Version(RelPath, Dot),
    Mention(RelPath, Dot),
    Event(ShortId, u64),
    Need(RelPath),
    Log(ShortId),
    Setting(&'static str),
}

/// The versions of a path. They are boxed because the smallest tree has room for eleven, and most paths have one.
type PendingVersions = BTreeMap<Dot, (BatchNo, Option<Box<Version>>)>;

/// The writes that are not durable yet, each with the batch that it belongs to.
#[derive(Debug, Default)]
pub(in crate::engine) struct Pending {
    open: BatchNo,
    paths: OrderedPathMap<(BatchNo, Option<Arc<PathState>>)>,
    installed: OrderedPathMap<(BatchNo, Option<Installed>)>,
    /// For each inode in `installed`, the path that was written last.
    inodes: BTreeMap<u64, RelPath>,
    copy_names: PathMap<(BatchNo, Option<RelPath>)>,
    replaced: PathMap<BTreeMap<Node, (BatchNo, Option<WriteOrder>)>>,
    versions: PathMap<PendingVersions>,
    mentions: PathMap<BTreeMap<Dot, (BatchNo, bool)>>,
    events: BTreeMap<(ShortId, u64), (BatchNo, StoredEvent)>,
    /// Whether paths need something. Like `logs` and `settings`, this is only written, never read: the engine has these values in
    /// memory.
    needs: PathMap<bool>,
    logs: BTreeMap<ShortId, LogState>,
    settings: BTreeMap<&'static str, Option<Vec<u8>>>,
    manifests: Vec<Arc<Manifest>>,
    appended: Vec<StoredEvent>,
    /// The rows written since the last batch; one may be there several times.
    touched: Vec<Key>,
    closed: VecDeque<(BatchNo, Vec<Key>)>,
    /// Set while the view still contains a group that was left: the batch that deletes it.
    forgotten: Option<BatchNo>,
    forget: bool,
    recent: Recent,
    decoded: EventCache,
}

impl Pending {
    pub(in crate::engine) fn new() -> Self {
        Self {
            open: BatchNo(1),
            ..Self::default()
        }
    }

    /// Returns the number of the batch that the next write will belong to.
    pub(in crate::engine) const fn open(&self) -> BatchNo {
        self.open
    }

    /// Drops the group: the view is ignored from now on.
    pub(in crate::engine) fn forget(&mut self) {
        *self = Self {
            open: self.open,
            closed: std::mem::take(&mut self.closed),
            manifests: std::mem::take(&mut self.manifests),
            forgotten: Some(self.open),
            forget: true,
            ..Self::default()
        };
    }

    pub(in crate::engine) fn set_path_state(&mut self, path: &RelPath, mut state: Option<PathState>) {
        if let Some(state) = &mut state {
            // Thousands are kept at once, most with one head in the room for four.
            state.heads.shrink_to_fit();
        }
        let is_live = state.as_ref().is_some_and(|state| state.is_live(path));
        self.recent.path_written(path, is_live);
        self.paths.insert(path, (self.open, state.map(Arc::new)));
        self.touched.push(Key::Path(path.clone()));
    }

    pub(in crate::engine) fn set_installed(&mut self, path: &RelPath, installed: Option<Installed>) {
        self.recent.installed_written(path);
        let old = self
            .installed
            .get(path)
            .and_then(|(_, row)| row.as_ref()?.file_inode());
        self.forget_inode(path, old);
        let new = installed.as_ref().and_then(Installed::file_inode);
        self.inodes.extend(new.map(|ino| (ino, path.clone())));
        self.installed.insert(path, (self.open, installed));
        self.touched.push(Key::Installed(path.clone()));
    }

    fn forget_inode(&mut self, path: &RelPath, ino: Option<u64>) {
        if let Some(ino) = ino.filter(|ino| self.inodes.get(ino) == Some(path)) {
            self.inodes.remove(&ino);
        }
    }

    pub(in crate::engine) fn set_copy_name(&mut self, name: &RelPath, origin: Option<RelPath>) {
        self.copy_names.insert(name, (self.open, origin));
        self.touched.push(Key::CopyName(name.clone()));
    }

    pub(in crate::engine) fn set_replaced(&mut self, path: &RelPath, node: Node, order: Option<WriteOrder>) {
        self.touched.push(Key::Replaced(path.clone(), node.clone()));
        self.replaced
            .get_or_default(path)
            .insert(node, (self.open, order));
    }

    pub(in crate::engine) fn set_version(&mut self, path: &RelPath, dot: Dot, version: Option<Version>) {
        self.touched.push(Key::Version(path.clone(), dot));
        self.versions
            .get_or_default(path)
            .insert(dot, (self.open, version.map(Box::new)));
    }

    pub(in crate::engine) fn set_mention(&mut self, path: &RelPath, dot: Dot, there: bool) {
        self.touched.push(Key::Mention(path.clone(), dot));
        self.mentions.get_or_default(path).insert(dot, (self.open, there));
    }

    pub(in crate::engine) fn add_event(&mut self, event: StoredEvent) {
        let key = (event.log, event.seq);
        self.touched.push(Key::Event(key.0, key.1));
        self.appended.push(event.clone());
        self.events.insert(key, (self.open, event));
    }

    pub(in crate::engine) fn set_log(&mut self, log: LogState) {
        self.touched.push(Key::Log(log.name));
        self.logs.insert(log.name, log);
    }

    pub(in crate::engine) fn set_need(&mut self, path: &RelPath, needed: bool) {
        self.touched.push(Key::Need(path.clone()));
        self.needs.insert(path, needed);
    }

    pub(in crate::engine) fn set_setting(&mut self, name: &'static str, value: Option<Vec<u8>>) {
        debug_assert!(is_known_setting(name), "Add {name} to engine/io/settings.rs");
        self.touched.push(Key::Setting(name));
        self.settings.insert(name, value);
    }

    pub(in crate::engine) fn add_manifest(&mut self, manifest: Arc<Manifest>) {
        self.manifests.push(manifest);
    }

    /// Returns everything written since the last call as a batch; `None` if there is nothing.
    pub(in crate::engine) fn close(&mut self) -> Option<Batch> {
        if self.touched.is_empty() && self.manifests.is_empty() && !self.forget {
            return None;
        }
        let no = self.open;
        let mut touched = std::mem::take(&mut self.touched);
        // The store appends rows that come in its own order.
        touched.sort_unstable();
        touched.dedup();
        let mut writes = Vec::with_capacity(touched.len() + 1);
        if std::mem::take(&mut self.forget) {
            writes.push(Write::Forget);
        }
        writes.extend(
            std::mem::take(&mut self.manifests)
                .into_iter()
                .map(Write::Manifest),
        );
        writes.extend(std::mem::take(&mut self.appended).into_iter().map(Write::Event));
        writes.extend(touched.iter().filter_map(|key| self.write_of(key)));
        self.needs.clear();
        self.logs.clear();
        self.settings.clear();
        self.closed.push_back((no, touched));
        self.open = BatchNo(no.0 + 1);
        Some(Batch { no, writes })
    }

    /// Drops the rows and events that were read lately.
    pub(in crate::engine) fn forget_recent(&mut self) {
        self.recent = Recent::default();
        self.decoded = EventCache::default();
    }

    /// Drops the entries that are durable; returns the paths whose installed rows became durable.
    pub(in crate::engine) fn persisted(&mut self, through: BatchNo) -> Vec<RelPath> {
        let mut installed = Vec::new();
        if self.forgotten.is_some_and(|no| no <= through) {
            self.forgotten = None;
        }
        while self.closed.front().is_some_and(|(no, _)| *no <= through) {
            let Some((no, keys)) = self.closed.pop_front() else {
                break;
            };
            for key in keys {
                match &key {
                    Key::Installed(path) => {
                        if let Some((_, row)) = self.installed.remove_if(path, |(of, _)| *of == no) {
                            installed.extend(row.is_some().then(|| path.clone()));
                            self.forget_inode(path, row.as_ref().and_then(Installed::file_inode));
                            self.recent.installed_saved(path, row);
                        }
                    }
                    key => self.drop_if(key, no),
                }
            }
        }
        installed
    }

    fn drop_if(&mut self, key: &Key, no: BatchNo) {
        match key {
            Key::Path(path) => {
                if let Some((_, state)) = self.paths.remove_if(path, |(of, _)| *of == no) {
                    self.recent.path_saved(path, state);
                }
            }
            Key::CopyName(name) => {
                self.copy_names.remove_if(name, |(of, _)| *of == no);
                self.recent.copy_name_saved();
            }
            Key::Event(log, seq) => remove(&mut self.events, &(*log, *seq), no),
            Key::Replaced(path, node) => remove_of(&mut self.replaced, path, node, no),
            Key::Version(path, dot) => remove_of(&mut self.versions, path, dot, no),
            Key::Mention(path, dot) => remove_of(&mut self.mentions, path, dot, no),
            Key::Installed(_) | Key::Need(_) | Key::Log(_) | Key::Setting(_) => {}
        }
    }

    fn write_of(&self, key: &Key) -> Option<Write> {
        Some(match key {
            Key::Path(path) => Write::PathState(path.clone(), self.paths.get(path)?.1.as_deref().cloned()),
            Key::Installed(path) => Write::Installed(path.clone(), self.installed.get(path)?.1.clone()),
            Key::CopyName(name) => Write::CopyName {
                name: name.clone(),
                origin: self.copy_names.get(name)?.1.clone(),
            },
            Key::Replaced(path, node) => {
                Write::Replaced(path.clone(), node.clone(), self.replaced.get(path)?.get(node)?.1)
            }
            Key::Version(path, dot) => Write::Version(
                path.clone(),
                *dot,
                self.versions.get(path)?.get(dot)?.1.as_deref().cloned(),
            ),
            Key::Mention(path, dot) => {
                Write::Mention(path.clone(), *dot, self.mentions.get(path)?.get(dot)?.1)
            }
            Key::Need(path) => Write::Need(path.clone(), *self.needs.get(path)?),
            Key::Log(log) => Write::Log(*log, self.logs.get(log)?.clone()),
            Key::Setting(name) => Write::Setting(name, self.settings.get(name)?.clone()),
            Key::Event(..) => return None,
        })
    }
}

/// The store's state with the pending writes over it.
#[derive(Clone, Copy)]
pub(in crate::engine) struct Store<'a> {
    pub(in crate::engine) pending: &'a Pending,
    pub(in crate::engine) view: &'a dyn StateView,
}

impl Store<'_> {
    pub(in crate::engine) fn path_state(self, path: &RelPath) -> Option<Arc<PathState>> {
        match self.pending.paths.get(path) {
            Some((_, state)) => state.clone(),
            None => self.ask(|v| self.pending.recent.path_state(path, || v.path_state(path))),
        }
    }

    /// Returns the state of a path, or that of a new one, to be changed and set again.
    pub(in crate::engine) fn path_state_to_change(self, path: &RelPath) -> PathState {
        let state = self.path_state(path);
        state.map(Arc::unwrap_or_clone).unwrap_or_default()
    }

    /// Returns the non-empty files that are recorded with an inode.
    pub(in crate::engine) fn files_with_inode(self, ino: u64) -> Vec<(RelPath, Installed)> {
        let unsaved = self.pending.inodes.get(&ino).cloned();
        let paths = unsaved.into_iter().chain(
            self.ask(|view| Some(view.paths_with_inode(ino)))
                .unwrap_or_default(),
        );
        let rows = paths.filter_map(|path| self.installed(&path).map(|row| (path, row)));
        rows.filter(|(_, row)| row.file_inode() == Some(ino)).collect()
    }

    pub(in crate::engine) fn installed(self, path: &RelPath) -> Option<Installed> {
        match self.pending.installed.get(path) {
            Some((_, installed)) => installed.clone(),
            None => self.ask(|v| self.pending.recent.installed(path, || v.installed(path))),
        }
    }

    pub(in crate::engine) fn copy_origin(self, name: &RelPath) -> Option<RelPath> {
        match self.pending.copy_names.get(name) {
            Some((_, origin)) => origin.clone(),
            None => self.ask(|v| {
                self.pending
                    .recent
                    .has_copy_names(v)
                    .then(|| v.copy_origin(name))?
            }),
        }
    }

    pub(in crate::engine) fn replaced(self, path: &RelPath, node: &Node) -> Option<WriteOrder> {
        match self.pending.replaced.get(path).and_then(|nodes| nodes.get(node)) {
            Some((_, order)) => *order,
            None => self.ask(|v| v.replaced(path, node)),
        }
    }

    pub(in crate::engine) fn version(self, path: &RelPath, dot: Dot) -> Option<Version> {
        match self.pending.versions.get(path).and_then(|dots| dots.get(&dot)) {
            Some((_, version)) => version.as_deref().cloned(),
            None => self.ask(|v| v.version(path, dot)),
        }
    }

    /// Returns all versions of a path.
    pub(in crate::engine) fn versions_of(self, path: &RelPath) -> BTreeMap<Dot, Version> {
        let stored = self.ask(|v| Some(v.versions_of(path))).unwrap_or_default();
        let mut all: BTreeMap<Dot, Version> = stored.into_iter().map(|v| (v.dot, v)).collect();
        for (dot, (_, version)) in self.pending.versions.get(path).into_iter().flatten() {
            match version {
                Some(version) => drop(all.insert(*dot, Version::clone(version))),
                None => drop(all.remove(dot)),
            }
        }
        all
    }

    /// Returns the items that refer to a path without being versions of it.
    pub(in crate::engine) fn mentions(self, path: &RelPath) -> BTreeSet<Dot> {
        let stored = self.ask(|v| Some(v.mentions(path))).unwrap_or_default();
        let mut all: BTreeSet<Dot> = stored.into_iter().collect();
        for (dot, (_, there)) in self.pending.mentions.get(path).into_iter().flatten() {
            if *there {
                all.insert(*dot);
            } else {
                all.remove(dot);
            }
        }
        all
    }

    pub(in crate::engine) fn versions_with(self, path: &RelPath, node: &Node) -> Vec<Dot> {
        let mut dots = if self.pending.forgotten.is_some() {
            Vec::new()
        } else {
            self.view.versions_with(path, node)
        };
        for (dot, (_, version)) in self.pending.versions.get(path).into_iter().flatten() {
            dots.retain(|known| known != dot);
            if version.as_deref().and_then(Version::node) == Some(node) {
                dots.push(*dot);
            }
        }
        dots.sort();
        dots
    }

    pub(in crate::engine) fn has_history(self, path: &RelPath) -> bool {
        match self.pending.versions.get(path) {
            Some(dots) if dots.values().any(|(_, version)| version.is_some()) => true,
            Some(_) => !self.versions_of(path).is_empty(),
            None => self.pending.forgotten.is_none() && self.view.has_history(path),
        }
    }

    pub(in crate::engine) fn event(self, log: ShortId, seq: u64) -> Option<StoredEvent> {
        match self.pending.events.get(&(log, seq)) {
            Some((_, event)) => Some(event.clone()),
            None => self.ask(|v| v.event(log, seq)),
        }
    }

    /// Returns the decoded event that contains an item.
    pub(in crate::engine) fn event_of(self, dot: Dot) -> Option<Arc<VerifiedEvent>> {
        let decode = || self.event(dot.device, dot.seq)?.event.read_stored().ok();
        self.pending.decoded.get(dot.device, dot.seq, decode)
    }

    /// Returns whether anything live is below `dir`.
    pub(in crate::engine) fn has_live_below(self, dir: &RelPath) -> bool {
        if self.pending.recent.is_barren(dir) {
            return false;
        }
        let has_some = self.finds_live_below(dir);
        if !has_some {
            self.pending.recent.note_barren(dir);
        }
        has_some
    }

    /// Returns the live paths at and below `dir`.
    pub(in crate::engine) fn live_within(self, dir: &RelPath) -> BTreeSet<RelPath> {
        let next = |after: Option<&RelPath>| self.ask(|view| view.next_live_below(Some(dir), after));
        let stored = self.caching_all(std::iter::successors(next(None), |path| next(Some(path))));
        let unsaved = self.pending.paths.below(dir).map(|(path, _)| path).chain([dir]);
        stored
            .chain(unsaved.cloned())
            .filter(|path| self.is_live(path))
            .collect()
    }

    /// Enlarges the cache of rows while a directory is listed: its move reads them several times, at both of their paths.
    pub(super) fn caching_all(self, paths: impl Iterator<Item = RelPath>) -> impl Iterator<Item = RelPath> {
        paths.zip(1..).map(move |(path, count)| {
            self.pending.recent.make_room(2 * count);
            path
        })
    }

    fn finds_live_below(self, dir: &RelPath) -> bool {
        let is_pending_live = (self.pending.paths.below(dir))
            .any(|(path, (_, state))| state.as_ref().is_some_and(|state| state.is_live(path)));
        if is_pending_live || self.pending.forgotten.is_some() {
            return is_pending_live;
        }
        let mut after: Option<RelPath> = None;
        while let Some(path) = self.view.next_live_below(Some(dir), after.as_ref()) {
            if self.pending.paths.get(&path).is_none() {
                return true;
            }
            after = Some(path);
        }
        false
    }

    pub(in crate::engine) fn ask<T>(self, read: impl FnOnce(&dyn StateView) -> Option<T>) -> Option<T> {
        if self.pending.forgotten.is_some() {
            None
        } else {
            read(self.view)
        }
    }

    /// Returns the paths below a directory, or all paths, that have an installed row which the store may not contain yet.
    pub(in crate::engine) fn installed_below(self, dir: Option<&RelPath>) -> Vec<RelPath> {
        let there =
            |(path, (_, there)): (&RelPath, &(_, Option<Installed>))| there.as_ref().map(|_| path.clone());
        match dir {
            Some(dir) => self.pending.installed.below(dir).filter_map(there).collect(),
            None => self.pending.installed.iter().filter_map(there).collect(),
        }
    }

    /// Returns the paths whose state or installed row is not durable yet.
    pub(in crate::engine) fn paths_under_way(self) -> BTreeSet<RelPath> {
        let Pending { paths, installed, .. } = self.pending;
        paths.paths().chain(installed.paths()).cloned().collect()
    }
}

/// Removes an entry if it is of this batch.
fn remove<K: Ord, T>(map: &mut BTreeMap<K, (BatchNo, T)>, key: &K, no: BatchNo) {
    if map.get(key).is_some_and(|(of, _)| *of == no) {
        map.remove(key);
    }
}

/// Removes an entry of a path if it is of this batch.
fn remove_of<K: Ord, T>(map: &mut PathMap<BTreeMap<K, (BatchNo, T)>>, path: &RelPath, key: &K, no: BatchNo) {
    map.remove_if(path, |entries| {
        remove(entries, key, no);
        entries.is_empty()
    });
}
