//! Compares both ends of a directory rename with the installed table once more, after everything known is published.
//!
//! Reports about a rename are set aside, dropped and requested again in several places. If one is lost, the directory would stay
//! under both names on other devices until the next full scan. The folder is not in sync before this comparison has ended.

use std::collections::BTreeSet;

use crate::engine::context::Context;
use crate::engine::folder::{Folder, Phase};
use crate::engine::io::{LookNo, Output};
use crate::rel_path::RelPath;

/// The bit that tells the numbers of these looks from those for locks.
const RECHECK: u64 = 1 << 63;

#[derive(Debug, Default)]
pub(in crate::engine) struct Recheck {
    dirs: BTreeSet<RelPath>,
    looks: u64,
    /// The newest look, until it is answered.
    awaited: Option<LookNo>,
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
        !self.dirs.is_empty() || self.awaited.is_some()
    }

    pub(in crate::engine) fn looked(&mut self, no: LookNo) {
        self.awaited.take_if(|awaited| *awaited == no);
    }
}

impl Folder {
    /// Requests the comparison when no local change is left to publish.
    pub(in crate::engine) fn recheck_renames(&mut self, cx: &mut Context<'_>) {
        let is_idle =
            || self.phase == Phase::Running && self.local.is_empty() && !self.local.guard.is_scanning();
        if self.local.recheck.dirs.is_empty() || self.local.recheck.awaited.is_some() || !is_idle() {
            return;
        }
        let recheck = &mut self.local.recheck;
        recheck.looks += 1;
        let no = *recheck.awaited.insert(LookNo(RECHECK | recheck.looks));
        let paths = std::mem::take(&mut recheck.dirs).into_iter().collect();
        cx.emit(Output::Look { no, paths });
    }
}
