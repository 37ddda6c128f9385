//! In a folder that a file server shares, a file is read-only while a newer version waits to be installed
//! (docs/internals/samba.md#outdated-files).
//!
//! The installed row loses its write bits and keeps its versions, as under a lock. The jobs run beside the needs and do not change
//! their stages, so they wait for no download.
//!
//! The setting `waived_versions` is the CBOR `[1, [[path, dot]...]]`.

use std::collections::{BTreeMap, BTreeSet};

use super::run_state::RunState;
use super::unpublished::Unpublished;
use super::work::{INSTALL_GROUP, Work};
use crate::engine::codec::{self, Format};
use crate::engine::context::{Context, Store};
use crate::engine::global::{GlobalState, WRITE_BITS};
use crate::engine::io::NextStep;
use crate::engine::io::{CommandError, InstallAction, InstallJob};
use crate::ids::Dot;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Fingerprint, Installed};

const SETTING: &str = "waived_versions";

type Stored = (Format<1>, BTreeMap<RelPath, Dot>);

#[derive(Debug, Default)]
pub(in crate::engine) struct OutdatedFiles {
    was_shared: bool,
    /// The paths whose mode may have to change.
    due: BTreeSet<RelPath>,
    /// The modes that the running jobs set.
    running: BTreeMap<RelPath, u32>,
    /// The outdated files that are read-only.
    read_only: BTreeSet<RelPath>,
    /// The versions that a user has chosen not to wait for.
    waived: BTreeMap<RelPath, Dot>,
    is_unsaved: bool,
}

impl OutdatedFiles {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = settings.get(SETTING).map(|bytes| codec::decode::<Stored>(bytes));
        Self {
            waived: stored.and_then(Result::ok).map(|it| it.1).unwrap_or_default(),
            ..Self::default()
        }
    }

    pub(in crate::engine) const fn read_only(&self) -> &BTreeSet<RelPath> {
        &self.read_only
    }

    /// Notes that a path's need was updated.
    pub(super) fn note(&mut self, path: &RelPath, may_be_outdated: bool) {
        if !may_be_outdated {
            self.read_only.remove(path);
            self.is_unsaved |= self.waived.remove(path).is_some();
        } else if self.was_shared {
            self.due.insert(path.clone());
        }
    }

    /// Makes the outdated files at and below a path writable until a still newer version is known; returns them.
    pub(in crate::engine) fn waive(
        &mut self,
        top: Option<&RelPath>,
        state: &RunState,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<Vec<RelPath>, CommandError> {
        if state.is_suspended() {
            return Err(CommandError::Blocked(
                "Cannot unlock files while sync is paused",
                NextStep::Resume,
            ));
        }
        let is_chosen = |path: &RelPath| top.is_none_or(|top| path == top || path.is_below(top));
        let paths: Vec<RelPath> = self.read_only.extract_if(.., is_chosen).collect();
        for path in &paths {
            let dot = global.want(path, cx.store()).and_then(|want| want.dot);
            self.waived.extend(dot.map(|dot| (path.clone(), dot)));
            self.due.insert(path.clone());
        }
        self.save(cx);
        Ok(paths)
    }

    pub(super) fn clear(&mut self, cx: &mut Context<'_>) {
        if !std::mem::take(self).waived.is_empty() {
            self.save(cx);
        }
    }

    fn save(&mut self, cx: &mut Context<'_>) {
        self.is_unsaved = false;
        let stored = (!self.waived.is_empty()).then(|| (Format, self.waived.clone()));
        cx.pending
            .set_setting(SETTING, stored.as_ref().map(codec::encode::<Stored>));
    }

    /// Returns the next group of jobs, which the caller must start.
    pub(super) fn take_jobs(
        &mut self,
        work: &Work,
        unpublished: &Unpublished,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Vec<InstallJob> {
        if self.is_unsaved {
            self.save(cx);
        }
        let is_shared = global.editors.is_some() && global.enforces_locks && global.replica.mode.receives();
        if std::mem::replace(&mut self.was_shared, is_shared) != is_shared {
            self.due.extend(work.all_needed());
        }
        let mut jobs = Vec::new();
        while jobs.len() < INSTALL_GROUP
            && let Some(path) = self.due.pop_first()
        {
            self.read_only.remove(&path);
            // Publishing a local change updates the need.
            if work.needs(&path) && !unpublished.is_waiting(&path) {
                jobs.extend(self.job(path, global, cx.store()));
            }
        }
        jobs
    }

    fn job(&mut self, path: RelPath, global: &GlobalState, store: Store<'_>) -> Option<InstallJob> {
        let have = store
            .installed(&path)
            .filter(|row| row.copy_of.is_none() && !row.is_set_aside())?;
        let want = global.want(&path, store)?;
        if have.entry.node.content().is_none() || have.entry.node == want.entry.node {
            return None;
        }
        let read_only = with_mode(&have, have.entry.mode & !WRITE_BITS, have.fingerprint);
        // Only the bits that the ledger can restore are removed.
        let bits = Some(global.removed_bits(&path, &read_only, store)).filter(|bits| *bits != 0)?;
        let must_wait = self.was_shared && self.waived.get(&path) != want.dot.as_ref();
        let is_locked = || global.is_read_only(&path, &store.path_state(&path).unwrap_or_default());
        let mode = read_only.entry.mode | if must_wait || is_locked() { 0 } else { bits };
        if mode == have.entry.mode {
            self.read_only.extend(must_wait.then_some(path));
            return None;
        }
        self.running.insert(path.clone(), mode);
        let entry = Entry { mode, ..have.entry };
        Some(InstallJob {
            path,
            expect: Some(have.fingerprint),
            action: InstallAction::SetMeta { entry },
        })
    }

    /// If the job that has ended at a path was one of these, returns the mode that it was to set.
    pub(super) fn end_job(&mut self, path: &RelPath) -> Option<u32> {
        self.running.remove(path)
    }
}

pub(super) fn with_mode(row: &Installed, mode: u32, fingerprint: Fingerprint) -> Installed {
    let mut row = row.clone();
    (row.entry.mode, row.fingerprint) = (mode, fingerprint);
    row
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ShortId;

    #[test]
    fn the_stored_record_is_read() {
        let bytes = [&b"\x82\x01\x81\x82\x41a\x83\x48"[..], &[7; 8], &[2, 3]].concat();
        let dot = Dot {
            device: ShortId::new([7; 8]),
            seq: 2,
            item: 3,
        };
        let waived = OutdatedFiles::recover(&[(SETTING.to_owned(), bytes)].into()).waived;
        assert_eq!(waived, [(RelPath::parse("a").unwrap(), dot)].into());
    }
}
