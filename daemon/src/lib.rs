//! The p2p-sync daemon as a library. The supported API is [`node`]. The other public modules keep working, but are documented
//! only with `RUSTDOCFLAGS="--cfg internal_docs"`.

// Dependencies point one way: `program` and `node`, then `device`, `daemon`, `control`, `sync`, `config`, the independent
// services `network`, `transfer`, `store` and `watcher`, and finally `support`.

mod compat;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub mod config;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub mod control;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub mod daemon;
mod device;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub mod lock;
pub mod node;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub mod program;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub mod sync;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub mod watcher;

#[doc(hidden)]
pub use compat::*;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub use p2p_sync_daemon_network as network;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub use p2p_sync_daemon_store as store;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub use p2p_sync_daemon_support as support;
#[cfg_attr(not(internal_docs), doc(hidden))]
pub use p2p_sync_daemon_transfer as transfer;
