//! Publishes a rename whole or not at all (docs/internals/moves.md).
//!
//! The scanner reports a renamed directory as new entries and missing ones. Once a rename is detected (`detect`), the reports
//! at both ends are parked until all have arrived. They are then published together, with a [`DirMove`]. If a lock forbids
//! the rename (`obstacle`), it is *held*: its reports are dropped, nothing is installed at either end, and both ends are
//! scanned again when the lock has ended. If the role forbids it, the source is restored.
//!
//! Nothing here is durable: after a crash, the first scan finds the rename again.

mod copies;
mod detect;
mod obstacle;
mod recheck;
pub(super) mod release;

use std::collections::BTreeMap;

use self::recheck::Recheck;
use super::births::Births;
use super::ignoring::Ignoring;
use super::pace::Pace;
use super::run_state::RunState;
use super::selection::Selection;
use super::unpublished::{Unpublished, WaitsFor};
use super::vanished::Vanished;
use super::work::Work;
use crate::engine::context::Context;
use crate::engine::context::path_map::below;
use crate::engine::global::draft::{Draft, MovedCopy};
use crate::engine::io::{LocalChange, LookNo};
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// Renames that are not published yet.
#[derive(Debug, Default)]
pub(in crate::engine) struct Renames {
    /// By old path.
    open: BTreeMap<RelPath, Rename>,
    /// The old paths of `open`, by new path.
    sources: BTreeMap<RelPath, RelPath>,
    /// Recently reported directories, by inode.
    new_dirs: BTreeMap<u64, RelPath>,
    /// Directories that may appear at a new path, by inode: those of recent installs, and those that have left their paths.
    old_dirs: BTreeMap<u64, RelPath>,
    /// The move that each queued change is a part of.
    parts: BTreeMap<RelPath, DirMove>,
    /// The conflict copies among the queued changes, by new path.
    copies: BTreeMap<RelPath, MovedCopy>,
    last_report_at: BootInstant,
    /// Until when the open renames wait for leases to end.
    recalled_until: Option<BootInstant>,
    /// When to check the open renames again, if no input arrives.
    deadline: Option<BootInstant>,
    /// The `GlobalState::rights_version` at which the held renames were last checked.
    checked_at: u64,
    births: Births,
    recheck: Recheck,
}

/// The other parts that the detection and release of renames use.
pub(in crate::engine) struct RenameDeps<'a> {
    pub(super) state: &'a RunState,
    pub(super) selection: &'a Selection,
    pub(super) vanished: &'a Vanished,
    pub(super) unpublished: &'a mut Unpublished,
    pub(super) work: &'a mut Work,
    pub(super) ignoring: &'a mut Ignoring,
    pub(super) pace: &'a mut Pace,
}

#[derive(Debug, Clone)]
pub(in crate::engine) struct Rename {
    to: RelPath,
    /// The inode of the directory; `None` for a file.
    dir: Option<u64>,
    /// The last installed path below the old path that is known to be reported.
    cursor: Option<RelPath>,
    /// The look at an old path that was not reported.
    look: Option<LookNo>,
    /// Why the rename is held.
    held: Option<String>,
}

impl Renames {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        Self {
            births: Births::recover(settings),
            ..Self::default()
        }
    }

    /// Drops the renames that a new scan finds again.
    pub(in crate::engine) fn forget_seen(&mut self) {
        let Self { births, recheck, .. } = std::mem::take(self);
        (self.births, self.recheck) = (births, recheck);
    }

    /// Takes the creation times of directories out of the scanner's reports.
    pub(super) fn take_births(&mut self, changes: &mut [LocalChange]) {
        self.births.take_from(changes);
    }

    /// Notes that another directory is recorded at a path from now on.
    pub(super) fn note_recorded_dir(&mut self, dir: &RelPath, cx: &mut Context<'_>) {
        self.births.note_recorded(dir, cx);
    }

    /// Returns the directory move that each queued change is a part of.
    pub(super) const fn parts(&self) -> &BTreeMap<RelPath, DirMove> {
        &self.parts
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.deadline.map(|at| (at, "publish renames"))
    }

    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns the open renames that have a path at or below one of their ends, innermost first.
    fn covering(&self, path: &RelPath) -> impl Iterator<Item = (&RelPath, &Rename)> + use<'_> {
        let first = (!self.is_empty()).then(|| path.clone());
        std::iter::successors(first, RelPath::parent).flat_map(|end| {
            let by_target = self
                .sources
                .get(&end)
                .and_then(|from| self.open.get_key_value(from));
            self.open.get_key_value(&end).into_iter().chain(by_target)
        })
    }

    /// Returns whether a path is part of a rename that is not published yet.
    pub(super) fn covers(&self, path: &RelPath) -> bool {
        self.covering(path).next().is_some()
    }

    /// Returns why the rename that a path is part of is held.
    pub(super) fn why_held(&self, path: &RelPath) -> Option<&String> {
        self.covering(path).find_map(|(_, rename)| rename.held.as_ref())
    }

    /// Returns the new paths of the held renames, with the reasons.
    pub(in crate::engine) fn held(&self) -> impl Iterator<Item = (&RelPath, &String)> {
        self.open
            .values()
            .filter_map(|rename| Some((&rename.to, rename.held.as_ref()?)))
    }

    /// Records in a draft the move that a change is part of.
    pub(super) fn annotate(&mut self, path: &RelPath, draft: &mut Draft) {
        if let Some(moved) = self.parts.remove(path)
            && draft.dir_moves.insert(moved.clone())
        {
            draft.annotate(&moved);
        }
    }

    fn insert(&mut self, from: RelPath, to: RelPath, dir: Option<u64>) -> &mut Rename {
        self.sources.insert(to.clone(), from.clone());
        let rename = Rename {
            to,
            dir,
            cursor: None,
            look: None,
            held: None,
        };
        self.open.entry(from).insert_entry(rename).into_mut()
    }

    fn remove(&mut self, from: &RelPath) -> Option<Rename> {
        let rename = self.open.remove(from)?;
        self.sources.remove(&rename.to);
        Some(rename)
    }
}

/// Returns the paths in a map that are `dir` or below it.
pub(super) fn within<V>(map: &BTreeMap<RelPath, V>, dir: &RelPath) -> Vec<RelPath> {
    let entries = map.get_key_value(dir).into_iter().chain(below(map, dir));
    entries.map(|(path, _)| path.clone()).collect()
}

fn drop_reports(unpublished: &mut Unpublished, ends: [&RelPath; 2]) {
    for path in ends
        .map(|end| within(unpublished.waiting(WaitsFor::Rename), end))
        .concat()
    {
        unpublished.remove(WaitsFor::Rename, &path);
    }
}
