//! The IO shell of p2p-sync: everything that touches a file, a socket or a clock, around the engine of
//! `p2p_sync_core`. The services do not know each other; `daemon` and `event_loop` wire them.

pub mod arrivals;
mod backoff;
pub mod choice_query;
pub mod config;
pub mod configured;
mod content_index;
pub mod control;
pub mod daemon;
pub mod demo;
mod device;
mod event_loop;
#[cfg(test)]
mod fuzz_corpus;
mod health;
mod history;
pub mod history_query;
pub mod identity;
mod install_task;
mod ledger;
pub mod ledger_query;
pub mod lock;
pub mod logging;
pub mod manual;
pub mod memory;
mod merging;
mod metrics;
pub mod network;
pub mod node;
pub mod notices;
mod open_documents;
pub mod paths;
pub mod progress;
pub mod relay;
pub mod salvage;
mod scan_task;
mod scrub_task;
#[doc(hidden)]
pub mod service;
pub mod service_manager;
pub mod speed_limits;
pub mod store;
pub mod sync;
pub mod transfer;
pub mod typed_address;
pub mod user_program;
mod versions_task;
pub mod watcher;

use p2p_sync_folder::{acl, clock, lock_files, saved_text, word_file};
pub use p2p_sync_folder::{
    checksums, error_chain, free_space, ignore_rules, in_use, installer, journal, root_dir, scanner, vfs,
    volume,
};

#[doc(hidden)]
#[deprecated(note = "renamed to `installer`")]
pub mod worktree {
    pub use crate::installer::{Installer as Worktree, InstallerError as WorktreeError, *};
}
