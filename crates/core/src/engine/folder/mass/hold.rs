//! Holds back the installs that would apply an unanswered mass change.

use super::change::LossKind;
use super::{MassChanges, MassDeps};
use crate::engine::context::path_map::below;
use crate::engine::context::{Context, Store};
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::replica::dir_moves::DirMoves;
use crate::fold::Version;
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl MassChanges {
    /// Brings the guard up to date.
    pub(in crate::engine) fn update(
        &mut self,
        deps: &mut MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if self.evaluate_at.is_some_and(|at| at <= cx.now.boot) {
            self.evaluate(global, cx);
        }
        self.update_holds(deps, global, cx);
    }

    /// Updates the pending changes, and resumes the installs that are no longer held.
    pub(in crate::engine) fn update_holds(
        &mut self,
        deps: &mut MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let (dirty, questions) = (std::mem::take(&mut self.dirty), self.held.pending.len());
        if std::mem::take(&mut self.selection_changed) {
            self.held.trackers.retain(|_, _| self.limit.is_some());
            self.held.rebuild(deps.dir_moves, global, cx.store());
            // A restore in progress still needs the directories of its bursts.
            for (log, tracker) in self.held.trackers.iter_mut().filter(|_| self.restoring.is_none()) {
                let is_pending = |path| self.held.pending.get(log).is_some_and(|it| it.contains_key(path));
                if !tracker.relocated.changes.keys().any(is_pending) {
                    let files = self.held.pending.get(log);
                    tracker.closed.retain(|(burst, _)| {
                        files.is_some_and(|it| burst.selected.iter().any(|path| it.contains_key(path)))
                    });
                }
            }
            self.save(cx);
        } else {
            for path in dirty {
                self.held.update(&path, cx.store());
                if self.is_waiting(&path) {
                    for path in self.stop_waiting(&path).into_iter().chain([path]) {
                        deps.work.resume(&path);
                    }
                }
            }
            if self.held.pending.len() == questions {
                return;
            }
        }
        // The scheduler holds again whatever is still pending.
        for path in std::mem::take(&mut self.waiting).into_keys() {
            deps.work.resume(&path);
        }
    }

    /// Suspends the install at a path if it would apply a pending change; returns whether it did.
    pub(in crate::engine) fn hold_if_pending(
        &mut self,
        path: &RelPath,
        have: Option<&Installed>,
        dir_moves: &DirMoves,
        work: &mut Work,
        store: Store<'_>,
    ) -> bool {
        let is_guarded = match have {
            // The former content may still be at the path from which the file was moved.
            None => {
                let mut contents = self
                    .held
                    .pending
                    .values()
                    .filter_map(|files| files.get(path)?.content);
                contents.any(|content| store.view.path_with_content(&content).is_some())
                    || (self.holds(path) && !dir_moves.vacated(path, store).is_empty())
            }
            Some(have) if have.copy_of.is_some() => false,
            Some(have) if have.entry.node.is_dir() => below(&self.waiting, path).next().is_some(),
            Some(have) => {
                self.holds(path)
                    || have
                        .entry
                        .node
                        .content()
                        .is_some_and(|it| self.held.contents.contains(&it))
            }
        };
        let is_held = is_guarded && {
            let state = store.path_state(path).unwrap_or_default();
            state.winner().and_then(Version::node) != have.map(|have| &have.entry.node)
        };
        if is_held {
            work.hold_back(path);
            self.waiting.insert(path.clone(), ());
        }
        is_held
    }

    /// Ends the wait of a path whose need has changed. Returns the directories that waited only for it.
    pub(in crate::engine::folder) fn forget(&mut self, path: &RelPath) -> Vec<RelPath> {
        self.mark_dirty(path);
        self.stop_waiting(path)
    }

    fn stop_waiting(&mut self, path: &RelPath) -> Vec<RelPath> {
        let mut free = Vec::new();
        if self.waiting.remove(path).is_some() {
            for dir in path.ancestors() {
                if below(&self.waiting, &dir).next().is_some() {
                    break;
                }
                free.extend(self.waiting.remove(&dir).map(|()| dir));
            }
        }
        free
    }

    pub(in crate::engine) fn held_paths(&self) -> impl Iterator<Item = &RelPath> {
        self.waiting.keys()
    }

    pub(in crate::engine::folder) fn is_waiting(&self, path: &RelPath) -> bool {
        self.waiting.contains_key(path)
    }

    /// Returns whether a file's change is pending, or follows a mass change and has not been evaluated yet.
    pub(in crate::engine::folder) fn holds(&self, path: &RelPath) -> bool {
        self.held.pending.values().any(|files| files.contains_key(path))
            || self.bursts().any(|burst| burst.unevaluated.contains(path))
    }

    /// Returns whether a file's rewrite awaits an answer, as of the last applied event.
    pub(in crate::engine::folder) fn is_rewrite_pending(&self, path: &RelPath, store: Store<'_>) -> bool {
        let logs = self.held.trackers.keys();
        let mut changes = logs.filter_map(|log| self.held.current(*log, path, store));
        changes.any(|change| change.kind == LossKind::Rewrite && !change.before.node.is_dir())
    }

    /// Returns whether the change of a path is part of a mass change that no user has answered, or may turn out to be.
    pub(in crate::engine::folder) fn is_unanswered(&self, path: &RelPath) -> bool {
        self.holds(path) || self.held.trackers.values().any(|it| it.change(path).is_some())
    }
}
