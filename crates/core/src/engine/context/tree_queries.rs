//! Store queries about paths: their versions, conflict copy names and installed entries.

use std::collections::BTreeSet;

use super::pending::Store;
use crate::engine::io::Observed;
use crate::fold::names::{self, Words, all_copy_names};
use crate::fold::{PathState, Version};
use crate::ids::{Dot, EventId};
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::tree::Node;

impl Store<'_> {
    /// Returns the versions of a path among `dots`.
    pub(in crate::engine) fn named_versions(self, path: &RelPath, dots: &[Dot]) -> Vec<Version> {
        let version = |dot: &Dot| self.version(path, *dot);
        dots.iter().filter_map(version).collect()
    }

    /// Adds the directories above `path` up to and including the first with a live version: only they can become implied, or
    /// cease to be. A conflict copy with the name of such a directory gets another name.
    pub(in crate::engine) fn add_ancestors(self, path: &RelPath, refresh: &mut BTreeSet<RelPath>) {
        for dir in path.ancestors() {
            let live = self.is_live(&dir);
            refresh.insert(dir.clone());
            if live {
                break;
            }
            refresh.extend(self.copy_origin(&dir));
        }
    }

    /// Returns whether something live below `path` prevents the path from having its own entry, because that is no directory.
    pub(in crate::engine) fn is_crowded(self, state: &PathState, path: &RelPath) -> bool {
        let dir = state.winner().and_then(Version::node).is_some_and(Node::is_dir);
        !dir && self.has_live_below(path)
    }

    /// Returns the first name of a version's copy that is neither a live path nor another path's copy; the last one contains the
    /// id of the event, so nothing else has it. `named` are the names already given to copies of this path: dots alone do not
    /// distinguish them, since branches of a log have events with the same number.
    pub(in crate::engine) fn name_copy(
        self,
        path: &RelPath,
        (dot, event): (Dot, EventId),
        words: Option<&Words>,
        named: &[(RelPath, Dot)],
    ) -> RelPath {
        let is_free = |name: &RelPath| {
            let real = self.is_live(name) || self.has_live_below(name);
            let origin = self.copy_origin(name);
            let taken = named.iter().any(|(other, _)| other == name);
            !real && !taken && origin.is_none_or(|origin| origin == *path)
        };
        let in_words = words.and_then(|words| names::name_in_words(path, words));
        let [plain, short, long] = names::copy_names(path, dot, &event.to_hex());
        let mut preferred = in_words.into_iter().chain([plain, short]);
        preferred.find(is_free).unwrap_or(long)
    }

    /// Returns whether a path has a live version, or conflict copies.
    pub(in crate::engine) fn is_live(self, path: &RelPath) -> bool {
        let state = self.path_state(path);
        state.is_some_and(|state| state.is_live(path))
    }

    /// Returns who wrote a version and when, in words.
    pub(in crate::engine) fn words_of(self, dot: Dot) -> Option<Words> {
        let stored = self.event(dot.device, dot.seq)?;
        Words::of(&stored.event.read_stored().ok()?)
    }

    /// Returns the installed paths that resources cover; if there are more than `most`, only slightly more than that.
    pub(in crate::engine) fn installed_in(self, resources: &[Resource], most: usize) -> Vec<RelPath> {
        let mut paths = Vec::new();
        for resource in resources {
            if resource.is_subtree() {
                self.add_installed(Some(resource.path()), most, &mut paths);
            } else {
                paths.push(resource.path().clone());
            }
        }
        paths
    }

    /// Adds a path and the installed paths below it, until there are more than `most`; `None`: all in the folder.
    pub(in crate::engine) fn add_installed(
        self,
        dir: Option<&RelPath>,
        most: usize,
        paths: &mut Vec<RelPath>,
    ) {
        paths.extend(dir.cloned());
        paths.extend(self.installed_below(dir));
        let mut after: Option<RelPath> = None;
        while paths.len() <= most
            && let Some(next) = self.view.next_installed_below(dir, after.as_ref())
        {
            paths.push(next.clone());
            after = Some(next);
        }
    }

    /// Returns whether an ancestor of a path is not a directory, so that nothing can be installed at the path yet.
    pub(in crate::engine) fn is_below_file(self, path: &RelPath) -> bool {
        path.ancestors().any(|above| {
            let there = self.installed(&above);
            there.is_some_and(|there| !there.entry.node.is_dir())
        })
    }

    /// Returns whether the version that a conflict copy shows is also installed at its origin: a user who removed the copy then
    /// discarded nothing.
    pub(in crate::engine) fn stands_at_origin(self, path: &RelPath) -> bool {
        let Some(have) = self.installed(path) else {
            return true;
        };
        let origin = have.copy_of.as_ref();
        let there = origin.and_then(|origin| self.installed(origin));
        there.is_some_and(|there| have.dots.iter().all(|dot| there.dots.contains(dot)))
    }

    /// Returns the paths below a directory that have a durable installed row, in order. [`Self::installed_below`] has the others.
    pub(in crate::engine) fn saved_below(self, dir: &RelPath) -> impl Iterator<Item = RelPath> {
        let next =
            move |after: Option<&RelPath>| self.ask(|view| view.next_installed_below(Some(dir), after));
        self.caching_all(std::iter::successors(next(None), move |path| next(Some(path))))
    }

    /// Returns another path at which a reported file's content is recorded, preferably with its inode.
    pub(in crate::engine) fn recorded_elsewhere(self, path: &RelPath, file: &Observed) -> Option<RelPath> {
        let content = file.entry.node.content()?;
        let other = self.view.path_with_file(&content, file.fingerprint.ino)?;
        (other != *path).then_some(other)
    }

    /// Returns whether a non-empty file is installed below a directory.
    pub(in crate::engine) fn has_content_below(self, dir: &RelPath) -> bool {
        let mut paths = self
            .installed_below(Some(dir))
            .into_iter()
            .chain(self.saved_below(dir));
        paths.any(|path| {
            self.installed(&path)
                .is_some_and(|have| have.entry.node.size() > 0)
        })
    }

    /// Returns the versions that an installed entry has if it is no longer wanted at its path: versions of the path itself,
    /// or, if it was moved there as a conflict copy, of the original path, which is returned too. If its user edits it before
    /// it is moved back, the edit replaces that version, as with any copy.
    pub(in crate::engine) fn versions_of_installed(
        self,
        path: &RelPath,
        node: &Node,
        moved_from: Option<&RelPath>,
    ) -> (Vec<Dot>, Option<RelPath>) {
        let own = self.versions_with(path, node);
        let origin = moved_from.filter(|_| own.is_empty());
        let state = origin.and_then(|origin| self.path_state(origin));
        let (Some(origin), Some(state)) = (origin, state) else {
            return (own, None);
        };
        let dots = state.heads_with(Some(node));
        let shown = |head: &Version| {
            let words = self.words_of(head.dot);
            all_copy_names(origin, head.dot, &head.event.to_hex(), words.as_ref()).contains(path)
        };
        if state
            .heads
            .iter()
            .any(|head| dots.contains(&head.dot) && shown(head))
        {
            (dots, Some(origin.clone()))
        } else {
            (own, None)
        }
    }
}
