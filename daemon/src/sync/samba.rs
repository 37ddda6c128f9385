//! What the Samba bridge has reported about a folder (docs/internals/samba.md). The installer protects the open files,
//! `documents` locks them, and the engine names their users.
//!
//! The file `samba` in the state directory, which contains its format version `1`, says that the folder is shared. A restarted
//! daemon then waits for the bridge before it replaces or unlocks anything.

mod owner_files;
mod table;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use p2p_sync_core::engine::Editor;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::FileServer;
use p2p_sync_folder::lock_files::Conventions;
use p2p_sync_folder::{clock, word_file};
use p2p_sync_platform::clock::since_boot;
use tokio::sync::{Notify, watch};

use self::owner_files::OwnerFiles;
pub(crate) use self::table::OpenFile;
use self::table::{LINGER, Table};
use crate::watcher::FileWatcher;

/// The silence after which a bridge counts as lost. It covers a restart of the bridge or of the daemon.
const EXPIRY: Duration = Duration::from_secs(10);
/// How long an install waits for a report before it is postponed. A slower bridge counts as lost.
const REFRESH_TIMEOUT: Duration = EXPIRY;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Bridge {
    /// The folder is not shared.
    #[default]
    Unused,
    /// The daemon has just started.
    Awaited,
    Connected,
    Lost,
}

/// The files that clients are editing, with their users.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clients {
    pub(crate) bridge: Bridge,
    pub(crate) files: BTreeMap<RelPath, Option<String>>,
}

#[derive(Debug)]
pub(crate) struct Samba {
    marker: PathBuf,
    owner_files: OwnerFiles,
    watcher: Weak<FileWatcher>,
    state: Mutex<State>,
    reported: Condvar,
    changed: Notify,
    requests: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    is_shared: bool,
    /// When the last report arrived, or the daemon started.
    heard_at: Duration,
    /// When the last report's listing began.
    listed_at: Option<Duration>,
    table: Table,
    /// The state of the bridge when the engine got the present editors.
    passed_on: Option<Bridge>,
}

impl State {
    fn bridge(&self) -> Bridge {
        match self.listed_at {
            _ if !self.is_shared => Bridge::Unused,
            _ if self.time_left().is_zero() => Bridge::Lost,
            None => Bridge::Awaited,
            Some(_) => Bridge::Connected,
        }
    }

    fn time_left(&self) -> Duration {
        (self.heard_at + EXPIRY).saturating_sub(since_boot())
    }
}

impl Samba {
    pub(crate) fn new(
        state_dir: &Path,
        folder: &Path,
        conventions: Conventions,
        watcher: &Arc<FileWatcher>,
    ) -> Self {
        let marker = state_dir.join("samba");
        let state = State {
            is_shared: marker.exists(),
            heard_at: since_boot(),
            ..State::default()
        };
        Self {
            marker,
            owner_files: OwnerFiles::new(folder, conventions),
            watcher: Arc::downgrade(watcher),
            state: Mutex::new(state),
            reported: Condvar::new(),
            changed: Notify::new(),
            requests: watch::Sender::new(()),
        }
    }

    /// Takes a report; `files` is `None` if the folder is not shared. Returns whether a file awaits confirmation. Blocks.
    pub(crate) fn report(&self, files: Option<Vec<OpenFile>>, listed_at: Duration) -> bool {
        let (is_shared, mut files) = (files.is_some(), files.unwrap_or_default());
        self.owner_files.promote_readers(&mut files);
        let now = since_boot();
        let listed_at = listed_at.min(now);
        let mut state = self.state();
        let before = state.bridge();
        if Some(listed_at) < state.listed_at {
            return false;
        }
        (state.is_shared, state.heard_at, state.listed_at) = (is_shared, now, Some(listed_at));
        if before != Bridge::Connected {
            state.table = Table::default();
        }
        let owner_files = |document: &RelPath| self.owner_files.of(document).collect();
        if state
            .table
            .update(files, owner_files, listed_at, clock::now().wall_ms)
            || state.bridge() != before
        {
            state.passed_on = None;
            self.changed.notify_one();
        }
        self.reported.notify_all();
        if is_shared == (before == Bridge::Unused)
            && let Err(error) = self.remember(is_shared)
        {
            tracing::warn!(%error, "Cannot record whether Samba shares the folder");
        }
        state.table.awaits_confirmation()
    }

