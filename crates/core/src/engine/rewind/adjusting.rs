//! Adjusts the wanted entries of a request: for others' edits in renamed directories, deleted conflict copies, and the user's
//! choices.

use std::collections::BTreeSet;

use super::changes::{PathTarget, Reversal, present};
use super::trace::Trace;
use super::{ChangeKind, Reason};
use crate::engine::io::StateView;
use crate::fold::Version;
use crate::fold::names::{Words, all_copy_names};
use crate::rel_path::RelPath;
use crate::tree::Entry;

impl Reversal {
    /// Lets a file that others have edited return with its directory, so that the directory is not split.
    pub(super) fn take_edits_along(&mut self, trace: &Trace) {
        for (path, home) in &self.homes {
            let (Some(here), Some(there)) = (self.paths.get(path), self.paths.get(home)) else {
                continue;
            };
            let is_only_moved = trace
                .touched
                .get(path)
                .is_some_and(|it| !it.is_edited && !it.is_renamed)
                && path.parent().is_some_and(|dir| self.homes.contains_key(&dir));
            if here.left == Some(Reason::ChangedSince)
                && is_only_moved
                && here.wanted.is_none()
                && there.now.is_none()
                && let Some(now) = here.now.clone()
            {
                let target = |now, wanted| PathTarget {
                    wanted,
                    ..PathTarget::none(now)
                };
                self.paths.insert(path.clone(), target(Some(now.clone()), None));
                self.paths.insert(home.clone(), target(None, Some(now)));
            }
        }
    }

    /// Leaves each file whose content the requested events did not write, unless the folder will still have that content. A move
    /// may have raced with a change at its former path.
    pub(super) fn keep_work_of_others(&mut self, view: &dyn StateView, trace: &Trace) {
        let content = |entry: Option<&Entry>| entry?.node.content();
        let mut has_changed = self.request.events.is_some();
        while std::mem::take(&mut has_changed) {
            let kept: BTreeSet<_> = self
                .paths
                .values()
                .filter_map(|it| content(it.outcome()))
                .collect();
            // A move that raced with a deletion is recorded as a new file.
            let is_lost = |hash| {
                let is_gone = |path| {
                    self.paths.contains_key(path) || content(present(view, path).as_ref()) != Some(hash)
                };
                !kept.contains(&hash)
                    && (!trace.written.contains(&hash) || trace.by_others.get(&hash).is_some_and(is_gone))
            };
            let lost = self
                .paths
                .iter()
                .filter(|(_, it)| content(it.now.as_ref()).is_some_and(is_lost));
            let ends = lost
                .flat_map(|(path, _)| [Some(path), self.homes.get(path)])
                .flatten();
            for path in Vec::from_iter(ends.cloned()) {
                self.paths
                    .entry(path)
                    .and_modify(|it| it.left = Some(Reason::ChangedSince));
                has_changed = true;
            }
        }
    }

    /// Brings back the conflict copies that were discarded or chosen as plain files, unless the folder will have their contents anyway.
    pub(super) fn add_copies(&mut self, view: &dyn StateView, trace: &Trace) {
        let content = |entry: Option<&Entry>| entry?.node.content();
        let mut kept: BTreeSet<_> = self
            .paths
            .values()
            .filter_map(|it| content(it.outcome()))
            .collect();
        // The choice of a copy discards nothing: it writes the copy's content to the file.
        let mut lost = trace.discarded.clone();
        for (path, _) in self.paths.iter().filter(|(_, it)| it.left.is_none()) {
            let since = &self.request.since;
            let versions = view.versions_of(path).into_iter();
            let (before, later): (Vec<_>, Vec<_>) = versions.partition(|it| since.includes(it.dot));
            let is_chosen = |copy: &&Version| {
                later
                    .iter()
                    .any(|it| it.node() == copy.node() && !self.stays(it.dot))
            };
            let state = since.state_of(view, path, before);
            lost.extend(
                state
                    .copies()
                    .into_iter()
                    .filter(is_chosen)
                    .map(|it| (path.clone(), it.dot)),
            );
        }
        for (path, dot) in &lost {
            let Some(version) = view.version(path, *dot).filter(|it| self.stays(it.dot)) else {
                continue;
            };
            let Some(hash) = content(version.entry.as_ref()) else {
                continue;
            };
            let words = || Words::of(&view.event(dot.device, dot.seq)?.event.read_stored().ok()?);
            let names = all_copy_names(path, *dot, &version.event.to_hex(), words().as_ref());
            // An earlier attempt may have brought it back.
            let is_free = |name: &RelPath| {
                present(view, name).is_none_or(|it| it.node.content() == Some(hash))
                    && view.copy_origin(name).is_none()
            };
            let name = names.into_iter().find(is_free);
            if let Some(name) = name.filter(|name| !name.is_own() && self.is_requested(path))
                && view
                    .path_with_content(&hash)
                    .is_none_or(|at| self.paths.contains_key(&at))
                && kept.insert(hash)
            {
                let (wanted, now) = (version.entry, present(view, &name));
                self.paths.insert(
                    name,
                    PathTarget {
                        wanted,
                        ..PathTarget::none(now)
                    },
                );
            }
        }
    }

    /// Drops the changes of other kinds than the requested one, and leaves the paths that the user left out.
    pub(super) fn narrow(&mut self) {
        let (request, homes) = (&self.request, &self.homes);
        let moved: BTreeSet<&RelPath> = homes.keys().chain(homes.values()).collect();
        for (path, change) in &mut self.paths {
            let kind = match &change.now {
                _ if moved.contains(path) => ChangeKind::Move,
                None => ChangeKind::Delete,
                Some(_) => ChangeKind::Write,
            };
            if request.only.is_some_and(|only| only != kind) {
                *change = PathTarget::none(change.now.take());
            } else if path
                .ancestors()
                .chain([path.clone()])
                .any(|it| request.left_out.contains(&it))
            {
                change.left = Some(Reason::LeftOut);
            }
        }
    }
}
