//! Crash recovery (docs/internals/installing.md).
//!
//! [`JournalService`] records which paths of a folder are in use, and which installs are in progress, in `.p2p-sync/journal`.
//! After a crash it names the paths to examine first. It also locks the folder against a second daemon.
//!
//! ```
//! use std::collections::HashSet;
//!
//! use p2p_sync_daemon::journal::JournalService;
//!
//! let folder = tempfile::tempdir()?;
//! let in_use = HashSet::from(["plan.odt".into()]);
//! let journal = JournalService::new(folder.path())?;
//! journal.log_activity(&in_use)?;
//! drop(journal); // Without `clear`, as in a crash.
//!
//! let journal = JournalService::new(folder.path())?;
//! assert_eq!(journal.check_for_recovery()?, in_use);
//! journal.clear()?;
//! drop(journal);
//! assert!(JournalService::new(folder.path())?.was_clean());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub use p2p_sync_folder::journal::{
    Age, Intent, IntentAction, JournalError, JournalService, MAX_IN_USE, MAX_IN_USE_BYTES, OwnLog, Stamp,
    Summary, Tx,
};
