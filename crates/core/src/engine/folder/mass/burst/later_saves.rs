//! Recognises saves that cannot join a burst's selection, so that they cost no evaluation of all its changes.

use super::Burst;
use crate::engine::folder::mass::Env;
use crate::engine::folder::mass::change::{LossKind, content_of};
use crate::engine::folder::mass::excuse::destroyed_repository;
use crate::engine::folder::mass::window::{PAUSE_MS, elapsed_ms};
use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// The facts from a burst's last evaluation that later events are compared with.
#[derive(Debug)]
pub(in crate::engine) struct Evaluated {
    last_change: Hlc,
    /// The replaced contents, sorted. A copy of one takes its change out of the selection.
    lost: Vec<ContentHash>,
    /// The number of further rewrites that the selection would leave out.
    spare_rewrites: usize,
}

impl Evaluated {
    pub(super) fn new(burst: &Burst, spare_rewrites: usize) -> Self {
        let changes = burst.changes.values();
        let mut lost: Vec<_> = changes.clone().filter_map(|it| content_of(&it.before)).collect();
        lost.sort_unstable();
        Self {
            last_change: changes.map(|it| it.hlc).max().unwrap_or_default(),
            lost,
            spare_rewrites,
        }
    }
}

impl Burst {
    /// Marks the paths of the newest event as evaluated if it only saves unrelated files, after a pause.
    pub(super) fn pass_over_saves(&mut self, now: Hlc, env: Env<'_>) {
        let Some(mut last) = self.evaluated.take() else {
            return;
        };
        let is_unrelated = |path: &RelPath| {
            let mut changes = self.changes.get(path).into_iter();
            let mut written = self.written.get(path).into_iter();
            !self.selected.contains(path)
                && changes.all(|it| it.kind == LossKind::Rewrite && !it.is_revert && !it.keep_both)
                && written.all(|it| last.lost.binary_search(&it.content).is_err())
                && destroyed_repository(path, false, env).is_none()
        };
        let paths = &self.unevaluated;
        let rewrites = paths.iter().filter(|it| self.changes.contains_key(*it)).count();
        let is_later = paths.is_empty() || elapsed_ms(last.last_change, now) > PAUSE_MS;
        if is_later && rewrites <= last.spare_rewrites && paths.iter().all(is_unrelated) {
            last.spare_rewrites -= rewrites;
            self.unevaluated.clear();
            self.evaluated = Some(last);
        }
    }
}
