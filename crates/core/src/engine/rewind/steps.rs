//! Turns the wanted entries into steps, and leaves out what cannot or must not change.

use std::collections::BTreeMap;

use super::changes::{PathTarget, Reversal, directory, present};
use super::{Facts, Plan, Reason, RewindStep, below, is_dir, repository};
use crate::engine::io::StateView;
use crate::ignore::GROUP_FILE;
use crate::rel_path::RelPath;
use crate::tree::Entry;

/// The folder as it will be after the steps so far.
struct Planner<'p> {
    view: &'p dyn StateView,
    facts: &'p mut dyn Facts,
    paths: BTreeMap<RelPath, PathTarget>,
    homes: BTreeMap<RelPath, RelPath>,
    plan: Plan,
}

impl Reversal {
    /// Returns the steps that can be taken, given these facts.
    #[must_use]
    pub fn plan(&self, view: &dyn StateView, facts: &mut dyn Facts) -> Plan {
        let mut planner = Planner {
            view,
            facts,
            paths: self.paths.clone(),
            homes: self.homes.clone(),
            plan: Plan::default(),
        };
        for path in self.paths.keys().filter(|_| !self.is_restore) {
            let copies = view.path_state(path).unwrap_or_default().shown.into_iter();
            let copies = copies.filter(|(name, _)| !name.is_own());
            planner
                .plan
                .left
                .extend(copies.map(|(name, _)| (name, Reason::ConflictCopy)));
        }
        planner.plan.left.extend(
            self.saved_before
                .iter()
                .map(|path| (path.clone(), Reason::SavedBefore)),
        );
        planner.move_directories();
        if !self.is_restore {
            let repositories = repository::adjust(view, planner.facts, &mut planner.paths);
            planner.plan.left.extend(repositories);
        }
        planner.check_paths(self);
        planner.leave_both_ends();
        planner.move_files();
        planner.check_nesting();
        // A file stays if the path to which it should return is blocked, which may block others.
        while planner.leave_both_ends() {
            planner.check_nesting();
        }
        planner.finish()
    }
}

