//! Compares both ends of a directory rename with the installed table once more, after everything known is published.
//!
//! Reports about a rename are parked, dropped and requested again in several places. If one is lost, the directory would stay
//! under both names on other devices until the next full scan. The folder is not in sync before this comparison has ended.

use std::collections::BTreeSet;

use super::Renames;
use crate::engine::context::Context;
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

impl Renames {
    /// Returns whether the ends of a rename have yet to be compared.
    pub(in crate::engine) fn is_rechecking(&self) -> bool {
        !self.recheck.dirs.is_empty() || !self.recheck.awaited.is_empty()
    }

    pub(in crate::engine) fn looked(&mut self, no: LookNo) {
        self.recheck.awaited.remove(&no);
    }

    /// Requests the comparison, unless one is in progress. No local change may be left to publish.
    pub(in crate::engine::folder) fn start_recheck(&mut self, cx: &mut Context<'_>) {
        if !self.recheck.dirs.is_empty() && self.recheck.awaited.is_empty() {
            let paths = std::mem::take(&mut self.recheck.dirs).into_iter().collect();
            self.recheck.look(paths, cx);
        }
    }
}
