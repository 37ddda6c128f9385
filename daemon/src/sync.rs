//! One running folder: the event loop around the engine, the tasks that it drives, and its [`api`].
//!
//! [`FileWatcher`] reports which paths may have changed. The [`scanner`](p2p_sync_folder::scanner) examines them, and passes the changes to
//! [`SyncEngine::handle_fs_event`]; announcements from the [`network`](crate::network) go to
//! [`SyncEngine::handle_network_event`]. The engine does no IO: the caller takes what is to be stored, sent, fetched and
//! installed from [`SyncEngine::poll_output`].
//!
//! [`daemon`](crate::daemon) connects these components. Use them directly only to drive the engine with your own IO.

pub(crate) mod adapters;
pub mod api;
pub(crate) mod documents;
pub(crate) mod event_loop;
pub(crate) mod health;
pub(crate) mod history;
pub mod hooks;
pub(crate) mod ledger;
pub(crate) mod missing;
pub mod progress;
pub(crate) mod samba;
pub(crate) mod tasks;
pub(crate) mod vault;

pub use p2p_sync_core::engine::{FolderMode, SyncEngine};

pub use crate::watcher::{FileWatcher, Hint, Hints};
