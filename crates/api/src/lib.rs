//! The daemon's control API, as seen by a client in the same process.
//!
//! The daemon implements the traits of this crate and the web UI calls them, so the web UI cannot reach the engine or the event
//! loop in any other way. The crate is internal to the daemon and may change in any release, except for the items that
//! `p2p_sync_daemon` re-exports.

#[doc(hidden)] // Internal.
pub mod argument;
#[doc(hidden)] // Internal.
pub mod backlog;
pub mod caller;
#[doc(hidden)] // Internal.
pub mod files;
#[doc(hidden)] // Internal.
pub mod folder;
#[doc(hidden)] // Internal.
pub mod matches;
#[doc(hidden)] // Internal.
pub mod rule_files;
#[doc(hidden)] // Internal.
pub mod status;
#[doc(hidden)] // Internal.
pub mod walk;

pub use caller::Reach;
pub use files::Pick;
