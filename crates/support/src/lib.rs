//! Small utilities that depend on no other part of the daemon.

pub mod address;
pub mod backoff;
pub mod identity;
pub mod logging;
pub mod memory;
pub mod sandbox;
pub mod systemd;
pub mod user_program;
pub mod worker;
