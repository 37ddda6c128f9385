//! The steps of a content merge (see [`merging`](crate::engine::merging)).

use crate::engine::context::event_queries::note_in;
use crate::engine::io::{CommandId, Output, Reply, StateView};
use crate::engine::merging::sources::read_event;
use crate::engine::merging::{MergeChange, MergeError, MergePlan, MergeRecord, MergeRules, MergeWrite};
use crate::engine::{SyncEngine, timers};
use crate::ids::Dot;
use crate::rel_path::RelPath;
use crate::time::Now;

/// The steps of a merge.
#[derive(Debug)]
pub enum MergeInput<'a> {
    /// See [`SyncEngine::begin_merge`].
    Begin {
        id: CommandId,
        change: MergeChange,
        result: &'a mut Result<MergeWrite, MergeError>,
    },
    /// Drops the pending change of a file that was not written.
    Cancel { path: &'a RelPath },
    /// Reports that the result of a plan was written to the folder, or why not.
    Finish {
        plan: &'a MergePlan,
        result: Result<(), MergeError>,
    },
}

impl MergeInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Begin { id, change, result } => engine.with(now, view, |parts, cx| {
                let (auto_merge, deps) = parts.folder.split_auto_merge();
                *result = auto_merge.begin_merge(change, deps, &parts.global, cx);
                if result.is_ok() {
                    cx.emit(Output::Reply {
                        id,
                        reply: Ok(Reply::Done),
                    });
                }
            }),
            Self::Cancel { path } => engine.with(now, view, |parts, _| {
                let auto_merge = &mut parts.folder.auto_merge;
                auto_merge.is_dirty |= auto_merge.pending.remove(path).is_some();
            }),
            Self::Finish { plan, result } => engine.with(now, view, |parts, _| {
                let (auto_merge, path) = (&mut parts.folder.auto_merge, plan.path());
                auto_merge.running[usize::from(plan.program().is_some())] = false;
                let has_new_copy = auto_merge
                    .candidates
                    .get(path)
                    .is_some_and(|candidate| candidate.attempts == 0);
                match result {
                    Ok(()) => {
                        auto_merge
                            .cooldown
                            .insert(path.clone(), now.boot.after(timers::MERGE_COOLDOWN));
                    }
                    Err(MergeError::Busy | MergeError::Locked | MergeError::Unavailable) => {}
                    Err(_) if has_new_copy => {}
                    Err(_) => auto_merge.drop_candidate(path),
                }
            }),
        }
    }
}

impl SyncEngine {
    /// Enables automatic merges. Call it before the first input, and then drain [`poll_merge`](Self::poll_merge) along with
    /// the outputs.
    pub fn set_merge_rules(&mut self, rules: MergeRules) {
        self.parts.folder.auto_merge.rules = rules;
    }

    /// Returns the next merge to carry out. Each must be followed by [`MergeInput::Finish`].
    pub fn poll_merge(&mut self) -> Option<MergePlan> {
        self.parts.folder.auto_merge.plans.pop_front()
    }

    /// Records a change as pending and returns how to write it. The caller waits for the [`Output::Reply`] with `id` before it
    /// writes, and sends [`MergeInput::Cancel`] if the file was not written.
    ///
    /// # Errors
    /// If the conflict has changed, or a role or lock forbids the write. There is no reply then.
    pub fn begin_merge(
        &mut self,
        id: CommandId,
        change: MergeChange,
        now: Now,
        view: &dyn StateView,
    ) -> Result<MergeWrite, MergeError> {
        let mut result = Err(MergeError::Busy);
        let input = MergeInput::Begin {
            id,
            change,
            result: &mut result,
        };
        self.handle(input, now, view);
        result
    }

    /// Returns the next merge or undo that was published here or has arrived, for the log.
    pub fn poll_merge_notice(&mut self) -> Option<MergeRecord> {
        self.parts.folder.auto_merge.notices.pop_front()
    }

    /// Returns the last merge of each file that was merged in the past week, newest first, unless it was undone.
    #[must_use]
    pub fn recent_merges(&self, now_ms: u64, view: &dyn StateView) -> Vec<MergeRecord> {
        let is_valid =
            |record: &MergeRecord| self.store(view).version(&record.note.path, record.dot).is_some();
        let recent = self.parts.folder.auto_merge.recent.iter();
        recent
            .filter(|record| record.is_recent(now_ms) && is_valid(record))
            .cloned()
            .collect()
    }

    /// Returns the file that a merge wrote, given its version id `LABEL-SEQ-ITEM`.
    #[must_use]
    pub fn path_of_merge(&self, id: &str, view: &dyn StateView) -> Option<RelPath> {
        let (label, rest) = id.split_once('-')?;
        let (seq, item) = rest.split_once('-')?;
        let (seq, item) = (seq.parse().ok()?, item.parse().ok()?);
        let logs = self.parts.global.replica.logs.values();
        logs.filter(|log| log.name.label() == label && seq < log.size())
            .find_map(|log| {
                let dot = Dot {
                    device: log.name,
                    seq,
                    item,
                };
                Some(note_in(&read_event(view, dot)?, dot)?.path)
            })
    }
}
