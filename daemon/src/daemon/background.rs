//! Starts background tasks that act on the user's behalf, through the same commands as the user.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use p2p_sync_core::engine::Notification;
use p2p_sync_core::rel_path::RelPath;
use tokio::sync::{broadcast, mpsc};

use super::Options;
use crate::sync::api::ControlCommand;
use crate::sync::documents;
use crate::sync::history::{History, Mergers, ancestors};

/// The event loop's ends.
pub(super) struct BackgroundTasks {
    /// Takes lock files of office programs that came or went.
    pub(super) lock_files: mpsc::UnboundedSender<Vec<RelPath>>,
    /// Whether open documents are locked.
    pub(super) document_locks: Arc<AtomicBool>,
}

impl BackgroundTasks {
    pub(super) fn start(
        options: &Options,
        history: &Arc<History>,
        mergers: &Mergers,
        notifications: broadcast::Receiver<Notification>,
        control: mpsc::WeakSender<ControlCommand>,
    ) -> Self {
        if !mergers.rules.is_empty() {
            tokio::spawn(ancestors::keep_ancestors(Arc::downgrade(history), notifications));
        }
        let (lock_files, inbox) = mpsc::unbounded_channel();
        let document_locks = Arc::new(AtomicBool::new(options.document_locks));
        let is_wanted = document_locks.clone();
        tokio::spawn(documents::run(options.folder.clone(), control, inbox, is_wanted));
        Self {
            lock_files,
            document_locks,
        }
    }
}
