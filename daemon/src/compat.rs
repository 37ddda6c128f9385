//! The module paths of earlier releases. `tests/public_api` checks them; code in this crate must not use them.

pub use p2p_sync_folder::{
    checksums, error_chain, free_space, ignore_rules, in_use, installer, journal, root_dir, scanner, vfs,
    volume,
};

pub use crate::config::paths;
pub use crate::program::{self as service, demo, manual, relay, salvage};
pub use crate::support::{
    address as typed_address, identity, logging, memory, systemd as service_manager, user_program,
};
pub use crate::sync::api::{history as history_query, ledger as ledger_query, selection as choice_query};
pub use crate::sync::hooks::{arrivals, notices};
pub use crate::sync::progress;
pub use crate::transfer::bandwidth as speed_limits;

#[doc(hidden)]
pub mod configured {
    pub use crate::daemon::settings::options;
    pub use crate::program::Reloader;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `installer`")]
pub mod worktree {
    pub use p2p_sync_folder::installer::{Installer as Worktree, InstallerError as WorktreeError, *};
}
