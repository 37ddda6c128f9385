//! The state of merges in progress, and its stored form.
//!
//! The setting is `[1, [path …], [[note, content bstr32, size, mode] …], [[note, dot, time_ms] …]]`: the conflicts to try, the
//! pending changes and the recent merges. `note` stands for the four fields of a [`MergeNote`].

use std::collections::{BTreeMap, VecDeque};

use super::schedule::Candidate;
use super::{MergeChange, MergeNote, MergePlan, MergeRecord, MergeRules};
use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, bytes_of, infallible};
use crate::engine::Context;
use crate::ids::ContentHash;
use crate::ledger::{Annotation, read_dot, read_path, write_dot};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Node;

const SETTING: &str = "merging";
const FORMAT: u64 = 1;

/// Conflicts that wait for a merge, merges that wait to be published, and recent merges.
#[derive(Debug, Default)]
pub(in crate::engine) struct Merging {
    pub(super) rules: MergeRules,
    pub(super) candidates: BTreeMap<RelPath, Candidate>,
    /// Plans that the caller has not polled yet.
    pub(super) plans: VecDeque<MergePlan>,
    /// Whether the caller is working on a merge by lines, and on one by program.
    pub(super) running: [bool; 2],
    /// Changes that the caller may have written to the folder, and until when each excludes another change of its file.
    pub(super) pending: BTreeMap<RelPath, (MergeChange, BootInstant)>,
    /// Files that this device has just merged, and when it may merge them again.
    pub(super) cooldown: BTreeMap<RelPath, BootInstant>,
    /// Newest first.
    pub(super) recent: Vec<MergeRecord>,
    pub(super) notices: VecDeque<MergeRecord>,
    pub(super) is_dirty: bool,
}

impl Merging {
    /// Loads the stored state. Without a readable one, existing conflicts are left to the user.
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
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
        encoding::to_vec(|e| {
            infallible(e.array(4));
            infallible(e.u64(FORMAT));
            infallible(e.array(self.candidates.len() as u64));
            for path in self.candidates.keys() {
                infallible(e.bytes(path.as_bytes()));
            }
            let pending = self.pending.values();
            let pending: Vec<_> = pending
                .filter_map(|(change, _)| Some((change, change.node.content()?)))
                .collect();
            infallible(e.array(pending.len() as u64));
            for (change, content) in pending {
                infallible(e.array(MergeNote::FIELDS + 3));
                change.note.write(e);
                infallible(e.bytes(content.as_bytes()));
                infallible(e.u64(change.node.size()));
                infallible(e.u32(change.mode));
            }
            infallible(e.array(self.recent.len() as u64));
            for record in &self.recent {
                infallible(e.array(MergeNote::FIELDS + 2));
                record.note.write(e);
                write_dot(e, &record.dot);
                infallible(e.u64(record.time_ms));
            }
        })
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let d = &mut Decoder::new(bytes);
        array_of(d, 4)?;
        if d.u64()? != FORMAT {
            return Err(ShapeError::new());
        }
        let mut state = Self::default();
        for _ in 0..array_len(d)? {
            state.candidates.insert(read_path(d)?, Candidate::default());
        }
        for _ in 0..array_len(d)? {
            array_of(d, MergeNote::FIELDS + 3)?;
            let change = MergeChange {
                note: MergeNote::read(d)?,
                node: Node::File {
                    content: ContentHash::new(bytes_of(d)?),
                    size: d.u64()?,
                },
                mode: d.u32()?,
            };
            state
                .pending
                .insert(change.path().clone(), (change, BootInstant::default()));
        }
        for _ in 0..array_len(d)? {
            array_of(d, MergeNote::FIELDS + 2)?;
            let (note, dot, time_ms) = (MergeNote::read(d)?, read_dot(d)?, d.u64()?);
            state.recent.push(MergeRecord {
                dot,
                time_ms,
                note,
                is_undone: false,
            });
        }
        Ok(state)
    }
}
