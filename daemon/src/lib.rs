//! The IO shell of p2p-sync: everything that touches a file, a socket or a clock, around the engine of
//! `p2p_sync_core`. To embed it, start at [`node`].
//!
//! Dependencies point one way: [`program`] and [`node`], then `device`, [`daemon`], [`control`], [`sync`], [`config`], the
//! independent services [`network`], [`transfer`], [`store`] and [`watcher`], and finally [`support`].

mod compat;
pub mod config;
pub mod control;
pub mod daemon;
mod device;
pub mod lock;
pub mod node;
pub mod program;
pub mod sync;
pub mod watcher;

#[doc(hidden)]
pub use compat::*;
#[doc(inline)]
pub use p2p_sync_daemon_network as network;
#[doc(inline)]
pub use p2p_sync_daemon_store as store;
#[doc(inline)]
pub use p2p_sync_daemon_support as support;
#[doc(inline)]
pub use p2p_sync_daemon_transfer as transfer;
