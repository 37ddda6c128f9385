//! Compares both ends of a directory rename with the installed table once more, after everything known is published.
//!
//! Reports about a rename are set aside, dropped and requested again in several places. If one is lost, the directory would stay
//! under both names on other devices until the next full scan. The folder is not in sync before this comparison has ended.

use std::collections::BTreeSet;

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{LookNo, Output};
use crate::rel_path::RelPath;

/// The bit that tells the numbers of these looks from those for locks.
const RECHECK: u64 = 1 << 63;

#[derive(Debug, Default)]
pub(in crate::engine) struct Recheck {
    dirs: BTreeSet<RelPath>,
    looks: u64,
    /// The looks that are not answered yet.
    awaited: BTreeSet<LookNo>,
}

impl LookNo {
    /// Returns whether the look is only for missing and new entries, so that its answer need not wait for files that keep changing.
    #[must_use]
    pub const fn is_for_names(self) -> bool {
        self.0 & RECHECK != 0
    }
}

impl Recheck {
    pub(super) fn add(&mut self, dir: &RelPath) {
        if !dir.ancestors().any(|above| self.dirs.contains(&above)) {
            self.dirs.insert(dir.clone());
        }
    }

    pub(in crate::engine) fn is_pending(&self) -> bool {
        !self.dirs.is_empty() || !self.awaited.is_empty()
    }

    pub(in crate::engine) fn looked(&mut self, no: LookNo) {
        self.awaited.remove(&no);
    }

    pub(super) fn look(&mut self, paths: Vec<RelPath>, cx: &mut Context<'_>) -> LookNo {
        self.looks += 1;
        let no = LookNo(RECHECK | self.looks);
        self.awaited.insert(no);
        cx.emit(Output::Look { no, paths });
        no
    }

    pub(super) fn awaits(&self, no: LookNo) -> bool {
        self.awaited.contains(&no)
    }
}

impl Folder {
    /// Requests the comparison when no local change is left to publish.
    pub(in crate::engine) fn recheck_renames(&mut self, cx: &mut Context<'_>) {
        let is_idle =
            || self.state.phase == Phase::Running && self.local.is_empty() && !self.local.guard.is_scanning();
        if self.local.recheck.dirs.is_empty() || !self.local.recheck.awaited.is_empty() || !is_idle() {
            return;
        }
        let paths = std::mem::take(&mut self.local.recheck.dirs).into_iter().collect();
        self.local.recheck.look(paths, cx);
    }
}
