//! Small utilities that depend on no other part of the daemon.
//!
//! Use this crate as `p2p_sync_daemon::support`. Its hidden items are internal to the daemon and may change in any release.

pub mod address;
#[doc(hidden)] // Internal.
pub mod backoff;
pub mod identity;
pub mod logging;
pub mod memory;
#[doc(hidden)] // Internal.
pub mod sandbox;
pub mod systemd;
pub mod user_program;
#[doc(hidden)] // Internal.
pub mod worker;
