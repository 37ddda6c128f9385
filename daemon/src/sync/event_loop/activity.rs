//! Reports the paths in use now, and those in use when the last run ended.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::PathBuf;

use p2p_sync_core::engine::SyncEngine;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::in_use::{InUse, Purpose, Using};
use p2p_sync_platform::ext::OsStrExt as _;

use super::Services;
use crate::sync::api::JournalSummary;
use p2p_sync_daemon_store::StoreView;

/// The paths in use, for the journal's summary and the order of the first scan.
pub(crate) struct Activity {
    in_use: InUse,
    /// Paths that the last run may have left incomplete.
    recovered: Vec<PathBuf>,
    /// Whether a full scan has checked those paths.
    is_recovered: bool,
    /// This device's locks, and the paths under them.
    locks: Vec<Dot>,
    locked: Option<Using>,
}

impl Activity {
    pub(crate) const fn new(in_use: InUse, recovered: Vec<PathBuf>) -> Self {
        Self {
            in_use,
            recovered,
            is_recovered: false,
            locks: Vec::new(),
            locked: None,
        }
    }

    /// Returns the paths to scan first. An entry for the whole folder gives no path priority.
    pub(crate) fn first(&self) -> Vec<RelPath> {
        let paths = self.recovered.iter().map(|path| path.as_os_str().as_bytes());
        paths.filter_map(|path| RelPath::parse(path).ok()).collect()
    }

    /// Records that a full scan has ended. Returns true for the first, after which the journal may forget the recovered paths.
    pub(super) fn end_recovery(&mut self) -> bool {
        !std::mem::replace(&mut self.is_recovered, true)
    }

    /// Marks the paths that this device has locked as in use, since their user may be changing them.
    pub(super) fn note_locks(&mut self, engine: &SyncEngine, view: &StoreView) {
        if engine.own_locks().eq(self.locks.iter().copied()) {
            return;
        }
        self.locks = engine.own_locks().collect();
        let locked = view.together(|view| engine.own_locked(view));
        let paths = locked.iter().map(Resource::path);
        self.locked = Some(self.in_use.begin(paths, Purpose::Lock));
    }
}

impl Services {
    pub(super) fn journal_summary(&self) -> JournalSummary {
        let (journal, activity) = (&self.journal, &self.activity);
        let summary = journal.summary();
        let uses = activity.in_use.now().into_iter();
        let uses = uses.map(|(path, uses)| (PathBuf::from(OsStr::from_bytes(path.as_bytes())), uses));
        let uses: BTreeMap<_, _> = uses.collect();
        JournalSummary {
            last_stop_clean: journal.was_clean(),
            recovered: activity.recovered.clone(),
            in_use: uses.keys().cloned().collect(),
            uses,
            open_installs: summary.open_installs,
            size_bytes: summary.size_bytes,
        }
    }
}