impl Planner<'_> {
    fn now(&self, path: &RelPath) -> Option<Entry> {
        self.paths
            .get(path)
            .map_or_else(|| present(self.view, path), |it| it.now.clone())
    }

    fn wanted(&self, path: &RelPath) -> Option<&Entry> {
        self.paths
            .get(path)
            .filter(|it| it.left.is_none())?
            .wanted
            .as_ref()
    }

    fn change(&mut self, path: &RelPath) -> &mut PathTarget {
        let unchanged = || PathTarget::none(present(self.view, path));
        self.paths.entry(path.clone()).or_insert_with(unchanged)
    }

    /// Returns whether an entry can be renamed to this path before anything is removed.
    fn is_free(&self, path: &RelPath) -> bool {
        self.now(path).is_none()
            && path
                .ancestors()
                .all(|dir| self.now(&dir).is_none_or(|it| it.node.is_dir()))
    }

    /// Creates the missing directories above a path.
    fn make_parents(&mut self, path: &RelPath) {
        let missing: Vec<_> = path
            .ancestors()
            .take_while(|dir| self.now(dir).is_none())
            .collect();
        for path in missing.into_iter().rev() {
            let wanted = self.wanted(&path).filter(|it| it.node.is_dir()).cloned();
            let entry = wanted.unwrap_or_else(|| directory(self.view, &path));
            *self.change(&path) = PathTarget::none(Some(entry.clone()));
            self.plan.steps.push(RewindStep::Put {
                path,
                entry,
                was: None,
            });
        }
    }

    /// Renames the directories that can return whole, so that their ignored files and repositories return with them.
    fn move_directories(&mut self) {
        let dirs = self.homes.iter().filter(|(_, home)| is_dir(self.wanted(home)));
        let mut dirs: BTreeMap<RelPath, RelPath> =
            dirs.map(|(path, home)| (home.clone(), path.clone())).collect();
        while let Some((to, from)) = dirs.pop_first() {
            let is_leaving = is_dir(self.now(&from).as_ref())
                && self.paths.get(&from).is_some_and(|it| it.outcome().is_none());
            if !is_leaving || to.is_within(&from) || !self.is_free(&to) {
                continue;
            }
            let Some(entries) = self.movable_entries(&from, &to) else {
                continue;
            };
            self.make_parents(&to);
            for (old, new) in entries {
                let moved = std::mem::replace(self.change(&old), PathTarget::none(None));
                let there = self.change(&new);
                there.wanted = there.wanted.take().or(moved.wanted);
                there.now = moved.now;
                if let Some(home) = self.homes.remove(&old).filter(|home| *home != new) {
                    dirs.entry(home.clone()).and_modify(|path| path.clone_from(&new));
                    self.homes.insert(new, home);
                }
            }
            self.plan.steps.push(RewindStep::Move {
                from,
                to,
                is_dir: true,
            });
        }
    }

    /// Returns the old and new path of each entry of a directory; `None` if one of them must stay.
    fn movable_entries(&mut self, from: &RelPath, to: &RelPath) -> Option<Vec<(RelPath, RelPath)>> {
        for path in live_below(self.view, from) {
            self.change(&path);
        }
        let entries = below(&self.paths, from).chain(self.paths.get_key_value(from));
        let (mut pairs, mut is_movable) = (Vec::new(), true);
        for (old, change) in entries.filter(|(_, it)| it.now.is_some()) {
            let (new, is_dir) = (old.rebased(from, to)?, is_dir(change.now.as_ref()));
            // Every path is asked about, so that the caller learns of all at once.
            let obstacles = [old, &new].map(|path| self.facts.obstacle(path, is_dir));
            // The rename takes along what this device has there, and changes nothing in the ledger.
            if old != from && obstacles == [const { Some(Reason::Ignored) }; 2] {
                continue;
            }
            is_movable &= change.left.is_none() && obstacles == [None, None];
            pairs.push((old.clone(), new));
        }
        is_movable.then_some(pairs)
    }

    /// Leaves the paths that have an obstacle or no content.
    fn check_paths(&mut self, changes: &Reversal) {
        for (path, change) in self
            .paths
            .iter_mut()
            .filter(|(_, it)| it.differs() && it.left.is_none())
        {
            let is_dir = is_dir(change.wanted.as_ref().or(change.now.as_ref()));
            change.left = match path.as_bytes() == GROUP_FILE.as_bytes() && !changes.is_restore {
                true => Some(Reason::IgnoreRules),
                // A plan names the path that a file has after its directory's move.
                false if changes.request.left_out.contains(path) => Some(Reason::LeftOut),
                false => self.facts.obstacle(path, is_dir),
            };
            if change.left.is_some() {
                continue;
            }
            change.left = change
                .wanted
                .as_ref()
                .and_then(|wanted| absence(self.facts, wanted));
            if change.left == Some(Reason::Gone) {
                let earlier = changes.earlier(self.view, change).into_iter();
                let earlier: Vec<_> = earlier
                    .map(|entry| (absence(self.facts, &entry), entry))
                    .collect();
                if let Some((reason, entry)) = earlier.into_iter().find(|(it, _)| *it != Some(Reason::Gone)) {
                    let reason = reason.or((!changes.request.allows_earlier).then_some(Reason::OnlyEarlier));
                    self.plan.earlier.extend(reason.is_none().then(|| path.clone()));
                    (change.left, change.wanted) = (reason, Some(entry));
                }
            }
        }
    }

    /// Leaves both ends of a file's move if either is left, and forgets that move. Returns whether there was any.
    fn leave_both_ends(&mut self) -> bool {
        let count = self.homes.len();
        self.homes.retain(|path, home| {
            let ends = [path, &*home].map(|end| self.paths.get(end));
            let is_file = !is_dir(ends[0].and_then(|it| it.now.as_ref()));
            let Some(reason) = ends
                .iter()
                .flatten()
                .find_map(|it| it.left.clone())
                .filter(|_| is_file)
            else {
                return true;
            };
            for end in [path, home] {
                if let Some(change) = self.paths.get_mut(end) {
                    change.left.get_or_insert_with(|| reason.clone());
                }
            }
            false
        });
        self.homes.len() < count
    }

    /// Renames the files whose former path is free. The others return as copies.
    fn move_files(&mut self) {
        for (from, to) in std::mem::take(&mut self.homes) {
            let is_leaving = |it: &&PathTarget| it.left.is_none() && it.differs() && !is_dir(it.now.as_ref());
            let now = self
                .paths
                .get(&from)
                .filter(is_leaving)
                .and_then(|it| it.now.clone());
            if now.is_some() && self.wanted(&to).is_some_and(|it| !it.node.is_dir()) && self.is_free(&to) {
                self.make_parents(&to);
                (self.change(&from).now, self.change(&to).now) = (None, now);
                self.plan.steps.push(RewindStep::Move {
                    from,
                    to,
                    is_dir: false,
                });
            } else {
                self.homes.insert(from, to);
            }
        }
    }

    /// Keeps the directories in which something stays, and gives every entry its parents.
    fn check_nesting(&mut self) {
        let all: Vec<RelPath> = self.paths.keys().cloned().collect();
        for path in all.iter().rev() {
            let change = &self.paths[path];
            if (is_dir(change.now.as_ref()) || change.differs())
                && !is_dir(change.outcome())
                && (below(&self.paths, path).any(|(_, it)| it.outcome().is_some())
                    || live_below(self.view, path).any(|it| !self.paths.contains_key(&it)))
            {
                let change = self.change(path);
                match change.wanted {
                    Some(_) => change.left = Some(Reason::Blocked),
                    None => change.wanted.clone_from(&change.now),
                }
            }
        }
        for path in &all {
            if self.wanted(path).is_none() || !self.paths[path].differs() {
                continue;
            }
            if path
                .ancestors()
                .any(|dir| self.change(&dir).outcome().is_some_and(|it| !it.node.is_dir()))
            {
                self.change(path).left = Some(Reason::Blocked);
                continue;
            }
            for dir in path.ancestors() {
                if self.change(&dir).outcome().is_none() {
                    let wanted = Some(directory(self.view, &dir));
                    let parent = self.change(&dir);
                    (parent.wanted, parent.left) = (wanted, None);
                }
            }
        }
    }

    fn finish(mut self) -> Plan {
        let (mut removals, mut puts) = (Vec::new(), Vec::new());
        for (path, change) in self.paths.into_iter().filter(|(_, it)| it.differs()) {
            if let Some(reason) = change.left {
                self.plan.earlier.remove(&path);
                self.plan.left.insert(path, reason);
                continue;
            }
            let (mut was, is_wanted_dir) = (change.now, change.wanted.as_ref().map(|it| it.node.is_dir()));
            if let Some(was) = was.take_if(|was| Some(was.node.is_dir()) != is_wanted_dir) {
                let path = path.clone();
                removals.push(RewindStep::Remove { path, was });
            }
            puts.extend(change.wanted.map(|entry| RewindStep::Put { path, entry, was }));
        }
        // A git directory counts as existing once it has its HEAD.
        puts.sort_by_key(|step| matches!(step, RewindStep::Put { path, entry, .. } if path.file_name() == b"HEAD" && !entry.node.is_dir()));
        self.plan.steps.extend(removals.into_iter().rev().chain(puts));
        self.plan
    }
}

fn absence(facts: &mut dyn Facts, entry: &Entry) -> Option<Reason> {
    let content = entry.node.content().filter(|_| entry.node.size() > 0)?;
    facts.absence(content, entry.node.size())
}

fn live_below<'v>(view: &'v dyn StateView, dir: &'v RelPath) -> impl Iterator<Item = RelPath> + 'v {
    let next = move |after: Option<&RelPath>| view.next_live_below(Some(dir), after);
    std::iter::successors(next(None), move |path| next(Some(path)))
}
