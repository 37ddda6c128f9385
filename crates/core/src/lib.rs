//! The sans-IO core of p2p-sync: the format of events, the folder that follows from a set of events, and the decisions of a
//! device. No module here reads a clock, a file or a socket; that is done by the shell (`p2p_sync_daemon`), or simulated in
//! tests.
//!
//! The modules, each of which uses only those before it: [`ids`], [`rel_path`], [`time`], [`encoding`], [`merkle`], [`content`],
//! [`delta`], [`tree`], [`file_set`], [`access`], [`signature`], [`lock`], [`ledger`], [`fold`], [`ticket`], [`ignore`],
//! [`engine`].

pub mod access;
pub mod content;
pub mod delta;
pub mod encoding;
pub mod engine;
pub mod file_set;
pub mod fold;
#[cfg(test)]
#[path = "../../../fuzz/replay.rs"]
#[expect(clippy::disallowed_methods, reason = "the corpus is read from files")]
mod fuzz_replay;
#[cfg(test)]
mod golden;
pub mod ids;
pub mod ignore;
pub mod ledger;
pub mod lock;
pub mod merkle;
pub mod rel_path;
pub mod signature;
pub mod ticket;
pub mod time;
pub mod tree;
