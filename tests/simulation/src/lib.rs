//! A simulated group of devices: the real engine, installer, scanner and journal over a fake store, disk, network and clock.
//!
//! A plan, generated from a seed or read from a file, determines the whole run: user actions, message delay
//! and loss, partitions, daemon crashes and power cuts (also within an install), the data durable at that
//! point, and clock skew. After a phase with faults, all are healed and the group must become idle within a
//! bounded time. Every step is recorded in a trace, whose hash must be the same on each run of a seed.
//!
//! The invariants for each step and for the final state are in [`invariants`].

pub mod actions;
pub mod device;
pub mod disk;
pub mod failure;
pub mod invariants;
pub mod oracle;
pub mod plan;
pub mod rng;
pub mod saves;
pub mod services;
pub mod store;
pub mod thread;
pub mod ticket;
pub mod trace;
pub mod users;
pub mod world;
