//! Small utilities that depend on no other module of this crate.

pub mod address;
pub(crate) mod backoff;
#[cfg(test)]
pub(crate) mod fuzz_corpus;
pub mod identity;
pub mod logging;
pub mod memory;
pub mod systemd;
pub mod user_program;
pub(crate) mod worker;
