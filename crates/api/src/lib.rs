//! The daemon's control API, as seen by a client in the same process.
//!
//! The daemon implements the traits of this crate and the web UI calls them, so the web UI cannot reach the engine or the event
//! loop in any other way. The crate is internal to the daemon and may change in any release, except for the items that
//! `p2p_sync_daemon` re-exports.

pub mod argument;
pub mod backlog;
pub mod caller;
pub mod files;
pub mod folder;
pub mod matches;
pub mod rule_files;
pub mod status;
pub mod walk;

pub use caller::Reach;
pub use files::Pick;
