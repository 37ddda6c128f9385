//! Makes exclusions follow renamed directories and files. Inclusions follow by the same rules.
//!
//! The new name is excluded in the batch that stores the event, before any need is computed from it. The old name stays excluded
//! until nothing old is left there, since a move can span several events. After that it is still remembered, because another
//! device may have renamed the same directory concurrently.

use std::collections::BTreeSet;

use super::rules::PathSet;
use super::{MAX_RULES, Selection};
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::fold::Version;
use crate::ids::ShortId;
use crate::ledger::{DirMove, Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::Node;

/// The number of old names that are remembered after their exclusion has ended.
const MAX_RENAMED: usize = 256;
/// How many events after the moves of its files the deletion of a directory still counts as part of one rename.
const DELETED_WITHIN: u64 = 4;

/// Which sets have gained a name through a rename.
pub(in crate::engine::folder) struct NewNames {
    pub(in crate::engine::folder) is_excluded: bool,
    pub(in crate::engine::folder) is_included: bool,
}

impl Selection {
    /// Adds the new names from an event whose items have just been applied; `moves` are its authorized moves. Returns `None` if
    /// the event cannot matter. Otherwise [`Self::retire_names`] must follow.
    pub(in crate::engine::folder) fn follow(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        mut moves: Vec<DirMove>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<NewNames> {
        if moves.is_empty() && self.rules.is_empty() {
            return None;
        }
        let group = global.replica.group.as_ref()?;
        let writable = group.writable_at(&event.header.author, log.name, event.header.seq);
        let files = event.body.items.iter().filter_map(|item| match item {
            Item::Put(put) if writable.covers(&put.path) => Some((put.moved_from.as_ref()?, &put.path)),
            _ => None,
        });
        let files: Vec<_> = files.collect();
        self.admit_present(&files, cx.store());
        self.drop_repeated(&mut moves, log.name, event.header.seq);
        let (renames, store) = (
            EventMoves {
                event,
                log,
                moves,
                files,
            },
            cx.store(),
        );
        let rules = &mut self.rules;
        // A synced file stays synced when an excluded one replaces it.
        let is_free = |to: &RelPath| store.installed(to).is_none();
        let is_excluded =
            (rules.excluded).follow(&renames, |to| !store.has_content_below(to), is_free, store);
        let is_included = rules
            .included
            .follow(&renames, |to| is_new(to, store), |_| true, store)
            | rules.included.return_to_old_names(event);
        if is_excluded || is_included {
            self.save(cx);
        }
        Some(NewNames {
            is_excluded,
            is_included,
        })
    }

    /// Drops the old names that are empty or reused after event `seq` of a log; returns whether any is reused.
    pub(in crate::engine::folder) fn retire_names(
        &mut self,
        log: &LogState,
        seq: u64,
        cx: &mut Context<'_>,
    ) -> bool {
        let (mut is_retired, mut is_reused) = (false, false);
        for set in [&mut self.rules.excluded, &mut self.rules.included] {
            is_retired |= set.retire_old_names(cx.store());
            is_reused |= set.retire_reused_names(log, seq, cx.store());
        }
        if is_retired || is_reused {
            self.save(cx);
        }
        is_reused
    }
}

/// What the newest event of a log says about renames.
struct EventMoves<'a> {
    event: &'a VerifiedEvent,
    log: &'a LogState,
    moves: Vec<DirMove>,
    /// The old and new path of each moved entry.
    files: Vec<(&'a RelPath, &'a RelPath)>,
}

/// Returns whether the stored ledger has no file below a directory.
fn is_new(dir: &RelPath, store: Store<'_>) -> bool {
    let next = |after: Option<&RelPath>| store.view.next_live_below(Some(dir), after);
    std::iter::successors(next(None), |path| next(Some(path)))
        .filter_map(|path| store.view.path_state(&path))
        .all(|state| state.winner().and_then(Version::node).is_none_or(Node::is_dir))
}

impl Selection {
    /// Removes the moves that only continue those of the log's previous event. Applied twice, a swap would undo itself.
    fn drop_repeated(&mut self, moves: &mut Vec<DirMove>, log: ShortId, seq: u64) {
        if !moves.is_empty()
            && let Some((last, earlier)) = self.last_moves.insert(log, (seq, moves.clone()))
            && last + 1 == seq
        {
            moves.retain(|moved| !earlier.contains(moved));
        }
    }

    /// Keeps the files that are present in an excluded directory present under their new names.
    fn admit_present(&mut self, files: &[(&RelPath, &RelPath)], store: Store<'_>) {
        for &(from, to) in files {
            let is_present = || store.installed(from).is_some_and(|have| !have.is_set_aside());
            if self.excludes(from) && (self.admitted.contains(from) || is_present()) {
                self.admitted.insert(to.clone());
            }
        }
    }
}

impl PathSet {
    /// Adds the new names of the paths that an event renames; returns whether there were any. `may_be_target` says whether
    /// a rename to a directory can be inferred, and `may_be_file` whether the rule of a file may go to a path.
    fn follow(
        &mut self,
        event: &EventMoves<'_>,
        may_be_target: impl Fn(&RelPath) -> bool,
        may_be_file: impl Fn(&RelPath) -> bool,
        store: Store<'_>,
    ) -> bool {
        let at = (event.log.name, event.event.header.seq);
        let mut renames = self.recorded_renames(&event.moves, event.log);
        let files = event
            .files
            .iter()
            .filter(|(from, to)| from != to && self.paths.contains(*from) && may_be_file(to));
        renames.extend(files.map(|&(from, to)| (from.clone(), to.clone())));
        self.suspect_renames(&event.files, at, may_be_target);
        renames.extend(self.confirmed_renames(event.event, at, store));
        let is_renamed = !renames.is_empty();
        let (old, mut new): (Vec<_>, Vec<_>) = renames.into_iter().unzip();
        // Old and new names coexist for a while.
        new.truncate((2 * MAX_RULES).saturating_sub(self.paths.len()));
        self.renamed.extend(old.into_iter().map(|dir| (dir, at)));
        for dir in &new {
            self.insert(dir);
        }
        is_renamed
    }

    /// Adds the old names at which an event puts a file; returns whether there were any. Programs save a file by renaming it to a
    /// backup and writing a new one.
    fn return_to_old_names(&mut self, event: &VerifiedEvent) -> bool {
        let before = self.paths.len();
        for item in &event.body.items {
            if let Item::Put(put) = item
                && !put.entry.node.is_dir()
                && self.renamed.contains_key(&put.path)
                && self.paths.len() < 2 * MAX_RULES
            {
                self.insert(&put.path);
            }
        }
        self.paths.len() > before
    }

    /// Removes old names that now belong to another directory: all its files were written with or after the rename.
    /// `seq` is the newest event of `log`. Returns whether there were any.
    fn retire_reused_names(&mut self, log: &LogState, seq: u64, store: Store<'_>) -> bool {
        let before = self.paths.len();
        for (dir, &(by, at)) in &self.renamed {
            let is_newer = |path: RelPath| {
                let state = store.path_state(&path)?;
                let dot = state
                    .winner()
                    .filter(|winner| winner.node().is_some_and(|node| !node.is_dir()))?
                    .dot;
                Some(
                    (dot.device == by && dot.seq >= at)
                        || (dot.device == log.name && dot.seq == seq && log.has_seen(by, at)),
                )
            };
            let next = |after: Option<&RelPath>| store.view.next_live_below(Some(dir), after);
            // The stored paths are tried first, since an old file ends the search.
            if self.paths.contains(dir)
                && std::iter::successors(next(None), |path| next(Some(path)))
                    .filter_map(is_newer)
                    .all(|is| is)
            {
                let verdicts: BTreeSet<bool> =
                    store.live_within(dir).into_iter().filter_map(is_newer).collect();
                if verdicts == BTreeSet::from([true]) {
                    self.paths.remove(dir);
                }
            }
        }
        self.paths.len() < before
    }

    /// Returns the old and new name of each directory that these moves of a log's newest event affect.
    fn recorded_renames(&self, moves: &[DirMove], log: &LogState) -> BTreeSet<(RelPath, RelPath)> {
        let concurrent = self
            .renamed
            .iter()
            .filter(|(_, (by, seq))| *by != log.name && !log.has_seen(*by, *seq));
        let mut renames = BTreeSet::new();
        for dir in self.paths.iter().chain(concurrent.map(|(dir, _)| dir)) {
            let targets = moves
                .iter()
                .filter_map(|moved| dir.rebased(&moved.from, &moved.to));
            renames.extend(targets.map(|to| (dir.clone(), to)));
        }
        renames
    }

    /// Notes possible renames, which earlier releases record only file by file: files of a directory moved, with their
    /// relative paths, into a directory that may be its new name.
    fn suspect_renames(
        &mut self,
        files: &[(&RelPath, &RelPath)],
        at: (ShortId, u64),
        may_be_target: impl Fn(&RelPath) -> bool,
    ) {
        let mut renames = BTreeSet::new();
        for (from, to) in files {
            for dir in from.ancestors().filter(|dir| self.paths.contains(dir)) {
                let target = to
                    .as_bytes()
                    .strip_suffix(&from.as_bytes()[dir.as_bytes().len()..]);
                renames.extend(target.and_then(|target| Some((dir, RelPath::parse(target).ok()?))));
            }
        }
        for (dir, to) in renames {
            let continues = self.suspected.get(&dir).is_some_and(|(known, _)| *known == to);
            if !self.paths.contains(&to) && (continues || may_be_target(&to)) {
                self.suspected.insert(dir, (to, at));
            }
        }
    }

    /// Returns the suspected renames whose directory this event deletes, or was renamed before.
    fn confirmed_renames(
        &mut self,
        event: &VerifiedEvent,
        (log, seq): (ShortId, u64),
        store: Store<'_>,
    ) -> Vec<(RelPath, RelPath)> {
        self.suspected
            .retain(|dir, (_, at)| self.paths.contains(dir) && (at.0 != log || seq <= at.1 + DELETED_WITHIN));
        let deletes = |dir: &RelPath| {
            event
                .body
                .items
                .iter()
                .any(|item| matches!(item, Item::Del { path, .. } if path == dir))
        };
        let confirmed = self.suspected.extract_if(.., |dir, (_, at)| {
            at.0 == log && !store.is_live(dir) && (self.renamed.contains_key(dir) || deletes(dir))
        });
        confirmed.map(|(dir, (to, _))| (dir, to)).collect()
    }

    /// Removes old names under which the ledger has nothing left; returns whether there were any.
    fn retire_old_names(&mut self, store: Store<'_>) -> bool {
        let before = self.paths.len();
        for dir in self.renamed.keys() {
            if self.paths.contains(dir) && !store.is_live(dir) && !store.has_live_below(dir) {
                self.paths.remove(dir);
            }
        }
        let is_changed = self.paths.len() < before;
        if is_changed && self.renamed.len() > MAX_RENAMED {
            self.renamed.retain(|dir, _| self.paths.contains(dir));
        }
        is_changed
    }
}
