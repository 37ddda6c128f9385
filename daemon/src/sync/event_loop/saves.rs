//! Asks the members whether they hold this device's saves, and warns about saves that have no copy anywhere.
//!
//! A member that is in sync may ignore or exclude the path, so that report only prompts the question.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use p2p_sync_core::engine::{
    BatchNo, CommandError, CopyCheck, CopyState, FileAt, FolderCommand, Notification, Reply, Status,
    SyncEngine,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::Saves;
use p2p_sync_proto::words::{counted, escape};

use super::{EventLoop, LoopError, Waiting};
use crate::sync::adapters::SharedStore;
use crate::sync::api::{Warning, warning};

/// The number of paths in one check, which delays other inputs while it reads their rows.
const CHECK_PATHS: usize = 4096;
/// How often connected members are asked again for the files that they left out.
const ASK_AGAIN: Duration = Duration::from_hours(1);

#[derive(Debug)]
pub(crate) struct SaveChecks {
    saves: Arc<Saves>,
    store: Arc<SharedStore>,
    connected: BTreeSet<DeviceId>,
    listed_at: Instant,
    pending: BTreeSet<RelPath>,
    is_running: bool,
    /// The paths that a member may yet download.
    deferred: Vec<RelPath>,
    /// The members that had reported their state at the last check, each with the number of paths that it lacked, and the last
    /// write to the store.
    asked_at: (Vec<(DeviceId, usize)>, BatchNo),
}

impl SaveChecks {
    pub(crate) fn new(saves: Arc<Saves>, store: Arc<SharedStore>, status: &Status) -> Self {
        let checks = Self {
            saves,
            store,
            connected: BTreeSet::new(),
            listed_at: Instant::now(),
            pending: BTreeSet::new(),
            is_running: false,
            deferred: Vec::new(),
            asked_at: (Vec::new(), BatchNo(0)),
        };
        checks.set_members(status);
        checks
    }

    pub(super) fn set_members(&self, status: &Status) {
        let mut others = status
            .peers
            .iter()
            .filter(|peer| Some(peer.device) != status.device);
        if self.saves.set_shared(others.any(|peer| peer.role.is_some())) {
            let saves = Arc::clone(&self.saves);
            tokio::task::spawn_blocking(move || saves.share());
        }
    }

    /// Keeps the saves of ignored files from the members, including those under former names.
    pub(crate) fn set_rules(&self, rules: &Rules) {
        let ignored = self.saves.note_ignored(&|_, path| rules.is_ignored(path, false));
        let (saves, store) = (Arc::clone(&self.saves), Arc::clone(&self.store));
        tokio::task::spawn_blocking(move || {
            let former: BTreeSet<_> = ignored
                .iter()
                .flat_map(|path| store.former_contents(path))
                .collect();
            saves.note_ignored(&|content, _| former.contains(content));
            saves.flush();
        });
    }

    pub(super) fn set_frozen(&self, is_frozen: bool) {
        self.saves.set_frozen(is_frozen);
    }

    pub(super) fn note(&mut self, notification: &Notification) {
        if let Notification::PathPublished { path, removed: false } = notification
            && !self.connected.is_empty()
        {
            self.pending.insert(path.clone());
        }
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        let (count, example) = self.saves.unkept()?;
        Some(warning!(
            SAVES_NOT_KEPT,
            "No space for a copy of {} that no other device has confirmed ({}{})",
            counted(count, "save", "saves"),
            escape(example.as_bytes()),
            if count > 1 { ", \u{2026}" } else { "" }
        ))
    }

    /// Applies the result of a check of these files.
    pub(super) fn collect(&mut self, files: &[FileAt], reply: Result<Reply, CommandError>) {
        self.is_running = false;
        // Leaving the group cancels the check.
        let Ok(Reply::Copies(report)) = reply else { return };
        let held = files
            .iter()
            .filter(|file| !report.lacking.contains_key(&file.path));
        self.saves.note_held(held.map(|file| file.content));
        let saves = Arc::clone(&self.saves);
        tokio::task::spawn_blocking(move || saves.flush());
        let lacking = report
            .lacking
            .into_iter()
            .filter(|(_, state)| *state != CopyState::LeftOut);
        self.deferred.extend(lacking.map(|(path, _)| path));
    }

    /// Returns the paths to ask about now.
    fn take_due(&mut self, status: &Status, engine: &SyncEngine, written: BatchNo) -> Vec<RelPath> {
        let members = status.peers.iter();
        let members =
            members.filter(|it| it.connected && it.role.is_some() && Some(it.device) != status.device);
        let connected: BTreeSet<_> = members.clone().map(|peer| peer.device).collect();
        if !connected.is_subset(&self.connected)
            || (!connected.is_empty() && self.listed_at.elapsed() > ASK_AGAIN)
        {
            self.listed_at = Instant::now();
            self.pending.extend(self.saves.unheld_paths());
        }
        self.connected = connected;
        // A member names the few paths that it lacks while it is still downloading them.
        let reported = members.filter_map(|peer| match peer.in_sync {
            true => Some((peer.device, 0)),
            false => Some((peer.device, engine.paths_lacked_by(&peer.device)?.len())),
        });
        let now = (reported.collect::<Vec<_>>(), written);
        if self.is_running {
            return Vec::new();
        }
        if now != self.asked_at {
            self.pending.extend(self.deferred.drain(..));
        }
        let count = if now.0.is_empty() { 0 } else { CHECK_PATHS };
        self.asked_at = now;
        std::iter::from_fn(|| self.pending.pop_first())
            .take(count)
            .collect()
    }
}

/// Continues the checks; returns whether the status must be published again.
pub(super) fn check(event_loop: &mut EventLoop) -> Result<bool, LoopError> {
    let EventLoop {
        engine,
        services,
        submitted,
        ..
    } = event_loop;
    let (checks, status) = (&mut services.saves, Arc::clone(&services.status.borrow()));
    let paths = checks.take_due(&status.engine, engine, *submitted);
    if paths.is_empty() {
        return Ok(false);
    }
    let files: Vec<_> = services.view.together(|view| {
        let files = paths.iter().filter_map(|path| engine.synced_file(path, view));
        files
            .filter(|(file, _)| checks.saves.is_unheld(&file.content))
            .collect()
    });
    checks.is_running = true;
    let waiting = Waiting::Saves(files.iter().map(|(file, _)| file.clone()).collect());
    event_loop.submit(
        FolderCommand::CheckCopies(CopyCheck::Saves(files)).into(),
        waiting,
    )?;
    Ok(true)
}
