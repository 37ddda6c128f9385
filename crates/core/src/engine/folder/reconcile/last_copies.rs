//! Holds back the removal of a file that was moved to a path which this device excludes or ignores.
//!
//! **A move removes no last copy.** The mover may not have the file either, so a member must first hash it at its new path.
//! Otherwise the file moves into the exclusion and stays present there, or stays at its old path if the new one is ignored.
//!
//! Nothing is stored: after a restart, the removal is held and the members are asked again.

use std::collections::BTreeMap;

use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::engine::folder::Folder;
use crate::engine::folder::work::Work;
use crate::engine::folder::work::successors::MAX_RENAMES;
use crate::engine::global::GlobalState;
use crate::engine::io::{CopyState, FileAt};
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Installed;

const UNCONFIRMED: &str =
    "it was moved to a path that this device ignores, and no other device confirms a copy there";

/// The held removals, by old path.
#[derive(Debug, Default)]
pub(in crate::engine) struct LastCopies {
    held: BTreeMap<RelPath, Held>,
    has_unasked: bool,
    /// The old paths whose check has just ended.
    answered: Vec<RelPath>,
}

#[derive(Debug)]
struct Held {
    /// The file at its new path.
    target: FileAt,
    size: u64,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Unasked,
    Asked,
    Verified,
    Unconfirmed,
}

/// Returns the new path of a removed file, if this device does not keep it there.
pub(super) fn left_out_target(
    path: &RelPath,
    have: &Installed,
    moved_to: Option<RelPath>,
    (folder, global): (&Folder, &GlobalState),
    store: Store<'_>,
) -> Option<FileAt> {
    let node = &have.entry.node;
    let content = node.content().filter(|_| node.size() > 0)?;
    // A conflict copy is carried before its file, and leaves no deletion that names the new path.
    let carried = || {
        Some(
            folder
                .dir_moves
                .route(have.copy_of.as_ref()?, None, &global.replica, store)?
                .0,
        )
    };
    let mut file = moved_to.or_else(carried)?;
    for _ in 0..MAX_RENAMES {
        let state = store.path_state(&file)?;
        let names = std::iter::once(&file).chain(state.shown.iter().map(|(name, _)| name));
        let mut wanted = names.filter_map(|name| Some((name, global.want(name, store)?)));
        if let Some((name, want)) = wanted.find(|(name, want)| *name != path && want.entry.node == *node) {
            let is_here = store.installed(name).is_some_and(|row| !row.is_set_aside());
            let is_left_out =
                folder.selection.excludes(&file) || folder.ignoring.is_ignored(name, Some(&want), None);
            return (is_left_out && !is_here && !folder.work.needs(name)).then(|| FileAt {
                path: name.clone(),
                content,
            });
        }
        file = store.moved_to(state.winner()?.dot)?;
    }
    None
}

impl LastCopies {
    /// Returns whether a removal must wait, and holds it back if so. `target` is the result of [`left_out_target`].
    pub(super) fn hold(
        &mut self,
        path: &RelPath,
        target: Option<(FileAt, u64)>,
        work: &mut Work,
        now: Now,
    ) -> bool {
        let known = self.held.remove(path);
        let Some((target, size)) = target else {
            // A directory is removed after its entries.
            let entry = below(&self.held, path)
                .find(|(path, held)| held.stage != Stage::Verified && work.removes(path));
            if let Some((_, held)) = entry {
                work.park(
                    path,
                    (held.stage == Stage::Unconfirmed).then(|| UNCONFIRMED.to_owned()),
                    now,
                );
            }
            return entry.is_some();
        };
        let stage = match known
            .filter(|known| known.target == target)
            .map(|known| known.stage)
        {
            Some(Stage::Verified) => return false,
            Some(Stage::Asked) => Stage::Asked,
            None | Some(Stage::Unasked | Stage::Unconfirmed) => Stage::Unasked,
        };
        self.has_unasked |= stage == Stage::Unasked;
        self.held.insert(path.clone(), Held { target, size, stage });
        work.hold_back(path);
        true
    }

    /// Returns the files to ask the members about, with their sizes. No other check may be in progress.
    pub(in crate::engine) fn begin_check(&mut self, work: &Work) -> Option<Vec<(FileAt, u64)>> {
        if !std::mem::take(&mut self.has_unasked) {
            return None;
        }
        self.held.retain(|path, _| work.removes(path));
        let unasked = self.held.values_mut().filter(|held| held.stage == Stage::Unasked);
        let files = unasked.map(|held| {
            held.stage = Stage::Asked;
            (held.target.clone(), held.size)
        });
        Some(files.collect())
    }

    /// Records the result of the check: the new paths at which no member has verified the file.
    pub(in crate::engine) fn end_check(&mut self, lacking: &BTreeMap<RelPath, CopyState>) {
        for (path, held) in self
            .held
            .iter_mut()
            .filter(|(_, held)| held.stage == Stage::Asked)
        {
            held.stage = match lacking.contains_key(&held.target.path) {
                true => Stage::Unconfirmed,
                false => Stage::Verified,
            };
            self.answered.push(path.clone());
        }
    }

    /// Returns the old paths whose check has just ended, each with its new path if no member has the file there.
    pub(super) fn take_answered(&mut self) -> Vec<(RelPath, Option<RelPath>)> {
        let answered = std::mem::take(&mut self.answered).into_iter().map(|path| {
            let held = self
                .held
                .get(&path)
                .filter(|held| held.stage == Stage::Unconfirmed);
            (path, held.map(|held| held.target.path.clone()))
        });
        answered.collect()
    }

    /// Keeps a file at its old path, and asks again later.
    pub(super) fn keep(path: &RelPath, work: &mut Work, now: Now) {
        work.park(path, Some(UNCONFIRMED.to_owned()), now);
    }
}