    pub(crate) fn lock_files_changed(&self, paths: &[RelPath]) {
        self.owner_files.changed(paths);
    }

    /// Returns the files that are open for writing in a new listing, without those that may only be in the middle of a save.
    /// Blocks.
    pub(crate) fn clients_now(&self) -> Clients {
        self.refresh();
        let mut clients = self.clients();
        let state = self.state();
        clients.files.retain(|path, _| state.table.has_writer(path));
        clients
    }

    fn remember(&self, is_shared: bool) -> io::Result<()> {
        tracing::info!(is_shared, "The folder's Samba share changed");
        match is_shared {
            true => word_file::write(&self.marker, "1"),
            false => std::fs::remove_file(&self.marker),
        }
    }

    /// Returns a channel that changes whenever a report is needed at once.
    pub(crate) fn requests(&self) -> watch::Receiver<()> {
        self.requests.subscribe()
    }

    pub(crate) fn bridge(&self) -> Bridge {
        self.state().bridge()
    }

    pub(crate) fn clients(&self) -> Clients {
        let state = self.state();
        match state.bridge() {
            bridge @ Bridge::Connected => Clients {
                bridge,
                files: state.table.to_lock(),
            },
            bridge => Clients {
                bridge,
                ..Clients::default()
            },
        }
    }

    /// Waits until [`Self::clients`] may differ from a result with the state `known`. For one caller only; cancel safe.
    pub(crate) async fn changed(&self, known: Bridge) {
        let left = self.state().time_left();
        match known {
            Bridge::Awaited | Bridge::Connected => {
                _ = tokio::time::timeout(left, self.changed.notified()).await;
            }
            Bridge::Unused | Bridge::Lost => self.changed.notified().await,
        }
    }

    /// Calls `set` with the editors if they have changed since the last call.
    pub(crate) fn pass_editors(&self, set: impl FnOnce(Option<BTreeMap<RelPath, Editor>>)) {
        let mut state = self.state();
        let bridge = state.bridge();
        if state.passed_on.replace(bridge) != Some(bridge) {
            set(match bridge {
                Bridge::Unused => None,
                Bridge::Connected => Some(state.table.editors()),
                Bridge::Awaited | Bridge::Lost => Some(BTreeMap::new()),
            });
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FileServer for Samba {
    fn is_sharing(&self) -> bool {
        self.state().is_shared
    }

    /// A lost bridge does not stop syncing; the status warns instead.
    fn refresh(&self) -> bool {
        let asked_at = Some(since_boot());
        self.requests.send_replace(());
        let is_stale = |state: &mut State| state.listed_at < asked_at && state.bridge() != Bridge::Lost;

        let waited = self
            .reported
            .wait_timeout_while(self.state(), REFRESH_TIMEOUT, is_stale);
        let is_fresh = !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out();
        if let Some(watcher) = self.watcher.upgrade() {
            watcher.drain();
        }
        is_fresh
    }

    fn is_open(&self, path: &RelPath) -> bool {
        // The watcher also knows the files that were open only between two listings.
        let closed_at = self.watcher.upgrade().and_then(|watcher| watcher.closed_at(path));
        let state = self.state();
        closed_at.is_some_and(|at| since_boot() < at + LINGER)
            || match state.bridge() {
                Bridge::Lost => state.table.has_writer(path) && closed_at < state.listed_at,
                _ => state.table.contains(path),
            }
    }
}
