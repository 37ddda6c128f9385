//! Counts a joining device's files, until those of unknown origin are published.

use std::collections::BTreeMap;

use super::run_state::{Phase, RunState};
use super::unpublished::change::Change;
use super::unpublished::{Unpublished, WaitsFor};
use crate::engine::context::Context;
use crate::engine::io::JoinCounts;
use crate::engine::replica::{COMPARE, PRESENTED};

/// Setting: the counts so far, [`JoinCounts::same`], `old` and `new` as u64, little-endian.
const JOIN_COUNTS: &str = "join_counts";

#[derive(Debug, Default)]
pub(in crate::engine) struct JoinProgress {
    /// The files by kind, except those that await the user's choice.
    pub(in crate::engine) counts: JoinCounts,
    /// Whether files that awaited the choice may still be unpublished.
    is_releasing: bool,
}

impl JoinProgress {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        Self {
            counts: settings
                .get(JOIN_COUNTS)
                .map(|bytes| read_counts(bytes))
                .unwrap_or_default(),
            is_releasing: false,
        }
    }

    pub(in crate::engine) fn save(&self, cx: &mut Context<'_>) {
        let JoinCounts { same, old, new, .. } = self.counts;
        let bytes = [same, old, new].iter().flat_map(|n| n.to_le_bytes()).collect();
        cx.pending.set_setting(JOIN_COUNTS, Some(bytes));
    }

    /// Returns the counts while some files await the user's choice.
    pub(in crate::engine) fn report(&self, unpublished: &Unpublished) -> Option<JoinCounts> {
        let differing = unpublished.waiting(WaitsFor::JoinChoice).len() as u64;
        (differing > 0).then_some(JoinCounts {
            differing,
            ..self.counts
        })
    }

    pub(in crate::engine) const fn is_releasing(&self) -> bool {
        self.is_releasing
    }

    pub(in crate::engine) const fn begin_release(&mut self) {
        self.is_releasing = true;
    }

    /// Deletes the settings of the join once all released files are published. Not earlier: after a restart the files must be
    /// compared again, or they would be taken for edits.
    pub(in crate::engine) fn finish(
        &mut self,
        state: &RunState,
        unpublished: &Unpublished,
        cx: &mut Context<'_>,
    ) {
        let has_import = |reason| unpublished.waiting(reason).values().any(Change::is_import);
        let waits = || has_import(WaitsFor::Event) || has_import(WaitsFor::Install);
        if self.is_releasing && (state.phase == Phase::Removed || !waits()) {
            self.is_releasing = false;
            for name in [COMPARE, JOIN_COUNTS, PRESENTED] {
                cx.pending.set_setting(name, None);
            }
        }
    }
}

/// Reads what [`JoinProgress::save`] wrote.
fn read_counts(bytes: &[u8]) -> JoinCounts {
    let mut numbers = bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes);
    let mut next = || numbers.next().unwrap_or_default();
    JoinCounts {
        same: next(),
        old: next(),
        new: next(),
        differing: 0,
    }
}
