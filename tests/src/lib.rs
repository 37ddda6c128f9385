//! Shared test support: [`harness`] runs real daemons on loopback, [`mod@bench`] measures them, [`main_job`]
//! runs them at full scale, and [`soak`] kills them while users work. [`instructions`] counts the core's
//! instructions, and [`model`] model-checks the lock protocol.

pub mod bench;
pub mod harness;
pub mod instructions;
pub mod main_job;
pub mod model;
pub mod soak;

pub use p2p_sync_sim as sim;
