//! Reports the paths in use now, and those in use when the last run ended.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::PathBuf;

use p2p_sync_core::ids::Dot;
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::in_use::{InUse, Purpose, Using};
use p2p_sync_platform::ext::OsStrExt;

use super::EventLoop;
use crate::sync::api::JournalSummary;
use crate::sync::tasks::install::DiskCommand;

/// See the module.
pub(crate) struct Activity {
    in_use: InUse,
    /// Paths that the last run may have left incomplete.
    recovered: Vec<PathBuf>,
    /// Whether a full scan has looked at that.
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

    /// Returns the paths to look at first. That everything may be half done is no reason to begin anywhere.
    pub(crate) fn first(&self) -> Vec<RelPath> {
        let paths = self.recovered.iter().map(|path| path.as_os_str().as_bytes());
        paths.filter_map(|path| RelPath::parse(path).ok()).collect()
    }
}

impl EventLoop {
    /// Everything was looked at since the start: the journal need not name any more what the last run left.
    pub(super) fn end_recovery(&mut self) {
        if !std::mem::replace(&mut self.services.activity.is_recovered, true) {
            self.to_disk(DiskCommand::EndRecovery);
        }
    }

    /// Names the paths on which this device has locks: their user may be changing them.
    pub(super) fn note_locks(&mut self) {
        let activity = &mut self.services.activity;
        if self.fatal.is_some() || self.engine.own_locks().eq(activity.locks.iter().copied()) {
            return;
        }
        activity.locks = self.engine.own_locks().collect();
        let engine = &self.engine;
        let locked = (self.services.view).together(|view| engine.own_locked(view));
        let paths = locked.iter().map(Resource::path);
        activity.locked = Some(activity.in_use.begin(paths, Purpose::Lock));
    }

    pub(super) fn journal_summary(&self) -> JournalSummary {
        let (journal, activity) = (&self.services.journal, &self.services.activity);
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
