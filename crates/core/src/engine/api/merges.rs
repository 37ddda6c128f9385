//! Queries about content merges (see [`merging`](crate::engine::merging)).

use crate::engine::SyncEngine;
use crate::engine::context::event_queries::note_in;
use crate::engine::io::StateView;
use crate::engine::merging::MergeRecord;
use crate::engine::merging::sources::read_event;
use crate::ids::Dot;
use crate::rel_path::RelPath;

impl SyncEngine {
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
