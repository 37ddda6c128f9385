//! The p2p-sync daemon as a library.
//!
//! [`node`] runs a complete device in your process. [`sync`], [`network`], [`lock`] and [`journal`] are the components of one
//! folder, for programs that connect them with their own IO.

mod config;
mod control;
mod daemon;
mod device;
pub mod journal;
pub mod lock;
pub mod network;
pub mod node;
mod program;
pub mod sync;
mod watcher;

#[doc(hidden)] // The program's entry point.
pub use self::program::main;
