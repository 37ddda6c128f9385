//! The state of merges in progress, and its stored form.
//!
//! The setting is `[1, [path …], [[note, content bstr32, size, mode] …], [[note, dot, time_ms] …]]`: the conflicts to try, the
//! pending changes and the recent merges. `note` stands for the four fields of a [`MergeNote`].

mod schedule;
mod writing;

use std::collections::{BTreeMap, VecDeque};

use self::schedule::Candidate;
use super::follow::route::Router;
use super::ignoring::Ignoring;
use super::run_state::RunState;
use super::unpublished::Unpublished;
use super::work::Work;
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::context::Context;
use crate::engine::merging::{MergeChange, MergeError, MergePlan, MergeRecord, MergeRules};
use crate::engine::timers;
use crate::ids::{ContentHash, Dot, ShortId};
use crate::ledger::VerifiedEvent;
use crate::ledger::annotation::merge_note::{MergeKind, MergeNote};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Node;

const SETTING: &str = "merging";

/// The maximum number of recent merges. Older ones remain in the ledger.
const MAX_RECENT: usize = 32;
/// The maximum number of notices that wait for the caller.
const MAX_NOTICES: usize = 1_024;

/// Conflicts that wait for a merge, merges that wait to be published, and recent merges.
#[derive(Debug, Default)]
pub(in crate::engine) struct AutoMerge {
    pub(in crate::engine) rules: MergeRules,
    pub(in crate::engine) candidates: BTreeMap<RelPath, Candidate>,
    /// Plans that the caller has not polled yet.
    pub(in crate::engine) plans: VecDeque<MergePlan>,
    /// Whether the caller is working on a merge by lines, and on one by program.
    pub(in crate::engine) running: [bool; 2],
    /// Changes that the caller may have written to the folder, and until when each excludes another change of its file.
    pub(in crate::engine) pending: BTreeMap<RelPath, (MergeChange, BootInstant)>,
    /// Files that this device has just merged, and when it may merge them again.
    pub(in crate::engine) cooldown: BTreeMap<RelPath, BootInstant>,
    /// Newest first.
    pub(in crate::engine) recent: Vec<MergeRecord>,
    pub(in crate::engine) notices: VecDeque<MergeRecord>,
    pub(in crate::engine) is_dirty: bool,
    /// The paths that have stopped being candidates since [`Self::take_unmerged`].
    dropped: Vec<RelPath>,
}

/// The other parts that merging reads.
#[derive(Clone, Copy)]
pub(in crate::engine) struct MergeDeps<'a> {
    pub(super) state: &'a RunState,
    pub(super) unpublished: &'a Unpublished,
    pub(super) work: &'a Work,
    pub(super) ignoring: &'a Ignoring,
    pub(super) router: Router<'a>,
}

type Stored = (
    Format<1>,
    Vec<RelPath>,
    Vec<(MergeNote, ContentHash, u64, u32)>,
    Vec<MergeRecord>,
);

codec::fields! { MergeRecord { note: MergeNote, dot: Dot, time_ms: u64; is_undone } }

impl AutoMerge {
    /// Loads the stored state. Without a readable one, existing conflicts are left to the user.
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = settings.get(SETTING);
        stored
            .and_then(|bytes| Self::from_bytes(bytes).ok())
            .unwrap_or_default()
    }

    /// Stores the state if it has changed.
    pub(in crate::engine) fn save(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.is_dirty) {
            cx.pending.set_setting(SETTING, Some(self.to_bytes()));
        }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let candidates = self.candidates.keys().cloned().collect();
        let pending = self.pending.values().filter_map(|(change, _)| {
            let MergeChange { note, node, mode } = change;
            Some((note.clone(), node.content()?, node.size(), *mode))
        });
        codec::encode::<Stored>(&(Format, candidates, pending.collect(), self.recent.clone()))
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let (_, candidates, pending, recent) = codec::decode::<Stored>(bytes)?;
        let candidates = candidates.into_iter().map(|path| (path, Candidate::default()));
        let pending = pending.into_iter().map(|(note, content, size, mode)| {
            let node = Node::File { content, size };
            let change = MergeChange { note, node, mode };
            (change.path().clone(), (change, BootInstant::default()))
        });
        Ok(Self {
            candidates: candidates.collect(),
            pending: pending.collect(),
            recent,
            ..Self::default()
        })
    }

    /// Records the merges in an event that was just applied.
    pub(in crate::engine) fn note_event(&mut self, event: &VerifiedEvent, log: ShortId, cx: &Context<'_>) {
        for record in MergeRecord::all_in(event, log) {
            let MergeNote { path, kind, .. } = &record.note;
            let is_authorized = cx.store().version(path, record.dot).is_some();
            if !is_authorized || *kind == MergeKind::Partial || !record.is_recent(cx.now.wall_ms) {
                continue;
            }
            self.recent.retain(|other| other.note.path != *path);
            if kind.is_merge() {
                self.recent.insert(0, record.clone());
                self.recent.truncate(MAX_RECENT);
            } else {
                self.recent.retain(|other| other.current_path(cx.view) != *path);
            }
            self.is_dirty = true;
            if self.notices.len() < MAX_NOTICES {
                self.notices.push_back(record);
            }
        }
    }

    /// Drops the pending change of a file that was not written.
    pub(in crate::engine) fn cancel(&mut self, path: &RelPath) {
        self.is_dirty |= self.pending.remove(path).is_some();
    }

    /// Records that the result of a plan was written to the folder, or why not.
    pub(in crate::engine) fn finish(
        &mut self,
        plan: &MergePlan,
        result: Result<(), MergeError>,
        now: BootInstant,
    ) {
        let path = plan.path();
        self.running[usize::from(plan.program().is_some())] = false;
        let has_new_copy = self
            .candidates
            .get(path)
            .is_some_and(|candidate| candidate.attempts == 0);
        match result {
            Ok(()) => {
                self.cooldown
                    .insert(path.clone(), now.after(timers::MERGE_COOLDOWN));
            }
            Err(MergeError::Busy | MergeError::Locked | MergeError::Unavailable) => {}
            Err(_) if has_new_copy => {}
            Err(_) => self.drop_candidate(path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let note = b"\x41b\x03\x81\x83\x48LLLLLLLL\x02\x00\x81\x48LLLLLLLL";
        let bytes = [
            &b"\x84\x01\x81\x41a\x81\x87"[..],
            note,
            b"\x58\x20",
            &[1; 32],
            b"\x05\x06\x81\x86",
            note,
            b"\x83\x48LLLLLLLL\x03\x00\x07",
        ]
        .concat();
        let merges = AutoMerge::from_bytes(&bytes).unwrap();
        let (change, _) = &merges.pending[&RelPath::parse("b").unwrap()];
        assert_eq!(
            (change.node.size(), change.mode, merges.recent[0].time_ms),
            (5, 6, 7)
        );
        assert_eq!(merges.to_bytes(), bytes);
        assert!((0..bytes.len()).all(|len| AutoMerge::from_bytes(&bytes[..len]).is_err()));
    }
}
